//! CLUSTERSCAN: all keys of a database in the whole cluster, slot after slot, with the cursors of Valkey 9.1.
//!
//! ```text
//!     0  ->  0-{06S}-0  ->  3f9a01c27e-{06S}-1893  ->  0-{AI}-0  ->  ...  ->  0
//!            the start      within slot 0, on the      the start of
//!            of slot 0      process with this run id   slot 10000
//! ```
//!
//! The cursor is routed like a key, so its hash tag leads a client to the node of the slot.
//!
//! 1. The order of keys in a slot is that of one process. Any other, as after a failover, begins the slot again.
//! 2. Slots are scanned in ascending order, whatever cores a node has. A step visits the cores once, as that of SCAN does, and
//!    ends at the first slot that belongs to an earlier core, is lent, or that this node does not serve.
//! 3. A slot that is moving has keys on two nodes. A step ends in front of it, and admission answers TRYAGAIN to its cursor.

use super::{Filter, Found, Outcome, collection, write_keys};
use crate::framework::control::parse_slot;
use crate::framework::extension::type_names;
use crate::framework::table::{Categories, Command, EveryCore, Flags, Run, Trait, at};
use crate::framework::visit::ScanStep;
use crate::framework::{Exec, Gathered, Visit};
use cluster::RoutingMap;
use keyspace::Cursor;
use resp::{Args, Reply};
use slot::{Slot, SlotRange, slot_of};
use state::error::CommandError;
use state::facts::CoreFacts;
use state::flags::key_flags::NOT_KEY;

/// CLUSTERSCAN.
pub(super) const CLUSTER_SCAN: Command =
    Command::running("clusterscan", Run::EveryCore(EveryCore { locked: false, check, visit, finish }))
        .arity(-2)
        .keys(&[at(1, &[NOT_KEY])])
        .with_trait(Trait::LooksAtAllKeys)
        .with_trait(Trait::SkipsParkedCores)
        .flags(&[Flags::READONLY])
        .acl(Categories::KEYSPACE)
        .tips(&["nondeterministic_output", "request_policy:special", "response_policy:special"]);

/// How many characters of the run id a cursor has. Those of Valkey have six characters in their place.
const FINGERPRINT: usize = 10;

/// What a call has to do.
enum Request<'a> {
    /// Only tell the cursor of this slot's start. `None` ends the iteration.
    Skip(Option<Slot>),
    /// Scan from `start` on, at most to the end of the slot `last`.
    Scan { start: Cursor, last: Slot, filter: Filter<'a> },
}

