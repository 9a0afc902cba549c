//! Writes the AOF to its files, in a task of its own.
//!
//! ```text
//!     Appender --a batch--> another thread: frames, fsync --> what is written and fsynced --> the commit point, WAITAOF
//! ```
//!
//! As a rule the other thread lets the replies leave by itself, with a [`Promise`] of the log. While this task has nothing to write,
//! the files lie on the log's desk, where cores write by themselves. If that cannot be, a result at light load waits until this task
//! has something else to do, which saves a wake-up. The fsync of `appendfsync everysec` runs beside the writes (`fsync.rs`).

use super::batch::{Written, write_batch};
use super::files::{AofFiles, Failure};
use super::fsync::Fsyncs;
use super::{errno, log_fault};
use crate::control::log::Promise;
use crate::control::storage::Storage;
use aof::Batch;
use aof::group_commit::{GroupCommit, Wait};
use canary::{Bug, is_planted};
use config::{AppendFsync, Id};
use replication::{AofProgress, Durability};
use runtime::clock::{mono_us, unix_ms};
use std::cell::Cell;
use std::future::poll_fn;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// How long small changes are collected before they are written together, unless replies wait for them.
const COLLECTED: Duration = Duration::from_millis(5);
/// The same on a replica, which gets from its primary what its AOF lacks after a crash. Each write wakes three times.
const COLLECTED_ON_REPLICA: Duration = Duration::from_millis(100);
/// The pause after a write that failed.
const RETRY: Duration = Duration::from_secs(1);

/// What the writer does next.
enum Next {
    Write(Batch),
    /// Nothing until something is to be written, an fsync is due, or the next tick.
    Rest,
    /// The writer takes the result of the fsync that runs beside it, and waits for that if it has to.
    EndFsync,
    /// The AOF was turned off.
    End,
}

/// What the other thread hands back.
struct Done {
    files: AofFiles,
    written: Written,
    /// When the batch was done, and how many replies the cores had held back by then.
    at_us: u64,
    held_replies: u64,
    /// Whether the thread has let the replies leave.
    is_released: bool,
}

/// What has changed for clients after a batch.
enum Outcome {
    /// Nothing but what is committed.
    Usual,
    /// The AOF has failed for the first time, or again.
    Failed,
    /// The AOF works again, or its state in INFO has changed.
    Changed,
}

impl Storage {
    /// Tells the commit point how far the AOF is. Has to be called when that, the configuration or the role has changed.
    pub fn feed_commit_point(&self) {
        self.show_role();
        let durability = self.durability();
        // The clients of a former primary must not wait for a disk that hangs: its successor serves.
        let gives_up = self.replication.get().has_primary() && self.is_stalled();
        let progress = self.with_appender(|aof| aof.progress(durability));
        self.log.commit(progress.map(|aof| AofProgress { is_given_up: aof.is_given_up || gives_up, ..aof }));
        self.tell_held();
    }

    fn durability(&self) -> Durability {
        let config = self.env.config();
        match config.appendfsync() {
            AppendFsync::Always => Durability::Fsynced,
            _ if config.yes(Id::AofWriteBeforeReply) && !is_planted(Bug::RepliesBeforeWrite) => {
                Durability::Written
            }
            _ => Durability::Memory,
        }
    }

    /// Tells the commit point and this node's primary how far the AOF is.
    fn tell_progress(&self) {
        self.feed_commit_point();
        self.replication.get().acknowledge_fsync();
    }

    /// Waits until the AOF, if there is one, has all changes up to this number, and until they are fsynced if it `syncs`. That
    /// fsync does not wait for its second.
    pub async fn await_aof(&self, number: u64, syncs: bool) {
        self.awaited
            .update(|(written, fsynced)| (written.max(number), fsynced.max(if syncs { number } else { 0 })));
        self.wake_writer();
        let is_there =
            |aof: AofProgress| aof.is_complete && number <= if syncs { aof.fsynced } else { aof.written };
        self.env.until(|| self.progress().is_none_or(is_there)).await;
    }

    /// Returns whether an import waits for a write, and whether one waits for an fsync.
    pub(super) fn is_awaited(&self) -> (bool, bool) {
        let (written, fsynced) = self.awaited.get();
        self.progress().map_or((false, false), |aof| (aof.written < written, aof.fsynced < fsynced))
    }

