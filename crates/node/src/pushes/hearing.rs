//! PUBLISH reaches everybody who has subscribed before it, even if no core has read the SUBSCRIBE yet.
//!
//! Many clients do not wait for the reply of SUBSCRIBE, and go on with a connection that belongs to another core:
//!
//! ```text
//!     client   SUBSCRIBE job:7 --> core 0, which is busy
//!              GET job:7 --------> core 1: there is no result, so a message will come
//!     worker   PUBLISH job:7 ----> core 1 --Read--> core 0: reads SUBSCRIBE --HasRead--> core 1 publishes
//! ```
//!
//! 1. Where commands can arrive at several cores, PUBLISH waits until each has read what clients had sent to it, and so does EXEC if
//!    it publishes. Mostly everything has been read, and the command runs in the same turn. A core answers for the connections
//!    that are moving away from it, too.
//! 2. A core that is busy for longer than [`PATIENCE_MS`] holds up nobody.
//! 3. A client with a cache waits in the same way for the other cores to evict keys (`Memory::awaits_eviction`).

use crate::message::{Batch, Message};
use crate::outbox::Outbox;
use crate::relocation::Relocation;
use engine::Engine;
use slot::Homes;
use std::collections::VecDeque;

/// How long a message waits for other cores to read.
const PATIENCE_MS: u64 = 100;

/// Commands that wait until some cores have read what had come.
struct Round {
    number: u64,
    /// The cores, one bit each.
    unread: u64,
    since_ms: u64,
    batches: VecDeque<Box<Batch>>,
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
    /// Commands that have come since the last look.
    new: VecDeque<Box<Batch>>,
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
}

impl Hearing {
    pub fn is_empty(&self) -> bool {
        self.new.is_empty() && self.rounds.is_empty() && self.asked.is_empty() && self.behind_moves.is_empty()
    }

    /// Keeps a batch whose next command publishes.
    pub fn wait(&mut self, batch: Box<Batch>) {
        self.new.push_back(batch);
    }

    /// Keeps a batch until all other active cores have had a turn.
    pub fn wait_for_all(&mut self, batch: Box<Batch>) {
        self.asks_all = true;
        self.wait(batch);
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

    /// Asks the cores that may have unread commands to read them. If there is none, returns the new commands, which can publish.
    pub fn ask_cores(
        &mut self,
        turn: u64,
        homes: &Homes,
        engine: &Engine,
        outbox: &mut Outbox,
    ) -> Option<VecDeque<Box<Batch>>> {
        let batches = std::mem::take(&mut self.new);
        let mut unread = std::mem::take(&mut self.unread) | engine.facts().node.client_cores.with_moves();
        if std::mem::take(&mut self.asks_all) {
            unread |= homes.holders() & !(1 << outbox.core());
        }
        if unread == 0 {
            return Some(batches);
        }
        let number = self.next_round;
        self.next_round += 1;
        for core in slot::ones(unread) {
            match core == outbox.core() {
                true => self.handle_request(core, number, turn),
                false => outbox.send(core, Message::Read(number)),
            }
        }
        self.rounds.push(Round { number, unread, since_ms: engine.now().unix_ms(), batches });
        None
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
    ) -> Vec<VecDeque<Box<Batch>>> {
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
    pub fn handle_answer(&mut self, core: u8, number: u64) -> Option<VecDeque<Box<Batch>>> {
        let at = self.rounds.iter().position(|round| round.number == number)?;
        self.rounds[at].unread &= !(1 << core);
        (self.rounds[at].unread == 0).then(|| self.rounds.remove(at).batches)
    }

    /// Rule 2: returns the commands that have waited for too long.
    pub fn poll_impatient(&mut self, now_ms: u64) -> VecDeque<Box<Batch>> {
        let long = self.rounds.extract_if(.., |round| now_ms.saturating_sub(round.since_ms) >= PATIENCE_MS);
        long.flat_map(|round| round.batches).collect()
    }
}
