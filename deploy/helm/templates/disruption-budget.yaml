apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "sidelog.metadata" (list . "") }}
spec:
  # Also of five nodes: a log may have been given three replicas, and then needs two.
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "sidelog.selector" . | nindent 6 }}
