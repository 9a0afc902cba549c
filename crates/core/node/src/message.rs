//! Messages from core to core.
//!
//! Requests ask a core for something and may have to wait for room in its ring; answers always have
//! room, since the core that asked has reserved it (rule R6). Everything large is behind a `Box`, so that a
//! message is a few words.

use crate::blocking::waiters::{Ticket, WaitId, WaitedKey};
use crate::clients::presence::{Delay, Presence};
use crate::control::HeldBy;
use crate::flow::BatchFlow;
use crate::ids::ConnId;
use crate::large_values::migrate::Moving;
use crate::loans::mixed::Mixed;
use crate::order::share::Commands;
use crate::parking::{Instruction, MovingSlices, Progress};
use crate::relocation::{MoveMessage, Newcomer};
use crate::replication::errand::Ran;
use crate::replication::lane::Lane;
use crate::replication::own_keys::OwnKey;
use crate::tours::all_keys::Running;
use commands::budget::{self, Budget, NoRoom, SMALL};
use commands::facts::MoveCheck;
use commands::later::{Dumping, Restored, Restoring};
use commands::{Gathered, Session, Steps};
use engine::{Found, LentCore, Reading, SnapshotFormat};
use keyspace::{FreeChain, LentSlot};
use replication::log::Sealed;
use resp::{OwnedBatch, Reply};
use slot::{Slot, SlotSet};
use std::sync::Arc;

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
    Ask(Box<crate::searches::Asked>),
    /// Answer, to the core of a query.
    Told(Box<crate::searches::Answered>),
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

/// The keys for which the next command of a batch waits.
#[derive(Debug)]
pub struct KeyWait {
    /// The number of the wait, unique in the node.
    pub number: u64,
    /// The keys, in whose queues it has a place.
    pub keys: Vec<(Slot, WaitedKey)>,
    /// When it gives up, unix milliseconds.
    pub until_ms: Option<u64>,
    /// The argument that has set that time.
    pub timeout: commands::blocking::Timeout,
    /// When it is tried again although no key has changed, unix milliseconds.
    pub retry_ms: Option<u64>,
    /// The command has been tried and waits. Otherwise it is about to be tried.
    pub is_parked: bool,
    /// The memory of its tickets, if they are many.
    pub memory: Option<budget::Claim>,
}

impl KeyWait {
    /// Claims the memory of the tickets. Fails if they are many, and there is no room.
    pub fn claim_memory(&mut self, budget: &Arc<Budget>) -> Result<(), NoRoom> {
        match self.keys.iter().map(|(_, key)| key.memory()).sum::<usize>() {
            ..=SMALL => Ok(()),
            bytes => self.memory.get_or_insert_with(|| budget.claim()).resize(bytes),
        }
    }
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

/// Commands of one connection on their way (rule R8): a connection has at most one.
#[derive(Debug)]
pub struct Batch {
    /// The core that owns the connection.
    pub origin: u8,
    /// The connection.
    pub conn: ConnId,
    /// The client's state, which travels with the batch. The connection's core keeps a copy from the departure.
    pub session: Session,
    /// The commands, with their bytes.
    pub commands: OwnedBatch,
    /// The first that has not run.
    pub next: usize,
    /// The look-up of the first command, from its departure until it is planned.
    pub found: Option<Found>,
    /// The replies so far.
    pub reply: Reply,
    /// Their part of the buffer budget.
    pub flow: BatchFlow,
    /// The highest log number of what it wrote or read; numbers of this turn are filled in by the seal.
    pub highest: u64,
    /// Slots that its next command reads beyond those of its keys, once some of them were found elsewhere.
    pub reach: Option<Box<SlotSet>>,
    /// The keys for which the next command waits, from the first time that it found nothing until it is answered.
    pub wait: Option<Box<KeyWait>>,
    /// Nobody may see some of its commands done and others not.
    pub atomic: bool,
    /// The commands for which it borrows slots instead of travelling.
    pub mixed: Mixed,
    /// The transaction that runs command by command, if one does.
    pub transaction: Option<Box<Running>>,
    /// How far its next command is, if that takes steps.
    pub work: Option<Box<Work>>,
    /// When the control plane was asked about its next command, in unix microseconds.
    pub asked_us: u64,
    /// Whether its client has left.
    pub presence: Presence,
    /// For what it has waited.
    pub delay: Delay,
    /// For what it waits at present.
    pub waiting: crate::waits::Waiting,
}

/// A command that takes steps (`large_values/jobs.rs`).
pub enum Work {
    /// The work has not begun: the batch travels to the core that does it.
    Begin(Steps),
    /// A value is being written as a payload.
    Dump(Reading, Dumping),
    /// A payload is being read.
    Restore(Restoring),
    /// The value has been read from the payload. The command runs next.
    Restored(Restored),
    /// The command runs a script that has not ended.
    Script,
    /// The command runs next. It needs no steps.
    AtOnce,
    /// Keys are on their way to another server.
    Migrate(Box<Moving>),
    /// All cores have told their part of its reply, which waits for what the control plane knows.
    Gathered(Box<Gathered>),
    /// The batch is an errand whose commands run in these lanes.
    Lanes(Vec<Lane>),
}

impl std::fmt::Debug for Work {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Work::Begin(_) => "begins",
            Work::Dump(..) => "dumps",
            Work::Restore(_) => "restores",
            Work::Restored(_) => "has restored",
            Work::Script => "runs a script",
            Work::AtOnce => "takes no steps",
            Work::Migrate(_) => "migrates",
            Work::Gathered(_) => "is to be worded",
            Work::Lanes(_) => "has lanes",
        })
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

