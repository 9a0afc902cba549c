{{- if not .Values.existingSecret }}
{{- /* An upgrade keeps what was drawn before: with other secrets, new pods could not talk to the old ones. */}}
{{- $old := (lookup "v1" "Secret" .Release.Namespace (include "ringslot.name" .)).data | default dict }}
{{- $clusterSecret := get $old "cluster-secret" | b64dec | default (randAlphaNum 64) }}
{{- $nodePassword := get $old "node-password" | b64dec | default (randAlphaNum 48) }}
{{- $monitorPassword := get $old "monitor-password" | b64dec | default (randAlphaNum 48) }}
{{- $password := .Values.auth.password | default (get $old "password" | b64dec) | default (randAlphaNum 48) }}
{{- $lines := list
  (printf "cluster-secret %s" $clusterSecret)
  (printf "user ringslot-node on #%s +psync +replconf +ping +cluster|failover +cluster|nodes +cluster|syncslots +cluster|migrateslots%s" (sha256sum $nodePassword) (ternary " +relay" "" (default false .Values.oneAddress)))
  (printf "user ringslot-monitor on #%s +info +cluster|info +slowlog|len +latency|histogram" (sha256sum $monitorPassword))
  "masteruser ringslot-node"
  (printf "masterauth %s" $nodePassword) }}
{{- if .Values.auth.enabled }}
{{- /* As a hash, a password needs no quoting. */}}
{{- $lines = append $lines (printf "user default on #%s ~* &* +@all" (sha256sum $password)) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "ringslot.name" . }}
  labels: {{- include "ringslot.labels" . | nindent 4 }}
data:
  cluster-secret: {{ $clusterSecret | b64enc | quote }}
  monitor-user: {{ b64enc "ringslot-monitor" | quote }}
  monitor-password: {{ $monitorPassword | b64enc | quote }}
  node-password: {{ $nodePassword | b64enc | quote }}
  password: {{ $password | b64enc | quote }}
  secret.conf: {{ printf "%s\n" (join "\n" $lines) | b64enc | quote }}
{{- end }}
