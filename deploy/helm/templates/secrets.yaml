{{- /* The cluster's secret and the authority are made once, and outlive the release as the volumes do. */}}
{{- $name := include "sidelog.name" . }}
{{- if not .Values.clusterSecret.existingSecret }}
{{- $kept := lookup "v1" "Secret" .Release.Namespace (print $name "-cluster") }}
---
apiVersion: v1
kind: Secret
{{ include "sidelog.metadata" (list . "-cluster") }}
  annotations: { helm.sh/resource-policy: keep }
data:
  secret: {{ dig "data" "secret" (randAlphaNum 48 | b64enc) $kept }}
{{- end }}

{{- if not .Values.tls.existingSecret }}
{{- $ca := "" }}
{{- with lookup "v1" "Secret" .Release.Namespace (print $name "-ca") }}
{{- $ca = buildCustomCert (get .data "tls.crt") (get .data "tls.key") }}
{{- else }}
{{- $ca = genCAWithKey (print $name "-ca") 3650 (genPrivateKey "ecdsa") }}
{{- end }}
---
# No pod mounts this one.
apiVersion: v1
kind: Secret
{{ include "sidelog.metadata" (list . "-ca") }}
  annotations: { helm.sh/resource-policy: keep }
type: kubernetes.io/tls
data:
  tls.crt: {{ b64enc $ca.Cert }}
  tls.key: {{ b64enc $ca.Key }}

{{- $service := print $name "." .Release.Namespace }}
{{- $hosts := list "localhost" $name $service (print $service ".svc") (print $service ".svc." .Values.clusterDomain) (print "*." (include "sidelog.nodes" .)) }}
{{- $ips := list "127.0.0.1" "::1" }}
{{- range .Values.external.hosts }}
{{- if regexMatch "^[0-9.]+$|:" . }}{{ $ips = append $ips . }}{{ else }}{{ $hosts = append $hosts . }}{{ end }}
{{- end }}
{{- $days := int .Values.tls.validDays }}
{{- $certificates := dict "-tls" (genSignedCertWithKey "sidelog-node" $ips $hosts $days $ca (genPrivateKey "ecdsa")) }}
{{- range keys .Values.clients }}
{{- /* Without any host in it, the common name would be taken for one: a client could pose as the service. */}}
{{- $_ := set $certificates (print "-client-" .) (genSignedCertWithKey . nil (list "client.invalid") $days $ca (genPrivateKey "ecdsa")) }}
{{- end }}
{{- range $suffix, $certificate := $certificates }}
---
apiVersion: v1
kind: Secret
{{ include "sidelog.metadata" (list $ $suffix) }}
type: kubernetes.io/tls
data:
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ b64enc $certificate.Cert }}
  tls.key: {{ b64enc $certificate.Key }}
{{- end }}
{{- end }}
