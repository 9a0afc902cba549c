//! Puts one window of the stream together: gives each command a lane.
//!
//! ```text
//!     SET a | SET b | PUBLISH x | MSET c d | PUBLISH y   -->   slice 0: SET a, MSET c    then: PUBLISH x, PUBLISH y
//!                                                              slice 1: SET b, MSET d
//! ```
//!
//! 1. Each slice has a lane, so a window stays right wherever slices move. The table of homes only tells where to send it.
//! 2. While one core has all slices, or takes all keys for the window, there is only one lane.
//! 3. A published message stays among the writes of such a lane. Otherwise it runs when all lanes are done.

use super::WINDOW;
use node::{Lane, Source};
use resp::Args;
use slot::{Homes, ones};

/// A window is full when it has so many commands in one lane, or for each active core, or so many in all.
const COMMANDS_OF_CORE: usize = 1024;
const COMMANDS: usize = 8 * COMMANDS_OF_CORE;
/// Commands that one core runs with all keys of the node, about. Readers wait for less than a millisecond.
const ALONE: usize = 256;

/// If the first command of a lane has an argument of this length, the lane gets room for its part of the window at once.
const LONG_ARGUMENT: usize = 1 << 10;

/// What a window has, when it has ended.
pub struct Closed {
    /// The lanes that have commands.
    pub lanes: Vec<Lane>,
    /// The messages that run after them.
    pub messages: Option<Lane>,
    /// Whether one core runs the only lane with all keys of the node.
    pub is_alone: bool,
    /// Whether there are transactions among the commands.
    pub has_transactions: bool,
}

/// The window that is being put together.
pub struct Window {
    homes: Homes,
    /// By slice.
    lanes: Vec<Lane>,
    /// Lanes that have run, for their memory.
    spares: Vec<Lane>,
    /// The lanes that have commands, one bit each.
    used: u64,
    is_alone: bool,
    has_transactions: bool,
    messages: Lane,
    commands: usize,
    /// The number of commands at which the window is full.
    most: usize,
}

impl Window {
    /// Returns an empty window for a node with so many cores.
    pub fn new(homes: Homes, cores: u8) -> Window {
        Window {
            most: most_commands(&homes),
            homes,
            lanes: (0..cores).map(|_| Lane::default()).collect(),
            spares: Vec::new(),
            used: 0,
            is_alone: false,
            has_transactions: false,
            messages: Lane::default(),
            commands: 0,
        }
    }

    /// Returns whether the window has no command.
    pub fn is_empty(&self) -> bool {
        self.commands == 0
    }

    /// Returns whether the window has as many commands as other work on the cores may wait for.
    #[inline]
    pub fn is_full(&self) -> bool {
        self.commands >= self.most
    }

    /// Returns whether all commands go into the first lane, whatever their keys are.
    #[inline]
    pub fn has_one_lane(&self) -> bool {
        self.is_alone || self.homes.are_all_at(0)
    }

    /// Returns the core that has held a slice when the window began.
    pub fn holder_of(&self, slice: u8) -> u8 {
        self.homes.of_slice(slice)
    }

    /// Returns the lane of a command on these slices, of which there is at least one. Returns `None` if it needs several.
    #[inline]
    pub fn lane_of(&self, slices: u64) -> Option<u8> {
        match self.has_one_lane() {
            true => Some(0),
            false => slices.is_power_of_two().then_some(slices.trailing_zeros() as u8),
        }
    }

    /// Lets one core run the window with all keys, and returns its lane. Returns `None` if the window has commands already.
    pub fn take_all_keys(&mut self, has_readers: bool) -> Option<u8> {
        if self.is_empty() {
            (self.is_alone, self.most) = (true, if has_readers { ALONE } else { COMMANDS_OF_CORE });
        }
        self.is_alone.then_some(0)
    }

    /// Notes that a transaction follows.
    pub fn begin_transaction(&mut self) {
        self.has_transactions = true;
    }

    /// Adds a command to a lane. The window will have about `bytes_left` more, from this command on.
    #[inline]
    pub fn push(&mut self, lane: u8, source: Source, args: Args<'_>, bytes_left: usize) {
        self.lane_for(lane, args, bytes_left).push(source, args);
    }

    /// Adds these arguments of a command such as MSET to a lane, as a command of their own.
    pub fn push_part(&mut self, lane: u8, source: Source, args: Args<'_>, part: std::ops::Range<usize>) {
        self.lane_for(lane, args, 0).push_part(source, args, part);
    }

    /// Counts a command, and returns the lane to which it is about to be added.
    #[inline]
    fn lane_for(&mut self, slice: u8, args: Args<'_>, bytes_left: usize) -> &mut Lane {
        if self.used & 1 << slice == 0 {
            self.open(slice, args, bytes_left);
        }
        let lane = &mut self.lanes[usize::from(slice)];
        self.commands += 1;
        if lane.commands.len() + 1 >= COMMANDS_OF_CORE {
            self.most = 0;
        }
        lane
    }

    /// Begins a lane. Room for long commands saves the copies of a lane that grows by doubling.
    #[cold]
    fn open(&mut self, slice: u8, first: Args<'_>, bytes_left: usize) {
        let mut lane = self.spares.pop().unwrap_or_default();
        lane.slice = slice;
        if first.iter().any(|arg| arg.len() >= LONG_ARGUMENT) {
            lane.commands.reserve(bytes_left / if self.has_one_lane() { 1 } else { self.lanes.len() });
        }
        self.used |= 1 << slice;
        self.lanes[usize::from(slice)] = lane;
    }

    /// Adds a command that publishes a message.
    pub fn push_message(&mut self, source: Source, args: Args<'_>) {
        if self.has_one_lane() {
            return self.push(0, source, args, 0);
        }
        self.messages.push(source, args);
        self.commands += 1;
    }

    /// Empties the window.
    pub fn close(&mut self) -> Closed {
        let take = |slice| std::mem::take(&mut self.lanes[usize::from(slice)]);
        let lanes = ones(std::mem::take(&mut self.used)).map(take).collect();
        (self.commands, self.most) = (0, most_commands(&self.homes));
        Closed {
            lanes,
            messages: (!self.messages.commands.is_empty()).then(|| std::mem::take(&mut self.messages)),
            is_alone: std::mem::take(&mut self.is_alone),
            has_transactions: std::mem::take(&mut self.has_transactions),
        }
    }

    /// Keeps a lane that has run for a later window. All spare lanes together have the memory of a few windows at most.
    pub fn reuse(&mut self, mut lane: Lane) {
        if self.spares.len() < self.lanes.len() && lane.commands.memory() <= 4 * WINDOW / self.lanes.len() {
            lane.clear();
            self.spares.push(lane);
        }
    }

    /// Frees the spare lanes.
    pub fn shrink(&mut self) {
        self.spares.clear();
    }
}

fn most_commands(homes: &Homes) -> usize {
    COMMANDS.min(homes.holders().count_ones() as usize * COMMANDS_OF_CORE)
}
