//! A client whose replies wait for the node: for its AOF, or for sync commit.
//!
//! ```text
//!     its replies are held --they leave--> it catches up --its buffers are small, or it stands still--> an ordinary client
//! ```
//!
//! 1. The client gets no more room while its replies are held, so its commands wait in its socket.
//! 2. Its buffers do not count for `maxmemory` until it has caught up. Otherwise a slow disk or replica would evict keys.
//! 3. Only a tick tells whose replies are held. So where replies can be held, what buffers have grown since does not count yet.

use crate::connection::{INPUT_KEPT, REPLIES_KEPT};

/// Bytes that a client may take while it catches up, without more room than usual.
const CATCHING_UP: usize = 4 * REPLIES_KEPT;
/// For how long a client stays excused after its replies were held, or after it has sent or taken something, microseconds.
const GRACE_US: u64 = 1_000_000;

/// What a connection keeps of the last time that its replies were held.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stall {
    /// The last tick that has found them held, unix microseconds.
    seen_us: Option<u64>,
    /// The most bytes of its buffers that do not count for `maxmemory`.
    excused: usize,
    /// The bytes of its buffers that the last tick has judged.
    judged: usize,
}

impl Stall {
    /// Returns whether the tick at this time has found the replies held.
    pub fn is_held(&self, tick_us: u64) -> bool {
        self.seen_us == Some(tick_us)
    }

    /// Returns how many bytes of such `buffers` do not count for `maxmemory`.
    pub fn excused(&self, buffers: usize) -> usize {
        buffers.min(self.excused)
    }

    /// Rule 3: returns how many bytes of such `buffers` no tick has judged yet.
    pub fn unjudged(&self, buffers: usize) -> usize {
        buffers.saturating_sub(self.judged).min(CATCHING_UP)
    }

    /// Notes that a tick has judged so many bytes of the buffers.
    pub fn handle_judged(&mut self, bytes: usize) {
        self.judged = bytes;
    }

    /// Notes that a tick has found the replies held. A buffer may double before the next one.
    pub fn handle_held(&mut self, buffers: usize, tick_us: u64) {
        (self.seen_us, self.excused) = (Some(tick_us), CATCHING_UP.max(2 * buffers));
    }

    /// Ends the excuse if the client has caught up, or has moved nothing since `moved_us` for long.
    pub fn review(&mut self, buffers: usize, moved_us: u64, now_us: u64) {
        let is_old = |at_us: u64| now_us.abs_diff(at_us) > GRACE_US;
        if self.seen_us.is_some_and(is_old) && (buffers <= INPUT_KEPT || is_old(moved_us)) {
            (self.seen_us, self.excused) = (None, 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffers_are_excused_while_their_client_catches_up() {
        let (mut held, late_us) = (Stall::default(), 5 + 2 * GRACE_US);
        assert_eq!(held.excused(REPLIES_KEPT), 0);
        held.handle_held(REPLIES_KEPT, 5);
        assert!(held.is_held(5) && !held.is_held(6));
        assert_eq!(held.excused(usize::MAX), CATCHING_UP);
        let after = |buffers, moved_us, now_us| {
            let mut stall = held;
            stall.review(buffers, moved_us, now_us);
            stall.excused(REPLIES_KEPT)
        };
        assert_eq!([after(0, 5, 6), after(REPLIES_KEPT, late_us, late_us)], [REPLIES_KEPT; 2]);
        assert_eq!([after(0, late_us, late_us), after(REPLIES_KEPT, 5, late_us)], [0; 2]);
    }

    #[test]
    fn only_growth_since_the_last_tick_is_unjudged() {
        let mut stall = Stall::default();
        stall.handle_judged(100);
        assert_eq!([50, 130, usize::MAX].map(|buffers| stall.unjudged(buffers)), [0, 30, CATCHING_UP]);
    }
}
