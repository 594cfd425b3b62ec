{{/* The file of settings: `settings`, and `forwards` and `mirrors` with the paths of their mounted secrets. */}}
{{- define "sidelog.settings" -}}
{{- $settings := deepCopy .Values.settings }}
{{- range $kind, $all := dict "forward" .Values.forwards "mirror" .Values.mirrors }}
{{- $plural := printf "%ss" $kind }}
{{- if and $all (or (get $settings $kind) (get $settings $plural)) }}
{{- fail (printf "settings.%s: %s are set in two places; move these into the value %s" $kind $plural $plural) }}
{{- end }}
{{- $entries := dict }}
{{- range $name, $given := $all }}
{{- $entry := omit $given "secret" }}
{{- range $key, $path := pick $given "tokenFile" "headersFile" "signingKeyFile" "saslPasswordFile" "tlsDir" "tlsCa" "tlsCert" "tlsKey" }}
{{- if not (isAbs $path) }}
{{- if not $given.secret }}
{{- fail (printf "%s.%s.%s: set %s.%s.secret to the secret that has this file" $plural $name $key $plural $name) }}
{{- end }}
{{- $_ := set $entry $key (printf "/etc/sidelog/%s/%s/%s" $plural $name $path) }}
{{- end }}
{{- end }}
{{- $_ := set $entries $name $entry }}
{{- end }}
{{- if $entries }}{{ $_ := set $settings $kind $entries }}{{ end }}
{{- end }}
{{- toJson $settings }}
{{- end }}

{{/* Takes a kind and a name. The name of a forward or mirror may have characters that a volume's may not. */}}
{{- define "sidelog.secretVolume" -}}
sidelog-{{ first . }}-{{ last . | sha256sum | trunc 8 }}
{{- end }}
