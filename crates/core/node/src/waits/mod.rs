//! Why a batch waits, and what wakes it.
//!
//! `Core::park` is the only place that parks a batch, and `Core::wake` has the table from events to batches. A batch that is
//! woken plans its command again, so to wake one too early does no harm.
//!
//! | it waits for | it is kept by | it goes on when |
//! |---|---|---|
//! | [`Wait::Slot`] | `Locks` | the slot is released, after those who came earlier |
//! | [`Wait::Core`] | `Locks` | the tour or script is done with the core, or [`Event::ScriptIsStuck`] |
//! | [`Wait::BusyKey`] | `Busy` | [`Event::KeyReleased`], [`Event::KeysChangeHands`] |
//! | [`Wait::Loan`] | `Loans` | all homes have answered: it runs with the borrowed slots |
//! | [`Wait::Subscribers`], [`Wait::Eviction`] | `Hearing` | [`Event::Heard`] |
//! | [`Wait::ControlPlane`] | its connection, or `Inquiries` | the control plane answers |
//! | [`Wait::Data`] | its connection | the home of a key claims it, or its time is over |
//! | [`Wait::Gate`] | [`Parked`] | a condition of the gates ends ([`Parked::has_gate_opened`]), [`Event::AskGatesAgain`], [`Event::ScriptIsStuck`], it is in a portion (`throttle.rs`), or its client has left (`presence.rs`, `half_closed.rs`) |
//! | [`Queue::Room`] | [`Parked`] | [`Event::RoomInOrder`] |
//! | [`Queue::Report`] | [`Parked`] | [`Event::ReportsHold`] |
//! | [`Queue::Tick`] | [`Parked`] | [`Event::Tick`], at random |
//! | [`Queue::Migration`] | [`Parked`] | [`Event::RoomForMigration`] |
//! | [`Queue::AllKeys`] | [`Parked`] | the batch before it is done with all keys |
//! | [`Queue::Step`], [`Queue::Script`] | [`Parked`] | a turn ends: the first one does a step |
//!
//! [`Wait::reason`] gives each wait its reason, under which INFO shows its time.
//!
//! A batch that makes a tour does not wait by itself: it is a part of the tour (`tours`).

pub mod locks;
pub(crate) mod reports;

use crate::loans::Wanted;
use crate::message::batch::Batch;
use commands::Table;
use engine::{Engine, Gates, Hold, Shut};
use slot::Slot;
use state::statistics::{WaitReason, WaitTimes};
use std::collections::VecDeque;

/// The most bytes of commands in a short batch.
const SHORT_BYTES: usize = 16 << 10;

/// What the next command of a batch waits for.
#[derive(Debug)]
pub enum Wait {
    /// A slot of this core that is locked, or the core while it is closed.
    Slot(Slot),
    /// The core as a whole, to borrow slots.
    Core,
    /// A busy key of this core, with its database.
    BusyKey(u16, Vec<u8>),
    /// Slots of several cores.
    Loan(Box<Wanted>),
    /// All cores have read what clients had sent to them: the errand publishes, and some may have subscribed.
    Subscribers,
    /// All other cores have had a turn, in which they evict keys. The batch has no command left.
    Eviction,
    /// The answer of the control plane.
    ControlPlane,
    /// Data in one of its keys, as BLPOP does.
    Data,
    /// The end of this reason, in [`Queue::Gate`].
    Gate(WaitReason),
    /// Its turn in another queue.
    In(Queue),
}

impl Wait {
    /// Returns why the client waits, unless its own command takes that time.
    pub fn reason(&self) -> Option<WaitReason> {
        Some(match self {
            Wait::Gate(reason) => *reason,
            Wait::BusyKey(..) | Wait::In(Queue::Tick) => WaitReason::BusyKey,
            Wait::Slot(_) | Wait::Core | Wait::In(Queue::AllKeys) => WaitReason::Locks,
            Wait::Loan(_) | Wait::Subscribers | Wait::Eviction => WaitReason::OtherCores,
            Wait::In(Queue::Room | Queue::Report) => WaitReason::OtherCores,
            Wait::In(Queue::Migration) => WaitReason::Migration,
            Wait::ControlPlane | Wait::Data | Wait::In(Queue::Step | Queue::Script) => return None,
            Wait::In(Queue::Gate) => unreachable!("a wait at a gate has its reason"),
        })
    }
}

/// A queue in which batches wait for the same thing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Queue {
    /// For a gate that is shut for a while: CLIENT PAUSE, writes that are held back, a short load.
    Gate,
    /// For room to make an entry of the order, or for slices that move.
    Room,
    /// For the other cores to apply what the last reply shows (`reports.rs`).
    Report,
    /// For another try, after their tour was called off.
    Tick,
    /// For room for the payloads of MIGRATE.
    Migration,
    /// For all keys of the node, which this core has or has asked for.
    AllKeys,
    /// For the next step of a command that takes many turns.
    Step,
    /// For the next step of the script that has this core. There is at most one.
    Script,
}

/// Something has happened for which batches may wait.
pub enum Event {
    /// Commands at the gates may get another answer, although no gate has opened: other slots are held, or the routing has changed.
    AskGatesAgain,
    /// No ring of shares is crowded, or slices have moved.
    RoomInOrder,
    /// All cores have applied what reports show, or have had their time.
    ReportsHold,
    /// A tenth of a second has passed.
    Tick,
    /// A MIGRATE has come or ended.
    RoomForMigration,
    /// This hold on a busy key has ended.
    KeyReleased(Hold),
    /// Busy keys may have become another's business: slots have a new owner, or databases are exchanged.
    KeysChangeHands,
    /// The keys or slots that this core has lent are back, or it has given back those of others.
    KeysAtHome,
    /// A script has passed `busy-reply-threshold`: commands that wait for it are refused.
    ScriptIsStuck,
    /// The other cores have had the turn for which this batch has waited.
    Heard(Box<Batch>),
}

