//! Tells which keys may have expired in the target before a write of the source reaches them.
//!
//! The target is a primary, so its keys expire by its own clock. A session that the source has prolonged in its last moment may be
//! gone there, and a counter would begin again without its TTL. This table keeps the latest expiry of all keys that share a cell.
//! So its size is fixed, and it may suspect a key wrongly, but it misses none.

use rdb::Value;
use std::hash::{BuildHasher, RandomState};

const CELLS: usize = 4 << 20;

/// What expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Part {
    Key,
    /// A field of a hash. The key goes with its last field.
    Field,
}

#[derive(Default)]
pub struct Expiries {
    /// Unix seconds, rounded up. The table is made with the first expiry. Databases share their cells.
    cells: Vec<u32>,
    hasher: RandomState,
    /// For each [`Part`], the latest expiry of the keys that this run has not seen, in the same unit.
    unseen: [u32; 2],
    has_fields: bool,
}

impl Expiries {
    /// Notes an expiry in unix milliseconds. An unknown one is `u64::MAX`.
    pub fn note(&mut self, name: &[u8], part: Part, at_ms: u64) {
        if self.cells.is_empty() {
            self.cells = vec![0; CELLS];
        }
        let cell = self.cell(name, part);
        self.cells[cell] = self.cells[cell].max(seconds(at_ms));
        if part == Part::Field {
            self.has_fields = true;
            self.note(name, Part::Key, at_ms);
        }
    }

    /// Lets all keys count as if they expired at this time, in place of what an earlier call has said.
    pub fn suspect_all(&mut self, part: Part, at_ms: u64) {
        self.unseen[part as usize] = seconds(at_ms);
        self.has_fields |= part == Part::Field;
    }

    /// Returns whether any field may expire.
    pub fn has_fields(&self) -> bool {
        self.has_fields
    }

    /// Notes the expiries of a key that is copied whole.
    pub fn note_value(&mut self, name: &[u8], value: &Value, expiry: Option<u64>) {
        if let Some(at_ms) = expiry {
            self.note(name, Part::Key, at_ms);
        }
        if matches!(value, Value::Hash(hash) if hash.as_ref().next_expiry().is_some()) {
            self.note(name, Part::Field, u64::MAX);
        }
    }

    /// Gives a key the expiries of the key from which it was renamed or copied.
    pub fn inherit(&mut self, from: &[u8], to: &[u8]) {
        for part in [Part::Key, Part::Field] {
            if let Some(at_ms) = self.latest_ms(from, part) {
                self.note(to, part, at_ms);
            }
        }
    }

    /// Returns whether an expiry may lie behind this time of the source's clock. At an earlier one, the source sends a deletion
    /// before the next write.
    pub fn may_expire_after(&self, name: &[u8], part: Part, time_ms: u64) -> bool {
        self.latest_ms(name, part).is_some_and(|at_ms| at_ms >= time_ms)
    }

    fn latest_ms(&self, name: &[u8], part: Part) -> Option<u64> {
        let seconds = if self.cells.is_empty() { 0 } else { self.cells[self.cell(name, part)] };
        let seconds = seconds.max(self.unseen[part as usize]).max(self.unseen[Part::Field as usize]);
        (seconds > 0).then(|| u64::from(seconds) * 1000)
    }

    fn cell(&self, name: &[u8], part: Part) -> usize {
        self.hasher.hash_one((name, part)) as usize % CELLS
    }
}

fn seconds(at_ms: u64) -> u32 {
    at_ms.div_ceil(1000).try_into().unwrap_or(u32::MAX)
}
