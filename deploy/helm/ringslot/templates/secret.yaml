{{- if not .Values.existingSecret }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "ringslot.name" . }}
  labels: {{- include "ringslot.labels" . | nindent 4 }}
data:
  {{- range $key, $text := include "ringslot.ownSecret" . | fromJson }}
  {{ $key }}: {{ b64enc $text | quote }}
  {{- end }}
{{- end }}
{{- if (include "ringslot.live" . | fromJson).isSeen }}
---
# No pod reads this. The next upgrade compares its secrets with these hashes.
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "ringslot.name" . }}-applied
  labels: {{- include "ringslot.labels" . | nindent 4 }}
data:
  {{- range $key, $text := include "ringslot.applied" . | fromJson }}
  {{ $key }}: {{ b64enc $text | quote }}
  {{- end }}
{{- end }}
