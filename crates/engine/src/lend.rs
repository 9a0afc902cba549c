//! All keys of a core, lent to another one that needs every key of the node for a while.
//!
//! ```text
//!     lend_all --> borrow_all .. commands of one client .. return_all --> take_back_all
//! ```
//!
//! A snapshot that the lender is writing goes with its keys: what is changed is written to it before, as at home. What its
//! receiver says meanwhile waits at home ([`Missed`]).

use super::{Engine, Snapshot};
use canary::{is_planted, Bug};
use commands::indexing::LentIndexes;
use keyspace::LentKeys;

/// The messages for a snapshot that have come while it was lent.
pub(crate) struct Missed {
    pub id: u64,
    /// How many bytes its receiver has taken.
    pub taken: usize,
    /// Whether nobody wants it any more.
    pub is_ended: bool,
}

/// The keys of one core, with their indexes and the snapshot that it is writing. They must come back to it.
#[must_use]
pub struct LentCore {
    keys: LentKeys,
    /// `None` while the borrower uses them.
    indexes: Option<LentIndexes>,
    snapshot: Option<Box<Snapshot>>,
}

impl LentCore {
    /// Returns the core whose keys they are.
    pub fn home(&self) -> u8 {
        self.keys.home()
    }

    /// Returns the snapshot that the core is writing.
    pub(crate) fn snapshot(&mut self) -> Option<&mut Snapshot> {
        self.snapshot.as_deref_mut()
    }
}

impl Engine {
    /// Takes out all keys of this core. No slot of it may be lent, and no key busy.
    pub fn lend_all(&mut self) -> LentCore {
        let snapshot = self.snapshot.take();
        self.lent_snapshot = snapshot.as_ref().map(|lent| Missed { id: lent.id, taken: 0, is_ended: false });
        let indexes = Some(self.facts.indexes.lend(self.keyspace.setup().core));
        LentCore { keys: self.keyspace.lend_all(), indexes, snapshot }
    }

    /// Takes over all keys of another core, until [`Engine::return_all`].
    pub fn borrow_all(&mut self, lent: LentCore) {
        let LentCore { keys, indexes, snapshot } = lent;
        indexes.into_iter().for_each(|indexes| self.facts.indexes.borrow(indexes));
        let hull = self.keyspace.borrow_all(keys);
        self.guests.push(LentCore { keys: hull, indexes: None, snapshot });
    }

    /// Gives back what was borrowed from other cores.
    pub fn return_all(&mut self) -> Vec<LentCore> {
        let guests = std::mem::take(&mut self.guests);
        let give_back = |LentCore { keys, snapshot, .. }| {
            let indexes = Some(self.facts.indexes.give_back(keys.home()));
            LentCore { keys: self.keyspace.return_all(keys), indexes, snapshot }
        };
        guests.into_iter().map(give_back).collect()
    }

    /// Takes this core's keys back.
    pub fn take_back_all(&mut self, lent: LentCore) {
        self.keyspace.take_back_all(lent.keys);
        let (indexes, catalog) =
            (lent.indexes.expect("they have come back"), self.facts.node.definitions.catalog());
        self.facts.indexes.take_back(indexes, &catalog, &mut self.keyspace);
        self.snapshot = lent.snapshot;
        let Some(Missed { id, taken, is_ended }) = self.lent_snapshot.take() else { return };
        if is_ended {
            self.end_snapshot(id);
        } else if !is_planted(Bug::LenderDropsAcknowledgements) {
            self.snapshot_taken(id, taken);
        }
        // The borrower may have written keys before it changed them.
        self.send_written();
    }

    /// Whether keys of other cores are here.
    pub fn has_borrowed_keys(&self) -> bool {
        !self.guests.is_empty()
    }

    /// Whether this core's snapshot is lent with its keys.
    pub fn has_lent_snapshot(&self) -> bool {
        self.lent_snapshot.is_some()
    }

    /// Whether a snapshot may lack keys that are here.
    #[inline]
    pub(crate) fn has_snapshot(&self) -> bool {
        self.snapshot.is_some() || self.has_borrowed_keys()
    }
}
