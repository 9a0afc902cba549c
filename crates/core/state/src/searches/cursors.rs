//! The cursors of FT.AGGREGATE between two reads. Any core serves a cursor, since a client may come back on another connection.
//!
//! A cursor knows keys, and neither slices nor nodes. Each read asks for these keys wherever they are at that time.

use super::Definitions;
use super::query::Reading;
use crate::error::CommandError;
use crate::flow::budget::Budget;
use acl::UserId;
use search::CursorCounts;
use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A node has so many cursors at most, and so many bytes in them.
const MOST: usize = 1024;
const MOST_BYTES: usize = 256 << 20;
/// Ids fit 31 bits, because some programs keep them in an `int`.
const LARGEST_ID: u64 = (1 << 31) - 1;

/// An answer of which rows are left.
#[derive(Debug)]
pub struct Cursor {
    /// The answer.
    pub reading: Box<Reading>,
    /// The index that was asked.
    pub index: u64,
    /// The only user who may read on.
    pub user: UserId,
    /// For how long the cursor waits for the next read.
    pub idle_ms: u64,
}

#[derive(Debug)]
struct Kept {
    cursor: Cursor,
    until_ms: u64,
    bytes: usize,
}

/// The cursors of a node.
#[derive(Debug, Default)]
pub struct Cursors {
    all: Mutex<HashMap<u64, Kept>>,
    bytes: AtomicUsize,
    /// The last id, or 0 before the first one.
    last: AtomicU64,
}

impl Cursors {
    /// Returns an id that no cursor has, not even one that is being read. Ids count up from a `random` start, so that those of
    /// another node or an earlier process are unlikely to fit.
    pub fn new_id(&self, random: u64) -> u64 {
        let all = self.lock();
        let last = Some(self.last.load(Relaxed)).filter(|&last| last > 0).unwrap_or(random % LARGEST_ID);
        let mut id = last % LARGEST_ID + 1;
        while all.contains_key(&id) {
            id = id % LARGEST_ID + 1;
        }
        self.last.store(id, Relaxed);
        id
    }

    /// Counts the cursors for FT.INFO of an index.
    pub fn counts(&self, index: u64) -> CursorCounts {
        let all = self.lock();
        let of_index = all.values().filter(|kept| kept.cursor.index == index).count() as u64;
        CursorCounts { all: all.len() as u64, of_index, most: MOST as u64 }
    }

    /// Ends the cursors that have waited for too long, and those whose index is gone.
    pub fn end_idle(&self, definitions: &Definitions, now_ms: u64) {
        if self.bytes.load(Relaxed) > 0 {
            let mut all = self.lock();
            // The lock comes first, so that no cursor is of an index which is newer than this catalog.
            let indexes: BTreeSet<u64> = definitions.catalog().indexes().map(|index| index.id).collect();
            let is_over = |kept: &Kept| kept.until_ms < now_ms || !indexes.contains(&kept.cursor.index);
            let ended: Vec<(u64, Kept)> = all.extract_if(|_, kept| is_over(kept)).collect();
            drop(all);
            self.bytes.fetch_sub(ended.iter().map(|(_, kept)| kept.bytes).sum(), Relaxed);
        }
    }

    /// Ends the largest cursors while they take more than the keys leave them. They were opened when more was free.
    pub fn make_room_for_keys(&self, budget: &Budget) {
        let held = || self.bytes.load(Relaxed) as i64;
        let allowance = budget.balance().allowance();
        // Eviction keeps the keys just below what the cursors leave, so this has to begin a little earlier.
        if held() <= allowance - allowance / 16 {
            return;
        }
        while held() > budget.balance().share().max(allowance / 2) {
            let mut all = self.lock();
            let largest = all.iter().max_by_key(|(id, kept)| (kept.bytes, **id)).map(|(id, _)| *id);
            let Some(ended) = largest.and_then(|id| all.remove(&id)) else { return };
            drop(all);
            self.bytes.fetch_sub(ended.bytes, Relaxed);
        }
    }

    /// Keeps a cursor until its next read. Fails if there is no room for it. One that `is_new` has to be within the node's limits.
    pub fn keep(
        &self,
        (id, is_new): (u64, bool),
        mut cursor: Cursor,
        budget: &Arc<Budget>,
        now_ms: u64,
    ) -> Result<(), CommandError> {
        let bytes = size_of::<Kept>() + cursor.reading.memory();
        cursor.reading.held.keep(budget, bytes)?;
        let mut all = self.lock();
        if is_new && (all.len() >= MOST || self.bytes.load(Relaxed) + bytes > MOST_BYTES) {
            return Err(CommandError::too_many_cursors());
        }
        // Cursors may rest for minutes. Unless there is only one, they leave half of the room to running queries and to new keys.
        if is_new
            && !all.is_empty()
            && (self.bytes.load(Relaxed) + bytes) as i64 > budget.balance().allowance() / 2
        {
            return Err(search::Error::no_room().into());
        }
        self.bytes.fetch_add(bytes, Relaxed);
        let replaced = all.insert(id, Kept { until_ms: now_ms + cursor.idle_ms, cursor, bytes });
        self.bytes.fetch_sub(replaced.map_or(0, |kept| kept.bytes), Relaxed);
        Ok(())
    }

    /// Takes a cursor out, if it is this user's and of this index.
    pub fn take(&self, id: u64, index: u64, user: UserId, now_ms: u64) -> Option<Cursor> {
        let mut all = self.lock();
        all.get(&id).filter(|kept| {
            (kept.cursor.index, kept.cursor.user) == (index, user) && kept.until_ms >= now_ms
        })?;
        let Kept { cursor, bytes, .. } = all.remove(&id)?;
        self.bytes.fetch_sub(bytes, Relaxed);
        Some(cursor)
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<u64, Kept>> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
