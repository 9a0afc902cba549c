//! The AOF (`appendonly yes`): the stream on disk, from the last snapshot on. This file turns it on and off.
//!
//! ```text
//!     Log --append--> Appender (memory) --batches--> writer.rs --> files.rs --written, fsynced--> the commit point
//!     rewrite.rs: a cut --> next increment;  the cores' parts --> RDB file --> new base, old files go
//! ```
//!
//! Replies wait for the commit point (rule R9). As a rule the cores write by themselves, at the log's desk. [`Appender`] has the rules for an
//! AOF that begins or fails.

pub mod base;
pub mod batch;
pub mod end;
pub mod files;
mod fsync;
pub mod load;
mod rewrite;
mod tail;
pub mod times;
mod writer;

use self::files::{AofFiles, aof_directory, manifest_text};
use super::Storage;
use crate::control::hub::holds::HeldFor;
use crate::control::hub::operations::Operation;
use crate::control::snapshot::Purpose;
use aof::Appender;
use replication::{Appended, Position};
use runtime::clock::unix_ms;
use state::facts::{JournalFacts, WriteFacts};
use state::health::DiskTrouble;
use std::cell::RefMut;
use std::io;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

/// An AOF that is turned on.
pub struct Aof {
    pub(super) appender: Appender,
    /// The number of the writer task. A task with another number ends.
    writer: u64,
    directory: PathBuf,
    /// The manifest, as the file with the name of the copy has it.
    pub(super) manifest: String,
    /// Whether the AOF ends when its first base is complete: BGREWRITEAOF without `appendonly`.
    pub(super) is_single: bool,
    /// How often the writer has looked for work. It does so at each tick, unless it waits for the disk.
    pub(super) steps: u64,
    /// When the fsync began that runs beside the writer, on the monotonic clock.
    pub(super) fsync_begun_us: Option<u64>,
}

/// What outlasts an AOF.
#[derive(Default)]
pub struct Orders {
    /// How many operations wait or run that turn the AOF on or off.
    turns: usize,
    /// How many rewrites without `appendonly` wait as operations, and how many in a row have failed.
    singles: usize,
    singles_failed: u64,
}

/// Returns the number by which clients are told of an error.
pub fn errno(error: &io::Error) -> i32 {
    error.raw_os_error().unwrap_or(rustix::io::Errno::IO.raw_os_error())
}

/// Logs the error because of which clients begin to be refused.
pub fn log_fault(error: &io::Error) {
    tracing::error!(
        "The AOF cannot be written: {error}. Clients may not write until it can: free some space, or turn it \
         off (CONFIG SET appendonly no)."
    );
}

impl Storage {
    /// Returns whether the AOF is turned on.
    pub fn has_aof(&self) -> bool {
        self.aof.borrow().is_some()
    }

    /// Returns whether an operation waits or runs that may turn the AOF on or off.
    pub fn is_aof_turning(&self) -> bool {
        self.orders.borrow().turns > 0
    }

    /// Returns the point of the stream up to which everything is fsynced, if there is an AOF.
    pub fn fsynced(&self) -> Option<Position> {
        self.with_appender(|aof| aof.fsynced())
    }

    /// Returns whether more waits to be written than clients may add to.
    pub fn is_behind(&self) -> bool {
        self.with_appender(|aof| aof.is_behind(self.env.node.budget.balance().most_in_backlog()))
            .unwrap_or(false)
    }

    /// Returns whether a stream from another node has to wait for the disk. An AOF that fails is given up instead, and rewritten.
    pub fn holds_streams(&self) -> bool {
        self.is_behind()
            && self.env.config().appendonly()
            && self.with_appender(|aof| aof.fault().is_none()).unwrap_or(false)
    }

    /// Gives the AOF what has happened to the stream. [`Storage::wake_writer`] has it written.
    pub fn append(&self, appended: Appended<'_>) {
        self.with_appender(|aof| aof.handle_stream(appended));
    }

