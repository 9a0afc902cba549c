//! The memory of a whole node. Tables and records go from core to core by pointer, so they may outlive the keyspace in whose
//! pages they lie.
//!
//! 1. A keyspace that ends leaves its pages here. They are unmapped when the last keyspace of the node has ended.
//! 2. Whatever carries pointers outside of a keyspace has the [`MemoryId`], and a keyspace of another node refuses it. So no
//!    pointer is followed when its pages are gone.
//! 3. Each core joins once, and makes the arena of the slice with its number. So that number names the owner of a page.

use super::{Arena, COMMON};
use crate::adaptive;
use crate::tally::NodeTally;
use compression::Learner;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Tells the memories of the nodes in one process apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MemoryId(u32);

/// What the keyspaces of a node share, so that they can lend each other their keys. A clone is the same memory.
#[derive(Clone)]
pub struct NodeMemory {
    pub(super) id: MemoryId,
    cores: Arc<Mutex<Cores>>,
    common: Arc<Mutex<Arena>>,
    adaptive: Arc<adaptive::Shared>,
    learner: Arc<Learner>,
    tally: NodeTally,
    /// See [`NodeMemory::last_copy_ms`]; 0 stands for none.
    last_copy_ms: Arc<AtomicU64>,
}

#[derive(Default)]
struct Cores {
    joined: Vec<u8>,
    ended: Vec<Arena>,
}

impl Default for NodeMemory {
    fn default() -> NodeMemory {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let id = NEXT.fetch_add(1, Ordering::Relaxed).try_into().expect("no process makes so many nodes");
        NodeMemory {
            id: MemoryId(id),
            cores: Arc::default(),
            common: Arc::new(Mutex::new(Arena::new(COMMON, 1))),
            adaptive: Arc::default(),
            learner: Arc::default(),
            tally: Arc::default(),
            last_copy_ms: Arc::default(),
        }
    }
}

impl std::fmt::Debug for NodeMemory {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("NodeMemory")
    }
}

impl NodeMemory {
    /// Returns the memory for a new core. Panics if the node has had a core with this number.
    pub(super) fn join(&self, core: u8) -> NodeMemory {
        let joined = &mut self.cores.lock().unwrap_or_else(PoisonError::into_inner).joined;
        assert!(!joined.contains(&core), "core {core} has a keyspace already");
        joined.push(core);
        self.clone()
    }

    /// Returns what the cores share under the adaptive policy of eviction.
    pub(crate) fn adaptive(&self) -> &Arc<adaptive::Shared> {
        &self.adaptive
    }

    /// Returns the counts of the node's keys.
    pub(crate) fn tally(&self) -> &NodeTally {
        &self.tally
    }

    /// Returns the dictionaries of compression.
    #[inline]
    pub(crate) fn learner(&self) -> &Arc<Learner> {
        &self.learner
    }

    /// Returns about when the node has got its last copy, if copies may [have filled it](crate::Keyspace::is_filled_by_copies).
    pub(crate) fn last_copy_ms(&self) -> Option<u64> {
        Some(self.last_copy_ms.load(Ordering::Relaxed)).filter(|&ms| ms != 0)
    }

    /// Sets that. All cores do so in each turn, so only a change of a quarter of a second is written.
    pub(crate) fn set_last_copy_ms(&self, ms: Option<u64>) {
        let rounded = ms.map(|ms| ms | 255);
        if self.last_copy_ms() != rounded {
            self.last_copy_ms.store(rounded.unwrap_or(0), Ordering::Relaxed);
        }
    }

    /// Locks the arena in which cores without a slice allocate.
    pub(super) fn common(&self) -> MutexGuard<'_, Arena> {
        self.common.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps the pages of a slice that ends.
    pub(super) fn keep(&self, arena: Arena) {
        self.cores.lock().unwrap_or_else(PoisonError::into_inner).ended.push(arena);
    }
}
