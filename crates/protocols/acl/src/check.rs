//! What a check gets to know of a command, and what it answers.

use std::collections::BTreeSet;

/// What a command does with a key. Commands that only tell of a key, such as TYPE, do neither.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Access {
    /// The command returns or copies data.
    pub read: bool,
    /// The command adds, changes or removes data.
    pub write: bool,
}

impl Access {
    /// Reading and writing.
    pub const BOTH: Access = Access { read: true, write: true };

    #[inline]
    pub(crate) fn covers(self, wanted: Access) -> bool {
        (self.read || !wanted.read) && (self.write || !wanted.write)
    }
}

/// The databases of a selector that does not have all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Databases(pub(crate) BTreeSet<u32>);

impl Databases {
    /// Whether this database is among them.
    pub fn contains(&self, db: u32) -> bool {
        self.0.contains(&db)
    }
}

/// A command with its arguments. The `find_` methods return the index of the first argument that is refused.
pub trait Call {
    /// The command's index in the [`Catalog`](crate::Catalog), or `None` if every user may call it, as AUTH.
    fn command(&self) -> Option<usize>;
    /// The argument behind the command's name.
    fn first_argument(&self) -> Option<&[u8]>;
    /// Asks `allows` about each key.
    fn find_key(&self, allows: impl Fn(&[u8], Access) -> bool) -> Option<usize>;
    /// Asks `allows` about each channel to which the command publishes or subscribes, and tells whether it is a pattern.
    fn find_channel(&self, allows: impl Fn(&[u8], bool) -> bool) -> Option<usize>;
    /// Looks for a database that the command uses and that is not allowed. The index is 0 if no argument names it.
    fn find_database(&self, allowed: &Databases) -> Option<usize>;
}

/// What a user lacks. If all selectors refuse a command, the client hears of the last of these that one of them has found.
#[allow(missing_docs, reason = "the names say it")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    Database,
    Command,
    Key,
    Channel,
}

/// Why a command is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Refusal {
    /// What the user lacks.
    pub reason: Reason,
    /// The index of the argument that names it.
    pub at: usize,
}
