//! Messages from core to core.
//!
//! Requests ask a core for something and may have to wait for room in its ring; answers always have
//! room, since the core that asked has reserved it (rule R6). Everything large is behind a `Box`, so that a
//! message is a few words.
//!
//! The files of this folder have the types that messages carry, between cores and to the control plane. They import no subject.

pub(crate) mod batch;
pub(crate) mod divided;
pub(crate) mod errand;
pub(crate) mod lane;
pub(crate) mod load;
pub(crate) mod migrate;
pub(crate) mod parking;
pub(crate) mod presence;
pub(crate) mod relocation;
pub(crate) mod searches;
pub(crate) mod tour;
pub(crate) mod waiters;

use crate::control::HeldBy;
use crate::ids::ConnId;
use crate::message::batch::Batch;
use crate::message::divided::Commands;
use crate::message::errand::Ran;
use crate::message::parking::{Instruction, MovingSlices, Progress};
use crate::message::relocation::{MoveMessage, Newcomer};
use crate::message::tour::{Closed, Reopened, Tour};
use crate::message::waiters::{Ticket, WaitId, WaitedKey};
use keyspace::{FreeChain, LentSlot};
use replication::log::Sealed;
use slot::Slot;

/// From one core to another.
pub enum Message {
    /// Request: run the next commands of this batch.
    Batch(Box<Batch>),
    /// Request: it is your turn in this tour.
    Tour(Box<Tour>),
    /// Request: this connection is yours.
    Newcomer(Box<Newcomer>),
    /// Answer: a step of the move of a connection.
    Move(Box<MoveMessage>),
    /// From core 0: the next step in a change of the active cores.
    Parking(Instruction),
    /// To core 0: how far the sender is with that change.
    ParkingProgress(Progress),
    /// These slices are yours.
    Slices(Box<MovingSlices>),
    /// Answer: the batch is home again.
    Done(Box<Batch>),
    /// Answer, to the owner of an entry: all commands of your share have run.
    Answered(Box<Commands>),
    /// Answer, to the owner of the entry with this number: the log of your share, which has late commands.
    Part(Box<(u32, Sealed)>),
    /// Answer, to the owner of a window: all commands of a lane have run.
    LaneRan(Box<Ran>),
    /// Answer, to the runner: your loan.
    Lent(Box<Lent>),
    /// Answer, to the home core: slots that were lent.
    Return(Box<Returned>),
    /// Answer: this core is closed for your tour.
    Closed(Box<Closed>),
    /// To all others: the script that has all keys takes long, and whether it is a function.
    SlowScript(bool),
    /// Answer, to its home: all keys that a core has lent.
    Reopen(Box<Reopened>),
    /// Answer: the tour is home again.
    Gathered(Box<Tour>),
    /// Answer: blocks of yours that were freed here (rule R11).
    Frees(FreeChain),
    /// Answer, to the home of a slot that was lent: a client waits for a key of yours.
    Register(Box<(Slot, WaitedKey, Ticket)>),
    /// Answer, to the home of a key: this client waits for it no more.
    Forget(Box<(Slot, WaitedKey, WaitId)>),
    /// Answer, to the home of a key: the command of this client, which you sent away, was tried in vain.
    Tried(Box<(WaitedKey, WaitId)>),
    /// Answer, to the home of a key: look again whether it can serve somebody.
    Look(Box<(Slot, WaitedKey)>),
    /// To a core that may not have read all that clients have sent to it: read it, and answer with this number.
    Read(u64),
    /// Answer: what had come is read.
    HasRead(u64),
    /// The sender holds writes for this demand, and all that it has put into the order are answered.
    WritesDone(HeldBy, u64),
    /// To all others: these clients of the sender have closed, and keep new ones out.
    Abandoned(Box<[ConnId]>),
    /// To its home: a client has written this key to a replica, and it will expire.
    OwnKey(Box<OwnKey>),
    /// To the holder of some slices: a wave of a query.
    Ask(Box<crate::message::searches::Asked>),
    /// Answer, to the core of a query.
    Told(Box<crate::message::searches::Answered>),
    /// Answer, to a client's own core: a key that it waits for is ready.
    Claim(Box<Claim>),
    /// Answer, to the home of the key that was claimed for.
    Claimed(Box<Claimed>),
}

