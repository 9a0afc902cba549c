//! What the console takes from the INFO of a Ringslot, Redis or Valkey node.

use crate::info::Info;
use crate::rates::Rates;
use crate::standby::Standby;
use crate::stops::Stops;
use crate::text::printable;
use crate::waits::Wait;
use serde::Serialize;

/// The most cores of a node that are read.
const MOST_CORES: usize = 256;

/// The codes of the errors with which a primary refuses writes.
pub const REFUSALS: [&str; 3] = ["OOM", "NOREPLICAS", "MISCONF"];

/// The figures of a node that has answered.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Figures {
    /// `Ringslot`, `Valkey` or `Redis`.
    pub product: &'static str,
    pub version: String,
    pub uptime_s: u64,
    pub ops_per_s: u64,
    pub keys: u64,
    pub clients: u64,
    pub memory: u64,
    /// 0 if there is no limit.
    pub maxmemory: u64,
    /// `None` while no value is compressed.
    pub compression: Option<Compression>,
    pub lookups: Lookups,
    /// The same for the last minute. `None` at the first look.
    pub rates: Option<Rates>,
    /// The estimated miss ratios with a half, once, twice and four times `maxmemory`, under an adaptive policy.
    pub miss_ratios: Option<[f32; 4]>,
    /// Only Ringslot tells of its cores.
    pub cores: Vec<Core>,
    /// How many of the first cores are active. The others are parked.
    pub active_cores: usize,
    /// The reasons for which clients have waited, beginning with the longest of the last minute.
    pub waits: Vec<Wait>,
    /// `None` if the node does not tell what stops all its cores.
    pub stops: Option<Stops>,
    #[serde(skip)]
    pub signs: Signs,
}

/// The counts of a node since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Lookups {
    pub hits: u64,
    pub misses: u64,
    pub evictions: u64,
}

/// What the compressed values of a node would take and do take, and the CPU time of compression since the start.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Compression {
    pub plain: u64,
    pub stored: u64,
    pub cpu_s: u64,
}

/// The last second of a core.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Core {
    /// The percentage of the time in which the core did not sleep.
    pub busy: f32,
    /// The percentage of the time in which the core had a processor.
    pub on_cpu: f32,
    pub ops_per_s: u64,
    pub clients: u64,
}

/// Facts that the page does not show by themselves.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Signs {
    pub run_id: String,
    /// The databases that have keys.
    pub databases: Vec<u64>,
    pub offset: u64,
    pub maxclients: u64,
    pub resident_memory: u64,
    pub system_memory: u64,
    /// Whether the policy evicts nothing, or finds no key that it may evict.
    pub refuses_when_full: bool,
    /// Whether the node says that it refuses commands which need memory. Other servers do not tell.
    pub is_out_of_memory: bool,
    /// How many errors the node has sent for each of [`REFUSALS`].
    pub refusals: [u64; REFUSALS.len()],
    /// The code of the error that a write would get. Other servers do not tell.
    pub refuses_with: Option<String>,
    /// Whether the plain port refuses new clients.
    pub is_plain_port_full: bool,
    pub has_plain_port: bool,
    /// The node's `cluster-shards`. Other servers do not tell.
    pub wanted_shards: Option<usize>,
    /// How many series have a compaction rule into another slot.
    pub cross_slot_series: u64,
    /// Whether any client can add samples to these.
    pub cross_slot_rules_work: bool,
    /// What else than CLIENT PAUSE holds writes up.
    pub held_by: Option<String>,
    /// The good replicas and the needed ones, if `min-replicas-to-write` is in force.
    pub good_replicas: Option<(u64, u64)>,
    /// The Redis and Valkey replicas that the node has stopped, each with what it lacks.
    pub stopped_replicas: Vec<String>,
    /// For how much longer CLIENT PAUSE holds writes up.
    pub paused_ms: Option<u64>,
    pub standby: Option<Standby>,
    pub is_loading: bool,
    pub aof_fails: bool,
    pub aof_rewrite_fails: bool,
    pub snapshot_fails: bool,
    /// How many seconds `ringslot restore --at` can go back with the files of the node.
    pub restorable_s: Option<u64>,
    /// The node's own judgement of its health. Other servers tell none.
    pub health: String,
    /// The kinds of background jobs that make no progress.
    pub stalled_jobs: Vec<String>,
}

