//! The name of a key together with its database.

use slot::Slot;
use std::fmt;

/// How many bytes of a name a message shows.
const SHOWN: usize = 200;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    pub database: u64,
    pub name: Vec<u8>,
}

impl Key {
    pub fn new(database: u64, name: &[u8]) -> Key {
        Key { database, name: name.to_vec() }
    }

    pub fn slot(&self) -> Slot {
        slot::slot_of(&self.name)
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (shown, rest) = self.name.split_at(self.name.len().min(SHOWN));
        write!(f, "the key \"{}{}\"", shown.escape_ascii(), if rest.is_empty() { "" } else { "..." })?;
        match self.database {
            0 => Ok(()),
            database => write!(f, " of database {database}"),
        }
    }
}
