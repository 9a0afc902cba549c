//! Runs the writes that put pops back ([`commands::put_back`]).

use crate::{Engine, Found, How, Outcome};
use commands::Run;
use resp::{Args, Reply};
use state::clients::Session;
use state::clients::pops::Pop;
use state::error::CommandError;

impl Engine {
    /// Sets whether replies wait for the AOF or for sync commit. Then sessions note what their replies show, and keep their pops.
    pub fn set_replies_wait(&mut self, wait: bool) {
        self.log.keep_slot_numbers(wait);
        self.effects.keeps_pops = wait;
    }

    /// Runs the command that puts a pop back. A node that has lost its majority or its replicas takes it all the same, because the
    /// pop is among its changes, too.
    #[cold]
    pub(crate) fn run_put_back(
        &mut self,
        session: &mut Session,
        reply: &mut Reply,
        args: Args<'_>,
        found: &Found,
        how: How,
        pop: Pop,
    ) -> Outcome {
        self.look_at_audience();
        let Some(Run::Keys(add)) = found.row.map(|(_, row)| row.run) else {
            unreachable!("it adds to a key")
        };
        let has_slot =
            self.facts.routing.as_ref().zip(found.slot()).is_none_or(|(routing, slot)| {
                routing.mine.contains(slot) && !routing.in_doubt.contains(slot)
            });
        let may_write = self.facts.role().is_primary() && !self.awaits_term();
        // A snapshot has saved only what the arguments may change.
        let (mut returned, may_reorder) = (std::mem::take(&mut self.returned), !self.has_snapshot());
        let outcome = self.run_as(session, reply, args, found, how, |cx, reply| match () {
            () if !may_write => Err(CommandError::ReadOnly),
            () if !has_slot => Err(CommandError::SlotNotServed),
            () => commands::put_back(cx, args, reply, pop, add, may_reorder.then_some(&mut returned)),
        });
        self.returned = returned;
        outcome
    }
}
