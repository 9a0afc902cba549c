# Alert rules for Prometheus. They select the jobs that have "ringslot" in their name. docs/manual/monitoring.md describes them.
groups:
  - name: ringslot
    rules:
      - alert: RingslotDown
        expr: up{job=~".*ringslot.*"} == 0 or redis_up{job=~".*ringslot.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: The process has ended, a core hangs, or the scrape is refused. Look at the target's error and the node's log.

      - alert: RingslotNotReady
        expr: ringslot_ready{job=~".*ringslot.*"} == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready for clients"
          description: /health/ready tells the reason.

      - alert: RingslotClusterDown
        expr: redis_cluster_state{job=~".*ringslot.*"} == 0 or redis_cluster_slots_fail{job=~".*ringslot.*"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} sees slots that no node serves"
          description: Clients get CLUSTERDOWN. Start the nodes that are down, and wait for those that load. `ringslot status` tells what else is needed.

      - alert: RingslotWritesStop
        expr: ringslot_write_obstacle{job=~".*ringslot.*"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses or holds writes: {{ $labels.cause }}"
          description: Run ringslot status, which tells what to do for each cause.

      # A node that is almost full refuses only the larger writes. Far from maxmemory, OOM is the reply to one huge request.
      - alert: RingslotWritesLackMemory
        expr: |
          increase(redis_errors_total{job=~".*ringslot.*", err="OOM"}[2m]) > 0
          and on (job, instance) redis_memory_used_bytes / (redis_memory_max_bytes > 0) > 0.9
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} answers writes with OOM"
          description: Raise maxmemory, delete keys, or add a shard. A volatile policy evicts only keys with a TTL.

      - alert: RingslotFailover
        expr: increase(ringslot_failovers_total{job=~".*ringslot.*"}[10m]) > 0
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} was promoted to a primary"
          description: Unless this was planned, find out why its primary has failed.

      - alert: RingslotStandbyLags
        expr: ringslot_standby_lag_seconds{job=~".*ringslot.*"} >= 60 or ringslot_standby_lag_seconds{job=~".*ringslot.*"} < 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The standby {{ $labels.instance }} is behind its source"
          description: A promotion would lose the writes of that time. The log of the mirror tells whether it copies, waits or has stopped.

      - alert: RingslotSyncCommitWaits
        expr: ringslot_sync_commit_waiting{job=~".*ringslot.*"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Sync commit waits on {{ $labels.instance }}: {{ $labels.reason }}"
          description: docs/reference/messages.md tells what to do for each reason.

      - alert: RingslotSingleCopy
        expr: ringslot_sync_commit_members{job=~".*ringslot.*"} == 1 and ringslot_sync_commit_leads == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has the only in-sync copy of its shard"
          description: No replica can take over. Start or add one, and read its log if it does not catch up.

      - alert: RingslotShardWithoutReplica
        expr: |
          redis_connected_slaves{job=~".*ringslot.*"} == 0
          and on (job, instance) redis_instance_info{role="master", redis_mode="cluster"}
          and on (job, instance) ringslot_ready == 1
          unless on (job, instance) ringslot_witness == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is a primary without a replica"
          description: No node serves its slots if it fails. Start its replica, or add one.

      - alert: RingslotReplicaLinkDown
        expr: redis_master_link_up{job=~".*ringslot.*"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no link to its primary"
          description: The replica's data is getting old. Its log tells why it cannot synchronise.

      - alert: RingslotReplicaLags
        expr: redis_connected_slave_lag_seconds{job=~".*ringslot.*"} > 10 or ringslot_replica_lag_bytes{job=~".*ringslot.*"} > 256 * 1024 * 1024
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A replica of {{ $labels.instance }} is far behind"
          description: A failover would lose the writes that it lacks. Look at the replica's cores and at the network.

      - alert: RingslotReplicationStopped
        expr: ringslot_replication_stopped{job=~".*ringslot.*"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has stopped at a command that it cannot apply"
          description: stream_stopped_reason in INFO replication names the command.

      - alert: RingslotJobStalls
        expr: ringslot_stalled_job_seconds{job=~".*ringslot.*"} > 60
        labels: {severity: critical}
        annotations:
          summary: "The background job {{ $labels.kind }} of {{ $labels.instance }} makes no progress"
          description: Look for a slow disk, a slow replica or a script that does not end.

      - alert: RingslotDiskIsSick
        expr: ringslot_disk_trouble_seconds{job=~".*ringslot.*"} > 30
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} hangs or fails"
          description: disk_status in INFO persistence tells what is affected.

      - alert: RingslotAofFails
        expr: redis_aof_last_write_status{job=~".*ringslot.*"} == 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write its AOF"
          description: The node refuses writes. Its disk is full or broken.

      - alert: RingslotSnapshotFails
        expr: redis_rdb_last_bgsave_status{job=~".*ringslot.*"} == 0 or redis_aof_last_bgrewrite_status{job=~".*ringslot.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write a snapshot or rewrite its AOF"
          description: The node may refuse writes. Its log has the error of the disk.

      - alert: RingslotSlowDisk
        expr: increase(ringslot_aof_delayed_fsyncs_total{job=~".*ringslot.*"}[10m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "Fsyncs of {{ $labels.instance }} take more than two seconds"
          description: A power failure would lose more than a second of writes. Give the node a faster disk, or one of its own.

      - alert: RingslotMemoryFull
        expr: |
          redis_memory_used_bytes{job=~".*ringslot.*"} / (redis_memory_max_bytes > 0) > 0.9
          and on (job, instance) redis_instance_info{maxmemory_policy="noeviction"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of maxmemory"
          description: The node refuses writes at the limit. Raise maxmemory, or add a shard.

      - alert: RingslotMachineMemoryFull
        expr: redis_memory_used_rss_bytes{job=~".*ringslot.*"} / (redis_total_system_memory_bytes > 0) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its machine's memory"
          description: The kernel may kill the node. Set maxmemory, or add a shard.

      - alert: RingslotContainerMemoryFull
        expr: redis_memory_used_rss_bytes{job=~".*ringslot.*"} / (ringslot_container_memory_limit_bytes > 0) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its container's memory limit"
          description: The kernel may kill the node. Set maxmemory to a lower percentage, raise the limit, or add a shard.

      - alert: RingslotTooManyClients
        expr: redis_connected_clients{job=~".*ringslot.*"} / redis_max_clients > 0.9
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is near maxclients"
          description: Raise maxclients, or find the application that leaks connections with CLIENT LIST.

      - alert: RingslotRefusesClients
        expr: increase(redis_rejected_connections_total{job=~".*ringslot.*"}[2m]) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses connections"
          description: The node has reached maxclients, or protected mode refuses clients of other machines.

      - alert: RingslotCoreBusy
        expr: rate(ringslot_core_busy_seconds_total{job=~".*ringslot.*"}[5m]) > 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Core {{ $labels.core }} of {{ $labels.instance }} is at its limit"
          description: If the other cores are idle or parked, look at HOTKEYS GET, SLOWLOG GET and the free CPUs. Otherwise add cores or shards.

      - alert: RingslotCertificateExpires
        expr: ringslot_tls_certificate_remaining_seconds{job=~".*ringslot.*"} < 7 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires within a week"
          description: Renew it. The node reads new files without a restart.

      # node_exporter serves the first metric, and kube-state-metrics the others: see docs/manual/persistence.md. The hours suit daily backups.
      - alert: RingslotBackupTooOld
        expr: |
          time() - (
            ringslot_backup_last_success_timestamp_seconds
            or kube_cronjob_status_last_successful_time{cronjob=~".*ringslot.*-backup"}
            or kube_cronjob_created{cronjob=~".*ringslot.*-backup"}
          ) > 26 * 3600
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.cronjob $labels.instance }} has no recent backup"
          description: Read the log of the last job, or `journalctl -u ringslot-backup`. If there is none, see whether the schedule is on.
