//! The pushes that wait in a connection behind its replies. `pushes` delivers them.

use state::flow::budget::{Budget, Claim, SMALL, Use};
use state::pushes::subscribers::Push;
use std::collections::VecDeque;
use std::sync::Arc;

/// Pushes that a connection has not got.
#[derive(Debug, Default)]
pub struct Unsent {
    pub(crate) pushes: VecDeque<Arc<Push>>,
    pub(crate) bytes: usize,
    /// The memory of the list itself, if it is long.
    pub(crate) claim: Claim,
}

impl Unsent {
    /// Whether there are none.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.pushes.is_empty()
    }

    /// Returns how many bytes they have, about.
    #[inline]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds one behind the others.
    pub(crate) fn add(&mut self, push: &Arc<Push>, budget: &Arc<Budget>) {
        self.bytes += push.notice.len();
        self.pushes.push_back(Arc::clone(push));
        // A few pushes often wait for a moment, behind the replies of their client.
        if self.bytes > SMALL {
            push.count_as_unsent(budget);
            self.claim.hold(budget, Use::Replies, self.pushes.capacity() * size_of::<Arc<Push>>());
        }
    }

    /// Takes the first one.
    pub(crate) fn next(&mut self) -> Option<Arc<Push>> {
        let push = self.pushes.pop_front()?;
        self.bytes -= push.notice.len();
        if self.pushes.is_empty() {
            *self = Unsent::default();
        }
        Some(push)
    }
}
