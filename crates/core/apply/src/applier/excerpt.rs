//! Commands of the stream that one errand runs, with their places in the stream.

use resp::{Args, Batch, OwnedBatch};
use std::ops::Range;

/// Where a command stands in the stream, and the database in which it runs.
#[derive(Clone, Copy, Debug)]
pub struct Source {
    pub db: u16,
    /// The offset of its first byte.
    pub offset: u64,
}

/// Commands in the order of the stream.
#[derive(Debug, Default)]
pub struct Excerpt {
    /// The commands, with a SELECT where the database changes.
    pub commands: OwnedBatch,
    /// Where each command begins in the stream.
    pub offsets: Vec<u64>,
    pub first_db: u16,
    last_db: u16,
}

impl Excerpt {
    /// Adds a command. Returns its index.
    #[inline]
    pub fn push(&mut self, source: Source, args: Args<'_>) -> usize {
        let index = self.begin(source);
        self.offsets.push(source.offset);
        self.commands.push(args);
        index
    }

    /// Adds the part of a command such as MSET that has only these arguments behind its name. Returns its index.
    pub fn push_part(&mut self, source: Source, args: Args<'_>, part: Range<usize>) -> usize {
        let index = self.begin(source);
        self.offsets.push(source.offset);
        self.commands.push_some(args, std::iter::once(0).chain(part));
        index
    }

    /// Adds neighbouring commands of a chunk whose bytes begin at `start`. Returns the index of the first.
    pub fn push_all(
        &mut self,
        start: Source,
        (chunk, bytes): (&Batch, &[u8]),
        commands: Range<usize>,
    ) -> usize {
        let frames = &chunk.commands()[commands.clone()];
        let index = self.begin(Source { offset: start.offset + u64::from(frames[0].start), ..start });
        self.offsets.extend(frames.iter().map(|frame| start.offset + u64::from(frame.start)));
        self.commands.push_all(chunk, bytes, commands);
        index
    }

    /// Changes to the database of the next command. Returns the index that this will have.
    #[inline]
    fn begin(&mut self, Source { db, offset }: Source) -> usize {
        if self.commands.is_empty() {
            (self.first_db, self.last_db) = (db, db);
        }
        if self.last_db != db {
            self.select(db, offset);
        }
        self.commands.len()
    }

    #[cold]
    fn select(&mut self, db: u16, offset: u64) {
        self.last_db = db;
        self.commands.push(OwnedBatch::of(&[b"SELECT", &resp::format_integer(db.into())[..]]).args(0));
        self.offsets.push(offset);
    }
}
