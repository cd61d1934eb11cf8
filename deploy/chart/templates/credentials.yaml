{{- /*
The generated Secrets are hooks, so they belong to no revision: an upgrade, a rollback and an uninstallation leave them alone.
A hook replaces any Secret of its name, so each is rendered only if it is missing or, for the certificate, outdated.
*/}}
{{- $name := include "cairn.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $generatesSecret := not .Values.clusterSecret.existingSecret }}
{{- $generatesTLS := and .Values.tls.enabled (not .Values.tls.existingSecret) }}

{{- /* Even an empty list has fields, so the result is empty only if Helm renders the chart without a connection. */}}
{{- if and (or $generatesSecret $generatesTLS) (not (lookup "v1" "Secret" $namespace "")) }}
  {{- if .Release.IsInstall }}
    {{- fail (printf "Helm cannot read the cluster's Secrets, so each rendering would replace the credentials. Set clusterSecret.existingSecret and tls.existingSecret; if the chart has generated them before, name %s and %s-tls, and protect them from pruning. See docs/kubernetes.md#gitops. To preview an installation, use --dry-run=server" $name $name) }}
  {{- end }}
  {{- /* This is the preview of an upgrade, which keeps the Secrets. */}}
  {{- $generatesSecret = false }}
  {{- $generatesTLS = false }}
{{- end }}

{{- /* The revisions of earlier charts contain the Secrets, so Helm deletes those that lack its annotation, such as recreated ones. */}}
{{- with $set := lookup "apps/v1" "StatefulSet" $namespace $name }}
  {{- if and $.Release.IsUpgrade (not (dig "metadata" "annotations" "cairn/pod-template" "" $set)) }}
    {{- range $secret, $isGenerated := dict $name $generatesSecret (printf "%s-ca" $name) $generatesTLS (printf "%s-tls" $name) $generatesTLS }}
      {{- $stored := and $isGenerated (lookup "v1" "Secret" $namespace $secret) }}
      {{- if and $stored (ne (dig "metadata" "annotations" "helm.sh/resource-policy" "" $stored) "keep") }}
        {{- fail (printf "this upgrade would delete the Secret %s: run 'kubectl annotate secret %s helm.sh/resource-policy=keep --namespace %s', and upgrade again" $secret $secret $namespace) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}

{{- if $generatesSecret }}
  {{- $stored := lookup "v1" "Secret" $namespace $name }}
  {{- if $stored }}
    {{- if not (dig "data" "secret" "" $stored) }}
      {{- fail (printf "the Secret %s has no key \"secret\": restore it, or set clusterSecret.existingSecret" $name) }}
    {{- end }}
  {{- else if or (lookup "apps/v1" "StatefulSet" $namespace $name) (lookup "v1" "Service" $namespace (printf "%s-nodes" $name)) }}
    {{- fail (printf "the Secret %s is missing, and an upgrade does not regenerate it: restore it, or set clusterSecret.existingSecret" $name) }}
  {{- else }}
    {{- include "cairn.secretHook" (dict "root" . "name" $name "type" "Opaque" "data" (dict "secret" (randBytes 32))) }}
  {{- end }}
{{- end }}

{{- if $generatesTLS }}
  {{- $storedCA := lookup "v1" "Secret" $namespace (printf "%s-ca" $name) }}
  {{- $stored := lookup "v1" "Secret" $namespace (include "cairn.tlsSecret" .) }}
  {{- $inUse := not (empty $stored) }}
  {{- range lookup "apps/v1" "StatefulSet" $namespace $name | dig "spec" "template" "spec" "volumes" list }}
    {{- $inUse = or $inUse (eq .name "tls") }}
  {{- end }}

  {{- /* The CA has its own Secret, so that no pod mounts its key. */}}
  {{- $ca := "" }}
  {{- if $storedCA }}
    {{- $ca = buildCustomCert (index $storedCA.data "tls.crt") (index $storedCA.data "tls.key") }}
  {{- else if $inUse }}
    {{- fail (printf "the Secret %s-ca is missing, and clients would reject a new CA: restore it, or set tls.existingSecret" $name) }}
  {{- else }}
    {{- $ca = genCA (printf "Cairn CA of %s" $name) 3650 }}
    {{- include "cairn.secretHook" (dict "root" . "name" (printf "%s-ca" $name) "type" "kubernetes.io/tls" "data" (dict "tls.crt" $ca.Cert "tls.key" $ca.Key)) }}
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

  {{- /* A new certificate is issued only if the names, tls.renewal or the CA have changed. */}}
  {{- $request := list $names $addresses .Values.tls.renewal $ca.Cert | toJson | sha256sum }}
  {{- $issuedFor := dig "metadata" "annotations" "cairn/issued-for" "" $stored }}
  {{- if and $stored (not $issuedFor) }}
    {{- fail (printf "the chart did not issue the Secret %s-tls: set tls.existingSecret to use it, or delete it to get a new certificate" $name) }}
  {{- end }}
  {{- if ne $request $issuedFor }}
    {{- $days := include "cairn.daysLeft" $ca.Cert | int | min 730 | int }}
    {{- if lt $days 1 }}
      {{- fail (printf "the CA in the Secret %s-ca has expired, or expires within a day: replace it, as in docs/kubernetes.md#secrets-and-certificates" $name) }}
    {{- end }}
    {{- $issued := genSignedCert $name $addresses $names $days $ca }}
    {{- $data := dict "tls.crt" $issued.Cert "tls.key" $issued.Key "ca.crt" $ca.Cert }}
    {{- include "cairn.secretHook" (dict "root" . "name" (include "cairn.tlsSecret" .) "type" "kubernetes.io/tls" "data" $data "issuedFor" $request) }}
  {{- end }}
{{- end }}
