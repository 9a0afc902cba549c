//! The metrics that are one value of the report each: the name of the metric, that of its field, and its help.
//!
//! Names with `redis_` are those of redis_exporter. Those of its names that `promtool` rejects are left out, such as counters
//! that do not end with `_total`.

use crate::text::{Family, Kind, Text};
use commands::report::Value;

/// A metric. It is a counter if its name ends with `_total`, and otherwise a gauge.
pub struct Metric {
    name: &'static str,
    /// The name of its value in the report, or in a row of it.
    pub field: &'static str,
    help: &'static str,
    /// So many units of the field are one of the metric.
    per: f64,
}

const fn metric(name: &'static str, field: &'static str, help: &'static str) -> Metric {
    Metric { name, field, help, per: 1.0 }
}

impl Metric {
    const fn per(self, per: f64) -> Metric {
        Metric { per, ..self }
    }

    /// Begins the family of this metric.
    pub fn family<'a>(&self, text: &'a mut Text) -> Family<'a> {
        text.family(
            self.name,
            if self.name.ends_with("_total") { Kind::Counter } else { Kind::Gauge },
            self.help,
        )
    }

    /// Returns the metric's number for the value of its field.
    pub fn number(&self, value: Option<&Value>) -> Option<f64> {
        Some(value?.number()? / self.per)
    }
}

