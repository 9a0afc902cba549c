//! Decides what is written to the AOF next, what of it is durable, and whether clients may write.
//!
//! ```text
//!     Wanted --the cut of a rewrite----> Begins --its base is written--> Complete
//!        ^----------------------------------'-- an fsync fails, or other data is loaded --'
//! ```
//!
//! 1. Everything that has come during one write is the next [`Batch`], unless frames are [staggered](Appender::stagger).
//! 2. While the AOF begins, the manifest does not name its files, and an older AOF stays as it is. Nothing counts as
//!    written or fsynced before the first base is complete.
//! 3. If a write fails, it is tried again. After a failed fsync nobody knows what is on the disk, so the AOF begins anew. In
//!    both cases clients may not write until it is over.
//! 4. If the AOF has been complete before, clients rely on it: with `appendfsync always` their writes wait for the first
//!    base, and they may not write if that fails.

use crate::Rewrites;
use crate::buffer::{Buffer, Record, STAGGERED_BODY, leftovers};
use replication::{AofProgress, Appended, Durability, Position, ReplicationId};
use std::collections::VecDeque;
use std::path::PathBuf;

/// Bytes that may wait to be written. When there are more, writes of clients wait as well.
const BEHIND: u64 = 64 << 20;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    /// A first base is needed. Nothing is written yet.
    #[default]
    Wanted,
    /// The first base is being made, and the stream is written.
    Begins,
    /// The files have all data.
    Complete,
}

/// The part of the stream that a write or an fsync covers.
#[derive(Clone, Copy, Debug)]
pub struct Covered {
    /// The end of that part.
    pub end: Position,
    /// How many times the AOF had begun anew.
    epoch: u64,
    /// Whether the files had all data, so that the manifest names each new one.
    pub is_complete: bool,
}

/// Records that are to be written together.
#[derive(Debug)]
pub struct Batch {
    /// The records. The writer removes those that it has written.
    pub records: VecDeque<Record>,
    /// What the files have after them.
    pub covered: Covered,
    /// Whether an fsync follows.
    pub syncs: bool,
    /// Whether a frame tells of the fsync. Otherwise the next start cannot know that the end of the file is safe.
    pub tells_of_sync: bool,
}

impl Batch {
    /// Returns whether the batch only adds frames to a complete AOF, and nobody has asked for its fsync.
    pub fn is_simple(&self) -> bool {
        let has_only_frames = self.records.iter().all(|record| matches!(record, Record::Body(..)));
        has_only_frames && self.covered.is_complete && !self.tells_of_sync
    }
}

/// The state of an AOF that is being written.
#[derive(Debug, Default)]
pub struct Appender {
    /// When the AOF is rewritten.
    pub rewrites: Rewrites,
    buffer: Buffer,
    stage: Stage,
    epoch: u64,
    was_complete: bool,
    /// Whether the files could not be opened at the start, and the data has not changed since.
    is_as_loaded: bool,
    written: Position,
    fsynced: Position,
    /// Up to this offset, the stream is fsynced at once.
    sync_to: u64,
    fault: Option<i32>,
    is_given_up: bool,
}

impl Appender {
    /// Returns an AOF that begins with a rewrite. `was_complete` says whether clients rely on it already (rule 4).
    pub fn wanted(was_complete: bool) -> Appender {
        let mut appender = Appender { was_complete, ..Appender::default() };
        appender.rewrites.want();
        appender
    }

    /// Returns an AOF whose files have all data. `db` is the database in which the stream goes on.
    pub fn complete(db: u16) -> Appender {
        let mut appender = Appender { stage: Stage::Complete, was_complete: true, ..Appender::default() };
        appender.buffer.db = Some(db);
        appender
    }

    /// Returns an AOF whose files were loaded, and cannot be written because of this `errno`.
    pub fn unwritable(errno: i32) -> Appender {
        Appender { is_as_loaded: true, fault: Some(errno), ..Appender::wanted(true) }
    }

    /// Returns whether the files have all data, except for what waits to be written.
    pub fn is_complete(&self) -> bool {
        self.stage == Stage::Complete
    }

    /// Returns whether the files have had all data at some time.
    pub fn was_complete(&self) -> bool {
        self.was_complete
    }

    /// Returns whether a start from the files, when everything is written, would find the data that is in memory.
    pub fn has_all_data(&self) -> bool {
        self.is_complete() || self.is_as_loaded
    }

    /// Returns whether clients rely on the AOF, and its files lack data (rule 4).
    pub fn is_missed(&self) -> bool {
        self.was_complete && !self.is_complete()
    }

    /// Returns the `errno` because of which clients may not write.
    pub fn fault(&self) -> Option<i32> {
        self.fault
    }

    /// Returns the point up to which everything is fsynced.
    pub fn fsynced(&self) -> Position {
        self.fsynced
    }

