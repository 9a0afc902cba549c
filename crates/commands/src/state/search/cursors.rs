//! The rows of FT.AGGREGATE that clients have not read yet. Any core serves a cursor, since a client may come back on another
//! connection.

use acl::UserId;
use search::Answer;
use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// A node has so many cursors at most, and so many bytes in them.
const MOST: usize = 1024;
const MOST_BYTES: usize = 256 << 20;

/// An answer of which rows are left.
#[derive(Debug)]
pub(crate) struct Cursor {
    pub answer: Answer,
    /// The index that was asked, and the only user who may read on.
    pub index: u64,
    pub user: UserId,
    /// The rows of a reply.
    pub count: usize,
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
}

impl Cursors {
    /// Returns the bytes that all cursors take.
    #[inline]
    pub fn memory(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    /// Ends the cursors that have waited for too long.
    pub fn end_idle(&self, now_ms: u64) {
        if self.memory() > 0 {
            let ended: Vec<(u64, Kept)> = self.lock().extract_if(|_, kept| kept.until_ms < now_ms).collect();
            self.bytes.fetch_sub(ended.iter().map(|(_, kept)| kept.bytes).sum(), Relaxed);
        }
    }

    /// Returns whether there is room for one more cursor.
    pub(crate) fn has_room_for(&self, answer: &Answer) -> bool {
        self.lock().len() < MOST && self.memory() + answer.memory() <= MOST_BYTES
    }

    pub(crate) fn keep(&self, id: u64, cursor: Cursor, now_ms: u64) {
        let bytes = size_of::<Kept>() + cursor.answer.memory();
        self.bytes.fetch_add(bytes, Relaxed);
        let replaced = self.lock().insert(id, Kept { until_ms: now_ms + cursor.idle_ms, cursor, bytes });
        self.bytes.fetch_sub(replaced.map_or(0, |kept| kept.bytes), Relaxed);
    }

    /// Takes a cursor out, if it is this user's and of this index.
    pub(crate) fn take(&self, id: u64, index: u64, user: UserId, now_ms: u64) -> Option<Cursor> {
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
