//! The desk: while the hub sleeps, it lends the stream to the only active core, which merges, writes the AOF and feeds the replicas by itself.
//!
//! ```text
//!     core:  seal --> hand_in: merge --> write, with its seat free --> commit point --> replies --> replicas
//!     hub:   .. lend | sleeps ................................................................ | take_back ..
//! ```
//!
//! So a write wakes one thread, and not four. `core/load.rs` decides how much a core does here.
//!
//! 1. While a task of the hub runs, nothing is lent (`hub/lender.rs`). The hub finds its own state, as far as the cores have brought it.
//! 2. A core does only what cannot fail or wait. Anything else it leaves as it is, and calls the hub.
//! 3. Nobody has the lock during a write to the file. A write may outlast the loan, and the writer of the AOF takes its result then.

use super::release::Release;
use crate::control::storage::{AofFiles, Written, write_batch};
use crate::control::stream::Outlet;
use crate::core::lines::Lines;
use crate::messages::Inbound;
use aof::{Appender, Batch, WritePace};
use canary::{Bug, is_planted};
use replication::log::Sealed;
use replication::{ReplicationId, Stream};
use runtime::clock::mono_us;
use runtime::data::{Call, Relief};
use runtime::mailbox::Sender;
use state::facts::NodeFacts;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

/// The most bytes of one send to a replica, which is less than the hub's.
const MOST_SENT: usize = 64 << 10;
/// A core gets a stand-in if the hub finds it in a write that has taken so many microseconds.
const STALLED_US: u64 = 5_000;

/// What the hub and the cores share.
pub struct Desk {
    state: Mutex<State>,
    /// Whether something is lent, and whether a core has to write or to send. Both change under the lock.
    is_open: AtomicBool,
    has_work: AtomicBool,
    /// Whether the cores would do the fsyncs of `appendfsync always`.
    has_offer: AtomicBool,
    pub(super) release: Arc<Release>,
    reliefs: Vec<Relief>,
    node: Arc<NodeFacts>,
}

/// What the hub lends. While the hub has it, blanks are here.
pub struct Loan {
    pub stream: Stream,
    pub appender: Appender,
    pub has_aof: bool,
    /// Whether each write is followed by an fsync, for which replies wait.
    pub syncs: bool,
    pub feeds: Vec<Feed>,
    /// The value of `latency-monitor-threshold`.
    pub threshold_ms: u64,
    /// Whether a core has handed something in.
    pub is_used: bool,
}

/// A replica that has been sent all of the stream.
pub struct Feed {
    pub id: u64,
    /// The offset of the first byte that has not been sent.
    pub next: u64,
    pub outlet: Arc<Outlet>,
}

struct State {
    loan: Loan,
    is_lent: bool,
    /// Whether the stream has got something since the last write began, and since the last sends.
    is_unwritten: bool,
    is_unsent: bool,
    files: Files,
    pace: WritePace,
    /// Whether a core has left something to the hub, and the task that waits for that.
    calls_hub: bool,
    hub: Option<Waker>,
}

/// Where the files of the AOF are.
enum Files {
    WithWriter,
    Here(AofFiles),
    WithCore {
        core: usize,
        since_us: u64,
    },
    /// They are back from a core, with a result for the writer.
    Back(AofFiles, Written),
}

