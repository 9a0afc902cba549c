//! Short receives: how a client that sends one huge value after another is read, so that each value is copied once.
//!
//! A multishot receive takes all that the socket has. A huge value would then lie in the ring's buffers, and be copied again
//! from there. So after such a value the connection receives a few kilobytes at a time, which hold the header of the next one.
//! The next receive waits for the end of the turn, when the application has had its chance to ask for a direct one.
//!
//! ```text
//!     multishot --direct receive of a huge value--> short receives --a full one without a direct one, or many in a row--> multishot
//! ```

/// The most bytes of a short receive.
pub(super) const SHORT_RECEIVE: u32 = 4096;
/// The most bytes of a receive while the application is short of memory ([`Io::receive_sparingly`](super::Io::receive_sparingly)).
pub(super) const SPARING_RECEIVE: u32 = 32 << 10;
/// From this length on, a second copy of a value costs more than another turn.
const HUGE: usize = 64 << 10;
/// How many short requests may come between two huge values.
const BETWEEN: u8 = 16;

/// How many more short receives a connection gets.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ShortReceives(u8);

impl ShortReceives {
    /// Returns whether the next receive is a short one.
    pub(super) fn are_wanted(self) -> bool {
        self.0 > 0
    }

    /// The application receives a value of this length directly.
    pub(super) fn handle_direct(&mut self, length: usize) {
        if length >= HUGE {
            self.0 = BETWEEN;
        }
    }

    /// A short receive has brought so many bytes. A full one is the start of a huge value, or of a pipeline that must not be cut
    /// into more pieces.
    pub(super) fn handle_received(&mut self, bytes: u32) {
        self.0 = if bytes < SHORT_RECEIVE { self.0.saturating_sub(1) } else { 0 };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn receives_are_short_only_while_huge_values_come() {
        let mut short = ShortReceives::default();
        short.handle_direct(HUGE - 1);
        assert!(!short.are_wanted());

        short.handle_direct(HUGE);
        for _ in 0..BETWEEN {
            assert!(short.are_wanted());
            short.handle_received(30);
        }
        assert!(!short.are_wanted());

        short.handle_direct(HUGE);
        short.handle_received(SHORT_RECEIVE);
        assert!(!short.are_wanted(), "a pipeline is cut once");
    }
}