impl Figures {
    pub fn read(info: &Info<'_>) -> Figures {
        let products = [("Ringslot", "ringslot_version"), ("Valkey", "valkey_version")];
        let product = products.into_iter().find(|(_, version)| !info.text(version).is_empty());
        let (product, version) = product.unwrap_or(("Redis", "redis_version"));
        let core = |line: Info<'_>| Core {
            busy: line.number("busy_perc"),
            on_cpu: line.number("cpu_perc"),
            ops_per_s: line.number("ops_per_sec"),
            clients: line.number("clients"),
        };
        let ratio = |size: &str| {
            Some(info.number::<f32>(&format!("miss_ratio_{size}")))
                .filter(|ratio| (0.0..=1.0).contains(ratio))
                .unwrap_or(0.0)
        };
        let cores: Vec<Core> = info.numbered("core").take(MOST_CORES).map(core).collect();
        let active_cores = info.number::<usize>("active_cores").min(cores.len());
        let is_replica = info.text("role") == "slave";
        let count_keys =
            |column| info.numbered("db").map(|db| db.number(column)).fold(0, u64::saturating_add);
        let errors = |code| info.named("errorstat_").find(|(name, _)| *name == code);
        let obstacle = info.text("write_obstacle");
        Figures {
            product,
            version: printable(info.text(version).as_bytes()),
            uptime_s: info.number("uptime_in_seconds"),
            ops_per_s: info.number("instantaneous_ops_per_sec"),
            keys: count_keys("keys"),
            clients: info.number("connected_clients"),
            memory: info.number("used_memory"),
            maxmemory: info.number("maxmemory"),
            compression: (info.number::<u64>("compressed_values") > 0).then(|| Compression {
                plain: info.number("compressed_plain_bytes"),
                stored: info.number("compressed_stored_bytes"),
                cpu_s: info.number::<f64>("used_cpu_compression").round() as u64,
            }),
            lookups: Lookups {
                hits: info.number("keyspace_hits"),
                misses: info.number("keyspace_misses"),
                evictions: info.number("evicted_keys"),
            },
            rates: None,
            miss_ratios: (!info.text("miss_ratio_now").is_empty())
                .then(|| ["half", "now", "double", "quadruple"].map(ratio)),
            cores,
            active_cores,
            waits: Wait::read_all(info),
            stops: Stops::read(info),
            signs: Signs {
                run_id: printable(info.text("run_id").as_bytes()),
                databases: info.with_numbers("db").map(|(db, _)| db.into()).collect(),
                offset: info.number(if is_replica { "slave_repl_offset" } else { "master_repl_offset" }),
                maxclients: info.number("maxclients"),
                restorable_s: Some(info.number::<u64>("aof_restorable_since"))
                    .filter(|&since| since > 0)
                    .map(|since| (info.number::<u64>("server_time_usec") / 1_000_000).saturating_sub(since)),
                resident_memory: info.number("used_memory_rss"),
                system_memory: ["total_system_memory", "container_memory_limit"]
                    .map(|field| info.number(field))
                    .into_iter()
                    .filter(|&bytes| bytes > 0)
                    .min()
                    .unwrap_or(0),
                refuses_when_full: match info.text("maxmemory_policy") {
                    policy if policy.starts_with("volatile-") => count_keys("expires") == 0,
                    policy if policy.starts_with("allkeys-") => count_keys("keys") == 0,
                    policy => policy == "noeviction",
                },
                is_out_of_memory: info.text("out_of_memory") == "1" || obstacle == "OOM",
                refuses_with: is_error_code(obstacle).then(|| printable(obstacle.as_bytes())),
                is_plain_port_full: info.text("plain_port_full") == "1",
                has_plain_port: !info.text("plain_port_full").is_empty(),
                wanted_shards: info.text("wanted_shards").parse().ok(),
                cross_slot_series: info.number("cross_slot_series"),
                cross_slot_rules_work: info.text("cross_slot_rules_work") == "1",
                refusals: REFUSALS.map(|code| errors(code).map_or(0, |(_, line)| line.number("count"))),
                held_by: held_by(info).map(|reason| printable(reason.as_bytes())),
                // Other servers do not tell how many they need.
                good_replicas: info
                    .text("min_slaves_good_slaves")
                    .parse()
                    .ok()
                    .map(|good| (good, info.number::<u64>("min_slaves_to_write").max(1))),
                stopped_replicas: Vec::from_iter(info.numbered("stopped_replica").map(|replica| {
                    printable(format!("{} lacks {}", replica.text("addr"), replica.text("lacks")).as_bytes())
                })),
                paused_ms: (info.text("paused_reason") == "client_pause")
                    .then(|| info.number("paused_timeout_milliseconds")),
                standby: Standby::read(info),
                is_loading: info.text("loading") == "1",
                aof_fails: info.text("aof_last_write_status") == "err",
                aof_rewrite_fails: info.text("aof_last_bgrewrite_status") == "err",
                snapshot_fails: info.text("rdb_last_bgsave_status") == "err",
                health: printable(info.text("health").as_bytes()),
                stalled_jobs: info.numbered("stalled_job").map(|job| job.text("kind").to_owned()).collect(),
            },
        }
    }
}

/// Returns what holds the writes of a node up, if that is not CLIENT PAUSE.
fn held_by<'a>(info: &Info<'a>) -> Option<&'a str> {
    let other_than =
        |name, usual: &[&str]| Some(info.text(name)).filter(|it| !it.is_empty() && !usual.contains(it));
    other_than("paused_reason", &["none", "client_pause"])
        .or(other_than("master_failover_state", &["no-failover"]))
        .or(Some(info.text("health")).filter(|&health| health == "bus_stalled"))
        .or(other_than("write_obstacle", &["none", "client_pause"]).filter(|it| !is_error_code(it)))
}

/// Returns whether `write_obstacle` names an error, and not a wait.
fn is_error_code(obstacle: &str) -> bool {
    obstacle.starts_with(|first: char| first.is_ascii_uppercase())
}
