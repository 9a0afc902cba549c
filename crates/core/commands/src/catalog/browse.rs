//! BROWSE: the keys and values that the console shows. The command is Ringslot's own. SCAN, TYPE and LRANGE would name keys
//! that the user may not read, count as uses, and copy an element of any size.
//!
//! ```text
//!     BROWSE KEYS db first last position pattern  ->  next slot, position in it, keys, migrating slots
//!     BROWSE VALUE db key                         ->  the key, and the beginning of its value (`browse/value.rs`)
//! ```
//!
//! 1. BROWSE changes nothing: no access clock, no count of hits, and an expired key stays.
//! 2. A step of KEYS goes through the slots from `first` to `last` in ascending order. Each core looks at its own slots until
//!    its work is used up, or a slot is locked or belongs to another node. The step ends where the first core has stopped, and
//!    drops what other cores have found behind that place.
//! 3. A position belongs to one process. Any other, as after a failover, begins the slot again.

mod value;

use crate::data::scan::{Filter, collection};
use crate::framework::control::parse_slot;
use crate::framework::extension::type_name;
use crate::framework::table::{Categories, Command, EveryCore, Flags, Run, Trait, at};
use crate::framework::visit::ScanStep;
use crate::framework::{Exec, Gathered, Table, Visit};
use crate::spec::help;
use config::Config;
use keyspace::{Cursor, Entry};
use resp::{Args, Protocol, Reply, parse_integer};
use slot::Slot;
use state::clients::key_reading::Reading;
use state::error::CommandError;
use state::facts::CoreFacts;
use state::flags::key_flags::{ACCESS, RO};

type Outcome = Result<(), CommandError>;

/// BROWSE.
pub(super) const TABLE: &[Command] = &[Command::container(
    "browse",
    &[
        Command::running("browse|help", Run::Here(browse_help))
            .arity(2)
            .flags(&[Flags::LOADING, Flags::STALE]),
        Command::running("browse|keys", Run::EveryCore(EveryCore { locked: false, check, visit, finish }))
            .arity(7)
            .with_trait(Trait::LooksAtAllKeys)
            .with_trait(Trait::SkipsParkedCores)
            .flags(&[Flags::READONLY, Flags::NOSCRIPT])
            .acl(Categories::KEYSPACE)
            .tips(&["nondeterministic_output"]),
        Command::new("browse|value", value::browse_value)
            .arity(4)
            .keys(&[at(3, &[RO, ACCESS])])
            .with_trait(Trait::Inspects)
            .flags(&[Flags::READONLY, Flags::NOSCRIPT])
            .acl(Categories::KEYSPACE)
            .tips(&["nondeterministic_output"]),
    ],
)];

/// About how many keys a step returns.
const ROWS: usize = 50;
/// How many keys a core looks at in a step. A long name counts once more for each [`BYTES_OF_A_KEY`], and that again for each
/// [`BYTES_OF_A_PATTERN`]: a pattern may be tried at each byte of the name.
const WORK: usize = 4000;
const BYTES_OF_A_KEY: usize = 128;
const BYTES_OF_A_PATTERN: usize = 16;
/// How many keys are looked at between two checks of these bounds.
const AT_ONCE: usize = 8;
/// The most bytes of a name that are returned.
const LONGEST_NAME: usize = 4096;

/// The arguments of BROWSE KEYS.
struct Step<'a> {
    db: u16,
    first: Slot,
    last: Slot,
    /// The place in the first slot.
    start: Cursor,
    filter: Filter<'a>,
}

