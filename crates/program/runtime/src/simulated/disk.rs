//! The disk of a simulated host. It keeps the promises of Linux, and no others.
//!
//! ```text
//!     call --> does it fail? (faults.rs) --> names, in memory and on the disk (names.rs)
//!                                        '-> contents, in the page cache and on the disk (contents.rs)
//! ```
//!
//! 1. Contents survive a power cut when their file was synced, and a name when its directory was. The seed decides about
//!    everything else.
//! 2. Any call can fail. A write may have written a part by then, and after EIO a rename may have happened.
//! 3. A failed fsync loses pages, and the next one succeeds without them.
//! 4. A full disk has no block for a file or a directory. Files can still be overwritten, cut, synced, renamed and removed.

mod contents;
mod faults;
mod names;

use super::Dice;
use contents::Contents;
use faults::Call;
use names::{Entry, Names};
use std::collections::BTreeSet;
use std::io;
use std::path::{Component, Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

pub use faults::{DiskError, DiskFault};

/// The unit in which a file gets room, bytes.
const BLOCK: usize = 4096;

/// A file, under any number of names. The lock is there because open files must be `Send`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Inode(Arc<Mutex<Contents>>);

impl Inode {
    fn contents(&self) -> MutexGuard<'_, Contents> {
        self.0.lock().expect("nothing panics with this lock")
    }
}

/// What a name stands for.
pub(crate) enum Kind {
    File { length: u64 },
    Directory,
}

/// A disk with its file system.
pub(crate) struct Disk {
    names: Names,
    locked: BTreeSet<PathBuf>,
    dice: Dice,
    fault: Option<DiskFault>,
    is_full: bool,
    /// How many calls have failed because of faults.
    failed_calls: u64,
    /// How many fsyncs have been asked for.
    fsyncs: u64,
    /// The time of the present call, in unix milliseconds.
    now_ms: u64,
    /// Whether the process has died in a call. Its further calls change nothing.
    is_abandoned: bool,
}

/// Returns a path without its dots. The working directory is the empty path.
fn normal(path: &Path) -> PathBuf {
    path.components().filter(|part| *part != Component::CurDir).collect()
}

fn error(number: i32) -> io::Error {
    io::Error::from_raw_os_error(number)
}

impl Disk {
    /// Returns a disk without files.
    pub fn new(seed: u64) -> Disk {
        Disk {
            names: Names::default(),
            locked: BTreeSet::new(),
            dice: Dice::new(seed),
            fault: None,
            is_full: false,
            failed_calls: 0,
            fsyncs: 0,
            now_ms: 0,
            is_abandoned: false,
        }
    }

    /// Returns a disk that works, with copies of the same files, synced and unsynced.
    pub fn copy(&self, seed: u64) -> Disk {
        Disk { names: self.names.copy(), ..Disk::new(seed) }
    }

    pub fn set_fault(&mut self, fault: Option<DiskFault>) {
        self.fault = fault;
    }

    pub fn set_full(&mut self, is_full: bool) {
        self.is_full = is_full;
    }

    pub fn failed_calls(&self) -> u64 {
        self.failed_calls
    }

    pub fn fsyncs(&self) -> u64 {
        self.fsyncs
    }

    pub fn set_time(&mut self, now_ms: u64) {
        self.now_ms = now_ms;
    }

    /// Returns when a file was last written, in unix milliseconds.
    pub fn modified_ms(&self, path: &Path) -> Option<u64> {
        self.file(path).ok().map(|inode| inode.contents().modified_ms)
    }

    /// Returns whether the process has died in one of its calls.
    pub fn is_abandoned(&self) -> bool {
        self.is_abandoned
    }

    /// Notes that the process has ended, and with it its locks.
    pub fn end_process(&mut self) {
        self.locked.clear();
        self.is_abandoned = false;
    }

    /// Leaves what is on the disk, and a part of what was not synced.
    pub fn lose_power(&mut self) {
        self.names.lose_power(&self.dice);
        self.names.files().for_each(|inode| inode.contents().lose_power(&self.dice));
    }

