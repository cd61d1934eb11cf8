# Posts the events of the group shop to another system, beside the nodes of kubernetes.yaml:
# docs/import.md. Create the secret that signs, and the group:
#   kubectl create secret generic cairn-push-shop --from-literal=secret="whsec_$(head -c 32 /dev/urandom | base64)"
#   kubectl exec cairn-0 -- /cairn group put shop --category order
apiVersion: apps/v1
kind: Deployment
metadata: {name: cairn-push-shop, labels: {app: cairn-push-shop}}
spec:
  replicas: 2 # the group shares the events among them
  selector: {matchLabels: {app: cairn-push-shop}}
  template:
    metadata: {labels: {app: cairn-push-shop}}
    spec:
      enableServiceLinks: false # their variables also begin with CAIRN_
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: push
          image: cairn # as in kubernetes.yaml
          command: [/cairn]
          args: [group, push, shop, "https://example.com/hooks", --parallel, "8", --webhook-secret-file, /run/secrets/push/secret]
          env:
            - {name: CAIRN_NODE, value: "http://cairn:7070"}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: secret, mountPath: /run/secrets/push, readOnly: true}
      volumes:
        - name: secret
          secret: {secretName: cairn-push-shop, defaultMode: 0440}
