{{/* Short enough for the labels that Kubernetes makes of a StatefulSet's name. */}}
{{- define "sidelog.name" -}}
{{ contains "sidelog" .Release.Name | ternary .Release.Name (print .Release.Name "-sidelog") | trunc 52 | trimSuffix "-" }}
{{- end }}

{{/* The DNS name of all pods. Each has its own below it. */}}
{{- define "sidelog.nodes" -}}
{{ include "sidelog.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "sidelog.selector" -}}
app.kubernetes.io/name: sidelog
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Takes a list: the root, and what follows the release's name. */}}
{{- define "sidelog.metadata" -}}
{{- $root := first . -}}
metadata:
  name: {{ include "sidelog.name" $root }}{{ last . }}
  namespace: {{ $root.Release.Namespace | quote }}
  labels:
    {{- include "sidelog.labels" $root | nindent 4 }}
{{- end }}

{{- define "sidelog.labels" -}}
{{ include "sidelog.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- include "sidelog.extraLabels" (list .Values.commonLabels) }}
{{- end }}

{{- define "sidelog.image" -}}
{{ print .Values.image.repository ":" (.Values.image.tag | default .Chart.AppVersion) | quote }}
{{- end }}

{{/* Not empty when the chart's job replaces the pods in an upgrade. */}}
{{- define "sidelog.hasRollout" -}}
{{ if and (dig "enabled" true (.Values.rollout | default dict)) (gt (int .Values.replicas) 1) (not (include "sidelog.bucket" .)) }}yes{{ end }}
{{- end }}

{{/* Not empty when the pods start with their volumes, but without a server. */}}
{{- define "sidelog.inMaintenance" -}}
{{- if .Values.maintenance }}
{{- if include "sidelog.bucket" . }}{{ fail "maintenance: pods with a bucket have no volumes to work on; see docs/operating/bucket.md" }}{{ end -}}
yes
{{- end }}
{{- end }}

{{/* The number of pods of an installed StatefulSet that still has a rolling update; empty for any other. */}}
{{- define "sidelog.podsToHold" -}}
{{- if include "sidelog.hasRollout" . }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "sidelog.name" .) }}
{{- if eq .spec.updateStrategy.type "RollingUpdate" }}{{ .spec.replicas }}{{ end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The URL of the bucket; empty for a StatefulSet with volumes. */}}
{{- define "sidelog.bucket" -}}
{{- $bucket := .Values.bucket | default dict }}
{{- if $bucket.pool }}
{{- if not $bucket.url }}{{ fail "bucket.pool: set bucket.url to the location of the pool" }}{{ end }}
{{- if eq ($bucket.ack | default "") "disk" }}{{ fail "bucket.ack: a pool always acknowledges from the bucket" }}{{ end }}
{{- if .Values.mirrors }}{{ fail "mirrors: a pool cannot have mirrors; remove bucket.pool" }}{{ end }}
{{- if not (or .Values.forwards .Values.settings.forward .Values.settings.forwards) }}
{{- fail "bucket.pool: a pool only delivers forwards; add one to the value forwards" }}
{{- end }}
{{- else if and $bucket.url (ne (int .Values.replicas) 1) }}
{{- fail "bucket.url: a bucket is for a single node; set replicas to 1, or set bucket.pool" }}
{{- else if not (has (int .Values.replicas) (list 1 3 5)) }}
{{- fail "replicas: a cluster has 1, 3 or 5 nodes" }}
{{- end }}
{{- $bucket.url | default "" }}
{{- end }}
