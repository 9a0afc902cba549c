//! The part of one core in an entry of the node's order (`order`), and its answer.
//!
//! An entry is a group of shares, one for each core that it concerns. All of them have the same [`Stamp`], which tells the
//! entry's place.

use crate::ids::ConnId;
use crate::message::divided::Commands;
use crate::message::lane::Lane;
use cross_core::order::Stamp;
use replication::sync::Shown;
use resp::OwnedBatch;
use slot::Slot;
use state::clients::StreamErrors;
use state::flow::budget::Claim;
use state::pushes::subscribers::Push;
use std::ops::Range;
use std::sync::Arc;

/// One core's part of an entry.
pub struct Share {
    /// Where it stands.
    pub stamp: Arc<Stamp>,
    /// The core's task.
    pub task: Task,
}

/// The pushes of one entry, which all its cores share, and the claim for their memory.
pub type Posted = Arc<(Vec<Arc<Push>>, Claim)>;

/// The task of a core at the place of an entry.
pub enum Task {
    /// Commands whose keys it has.
    Commands(Box<Commands>),
    /// Commands of the primary's stream whose keys it has.
    Lanes(Box<LanesOfCore>),
    /// The core lends slots.
    Lend(Arc<Loan>),
    /// The core runs no commands until the tour has visited it (rule R4).
    Close(Closing),
    /// Nothing but to seal the number: it is the entry's owner.
    Seal,
    /// The core gives these to its clients. The number is the core from which they come.
    Push(u8, Posted),
}

/// One of the connections whose commands an entry has.
#[derive(Debug)]
pub struct Member {
    /// Which.
    pub conn: ConnId,
    /// The connection's commands, as places in the entry's list of sources.
    pub commands: Range<usize>,
    /// Cores that have not answered it, one bit each.
    pub missing: u64,
    /// Commands that it sent behind these, which could not be divided.
    pub rest: Option<OwnedBatch>,
    /// What the replies show that have come.
    pub shown: Shown,
}

/// A key that may be changed. A loan names no key that it only reads.
pub type ChangedKey = crate::large_values::needs::Need<Vec<u8>>;

/// Slots that a core borrows.
#[derive(Debug)]
pub struct Loan {
    /// Unique in the node.
    pub id: u64,
    /// The core that borrows the slots.
    pub runner: u8,
    /// Home core and slot, ascending, each once.
    pub slots: Vec<(u8, Slot)>,
    /// The keys that may be changed.
    pub changed: Vec<ChangedKey>,
}

impl Loan {
    /// The slots of one home.
    pub fn slots_of(&self, home: u8) -> impl Iterator<Item = Slot> + '_ {
        let from = self.slots.partition_point(|(of, _)| *of < home);
        self.slots[from..].iter().take_while(move |(of, _)| *of == home).map(|(_, slot)| *slot)
    }

    /// The cores that lend some.
    pub fn homes(&self) -> impl Iterator<Item = u8> + '_ {
        self.slots.chunk_by(|(a, _), (b, _)| a == b).map(|group| group[0].0)
    }
}

/// A tour wants to find a core closed.
#[derive(Clone, Copy, Debug)]
pub struct Closing {
    /// The tour's name, unique in the node.
    pub tour: u64,
    /// The core that makes the tour.
    pub owner: u8,
    /// The tour writes: it is called off if writes are refused or held.
    pub writes: bool,
    /// The tour wants all keys of the core.
    pub takes_keys: bool,
    /// The tour is called off if a command that stands before it in the order is late.
    pub is_exact: bool,
}

/// The lanes of one core in a window.
pub struct LanesOfCore {
    pub(crate) owner: u8,
    pub(crate) ticket: u64,
    /// The commands of all lanes. The lane that ends last has the only reference.
    pub(crate) commands: Arc<OwnedBatch>,
    /// The errand's rules for errors.
    pub(crate) errors: StreamErrors,
    pub(crate) lanes: Vec<Lane>,
}