    /// Fails if a fault hits this call.
    fn begin(&mut self, call: Call) -> io::Result<()> {
        let hit = self.fault.as_mut().filter(|_| !self.is_abandoned);
        let hit = hit.and_then(|fault| fault.hits(call, &self.dice));
        self.failed_calls += u64::from(hit.is_some());
        self.is_abandoned |= hit == Some(DiskError::Crash);
        match hit.or(self.is_abandoned.then_some(DiskError::Crash)) {
            Some(hit) => Err(error(hit.number())),
            None => Ok(()),
        }
    }

    /// Fails if the disk is full.
    fn take_block(&mut self) -> io::Result<()> {
        self.failed_calls += u64::from(self.is_full);
        match self.is_full {
            true => Err(error(libc::ENOSPC)),
            false => Ok(()),
        }
    }

    fn file(&self, path: &Path) -> io::Result<Inode> {
        match self.names.get(&normal(path)) {
            Some(Entry::File(inode)) => Ok(inode),
            Some(Entry::Directory) => Err(error(libc::EISDIR)),
            None => Err(error(libc::ENOENT)),
        }
    }

    fn directory(&self, path: &Path) -> io::Result<PathBuf> {
        let path = normal(path);
        match self.names.get(&path) {
            Some(Entry::Directory) => Ok(path),
            Some(Entry::File(_)) => Err(error(libc::ENOTDIR)),
            None => Err(error(libc::ENOENT)),
        }
    }

    /// Returns the normal form of a path. Fails unless its directory is there.
    fn place(&self, path: &Path) -> io::Result<PathBuf> {
        let path = normal(path);
        self.directory(path.parent().ok_or(io::ErrorKind::InvalidInput)?).map(|_| path)
    }

    fn add_name(&mut self, path: &Path, entry: Entry) -> io::Result<()> {
        let path = self.place(path)?;
        if self.names.get(&path).is_some() {
            return Err(error(libc::EEXIST));
        }
        self.names.change(vec![(path, Some(entry))]);
        Ok(())
    }

    pub fn create(&mut self, path: &Path) -> io::Result<Inode> {
        let inode = self.create_unnamed()?;
        self.link(&inode, path).map(|()| inode)
    }

    pub fn create_unnamed(&mut self) -> io::Result<Inode> {
        self.begin(Call::Open).map(|()| Inode::default())
    }

    pub fn link(&mut self, inode: &Inode, path: &Path) -> io::Result<()> {
        self.begin(Call::AddName)?;
        self.add_name(path, Entry::File(inode.clone()))
    }

    pub fn create_directory(&mut self, path: &Path) -> io::Result<()> {
        self.begin(Call::AddName)?;
        if self.names.get(&normal(path)).is_none() {
            self.take_block()?;
        }
        self.add_name(path, Entry::Directory)
    }

    pub fn remove_directory(&mut self, path: &Path) -> io::Result<()> {
        self.begin(Call::Other)?;
        let path = self.directory(path)?;
        if !self.names.list(&path).is_empty() {
            return Err(error(libc::ENOTEMPTY));
        }
        self.names.change(vec![(path, None)]);
        Ok(())
    }

    pub fn open(&mut self, path: &Path) -> io::Result<Inode> {
        self.begin(Call::Open)?;
        self.file(path)
    }

    pub fn open_directory(&mut self, path: &Path) -> io::Result<PathBuf> {
        self.begin(Call::Open)?;
        self.directory(path)
    }

    /// Locks a file until the process ends. Returns `None` if it is locked already.
    pub fn lock(&mut self, path: &Path) -> io::Result<Option<Inode>> {
        let inode = match self.file(path) {
            Ok(_) => self.open(path)?,
            Err(_) => self.create(path)?,
        };
        Ok(self.locked.insert(normal(path)).then_some(inode))
    }

