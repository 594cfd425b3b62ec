# For the nodes. They must find each other before they are ready.
apiVersion: v1
kind: Service
{{ include "sidelog.metadata" (list . "-nodes") }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "sidelog.selector" . | nindent 4 }}
  ports:
    - { name: sidelog, port: 8400 }
    - { name: gossip, port: 8400, protocol: UDP }
---
# For clients: any node that is ready.
apiVersion: v1
kind: Service
{{ include "sidelog.metadata" (list . "") }}
spec:
  selector:
    {{- include "sidelog.selector" . | nindent 4 }}
  ports:
    - { name: sidelog, port: 8400 }
{{- if (.Values.links).existingSecret }}
{{- if (.Values.bucket).pool }}
{{- fail "links.existingSecret: links need a key index, and a pool has none" }}
{{- end }}
---
# For an ingress. This service cannot reach the main port.
apiVersion: v1
kind: Service
{{ include "sidelog.metadata" (list . "-links") }}
spec:
  selector:
    {{- include "sidelog.selector" . | nindent 4 }}
  ports:
    - { name: http, port: 8401 }
{{- end }}
{{- if .Values.external.enabled }}
{{- /* The pods of a Deployment have no stable names, so they share one service. */}}
{{- range $n := until (empty (include "sidelog.bucket" .) | ternary (int .Values.replicas) 1) }}
---
apiVersion: v1
kind: Service
{{ include "sidelog.metadata" (list $ (printf "-%d" $n)) }}
  annotations: {{ toJson $.Values.external.annotations }}
spec:
  type: {{ $.Values.external.type }}
  {{- with $.Values.external.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    {{- if include "sidelog.bucket" $ }}
    {{- include "sidelog.selector" $ | nindent 4 }}
    {{- else }}
    statefulset.kubernetes.io/pod-name: {{ include "sidelog.name" $ }}-{{ $n }}
    {{- end }}
  ports:
    - { name: sidelog, port: 8400 }
{{- end }}
{{- end }}
