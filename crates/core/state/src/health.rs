//! The one judgement of a node's health.
//!
//! ```text
//!     AOF, snapshots, nodes.conf --DiskSigns--> DiskJudge --DiskHealth--> the log, failover
//!     role, link, loading, scripts, relaying ------------------'--> Verdict --> probes, INFO, metrics, console
//! ```
//!
//! Both are pure. The hub of the server runs the judge at each tick, and the threads share its result in [`Health`].

mod disk;
mod verdict;

pub use disk::{DiskHealth, DiskJudge, DiskSigns, DiskTrouble, FileSigns};
pub use verdict::{NOT_READY, READY, Verdict};

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};

/// What the threads of a node tell each other about its health.
#[derive(Debug, Default)]
pub struct Health {
    disk: Mutex<DiskHealth>,
    nodes_conf: Mutex<FileSigns>,
    cannot_relay: AtomicBool,
    has_relay_failed: AtomicBool,
}

impl Health {
    /// Returns the last judgement of the disk.
    pub fn disk(&self) -> DiskHealth {
        *self.disk.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets what [`Health::disk`] returns.
    pub fn set_disk(&self, disk: DiskHealth) {
        *self.disk.lock().unwrap_or_else(PoisonError::into_inner) = disk;
    }

    /// Returns the state of the saves of nodes.conf.
    pub fn nodes_conf(&self) -> FileSigns {
        *self.nodes_conf.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets what [`Health::nodes_conf`] returns.
    pub fn set_nodes_conf(&self, signs: FileSigns) {
        *self.nodes_conf.lock().unwrap_or_else(PoisonError::into_inner) = signs;
    }

    /// Sets whether the primary takes no clients of this node's plain port.
    pub fn set_cannot_relay(&self, cannot_relay: bool) {
        self.cannot_relay.store(cannot_relay, Relaxed);
    }

    fn cannot_relay(&self) -> bool {
        self.cannot_relay.load(Relaxed)
    }

    /// Notes that a client could not be relayed. The cause may lie with that client alone.
    pub fn note_relay_failure(&self) {
        self.has_relay_failed.store(true, Relaxed);
    }

    /// Returns whether that has happened since the last call.
    pub fn take_relay_failure(&self) -> bool {
        self.has_relay_failed.swap(false, Relaxed)
    }
}
