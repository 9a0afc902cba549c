//! Background jobs that make no progress. The control plane finds them, and INFO shows them.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};

/// The most cores that a node has.
const CORES: usize = 64;

/// A kind of background job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum JobKind {
    /// A snapshot is wanted, no other one is being made, and it has not begun.
    SnapshotStart,
    /// SAVE, BGSAVE or a save point.
    Save,
    /// A rewrite of the AOF.
    Rewrite,
    /// A full synchronisation, at either end.
    FullSync,
    /// The load of a file.
    Load,
    /// An atomic slot migration, at either end.
    Migration,
    /// Active expiry.
    Expiry,
}

impl JobKind {
    /// Returns the name in INFO, the metrics and the log.
    pub fn name(self) -> &'static str {
        match self {
            JobKind::SnapshotStart => "snapshot_start",
            JobKind::Save => "save",
            JobKind::Rewrite => "aof_rewrite",
            JobKind::FullSync => "full_sync",
            JobKind::Load => "load",
            JobKind::Migration => "slot_migration",
            JobKind::Expiry => "expiry",
        }
    }
}

/// What the threads of a node share about the progress of its jobs.
#[derive(Debug)]
pub struct Stalls {
    /// For each core: in how many ticks its active expiry has got on, or had nothing to do.
    expiry: [AtomicU64; CORES],
    stalled: Mutex<Vec<(JobKind, u64)>>,
}

impl Default for Stalls {
    fn default() -> Stalls {
        Stalls { expiry: std::array::from_fn(|_| AtomicU64::new(0)), stalled: Mutex::default() }
    }
}

impl Stalls {
    /// Notes that the active expiry of a core has got on, or has nothing to do.
    pub fn note_expiry(&self, core: u8) {
        self.expiry[usize::from(core)].fetch_add(1, Relaxed);
    }

    /// Returns how often a core has noted that.
    pub fn expiry_of(&self, core: u8) -> u64 {
        self.expiry[usize::from(core)].load(Relaxed)
    }

    /// Returns the kinds of the stalled jobs, each with the seconds since its last progress.
    pub fn stalled(&self) -> Vec<(JobKind, u64)> {
        self.stalled.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Sets what [`Stalls::stalled`] returns.
    pub fn set_stalled(&self, stalled: Vec<(JobKind, u64)>) {
        *self.stalled.lock().unwrap_or_else(PoisonError::into_inner) = stalled;
    }
}
