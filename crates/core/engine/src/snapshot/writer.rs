//! Writing entries in the format that the receiver of a snapshot reads.

use commands::dump::replay::CommandWriter;
use rdb::ValueRef;
use rdb::file::Usage;

/// The format of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotFormat {
    /// RDB, for readers of this version.
    Rdb(u16),
    /// The native format of Ringslot, for restarts.
    Native,
    /// Commands, for the target of an atomic slot migration. They are no file.
    Commands,
}

/// Writes the entries of a core.
pub(super) enum EntryWriter {
    Rdb(rdb::file::EntryWriter),
    Native(native_snapshot::EntryWriter),
    Commands(CommandWriter),
}

impl EntryWriter {
    /// Returns a writer. No other writer of the same snapshot may have this number.
    pub fn new(format: SnapshotFormat, number: u32) -> EntryWriter {
        match format {
            SnapshotFormat::Rdb(version) => EntryWriter::Rdb(rdb::file::EntryWriter::new(version)),
            SnapshotFormat::Native => EntryWriter::Native(native_snapshot::EntryWriter::new(number)),
            SnapshotFormat::Commands => EntryWriter::Commands(CommandWriter::default()),
        }
    }

    /// Sets whether strings are compressed, if the format can do that.
    pub fn set_compresses(&mut self, compresses: bool) {
        if let EntryWriter::Rdb(writer) = self {
            writer.set_compresses(compresses);
        }
    }

    /// Sets whether the next value is huge. Commands have another form for such a value.
    pub fn set_huge(&mut self, is_huge: bool) {
        if let EntryWriter::Commands(writer) = self {
            writer.set_huge(is_huge);
        }
    }

    /// Begins an entry: writes everything except a value that takes several steps.
    pub fn begin(
        &mut self,
        db: u16,
        key: &[u8],
        expiry: Option<u64>,
        usage: Usage,
        value: ValueRef<'_>,
        into: &mut Vec<u8>,
    ) {
        match self {
            EntryWriter::Rdb(writer) => writer.begin(db, key, expiry, usage, value, into),
            EntryWriter::Native(writer) => writer.begin(db, key, expiry, usage, value, into),
            EntryWriter::Commands(writer) => writer.begin(db, key, expiry, value, into),
        }
    }

    /// Writes about `budget` bytes of the value. Returns whether the value is complete.
    pub fn step(&mut self, value: ValueRef<'_>, budget: usize, into: &mut Vec<u8>) -> bool {
        match self {
            EntryWriter::Rdb(writer) => writer.step(value, budget, into),
            EntryWriter::Native(writer) => writer.step(value, budget, into),
            EntryWriter::Commands(writer) => writer.step(value, into),
        }
    }

    /// Begins a part: entries of other writers may stand before it.
    pub fn begin_part(&mut self) {
        match self {
            EntryWriter::Rdb(writer) => writer.begin_part(),
            EntryWriter::Native(_) => {}
            EntryWriter::Commands(writer) => writer.begin_part(),
        }
    }

    /// Appends what the writer has kept back to fill a frame or a command. Called after the last entry.
    pub fn finish(&mut self, into: &mut Vec<u8>) {
        match self {
            EntryWriter::Rdb(_) => {}
            EntryWriter::Native(writer) => writer.end_part(into),
            EntryWriter::Commands(writer) => writer.finish(into),
        }
    }
}
