//! Whether the node is about to stop.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The end of the wait of a node that was told to stop. The admin executor sets it, and INFO and SHUTDOWN ABORT read it.
#[derive(Debug, Default)]
pub struct StopDeadline(AtomicU64);

impl StopDeadline {
    /// Sets until when the node waits for its replicas, in unix milliseconds; `None` if it does not stop.
    pub fn set(&self, until_ms: Option<u64>) {
        self.0.store(until_ms.map_or(0, |ms| ms.max(1)), Relaxed);
    }

    /// Returns whether the node is about to stop.
    pub fn is_set(&self) -> bool {
        self.0.load(Relaxed) != 0
    }

    /// Returns for how many milliseconds more the node waits for its replicas; `None` if it does not stop.
    pub fn left_ms(&self, now_ms: u64) -> Option<u64> {
        Some(self.0.load(Relaxed)).filter(|ms| *ms != 0).map(|ms| ms.saturating_sub(now_ms))
    }
}
