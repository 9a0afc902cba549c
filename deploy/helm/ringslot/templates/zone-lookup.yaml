{{- if include "ringslot.zoneLookup" . }}
{{- $name := include "ringslot.name" . }}
{{- if not .Values.serviceAccountName }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{- include "ringslot.labels" . | nindent 4 }}
automountServiceAccountToken: false
---
{{- end }}
# An EndpointSlice has the zone of each pod, so no pod needs the right to read hosts. Only the init container gets a token.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  labels: {{- include "ringslot.labels" . | nindent 4 }}
rules:
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  labels: {{- include "ringslot.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ include "ringslot.serviceAccount" . | quote }}, namespace: {{ quote .Release.Namespace }}}
{{- end }}
