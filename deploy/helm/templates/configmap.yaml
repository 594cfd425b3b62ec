{{- range list "sidelog-node" "local" "anonymous" }}
{{- if hasKey $.Values.clients . }}{{ fail (printf "clients.%s: this name is reserved; take another one" .) }}{{ end }}
{{- end }}
{{- $clients := deepCopy .Values.clients }}
{{- if .Values.app.containers }}{{ $_ := set $clients "local" .Values.app.rights }}{{ end -}}
apiVersion: v1
kind: ConfigMap
{{ include "sidelog.metadata" (list . "") }}
data:
  settings.json: {{ include "sidelog.settings" . | quote }}
  # The first lines are for commands in sidelog's own container, which show the certificate of the nodes.
  policy.csv: |
    p, sidelog-node, *, admin
    p, sidelog-node, *, produce
    p, sidelog-node, *, consume
    {{- range $client, $rights := $clients }}
    {{- range $action, $logs := $rights }}
    {{- range $logs }}
    p, {{ $client }}, {{ . }}, {{ $action }}
    {{- end }}
    {{- end }}
    {{- end }}
