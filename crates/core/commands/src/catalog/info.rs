//! INFO: facts and counters of the node, by section.
//!
//! Each core adds its counters to [`Totals`]; then the core that owns the connection makes a [`Report`] of them.
//! Visits lock nothing, so the numbers of two cores may be from slightly different moments.
//!
//! 1. Sections have Redis's order, whatever the order of the request. An unknown section is ignored.
//! 2. Fields are those of Redis 8.8 and Valkey 9.1, as far as they have a meaning here. Some fields never
//!    change here, and are shown because tools are known to read them. Our own fields end their section.

pub mod report;
mod standby;
mod stops;
mod sync_commit;

use crate::admin::memory::figures::{Figures, bytes, ratio};
use crate::admin::totals::{add_core, counted_slots, leaves_out_slots};
use crate::framework::table::{Categories, Command, EveryCore, Flags, Run, Trait};
use crate::framework::{Exec, Gathered, Table, Visit};
use config::{Config, Id};
use keyspace::{Sizes, ValueType};
use replication::ReplicationId;
use report::{Report, Value, human};
use resp::{Args, Reply};
use state::clients::Session;
use state::error::CommandError;
use state::facts::{CoreFacts, DiskFault, WriteFacts};
use state::health::{DiskTrouble, Verdict};
use state::replication::{LinkState, LoadFacts, PrimaryFacts, ReplicaRow};
use state::statistics::command_log::LogKind;
use state::statistics::{Latencies, Totals, WaitReason};
use std::collections::BTreeSet;

type Result = std::result::Result<(), CommandError>;

/// INFO.
pub const TABLE: &[Command] = &[Command::running(
    "info",
    Run::EveryCore(EveryCore { locked: false, check: |_, _| Ok(()), visit, finish }),
)
.arity(-1)
.with_trait(Trait::LooksAtAllKeys)
.with_trait(Trait::SumsCounters)
.flags(&[Flags::LOADING, Flags::STALE])
.acl(Categories::DANGEROUS)
.tips(&["nondeterministic_output", "request_policy:all_shards", "response_policy:special"])];

/// Adds the counters of one core, and its times if they are to be shown.
fn visit(visit: &mut Visit<'_>, args: Args<'_>, gathered: &mut Gathered) {
    let wanted = Wanted::parse(args);
    if wanted.has("latencystats") {
        gathered.latencies.add(&visit.facts.latencies);
    }
    if wanted.names.contains(KEYSIZES) {
        visit.keyspace.count_sizes(counted_slots(visit.facts, visit.only_core()), &mut gathered.sizes);
    }
    if wanted.has("sharding") {
        gathered.count += visit.keyspace.count_cross_slot_links();
    }
    add_core(visit, visit.only_core(), gathered);
}

/// If this command is INFO, adds what is known of parked cores. Returns the cores that its tour can leave out, one bit each.
pub fn add_parked_cores(row: &Command, args: Args<'_>, facts: &CoreFacts, gathered: &mut Gathered) -> u64 {
    if !row.has(Trait::SumsCounters) {
        return 0;
    }
    let latencies = Wanted::parse(args).has("latencystats").then_some(&mut gathered.latencies);
    facts.node.active_cores.parked_counters.add_to(&mut gathered.totals, latencies)
}

/// The sections that INFO shows without arguments.
const DEFAULT: &[&str] = &[
    "server",
    "clients",
    "memory",
    "persistence",
    "stats",
    "replication",
    "cpu",
    "modules",
    "errorstats",
    "cluster",
    "keyspace",
];

/// This section looks at keys, so it is shown only to those who name it.
const KEYSIZES: &str = "keysizes";

/// The sections that a request asks for.
struct Wanted {
    all: bool,
    names: BTreeSet<String>,
}

impl Wanted {
    /// INFO [section [section ...]]
    fn parse(args: Args<'_>) -> Wanted {
        let mut wanted = Wanted { all: false, names: BTreeSet::new() };
        let defaults = || DEFAULT.iter().map(|name| name.to_string());
        if args.len() == 1 {
            wanted.names.extend(defaults());
        }
        for section in args.from(1).iter() {
            match section.to_ascii_lowercase().as_slice() {
                b"default" => wanted.names.extend(defaults()),
                b"all" | b"everything" => wanted.all = true,
                name => {
                    wanted.names.insert(String::from_utf8_lossy(name).into_owned());
                }
            }
        }
        wanted
    }

    fn has(&self, name: &str) -> bool {
        self.all || self.names.contains(name)
    }
}

/// Whether the hub has a part in this command after all cores have been visited. It is an INFO that shows replication or
/// persistence, which needs facts newer than those that any core has sent to a client; or a DEBUG that loads data.
pub fn needs_hub(row: &Command, args: Args<'_>) -> bool {
    let wanted = || Wanted::parse(args);
    match row.name {
        "info" => ["replication", "stats", "persistence"].iter().any(|name| wanted().has(name)),
        "debug" => {
            crate::admin::debug::loads(args).is_some() || crate::admin::debug::replicated(args).is_some()
        }
        _ => false,
    }
}

/// Whether this command shows figures for which each core has to look at all its clients.
pub fn shows_clients(row: &Command, args: Args<'_>) -> bool {
    let shows_them = |wanted: Wanted| wanted.has("clients") || wanted.has("memory");
    row.has(Trait::ShowsMemory) || row.name == "info" && shows_them(Wanted::parse(args))
}

