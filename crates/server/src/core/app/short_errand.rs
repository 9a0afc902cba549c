//! The turn that the hub of a replica takes with a short errand, in place of a sleeping core (`owner.rs`).

use super::{commands_now, App};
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
        if self.core.needs_number() {
            // Shares of other cores may stand before that number, so the core's next turn seals this one, too.
            return Ok(true);
        }
        self.core.seal_as(None);
        self.post();
        self.lines.set_changes(self.mesh.core(), self.core.changes());
        self.push_control();
        Ok(has_more || !self.state.control.is_empty() || self.core.needs_own_turn())
    }
}