    /// Returns whether something has to be fsynced at once.
    pub fn is_syncing(&self) -> bool {
        self.fsynced.offset < self.sync_to
    }

    /// Returns whether the next batch should not wait for more changes.
    pub fn is_urgent(&self) -> bool {
        self.is_syncing() || !self.buffer.records.is_empty()
    }

    /// Returns whether the files have all that has come, and further frames are all that they need.
    pub fn is_settled(&self) -> bool {
        self.is_complete() && self.fault.is_none() && !self.is_urgent() && self.written == self.buffer.passed
    }

    /// Returns how many bytes wait to be written.
    pub fn queued(&self) -> u64 {
        self.buffer.queued
    }

    /// Returns whether more waits to be written than clients may add to, or more than `most` bytes.
    pub fn is_behind(&self, most: usize) -> bool {
        self.queued() > BEHIND.min(most as u64)
    }

    /// Returns whether the next batch begins another file or replaces the manifest.
    pub fn changes_files(&self) -> bool {
        self.buffer.records.iter().any(|record| matches!(record, Record::Increment(..) | Record::Base(_)))
    }

    /// Returns what the files have, and so what an fsync would cover.
    pub fn covered(&self) -> Covered {
        Covered { end: self.written, epoch: self.epoch, is_complete: self.is_complete() }
    }

    /// Returns whether the AOF has not begun anew since a write or an fsync began.
    pub fn is_current(&self, covered: Covered) -> bool {
        self.epoch == covered.epoch
    }

    /// Returns what the commit point has to know.
    pub fn progress(&self, durability: Durability) -> AofProgress {
        AofProgress {
            durability,
            written: self.written.number,
            fsynced: self.fsynced.number,
            is_complete: self.is_complete(),
            has_fault: self.fault.is_some(),
            is_given_up: self.is_given_up,
        }
    }

    /// Takes what has happened to the stream.
    pub fn handle_stream(&mut self, appended: Appended<'_>) {
        let Appender { buffer, stage, .. } = self;
        self.is_as_loaded &= !matches!(appended, Appended::Bytes(_));
        match appended {
            Appended::Bytes(_) | Appended::Renamed(..) if *stage == Stage::Wanted => {}
            Appended::Bytes(bytes) => {
                buffer.push(bytes);
                if self.fault.is_some() && buffer.queued > 2 * BEHIND {
                    // A primary goes on sending to a replica whose disk has failed.
                    self.begin_anew();
                }
            }
            Appended::Whole(position, db) => buffer.pass(position, db),
            Appended::Partial => buffer.is_open = true,
            Appended::Renamed(id, offset) => buffer.add_at(offset, Record::History(id, offset)),
            // After a restart, a replica that has got a ping must not seem to have more data.
            Appended::Offset(offset) => {
                if *stage == Stage::Complete && offset > buffer.passed.offset && !buffer.is_open {
                    buffer.end_body();
                    buffer.add_at(offset, Record::Body(Vec::new(), Position { offset, ..buffer.passed }));
                }
            }
        }
    }

    /// Begins a new increment at this place of the stream, because a rewrite has taken its cut there.
    pub fn handle_cut(&mut self, id: ReplicationId, offset: u64, db: u16, now_ms: u64) {
        self.buffer.add_at(offset, Record::Increment(id, offset));
        self.buffer.db = Some(db);
        if self.stage == Stage::Wanted {
            self.stage = Stage::Begins;
        }
        (self.rewrites.is_wanted, self.rewrites.started_ms) = (false, Some(now_ms));
    }

    /// Has the time written, unless something else is about to be written, or nothing can be.
    pub fn want_time(&mut self) {
        if self.stage != Stage::Wanted && self.fault.is_none() && self.buffer.records.is_empty() {
            self.buffer.records.push_back(Record::Time);
        }
    }

    /// Takes the RDB file with the keys at the last cut.
    pub fn handle_base(&mut self, file: PathBuf) {
        self.buffer.end_body();
        self.buffer.records.push_back(Record::Base(file));
    }

    /// Takes back the records that the writer has left of a batch. Has to be called after each batch.
    pub fn handle_unwritten(&mut self, records: VecDeque<Record>, covered: Covered) {
        // What is left from before the AOF began anew is worth nothing.
        self.buffer.put_back(if self.is_current(covered) { records } else { leftovers(records) });
    }

    /// Notes that a whole batch is written. Returns whether that has ended a fault.
    pub fn handle_written(&mut self, covered: Covered, is_fsynced: bool) -> bool {
        if self.is_complete() && self.is_current(covered) {
            self.written = covered.end;
            self.fsynced = if is_fsynced { covered.end } else { self.fsynced };
        }
        let has_recovered = self.is_complete() && self.fault.take().is_some();
        self.is_given_up &= !has_recovered;
        has_recovered
    }