/// Why a tour that has closed the cores does nothing but open them. The later reason decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CalledOff {
    /// Writes were shut out meanwhile, or a key is busy: the tour begins anew.
    ForAMoment,
    /// A script has a core for long, and whether it is a function: the command is refused.
    BusyScript(bool),
}

/// A core is closed for a tour.
pub struct Closed {
    /// The tour's name.
    pub tour: u64,
    /// Why the tour is to be called off, if it is.
    pub called_off: Option<CalledOff>,
    /// All keys of the core, if the tour wants them.
    pub keys: Option<LentCore>,
}

/// The keys of a core come back to it.
pub struct Reopened {
    /// The keys.
    pub keys: LentCore,
    /// Whatever was changed in them has no higher log number.
    pub highest: u64,
}

/// Why a tour is made.
#[derive(Clone, Debug)]
pub enum Purpose {
    /// For the next command of its batch.
    Command,
    /// For a command that a script has called. The script waits on the batch's core, which has all keys.
    Script,
    /// To have all keys of the node for a transaction. No core is visited: all of them lend their keys.
    Transaction,
    /// To divide what was changed before from what will be changed after (rule R2).
    Cut(Cut),
}

/// A cut: one moment in the history of all cores.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cut {
    /// The name of the cut, in the log too.
    pub id: u64,
    /// Whether the words of changes are kept from here on.
    pub keep_log: bool,
    /// Whether the keys as they are now are written out, and in which format.
    pub snapshot: Option<SnapshotFormat>,
    /// The slots that are exported from here on. If there are any, only their keys are written out.
    pub exported: Option<std::sync::Arc<slot::SlotSet>>,
}

/// A visit of cores in ascending order.
#[derive(Debug)]
pub struct Tour {
    /// Its name among those that have cores closed, unique in the node.
    pub name: u64,
    /// Why.
    pub purpose: Purpose,
    /// The cores that it closes and visits, one bit each. Core 0 is always among them.
    pub cores: u64,
    /// Whether all cores have been closed for it, and its visit opens each that it has.
    pub locked: bool,
    /// Why it does nothing but open the cores, if that is so.
    pub called_off: Option<CalledOff>,
    /// The reading of the stopwatch at which the first of several active cores was closed for it.
    pub stopped_ns: Option<u64>,
    /// The sum of what the visits have told.
    pub gathered: Gathered,
    /// Whether clients have moved from core to core meanwhile.
    pub moves: MoveCheck,
    /// The batch whose next command it is.
    pub batch: Box<Batch>,
}

impl Tour {
    /// Returns a tour that has not begun.
    pub fn new(name: u64, purpose: Purpose, cores: u64, locked: bool, batch: Box<Batch>) -> Box<Tour> {
        let gathered = Gathered::default();
        Box::new(Tour {
            name,
            purpose,
            cores,
            locked,
            called_off: None,
            stopped_ns: None,
            gathered,
            moves: MoveCheck::default(),
            batch,
        })
    }
}
