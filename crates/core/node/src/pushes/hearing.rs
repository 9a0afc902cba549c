//! A message reaches everybody who has subscribed before it, even if no core has read the SUBSCRIBE yet.
//!
//! Many clients do not wait for the reply of SUBSCRIBE, and go on with a connection that belongs to another core:
//!
//! ```text
//!     client   SUBSCRIBE job:7 --> core 0, which is busy
//!              GET job:7 --------> core 1: there is no result, so a message will come
//!     worker   PUBLISH job:7 ----> core 1 --Read--> core 0: reads SUBSCRIBE --HasRead--> core 1 publishes
//! ```
//!
//! 1. Commands that could miss a subscriber (`publishers.rs`) wait until each core has read what clients had sent to it. So do the
//!    messages of the cluster bus. Mostly everything has been read, and they go on in the same turn.
//! 2. A core answers in its next turn, also while a script or a tour has it. So the wait lasts as long as the longest command that
//!    is running, as in Redis. A core answers for the connections that are moving away from it, too.
//! 3. Whoever waits holds no slot, and each connection waits once at most.
//! 4. A client with a cache waits in the same way for the other cores to evict keys (`Memory::awaits_eviction`).

use crate::ids::ConnId;
use crate::message::Message;
use crate::message::batch::Batch;
use crate::outbox::Outbox;
use crate::relocation::Relocation;
use engine::Engine;
use resp::OwnedBatch;
use slot::Homes;

/// Something that waits for the cores to read.
pub(crate) enum Waiter {
    /// The next commands of a connection of this core, and since when they wait, unix microseconds.
    Commands(ConnId, OwnedBatch, u64),
    /// An errand, or a batch that waits for eviction.
    Batch(Box<Batch>),
    /// The cluster bus, with messages of other nodes.
    Bus,
}

/// Those that wait until some cores have read what had come.
struct Round {
    number: u64,
    /// The cores, one bit each.
    unread: u64,
    waiters: Vec<Waiter>,
}

/// A core waits until this one has read what had come.
struct Request {
    core: u8,
    /// The number of that core's round.
    number: u64,
    /// The turn in which the request has come, and how many moves had begun by the end of the next one.
    turn: u64,
    moves: u64,
}

/// Commands that wait to publish, and cores for which others wait.
#[derive(Default)]
pub(crate) struct Hearing {
    /// Those that have come since the last look.
    new: Vec<Waiter>,
    /// The cores that had not read everything when the shell looked, one bit each.
    unread: u64,
    /// Whether one of the new commands waits for all other active cores, whatever they have read.
    asks_all: bool,
    rounds: Vec<Round>,
    next_round: u64,
    /// Requests that are answered in the next turn.
    asked: Vec<Request>,
    /// Requests that wait for connections to arrive at other cores.
    behind_moves: Vec<Request>,
    /// The connection whose commands have waited, and are about to run.
    pub admitted: Option<ConnId>,
}

impl Hearing {
    pub fn is_empty(&self) -> bool {
        self.new.is_empty() && self.rounds.is_empty() && self.asked.is_empty() && self.behind_moves.is_empty()
    }

    /// Keeps a waiter until all cores have read what has come.
    pub fn wait(&mut self, waiter: Waiter) {
        self.new.push(waiter);
    }

    /// Keeps a batch until all other active cores have had a turn.
    pub fn wait_for_all(&mut self, batch: Box<Batch>) {
        self.asks_all = true;
        self.wait(Waiter::Batch(batch));
    }

    /// Whether the next turn has something to do for it.
    pub fn has_more(&self) -> bool {
        !self.new.is_empty() || !self.asked.is_empty()
    }

    /// Returns whether commands have come for which no core was asked yet.
    pub fn has_new(&self) -> bool {
        !self.new.is_empty()
    }

    /// Notes which cores may not have read all that clients have sent to them, one bit each.
    pub fn set_unread(&mut self, cores: u64) {
        self.unread = cores;
    }

    /// Asks the cores that may have unread commands to read them. If there is none, returns the new waiters, which can go on.
    pub fn ask_cores(
        &mut self,
        turn: u64,
        homes: &Homes,
        engine: &Engine,
        outbox: &mut Outbox,
    ) -> Vec<Waiter> {
        let waiters = std::mem::take(&mut self.new);
        let mut unread = std::mem::take(&mut self.unread) | engine.facts().node.client_cores.with_moves();
        if std::mem::take(&mut self.asks_all) {
            unread |= homes.holders() & !(1 << outbox.core());
        }
        if unread == 0 {
            return waiters;
        }
        let number = self.next_round;
        self.next_round += 1;
        for core in slot::ones(unread) {
            match core == outbox.core() {
                true => self.handle_request(core, number, turn),
                false => outbox.send(core, Message::Read(number)),
            }
        }
        self.rounds.push(Round { number, unread, waiters });
        Vec::new()
    }

    /// Notes that a core waits until this one has read all that has come by this turn.
    pub fn handle_request(&mut self, from: u8, number: u64, turn: u64) {
        self.asked.push(Request { core: from, number, turn, moves: 0 });
    }

    /// Answers the requests of earlier turns, once the connections that were moving have arrived. Returns the commands of this core
    /// that have waited only for that.
    pub fn answer_requests(
        &mut self,
        turn: u64,
        relocation: &Relocation,
        outbox: &mut Outbox,
    ) -> Vec<Waiter> {
        let moves = relocation.begun();
        self.behind_moves
            .extend(self.asked.extract_if(.., |it| it.turn < turn).map(|it| Request { moves, ..it }));
        let told: Vec<_> = self.behind_moves.extract_if(.., |it| relocation.have_ended(it.moves)).collect();
        let mut heard = Vec::new();
        for Request { core, number, .. } in told {
            match core == outbox.core() {
                true => heard.extend(self.handle_answer(core, number)),
                false => outbox.send(core, Message::HasRead(number)),
            }
        }
        heard
    }

    /// Notes that a core has read what had come when it was asked. Returns the commands for which it was the last one.
    pub fn handle_answer(&mut self, core: u8, number: u64) -> Vec<Waiter> {
        let at = self.rounds.iter().position(|round| round.number == number).expect("it waits for this core");
        self.rounds[at].unread &= !(1 << core);
        match self.rounds[at].unread {
            0 => self.rounds.remove(at).waiters,
            _ => Vec::new(),
        }
    }
}