impl Desk {
    /// Makes the desk of the cores with these mailboxes and seats.
    pub fn new(
        node: &Arc<NodeFacts>,
        lines: &Arc<Lines>,
        cores: Vec<Sender<Inbound>>,
        reliefs: Vec<Relief>,
    ) -> Desk {
        let (stream, appender) = (Stream::new(ReplicationId::NONE), Appender::default());
        let state = State {
            loan: Loan {
                stream,
                appender,
                has_aof: false,
                syncs: false,
                feeds: Vec::new(),
                threshold_ms: 0,
                is_used: false,
            },
            is_lent: false,
            is_unwritten: false,
            is_unsent: false,
            files: Files::WithWriter,
            pace: WritePace::default(),
            calls_hub: false,
            hub: None,
        };
        Desk {
            state: Mutex::new(state),
            is_open: false.into(),
            has_work: false.into(),
            has_offer: false.into(),
            release: Arc::new(Release::new(Arc::clone(lines), cores)),
            reliefs,
            node: Arc::clone(node),
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Shows the cores whether there is work.
    fn unlock(&self, state: MutexGuard<'_, State>) {
        let can_write = state.is_unwritten && matches!(state.files, Files::Here(_));
        self.has_work.store(state.is_lent && (can_write || state.is_unsent), Ordering::Relaxed);
    }

    fn call_hub(&self, mut state: MutexGuard<'_, State>) {
        state.calls_hub = true;
        let hub = state.hub.take();
        self.unlock(state);
        hub.into_iter().for_each(Waker::wake);
    }
}

// The side of the hub.
impl Desk {
    /// Lends what `fill` puts into the loan, unless an AOF's files are not here or its disk is slow. Returns whether it did.
    pub fn lend(&self, has_aof: bool, fill: impl FnOnce(&mut Loan)) -> bool {
        let mut state = self.lock();
        let has_files = matches!(state.files, Files::Here(_)) && state.pace.is_quick(mono_us());
        if state.calls_hub || has_aof && !has_files {
            return false;
        }
        fill(&mut state.loan);
        state.is_lent = true;
        self.is_open.store(true, Ordering::Relaxed);
        true
    }

    /// Ends the loan, and has `empty` take its parts.
    pub fn take_back(&self, empty: impl FnOnce(&mut Loan)) {
        let mut state = self.lock();
        empty(&mut state.loan);
        (state.is_lent, state.is_unwritten, state.is_unsent) = (false, false, false);
        self.is_open.store(false, Ordering::Relaxed);
        self.unlock(state);
    }

    /// Is ready when a core has left something to the writer of the AOF or of a replica.
    pub fn poll_called(&self, cx: &mut Context<'_>) -> Poll<()> {
        let mut state = self.lock();
        if std::mem::take(&mut state.calls_hub) {
            return Poll::Ready(());
        }
        state.hub = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Puts the files of the AOF here. Gives them back if the writer of an earlier AOF has not taken its own.
    #[allow(clippy::result_large_err)]
    pub fn leave_files(&self, files: AofFiles) -> Result<(), AofFiles> {
        let mut state = self.lock();
        if !matches!(state.files, Files::WithWriter) {
            return Err(files);
        }
        state.files = Files::Here(files);
        Ok(())
    }

    /// Takes the files, with the result of a write if a core has left one. Returns `None` while a core writes.
    pub fn take_files(&self) -> Option<(AofFiles, Option<Written>)> {
        let mut state = self.lock();
        match std::mem::replace(&mut state.files, Files::WithWriter) {
            Files::Here(files) => Some((files, None)),
            Files::Back(files, written) => Some((files, Some(written))),
            elsewhere => {
                state.files = elsewhere;
                None
            }
        }
    }

    /// Notes how long the thread of the AOF has taken to write frames.
    pub fn note_write(&self, written: &Written) {
        written.note_pace(&mut self.lock().pace, mono_us());
    }

    /// Returns whether no write of the last time was slow.
    pub fn has_quick_writes(&self) -> bool {
        self.lock().pace.is_quick(mono_us())
    }

    /// Returns whether the cores are to do the fsyncs of `appendfsync always`.
    pub fn takes_fsyncs(&self) -> bool {
        self.has_offer.load(Ordering::Relaxed) && self.lock().pace.has_quick_fsyncs()
    }

    /// Gives a core a stand-in if the disk holds it up.
    pub fn relieve_stalled_core(&self) {
        let Files::WithCore { core, since_us } = self.lock().files else { return };
        if mono_us().saturating_sub(since_us) > STALLED_US {
            match self.reliefs[core].call_stand_in() {
                Ok(true) => {
                    tracing::debug!(
                        "A write to the AOF holds up core {core}: another thread serves its clients"
                    )
                }
                Ok(false) => {}
                Err(error) => {
                    tracing::warn!(
                        "Core {core} waits for the disk, and no other thread can serve its clients: {error}"
                    )
                }
            }
        }
    }
}

// The side of the cores. A thread that has handed something in calls `begin_write` or `feed_replicas` before it sleeps, as long as
// `has_work` says so.
impl Desk {
    /// Returns whether another thread has the turns of this core.
    pub fn has_stand_in(&self, core: usize) -> bool {
        self.reliefs[core].has_stand_in()
    }

    /// Sets whether the cores would do the fsyncs of `appendfsync always`. That holds from the hub's next loan on.
    pub fn offer_fsyncs(&self, has_offer: bool) {
        self.has_offer.store(has_offer, Ordering::Relaxed);
    }

    /// Merges the batches of a turn that have less than `bytes`. Gives back the first one that the hub has to merge, and leaves
    /// those behind it.
    pub fn hand_in(&self, first: Sealed, rest: impl Iterator<Item = Sealed>, bytes: usize) -> Option<Sealed> {
        let is_for_hub = |sealed: &Sealed| sealed.bytes.len() >= bytes || !sealed.is_simple();
        if !self.is_open.load(Ordering::Relaxed) || is_for_hub(&first) {
            return Some(first);
        }
        let mut state = self.lock();
        if !state.is_lent {
            return Some(first);
        }
        let Loan { stream, appender, has_aof, feeds, is_used, .. } = &mut state.loan;
        let before = stream.position();
        stream.handle_sealed(first);
        let mut rest = rest.peekable();
        while let Some(sealed) = rest.next_if(|sealed| !is_for_hub(sealed)) {
            stream.handle_sealed(sealed);
        }
        let cut = stream.poll_cut(|appended| {
            if *has_aof {
                appender.handle_stream(appended);
            }
        });
        assert!(cut.is_none(), "no cut waits when the stream is lent, and none is handed in");
        *is_used = true;
        let (writes, sends) =
            (*has_aof && stream.position() != before, stream.position().offset != before.offset);
        if feeds.is_empty() {
            stream.history.trim(u64::MAX);
        }
        state.is_unsent |= sends && !feeds.is_empty();
        state.is_unwritten |= writes;
        self.unlock(state);
        rest.next()
    }

    /// Returns whether something waits to be written or sent.
    #[inline]
    pub fn has_work(&self) -> bool {
        self.has_work.load(Ordering::Relaxed)
    }

    /// Returns the call by which this core writes what has been merged, if there is something and no other core writes.
    pub fn begin_write(self: &Arc<Self>, core: usize) -> Option<Call> {
        let mut state = self.lock();
        if !state.is_unwritten || !matches!(state.files, Files::Here(_)) {
            return None;
        }
        state.is_unwritten = false;
        let with_core = Files::WithCore { core, since_us: mono_us() };
        let Files::Here(files) = std::mem::replace(&mut state.files, with_core) else { return None };
        let syncs = state.loan.syncs && !is_planted(Bug::CoreSkipsFsync);
        let (batch, desk) = (state.loan.appender.poll_batch(syncs, files.is_synced()), Arc::clone(self));
        match batch.as_ref().filter(|_| is_planted(Bug::CoreRepliesBeforeWrite)) {
            Some(batch) => drop(self.release.show_written(batch.covered.end.number)),
            None => self.unlock(state),
        }
        Some(self.reliefs[core].call(move || desk.write(core, files, batch)))
    }

    /// Writes a batch, and lets the replies leave that wait for it. Log numbers without changes have no batch.
    fn write(&self, core: usize, mut files: AofFiles, batch: Option<Batch>) {
        let written = batch.map(|batch| write_batch(&mut files, batch));
        let (mut state, now_us) = (self.lock(), mono_us());
        if let Some(written) = &written {
            written.note_latency(&self.node, state.loan.threshold_ms, written.rest.syncs);
            written.note_pace(&mut state.pace, now_us);
        }
        let goes_on = state.is_lent && state.loan.has_aof && state.pace.is_quick(now_us);
        match written {
            Some(written) if written.failure.is_some() || !goes_on => {
                state.files = Files::Back(files, written);
                return self.call_hub(state);
            }
            None if !goes_on => {
                state.files = Files::Here(files);
                return self.call_hub(state);
            }
            Some(Written { rest: Batch { records, covered, syncs, .. }, .. }) => {
                let appender = &mut state.loan.appender;
                appender.handle_unwritten(records, covered);
                appender.handle_written(covered, syncs);
                appender.rewrites.size = files.size().unwrap_or(appender.rewrites.size);
            }
            None => {}
        }
        state.files = Files::Here(files);
        // With `syncs`, all that is written is fsynced, too.
        let waiting = self.release.show_written(state.loan.appender.covered().end.number);
        self.unlock(state);
        self.release.wake(waiting.filter(|&other| other != core));
    }

    /// Sends the replicas what has been merged.
    pub fn feed_replicas(&self) {
        let mut state = self.lock();
        if !std::mem::take(&mut state.is_unsent) {
            return;
        }
        let Loan { stream, feeds, .. } = &mut state.loan;
        let mut is_blocked = false;
        if let Some(backlog) = stream.history.backlog() {
            for Feed { next, outlet, .. } in feeds.iter_mut() {
                while let bytes @ [_, ..] = backlog.read(*next) {
                    let Some(sent) = outlet.write(&bytes[..bytes.len().min(MOST_SENT)]) else {
                        is_blocked = true;
                        break;
                    };
                    *next += sent as u64;
                }
            }
        }
        stream.history.trim(feeds.iter().map(|feed| feed.next).min().unwrap_or(u64::MAX));
        match is_blocked {
            true => self.call_hub(state),
            false => self.unlock(state),
        }
    }
}
