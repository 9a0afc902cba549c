//! Snapshots on disk: SAVE, BGSAVE and the save points.
//!
//! ```text
//!     wanted --> cut --> parts of the cores (snapshot/) --> temp-<pid>.rdb --> fsync --> dbfilename
//!        ^                    '-- other data is loaded: once more -----------.
//!        '-------------------------------------------------------------------'
//! ```

use super::places::{in_directory, path};
use super::{Storage, temporary};
use crate::control::hub::outbox::Answer;
use crate::control::snapshot::spool::write_file;
use crate::control::snapshot::{Item, Purpose};
use config::{Config, SavePoint};
use runtime::clock::unix_ms;
use runtime::control::{remove_file, rename_file};
use runtime::mailbox::Receiver;
use state::error::CommandError;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

/// Returns the path of the snapshot that the node writes and loads.
pub fn dump_path(config: &Config) -> PathBuf {
    in_directory(config, path(config.dbfilename().unwrap_or(b"dump.rdb")))
}

impl Storage {
    /// Wants a snapshot on disk for BGSAVE, a save point or FLUSHALL. If it fails, clients may not write.
    pub fn want_background_save(&self) {
        self.saves.borrow_mut().want_unwatched();
        self.snapshots.consider();
    }

    /// Wants a snapshot on disk for a caller who waits for it. `answer` leaves when it is complete.
    pub fn want_save(&self, answer: Option<Answer>) {
        self.saves.borrow_mut().want(answer);
        self.snapshots.consider();
    }

    /// Waits until no save is wanted or under way. Returns whether the last one has succeeded.
    pub async fn saved(&self) -> bool {
        self.env.until(|| !self.saves.borrow().is_busy()).await;
        !self.saves.borrow().has_failed
    }

    /// Gives up the snapshot that is being written, or that is wanted.
    pub fn cancel_save(&self) {
        self.snapshots.abort_for(Purpose::Save);
        tracing::info!("Background saving cancelled");
        let clients = self.saves.borrow_mut().cancel();
        self.save_is_over(clients, false);
    }

    /// Handles the message that all keys of a database, or of all databases, were deleted.
    pub fn handle_flushed(&self, all: bool) {
        if self.loading.is_under_way() {
            // The node would need memory for both data sets, and the file would be outdated when it is complete.
            self.repeat_save();
        }
        let is_kept = !self.env.config().save().is_empty() && !self.replication.get().has_primary();
        if all && is_kept && !self.saves.borrow().is_wanted {
            // Otherwise a restart would bring the old keys back.
            self.want_background_save();
        }
    }

    /// Begins a snapshot if a save point asks for one.
    pub(super) fn look_at_save_points(&self) {
        let (config, may_save) =
            (self.env.config(), self.loading.has_whole_data() && !self.loading.is_under_way());
        let point = self.saves.borrow().due(config.save(), self.env.lines.changes(), unix_ms());
        if let Some(SavePoint { seconds, changes }) = point.filter(|_| may_save) {
            tracing::info!("{changes} changes in {seconds} seconds. Saving...");
            self.want_background_save();
        }
    }

    /// Begins the snapshot on disk again, if one is being written, because it would not be whole.
    pub(super) fn repeat_save(&self) {
        if self.snapshots.abort_for(Purpose::Save) {
            self.saves.borrow_mut().handle_broken();
            self.snapshots.consider();
        }
    }

    /// Writes a snapshot to the disk, and gives it its name when it is complete.
    pub(super) async fn save(self: Rc<Self>, id: u64, items: Receiver<Item>) {
        // The task of snapshots takes the plan first.
        self.env.cx.yield_now().await;
        let temporary = in_directory(&self.env.config(), &temporary::snapshot(id));
        let path = dump_path(&self.env.config());
        match self.write_save(&temporary, &path, items).await {
            Ok(true) => {
                tracing::info!("Background saving terminated with success");
                // The snapshot may have been given up after its last byte.
                let Some(snapshot) = self.snapshots.finish(id) else { return };
                let clients = self.saves.borrow_mut().handle_saved(path, snapshot.changes, unix_ms());
                self.env.node.hub_counters.saves.add(1);
                self.save_is_over(clients, true);
            }
            // The snapshot was given up.
            Ok(false) => self.remove(temporary).await,
            Err(error) => {
                tracing::error!(
                    "The snapshot {} cannot be written: {error}. Free some space or mend the directory, then use BGSAVE.",
                    path.display()
                );
                self.remove(temporary).await;
                self.aside.handle_failure(&error);
                if self.snapshots.abort(id) {
                    let clients = self.saves.borrow_mut().handle_failure();
                    self.save_is_over(clients, false);
                }
            }
        }
    }

    /// Writes all items to a temporary file, and replaces the last snapshot by it. Returns whether the items were complete.
    pub(super) async fn write_save(
        &self,
        temporary: &Path,
        path: &Path,
        items: Receiver<Item>,
    ) -> io::Result<bool> {
        if !write_file(&self.env.cx, temporary.to_owned(), items).await? {
            return Ok(false);
        }
        let (from, to) = (temporary.to_owned(), path.to_owned());
        self.env.cx.spawn_io(move || rename_file(&from, &to)).await.map(|()| true)
    }

    /// Deletes a file that may not be there at all.
    pub(super) async fn remove(&self, path: PathBuf) {
        let _ = self.env.cx.spawn_blocking(move || remove_file(&path)).await;
    }

    /// Answers the clients that waited for a snapshot, and lets the next one begin. The answers leave when all cores know
    /// whether clients may write.
    fn save_is_over(&self, clients: Vec<Answer>, is_good: bool) {
        let (env, cores, version) = (Rc::clone(&self.env), Rc::clone(&self.cores), self.cores.tell());
        self.env.cx.spawn_kept(async move {
            cores.applied(version).await;
            for answer in clients {
                env.outbox.answer(if is_good {
                    answer
                } else {
                    answer.with_error(&CommandError::save_failed())
                });
            }
        });
        self.env.changed.notify();
        self.snapshots.consider();
    }

    /// Writes a snapshot, and returns whether it is complete. The caller is an operation, so no other one takes the cut.
    pub(super) async fn save_within_operation(&self) -> bool {
        self.env.until(|| self.snapshots.purpose().is_none()).await;
        self.saves.borrow_mut().want(None);
        // A save that begins again, or that a client wants meanwhile, would wait behind the caller.
        while self.saves.borrow().is_wanted {
            self.snapshots.take().await;
            self.env.until(|| self.snapshots.purpose().is_none() && !self.loading.is_under_way()).await;
        }
        !self.saves.borrow().has_failed
    }
}