/// Whether the visits of this command look at the keys slot by slot, and so have to wait for slots that are lent.
pub fn needs_all_slots(row: &Command, args: Args<'_>, session: &Session, facts: &CoreFacts) -> bool {
    if !row.has(Trait::SumsCounters) {
        return row.has(Trait::CountsBySlot) || row.has(Trait::ShowsMemory) && leaves_out_slots(facts, None);
    }
    let wanted = Wanted::parse(args);
    wanted.names.contains(KEYSIZES) || wanted.has("keyspace") && leaves_out_slots(facts, session.only_core())
}

/// Whether any core can answer this command alone. It is an INFO whose sections have no counters of cores.
pub fn needs_no_counters(row: &Command, args: Args<'_>) -> bool {
    let is_simple = |name: &[u8]| {
        ["server", "replication", "cluster"].iter().any(|simple| name.eq_ignore_ascii_case(simple.as_bytes()))
    };
    row.name == "info" && args.len() > 1 && args.from(1).iter().all(is_simple)
}

/// A function that adds a section.
type Section<'a> = dyn Fn(&mut Report, &Exec<'_>, &Totals) + 'a;

fn finish(cx: &mut Exec<'_>, args: Args<'_>, gathered: Gathered, reply: &mut Reply) -> Result {
    reply.verbatim("txt", sections(cx, &Wanted::parse(args), &gathered).text().as_bytes());
    Ok(())
}

/// Returns the whole report, from what the visits of `INFO everything` have gathered.
pub fn whole_report(cx: &Exec<'_>, gathered: Gathered) -> Report {
    let mut report = sections(cx, &Wanted { all: true, names: BTreeSet::new() }, &gathered);
    unlisted(&mut report, cx, &gathered.totals);
    report.latencies = gathered.latencies;
    report
}