    fn progress(&self) -> Option<AofProgress> {
        self.with_appender(|aof| aof.progress(Durability::Written))
    }

    /// Writes the AOF until it is turned off.
    pub(super) async fn write_aof(self: Rc<Self>, writer: u64, mut files: AofFiles) {
        let (mut group, mut fsyncs, lines) = (GroupCommit::default(), Fsyncs::default(), &self.env.lines);
        // Whether changes come while a batch is written, so that the writer wants each result at once.
        let is_loaded = Cell::new(false);
        loop {
            if !self.has_staggered_batch() {
                self.log.merge_waiting();
            }
            let next = self.next_batch(writer, &fsyncs, files.is_synced());
            if !matches!(next, Next::Write(_)) {
                is_loaded.set(false);
                self.log.set_writer_busy(false);
            }
            let begun_us = self.log.is_leading().then(mono_us);
            let done = match next {
                Next::End => return,
                Next::Write(batch) => {
                    group.begin_sync(lines.held_replies());
                    let Some(done) = self.write(files, batch, &is_loaded, &fsyncs).await else { return };
                    done
                }
                Next::EndFsync => {
                    match self.end_fsync(writer, &mut fsyncs, &mut files).await {
                        true => self.tell_progress(),
                        false => self.refuse_writes(writer).await,
                    }
                    continue;
                }
                Next::Rest => {
                    self.begin_fsync_if_due(writer, &mut fsyncs, &files);
                    self.feed_commit_point();
                    let of_core;
                    (files, of_core) = self.rest(files, &fsyncs).await;
                    let Some(written) = of_core else {
                        self.collect_changes(&fsyncs, &files).await;
                        continue;
                    };
                    let held_replies = lines.held_replies();
                    group.begin_sync(held_replies);
                    Done { files, written, at_us: mono_us(), held_replies, is_released: false }
                }
            };
            files = done.files;
            let (has_synced, number) = (done.written.rest.syncs, done.written.rest.covered.end.number);
            // The replies of a leader also wait for the way to the other thread and back.
            let sync_us = begun_us.map_or(done.written.took_us.1, |begun_us| mono_us() - begun_us);
            if self.is_behind() {
                // A stream may be waiting for this write. It goes on when this task has noted the result.
                self.env.changed.notify();
            }
            match self.note_written(writer, &files, done.written) {
                Outcome::Usual => {
                    let wait = group.end_sync(done.held_replies, sync_us).filter(|_| has_synced);
                    self.tell_progress();
                    self.begin_fsync_if_due(writer, &mut fsyncs, &files);
                    if let Some(mut wait) = wait {
                        let mut released_us = done.at_us;
                        if self.log.is_leading() {
                            let longest = Duration::from_micros(wait.for_replicas_us());
                            wait = group.postpone(wait, self.log.await_confirmed(number, longest).await);
                            released_us = mono_us();
                        }
                        self.await_clients(wait, released_us).await;
                        group.end_wait(wait, lines.held_replies());
                    }
                    self.collect_changes(&fsyncs, &files).await;
                }
                Outcome::Failed => self.refuse_writes(writer).await,
                Outcome::Changed => {
                    // Replies wait for the disk again before the cores accept writes.
                    self.tell_progress();
                    self.cores.tell();
                    self.snapshots.consider();
                }
            }
        }
    }

    /// Waits for work or for the next fsync. Returns the files, and the result of a core's write that is left to this task.
    async fn rest(&self, files: AofFiles, fsyncs: &Fsyncs) -> (AofFiles, Option<Written>) {
        let (left, desk) = (self.until_fsync(fsyncs, &files), self.log.desk());
        let kept = if self.leaves_files(fsyncs) { desk.leave_files(files).err() } else { Some(files) };
        match left {
            Some(left) => self.env.cx.timeout(left, self.to_write.changed()).await.unwrap_or(()),
            None => self.to_write.changed().await,
        }
        if let Some(files) = kept {
            return (files, None);
        }
        loop {
            match desk.take_files() {
                Some(back) => return back,
                None => self.to_write.changed().await,
            }
        }
    }

    /// Returns whether the files go to the desk when nothing is to be written. A write may have to wait for an fsync that runs.
    fn leaves_files(&self, fsyncs: &Fsyncs) -> bool {
        self.suits_cores() && !fsyncs.is_running() && !self.is_copy()
    }

