//! Inquiries of the admin port among the commands of clients. Each has to get one answer, with the figures of every core.

use super::World;
use node::{Answer, ConnId, FromControl, Inquiry};
use resp::OwnedBatch;
use state::clients::Session;
use std::collections::{BTreeSet, VecDeque};

/// The inquiries of a run.
#[derive(Default)]
pub(super) struct Inquiries {
    /// How many more are to begin.
    pub planned: u64,
    /// The tickets of those without an answer.
    pub open: BTreeSet<u64>,
    /// The inquiries that wait for the hub, with their cores.
    pub at_hub: VecDeque<(usize, ConnId)>,
    /// The text of the last answer.
    last: String,
}

impl World {
    /// Sometimes begins an inquiry, or lets the hub answer one. Returns whether it has.
    pub(super) fn advance_inquiries(&mut self) -> bool {
        if !self.inquiries.at_hub.is_empty() && self.random.below(5) == 0 {
            let (core, conn) = self.inquiries.at_hub.pop_front().expect("just seen");
            self.turn(core, |core| core.handle_control(FromControl::Informed(conn)));
            return true;
        }
        if self.inquiries.planned == 0 || self.random.below(20) != 0 {
            return false;
        }
        let (ticket, core) = (self.inquiries.planned, self.random.below(self.cores.len() as u64) as usize);
        let inquiry = match ticket % 2 {
            0 => Inquiry::Report,
            _ => Inquiry::Commands(
                Box::new(Session::nobody()),
                OwnedBatch::of(&["INFO", "cores", "stats", "waits"]),
            ),
        };
        self.inquiries.planned -= 1;
        self.inquiries.open.insert(ticket);
        self.turn(core, |core| core.handle_inquiry(ticket, inquiry));
        true
    }

    /// Checks the answer to an inquiry.
    pub(super) fn inquiry_is_answered(&mut self, ticket: u64, answer: Answer) {
        assert!(self.inquiries.open.remove(&ticket), "inquiry {ticket} has a second answer");
        let text = match answer {
            Answer::Report(report) => report.text(),
            Answer::Replies(replies) => String::from_utf8_lossy(&replies.to_vec()).into_owned(),
        };
        assert_eq!(text.matches(":clients=").count(), self.cores.len(), "a row for each core: {text}");
        self.inquiries.last = text;
    }

    /// Runs until one more inquiry is answered, and returns its text.
    pub(super) fn inquire(&mut self) -> Result<String, String> {
        self.inquiries.planned = 1;
        while self.inquiries.planned > 0 || !self.inquiries.open.is_empty() {
            self.count_step()?;
            self.one_step();
        }
        Ok(std::mem::take(&mut self.inquiries.last))
    }
}
