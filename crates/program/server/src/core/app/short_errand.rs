//! The turn that the hub of a replica takes with a short errand, in place of a sleeping core (`owner.rs`).

use super::{App, commands_now};
use node::Errand;

impl App {
    /// Runs an errand, and returns whether the core has to be woken. Gives the errand back if it is not short, or if anything
    /// else has come for the core.
    pub(in crate::core) fn run_short_errand(&mut self, errand: Box<Errand>) -> Result<bool, Box<Errand>> {
        let is_first = self.inbox.is_empty() && !self.mesh.has_work();
        let has_ticks = self.state.stopping_since_us.is_none() && !self.state.dozes;
        let now = commands_now();
        if !is_first || !has_ticks || !self.core.is_short_errand(&errand, now) {
            return Err(errand);
        }
        self.look_at_memory(now);
        self.begin_at(now);
        let has_more = self.core.run_short_errand(errand);
        let number = self.core.needs_number().then(|| self.order.draw());
        if let Some(number) = number.filter(|_| self.mesh.has_shares() || self.core.has_shares()) {
            // These shares may stand before that number, so the core's next turn seals this one, too.
            self.core.give_up_number(number);
            return Ok(true);
        }
        self.core.seal_as(number);
        self.post();
        self.lines.set_changes(self.mesh.core(), self.core.changes());
        self.push_control();
        self.push_log();
        Ok(has_more || !self.state.control.is_empty() || self.core.needs_own_turn())
    }
}
