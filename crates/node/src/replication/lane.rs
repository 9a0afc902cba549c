//! A lane: the commands that a window of the primary's stream has for one slice. The applier fills it, and `order/lanes.rs` runs it.

use commands::StreamErrors;
use resp::{Args, OwnedBatch};

/// Where a command stands in the stream, and the database in which it runs.
#[derive(Clone, Copy, Debug)]
pub struct Source {
    /// The database.
    pub db: u16,
    /// The offset of its first byte.
    pub offset: u64,
}

/// Commands of the stream, in their order.
#[derive(Debug, Default)]
pub struct Lane {
    /// The slice of all their keys, if the lane runs beside others.
    pub slice: u8,
    /// The commands, with a SELECT where the database changes.
    pub commands: OwnedBatch,
    /// Where each command begins in the stream.
    pub offsets: Vec<u64>,
    /// The database of the first command.
    pub first_db: u16,
    last_db: u16,
    /// The commands that are not the first part of a divided one, ascending. Statistics do not count them.
    further_parts: Vec<usize>,
    /// The commands that have failed.
    pub errors: StreamErrors,
}

impl Lane {
    /// Adds a command.
    #[inline]
    pub fn push(&mut self, source: Source, args: Args<'_>) {
        self.begin(source);
        self.commands.push(args);
    }

    /// Adds the part of a command such as MSET that has only these arguments behind its name.
    pub fn push_part(&mut self, source: Source, args: Args<'_>, part: std::ops::Range<usize>) {
        self.begin(source);
        if part.start > 1 {
            self.further_parts.push(self.commands.len());
        }
        self.commands.push_some(args, std::iter::once(0).chain(part));
    }

    /// Returns whether another part of this command is counted in its place.
    pub(crate) fn is_further_part(&self, command: usize) -> bool {
        self.further_parts.binary_search(&command).is_ok()
    }

    /// Forgets everything but its memory.
    pub fn clear(&mut self) {
        self.commands.clear_for_reuse();
        self.offsets.clear();
        self.further_parts.clear();
        self.errors = StreamErrors::default();
    }

    #[inline]
    fn begin(&mut self, Source { db, offset }: Source) {
        if self.commands.is_empty() {
            (self.first_db, self.last_db) = (db, db);
        }
        if self.last_db != db {
            self.select(db, offset);
        }
        self.offsets.push(offset);
    }

    #[cold]
    fn select(&mut self, db: u16, offset: u64) {
        self.last_db = db;
        self.commands.push(OwnedBatch::of(&[b"SELECT", &resp::format_integer(db.into())[..]]).args(0));
        self.offsets.push(offset);
    }
}
