{{- define "sidelog.container" -}}
{{- $inMaintenance := include "sidelog.inMaintenance" . -}}
- name: sidelog
  image: {{ include "sidelog.image" . }}
  imagePullPolicy: {{ .Values.image.pullPolicy }}
  {{- if $inMaintenance }}
  # Process 1 of a container ignores SIGTERM unless it has a handler.
  command: [sh, -c, 'trap "exit 0" TERM INT; echo "maintenance is set, so no server runs"; while sleep 1; do :; done']
  {{- else }}
  args:
    - serve
    - --config=/etc/sidelog/config/settings.json
    - --policy=/etc/sidelog/config/policy.csv
    - --node-name=$(POD)
    # IPv4 and IPv6 alike, also on a kernel without IPv6.
    - --listen=[::]:8400
    {{- with include "sidelog.bucket" . }}
    {{- if $.Values.bucket.pool }}
    - {{ print "--bucket-pool=" . | quote }}
    {{- else }}
    - {{ print "--bucket=" . | quote }}
    - --bucket-ack={{ $.Values.bucket.ack | default "bucket" }}
    {{- end }}
    {{- else }}
    - --cluster-secret-file=/etc/sidelog/cluster/secret
    - --advertise=$(POD).{{ include "sidelog.nodes" . }}:8400
    - --join={{ include "sidelog.nodes" . }}:8400
    - --bootstrap-expect={{ .Values.replicas }}
    {{- end }}
    {{- if not .Values.app.containers }}
    # Meshes and port-forwarding bring strangers in over loopback.
    - --no-local-identity
    {{- end }}
    {{- if .Values.metrics.enabled }}
    - --metrics-listen=[::]:9400
    {{- end }}
    {{- if (.Values.links).existingSecret }}
    - --link-listen=[::]:8401
    {{- end }}
    {{- if (.Values.kafka).enabled }}
    {{- if (.Values.bucket).pool }}{{ fail "kafka.enabled: a pool cannot serve Kafka's clients" }}{{ end }}
    - --kafka
    {{- with .Values.kafka.advertise }}
    - {{ print "--kafka-advertise=" . | quote }}
    {{- end }}
    {{- else if (.Values.kafka).advertise }}
    {{- fail "kafka.advertise: also set kafka.enabled" }}
    {{- end }}
  {{- end }}
  env:
    - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
    # Not flags, so that the commands of `kubectl exec` have them too.
    - { name: SIDELOG_DATA_DIR, value: /data/sidelog }
    - { name: SIDELOG_TLS_DIR, value: /etc/sidelog/tls }
    {{- if (.Values.links).existingSecret }}
    - { name: SIDELOG_LINK_SECRET_FILE, value: /etc/sidelog/links/secrets }
    {{- end }}
    {{- with .Values.env }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- $sources := .Values.envFrom | default list }}
  {{- if and (include "sidelog.bucket" .) .Values.bucket.existingSecret }}
  {{- $sources = prepend $sources (dict "secretRef" (dict "name" .Values.bucket.existingSecret)) }}
  {{- end }}
  {{- with $sources }}
  envFrom: {{ toJson . }}
  {{- end }}
  ports:
    - { name: sidelog, containerPort: 8400 }
    - { name: sidelog-gossip, containerPort: 8400, protocol: UDP }
    {{- if (.Values.links).existingSecret }}
    - { name: sidelog-links, containerPort: 8401 }
    {{- end }}
    {{- if .Values.metrics.enabled }}
    - { name: sidelog-metrics, containerPort: 9400 }
    {{- end }}
  {{- /* Without probes, a pod in maintenance is ready, so that Helm and Kubernetes can wait for it and replace it. */}}
  {{- if not $inMaintenance }}
  {{- if .Values.app.containers }}
  restartPolicy: Always
  {{- end }}
  # An app starts when this probe has passed.
  startupProbe:
    httpGet: { path: {{ empty .Values.app.containers | ternary "/livez" "/readyz" }}, port: 8400 }
    periodSeconds: 1
    failureThreshold: 3600
  readinessProbe:
    httpGet: { path: /readyz, port: 8400 }
    periodSeconds: 2
    timeoutSeconds: 2
  # A bucket's standby is live but not ready, and must not be restarted for that.
  livenessProbe:
    httpGet: { path: /livez, port: 8400 }
    timeoutSeconds: 5
    failureThreshold: 6
  {{- end }}
  resources: {{ toJson .Values.resources }}
  securityContext: {{ include "sidelog.securityContext" . }}
  volumeMounts:
    - { name: sidelog-data, mountPath: /data }
    - { name: sidelog-config, mountPath: /etc/sidelog/config, readOnly: true }
    - { name: sidelog-cluster, mountPath: /etc/sidelog/cluster, readOnly: true }
    - { name: sidelog-tls, mountPath: /etc/sidelog/tls, readOnly: true }
    {{- if (.Values.links).existingSecret }}
    - { name: sidelog-links, mountPath: /etc/sidelog/links, readOnly: true }
    {{- end }}
    {{- range $kind, $all := dict "forward" .Values.forwards "mirror" .Values.mirrors }}
    {{- range $entry, $given := $all }}
    {{- if $given.secret }}
    - name: {{ include "sidelog.secretVolume" (list $kind $entry) }}
      mountPath: /etc/sidelog/{{ $kind }}s/{{ $entry }}
      readOnly: true
    {{- end }}
    {{- end }}
    {{- end }}
{{- end }}
