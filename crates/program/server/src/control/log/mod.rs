//! The merged log: puts the changes of all cores into one stream, and tells the cores how far that is committed.
//!
//! ```text
//!     cores --Sealed--> merge --> Stream --> Replication::send_stream, Storage::append, Exports::append, Snapshots::begin
//!     cores <--Lines-- CommitPoint <-- Storage::feed_commit_point
//!           <--Lines-- InSync <-- the stream, what the copies hold                  (sync_commit.rs)
//! ```
//!
//! Only this folder changes the stream (`history.rs` has its ids), and only `release.rs` lets replies leave. As a rule the
//! cores do all this by themselves (`desk.rs`). The decisions are those of [`Stream`], [`Coalesce`] and [`CommitPoint`].

mod desk;
mod history;
mod imports;
mod inbox;
mod release;
mod sync_commit;

pub use desk::{Desk, Feed, Loan};
pub use history::new_id;
pub use inbox::LogInbox;
pub use release::Promise;

use self::release::Release;
use super::export::Exports;
use super::hub::cores::Cores;
use super::hub::env::{Env, Peer, Peers};
use super::hub::signal::Signal;
use super::replication::Replication;
use super::snapshot::Snapshots;
use super::storage::Storage;
use crate::messages::ToBus;
use apply::imports::OpenImports;
use config::AppendFsync;
use node::Cut;
use replication::log::Sealed;
use replication::sync::InSync;
use replication::{AofProgress, Appended, COALESCE_US, Coalesce, CommitPoint, Hold, Merge, Origin, Stream};
use runtime::clock::mono_us;
use std::cell::{Cell, Ref, RefCell};
use std::future::poll_fn;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// How long the log waits at most for a writer of the AOF that is busy.
const MERGED_LATEST: Duration = Duration::from_millis(5);

/// The merged log of a node.
pub struct Log {
    env: Rc<Env>,
    cores: Rc<Cores>,
    snapshots: Peer<Snapshots>,
    storage: Peer<Storage>,
    replication: Peer<Replication>,
    exports: Peer<Exports>,
    /// Everything that the cores have changed, until it is merged.
    inbox: Arc<LogInbox>,
    /// The batches that are being merged. The list is kept for its room.
    taken: Cell<Vec<Sealed>>,
    stream: RefCell<Stream>,
    coalesce: RefCell<Coalesce>,
    /// The highest log number for which somebody has waited.
    awaited: Cell<u64>,
    desk: Arc<Desk>,
    release: Arc<Release>,
    /// How often the hub has shown the cores its commit point.
    shown: Cell<u64>,
    commit_point: RefCell<CommitPoint>,
    /// With sync commit, the copies of the term in which this node leads, and how many terms have ended.
    in_sync: RefCell<Option<InSync<cluster::Member>>>,
    terms_ended: Cell<u64>,
    /// The atomic slot migrations that the stream has begun and not ended.
    imports: RefCell<OpenImports>,
    /// Whether the writer of the AOF is busy with a batch. It takes the log by itself after that.
    is_writer_busy: Cell<bool>,
    /// How often other tasks have merged the log.
    merged_by_others: Cell<u64>,
    /// How many replies the cores had held back when sync commit last confirmed a change.
    held_when_confirmed: Cell<u64>,
    /// Ends a pause of the merge.
    resume: Signal,
}

impl Log {
    pub fn new(
        env: &Rc<Env>,
        cores: &Rc<Cores>,
        peers: &Peers,
        inbox: Arc<LogInbox>,
        desk: Arc<Desk>,
    ) -> Log {
        Log {
            env: Rc::clone(env),
            cores: Rc::clone(cores),
            snapshots: peers.snapshots.clone(),
            storage: peers.storage.clone(),
            replication: peers.replication.clone(),
            exports: peers.exports.clone(),
            inbox,
            stream: RefCell::new(Stream::new(new_id())),
            taken: Cell::default(),
            coalesce: RefCell::default(),
            awaited: Cell::new(0),
            shown: Cell::new(0),
            release: Arc::clone(&desk.release),
            desk,
            commit_point: RefCell::default(),
            in_sync: RefCell::default(),
            terms_ended: Cell::new(0),
            imports: RefCell::default(),
            is_writer_busy: Cell::new(false),
            merged_by_others: Cell::new(0),
            held_when_confirmed: Cell::new(0),
            resume: Signal::default(),
        }
    }

