//! The directories of the sets. All calls block.
//!
//! ```text
//!     <dbfilename>.aside-<unix ms>/dump.rdb           or appendonlydir/, with the default names: a node can start there
//!                                  incomplete         is made first and removed last
//! ```
//!
//! 1. Nodes that share `dir` have different values of `dbfilename`, so none takes another's sets for its own.
//! 2. The node's own files stay where they are. A set has hard links to those that never change, and a copy of the AOF's last
//!    file: a start after a crash would append to that.
//! 3. A set leaves room for the data that replaces it. Otherwise the node could not persist that.
//! 4. Later, a set gives way to the node's next rewrite or snapshot. The data in use counts for more than data that may be missed.

use super::retention;
use crate::control::storage::aof::files::{aof_directory, find_manifest};
use crate::control::storage::places::{in_directory, path};
use crate::control::storage::rdb::dump_path;
use config::Config;
use runtime::clock::unix_ms;
use runtime::control::{
    DataFile, file_length, free_bytes, link_file, list_files, make_directory, remove_directory, remove_file,
    sync_name, unless_missing,
};
use state::facts::AsideSet;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Weak;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

const INCOMPLETE: &str = "incomplete";
const SNAPSHOT: &str = "dump.rdb";
const AOF: &str = "appendonlydir";
const MANIFEST: &str = "appendonly.aof.manifest";
/// How many blocks of a copy are written between two fsyncs, so that the last one is short.
const UNSYNCED_BLOCKS: usize = 16;

/// A set that is to be made.
pub struct Order {
    /// The snapshot that has all data. Without one, the AOF has.
    pub snapshot: Option<PathBuf>,
    /// The bytes that have to stay free (rule 3).
    pub reserve: u64,
    /// Counts the steps. It is gone when the full sync does not wait any more, and the files may have other data then.
    pub progress: Weak<AtomicU64>,
}

impl Order {
    /// Makes the set, and returns its directory when all of it is on the disk. [`tidy`] removes what a failure leaves.
    pub fn carry_out(&self, config: &Config) -> io::Result<PathBuf> {
        let set = directory(config, retention::next_time(&times(config)?, unix_ms()));
        let mark = set.join(INCOMPLETE);
        make_directory(&set)?;
        DataFile::create(&mark)?;
        sync_name(&mark)?;
        match &self.snapshot {
            Some(snapshot) => self.link(snapshot, &set.join(SNAPSHOT))?,
            None => self.add_aof(config, &set.join(AOF))?,
        }
        sync_name(&mark)?;
        self.check_room(&set, 0)?;
        self.step()?;
        remove_file(&mark)?;
        sync_name(&mark).map(|()| set)
    }

    fn add_aof(&self, config: &Config, to: &Path) -> io::Result<()> {
        let (from, mut manifest) =
            (aof_directory(config), find_manifest(config)?.ok_or(io::ErrorKind::NotFound)?);
        manifest.take_history();
        make_directory(to)?;
        let mut names = manifest.files().map(|file| path(&file.name)).peekable();
        while let Some(name) = names.next() {
            match names.peek() {
                Some(_) => self.link(&from.join(name), &to.join(name))?,
                None => self.copy(&from.join(name), &to.join(name))?,
            }
        }
        let mut file = DataFile::create(&to.join(MANIFEST))?;
        file.append(&manifest.to_text())?;
        file.sync()?;
        sync_name(file.path())
    }

    /// Makes a hard link, or a copy where that is not possible, as from another file system.
    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        link_file(from, to).or_else(|_| self.copy(from, to))
    }

    fn copy(&self, from: &Path, to: &Path) -> io::Result<()> {
        let (file, mut copy) = (DataFile::open(from)?, DataFile::create(to)?);
        self.check_room(to, file.length())?;
        for (number, block) in file.blocks(0).enumerate() {
            copy.append(&block?)?;
            if (number + 1).is_multiple_of(UNSYNCED_BLOCKS) {
                copy.sync()?;
            }
            self.step()?;
        }
        copy.sync()
    }

    fn check_room(&self, place: &Path, bytes: u64) -> io::Result<()> {
        match free_bytes(place).is_some_and(|free| free < bytes + self.reserve) {
            true => {
                Err(io::Error::new(io::ErrorKind::StorageFull, "no room would be left for the master's data"))
            }
            false => Ok(()),
        }
    }

    fn step(&self) -> io::Result<()> {
        self.progress.upgrade().ok_or(io::ErrorKind::Interrupted)?.fetch_add(1, Relaxed);
        Ok(())
    }
}

