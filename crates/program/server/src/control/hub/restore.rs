//! Brings stored data into the node: at its start, and for DEBUG RELOAD and DEBUG LOADAOF.
//!
//! ```text
//!     cores refuse clients --> storage loads --> replication goes on with the history of the data --> serve
//! ```
//!
//! A file that cannot be loaded at the start ends the process: without its data, the node would answer that no key exists,
//! and the next snapshot would replace the file.

use super::Hub;
use super::holds::HeldFor;
use super::outbox::Answer;
use crate::control::storage::Stored;
use crate::messages::{ToAdmin, ToBus};
use commands::debug::Loads;
use state::error::CommandError;
use std::rc::Rc;

impl Hub {
    /// Loads the data that the node has stored, and begins the AOF. The cores have let no client in yet. `follows`
    /// says whether the node will be a replica.
    pub async fn restore(&self, stored: Stored, follows: bool) {
        let (started_ms, has_data) = (runtime::clock::unix_ms(), stored.offset.is_some());
        match self.storage.restore(stored).await {
            Ok(facts) => self.replication.go_on_with(facts, follows).await,
            Err(error) => {
                let advice = match ["Permission denied", "Read-only file system"]
                    .iter()
                    .any(|it| error.contains(it))
                {
                    true => "The node's user has to be able to read and write the directory and its files.",
                    false => {
                        "'ringslot check' tells what is good in a file and can repair it. To start without this data, move the file away."
                    }
                };
                let text = format!("Fatal error loading the DB: {error}. Exiting. {advice}");
                let _ = self.env.admin.push(ToAdmin::Failed(text)).await;
                return;
            }
        }
        if has_data {
            let seconds = runtime::clock::unix_ms().saturating_sub(started_ms) as f64 / 1000.0;
            tracing::info!("DB loaded from disk: {seconds:.3} seconds");
        }
        self.loading.set_whole_data(true);
        self.serve_loaded();
        let _ = self.env.admin.push(ToAdmin::Restored).await;
    }

    /// Carries out DEBUG RELOAD or DEBUG LOADAOF.
    pub async fn reload(&self, what: Loads, answer: Answer) -> Answer {
        // Nothing may be written between the end of the file and the moment from which the cores refuse clients. What the
        // primary sends waits until the data is there again.
        self.loading.wait_for_end().await;
        self.holds.hold(HeldFor::Reload).await;
        match self.replication.with_stream_paused(self.reload_held(what)).await {
            Ok(()) => answer,
            Err(error) => answer.with_error(&error),
        }
    }

    /// As [`Hub::reload`], while writes are held.
    async fn reload_held(&self, what: Loads) -> Result<(), CommandError> {
        // A full sync may have begun its load while the writes were being held.
        self.loading.wait_for_end().await;
        if !self.storage.prepare_reload(what).await {
            self.holds.release(HeldFor::Reload);
            return Err(CommandError::save_failed());
        }
        // What is loaded is in the log of changes already.
        let has_log = self.log.is_kept();
        self.storage.sync_aof().await;
        self.loading.begin(Stored::find(&self.env.config()).ok().flatten().unwrap_or_default().length).await;
        self.holds.release(HeldFor::Reload);
        if has_log {
            self.log.end().await;
            self.storage.feed_commit_point();
        }
        let loaded = self.storage.reload(what).await;
        if has_log {
            self.log.begin(self.env.new_number()).await;
        }
        if matches!(what, Loads::Snapshot(reload) if !reload.saves || !reload.flushes) || loaded.is_err() {
            self.storage.restart_aof();
        }
        self.serve_loaded();
        loaded.map_err(|error| {
            tracing::error!("DEBUG: the data cannot be loaded: {error}");
            CommandError::reload_failed()
        })
    }

    /// Lets clients in. The cluster hears of it when all cores know that the load is over.
    fn serve_loaded(&self) {
        self.storage.handle_loaded();
        self.loading.end();
        if self.env.bus.is_some() {
            self.replication.tell_cluster_in_order();
            let (env, cores, version) = (Rc::clone(&self.env), Rc::clone(&self.cores), self.cores.version());
            self.env.cx.spawn_kept(async move {
                cores.applied(version).await;
                env.tell_bus(ToBus::Loaded);
            });
        }
        self.snapshots.consider();
    }
}
