apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "sidelog.metadata" (list . "") }}
spec:
  # Also of five nodes: a log may have been given three replicas, and then needs two.
  maxUnavailable: 1
  {{- if semverCompare ">=1.27.0-0" .Capabilities.KubeVersion.Version }}
  # Without a majority no pod is ready, and by default none could then be evicted from a host that is being drained.
  unhealthyPodEvictionPolicy: AlwaysAllow
  {{- end }}
  selector:
    matchLabels:
      {{- include "sidelog.selector" . | nindent 6 }}