/// What tells how much free space the node needs for its own files.
#[derive(Clone, Copy)]
pub struct Room {
    /// The size of the AOF, if there is one. A new base is hardly larger.
    pub aof_bytes: Option<u64>,
    /// Whether a snapshot has just failed for lack of space.
    pub has_run_out: bool,
}

impl Room {
    /// Returns the bytes that are needed. Without an AOF that is twice the last snapshot, because the data may have grown.
    fn bytes(self, config: &Config, free: u64) -> u64 {
        let saved = || file_length(&dump_path(config)).ok().flatten().filter(|_| !config.save().is_empty());
        let expected = self.aof_bytes.unwrap_or_else(|| 2 * saved().unwrap_or(0));
        expected.max(if self.has_run_out { free.saturating_add(1) } else { 0 })
    }
}

/// Deletes the sets that are incomplete or do not stay. Returns the others, oldest first, and the last error. One set that
/// cannot be read or deleted must not let the others heap up. Rule 4 applies only with a `room`.
pub fn tidy(config: &Config, room: Option<Room>) -> io::Result<(Vec<AsideSet>, Option<io::Error>)> {
    let (mut complete, mut unwanted, mut error) = (Vec::new(), Vec::new(), None);
    for time in times(config)? {
        let set = directory(config, time);
        match files_of(&set) {
            Ok(files) if files.is_empty() || files.contains(&set.join(INCOMPLETE)) => unwanted.push(set),
            Ok(files) => complete.push((time, set, files)),
            Err(why) => error = Some(why),
        }
    }
    let times: Vec<u64> = complete.iter().map(|(time, ..)| *time).collect();
    let (mut sets, ttl_s, now_ms) = (Vec::new(), config.repl_aside_ttl(), unix_ms());
    for (time, set, files) in complete {
        match retention::stays(time, &times, ttl_s, now_ms) {
            true => {
                let name = set.file_name().unwrap_or_default().as_bytes().escape_ascii().to_string();
                let bytes = files.iter().filter_map(|file| file_length(file).ok().flatten()).sum();
                sets.push((set, AsideSet { name, bytes, expiry_ms: retention::expiry_ms(time, ttl_s) }))
            }
            false => unwanted.push(set),
        }
    }
    let free = free_bytes(&in_directory(config, Path::new("."))).unwrap_or(u64::MAX);
    let sizes: Vec<u64> = sets.iter().map(|(_, set)| set.bytes).collect();
    let needed = room.filter(|_| !sets.is_empty()).map_or(0, |room| room.bytes(config, free));
    for (set, _) in sets.drain(..retention::crowded_out(&sizes, free, needed)) {
        tracing::warn!(
            "{} has to go before its time, and writes that only it has are lost. The disk has {free} bytes free, and this node \
             may need more to save its data.",
            set.display()
        );
        unwanted.push(set);
    }
    for set in unwanted {
        match remove(&set) {
            Ok(()) => tracing::info!("{} is deleted", set.display()),
            Err(why) => error = Some(why),
        }
    }
    Ok((sets.into_iter().map(|(_, set)| set).collect(), error))
}

fn directory(config: &Config, time: u64) -> PathBuf {
    let mut name = dump_path(config).into_os_string();
    name.push(format!(".aside-{time}"));
    name.into()
}

/// Returns the times of all sets, in their order.
fn times(config: &Config) -> io::Result<Vec<u64>> {
    let time_of = |found: &PathBuf| {
        let time = found.to_string_lossy().rsplit_once(".aside-")?.1.parse().ok()?;
        (directory(config, time).file_name() == found.file_name()).then_some(time)
    };
    let mut times: Vec<u64> =
        list_files(&in_directory(config, Path::new(".")))?.iter().filter_map(time_of).collect();
    times.sort_unstable();
    Ok(times)
}

fn files_of(set: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = [list_files(&set.join(AOF))?, list_files(set)?].concat();
    files.retain(|file| *file != set.join(AOF));
    Ok(files)
}

fn remove(set: &Path) -> io::Result<()> {
    let mark = set.join(INCOMPLETE);
    files_of(set)?.iter().filter(|file| **file != mark).try_for_each(|file| remove_file(file))?;
    unless_missing(remove_directory(&set.join(AOF)))?;
    // A power cut must not bring files back without their mark.
    sync_name(&mark)?;
    unless_missing(remove_file(&mark))?;
    remove_directory(set)?;
    sync_name(set)
}