/// Metrics without labels.
#[rustfmt::skip]
pub const OF_NODE: &[Metric] = &[
    // Server.
    metric("redis_uptime_in_seconds", "uptime_in_seconds", "Seconds since the node has started."),
    metric("redis_start_time_seconds", "start_time", "When the node has started, in Unix time."),
    metric("redis_process_id", "process_id", "The id of the process."),
    metric("redis_config_maxclients", "maxclients", "The directive maxclients."),
    metric("redis_config_maxmemory", "maxmemory", "The directive maxmemory."),
    metric("redis_cluster_enabled", "cluster_enabled", "Whether this is a node of a cluster."),
    metric("redis_cpu_sys_seconds_total", "used_cpu_sys", "CPU time of the process in the kernel."),
    metric("redis_cpu_user_seconds_total", "used_cpu_user", "CPU time of the process outside the kernel."),
    metric("ringslot_compression_seconds_total", "used_cpu_compression", "Time spent on compressing, decompressing and making dictionaries."),
    metric("redis_cpu_sys_children_seconds_total", "used_cpu_sys_children", "Always 0: the node does not fork."),
    metric("redis_cpu_user_children_seconds_total", "used_cpu_user_children", "Always 0: the node does not fork."),
    metric("redis_cpu_sys_main_thread_seconds_total", "used_cpu_sys_main_thread", "CPU time of all cores in the kernel."),
    metric("redis_cpu_user_main_thread_seconds_total", "used_cpu_user_main_thread", "CPU time of all cores outside the kernel."),
    metric("ringslot_cores", "cores", "Threads that run commands."),
    metric("ringslot_active_cores", "active_cores", "Cores that are not parked."),
    metric("ringslot_active_cores_changes_total", "active_cores_changes", "How often cores have parked or woken."),
    metric("ringslot_all_core_stops_total", "all_core_stops", "Scripts, transactions and commands for which all active cores stood still."),
    metric("ringslot_all_core_stops_seconds_total", "all_core_stops_usec", "Time for which all active cores stood still.").per(1e6),

    // Clients.
    metric("redis_connected_clients", "connected_clients", "Clients that are connected."),
    metric("redis_blocked_clients", "blocked_clients", "Clients that wait for a key, for replicas or for the end of a pause."),
    metric("redis_max_clients", "maxclients", "The most clients that may connect."),
    metric("redis_tracking_clients", "tracking_clients", "Clients with client-side caching."),
    metric("ringslot_relayed_clients", "relayed_clients", "Clients of a plain port that this node relays to the primary."),
    metric("redis_pubsub_clients", "pubsub_clients", "Clients with subscriptions."),
    metric("redis_clients_in_timeout_table", "clients_in_timeout_table", "Blocked clients that have a timeout."),
    metric("redis_client_recent_max_input_buffer_bytes", "client_recent_max_input_buffer", "The largest input buffer of a client."),
    metric("redis_client_recent_max_output_buffer_bytes", "client_recent_max_output_buffer", "The largest output buffer of a client."),
    metric("redis_connections_received_total", "total_connections_received", "Connections that were accepted."),
    metric("redis_rejected_connections_total", "rejected_connections", "Connections that were refused."),
    metric("redis_evicted_clients_total", "evicted_clients", "Clients that were closed for the memory that they took."),
    metric("redis_acl_access_denied_auth_total", "acl_access_denied_auth", "Logins that failed."),
    metric("redis_acl_access_denied_cmd_total", "acl_access_denied_cmd", "Refusals of a command by ACL."),
    metric("redis_acl_access_denied_key_total", "acl_access_denied_key", "Refusals of a key by ACL."),
    metric("redis_acl_access_denied_channel_total", "acl_access_denied_channel", "Refusals of a channel by ACL."),

    // Memory.
    metric("redis_memory_used_bytes", "used_memory", "Memory that counts for maxmemory."),
    metric("ringslot_miss_ratio_half", "miss_ratio_half", "The estimated part of the reads that would miss with half of maxmemory."),
    metric("ringslot_miss_ratio_now", "miss_ratio_now", "The estimated part of the reads that miss."),
    metric("ringslot_miss_ratio_double", "miss_ratio_double", "The estimated part of the reads that would miss with twice maxmemory."),
    metric("ringslot_miss_ratio_quadruple", "miss_ratio_quadruple", "The estimated part of the reads that would miss with four times maxmemory."),
    metric("redis_memory_max_bytes", "maxmemory", "The limit on memory; 0 if there is none."),
    metric("redis_memory_used_rss_bytes", "used_memory_rss", "Resident memory of the process."),
    metric("redis_memory_used_peak_bytes", "used_memory_peak", "The most memory that was used."),
    metric("redis_memory_used_dataset_bytes", "used_memory_dataset", "Memory of keys and values."),
    metric("redis_memory_used_overhead_bytes", "used_memory_overhead", "Used memory that is no data."),
    metric("redis_memory_used_startup_bytes", "used_memory_startup", "Memory of a node without keys and clients."),
    metric("redis_memory_used_lua_bytes", "used_memory_lua", "Memory in which scripts run."),
    metric("redis_memory_used_scripts_bytes", "used_memory_scripts", "Memory of the texts of scripts and functions."),
    metric("redis_total_system_memory_bytes", "total_system_memory", "Memory of the machine."),
    metric("ringslot_container_memory_limit_bytes", "container_memory_limit", "Memory limit of the control group; 0 if there is none."),
    metric("redis_mem_fragmentation_ratio", "mem_fragmentation_ratio", "Resident memory divided by the memory that the process needs."),
    metric("redis_memory_fragmentation_ratio", "mem_fragmentation_ratio", "Resident memory divided by the memory that the process needs."),
    metric("redis_mem_fragmentation_bytes", "mem_fragmentation_bytes", "Resident memory beyond what the process needs."),
    metric("redis_mem_clients_normal", "mem_clients_normal", "Bytes in the buffers of clients."),
    metric("redis_mem_clients_slaves", "mem_clients_slaves", "Bytes in the buffers of replicas."),
    metric("redis_mem_not_counted_for_eviction_bytes", "mem_not_counted_for_evict", "Used memory that causes no eviction."),
    metric("redis_allocator_allocated_bytes", "allocator_allocated", "Memory that is allocated."),
    metric("redis_allocator_active_bytes", "allocator_active", "Memory of the pages that the allocator keeps."),
    metric("redis_allocator_resident_bytes", "allocator_resident", "Resident memory of the allocator."),
    metric("redis_allocator_frag_ratio", "allocator_frag_ratio", "Memory that the allocator keeps, divided by allocated memory."),
    metric("redis_allocator_frag_bytes", "allocator_frag_bytes", "Memory that the allocator keeps beyond allocated memory."),
    metric("ringslot_compressed_values", "compressed_values", "Values that are compressed, whole or in part."),
    metric("ringslot_compressed_plain_bytes", "compressed_plain_bytes", "Memory that these would take without compression."),
    metric("ringslot_compressed_stored_bytes", "compressed_stored_bytes", "Memory that these take."),
    metric("redis_active_defrag_running", "active_defrag_running", "Cores that defragment memory."),
    metric("redis_lazyfree_pending_objects", "lazyfree_pending_objects", "Values that wait to be freed."),
    metric("redis_number_of_cached_scripts", "number_of_cached_scripts", "Scripts that are loaded."),

    // Commands and keys.
    metric("redis_commands_processed_total", "total_commands_processed", "Commands that have run."),
    metric("redis_net_input_bytes_total", "total_net_input_bytes", "Bytes received."),
    metric("redis_net_output_bytes_total", "total_net_output_bytes", "Bytes sent."),
    metric("redis_keyspace_hits_total", "keyspace_hits", "Reads that found their key."),
    metric("redis_keyspace_misses_total", "keyspace_misses", "Reads that did not find their key."),
    metric("redis_expired_keys_total", "expired_keys", "Keys that have expired."),
    metric("redis_evicted_keys_total", "evicted_keys", "Keys that were evicted."),
    metric("redis_pubsub_channels", "pubsub_channels", "Channels with subscribers."),
    metric("redis_pubsub_patterns", "pubsub_patterns", "Patterns with subscribers."),
    metric("redis_pubsubshard_channels", "pubsubshard_channels", "Shard channels with subscribers."),
    metric("redis_tracking_total_keys", "tracking_total_keys", "Keys that clients may have in their caches."),

    // Snapshots and the AOF.
    metric("redis_loading_dump_file", "loading", "Whether the node is loading data."),
    metric("redis_latest_fork_seconds", "latest_fork_usec", "Always 0: the node does not fork.").per(1e6),
    metric("redis_rdb_changes_since_last_save", "rdb_changes_since_last_save", "Changes that the last snapshot lacks."),
    metric("redis_rdb_bgsave_in_progress", "rdb_bgsave_in_progress", "Whether a snapshot is being written."),
    metric("redis_rdb_last_save_timestamp_seconds", "rdb_last_save_time", "When the last snapshot was complete, in Unix time."),
    metric("redis_rdb_last_bgsave_status", "rdb_last_bgsave_status", "1 unless the last snapshot has failed."),
    metric("redis_rdb_saves_total", "rdb_saves", "Snapshots that were written."),
    metric("redis_aof_enabled", "aof_enabled", "Whether the node has an AOF."),
    metric("redis_aof_rewrite_in_progress", "aof_rewrite_in_progress", "Whether the AOF is being rewritten."),
    metric("redis_aof_rewrite_scheduled", "aof_rewrite_scheduled", "Whether a rewrite of the AOF waits."),
    metric("redis_aof_last_bgrewrite_status", "aof_last_bgrewrite_status", "1 unless the last rewrite of the AOF has failed."),
    metric("redis_aof_last_write_status", "aof_last_write_status", "1 unless the AOF cannot be written."),
    metric("redis_aof_current_size_bytes", "aof_current_size", "The size of the AOF."),
    metric("redis_aof_base_size_bytes", "aof_base_size", "The size of the AOF after its last rewrite."),
    metric("redis_aof_buffer_length", "aof_buffer_length", "Bytes that wait to be written to the AOF."),
    metric("redis_aof_pending_bio_fsync", "aof_pending_bio_fsync", "Whether an fsync of the AOF is under way."),
    metric("redis_aof_delayed_fsync", "aof_delayed_fsync", "Fsyncs of the AOF that took more than two seconds."),
    metric("ringslot_aof_delayed_fsyncs_total", "aof_delayed_fsync", "Fsyncs of the AOF that took more than two seconds."),
    metric("ringslot_aof_restorable_since_timestamp_seconds", "aof_restorable_since", "The earliest moment that the AOF and the kept ones can restore, in Unix time; 0 without timestamps."),
    metric("ringslot_aof_kept_bytes", "aof_kept_bytes", "The size of the replaced AOFs that are kept."),
    metric("ringslot_disk_trouble_seconds", "disk_trouble_seconds", "Seconds for which the disk has hung or failed; 0 if it works."),
    metric("ringslot_aside_sets", "aside_sets", "Sets of files that full syncs have put aside, because the primary may lack their writes."),
    metric("ringslot_aside_failures_total", "aside_failures", "Full syncs that have replaced such data without putting it aside."),
    metric("ringslot_stalled_jobs", "stalled_jobs", "Kinds of background jobs that have made no progress for ten seconds."),
    metric("ringslot_aof_rewrites_total", "aof_rewrites", "Rewrites of the AOF."),
    metric("ringslot_aof_rewrite_failures", "aof_rewrites_consecutive_failures", "Rewrites of the AOF that have failed since the last good one."),
    metric("ringslot_aof_last_rewrite_duration_seconds", "aof_last_rewrite_time_sec", "How long the last rewrite of the AOF took; -1 before the first."),
    metric("ringslot_snapshot_last_duration_seconds", "rdb_last_bgsave_time_sec", "How long the last snapshot took; -1 before the first."),
    metric("ringslot_snapshot_progress_ratio", "current_fork_perc", "The part of the running snapshot or rewrite that is written.").per(100.0),
    metric("ringslot_loading_progress_ratio", "loading_loaded_perc", "The part of the data that is loaded.").per(100.0),

    // Replication.
    metric("redis_connected_slaves", "connected_slaves", "Replicas that are connected."),
    metric("redis_master_repl_offset", "master_repl_offset", "The replication offset."),
    metric("ringslot_standby", "standby", "Whether the node is part of a standby, in which only the mirror writes."),
    metric("ringslot_standby_lag_seconds", "standby_lag_seconds", "The age of the last moment of which a standby has all writes; -1 if unknown."),
    metric("redis_second_repl_offset", "second_repl_offset", "The offset up to which the previous replication id holds."),
    metric("redis_replication_backlog_bytes", "repl_backlog_size", "The directive repl-backlog-size."),
    metric("redis_repl_backlog_is_active", "repl_backlog_active", "Whether the node has a backlog."),
    metric("redis_repl_backlog_first_byte_offset", "repl_backlog_first_byte_offset", "The offset at which the backlog begins."),
    metric("redis_repl_backlog_history_bytes", "repl_backlog_histlen", "Bytes in the backlog."),
    metric("redis_replica_resyncs_full", "sync_full", "Full synchronisations of replicas."),
    metric("redis_replica_partial_resync_accepted", "sync_partial_ok", "Partial synchronisations of replicas."),
    metric("redis_replica_partial_resync_denied", "sync_partial_err", "Partial synchronisations that were refused."),
    metric("redis_net_repl_input_bytes_total", "total_net_repl_input_bytes", "Bytes received from the primary."),
    metric("redis_net_repl_output_bytes_total", "total_net_repl_output_bytes", "Bytes sent to replicas."),
    metric("redis_slave_priority", "slave_priority", "The priority of this replica for Sentinel."),
    metric("ringslot_replication_stopped", "stream_stopped", "Whether this replica has stopped at a command that it cannot apply."),
    metric("ringslot_replication_link_down_seconds", "master_link_down_since_seconds", "For how long the link to the primary has been down; -1 if it was never up."),
    metric("ringslot_failovers_total", "promotions", "Times that this node was promoted from a replica to a primary."),
    // Sync commit.
    metric("ringslot_sync_commit_enabled", "sync_commit_enabled", "Whether sync commit is on in this node's shard."),
    metric("ringslot_sync_commit_term", "sync_commit_term", "The last term in which this node has led or followed."),
    metric("ringslot_sync_commit_leads", "sync_commit_leads", "Whether this node leads its shard."),
    metric("ringslot_sync_commit_members", "sync_commit_members", "Copies in the in-sync set, with that of the primary."),
    metric("ringslot_sync_commit_unknown_outcomes_total", "sync_commit_unknown_outcomes", "Connections that were closed because their replies were not committed."),
];

