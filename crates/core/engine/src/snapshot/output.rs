//! The entries that a core has written and not sent, and the huge values that it writes in steps.
//!
//! All slices of a core write here, so a core has one buffer however many slices it holds. Databases have the numbers of the cut.

use super::SnapshotWork;
use super::databases::Databases;
use super::expiries::Expiries;
use super::writer::{EntryWriter, SnapshotFormat};
use super::{HUGE, PART, SnapshotPart, SnapshotState, Snapshots, WALKED};
use crate::{Hold, Reading};
use commands::dump::value::{to_write, usage};
use config::Config;
use keyspace::{AccessClock, Entry, Keyspace, OwnedValue, Pinned, RemovedKey, ValueRef};
use rdb::file::Usage;
use state::facts::Scale;
use std::collections::VecDeque;
use std::sync::Arc;

/// Bytes of a huge value that a step writes.
const STEP: usize = 32 << 10;

/// Where a huge value is.
pub(super) enum Source {
    /// Under its key, which is busy.
    Key(Reading),
    /// Its key was removed. The value takes memory until it is written, so it does not wait for the receiver.
    Removed(Arc<OwnedValue>),
}

/// A huge value that is being written.
struct Huge {
    source: Source,
    db: u16,
    key: Vec<u8>,
    expiry: Option<u64>,
    usage: Usage,
    /// The beginning of the value is written.
    begun: bool,
    /// The whole value is written, and expiry times of its fields are noted from this cursor on.
    noting: Option<u64>,
}

impl Huge {
    fn is_urgent(&self, is_awaited: impl Fn(&Hold) -> bool) -> bool {
        match &self.source {
            Source::Key(reading) => is_awaited(&reading.hold),
            Source::Removed(_) => true,
        }
    }
}

/// The result of a step with a huge value.
pub(super) enum HugeStep {
    /// The step has written this part.
    Part(SnapshotPart),
    /// The step has noted expiry times, and has finished the value from this source if there is one.
    Noted(Option<Source>),
    /// The value is lent with its slot.
    Away,
    /// A command has taken the value from its key.
    Lost,
}

/// When a snapshot began, and how many keys were written since, for `rdb-key-save-delay`.
#[derive(Clone, Copy)]
pub(super) struct Pace {
    pub begun_us: u64,
    pub written: u64,
}

/// The output of a core.
pub(super) struct Output {
    /// The time of this turn.
    pub now_ms: u64,
    pub databases: Databases,
    pub pace: Pace,
    pub expiries: Expiries,
    /// The huge values for which a transaction or a script has given all keys back.
    pub wanted: super::HugeKeys,
    config: Arc<Config>,
    scale: Scale,
    writer: EntryWriter,
    /// Huge values that the walks have passed. The first may be written in part.
    huge: VecDeque<Huge>,
    huge_writer: EntryWriter,
    bytes: Vec<u8>,
    /// Entries that were begun and not sent.
    keys: u64,
    newer: rdb::Newer,
}

impl Output {
    pub fn new(work: &SnapshotWork<'_>, format: SnapshotFormat, pace: Pace) -> Output {
        let core = u32::from(work.keyspace.setup().core);
        Output {
            now_ms: work.now.unix_ms(),
            databases: Databases::default(),
            pace,
            config: Arc::clone(work.config),
            scale: work.scale,
            writer: EntryWriter::new(format, 2 * core),
            expiries: Expiries::default(),
            wanted: Vec::new(),
            huge: VecDeque::new(),
            huge_writer: EntryWriter::new(format, 2 * core + 1),
            bytes: Vec::new(),
            keys: 0,
            newer: Default::default(),
        }
    }

    /// Returns whether a value that takes so much memory is written in steps.
    pub fn is_huge(&self, memory: usize) -> bool {
        Snapshots::is_huge(self.scale, memory)
    }

    pub fn has_huge(&self) -> bool {
        !self.huge.is_empty()
    }

    /// Returns whether a huge value must not wait for the receiver.
    pub fn has_urgent(&self, is_awaited: impl Fn(&Hold) -> bool) -> bool {
        self.huge.iter().any(|huge| huge.is_urgent(&is_awaited))
    }

    /// Returns whether a huge value is written in part.
    pub fn is_within(&self) -> bool {
        self.huge.front().is_some_and(|huge| huge.begun)
    }

    /// Returns the keys that are busy until their values are written.
    pub fn busy_keys(&self) -> impl Iterator<Item = &[u8]> {
        self.huge.iter().filter(|huge| matches!(huge.source, Source::Key(_))).map(|huge| &huge.key[..])
    }

    /// Writes an entry of the keyspace as a whole.
    pub fn write(&mut self, db: u16, entry: Entry<'_>, compresses: bool) {
        self.write_entry(db, entry, compresses);
        self.expiries.note(self.databases.now(db), entry.key(), entry.value());
    }

    /// Does the same for an entry of a removed table, whose fields need no expiry times in the log.
    pub fn write_entry(&mut self, db: u16, entry: Entry<'_>, compresses: bool) {
        self.writer.set_compresses(compresses && self.config.rdbcompression());
        self.writer.set_huge(entry.uncompressed_memory() > HUGE);
        self.write_value(db, entry.key(), entry.expiry(), entry.clock(), entry.value());
    }

