//! Inquiries: what the admin port asks of the node, as a client without a connection.
//!
//! ```text
//!     Core::handle_inquiry --> a batch as any other: travels, tours, asks the control plane --> Output::Answer
//! ```
//!
//! 1. The commands of an inquiry only read, and wait for no key. The admin port sees to that.
//! 2. A report is the tour of `INFO everything` without its last step. It passes every gate, and counts as no command.

use crate::ids::ConnId;
use crate::message::batch::Batch;
use crate::outbox::Outbox;
use crate::output::Answer;
use crate::{Errand, Output};
use commands::Gathered;
use engine::{Engine, How};
use resp::OwnedBatch;
use rustc_hash::FxBuildHasher;
use state::clients::Session;
use std::collections::HashMap;

/// A question of the admin port.
#[derive(Debug)]
pub enum Inquiry {
    /// The replies to these commands of this client.
    Commands(Box<Session>, OwnedBatch),
    /// The node's report.
    Report,
}

/// The inquiries that wait for the control plane.
pub(crate) type Inquiries = HashMap<ConnId, Box<Batch>, FxBuildHasher>;

impl Batch {
    /// Whether this is the batch of [`Inquiry::Report`].
    pub(crate) fn wants_report(&self) -> bool {
        self.conn.inquiry().is_some() && self.session.stream.is_some()
    }
}

impl Inquiry {
    /// Returns the batch that runs it for a core.
    pub(crate) fn into_batch(self, core: u8, ticket: u64) -> Box<Batch> {
        let mut batch = Errand::default().into_batch(core);
        batch.conn = ConnId::of_inquiry(ticket);
        match self {
            Inquiry::Commands(session, commands) => {
                (batch.session, batch.commands) = (Session { is_inquiry: true, ..*session }, commands)
            }
            Inquiry::Report => batch.commands = OwnedBatch::of(&["INFO", "everything"]),
        }
        batch
    }
}

/// Makes the report from what its tour has gathered, and gives it to the shell.
pub(crate) fn finish_report(
    mut batch: Box<Batch>,
    gathered: Gathered,
    engine: &mut Engine,
    outbox: &mut Outbox,
) {
    let ticket = batch.conn.inquiry().expect("it wants a report");
    let found = engine.find(batch.commands.args(0));
    let report = engine
        .with_exec(&mut batch.session, &found, How::default(), |cx| commands::whole_report(cx, gathered));
    outbox.ask(Output::Answer(ticket, Box::new(Answer::Report(report))));
}
