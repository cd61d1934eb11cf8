{{- $name := include "cairn.name" . }}
{{- include "cairn.checkUpgrade" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: {{ $name }}, namespace: {{ quote $.Release.Namespace }}, labels: {app: {{ $name }}}, annotations: {cairn/pod-template: {{ include "cairn.podDigest" . | quote }}}}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  podManagementPolicy: Parallel # an ordered start would deadlock, because one node alone never becomes ready
  selector: {matchLabels: {app: {{ $name }}}}
  template: {{- include "cairn.pod" . | trim | nindent 4 }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ .Values.storage.size }}}}
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
