//! The name of a key together with its database.

use crate::terminal::quoted;
use slot::Slot;
use std::fmt;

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
        write!(f, "the key {}", quoted(&self.name))?;
        match self.database {
            0 => Ok(()),
            database => write!(f, " of database {database}"),
        }
    }
}
