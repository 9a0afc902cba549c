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
//! 4. If clients read meanwhile, all lanes share one excerpt, and neighbouring commands are copied in one piece. Otherwise each lane
//!    is an errand, and has its own.

use super::WINDOW;
use super::excerpt::{Excerpt, Source};
use super::marks::Mark;
use node::{Lane, Pick};
use resp::{Args, Batch, OwnedBatch};
use slot::{Homes, ones};
use std::ops::Range;

/// A window is full when it has so many commands in one lane, or for each active core, or so many in all.
const COMMANDS_OF_CORE: usize = 1024;
const COMMANDS: usize = 8 * COMMANDS_OF_CORE;
/// Commands that one core runs with all keys of the node, about. Readers wait for less than a millisecond.
const ALONE: usize = 256;
/// Commands that are added at once. A lane may get so many beyond its limit.
const RUN: usize = 128;

/// If the first command of an excerpt has an argument of this length, it gets room for its part of the window at once.
const LONG_ARGUMENT: usize = 1 << 10;

/// The commands of one errand.
pub struct Part {
    /// The slice to whose core it goes.
    pub slice: u8,
    pub excerpt: Excerpt,
    /// Its lanes, if it has several.
    pub lanes: Vec<Lane>,
}

/// What a window has, when it has ended.
pub struct Closed {
    pub parts: Vec<Part>,
    /// The messages that run after them.
    pub messages: Option<Excerpt>,
    /// Whether one core runs the only lane with all keys of the node.
    pub is_alone: bool,
    /// Whether there are transactions among the commands, of which nobody may see a half.
    pub has_transactions: bool,
}

/// The commands of each lane, and how many more a window takes.
struct Picks {
    /// By slice.
    lanes: Vec<Vec<Pick>>,
    /// The lanes that have commands, one bit each.
    used: u64,
    left: usize,
}

impl Picks {
    #[inline]
    fn push(&mut self, slice: u8, command: usize, db: u16, is_further_part: bool) {
        let lane = &mut self.lanes[usize::from(slice)];
        lane.push(Pick { command: command as u32, db, is_further_part });
        self.used |= 1 << slice;
        self.left = if lane.len() < COMMANDS_OF_CORE { self.left.saturating_sub(1) } else { 0 };
    }
}

/// The window that is being put together.
pub struct Window {
    homes: Homes,
    has_readers: bool,
    /// By slice. With readers, only the first one is used.
    excerpts: Vec<Excerpt>,
    /// The commands of a window that has run, for their memory.
    spare: OwnedBatch,
    picks: Picks,
    is_alone: bool,
    has_transactions: bool,
    messages: Excerpt,
}

impl Window {
    /// Returns an empty window for a node with so many cores.
    pub fn new(homes: Homes, cores: u8, has_readers: bool) -> Window {
        Window {
            picks: Picks { lanes: vec![Vec::new(); cores.into()], used: 0, left: most_commands(&homes) },
            homes,
            has_readers,
            excerpts: (0..cores).map(|_| Excerpt::default()).collect(),
            spare: OwnedBatch::new(),
            is_alone: false,
            has_transactions: false,
            messages: Excerpt::default(),
        }
    }

    /// Returns whether the window has no command.
    pub fn is_empty(&self) -> bool {
        self.picks.used == 0 && self.messages.commands.is_empty()
    }

    /// Returns whether the window has as many commands as other work on the cores may wait for.
    #[inline]
    pub fn is_full(&self) -> bool {
        self.picks.left == 0
    }

    /// Returns whether all commands go into the first lane, whatever their keys are.
    #[inline]
    pub fn has_one_lane(&self) -> bool {
        self.is_alone || self.has_one_core()
    }

