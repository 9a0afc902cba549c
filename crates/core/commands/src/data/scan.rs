//! SCAN and KEYS: all keys of a database.
//!
//! SCAN's cursor is a `keyspace::Cursor`, which begins with a slot. An iteration takes the slices in order, and the
//! slots of each in ascending order. So a cursor stays valid when slices move. A step goes to the core that holds its slot:
//!
//! ```text
//!     cursor's slot -> COUNT keys seen?  the cursor stands behind them, the other cores do nothing
//!                   -> a slot that is lent or locked?  the cursor stands at its start: the next step continues there
//!                   -> the slice's slots end?  on to the next slice;  no slot left?  0
//! ```
//!
//! 1. If the slot of the cursor is lent at the moment, the step finds nothing and returns the same cursor. The client gets
//!    a shorter number for it (`scan/stamp.rs`), which is 0 only at the end.
//! 2. Expired keys are not shown, and are removed, as by any command that finds them.
//! 3. If only the keys of one slot can match the pattern, no other slot is looked at.
//! 4. A core that has all keys, for a script or a transaction, keeps that order. So a cursor means the same there.
//!
//! KEYS visits all cores while they are locked, so its reply shows one moment. CLUSTERSCAN is in `scan/cluster.rs`, and
//! BROWSE in `catalog/browse.rs`.

mod cluster;
pub(crate) mod collection;
mod stamp;

use crate::framework::extension::type_name;
use crate::framework::table::{Categories, Command, EveryCore, Flags, Run, Trait};
use crate::framework::visit::{Onward, ScanStep};
use crate::framework::{Exec, Gathered, Visit};
use config::glob;
use keyspace::{Cursor, Entry, View};
use resp::{Args, Protocol, Reply};
use slot::{Slot, SlotSet};
use stamp::Stamp;
use state::error::CommandError;
use std::ops::Range;

type Outcome = Result<(), CommandError>;

pub const TABLE: &[Command] = &[
    cluster::CLUSTER_SCAN,
    Command::running(
        "keys",
        Run::EveryCore(EveryCore {
            locked: true,
            check: |_, _| Ok(()),
            visit: keys_here,
            finish: keys_reply,
        }),
    )
    .arity(2)
    .with_trait(Trait::SkipsParkedCores)
    .flags(&[Flags::READONLY])
    .acl(Categories::KEYSPACE.or(Categories::DANGEROUS))
    .tips(&["request_policy:all_shards", "nondeterministic_output_order"]),
    Command::running(
        "scan",
        Run::EveryCore(EveryCore {
            locked: false,
            check: |_, args| {
                collection::read_cursor(args.get(1)).ok_or(CommandError::InvalidCursor)?;
                Filter::read(args).map(drop)
            },
            visit: scan_here,
            finish: scan_reply,
        }),
    )
    .arity(-2)
    .with_trait(Trait::LooksAtAllKeys)
    .flags(&[Flags::READONLY])
    .acl(Categories::KEYSPACE)
    .tips(&["nondeterministic_output", "request_policy:special", "response_policy:special"]),
];

/// SCAN cursor [MATCH pattern] [COUNT n] [TYPE type], on one core. Continues the step in `gathered.scan`, and adds
/// the keys that it finds to `gathered.rows` as finished RESP.
fn scan_here(visit: &mut Visit, args: Args, gathered: &mut Gathered) {
    let stamp = Stamp::of(visit.session, visit.facts);
    let start = collection::read_cursor(args.get(1)).map(|number| stamp.read_scan(number));
    let (Some(start), Ok(filter)) = (start, Filter::read(args)) else { return };
    let filter = Filter { lost_bits: stamp.lost_bits(), ..filter };
    // A cursor in another slot is from an iteration with another pattern, and goes on as that would (rule 3).
    let only = filter.only_slot().filter(|&only| start == Cursor::START || start.slot() == Some(only));
    let step = gathered.scan.get_or_insert(ScanStep {
        cursor: only.map_or(start, |only| start.max(Cursor::at_slot(only.get()))),
        left: filter.count,
        over: false,
        ended: false,
    });
    let (mut cursor, mut left) = (step.cursor, step.left);
    if step.over {
        return;
    }
    let (may_use_slot, owns_slot) = (visit.may_use_slot, visit.owns_slot);
    // A client at the port of one core sees only the keys of that core's slice.
    let (one_core, cores) = (visit.only_core().is_some(), visit.keyspace.setup().cores);
    let from = |visit: &Visit, home: u8, slot: u16| {
        let of_next_core = || slot::rows_of(home + 1, cores).next().filter(|_| !one_core);
        let next = only.is_none().then(|| next_slot(visit, home, slot).or_else(of_next_core));
        next.flatten().map_or(Cursor::START, |slot| Cursor::at_slot(slot.get()))
    };
    let mut found = Found::new();
    let routing = visit.facts.hiding().cloned();
    let (mut over, mut ended) = (false, false);
    let asked = visit.only_core().zip(cursor.slot());
    if let Some((slice, slot)) = asked.filter(|&(slice, slot)| slot::home_of(slot, cores) != slice) {
        let next = slot::rows_of(slice, cores).find(|&first| first > slot && only.is_none());
        cursor = next.map_or(Cursor::START, |first| Cursor::at_slot(first.get()));
        ended = cursor == Cursor::START;
        over = ended;
    }
    while let Some(slot) = cursor.slot().filter(|&slot| owns_slot(slot) && !over) {
        if !may_use_slot(slot) {
            over = true;
            break;
        }
        let is_hidden = routing.as_ref().is_some_and(|routing| routing.hides(slot));
        let within =
            if is_hidden { None } else { filter.scan_slot(&mut visit.keys(), cursor, &mut left, &mut found) };
        cursor = within.unwrap_or_else(|| from(visit, slot::home_of(slot, cores), slot.get() + 1));
        ended = cursor == Cursor::START;
        over = ended || left == 0;
    }
    // A cursor beyond the last slot has nothing behind it.
    over |= cursor.slot().is_none();
    ended |= cursor.slot().is_none();
    gathered.onward = cursor.slot().filter(|_| !over).map_or(Onward::Home, Onward::Slot);
    gathered.scan = Some(ScanStep { cursor, left, over, ended });
    found.add_to(gathered);
}

