//! INFO: facts and counters of the node, by section.
//!
//! Each core adds its counters to [`Totals`]; then the core that owns the connection writes the text. Visits lock
//! nothing, so the numbers of two cores may be from slightly different moments.
//!
//! 1. Sections have Redis's order, whatever the order of the request. An unknown section is ignored.
//! 2. Fields are those of Redis 7.2, in its order, as far as they have a meaning here. Some fields never
//!    change here, and are shown because tools are known to read them. Our own fields end their section.

use crate::admin::memory::figures::{bytes, ratio, Figures};
use crate::admin::totals::add_core;
use crate::error::CommandError;
use crate::framework::table::{Categories, Command, EveryCore, Flags, Run, Trait};
use crate::framework::{Exec, Gathered, Table, Visit};
use crate::state::facts::{
    CoreFacts, DiskFault, LinkState, LoadFacts, PrimaryFacts, ReplicaRow, WriteFacts, REDIS_VERSION,
};
use crate::statistics::{CoreRow, Latencies, Totals};
use config::{Config, Id};
use replication::ReplicationId;
use resp::{Args, Reply};
use std::collections::BTreeSet;
use std::fmt::{Display, Write};

type Result = std::result::Result<(), CommandError>;

/// INFO.
pub const TABLE: &[Command] = &[Command::running(
    "info",
    Run::EveryCore(EveryCore { locked: false, check: |_, _| Ok(()), visit, finish }),
)
.arity(-1)
.with_trait(Trait::LooksAtAllKeys)
.flags(&[Flags::LOADING, Flags::STALE])
.acl(Categories::DANGEROUS)
.tips(&["nondeterministic_output", "request_policy:all_shards", "response_policy:special"])];

/// Adds the counters of one core, and its times if they are to be shown.
fn visit(visit: &mut Visit<'_>, args: Args<'_>, gathered: &mut Gathered) {
    if Wanted::parse(args).has("latencystats") {
        gathered.latencies.add(&visit.facts.latencies);
    }
    add_core(visit, gathered);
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
    "errorstats",
    "cluster",
    "keyspace",
];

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

/// Whether any core can answer this command alone. It is an INFO whose sections have no counters of cores.
pub fn needs_no_counters(row: &Command, args: Args<'_>) -> bool {
    let is_plain = |name: &[u8]| {
        ["server", "replication", "cluster"].iter().any(|plain| name.eq_ignore_ascii_case(plain.as_bytes()))
    };
    row.name == "info" && args.len() > 1 && args.from(1).iter().all(is_plain)
}

/// The text that is being written.
#[derive(Default)]
struct Text(String);

impl Text {
    fn section(&mut self, title: &str) {
        if !self.0.is_empty() {
            self.0.push_str("\r\n");
        }
        self.0.push_str(&format!("# {title}\r\n"));
    }

    fn field(&mut self, name: &str, value: impl Display) {
        write!(self.0, "{name}:{value}\r\n").expect("a string takes all that is written");
    }

    /// Writes a number of bytes, and a second field with the same number in a readable form.
    fn bytes(&mut self, name: &str, bytes: u64) {
        self.field(name, bytes);
        self.field(&format!("{name}_human"), human(bytes));
    }
}

/// Formats a number of bytes with a unit.
fn human(bytes: u64) -> String {
    const UNITS: &[char] = &['K', 'M', 'G', 'T', 'P'];
    if bytes < 1024 {
        return format!("{bytes}B");
    }
    // 1024 is the first number with the first unit, 1024 * 1024 the first with the second.
    let unit = (bytes.ilog2() as usize / 10).min(UNITS.len());
    format!("{:.2}{}", bytes as f64 / 1024_f64.powi(unit as i32), UNITS[unit - 1])
}

/// A function that writes a section.
type Section<'a> = dyn Fn(&mut Text, &mut Exec<'_>, &Totals) + 'a;

