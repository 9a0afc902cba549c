//! Puts the node's files aside before a full sync deletes keys that may exist nowhere else.
//!
//! ```text
//!     fsync the AOF, or save a snapshot --> a new set (files.rs) --> older sets go (retention.rs) --> the full sync goes on
//! ```
//!
//! 1. The full sync goes on in any case, because its shard needs the replica. If no set can be made, or nothing is written for
//!    `repl-timeout`, the log tells of the loss.
//! 2. The directories are the only record, so a restart forgets nothing.
//! 3. One job at a time works on them. It is a task of its own, because that of the link can be dropped at any moment.

mod files;
mod retention;

use self::files::{Order, Room};
use super::Storage;
use crate::control::hub::env::Env;
use config::Id;
use futures_lite::future::or;
use runtime::clock::{mono_us, unix_ms};
use runtime::control::{Worker, lacks_room};
use state::facts::{AsideFacts, AsideSet};
use std::cell::{Cell, RefCell};
use std::io;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};

/// How often the directory is read while it has sets, which an operator may remove and which may have to make room. Also after a
/// failure. Microseconds.
const LOOK_US: u64 = 500_000;
/// A thread that takes no call for so many microseconds counts as blocked.
const BLOCKED_US: u64 = 1_000_000;
const ABOUT: &str = "The full sync replaces data that may have writes which the master lacks";

/// The sets of a node.
pub struct Aside {
    env: Rc<Env>,
    /// The thread that makes sets. A copy can take minutes.
    worker: Worker,
    facts: RefCell<AsideFacts>,
    is_working: Cell<bool>,
    /// When the directory is read next, on the monotonic clock.
    next_look_us: Cell<u64>,
    /// Whether the last look has failed.
    has_complained: Cell<bool>,
    /// Whether a snapshot has failed for lack of space since the last look.
    has_run_out: Cell<bool>,
    /// The result of the last order.
    made: Cell<Option<io::Result<PathBuf>>>,
    /// The progress of the set for which a full sync waits.
    awaited: RefCell<Weak<AtomicU64>>,
}

impl Aside {
    pub fn new(env: &Rc<Env>) -> Aside {
        let (facts, is_working, next_look_us, has_complained, has_run_out, made, awaited) =
            Default::default();
        let (env, worker) = (Rc::clone(env), Worker::new("aside"));
        Aside { env, worker, facts, is_working, next_look_us, has_complained, has_run_out, made, awaited }
    }

    pub fn facts(&self) -> AsideFacts {
        self.facts.borrow().clone()
    }

    /// Looks at the sets at the next tick, because their place or their time may have changed.
    pub fn handle_config(&self) {
        self.next_look_us.set(0);
    }

    /// Notes that a snapshot or the base of an AOF could not be written.
    pub fn handle_failure(&self, error: &io::Error) {
        self.has_run_out.set(lacks_room(error) && !self.facts.borrow().sets.is_empty());
    }

    fn is_due(&self) -> bool {
        !self.is_working.get() && mono_us() >= self.next_look_us.get()
    }

    /// Makes a set, and returns its directory.
    async fn make(self: &Rc<Self>, order: Order) -> io::Result<PathBuf> {
        self.env.until(|| !self.is_working.get()).await;
        self.begin_job(Some(order), None);
        self.env.until(|| !self.is_working.get()).await;
        self.made.take().unwrap_or_else(|| Err(io::Error::other("its thread has panicked")))
    }

    /// Carries out the order, if there is one, and then deletes the sets that do not stay.
    fn begin_job(self: &Rc<Self>, order: Option<Order>, room: Option<Room>) {
        let (this, config) = (Rc::clone(self), self.env.config());
        self.is_working.set(true);
        self.next_look_us.set(u64::MAX);
        self.env.cx.spawn_kept(async move {
            if let Some(order) = order {
                let config = Arc::clone(&config);
                this.made.set(this.worker.run(&this.env.cx, move || order.carry_out(&config)).await.ok());
            }
            let found = this.env.cx.spawn_io(move || files::tidy(&config, room)).await;
            this.note_found(found.unwrap_or_else(|error| (this.facts().sets, Some(error))));
            this.is_working.set(false);
            this.env.changed.notify();
        });
    }

    fn note_found(&self, (sets, error): (Vec<AsideSet>, Option<io::Error>)) {
        for set in &sets {
            let left_ms = set.expiry_ms.unwrap_or(u64::MAX).saturating_sub(unix_ms());
            self.look_within(LOOK_US.min(left_ms.saturating_mul(1000)));
        }
        self.facts.borrow_mut().sets = sets;
        let has_complained = self.has_complained.replace(error.is_some());
        if let Some(error) = error {
            self.look_within(LOOK_US);
            if !has_complained {
                tracing::warn!("Data that was put aside cannot be listed or deleted: {error}");
            }
        }
    }

