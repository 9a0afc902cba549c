//! Which errands the hub of a replica may run on its own thread while the core sleeps, and when it has to wake the core afterwards.
//!
//! 1. The hub's other tasks wait meanwhile. So the errand has a few commands that take constant time or work on small values,
//!    and nothing waits on the core that they could set going.
//! 2. The hub has neither the core's sockets nor its timer. If the errand leaves anything for these, the core is woken.

use crate::control::FromControl;
use crate::core::{table, Core};
use crate::replication::errand::Errand;
use commands::table::Flags;
use commands::Now;
use resp::Args;

/// What a short errand may cost, as bytes of arguments and values. That is some tens of microseconds.
const BUDGET: usize = 48 << 10;
/// What an argument costs beside its bytes.
const ARGUMENT: usize = 192;

impl Core {
    /// Returns whether another thread may run this errand at this time.
    pub fn is_short_errand(&self, errand: &Errand, now: Now) -> bool {
        let spend = |left: usize, at| left.checked_sub(self.cost_of(errand.db, errand.commands.args(at))?);
        !errand.alone
            && !errand.is_import
            && self.is_at_rest(now)
            && (0..errand.commands.len()).try_fold(BUDGET, spend).is_some()
    }

    /// Returns what a command costs, or `None` if it may wait, needs another core, or serves a blocked client.
    fn cost_of(&self, db: u16, args: Args<'_>) -> Option<usize> {
        let (_, row) =
            table().find(args).filter(|(_, row)| row.ends_at_once() && args.len() * ARGUMENT <= BUDGET)?;
        let keyspace = &self.engine.keyspace;
        let (mut cost, mut is_free) = (args.iter().map(|arg| ARGUMENT + arg.len()).sum::<usize>(), true);
        // The handler refuses arguments in which no keys can be found.
        let _ = row.for_each_key(args, |at| {
            let (key, place) = (args.get(at), keyspace.locate(args.get(at)));
            is_free &= self.homes.of(place.slot) == self.id && !self.waiters.has_slot(place.slot);
            if is_free && !row.flags.has(Flags::FAST) {
                cost += keyspace.find(db, place, key).map_or(0, |entry| entry.memory());
            }
        });
        is_free.then_some(cost)
    }

    /// Runs an errand that [`Core::is_short_errand`] has allowed. Returns whether work in the background is left.
    pub fn run_short_errand(&mut self, errand: Box<Errand>) -> bool {
        self.handle_control(FromControl::Run(errand));
        // What indexing costs is not known before.
        self.engine.keyspace.has_changes() || self.work_some()
    }

    /// Returns whether the sealed turn of a short errand has left something for the core's own thread.
    pub fn needs_own_turn(&self) -> bool {
        // A push waits for the end of the client's last send, of which only the core's own thread learns.
        let has_pushes = self.has_pushes() || self.pushes.has_delivered();
        let sends = !self.replying.is_empty() || !self.outputs.is_empty() || !self.messages.is_empty();
        let goes_on = self.is_due_in_order() || !self.runnable.is_empty() || self.hearing.has_more();
        has_pushes
            || sends
            || goes_on
            || self.has_leavers()
            || self.eviction.needs_others()
            || self.clients.needs_others()
            || self.flow.cores_with_victims != 0
    }
}
