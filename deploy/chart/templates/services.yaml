{{- $name := include "cairn.name" . -}}
{{- /* With --reuse-values, the values of an earlier chart may lack this key. */ -}}
{{- $service := .Values.service | default dict -}}
# The Service for clients, which routes to any ready node.
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}, namespace: {{ quote $.Release.Namespace }}, labels: {app: {{ $name }}}{{ with $service.annotations }}, annotations: {{ toJson . }}{{ end }}}
spec:
  {{- with $service.type }}
  type: {{ . }}
  {{- end }}
  selector: {app: {{ $name }}}
  ports:
    - {name: http, port: 7070, targetPort: http{{ if .Values.tls.enabled }}, appProtocol: https{{ end }}}
---
# DNS names for the nodes, including unready ones, because nodes become ready only after they find each other.
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}-nodes, namespace: {{ quote $.Release.Namespace }}, labels: {app: {{ $name }}}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: {{ $name }}}
  ports:
    - {name: http, port: 7070, targetPort: http{{ if .Values.tls.enabled }}, appProtocol: https{{ end }}}
    - {name: raft, port: 7071, targetPort: raft}
    - {name: gossip, port: 7072, targetPort: gossip}
    - {name: gossip-udp, port: 7072, targetPort: gossip-udp, protocol: UDP}
