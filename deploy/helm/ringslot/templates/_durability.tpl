{{/* What a write waits for. tests/deploy/chart_values.py compares these rules with those of `ringslot init`. */}}

{{/* The value `durable`, as true or false. The ConfigMap keeps it for the next upgrade. That of chart 0.9 or older lacks it. */}}
{{- define "ringslot.wantsDurable" -}}
{{- if hasKey .Values "durable" -}}
{{- .Values.durable -}}
{{- else -}}
{{- /* `helm install --take-ownership` installs over running pods. */ -}}
{{- $config := (include "ringslot.live" . | fromJson).config -}}
{{- get $config "durable" | default (and .Release.IsInstall (empty $config)) -}}
{{- end -}}
{{- end }}

{{/* Is not empty if `durable` is in force. Without volumes, sync commit would keep a shard down that has lost its pods. */}}
{{- define "ringslot.durable" -}}
{{- if and .Values.persistence.enabled (dig "enabled" true (.Values.syncCommit | default dict)) -}}
{{- if eq (include "ringslot.wantsDurable" .) "true" }}yes{{ end -}}
{{- else if .Values.durable -}}
{{- fail "durable=true needs persistence.enabled, and does not go with syncCommit.enabled=false. The latter may come from --reuse-values: use --reset-then-reuse-values." -}}
{{- end -}}
{{- end }}

{{/* Is not empty if the nodes have sync commit. */}}
{{- define "ringslot.syncCommit" -}}
{{- $isUsual := and (include "ringslot.durable" .) (include "ringslot.replicas" . | int) -}}
{{- if dig "enabled" $isUsual (.Values.syncCommit | default dict) }}yes{{ end -}}
{{- end }}

{{- define "ringslot.minSyncReplicas" -}}
{{- $replicas := include "ringslot.replicas" . | int -}}
{{- $usual := and (ne (include "ringslot.durable" .) "") (gt $replicas 1) | ternary 1 0 -}}
{{- $min := dig "minReplicas" $usual (.Values.syncCommit | default dict) | int -}}
{{- if gt $min $replicas }}{{ fail "syncCommit.minReplicas is above replicasPerShard, so no shard could serve" }}{{ end -}}
{{- $min -}}
{{- end }}
