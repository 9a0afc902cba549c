//! The parts of a full sync or of a file that the control plane sends to a core, and their results. `replication/loading.rs` stores them.

use rdb::Corrupt;

/// Entries for a core.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoadPart {
    /// Of which load. There is one at a time.
    pub load: u64,
    /// The format of the bytes. All parts of a load have the same.
    pub format: LoadFormat,
    /// Entries of an RDB file, with their databases; the first and the last may be cut. Or whole frames of a native file.
    pub bytes: Vec<u8>,
    /// Whether more will follow.
    pub state: LoadState,
    /// What happens to keys that are here.
    pub keys_here: KeysHere,
}

/// The format of a load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoadFormat {
    /// RDB, of Redis, Valkey or Ringslot.
    Rdb,
    /// The native format of Ringslot.
    Native,
}

/// What a load does with keys that the core has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum KeysHere {
    /// There are none.
    #[default]
    None,
    /// They stay, and none of them may be in the load.
    Stay,
    /// All are deleted before this part is stored. Nothing of that is logged.
    Go,
    /// The load replaces those that it has, too.
    Yield,
}

/// How far a load is, as a core sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoadState {
    /// More parts will follow.
    More,
    /// This part is the last.
    Complete,
    /// Nothing more is wanted of it: what waits is dropped.
    Abandoned,
}

/// The result of loading a part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loaded {
    /// The load that the part belongs to.
    pub load: u64,
    /// How long it was.
    pub bytes: usize,
    /// How many of its keys had expired when they were stored.
    pub expired: u64,
    /// The state that the part had.
    pub state: LoadState,
    /// Whether all of it was stored.
    pub result: Result<(), LoadError>,
}

/// Why a payload could not be loaded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoadError {
    /// The bytes are damaged.
    #[error("{0}")]
    Corrupt(#[from] Corrupt),
    /// The value of a key in an RDB file cannot be read.
    #[error("{0}")]
    Value(Box<rdb::file::Unreadable>),
    /// The bytes of a native file are damaged.
    #[error("{0}")]
    Native(#[from] native_snapshot::Corrupt),
    /// The data has a database that this node does not have.
    #[error("there is no database {0} here (see 'databases' and 'cluster-databases')")]
    Database(u64),
    /// A key is there with two values, or was here before and is to stay.
    #[error("a key is there twice")]
    Duplicate,
}
