{{/* The pod template of the StatefulSet. */}}
{{- define "cairn.pod" }}
{{- $name := include "cairn.name" . }}
{{- $scheme := include "cairn.scheme" . | upper }}
{{- if and .Values.auth.enabled (not .Values.tls.enabled) }}
{{- fail "tokens require TLS: set tls.enabled=true, or also set auth.enabled=false" }}
{{- end }}
{{- $resources := deepCopy (.Values.resources | default dict) }}
{{- if .Values.singleMachine }}
{{- $resources = set $resources "requests" (dict "cpu" "50m" "memory" "128Mi") }}
{{- end }}
{{- /* Kubernetes rejects a request above its limit, so the default requests of values.yaml follow a lower limit. */}}
{{- range $kind, $default := dict "cpu" "500m" "memory" "2Gi" }}
{{- $request := get ($resources.requests | default dict) $kind }}
{{- $limit := get ($resources.limits | default dict) $kind }}
{{- if and $request $limit (gt (include "cairn.quantity" $request | float64) (include "cairn.quantity" $limit | float64)) }}
{{- if not (or $.Values.singleMachine (eq (toString $request) $default)) }}
{{- fail (printf "the %s request %v exceeds the limit %v: lower the request, or raise resources.limits.%s" $kind $request $limit $kind) }}
{{- end }}
{{- $_ := set $resources.requests $kind $limit }}
{{- end }}
{{- end }}
metadata:
  labels: {{- merge (dict "app" $name) .Values.podLabels | toYaml | nindent 4 }}
  {{- with .Values.podAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  enableServiceLinks: false # service link variables would clash with the CAIRN_ settings
  automountServiceAccountToken: false
  terminationGracePeriodSeconds: 90 # after SIGTERM the node drains for 5 s (CAIRN_DRAIN), transfers leadership and saves its state
  {{- $security := .Values.podSecurityContext }}
  {{- if .Values.platformAssignsIDs }}
  {{- $security = omit $security "runAsUser" "runAsGroup" "fsGroup" }}
  {{- end }}
  securityContext: {{- toYaml $security | nindent 4 }}
  {{- range $key, $value := pick .Values "serviceAccountName" "priorityClassName" "nodeSelector" "tolerations" }}
  {{- if $value }}
  {{ $key }}: {{ toJson $value }}
  {{- end }}
  {{- end }}
  {{- with .Values.image.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ quote . }}
    {{- end }}
  {{- end }}
  {{- if or .Values.nodeAffinity (not .Values.singleMachine) }}
  affinity: # one node per machine; delete this key on a test cluster with one machine
  {{- end }}
  {{- with .Values.nodeAffinity }}
    nodeAffinity: {{ toJson . }}
  {{- end }}
  {{- if not .Values.singleMachine }}
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector: {matchLabels: {app: {{ $name }}}}
  topologySpreadConstraints:
    - maxSkew: 1
      topologyKey: topology.kubernetes.io/zone
      whenUnsatisfiable: {{ .Values.zoneSpread }}
      labelSelector: {matchLabels: {app: {{ $name }}}}
  {{- end }}
  containers:
    - name: cairn
      {{- if or (contains "@" .Values.image.repository) (hasPrefix "sha256:" (.Values.image.tag | default "")) }}
      {{- fail "to pin a digest, set image.tag=VERSION@sha256:DIGEST" }}
      {{- end }}
      image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      env:
        {{- include "cairn.env" . | trim | nindent 8 }}
      {{- with .Values.archive.existingSecret }}
      envFrom:
        - secretRef: {name: {{ quote . }}}
      {{- end }}
      ports:
        - {name: http, containerPort: 7070}
        - {name: raft, containerPort: 7071}
        - {name: gossip, containerPort: 7072}
        - {name: gossip-udp, containerPort: 7072, protocol: UDP}
      startupProbe: # a node responds only after it has read its log, which can be slow after a crash
        httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}
        periodSeconds: 2
        failureThreshold: 1800
      livenessProbe: # also succeeds during a repair. Never use /readyz: a restart does not repair a slow disk or a broken link
        httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}
        timeoutSeconds: 5
        failureThreshold: 6
      readinessProbe:
        httpGet: {path: /readyz, port: http, scheme: {{ $scheme }}}
        periodSeconds: 1 # three failures remove an impaired node from the Service
        timeoutSeconds: 5
      resources: {{- toYaml $resources | nindent 8 }}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: data, mountPath: /data}
        - {name: secret, mountPath: /run/secrets/cairn, readOnly: true}
        {{- if .Values.tls.enabled }}
        - {name: tls, mountPath: /run/secrets/tls, readOnly: true}
        {{- end }}
        {{- range .Values.extraVolumeMounts }}
        - {{ toJson . }}
        {{- end }}
  volumes:
    - name: secret
      secret: {secretName: {{ .Values.clusterSecret.existingSecret | default $name | quote }}, defaultMode: 0440}
    {{- if .Values.tls.enabled }}
    - name: tls
      secret: {secretName: {{ include "cairn.tlsSecret" . | quote }}, defaultMode: 0440}
    {{- end }}
    {{- range .Values.extraVolumes }}
    - {{ toJson . }}
    {{- end }}
{{- end }}