    /// Lets the writer of the AOF look for work.
    pub fn wake_writer(&self) {
        self.to_write.notify();
    }

    /// Begins the AOF anew, because its files do not have the data that is here.
    pub fn restart_aof(&self) {
        self.snapshots.abort_for(Purpose::Rewrite);
        self.with_appender(Appender::begin_anew);
    }

    /// Orders the AOF to begin or to end, if the new configuration says so.
    pub fn handle_config(&self) {
        // The last order may not be carried out yet, so what there is says little.
        self.orders.borrow_mut().turns += 1;
        self.env.operations.push(Operation::TurnAof);
        self.aside.handle_config();
        self.configure_times();
        self.feed_commit_point();
        self.wake_writer();
    }

    /// Turns the AOF on or off, or begins it in another directory, as the configuration says.
    pub async fn turn_aof(self: &Rc<Self>) {
        let (is_wanted, directory) = (self.env.config().appendonly(), aof_directory(&self.env.config()));
        // Whether there is an AOF, whether that is a single one, and whether its files are in another directory.
        let found = self.aof.borrow().as_ref().map(|aof| (aof.is_single, aof.directory != directory));
        match (found, is_wanted) {
            (Some((false, true)), true) => self.move_aof().await,
            (Some((false, _)), false) | (Some((true, true)), true) => self.end_aof().await,
            _ => {}
        }
        if is_wanted {
            self.begin_aof(false);
        }
        self.orders.borrow_mut().turns -= 1;
    }

    /// Begins an AOF that ends with its first base, if there is none.
    pub fn begin_single_aof(self: &Rc<Self>) {
        self.orders.borrow_mut().singles -= 1;
        self.begin_aof(true);
    }

    /// Waits for the first base of an AOF that has just begun: before it is complete, the next start would load an older
    /// AOF. Returns whether the AOF is as the configuration wants it.
    pub async fn complete_aof(&self) -> bool {
        let is_complete =
            || self.with_appender(|aof| aof.has_all_data()) == Some(true) || !self.env.config().appendonly();
        let fails =
            || self.with_appender(|aof| aof.rewrites.failures > 0 || aof.fault().is_some()).unwrap_or(true);
        self.env.until(|| is_complete() || !self.is_aof_turning() && fails()).await;
        is_complete()
    }

    /// Fsyncs everything that is in the stream, if there is an AOF that works. Does not wait for what comes meanwhile: clients
    /// may write all the time.
    pub async fn sync_aof(&self) {
        self.log.merge_waiting();
        self.with_appender(Appender::sync);
        self.wake_writer();
        self.env
            .until(|| self.with_appender(|aof| aof.is_syncing() && aof.fault().is_none()) != Some(true))
            .await;
    }

    /// Ends the AOF, and begins one in the directory of the configuration. Clients rely on that one from the start.
    async fn move_aof(self: &Rc<Self>) {
        self.holds.hold(HeldFor::Aof).await;
        let was_complete = self.with_appender(|aof| aof.was_complete()).unwrap_or(false);
        self.end_aof().await;
        self.start_aof(Appender::wanted(was_complete), self.new_files(), false);
        self.holds.release(HeldFor::Aof);
        self.snapshots.consider();
    }

    /// Ends the AOF. Its files keep all earlier changes.
    async fn end_aof(&self) {
        self.sync_aof().await;
        self.snapshots.abort_for(Purpose::Rewrite);
        self.forget_aof();
        self.feed_commit_point();
        self.cores.tell();
    }

    /// Ends the writer of the AOF, and deletes the base that it was to get.
    fn forget_aof(&self) {
        let Some(aof) = self.aof.take() else { return };
        self.wake_writer();
        for file in aof.appender.end() {
            let cx = self.env.cx.clone();
            let remove = move || runtime::control::remove_file(&file);
            self.env.cx.spawn_kept(async move { drop(cx.spawn_blocking(remove).await) });
        }
    }

