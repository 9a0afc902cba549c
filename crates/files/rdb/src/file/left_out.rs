//! What a reader leaves out of a file because this server has nothing like it.
//!
//! Most keys are recognised by their type before anything of their value is passed on. A set whose members expire is
//! recognised only when such a member comes. So a file is read twice: an [`Inspector`](super::Inspector) finds all that has to be
//! left out, and the [`FileReader`](super::FileReader) that loads the keys gets what it has found.

use crate::{Lack, ModuleId};
use std::fmt;

/// How many keys are remembered by name.
const NAMES: usize = 10;

/// A key that was left out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeftOutKey {
    /// The database of the key.
    pub database: u64,
    /// The name of the key, as far as it is text.
    pub key: String,
    /// What this server does not have.
    pub lack: Lack,
}

/// What was left out of a file. Displayed, it is a text for the operator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeftOut {
    keys: u64,
    first: Vec<LeftOutKey>,
    metadata: u64,
    module_data: Vec<ModuleId>,
    /// The numbers of the sets whose members expire, where the first key of the file has the number 0.
    expiring_sets: Vec<u64>,
}

impl LeftOut {
    /// Returns how many keys were left out.
    pub fn keys(&self) -> u64 {
        self.keys
    }

    /// Returns the first keys that were left out, up to ten.
    pub fn first(&self) -> &[LeftOutKey] {
        &self.first
    }

    /// Returns how many keys were read without the data that modules had attached to them.
    pub fn metadata(&self) -> u64 {
        self.metadata
    }

    /// Returns the modules that had data which belonged to no key.
    pub fn module_data(&self) -> &[ModuleId] {
        &self.module_data
    }

    /// Returns whether the whole file was read.
    pub fn is_empty(&self) -> bool {
        self.keys == 0 && self.metadata == 0 && self.module_data.is_empty()
    }

    /// Returns this with one text in place of all names of keys.
    pub fn with_keys_named(mut self, name: &str) -> LeftOut {
        self.first.iter_mut().for_each(|first| first.key = name.to_owned());
        self
    }

    /// Notes a key, which is the one with this number in the file.
    pub(super) fn add(&mut self, number: u64, database: u64, key: &[u8], lack: Lack) {
        self.keys += 1;
        if self.first.len() < NAMES {
            self.first.push(LeftOutKey { database, key: String::from_utf8_lossy(key).into_owned(), lack });
        }
        if lack == Lack::ExpiringMembers {
            self.expiring_sets.push(number);
        }
    }

    /// Notes that a key was read without the data of modules.
    pub(super) fn add_metadata(&mut self) {
        self.metadata += 1;
    }

    /// Notes data that belongs to no key.
    pub(super) fn add_module_data(&mut self, id: ModuleId) {
        if self.module_data.len() < NAMES && !self.module_data.contains(&id) {
            self.module_data.push(id);
        }
    }

    /// Returns whether the key with this number is a set whose members expire.
    pub(super) fn has_expiring_set(&self, number: u64) -> bool {
        self.expiring_sets.binary_search(&number).is_ok()
    }
}

impl fmt::Display for LeftOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "keys left out: {}", self.keys)?;
        for LeftOutKey { database, key, lack } in &self.first {
            write!(f, "; the key '{key}' in database {database} {lack}")?;
        }
        if self.keys > self.first.len() as u64 {
            f.write_str("; and others")?;
        }
        if self.metadata > 0 {
            write!(f, "; keys that were read without data which modules had attached: {}", self.metadata)?;
        }
        for id in &self.module_data {
            write!(f, "; data of a module with the type '{id}' was left out")?;
        }
        Ok(())
    }
}
