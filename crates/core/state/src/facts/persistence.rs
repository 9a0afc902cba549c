//! Facts of persistence: the snapshots and the journal of this node.

use crate::error::DiskFault;

/// What the cores know of the files that hold the node's data. Only the control plane changes these facts.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PersistenceFacts {
    /// The snapshot that is being written to `dbfilename`, or that waits for a full synchronisation or an export of slots.
    pub save: Option<WriteFacts>,
    /// Whether a snapshot begins as soon as nothing is in its way.
    pub save_is_scheduled: bool,
    /// Whether a snapshot for a full synchronisation is being written.
    pub is_feeding: bool,
    /// When the last snapshot was complete, in unix milliseconds. Before the first, this is when the node has started.
    pub saved_ms: u64,
    /// How long the last snapshot has taken, in seconds.
    pub last_save_s: Option<u64>,
    /// Whether a background snapshot has failed since the last one that was written.
    pub save_failed: bool,
    /// How many snapshots have failed since the last one that was written.
    pub save_failures: u64,
    /// How many of all changes since the start of the process the last snapshot has.
    pub changes_saved: u64,
    /// How many keys the node loaded from a file.
    pub loaded_keys: u64,
    /// How many further keys of that file had expired.
    pub expired_keys: u64,
    /// The journal, if there is one.
    pub journal: Option<JournalFacts>,
    /// The data that full syncs have put aside.
    pub aside: AsideFacts,
    /// The AOFs that rewrites have replaced.
    pub kept: KeptFacts,
    /// Why the journal cannot be written.
    pub fault: Option<DiskFault>,
    /// Whether a write to the AOF has hung for long.
    pub is_stalled: bool,
}

/// The AOFs that `aof-keep-hours` keeps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeptFacts {
    /// How many they are.
    pub count: u64,
    /// Their size.
    pub bytes: u64,
    /// The first second of unix time that they and the AOF in use can restore. `None` without `aof-timestamp-enabled`.
    pub restorable_since_s: Option<u64>,
}

/// The data that full syncs have put aside.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AsideFacts {
    /// The sets of files, oldest first.
    pub sets: Vec<AsideSet>,
    /// How many full syncs have gone on without the set that they needed.
    pub failures: u64,
}

/// The files that one full sync has put aside.
#[derive(Clone, Debug, PartialEq)]
pub struct AsideSet {
    /// The name of their directory.
    pub name: String,
    /// Their size.
    pub bytes: u64,
    /// When they are deleted, in unix milliseconds.
    pub expiry_ms: Option<u64>,
}

impl PersistenceFacts {
    /// Returns why clients may not write under this configuration. Each core decides that for itself, so the reply to CONFIG
    /// SET means that the change is in force.
    pub fn refusal(&self, config: &config::Config) -> Option<DiskFault> {
        let stops =
            self.save_failed && config.yes(config::Id::StopWritesOnBgsaveError) && !config.save().is_empty();
        self.fault.filter(|_| config.appendonly()).or(stops.then_some(DiskFault::Snapshot))
    }

    /// Returns whether writes have to wait under this configuration, because their replies would promise what the journal
    /// cannot keep yet. If the journal fails, they are refused instead.
    pub fn holds_writes(&self, config: &config::Config) -> bool {
        let is_missed =
            self.journal.as_ref().is_some_and(|journal| journal.is_missed) && self.fault.is_none();
        is_missed && config.appendonly() && config.appendfsync() == config::AppendFsync::Always
    }
}

/// The progress of writing a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WriteFacts {
    /// When writing began, in unix milliseconds.
    pub started_ms: u64,
    /// How many keys the file will have.
    pub keys: u64,
    /// How many of them are written.
    pub written: u64,
}

/// The state of the journal (`appendonly yes`).
#[derive(Clone, Debug, Default, PartialEq)]
pub struct JournalFacts {
    /// The journal is being rewritten.
    pub rewrite: Option<WriteFacts>,
    /// Whether a rewrite begins as soon as nothing is in its way.
    pub rewrite_is_scheduled: bool,
    /// How long the last rewrite has taken, in seconds.
    pub last_rewrite_s: Option<u64>,
    /// How many rewrites have failed since the last good one.
    pub failures: u64,
    /// How many bytes the files of the journal have.
    pub size: u64,
    /// How many bytes they had after the last rewrite, or at the start.
    pub base_size: u64,
    /// How many bytes wait to be written.
    pub buffered: u64,
    /// Whether written bytes are being brought to the disk.
    pub is_syncing: bool,
    /// Whether clients rely on the journal, and it has begun anew and lacks its first snapshot.
    pub is_missed: bool,
}