    /// Begins an AOF, or has the present one go on. If it `is_single`, it ends with its first base.
    fn begin_aof(self: &Rc<Self>, is_single: bool) {
        if let Some(aof) = &mut *self.aof.borrow_mut() {
            aof.is_single &= is_single;
            return;
        }
        self.start_aof(Appender::wanted(false), self.new_files(), is_single);
        self.snapshots.consider();
    }

    /// Returns the files of an AOF that is about to begin.
    pub(super) fn new_files(&self) -> AofFiles {
        self.configure_times();
        self.show_role();
        AofFiles::new(self.env.config(), Arc::clone(&self.times))
    }

    /// Begins to write an AOF.
    pub(super) fn start_aof(self: &Rc<Self>, mut appender: Appender, files: AofFiles, is_single: bool) {
        let (writer, size) = (self.env.new_number(), files.size().unwrap_or(0));
        (appender.rewrites.size, appender.rewrites.base_size) = (size, size);
        let (directory, manifest) = (files.directory().to_owned(), manifest_text(&self.env.config()));
        self.aof.replace(Some(Aof {
            appender,
            writer,
            directory,
            manifest,
            is_single,
            steps: 0,
            fsync_begun_us: None,
        }));
        self.spawn(Rc::clone(self).write_aof(writer, files));
        self.cores.tell();
    }

    /// Calls `change` with the state of the AOF, if there is one.
    pub(super) fn with_appender<R>(&self, change: impl FnOnce(&mut Appender) -> R) -> Option<R> {
        self.aof.borrow_mut().as_mut().map(|aof| change(&mut aof.appender))
    }

    /// Returns the AOF of a writer task. That may have been turned off, and another one on.
    fn aof_of(&self, writer: u64) -> Option<RefMut<'_, Aof>> {
        RefMut::filter_map(self.aof.borrow_mut(), |aof| aof.as_mut().filter(|aof| aof.writer == writer)).ok()
    }

    /// Returns the facts about the AOF that INFO shows. An AOF that is about to begin counts already, so that whoever has
    /// turned it on can wait for its first rewrite.
    pub(super) fn aof_facts(&self) -> Option<JournalFacts> {
        let (purpose, (keys, written)) =
            (self.snapshots.purpose(), self.snapshots.progress(Purpose::Rewrite));
        let is_busy = purpose.is_some() || self.saves.borrow().is_busy();
        let rewrite = |is_wanted: bool, started_ms: Option<u64>, is_busy: bool| {
            let started_ms = started_ms.or((is_wanted && !is_busy).then(unix_ms));
            let rewrite = started_ms.map(|started_ms| WriteFacts { started_ms, keys, written });
            JournalFacts {
                rewrite,
                rewrite_is_scheduled: is_wanted && rewrite.is_none(),
                ..Default::default()
            }
        };
        let is_fsync_stalled = self.env.node.health.disk().trouble == Some(DiskTrouble::FsyncStalls);
        let of_running = self.with_appender(|aof| JournalFacts {
            last_rewrite_s: aof.rewrites.last_s,
            failures: aof.rewrites.failures,
            size: aof.rewrites.size,
            base_size: aof.rewrites.base_size,
            buffered: aof.queued(),
            is_syncing: aof.is_syncing() || is_fsync_stalled,
            is_missed: aof.is_missed(),
            ..rewrite(
                aof.rewrites.is_wanted,
                aof.rewrites.started_ms,
                is_busy && purpose != Some(Purpose::Rewrite),
            )
        });
        let Orders { turns, singles, singles_failed: failures } = *self.orders.borrow();
        let begins = turns > 0 && self.env.config().appendonly() && !self.loading.is_under_way();
        match of_running {
            None if singles == 0 && begins => Some(rewrite(true, None, false)),
            None if singles > 0 || failures > 0 => {
                Some(JournalFacts { failures, ..rewrite(singles > 0, None, is_busy) })
            }
            facts => facts,
        }
    }
}