    pub fn kind(&mut self, path: &Path) -> io::Result<Kind> {
        self.begin(Call::Other)?;
        match self.names.get(&normal(path)).ok_or_else(|| error(libc::ENOENT))? {
            Entry::File(inode) => Ok(Kind::File { length: inode.contents().bytes().len() as u64 }),
            Entry::Directory => Ok(Kind::Directory),
        }
    }

    pub fn list(&mut self, directory: &Path) -> io::Result<Vec<PathBuf>> {
        let names = self.open_directory(directory).map(|path| self.names.list(&path))?;
        Ok(names.iter().filter_map(|path| path.file_name()).map(|name| directory.join(name)).collect())
    }

    pub fn length(&mut self, inode: &Inode) -> io::Result<u64> {
        self.begin(Call::Other).map(|()| inode.contents().bytes().len() as u64)
    }

    pub fn read(&mut self, inode: &Inode, at: u64, into: &mut [u8]) -> io::Result<()> {
        self.begin(Call::Other)?;
        let contents = inode.contents();
        let bytes = contents.bytes().get(at as usize..at as usize + into.len());
        into.copy_from_slice(bytes.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    /// Writes at a position, or else at the end.
    pub fn write(&mut self, inode: &Inode, at: Option<u64>, bytes: &[u8]) -> io::Result<()> {
        let is_over = self.is_abandoned;
        let result = self.begin(Call::Change);
        let written = match result {
            Ok(()) => bytes.len(),
            Err(_) if is_over => 0,
            Err(_) => self.dice.below(bytes.len() as u64) as usize,
        };
        let mut contents = inode.contents();
        let at = at.map_or(contents.bytes().len(), |at| at as usize);
        let room = contents.bytes().len().next_multiple_of(BLOCK).saturating_sub(at);
        let grown = if written > room { self.take_block() } else { Ok(()) };
        contents.write(at, &bytes[..if grown.is_ok() { written } else { room }]);
        contents.modified_ms = self.now_ms;
        result.and(grown)
    }

    pub fn truncate(&mut self, inode: &Inode, length: u64) -> io::Result<()> {
        self.begin(Call::Change).map(|()| inode.contents().truncate(length as usize))
    }

    pub fn sync(&mut self, inode: &Inode) -> io::Result<()> {
        self.fsyncs += 1;
        let result = self.begin(Call::Change);
        match result {
            Ok(()) => inode.contents().sync(),
            Err(_) if self.is_abandoned => {}
            Err(_) => inode.contents().fail_sync(&self.dice),
        }
        result
    }

    pub fn sync_directory(&mut self, path: &Path) -> io::Result<()> {
        self.fsyncs += 1;
        self.begin(Call::Change).map(|()| self.names.sync(path))
    }

    pub fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let result = self.begin(Call::Change);
        let may_happen = result.as_ref().is_err_and(|error| error.raw_os_error() == Some(libc::EIO));
        if result.is_ok() || may_happen && !self.is_abandoned && self.dice.one_in(2) {
            let (inode, to) = (self.file(from)?, self.place(to)?);
            // Linux does nothing if both are names of one file.
            if !self.file(&to).is_ok_and(|other| Arc::ptr_eq(&inode.0, &other.0)) {
                self.names.change(vec![(normal(from), None), (to, Some(Entry::File(inode)))]);
            }
        }
        result
    }

    pub fn exchange(&mut self, one: &Path, other: &Path) -> io::Result<()> {
        self.begin(Call::Change)?;
        let (first, second) = (Entry::File(self.file(one)?), Entry::File(self.file(other)?));
        self.names.change(vec![(normal(one), Some(second)), (normal(other), Some(first))]);
        Ok(())
    }

    pub fn unlink(&mut self, path: &Path) -> io::Result<()> {
        self.begin(Call::Other)?;
        self.file(path).map(|_| self.names.change(vec![(normal(path), None)]))
    }
}

#[cfg(test)]
mod tests;
