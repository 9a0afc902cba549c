//! Stops a replica at a command of its primary that it cannot apply.
//!
//! ```text
//!     the applier stops --> the link and the history end --> REPLICAOF, CLUSTER REPLICATE, replay-errors skip --> all data anew
//! ```
//!
//! 1. The node acknowledges nothing more, and does not connect again by itself: the same command would soon come again,
//!    and each try would cost the primary a snapshot.
//! 2. Until it has all data anew, it counts as a replica without data for the cluster, and has priority 0 for Sentinel.
//! 3. Other cores may have applied later commands. So the data belongs to no offset, and the history ends.

use super::{Primary, Replication};
use apply::applier::Applier;
use std::rc::Rc;

impl Replication {
    /// Has the applier of the stream follow a new configuration.
    pub fn handle_config(&self) {
        let skips = self.env.config().skips_replay_errors();
        self.with_primary(|primary| primary.applier.iter_mut().for_each(|applier| applier.set_skips(skips)));
        // INFO shows more or less of the reason.
        if self.upstream.borrow().standing.stopped_by.is_some() {
            self.cores.tell();
        }
    }

    /// Stops replication if the applier has stopped.
    pub(super) fn halt_if_stopped(self: &Rc<Self>) {
        let Some(problem) =
            self.with_primary(|primary| primary.applier.as_ref().and_then(Applier::stop).cloned())
        else {
            return;
        };
        let again = if self.env.config().cluster_enabled() { "CLUSTER REPLICATE" } else { "REPLICAOF" };
        tracing::error!(
            "Replication has stopped: {}. This replica lacks the master's writes from there on, and takes no part in \
             failovers. When the master sends no such commands any more, {again} synchronizes it anew. With \
             'replay-errors skip' it follows without them. INFO keeps the reason in stream_stopped_reason.",
            problem.shown(&self.env.config())
        );
        self.storage.lose_copy("replication has stopped");
        self.disconnect_replicas("replication has stopped here");
        self.end_stream();
        self.log.end_history();
        self.upstream.borrow_mut().standing.stopped_by = Some(problem);
        self.with_primary(|primary| {
            (primary.is_halted, primary.outgoing) = (true, None);
            primary.note_link_lost()
        });
        self.cores.tell();
        self.tell_cluster_in_order();
        self.storage.wake_writer();
        self.env.changed.notify();
        // The caller may be the task of the link.
        let this = Rc::clone(self);
        self.env.cx.spawn_kept(async move { this.restart_link("replication has stopped") });
    }

    /// Waits as long as this node must not connect to its primary (rule 1).
    pub(super) async fn wait_while_halted(&self) {
        let is_halted = |primary: &mut Primary| {
            primary.is_halted &= !self.env.config().skips_replay_errors();
            primary.is_halted
        };
        self.env.until(|| !self.with_primary(is_halted)).await;
    }
}