/// Metrics of a replica, with the address of its primary.
#[rustfmt::skip]
pub const OF_LINK: &[Metric] = &[
    metric("redis_master_link_up", "master_link_status", "Whether the link to the primary is up."),
    metric("redis_master_last_io_seconds_ago", "master_last_io_seconds_ago", "Seconds since the primary has sent something; -1 without a link."),
    metric("redis_master_sync_in_progress", "master_sync_in_progress", "Whether a full synchronisation is under way."),
    metric("redis_slave_repl_offset", "slave_repl_offset", "The offset up to which this replica has applied the stream."),
];

/// Metrics of the rows `slave`.
#[rustfmt::skip]
pub const OF_REPLICA: &[Metric] = &[
    metric("redis_connected_slave_offset_bytes", "offset", "The offset that a replica has acknowledged."),
    metric("redis_connected_slave_lag_seconds", "lag", "Seconds since a replica has acknowledged an offset."),
];

/// Metrics of the rows `cmdstat_`.
#[rustfmt::skip]
pub const OF_COMMAND: &[Metric] = &[
    metric("redis_commands_total", "calls", "Calls of a command."),
    metric("redis_commands_duration_seconds_total", "usec", "Time that the calls of a command took.").per(1e6),
    metric("redis_commands_rejected_calls_total", "rejected_calls", "Calls of a command that were refused before they ran."),
    metric("redis_commands_failed_calls_total", "failed_calls", "Calls of a command that ran and failed."),
];

