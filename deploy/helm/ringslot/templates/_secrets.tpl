{{/* The secrets of the nodes: what the chart draws, and what tells an upgrade that they have changed. */}}

{{/* Returns the chart's own Secret in the clear, as JSON. The first call keeps it among the values, for all templates. */}}
{{- define "ringslot.ownSecret" -}}
{{- if not (hasKey .Values "_secret") -}}
{{- /* An upgrade keeps what was drawn before: with other secrets, new pods could not talk to the old ones. */}}
{{- $old := (lookup "v1" "Secret" .Release.Namespace (include "ringslot.name" .)).data | default dict }}
{{- $clusterSecret := get $old "cluster-secret" | b64dec | default (randAlphaNum 64) }}
{{- $nodePassword := get $old "node-password" | b64dec | default (randAlphaNum 48) }}
{{- $monitorPassword := get $old "monitor-password" | b64dec | default (randAlphaNum 48) }}
{{- $password := .Values.auth.password | default (get $old "password" | b64dec) | default (randAlphaNum 48) }}
{{- $lines := list
  (printf "cluster-secret %s" $clusterSecret)
  (printf "user ringslot-node on #%s +psync +replconf +ping +cluster|failover +cluster|nodes +cluster|syncslots +cluster|migrateslots +statshistory +client|setinfo ~*%s" (sha256sum $nodePassword) (ternary " +relay" "" (default false .Values.oneAddress)))
  (printf "user ringslot-monitor on #%s +ping +info +cluster|info +cluster|nodes +cluster|shards +cluster|slot-stats +client|list +client|setinfo +slowlog|len +latency|histogram +statshistory +slowlog|get +hotkeys|get +bigkeys|get +client|setname +command|info +commandlog|len +latency|latest" (sha256sum $monitorPassword))
  "masteruser ringslot-node"
  (printf "masterauth %s" $nodePassword) }}
{{- if .Values.auth.enabled }}
{{- /* As a hash, a password needs no quoting. */}}
{{- $lines = append $lines (printf "user default on #%s ~* &* +@all" (sha256sum $password)) }}
{{- end }}
{{- $forBackups := dict }}
{{- if (.Values.backup).to }}
{{- $backupPassword := get $old "backup-password" | b64dec | default (randAlphaNum 48) }}
{{- $forBackups = dict "backup-user" "ringslot-backup" "backup-password" $backupPassword }}
{{- $lines = append $lines (printf "user ringslot-backup on #%s +psync +replconf +ping +info +cluster|nodes +client|setinfo" (sha256sum $backupPassword)) }}
{{- end }}
{{- $_ := set .Values "_secret" (toJson (merge $forBackups (dict
  "cluster-secret" $clusterSecret
  "monitor-user" "ringslot-monitor"
  "monitor-password" $monitorPassword
  "node-password" $nodePassword
  "password" $password
  "secret.conf" (printf "%s\n" (join "\n" $lines))))) -}}
{{- end -}}
{{- get .Values "_secret" -}}
{{- end }}

{{/* Takes the namespace, the name of a Secret or nothing, and a key. Returns that file, or nothing if it is not there. */}}
{{- define "ringslot.secretFile" -}}
{{- if index . 1 -}}
{{- get ((lookup "v1" "Secret" (index . 0) (index . 1)).data | default dict) (index . 2) | b64dec -}}
{{- end -}}
{{- end }}

{{/* The lines that the pods of this revision read from Secrets. */}}
{{- define "ringslot.secretLines" -}}
{{- if .Values.existingSecret -}}
{{ include "ringslot.secretFile" (list .Release.Namespace .Values.existingSecret "secret.conf") }}
{{- else -}}
{{ get (include "ringslot.ownSecret" . | fromJson) "secret.conf" }}
{{- end }}
{{ include "ringslot.secretFile" (list .Release.Namespace .Values.auth.usersSecret "users.conf") }}
{{- end }}

