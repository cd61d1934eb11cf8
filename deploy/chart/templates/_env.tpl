{{/* The built-in variables of a node, one per line. */}}
{{- define "cairn.builtInEnv" }}
{{- $name := include "cairn.name" . }}
- {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
- {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
- {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
- {name: CAIRN_ID, value: $(POD)}
- {name: CAIRN_ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
- {name: CAIRN_ADVERTISE, value: $(POD).{{ $name }}-nodes.$(NAMESPACE).svc}
- {name: CAIRN_ADVERTISE_RAFT, value: "$(POD).{{ $name }}-nodes:7071"} # stored without the namespace, so that a copy finds only other copies
- {name: CAIRN_ADVERTISE_GOSSIP, value: "[$(POD_IP)]:7072"} # the name of a new pod may not resolve yet, even in the pod itself; brackets also work for IPv4
- {name: CAIRN_EXPECT, value: "3"}
- {name: CAIRN_JOIN, value: "{{ $name }}-0.{{ $name }}-nodes:7072,{{ $name }}-1.{{ $name }}-nodes:7072,{{ $name }}-2.{{ $name }}-nodes:7072,{{ $name }}-nodes:7072"} # the last name finds any further pods
- {name: CAIRN_SECRET_FILE, value: /run/secrets/cairn/secret}
- {name: CAIRN_DATA, value: /data/node}
{{- if .Values.tls.enabled }}
- {name: CAIRN_TLS_CERT, value: /run/secrets/tls/tls.crt}
- {name: CAIRN_TLS_KEY, value: /run/secrets/tls/tls.key}
{{- end }}
{{- if .Values.auth.enabled }}
- {name: CAIRN_AUTH, value: "true"}
{{- end }}
{{- with .Values.archive.url }}
- {name: CAIRN_ARCHIVE, value: {{ quote . }}}
{{- end }}
{{- with .Values.leaderZone }}
- {name: CAIRN_LEADER_ZONE, value: {{ quote . }}}
{{- end }}
{{- end }}

{{/* The built-in variables, replaced or extended by env. Kubernetes expands $(NAME) only if NAME is defined earlier. */}}
{{- define "cairn.env" }}
{{- $pending := list }}
{{- $lines := dict }}
{{- range include "cairn.builtInEnv" . | trim | splitList "\n" }}
  {{- $variable := (fromYamlArray . | first).name }}
  {{- $pending = append $pending $variable }}
  {{- $lines = set $lines $variable . }}
{{- end }}
{{- range $variable, $value := .Values.env }}
  {{- $pending = append $pending $variable | uniq }}
  {{- $lines = set $lines $variable (printf "- {name: %s, value: %s}" (quote $variable) (quote $value)) }}
{{- end }}
{{- range until (len $pending) }}
  {{- range $variable := $pending }}
    {{- $value := (get $lines $variable | fromYamlArray | first).value | default "" | replace "$$" "" }}
    {{- $waits := false }}
    {{- range $pending }}
      {{- $waits = or $waits (contains (printf "$(%s)" .) $value) }}
    {{- end }}
    {{- if not $waits }}
      {{- get $lines $variable | nindent 0 }}
      {{- $pending = without $pending $variable }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if $pending }}
  {{- fail (printf "env has a circular reference among %s: replace it with a value" (join ", " $pending)) }}
{{- end }}
{{- end }}