    /// Notes the success of an fsync that has run beside the writes.
    pub fn handle_fsynced(&mut self, covered: Covered) {
        if covered.is_complete && self.is_current(covered) {
            self.fsynced = covered.end;
        }
    }

    /// Notes that a write or an fsync has failed, so that clients may not write. Returns whether they could before.
    pub fn handle_fault(&mut self, errno: i32) -> bool {
        self.fault.replace(errno).is_none()
    }

    /// Notes that all cores refuse writes because of a fault.
    pub fn handle_writes_refused(&mut self) {
        self.is_given_up = true;
    }

    /// Notes that the manifest names the base of a rewrite.
    pub fn handle_rewritten(&mut self, now_ms: u64) {
        (self.stage, self.was_complete) = (Stage::Complete, true);
        self.rewrites.handle_complete(now_ms);
    }

    /// Notes that a rewrite has failed. Returns whether clients begin to be refused by that.
    pub fn handle_rewrite_failure(&mut self, errno: i32, now_ms: u64) -> bool {
        let is_first_fault = self.is_missed() && self.handle_fault(errno);
        self.rewrites.handle_failure(self.fault.is_some(), now_ms);
        if self.stage == Stage::Begins {
            // Without its first base, what was written is worth nothing.
            self.want_base();
        }
        is_first_fault
    }

    /// Drops what waits to be written, because the files lack data that is in memory. A rewrite is needed next.
    pub fn begin_anew(&mut self) {
        self.is_as_loaded = false;
        self.want_base();
    }

    fn want_base(&mut self) {
        self.buffer.clear();
        (self.epoch, self.stage) = (self.epoch + 1, Stage::Wanted);
        // The stream may go on with the offsets of another history.
        (self.fsynced.offset, self.written.offset, self.sync_to) = (0, 0, 0);
        (self.rewrites.is_wanted, self.rewrites.started_ms) = (true, None);
    }

    /// Has everything that the stream has passed fsynced at once.
    pub fn sync(&mut self) {
        self.sync_to = self.buffer.passed.offset;
    }

    /// Sets whether much data is written in several batches. The clients of one then go on while the next is written, so that the
    /// cores, the merge and the disk work at the same time. Otherwise all clients end up in one batch, and these three take turns.
    pub fn stagger(&mut self, is_wanted: bool) {
        self.buffer.is_staggered = is_wanted;
    }

    /// Returns whether frames are staggered, and as much waits, or is being written, as makes a batch.
    pub fn has_staggered_batch(&self) -> bool {
        self.buffer.is_staggered && self.queued() >= STAGGERED_BODY as u64
    }

    /// Ends the AOF. Returns the files that were to be its base, and have to be deleted.
    pub fn end(self) -> impl Iterator<Item = PathBuf> {
        self.buffer.records.into_iter().filter_map(Record::into_file)
    }

    /// Returns what is to be written next. `syncs` says whether an fsync has to follow, and `is_synced` whether all that is
    /// in the files is fsynced.
    pub fn poll_batch(&mut self, syncs: bool, is_synced: bool) -> Option<Batch> {
        let is_usual = self.is_complete() && self.fault.is_none() && !syncs && !self.is_syncing();
        if let Some(&Record::Body(_, end)) = self.buffer.records.front()
            && self.buffer.is_staggered
            && is_usual
        {
            let (records, covered) =
                (self.buffer.records.drain(..1).collect(), Covered { end, ..self.covered() });
            return Some(Batch { records, covered, syncs: false, tells_of_sync: false });
        }
        self.buffer.end_body();
        let covered = Covered { end: self.buffer.passed, ..self.covered() };
        if self.buffer.records.is_empty() {
            // Log numbers without changes need no write.
            if covered.is_complete {
                self.written = covered.end;
            }
            if is_synced {
                self.handle_fsynced(covered);
                self.sync_to = 0;
            }
            if is_synced || !syncs {
                return None;
            }
        }
        let mut records = std::mem::take(&mut self.buffer.records);
        if self.fault.is_some() && covered.is_complete {
            put_base_first(&mut records);
        }
        Some(Batch { records, covered, syncs, tells_of_sync: self.is_syncing() && covered.is_complete })
    }
}

/// Lets the base of the present increment overtake the frames that cannot be written. On a full disk, the end of the rewrite
/// makes room for them.
fn put_base_first(records: &mut VecDeque<Record>) {
    let next = records.iter().position(|record| matches!(record, Record::Base(_) | Record::Increment(..)));
    if let Some(base) = next.filter(|&at| matches!(records[at], Record::Base(_))) {
        records.make_contiguous()[..=base].rotate_right(1);
    }
}

#[cfg(test)]
mod tests;