/// Returns the first slot of this slice, from a number on, that has keys or may have lent them.
fn next_slot(visit: &Visit, home: u8, mut from: u16) -> Option<Slot> {
    let (db, cores) = (visit.session.db, visit.keyspace.setup().cores);
    loop {
        let slot = if visit.has_locked_slots {
            Slot::new(from)
        } else {
            visit.keyspace.next_slot_with_keys(db, from)
        }?;
        if slot::home_of(slot, cores) != home {
            from = slot::rows_of(home, cores).find(|&first| first > slot)?.get();
        } else if visit.keyspace.slot_len(db, slot) > 0 || !(visit.may_use_slot)(slot) {
            return Some(slot);
        } else {
            from = slot.get() + 1;
        }
    }
}

fn scan_reply(cx: &mut Exec, _: Args, gathered: Gathered, reply: &mut Reply) -> Outcome {
    let (stamp, step) = (Stamp::of(cx.session, cx.facts), gathered.scan.filter(|step| !step.ended));
    reply.array(2);
    reply.bulk_integer(step.map_or(0, |step| stamp.write_scan(step.cursor)) as i64);
    write_keys(&gathered, reply);
    Ok(())
}

/// The keys that one core has found, as finished RESP.
struct Found {
    keys: Reply,
    count: u64,
}

impl Found {
    fn new() -> Found {
        Found { keys: Reply::new(Protocol::Resp2), count: 0 }
    }

    fn push(&mut self, key: &[u8]) {
        self.keys.bulk(key);
        self.count += 1;
    }

    fn add_to(self, gathered: &mut Gathered) {
        gathered.count += self.count;
        gathered.rows.push(self.keys.to_vec());
    }
}

/// Writes the keys that all cores have found.
fn write_keys(gathered: &Gathered, reply: &mut Reply) {
    reply.array(gathered.count as usize);
    gathered.rows.iter().for_each(|keys| reply.raw(keys));
}

/// A key that the iteration finds.
enum Candidate<'a> {
    /// The key matches the filter.
    Matching(&'a [u8]),
    /// The key would match, but has expired.
    Expired(&'a [u8]),
    /// The key does not match.
    Other,
}

/// The options of SCAN.
pub(crate) struct Filter<'a> {
    pattern: Option<&'a [u8]>,
    type_name: Option<&'a [u8]>,
    count: usize,
    /// A step within a slot ends only at a cursor of which so many low bits are 0.
    lost_bits: u32,
}

impl<'a> Filter<'a> {
    const DEFAULT: Filter<'static> = Filter { pattern: None, type_name: None, count: 10, lost_bits: 0 };

