{{- /* The values of `helm upgrade --reuse-values` may lack all keys of `backup`, so their defaults are here, too. */}}
{{- if (.Values.backup).to }}
{{- $backup := .Values.backup }}
{{- $name := include "ringslot.name" . }}
{{- $secret := .Values.existingSecret | default $name | quote }}
{{- /* The name of a CronJob has at most 52 characters, and the alert looks for "ringslot" in it. */}}
{{- $job := ternary $name (printf "%s%s-ringslot" (trunc 28 $name) (sha256sum $name | trunc 8)) (le (len $name) 45) }}
{{- $seeds := list }}
{{- range until (min 3 (include "ringslot.pods" .) | int) }}
{{- $seeds = append $seeds (printf "%s-%d.%s:6379" $name . (include "ringslot.nodes" $)) }}
{{- end }}
{{- $remote := regexReplaceAll "([^:/])$" $backup.to "${1}/" }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $job }}-backup
  labels: {{- include "ringslot.labels" . | nindent 4 }}
spec:
  schedule: {{ $backup.schedule | default "15 3 * * *" | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A backup fails during a failover. These attempts take a few minutes together.
      backoffLimit: 4
      activeDeadlineSeconds: {{ $backup.timeoutSeconds | default 21600 | int }}
      template:
        metadata:
          # With the labels of the nodes, their Services and their disruption budget would count this pod.
          labels: {{- merge (dict "app.kubernetes.io/name" "ringslot-backup") (include "ringslot.labels" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 12 }}
          {{- with .Values.podAnnotations }}
          annotations: {{- toYaml . | nindent 12 }}
          {{- end }}
        spec:
          {{- include "ringslot.podSettings" . | nindent 10 }}
          restartPolicy: Never
          {{- with $backup.serviceAccountName }}
          serviceAccountName: {{ quote . }}
          # The API server copies the name into this older field, and back.
          serviceAccount: {{ quote . }}
          {{- end }}
          {{- with .Values.nodeAffinity }}
          affinity:
            nodeAffinity: {{- toYaml . | nindent 14 }}
          {{- end }}
          containers:
            - name: backup
              {{- include "ringslot.containerSettings" . | nindent 14 }}
              command: [ringslot, backup]
              args:
                - --from={{ join "," $seeds }}
                - --user=$(BACKUP_USER)
                - --to=/data/backups
                - --keep={{ $backup.keep | default 7 | int }}
                # Releases with the same values must not remove each other's backups.
                - {{ printf "--copy-to=%s%s/%s" $remote .Release.Namespace .Release.Name | quote }}
                {{- if .Values.tls.secret }}
                - --tls
                - --cacert=/etc/ringslot/tls/ca.crt
                - --cert=/etc/ringslot/tls/tls.crt
                - --key=/etc/ringslot/tls/tls.key
                {{- end }}
              env:
                - name: BACKUP_USER
                  valueFrom: {secretKeyRef: {name: {{ $secret }}, key: backup-user}}
                - name: REDISCLI_AUTH
                  valueFrom: {secretKeyRef: {name: {{ $secret }}, key: backup-password}}
                - {name: RCLONE_CONFIG, value: /dev/null}
                - {name: TMPDIR, value: /data}
              {{- if $backup.secret }}
              envFrom:
                - secretRef: {name: {{ quote $backup.secret }}}
              {{- else }}
                - {name: RCLONE_CONFIG_S3_TYPE, value: s3}
                - {name: RCLONE_CONFIG_S3_PROVIDER, value: AWS}
                - {name: RCLONE_CONFIG_S3_ENV_AUTH, value: "true"}
                - {name: RCLONE_CONFIG_S3_NO_CHECK_BUCKET, value: "true"}
              {{- end }}
              resources: {{- $backup.resources | default (dict "requests" (dict "cpu" "100m" "memory" "256Mi")) | toYaml | nindent 16 }}
              volumeMounts:
                - {name: data, mountPath: /data}
                {{- if .Values.tls.secret }}
                - {name: tls, mountPath: /etc/ringslot/tls, readOnly: true}
                {{- end }}
          volumes:
            - name: data
              {{- $backup.volume | default (dict "emptyDir" dict) | toYaml | nindent 14 }}
            {{- with .Values.tls.secret }}
            - name: tls
              secret: {secretName: {{ quote . }}, defaultMode: 288} # 0440
            {{- end }}
{{- end }}