{{/*
Takes a salt and lines of configuration. Returns, as JSON, what a node with these shows to the others, and what it accepts from
them, on the bus and in replication. Secrets and passwords are hashed, and those of users that cannot replicate are left out.
*/}}
{{- define "ringslot.credentials" -}}
{{- $last := dict "cluster-secret" "" "masteruser" "default" "masterauth" "" -}}
{{- $salt := first . -}}
{{- $logins := list -}}
{{- $replicating := list -}}
{{- range splitList "\n" (last .) -}}
{{- $words := list -}}
{{- range regexFindAll `"[^"]*"|'[^']*'|\S+` . -1 }}{{ $words = append $words (trimAll `"'` .) }}{{ end -}}
{{- if gt (len $words) 1 -}}
{{- $directive := first $words | lower | replace "primary" "master" -}}
{{- $_ := set $last $directive (index $words 1) -}}
{{- if eq $directive "user" -}}
{{- if has "+psync" $words }}{{ $replicating = append $replicating (index $words 1) }}{{ end -}}
{{- range slice $words 2 -}}
{{- if hasPrefix ">" . }}{{ $logins = append $logins (printf "%s #%s" (index $words 1) (trimPrefix ">" . | sha256sum)) }}{{ end -}}
{{- if hasPrefix "#" . }}{{ $logins = append $logins (printf "%s %s" (index $words 1) .) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- with $last.requirepass }}{{ $logins = append $logins (printf "default #%s" (sha256sum .)) }}{{ end -}}
{{- $secret := get $last "cluster-secret" -}}
{{- $also := and $secret (get $last "cluster-secret-also") | default $secret -}}
{{- $accepted := list -}}
{{- range $logins -}}
{{- if has (first (splitList " " .)) (append $replicating $last.masteruser) }}{{ $accepted = append $accepted (print $salt . | sha256sum) }}{{ end -}}
{{- end -}}
{{- $shown := print $salt $secret | sha256sum -}}
{{- $bus := dict "shows" $shown "accepts" (list $shown (print $salt $also | sha256sum)) -}}
{{- $replication := dict "shows" (printf "%s%s #%s" $salt $last.masteruser (sha256sum $last.masterauth) | sha256sum) "accepts" $accepted -}}
{{- dict "bus" $bus "replication" $replication | toJson -}}
{{- end }}

{{/*
Returns, as JSON, the data of the Secret NAME-applied. The user's Secrets change in place, so only this one tells the next
upgrade what the pods have started with.
*/}}
{{- define "ringslot.applied" -}}
{{- if not (hasKey .Values "_applied") -}}
{{- $salt := include "ringslot.secretFile" (list .Release.Namespace (printf "%s-applied" (include "ringslot.name" .)) "salt") | default (randAlphaNum 32) -}}
{{- /* A Secret that an operator has not made yet tells nothing. */ -}}
{{- $isKnown := or (not .Values.existingSecret) (include "ringslot.secretFile" (list .Release.Namespace .Values.existingSecret "secret.conf")) -}}
{{- $credentials := include "ringslot.credentials" (list $salt (printf "%s\n%s" (include "ringslot.secretLines" .) .Values.config)) -}}
{{- $_ := set .Values "_applied" (toJson (dict "salt" $salt "credentials" (and $isKnown $credentials | default "{}"))) -}}
{{- end -}}
{{- get .Values "_applied" -}}
{{- end }}

{{/*
Restarts the pods when a password changes. More people may read pods than Secrets, and the salt keeps them from trying
guesses. Without an API server there is no checksum, because it would be another one in each rendering.
*/}}
{{- define "ringslot.secretsChecksum" -}}
{{- if (include "ringslot.live" . | fromJson).isSeen -}}
{{- print (include "ringslot.applied" . | fromJson).salt (include "ringslot.secretLines" .) | sha256sum -}}
{{- end -}}
{{- end }}

{{/* The credentials that the last upgrade has given the pods, as JSON. */}}
{{- define "ringslot.live.credentials" -}}
{{- with (lookup "v1" "Secret" .Release.Namespace (printf "%s-applied" (include "ringslot.name" .))).data -}}
{{- b64dec .credentials -}}
{{- end -}}
{{- end }}
