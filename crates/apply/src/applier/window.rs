//! Puts one window of the stream together: decides which core runs each command.
//!
//! ```text
//!     SET a | SET b | PUBLISH x | SET c | PUBLISH y   -->   core 0: SET a, SET c    then core 0: PUBLISH x, PUBLISH y
//!                                                           core 1: SET b
//! ```
//!
//! 1. A window is divided by one table of homes, so no two of its errands have the same slot. If the table is outdated, the errands
//!    travel, and each key still gets its commands in their order.
//! 2. A published message stays among the writes while one core has all of them. Otherwise it runs when all cores are done.

use resp::{Args, OwnedBatch};
use slot::{Homes, ones};

/// A window is full when one core has so many commands, or when all cores together have so many.
const COMMANDS_OF_CORE: usize = 1024;
const COMMANDS: usize = 8 * COMMANDS_OF_CORE;
/// Commands that one core runs with all keys of the node, about. Readers wait for less than a millisecond.
const ALONE: usize = 256;

/// If the first command of a lane has an argument of this length, the lane gets room for its part of the window at once.
const LONG_ARGUMENT: usize = 1 << 10;

/// Where a command stands in the stream, and the database in which it runs.
#[derive(Clone, Copy, Debug)]
pub struct Source {
    pub db: u16,
    pub offset: u64,
}

/// The commands of one errand.
#[derive(Debug, Default)]
pub struct Lane {
    pub commands: OwnedBatch,
    /// Where each command begins in the stream.
    pub offsets: Vec<u64>,
    /// The database of the first and that of the last command.
    pub first_db: u16,
    db: u16,
    /// Whether there are transactions among the commands.
    pub has_transactions: bool,
}

impl Lane {
    fn push(&mut self, Source { db, offset }: Source, args: Args<'_>) {
        if self.commands.is_empty() {
            (self.first_db, self.db) = (db, db);
        }
        if self.db != db {
            self.db = db;
            self.commands.push(OwnedBatch::of(&[b"SELECT", db.to_string().as_bytes()]).args(0));
        }
        self.commands.push(args);
        self.offsets.resize(self.commands.len(), offset);
    }
}

/// The window that is being put together.
pub struct Window {
    homes: Homes,
    /// By core: the slices that it holds, and its commands.
    held: Vec<u64>,
    lanes: Vec<Lane>,
    /// The cores that have commands, one bit each.
    used: u64,
    /// Whether core 0 runs all commands, with all keys of the node.
    is_alone: bool,
    /// The published messages that wait for the writes of several cores.
    messages: Lane,
    commands: usize,
    /// The number of commands in the longest lane.
    longest: usize,
}

impl Window {
    /// Returns an empty window for a node with so many cores.
    pub fn new(homes: Homes, cores: u8) -> Window {
        Window {
            held: (0..cores).map(|core| homes.slices_of(core)).collect(),
            homes,
            lanes: (0..cores).map(|_| Lane::default()).collect(),
            used: 0,
            is_alone: false,
            messages: Lane::default(),
            commands: 0,
            longest: 0,
        }
    }

    /// Returns whether the window has no command.
    pub fn is_empty(&self) -> bool {
        self.used == 0
    }

    /// Returns whether one core runs the window with all keys of the node.
    pub fn is_alone(&self) -> bool {
        self.is_alone
    }

    /// Returns whether the window has as many commands as other work on the cores may wait for.
    pub fn is_full(&self, has_readers: bool) -> bool {
        let most = if self.is_alone && has_readers { ALONE } else { COMMANDS_OF_CORE };
        self.longest >= most || self.commands >= COMMANDS
    }

    /// Returns the table by which the window is divided.
    pub fn homes(&self) -> &Homes {
        &self.homes
    }

    /// Returns the core that runs a command on these slices, of which there is at least one. Returns `None` if several cores have them.
    pub fn core_of(&self, slices: u64) -> Option<u8> {
        if self.is_alone {
            return Some(0);
        }
        let core = self.homes.of_slice(slices.trailing_zeros() as u8);
        (slices & !self.held[usize::from(core)] == 0).then_some(core)
    }

    /// Lets one core run the window with all keys, and returns that core. Returns `None` if the window has commands already.
    pub fn take_all_keys(&mut self) -> Option<u8> {
        self.is_alone |= self.is_empty();
        self.is_alone.then_some(0)
    }

    /// Notes that a transaction follows for a core.
    pub fn begin_transaction(&mut self, core: u8) {
        self.used |= 1 << core;
        self.lanes[usize::from(core)].has_transactions = true;
    }

    /// Saves the copies of a lane that grows by doubling. The window will have about `bytes` more, from this command on.
    pub fn make_room(&mut self, core: u8, args: Args<'_>, bytes: usize) {
        let commands = &mut self.lanes[usize::from(core)].commands;
        if commands.is_empty() && args.iter().any(|arg| arg.len() >= LONG_ARGUMENT) {
            commands.reserve(bytes / self.homes.holders().count_ones() as usize);
        }
    }

    /// Adds a command for a core.
    pub fn push(&mut self, core: u8, source: Source, args: Args<'_>) {
        self.used |= 1 << core;
        let lane = &mut self.lanes[usize::from(core)];
        lane.push(source, args);
        (self.commands, self.longest) = (self.commands + 1, self.longest.max(lane.commands.len()));
    }

    /// Adds a command that publishes a message.
    pub fn push_message(&mut self, source: Source, args: Args<'_>) {
        if self.used.count_ones() <= 1 {
            return self.push(ones(self.used).next().unwrap_or(0), source, args);
        }
        self.messages.push(source, args);
        (self.commands, self.longest) = (self.commands + 1, self.longest.max(self.messages.commands.len()));
    }

    /// Empties the window. Calls `each` with the commands of each core, and returns the messages that run after them.
    pub fn close(&mut self, mut each: impl FnMut(u8, Lane)) -> Option<Lane> {
        ones(self.used).for_each(|core| each(core, std::mem::take(&mut self.lanes[usize::from(core)])));
        (self.used, self.is_alone, self.commands, self.longest) = (0, false, 0, 0);
        (!self.messages.commands.is_empty()).then(|| std::mem::take(&mut self.messages))
    }
}
