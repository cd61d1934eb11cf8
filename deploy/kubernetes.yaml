# Three nodes without TLS or tokens, so every pod can read, erase and administer. See docs/kubernetes.md.
# Generated from deploy/chart and deploy/kubernetes-values.yaml by 'scripts/chart.sh write'.
# Three voters survive the failure of one, so only one pod may be evicted at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: cairn, labels: {app: cairn}}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: cairn}}
---
# The Service for clients, which routes to any ready node.
apiVersion: v1
kind: Service
metadata: {name: cairn, labels: {app: cairn}}
spec:
  selector: {app: cairn}
  ports:
    - {name: http, port: 7070, targetPort: http}
---
# DNS names for the nodes, including unready ones, because nodes become ready only after they find each other.
apiVersion: v1
kind: Service
metadata: {name: cairn-nodes, labels: {app: cairn}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: cairn}
  ports:
    - {name: http, port: 7070, targetPort: http}
    - {name: raft, port: 7071, targetPort: raft}
    - {name: gossip, port: 7072, targetPort: gossip}
    - {name: gossip-udp, port: 7072, targetPort: gossip-udp, protocol: UDP}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: cairn, labels: {app: cairn}}
spec:
  replicas: 3
  serviceName: cairn-nodes
  podManagementPolicy: Parallel # an ordered start would deadlock, because one node alone never becomes ready
  selector: {matchLabels: {app: cairn}}
  template:
    metadata:
      labels:
        app: cairn
    spec:
      enableServiceLinks: false # service link variables would clash with the CAIRN_ settings
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 90 # after SIGTERM the node drains for 5 s (CAIRN_DRAIN), transfers leadership and saves its state
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      affinity: # one node per machine; delete this key on a test cluster with one machine
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: {matchLabels: {app: cairn}}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: cairn}}
      containers:
        - name: cairn
          image: cairn:0.11.0
          imagePullPolicy: IfNotPresent
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: CAIRN_ID, value: $(POD)}
            - {name: CAIRN_ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
            - {name: CAIRN_ADVERTISE, value: $(POD).cairn-nodes.$(NAMESPACE).svc}
            - {name: CAIRN_ADVERTISE_RAFT, value: "$(POD).cairn-nodes:7071"} # stored without the namespace, so that a copy finds only other copies
            - {name: CAIRN_ADVERTISE_GOSSIP, value: "[$(POD_IP)]:7072"} # the name of a new pod may not resolve yet, even in the pod itself; brackets also work for IPv4
            - {name: CAIRN_EXPECT, value: "3"}
            - {name: CAIRN_JOIN, value: "cairn-0.cairn-nodes:7072,cairn-1.cairn-nodes:7072,cairn-2.cairn-nodes:7072,cairn-nodes:7072"} # the last name finds any further pods
            - {name: CAIRN_SECRET_FILE, value: /run/secrets/cairn/secret}
            - {name: CAIRN_DATA, value: /data/node}
          ports:
            - {name: http, containerPort: 7070}
            - {name: raft, containerPort: 7071}
            - {name: gossip, containerPort: 7072}
            - {name: gossip-udp, containerPort: 7072, protocol: UDP}
          startupProbe: # a node responds only after it has read its log, which can be slow after a crash
            httpGet: {path: /healthz, port: http, scheme: HTTP}
            periodSeconds: 2
            failureThreshold: 1800
          livenessProbe: # also succeeds during a repair. Never use /readyz: a restart does not repair a slow disk or a broken link
            httpGet: {path: /healthz, port: http, scheme: HTTP}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: HTTP}
            periodSeconds: 1 # three failures remove an impaired node from the Service
            timeoutSeconds: 5
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secret, mountPath: /run/secrets/cairn, readOnly: true}
      volumes:
        - name: secret
          secret: {secretName: "cairn", defaultMode: 0440}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 20Gi}}
