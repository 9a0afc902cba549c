//! Prepares the stop of the node: the replicas get all writes, the AOF is fsynced, and the last snapshot is written.

use super::Hub;
use super::holds::HeldFor;
use crate::messages::ToAdmin;
use config::Shutdown;
use futures_lite::future::or;
use std::rc::Rc;
use std::time::Duration;

/// How long the replicas get before the data is stored. A replica that is stuck must not use up the time until the process is
/// killed, so the rest of `shutdown-timeout` comes afterwards.
const FEED_FIRST: Duration = Duration::from_secs(1);
const WHY: &str = "The node is shutting down";

impl Hub {
    /// Does everything that has to come before the end, and tells the admin executor whether the node may stop.
    pub async fn prepare_stop(self: Rc<Self>, how: Shutdown) {
        // The hub's own task goes on first.
        self.env.cx.yield_now().await;
        self.exports.fail_all(WHY);
        self.imports.cancel(None);
        let timeout = Duration::from_secs(self.env.config().shutdown_timeout().into());
        let feeds = !how.now && !self.replication.has_primary() && self.replication.has_replicas();
        let began_us = runtime::clock::mono_us();
        let first = timeout.min(FEED_FIRST);
        let is_fed = feeds && self.env.cx.timeout(first, self.replication.feed_all()).await.is_some();
        if let Err(why) = self.store_last_writes(how).await {
            tracing::error!("{why}");
            self.storage.end_stop();
            self.holds.release(HeldFor::Stop);
            return drop(self.env.admin.push(ToAdmin::StopFailed).await);
        }
        let _ = self.env.admin.push(ToAdmin::Stored).await;
        if feeds {
            let left = timeout.saturating_sub(Duration::from_micros(runtime::clock::mono_us() - began_us));
            match is_fed || self.env.cx.timeout(left, self.replication.await_fed()).await.is_some() {
                true => tracing::info!("All replicas have everything"),
                false => tracing::warn!("Some replicas lack the last writes: shutdown-timeout is over"),
            }
        }
        let _ = self.env.admin.push(ToAdmin::Stop).await;
    }

    /// Holds writes, and brings all earlier ones to the disk. Fails with a text for the log.
    async fn store_last_writes(&self, how: Shutdown) -> Result<(), &'static str> {
        let Hub { env, holds, storage, loading, .. } = self;
        // A replica gets its data from its primary again.
        let is_awaited = !loading.is_under_way() && !self.replication.has_primary();
        if storage.has_aof() || is_awaited && storage.is_aof_turning() {
            // NOSAVE is the way out of a script that cannot be killed. Its core holds no writes, and writes no snapshot.
            let is_stuck = || how.save == Some(false) && env.node.scripts.stuck().is_some();
            or(holds.hold(HeldFor::Stop), env.until(is_stuck)).await;
            if is_awaited && !how.now && !is_stuck() && !storage.complete_aof().await && !how.force {
                return Err(
                    "Writing initial AOF, can't exit. SHUTDOWN FORCE ends the node without its last writes.",
                );
            }
            self.log.store_offset();
            storage.sync_aof().await;
        }
        let mut is_saved = false;
        // A node that has refused writes from its start has nothing to lose, and could not stop otherwise.
        let is_untouched =
            env.node.start.starts_unable_to_save && storage.facts().changes_saved == env.lines.changes();
        let is_needless = is_untouched && storage.facts().save_failed && !self.replication.has_primary();
        if how.save.unwrap_or(!env.config().save().is_empty() && !is_needless) && loading.has_whole_data() {
            tracing::info!("Saving the final RDB snapshot before exiting.");
            holds.hold(HeldFor::Stop).await;
            storage.begin_last_snapshot();
            // A snapshot that is under way lacks the last writes, and would only keep this one waiting.
            storage.want_save(None);
            storage.repeat_snapshot();
            self.snapshots.give_up_full_sync(WHY);
            is_saved = storage.saved().await;
            if !is_saved && !how.force {
                return Err(
                    "Error trying to save the DB, can't exit. SHUTDOWN NOSAVE ends the node without a snapshot.",
                );
            }
        }
        storage.keep_name_for_stop(is_saved).await;
        Ok(())
    }

    /// Ends what [`Hub::prepare_stop`] does, and tells the admin executor. A snapshot that has begun is written to its end.
    pub fn abort_stop(&self) {
        self.stop.take();
        self.storage.end_stop();
        // Otherwise the stream may be held for the cluster, which a release would end.
        if self.holds.has(HeldFor::Stop) {
            self.holds.release(HeldFor::Stop);
        }
        let admin = self.env.admin.clone();
        self.env.cx.spawn_kept(async move { drop(admin.push(ToAdmin::StopAborted).await) });
    }
}
