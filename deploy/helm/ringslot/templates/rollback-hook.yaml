{{- /*
A rollback renders nothing: it applies the objects of an old revision. So each revision has this pod, which Helm runs before it
goes back to that revision. `helm template` leaves it out, because `kubectl apply` would take it for an ordinary pod.
*/}}
{{- if (include "ringslot.live" . | fromJson).isSeen }}
{{- $name := include "ringslot.name" . }}
{{- $mine := (include (print .Template.BasePath "/configmap.yaml") . | fromYaml).data }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-is-rollback-safe
  # With the labels of the nodes, their Services and their disruption budget would count this pod.
  labels: {{- merge (dict "app.kubernetes.io/name" "ringslot-rollback") (include "ringslot.labels" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 4 }}
  annotations:
    helm.sh/hook: pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
    # A sidecar would keep the pod from ending.
    sidecar.istio.io/inject: "false"
    linkerd.io/inject: disabled
spec:
  {{- include "ringslot.podSettings" . | nindent 2 }}
  restartPolicy: Never
  {{- with .Values.nodeAffinity }}
  affinity:
    nodeAffinity: {{- toYaml . | nindent 6 }}
  {{- end }}
  containers:
    - name: check
      {{- include "ringslot.containerSettings" . | nindent 6 }}
      resources:
        requests: {cpu: 50m, memory: 32Mi}
        limits: {cpu: 50m, memory: 32Mi}
      env:
        {{- range list "pods" "volumes" "tls" "secret" }}
        - name: {{ upper . }}
          valueFrom: {configMapKeyRef: {name: {{ $name }}, key: {{ . }}, optional: true}}
        {{- end }}
      command:
        - sh
        - -c
        - |
          refuse() {
              echo "The rollback is refused, and has changed nothing: $1"
              echo "Helm refuses upgrades while its history has this attempt as pending, so remove it:"
              echo "    kubectl --namespace {{ .Release.Namespace }} delete secret --selector owner=helm,name={{ .Release.Name }},status=pending-rollback"
              echo "    kubectl --namespace {{ .Release.Namespace }} delete pod {{ $name }}-is-rollback-safe"
              echo "Then go back by an upgrade with the former chart, image or config, and keep $2."
              echo "To roll back all the same, add --no-hooks."
              exit 1
          }
          [ "${PODS:-0}" -le {{ $mine.pods }} ] ||
              refuse "it would delete all but {{ $mine.pods }} of $PODS pods, with the slots that they have." "shards, replicasPerShard and pods"
          [ -z "$VOLUMES" ] || [ "$VOLUMES" = "{{ $mine.volumes }}" ] ||
              refuse "it has other volumes, and Kubernetes cannot change those of a StatefulSet." "persistence"
          [ -z "$TLS" ] || [ "$TLS" = {{ $mine.tls }} ] ||
              refuse "it has TLS {{ $mine.tls }}, so its pods could not talk to the running ones." "tls.secret"
          [ -z "$SECRET" ] || [ "$SECRET" = {{ $mine.secret }} ] ||
              refuse "it has another Secret, so its pods might not be able to talk to the running ones." "existingSecret"
{{- end }}
