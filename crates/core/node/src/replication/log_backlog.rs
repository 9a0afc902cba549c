//! Back-pressure from the log of changes: writes wait while the AOF or the replicas' stream is behind, or while a turn has changed enough.

use engine::Engine;
use state::flow::budget::Use;

/// Bytes of the log that wait to be taken, above which writes are held back.
const LOG_KEPT: usize = 64 << 20;
/// Bytes of one turn's changes, above which further writes wait for the next turn. The backlog and the AOF each copy the changes of a
/// turn as a whole, so the writes that have piled up during a pause would otherwise take several times their memory.
const LOG_A_TURN: usize = 8 << 20;

/// Whether the log is read fast enough.
#[derive(Debug, Default)]
pub(crate) struct LogBacklog {
    /// Whether the log of all cores waits for one of them, and is long. The shell tells that.
    pub is_behind: bool,
    is_long: bool,
}

impl LogBacklog {
    /// Returns whether writes wait for the log.
    pub fn is_long(&self) -> bool {
        self.is_long
    }

    /// Looks at the length of the log. Returns whether [`LogBacklog::is_long`] has changed.
    pub fn review(&mut self, engine: &Engine) -> bool {
        let (kept, node) = (engine.log.kept(), &engine.facts().node);
        let in_backlog = node.budget.balance().most_in_backlog();
        let most = in_backlog.min(node.scale.of(LOG_KEPT));
        let has_too_many_posted = node.budget.held(Use::Posted) as usize > in_backlog;
        let is_long =
            self.is_behind || has_too_many_posted || kept > if self.is_long { most / 2 } else { most };
        std::mem::replace(&mut self.is_long, is_long) != is_long
    }
}

/// Holds writes back for the rest of the turn, if that has changed enough.
#[inline]
pub(crate) fn limit_turn(engine: &mut Engine) {
    let bytes = engine.log.open_bytes();
    if bytes > 0 && bytes > engine.facts().node.scale.of(LOG_A_TURN) {
        engine.set_turn_full(true);
    }
}

/// Returns how many bytes of short writes may pass the large ones that wait for the log, in a turn.
pub(crate) fn bytes_that_pass(engine: &Engine) -> usize {
    engine.facts().node.scale.of(LOG_A_TURN / 8)
}
