//! Inquiries: what the admin port asks of the node, as a client without a connection.
//!
//! ```text
//!     Core::handle_inquiry --> a batch as any other: travels, tours, asks the control plane --> Output::Answer
//! ```
//!
//! 1. The commands of an inquiry only read, and wait for no key. The admin port sees to that.
//! 2. A report is the tour of `INFO everything` without its last step. It passes every gate, and counts as no command.

use crate::core::Core;
use crate::message::{Batch, ConnId};
use crate::{Errand, Output};
use commands::report::Report;
use commands::{Gathered, Session};
use engine::How;
use relay::BuildIdHasher;
use resp::{OwnedBatch, Reply};
use std::collections::HashMap;

/// A question of the admin port.
#[derive(Debug)]
pub enum Inquiry {
    /// The replies to these commands of this client.
    Commands(Box<Session>, OwnedBatch),
    /// The node's report.
    Report,
}

/// The answer to an [`Inquiry`].
#[derive(Debug)]
pub enum Answer {
    /// The replies, one after the other.
    Replies(Reply),
    /// The node's report.
    Report(Report),
}

/// The inquiries that wait for the control plane.
pub(crate) type Inquiries = HashMap<ConnId, Box<Batch>, BuildIdHasher>;

impl ConnId {
    /// Connections of clients leave this bit alone, as they do that of errands above it.
    const INQUIRY: u64 = 1 << 62;

    /// The ticket of the inquiry with this name, if it is one.
    pub(crate) fn inquiry(self) -> Option<u64> {
        (self.0 >> ConnId::INQUIRY.ilog2() == 1).then_some(self.0 & !ConnId::INQUIRY)
    }
}

impl Batch {
    /// Whether this is the batch of [`Inquiry::Report`].
    pub(crate) fn wants_report(&self) -> bool {
        self.conn.inquiry().is_some() && self.session.stream.is_some()
    }
}

impl Core {
    /// Starts an inquiry. Its ticket comes back with the answer, and is unique among those that are out, and below 2^62.
    pub fn handle_inquiry(&mut self, ticket: u64, inquiry: Inquiry) {
        let mut batch = self.errand_batch(Errand::default());
        batch.conn = ConnId(ticket | ConnId::INQUIRY);
        match inquiry {
            Inquiry::Commands(session, commands) => {
                (batch.session, batch.commands) = (Session { is_inquiry: true, ..*session }, commands)
            }
            Inquiry::Report => batch.commands = OwnedBatch::of(&["INFO", "everything"]),
        }
        self.departures.push_back(batch);
        self.run_ready();
    }

    /// Ends the tour of a report.
    pub(crate) fn finish_report(&mut self, mut batch: Box<Batch>, gathered: Gathered) {
        let ticket = batch.conn.inquiry().expect("it wants a report");
        let found = self.engine.find(batch.commands.args(0));
        let report = self
            .engine
            .with_exec(&mut batch.session, &found, How::default(), |cx| commands::whole_report(cx, gathered));
        self.answer_inquiry(ticket, Answer::Report(report));
    }

    /// Gives the shell the answer to an inquiry.
    pub(crate) fn answer_inquiry(&mut self, ticket: u64, answer: Answer) {
        self.outputs.push_back(Output::Answer(ticket, Box::new(answer)));
    }
}
