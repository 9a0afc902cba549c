{{- $name := include "ringslot.name" . }}
{{- $repairUntil := include "ringslot.repairUntil" . }}
{{- $hasZoneLookup := include "ringslot.zoneLookup" . }}
{{- include "ringslot.checks" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "ringslot.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ include "ringslot.pods" . }}
  # No pod is ready before the cluster has formed, and that takes all of them.
  podManagementPolicy: Parallel
  # One pod at a time gets SIGTERM, on which a primary hands its slots to a replica.
  updateStrategy:
    type: RollingUpdate
    # Without this, a pod that is deleted ahead of the rollout comes back with the old revision, which may be its fault.
    rollingUpdate: {partition: 0}
  minReadySeconds: {{ int .Values.minReadySeconds }}
  selector:
    matchLabels: {{- include "ringslot.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "ringslot.labels" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        # A change of the configuration restarts the pods. The number of shards matters only to new ones.
        checksum/config: {{ regexReplaceAll "cluster-shards [0-9]+" (include "ringslot.config" .) "" | sha256sum | quote }}
        {{- with include "ringslot.secretsChecksum" . }}
        checksum/secrets: {{ quote . }}
        {{- end }}
        {{- with $repairUntil }}
        ringslot/repair-until: {{ quote . }}
        {{- end }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "ringslot.podSettings" . | nindent 6 }}
      {{- with include "ringslot.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      # The API server copies the name into this older field, and back. A revision without an account has to remove both.
      serviceAccount: {{ quote . }}
      {{- end }}
      # A node that has the last current copy of its shard goes on serving after SIGTERM, and that holds the rollout.
      terminationGracePeriodSeconds: {{ add .Values.terminationGracePeriodSeconds (include "ringslot.lastCopySeconds" .) }}
      affinity:
        {{- with .Values.nodeAffinity }}
        nodeAffinity: {{- toYaml . | nindent 10 }}
        {{- end }}
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "ringslot.selector" . | nindent 18 }}
          {{- end }}
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ . }}
                labelSelector:
                  matchLabels: {{- include "ringslot.selector" $ | nindent 20 }}
            {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- $ours := dict "matchLabels" (include "ringslot.selector" $ | fromYaml) }}
        {{- range . }}
        - {{ set (deepCopy .) "labelSelector" (.labelSelector | default $ours) | toJson }}
        {{- end }}
      {{- end }}
      {{- if $hasZoneLookup }}
      initContainers:
        # A network policy may block this command. The node starts without a zone then.
        - name: zone
          {{- include "ringslot.containerSettings" . | nindent 10 }}
          command:
            - sh
            - -c
            - >-
              ringslot kubernetes-zone --service {{ $name }}-nodes --pod $(POD_NAME) --credentials /etc/ringslot/credentials
              >/data/zone.conf || true >/data/zone.conf
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            # With an emptyDir for the file, `kubectl drain` and the cluster autoscaler would refuse to evict the pod.
            - {name: data, mountPath: /data}
            - {name: credentials, mountPath: /etc/ringslot/credentials, readOnly: true}
      {{- end }}
      containers:
        - name: ringslot
          {{- include "ringslot.containerSettings" . | nindent 10 }}
          command: [ringslot]
          args:
            - /etc/ringslot/config/ringslot.conf
            - --cluster-announce-ip
            - $(POD_IP)
            - --cluster-announce-hostname
            - $(POD_NAME).{{ include "ringslot.nodes" . }}
            {{- if not $hasZoneLookup }}
            - --availability-zone
            - $(ZONE)
            {{- end }}
          env:
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # Without a zone, the nodes spread their roles by hosts alone.
            - name: ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - name: RINGSLOT_DEFAULTS
              value: |
                {{- include "ringslot.defaults" . | trim | nindent 16 }}
          ports:
            - {name: clients, containerPort: 6379}
            - {name: bus, containerPort: 16379}
            {{- if .Values.oneAddress }}
            - {name: plain, containerPort: 6380}
            {{- end }}
            {{- if include "ringslot.admin" . }}
            - {name: admin, containerPort: 9121}
            {{- end }}
          # A node is alive while it loads, so it needs no startup probe. It may be silent for a minute, as in a slow command.
          livenessProbe:
            exec:
              command: [ringslot, health, --dir, /data]
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
          readinessProbe:
            {{- if $repairUntil }}
            # A pod that only waits for the others lets the rollout pass. The last pod does not, so `--wait` waits for the cluster.
            exec:
              command:
                - sh
                - -c
                - |
                  answer=`ringslot health --ready --dir /data` && exit
                  echo "$answer"
                  [ "$POD_NAME" != {{ $name }}-0 ] && [ `date +%s` -lt {{ $repairUntil }} ] && [ -z "${answer##*has not formed yet*}" ]
            # A node that restarts in a running cluster gives that answer for a moment, too.
            successThreshold: 3
            {{- else }}
            exec:
              command: [ringslot, health, --ready, --dir, /data]
            {{- end }}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 2
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /etc/ringslot/config, readOnly: true}
            - {name: secret, mountPath: /etc/ringslot/secret, readOnly: true}
            {{- if .Values.auth.usersSecret }}
            - {name: users, mountPath: /etc/ringslot/users, readOnly: true}
            {{- end }}
            {{- if .Values.tls.secret }}
            - {name: tls, mountPath: /etc/ringslot/tls, readOnly: true}
            {{- end }}
      volumes:
        - name: config
          configMap: {name: {{ $name }}}
        {{- $secrets := dict "secret" (.Values.existingSecret | default $name) "users" .Values.auth.usersSecret "tls" .Values.tls.secret }}
        {{- range $volume, $secret := $secrets }}
        {{- if $secret }}
        - name: {{ $volume }}
          secret: {secretName: {{ quote $secret }}, defaultMode: 288} # 0440
        {{- end }}
        {{- end }}
        {{- if $hasZoneLookup }}
        - name: credentials
          projected:
            sources:
              - serviceAccountToken: {path: token, expirationSeconds: 3600}
              - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
              - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
        {{- end }}
        {{- if not .Values.persistence.enabled }}
        - name: data
          emptyDir: {}
        {{- end }}
  {{- if .Values.persistence.enabled }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote .Values.persistence.size }}
  {{- end }}
