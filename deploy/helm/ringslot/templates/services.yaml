# The nodes find each other by this name. They are not ready before they have, so it lists all pods.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "ringslot.name" . }}-nodes
  labels: {{- include "ringslot.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "ringslot.selector" . | nindent 4 }}
  ports:
    - {name: tcp-clients, port: 6379, targetPort: clients}
    - {name: tcp-bus, port: 16379, targetPort: bus}
    {{- if include "ringslot.admin" . }}
    - {name: tcp-admin, port: 9121, targetPort: admin}
    {{- end }}
---
# Clients begin here, at a pod that is ready, and learn the addresses of the others from it. With oneAddress they stay.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "ringslot.name" . }}
  labels: {{- include "ringslot.labels" . | nindent 4 }}
  {{- with .Values.serviceAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  selector: {{- include "ringslot.selector" . | nindent 4 }}
  ports:
    - {name: tcp-clients, port: 6379, targetPort: {{ if .Values.oneAddress }}plain{{ else }}clients{{ end }}}