    fn look_within(&self, us: u64) {
        self.next_look_us.update(|next_us| next_us.min(mono_us() + us));
    }
}

impl Storage {
    /// Deletes the sets that do not stay, if it is time to look.
    pub(super) fn look_at_sets(&self) {
        if self.aside.is_due() {
            // While a snapshot is being written or loaded, the free space tells little.
            let is_busy =
                self.snapshots.purpose().is_some() || self.loading.is_under_way() || self.is_putting_aside();
            let aof_bytes = self.with_appender(|aof| aof.rewrites.size);
            let room = (!is_busy).then(|| Room { aof_bytes, has_run_out: self.aside.has_run_out.take() });
            self.aside.begin_job(None, room);
        }
    }

    /// Returns whether a full sync waits in [`Storage::put_aside`].
    pub fn is_putting_aside(&self) -> bool {
        self.aside.awaited.borrow().strong_count() > 0
    }

    /// Keeps the node's data as a set, or logs why that is lost. `reserve` is the size of the data that replaces it.
    pub async fn put_aside(&self, reserve: u64) {
        let progress = Arc::default();
        self.aside.awaited.replace(Arc::downgrade(&progress));
        match or(self.make_set(reserve, &progress), self.fail_without(&progress)).await {
            Ok(set) => tracing::warn!(
                "{ABOUT}. That data is put aside in {} for {} seconds (repl-aside-ttl). To read it, start a node with \
                 'appendonly yes' in a copy of that directory.",
                std::path::absolute(&set).unwrap_or(set).display(),
                self.env.config().repl_aside_ttl()
            ),
            Err(error) => {
                self.aside.facts.borrow_mut().failures += 1;
                tracing::warn!(
                    "{ABOUT}. Such writes are lost, because the data cannot be put aside: {error}."
                );
            }
        }
    }

    async fn make_set(&self, reserve: u64, progress: &Arc<AtomicU64>) -> io::Result<PathBuf> {
        let config = self.env.config();
        if config.repl_aside_ttl() == 0 {
            return Err(io::Error::other("repl-aside-ttl is 0"));
        }
        if !config.appendonly() && config.save().is_empty() {
            return Err(io::Error::other("this node has no persistence"));
        }
        let order = |snapshot| Order { snapshot, reserve, progress: Arc::downgrade(progress) };
        // What clients write to a replica is not in its AOF.
        if config.replica_read_only() && self.sync_whole_aof().await {
            match self.aside.make(order(None)).await {
                // The end of a rewrite may have deleted a file meanwhile.
                Err(error) if !lacks_room(&error) || !config.save().is_empty() => {
                    tracing::info!("The AOF cannot be put aside, so a snapshot is saved: {error}")
                }
                result => return result,
            }
        }
        // This also replaces the node's own snapshot. A start from an older one would lead to a newer set with older data.
        self.snapshots.give_up_full_sync("all data is replaced");
        self.want_save(None);
        if !self.saved().await || self.saves.borrow().is_cancelled {
            return Err(io::Error::other("its snapshot was not written"));
        }
        let snapshot = self.saves.borrow().last.clone();
        self.aside.make(order(Some(snapshot))).await
    }

    /// Fsyncs the AOF. Returns whether its files have all data.
    async fn sync_whole_aof(&self) -> bool {
        let is_whole = || self.with_appender(|aof| aof.is_complete() && aof.fault().is_none()) == Some(true);
        if !is_whole() {
            return false;
        }
        self.sync_aof().await;
        is_whole() && !self.is_aof_turning()
    }

    /// Fails when neither a set nor a snapshot has grown for `repl-timeout`.
    async fn fail_without(&self, progress: &AtomicU64) -> io::Result<PathBuf> {
        let mark = || (progress.load(Relaxed), self.snapshots.sighting().map(|it| (it.id, it.mark)));
        loop {
            let (before, since_us) = (mark(), mono_us());
            let is_over =
                || mono_us() - since_us > self.env.config().number(Id::ReplTimeout) as u64 * 1_000_000;
            self.env.until(|| mark() != before || is_over()).await;
            if mark() == before && self.could_load().await {
                return Err(io::Error::other("nothing was written for repl-timeout"));
            }
        }
    }

    /// Returns whether the thread is free that reads the new data. A snapshot on a frozen disk blocks it, and then nothing is
    /// gained by giving the old data up. In that case this returns when the disk goes on.
    async fn could_load(&self) -> bool {
        let asked_us = mono_us();
        let _ = self.env.cx.spawn_blocking(|| ()).await;
        mono_us() - asked_us < BLOCKED_US
    }
}