    /// Returns whether a core can do all that replies wait for.
    fn suits_cores(&self) -> bool {
        match self.durability() {
            Durability::Written => true,
            Durability::Fsynced => self.log.desk().takes_fsyncs(),
            Durability::Memory => false,
        }
    }

    /// Returns whether cores may append to the AOF by themselves, if there is one.
    pub fn may_lend(&self) -> bool {
        !self.is_copy()
            && self.aof.borrow().as_ref().is_none_or(|aof| {
                aof.appender.is_settled()
                    && !aof.is_single
                    && self.env.lines.replies_wait()
                    && self.suits_cores()
            })
    }

    /// Exchanges the state of the AOF for another one. Returns whether there is an AOF.
    pub fn swap_appender(&self, other: &mut aof::Appender) -> bool {
        self.with_appender(|aof| std::mem::swap(aof, other)).is_some()
    }

    /// Has the other thread write a batch. Returns `None` if that has panicked.
    async fn write(
        &self,
        mut files: AofFiles,
        batch: Batch,
        is_loaded: &Cell<bool>,
        fsyncs: &Fsyncs,
    ) -> Option<Done> {
        let (node, lines) = (Arc::clone(&self.env.node), Arc::clone(&self.env.lines));
        let (threshold_ms, always_fsyncs) =
            (self.env.config().latency_monitor_threshold(), self.always_fsyncs());
        let promise =
            batch.is_simple().then(|| self.log.promise(batch.covered.end.number, batch.syncs)).flatten();
        let is_awaited = self.is_behind()
            || self.replication.get().has_waits()
            || self.is_awaited() != (false, false)
            || self.held().is_some();
        let is_quiet = promise.is_some() && !is_loaded.get() && !is_awaited && !self.leaves_files(fsyncs);
        let desk = batch.is_simple().then(|| Arc::clone(self.log.desk()));
        files.watermark = self.watermark(files.watermark.take());
        let write = move || {
            let written = write_batch(&mut files, batch);
            written.note_latency(&node, threshold_ms, always_fsyncs);
            desk.into_iter().for_each(|desk| desk.note_write(&written));
            let (at_us, held_replies) = (mono_us(), lines.held_replies());
            let is_released = written.failure.is_none() && promise.is_some_and(Promise::keep);
            Done { files, written, at_us, held_replies, is_released }
        };
        let wanted = async {
            if is_quiet {
                self.log.set_writer_busy(false);
                self.to_write.changed().await;
                is_loaded.set(!self.log.is_writer_behind());
            }
            self.log.set_writer_busy(true);
            if self.has_staggered_batch() {
                self.log.merge_waiting();
            }
        };
        self.write_worker.run_quietly(&self.env.cx, write, |done| done.is_released, wanted).await.ok()
    }

    /// Waits until the clients that have got their replies at `released_us` have written again.
    async fn await_clients(&self, wait: Wait, released_us: u64) {
        if let left_us @ 1.. = (released_us + wait.longest_us).saturating_sub(mono_us()) {
            let are_back = poll_fn(|cx| self.env.lines.poll_held_replies(wait.held, cx.waker()));
            self.env.cx.timeout(Duration::from_micros(left_us), are_back).await;
        }
    }

    /// Waits for more changes to write, until somebody waits for them, there are many, or an fsync begins or ends.
    async fn collect_changes(&self, fsyncs: &Fsyncs, files: &AofFiles) {
        let may_wait = || {
            self.with_appender(|aof| aof.is_urgent()) == Some(false)
                && !(self.always_fsyncs() || self.env.lines.replies_wait() || fsyncs.has_result())
                && !self.is_behind()
                && self.held().is_none()
        };
        if !may_wait() {
            return;
        }
        self.log.set_writer_busy(true);
        let longest = if self.replication.get().has_primary() { COLLECTED_ON_REPLICA } else { COLLECTED };
        let is_due = async {
            while may_wait() {
                self.to_write.changed().await;
            }
        };
        self.env
            .cx
            .timeout(self.until_fsync(fsyncs, files).map_or(longest, |left| left.min(longest)), is_due)
            .await;
    }

