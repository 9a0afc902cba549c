//! MEMORY: how much memory the node uses and for what, and what a key takes.
//!
//! ```text
//!     STATS, DOCTOR    the figures of INFO memory, and what stands out      figures.rs, doctor.rs
//!     USAGE            one key
//!     MALLOC-STATS     the general allocator, and the pages of each core
//!     PURGE            gives free pages back to the system
//! ```
//!
//! Each value knows its size, so USAGE need not sample its elements: SAMPLES is checked, and makes no
//! difference.
//!
//! PURGE answers at once. Each core gives its pages back in its next ticks, and another thread those of the allocator, so
//! that no client waits.

mod doctor;
pub(crate) mod figures;

use crate::admin::totals;
use crate::framework::table::{Command, EveryCore, Flags, Run, Trait, at};
use crate::framework::words::write_double;
use crate::framework::{Exec, Gathered, Visit};
use crate::spec::help;
use figures::{Figures, bytes};
use resp::{Args, Reply, parse_integer};
use state::error::CommandError;
use state::flags::key_flags::RO;
use std::fmt::Write;

type Outcome = Result<(), CommandError>;

const TIPS: &[&str] = &["nondeterministic_output", "request_policy:all_shards", "response_policy:special"];

/// MEMORY.
pub const TABLE: &[Command] = &[Command::container(
    "memory",
    &[
        Command::running("memory|doctor", on_figures(doctor))
            .arity(2)
            .with_trait(Trait::ShowsMemory)
            .with_trait(Trait::LooksAtAllKeys)
            .tips(TIPS),
        Command::running("memory|help", Run::Here(memory_help))
            .arity(2)
            .flags(&[Flags::LOADING, Flags::STALE]),
        Command::running("memory|malloc-stats", Run::EveryCore(MALLOC_STATS)).arity(2).tips(TIPS),
        Command::running("memory|purge", Run::EveryCore(PURGE))
            .arity(2)
            .tips(&["request_policy:all_shards", "response_policy:all_succeeded"]),
        Command::running("memory|stats", on_figures(stats))
            .arity(2)
            .with_trait(Trait::ShowsMemory)
            .with_trait(Trait::LooksAtAllKeys)
            .tips(TIPS),
        Command::new("memory|usage", usage)
            .arity(-3)
            .keys(&[at(2, &[RO])])
            .flags(&[Flags::READONLY])
            .with_trait(Trait::Inspects),
    ],
)];

/// Runs `finish` when the counters of all cores are added.
const fn on_figures(finish: fn(&mut Exec<'_>, Args<'_>, Gathered, &mut Reply) -> Outcome) -> Run {
    Run::EveryCore(EveryCore { locked: false, check: |_, _| Ok(()), visit: add_core, finish })
}

fn add_core(visit: &mut Visit<'_>, _: Args<'_>, gathered: &mut Gathered) {
    totals::add_core(visit, None, gathered);
}

/// MEMORY DOCTOR
fn doctor(cx: &mut Exec<'_>, _: Args<'_>, gathered: Gathered, reply: &mut Reply) -> Outcome {
    let figures = Figures::new(&gathered.totals, cx.facts, cx.config);
    let replicas = cx.facts.replication.replicas.len() as u64;
    reply.verbatim("txt", doctor::report(&figures, gathered.totals.clients, replicas).as_bytes());
    Ok(())
}

/// A value in the reply of MEMORY STATS.
enum Figure {
    Bytes(i64),
    Ratio(f64),
    /// What the tables of a database take.
    Tables(u64),
}

/// MEMORY STATS
fn stats(cx: &mut Exec<'_>, _: Args<'_>, gathered: Gathered, reply: &mut Reply) -> Outcome {
    let all = stats_of(&gathered, &Figures::new(&gathered.totals, cx.facts, cx.config));
    reply.map(all.len());
    for (name, figure) in all {
        reply.bulk(name.as_bytes());
        match figure {
            Figure::Bytes(bytes) => reply.integer(bytes),
            Figure::Ratio(ratio) => write_double(reply, ratio),
            Figure::Tables(bytes) => {
                // Expiries are in the records, and each slot has its own table.
                let parts = [("main", bytes), ("expires", 0), ("slot-to-keys", 0)];
                reply.map(parts.len());
                for (part, bytes) in parts {
                    reply.bulk(format!("overhead.hashtable.{part}").as_bytes());
                    reply.integer(bytes as i64);
                }
            }
        }
    }
    Ok(())
}

