//! Makes snapshots: for an RDB file, for an AOF rewrite, for all replicas that wait for a full synchronisation, or for the target
//! of an atomic slot migration.
//!
//! ```text
//!     cut --+--> core 0: parts --.
//!           |--> core 1: parts --+--> framed, in the order of their coming --> each replica's queue   ($EOF:<mark>)
//!           '--> the log: offset '                                        |--> a file --> each queue  ($<length>)
//!                                                                         '--> a file that stays
//! ```
//!
//! 1. A snapshot belongs to the offset at which the merge meets its cut. Everything after it is the stream.
//! 2. A core continues when its parts have been written to every replica: the last replica drops the [`Part`], and that
//!    tells the core. So a slow replica delays the others, but its limits bound for how long. It delays no command: what
//!    commands add waits in a file ([`Overflow`]).
//! 3. One snapshot is made at a time. Storage, replication and the exports say whether they want one, in this order, and make
//!    its [`Plan`].

mod item;
mod overflow;
pub mod spool;

pub use item::Item;

use self::item::Part;
use self::overflow::Overflow;
use super::export::Exports;
use super::hub::cores::Cores;
use super::hub::env::{Env, Peer, Peers};
use super::hub::operations::Operation;
use super::hub::watchdog::Sighting;
use super::log::Log;
use super::replication::Replication;
use super::storage::{Loading, Storage};
use apply::FileWriter;
use apply::joiner::Joiner;
use migration::export::Export;
use node::SnapshotPart;
use node::{Cut, FromControl, SnapshotFormat};
use rdb::file::{Origin, holds_producers};
use runtime::mailbox::Sender;
use slot::SlotSet;
use state::facts::REDIS_VERSION;
use state::statistics::JobKind;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

/// What a snapshot is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// SAVE, BGSAVE or a save point.
    Save,
    /// The next base of the AOF.
    Rewrite,
    FullSync,
    /// An atomic slot migration.
    Export,
    /// Keys in slots of other nodes, before they are deleted.
    StrayKeys,
}

impl Purpose {
    /// Returns whether the stream follows such a snapshot.
    fn needs_log(self) -> bool {
        !matches!(self, Purpose::Save | Purpose::StrayKeys)
    }
}

/// Where a snapshot goes.
pub enum Way {
    /// The replicas get each part at once, and this mark at the end.
    Marked(String),
    /// A task writes the parts to a file, and then calls [`Snapshots::finish`]. The task ends when this sender is dropped.
    File(Sender<Item>),
    /// The export with this number gets each part at once. There is no frame, and there are only the keys of these slots.
    Target { job: u64, slots: Arc<SlotSet> },
}

/// The snapshot that storage, replication or an export wants.
pub struct Plan {
    pub purpose: Purpose,
    pub way: Way,
    /// The replicas that get the snapshot.
    pub members: Vec<u64>,
    /// Writes the frame of the file, until the file has ended.
    pub writer: Option<FileWriter>,
    /// The format in which the cores write their keys, unless no keys are wanted.
    pub entries: Option<SnapshotFormat>,
}

/// The snapshot that is being made.
pub struct Snapshot {
    /// The number of the snapshot and of its cut.
    id: u64,
    pub plan: Plan,
    /// How many keys the cores had at the cut, and how many of them are written.
    keys: u64,
    written: u64,
    /// How many parts the cores have written.
    parts: u64,
    /// How many of the written keys are streams with producers.
    newer: rdb::Newer,
    /// How many changes the cores had counted at the cut.
    pub changes: u64,
    joiner: Joiner,
    overflow: Rc<Overflow>,
    /// Whether the merge has met the cut, so that the offset is known.
    has_begun: bool,
}

/// The part of the hub that makes snapshots.
pub struct Snapshots {
    env: Rc<Env>,
    cores: Rc<Cores>,
    log: Rc<Log>,
    loading: Rc<Loading>,
    storage: Peer<Storage>,
    replication: Peer<Replication>,
    exports: Peer<Exports>,
    open: RefCell<Option<Snapshot>>,
    /// Whether a snapshot is queued as an operation that has not begun.
    is_queued: Cell<bool>,
    /// How many snapshots have begun that a restart may load.
    stored: Cell<u64>,
}

impl Snapshots {
    pub fn new(
        env: &Rc<Env>,
        cores: &Rc<Cores>,
        log: &Rc<Log>,
        loading: &Rc<Loading>,
        peers: &Peers,
    ) -> Self {
        Snapshots {
            env: Rc::clone(env),
            cores: Rc::clone(cores),
            log: Rc::clone(log),
            loading: Rc::clone(loading),
            storage: peers.storage.clone(),
            replication: peers.replication.clone(),
            exports: peers.exports.clone(),
            open: RefCell::new(None),
            is_queued: Cell::new(false),
            stored: Cell::new(0),
        }
    }

