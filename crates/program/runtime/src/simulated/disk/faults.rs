//! Decides which calls of a disk fail, and with which error.

use crate::simulated::Dice;

/// The way in which a call fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskError {
    /// ENOSPC, for calls that change something.
    NoSpace,
    /// EIO, for any call.
    Io,
    /// EMFILE, for calls that open something.
    TooManyFiles,
    /// EEXIST, for calls that add a name.
    Exists,
    /// The process dies in the call, which can be any.
    Crash,
}

/// A fault of a disk. It concerns only the calls that can have its error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskFault {
    /// How the calls fail.
    pub error: DiskError,
    /// How many calls succeed before the fault begins.
    pub after: u64,
    /// From then on, one in so many calls fails.
    pub one_in: u64,
    /// How many calls fail at most.
    pub times: u64,
}

/// The kinds of calls, by the errors that they can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Call {
    Open,
    AddName,
    /// A write, a truncation, an fsync or a rename.
    Change,
    Other,
}

impl DiskError {
    /// Returns the number of the error, as `errno` has it.
    pub(super) fn number(self) -> i32 {
        match self {
            DiskError::NoSpace => libc::ENOSPC,
            DiskError::Io | DiskError::Crash => libc::EIO,
            DiskError::TooManyFiles => libc::EMFILE,
            DiskError::Exists => libc::EEXIST,
        }
    }

    fn concerns(self, call: Call) -> bool {
        match self {
            DiskError::NoSpace => matches!(call, Call::AddName | Call::Change),
            DiskError::TooManyFiles => call == Call::Open,
            DiskError::Exists => call == Call::AddName,
            DiskError::Io | DiskError::Crash => true,
        }
    }
}

impl DiskFault {
    /// Counts a call. Returns its error, if it fails.
    pub(super) fn hits(&mut self, call: Call, dice: &Dice) -> Option<DiskError> {
        if !self.error.concerns(call) || self.times == 0 {
            return None;
        }
        if self.after > 0 {
            self.after -= 1;
            return None;
        }
        let fails = dice.one_in(self.one_in);
        self.times -= u64::from(fails);
        fails.then_some(self.error)
    }
}
