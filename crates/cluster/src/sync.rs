//! Sync commit: the record of each shard's in-sync set.

mod shell;

pub use shell::{Member, Progress, SyncOrders, SyncReport, SyncRole, SyncStatus, Term};

use crate::machine::Cluster;

/// This node's part in sync commit.
#[derive(Debug, Default)]
pub(crate) struct SyncState {
    report: SyncReport,
    pub status: SyncStatus,
}

impl Cluster {
    /// Tells what the shell knows of sync commit.
    pub fn set_sync_report(&mut self, now_ms: u64, report: SyncReport) {
        self.sync.report = report;
        self.finish_turn(now_ms);
    }
}