    /// Returns what the snapshot is for that is being made.
    pub fn purpose(&self) -> Option<Purpose> {
        self.open.borrow().as_ref().map(|open| open.plan.purpose)
    }

    /// Returns whether a snapshot is being made whose keys, libraries and indexes no later command changes.
    pub fn has_begun(&self) -> bool {
        self.open.borrow().as_ref().is_some_and(|open| open.has_begun)
    }

    /// Returns how many snapshots have begun that a restart may load.
    pub fn stored(&self) -> u64 {
        self.stored.get()
    }

    /// Returns how many keys a snapshot for this purpose has, and how many of them are written. Both are 0 without one.
    pub fn progress(&self, purpose: Purpose) -> (u64, u64) {
        let open = self.open.borrow();
        open.as_ref()
            .filter(|open| open.plan.purpose == purpose)
            .map_or((0, 0), |open| (open.keys, open.written))
    }

    /// Returns how far the snapshot is that is being made, or that is ordered.
    pub fn sighting(&self) -> Option<Sighting> {
        let Some(open) = &*self.open.borrow() else {
            let waits = self.is_queued.get() && !self.loading.is_under_way();
            return waits.then_some(Sighting { kind: JobKind::SnapshotStart, id: 0, mark: [0; 3] });
        };
        let kind = match open.plan.purpose {
            Purpose::Save | Purpose::StrayKeys => JobKind::Save,
            Purpose::Rewrite => JobKind::Rewrite,
            Purpose::FullSync => JobKind::FullSync,
            Purpose::Export => JobKind::Migration,
        };
        Some(Sighting { kind, id: open.id, mark: [open.parts, 0, 0] })
    }

    /// Orders a snapshot if one is wanted, and if none is being made.
    pub fn consider(&self) {
        if self.purpose().is_some() || self.is_queued.get() || self.loading.is_under_way() {
            return;
        }
        let is_wanted = self.storage.get().wants_snapshot()
            || self.replication.get().wants_snapshot()
            || self.exports.get().wants_snapshot();
        self.is_queued.set(is_wanted && self.env.operations.try_push(Operation::Snapshot));
    }

    /// Begins the snapshot that is wanted. Returns when all cores have taken the cut. The caller has to be an operation.
    pub async fn take(&self) {
        let (id, replication) = (self.env.new_number(), self.replication.get());
        self.is_queued.set(false);
        if self.loading.is_under_way() || self.purpose().is_some() {
            // A load or another snapshot has begun since this one was ordered. This one is ordered again when that ends.
            return;
        }
        let plan = self.storage.get().plan_snapshot(id).or_else(|| replication.plan_snapshot(id));
        let Some(plan) = plan.or_else(|| self.exports.get().plan_snapshot(id)) else { return };
        let exported = if let Way::Target { slots, .. } = &plan.way { Some(Arc::clone(slots)) } else { None };
        self.take_planned(id, plan, exported).await
    }

    /// Begins this snapshot, of all slots or of some. The caller has to be an operation, and no other snapshot may be open.
    pub async fn take_planned(&self, id: u64, plan: Plan, exported: Option<Arc<SlotSet>>) {
        let (purpose, snapshot, replication) = (plan.purpose, plan.entries, self.replication.get());
        let joiner = Joiner::new(id, snapshot.map_or(0, |_| self.env.outbox.cores()));
        self.open.replace(Some(Snapshot {
            id,
            plan,
            keys: 0,
            written: 0,
            parts: 0,
            newer: Default::default(),
            changes: 0,
            joiner,
            overflow: Rc::default(),
            has_begun: false,
        }));
        let cut = async |keep_log: bool| {
            self.cores.cut(Cut { id, keep_log, snapshot, exported: exported.clone() }).await;
            if self.open.borrow().is_none() {
                // If the snapshot was given up meanwhile, some cores have heard of that before its cut.
                self.env.outbox.send_all(|| FromControl::EndSnapshot(id));
            }
            if self.open.borrow().is_none() || purpose == Purpose::StrayKeys {
                self.exports.get().tell_exported();
            }
            if !keep_log {
                // No merge meets the cut.
                self.begin(id);
            }
        };
        if replication.has_primary() {
            // Nothing of the primary's stream is applied meanwhile, so the snapshot belongs to the current offset.
            return replication.with_stream_paused(cut(false)).await;
        }
        if purpose.needs_log() && !self.log.has_backlog() {
            self.log.begin_history();
            self.log.merge_from_cut(id);
        }
        cut(self.log.is_kept()).await;
    }