/// Metrics of the rows `errorstat_`.
#[rustfmt::skip]
pub const OF_ERROR: &[Metric] = &[
    metric("redis_errors_total", "count", "Error replies, by their first word."),
];

/// Metrics of the rows `wait_`.
#[rustfmt::skip]
pub const OF_WAIT: &[Metric] = &[
    metric("ringslot_wait_seconds_total", "usec", "Time for which the node has let clients wait, summed over the clients.").per(1e6),
];

/// Metrics of the rows `stop_cause`.
#[rustfmt::skip]
pub const OF_STOP_CAUSE: &[Metric] = &[
    metric("ringslot_stop_cause_stops_total", "stops", "How often a script, a transaction or a command has stopped all cores."),
    metric("ringslot_stop_cause_seconds_total", "usec", "Time for which a script, a transaction or a command has stopped all cores.").per(1e6),
];

/// Metrics of the rows `db`.
#[rustfmt::skip]
pub const OF_DATABASE: &[Metric] = &[
    metric("redis_db_keys", "keys", "Keys in a database."),
    metric("redis_db_keys_expiring", "expires", "Keys with a TTL in a database."),
    metric("redis_db_avg_ttl_seconds", "avg_ttl", "An estimate of the average TTL in a database.").per(1e3),
];

/// Metrics of the rows `core`.
#[rustfmt::skip]
pub const OF_CORE: &[Metric] = &[
    metric("ringslot_core_clients", "clients", "Clients that are connected to a core."),
    metric("ringslot_core_commands_total", "commands", "Commands that a core has run."),
    metric("ringslot_core_foreign_commands_total", "commands_from_cores", "Commands that a core has run for clients of other cores."),
];

