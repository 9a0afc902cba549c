//! A file on its way to the cores: a primary's keys in a full synchronisation, or a snapshot of this node.
//!
//! ```text
//!     RDB     bytes --> key and end of each entry --> lane of its home core ---.
//!     native  bytes --> frames, each with its slots --> lanes of their homes --+--> parts --> loading.rs there
//!                                                                                              <-- Loaded
//! ```
//!
//! Nothing is decoded here, so that the cores do it side by side.
//!
//! 1. An entry's bytes go to one core, in order, and may be divided between parts. Frames are not divided; a frame whose
//!    slots have several homes goes to each of them.
//! 2. While the cores have [`OUTSTANDING`] bytes to load, the caller shall read no more ([`Loader::is_full`]).
//! 3. The cores are empty before, unless [`KeysHere`] says more. Where a load cannot go on, it is abandoned, and over once
//!    the cores have said so: only then can what it has left be removed, and another begin.
//!
//! Not here: the framing of the payload and the link (`replication::Link`).

use crate::file_reader::{FileReader, Piece};
use crate::lanes::Lanes;
use node::{KeysHere, LoadError, LoadPart, LoadState, Loaded};
use rdb::file::LeftOut;

pub use crate::facts::Facts;

/// Bytes that may be on their way to the cores, or wait there: a good part for each of many cores, and some
/// milliseconds of a fast network.
const OUTSTANDING: usize = 16 << 20;

/// Sends a payload to the cores.
pub struct Loader {
    load: u64,
    reader: FileReader,
    facts: Facts,
    lanes: Lanes,
    /// How many entries have come.
    keys: u64,
    /// How many of them had expired when they were stored.
    expired: u64,
    /// The core to which the rest of an entry goes.
    current: u8,
    /// Bytes of the payload that have come.
    read: u64,
    /// Cores that have not answered for their last part.
    busy: usize,
    state: LoadState,
}

impl Loader {
    /// For a node of so many cores. `load` is a number that no load before had.
    pub fn new(load: u64, cores: u8, keys_here: KeysHere) -> Loader {
        Loader {
            load,
            reader: FileReader::new(None),
            facts: Facts::default(),
            lanes: Lanes::new(load, cores, keys_here),
            keys: 0,
            expired: 0,
            current: 0,
            read: 0,
            busy: usize::from(cores),
            state: LoadState::More,
        }
    }

    /// Leaves out of an RDB file what an [`Inspector`](rdb::file::Inspector) has left out of it. To be called before any bytes
    /// come.
    pub fn leave_out(self, left_out: LeftOut) -> Loader {
        Loader { reader: FileReader::new(Some(left_out)), ..self }
    }

    /// Returns the facts that the payload has stated so far.
    pub fn facts(&self) -> &Facts {
        &self.facts
    }

    /// Returns the offset up to which the payload has been read.
    pub fn position(&self) -> u64 {
        self.read - self.reader.unread() as u64
    }

    /// Returns how many keys have come.
    pub fn keys(&self) -> u64 {
        self.keys
    }

    /// Returns how many keys had expired when they were stored.
    pub fn expired(&self) -> u64 {
        self.expired
    }

    /// Bytes of the payload whose keys are where they belong, about.
    pub fn loaded(&self) -> u64 {
        self.read.saturating_sub(self.lanes.outstanding() as u64)
    }

    /// Whether to wait for the cores before more is read.
    pub fn is_full(&self) -> bool {
        self.lanes.outstanding() >= OUTSTANDING
    }

    /// Whether all of the payload has come.
    pub fn is_read(&self) -> bool {
        self.state == LoadState::Complete
    }

    /// Whether it is over: all keys are where they belong, or it is abandoned.
    pub fn is_over(&self) -> bool {
        self.state != LoadState::More && self.busy == 0
    }

    /// More of the payload.
    pub fn handle_bytes(&mut self, bytes: &[u8]) -> Result<(), LoadError> {
        self.read += bytes.len() as u64;
        self.reader.feed(bytes);
        if let Some(format) = self.reader.format() {
            self.lanes.set_format(format);
        }
        while let Some(piece) = self.reader.next_piece()? {
            match piece {
                Piece::Rdb(rdb::file::Piece::Entry { database, family, key, bytes, .. }) => {
                    self.keys += 1;
                    self.current = slot::home_of(slot::slot_of(&key), self.lanes.cores());
                    self.lanes.begin_entry(self.current, family, database);
                    self.lanes.add(self.current, bytes);
                }
                Piece::Rdb(rdb::file::Piece::More { bytes, .. }) => self.lanes.add(self.current, bytes),
                Piece::Rdb(rdb::file::Piece::Aux { name, value }) => self.facts.note(&name, &value),
                Piece::Rdb(rdb::file::Piece::Function(code)) => self.facts.functions.push(code.into_owned()),
                Piece::Native(native_snapshot::Piece::Facts(facts)) => self.facts = facts.into(),
                Piece::Native(native_snapshot::Piece::Frame(frame)) => {
                    self.keys += u64::from(frame.keys());
                    frame.homes(self.lanes.cores()).for_each(|core| self.lanes.add(core, frame.bytes()));
                }
                Piece::Rdb(rdb::file::Piece::End) | Piece::Native(native_snapshot::Piece::End) => {
                    self.state = LoadState::Complete;
                    self.lanes.complete();
                    break;
                }
            }
        }
        Ok(())
    }

    /// Abandons the load, which cannot go on. The load is over when the cores have answered for the parts that are
    /// polled after this.
    pub fn abandon(&mut self) {
        if self.state == LoadState::Abandoned {
            return;
        }
        (self.state, self.busy) = (LoadState::Abandoned, usize::from(self.lanes.cores()));
        self.lanes.abandon();
    }

    /// A core has loaded a part, or cannot: then the load is to be abandoned.
    pub fn handle_loaded(&mut self, loaded: Loaded) -> Result<(), LoadError> {
        if loaded.load != self.load {
            return Ok(());
        }
        self.lanes.handle_loaded(loaded.bytes);
        self.expired += loaded.expired;
        self.busy -= usize::from(loaded.state != LoadState::More && loaded.state == self.state);
        match self.state {
            LoadState::Abandoned => Ok(()),
            _ => loaded.result,
        }
    }

    /// The next part, and the core that it is for.
    pub fn poll_part(&mut self) -> Option<(u8, LoadPart)> {
        self.lanes.poll_part()
    }
}