    /// Sends the beginning of a snapshot, because the stream has reached its cut.
    pub fn begin(&self, cut: u64) {
        let mut open = self.open.borrow_mut();
        let Some(begun) = open.as_mut().filter(|open| open.id == cut) else { return };
        begun.has_begun = true;
        self.env.changed.notify();
        if let Way::Target { job, .. } = begun.plan.way {
            drop(open);
            self.exports.get().with_job(job, Export::handle_cut);
            return self.pass_parts_on();
        }
        let (replication, is_aof_base) = (self.replication.get(), begun.plan.purpose == Purpose::Rewrite);
        let (db, id) = (replication.current_db(), self.log.history().id().to_string());
        if is_aof_base {
            self.storage.get().begin_increment(db);
        }
        if is_aof_base || begun.plan.purpose == Purpose::Save {
            // A replica that lacks a part of this file must not take over at once after a crash.
            self.stored.set(self.stored.get() + 1);
            replication.tell_cluster_in_order();
        }
        replication.begin_full_sync(&begun.plan);
        let origin =
            Origin {
                redis_version: REDIS_VERSION,
                created_s: runtime::clock::unix_ms() / 1000,
                used_memory: runtime::thread::usage().rss_bytes,
                // Without a backlog, the offset does not count all changes. A file with some slots is no copy at any offset.
                replication: (self.log.has_backlog() && begun.plan.purpose != Purpose::StrayKeys)
                    .then_some((db, &id, self.log.offset())),
                is_aof_base,
            };
        let (mut header, functions) = (Vec::new(), self.env.node.functions.all().0);
        if let Some(writer) = &mut begun.plan.writer {
            let codes = functions.iter().map(|library| &*library.code);
            let indexes = self.env.node.definitions.catalog().commands();
            writer.begin(&origin, self.env.config().usable_databases().into(), codes, indexes, &mut header);
            if let (FileWriter::Rdb(writer), Purpose::FullSync) = (writer, begun.plan.purpose) {
                writer.imports(&self.log.imports().for_file(), &mut header);
            }
        }
        self.deliver(&begun.plan, Item::Bytes(Rc::new(header)));
        drop(open);
        self.pass_parts_on();
    }

    /// Notes how much a core has to write, and how much was changed there before.
    pub fn handle_counts(&self, id: u64, keys: u64, changes: u64) {
        if let Some(open) = self.open.borrow_mut().as_mut().filter(|open| open.id == id) {
            open.keys += keys;
            open.changes += changes;
        }
    }

    /// Handles a part of the snapshot that a core has written.
    pub fn handle_part(&self, part: SnapshotPart) {
        if part.lacks_field_expiry && self.open.borrow().as_ref().is_some_and(|open| open.id == part.id) {
            return self.give_up_full_sync(
                "too many hash fields expire for a replica before Redis 8 or Valkey 9. Use ringslot mirror or ringslot export",
            );
        }
        if let Some(open) = self.open.borrow_mut().as_mut().filter(|open| open.id == part.id) {
            open.overflow.count_in(part.core, part.bytes.len());
            open.joiner.handle_part(part);
        }
        self.pass_parts_on();
    }

    /// Sends the parts of the cores, if the offset is known. Ends the snapshot after the last part.
    fn pass_parts_on(&self) {
        let mut borrowed = self.open.borrow_mut();
        let is_open = |plan: &Plan| plan.writer.is_some() || plan.purpose == Purpose::Export;
        let Some(open) = borrowed.as_mut().filter(|open| open.has_begun && is_open(&open.plan)) else {
            return;
        };
        while let Some(part) = open.joiner.poll_part() {
            open.plan.writer.iter_mut().for_each(|writer| writer.part(&part.bytes));
            open.written += part.keys;
            open.parts += 1;
            open.newer.add(part.newer);
            self.replication.get().note_values(&open.plan.members, part.newer);
            let (keys, part) = (part.keys, Rc::new(Part::new(part, &open.overflow, &self.env)));
            if !matches!(open.plan.way, Way::File(_)) {
                open.overflow.add(&part);
            }
            let part = Item::Part(part);
            match open.plan.way {
                Way::Target { job, .. } => self.exports.get().handle_part(job, part, keys, open.keys),
                _ => self.deliver(&open.plan, part),
            }
        }
        open.overflow.consider(&self.env);
        let (is_broken, is_complete) = (open.joiner.is_broken(), open.joiner.is_complete());
        let job = if let Way::Target { job, .. } = open.plan.way { Some(job) } else { None };
        drop(borrowed);
        if let Some(job) = job {
            if is_broken {
                self.exports.get().with_job(job, |export, now_ms| {
                    export.fail(now_ms, "The snapshot could not be completed")
                });
            } else if is_complete {
                self.open.take();
                self.exports.get().with_job(job, Export::handle_snapshot_end);
                self.consider();
            }
        } else if is_broken {
            self.give_up_full_sync("its snapshot could not be completed");
            self.storage.get().repeat_snapshot();
        } else if is_complete {
            self.end();
        }
        self.replication.get().wake_writers();
    }

