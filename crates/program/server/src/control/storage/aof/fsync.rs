//! The fsync of `appendfsync everysec`, on a thread of its own, so that writes and the replies behind them go on meanwhile.
//!
//! ```text
//!     writer   | write | write | write | write | write | next increment: waits ..| fsync, manifest | write |
//!     fsync            | fsync .............. |        | fsync ................. |
//! ```
//!
//! 1. An fsync covers what was written when it began.
//! 2. Linux reports a failure to one fsync only. So the writer makes none of its own, and keeps the same file, until it has
//!    the result of this one.

use super::files::AofFiles;
use crate::control::storage::Storage;
use aof::Covered;
use config::AppendFsync;
use futures_lite::future::{or, pending};
use runtime::clock::mono_us;
use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::time::Duration;

/// How often `appendfsync everysec` fsyncs the file, microseconds.
const SYNC_EVERY_US: u64 = 1_000_000;
/// An fsync that takes longer counts as delayed. For so long Redis lets writes wait for it.
const LONG_SYNC: Duration = Duration::from_secs(2);

/// The fsyncs beside one writer.
#[derive(Default)]
pub struct Fsyncs {
    /// When the next one may begin, on the monotonic clock.
    next_us: u64,
    running: Option<Running>,
}

struct Running {
    /// How long the file was at the beginning.
    length: u64,
    covered: Covered,
    result: Rc<RefCell<Option<io::Result<()>>>>,
}

impl Fsyncs {
    pub fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// Returns whether an fsync has a result that [`Storage::end_fsync`] has not taken.
    pub fn has_result(&self) -> bool {
        self.running.as_ref().is_some_and(|running| running.result.borrow().is_some())
    }
}

impl Storage {
    /// Returns whether written bytes wait for an fsync that has not begun.
    fn needs_fsync(&self, fsyncs: &Fsyncs, files: &AofFiles) -> bool {
        !fsyncs.is_running() && !files.is_synced() && self.env.config().appendfsync() == AppendFsync::EverySec
    }

    /// Returns the time until the next fsync is due, if one is needed later. The tick after it would be too late for a client
    /// that gives WAITAOF one second.
    pub(super) fn until_fsync(&self, fsyncs: &Fsyncs, files: &AofFiles) -> Option<Duration> {
        let left_us = fsyncs.next_us.saturating_sub(mono_us());
        (left_us > 0 && self.needs_fsync(fsyncs, files)).then(|| Duration::from_micros(left_us))
    }

    /// Begins an fsync if one is due.
    pub(super) fn begin_fsync_if_due(self: &Rc<Self>, writer: u64, fsyncs: &mut Fsyncs, files: &AofFiles) {
        if !self.needs_fsync(fsyncs, files) {
            return;
        }
        let begun_us = mono_us();
        let is_due = begun_us >= fsyncs.next_us || self.is_awaited().1;
        let covered = self.aof_of(writer).filter(|_| is_due).map(|aof| aof.appender.covered());
        let Some((covered, file)) = covered.zip(files.syncer()) else { return };
        let (this, result) = (Rc::clone(self), Rc::default());
        fsyncs.running = Some(Running { length: file.length(), covered, result: Rc::clone(&result) });
        fsyncs.next_us = begun_us + SYNC_EVERY_US;
        self.env.cx.spawn_kept(async move {
            // The writer goes on first.
            this.env.cx.yield_now().await;
            let note =
                |begun_us| this.aof_of(writer).into_iter().for_each(|mut aof| aof.fsync_begun_us = begun_us);
            note(Some(begun_us));
            let count_delay = async {
                this.env.cx.sleep(LONG_SYNC).await;
                this.env.node.hub_counters.delayed_fsyncs.add(1);
                pending().await
            };
            let synced = or(this.fsync_worker.run(&this.env.cx, move || file.sync()), count_delay).await;
            note(None);
            result.replace(Some(synced.unwrap_or_else(|panic| Err(io::Error::other(panic.to_string())))));
            this.wake_writer();
        });
    }

    /// Waits for the fsync that runs, and notes what it covers. Returns `false` if it has failed: then the AOF begins anew.
    pub(super) async fn end_fsync(&self, writer: u64, fsyncs: &mut Fsyncs, files: &mut AofFiles) -> bool {
        let Some(running) = fsyncs.running.take() else { return true };
        let result = loop {
            match running.result.take() {
                Some(result) => break files.note_synced(running.length, result),
                None => self.to_write.changed().await,
            }
        };
        let Some(mut aof) = self.aof_of(writer) else { return true };
        let Err(failure) = result else {
            aof.appender.handle_fsynced(running.covered);
            return true;
        };
        let (is_single, is_current) = (aof.is_single, aof.appender.is_current(running.covered));
        drop(aof);
        match is_single {
            true => self.fail_rewrite(&failure.into()),
            // An AOF that has begun anew meanwhile will have other files.
            false => self.note_fault(is_current, &failure.into()),
        }
        is_single
    }
}
