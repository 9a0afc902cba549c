//! Bounds the messages of one script or transaction, which cannot leave before its end.
//!
//! A publisher neither waits nor fails. Messages beyond the room are dropped instead, and their receivers are closed
//! ([`Notice::Lost`]), so that no client misses a message without knowing it.

use state::pushes::subscribers::{Notice, Push, Receivers};
use std::collections::BTreeSet;
use std::sync::Arc;

/// What is known of the pushes that a core keeps.
#[derive(Debug, Default)]
pub struct Burst {
    /// How many pushes were counted, and the bytes of the messages among them.
    counted: usize,
    bytes: usize,
    /// The cores and connections that have lost a message.
    lost: BTreeSet<(u8, u64)>,
}

impl Burst {
    /// Counts the pushes that have come since the last call, and drops the messages beyond `most` bytes. One always fits.
    pub fn bound(&mut self, pushes: &mut Vec<Arc<Push>>, most: usize) {
        let mut to = Receivers::default();
        let from = self.counted;
        let is_dropped = |push: &mut Arc<Push>| {
            if !matches!(push.notice, Notice::Message { .. } | Notice::Monitored(_)) {
                return false;
            }
            if self.bytes <= most {
                self.bytes += push.memory();
                return false;
            }
            let new = push.to.seats().filter(|seat| self.lost.insert((seat.core, seat.conn)));
            new.for_each(|seat| to.add(seat));
            true
        };
        pushes.extract_if(from.., is_dropped).for_each(drop);
        if !to.is_empty() {
            pushes.push(Arc::new(Push::new(to, Notice::Lost, u64::MAX)));
        }
        self.counted = pushes.len();
    }
}