impl<'a> Step<'a> {
    fn read(args: Args<'a>, config: &Config, facts: &CoreFacts) -> Result<Step<'a>, CommandError> {
        let (db, first, last) = (database(args, config)?, parse_slot(args.get(3))?, parse_slot(args.get(4))?);
        if first > last {
            return Err(CommandError::bad_slot());
        }
        let own =
            args.get(5).strip_prefix(facts.node.start.run_id.as_bytes()).and_then(collection::read_cursor);
        let own = own.map(Cursor::new).filter(|cursor| cursor.slot() == Some(first));
        let filter = Filter::matching(args.get(6));
        Ok(Step { db, first, last, start: own.unwrap_or(Cursor::at_slot(first.get())), filter })
    }
}

/// Reads the database, which both subcommands name first.
fn database(args: Args<'_>, config: &Config) -> Result<u16, CommandError> {
    let number = parse_integer(args.get(2)).ok_or(CommandError::NotInteger)?;
    u16::try_from(number).ok().filter(|db| *db < config.usable_databases()).ok_or(CommandError::NoSuchDb)
}

fn is_own(facts: &CoreFacts, slot: Slot) -> bool {
    facts.routing.as_ref().is_none_or(|map| map.mine.contains(slot) && !map.in_doubt.contains(slot))
}

fn check(cx: &Exec<'_>, args: Args<'_>) -> Outcome {
    let step = Step::read(args, cx.config, cx.facts)?;
    is_own(cx.facts, step.first).then_some(()).ok_or(CommandError::SlotNotServed)
}

/// Adds the keys of one core to `gathered.numbered`, by their slots. `gathered.scan` has the earliest stop (rule 2).
fn visit(visit: &mut Visit<'_>, args: Args<'_>, gathered: &mut Gathered) {
    let Ok(step) = Step::read(args, visit.config, visit.facts) else { return };
    let (now_ms, user) = (visit.now.unix_ms(), visit.config.users().get(visit.session.user));
    let (command, weight) = (index_of("browse|keys"), 1 + args.get(6).len() / BYTES_OF_A_PATTERN);
    let is_shown = |entry: &Entry<'_>| {
        entry.expiry().is_none_or(|at| at >= now_ms)
            && step.filter.matches(entry)
            && user
                .is_some_and(|user| user.check(&Reading { command, db: step.db, key: entry.key() }).is_ok())
    };
    let end = gathered.scan.and_then(|stop| stop.cursor.slot()).map_or(step.last.get() + 1, Slot::get);
    let (only, mut rows, mut work) = (step.filter.only_slot(), 0, 0);
    for slot in (step.first.get()..end).filter_map(Slot::new).filter(|&slot| (visit.owns_slot)(slot)) {
        if only.is_some_and(|only| only != slot) {
            continue;
        }
        let mut cursor = Cursor::at_slot(slot.get()).max(step.start);
        loop {
            if rows >= ROWS || work >= WORK || !(visit.may_use_slot)(slot) || !is_own(visit.facts, slot) {
                gathered.scan = Some(ScanStep { cursor, left: 0, over: true, ended: false });
                return;
            }
            if visit.keyspace.slot_len(step.db, slot) == 0 {
                break;
            }
            cursor = visit.keyspace.scan(step.db, cursor, slot.get()..slot.get() + 1, AT_ONCE, |entry| {
                work += 1 + entry.key().len() * weight / BYTES_OF_A_KEY;
                if is_shown(&entry) {
                    let mut row = Reply::new(Protocol::Resp2);
                    write_key(entry, now_ms, &mut row);
                    gathered.numbered.push((slot.get().into(), row.to_vec()));
                    rows += 1;
                }
            });
            if cursor == Cursor::START || cursor.slot() != Some(slot) {
                break;
            }
        }
    }
}

fn finish(cx: &mut Exec<'_>, args: Args<'_>, gathered: Gathered, reply: &mut Reply) -> Outcome {
    let step = Step::read(args, cx.config, cx.facts)?;
    let (mut rows, mut stop) = (gathered.numbered, gathered.scan.map(|stop| stop.cursor));
    let slot_of = |stop: Option<Cursor>| stop.and_then(Cursor::slot).map_or(step.last.get() + 1, Slot::get);
    rows.retain(|(slot, _)| *slot <= slot_of(stop).into());
    rows.sort_by_key(|(slot, _)| *slot);
    // Many cores may have found too much together.
    if let Some(cut) = (ROWS..rows.len()).find(|&at| rows[at].0 != rows[at - 1].0) {
        stop = Some(Cursor::at_slot(rows[cut].0 as u16));
        rows.truncate(cut);
    }
    let next = slot_of(stop);
    let within = stop.filter(|stop| *stop != Cursor::at_slot(next));
    reply.array(4);
    reply.integer(next.into());
    reply.bulk(
        within.map_or("0".into(), |it| format!("{}{}", cx.facts.node.start.run_id, it.get())).as_bytes(),
    );
    reply.array(rows.len());
    rows.iter().for_each(|(_, row)| reply.raw(row));
    let looked_at = step.first.get()..next + u16::from(within.is_some());
    let migrating = cx.facts.routing.iter().flat_map(|map| map.migrating.keys()).map(|slot| slot.get());
    let migrating: Vec<u16> = migrating.filter(|slot| looked_at.contains(slot)).collect();
    reply.array(migrating.len());
    migrating.into_iter().for_each(|slot| reply.integer(slot.into()));
    Ok(())
}