    /// Returns the stream, to be read.
    pub fn stream(&self) -> Ref<'_, Stream> {
        self.stream.borrow()
    }

    /// Returns the desk.
    pub fn desk(&self) -> &Arc<Desk> {
        &self.desk
    }

    /// Returns whether the stream only has to take the next changes of the cores.
    pub fn may_lend(&self) -> bool {
        let stream = self.stream();
        stream.merge.as_ref().is_some_and(Merge::is_settled)
            && stream.hold == Hold::No
            && self.in_sync.borrow().is_none()
    }

    /// Exchanges the stream for another one.
    pub fn swap_stream(&self, other: &mut Stream) {
        std::mem::swap(&mut *self.stream.borrow_mut(), other);
    }

    /// Returns whether the cores keep a log.
    pub fn is_kept(&self) -> bool {
        self.stream().merge.is_some()
    }

    /// Has the cores keep a log from this cut on. Returns when all of them have taken the cut.
    pub async fn begin(&self, cut: u64) {
        self.merge_from_cut(cut);
        self.cores.cut(Cut { id: cut, keep_log: true, snapshot: None, exported: None }).await;
    }

    /// Begins a merge at a cut that the caller makes.
    pub fn merge_from_cut(&self, cut: u64) {
        self.stream.borrow_mut().merge = Some(Merge::starting_at(cut));
        // The batch for which an earlier merge has waited may never come.
        self.tell_awaited();
    }

    /// Has the cores keep no log any more.
    pub async fn end(&self) {
        self.cores
            .cut(Cut { id: self.env.new_number(), keep_log: false, snapshot: None, exported: None })
            .await;
        self.stream.borrow_mut().merge = None;
        self.tell_awaited();
    }

    /// Puts the log of all cores into one order, and appends it to the stream, until the task is dropped.
    pub async fn merge(&self) {
        loop {
            poll_fn(|cx| self.inbox.poll_due(cx)).await;
            self.leave_merge_to_writer().await;
            let (merged, was_full) = self.merge_inbox();
            if was_full {
                self.env.cx.yield_now().await;
            } else if let Some(pause) = self.pause_after(merged) {
                self.env.cx.timeout(pause, self.resume.changed()).await;
            } else {
                // The tasks that the merge has woken run first. This yield makes no system call.
                futures_lite::future::yield_now().await;
            }
        }
    }

    /// Returns how long the merge pauses after this many batches. To be woken for each turn of each core costs more than
    /// the merge.
    fn pause_after(&self, merged: usize) -> Option<Duration> {
        if !self.stream().has_passed(self.awaited.get()) {
            return None;
        }
        let is_writer_busy = self.is_writer_busy.get();
        if is_writer_busy && !self.replication.get().has_replicas() {
            return Some(MERGED_LATEST);
        }
        let may_pause = (is_writer_busy || !self.env.lines.replies_wait()) && !self.is_leading();
        let pauses = may_pause && self.coalesce.borrow_mut().handle_merge(merged, mono_us());
        pauses.then_some(Duration::from_micros(COALESCE_US))
    }

    /// Has the merge make no pause until the stream has passed this number, because somebody waits for it.
    pub fn hurry(&self, number: u64) {
        self.awaited.set(self.awaited.get().max(number));
        self.coalesce.borrow_mut().handle_waiter();
        self.resume.notify();
    }

    /// Merges the batches of the log that have come, if there are any.
    pub fn merge_waiting(&self) {
        self.merged_by_others.update(|merges| merges + 1);
        self.merge_inbox();
    }

    /// Notes whether the writer of the AOF will soon call [`Log::merge_waiting`].
    pub fn set_writer_busy(&self, is_busy: bool) {
        if self.is_writer_busy.replace(is_busy) && !is_busy {
            self.resume.notify();
        }
    }

    /// Merges all batches of the inbox. Returns how many these were, and whether the inbox was full.
    fn merge_inbox(&self) -> (usize, bool) {
        let mut taken = self.taken.take();
        let was_full = self.inbox.take(&mut taken);
        let merged = taken.len();
        for sealed in taken.drain(..) {
            prefetch(&sealed.units);
            prefetch(&sealed.bytes);
            self.stream.borrow_mut().handle_sealed(sealed);
        }
        self.taken.set(taken);
        if merged > 0 {
            self.advance();
            self.tell_whether_behind();
            self.tell_awaited();
        }
        (merged, was_full)
    }

    /// Tells the inbox what the merge waits for. The desk cannot outdate that: only a merge that awaits any batch is lent.
    fn tell_awaited(&self) {
        self.inbox.set_awaited(self.stream().merge.as_ref().map(Merge::awaited).unwrap_or_default());
    }

    /// Appends to the stream everything that is in order, begins the snapshots whose cuts it meets, and wakes its readers.
    fn advance(&self) {
        let (storage, replication, before) = (self.storage.get(), self.replication.get(), self.offset());
        let exports = self.exports.get();
        let read = |appended: Appended<'_>| {
            if let Appended::Bytes(bytes) = appended {
                exports.append(bytes);
            }
            storage.append(appended);
        };
        let next_cut = || self.stream.borrow_mut().poll_cut(read);
        while let Some(cut) = next_cut() {
            self.snapshots.get().begin(cut);
        }
        self.mark_end();
        if self.offset() != before {
            replication.send_stream();
            exports.advance();
        }
        storage.wake_writer();
        self.tell_final_offset();
        replication.answer_finished_waits();
        self.env.changed.notify();
    }

    /// Lets the AOF go on without the parts that wait for a script past `busy-reply-threshold`. Otherwise no core could answer until
    /// that script has ended. But no replica may get half of a change, and with `appendfsync always` no crash may leave one.
    pub fn handle_tick(&self) {
        let is_stuck = self.env.node.scripts.stuck().is_some()
            && self.env.lines.replies_wait()
            && self.env.config().appendfsync() != AppendFsync::Always
            && !self.replication.get().has_replicas();
        let appended = self.stream.borrow_mut().set_stuck(is_stuck);
        if let Some(appended) = appended {
            self.storage.get().append(appended);
            self.advance();
        }
    }

    /// Tells the cores whether too much of the log waits for a busy core or for the disk. Then writes wait as well.
    pub fn tell_whether_behind(&self) {
        let most = self.env.node.budget.balance().most_in_backlog();
        self.env.lines.set_log_behind(self.stream().is_behind(most) || self.storage.get().is_behind());
    }

    /// Sets whether the stream may grow.
    pub fn hold(&self, hold: Hold) {
        self.stream.borrow_mut().hold = hold;
        if let Hold::Until(number) = hold {
            self.hurry(number);
        }
    }

    /// Tells the cluster the offset at which the stream ends, if the cluster has asked for it and the stream is there.
    pub fn tell_final_offset(&self) {
        let offset = self.stream.borrow_mut().poll_final_offset();
        offset.into_iter().for_each(|offset| self.env.tell_bus(ToBus::StreamEnds(offset)));
    }

    /// Feeds the commit point with the progress of the AOF, and wakes the cores whose replies wait.
    pub fn commit(&self, aof: Option<AofProgress>) {
        self.commit_point.borrow_mut().handle_aof(aof);
        let commit = self.commit_point.borrow_mut().poll_commit(self.origin());
        self.shown.set(self.shown.get() + 1);
        if self.release.show(commit) {
            // If the caller is not the writer, this commit point is an earlier one than the cores had.
            self.storage.get().wake_writer();
        }
        if aof.is_some() {
            self.replication.get().answer_finished_waits();
        }
        self.env.changed.notify();
    }

    /// Returns the right to let replies leave when the AOF has been written up to `number`, and fsynced if it `syncs`. There
    /// is none if the hub has more to decide then.
    pub fn promise(&self, number: u64, syncs: bool) -> Option<Promise> {
        let commit = self.commit_point.borrow().foresee(number, syncs, self.origin())?;
        Some(self.release.promise(self.env.new_number(), commit))
    }

    /// Returns whether replies have left for a write of the AOF whose result the writer has not taken yet.
    pub fn is_writer_behind(&self) -> bool {
        self.release.is_ahead()
    }

    /// Has the writer take such a result, so that the hub knows all that clients know. This never waits for the disk.
    pub async fn await_writer(&self) {
        let shown = self.shown.get();
        // Later promises do not count: they may be kept faster than this task runs.
        while self.is_writer_behind() && self.shown.get() == shown {
            self.storage.get().wake_writer();
            self.env.changed.changed().await;
        }
    }

    fn origin(&self) -> Origin {
        match (self.replication.get().has_primary(), self.is_kept()) {
            (true, _) => Origin::Primary { last_own: self.stream().position().number },
            (false, true) => Origin::Cores,
            (false, false) => Origin::Nowhere,
        }
    }
}

/// Prefetches the start of a list that a core has written. Parts are short, so the processor would not fetch ahead by itself.
fn prefetch<T>(list: &[T]) {
    const CACHE_LINE: usize = 64;
    let (start, bytes) = (list.as_ptr().cast::<u8>(), size_of_val(list).min(16 * CACHE_LINE));
    (0..bytes).step_by(CACHE_LINE).for_each(|at| keyspace::prefetch(start.wrapping_add(at)));
}
