//! Settings that nearly every command needs, read from the configuration once a version.

use acl::{Renames, UserId};
use commands::TypeLimits;
use commands::dump::value;
use config::{Config, MaxmemoryPolicy, OutputLimit, OutputLimits};
use keyspace::{Access, Expired, Keyspace, Touch, Victims, Worth};
use rdb::file::Usage;
use resp::Limits;
use state::clients::Session;
use state::pushes::tracking::TableLimit;
use state::statistics::command_log::LogKind;
use std::sync::Arc;

/// Bytes of commands that are parsed together, about. Between two chunks, writes can be held back.
const CHUNK_BYTES: usize = 256 << 10;

/// Settings of a core.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Limits of what a client may send. Each client has its own `authenticated`.
    pub limits: Limits,
    /// A user whose commands need no check: `default`, if it may do everything and `standby` does not concern it.
    pub free_user: UserId,
    /// `rename-command`, if there is such a line.
    pub renames: Option<Arc<Renames>>,
    /// `client-output-buffer-limit`.
    pub output_limits: OutputLimits,
    /// Whether a command may have keys of several slots in a cluster: by `cluster-allow-cross-slot`, or at a plain port.
    pub cross_slot: bool,
    /// How reads mark a key as used.
    pub access: Access,
    /// `maxmemory`, bytes; 0 is no limit.
    pub maxmemory: u64,
    /// The bytes that the buffers of clients may take on top of it.
    pub buffer_overdraft: u64,
    /// `maxmemory-clients`, bytes; 0 is no limit.
    pub maxmemory_clients: u64,
    /// Which keys are evicted above `maxmemory`, if any.
    pub victims: Option<Victims>,
    /// Up to where collections are kept in compact encodings.
    pub types: TypeLimits,
    /// How large the table of tracked keys may be.
    pub tracked_keys: TableLimit,
    /// `latency-tracking`.
    pub tracks_latency: bool,
    /// The time from which on a command is of interest to SLOWLOG, LATENCY or CLUSTER SLOT-STATS, in nanoseconds.
    pub slow_from_ns: u64,
    /// The bytes from which on a request or a reply may be of interest to COMMANDLOG.
    pub large_from: usize,
    /// `import-mode`.
    pub import_mode: bool,
    /// Whether several calls of a command may be measured together.
    pub measures_together: bool,
    /// Whether CLUSTER SLOT-STATS tells what the commands of each slot use.
    pub counts_slots: bool,
    /// `replica-read-only`.
    pub replica_read_only: bool,
    /// `replica-serve-stale-data`.
    pub serve_stale_data: bool,
    /// `min-replicas-to-write`, if it is in force; else 0.
    pub min_replicas: u32,
}

/// Returns which keys `maxmemory-policy` lets go.
fn victims(config: &Config) -> Option<Victims> {
    use MaxmemoryPolicy::*;
    let policy = config.maxmemory_policy();
    let worth = match policy {
        AllkeysLru | VolatileLru | AllkeysLrm | VolatileLrm => Worth::Recency,
        AllkeysLfu | VolatileLfu => Worth::Frequency { decay_minutes: config.lfu_decay_time() },
        AllkeysAdaptive | VolatileAdaptive => Worth::Hits,
        AllkeysRandom | VolatileRandom => Worth::Chance,
        VolatileTtl => Worth::Expiry,
        NoEviction => return None,
    };
    Some(Victims {
        worth,
        only_volatile: !matches!(
            policy,
            AllkeysLru | AllkeysLrm | AllkeysLfu | AllkeysAdaptive | AllkeysRandom
        ),
    })
}

/// Gives the keyspace the policies of a configuration, in place of those of the one `before`.
pub(crate) fn follow_policy(keyspace: &mut Keyspace, before: &Config, config: &Config, now_ms: u64) {
    let now = value::clock(before.maxmemory_policy(), keyspace, now_ms, Usage::Unknown);
    let adaptive = victims(config).filter(|victims| victims.worth == Worth::Hits);
    keyspace.set_adaptive(adaptive.map(|victims| victims.only_volatile), now);
    keyspace.set_compression(value::compression(config));
    if before.maxmemory() != config.maxmemory() {
        keyspace.forget_misses();
    }
}

impl Settings {
    /// Of this configuration.
    pub fn of(config: &Config, hash_seed: u64) -> Settings {
        let touch = match config.maxmemory_policy() {
            MaxmemoryPolicy::AllkeysLfu | MaxmemoryPolicy::VolatileLfu => {
                Touch::Lfu { log_factor: config.lfu_log_factor(), decay_minutes: config.lfu_decay_time() }
            }
            MaxmemoryPolicy::AllkeysLrm | MaxmemoryPolicy::VolatileLrm => Touch::Lrm,
            policy if policy.is_adaptive() => Touch::Adaptive,
            _ => Touch::Lru,
        };
        Settings {
            limits: Limits {
                max_bulk: config.proto_max_bulk_len() as usize,
                max_query: config.client_query_buffer_limit() as usize,
                batch_bytes: CHUNK_BYTES,
                ..Limits::default()
            },
            free_user: match config.users().default_user().may_do_everything()
                && !config.standby()
                && config.standby_user() != Some(b"default")
            {
                true => UserId::DEFAULT,
                false => UserId::NODE,
            },
            renames: Some(Arc::clone(config.renames())).filter(|renames| !renames.is_empty()),
            output_limits: config.client_output_buffer_limit(),
            cross_slot: config.cluster_allow_cross_slot() || config.has_plain_port(),
            access: Access { touch, expired: Expired::Remove },
            // Sums with the limit have to fit an `i64`.
            maxmemory: config.maxmemory().min(1 << 60),
            buffer_overdraft: config.buffer_overdraft().min(1 << 56),
            maxmemory_clients: config.maxmemory_clients(),
            victims: victims(config).filter(|_| !config.import_mode()),
            types: TypeLimits::of(config, hash_seed),
            tracked_keys: TableLimit::new(config.tracking_table_max_keys(), config.maxmemory()),
            tracks_latency: config.latency_tracking(),
            slow_from_ns: slow_from_ns(config),
            large_from: LogKind::LargeRequest.threshold(config).min(LogKind::LargeReply.threshold(config))
                as usize,
            import_mode: config.import_mode(),
            measures_together: slow_from_ns(config) >= 1_000_000,
            counts_slots: counts_slots(config),
            replica_read_only: config.replica_read_only(),
            serve_stale_data: config.replica_serve_stale_data(),
            min_replicas: match config.min_replicas_max_lag() {
                0 => 0,
                _ => config.min_replicas_to_write(),
            },
        }
    }
    /// Returns the `client-output-buffer-limit` of a client.
    #[inline]
    pub fn output_limit_of(&self, session: &Session) -> OutputLimit {
        match session.subscriptions.is_none() && session.monitor.is_none() {
            true => self.output_limits.normal,
            false => self.output_limits.pubsub,
        }
    }
}

fn counts_slots(config: &Config) -> bool {
    config.cluster_enabled() && config.cluster_slot_stats_enabled()
}

fn slow_from_ns(config: &Config) -> u64 {
    if counts_slots(config) {
        // The time of each command is of interest.
        return 0;
    }
    let slow_log = LogKind::Slow.threshold(config).saturating_mul(1_000);
    match config.latency_monitor_threshold() {
        0 => slow_log,
        ms => slow_log.min(ms.saturating_mul(1_000_000)),
    }
}