/// Returns the fields of MEMORY STATS, with the names and in the order of Redis.
fn stats_of(gathered: &Gathered, figures: &Figures) -> Vec<(String, Figure)> {
    let keys: u64 = gathered.totals.databases.iter().map(|row| row.counts.keys).sum();
    let databases = gathered.totals.databases.iter().enumerate().filter(|(_, row)| row.counts.keys > 0);
    let databases = databases.map(|(db, row)| {
        // The cores know the size of all tables together.
        let part = u128::from(figures.tables) * u128::from(row.counts.keys) / u128::from(keys.max(1));
        (format!("db.{db}"), Figure::Tables(part as u64))
    });
    let bytes = |name: &str, bytes: u64| (name.to_string(), Figure::Bytes(bytes as i64));
    let ratio = |name: &str, ratio: f64| (name.to_string(), Figure::Ratio(ratio));
    let difference = |name: &str, (value, bytes): (f64, i64)| {
        [ratio(&format!("{name}.ratio"), value), (format!("{name}.bytes"), Figure::Bytes(bytes))]
    };
    let mut all = vec![
        bytes("peak.allocated", figures.peak),
        bytes("total.allocated", figures.used),
        bytes("startup.allocated", figures.startup),
        bytes("replication.backlog", figures.backlog),
        bytes("clients.slaves", figures.replicas),
        bytes("clients.normal", figures.clients),
        bytes("cluster.links", figures.links),
        bytes("aof.buffer", figures.journal),
        bytes("lua.caches", figures.scripts),
        bytes("functions.caches", figures.functions),
    ];
    all.extend(databases);
    all.extend([
        bytes("overhead.total", figures.overhead()),
        bytes("keys.count", keys),
        bytes("keys.bytes-per-key", (figures.used - figures.startup).checked_div(keys).unwrap_or(0)),
        bytes("dataset.bytes", figures.dataset()),
        ratio("dataset.percentage", figures.dataset_percent()),
        ratio("peak.percentage", figures.peak_percent()),
        bytes("allocator.allocated", figures.used),
        bytes("allocator.active", figures.active()),
        bytes("allocator.resident", figures.active()),
    ]);
    all.extend(difference("allocator-fragmentation", figures.free_pages()));
    all.extend(difference("allocator-rss", (1.0, 0)));
    all.extend(difference("rss-overhead", figures.beside_keys()));
    let (fragmentation, wasted) = figures.fragmentation();
    all.push(ratio("fragmentation", fragmentation));
    all.push(("fragmentation.bytes".to_string(), Figure::Bytes(wasted)));
    all
}

/// MEMORY MALLOC-STATS
const MALLOC_STATS: EveryCore =
    EveryCore { locked: false, check: |_, _| Ok(()), visit: describe_pages, finish: write_malloc_stats };

/// Adds a line about the memory of a core.
fn describe_pages(visit: &mut Visit<'_>, _: Args<'_>, gathered: &mut Gathered) {
    let memory = visit.keyspace.memory();
    let line = format!(
        "core{}: records={} tables={} large_values={} mapped={} unused={}\n",
        visit.core,
        bytes(memory.records),
        bytes(memory.tables),
        bytes(memory.large),
        bytes(memory.mapped),
        bytes(memory.unused),
    );
    gathered.numbered.push((visit.core.into(), line.into_bytes()));
}

fn write_malloc_stats(cx: &mut Exec<'_>, _: Args<'_>, mut gathered: Gathered, reply: &mut Reply) -> Outcome {
    gathered.numbered.sort_unstable();
    let mut text = "Pages for keys, in bytes\n".to_string();
    for (_, line) in &gathered.numbered {
        text.push_str(&String::from_utf8_lossy(line));
    }
    write!(text, "\nThe allocator of everything else\n{}", (cx.facts.node.shell.allocator_statistics)())
        .expect("a string takes all that is written");
    reply.verbatim("txt", text.as_bytes());
    Ok(())
}

/// MEMORY PURGE
const PURGE: EveryCore = EveryCore {
    locked: false,
    check: |_, _| Ok(()),
    visit: |visit, _, _| visit.keyspace.give_free_pages_back(),
    finish: |cx, _, _, reply| {
        (cx.facts.node.shell.give_memory_back)();
        reply.ok();
        Ok(())
    },
};

/// MEMORY USAGE key [SAMPLES count]
fn usage(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let mut i = 3;
    while let Some(option) = args.try_get(i) {
        let count = args.try_get(i + 1).filter(|_| option.eq_ignore_ascii_case(b"samples"));
        let count = parse_integer(count.ok_or(CommandError::Syntax)?).ok_or(CommandError::NotInteger)?;
        if count < 0 {
            return Err(CommandError::Syntax);
        }
        i += 2;
    }
    let (key, db) = (cx.key(args, 2), cx.keys.db());
    // As with DEBUG OBJECT, the look-up does not count as a use of the key, and finds a key that has expired
    // but is still stored.
    match cx.keys.keyspace().find(db, key.place, key.bytes) {
        Some(entry) => reply.integer(entry.memory() as i64),
        None => reply.null(),
    }
    Ok(())
}

