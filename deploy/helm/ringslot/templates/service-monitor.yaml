{{- if (.Values.serviceMonitor).enabled }}
{{- $name := include "ringslot.name" . }}
{{- $secret := .Values.existingSecret | default $name | quote }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{- include "ringslot.labels" . | nindent 4 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  # Only the headless service has this port. It also lists the pods that are not ready.
  selector:
    matchLabels: {{- include "ringslot.selector" . | nindent 6 }}
  endpoints:
    - port: tcp-admin
      interval: {{ .Values.serviceMonitor.interval | default "30s" }}
      basicAuth:
        username: {name: {{ $secret }}, key: monitor-user}
        password: {name: {{ $secret }}, key: monitor-password}
      {{- with .Values.tls.secret }}
      scheme: https
      tlsConfig:
        # Prometheus connects to the addresses of pods, which no certificate has.
        serverName: {{ $name }}
        ca: {secret: {name: {{ quote . }}, key: ca.crt}}
        {{- if eq $.Values.tls.authClients "yes" }}
        cert: {secret: {name: {{ quote . }}, key: tls.crt}}
        keySecret: {name: {{ quote . }}, key: tls.key}
        {{- end }}
      {{- end }}
{{- end }}
