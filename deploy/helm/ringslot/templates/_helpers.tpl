{{/* The name of the objects. Kubernetes adds 11 characters to that of a StatefulSet, for a label of at most 63. */}}
{{- define "ringslot.name" -}}
{{- $name := ternary .Release.Name (printf "%s-ringslot" .Release.Name) (contains "ringslot" .Release.Name) -}}
{{- $name | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{/* The DNS name that stands for the addresses of all pods. */}}
{{- define "ringslot.nodes" -}}
{{ include "ringslot.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "ringslot.selector" -}}
app.kubernetes.io/name: ringslot
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "ringslot.labels" -}}
{{ include "ringslot.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{/* Is not empty if the pods have an admin port. The values of `helm upgrade --reuse-values` may lack both keys. */}}
{{- define "ringslot.admin" -}}
{{ if or (.Values.admin).enabled (.Values.serviceMonitor).enabled }}yes{{ end }}
{{- end }}

{{/* The number of shards. A plain port refuses its clients in a cluster that has several. */}}
{{- define "ringslot.shards" -}}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace (include "ringslot.name" .) | dig "data" "ringslot.conf" "" -}}
{{- if and .Values.oneAddress (regexMatch "(?m)^cluster-shards ([2-9]|[0-9]{2})" $installed) -}}
{{- fail "oneAddress needs one shard, and this release has several. Shrink it first." -}}
{{- end -}}
{{- if .Values.oneAddress }}1{{ else }}{{ int .Values.shards }}{{ end -}}
{{- end }}

{{/* The number of replicas in each shard. One shard fails over only with three voters. */}}
{{- define "ringslot.replicas" -}}
{{- if .Values.oneAddress }}{{ max 2 .Values.replicasPerShard }}{{ else }}{{ int .Values.replicasPerShard }}{{ end -}}
{{- end }}

{{/* The number of pods. Kubernetes deletes the last ones all at once, and these may be a whole shard. So an upgrade deletes one at most. */}}
{{- define "ringslot.pods" -}}
{{- $needed := mul (include "ringslot.shards" .) (add1 (include "ringslot.replicas" .)) -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "ringslot.name" .) | dig "spec" "replicas" 0 | int -}}
{{- $pods := max $needed (int .Values.pods | default $running) -}}
{{- if lt $pods (sub $running 1) -}}
{{- fail (printf "%d pods run. Lower the value pods by one in each upgrade, so that no shard loses all its nodes." $running) -}}
{{- end -}}
{{- $pods -}}
{{- end }}

{{/* The configuration of every node. What differs between pods is on their command line. */}}
{{- define "ringslot.config" -}}
dir /data
cores {{ int .Values.cores }}
appendonly yes
repl-diskless-sync-delay 0
shutdown-on-sigterm failover
cluster-enabled yes
cluster-node-timeout 5000
cluster-replica-validity-factor 0
cluster-join {{ include "ringslot.nodes" . }}
cluster-shards {{ include "ringslot.shards" . }}
cluster-replicas {{ include "ringslot.replicas" . }}
{{- if .Values.oneAddress }}
cluster-replicas-vote yes
{{ if .Values.tls.secret }}tls-{{ end }}plain-port 6380
{{- end }}
{{- if (.Values.syncCommit).enabled }}
{{- if gt (int .Values.syncCommit.minReplicas) (int (include "ringslot.replicas" .)) }}
{{- fail "syncCommit.minReplicas is above replicasPerShard, so no shard could serve" }}
{{- end }}
sync-commit yes
min-sync-replicas {{ int .Values.syncCommit.minReplicas }}
{{- end }}
{{- if not .Values.auth.enabled }}
protected-mode no
{{- end }}
{{- if .Values.tls.secret }}
port 0
tls-port 6379
tls-cert-file /etc/ringslot/tls/tls.crt
tls-key-file /etc/ringslot/tls/tls.key
tls-ca-cert-file /etc/ringslot/tls/ca.crt
tls-auth-clients {{ .Values.tls.authClients }}
tls-auto-reload-interval 60
tls-cluster yes
tls-replication yes
# Certificates have names, and not the addresses of pods.
cluster-preferred-endpoint-type hostname
{{- end }}
{{- if include "ringslot.admin" . }}
admin-port 9121
admin-bind * -::*
{{- $service := printf "%s-nodes" (include "ringslot.name" .) }}
admin-hosts {{ $service }} {{ $service }}.{{ .Release.Namespace }}.svc {{ include "ringslot.nodes" . }}
{{- end }}
include /etc/ringslot/secret/secret.conf
{{- if .Values.auth.usersSecret }}
include /etc/ringslot/users/users.conf
{{- end }}
{{ .Values.config }}
{{- end }}
