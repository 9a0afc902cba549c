//! The pops of a connection whose replies have not left. `clients/unsent_pops.rs` decides whether they go back.

use engine::Engine;
use state::clients::Session;
use state::clients::pops::Pops;

/// The pops whose replies the shell holds.
#[derive(Debug, Default)]
pub struct HeldPops {
    pub(crate) pops: Pops,
    pub(crate) since_us: u64,
}

impl HeldPops {
    /// Takes the pops of a session, whose replies go to the shell. Returns whether there are any.
    #[inline]
    pub(crate) fn take_from(&mut self, session: &mut Session, engine: &Engine) -> bool {
        let has_pops = !session.pops.is_empty();
        if has_pops {
            self.pops.append(&mut session.pops);
            self.since_us = engine.now().unix_us;
        }
        has_pops
    }

    /// Forgets the pops, because their replies leave.
    pub(crate) fn release(&mut self) {
        self.pops.truncate(0);
    }

    /// Returns the bytes that the pops take.
    #[inline]
    pub(crate) fn memory(&self) -> usize {
        self.pops.memory()
    }
}
