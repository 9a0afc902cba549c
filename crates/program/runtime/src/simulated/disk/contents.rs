//! The bytes of a simulated file, in the page cache and on the disk.
//!
//! ```text
//!     write --> cache, and its sectors are dirty --fsync--> disk
//!                                                '--fsync fails--> the sectors are clean, and only some are on the disk
//! ```

use crate::simulated::Dice;
use std::collections::BTreeSet;

/// The unit in which a disk writes, bytes.
const SECTOR: usize = 512;

#[derive(Clone, Debug, Default)]
pub(super) struct Contents {
    /// What a read returns.
    cache: Vec<u8>,
    disk: Vec<u8>,
    /// The sectors that the next fsync writes.
    dirty: BTreeSet<usize>,
    /// The shortest length to which the file was cut since its last fsync.
    cut_to: Option<usize>,
    /// When the file was last written, in unix milliseconds.
    pub modified_ms: u64,
}

impl Contents {
    pub fn bytes(&self) -> &[u8] {
        &self.cache
    }

    pub fn write(&mut self, at: usize, bytes: &[u8]) {
        let end = at + bytes.len();
        if bytes.is_empty() {
            return;
        }
        self.cache.resize(self.cache.len().max(end), 0);
        self.cache[at..end].copy_from_slice(bytes);
        self.dirty.extend(at / SECTOR..end.div_ceil(SECTOR));
    }

    pub fn truncate(&mut self, length: usize) {
        self.cache.resize(length, 0);
        self.cut_to = Some(self.cut_to.map_or(length, |earlier| earlier.min(length)));
    }

    pub fn sync(&mut self) {
        self.write_back(|| true);
        self.disk.resize(self.cache.len(), 0);
    }

    /// Loses some of the dirty sectors, or all. The cache has them until the kernel needs its memory, which may be at once.
    pub fn fail_sync(&mut self, dice: &Dice) {
        let loses_all = dice.one_in(2);
        self.write_back(|| !loses_all && dice.one_in(2));
        self.disk.resize(self.cache.len(), 0);
        if dice.one_in(2) {
            self.cache.clone_from(&self.disk);
        }
    }

    /// Keeps all of what was not synced, or nothing, or some sectors. Lost sectors before the end of the file are zeros.
    pub fn lose_power(&mut self, dice: &Dice) {
        match dice.below(4) {
            0 => self.sync(),
            1 => (self.dirty, self.cut_to) = Default::default(),
            2 => self.write_back(|| dice.one_in(2)),
            _ => {
                self.write_back(|| dice.one_in(2));
                self.disk.resize(self.cache.len(), 0);
            }
        }
        self.cache.clone_from(&self.disk);
    }

    /// Writes those dirty sectors to the disk for which `arrives` says so. All are clean afterwards.
    fn write_back(&mut self, mut arrives: impl FnMut() -> bool) {
        if let Some(length) = self.cut_to.take() {
            self.disk.truncate(length);
        }
        for sector in std::mem::take(&mut self.dirty) {
            let range = sector * SECTOR..self.cache.len().min((sector + 1) * SECTOR);
            if !range.is_empty() && arrives() {
                self.disk.resize(self.disk.len().max(range.end), 0);
                self.disk[range.clone()].copy_from_slice(&self.cache[range]);
            }
        }
    }
}