impl<'a> Request<'a> {
    /// Reads CLUSTERSCAN cursor [MATCH pattern] [COUNT count] [TYPE type] [SLOT slot]
    fn parse(args: Args<'a>, facts: &CoreFacts) -> Result<Request<'a>, CommandError> {
        let (filter, named) = read_options(args)?;
        let place = match args.get(1) {
            b"0" => None,
            text => Some(read_cursor(text, fingerprint(facts)).ok_or_else(CommandError::bad_cluster_cursor)?),
        };
        if named.zip(place).is_some_and(|(named, (slot, _))| named != slot) {
            return Err(CommandError::cursor_of_other_slot());
        }
        let slots = match (named, filter.only_slot()) {
            (Some(named), Some(matching)) if named != matching => return Ok(Request::Skip(None)),
            (Some(only), _) | (_, Some(only)) => SlotRange::one(only),
            (None, None) => SlotRange { first: Slot::MIN, last: Slot::MAX },
        };
        Ok(match place {
            Some((slot, start)) if slots.contains(slot) => Request::Scan { start, last: slots.last, filter },
            Some((slot, _)) if slot > slots.last => Request::Skip(None),
            _ => Request::Skip(Some(slots.first)),
        })
    }
}

/// Reads the options of SCAN, and SLOT.
fn read_options(args: Args<'_>) -> Result<(Filter<'_>, Option<Slot>), CommandError> {
    let (mut filter, mut slot) = (Filter::DEFAULT, None);
    for at in (2..args.len()).step_by(2) {
        let is = |name: &[u8]| args.get(at).eq_ignore_ascii_case(name);
        let is_type = |name: &[u8]| type_names().any(|one| name.eq_ignore_ascii_case(one.as_bytes()));
        match args.try_get(at + 1) {
            _ if is(b"novalues") => return Err(CommandError::option_of_other_scan("NOVALUES", "HSCAN")),
            _ if is(b"noscores") => return Err(CommandError::option_of_other_scan("NOSCORES", "ZSCAN")),
            None => return Err(CommandError::Syntax),
            Some(_) if is(b"slot") && slot.is_some() => return Err(CommandError::slot_option_repeated()),
            Some(number) if is(b"slot") => slot = Some(parse_slot(number)?),
            Some(name) if is(b"type") && !is_type(name) => return Err(CommandError::unknown_type_name(name)),
            Some(value) => filter.set(args.get(at), value)?,
        }
    }
    Ok((filter, slot))
}

/// Returns the slot of a cursor, and where this process goes on in it (rule 1). Returns `None` if the text is no cursor.
fn read_cursor(text: &[u8], own: &str) -> Option<(Slot, Cursor)> {
    let mut parts = text.splitn(3, |&byte| byte == b'-');
    let (fingerprint, tag, number) = (parts.next()?, parts.next()?, parts.next()?);
    let slot = Some(slot_of(tag)).filter(|&slot| slot == slot_of(text))?;
    number.first().filter(|&&byte| byte != b'-')?;
    let cursor = Cursor::new(collection::read_cursor(number)?);
    let is_own = fingerprint == own.as_bytes() && cursor.slot() == Some(slot);
    Some((slot, if is_own { cursor } else { Cursor::at_slot(slot.get()) }))
}

/// Returns the name of this process in cursors.
fn fingerprint(facts: &CoreFacts) -> &str {
    facts.node.start.run_id.get(..FINGERPRINT).unwrap_or(&facts.node.start.run_id)
}

fn check(cx: &Exec<'_>, args: Args<'_>) -> Outcome {
    if !cx.session.sees_cluster(cx.config) {
        return Err(CommandError::not_a_cluster());
    }
    Request::parse(args, cx.facts).map(drop)
}

/// Whether this node has all keys of a slot. Each core asks its own routing map, by which it also deletes lost slots.
fn has_whole(routing: &RoutingMap, slot: Slot) -> bool {
    routing.mine.contains(slot) && routing.migrating_to(slot).is_none() || routing.replicates(slot)
}

/// Continues the step in `gathered.scan` on one core (rule 2).
fn visit(visit: &mut Visit<'_>, args: Args<'_>, gathered: &mut Gathered) {
    let Ok(Request::Scan { start, last, filter }) = Request::parse(args, visit.facts) else { return };
    let Some(routing) = visit.facts.routing.clone() else { return };
    let first = ScanStep { cursor: start, left: filter.count, over: false, ended: false };
    let mut step = gathered.scan.unwrap_or(first);
    let may_use_slot = visit.may_use_slot;
    let (mut keys, mut found) = (visit.keys(), Found::new());
    let may_scan = |slot: &Slot| may_use_slot(*slot) && has_whole(&routing, *slot);
    while let Some(slot) = step.cursor.slot().filter(|slot| !step.over && may_scan(slot)) {
        let within = filter.scan_slot(&mut keys, step.cursor, &mut step.left, &mut found);
        step.cursor = within.unwrap_or(Cursor::at_slot(slot.get() + 1));
        step.ended = within.is_none() && slot == last;
        step.over = step.ended || step.left == 0;
    }
    gathered.scan = Some(step);
    found.add_to(gathered);
}

fn finish(cx: &mut Exec<'_>, args: Args<'_>, gathered: Gathered, reply: &mut Reply) -> Outcome {
    let next = match Request::parse(args, cx.facts)? {
        Request::Skip(slot) => slot.map(|slot| Cursor::at_slot(slot.get())),
        Request::Scan { .. } => {
            let step = gathered.scan.ok_or(CommandError::ClusterDown)?;
            (!step.ended).then_some(step.cursor)
        }
    };
    let text = match next.and_then(|cursor| Some((cursor.slot()?, cursor))) {
        None => "0".to_owned(),
        Some((slot, cursor)) if cursor == Cursor::at_slot(slot.get()) => {
            format!("0-{{{}}}-0", slot::tag_of(slot))
        }
        Some((slot, cursor)) => {
            format!("{}-{{{}}}-{}", fingerprint(cx.facts), slot::tag_of(slot), cursor.get())
        }
    };
    reply.array(2);
    reply.bulk(text.as_bytes());
    write_keys(&gathered, reply);
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::scenario::MiniNode;
    use std::collections::BTreeSet;
    use std::sync::Arc;

    /// Returns a node with two cores and two databases that has these slots.
    fn node(slots: &str) -> MiniNode {
        let mut node = MiniNode::new(&[("cluster-enabled", "yes"), ("cluster-databases", "2")]);
        assert_eq!(node.run(&format!("CLUSTER ADDSLOTSRANGE {slots}")), "+OK");
        let routing = node.cluster.as_ref().expect("it is enabled").routing_map();
        (0..2).for_each(|core| node.facts(core).routing = Some(Arc::clone(&routing)));
        node
    }

    /// Takes a step, and returns the next cursor and the keys.
    fn step(node: &mut MiniNode, cursor: &str, options: &str) -> (String, Vec<String>) {
        let reply = node.run(&format!("CLUSTERSCAN {cursor} {options}"));
        let mut texts = reply.split('"').skip(1).step_by(2).map(String::from);
        (texts.next().unwrap_or_else(|| panic!("{reply}")), texts.collect())
    }

    /// Returns the keys of all steps from this cursor on, sorted.
    fn rest(node: &mut MiniNode, cursor: &str, options: &str) -> Vec<String> {
        let (mut cursor, mut all) = step(node, cursor, options);
        while cursor != "0" {
            let (next, keys) = step(node, &cursor, options);
            assert!(keys.len() <= 12 && next != cursor, "{keys:?} at {cursor}");
            all.extend(keys);
            cursor = next;
        }
        all.sort();
        all
    }

    fn fill(node: &mut MiniNode, names: impl Iterator<Item = String>) -> Vec<String> {
        let names: BTreeSet<String> = names.collect();
        names.iter().for_each(|name| assert_eq!(node.run(&format!("SET {name} v")), "+OK"));
        names.into_iter().collect()
    }

    #[test]
    fn each_key_of_the_selected_database_comes_once() {
        let mut node = node("0 16383");
        let ends = (0..60).flat_map(|n| [format!("{{06S}}{n}"), format!("{{6ZJ}}{n}")]);
        let keys = fill(&mut node, (0..300).map(|n| format!("k{n}")).chain(ends));
        node.run("SELECT 1");
        node.run("SADD other m");
        assert_eq!(rest(&mut node, "0", "TYPE SET"), ["other"]);
        assert!(rest(&mut node, "0", "TYPE string").is_empty());
        node.run("SELECT 0");
        assert_eq!(rest(&mut node, "0", ""), keys);
        assert_eq!(rest(&mut node, "0", "MATCH k29?").len(), 10);
        assert_eq!(rest(&mut node, "0", "SLOT 16383").len(), 60);
        assert_eq!(rest(&mut node, "0", "MATCH {06S}5*").len(), 11);
    }

    #[test]
    fn a_step_ends_at_the_first_slot_of_another_node() {
        let mut node = node("0 4 6 200");
        fill(&mut node, ["{06S}", "{1Y7}"].into_iter().map(String::from));
        assert_eq!(node.run("CLUSTERSCAN 0-{06S}-0"), r#"["0-{460}-0" ["{06S}"]]"#);
        assert_eq!(node.run("CLUSTERSCAN 0-{460}-0"), r#"["0-{460}-0" []]"#);
    }

    #[test]
    fn the_cursor_of_another_process_begins_its_slot_again() {
        let mut node = node("0 16383");
        let keys = fill(&mut node, (0..100).map(|n| format!("{{b}}{n}")));
        let (cursor, first) = step(&mut node, "0-{b}-0", "");
        assert!(cursor.starts_with("0123456789-{b}-"), "{cursor}");
        assert_eq!(rest(&mut node, &cursor, "").len(), 100 - first.len());
        for other in [&cursor.replacen('0', "f", 1), "1GdNj?-{b}-16384", "0123456789-{b}-7"] {
            assert_eq!(rest(&mut node, other, ""), keys, "{other}");
        }
    }

    #[test]
    fn options_choose_the_slot_or_are_refused() {
        let mut node = node("0 16383");
        for (arguments, reply) in [
            ("0", r#"["0-{06S}-0" []]"#),
            ("0 SLOT 10000", r#"["0-{AI}-0" []]"#),
            ("0 MATCH x{b}?", r#"["0-{b}-0" []]"#),
            ("0 MATCH {b*}", r#"["0-{06S}-0" []]"#),
            ("0 MATCH {b}* SLOT 1", r#"["0" []]"#),
            ("0-{06S}-0 MATCH b", r#"["0-{b}-0" []]"#),
            ("0-{a}-0 MATCH b", r#"["0" []]"#),
            ("0-{a}-0 SLOT 1", "-ERR Cursor slot mismatch with SLOT argument"),
            ("0 SLOT 1 SLOT 1", "-ERR SLOT option can only be specified once"),
            ("0 TYPE x", "-ERR unknown type name 'x'"),
            ("1", "-ERR Invalid cursor"),
            ("{a}-{b}-0", "-ERR Invalid cursor"),
            ("0-{b}--1", "-ERR Invalid cursor"),
        ] {
            assert_eq!(node.run(&format!("CLUSTERSCAN {arguments}")), reply, "{arguments}");
        }
        assert_eq!(
            MiniNode::new(&[]).run("CLUSTERSCAN 0"),
            "-ERR This instance has cluster support disabled"
        );
    }
}
