//! Sends a batch of the source's commands to the target, and tells the tracker which keys have to be dumped instead.
//!
//! 1. No command is sent again. After an error or a redirect, its keys are dumped, and so are the keys that later commands of the
//!    batch have made from them.
//! 2. Before a command on a key that [may expire](super::expiries) or be evicted, PTTL shows whether the target still has the key.
//! 3. The commands of a transaction stay in one as long as the target can run them together.
//! 4. An element that moves between two keys which cannot be in one command is taken and added by two. So no queue is dumped.
//! 5. A key that the filter leaves out is skipped. So a command with keys on both sides of the filter is divided, or answered by dumps.

use super::expiries::{Expiries, Part};
use super::meaning::{self, Meaning, Transfer, Write};
use super::stream::Commands;
use crate::filter::Filter;
use crate::mirror::fault::{Fault, Step};
use crate::mirror::key::Key;
use crate::mirror::marker::Marker;
use crate::mirror::nodes::{Listing, Side};
use crate::mirror::territory;
use crate::mirror::tracker::{Tracker, Verdict};
use crate::pipeline::Pipeline;
use crate::terminal::printable;
use resp::{Response, write_command};
use slot::{Slot, SlotSet};
use std::time::{Duration, Instant};

/// How many replies with elements may wait in the output buffers of the target, where they count for its `maxmemory`.
const LONG_REPLIES: usize = 500;
/// How late a command with a relative time may reach the target. Its expiry is later by so much.
const LATEST_RELATIVE: Duration = Duration::from_secs(1);

/// What a batch is replayed with.
pub struct Replay<'a> {
    pub target: &'a mut Side,
    pub tracker: &'a mut Tracker,
    pub expiries: &'a mut Expiries,
    pub marker: &'a mut Marker,
    pub allows_evictions: bool,
    pub reach: Reach<'a>,
    /// A time before the first command has run at the source, by our clock and by the source's.
    pub since: Option<Instant>,
    pub since_ms: u64,
    pub is_from_ringslot: bool,
}

/// The keys whose writes count.
#[derive(Clone, Copy)]
pub struct Reach<'a> {
    /// The slots of the stream's primary. Writes to other slots are the steps of a migration.
    pub slots: &'a SlotSet,
    pub filter: &'a Filter,
}

impl Reach<'_> {
    fn takes(self, database: u64, name: &[u8]) -> bool {
        territory::takes(self.filter, database, name)
    }
}

/// What a batch has had.
#[derive(Default)]
pub struct Seen {
    pub writes: u64,
    /// A key that a client of the source has written.
    pub written: Option<Key>,
    pub has_definitions: bool,
    pub has_flush: bool,
}

/// Keys with the same place can be in one command or transaction of the target.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Place {
    node: usize,
    database: u64,
    slot: Option<Slot>,
}

/// A write of the batch.
#[derive(Clone, Copy)]
struct Sent<'c> {
    write: Write<'c>,
    database: u64,
    offset: u64,
    /// The key that this half of a [`Transfer`] changes.
    half: Option<&'c [u8]>,
}

impl<'c> Sent<'c> {
    /// Calls `each` with each key, and with whether the command may change it.
    fn for_each_key(self, mut each: impl FnMut(&'c [u8], bool)) {
        match self.half {
            Some(name) => each(name, true),
            None => self.write.for_each_key(each),
        }
    }
}

enum Tag<'c> {
    TimeToLive,
    Whole(Sent<'c>),
    /// The part of a divided command for this key.
    Part(u64, &'c [u8]),
}

#[derive(Default)]
struct Outgoing<'c> {
    pipeline: Pipeline<Tag<'c>>,
    is_in_transaction: bool,
    /// The place of the transaction that is open in the pipeline.
    open: Option<Place>,
    long_replies: usize,
    /// The number of writes, each counted once for each of its keys.
    writes: u64,
}

impl<'c> Outgoing<'c> {
    fn push(&mut self, place: Place, tag: Tag<'c>) -> &mut Vec<u8> {
        match tag {
            Tag::TimeToLive => {}
            Tag::Whole(sent) => sent.for_each_key(|_, _| self.writes += 1),
            Tag::Part(..) => self.writes += 1,
        }
        if self.is_in_transaction && self.open.replace(place) != Some(place) {
            self.pipeline.begin(place.node, place.database);
        }
        self.pipeline.push(place.node, place.database, tag)
    }

    /// Takes the commands out. An open transaction goes on as another one.
    fn take(&mut self) -> Outgoing<'c> {
        let rest = Outgoing { is_in_transaction: self.is_in_transaction, ..Outgoing::default() };
        std::mem::replace(self, rest)
    }

    fn end_transaction(&mut self) {
        self.pipeline.end();
        (self.is_in_transaction, self.open) = (false, None);
    }
}

