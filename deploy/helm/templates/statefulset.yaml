{{- $name := include "sidelog.name" . -}}
{{- $bucket := include "sidelog.bucket" . -}}
{{- $inMaintenance := include "sidelog.inMaintenance" . -}}
apiVersion: apps/v1
kind: {{ empty $bucket | ternary "StatefulSet" "Deployment" }}
{{ include "sidelog.metadata" (list . "") }}
spec:
  {{- if and $bucket .Values.bucket.pool }}
  replicas: {{ .Values.replicas }}
  # The other pods adopt the backlog of a pod that stops.
  strategy: { type: RollingUpdate }
  {{- else if $bucket }}
  replicas: 1
  # The old pod ships its last records and ends before the new one takes the bucket over.
  strategy: { type: Recreate }
  {{- else }}
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  # No pod is ready without the others, so an ordered start would wait for ever.
  podManagementPolicy: Parallel
  updateStrategy:
    {{- if eq (int .Values.replicas) 1 }}
    type: RollingUpdate
    {{- else if include "sidelog.podsToHold" . }}
    # Server-side apply cannot turn a rolling update into OnDelete. This holds all pods until the job has.
    type: RollingUpdate
    rollingUpdate: { partition: {{ include "sidelog.podsToHold" . }} }
    {{- else }}
    # With Parallel, a rolling update stops a pod even while another one is down. rollout.yaml replaces them.
    type: OnDelete
    # Removes what Kubernetes has filled in for an earlier rolling update.
    rollingUpdate: null
    {{- end }}
  # Time to catch up, before an upgrade stops the next one.
  minReadySeconds: 10
  {{- end }}
  selector:
    matchLabels:
      {{- include "sidelog.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "sidelog.selector" . | nindent 8 }}
        {{- include "sidelog.extraLabels" (list .Values.commonLabels .Values.podLabels) | indent 8 }}
        {{- if $inMaintenance }}
        sidelog/maintenance: "true"
        {{- end }}
      annotations:
        # Other settings need a restart. Certificates and policy do not.
        checksum/settings: {{ include "sidelog.settings" . | sha256sum | quote }}
        {{- if .Values.metrics.enabled }}
        prometheus.io/scrape: "true"
        prometheus.io/port: "9400"
        {{- end }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- with include "sidelog.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: {{ dig "automountToken" false (.Values.serviceAccount | default dict) }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      # They would be variables such as SIDELOG_PORT, which look like settings.
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      securityContext: {{ include "sidelog.podSecurityContext" . }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      affinity:
        {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "sidelog.selector" . | nindent 20 }}
        {{- end }}
      {{- if and .Values.app.containers (not $inMaintenance) }}
      initContainers:
        {{- include "sidelog.container" . | nindent 8 }}
      containers:
        {{- toYaml .Values.app.containers | nindent 8 }}
      {{- else }}
      containers:
        {{- include "sidelog.container" . | nindent 8 }}
      {{- end }}
      volumes:
        {{- if $bucket }}
        - name: sidelog-data
          emptyDir: { sizeLimit: {{ .Values.storage.size | quote }} }
        {{- end }}
        - name: sidelog-config
          configMap: { name: {{ $name }} }
        - name: sidelog-cluster
          secret: { secretName: {{ .Values.clusterSecret.existingSecret | default (print $name "-cluster") | quote }}, defaultMode: 0440 }
        - name: sidelog-tls
          secret: { secretName: {{ .Values.tls.existingSecret | default (print $name "-tls") | quote }}, defaultMode: 0440 }
        {{- with (.Values.links).existingSecret }}
        - name: sidelog-links
          secret: { secretName: {{ quote . }}, defaultMode: 0440 }
        {{- end }}
        {{- range $kind, $all := dict "forward" .Values.forwards "mirror" .Values.mirrors }}
        {{- range $entry, $given := $all }}
        {{- if $given.secret }}
        - name: {{ include "sidelog.secretVolume" (list $kind $entry) }}
          secret: { secretName: {{ quote $given.secret }}, defaultMode: 0440 }
        {{- end }}
        {{- end }}
        {{- end }}
        {{- with .Values.app.volumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- if not $bucket }}
  volumeClaimTemplates:
    - metadata: { name: sidelog-data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: {{ .Values.storage.size | quote }} } }
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
  {{- end }}