/// Metrics of the rows `time_of_core`.
#[rustfmt::skip]
pub const OF_CORE_TIME: &[Metric] = &[
    metric("ringslot_core_busy_seconds_total", "awake", "Time for which a core did not sleep."),
    metric("ringslot_core_cpu_seconds_total", "cpu", "CPU time of a core. For the rest of its busy time it waited for a processor."),
];

/// Metrics of the lines of CLUSTER INFO.
#[rustfmt::skip]
pub const OF_CLUSTER: &[Metric] = &[
    metric("redis_cluster_state", "cluster_state", "1 if the cluster is up."),
    metric("redis_cluster_slots_assigned", "cluster_slots_assigned", "Slots that have an owner."),
    metric("redis_cluster_slots_ok", "cluster_slots_ok", "Slots whose owner answers."),
    metric("redis_cluster_slots_pfail", "cluster_slots_pfail", "Slots whose owner this node suspects."),
    metric("redis_cluster_slots_fail", "cluster_slots_fail", "Slots whose owner has failed."),
    metric("redis_cluster_known_nodes", "cluster_known_nodes", "Nodes that this node knows, with itself."),
    metric("redis_cluster_size", "cluster_size", "Primaries that have slots."),
    metric("redis_cluster_current_epoch", "cluster_current_epoch", "The epoch of the cluster, which each election raises."),
    metric("redis_cluster_my_epoch", "cluster_my_epoch", "The configuration epoch of this node's shard."),
    metric("redis_cluster_messages_sent_total", "cluster_stats_messages_sent", "Messages sent on the cluster bus."),
    metric("redis_cluster_messages_received_total", "cluster_stats_messages_received", "Messages received on the cluster bus."),
];
