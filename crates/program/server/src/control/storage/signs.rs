//! What storage tells the judge of the disk, and what it needs of the judgement.

use super::Storage;
use state::facts::DiskFault;
use state::health::{DiskSigns, DiskTrouble, FileSigns};

impl Storage {
    /// Returns the present signs of the disk.
    pub fn disk_signs(&self) -> DiskSigns {
        let refusal = self.facts().refusal(&self.env.config());
        let aof = self.aof.borrow();
        let aof = aof.as_ref().filter(|aof| !aof.is_single);
        DiskSigns {
            aof: FileSigns {
                step: aof.map(|aof| aof.steps),
                fails: matches!(refusal, Some(DiskFault::Journal(_))),
            },
            fsync: aof.and_then(|aof| aof.fsync_begun_us),
            snapshot_fails: refusal == Some(DiskFault::Snapshot),
            nodes_conf: self.env.node.health.nodes_conf(),
        }
    }

    /// Returns whether the writer of the AOF has hung for long.
    pub(super) fn is_stalled(&self) -> bool {
        self.env.node.health.disk().trouble == Some(DiskTrouble::AofStalls)
    }
}
