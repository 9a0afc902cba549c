//! Which cores are active, for threads and commands that take no part in moving slices.

use crate::statistics::ParkedCounters;
use slot::Homes;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

/// Where the slices were after the last change. This is a hint (rule R3): a core passes on what is for a slice that has left.
#[derive(Debug, Default)]
pub struct ActiveCores {
    /// `None` before the first change: a node starts with all cores active.
    homes: Mutex<Option<Homes>>,
    changes: AtomicU64,
    /// The counters of the cores that are not active.
    pub parked_counters: ParkedCounters,
}

impl ActiveCores {
    /// Returns how often slices have moved. A copy of [`ActiveCores::homes`] is current while this number stays the same.
    #[inline]
    pub fn changes(&self) -> u64 {
        self.changes.load(Ordering::Acquire)
    }

    /// Returns the homes of the slots in a node with this number of cores.
    pub fn homes(&self, cores: u8) -> Homes {
        let homes = self.homes.lock().unwrap_or_else(PoisonError::into_inner).clone();
        homes.unwrap_or_else(|| Homes::new(cores))
    }

    /// Returns whether more than one is active, in a node with this number of cores.
    pub fn are_several(&self, cores: u8) -> bool {
        let homes = self.homes.lock().unwrap_or_else(PoisonError::into_inner);
        homes.as_ref().map_or(cores > 1, |homes| !homes.are_all_at(0))
    }

    /// Notes that slices have moved.
    pub fn set(&self, homes: Homes) {
        *self.homes.lock().unwrap_or_else(PoisonError::into_inner) = Some(homes);
        self.changes.fetch_add(1, Ordering::Release);
    }
}