    /// Sends the end of the snapshot, after every core has written all of its keys.
    fn end(&self) {
        let (mut open, mut end) = (self.open.borrow_mut(), Vec::new());
        let Some(Snapshot { plan, newer, .. }) = &mut *open else { return };
        self.handle_newer(plan, *newer);
        plan.writer.take().into_iter().for_each(|writer| writer.end(&mut end));
        self.deliver(plan, Item::Bytes(Rc::new(end)));
        if let Way::Marked(mark) = &plan.way {
            self.deliver(plan, Item::text(mark.clone()));
        }
        self.deliver(plan, Item::SnapshotEnds { marked: true });
        open.take_if(|open| matches!(open.plan.way, Way::Marked(_)));
        drop(open);
        self.consider();
    }

    /// Gives a snapshot the version that its values need, or warns that its format has lost the producers of streams.
    fn handle_newer(&self, plan: &Plan, newer: rdb::Newer) {
        let streams = newer.with_producers;
        if let Some(start) = plan.writer.as_ref().and_then(|writer| writer.start_for(newer)) {
            self.deliver(plan, Item::Start(Rc::new(start)));
        }
        if streams > 0
            && matches!(plan.entries, Some(SnapshotFormat::Rdb(version)) if !holds_producers(version))
        {
            let why = match plan.purpose {
                Purpose::FullSync => "Its replicas do not tell that they know XADD with IDMP",
                Purpose::Save | Purpose::Rewrite | Purpose::Export | Purpose::StrayKeys => {
                    "Valkey's format has no room for them: see snapshot-format"
                }
            };
            tracing::warn!(
                "WARNING: the snapshot lacks the idempotent producers of {streams} streams. {why}."
            );
        }
    }

    /// Queues the next item of a snapshot for all its replicas, or for the file.
    fn deliver(&self, plan: &Plan, item: Item) {
        match &plan.way {
            Way::Marked(_) => self.replication.get().queue_for(&plan.members, &item),
            // This mailbox has no bound, so the item always fits.
            Way::File(file) => drop(file.try_push(item)),
            Way::Target { .. } => unreachable!("an export gets parts only"),
        }
    }

    /// Takes a snapshot whose file is complete. Returns `None` if the snapshot was given up meanwhile.
    pub fn finish(&self, id: u64) -> Option<Snapshot> {
        self.open.borrow_mut().take_if(|open| open.id == id)
    }

    /// Has the cores stop writing the snapshot with this number. Returns whether it was being made.
    pub fn abort(&self, id: u64) -> bool {
        self.finish(id).inspect(|_| self.env.outbox.send_all(|| FromControl::EndSnapshot(id))).is_some()
    }

    /// Has the cores stop writing the snapshot, if it is for this purpose. Returns whether it was.
    pub fn abort_for(&self, purpose: Purpose) -> bool {
        let id = self.open.borrow().as_ref().filter(|open| open.plan.purpose == purpose).map(|open| open.id);
        id.is_some_and(|id| self.abort(id))
    }

    /// Removes a replica from the snapshot. The cores stop writing it when no replica is left.
    pub fn leave(&self, replica: u64) {
        let is_empty = self.open.borrow_mut().as_mut().is_some_and(|open| {
            open.plan.members.retain(|member| *member != replica);
            open.plan.members.is_empty()
        });
        if is_empty {
            self.abort_for(Purpose::FullSync);
        }
    }

    /// Ends the connections of all replicas of the snapshot. They connect again, and need another one.
    pub fn give_up_full_sync(&self, why: &str) {
        let members = self.open.borrow().as_ref().map(|open| open.plan.members.clone());
        members.into_iter().flatten().for_each(|replica| self.replication.get().replica_ended(replica, why));
    }
}
