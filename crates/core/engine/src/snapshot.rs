//! The keys as they were at a cut, written out while commands go on changing them (rule R2).
//!
//! ```text
//!     database 0, slot 0 ..... written ..... | walk --> ...... not yet ......
//!                                            before a command changes a key here: what it holds is written now
//! ```
//!
//! 1. A key is written once, as it was at the cut: by the walk, by the first command that would change it, or
//!    with its slot when that is lent to be changed (who runs a command on a lent slot needs no snapshot of its own).
//!    For a slot that is lent to be read the walk waits, and once it is back there writes all of it, so that it gets on
//!    however often the slot is lent.
//! 2. A key that was made after the cut is not written: whoever changes a key that is not there notes that, too.
//! 3. What is flushed, evicted or dropped with its slot is written all the same (`removals.rs`), and SWAPDB changes nothing
//!    (`databases.rs`). Only what has expired since the cut may be missing: whoever reads the snapshot would remove it.
//! 4. A huge value is read in steps ([`Reading`]): writes of its key wait meanwhile, everybody else goes on. It is
//!    written at once for a script that cannot wait (`script/huge.rs`), and up to [`HUGE_IN_DEMAND`] while somebody waits for all keys.
//! 5. The walk stops while the receiver has not taken [`SNAPSHOT_AHEAD`] bytes. Commands do not wait for the receiver: what
//!    they are about to change is written all the same, also a huge value. By rule 1 that is at most one copy of each
//!    changed key. Only with [`MOST_AHEAD`] bytes on their way, no further huge value is begun.
//! 6. A snapshot may be of some slots only. The others count as written, and the walk leaves them out.
//! 7. Each slice has a walk of its own (`walk.rs`), which moves with the slice. What a core has written stays in its output
//!    (`output.rs`), and the bounds of rule 5 are those of a core.
//!
//! The parts of all cores together are the entries of one file: in any order, but for a part that ends within an entry
//! (`apply::joiner`).

mod changed;
mod databases;
mod expiries;
mod output;
mod part;
mod removals;
mod walk;
mod walks;
mod writer;

use super::{Engine, LentCore};
use crate::{Hold, Reading};
use canary::{Bug, is_planted};
use commands::table::Trait;
use commands::{Command, Now};
use config::Config;
use databases::Databases;
use expiries::Expiries;
use keyspace::{Entry, Key, Keyspace, Pinned};
use output::{HugeStep, Output, Pace, Source};
use replication::CoreLog;
use resp::Args;
use slot::{Slot, SlotSet, home_of};
use state::facts::Scale;
use std::collections::VecDeque;
use std::sync::Arc;
use walk::Walk;
use walks::Walks;

pub use part::{SnapshotPart, SnapshotState, SnapshotTally};
pub use writer::SnapshotFormat;

/// The keys of huge values, each with the present number of its database.
type HugeKeys = Vec<(u16, Vec<u8>)>;

/// Bytes of a core that may be on their way to the receiver.
pub const SNAPSHOT_AHEAD: usize = 4 << 20;
/// The same while commands wait for huge values. Only a slow disk lets so much wait.
const MOST_AHEAD: usize = 256 << 20;
/// A part goes when it has so many bytes.
const PART: usize = 32 << 10;
/// Bytes of memory whose keys a step of the walk writes, about. Where strings are compressed a step takes some ten
/// microseconds.
const WALKED: usize = 2 << 10;
/// A value that takes more memory is read in steps.
const HUGE: usize = 256 << 10;
/// The same while scripts or transactions wait for all keys: some ten milliseconds.
const HUGE_IN_DEMAND: usize = 8 << 20;

/// What a core still has to write and to send of a snapshot.
pub(crate) struct Snapshot {
    walks: Walks,
    output: Output,
}

/// The state of a snapshot that moves with a slice.
pub(crate) struct SliceSnapshot {
    id: u64,
    walk: Box<Walk>,
    databases: Databases,
    pace: Pace,
    /// The bytes that the slice may log for expiry times of fields.
    allowance: usize,
}

/// A core's share in the snapshots of its node.
#[derive(Default)]
pub struct Snapshots {
    /// The name and the format of the last cut, unless its snapshot was given up. A slice that is not written may come at any time.
    cut: Option<(u64, SnapshotFormat)>,
    /// Bytes that were sent since that cut, and that the receiver has not taken.
    outstanding: usize,
    open: Option<Box<Snapshot>>,
    /// Whether the snapshot is lent with the keys.
    is_lent: bool,
    /// Readings of huge values that have ended. Their keys are still busy.
    ended: Vec<Reading>,
    parts: VecDeque<SnapshotPart>,
}

