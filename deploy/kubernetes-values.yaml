# The chart's values from which kubernetes.yaml is generated. They keep the clients and the resource requests of an
# installation of 0.7 unchanged.
clusterSecret: {existingSecret: cairn}
tls: {enabled: false}
auth: {enabled: false}
resources: {requests: {memory: 1Gi}}
