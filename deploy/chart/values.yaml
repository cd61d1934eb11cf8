# docs/kubernetes.md describes installation and operation.

image:
  repository: cairn # The image is not published. Build it with 'make image', and push it to your registry.
  tag: "" # The default is the chart's appVersion. VERSION@sha256:DIGEST pins a digest.
  pullPolicy: IfNotPresent
  pullSecrets: [] # names of Secrets

# The number of pods. Three of them vote, until 'cairn cluster size' changes that.
replicas: 3

# For test clusters: lets all pods share one machine, and reserves almost no CPU or memory for them.
singleMachine: false

# ScheduleAnyway prefers an even spread over zones. DoNotSchedule requires it, and needs a zone label on the workers.
zoneSpread: ScheduleAnyway
leaderZone: "" # the zone in which the leader should run, usually that of the writers
nodeSelector: {}
nodeAffinity: {} # as in a pod's affinity.nodeAffinity
tolerations: []
priorityClassName: ""

# The class is fixed at installation. To change the size, follow docs/kubernetes.md#grow-the-volumes.
storage:
  size: 20Gi
  className: "" # The default is the cluster's default StorageClass.

# A node sizes its heap and its caches from the memory limit. A limit below a default request lowers that request.
resources:
  requests: {cpu: 500m, memory: 2Gi}
  limits: {memory: 2Gi}

# The Service for clients. Add any external name or address to tls.extraNames.
service:
  type: "" # ClusterIP, which is the default, NodePort or LoadBalancer
  annotations: {}

archive:
  url: "" # s3://BUCKET/PREFIX, or a directory in extraVolumeMounts that all pods share
  existingSecret: "" # a Secret whose keys are variables such as AWS_ACCESS_KEY_ID and AWS_ENDPOINT_URL. Pods read it when they start.
serviceAccountName: "" # an existing service account, for example one with a role for the bucket

# Tools that only render the chart, such as Argo CD, need both this existingSecret and that of tls.
# Never share a cluster secret between installations: a new pod that gets a dead pod's IP address could join the wrong one.
clusterSecret:
  existingSecret: "" # a Secret with the key "secret". By default, the installation generates one.

tls:
  enabled: true
  existingSecret: "" # a Secret with tls.crt, tls.key and optionally ca.crt. By default, the installation generates one.
  extraNames: [] # more DNS names or IP addresses for the generated certificate
  renewal: "" # Any new value, such as today's date, renews the generated certificate. The CA stays the same.
clusterDomain: cluster.local

auth:
  enabled: true # Requires tokens. Once they are required, setting this to false has no effect.

# Resources for the Prometheus Operator.
prometheus:
  enabled: false
  tokenSecret: "" # a Secret whose key "token" holds the output of 'cairn token create prometheus --metrics', without the newline
  caKey: "" # the key of the TLS Secret to trust. The default is ca.crt if Helm finds it, and otherwise tls.crt.
  labels: {} # the labels by which your Prometheus selects PodMonitors and PrometheusRules
  rules: "" # --set-file prometheus.rules=deploy/monitoring/alerts.yaml, in only one release per Prometheus

env: {} # more settings of cairn-node, as strings, such as CAIRN_LOG_FORMAT: json. They replace built-in ones, and may use $(NAME).
podLabels: {}
podAnnotations: {}
extraVolumes: []
extraVolumeMounts: []

platformAssignsIDs: false # Omits the three IDs below, for platforms that assign their own.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