/// MEMORY HELP
fn memory_help(_: &mut Exec, _: Args, reply: &mut Reply) -> Outcome {
    help::write(reply, "MEMORY", HELP);
    Ok(())
}

const HELP: &[&str] = &[
    "DOCTOR",
    "    Says what stands out, and what may help.",
    "MALLOC-STATS",
    "    The pages of each core, and what the allocator tells of itself.",
    "PURGE",
    "    Gives free pages back to the system.",
    "STATS",
    "    What the memory is used for.",
    "USAGE <key> [SAMPLES <count>]",
    "    Bytes that the key and its value take. SAMPLES is not needed, and ignored.",
];

#[cfg(test)]
mod tests {
    use crate::scenario::MiniNode;
    use crate::testing::TestNode;

    /// The names that Redis 7.2 answers, in its order, for a node with keys in one database.
    const FIELDS: &str = "peak.allocated total.allocated startup.allocated replication.backlog clients.slaves \
        clients.normal cluster.links aof.buffer lua.caches functions.caches db.0 overhead.total keys.count \
        keys.bytes-per-key dataset.bytes dataset.percentage peak.percentage allocator.allocated allocator.active \
        allocator.resident allocator-fragmentation.ratio allocator-fragmentation.bytes allocator-rss.ratio \
        allocator-rss.bytes rss-overhead.ratio rss-overhead.bytes fragmentation fragmentation.bytes";

    #[test]
    fn stats_have_the_fields_of_redis_and_the_figures_of_info() {
        let mut node = MiniNode::new(&[]);
        (0..100).for_each(|key| drop(node.run(&format!("SET key:{key} value"))));
        for core in 0..2 {
            let totals = &mut node.facts(core).totals;
            (totals.used_memory, totals.startup_memory, totals.client_memory) = (2_000_000, 1_000_000, 300);
        }
        node.run("HELLO 3");
        let reply = node.run("MEMORY STATS");
        let fields = FIELDS.split_whitespace().map(|name| {
            let at = reply.find(&format!("\"{name}\"")).unwrap_or_else(|| panic!("{name} is not in {reply}"));
            (at, name)
        });
        let places: Vec<(usize, &str)> = fields.collect();
        assert!(places.windows(2).all(|two| two[0].0 < two[1].0), "{places:?}");
        for part in [
            "\"total.allocated\" :4000000",
            "\"startup.allocated\" :2000000",
            "\"clients.normal\" :600",
            "\"keys.count\" :100",
            "\"keys.bytes-per-key\" :20000",
            "\"overhead.hashtable.expires\" :0",
        ] {
            assert!(reply.contains(part), "{part} in {reply}");
        }
        let info = node.run("INFO memory");
        assert!(info.contains("used_memory:4000000\\r\\n") && info.contains("mem_clients_normal:600\\r\\n"));
    }

    #[test]
    fn purge_asks_every_core_and_malloc_stats_show_each() {
        let mut node = MiniNode::new(&[]);
        assert_eq!(node.run("MEMORY PURGE"), "+OK");
        let text = node.run("MEMORY MALLOC-STATS");
        assert!(text.contains("core0: records=0") && text.contains("core1: records=0"), "{text}");
        assert!(node.run("MEMORY DOCTOR").contains("too little memory"));
    }

    #[test]
    fn usage_grows_with_the_value() {
        let mut node = TestNode::new();
        node.check("MEMORY USAGE none", "$-1");
        node.run("SET small v");
        node.run_args(&["SET", "large", &"x".repeat(100_000)]);
        node.run("RPUSH list a b c");
        let bytes = |node: &mut TestNode, key: &str| {
            let reply = node.run(&format!("MEMORY USAGE {key} SAMPLES 0 samples 5"));
            reply[1..].parse::<usize>().expect("a number")
        };
        assert!((8..64).contains(&bytes(&mut node, "small")));
        assert!((100_000..101_000).contains(&bytes(&mut node, "large")));
        assert!((16..64).contains(&bytes(&mut node, "list")));
        let mut command = vec!["RPUSH".to_string(), "list".to_string()];
        command.extend((0..10_000).map(|i| format!("element:{i}")));
        node.run_args(&command);
        assert!((130_000..200_000).contains(&bytes(&mut node, "list")));
        node.check("MEMORY USAGE small SAMPLES", "-ERR syntax error");
        node.check("MEMORY USAGE small SAMPLES -1", "-ERR syntax error");
        node.check("MEMORY USAGE small SAMPLES x", "-ERR value is not an integer or out of range");
        node.check("MEMORY USAGE small 5", "-ERR syntax error");
    }
}
