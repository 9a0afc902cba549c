//! The clients that have read one key, in the order of their ids.
//!
//! Clients that are gone make room before the list grows. So it is never much longer than the most readers at one time.

use super::Tracker;
use datatypes::footprint::allocated;
use smallvec::SmallVec;
use std::sync::{Arc, Weak};

type Reader = (u64, Weak<Tracker>);

#[derive(Debug, Default)]
pub(super) struct Readers(SmallVec<Reader, 1>);

impl Readers {
    /// Returns the number of readers, with those that are gone and not forgotten yet.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns the bytes of heap that the list takes.
    pub fn heap(&self) -> usize {
        match self.0.spilled() {
            true => allocated(self.0.capacity() * size_of::<Reader>()),
            false => 0,
        }
    }

    /// Returns the readers that are not gone.
    pub fn iter(&self) -> impl Iterator<Item = Arc<Tracker>> + '_ {
        self.0.iter().filter_map(|(_, reader)| reader.upgrade())
    }

    pub fn has(&self, tracker: &Arc<Tracker>) -> bool {
        self.place(tracker).is_ok_and(|at| std::ptr::eq(self.0[at].1.as_ptr(), Arc::as_ptr(tracker)))
    }

    /// Adds a reader, in place of an earlier tracker of the same client.
    pub fn add(&mut self, tracker: &Arc<Tracker>) {
        if self.0.len() == self.0.capacity() {
            self.forget_gone();
            // Otherwise a list that stays nearly full would be searched for each reader.
            self.0.reserve(self.0.len() / 2);
        }
        match self.place(tracker) {
            Ok(at) => self.0[at].1 = Arc::downgrade(tracker),
            Err(at) => self.0.insert(at, (tracker.id, Arc::downgrade(tracker))),
        }
    }

    pub fn forget_gone(&mut self) {
        self.0.retain(|(_, reader)| reader.strong_count() > 0);
        if self.0.len() <= self.0.capacity() / 4 || self.0.len() == 1 {
            self.0.shrink_to_fit();
        }
    }

    fn place(&self, tracker: &Tracker) -> Result<usize, usize> {
        self.0.binary_search_by_key(&tracker.id, |(id, _)| *id)
    }
}