    /// Writes a removed key, and returns its value to be freed. Keeps a huge value, to write it in steps.
    pub fn write_removed(&mut self, removed: RemovedKey) -> Option<Arc<OwnedValue>> {
        let RemovedKey { db, key, value, expiry, clock, memory, .. } = removed;
        if self.is_huge(memory) {
            self.add_huge(db, key, expiry, clock, Source::Removed(value));
            return None;
        }
        self.writer.set_compresses(false);
        self.writer.set_huge(false);
        self.write_value(db, &key, expiry, clock, (*value).as_ref());
        Some(value)
    }

    fn write_value(
        &mut self,
        db: u16,
        key: &[u8],
        expiry: Option<u64>,
        clock: AccessClock,
        value: ValueRef<'_>,
    ) {
        let (value, usage) = (to_write(value), usage(&self.config, self.now_ms, clock));
        self.writer.begin(db, key, expiry, usage, value, &mut self.bytes);
        while !self.writer.step(value, STEP, &mut self.bytes) {}
        self.keys += 1;
        self.newer.count(value);
        self.newer.last_database = self.newer.last_database.max(db);
        self.pace.written += 1;
    }

    /// Queues a value for [`Output::write_huge`].
    pub fn add_huge(
        &mut self,
        db: u16,
        key: Vec<u8>,
        expiry: Option<u64>,
        clock: AccessClock,
        source: Source,
    ) {
        let usage = usage(&self.config, self.now_ms, clock);
        self.huge.push_back(Huge { source, db, key, expiry, usage, begun: false, noting: None });
    }

    /// Writes a step of the huge value that is begun, or else of one whose hold `is_awaited`, or else of the first.
    pub fn write_huge(&mut self, keyspace: &Keyspace, is_awaited: impl Fn(&Hold) -> bool) -> HugeStep {
        if let Some(next) = self.huge.iter().position(|huge| huge.begun || huge.is_urgent(&is_awaited)) {
            self.huge.swap(0, next);
        }
        let Some(huge) = self.huge.front_mut() else { return HugeStep::Noted(None) };
        let stored = match &huge.source {
            Source::Removed(value) => (**value).as_ref(),
            Source::Key(reading) => match keyspace.pinned(&reading.pin) {
                Pinned::Here(value) => value,
                Pinned::Away => return HugeStep::Away,
                Pinned::Taken => return HugeStep::Lost,
            },
        };
        if let Some(cursor) = huge.noting {
            huge.noting = match huge.source {
                Source::Key(_) => {
                    self.expiries.note_some(self.databases.now(huge.db), &huge.key, stored, cursor)
                }
                Source::Removed(_) => None,
            };
            return HugeStep::Noted(
                self.huge.pop_front_if(|huge| huge.noting.is_none()).map(|huge| huge.source),
            );
        }
        let (value, mut bytes) = (to_write(stored), Vec::new());
        if !std::mem::replace(&mut huge.begun, true) {
            self.keys += 1;
            self.newer.count(value);
            self.newer.last_database = self.newer.last_database.max(huge.db);
            self.huge_writer.set_huge(true);
            self.huge_writer.begin_part();
            self.huge_writer.begin(huge.db, &huge.key, huge.expiry, huge.usage, value, &mut bytes);
        }
        let is_done = self.huge_writer.step(value, self.scale.of(STEP), &mut bytes);
        if is_done {
            self.huge_writer.finish(&mut bytes);
            huge.noting = Some(0);
        }
        HugeStep::Part(self.part_of(bytes, if is_done { SnapshotState::More } else { SnapshotState::Within }))
    }

    /// Returns what is written, if that has `enough` bytes and no huge value is written in part.
    pub fn poll_part(&mut self, enough: usize) -> Option<SnapshotPart> {
        if self.bytes.len() < self.scale.of(enough) || self.is_within() {
            return None;
        }
        // The next part has room for the step of the walk that fills it.
        let room = if self.bytes.len() >= PART { PART + 2 * WALKED } else { 0 };
        let bytes = std::mem::replace(&mut self.bytes, Vec::with_capacity(room));
        self.writer.begin_part();
        Some(self.part_of(bytes, SnapshotState::More))
    }

    /// Returns the last part. No huge value may be left.
    pub fn finish(mut self) -> SnapshotPart {
        let mut bytes = std::mem::take(&mut self.bytes);
        self.writer.finish(&mut bytes);
        self.part_of(bytes, SnapshotState::Complete)
    }

    /// Returns the huge values of a snapshot that is given up.
    pub fn into_sources(self) -> impl Iterator<Item = Source> {
        self.huge.into_iter().map(|huge| huge.source)
    }

    fn part_of(&mut self, bytes: Vec<u8>, state: SnapshotState) -> SnapshotPart {
        let (keys, newer) = (std::mem::take(&mut self.keys), std::mem::take(&mut self.newer));
        let lacks_field_expiry = self.expiries.is_exhausted();
        SnapshotPart { bytes, keys, newer, lacks_field_expiry, state, ..SnapshotPart::default() }
    }
}
