{{/*
What runs at the time of an upgrade. `helm template` and Argo CD see nothing of it: for them `lookup` returns an empty
dictionary, and every template has to render with that.
*/}}

{{/*
Returns, as JSON, the StatefulSet, the data of the ConfigMap, the pods by their names, and whether there is an API server.
The first call keeps the answer among the values, so that all templates see the same moment.
*/}}
{{- define "ringslot.live" -}}
{{- if not (hasKey .Values "_live") -}}
{{- $name := include "ringslot.name" . -}}
{{- $list := lookup "v1" "Pod" .Release.Namespace "" -}}
{{- $pods := dict -}}
{{- range get $list "items" | default list -}}
{{- if regexMatch (printf "^%s-[0-9]+$" (regexQuoteMeta $name)) .metadata.name -}}
{{- $_ := set $pods .metadata.name (dict "labels" .metadata.labels "annotations" .metadata.annotations "spec" .spec "status" .status) -}}
{{- end -}}
{{- end -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $config := (lookup "v1" "ConfigMap" .Release.Namespace $name).data | default dict -}}
{{- $_ := set .Values "_live" (dict "isSeen" (not (empty $list)) "pods" $pods "set" (pick $set "spec") "config" $config | toJson) -}}
{{- end -}}
{{- get .Values "_live" -}}
{{- end }}

{{/* The number of pods. Some upgrades need the StatefulSet to be deleted first, and then the ConfigMap or the pods tell it. */}}
{{- define "ringslot.live.podCount" -}}
{{- $live := include "ringslot.live" . | fromJson -}}
{{- if $live.set -}}
{{- $live.set.spec.replicas | default (get $live.config "pods") | int -}}
{{- else if $live.config -}}
{{- max (get $live.config "pods") (len $live.pods) -}}
{{- else -}}
0
{{- end -}}
{{- end }}

{{/* Pods with the chart's ServiceAccount would lose the pull secrets of the default one. */}}
{{- define "ringslot.live.pullSecrets" -}}
{{- $account := dict -}}
{{- if include "ringslot.zoneLookup" . -}}
{{- $account = lookup "v1" "ServiceAccount" .Release.Namespace (.Values.serviceAccountName | default "default") -}}
{{- end -}}
{{- $account.imagePullSecrets | default list | toJson -}}
{{- end }}

{{/* Takes a pod, and returns its conditions by their types, as JSON. */}}
{{- define "ringslot.conditions" -}}
{{- $conditions := dict "Ready" dict "Initialized" dict -}}
{{- range .status.conditions }}{{ $_ := set $conditions .type . }}{{ end -}}
{{- toJson $conditions -}}
{{- end }}

{{/*
Takes a pod, and is not empty if its node may have data that a rollout has to care for. That is not so if the pod has
never been ready, or if its container does not run and its data is on a volume.
*/}}
{{- define "ringslot.mayServe" -}}
{{- $conditions := include "ringslot.conditions" . | fromJson -}}
{{- $wasReady := gt ($conditions.Ready.lastTransitionTime | default "") ($conditions.Initialized.lastTransitionTime | default "") -}}
{{- $runs := false -}}
{{- range .status.containerStatuses }}{{ if and (eq .name "ringslot") .state.running }}{{ $runs = true }}{{ end }}{{ end -}}
{{- $hasVolume := false -}}
{{- range .spec.volumes }}{{ if .persistentVolumeClaim }}{{ $hasVolume = true }}{{ end }}{{ end -}}
{{- if or (eq ($conditions.Ready.status | default "") "True") (and $wasReady (or $runs (not $hasVolume))) }}yes{{ end -}}
{{- end }}

{{/* Is not empty if a pod may serve. The pods of a repair are ready without serving, until its last pod is ready, too. */}}
{{- define "ringslot.live.mayServe" -}}
{{- $last := printf "%s-0" (include "ringslot.name" .) -}}
{{- range $name, $pod := (include "ringslot.live" . | fromJson).pods -}}
{{- $isInRepair := gt (get ($pod.annotations | default dict) "ringslot/repair-until" | int64) (now | unixEpoch | int64) -}}
{{- if or (eq $name $last) (not $isInRepair) }}{{ include "ringslot.mayServe" $pod }}{{ end -}}
{{- end -}}
{{- end }}

{{/*
A rollout waits for each new pod to be ready, and no pod is ready before the cluster has formed. So it could never repair
an installation with a wrong image. If there are pods and none of them may serve, this returns a Unix time, an hour from
now. Until then, the pods of this revision count as ready while they wait for the others.
*/}}
{{- define "ringslot.repairUntil" -}}
{{- if and (include "ringslot.live" . | fromJson).pods (not (include "ringslot.live.mayServe" .)) -}}
{{- now | dateModify "1h" | unixEpoch -}}
{{- end -}}
{{- end }}
