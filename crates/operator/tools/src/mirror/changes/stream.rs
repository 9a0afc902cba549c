//! Cuts the bytes of a feed into batches of whole commands and whole transactions. Keyspace events have the form of commands, too.

use super::Feed;
use crate::mirror::fault::{Fault, Step};
use crate::terminal::printable;
use resp::{Args, Batch, Limits, MAX_OFFSET, Partial};

/// About how many bytes a batch has. The target answers one batch before it gets the next.
const BATCH: usize = 1 << 20;
/// A transaction with more bytes is passed on in parts.
const LONGEST_TRANSACTION: usize = 8 << 20;

#[derive(Default)]
pub struct Stream {
    /// The offset of the last byte that was passed on.
    pub offset: u64,
    /// The database that the stream has selected there.
    pub database: u64,
    /// The bytes behind that offset.
    unfinished: Vec<u8>,
}

/// Commands of the stream.
pub struct Commands {
    bytes: Vec<u8>,
    batch: Batch,
    count: usize,
    /// The offset before the first command.
    offset: u64,
}

impl Stream {
    pub fn at(offset: u64, database: u64) -> Stream {
        Stream { offset, database, unfinished: Vec::new() }
    }

    /// Returns the offset up to which the spool has been read.
    pub fn taken(&self) -> u64 {
        self.offset + self.unfinished.len() as u64
    }

    /// Returns the next commands that end before `limit`, which may be none, or `None` if there are no new bytes.
    pub fn next_commands(&mut self, feed: &Feed, limit: u64) -> Step<Option<Commands>> {
        // A long command is parsed from its start each time, so its steps grow.
        let most = limit.saturating_sub(self.taken()).min(BATCH.max(self.unfinished.len() / 2) as u64);
        if feed.received().stream.take(most as usize, &mut self.unfinished)? == 0 {
            return Ok(None);
        }
        let any = MAX_OFFSET;
        let limits = Limits {
            max_bulk: any,
            max_query: any,
            big_threshold: any,
            batch_args: any,
            ..Limits::default()
        };
        let mut batch = Batch::new();
        resp::parse(&self.unfinished, &mut Partial::default(), &limits, any, &mut batch).map_err(
            |error| Fault::Fatal(format!("The source's stream cannot be read: {}", printable(&error.text()))),
        )?;
        let is =
            |index: usize, name: &[u8]| batch.args(&self.unfinished, index).get(0).eq_ignore_ascii_case(name);
        let open = (0..batch.len())
            .rev()
            .take_while(|&index| !is(index, b"EXEC"))
            .find(|&index| is(index, b"MULTI"));
        let count = open
            .filter(|&index| index > 0 || self.unfinished.len() < LONGEST_TRANSACTION)
            .unwrap_or(batch.len());
        let mut bytes = Vec::new();
        if let Some(last) = batch.commands()[..count].last() {
            let rest = self.unfinished.split_off(last.end as usize);
            bytes = std::mem::replace(&mut self.unfinished, rest);
        }
        let offset = self.offset;
        self.offset += bytes.len() as u64;
        Ok(Some(Commands { bytes, batch, count, offset }))
    }
}

impl Commands {
    pub fn count(&self) -> usize {
        self.count
    }

    pub fn args(&self, index: usize) -> Args<'_> {
        self.batch.args(&self.bytes, index)
    }

    pub fn bytes(&self, index: usize) -> &[u8] {
        let frame = &self.batch.commands()[index];
        &self.bytes[frame.start as usize..frame.end as usize]
    }

    /// Returns the offset at which a command ends.
    pub fn offset(&self, index: usize) -> u64 {
        self.offset + u64::from(self.batch.commands()[index].end)
    }
}
