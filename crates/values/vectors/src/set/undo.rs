//! Undoing one command on a set, without a copy of the set.
//!
//! Which nodes a command changes is only known afterwards. So [`VectorSet::undo_of_next`] leaves an empty record with the set,
//! and the next change fills it.
//!
//! 1. A change takes the record away, so a record has at most one change. A copy of the set has the same record, since the
//!    command may go on with the copy.
//! 2. If the command changes nothing, a later one may fill the record, and be undone in another way. So a record counts only if
//!    the set has had a change since the record was made.

use super::{Member, VectorSet};
use crate::graph::{Change, Measure};
use datatypes::extension::{Undo, Value};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// A change of the members that was made.
#[derive(Clone, Debug)]
pub(super) enum MemberChange {
    Pushed,
    Removed(u32, Member),
    Attributes(u32, Option<Box<[u8]>>),
}

type Record = Mutex<(Vec<Change>, Vec<MemberChange>)>;

#[derive(Default)]
pub(super) struct Recorder {
    next: Mutex<Weak<Record>>,
    /// The changes of the members, while a change is recorded.
    journal: Option<Vec<MemberChange>>,
    /// How many changes the set has had, less those that were undone.
    changes: u64,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Clone for Recorder {
    fn clone(&self) -> Recorder {
        Recorder { next: Mutex::new(lock(&self.next).clone()), journal: None, changes: self.changes }
    }
}

impl Recorder {
    pub fn note(&mut self, change: impl FnOnce() -> MemberChange) {
        if let Some(journal) = &mut self.journal {
            journal.push(change());
        }
    }
}

#[derive(Debug)]
struct Recorded {
    record: Arc<Record>,
    changes_before: u64,
    memory: usize,
}

impl VectorSet {
    /// Returns what undoes the next change, which is one of the element with this name.
    pub fn undo_of_next(&self, name: &[u8]) -> Box<dyn Undo> {
        let record = Arc::default();
        *lock(&self.recorder.next) = Arc::downgrade(&record);
        let member = self.positions.get(name).map_or(0, |&at| self.members[at].memory());
        // About 4 M lists of 2 M links change.
        let links = self.shape.m.min(128).pow(2) * 64;
        let memory = links + self.graph.measure.width() + 2 * member;
        Box::new(Recorded { record, changes_before: self.recorder.changes, memory })
    }

    /// Makes a change, and records it if that was asked for.
    pub(super) fn recorded<R>(&mut self, change: impl FnOnce(&mut VectorSet) -> R) -> R {
        self.recorder.changes += 1;
        let Some(record) = std::mem::take(&mut *lock(&self.recorder.next)).upgrade() else {
            return change(self);
        };
        (self.graph.journal, self.recorder.journal) = (Some(Vec::new()), Some(Vec::new()));
        let result = change(self);
        *lock(&record) = self.graph.journal.take().zip(self.recorder.journal.take()).unwrap_or_default();
        result
    }
}

impl Undo for Recorded {
    fn memory(&self) -> usize {
        self.memory
    }

    fn apply(self: Box<Self>, value: &mut dyn Value) {
        let set = value.downcast_mut::<VectorSet>().expect("the command has left the set");
        if std::mem::replace(&mut set.recorder.changes, self.changes_before) == self.changes_before {
            return;
        }
        let (of_graph, of_members) = std::mem::take(&mut *lock(&self.record));
        set.graph.undo(of_graph);
        for change in of_members.into_iter().rev() {
            match change {
                MemberChange::Pushed => drop(set.take_member(set.len() as u32 - 1)),
                MemberChange::Removed(at, member) => set.put_member(at, member),
                MemberChange::Attributes(at, old) => set.replace_attributes(at, old),
            }
        }
    }
}
