apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "ringslot.name" . }}
  labels: {{- include "ringslot.labels" . | nindent 4 }}
data:
  ringslot.conf: |
    {{- include "ringslot.config" . | nindent 4 }}
