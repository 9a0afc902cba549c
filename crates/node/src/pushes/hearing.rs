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
//! 3. A client with a cache waits in the same way for the other cores to evict keys ([`Core::awaits_eviction`]).

use crate::core::Core;
use crate::message::{Batch, Message};
use crate::waits::Event;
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
}

impl Core {
    /// Whether somebody wants to publish: the shell then calls [`Core::set_unread`] before [`Core::run_runnable`].
    pub fn wants_to_publish(&self) -> bool {
        !self.hearing.new.is_empty()
    }

    /// Tells which cores may not have read all that clients have sent to them, one bit each.
    pub fn set_unread(&mut self, cores: u64) {
        self.hearing.unread = cores;
    }

    /// Once a turn, when all that has come is read.
    pub(crate) fn go_on_publishing(&mut self) {
        if self.hearing.is_empty() {
            return;
        }
        let (Hearing { asked, behind_moves, .. }, moves) = (&mut self.hearing, self.relocation.begun());
        behind_moves
            .extend(asked.extract_if(.., |it| it.turn < self.round).map(|it| Request { moves, ..it }));
        let told: Vec<_> = behind_moves.extract_if(.., |it| self.relocation.have_ended(it.moves)).collect();
        for Request { core, number, .. } in told {
            match core == self.id {
                true => self.has_read(core, number),
                false => self.send(core, Message::HasRead(number)),
            }
        }
        if self.hearing.new.is_empty() {
            return;
        }
        let batches = std::mem::take(&mut self.hearing.new);
        self.relocation.show(self.connections.len());
        let mut unread =
            std::mem::take(&mut self.hearing.unread) | self.facts().node.client_cores.with_moves();
        if std::mem::take(&mut self.hearing.asks_all) {
            unread |= self.homes.holders() & !(1 << self.id);
        }
        if unread == 0 {
            return self.publish_all(batches);
        }
        let number = self.hearing.next_round;
        self.hearing.next_round += 1;
        for core in slot::ones(unread) {
            match core == self.id {
                true => self.is_asked_to_read(core, number),
                false => self.send(core, Message::Read(number)),
            }
        }
        let since_ms = self.engine.now().unix_ms();
        self.hearing.rounds.push(Round { number, unread, since_ms, batches });
    }

    /// A core wants this one to read all that has come before it goes on.
    pub(crate) fn is_asked_to_read(&mut self, from: u8, number: u64) {
        self.hearing.asked.push(Request { core: from, number, turn: self.round, moves: 0 });
    }

    /// A core has read what had come when it was asked.
    pub(crate) fn has_read(&mut self, core: u8, number: u64) {
        let rounds = &mut self.hearing.rounds;
        let Some(at) = rounds.iter().position(|round| round.number == number) else { return };
        rounds[at].unread &= !(1 << core);
        if rounds[at].unread == 0 {
            let round = rounds.remove(at);
            self.publish_all(round.batches);
        }
    }

    /// Lets commands go on that have waited for [`PATIENCE_MS`].
    pub(crate) fn end_long_rounds(&mut self) {
        let now_ms = self.engine.now().unix_ms();
        let rounds = &mut self.hearing.rounds;
        let long = rounds.extract_if(.., |round| now_ms.saturating_sub(round.since_ms) >= PATIENCE_MS);
        let batches = long.flat_map(|round| round.batches).collect();
        self.publish_all(batches);
    }

    fn publish_all(&mut self, batches: VecDeque<Box<Batch>>) {
        self.wake(Event::Heard(batches));
        self.run_ready();
    }
}
