{{/* The name of the StatefulSet and its Service. It contains "cairn" or the alias, so that it differs from the names of a parent chart. */}}
{{- define "cairn.name" -}}
{{- $name := ternary .Release.Name (printf "%s-cairn" .Release.Name) (contains "cairn" .Release.Name) -}}
{{- if ne .Chart.Name "cairn" -}}
{{- $name = printf "%s-%s" .Release.Name (lower .Chart.Name | replace "_" "-") -}}
{{- end -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,39}$" $name) -}}
{{- fail (printf "%s cannot name the nodes: choose a release name that starts with a letter, has no dots, and has at most %d characters" $name (sub 39 (len .Chart.Name))) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{- define "cairn.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (printf "%s-tls" (include "cairn.name" .)) }}
{{- end }}

{{- define "cairn.scheme" -}}
{{ ternary "https" "http" .Values.tls.enabled }}
{{- end }}

{{/* The key of the TLS Secret that Prometheus trusts. Many issuers supply no ca.crt, so the fallback is the nodes' own chain. */}}
{{- define "cairn.caKey" -}}
{{- $key := "ca.crt" -}}
{{- with .Values.tls.existingSecret -}}
{{- if not (lookup "v1" "Secret" $.Release.Namespace . | dig "data" "ca.crt" "") -}}
{{- $key = "tls.crt" -}}
{{- end -}}
{{- end -}}
{{- .Values.prometheus.caKey | default $key -}}
{{- end }}

{{/* Converts a Kubernetes quantity, such as 500m or 1.5Gi, to a number. */}}
{{- define "cairn.quantity" -}}
{{- $factors := dict "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18 "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 "Ei" 0x1p60 -}}
{{- $unit := toString . | regexFind "[a-zA-Z]+$" -}}
{{- toString . | trimSuffix $unit | mulf (get $factors $unit | default 1) -}}
{{- end }}

{{/* A generated Secret. The resource policy protects it when the previous revision contains a Secret of the same name. */}}
{{- define "cairn.secretHook" }}
---
apiVersion: v1
kind: Secret
type: {{ .type }}
metadata:
  name: {{ .name }}
  namespace: {{ quote .root.Release.Namespace }}
  labels: {app: {{ include "cairn.name" .root }}}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/resource-policy: keep
    {{- with .issuedFor }}
    cairn/issued-for: {{ quote . }}
    {{- end }}
data:
  {{- range $key, $value := .data }}
  {{ $key }}: {{ b64enc $value | quote }}
  {{- end }}
{{- end }}

{{/* The whole days until the first certificate of a PEM file expires. Helm cannot parse one, so this finds its validity, which is two adjacent DER times. */}}
{{- define "cairn.daysLeft" -}}
{{- $der := regexFind "BEGIN CERTIFICATE-----[^-]+" . | trimPrefix "BEGIN CERTIFICATE-----" | nospace | b64dec -}}
{{- $notAfter := regexFind `((\x17\x0d|\x18\x0f\d\d)\d{12}Z){2}` $der | regexFind `\d+Z$` -}}
{{- $layout := ternary "060102150405Z07" "20060102150405Z07" (eq (len $notAfter) 13) -}}
{{- div (sub (mustToDate $layout $notAfter).Unix now.Unix) 86400 -}}
{{- end }}
