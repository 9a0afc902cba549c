//! What a whole file is: good, good up to a torn tail, or damaged.

use crate::Found;

/// What a [`Reader`](crate::Reader) knows when the file has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survey {
    /// The length of the file.
    pub length: u64,
    /// How many bytes at the start are a whole RDB file. Commands follow.
    pub rdb: u64,
    /// Everything before this offset is valid, and has been given out.
    pub valid: u64,
    /// The commands before that offset, each SELECT, MULTI and EXEC among them.
    pub commands: u64,
    /// Whether the last valid record is a line or a frame of ours, and not a command that Redis has appended.
    pub is_ours: bool,
    /// The offset of the replication stream after the last valid record, if that is ours.
    pub offset: Option<u64>,
    /// How much of the file was safe on the disk, by what its last valid frame says; 0 without frames.
    pub synced: u64,
    /// Whether a repair has put a [`blank`](crate::blank) in the place of commands.
    pub has_blanks: bool,
    /// What is wrong with the rest.
    pub damage: Option<Damage>,
}

/// What is wrong from [`Survey::valid`] on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// What was found there.
    pub found: Found,
    /// Whether a crash can have left it, so that nothing is lost that was safe. Otherwise it is a hole.
    pub is_torn: bool,
    /// The frames after it that are whole.
    pub after: Vec<Intact>,
}

/// Frames that follow each other without a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Intact {
    /// Where the first begins.
    pub start: u64,
    /// Where the last ends.
    pub end: u64,
    /// How many they are.
    pub frames: u64,
    /// How much of the file was safe, by what they say.
    pub synced: u64,
    /// The offset of the replication stream after the last.
    pub offset: u64,
}

/// What may be done with a torn tail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TornTail {
    /// The tail may be cut off.
    Cut,
    /// The tail may not be cut off, because the operator has chosen `aof-load-truncated no`.
    Refuse,
    /// The tail may not be cut off, because the manifest names files that follow.
    NotLast,
}

/// Why a file cannot be used. Displayed, it is a text for the operator.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// Data is damaged that had been safe, or in a way that no crash explains.
    #[error(
        "Bad file format: at offset {at} there is {found}. {after} bytes follow, {valid_after} of them with valid checksums"
    )]
    Hole {
        /// Where the damage begins.
        at: u64,
        /// What was found there.
        found: Found,
        /// How many bytes follow.
        after: u64,
        /// How many of them are in whole frames, which are only in files of ours.
        valid_after: u64,
    },
    /// The end of the file is torn, and the file is not the last one.
    #[error(
        "the truncated file is not the last file: at offset {at} there is {found}, and {after} bytes follow"
    )]
    NotLast {
        /// Where the torn tail begins.
        at: u64,
        /// What was found there.
        found: Found,
        /// How many bytes follow.
        after: u64,
    },
    /// The end of the file is torn, and the operator wants to know.
    #[error(
        "Unexpected end of file: at offset {at} there is {found}, and {after} bytes follow. You can set the 'aof-load-truncated' configuration option to yes and restart the server"
    )]
    Truncated {
        /// Where the torn tail begins.
        at: u64,
        /// What was found there.
        found: Found,
        /// How many bytes follow.
        after: u64,
    },
}

impl Survey {
    /// Returns the length to which the file must be cut before it is used, which is its own if nothing is wrong.
    pub fn usable_length(&self, tail: TornTail) -> Result<u64, Refusal> {
        let Some(damage) = &self.damage else { return Ok(self.length) };
        let (at, found, after) = (self.valid, damage.found, self.length - self.valid);
        match tail {
            _ if !damage.is_torn => {
                let valid_after = damage.after.iter().map(|intact| intact.end - intact.start).sum();
                Err(Refusal::Hole { at, found, after, valid_after })
            }
            TornTail::Cut => Ok(at),
            TornTail::Refuse => Err(Refusal::Truncated { at, found, after }),
            TornTail::NotLast => Err(Refusal::NotLast { at, found, after }),
        }
    }
}