impl Replay<'_> {
    /// Makes the keys of keyspace events due.
    pub fn events(self, events: &Commands) -> Seen {
        let mut seen = Seen::default();
        let events = (0..events.count()).filter_map(|index| meaning::of_event(events.args(index)));
        for (key, is_deletion) in events.filter(|(key, _)| self.reach.takes(key.database, &key.name)) {
            seen.writes += 1;
            if self.shows_writer(&key.name, is_deletion) {
                seen.written.get_or_insert_with(|| key.clone());
            }
            doubt(self.tracker, self.reach, key);
        }
        seen
    }

    /// Replays commands. `database` is the one that the stream has selected. Fails at a command whose effect is unknown.
    pub fn commands(mut self, commands: &Commands, database: &mut u64) -> Step<Seen> {
        let (mut outgoing, mut seen) = (Outgoing::default(), Seen::default());
        for index in 0..commands.count() {
            if outgoing.long_replies >= LONG_REPLIES && !outgoing.is_in_transaction {
                self.send(outgoing.take());
            }
            let args = commands.args(index);
            match meaning::of_command(args) {
                Meaning::Write(write) => {
                    let Some((its_database, name)) = self.taken_key(write, *database) else { continue };
                    seen.writes += 1;
                    if seen.written.is_none() && self.shows_writer(name, write.is_deletion()) {
                        seen.written = Some(Key::new(its_database, name));
                    }
                    let sent =
                        Sent { write, database: *database, offset: commands.offset(index), half: None };
                    self.plan(sent, commands.bytes(index), &mut outgoing);
                }
                Meaning::Select(selected) => *database = selected,
                Meaning::Multi => outgoing.is_in_transaction = true,
                Meaning::Exec => outgoing.end_transaction(),
                Meaning::Flush { is_of_all } => {
                    self.send(outgoing.take());
                    self.flush((!is_of_all).then_some(*database), commands.offset(index));
                    seen.has_flush = true;
                }
                Meaning::Slots(mut slots) => {
                    slots.intersect_with(self.reach.slots);
                    self.tracker.doubt_slots(&slots);
                }
                Meaning::Definitions => seen.has_definitions = true,
                Meaning::Nothing => {}
                // The commands of modules begin with their key.
                Meaning::Unknown
                    if args.get(0).contains(&b'.')
                        && args.try_get(1).is_some_and(|name| !self.reach.takes(*database, name)) => {}
                Meaning::Unknown => {
                    let key = Key::new(*database, args.try_get(1).unwrap_or_default());
                    let name = printable(args.get(0));
                    return Err(Fault::Fatal(format!(
                        "Cannot carry {key}: the mirror does not know the effect of {name}."
                    )));
                }
            }
        }
        self.send(outgoing);
        Ok(seen)
    }

    /// Returns the database and the name of a key that a write may change, and that the filter takes.
    fn taken_key<'c>(&self, write: Write<'c>, database: u64) -> Option<(u64, &'c [u8])> {
        let mut taken = write.other_database().filter(|&(database, name)| self.reach.takes(database, name));
        // PFCOUNT changes a key that it only claims to read.
        let (mut first, mut changes_any) = (None, false);
        write.for_each_key(|name, is_changed| {
            let key = self.reach.takes(database, name).then_some((database, name));
            (first, changes_any) = (first.or(key), changes_any || is_changed);
            taken = taken.or(key.filter(|_| is_changed));
        });
        if changes_any { taken } else { taken.or(first) }
    }

    /// Returns whether a change must have come from a client, and not from expiry.
    fn shows_writer(&self, name: &[u8], is_deletion: bool) -> bool {
        !is_deletion || !self.expiries.may_expire_after(name, Part::Key, 0)
    }

    /// Replays FLUSHDB or FLUSHALL key by key, because the target's nodes also have the keys of other shards and of later dumps.
    fn flush(&mut self, database: Option<u64>, offset: u64) {
        let mut listing = Listing::new(self.target, self.reach.slots).of_database(database);
        while let Some(page) = listing.next_page(self.target).transpose() {
            let Ok(keys) = page else { return self.tracker.doubt_slots(self.reach.slots) };
            self.marker.look_for_other_writers(self.target);
            if self.marker.puts_off_deletions() {
                return self.tracker.doubt_slots(self.reach.slots);
            }
            let mut outgoing = Outgoing::default();
            keys.iter()
                .for_each(|key| self.plan_part(key.database, offset, &[b"UNLINK", &key.name], &mut outgoing));
            self.send(outgoing);
        }
    }

    /// Plans a command that overwrites or deletes the key in its first argument.
    fn plan_part<'c>(
        &mut self,
        database: u64,
        offset: u64,
        command: &[&'c [u8]],
        outgoing: &mut Outgoing<'c>,
    ) {
        let name = command[1];
        match self.judge(database, name, offset) {
            (Verdict::Replay, place) => {
                write_command(outgoing.push(place, Tag::Part(database, name)), command)
            }
            (Verdict::Skip, _) => {}
            (Verdict::Dump, _) => self.tracker.doubt_key(Key::new(database, name)),
        }
    }

    /// Returns the verdict for a key, and its place in the target.
    fn judge(&self, database: u64, name: &[u8], offset: u64) -> (Verdict, Place) {
        let slot = slot::slot_of(name);
        let verdict = match self.reach.slots.contains(slot) && self.reach.takes(database, name) {
            false => Verdict::Skip,
            true if territory::is_main_marker(database, name) => Verdict::Dump,
            true => self.tracker.verdict(slot, database, name, offset),
        };
        let (node, database) = (self.target.home(slot), self.target.database(database));
        (verdict, Place { node, database, slot: (!self.target.nodes()[node].crosses_slots).then_some(slot) })
    }

    fn plan<'c>(&mut self, sent: Sent<'c>, bytes: &[u8], outgoing: &mut Outgoing<'c>) {
        let write = sent.write;
        if write.is_deletion() && self.marker.forbids_deletions() {
            return write.for_each_key(|name, _| self.tracker.doubt_slot(slot::slot_of(name)));
        }
        let (mut first, mut are_alike, mut are_skipped) = (None, true, true);
        write.for_each_key(|name, _| {
            let judged = self.judge(sent.database, name, sent.offset);
            are_alike &= *first.get_or_insert(judged) == judged;
            are_skipped &= judged.0 == Verdict::Skip;
        });
        match (first, write.divided()) {
            _ if are_skipped && write.other_database().is_none() => {}
            (Some((Verdict::Replay, place)), _) if are_alike && self.can_take(place, write) => {
                outgoing.long_replies += usize::from(write.returns_elements());
                self.push(sent, place, |buffer| buffer.extend_from_slice(bytes), outgoing);
            }
            (_, Some((command, width))) => {
                for at in (1..write.args.len()).step_by(width) {
                    let part = [command, write.args.get(at), write.args.get(at + width - 1)];
                    self.plan_part(sent.database, sent.offset, &part[..=width], outgoing);
                }
            }
            _ => match write.transfer() {
                Some(transfer) => self.plan_transfer(sent, transfer, outgoing),
                None => doubt_results(self.tracker, self.reach, sent),
            },
        }
    }

    /// Rule 4. The stream does not name the element of a list, so the target has to tell it.
    fn plan_transfer<'c>(&mut self, sent: Sent<'c>, transfer: Transfer<'c>, outgoing: &mut Outgoing<'c>) {
        let Transfer { take, from, add, to, member } = transfer;
        let taking: Vec<&[u8]> = [take, from].into_iter().chain(member).collect();
        let is_taken = self.plan_half(Sent { half: Some(from), ..sent }, &taking, outgoing);
        outgoing.long_replies += usize::from(is_taken && member.is_none());
        let verdict = self.judge(sent.database, to, sent.offset).0;
        let popped = match is_taken && member.is_none() && verdict == Verdict::Replay {
            true => self.send(outgoing.take()),
            false => None,
        };
        let adding = Sent { half: Some(to), ..sent };
        match member.or(popped.as_deref()) {
            Some(element) => drop(self.plan_half(adding, &[add, to, element], outgoing)),
            None if verdict == Verdict::Skip => {}
            None => doubt_results(self.tracker, self.reach, adding),
        }
    }

    /// Plans a command for the key in its first argument. Returns whether it is replayed.
    fn plan_half<'c>(&mut self, sent: Sent<'c>, command: &[&[u8]], outgoing: &mut Outgoing<'c>) -> bool {
        match self.judge(sent.database, command[1], sent.offset) {
            (Verdict::Replay, place)
                if self.target.nodes()[place.node].limits.allow(command.iter().map(|word| word.len())) =>
            {
                self.push(sent, place, |buffer| write_command(buffer, command), outgoing);
                return true;
            }
            (Verdict::Skip, _) => {}
            _ => doubt_results(self.tracker, self.reach, sent),
        }
        false
    }

    fn can_take(&self, place: Place, write: Write<'_>) -> bool {
        let node = &self.target.nodes()[place.node];
        // Such a node would give some writes of JSON the effect that they have in Valkey.
        let reads_otherwise = node.announces_valkey() && write.is_on_json();
        // Rule 2 mends a series that the target has lost, but not the further keys that its policy makes.
        let may_make_strays =
            node.compacts_new_series && write.may_make_series() && self.may_be_missing(write.args.get(1));
        write.can_be_replayed(self.is_from_ringslot && node.is_ringslot && !reads_otherwise)
            && !may_make_strays
            && !is_too_late(write, self.since)
            && node.limits.allow((0..write.args.len()).map(|at| write.args.get(at).len()))
    }

    /// Returns whether the target may have lost a key by expiry or eviction.
    fn may_be_missing(&self, name: &[u8]) -> bool {
        self.allows_evictions || self.expiries.may_expire_after(name, Part::Key, self.since_ms)
    }

    /// Plans a write, whose bytes `encode` appends, behind the questions of rule 2.
    fn push<'c>(
        &mut self,
        sent: Sent<'c>,
        place: Place,
        encode: impl FnOnce(&mut Vec<u8>),
        outgoing: &mut Outgoing<'c>,
    ) {
        let reads = !sent.write.overwrites() && sent.write.divided().is_none();
        // A server evicts keys just before a write, but not within a transaction.
        let is_wrapped = reads && self.allows_evictions && !outgoing.is_in_transaction;
        outgoing.is_in_transaction |= is_wrapped;
        self.watch_expiry(sent, reads, place, outgoing);
        encode(outgoing.push(place, Tag::Whole(sent)));
        if is_wrapped {
            outgoing.end_transaction();
        }
    }

    /// Rule 2. Also notes the expiries that the write sets.
    fn watch_expiry(&mut self, sent: Sent<'_>, reads: bool, place: Place, outgoing: &mut Outgoing<'_>) {
        let (write, expiry) = (sent.write, sent.write.expiry());
        sent.for_each_key(|name, _| {
            if reads && self.may_be_missing(name) {
                write_command(outgoing.push(place, Tag::TimeToLive), [b"PTTL", name]);
            }
            if let Some((part, at_ms)) = expiry {
                self.expiries.note(name, part, at_ms);
            }
        });
        if write.passes_expiry_on() {
            self.expiries.inherit(write.args.get(1), write.args.get(2));
        }
    }

    /// Sends the commands, and judges their replies. Returns the reply to the last write, if that is a text and not in doubt.
    fn send(&mut self, outgoing: Outgoing<'_>) -> Option<Vec<u8>> {
        let Replay { target, tracker, expiries, marker, reach, since, since_ms, .. } = self;
        marker.announce(target, outgoing.writes);
        let mut last = None;
        // The shortest time to live among the keys of the next write.
        let mut shortest_ms: Option<i64> = None;
        let (began, mut has_doubts) = (Instant::now(), false);
        outgoing.pipeline.run(*target, |tag, reply| match (tag, &reply) {
            (Tag::TimeToLive, Response::Integer(-1)) => {}
            (Tag::TimeToLive, Response::Integer(ms)) => {
                shortest_ms = Some(shortest_ms.unwrap_or(*ms).min(*ms))
            }
            (Tag::TimeToLive, _) => shortest_ms = Some(0),
            (Tag::Part(database, name), Response::Error(_)) => {
                tracker.doubt_key(Key::new(database, name));
                has_doubts = true;
            }
            (Tag::Part(..), _) => {}
            (Tag::Whole(sent @ Sent { write, database, offset, half }), _) => {
                // The key may have expired between PTTL and the write.
                let mut is_in_doubt =
                    shortest_ms.take().is_some_and(|ms| ms <= began.elapsed().as_millis() as i64 + 2)
                        || write.has_failed(&reply)
                        || half.is_some() && reply == Response::Null
                        || is_too_late(write, *since)
                        || write.may_have_missed_field(&reply)
                            && expiries.may_expire_after(write.args.get(1), Part::Field, *since_ms);
                if has_doubts {
                    sent.for_each_key(|name, _| {
                        is_in_doubt |=
                            tracker.verdict(slot::slot_of(name), database, name, offset) != Verdict::Replay
                    });
                }
                if is_in_doubt {
                    doubt_results(tracker, *reach, sent);
                    has_doubts = true;
                }
                last = match reply {
                    Response::Text(text) if !is_in_doubt => Some(text),
                    _ => None,
                };
            }
        });
        last
    }
}

/// Returns whether a write has a relative time, and may have run at the source too long ago.
fn is_too_late(write: Write<'_>, since: Option<Instant>) -> bool {
    write.has_relative_time() && since.is_none_or(|since| since.elapsed() > LATEST_RELATIVE)
}

/// Makes the keys due that a write may have changed.
fn doubt_results(tracker: &mut Tracker, reach: Reach<'_>, sent: Sent<'_>) {
    sent.for_each_key(|name, is_changed| {
        if is_changed {
            doubt(tracker, reach, Key::new(sent.database, name));
        }
    });
    sent.write
        .other_database()
        .into_iter()
        .for_each(|(database, name)| doubt(tracker, reach, Key::new(database, name)));
}

fn doubt(tracker: &mut Tracker, reach: Reach<'_>, key: Key) {
    if reach.slots.contains(key.slot()) && reach.takes(key.database, &key.name) {
        tracker.doubt_key(key);
    }
}
