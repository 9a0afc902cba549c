//! Shows the [`DiskJudge`] the signs of the disk, and tells the node and the log its judgement.

use super::Hub;
use state::health::DiskJudge;

/// The log repeats a trouble after so many milliseconds.
const REPEAT_MS: u64 = 60_000;

impl Hub {
    pub(super) fn judge_disk(&self, judge: &mut DiskJudge) {
        let (health, now_ms) = (&self.env.node.health, runtime::clock::mono_us() / 1000);
        let before = health.disk();
        let disk =
            judge.handle_signs(now_ms, self.storage.disk_signs(), self.env.config().cluster_node_timeout());
        health.set_disk(disk);
        if (disk.trouble, disk.trouble_ms / REPEAT_MS) == (before.trouble, before.trouble_ms / REPEAT_MS) {
            return;
        }
        match disk.trouble {
            Some(trouble) => tracing::warn!(
                "The disk is sick: {} (for {} seconds)",
                trouble.texts().1,
                disk.trouble_ms / 1000
            ),
            None => tracing::warn!("The disk works again"),
        }
        self.storage.feed_commit_point();
    }
}
