//! Decides whether the pops of a client go back, because their replies never leave.
//!
//! ```text
//!     in the session --the shell takes the replies--> held --the shell may send them--> forgotten
//!            '----------------- the connection ends -----'--> a batch that puts them back
//! ```
//!
//! 1. The shell asks before it sends replies with pops. So a pop goes back only if no byte of its reply has left.
//! 2. The pops of a client go back together, when all its commands have run.
//! 3. A client that has closed its sending side may still read. It counts as gone only if all its commands have run, and it has closed
//!    while it waited, or has waited for long since.

use crate::connection::Connection;
use crate::ids::ConnId;
use crate::message::batch::Batch;
use crate::message::errand::Errand;
use crate::outbox::Outbox;
use cluster::LogLevel;
use engine::Engine;
use state::clients::Session;

/// A client that will read closes within so many microseconds of its last command, as `nc` does.
const CLOSES_WITHIN_US: u64 = 20_000;
/// For how many microseconds the pops of such a client may be held.
const PATIENCE_US: u64 = 1_000_000;

impl Connection {
    /// Rule 3: returns whether a client that closes its sending side at this moment gives up its pops.
    pub(crate) fn closes_on_pops(&self, engine: &Engine) -> bool {
        self.only_awaits_pops() && engine.now().unix_us.saturating_sub(self.received_us) >= CLOSES_WITHIN_US
    }

    /// Rule 3: returns whether a client has given up the pops whose replies could leave at this moment.
    pub(crate) fn has_given_up_pops(&self, engine: &Engine) -> bool {
        self.stage.is_half_closed()
            && !self.held_pops.pops.is_empty()
            && self.only_awaits_pops()
            && engine.now().unix_us.saturating_sub(self.held_pops.since_us) >= PATIENCE_US
    }

    fn only_awaits_pops(&self) -> bool {
        // The session has the pops whose replies wait behind others.
        !(self.held_pops.pops.is_empty() && self.session.pops.is_empty())
            && self.input.is_empty()
            && self.is_idle()
    }

    /// Returns the batches that put back the pops of a connection that ends on this core.
    pub(crate) fn take_put_backs(&mut self, core: u8) -> impl Iterator<Item = Box<Batch>> + use<> {
        self.held_pops.pops.append(&mut self.session.pops);
        let has_pops = !self.held_pops.pops.is_empty();
        let all = has_pops.then(|| std::mem::take(&mut self.held_pops.pops).into_put_backs());
        all.into_iter().flatten().map(move |put_backs| {
            let mut batch = Errand { commands: put_backs.commands, ..Errand::default() }.into_batch(core);
            batch.conn = ConnId::PUT_BACK;
            batch.session =
                Session { db: put_backs.db, puts_back: Some(put_backs.pops.into()), ..Session::nobody() };
            batch
        })
    }
}

/// Logs the put-backs of a batch that have been refused.
pub(crate) fn log_refused(batch: &Batch, outbox: &mut Outbox) {
    let Some(first) = batch.reply.errors().next() else { return };
    let (count, why) = (batch.reply.errors().count(), batch.reply.error_at(first));
    let why = String::from_utf8_lossy(&why);
    outbox.log(
        LogLevel::Warning,
        format!("{count} pop(s) of a client that has left cannot be put back: {why}"),
    );
}