/// Writes a key: its name, the bytes of the whole name, the type, the TTL in milliseconds or -1, the memory, and the length.
fn write_key(entry: Entry<'_>, now_ms: u64, reply: &mut Reply) {
    let name = entry.key();
    reply.array(6);
    reply.bulk(&name[..name.len().min(LONGEST_NAME)]);
    reply.integer(name.len() as i64);
    reply.bulk(type_name(entry).as_bytes());
    reply.integer(entry.expiry().map_or(-1, |at| at.saturating_sub(now_ms) as i64));
    reply.integer(entry.memory() as i64);
    reply.integer(value::length(entry.value()) as i64);
}

/// Returns the number by which the rules of users know a command.
fn index_of(name: &str) -> usize {
    Table::standard().find_full_name(name.as_bytes()).expect("the table has it").0.into()
}

/// BROWSE HELP
fn browse_help(_: &mut Exec<'_>, _: Args<'_>, reply: &mut Reply) -> Outcome {
    help::write(reply, "BROWSE", HELP);
    Ok(())
}

const HELP: &[&str] = &[
    "KEYS <db> <first-slot> <last-slot> <position> <pattern>",
    "    Some keys that match and that the user may read, and the slot and the",
    "    position at which to go on. The first position is 0.",
    "VALUE <db> <key>",
    "    The key's type, TTL and size, and the beginning of its value.",
];

#[cfg(test)]
mod tests {
    use crate::scenario::MiniNode;
    use std::sync::Arc;

    #[test]
    fn a_step_ends_at_the_first_slot_of_another_node() {
        let mut node = MiniNode::new(&[("cluster-enabled", "yes")]);
        assert_eq!(node.run("CLUSTER ADDSLOTSRANGE 0 4 6 200"), "+OK");
        let routing = node.cluster.as_ref().expect("it is enabled").routing_map();
        (0..2).for_each(|core| node.facts(core).routing = Some(Arc::clone(&routing)));
        node.run("SET {06S} v");
        let reply = node.run("BROWSE KEYS 0 0 16383 0 *");
        assert!(reply.starts_with(r#"[:5 "0" [["{06S}" :5 "string" :-1 "#), "{reply}");
        assert_eq!(node.run("BROWSE KEYS 0 5 16383 0 *"), "-CLUSTERDOWN Hash slot not served");
        assert_eq!(node.run("BROWSE KEYS 0 6 150 0 *"), r#"[:151 "0" [] []]"#);
    }

    #[test]
    fn a_user_sees_only_what_its_commands_could_read() {
        let mut node = MiniNode::new(&[]);
        node.run("SET a 1");
        node.run("SET b 2");
        assert_eq!(node.run("ACL SETUSER u on nopass ~a +@all -get \"(~b +set)\""), "+OK");
        assert_eq!(node.run("AUTH u x"), "+OK");
        let (value, keys) = (node.run("BROWSE VALUE 0 a"), node.run("BROWSE KEYS 0 0 16383 0 *"));
        assert!(value.starts_with(r#"[["a" "#) && !value.contains(r#""1""#), "{value}");
        assert!(keys.contains(r#""a""#) && !keys.contains(r#""b""#), "{keys}");
    }

    #[test]
    fn wrong_arguments_are_refused() {
        let mut node = MiniNode::new(&[]);
        for arguments in
            ["KEYS 16 0 1 0 *", "KEYS x 0 1 0 *", "KEYS 0 2 1 0 *", "KEYS 0 0 16384 0 *", "VALUE -1 k"]
        {
            assert!(node.run(&format!("BROWSE {arguments}")).starts_with("-ERR"), "{arguments}");
        }
    }
}
