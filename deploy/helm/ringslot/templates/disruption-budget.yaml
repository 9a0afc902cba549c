# Any two pods may be the two nodes of one shard.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "ringslot.name" . }}
  labels: {{- include "ringslot.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "ringslot.selector" . | nindent 6 }}
