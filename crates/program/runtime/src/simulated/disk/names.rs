//! The names of a simulated file system, in memory and on the disk.
//!
//! A change of names is atomic: a rename is on the disk as a whole, or not at all. Changes reach the disk in any order until
//! a directory is synced that they concern.

use super::Inode;
use crate::simulated::Dice;
use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

/// What a name stands for.
#[derive(Clone)]
pub(super) enum Entry {
    File(Inode),
    Directory,
}

/// Names that get another meaning together. `None` removes a name.
type Change = Vec<(PathBuf, Option<Entry>)>;

#[derive(Clone, Default)]
pub(super) struct Names {
    memory: BTreeMap<PathBuf, Entry>,
    disk: BTreeMap<PathBuf, Entry>,
    /// The changes that may not be on the disk, oldest first.
    unsynced: Vec<Change>,
}

fn apply(change: Change, names: &mut BTreeMap<PathBuf, Entry>) {
    for (path, entry) in change {
        match entry {
            Some(entry) => names.insert(path, entry),
            None => names.remove(&path),
        };
    }
}

impl Names {
    pub fn get(&self, path: &Path) -> Option<Entry> {
        let is_root = path.as_os_str().is_empty();
        self.memory.get(path).cloned().or(is_root.then_some(Entry::Directory))
    }

    pub fn list(&self, directory: &Path) -> Vec<PathBuf> {
        self.memory.keys().filter(|path| path.parent() == Some(directory)).cloned().collect()
    }

    pub fn files(&self) -> impl Iterator<Item = &Inode> {
        self.memory.values().filter_map(|entry| match entry {
            Entry::File(inode) => Some(inode),
            Entry::Directory => None,
        })
    }

    pub fn change(&mut self, change: Change) {
        apply(change.clone(), &mut self.memory);
        self.unsynced.push(change);
    }

    /// Brings the changes of a directory to the disk.
    pub fn sync(&mut self, directory: &Path) {
        let mut others: Vec<Change> = Vec::new();
        for change in std::mem::take(&mut self.unsynced) {
            if !change.iter().any(|(path, _)| path.parent() == Some(directory)) {
                others.push(change);
                continue;
            }
            // An earlier change in another directory must not undo this one when it arrives.
            for earlier in &mut others {
                earlier.retain(|(path, _)| change.iter().all(|(newer, _)| newer != path));
            }
            apply(change, &mut self.disk);
        }
        others.retain(|change| !change.is_empty());
        self.unsynced = others;
    }

    /// Keeps all unsynced changes, or none, or some. Names in a directory that is lost are lost, too.
    pub fn lose_power(&mut self, dice: &Dice) {
        let mode = dice.below(4);
        for change in std::mem::take(&mut self.unsynced) {
            if mode == 0 || mode > 1 && dice.one_in(2) {
                apply(change, &mut self.disk);
            }
        }
        self.memory.clear();
        // A directory stands before its names.
        for (path, entry) in std::mem::take(&mut self.disk) {
            if path.parent().is_some_and(|parent| self.get(parent).is_some()) {
                self.memory.insert(path, entry);
            }
        }
        self.disk = self.memory.clone();
    }

    /// Returns the same names for copies of the files.
    pub fn copy(&self) -> Names {
        let (mut names, mut copies) = (self.clone(), HashMap::new());
        let unsynced = names.unsynced.iter_mut().flatten().filter_map(|(_, entry)| entry.as_mut());
        for entry in names.memory.values_mut().chain(names.disk.values_mut()).chain(unsynced) {
            if let Entry::File(inode) = entry {
                let copy = || Inode(Arc::new(Mutex::new(inode.contents().clone())));
                *inode = copies.entry(Arc::as_ptr(&inode.0)).or_insert_with(copy).clone();
            }
        }
        names
    }
}
