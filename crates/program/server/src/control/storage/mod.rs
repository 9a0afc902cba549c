//! Storage: RDB files and the AOF.
//!
//! ```text
//!     Log --append--> aof/ --written, fsynced--> the commit point          Snapshots --> rdb.rs, aof/rewrite.rs
//!     files --> restart.rs --> loading.rs, aof/load.rs --> cores
//! ```
//!
//! The decisions are those of [`Saves`] and of [`::aof::Appender`]. The rest of this folder has the files and the clock.

mod aof;
mod aside;
mod background;
mod copy_name;
mod kept;
mod loading;
pub mod places;
mod rdb;
mod restart;
mod saves;
mod signs;
mod stray_keys;
pub mod temporary;
mod watermark;

pub use self::aof::batch::{Written, write_batch};
pub use self::aof::files::{AofFiles, check_directory};
pub use loading::{Loading, explain};
pub use restart::Stored;

use self::aof::times::AofTimes;
use self::aof::{Aof, Orders};
use self::aside::Aside;
use self::copy_name::Naming;
use self::kept::KeptAofs;
use self::saves::Saves;
use super::hub::Base;
use super::hub::cores::Cores;
use super::hub::env::{Env, Peer, Peers};
use super::hub::holds::WriteHolds;
use super::hub::outbox::Answer;
use super::hub::signal::Signal;
use super::log::Log;
use super::replication::Replication;
use super::snapshot::{Plan, Purpose, Snapshots, Way};
use ::rdb::file::PRODUCERS;
use apply::FileWriter;
use node::SnapshotFormat;
use runtime::clock::unix_ms;
use runtime::control::Worker;
use runtime::mailbox::{Notify, mailbox};
use state::facts::{DiskFault, PersistenceFacts, WriteFacts};
use std::cell::{Cell, RefCell};
use std::future::Future;
use std::rc::Rc;
use std::sync::Arc;

/// The format in the head of RDB snapshots on disk: that of Redis 7.2 and Valkey 8. The cores write the entries of hashes whose
/// fields expire in the form of Redis 7.4, and streams with producers in that of Redis 8.6. Servers that do not have such
/// values refuse the file because of these entries alone.
const SAVED: SnapshotFormat = SnapshotFormat::Rdb(11);
/// The format of snapshots on disk with `snapshot-format valkey`.
const FOR_VALKEY: SnapshotFormat = SnapshotFormat::Rdb(::rdb::FIRST_VALKEY_VERSION);

/// Returns the formats of the head and of the entries of an RDB file that is kept on a disk.
pub fn saved_rdb_formats(is_for_valkey: bool) -> (SnapshotFormat, SnapshotFormat) {
    match is_for_valkey {
        true => (FOR_VALKEY, FOR_VALKEY),
        false => (SAVED, SnapshotFormat::Rdb(PRODUCERS)),
    }
}

/// The files of a node.
pub struct Storage {
    env: Rc<Env>,
    cores: Rc<Cores>,
    log: Rc<Log>,
    holds: Rc<WriteHolds>,
    loading: Rc<Loading>,
    snapshots: Rc<Snapshots>,
    replication: Peer<Replication>,
    saves: RefCell<Saves<Answer>>,
    aof: RefCell<Option<Aof>>,
    orders: RefCell<Orders>,
    naming: Naming,
    aside: Rc<Aside>,
    kept: Rc<KeptAofs>,
    times: Arc<AofTimes>,
    /// The highest log numbers for which an import has waited: to be written, and to be fsynced.
    awaited: Cell<(u64, u64)>,
    /// Wakes the writer of the AOF.
    to_write: Signal,
    /// The thread that writes the files of the AOF.
    write_worker: Worker,
    /// The thread that fsyncs them while they are written.
    fsync_worker: Worker,
}

impl Storage {
    pub fn new(base: &Base, peers: &Peers) -> Storage {
        Storage {
            env: Rc::clone(&base.env),
            cores: Rc::clone(&base.cores),
            log: Rc::clone(&base.log),
            holds: Rc::clone(&base.holds),
            loading: Rc::clone(&base.loading),
            snapshots: Rc::clone(&base.snapshots),
            replication: peers.replication.clone(),
            saves: RefCell::new(
                Saves::new(unix_ms()).having_failed(base.env.node.start.starts_unable_to_save),
            ),
            aof: RefCell::new(None),
            orders: RefCell::default(),
            naming: Naming::default(),
            aside: Rc::new(Aside::new(&base.env)),
            kept: Rc::default(),
            times: Arc::new(AofTimes::new(&base.env.node.bus)),
            awaited: Cell::default(),
            to_write: Signal::default(),
            write_worker: Worker::new("journal"),
            fsync_worker: Worker::new("fsync"),
        }
    }

