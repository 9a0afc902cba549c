{{/* Refuses an upgrade that would lose data, fail halfway or hang, before it changes anything. Each refusal has the steps. */}}
{{- define "ringslot.checks" -}}
{{- $live := include "ringslot.live" . | fromJson -}}
{{- $kubectl := printf "kubectl --namespace %s" .Release.Namespace -}}
{{- $override := printf "add --set skipChecksInRevision=%d" .Release.Revision -}}
{{- $context := dict "root" . "live" $live "name" (include "ringslot.name" .) "kubectl" $kubectl "override" $override -}}
{{- $checks := list "podCount" "oneAddress" "volumes" "ownSecret" -}}
{{- /* This counts the pods of a repair, too: they may have come to serve. */ -}}
{{- $anyRuns := "" -}}
{{- range $live.pods }}{{ $anyRuns = print $anyRuns (include "ringslot.mayServe" .) }}{{ end -}}
{{- if $anyRuns }}{{ $checks = append $checks "tls" }}{{ end -}}
{{- if ne (int .Values.skipChecksInRevision) .Release.Revision -}}
{{- $checks = prepend $checks "release" -}}
{{- if $anyRuns }}{{ $checks = append $checks "credentials" }}{{ end -}}
{{- end -}}
{{- range $checks -}}
{{- with include (print "ringslot.check." .) $context | trim }}{{ fail (printf "\n\n%s" .) }}{{ end -}}
{{- end -}}
{{- end }}

{{/* A node works in one cluster with those of the last release. A pod's label tells its chart. Nothing tells the version of an image. */}}
{{- define "ringslot.check.release" -}}
{{- $old := "" -}}
{{- range .live.pods -}}
{{- $version := get (.labels | default dict) "app.kubernetes.io/version" -}}
{{- if and (regexMatch "^0[.][0-8][.]" $version) (include "ringslot.mayServe" .) }}{{ $old = $version }}{{ end -}}
{{- end -}}
{{- if $old }}
Pods of Ringslot {{ $old }} run, and this chart upgrades only from 0.9 or later. Upgrade the chart and the image to each release
up to 0.9 in turn, and wait each time until all pods are replaced and ready. Then repeat this upgrade.
If the pods already run an image of 0.9 or later, {{ .override }}.
{{- end -}}
{{- end }}

{{/* Kubernetes deletes the last pods all at once, and these may be a whole shard. */}}
{{- define "ringslot.check.podCount" -}}
{{- $running := include "ringslot.live.podCount" .root | int -}}
{{- if lt (include "ringslot.pods" .root | int) (sub $running 1) }}
{{ $running }} pods run. Lower the value pods by one in each upgrade, so that no shard loses all its nodes.
{{- end -}}
{{- end }}

{{/* A plain port refuses its clients in a cluster that has several shards. */}}
{{- define "ringslot.check.oneAddress" -}}
{{- if and .root.Values.oneAddress (regexMatch "(?m)^cluster-shards ([2-9]|[0-9]{2})" (get .live.config "ringslot.conf")) }}
oneAddress needs one shard, and this release has several. Shrink it first.
{{- end -}}
{{- end }}

{{/* The template of claims is immutable. Helm would change the other objects, and then fail at the StatefulSet. */}}
{{- define "ringslot.check.volumes" -}}
{{- if .live.set -}}
{{- $new := .root.Values.persistence -}}
{{- $old := dict "enabled" false -}}
{{- range .live.set.spec.volumeClaimTemplates -}}
{{- $old = dict "enabled" true "size" .spec.resources.requests.storage "storageClass" (.spec.storageClassName | default "") -}}
{{- end -}}
{{- $delete := printf "%s delete statefulset %s" .kubectl .name -}}
{{- if eq (include "ringslot.volumes" $old) (include "ringslot.volumes" $new) -}}
{{- else if ne $old.enabled (not (not $new.enabled)) }}
persistence.enabled cannot change while the pods run. THE CHANGE DELETES ALL KEYS, so make a backup first. Then stop all
pods, repeat this upgrade, and restore the backup:

    {{ $delete }} --cascade=foreground
{{- else if and (eq $old.storageClass ($new.storageClass | default "")) (gt (include "ringslot.bytes" $new.size | int64) (include "ringslot.bytes" $old.size | int64)) }}
Kubernetes cannot raise persistence.size from {{ $old.size }} to {{ $new.size }} through a StatefulSet. Enlarge the volumes, and delete
the StatefulSet without its pods, which go on serving. Then repeat this upgrade.

    {{ .kubectl }} patch pvc{{ range until (int .live.set.spec.replicas) }} data-{{ $.name }}-{{ . }}{{ end }} --patch '{"spec":{"resources":{"requests":{"storage":"{{ $new.size }}"}}}}'
    {{ $delete }} --cascade=orphan