    /// Returns whether an fsync follows each write.
    pub fn always_fsyncs(&self) -> bool {
        self.env.config().appendfsync() == AppendFsync::Always
    }

    /// Takes what is to be written next. `beside` are the fsyncs beside the writer.
    fn next_batch(&self, writer: u64, beside: &Fsyncs, is_synced: bool) -> Next {
        let staggers = self.gains_by_staggering();
        let Some(mut aof) = self.aof_of(writer) else { return Next::End };
        aof.steps += 1;
        let syncs = self.always_fsyncs() || aof.appender.is_syncing();
        if beside.has_result() || beside.is_running() && (syncs || aof.appender.changes_files()) {
            return Next::EndFsync;
        }
        let batch = aof.appender.poll_batch(syncs, is_synced);
        // While this task rests, the desk may write, and it takes all at once.
        aof.appender.stagger(staggers && batch.is_some());
        batch.map_or(Next::Rest, Next::Write)
    }

    /// Returns whether the log is merged during a write, and not before it.
    fn has_staggered_batch(&self) -> bool {
        self.with_appender(|aof| aof.has_staggered_batch()) == Some(true)
    }

    /// Returns whether several cores wait for writes to a quick disk. On a slow one, each further batch would add its delay.
    fn gains_by_staggering(&self) -> bool {
        self.durability() == Durability::Written
            && self.env.lines.replies_wait()
            && !self.is_copy()
            && self.env.node.active_cores.are_several(self.env.node.cores)
            && self.log.desk().has_quick_writes()
    }

    /// Notes what was written, and what failed.
    fn note_written(&self, writer: u64, files: &AofFiles, written: Written) -> Outcome {
        let Written { rest: Batch { records, covered, syncs, .. }, rewritten, mut failure, .. } = written;
        let Some(mut aof) = self.aof_of(writer) else { return Outcome::Usual };
        let (is_single, is_current) = (aof.is_single, aof.appender.is_current(covered));
        aof.appender.rewrites.size = files.size().unwrap_or(aof.appender.rewrites.size);
        aof.appender.handle_unwritten(records, covered);
        let is_rewritten = rewritten.is_some();
        let rewritten = rewritten.filter(|_| is_current);
        if let Some(Ok(())) = rewritten {
            aof.appender.handle_rewritten(unix_ms());
            tracing::info!("Background AOF rewrite finished successfully");
            self.env.node.hub_counters.rewrites.add(1);
        }
        drop(aof);
        // No client relies on an AOF that ends with its first base, so only its rewrite fails.
        let of_single = failure.take_if(|_| is_single).map(io::Error::from);
        if let Some(error) = of_single.or(rewritten.and_then(Result::err)) {
            self.fail_rewrite(&error);
        }
        if let Some(failure) = failure {
            self.note_fault(matches!(failure, Failure::Lost(_)) && is_current, &failure.into());
            return Outcome::Failed;
        }
        let Some(has_recovered) = self.with_appender(|aof| aof.handle_written(covered, syncs)) else {
            return Outcome::Changed;
        };
        if has_recovered {
            tracing::warn!("The AOF can be written again.");
        }
        if self.aof.borrow_mut().take_if(|aof| is_single && aof.appender.is_complete()).is_some() {
            self.orders.borrow_mut().singles_failed = 0;
        }
        match has_recovered || is_rewritten {
            true => Outcome::Changed,
            false => Outcome::Usual,
        }
    }

    /// Notes an error because of which clients may not write. If the files are lost by it, the AOF begins anew.
    pub(super) fn note_fault(&self, is_lost: bool, error: &io::Error) {
        if self.with_appender(|aof| aof.handle_fault(errno(error))) == Some(true) {
            log_fault(error);
        }
        self.naming.wake();
        if is_lost {
            self.restart_aof();
        }
    }

    /// Has clients write no more, gives up the replies that wait for the disk, and waits before the next try.
    async fn refuse_writes(&self, writer: u64) {
        // After the first round no core accepts writes. After the second, each core has got the replies to earlier ones.
        for _ in 0..2 {
            self.cores.applied(self.cores.tell()).await;
        }
        if let Some(mut aof) = self.aof_of(writer) {
            aof.appender.handle_writes_refused();
        }
        self.feed_commit_point();
        self.env.cx.sleep(RETRY).await;
        self.snapshots.consider();
    }
}
