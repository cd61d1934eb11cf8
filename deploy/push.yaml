# Delivers the events of the consumer group shop to a webhook. Deploy it with kubernetes.yaml; see
# docs/import.md. Create the signing secret and the group first:
#   kubectl create secret generic cairn-push-shop --from-literal=secret="whsec_$(head -c 32 /dev/urandom | base64)"
#   kubectl exec cairn-0 -- /cairn group put shop --category order
# With the chart's TLS and tokens, create the group with your own token, and use https://cairn:7070. Then also set CAIRN_TOKEN
# to a token with '--work shop', mount the key ca.crt of the Secret cairn-tls, and set CAIRN_CA to that file.
apiVersion: apps/v1
kind: Deployment
metadata: {name: cairn-push-shop, labels: {app: cairn-push-shop}}
spec:
  replicas: 2 # the group distributes events across the replicas
  selector: {matchLabels: {app: cairn-push-shop}}
  template:
    metadata: {labels: {app: cairn-push-shop}}
    spec:
      enableServiceLinks: false # service link variables would clash with the CAIRN_ settings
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
