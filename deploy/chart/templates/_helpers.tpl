{{/* The name of the StatefulSet and its Service. It contains "cairn", so that it differs from the names of a parent chart. */}}
{{- define "cairn.name" -}}
{{- $name := ternary .Release.Name (printf "%s-cairn" .Release.Name) (contains "cairn" .Release.Name) -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,39}$" $name) -}}
{{- fail (printf "%s cannot name the nodes: choose a release name that starts with a letter, has no dots, and has at most 34 characters" $name) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{- define "cairn.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (printf "%s-tls" (include "cairn.name" .)) }}
{{- end }}

{{- define "cairn.scheme" -}}
{{ ternary "https" "http" .Values.tls.enabled }}
{{- end }}
