//! The errors in bytes that should be a snapshot.

/// Why a snapshot was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Corrupt {
    /// The file does not begin as a snapshot does.
    #[error("this is no snapshot of Ringslot")]
    Magic,
    /// The file has a version that this node does not know.
    #[error("version {0} is not known")]
    Version(u32),
    /// A checksum is wrong.
    #[error("the checksum is wrong")]
    Checksum,
    /// The bytes end inside a frame.
    #[error("the bytes end inside a block")]
    Truncated,
    /// A frame has other contents than its head says, or than its place in the file allows.
    #[error("a block is broken")]
    Frame,
    /// The columns of a frame end inside a key or value, or begin with something else.
    #[error("the parts of a block contradict each other")]
    Columns,
    /// A key does not lie in the slot that its frame says.
    #[error("a key lies in another slot")]
    Slot,
    /// The end of the file tells other numbers of frames and keys than were read.
    #[error("blocks or keys are missing")]
    Missing,
    /// A value is wrong.
    #[error("{0}")]
    Value(#[from] rdb::Corrupt),
}