    /// Returns the facts about files that INFO shows and that the cores use.
    pub fn facts(&self) -> PersistenceFacts {
        let (saves, (keys, written)) = (self.saves.borrow(), self.snapshots.progress(Purpose::Save));
        // The caller of BGSAVE takes the end of this for the end of the save, unless a rewrite was in its way.
        let begins = (saves.is_wanted && self.snapshots.purpose() != Some(Purpose::Rewrite)).then(unix_ms);
        let started_ms = saves.started_ms.or(begins);
        let (loaded_keys, expired_keys) = self.loading.counted_keys();
        PersistenceFacts {
            save: started_ms.map(|started_ms| WriteFacts { started_ms, keys, written }),
            save_is_scheduled: saves.is_wanted && started_ms.is_none(),
            is_feeding: self.snapshots.purpose() == Some(Purpose::FullSync),
            saved_ms: saves.saved_ms,
            last_save_s: saves.last_save_s,
            save_failed: saves.refuses_writes,
            save_failures: saves.failures,
            changes_saved: saves.changes_saved,
            loaded_keys: loaded_keys.saturating_sub(expired_keys),
            expired_keys,
            journal: self.aof_facts(),
            aside: self.aside.facts(),
            kept: self.kept_facts(),
            fault: self.with_appender(|aof| aof.fault()).flatten().map(DiskFault::Journal),
            is_stalled: self.is_stalled(),
        }
    }

    /// Begins a save or a rewrite if one is due, and lets the writer of the AOF see whether an fsync is.
    pub fn handle_tick(&self) {
        self.look_at_save_points();
        self.look_at_time();
        self.wake_writer();
        self.look_at_sets();
        self.look_at_kept();
        self.look_at_growth();
        self.naming.wake();
        if self.yields_to_replicas() {
            self.repeat_save();
            self.repeat_rewrite();
        }
    }

    /// Returns whether a full sync goes before saves and rewrites. These would hang, and a hand-over may need that replica.
    fn yields_to_replicas(&self) -> bool {
        self.is_stalled() && self.replication.get().wants_snapshot()
    }

    /// Notes that the data in memory is that of the files.
    pub fn handle_loaded(&self) {
        self.saves.borrow_mut().changes_saved = self.env.lines.changes();
        self.feed_commit_point();
    }

    /// Returns whether a save or a rewrite waits for its snapshot.
    pub fn wants_snapshot(&self) -> bool {
        self.saves.borrow().is_wanted || self.is_rewrite_due()
    }

    /// Starts the task that writes the snapshot with this number, if one is wanted. A save comes before a rewrite.
    pub fn plan_snapshot(self: &Rc<Self>, id: u64) -> Option<Plan> {
        let ((file, items), config) = (mailbox(usize::MAX, Notify::Task), self.env.config());
        let purpose = if self.yields_to_replicas() {
            return None;
        } else if self.saves.borrow().is_wanted {
            self.spawn(Rc::clone(self).save(id, items));
            self.saves.borrow_mut().handle_begun(unix_ms());
            tracing::info!("Background saving started");
            Purpose::Save
        } else if self.is_rewrite_due() {
            self.spawn(Rc::clone(self).save_base(id, items));
            Purpose::Rewrite
        } else {
            return None;
        };
        let (head, entries) = match purpose {
            // Redis has to be able to load the AOF, so its base is never native.
            Purpose::Save if config.has_native_snapshots() => {
                (SnapshotFormat::Native, SnapshotFormat::Native)
            }
            _ => saved_rdb_formats(config.has_valkey_snapshots()),
        };
        let writer = FileWriter::new(head);
        let writer = Some(if config.rdbchecksum() { writer } else { writer.without_checksum() });
        Some(Plan { purpose, way: Way::File(file), members: Vec::new(), writer, entries: Some(entries) })
    }

    /// Begins the save or the rewrite again that is under way, because its snapshot would not be whole.
    pub fn repeat_snapshot(&self) {
        self.repeat_rewrite();
        self.repeat_save();
        // The cluster asks for these again.
        self.snapshots.abort_for(Purpose::StrayKeys);
    }

    /// Runs a task that may call any other part. Replication keeps all of them.
    fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.env.cx.spawn_kept(self.replication.keep_for(task));
    }
}