    /// Returns whether one core has all slices.
    #[inline]
    pub fn has_one_core(&self) -> bool {
        self.homes.are_all_at(0)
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

    /// Lets one core run the window with all keys. Returns `false` if it has commands in other lanes already.
    pub fn take_all_keys(&mut self) -> bool {
        if self.is_empty() {
            (self.is_alone, self.picks.left) =
                (true, if self.has_readers { ALONE } else { COMMANDS_OF_CORE });
        }
        self.is_alone
    }

    /// Notes that the window has a transaction.
    pub fn note_transaction(&mut self) {
        self.has_transactions = self.has_readers;
    }

    /// Adds a command to a lane. The window will have about `bytes_left` more, from this command on.
    #[inline]
    pub fn push(&mut self, lane: u8, source: Source, args: Args<'_>, bytes_left: usize) {
        let command = self.excerpt_for(lane, args, bytes_left).push(source, args);
        self.picks.push(lane, command, source.db, false);
    }

    /// Adds these arguments of a command such as MSET to a lane, as a command of their own.
    pub fn push_part(&mut self, lane: u8, source: Source, args: Args<'_>, part: Range<usize>) {
        let is_further_part = part.start > 1;
        let command = self.excerpt_for(lane, args, 0).push_part(source, args, part);
        self.picks.push(lane, command, source.db, is_further_part);
    }

    /// Adds the commands of a chunk from number `next` on, up to one that has no mark. Between transactions it also stops when the
    /// window is full, or at the byte `limit`. The bytes of the chunk begin at `start`. Returns the number of the next command.
    pub fn push_marked(
        &mut self,
        start: Source,
        chunk: (&Batch, &[u8]),
        marks: &[Mark],
        mut next: usize,
        limit: usize,
    ) -> usize {
        let frames = chunk.0.commands();
        let end = frames.partition_point(|frame| (frame.start as usize) < limit);
        let is_slice = |mark: &&Mark| matches!(mark, Mark::Slice(_));
        while next < end && !self.is_full() {
            let in_transaction = marks[next] == Mark::Begin;
            let first = next + usize::from(in_transaction);
            let most = if in_transaction { marks.len() } else { end.min(first + self.picks.left.min(RUN)) };
            let run = first..first + marks[first..most].iter().take_while(is_slice).count();
            if in_transaction {
                self.note_transaction();
            } else if run.is_empty() {
                break;
            }
            next = run.end + usize::from(in_transaction);
            if !run.is_empty() {
                let bytes_left = limit.saturating_sub(frames[first].start as usize);
                self.push_run(start, chunk, &marks[run.clone()], run, bytes_left);
            }
        }
        next
    }

    /// Adds neighbouring commands that have these marks.
    fn push_run(
        &mut self,
        start: Source,
        (chunk, bytes): (&Batch, &[u8]),
        marks: &[Mark],
        run: Range<usize>,
        bytes_left: usize,
    ) {
        let has_one_lane = self.has_one_lane();
        let lanes = marks.iter().map(|mark| match *mark {
            Mark::Slice(slice) if !has_one_lane => slice,
            _ => 0,
        });
        if self.has_readers || has_one_lane {
            let excerpt = self.excerpt_for(0, chunk.args(bytes, run.start), bytes_left);
            let first = excerpt.push_all(start, (chunk, bytes), run);
            lanes.zip(first..).for_each(|(lane, command)| self.picks.push(lane, command, start.db, false));
        } else {
            for (lane, at) in lanes.zip(run) {
                let source = Source { offset: start.offset + u64::from(chunk.commands()[at].start), ..start };
                self.push(lane, source, chunk.args(bytes, at), bytes_left);
            }
        }
    }

    /// Returns the excerpt to which a command of this lane is about to be added.
    #[inline]
    fn excerpt_for(&mut self, slice: u8, args: Args<'_>, bytes_left: usize) -> &mut Excerpt {
        let number = if self.has_readers { 0 } else { usize::from(slice) };
        if self.excerpts[number].commands.is_empty() {
            self.open(number, args, bytes_left);
        }
        &mut self.excerpts[number]
    }

    /// Begins an excerpt. Room for long commands saves the copies of one that grows by doubling.
    #[cold]
    fn open(&mut self, number: usize, first: Args<'_>, bytes_left: usize) {
        let excerpts = if self.has_readers || self.has_one_lane() { 1 } else { self.excerpts.len() };
        let commands = &mut self.excerpts[number].commands;
        *commands = std::mem::take(&mut self.spare);
        if first.iter().any(|arg| arg.len() >= LONG_ARGUMENT) {
            commands.reserve(bytes_left / excerpts);
        }
    }

    /// Adds a command that publishes a message.
    pub fn push_message(&mut self, source: Source, args: Args<'_>) {
        if self.has_one_lane() {
            return self.push(0, source, args, 0);
        }
        self.messages.push(source, args);
        self.picks.left = self.picks.left.saturating_sub(1);
    }

    /// Empties the window.
    pub fn close(&mut self) -> Closed {
        let Window { picks, excerpts, .. } = self;
        let used = std::mem::take(&mut picks.used);
        let mut part = |slice: u8, lanes| {
            let number = if self.has_readers { 0 } else { usize::from(slice) };
            Part { slice, excerpt: std::mem::take(&mut excerpts[number]), lanes }
        };
        let parts = if self.has_readers && used.count_ones() > 1 {
            // A lane keeps its memory, and the core gets a list of the right size.
            let lane = |slice| Lane { slice, picks: picks.lanes[usize::from(slice)].clone() };
            vec![part(used.trailing_zeros() as u8, ones(used).map(lane).collect())]
        } else {
            ones(used).map(|slice| part(slice, Vec::new())).collect()
        };
        for slice in ones(used) {
            let lane = &mut picks.lanes[usize::from(slice)];
            lane.clear();
            lane.shrink_to(2 * COMMANDS_OF_CORE);
        }
        picks.left = most_commands(&self.homes);
        Closed {
            parts,
            messages: (!self.messages.commands.is_empty()).then(|| std::mem::take(&mut self.messages)),
            is_alone: std::mem::take(&mut self.is_alone),
            has_transactions: std::mem::take(&mut self.has_transactions),
        }
    }

    /// Keeps the memory of commands that have run for a later window, unless it is that of several.
    pub fn reuse(&mut self, mut commands: OwnedBatch) {
        if (self.spare.memory()..=4 * WINDOW).contains(&commands.memory()) {
            commands.clear_for_reuse();
            self.spare = commands;
        }
    }

    /// Frees that memory.
    pub fn shrink(&mut self) {
        self.spare = OwnedBatch::new();
    }
}

fn most_commands(homes: &Homes) -> usize {
    COMMANDS.min(homes.holders().count_ones() as usize * COMMANDS_OF_CORE)
}
