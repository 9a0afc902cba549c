apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "ringslot.name" . }}
  labels: {{- include "ringslot.labels" . | nindent 4 }}
data:
  ringslot.conf: |
    {{- include "ringslot.config" . | nindent 4 }}
  # An upgrade without the value `durable` goes on with this one.
  durable: {{ include "ringslot.wantsDurable" . | quote }}
  # The hook before a rollback compares its revision with these.
  pods: {{ include "ringslot.pods" . | quote }}
  volumes: {{ include "ringslot.volumes" .Values.persistence | quote }}
  tls: {{ empty .Values.tls.secret | ternary "off" "on" | quote }}
  secret: {{ .Values.existingSecret | default (include "ringslot.name" .) | quote }}