If the storage class allows no expansion, leave out the first command, and replace the volumes as the manual tells.
{{- else }}
Kubernetes cannot shrink a volume, or change its class. Delete the StatefulSet without its pods, which go on serving:

    {{ $delete }} --cascade=orphan

Then repeat this upgrade. If each shard has a replica, replace one volume after the other: delete the pod together with its
claim, and wait until all pods are ready. Without replicas, that deletes the keys.
{{- end -}}
{{- end -}}
{{- end }}

{{/* Helm deletes what leaves the manifest. */}}
{{- define "ringslot.check.ownSecret" -}}
{{- if eq (.root.Values.existingSecret | default "") .name -}}
{{- if eq (lookup "v1" "Secret" .root.Release.Namespace .name | dig "metadata" "annotations" "meta.helm.sh/release-name" "") .root.Release.Name }}
The Secret {{ .name }} belongs to this release, and this upgrade would delete it. Copy it to another name for existingSecret.
{{- end -}}
{{- end -}}
{{- end }}

{{- define "ringslot.check.tls" -}}
{{- $hadTls := regexMatch "(?m)^tls-cert-file /etc/ringslot/tls/" (get .live.config "ringslot.conf") -}}
{{- if and .live.config (eq $hadTls (empty .root.Values.tls.secret)) }}
Pods with and without TLS cannot talk to each other, so a rollout cannot turn it on or off. Stop all pods, and then repeat this
upgrade. The cluster is down meanwhile. {{ if .root.Values.persistence.enabled }}The volumes keep its data.{{ else }}IT LOSES ALL KEYS, because it has no volumes.{{ end }}
{{- if not (get .live.config "pods") }}
Add --set pods={{ include "ringslot.live.podCount" .root }} to that upgrade, because nothing else tells it how many pods there were.
{{- end }}

    {{ .kubectl }} delete statefulset {{ .name }} --cascade=foreground
{{- end -}}
{{- end }}

{{/* A new pod and an old one have to accept each other. If the old ones seem not to accept themselves, we cannot read their lines. */}}
{{- define "ringslot.check.credentials" -}}
{{- $running := include "ringslot.live.credentials" .root | default "{}" | fromJson -}}
{{- $wanted := (include "ringslot.applied" .root | fromJson).credentials | fromJson -}}
{{- $broken := list -}}
{{- range $kind, $old := $running -}}
{{- $new := get $wanted $kind -}}
{{- if and $new (has $old.shows $old.accepts) (not (and (has $new.shows $old.accepts) (has $old.shows $new.accepts))) -}}
{{- $broken = append $broken $kind -}}
{{- end -}}
{{- end -}}
{{- if $broken }}
New pods could not talk to the running ones, so the rollout would hang. Put the former secrets back at once, because a container
that restarts reads them. Then change them in three steps, with an upgrade that you wait for after each.
{{- if has "bus" $broken }}

    1. cluster-secret OLD, and cluster-secret-also NEW
    2. cluster-secret NEW, and cluster-secret-also OLD
    3. cluster-secret NEW
{{- end }}
{{- if has "replication" $broken }}

    1. masterauth OLD, and both passwords in the line of masteruser: >OLD >NEW
    2. masterauth NEW, and both passwords
    3. masterauth NEW, and only >NEW
{{- end }}

To move to existingSecret, begin with a copy of secret.conf from the Secret {{ .name }}.
If all pods already run with the new secrets, keep these, and {{ .override }}.
{{- end -}}
{{- end }}