/// The batches in all [`Queue`]s of a core, first come first served.
#[derive(Default)]
pub struct Parked {
    queues: [VecDeque<Box<Batch>>; Queue::Script as usize + 1],
    /// For how many ticks batches have waited in [`Queue::Gate`] since a gate has last opened.
    pub gate_ticks: u32,
    /// The [conditions](Gates::conditions) that have held since the first of these batches came.
    conditions: u32,
}

impl Parked {
    /// Notes the state of the gates at which batches wait.
    pub fn note_gates(&mut self, gates: &Gates) {
        self.conditions = gates.conditions() | if self.has(Queue::Gate) { self.conditions } else { 0 };
    }

    /// Returns whether a condition has ended for which the batches at the gates may wait.
    #[inline]
    pub fn has_gate_opened(&self, gates: &Gates) -> bool {
        self.has(Queue::Gate) && self.conditions & !gates.conditions() != 0
    }

    /// Returns whether a batch waits at a gate for this reason.
    pub fn waits_for(&self, reason: WaitReason) -> bool {
        self.queues[Queue::Gate as usize].iter().any(|batch| batch.waiting.reason() == Some(reason))
    }

    /// Returns why this core of a primary takes no writes: the code of the error, or the name of the wait.
    pub fn write_obstacle(&self, engine: &Engine) -> Option<String> {
        use WaitReason::{Eviction, FullTurn, Indexes, LogBacklog, SlowReplica};
        let facts = engine.facts();
        if !facts.role().is_primary() || facts.routing.as_ref().is_some_and(|map| map.mine.is_empty()) {
            return None;
        }
        let reason = match engine.admit_any_write() {
            Err(Shut::Refused(error)) => return Some(error.code()),
            // Under load these gates open and shut all the time, and others hold only some writes. So the queue decides.
            Ok(()) | Err(Shut::Waits(FullTurn | LogBacklog | SlowReplica | Indexes | Eviction)) => {
                let is_stuck = u64::from(self.gate_ticks) * crate::TICK_MS >= WaitReason::STUCK_MS;
                self.queues[Queue::Gate as usize].front().filter(|_| is_stuck)?.waiting.reason()?
            }
            Err(Shut::Waits(reason)) => reason,
        };
        Some(reason.name().into())
    }

    /// Counts the time of all waits so far, so that a long one shows while it lasts.
    pub fn count_waits(&mut self, now_us: u64, times: &mut WaitTimes) {
        for batch in self.queues.iter_mut().flatten() {
            batch.waiting.change(batch.waiting.reason(), now_us, times);
        }
    }

    /// Returns how many batches wait in a queue.
    #[inline]
    pub fn count(&self, queue: Queue) -> usize {
        self.queues[queue as usize].len()
    }

    /// Whether some batch waits in a queue.
    #[inline]
    pub fn has(&self, queue: Queue) -> bool {
        self.count(queue) > 0
    }

    /// Puts a batch at the end of a queue.
    pub fn push(&mut self, queue: Queue, batch: Box<Batch>) {
        self.queues[queue as usize].push_back(batch);
    }

    /// Takes the first batch out of a queue.
    #[inline]
    pub fn pop(&mut self, queue: Queue) -> Option<Box<Batch>> {
        self.pop_if(queue, |_| true)
    }

    /// Takes the first batch out of a queue, if it may go on.
    #[inline]
    pub fn pop_if(&mut self, queue: Queue, goes_on: impl FnOnce(&mut Batch) -> bool) -> Option<Box<Batch>> {
        self.queues[queue as usize].pop_front_if(|batch| goes_on(batch))
    }

    /// Takes those batches out of a queue that are chosen. The others keep their order.
    pub fn take_if(
        &mut self,
        queue: Queue,
        mut is_chosen: impl FnMut(&Batch) -> bool,
    ) -> VecDeque<Box<Batch>> {
        let (chosen, others) = self.take(queue).into_iter().partition(|batch| is_chosen(batch));
        self.queues[queue as usize] = others;
        chosen
    }

    /// Moves batches of a few short commands to the front of a queue, up to `bytes` of commands in all. Errands keep their places.
    /// None passes a batch whose client `has_left`: that client may have sent the later batch by a new connection.
    pub fn bring_short_forward(&mut self, queue: Queue, mut bytes: usize, has_left: impl Fn(&Batch) -> bool) {
        let mut short = self.take_if(queue, |batch| {
            let left = short_bytes(batch).and_then(|own| bytes.checked_sub(own));
            bytes = left.unwrap_or_else(|| if has_left(batch) { 0 } else { bytes });
            left.is_some()
        });
        short.append(&mut self.queues[queue as usize]);
        self.queues[queue as usize] = short;
    }

    /// Takes all batches out of a queue.
    pub fn take(&mut self, queue: Queue) -> VecDeque<Box<Batch>> {
        std::mem::take(&mut self.queues[queue as usize])
    }
}

/// Returns the size of a client's remaining commands, if they are short. A script never is, because it can write any amount.
fn short_bytes(batch: &Batch) -> Option<usize> {
    let add = |bytes: usize, at| {
        let args = batch.commands.args(at);
        Table::standard().find(args).filter(|(_, row)| row.ends_at_once() && args.len() < SHORT_BYTES)?;
        Some(bytes + args.sent_len()).filter(|&bytes| bytes <= SHORT_BYTES)
    };
    batch.conn.errand().is_none().then(|| (batch.next..batch.commands.len()).try_fold(0, add))?
}
