image: {repository: my-image, tag: my-tag, pullSecrets: [my-login]}
replicas: 5
zoneSpread: DoNotSchedule
leaderZone: my-zone
nodeSelector: {pool: my-pool}
nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: my-disk, operator: Exists}]}]}}
service: {type: LoadBalancer, annotations: {scheme: my-scheme}}
tolerations: [{key: my-taint, operator: Exists}]
priorityClassName: my-priority
storage: {size: 77Gi, className: my-class}
resources: {limits: {memory: 9Gi}}
archive: {url: "s3://my-bucket/cairn", existingSecret: my-keys}
serviceAccountName: my-account
clusterSecret: {existingSecret: my-secret}
tls: {existingSecret: my-certificate}
prometheus: {enabled: true, tokenSecret: my-token, labels: {release: my-prometheus}}
env: {CAIRN_HOSTS: my-host}
podLabels: {team: my-team}
podAnnotations: {note: my-note}
extraVolumes: [{name: extra, configMap: {name: my-files}}]
extraVolumeMounts: [{name: extra, mountPath: /my-path}]
podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}
