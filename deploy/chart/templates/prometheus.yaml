{{- if .Values.prometheus.enabled }}
{{- $name := include "cairn.name" . }}
{{- $labels := merge (dict) .Values.prometheus.labels (dict "app" $name) }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {name: {{ $name }}, namespace: {{ quote $.Release.Namespace }}, labels: {{ toJson $labels }}}
spec:
  selector: {matchLabels: {app: {{ $name }}}}
  podMetricsEndpoints:
    - port: http
      scheme: {{ include "cairn.scheme" . }}
      relabelings:
        - {action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance} # a pod's address changes at each restart
      {{- if .Values.tls.enabled }}
      tlsConfig:
        serverName: {{ $name }}.{{ .Release.Namespace }}.svc
        ca: {secret: {name: {{ include "cairn.tlsSecret" . | quote }}, key: {{ include "cairn.caKey" . }}}}
      {{- end }}
      {{- if .Values.auth.enabled }}
      authorization:
        credentials: {name: {{ required "Prometheus needs a token: set prometheus.tokenSecret" .Values.prometheus.tokenSecret | quote }}, key: token}
      {{- end }}
{{- with .Values.prometheus.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {name: {{ $name }}, namespace: {{ quote $.Release.Namespace }}, labels: {{ toJson $labels }}}
spec:
  groups: {{- required "prometheus.rules has no groups: pass the file with --set-file" (fromYaml .).groups | toYaml | nindent 4 }}
{{- end }}
{{- end }}
