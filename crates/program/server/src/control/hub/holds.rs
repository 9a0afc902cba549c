//! Holds writes on all cores for the tasks of the hub (`replication/write_pause.rs` in `node`).
//!
//! A stop may come in the middle of an operation, and a failover changes the role. So writes may be held for several reasons
//! at the same time. They run again when none is left.

use super::env::Env;
use crate::control::log::Log;
use node::{FromControl, HeldBy, WritesHeld};
use replication::Hold;
use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use std::rc::Rc;

/// Why the hub holds writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HeldFor {
    /// The cores hear of a new role one by one. Meanwhile one of them must not run a write, or its part of one, that
    /// another refuses.
    Role,
    Failover,
    /// The AOF moves to another directory.
    Aof,
    Reload,
    Stop,
}

impl HeldFor {
    /// Whether the stream must not grow either, not even by a PING.
    fn stops_stream(self) -> bool {
        !matches!(self, HeldFor::Role | HeldFor::Aof)
    }
}

/// The reasons that are in force, and the last answer of each core.
pub struct WriteHolds {
    env: Rc<Env>,
    log: Rc<Log>,
    reasons: RefCell<BTreeSet<HeldFor>>,
    answers: RefCell<HashMap<u8, WritesHeld>>,
}

impl WriteHolds {
    pub(super) fn new(env: &Rc<Env>, log: &Rc<Log>) -> WriteHolds {
        let (reasons, answers) = Default::default();
        WriteHolds { env: Rc::clone(env), log: Rc::clone(log), reasons, answers }
    }

    /// Returns whether a reason is in force.
    pub(super) fn has(&self, reason: HeldFor) -> bool {
        self.reasons.borrow().contains(&reason)
    }

    pub(super) fn handle_held(&self, core: u8, held: WritesHeld) {
        self.answers.borrow_mut().insert(core, held);
    }

    /// Has all cores hold writes. Returns when no write is under way, and the stream has all earlier ones.
    pub async fn hold(&self, reason: HeldFor) {
        let version = self.env.new_number();
        self.reasons.borrow_mut().insert(reason);
        self.env.outbox.send_all(|| FromControl::HoldWrites(HeldBy::Replication, version));
        let answered = || self.answers.borrow().values().filter(|held| held.version >= version).count();
        self.env.until(|| answered() == usize::from(self.env.outbox.cores())).await;
        let highest = self.answers.borrow().values().map(|held| held.highest).max().unwrap_or(0);
        self.env.until(|| self.log.stream().has_passed(highest)).await;
        if reason.stops_stream() {
            self.log.hold(Hold::Ended);
        }
    }

    /// Ends a reason, however often writes were held for it.
    pub fn release(&self, reason: HeldFor) {
        let mut reasons = self.reasons.borrow_mut();
        reasons.remove(&reason);
        if reason.stops_stream() && !reasons.iter().any(|other| other.stops_stream()) {
            self.log.hold(Hold::No);
        }
        if reasons.is_empty() {
            self.env.outbox.send_all(|| FromControl::ReleaseWrites(HeldBy::Replication));
        }
    }
}
