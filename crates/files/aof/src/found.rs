//! What stands in a file where a unit, a frame or a comment should be.

use rdb::Corrupt;

/// What was found at the first damaged place of a file. Displayed, it completes "at offset 17 there is ...".
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Found {
    /// The file ends inside a command, a transaction, a frame or a comment.
    #[error("a command or transaction that is cut short")]
    End,
    /// The byte begins neither a command nor a comment.
    #[error("byte {0:#04x} instead of a command")]
    Byte(u8),
    /// The number of a command's arguments is wrong.
    #[error("a command without a valid number of arguments")]
    Count,
    /// An argument does not begin with its length, or does not end where the length says.
    #[error("a command with a damaged argument")]
    Argument,
    /// A transaction begins inside another.
    #[error("a MULTI inside of a transaction")]
    Multi,
    /// A transaction ends that has not begun.
    #[error("an EXEC without a MULTI")]
    Exec,
    /// A frame begins, although a transaction before it has no end.
    #[error("a transaction without its EXEC")]
    OpenTransaction,
    /// A comment is longer than Redis reads.
    #[error("a comment that is too long")]
    Comment,
    /// The line or the body of a frame does not fit its checksum.
    #[error("a block of commands with a wrong checksum")]
    Frame,
    /// The checksum of a frame is right, but the body is not made of whole units. No server of ours writes that.
    #[error("a block that does not hold whole commands")]
    Body,
    /// The line with a replication id does not fit its checksum.
    #[error("a replication id with a wrong checksum")]
    Id,
    /// A newer server has written the frame or the line.
    #[error("a block of commands of version {0}, which this server does not know")]
    Version(char),
    /// The RDB file at the start is damaged.
    #[error("a damaged RDB file: {0}")]
    Rdb(Corrupt),
    /// The RDB file at the start is cut short.
    #[error("an RDB file that is cut short")]
    RdbEnd,
}

impl Found {
    /// Returns whether a crash can have left this at the end of the file.
    pub(crate) fn can_be_torn(self) -> bool {
        !matches!(self, Found::Body | Found::Version(_) | Found::Rdb(_) | Found::RdbEnd)
    }
}