    /// Returns the filter of keys that match a pattern.
    pub(crate) fn matching(pattern: &'a [u8]) -> Filter<'a> {
        Filter { pattern: Some(pattern).filter(|it| *it != b"*"), ..Filter::DEFAULT }
    }

    fn read(args: Args<'a>) -> Result<Filter<'a>, CommandError> {
        let mut filter = Filter::DEFAULT;
        for at in (2..args.len()).step_by(2) {
            filter.set(args.get(at), args.try_get(at + 1).ok_or(CommandError::Syntax)?)?;
        }
        Ok(filter)
    }

    /// Takes one option. Fails if it is unknown, or its value is not valid.
    fn set(&mut self, option: &[u8], value: &'a [u8]) -> Outcome {
        let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
        match () {
            () if is(b"count") => self.count = collection::count(value)?,
            () if is(b"match") => self.pattern = (value != b"*").then_some(value),
            () if is(b"type") => self.type_name = Some(value),
            () => return Err(CommandError::Syntax),
        }
        Ok(())
    }

    /// Returns the slot of all keys that match, if the pattern has no wildcard, or a hash tag in front of the first.
    pub(crate) fn only_slot(&self) -> Option<Slot> {
        let pattern = self.pattern?;
        let fixed = pattern.split(|byte| b"*?[\\".contains(byte)).next()?;
        (fixed.len() == pattern.len() || slot::hashed_part(fixed).len() < fixed.len())
            .then(|| slot::slot_of(fixed))
    }

    /// Goes on in the slot of the cursor until about `left` keys are seen, and takes these off `left`. Returns where the
    /// iteration continues, or `None` at the end of the slot.
    fn scan_slot(
        &self,
        keys: &mut View,
        cursor: Cursor,
        left: &mut usize,
        found: &mut Found,
    ) -> Option<Cursor> {
        let db = keys.db();
        let slot = cursor.slot().filter(|&slot| keys.keyspace().slot_len(db, slot) > 0)?;
        let mut expired = Vec::new();
        let next = self.scan(keys, cursor, slot.get()..slot.get() + 1, *left, |candidate| {
            *left = left.saturating_sub(1);
            match candidate {
                Candidate::Matching(key) => found.push(key),
                Candidate::Expired(key) => expired.push(key.to_vec()),
                Candidate::Other => {}
            }
        });
        for key in expired {
            let key = keys.locate(&key);
            // The look-up removes the expired key.
            let _ = keys.find_for_write(&key);
        }
        (next != Cursor::START && next.slot() == Some(slot)).then_some(next)
    }

    /// Iterates over the keys of these slots, and calls `f` with each.
    fn scan(
        &self,
        keys: &mut View,
        cursor: Cursor,
        slots: Range<u16>,
        budget: usize,
        mut f: impl FnMut(Candidate<'_>),
    ) -> Cursor {
        let (db, now_ms, shows_expired) = (keys.db(), keys.now_ms(), keys.shows_expired());
        let is_live = |entry: &Entry| shows_expired || entry.expiry().is_none_or(|at| at >= now_ms);
        let mut show = |entry: Entry<'_>| {
            f(match (self.matches(&entry), is_live(&entry)) {
                (true, true) if self.has_type(&entry) => Candidate::Matching(entry.key()),
                (true, false) => Candidate::Expired(entry.key()),
                _ => Candidate::Other,
            })
        };
        let next = keys.keyspace().scan(db, cursor, slots, budget, &mut show);
        keys.keyspace().round_up(db, next, self.lost_bits, show)
    }

    pub(crate) fn matches(&self, entry: &Entry) -> bool {
        self.pattern.is_none_or(|pattern| glob::matches(pattern, entry.key()))
    }

    fn has_type(&self, entry: &Entry) -> bool {
        self.type_name.is_none_or(|name| name.eq_ignore_ascii_case(type_name(*entry).as_bytes()))
    }
}

/// KEYS pattern, on one core: adds its keys as finished RESP, in one row.
fn keys_here(visit: &mut Visit, args: Args, gathered: &mut Gathered) {
    let pattern = Some(args.get(1)).filter(|pattern| *pattern != b"*");
    let filter = Filter { pattern, ..Filter::DEFAULT };
    let (mut found, hiding) = (Found::new(), visit.hiding());
    if hiding.is_some() && visit.access.expired == keyspace::Expired::Remove {
        // Only the source of an import lets its keys expire.
        visit.access.expired = keyspace::Expired::Hide;
    }
    let is_hidden = |key: &[u8]| hiding.as_ref().is_some_and(|routing| routing.hides(slot::slot_of(key)));
    let mut slots = visit.only_slots().unwrap_or_else(SlotSet::full);
    filter.only_slot().into_iter().for_each(|only| slots.intersect_with(&[only].into_iter().collect()));
    for range in slots.ranges().map(|(first, last)| first.get()..last.get() + 1) {
        filter.scan(&mut visit.keys(), Cursor::START, range, usize::MAX, |candidate| match candidate {
            Candidate::Matching(key) if !is_hidden(key) => found.push(key),
            _ => {}
        });
    }
    found.add_to(gathered);
}

fn keys_reply(_: &mut Exec, _: Args, gathered: Gathered, reply: &mut Reply) -> Outcome {
    write_keys(&gathered, reply);
    Ok(())
}

#[cfg(test)]
mod tests;