fn finish(cx: &mut Exec<'_>, args: Args<'_>, gathered: Gathered, reply: &mut Reply) -> Result {
    let wanted = Wanted::parse(args);
    let (totals, latencies) = (gathered.totals, gathered.latencies);
    let mut text = Text::default();
    let latencystats = |text: &mut Text, cx: &mut Exec<'_>, _: &Totals| latencystats(text, cx, &latencies);
    let sections: &[(&str, &Section<'_>)] = &[
        ("server", &server),
        ("tls", &tls),
        ("clients", &clients),
        ("memory", &memory),
        ("persistence", &persistence),
        ("stats", &stats),
        ("replication", &replication),
        ("cpu", &cpu),
        ("cores", &cores),
        ("commandstats", &commandstats),
        ("errorstats", &errorstats),
        ("latencystats", &latencystats),
        ("cluster", &cluster),
        ("keyspace", &keyspace_section),
    ];
    for (name, write) in sections {
        if wanted.has(name) {
            write(&mut text, cx, &totals);
        }
    }
    reply.verbatim("txt", text.0.as_bytes());
    Ok(())
}

fn server(text: &mut Text, cx: &mut Exec<'_>, _: &Totals) {
    let CoreFacts { node, .. } = &*cx.facts;
    let uptime_s = cx.now.unix_ms().saturating_sub(node.started_ms) / 1000;
    text.section("Server");
    text.field("redis_version", REDIS_VERSION);
    text.field("redis_git_sha1", "00000000");
    text.field("redis_git_dirty", 0);
    text.field("redis_build_id", "0");
    text.field("redis_mode", if cx.config.cluster_enabled() { "cluster" } else { "standalone" });
    text.field("os", &node.os);
    text.field("arch_bits", usize::BITS);
    text.field("multiplexing_api", if node.uses_epoll { "epoll" } else { "io_uring" });
    text.field("process_id", node.pid);
    let supervisor = if node.supervisor.is_empty() { "no" } else { node.supervisor };
    text.field("process_supervised", supervisor);
    text.field("run_id", &node.run_id);
    text.field("tcp_port", if cx.config.port() == 0 { cx.config.tls_port() } else { cx.config.port() });
    text.field("server_time_usec", cx.now.unix_us);
    text.field("uptime_in_seconds", uptime_s);
    text.field("uptime_in_days", uptime_s / 86400);
    text.field("hz", cx.config.hz());
    text.field("configured_hz", cx.config.hz());
    text.field("lru_clock", keyspace::AccessClock::lru(cx.now.unix_ms()).get());
    text.field("executable", &node.executable);
    text.field("config_file", &node.config_file);
    text.field("io_threads_active", 0);
    if let Some(left_ms) = node.stop.left_ms(cx.now.unix_ms()) {
        text.field("shutdown_in_milliseconds", left_ms);
    }
    listeners(text, cx.config);
    text.field("ringslot_version", env!("CARGO_PKG_VERSION"));
    text.field("io_engine_reason", node.io_engine_reason);
    text.field("cores", node.cores);
}

/// Writes where the node listens, by TCP, on a Unix socket and by TLS. As in Redis, each kind has its own number.
fn listeners(text: &mut Text, config: &Config) {
    let shown = |address: &[u8]| format!(",bind={}", String::from_utf8_lossy(address));
    let addresses: String = config.bind().iter().map(|address| shown(address)).collect();
    let tcp = (config.port() != 0).then(|| format!("name=tcp{addresses},port={}", config.port()));
    let unix = config.text(Id::Unixsocket).map(|path| format!("name=unix{}", shown(path)));
    let tls = (config.tls_port() != 0).then(|| format!("name=tls{addresses},port={}", config.tls_port()));
    for (number, listener) in [tcp, unix, tls].into_iter().enumerate() {
        listener.into_iter().for_each(|listener| text.field(&format!("listener{number}"), listener));
    }
}

/// Writes the section that Valkey 9.1 has about its certificates.
fn tls(text: &mut Text, cx: &mut Exec<'_>, _: &Totals) {
    text.section("TLS");
    let now_s = (cx.now.unix_ms() / 1000) as i64;
    for (name, facts) in ["server", "client", "ca"].into_iter().zip(cx.facts.node.certificates.get()) {
        let (serial, left_s) = facts.map_or(("none".into(), 0), |it| (it.serial, it.expires_s - now_s));
        text.field(&format!("tls_{name}_cert_serial"), serial);
        text.field(&format!("tls_{name}_cert_expires_in_seconds"), left_s.max(0));
    }
}

fn clients(text: &mut Text, cx: &mut Exec<'_>, totals: &Totals) {
    text.section("Clients");
    text.field("connected_clients", totals.clients);
    text.field("maxclients", cx.config.maxclients());
    text.field("client_recent_max_input_buffer", totals.max_input);
    text.field("client_recent_max_output_buffer", totals.max_output);
    text.field("blocked_clients", totals.blocked_clients);
    text.field("tracking_clients", cx.facts.node.audience.caches.clients());
    text.field("pubsub_clients", cx.facts.node.audience.clients());
    text.field("clients_in_timeout_table", totals.timed_clients);
    text.field("total_blocking_keys", totals.blocking_keys);
    text.field("total_blocking_keys_on_nokey", totals.blocking_keys_on_deletion);
    text.field("paused_clients", totals.paused_clients);
}

fn memory(text: &mut Text, cx: &mut Exec<'_>, totals: &Totals) {
    let figures = Figures::new(totals, cx.facts, cx.config);
    let process = cx.facts.process;
    let two_digits = |ratio: f64| format!("{ratio:.2}");
    text.section("Memory");
    text.bytes("used_memory", figures.used);
    text.bytes("used_memory_rss", figures.rss);
    text.bytes("used_memory_peak", figures.peak);
    text.field("used_memory_peak_perc", format!("{:.2}%", figures.peak_percent()));
    text.field("used_memory_overhead", figures.overhead());
    text.field("used_memory_startup", figures.startup);
    text.field("used_memory_dataset", figures.dataset());
    text.field("used_memory_dataset_perc", format!("{:.2}%", figures.dataset_percent()));
    // Values lie in memory that was mapped for them; the rest of it is free.
    text.field("allocator_allocated", figures.used);
    text.field("allocator_active", figures.active());
    text.field("allocator_resident", figures.active());
    text.bytes("total_system_memory", process.system_memory);
    text.field("used_memory_lua", figures.lua);
    text.field("used_memory_vm_eval", figures.lua);
    text.field("used_memory_lua_human", human(figures.lua));
    text.field("used_memory_scripts_eval", figures.scripts);
    text.field("number_of_cached_scripts", figures.script_count);
    let libraries = cx.facts.node.functions.all().0;
    text.field("number_of_functions", libraries.iter().map(|library| library.functions).sum::<usize>());
    text.field("number_of_libraries", libraries.len());
    text.field("used_memory_vm_functions", figures.lua_of_functions);
    text.bytes("used_memory_vm_total", figures.lua + figures.lua_of_functions);
    text.field("used_memory_functions", figures.functions);
    text.bytes("used_memory_scripts", figures.scripts + figures.functions);
    text.bytes("maxmemory", cx.config.maxmemory());
    text.field("maxmemory_policy", String::from_utf8_lossy(&cx.config.show(Id::MaxmemoryPolicy)));
    text.field("allocator_frag_ratio", two_digits(figures.free_pages().0));
    text.field("allocator_frag_bytes", figures.free_pages().1);
    text.field("allocator_rss_ratio", two_digits(1.0));
    text.field("allocator_rss_bytes", 0);
    text.field("rss_overhead_ratio", two_digits(figures.beside_keys().0));
    text.field("rss_overhead_bytes", figures.beside_keys().1);
    text.field("mem_fragmentation_ratio", two_digits(figures.fragmentation().0));
    text.field("mem_fragmentation_bytes", figures.fragmentation().1);
    // Buffers of replicas and of the journal are not among `used_memory`.
    text.field("mem_not_counted_for_evict", totals.excused_memory);
    text.field("mem_replication_backlog", figures.backlog);
    text.field("mem_total_replication_buffers", figures.backlog + figures.replicas);
    text.field("mem_clients_slaves", figures.replicas);
    text.field("mem_clients_normal", figures.clients);
    text.field("mem_cluster_links", figures.links);
    text.field("mem_aof_buffer", figures.journal);
    text.field("mem_allocator", "mimalloc");
    text.field("active_defrag_running", totals.defragmenting);
    text.field("lazyfree_pending_objects", totals.to_be_freed);
    text.field("lazyfreed_objects", totals.lazily_freed);
    text.bytes("process_rss_peak", process.rss_peak);
    text.bytes("mapped_memory", bytes(totals.mapped_memory));
}

fn persistence(text: &mut Text, cx: &mut Exec<'_>, totals: &Totals) {
    let facts = cx.facts.replication.persistence.clone();
    let journal = facts.journal.clone().unwrap_or_default();
    let counters = &cx.facts.node.hub_counters;
    let now_ms = cx.now.unix_ms();
    let seconds = |seconds: Option<u64>| seconds.map_or(-1, |seconds| seconds as i64);
    let running = |write: &Option<WriteFacts>| {
        seconds(write.map(|write| now_ms.saturating_sub(write.started_ms) / 1000))
    };
    let status = |is_good: bool| if is_good { "ok" } else { "err" };
    text.section("Persistence");
    text.field("loading", u8::from(cx.facts.replication.loading));
    text.field("async_loading", 0);
    let WriteFacts { started_ms, keys, written } = facts.save.or(journal.rewrite).unwrap_or_default();
    let part = if keys == 0 { 0.0 } else { written as f64 / keys as f64 };
    text.field("current_cow_peak", 0);
    text.field("current_cow_size", 0);
    text.field("current_cow_size_age", 0);
    text.field("current_fork_perc", format!("{:.2}", 100.0 * part));
    text.field("current_save_keys_processed", written);
    text.field("current_save_keys_total", keys);
    if written > 0 {
        let elapsed_s = now_ms.saturating_sub(started_ms) as f64 / 1000.0;
        text.field("current_save_eta_seconds", (elapsed_s / part - elapsed_s).ceil() as u64);
    }
    text.field("rdb_changes_since_last_save", totals.dirty.saturating_sub(facts.changes_saved));
    text.field("rdb_bgsave_in_progress", u8::from(facts.save.is_some()));
    text.field("rdb_last_save_time", facts.saved_ms / 1000);
    text.field("rdb_last_bgsave_status", status(!facts.save_failed));
    text.field("rdb_last_bgsave_time_sec", seconds(facts.last_save_s));
    text.field("rdb_current_bgsave_time_sec", running(&facts.save));
    text.field("rdb_saves", counters.saves.get());
    text.field("rdb_last_cow_size", 0);
    text.field("rdb_last_load_keys_expired", facts.expired_keys);
    text.field("rdb_last_load_keys_loaded", facts.loaded_keys);
    text.field("aof_enabled", u8::from(cx.config.appendonly()));
    text.field("aof_rewrite_in_progress", u8::from(journal.rewrite.is_some()));
    text.field("aof_rewrite_scheduled", u8::from(journal.rewrite_is_scheduled));
    text.field("aof_last_rewrite_time_sec", seconds(journal.last_rewrite_s));
    text.field("aof_current_rewrite_time_sec", running(&journal.rewrite));
    text.field("aof_last_bgrewrite_status", status(journal.failures == 0));
    text.field("aof_rewrites", counters.rewrites.get());
    text.field("aof_rewrites_consecutive_failures", journal.failures);
    text.field("aof_last_write_status", status(!matches!(facts.fault, Some(DiskFault::Journal(_)))));
    text.field("aof_last_cow_size", 0);
    text.field("module_fork_in_progress", 0);
    text.field("module_fork_last_cow_size", 0);
    if cx.config.appendonly() {
        text.field("aof_current_size", journal.size);
        text.field("aof_base_size", journal.base_size);
        text.field("aof_pending_rewrite", 0);
        text.field("aof_buffer_length", journal.buffered);
        text.field("aof_pending_bio_fsync", u8::from(journal.is_syncing));
        text.field("aof_delayed_fsync", counters.delayed_fsyncs.get());
    }
    if cx.facts.replication.loading {
        loading(text, cx);
    }
}

/// Writes the progress of loading, with Redis's estimate of the time left.
fn loading(text: &mut Text, cx: &Exec<'_>) {
    let LoadFacts { started_ms, total, loaded } = cx.facts.replication.load;
    let (total, elapsed_s) = (total.max(1), cx.now.unix_ms().saturating_sub(started_ms) / 1000);
    let left_s = match elapsed_s {
        // There is nothing yet to base an estimate on.
        0 => 1,
        _ => elapsed_s.saturating_mul(total.saturating_sub(loaded)) / (loaded + 1),
    };
    text.field("loading_start_time", started_ms / 1000);
    text.field("loading_total_bytes", total);
    text.field("loading_loaded_bytes", loaded);
    text.field("loading_loaded_perc", format!("{:.2}", 100.0 * loaded as f64 / total as f64));
    text.field("loading_eta_seconds", left_s);
}

fn stats(text: &mut Text, cx: &mut Exec<'_>, totals: &Totals) {
    let counters = &cx.facts.node.hub_counters;
    let (received, sent) = (counters.received.get(), counters.sent.get());
    let last_second = cx.facts.replication.traffic;
    let now_ms = cx.now.unix_ms();
    text.section("Stats");
    text.field("total_connections_received", totals.connections);
    text.field("total_commands_processed", totals.commands);
    text.field("instantaneous_ops_per_sec", totals.ops_per_second);
    text.field("total_net_input_bytes", totals.net_input + received);
    text.field("total_net_output_bytes", totals.net_output + sent);
    text.field("total_net_repl_input_bytes", received);
    text.field("total_net_repl_output_bytes", sent);
    let kilobytes = |bytes: u64| format!("{:.2}", bytes as f64 / 1024.0);
    text.field("instantaneous_input_kbps", kilobytes(totals.input_per_second));
    text.field("instantaneous_output_kbps", kilobytes(totals.output_per_second));
    text.field("instantaneous_input_repl_kbps", kilobytes(last_second.received));
    text.field("instantaneous_output_repl_kbps", kilobytes(last_second.sent));
    text.field("rejected_connections", totals.rejected_connections);
    text.field("sync_full", counters.full_syncs.get());
    text.field("sync_partial_ok", counters.partial_syncs.get());
    text.field("sync_partial_err", counters.refused_partial_syncs.get());
    text.field("expired_keys", totals.expired);
    let (seen, stale) = totals.stale;
    text.field("expired_stale_perc", format!("{:.2}", 100.0 * ratio(stale, seen)));
    text.field("expired_time_cap_reached_count", totals.expire_limited);
    text.field("expire_cycle_cpu_milliseconds", totals.expire_ns / 1_000_000);
    text.field("evicted_keys", totals.evicted);
    text.field("evicted_clients", totals.evicted_clients);
    let (above_ms, current_ms) = cx.facts.node.fullness.above_ms(now_ms);
    text.field("total_eviction_exceeded_time", above_ms);
    text.field("current_eviction_exceeded_time", current_ms);
    text.field("keyspace_hits", totals.hits);
    text.field("keyspace_misses", totals.misses);
    let [channels, patterns, shard_channels] = cx.facts.node.audience.counts();
    text.field("pubsub_channels", channels);
    text.field("pubsub_patterns", patterns);
    text.field("pubsubshard_channels", shard_channels);
    text.field("latest_fork_usec", 0);
    text.field("total_forks", 0);
    text.field("migrate_cached_sockets", cx.facts.migrate_connections);
    text.field("slave_expires_tracked_keys", totals.own_keys);
    text.field("active_defrag_hits", totals.moves.moved);
    text.field("active_defrag_misses", totals.moves.kept);
    text.field("active_defrag_key_hits", totals.moves.moved_keys);
    text.field("active_defrag_key_misses", totals.moves.kept_keys);
    text.field("total_active_defrag_time", totals.defragment_ns / 1_000_000);
    let [keys, items, prefixes] = cx.facts.node.audience.caches.counts();
    text.field("tracking_total_keys", keys);
    text.field("tracking_total_items", items);
    text.field("tracking_total_prefixes", prefixes);
    // A primary's stream fails here only if this node's data or commands differ.
    let replication = &cx.facts.replication;
    let failed = replication.stream_commands_failed + replication.stream_commands_unknown;
    text.field("unexpected_error_replies", failed);
    text.field("total_error_replies", totals.error_replies);
    text.field("dump_payload_sanitizations", calls(totals, "restore") + calls(totals, "restore-asking"));
    text.field("total_reads_processed", totals.reads);
    text.field("total_writes_processed", totals.writes);
    // The cores read and write by themselves, and a reply has a buffer of its own size.
    for name in [
        "io_threaded_reads_processed",
        "io_threaded_writes_processed",
        "reply_buffer_shrinks",
        "reply_buffer_expands",
    ] {
        text.field(name, 0);
    }
    let commands_ns: u64 = totals.by_command.iter().map(|counters| counters.ns).sum();
    text.field("eventloop_cycles", totals.turns);
    text.field("eventloop_duration_sum", totals.awake_us);
    text.field("eventloop_duration_cmd_sum", commands_ns / 1_000);
    text.field("instantaneous_eventloop_cycles_per_sec", totals.turns_per_second);
    text.field(
        "instantaneous_eventloop_duration_usec",
        totals.awake_us.checked_div(totals.turns).unwrap_or(0),
    );
    let counts = cx.facts.node.acl_log.entries().counts;
    for (refused, name) in crate::state::acl_log::Refused::IN_INFO {
        text.field(&format!("acl_access_denied_{name}"), counts[refused as usize]);
    }
}

/// Returns how many times a command ran.
fn calls(totals: &Totals, name: &str) -> u64 {
    let row = Table::standard().find_name(name.as_bytes()).map(|(index, _)| usize::from(index));
    row.and_then(|row| totals.by_command.get(row)).map_or(0, |counters| counters.calls)
}

fn replication(text: &mut Text, cx: &mut Exec<'_>, _: &Totals) {
    let facts = &cx.facts.replication;
    let seconds_since = |ms: u64| cx.now.unix_ms().saturating_sub(ms) / 1000;
    text.section("Replication");
    text.field("role", if facts.primary.is_some() { "slave" } else { "master" });
    if let Some(primary) = &facts.primary {
        write_primary(text, cx, primary, &seconds_since);
    }
    text.field("connected_slaves", facts.replicas.len());
    if cx.config.number(Id::MinReplicasToWrite) > 0 && cx.config.number(Id::MinReplicasMaxLag) > 0 {
        text.field("min_slaves_good_slaves", facts.good_replicas);
    }
    for (number, replica) in facts.replicas.iter().enumerate() {
        let ReplicaRow { address, port, state, offset, heard_ms, .. } = replica;
        let lag = if *state == "online" { seconds_since(*heard_ms) } else { 0 };
        text.field(
            &format!("slave{number}"),
            format_args!("ip={address},port={port},state={state},offset={offset},lag={lag}"),
        );
    }
    let (former, second) = facts.former.map_or((ReplicationId::NONE, -1), |(id, until)| (id, until as i64));
    let (first, length) = facts.backlog.unwrap_or_default();
    text.field("master_failover_state", facts.failover.name());
    text.field("master_replid", facts.id);
    text.field("master_replid2", former);
    text.field("master_repl_offset", facts.offset);
    text.field("second_repl_offset", second);
    text.field("repl_backlog_active", u8::from(facts.backlog.is_some()));
    text.field("repl_backlog_size", cx.config.number(Id::ReplBacklogSize));
    text.field("repl_backlog_first_byte_offset", first);
    text.field("repl_backlog_histlen", length);
    if facts.primary.is_some() {
        text.field("stream_commands_failed", facts.stream_commands_failed);
        text.field("stream_commands_unknown", facts.stream_commands_unknown);
        text.field("stream_stopped", u8::from(facts.stopped_by.is_some()));
    }
    if let Some(command) = &facts.stopped_by {
        text.field("stream_stopped_reason", command);
    }
}

/// Writes what a replica shows about its primary.
fn write_primary(text: &mut Text, cx: &Exec<'_>, primary: &PrimaryFacts, seconds_since: &dyn Fn(u64) -> u64) {
    let is_up = primary.link == LinkState::Connected;
    let heard_s = seconds_since(primary.heard_ms) as i64;
    text.field("master_host", &primary.host);
    text.field("master_port", primary.port);
    text.field("master_link_status", if is_up { "up" } else { "down" });
    text.field("master_last_io_seconds_ago", if is_up { heard_s } else { -1 });
    text.field("master_sync_in_progress", u8::from(primary.link == LinkState::Sync));
    text.field("slave_read_repl_offset", primary.received);
    text.field("slave_repl_offset", primary.processed);
    if primary.link == LinkState::Sync {
        let (total, read) = (primary.snapshot.0.unwrap_or(0), primary.snapshot.1);
        let percent = if total == 0 { 0.0 } else { read as f64 * 100.0 / total as f64 };
        text.field("master_sync_total_bytes", total);
        text.field("master_sync_read_bytes", read);
        text.field("master_sync_left_bytes", total as i64 - read as i64);
        text.field("master_sync_perc", format_args!("{percent:.2}"));
        text.field("master_sync_last_io_seconds_ago", heard_s);
    }
    if !is_up {
        let since = primary.down_since_ms.map_or(-1, |ms| seconds_since(ms) as i64);
        text.field("master_link_down_since_seconds", since);
    }
    // Sentinel never promotes a replica with priority 0.
    let has_stopped = cx.facts.replication.stopped_by.is_some();
    text.field("slave_priority", if has_stopped { 0 } else { cx.config.number(Id::ReplicaPriority) });
    text.field("slave_read_only", u8::from(cx.config.yes(Id::ReplicaReadOnly)));
    text.field("replica_announced", u8::from(cx.config.yes(Id::ReplicaAnnounced)));
}

fn cpu(text: &mut Text, cx: &mut Exec<'_>, totals: &Totals) {
    let seconds = |us: u64| format!("{}.{:06}", us / 1_000_000, us % 1_000_000);
    text.section("CPU");
    text.field("used_cpu_sys", seconds(cx.facts.process.system_us));
    text.field("used_cpu_user", seconds(cx.facts.process.user_us));
    text.field("used_cpu_sys_children", seconds(0));
    text.field("used_cpu_user_children", seconds(0));
    // The thread that runs commands in Redis. Here there is one for each core.
    text.field("used_cpu_sys_main_thread", seconds(totals.system_us));
    text.field("used_cpu_user_main_thread", seconds(totals.user_us));
}

/// Writes one line for each core, so that an uneven load can be seen.
fn cores(text: &mut Text, _: &mut Exec<'_>, totals: &Totals) {
    text.section("Cores");
    for row in &totals.by_core {
        let CoreRow { clients, commands, ops_per_second, entries, .. } = row;
        let CoreRow { commands_from_cores, clients_from_cores, helped_turns, .. } = row;
        let (busy, on_cpu) = (100.0 * row.busy, 100.0 * row.on_cpu);
        text.field(
            &format!("core{}", row.core),
            format_args!(
                "clients={clients},commands={commands},ops_per_sec={ops_per_second},busy_perc={busy:.2},\
                 cpu_perc={on_cpu:.2},entries={entries},commands_from_cores={commands_from_cores},\
                 clients_from_cores={clients_from_cores},helped_turns={helped_turns}"
            ),
        );
    }
}

fn commandstats(text: &mut Text, _: &mut Exec<'_>, totals: &Totals) {
    text.section("Commandstats");
    for (command, counters) in Table::standard().rows().zip(&totals.by_command) {
        let calls = counters.calls;
        if calls + counters.rejected + counters.failed == 0 {
            continue;
        }
        let us = counters.ns / 1_000;
        let each = if calls == 0 { 0.0 } else { us as f64 / calls as f64 };
        text.field(
            &format!("cmdstat_{}", command.name),
            format_args!(
                "calls={calls},usec={us},usec_per_call={each:.2},rejected_calls={},failed_calls={}",
                counters.rejected, counters.failed
            ),
        );
    }
}

fn errorstats(text: &mut Text, _: &mut Exec<'_>, totals: &Totals) {
    text.section("Errorstats");
    for (code, count) in &totals.errors_by_code {
        // Characters that would break a line or a field are replaced, as in Redis.
        let code: String = code.chars().map(|c| if "#:\n\r".contains(c) { '_' } else { c }).collect();
        text.field(&format!("errorstat_{code}"), format_args!("count={count}"));
    }
}

/// Writes how long most calls of each command took, for each of `latency-tracking-info-percentiles`.
fn latencystats(text: &mut Text, cx: &mut Exec<'_>, latencies: &Latencies) {
    text.section("Latencystats");
    let percentiles = cx.config.latency_tracking_info_percentiles();
    for (row, command) in Table::standard().rows().enumerate() {
        let Some(histogram) = latencies.of(row as u16) else { continue };
        let values: Vec<String> = percentiles
            .iter()
            .map(|&percentile| {
                format!("p{percentile}={:.3}", histogram.value_at_percentile(percentile) as f64 / 1000.0)
            })
            .collect();
        text.field(&format!("latency_percentiles_usec_{}", command.name), values.join(","));
    }
}

fn cluster(text: &mut Text, cx: &mut Exec<'_>, _: &Totals) {
    text.section("Cluster");
    text.field("cluster_enabled", u8::from(cx.config.cluster_enabled()));
}

fn keyspace_section(text: &mut Text, _: &mut Exec<'_>, totals: &Totals) {
    text.section("Keyspace");
    for (db, (keys, volatile, remaining_ms)) in totals.databases.iter().enumerate() {
        if *keys > 0 {
            let average = if *volatile == 0 { 0 } else { remaining_ms / volatile };
            text.field(&format!("db{db}"), format_args!("keys={keys},expires={volatile},avg_ttl={average}"));
        }
    }
}

#[cfg(test)]
mod tests;