impl Snapshots {
    /// The receiver has taken some of the snapshot.
    pub fn handle_taken(&mut self, id: u64, bytes: usize) {
        if self.is_wanted(id) && !(self.is_lent && is_planted(Bug::LenderDropsAcknowledgements)) {
            self.outstanding = self.outstanding.saturating_sub(bytes);
        }
    }

    /// Returns whether this core has an unfinished snapshot that is not lent.
    #[inline]
    pub fn is_open(&self) -> bool {
        self.open.is_some()
    }

    /// Returns whether this core's snapshot is lent with its keys.
    pub fn is_lent(&self) -> bool {
        self.is_lent
    }

    pub(crate) fn lend(&mut self) -> Option<Box<Snapshot>> {
        self.is_lent = self.is_open();
        self.open.take()
    }

    /// Returns whether a slice cannot move because the snapshot reads one of its values.
    pub(crate) fn keeps_slice(&self, keyspace: &Keyspace, slice: u8) -> bool {
        let is_in_slice = |key| home_of(slot::slot_of(key), keyspace.setup().cores) == slice;
        self.open.as_ref().is_some_and(|snapshot| snapshot.output.busy_keys().any(is_in_slice))
    }

    /// Whether a snapshot is being made whose receiver takes more, and whose next key is due.
    pub fn may_write(&self, config: &Config, scale: Scale, now: Now) -> bool {
        self.open.as_deref().is_some_and(|Snapshot { walks, output }| {
            // Tests of Redis slow snapshots down by it, so that they see one that is being made.
            let delay_us = u64::try_from(config.rdb_key_save_delay()).unwrap_or(0);
            let due_us = output.pace.begun_us + (output.pace.written + 1).saturating_mul(delay_us);
            let is_due = delay_us == 0 || walks.is_empty() || due_us <= now.unix_us;
            self.outstanding < scale.of(SNAPSHOT_AHEAD) && is_due
        })
    }

    /// Whether a value that takes so much memory is read in steps, for which its writes wait.
    pub fn is_huge(scale: Scale, memory: usize) -> bool {
        memory > scale.of(HUGE)
    }

    /// Whether a huge value is small enough to be written at once while somebody waits for all keys.
    pub fn is_soon_written(keyspace: &Keyspace, scale: Scale, db: u16, key: &[u8]) -> bool {
        let entry = keyspace.find(db, keyspace.locate(key), key);
        entry.is_some_and(|entry| entry.uncompressed_memory() <= scale.of(HUGE_IN_DEMAND))
    }

    /// Whether a command would change a huge value of this core that is still to be written.
    pub fn lacks_huge(&self, keyspace: &Keyspace, db: u16, key: &Key<'_>) -> bool {
        self.open.as_deref().is_some_and(|snapshot| snapshot.lacks_huge(keyspace, db, key))
    }

    /// Takes the notes of [`SnapshotWork::want_huge`] for this core.
    pub fn take_wanted_huge(&mut self) -> HugeKeys {
        let open = self.open.as_deref_mut();
        open.map(|snapshot| std::mem::take(&mut snapshot.output.wanted)).unwrap_or_default()
    }

    /// Whether huge values are to be written before the walk goes on.
    pub fn has_huge(&self) -> bool {
        self.open.as_ref().is_some_and(|snapshot| snapshot.output.has_huge())
    }

    /// Whether a huge value is still to be written whose hold `is_awaited`, and whether there is room for that.
    pub fn may_hurry(&self, is_awaited: impl Fn(&Hold) -> bool) -> bool {
        self.open.as_deref().is_some_and(|Snapshot { output, .. }| {
            output.has_urgent(is_awaited) && (self.outstanding < MOST_AHEAD || output.is_within())
        })
    }

    /// Returns whether keys are still busy that the snapshot does not read any more.
    #[inline]
    pub fn has_ended_readings(&self) -> bool {
        !self.ended.is_empty()
    }

    /// Returns the readings of these keys, but for those whose slots are lent.
    pub fn take_ended_readings(&mut self, keyspace: &Keyspace) -> Vec<Reading> {
        let is_here = |reading: &mut Reading| !matches!(keyspace.pinned(&reading.pin), Pinned::Away);
        self.ended.extract_if(.., is_here).collect()
    }

    /// Returns the next part for the control plane.
    #[inline]
    pub fn poll_part(&mut self) -> Option<SnapshotPart> {
        self.parts.pop_front()
    }

    fn is_wanted(&self, id: u64) -> bool {
        self.cut.is_some_and(|(cut, _)| cut == id)
    }

