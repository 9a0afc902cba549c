//! CLUSTER SLOT-STATS: which slots have many keys, and which keep the node busy.
//!
//! ```text
//!     SLOTSRANGE first last                         these slots, in their order
//!     ORDERBY metric [LIMIT n] [ASC | DESC]         the slots with the highest figures, or with the lowest
//! ```
//!
//! Both answer only for slots of this node's shard. The keys are counted in any case, and the rest with
//! `cluster-slot-stats-enabled`. Each core has counters of its own ([`SlotUses`](state::statistics::SlotUses)), which `engine`
//! raises.

use crate::framework::control::parse_slot;
use crate::framework::table::EveryCore;
use crate::framework::{Exec, Gathered, SlotFigures, Visit};
use resp::{Args, Reply, parse_integer};
use slot::{SLOT_COUNT, Slot};
use state::error::CommandError;
use state::statistics::is_ours;

type Result<T = ()> = std::result::Result<T, CommandError>;

/// CLUSTER SLOT-STATS
pub(crate) const SLOT_STATS: EveryCore = EveryCore { locked: false, check, visit, finish };

/// Something that is counted for each slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Metric {
    Keys,
    Time,
    Input,
    Output,
}

impl Metric {
    const ALL: [(Metric, &str); 4] = [
        (Metric::Keys, "key-count"),
        (Metric::Time, "cpu-usec"),
        (Metric::Input, "network-bytes-in"),
        (Metric::Output, "network-bytes-out"),
    ];

    /// Returns what is counted, with its names.
    fn counted(cx: &Exec<'_>) -> &'static [(Metric, &'static str)] {
        match cx.config.cluster_slot_stats_enabled() {
            true => &Metric::ALL,
            false => &Metric::ALL[..1],
        }
    }

    fn of(self, figures: &SlotFigures) -> u64 {
        match self {
            Metric::Keys => figures.keys,
            Metric::Time => figures.used.ns / 1000,
            Metric::Input => figures.used.input,
            Metric::Output => figures.used.output,
        }
    }
}

/// What is asked for.
enum Request {
    Range(Slot, Slot),
    Ranked { by: Metric, limit: usize, descending: bool },
}

impl Request {
    fn parse(cx: &Exec<'_>, args: Args<'_>) -> Result<Request> {
        let word = args.get(2);
        if word.eq_ignore_ascii_case(b"slotsrange") && args.len() == 5 {
            let (first, last) = (parse_slot(args.get(3))?, parse_slot(args.get(4))?);
            return match first <= last {
                true => Ok(Request::Range(first, last)),
                false => Err(CommandError::slots_reversed(first, last)),
            };
        }
        if !word.eq_ignore_ascii_case(b"orderby") {
            return Err(CommandError::unknown_or_arity("CLUSTER", args.get(1)));
        }
        let is_named = |(_, name): &&(Metric, &str)| args.get(3).eq_ignore_ascii_case(name.as_bytes());
        let (by, _) = Metric::counted(cx).iter().find(is_named).ok_or_else(CommandError::bad_slot_metric)?;
        let (mut limit, mut descending, mut at) = (None, None, 4);
        while let Some(option) = args.try_get(at) {
            let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
            let is_repeated = match args.try_get(at + 1) {
                Some(number) if is(b"limit") => {
                    let number = parse_integer(number).and_then(|number| usize::try_from(number).ok());
                    let number = number.filter(|number| (1..=SLOT_COUNT).contains(number));
                    at += 1;
                    limit.replace(number.ok_or_else(CommandError::bad_slot_limit)?).is_some()
                }
                _ if is(b"asc") || is(b"desc") => descending.replace(is(b"desc")).is_some(),
                _ => return Err(CommandError::Syntax),
            };
            if is_repeated {
                return Err(CommandError::repeated_slot_filter());
            }
            at += 1;
        }
        let (limit, descending) = (limit.unwrap_or(SLOT_COUNT), descending.unwrap_or(true));
        Ok(Request::Ranked { by: *by, limit, descending })
    }
}

fn check(cx: &Exec<'_>, args: Args<'_>) -> Result {
    if !cx.session.sees_cluster(cx.config) {
        return Err(CommandError::not_a_cluster());
    }
    Request::parse(cx, args).map(|_| ())
}

/// Adds what this core knows. A slot counts with its keys in all databases.
fn visit(visit: &mut Visit<'_>, _: Args<'_>, gathered: &mut Gathered) {
    gathered.slots.resize(SLOT_COUNT, SlotFigures::default());
    let databases = visit.keyspace.databases_with_keys();
    for (slot, figures) in Slot::all().zip(&mut gathered.slots) {
        let used = visit.facts.slot_uses.of(slot);
        figures.keys += databases.iter().map(|&db| visit.keyspace.slot_len(db, slot) as u64).sum::<u64>();
        figures.used.ns += used.ns;
        figures.used.input += used.input;
        figures.used.output += used.output;
    }
}

fn finish(cx: &mut Exec<'_>, args: Args<'_>, gathered: Gathered, reply: &mut Reply) -> Result {
    // The configuration may have changed since the command was checked.
    let request = Request::parse(cx, args)?;
    let map = cx.facts.routing.as_deref();
    let figures_of = |slot: Slot| &gathered.slots[slot.index()];
    let mut slots: Vec<Slot> =
        Slot::all().filter(|slot| map.is_some_and(|map| is_ours(map, *slot))).collect();
    if let Some(core) = cx.session.only_core() {
        slots.retain(|slot| slot::home_of(*slot, cx.facts.node.cores) == core);
    }
    match request {
        Request::Range(first, last) => slots.retain(|slot| (first..=last).contains(slot)),
        Request::Ranked { by, limit, descending } => {
            // The sort is stable: slots with equal figures stay in their order.
            slots.sort_by(|a, b| {
                let order = by.of(figures_of(*a)).cmp(&by.of(figures_of(*b)));
                if descending { order.reverse() } else { order }
            });
            slots.truncate(limit);
        }
    }
    let metrics = Metric::counted(cx);
    reply.array(slots.len());
    for slot in slots {
        reply.array(2);
        reply.integer(slot.get().into());
        reply.map(metrics.len());
        for (metric, name) in metrics {
            reply.bulk(name.as_bytes());
            reply.integer(metric.of(figures_of(slot)) as i64);
        }
    }
    Ok(())
}
