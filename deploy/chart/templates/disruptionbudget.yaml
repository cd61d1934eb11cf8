{{- $name := include "cairn.name" . -}}
# Three voters survive the failure of one, so only one pod may be evicted at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: {{ $name }}, namespace: {{ quote $.Release.Namespace }}, labels: {app: {{ $name }}}}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: {{ $name }}}}
