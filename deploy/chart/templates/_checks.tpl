{{/* A digest of the pod template. The StatefulSet records it, so that an upgrade knows whether it restarts the pods. */}}
{{- define "cairn.podDigest" -}}
{{ include "cairn.pod" . | fromYaml | toJson | sha256sum }}
{{- end }}

{{/* Refuses an upgrade that would harm the running StatefulSet. Without a connection, Helm finds none and nothing is checked. */}}
{{- define "cairn.checkUpgrade" }}
{{- $name := include "cairn.name" . }}
{{- with $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- /* Kubernetes rejects this too, but only after Helm has changed the other resources. */}}
  {{- $size := (first $set.spec.volumeClaimTemplates).spec.resources.requests.storage }}
  {{- if ne (include "cairn.quantity" $size) (include "cairn.quantity" $.Values.storage.size) }}
    {{- fail (printf "storage.size is %s, but the StatefulSet has %s, which Kubernetes cannot change: follow docs/kubernetes.md#grow-the-volumes" $.Values.storage.size $size) }}
  {{- end }}

  {{- $running := int $set.spec.replicas }}
  {{- $wanted := int $.Values.replicas }}
  {{- $changesPods := ne (include "cairn.podDigest" $) (dig "metadata" "annotations" "cairn/pod-template" "" $set) }}
  {{- $restartsPods := and $changesPods (ne (dig "spec" "updateStrategy" "type" "" $set) "OnDelete") }}
  {{- $degraded := lt (dig "status" "readyReplicas" 0 $set | int) $running }}
  {{- if or (lt $wanted $running) (and $restartsPods $degraded) }}
    {{- $down := "" }}
    {{- range $ordinal := until $running }}
      {{- $podName := printf "%s-%d" $name $ordinal }}
      {{- $pod := lookup "v1" "Pod" $.Release.Namespace $podName }}
      {{- $ready := false }}
      {{- range dig "status" "conditions" list $pod }}
        {{- if and (eq .type "Ready") (eq .status "True") }}
          {{- $ready = not $pod.metadata.deletionTimestamp }}
        {{- end }}
      {{- end }}

      {{- if not $ready }}
        {{- $down = $podName }}
      {{- else if ge $ordinal $wanted }}
        {{- /* A node exits when it is removed, so this one is still a member. */}}
        {{- fail (printf "replicas=%d would stop %s, which is still a member of the cluster: remove it first, as in docs/kubernetes.md#scale" $wanted $podName) }}
      {{- else if and $restartsPods $down }}
        {{- /* A rollout starts at the highest ordinal, and ignores unready pods below the one that it restarts. */}}
        {{- fail (printf "%s is not ready, and this upgrade would also restart %s, which can stop the cluster: wait until it is ready, or follow docs/kubernetes.md#upgrade-while-a-pod-is-down" $down $podName) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