/// A home core asks for the batch of a client that waits for one of its keys.
#[derive(Debug)]
pub struct Claim {
    /// The key's slot, which is locked meanwhile.
    pub slot: Slot,
    /// The key.
    pub key: WaitedKey,
    /// The wait whose batch is claimed.
    pub wait: WaitId,
}

/// The answer to a claim.
#[derive(Debug)]
pub struct Claimed {
    /// The same as in the claim.
    pub slot: Slot,
    /// The same as in the claim.
    pub key: WaitedKey,
    /// The same as in the claim.
    pub wait: WaitId,
    /// The batch, or why not.
    pub outcome: ClaimOutcome,
}

/// The decision of the client's own core about a claim.
#[derive(Debug)]
pub enum ClaimOutcome {
    /// Here it is.
    Batch(Box<Batch>),
    /// The batch is being tried for another key. If it comes back unserved, the core that claimed it is told to look
    /// again.
    Later,
    /// The wait is over.
    Gone,
}

impl Message {
    /// Whether it goes by the ring that always has room.
    pub fn is_answer(&self) -> bool {
        !matches!(self, Message::Batch(_) | Message::Tour(_) | Message::Newcomer(_))
    }

    /// Returns the core that has to get the message, if it concerns a key or a page. Its slice may have moved since it was sent.
    pub(crate) fn home(&self, homes: &slot::Homes) -> Option<u8> {
        match self {
            Message::Forget(forgotten) => Some(homes.of(forgotten.0)),
            Message::Look(look) => Some(homes.of(look.0)),
            Message::Tried(tried) => Some(homes.of(slot::slot_of(&tried.0.key))),
            Message::Frees(chain) => Some(homes.of_slice(chain.owner())),
            _ => None,
        }
    }

    /// The log number that it carries, if any: what it tells of has no higher one.
    pub(crate) fn highest_mut(&mut self) -> Option<&mut u64> {
        match self {
            Message::Batch(batch) | Message::Done(batch) => Some(&mut batch.highest),
            Message::Tour(tour) | Message::Gathered(tour) => Some(&mut tour.batch.highest),
            Message::Answered(commands) => Some(&mut commands.highest),
            Message::Return(returned) => Some(&mut returned.highest),
            Message::Claimed(claimed) => match &mut claimed.outcome {
                ClaimOutcome::Batch(batch) => Some(&mut batch.highest),
                ClaimOutcome::Later | ClaimOutcome::Gone => None,
            },
            Message::Newcomer(newcomer) => Some(&mut newcomer.connection.highest),
            Message::Reopen(reopened) => Some(&mut reopened.highest),
            Message::Lent(lent) => Some(&mut lent.highest),
            Message::Told(answered) => Some(&mut answered.highest),
            Message::Slices(slices) => Some(&mut slices.highest),
            Message::Closed(_)
            | Message::LaneRan(_)
            | Message::Part(_)
            | Message::Parking(_)
            | Message::ParkingProgress(_)
            | Message::Frees(_)
            | Message::Move(_)
            | Message::Register(_)
            | Message::Forget(_)
            | Message::Tried(_)
            | Message::Look(_)
            | Message::WritesDone(..)
            | Message::Read(_)
            | Message::HasRead(_)
            | Message::Abandoned(_)
            | Message::OwnKey(_)
            | Message::Ask(..)
            | Message::SlowScript(_)
            | Message::Claim(_) => None,
        }
    }
}

/// Slots that a core lends.
pub struct Lent {
    /// The name of the loan.
    pub loan: u64,
    /// The core's slots, detached.
    pub slots: Vec<(Slot, LentSlot)>,
    /// The core lends nothing at present. The batch is to wait there.
    pub refused: bool,
    /// No change of these slots has a higher log number.
    pub highest: u64,
}

/// Slots that were lent.
pub struct Returned {
    /// The slots with their keys.
    pub slots: Vec<(Slot, LentSlot)>,
    /// Whatever was changed in them has no higher log number.
    pub highest: u64,
}

/// A key that a client wrote to a replica.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct OwnKey {
    /// Unix milliseconds.
    pub(crate) expiry: u64,
    pub(crate) db: u16,
    pub(crate) key: Vec<u8>,
}
