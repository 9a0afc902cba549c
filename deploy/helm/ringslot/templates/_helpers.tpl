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
{{- /* Flux adds a digest behind a plus sign, which no label may have, and which is no reason to restart the pods. */}}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name (.Chart.Version | splitList "+" | first) | trunc 63 | trimSuffix "-" }}
{{- end }}

{{/* Is not empty if the pods have an admin port. The values of `helm upgrade --reuse-values` may lack both keys. */}}
{{- define "ringslot.admin" -}}
{{ if or (.Values.admin).enabled (.Values.serviceMonitor).enabled }}yes{{ end }}
{{- end }}

{{- define "ringslot.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{/* The number of shards. */}}
{{- define "ringslot.shards" -}}
{{- if .Values.oneAddress }}1{{ else }}{{ int .Values.shards }}{{ end -}}
{{- end }}

{{/* The number of replicas in each shard. One shard fails over only with three voters. */}}
{{- define "ringslot.replicas" -}}
{{- if .Values.oneAddress }}{{ max 2 .Values.replicasPerShard }}{{ else }}{{ int .Values.replicasPerShard }}{{ end -}}
{{- end }}

{{/* The number of pods. It does not fall unless the value `pods` says so. */}}
{{- define "ringslot.pods" -}}
{{- $needed := mul (include "ringslot.shards" .) (add1 (include "ringslot.replicas" .)) -}}
{{- max $needed (int .Values.pods | default (include "ringslot.live.podCount" .)) -}}
{{- end }}

{{/* A quantity of Kubernetes in bytes. The API server rewrites 8192Mi as 8Gi, so the texts cannot be compared. */}}
{{- define "ringslot.bytes" -}}
{{- $unit := regexFind "[A-Za-z]*$" . -}}
{{- $units := dict "m" 1e-3 "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 -}}
{{- mulf (trimSuffix $unit .) (get $units $unit) | int64 -}}
{{- end }}

{{/* The volumes in words. Two revisions have the same template of claims if these are equal. */}}
{{- define "ringslot.volumes" -}}
{{- if .enabled }}{{ include "ringslot.bytes" .size }} bytes of the class {{ .storageClass | default "(default)" }}{{ else }}none{{ end -}}
{{- end }}

{{/* The seconds for which a pod that is told to stop may keep the last copy of its shard. */}}
{{- define "ringslot.lastCopySeconds" -}}
{{- ternary .Values.lastCopyGracePeriodSeconds 86400 (hasKey .Values "lastCopyGracePeriodSeconds") | int -}}
{{- end }}

{{/* Is not empty if an init container asks for the zone. From 1.35 on, Kubernetes gives it to each pod as a label. */}}
{{- define "ringslot.zoneLookup" -}}
{{- $isWanted := ternary .Values.zoneLookup true (hasKey .Values "zoneLookup") -}}
{{- if and $isWanted (semverCompare "<1.35.0-0" .Capabilities.KubeVersion.Version) }}yes{{ end -}}
{{- end }}

{{- define "ringslot.serviceAccount" -}}
{{- .Values.serviceAccountName | default (ternary (include "ringslot.name" .) "" (not (empty (include "ringslot.zoneLookup" .)))) -}}
{{- end }}

{{/*
The directives that go into RINGSLOT_DEFAULTS. That variable is part of the pod, so a container that restarts before the rollout
has reached it keeps the directives that its image knows.
*/}}
{{- define "ringslot.defaults" -}}
{{- /* With sync commit, the in-sync set decides who is promoted. */ -}}
{{- if not (and (include "ringslot.durable" .) (include "ringslot.syncCommit" .)) }}
cluster-stale-failover no
{{- end }}
{{- if include "ringslot.lastCopySeconds" . | int }}
shutdown-keeps-last-copy yes
{{- end }}
{{- if not .Values.persistence.enabled }}
cluster-replace-lost-shards yes
{{- else if .Values.persistence.keepHours }}
aof-timestamp-enabled yes
aof-keep-hours {{ int .Values.persistence.keepHours }}
{{- end }}
{{- with .Values.maxmemoryPercent }}
{{- if not (($.Values.resources).limits).memory }}
{{- fail "maxmemoryPercent needs resources.limits.memory. Without a limit, each pod would take that part of its host's memory." }}
{{- end }}
maxmemory {{ int . }}%
{{- end }}
{{- if include "ringslot.zoneLookup" . }}
availability-zone "$(ZONE)"
include /data/zone.conf
{{- end }}
{{- end }}

{{/* The configuration of every node. What differs between pods is on their command line. */}}
{{- define "ringslot.config" -}}
dir /data
cores {{ int .Values.cores }}
appendonly yes
{{- if include "ringslot.durable" . }}
appendfsync always
{{- end }}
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
{{- if include "ringslot.syncCommit" . }}
sync-commit yes
min-sync-replicas {{ include "ringslot.minSyncReplicas" . }}
{{- if include "ringslot.durable" . }}
sync-commit-lease 500
{{- end }}
{{- end }}
{{- if .Values.compression }}
value-compression yes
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