fn sections(cx: &Exec<'_>, wanted: &Wanted, gathered: &Gathered) -> Report {
    let mut report = Report::default();
    let latencystats =
        |report: &mut Report, cx: &Exec<'_>, _: &Totals| latencystats(report, cx, &gathered.latencies);
    let sharding = |report: &mut Report, cx: &Exec<'_>, _: &Totals| sharding(report, cx, gathered.count);
    let sections: &[(&str, &Section<'_>)] = &[
        ("server", &server),
        ("tls", &tls),
        ("clients", &clients),
        ("memory", &memory),
        ("persistence", &persistence),
        ("stats", &stats),
        ("replication", &replication),
        ("throttling", &throttling),
        ("cpu", &cpu),
        ("cores", &cores),
        ("waits", &waits),
        ("stops", &stops::write),
        ("sharding", &sharding),
        ("modules", &modules),
        ("commandstats", &commandstats),
        ("errorstats", &errorstats),
        ("latencystats", &latencystats),
        ("cluster", &cluster),
        ("keyspace", &keyspace_section),
    ];
    for (name, add) in sections {
        if wanted.has(name) {
            add(&mut report, cx, &gathered.totals);
        }
    }
    if wanted.names.contains(KEYSIZES) {
        keysizes(&mut report, cx, &gathered.sizes);
    }
    report
}

fn server(report: &mut Report, cx: &Exec<'_>, _: &Totals) {
    let CoreFacts { node, .. } = &*cx.facts;
    let uptime_s = cx.now.unix_ms().saturating_sub(node.start.started_ms) / 1000;
    report.section("Server");
    let (announced, mode) = (
        cx.config.announce_server(),
        if cx.session.sees_cluster(cx.config) { "cluster" } else { "standalone" },
    );
    report.field("redis_version", announced.redis_version().to_string());
    if let Some(version) = announced.valkey_version() {
        report.field("server_name", announced.name());
        report.field("valkey_version", version.to_string());
        report.field("valkey_release_stage", "ga");
        report.field("server_mode", mode);
    }
    report.field("redis_git_sha1", "00000000");
    report.field("redis_git_dirty", 0);
    report.field("redis_build_id", "0");
    report.field("redis_mode", mode);
    report.field("os", &node.start.os);
    report.field("arch_bits", usize::BITS);
    report.field("multiplexing_api", if node.start.uses_epoll { "epoll" } else { "io_uring" });
    report.field("process_id", node.start.pid);
    let supervisor = if node.start.supervisor.is_empty() { "no" } else { node.start.supervisor };
    report.field("process_supervised", supervisor);
    report.field("run_id", &node.start.run_id);
    report.field("tcp_port", if cx.config.port() == 0 { cx.config.tls_port() } else { cx.config.port() });
    report.field("server_time_usec", cx.now.unix_us);
    report.field("uptime_in_seconds", uptime_s);
    report.field("uptime_in_days", uptime_s / 86400);
    report.field("hz", cx.config.hz());
    report.field("configured_hz", cx.config.hz());
    report.field("lru_clock", keyspace::AccessClock::lru(cx.now.unix_ms()).get());
    report.field("executable", &node.start.executable);
    report.field("config_file", &node.start.config_file);
    report.field("io_threads_active", 0);
    if let Some(zone) = cx.config.availability_zone() {
        report.field("availability_zone", String::from_utf8_lossy(zone).replace(char::is_control, " "));
    }
    if let Some(left_ms) = node.stop.left_ms(cx.now.unix_ms()) {
        report.field("shutdown_in_milliseconds", left_ms);
    }
    listeners(report, cx.config);
    report.field("ringslot_version", env!("CARGO_PKG_VERSION"));
    report.field("io_engine_reason", node.start.io_engine_reason);
    report.field("cores", node.cores);
    report.field("active_cores", u64::from(node.active_cores.homes(node.cores).holders().count_ones()));
    report.field("active_cores_changes", node.active_cores.changes());
    let verdict = Verdict::of(cx.facts, cx.config);
    report.field("ready", u8::from(verdict.is_ready()));
    report.field("health", verdict.texts().0);
}

/// Writes where the node listens, by TCP, on a Unix socket and by TLS. As in Redis, each kind has its own number.
fn listeners(report: &mut Report, config: &Config) {
    let shown = |address: &[u8]| format!(",bind={}", String::from_utf8_lossy(address));
    let addresses: String = config.bind().iter().map(|address| shown(address)).collect();
    let tcp = (config.port() != 0).then(|| format!("name=tcp{addresses},port={}", config.port()));
    let unix = config.text(Id::Unixsocket).map(|path| format!("name=unix{}", shown(path)));
    let tls = (config.tls_port() != 0).then(|| format!("name=tls{addresses},port={}", config.tls_port()));
    for (number, listener) in [tcp, unix, tls].into_iter().enumerate() {
        listener.into_iter().for_each(|listener| report.field(format!("listener{number}"), listener));
    }
}

/// Writes the section that Valkey 9.1 has about its certificates.
fn tls(report: &mut Report, cx: &Exec<'_>, _: &Totals) {
    report.section("TLS");
    let now_s = (cx.now.unix_ms() / 1000) as i64;
    for (name, facts) in ["server", "client", "ca"].into_iter().zip(cx.facts.node.certificates.get()) {
        let (serial, left_s) = facts.map_or(("none".into(), 0), |it| (it.serial, it.expires_s - now_s));
        report.field(format!("tls_{name}_cert_serial"), serial);
        report.field(format!("tls_{name}_cert_expires_in_seconds"), left_s.max(0));
    }
}

fn clients(report: &mut Report, cx: &Exec<'_>, totals: &Totals) {
    report.section("Clients");
    // A client that moves while the cores are counted is on none of them, or on two.
    report.field("connected_clients", totals.clients.saturating_add_signed(totals.moved_clients));
    report.field("cluster_connections", cx.facts.node.fullness.links());
    report.field("maxclients", cx.config.maxclients());
    report.field("client_recent_max_input_buffer", totals.max_input);
    report.field("client_recent_max_output_buffer", totals.max_output);
    report.field("blocked_clients", totals.blocked_clients);
    report.field("tracking_clients", cx.facts.node.audience.caches.clients());
    report.field("pubsub_clients", cx.facts.node.audience.clients());
    report.field("watching_clients", totals.watching_clients);
    report.field("clients_in_timeout_table", totals.timed_clients);
    report.field("active_clients", totals.active_clients);
    report.field("total_watched_keys", totals.watched_keys);
    report.field("total_blocking_keys", totals.blocking_keys);
    report.field("total_blocking_keys_on_nokey", totals.blocking_keys_on_deletion);
    let (reason, actions, left_ms) = totals.pause.fields();
    report.field("paused_reason", reason);
    report.field("paused_actions", actions);
    report.field("paused_timeout_milliseconds", left_ms);
    report.field("paused_clients", totals.paused_clients);
    report.field("relayed_clients", cx.facts.node.hand_over.relayed());
    if cx.config.has_plain_port() {
        let is_full = cx.facts.node.hand_over.connections() >= super::carried::most_connections(cx.config);
        report.field("plain_port_full", u8::from(is_full));
    }
    // The AOF and sync commit hold replies, and not commands, so no gate shows them.
    let stalls =
        cx.facts.role().is_primary() && cx.facts.node.health.disk().trouble == Some(DiskTrouble::AofStalls);
    let awaited = &cx.facts.replication.sync.awaited;
    let lags = awaited.iter().any(|(_, delay)| delay.lag_us / 1_000 >= WaitReason::STUCK_MS);
    let holder = stalls.then_some(WaitReason::Aof).or(lags.then_some(WaitReason::SyncCommit));
    let obstacle = totals.write_obstacle.as_deref().or(holder.map(WaitReason::name));
    report.field("write_obstacle", obstacle.unwrap_or("none").to_owned());
}

fn memory(report: &mut Report, cx: &Exec<'_>, totals: &Totals) {
    let figures = Figures::new(totals, cx.facts, cx.config);
    let process = cx.facts.process;
    report.section("Memory");
    report.bytes("used_memory", figures.used);
    report.bytes("used_memory_rss", figures.rss);
    report.bytes("used_memory_peak", figures.peak);
    report.field("used_memory_peak_time", cx.facts.node.fullness.date_peak(cx.now.unix_ms()) / 1000);
    report.field("used_memory_peak_perc", Value::Percent(figures.peak_percent()));
    report.field("used_memory_overhead", figures.overhead());
    report.field("used_memory_startup", figures.startup);
    report.field("used_memory_dataset", figures.dataset());
    report.field("used_memory_dataset_perc", Value::Percent(figures.dataset_percent()));
    // Values lie in memory that was mapped for them; the rest of it is free.
    report.field("allocator_allocated", figures.used);
    report.field("allocator_active", figures.active());
    report.field("allocator_resident", figures.active());
    report.bytes("total_system_memory", process.system_memory);
    report.bytes("container_memory_limit", process.container_memory);
    report.field("used_memory_lua", figures.lua);
    report.field("used_memory_vm_eval", figures.lua);
    report.field("used_memory_lua_human", human(figures.lua));
    report.field("used_memory_scripts_eval", figures.scripts);
    report.field("number_of_cached_scripts", figures.script_count);
    let libraries = cx.facts.node.functions.all().0;
    report.field("number_of_functions", libraries.iter().map(|library| library.functions).sum::<usize>());
    report.field("number_of_libraries", libraries.len());
    report.field("used_memory_vm_functions", figures.lua_of_functions);
    report.bytes("used_memory_vm_total", figures.lua + figures.lua_of_functions);
    report.field("used_memory_functions", figures.functions);
    report.bytes("used_memory_scripts", figures.scripts + figures.functions);
    report.bytes("maxmemory", cx.config.maxmemory());
    report.field(
        "maxmemory_policy",
        String::from_utf8_lossy(&cx.config.show(Id::MaxmemoryPolicy)).into_owned(),
    );
    report.field("allocator_frag_ratio", Value::two_digits(figures.free_pages().0));
    report.field("allocator_frag_bytes", figures.free_pages().1);
    report.field("allocator_rss_ratio", Value::two_digits(1.0));
    report.field("allocator_rss_bytes", 0);
    report.field("rss_overhead_ratio", Value::two_digits(figures.beside_keys().0));
    report.field("rss_overhead_bytes", figures.beside_keys().1);
    report.field("mem_fragmentation_ratio", Value::two_digits(figures.fragmentation().0));
    report.field("mem_fragmentation_bytes", figures.fragmentation().1);
    // Buffers of replicas and of the journal are not among `used_memory`.
    report.field("mem_not_counted_for_evict", totals.excused_memory.max(0));
    report.field("mem_replication_backlog", figures.backlog);
    report.field("mem_total_replication_buffers", figures.backlog + figures.replicas);
    report.field("mem_clients_slaves", figures.replicas);
    report.field("mem_clients_normal", figures.clients);
    report.field("mem_cluster_links", figures.links);
    report.field("mem_aof_buffer", figures.journal);
    report.field("mem_allocator", "mimalloc");
    report.field("active_defrag_running", totals.defragmenting);
    report.field("lazyfree_pending_objects", totals.to_be_freed);
    report.field("lazyfreed_objects", totals.lazily_freed);
    report.field("out_of_memory", u8::from(cx.facts.is_out_of_memory));
    report.field("hidden_keys", totals.hidden_keys);
    report.field("compressed_values", bytes(totals.compressed.values));
    report.field("compressed_plain_bytes", bytes(totals.compressed.uncompressed));
    report.field("compressed_stored_bytes", bytes(totals.compressed.stored));
    report.field("compression_dictionaries", totals.dictionaries);
    report.bytes("process_rss_peak", process.rss_peak);
    report.bytes("mapped_memory", bytes(totals.mapped_memory));
    let ratios = totals.expected_misses.ratios().filter(|_| cx.config.maxmemory() > 0);
    let names = ["miss_ratio_half", "miss_ratio_now", "miss_ratio_double", "miss_ratio_quadruple"];
    for (name, ratio) in names.into_iter().zip(ratios.into_iter().flatten()) {
        report.field(name, Value::Decimal(ratio, 4));
    }
}

fn persistence(report: &mut Report, cx: &Exec<'_>, totals: &Totals) {
    let facts = cx.facts.replication.persistence.clone();
    let journal = facts.journal.clone().unwrap_or_default();
    let counters = &cx.facts.node.hub_counters;
    let now_ms = cx.now.unix_ms();
    let seconds = |seconds: Option<u64>| seconds.map_or(-1, |seconds| seconds as i64);
    let running = |write: &Option<WriteFacts>| {
        seconds(write.map(|write| now_ms.saturating_sub(write.started_ms) / 1000))
    };
    report.section("Persistence");
    report.field("loading", u8::from(cx.facts.replication.loading));
    report.field("async_loading", 0);
    let WriteFacts { started_ms, keys, written } = facts.save.or(journal.rewrite).unwrap_or_default();
    let part = if keys == 0 { 0.0 } else { written as f64 / keys as f64 };
    report.field("current_cow_peak", 0);
    report.field("current_cow_size", 0);
    report.field("current_cow_size_age", 0);
    report.field("current_fork_perc", Value::two_digits(100.0 * part));
    report.field("current_save_keys_processed", written);
    report.field("current_save_keys_total", keys);
    if written > 0 {
        let elapsed_s = now_ms.saturating_sub(started_ms) as f64 / 1000.0;
        report.field("current_save_eta_seconds", (elapsed_s / part - elapsed_s).ceil() as u64);
    }
    report.field("rdb_changes_since_last_save", totals.dirty.saturating_sub(facts.changes_saved));
    report.field("rdb_bgsave_in_progress", u8::from(facts.save.is_some() || facts.is_feeding));
    report.field("rdb_last_save_time", facts.saved_ms / 1000);
    report.field("rdb_last_bgsave_status", Value::status(!facts.save_failed));
    report.field("rdb_last_bgsave_time_sec", seconds(facts.last_save_s));
    report.field("rdb_current_bgsave_time_sec", running(&facts.save));
    report.field("rdb_saves", counters.saves.get());
    report.field("rdb_saves_consecutive_failures", facts.save_failures);
    report.field("rdb_last_cow_size", 0);
    report.field("rdb_last_load_keys_expired", facts.expired_keys);
    report.field("rdb_last_load_keys_loaded", facts.loaded_keys);
    report.field("aof_enabled", u8::from(cx.config.appendonly()));
    report.field("aof_rewrite_in_progress", u8::from(journal.rewrite.is_some()));
    report.field("aof_rewrite_scheduled", u8::from(journal.rewrite_is_scheduled));
    report.field("aof_last_rewrite_time_sec", seconds(journal.last_rewrite_s));
    report.field("aof_current_rewrite_time_sec", running(&journal.rewrite));
    report.field("aof_last_bgrewrite_status", Value::status(journal.failures == 0));
    report.field("aof_rewrites", counters.rewrites.get());
    report.field("aof_rewrites_consecutive_failures", journal.failures);
    report.field("aof_last_write_status", Value::status(!matches!(facts.fault, Some(DiskFault::Journal(_)))));
    report.field("aof_last_cow_size", 0);
    report.field("module_fork_in_progress", 0);
    report.field("module_fork_last_cow_size", 0);
    if cx.config.appendonly() {
        report.field("aof_current_size", journal.size);
        report.field("aof_base_size", journal.base_size);
        report.field("aof_pending_rewrite", 0);
        report.field("aof_buffer_length", journal.buffered);
        report.field("aof_pending_bio_fsync", u8::from(journal.is_syncing));
        report.field("aof_delayed_fsync", counters.delayed_fsyncs.get());
        report.field("aof_restorable_since", facts.kept.restorable_since_s.unwrap_or(0));
        report.field("aof_kept_count", facts.kept.count);
        report.field("aof_kept_bytes", facts.kept.bytes);
    }
    if cx.facts.replication.loading {
        loading(report, cx);
    }
    let disk = cx.facts.node.health.disk();
    report.field("disk_status", disk.trouble.map_or("ok", |trouble| trouble.texts().0));
    report.field("disk_trouble_seconds", disk.trouble_ms.div_ceil(1000));
    report.field("aside_failures", facts.aside.failures);
    report.field("aside_sets", facts.aside.sets.len());
    for (number, set) in facts.aside.sets.into_iter().enumerate() {
        let ttl = seconds(set.expiry_ms.map(|expiry_ms| expiry_ms.saturating_sub(now_ms) / 1000));
        let fields = [("name", Value::from(set.name)), ("bytes", set.bytes.into()), ("ttl", ttl.into())];
        report.row("aside_set", number, fields);
    }
    let stalled = cx.facts.node.stalls.stalled();
    report.field("stalled_jobs", stalled.len());
    for (number, (kind, seconds)) in stalled.into_iter().enumerate() {
        report.row("stalled_job", number, [("kind", Value::from(kind.name())), ("seconds", seconds.into())]);
    }
}

/// Writes the progress of loading, with Redis's estimate of the time left.
fn loading(report: &mut Report, cx: &Exec<'_>) {
    let LoadFacts { started_ms, total, loaded } = cx.facts.replication.load;
    let (total, elapsed_s) = (total.max(1), cx.now.unix_ms().saturating_sub(started_ms) / 1000);
    let left_s = match elapsed_s {
        // There is nothing yet to base an estimate on.
        0 => 1,
        _ => elapsed_s.saturating_mul(total.saturating_sub(loaded)) / (loaded + 1),
    };
    report.field("loading_start_time", started_ms / 1000);
    report.field("loading_total_bytes", total);
    report.field("loading_loaded_bytes", loaded);
    report.field("loading_loaded_perc", Value::two_digits(100.0 * loaded as f64 / total as f64));
    report.field("loading_eta_seconds", left_s);
}

fn stats(report: &mut Report, cx: &Exec<'_>, totals: &Totals) {
    let counters = &cx.facts.node.hub_counters;
    let (received, sent) = (counters.received.get(), counters.sent.get());
    let last_second = cx.facts.replication.traffic;
    let now_ms = cx.now.unix_ms();
    report.section("Stats");
    report.field("total_connections_received", totals.connections);
    report.field("total_commands_processed", totals.commands);
    report.field("instantaneous_ops_per_sec", totals.ops_per_second);
    report.field("total_net_input_bytes", totals.net_input + received);
    report.field("total_net_output_bytes", totals.net_output + sent);
    report.field("total_net_repl_input_bytes", received);
    report.field("total_net_repl_output_bytes", sent);
    report.field("total_net_cluster_slot_import_bytes", counters.imported.get());
    report.field("total_net_cluster_slot_export_bytes", counters.exported.get());
    let kilobytes = |bytes: u64| Value::two_digits(bytes as f64 / 1024.0);
    report.field("instantaneous_input_kbps", kilobytes(totals.input_per_second));
    report.field("instantaneous_output_kbps", kilobytes(totals.output_per_second));
    report.field("instantaneous_input_repl_kbps", kilobytes(last_second.received));
    report.field("instantaneous_output_repl_kbps", kilobytes(last_second.sent));
    report.field("rejected_connections", totals.rejected_connections);
    report.field("sync_full", counters.full_syncs.get());
    report.field("sync_partial_ok", counters.partial_syncs.get());
    report.field("sync_partial_err", counters.refused_partial_syncs.get());
    report.field("expired_keys", totals.expired);
    report.field("expired_keys_active", totals.expired_in_background);
    report.field("expired_fields", totals.expired_fields);
    report.field("expired_subkeys", totals.expired_fields);
    report.field("expired_subkeys_active", totals.fields_expired_in_background);
    let (seen, stale) = totals.stale;
    report.field("expired_stale_perc", Value::two_digits(100.0 * ratio(stale, seen)));
    report.field("expired_time_cap_reached_count", totals.expire_limited);
    report.field("expire_cycle_cpu_milliseconds", totals.expire_ns / 1_000_000);
    report.field("evicted_keys", totals.evicted);
    report.field("evicted_clients", totals.evicted_clients);
    report.field("evicted_scripts", cx.facts.node.scripts.evicted());
    let (above_ms, current_ms) = cx.facts.node.fullness.above_ms(now_ms);
    report.field("total_eviction_exceeded_time", above_ms);
    report.field("current_eviction_exceeded_time", current_ms);
    report.field("keyspace_hits", totals.hits);
    report.field("keyspace_misses", totals.misses);
    let [channels, patterns, shard_channels] = cx.facts.node.audience.counts();
    report.field("pubsub_channels", channels);
    report.field("pubsub_patterns", patterns);
    report.field("pubsubshard_channels", shard_channels);
    report.field("latest_fork_usec", 0);
    report.field("total_forks", 0);
    report.field("migrate_cached_sockets", cx.facts.migrate_connections);
    report.field("slave_expires_tracked_keys", totals.own_keys);
    report.field("active_defrag_hits", totals.moves.moved);
    report.field("active_defrag_misses", totals.moves.kept);
    report.field("active_defrag_key_hits", totals.moves.moved_keys);
    report.field("active_defrag_key_misses", totals.moves.kept_keys);
    report.field("total_active_defrag_time", totals.defragment_ns / 1_000_000);
    let [keys, items, prefixes] = cx.facts.node.audience.caches.counts();
    report.field("tracking_total_keys", keys);
    report.field("tracking_total_items", items);
    report.field("tracking_total_prefixes", prefixes);
    // A primary's stream fails here only if this node's data or commands differ.
    let replication = &cx.facts.replication;
    let failed = replication.stream_commands_failed + replication.stream_commands_unknown;
    report.field("unexpected_error_replies", failed);
    report.field("total_error_replies", totals.error_replies);
    report.field("dump_payload_sanitizations", calls(totals, "restore") + calls(totals, "restore-asking"));
    report.field("total_reads_processed", totals.reads);
    report.field("total_writes_processed", totals.writes);
    report.field("client_query_buffer_limit_disconnections", totals.closed_for_input);
    report.field(
        "client_output_buffer_limit_disconnections",
        totals.closed_for_output + counters.closed_replicas.get(),
    );
    // The cores read and write by themselves, and a reply has a buffer of its own size.
    for name in [
        "io_threaded_reads_processed",
        "io_threaded_writes_processed",
        "reply_buffer_shrinks",
        "reply_buffer_expands",
    ] {
        report.field(name, 0);
    }
    let commands_ns: u64 = totals.by_command.iter().map(|counters| counters.ns).sum();
    report.field("eventloop_cycles", totals.turns);
    report.field("eventloop_duration_sum", totals.awake_us);
    report.field("eventloop_duration_cmd_sum", commands_ns / 1_000);
    report.field("instantaneous_eventloop_cycles_per_sec", totals.turns_per_second);
    report.field(
        "instantaneous_eventloop_duration_usec",
        totals.awake_us.checked_div(totals.turns).unwrap_or(0),
    );
    let slow = cx.facts.node.command_logs.open(LogKind::Slow, cx.config).sums;
    report.field("slowlog_commands_count", slow.count);
    report.field("slowlog_commands_time_ms_max", Value::two_digits(slow.highest as f64 / 1000.0));
    report.field("slowlog_commands_time_ms_sum", Value::two_digits(slow.total as f64 / 1000.0));
    let counts = cx.facts.node.acl_log.entries().counts;
    for (refused, name) in state::clients::acl_log::Refused::IN_INFO {
        report.field(format!("acl_access_denied_{name}"), counts[refused as usize]);
    }
}

/// Returns how many times a command ran.
fn calls(totals: &Totals, name: &str) -> u64 {
    let row = Table::standard().find_name(name.as_bytes()).map(|(index, _)| usize::from(index));
    row.and_then(|row| totals.by_command.get(row)).map_or(0, |counters| counters.calls)
}

fn replication(report: &mut Report, cx: &Exec<'_>, _: &Totals) {
    let facts = &cx.facts.replication;
    let seconds_since = |ms: u64| cx.now.unix_ms().saturating_sub(ms) / 1000;
    report.section("Replication");
    let primary = facts.shown_primary(cx.config, cx.facts.routing.as_deref());
    report.field("role", if primary.is_some() { "slave" } else { "master" });
    if let Some(primary) = &primary {
        write_primary(report, cx, primary, &seconds_since);
    }
    report.field("connected_slaves", facts.replicas.len());
    if cx.config.number(Id::MinReplicasToWrite) > 0 && cx.config.number(Id::MinReplicasMaxLag) > 0 {
        report.field("min_slaves_good_slaves", facts.good_replicas);
        report.field("min_slaves_to_write", cx.config.number(Id::MinReplicasToWrite));
    }
    for (number, replica) in facts.replicas.iter().enumerate() {
        let ReplicaRow { address, port, state, offset, heard_ms, .. } = replica;
        let lag = if *state == "online" { seconds_since(*heard_ms) } else { 0 };
        let columns = [
            ("ip", Value::from(address)),
            ("port", (*port).into()),
            ("state", (*state).into()),
            ("offset", (*offset).into()),
            ("lag", lag.into()),
        ];
        report.row("slave", number, columns);
    }
    for (number, (address, lack)) in facts.stopped_replicas.iter().enumerate() {
        report.row("stopped_replica", number, [("addr", Value::from(address)), ("lacks", lack.into())]);
    }
    let (former, second) = facts.former.map_or((ReplicationId::NONE, -1), |(id, until)| (id, until as i64));
    let (first, length) = facts.backlog.unwrap_or_default();
    report.field("master_failover_state", facts.failover.name());
    report.field("master_replid", facts.id.to_string());
    report.field("master_replid2", former.to_string());
    report.field("master_repl_offset", facts.offset);
    report.field("second_repl_offset", second);
    report.field("repl_backlog_active", u8::from(facts.backlog.is_some()));
    report.field("repl_backlog_size", cx.config.number(Id::ReplBacklogSize));
    report.field("repl_backlog_first_byte_offset", first);
    report.field("repl_backlog_histlen", length);
    if primary.is_some() {
        report.field("stream_commands_failed", facts.stream_commands_failed);
        report.field("stream_commands_unknown", facts.stream_commands_unknown);
        report.field("stream_stopped", u8::from(facts.stopped_by.is_some()));
    }
    if let Some(command) = &facts.stopped_by {
        report.field("stream_stopped_reason", command);
    }
    if let Some(routing) = &cx.facts.routing {
        sync_commit::write(report, &routing.sync, &facts.sync, &cx.facts.node.hub_counters);
    }
    standby::write(report, cx, primary.is_none());
}

/// Writes what a replica shows about its primary.
fn write_primary(
    report: &mut Report,
    cx: &Exec<'_>,
    primary: &PrimaryFacts,
    seconds_since: &dyn Fn(u64) -> u64,
) {
    let is_up = primary.link == LinkState::Connected;
    let heard_s = seconds_since(primary.heard_ms) as i64;
    report.field("master_host", &primary.host);
    report.field("master_port", primary.port);
    report.field("master_link_status", Value::Status(is_up, if is_up { "up" } else { "down" }));
    report.field("master_last_io_seconds_ago", if is_up { heard_s } else { -1 });
    report.field("master_sync_in_progress", u8::from(primary.link == LinkState::Sync));
    report.field("slave_read_repl_offset", primary.received);
    report.field("slave_repl_offset", primary.processed);
    if primary.link == LinkState::Sync {
        let (total, read) = (primary.snapshot.0.unwrap_or(0), primary.snapshot.1);
        let percent = if total == 0 { 0.0 } else { read as f64 * 100.0 / total as f64 };
        report.field("master_sync_total_bytes", total);
        report.field("master_sync_read_bytes", read);
        report.field("master_sync_left_bytes", total as i64 - read as i64);
        report.field("master_sync_perc", Value::two_digits(percent));
        report.field("master_sync_last_io_seconds_ago", heard_s);
    }
    let counters = &cx.facts.node.hub_counters;
    report.field("master_current_sync_attempts", primary.attempts);
    report.field("master_total_sync_attempts", counters.sync_attempts.get());
    let down_ms = primary.down_since_ms.map_or(0, |since_ms| cx.now.unix_ms().saturating_sub(since_ms));
    report.field("total_disconnect_time_sec", (counters.link_down_ms.get() + down_ms) / 1000);
    if is_up {
        report.field("master_link_up_since_seconds", seconds_since(primary.up_since_ms));
    } else {
        let since = primary.down_since_ms.map_or(-1, |ms| seconds_since(ms) as i64);
        report.field("master_link_down_since_seconds", since);
    }
    // Sentinel never promotes a replica with priority 0.
    let has_stopped = cx.facts.replication.stopped_by.is_some();
    report.field("slave_priority", if has_stopped { 0 } else { cx.config.number(Id::ReplicaPriority) });
    report.field("slave_read_only", u8::from(cx.config.yes(Id::ReplicaReadOnly)));
    report.field("replica_announced", u8::from(cx.config.yes(Id::ReplicaAnnounced)));
}

fn cpu(report: &mut Report, cx: &Exec<'_>, totals: &Totals) {
    report.section("CPU");
    report.field("used_cpu_sys", Value::Micros(cx.facts.process.system_us));
    report.field("used_cpu_user", Value::Micros(cx.facts.process.user_us));
    report.field("used_cpu_sys_children", Value::Micros(0));
    report.field("used_cpu_user_children", Value::Micros(0));
    report.field("used_cpu_compression", Value::Micros(compression::spent_ns() / 1000));
    // The thread that runs commands in Redis. Here there is one for each core.
    report.field("used_cpu_sys_main_thread", Value::Micros(totals.system_us));
    report.field("used_cpu_user_main_thread", Value::Micros(totals.user_us));
    report.field("used_active_time_main_thread", Value::Micros(totals.awake_us));
}

/// Writes one line for each core, so that an uneven load can be seen.
fn cores(report: &mut Report, _: &Exec<'_>, totals: &Totals) {
    report.section("Cores");
    for row in &totals.by_core {
        let columns = [
            ("clients", row.clients.into()),
            ("commands", row.commands.into()),
            ("ops_per_sec", row.ops_per_second.into()),
            ("busy_perc", Value::two_digits(100.0 * row.busy)),
            ("cpu_perc", Value::two_digits(100.0 * row.on_cpu)),
            ("entries", row.entries.into()),
            ("commands_from_cores", row.commands_from_cores.into()),
            ("clients_from_cores", row.clients_from_cores.into()),
        ];
        report.row("core", row.core, columns);
    }
}

fn waits(report: &mut Report, cx: &Exec<'_>, totals: &Totals) {
    let recent = cx.facts.node.recent_waits.last_minute(cx.now.unix_ms());
    report.section("Waits");
    for (reason, name) in WaitReason::ALL {
        let [all, last_minute] = [&totals.waits, &recent].map(|times| Value::from(times.of(reason)));
        report.row("wait_", name, [("usec", all), ("last_minute_usec", last_minute)]);
    }
}

fn throttling(report: &mut Report, cx: &Exec<'_>, _: &Totals) {
    report.section("Throttling");
    report.field("repl_throttle_activation_events", cx.facts.node.hub_counters.throttlings.get());
    report.field("repl_throttle_bytes_per_second", cx.facts.replication.throttle_rate);
}

/// Writes how many shards the node wants, how many series have a compaction rule into another slot, and whether any client can use
/// such rules.
fn sharding(report: &mut Report, cx: &Exec<'_>, series: u64) {
    let config = cx.config;
    let may_cross = !config.cluster_enabled() || config.cluster_allow_cross_slot() || config.has_plain_port();
    report.section("Sharding");
    if config.cluster_enabled() {
        report.field("wanted_shards", u64::from(config.cluster_shards()));
    }
    report.field("cross_slot_series", series);
    if series > 0 {
        // A replica tells what would hold after its promotion.
        let has_all = |map: &cluster::RoutingMap| {
            slot::Slot::all().all(|slot| map.mine.contains(slot) || map.replicates(slot))
        };
        report.field(
            "cross_slot_rules_work",
            u8::from(may_cross && cx.facts.routing.as_deref().is_none_or(has_all)),
        );
    }
}

fn commandstats(report: &mut Report, _: &Exec<'_>, totals: &Totals) {
    report.section("Commandstats");
    for (command, counters) in Table::standard().rows().zip(&totals.by_command) {
        let calls = counters.calls;
        if calls + counters.rejected + counters.failed == 0 {
            continue;
        }
        let us = counters.ns / 1_000;
        let each = if calls == 0 { 0.0 } else { us as f64 / calls as f64 };
        let columns = [
            ("calls", calls.into()),
            ("usec", us.into()),
            ("usec_per_call", Value::two_digits(each)),
            ("rejected_calls", counters.rejected.into()),
            ("failed_calls", counters.failed.into()),
        ];
        report.row("cmdstat_", command.name, columns);
    }
}

fn modules(report: &mut Report, cx: &Exec<'_>, _: &Totals) {
    report.section("Modules");
    for module in config::modules::BUILT_IN {
        let (name, version) = (module.name_for(cx.config.announce_server()), module.version);
        report.field(
            "module",
            format!("name={name},ver={version},api=1,filters=0,usedby=[],using=[],options=[]"),
        );
    }
}

fn errorstats(report: &mut Report, _: &Exec<'_>, totals: &Totals) {
    report.section("Errorstats");
    for (code, count) in &totals.errors_by_code {
        report.row("errorstat_", code, [("count", Value::from(*count))]);
    }
}

/// Writes how long most calls of each command took, for each of `latency-tracking-info-percentiles`.
fn latencystats(report: &mut Report, cx: &Exec<'_>, latencies: &Latencies) {
    report.section("Latencystats");
    let percentiles = cx.config.latency_tracking_info_percentiles();
    for (row, command) in Table::standard().rows().enumerate() {
        let Some(histogram) = latencies.of(row as u16) else { continue };
        let columns = percentiles.iter().map(|&percentile| {
            let us = histogram.value_at_percentile(percentile) as f64 / 1000.0;
            (format!("p{percentile}"), Value::Decimal(us, 3))
        });
        report.row("latency_percentiles_usec_", command.name, columns);
    }
}

fn cluster(report: &mut Report, cx: &Exec<'_>, _: &Totals) {
    report.section("Cluster");
    report.field("cluster_enabled", u8::from(cx.session.sees_cluster(cx.config)));
    for (number, job) in cx.facts.node.migrations.open().into_iter().enumerate() {
        let columns = [
            ("name", Value::from(job.name)),
            ("source", job.source.unwrap_or_default().into()),
            ("target", job.target.unwrap_or_default().into()),
            ("slots", job.ranges.set().len().into()),
            ("state", job.state.word().into()),
            ("keys_done", job.progress.keys_done.into()),
            ("keys_expected", job.progress.keys_expected.into()),
        ];
        report.row("slot_migration", number, columns);
    }
}

fn keyspace_section(report: &mut Report, _: &Exec<'_>, totals: &Totals) {
    report.section("Keyspace");
    for (db, row) in totals.databases.iter().enumerate() {
        if row.counts.keys > 0 {
            // redis_exporter ignores a line with more than four columns, so there is no room for Redis's `subexpiry`.
            let columns = [
                ("keys", row.counts.keys),
                ("expires", row.counts.expires),
                ("avg_ttl", row.average_ttl_ms()),
                ("keys_with_volatile_items", row.counts.volatile_hashes),
            ];
            report.row("db", db, columns.map(|(name, number)| (name, number.into())));
        }
    }
}

/// Writes the section that Redis 8 has about the sizes of values.
fn keysizes(report: &mut Report, cx: &Exec<'_>, sizes: &Sizes) {
    const TYPES: [(ValueType, &str); 5] = [
        (ValueType::String, "strings_sizes"),
        (ValueType::List, "lists_items"),
        (ValueType::Set, "sets_items"),
        (ValueType::SortedSet, "zsets_items"),
        (ValueType::Hash, "hashes_items"),
    ];
    let class = |(size, count): (u64, u64)| {
        let thousands = size.checked_ilog(1024).unwrap_or(0);
        format!(
            "{}{}={count}",
            size >> (10 * thousands),
            ["", "K", "M", "G", "T", "P", "E"][thousands as usize]
        )
    };
    report.section("Keysizes");
    for db in 0..cx.config.usable_databases() {
        for (value_type, name) in TYPES {
            let classes: Vec<String> = sizes.of(db, value_type).map(class).collect();
            if !classes.is_empty() {
                report.field(format!("db{db}_distrib_{name}"), classes.join(","));
            }
        }
    }
    if sizes.is_estimated {
        report.field("keysizes_estimated", 1);
    }
}

/// Adds what only metrics show.
fn unlisted(report: &mut Report, cx: &Exec<'_>, totals: &Totals) {
    let node = &cx.facts.node;
    report.unlisted_section();
    report.field("start_time", node.start.started_ms / 1000);
    report.field("databases", cx.config.usable_databases());
    report.field("slowlog_length", node.command_logs.len(LogKind::Slow, cx.config));
    report.field("promotions", node.hub_counters.promotions.get());
    for row in &totals.by_core {
        let columns = [("awake", Value::Micros(row.awake_us)), ("cpu", Value::Micros(row.cpu_us))];
        report.row("time_of_core", row.core, columns);
    }
}

#[cfg(test)]
mod tests;
