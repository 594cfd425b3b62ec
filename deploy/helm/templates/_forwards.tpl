{{/* The file of settings: `settings`, and `forwards` with the paths at which their secrets are mounted. */}}
{{- define "sidelog.settings" -}}
{{- $settings := deepCopy .Values.settings }}
{{- if and .Values.forwards (or $settings.forward $settings.forwards) }}
{{- fail "settings.forward: forwards are set in two places; move these into the value forwards" }}
{{- end }}
{{- $forwards := dict }}
{{- range $name, $given := .Values.forwards }}
{{- $forward := omit $given "secret" }}
{{- range $key, $path := pick $given "tokenFile" "headersFile" "signingKeyFile" "tlsDir" "tlsCa" "tlsCert" "tlsKey" }}
{{- if not (isAbs $path) }}
{{- if not $given.secret }}
{{- fail (printf "forwards.%s.%s: set forwards.%s.secret to the secret that has this file" $name $key $name) }}
{{- end }}
{{- $_ := set $forward $key (printf "/etc/sidelog/forwards/%s/%s" $name $path) }}
{{- end }}
{{- end }}
{{- $_ := set $forwards $name $forward }}
{{- end }}
{{- if $forwards }}{{ $_ := set $settings "forward" $forwards }}{{ end }}
{{- toJson $settings }}
{{- end }}

{{/* A forward's name may have characters that a volume's may not. */}}
{{- define "sidelog.forwardVolume" -}}
sidelog-forward-{{ sha256sum . | trunc 8 }}
{{- end }}
