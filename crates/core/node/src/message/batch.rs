//! A batch: commands of one connection on their way, with all that they take along from core to core (rule R8).

use crate::ids::ConnId;
use crate::message::lane::Lane;
use crate::message::migrate::Moving;
use crate::message::presence::{Delay, Presence};
use crate::message::waiters::WaitedKey;
use commands::later::{Dumping, Restored, Restoring};
use commands::{Gathered, Now, Steps};
use engine::{Found, Reading};
use resp::{OwnedBatch, Reply};
use slot::{Slot, SlotSet};
use state::clients::Session;
use state::flow::budget::{self, Budget, Holding, NoRoom, SMALL};
use state::statistics::{WaitReason, WaitTimes};
use std::sync::Arc;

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
    pub waiting: crate::message::batch::Waiting,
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

/// The flow control of a batch.
#[derive(Debug, Default)]
pub struct BatchFlow {
    /// The bytes that its connection has reserved for its replies.
    pub reserved: usize,
    /// The replies beyond these.
    pub holding: Holding,
    /// How long the replies were when they were counted last.
    pub counted: usize,
    /// Set if the batch goes home before its next command: the bytes that have to be reserved for the reply to that command.
    pub defers: Option<usize>,
}

/// The commands at the front of a batch for which one loan is cheaper than to travel.
#[derive(Clone, Copy, Debug, Default)]
pub struct Mixed {
    /// The first command of the batch that is not among them.
    pub until: usize,
}

/// A transaction that runs command by command.
#[derive(Clone, Copy, Debug)]
pub struct Running {
    /// The first command of the batch behind the transaction.
    pub(crate) until: usize,
    /// Whether the commands need all keys of the node.
    pub(crate) needs_all_keys: bool,
    /// Whether they have them.
    pub has_all_keys: bool,
    /// Whether this is a script alone, which has not begun before all keys are here.
    pub(crate) is_script: bool,
    /// CLIENT REPLY SKIP holds for all of it.
    pub(crate) is_silent: bool,
    /// The time of all commands while they have all keys. A long script makes them run in several turns.
    pub now: Option<Now>,
}

impl Running {
    /// A script that needs all keys of the node: the command in front of `until`.
    pub(crate) fn of_script(until: usize) -> Running {
        Running {
            until,
            needs_all_keys: true,
            has_all_keys: false,
            is_script: true,
            is_silent: false,
            now: None,
        }
    }

    /// An errand of so many commands that need all keys of the node.
    pub(crate) fn of_errand(commands: usize) -> Running {
        Running { is_script: false, ..Running::of_script(commands) }
    }

    /// Whether it has to run to its end.
    pub(crate) fn has_begun(&self) -> bool {
        !self.is_script || self.has_all_keys
    }
}

/// The wait of a batch, as far as its time is not counted yet.
#[derive(Clone, Copy, Debug, Default)]
pub struct Waiting(Option<(WaitReason, u64)>);

impl Waiting {
    /// Counts the wait so far, and begins another one if there is a `reason`.
    #[inline]
    pub fn change(&mut self, reason: Option<WaitReason>, now_us: u64, times: &mut WaitTimes) {
        if let Some((before, since_us)) =
            std::mem::replace(&mut self.0, reason.map(|reason| (reason, now_us)))
        {
            times.count(before, now_us.saturating_sub(since_us));
        }
    }

    /// Returns the reason, if the batch waits for one.
    pub fn reason(self) -> Option<WaitReason> {
        self.0.map(|(reason, _)| reason)
    }
}