    /// Returns the snapshot, to write keys at this time.
    fn open_at(&mut self, now_ms: u64) -> Option<&mut Snapshot> {
        let snapshot = self.open.as_deref_mut()?;
        snapshot.output.now_ms = now_ms;
        Some(snapshot)
    }
}

impl Snapshot {
    /// Whether a key has a huge value that is still to be written, and can be read in steps.
    fn lacks_huge(&self, keyspace: &Keyspace, db: u16, key: &Key<'_>) -> bool {
        let Snapshot { walks, output } = self;
        let is_huge = |entry: Entry<'_>| entry.can_be_pinned() && output.is_huge(entry.uncompressed_memory());
        walks.get(key.place.slot).is_some_and(|walk| walk.lacks(output.databases.at_cut(db), key))
            && keyspace.find(db, key.place, key.bytes).is_some_and(is_huge)
    }
}

/// A core's snapshots, with the parts of the core that they need for writing.
pub struct SnapshotWork<'a> {
    snapshots: &'a mut Snapshots,
    keyspace: &'a mut Keyspace,
    /// The other cores whose keys are here. Their snapshots have come along.
    guests: &'a mut [LentCore],
    log: &'a mut CoreLog,
    config: &'a Arc<Config>,
    scale: Scale,
    now: Now,
}

impl Engine {
    /// Lends the snapshots what they need for writing.
    #[inline]
    pub fn snapshot_work(&mut self) -> SnapshotWork<'_> {
        let Engine { snapshots, keyspace, guests, log, config, facts, now, .. } = self;
        SnapshotWork { snapshots, keyspace, guests, log, config, scale: facts.node.scale, now: *now }
    }
}

