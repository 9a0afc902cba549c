//! The counters of a stream, and how far a group has read.
//!
//! The read counter of a group is the position of its last delivered entry among all entries ever added. Its lag
//! is the number of entries that are still to be delivered to it.
//!
//! ```text
//!     ever added   x x x x | 5 6 7 8 9        entries_added 9, len 5: four were trimmed, none deleted
//!                            ^ first_id       read counters: 4 before first_id, 5 at first_id, 9 at last_id
//! ```
//!
//! 1. Only the highest deleted id is known of deleted entries. While that is ahead of a group, its read counter
//!    and its lag are unknown, and clients get null.
//! 2. Trimming does not change `max_deleted_id`. If the last id of a group lies before the first entry, entries
//!    that the group never got may have been trimmed. Then its read counter does not count: its lag is the number
//!    of all entries that are left.
//!
//! Redis 7.2.4 counts trimmed entries as lag; later releases follow rule 2.

use super::AddError;
use super::id::{NewId, StreamId};

/// The counters of a stream.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Counters {
    /// The number of live entries.
    pub len: u64,
    /// The id of the entry added last, or the one that XSETID has set.
    pub last_id: StreamId,
    /// The id of the first live entry, 0-0 if there is none.
    pub first_id: StreamId,
    /// The highest id that XDEL removed.
    pub max_deleted_id: StreamId,
    /// The number of entries ever added.
    pub entries_added: u64,
}

impl Counters {
    /// Returns the id of an entry that is about to be added.
    pub(super) fn new_id(&self, wanted: NewId, now_ms: u64) -> Result<StreamId, AddError> {
        let after_last = self.last_id.next().ok_or(AddError::Exhausted)?;
        let id = match wanted {
            NewId::Given(id) => id,
            NewId::Auto if now_ms > self.last_id.ms => StreamId::new(now_ms, 0),
            NewId::Auto => after_last,
            // The sequence may not overflow into the milliseconds.
            NewId::AutoSeq(ms) if ms == self.last_id.ms => {
                if after_last.ms != ms {
                    return Err(AddError::NotAbove);
                }
                after_last
            }
            NewId::AutoSeq(ms) => StreamId::new(ms, 0),
        };
        if id <= self.last_id {
            return Err(AddError::NotAbove);
        }
        Ok(id)
    }

    /// Counts an entry that was added.
    pub(super) fn added(&mut self, id: StreamId) {
        self.len += 1;
        self.entries_added = self.entries_added.wrapping_add(1);
        self.last_id = id;
        if self.len == 1 {
            self.first_id = id;
        }
    }

    /// Returns whether an entry at or above `start` may have been deleted.
    fn may_miss_from(&self, start: StreamId) -> bool {
        self.len > 0 && self.max_deleted_id != StreamId::MIN && start <= self.max_deleted_id
    }

    /// Returns whether no entry behind the first one was deleted.
    fn is_whole(&self) -> bool {
        self.max_deleted_id == StreamId::MIN || self.max_deleted_id < self.first_id
    }

    /// Returns the position of an id among all entries ever added, if it is known. It is the read counter of a
    /// group to which all entries up to this id were delivered.
    pub fn distance_from_first(&self, id: StreamId) -> Option<u64> {
        if self.entries_added == 0 {
            return Some(0);
        }
        if id == self.last_id || (self.len == 0 && id < self.last_id) {
            return Some(self.entries_added);
        }
        if id > self.last_id {
            return None;
        }
        let whole = self.is_whole();
        let before_first = self.entries_added.wrapping_sub(self.len);
        match id.cmp(&self.first_id) {
            std::cmp::Ordering::Less if whole => Some(before_first),
            std::cmp::Ordering::Equal if whole => Some(before_first.wrapping_add(1)),
            _ => None,
        }
    }

    /// Returns the read counter of a group to which all entries up to `last_delivered` were delivered, and that
    /// gets `id` next.
    pub(super) fn read_counter_after(
        &self,
        last_delivered: StreamId,
        entries_read: Option<u64>,
        id: StreamId,
    ) -> Option<u64> {
        let keeps_up = self.first_id <= last_delivered && self.max_deleted_id <= last_delivered;
        match entries_read {
            Some(read) if keeps_up => Some(read.wrapping_add(1)),
            _ if self.entries_added > 0 => self.distance_from_first(id),
            unchanged => unchanged,
        }
    }

    /// Returns how many entries are still to be delivered to a group, if it is known. After XSETID or with
    /// ENTRIESREAD the answer may be wrong, but it is never negative.
    pub fn lag(&self, last_delivered: StreamId, entries_read: Option<u64>) -> Option<i64> {
        let lag = if self.entries_added == 0 || self.len == 0 {
            0
        } else if last_delivered < self.first_id && self.is_whole() {
            self.len
        } else {
            let read = match entries_read {
                Some(read) if !self.may_miss_from(last_delivered) => read,
                _ => self.distance_from_first(last_delivered)?,
            };
            self.entries_added.saturating_sub(read)
        };
        Some(i64::try_from(lag).unwrap_or(i64::MAX))
    }
}
