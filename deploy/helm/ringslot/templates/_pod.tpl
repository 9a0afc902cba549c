{{/* What the pods of the nodes, of the backups and of the rollback hook have in common. */}}

{{/*
The first dictionary, with the keys of the second. Unlike `merge`, this takes false and 0. An empty text removes a key. So
does null, but Helm 3 forgets that in an upgrade with --reuse-values.
*/}}
{{- define "ringslot.override" -}}
{{- $result := first . -}}
{{- range $key, $value := last . -}}
{{- $result = ternary (omit $result $key) (set $result $key $value) (has (toJson $value) (list `""` "null")) -}}
{{- end -}}
{{- toYaml $result -}}
{{- end }}

{{- define "ringslot.podSettings" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- $context := dict "runAsNonRoot" true "runAsUser" 999 "runAsGroup" 999 "fsGroup" 999 "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" .Values.seccompProfile }}
securityContext: {{- include "ringslot.override" (list $context .Values.podSecurityContext) | nindent 2 }}
{{- with .Values.image.pullSecrets | default (include "ringslot.live.pullSecrets" . | fromJsonArray) }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- range $key := list "priorityClassName" "runtimeClassName" "nodeSelector" "tolerations" }}
{{- with get $.Values $key }}
{{ dict $key . | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{- define "ringslot.containerSettings" -}}
image: {{ include "ringslot.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- $context := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
securityContext: {{- include "ringslot.override" (list $context .Values.securityContext) | nindent 2 }}
{{- end }}
