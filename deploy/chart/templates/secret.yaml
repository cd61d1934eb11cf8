{{- /* The cluster secret is generated once. It outlives the release, as the volumes do. */}}
{{- if not .Values.clusterSecret.existingSecret }}
{{- $name := include "cairn.name" . }}
{{- $secret := lookup "v1" "Secret" .Release.Namespace $name | dig "data" "secret" "" }}
{{- if and (not $secret) (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) }}
{{- fail (printf "the Secret %s is missing, and an upgrade does not regenerate it: restore it, or set clusterSecret.existingSecret" $name) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {app: {{ $name }}}
  annotations: {helm.sh/resource-policy: keep}
data:
  secret: {{ $secret | default (randBytes 32 | b64enc) | quote }}
{{- end }}
