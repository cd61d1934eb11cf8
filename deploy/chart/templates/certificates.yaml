{{- /*
The CA is generated once, and has its own Secret so that no pod mounts its key. It issues a new certificate only if the
names or tls.renewal have changed.
*/}}
{{- if and .Values.tls.enabled (not .Values.tls.existingSecret) }}
{{- $name := include "cairn.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $storedCA := lookup "v1" "Secret" $namespace (printf "%s-ca" $name) }}
{{- $stored := lookup "v1" "Secret" $namespace (include "cairn.tlsSecret" .) }}

{{- $inUse := not (empty $stored) }}
{{- range lookup "apps/v1" "StatefulSet" $namespace $name | dig "spec" "template" "spec" "volumes" list }}
{{- $inUse = or $inUse (eq .name "tls") }}
{{- end }}

{{- $ca := "" }}
{{- if $storedCA }}
{{- $ca = buildCustomCert (index $storedCA.data "tls.crt") (index $storedCA.data "tls.key") }}
{{- else if $inUse }}
{{- fail (printf "the Secret %s-ca is missing, and clients would reject a new CA: restore it, or set tls.existingSecret" $name) }}
{{- else }}
{{- $ca = genCA (printf "Cairn CA of %s" $name) 3650 }}
{{- end }}

{{- $names := list }}
{{- range list $name (printf "*.%s-nodes" $name) }}
{{- $service := printf "%s.%s.svc" . $namespace }}
{{- $names = concat $names (list . (printf "%s.%s" . $namespace) $service (printf "%s.%s" $service $.Values.clusterDomain)) }}
{{- end }}
{{- $names = append $names "localhost" }}
{{- $addresses := list "127.0.0.1" "::1" }}
{{- range .Values.tls.extraNames }}
{{- if regexMatch "^[0-9.]+$|:" . }}
{{- $addresses = append $addresses (trimAll "[]" .) }}
{{- else }}
{{- $names = append $names . }}
{{- end }}
{{- end }}
{{- $request := list $names $addresses .Values.tls.renewal $ca.Cert | toJson | sha256sum }}

{{- $data := $stored.data }}
{{- if ne $request (dig "metadata" "annotations" "cairn/issued-for" "" $stored) }}
{{- $issued := genSignedCert $name $addresses $names 730 $ca }}
{{- $data = dict "tls.crt" (b64enc $issued.Cert) "tls.key" (b64enc $issued.Key) "ca.crt" (b64enc $ca.Cert) }}
{{- end }}
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $name }}-ca
  namespace: {{ quote $.Release.Namespace }}
  labels: {app: {{ $name }}}
  annotations: {helm.sh/resource-policy: keep}
data:
  tls.crt: {{ b64enc $ca.Cert }}
  tls.key: {{ b64enc $ca.Key }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ include "cairn.tlsSecret" . }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {app: {{ $name }}}
  annotations: {helm.sh/resource-policy: keep, cairn/issued-for: {{ quote $request }}}
data: {{- toYaml $data | nindent 2 }}
{{- end }}
