# docs/manual/kubernetes.md describes the use of this chart.

image:
  # Build deploy/Dockerfile, and push the image to a registry that your cluster can reach.
  repository: ringslot
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# For programs that know no cluster: the Service looks like a standalone Redis, and leads to the primary through failovers.
# There is one shard then, with two replicas or more. See docs/manual/connecting.md.
oneAddress: false

# The cluster is founded with these numbers, and grows when they are raised. It has shards * (1 + replicasPerShard) pods.
shards: 3
replicasPerShard: 1
# Lower numbers delete no pod. After a drain, lower this number of pods, by one in each upgrade. With 0, it follows from the above.
pods: 0

# With true, neither a failover nor a power loss loses an acknowledged write. The nodes get what `ringslot init` writes: sync commit,
# `appendfsync always`, and `min-sync-replicas 1` if a shard has two replicas. docs/manual/failover.md has the cost.
# Unless you set it, it is true for a new installation that has volumes, and an upgrade keeps what the release has.
# `helm template` and Argo CD take every release for a new one.
# durable: true

# These override parts of `durable`.
syncCommit: {}
  # Whether replies wait for the replicas. With false, they do not wait for an fsync either.
  # To end the mode in a running cluster, also send CLUSTER SYNC OFF to each primary.
  # enabled: true
  # A shard refuses clients while fewer of its replicas are in sync. With 1, they are refused during each restart of a pod, unless
  # replicasPerShard is 2 or more.
  # minReplicas: 1

# Values that are seldom used are compressed in memory. docs/manual/memory.md has the gain and the cost.
compression: false

# Whether two pods may share a host if there is no other place (`preferred`), or never (`required`).
antiAffinity: preferred
# Before Kubernetes 1.35, an init container asks the API server for the zone of its pod. That takes a Role which lists the
# EndpointSlices of the namespace. Set this to false if you may not create Roles, or have no zones.
zoneLookup: true

auth:
  # Without this, every client that reaches a pod may do everything.
  enabled: true
  # The password of the user `default`. If it is empty, the chart draws one, and keeps it in upgrades.
  password: ""
  # A Secret with the key users.conf, which has `user` lines.
  usersSecret: ""

# A Secret with the key secret.conf, in place of the one that the chart makes.
existingSecret: ""

tls:
  # A Secret with the keys tls.crt, tls.key and ca.crt. With it, clients, replication and the bus use TLS only.
  secret: ""
  # Whether clients need a certificate: "yes", "optional" or "no".
  authClients: "yes"

admin:
  # Opens the port 9121 of each pod, for metrics, probes and the console. It has the users and certificates of the nodes.
  enabled: false

serviceMonitor:
  # Has the Prometheus Operator scrape all pods. This opens the admin port, too.
  enabled: false
  interval: 30s
  # The labels by which your Prometheus selects its ServiceMonitors, such as {release: prometheus}.
  labels: {}

# docs/manual/persistence.md describes backups by schedule.
backup:
  # A remote of rclone, such as s3://bucket. With it, a CronJob copies backups to the folder NAMESPACE/RELEASE there.
  to: ""
  # A Secret with the environment of rclone. Without one, s3:// is Amazon's S3, with the role of the pod or its host.
  secret: ""
  # A ServiceAccount that has such a role.
  serviceAccountName: ""
  schedule: 15 3 * * *
  # How many backups the remote keeps.
  keep: 7
  # A job is ended after this time, so that the next one can run.
  timeoutSeconds: 21600
  # Where a backup is until it is copied, such as {ephemeral: {volumeClaimTemplate: ...}}. The default is an emptyDir.
  volume: {}
  resources:
    requests:
      cpu: 100m
      memory: 256Mi

# Data cores of each node. Request as many CPUs.
cores: 1
# More lines for ringslot.conf. They override the chart's.
config: ""
# Sets maxmemory to this part of resources.limits.memory, such as 75. With 0, there is no maxmemory unless `config` has one.
maxmemoryPercent: 0

resources:
  requests:
    cpu: 250m
    memory: 256Mi

persistence:
  # Without this, a pod that is deleted loses its data, and joins as a new node.
  enabled: true
  # An upgrade that changes the size or the class is refused, with the steps that it needs.
  size: 8Gi
  storageClass: ""
  # For so many hours the pods keep their AOFs, so that `ringslot restore --at` can undo a mistake. An image of 0.9 needs 0.
  keepHours: 24

# A pod needs this time for its handover, its last snapshot, and three seconds of redirecting its clients.
terminationGracePeriodSeconds: 120
# A pod that has the last current copy of its shard gets this time on top. It serves until another pod of the shard is in sync.
# With 0, it stops at once.
lastCopyGracePeriodSeconds: 86400
# A rolling upgrade goes on when a pod has been ready for so long. All nodes know its new role by then.
minReadySeconds: 5
# The upgrade with this revision number is not refused for pods of an old release or for changed secrets. The refusal names the number.
skipChecksInRevision: 0

# Kubernetes' default profile refuses io_uring, so the nodes use epoll. For io_uring, put deploy/seccomp.json on each host,
# and name it here: {type: Localhost, localhostProfile: ringslot.json}.
seccompProfile:
  type: RuntimeDefault

# Each key replaces that of the chart, and "" removes it. The pod has runAsNonRoot, and 999 as runAsUser, runAsGroup and fsGroup.
podSecurityContext: {}
# The same for the containers, which have a read-only root, no capabilities and no privilege escalation.
securityContext: {}
# A ServiceAccount of your own for the pods. The Role of zoneLookup is bound to it.
serviceAccountName: ""

clusterDomain: cluster.local
podAnnotations: {}
podLabels: {}
# For the Service of the clients.
serviceAnnotations: {}
priorityClassName: ""
runtimeClassName: ""
nodeSelector: {}
nodeAffinity: {}
# A constraint without a labelSelector counts the pods of this release.
topologySpreadConstraints: []
tolerations: []