impl SnapshotWork<'_> {
    /// The keys of these slots are to be written as they are now. An older snapshot is given up. A core without slices has to
    /// hear of the cut, too.
    pub fn begin(&mut self, id: u64, format: SnapshotFormat, slots: &SlotSet) {
        self.give_up();
        (self.snapshots.cut, self.snapshots.outstanding) = (Some((id, format)), 0);
        let pace = Pace { begun_us: self.now.unix_us, written: 0 };
        let allowance = Expiries::allowance(format, self.log.wanted);
        for slice in slot::ones(self.keyspace.slices()) {
            let walk = Box::new(Walk::new(slice, self.keyspace.setup().cores, slots));
            self.take_walk(
                slice,
                SliceSnapshot { id, walk, databases: Databases::default(), pace, allowance },
            );
        }
    }

    /// Nobody wants the snapshot any more.
    pub fn end(&mut self, id: u64) {
        if self.snapshots.is_wanted(id) {
            self.give_up();
        }
    }

    /// The keys are about to change in a way that the snapshot cannot follow.
    pub fn break_off(&mut self) {
        if self.snapshots.is_open() {
            self.push_part(SnapshotPart { state: SnapshotState::Broken, ..SnapshotPart::default() });
            self.give_up();
        }
    }

    fn give_up(&mut self) {
        self.snapshots.cut = None;
        if let Some(snapshot) = self.snapshots.open.take() {
            snapshot.walks.free(self.keyspace);
            snapshot.output.into_sources().for_each(|source| self.release_huge(source));
        }
    }

    fn release_huge(&mut self, source: Source) {
        match source {
            Source::Key(reading) => self.snapshots.ended.push(reading),
            Source::Removed(value) => self.keyspace.free_value(value),
        }
    }

    pub(crate) fn take_back(&mut self, snapshot: Option<Box<Snapshot>>) {
        (self.snapshots.open, self.snapshots.is_lent) = (snapshot, false);
        match self.snapshots.cut {
            // The borrower may have written keys before it changed them.
            Some(_) => self.send_written(),
            None => self.give_up(),
        }
    }

    /// Takes out the walk of a slice that moves, unless it is finished.
    pub(crate) fn give_walk(&mut self, slice: u8) -> Option<SliceSnapshot> {
        let ((id, _), Snapshot { walks, output }) =
            self.snapshots.cut.zip(self.snapshots.open.as_deref_mut())?;
        let given = SliceSnapshot {
            id,
            walk: walks.give(slice)?,
            databases: output.databases.clone(),
            pace: output.pace,
            allowance: output.expiries.split_allowance(walks.len()),
        };
        self.send_written();
        Some(given)
    }

    /// Goes on with the walk of a slice, unless its snapshot was given up.
    pub(crate) fn take_walk(
        &mut self,
        slice: u8,
        SliceSnapshot { id, walk, databases, pace, allowance }: SliceSnapshot,
    ) {
        let Some((_, format)) = self.snapshots.cut.filter(|_| self.snapshots.is_wanted(id)) else {
            return walk.free(self.keyspace);
        };
        let mut snapshot = self.snapshots.open.take().unwrap_or_else(|| {
            Box::new(Snapshot {
                walks: Walks::new(self.keyspace.setup().cores),
                output: Output::new(self, format, pace),
            })
        });
        // A core without slices may have missed a SWAPDB.
        snapshot.output.databases = databases;
        snapshot.output.expiries.add_allowance(allowance);
        snapshot.walks.put(slice, walk);
        self.snapshots.open = Some(snapshot);
    }

    /// A command that may change these keys is about to run.
    #[cold]
    pub fn write_before(&mut self, db: u16, row: &Command, args: Args<'_>, further: &[Vec<u8>]) {
        // MOVE and COPY name the other database in one of their arguments.
        let (count, reaches) = (self.keyspace.setup().databases, row.has(Trait::ReachesOtherDatabases));
        let named = args.iter().take_while(|_| reaches).filter_map(resp::parse_integer);
        let others = named.filter_map(|number| u16::try_from(number).ok()).filter(|other| *other < count);
        let databases = others.chain([db]);
        let mut write = |bytes: &[u8]| {
            let key = Key { bytes, place: self.keyspace.locate(bytes) };
            // A slot that another core lent alone was written there.
            let Some((walk, output, keyspace)) = self.walk_of(key.place.slot) else { return };
            for now in databases.clone() {
                let db = output.databases.at_cut(now);
                if walk.claim(db, &key) {
                    keyspace
                        .find(now, key.place, key.bytes)
                        .into_iter()
                        .for_each(|entry| output.write(db, entry, false));
                }
            }
            self.keyspace.forget_uncompressed_copies();
        };
        // Keys that cannot be found are for the handler to refuse.
        let _ = row.for_each_key(args, |at| write(args.get(at)));
        further.iter().for_each(|key| write(key));
        self.send_written();
    }

    /// Returns the snapshot of the core that holds a slot, if that snapshot is here, and the keys.
    fn snapshot_of(&mut self, slot: Slot) -> Option<(&mut Snapshot, &Keyspace)> {
        let SnapshotWork { keyspace, snapshots, guests, now, .. } = self;
        let has_slot =
            |guest: &&mut LentCore| guest.slices() & 1 << home_of(slot, keyspace.setup().cores) != 0;
        let snapshot = match guests.iter_mut().find(has_slot) {
            Some(guest) => guest.snapshot()?,
            None => snapshots.open.as_deref_mut()?,
        };
        snapshot.output.now_ms = now.unix_ms();
        Some((snapshot, keyspace))
    }

    /// Returns the walk of a slot's slice, if it is here and not finished, with its output and the keys.
    fn walk_of(&mut self, slot: Slot) -> Option<(&mut Walk, &mut Output, &Keyspace)> {
        let (Snapshot { walks, output }, keyspace) = self.snapshot_of(slot)?;
        Some((walks.get_mut(slot)?, output, keyspace))
    }

    /// A slot is about to be lent and changed: writes its keys. Returns those of huge values, which the caller has to write.
    pub fn write_slot(&mut self, slot: Slot) -> HugeKeys {
        let walk = self.walk_of(slot);
        walk.map(|(walk, output, keyspace)| walk.finish_slot(keyspace, output, slot)).unwrap_or_default()
    }

    /// A slot is about to be lent.
    pub fn note_lending(&mut self, slot: Slot) {
        self.walk_of(slot).into_iter().for_each(|(walk, ..)| walk.before_lending(slot));
    }

    /// A slot is back. It is written if the walk has waited for it, as by [`SnapshotWork::write_slot`].
    pub fn write_after_lending(&mut self, slot: Slot) -> HugeKeys {
        let walk = self.walk_of(slot);
        walk.map(|(walk, output, keyspace)| walk.after_lending(keyspace, output, slot)).unwrap_or_default()
    }

    /// The contents of two databases were exchanged.
    pub fn after_exchange(&mut self, a: u16, b: u16) {
        if is_planted(Bug::ExchangeBreaksSnapshot) {
            self.break_off();
        }
        self.log.handle_exchange(a, b);
        let guests = self.guests.iter_mut().filter_map(LentCore::snapshot);
        guests
            .chain(self.snapshots.open.as_deref_mut())
            .for_each(|snapshot| snapshot.output.databases.exchange(a, b));
    }

    /// Takes a walk a short step further: the database where it is, and the keys of huge values that it has met there.
    /// None if all wait for slots that are lent: a slot wakes this core when it is back.
    pub fn walk_on(&mut self) -> Option<(u16, Vec<Vec<u8>>)> {
        let Snapshot { walks, output } = self.snapshots.open_at(self.now.unix_ms())?;
        walks.step(self.keyspace, output, self.scale.of(WALKED))
    }

    /// Writes a key at once, as large as it may be.
    pub fn write_whole(&mut self, db: u16, key: &[u8]) {
        let entry = self.keyspace.find(db, self.keyspace.locate(key), key);
        if let Some((Snapshot { output, .. }, entry)) = self.snapshots.open_at(self.now.unix_ms()).zip(entry)
        {
            output.write(output.databases.at_cut(db), entry, true);
        }
    }

    /// Returns whether this core has a snapshot, or the keys and the snapshot of another.
    pub fn has_any(&mut self) -> bool {
        self.snapshots.is_open() || self.guests.iter_mut().any(|guest| guest.snapshot().is_some())
    }

    /// Does the same as [`Snapshots::lacks_huge`] while all keys are here, and leaves a note for the key's core.
    pub fn want_huge(&mut self, db: u16, key: &Key<'_>) -> bool {
        let snapshot =
            self.snapshot_of(key.place.slot).filter(|(snapshot, keys)| snapshot.lacks_huge(keys, db, key));
        snapshot.map(|(snapshot, _)| snapshot.output.wanted.push((db, key.bytes.to_vec()))).is_some()
    }

    /// Returns whether there is such a note for this core, or for one whose keys are here.
    pub fn has_wanted_huge(&mut self) -> bool {
        let guests = self.guests.iter_mut().filter_map(LentCore::snapshot);
        guests.chain(self.snapshots.open.as_deref_mut()).any(|snapshot| !snapshot.output.wanted.is_empty())
    }

    /// A huge value is to be written in steps while it is read.
    pub fn add_huge(&mut self, db: u16, key: Vec<u8>, reading: Reading) {
        let place = self.keyspace.locate(&key);
        let entry = self.keyspace.find(db, place, &key);
        let Some((Snapshot { walks, output }, entry)) = self.snapshots.open_at(self.now.unix_ms()).zip(entry)
        else {
            return self.snapshots.ended.push(reading);
        };
        let db = output.databases.at_cut(db);
        if let Some(walk) = walks.get_mut(place.slot) {
            walk.claim(db, &Key { bytes: &key, place });
        }
        output.add_huge(db, key, entry.expiry(), entry.clock(), Source::Key(reading));
    }

    /// Writes a step of a huge value, and prefers one whose hold `is_awaited`. Returns false if the snapshot has ended, or if the
    /// value is away with its slot, which wakes this core when it is back.
    pub fn write_huge(&mut self, is_awaited: impl Fn(&Hold) -> bool) -> bool {
        // Entries that are written already must not come into the middle of this value.
        self.send_part(1);
        let Some(snapshot) = &mut self.snapshots.open else { return false };
        match snapshot.output.write_huge(self.keyspace, is_awaited) {
            HugeStep::Part(part) => self.push_part(part),
            HugeStep::Noted(done) => {
                self.log_expiries();
                done.into_iter().for_each(|source| self.release_huge(source));
            }
            HugeStep::Away => return false,
            HugeStep::Lost => self.break_off(),
        }
        self.snapshots.is_open()
    }

    /// Logs when fields expire that the snapshot has without their times.
    fn log_expiries(&mut self) {
        let guests = self.guests.iter_mut().filter_map(LentCore::snapshot);
        for snapshot in guests.chain(self.snapshots.open.as_deref_mut()) {
            for (db, command) in snapshot.output.expiries.take() {
                self.log.append_ahead(db, &command);
            }
        }
    }

    /// Sends what is written, if it fills a part or is the last.
    pub fn send_written(&mut self) {
        self.send_part(PART);
    }

    fn send_part(&mut self, enough: usize) {
        self.log_expiries();
        let open = &mut self.snapshots.open;
        if let Some(done) = open.take_if(|snapshot| snapshot.walks.is_empty() && !snapshot.output.has_huge())
        {
            self.push_part(SnapshotPart { tally: done.walks.tally(), ..done.output.finish() });
        } else if let Some(part) = open.as_mut().and_then(|snapshot| snapshot.output.poll_part(enough)) {
            self.push_part(part);
        }
    }

    fn push_part(&mut self, part: SnapshotPart) {
        let (id, _) = self.snapshots.cut.expect("an open snapshot has its cut");
        self.snapshots.outstanding += part.bytes.len();
        self.snapshots.parts.push_back(SnapshotPart { id, core: self.keyspace.setup().core, ..part });
    }
}
