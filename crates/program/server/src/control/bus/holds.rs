//! Holds writes on all cores, and asks the cores questions that each of them has to answer (`replication/write_pause.rs` in `node`).
//!
//! An operator's request and a manual failover may hold writes at the same time. Writes run again when both have
//! released them.

use super::Driver;
use commands::exec::ToCount;
use node::{FromControl, HeldBy, ToCluster, WritesHeld};
use slot::SlotSet;

/// How many holders writes have, and how many questions there have been.
#[derive(Default)]
pub(super) struct Holds {
    holders: usize,
    questions: u64,
}

/// One question to all cores, with the answers so far.
#[derive(Default)]
pub(super) struct Question {
    version: u64,
    missing: usize,
    counts: bool,
    with_keys: Box<SlotSet>,
    highest: u64,
}

impl Question {
    /// Adds a core's message, if it answers this question. Returns whether it was the last answer.
    pub fn handle_answer(&mut self, message: &ToCluster) -> bool {
        match message {
            ToCluster::WritesHeld(WritesHeld { version, highest }) if *version == self.version => {
                self.highest = self.highest.max(*highest);
            }
            ToCluster::KeysCounted { version, slots, .. } if *version == self.version => {
                self.with_keys.union_with(slots)
            }
            _ => return false,
        }
        self.missing -= 1;
        self.missing == 0
    }

    /// Returns the highest log number of all cores.
    pub fn highest(&self) -> u64 {
        self.highest
    }

    /// Returns the slots that have keys on any core, if the question was about keys.
    pub fn slots_with_keys(&self) -> Option<&SlotSet> {
        self.counts.then_some(&*self.with_keys)
    }
}

impl Driver {
    /// Adds a holder, and has all cores hold writes. Each core answers the question when no write runs there any more.
    pub(super) async fn hold_writes(&mut self) -> Question {
        self.holds.holders += 1;
        let question = self.question(false);
        self.to_all_cores(|| FromControl::HoldWrites(HeldBy::Cluster, question.version)).await;
        question
    }

    /// Removes a holder. The cores run writes again when there is none left.
    pub(super) async fn release_writes(&mut self) {
        self.holds.holders -= 1;
        if self.holds.holders == 0 {
            self.to_all_cores(|| FromControl::ReleaseWrites(HeldBy::Cluster)).await;
        }
    }

    /// Asks all cores how many keys they have, in all slots or in one.
    pub(super) async fn count_keys(&mut self, keys: ToCount) -> Question {
        let question = self.question(true);
        self.to_all_cores(|| FromControl::CountKeys(question.version, keys.slot())).await;
        question
    }

    fn question(&mut self, counts: bool) -> Question {
        self.holds.questions += 1;
        Question { version: self.holds.questions, missing: self.cores.len(), counts, ..Question::default() }
    }
}
