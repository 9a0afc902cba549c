//! The memory that a job, a query or a cursor holds, as claims on the node's buffer memory.
//!
//! Other queries and cursors may have used up the share. A small query then counts as a reply, for which there is an overdraft.

use crate::error::CommandError;
use crate::flow::budget::{Budget, Claim, SMALL, Use};
use std::sync::Arc;

/// A query of up to so many bytes may use the overdraft.
const MODEST: usize = 1 << 20;
/// Queries leave one of so many parts of the allowance. The free memory is known only roughly, and using all of it would evict keys.
const MARGIN: i64 = 16;

/// Some bytes of a query. They are released when this is dropped.
#[derive(Debug, Default)]
pub struct Held {
    share: Option<Claim>,
    overdraft: Claim,
}

impl Held {
    /// Counts so many bytes in place of those before. Fails if there is no room for them.
    pub fn fit(&mut self, budget: &Arc<Budget>, bytes: usize) -> Result<(), CommandError> {
        // Buffers that grow, and blocks that pass between cores, leave about this much behind in the allocator.
        let bytes = bytes + bytes / 2;
        let Err(error) = self.keep(budget, bytes) else { return Ok(()) };
        let more = bytes - self.share.as_ref().map_or(0, Claim::bytes);
        if more > SMALL && (more > MODEST || budget.balance().room_for_replies() < 0) {
            return Err(error);
        }
        self.overdraft.hold(budget, Use::Replies, more);
        Ok(())
    }

    /// Does the same for bytes that outlast the command, and so get no overdraft.
    pub fn keep(&mut self, budget: &Arc<Budget>, bytes: usize) -> Result<(), CommandError> {
        self.overdraft.hold(budget, Use::Replies, 0);
        let share = self.share.get_or_insert_with(|| budget.claim());
        let (more, most) = (bytes as i64 - share.bytes() as i64, budget.balance().allowance());
        if more > 0 && budget.held(Use::Query) + more > most - most / MARGIN {
            return Err(search::Error::no_room().into());
        }
        share.resize(bytes).map_err(|_| search::Error::no_room().into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_query_runs_and_counts_when_cursors_have_the_whole_share() {
        let budget = crate::flow::budget::tests::cache(160, 160);
        let (mut cursors, mut query) = (Held::default(), Held::default());
        let most = budget.balance().allowance() - budget.balance().allowance() / MARGIN;
        assert!(cursors.keep(&budget, most as usize).is_ok());
        assert!(query.fit(&budget, MODEST / 2).is_ok());
        assert_eq!(budget.total(), most + MODEST as i64 * 3 / 4);
        assert_eq!(budget.balance().counted(), most, "no key is evicted for it");
        assert!(query.fit(&budget, MODEST).is_err() && query.keep(&budget, 1).is_err());
        drop((cursors, query));
        assert_eq!(budget.total(), 0);
    }
}
