//! The files of the AOF: the directory of Redis 7, written by the rules of `crates/files/aof`. All calls block.
//!
//! ```text
//!     closed --begin_increment--> open: append, sync, begin_increment, complete_rewrite --Failure::Lost--> closed
//! ```
//!
//! Any call of the system can fail, and the power can go between any two. So:
//!
//! 1. The manifest names a file only when its contents and its name are on the disk.
//! 2. A step works on a copy of the manifest, which counts when the step is complete. A step that fails before it replaces
//!    the manifest's file has changed nothing, and can be tried again.
//! 3. After a failed fsync of the last increment, nobody knows what of it is on the disk. After a failure to replace the
//!    manifest, nobody knows which one is there. In both cases the files are closed: they stay as they are, and can be
//!    loaded. The AOF begins anew, with the manifest that the disk has then.

use super::base::{AT_START, temporary_base};
use super::tail::save_tail;
use super::times::AofTimes;
use crate::control::storage::kept;
use crate::control::storage::places::{in_directory, path};
use crate::control::storage::watermark::WatermarkFile;
use aof::manifest::BaseFormat;
use aof::times::{Behind, Stamper};
use aof::{Manifest, Survey, frames};
use canary::{Bug, is_planted};
use config::{Config, Id};
use replication::ReplicationId;
use runtime::control::{
    DataFile, Syncer, file_length, make_directory, move_file, read_file, remove_file, rename_file, sync_name,
    unless_missing,
};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A body up to this size is copied behind its line. For a larger one, a second write takes less time than the copy.
const MOST_COPIED: usize = 64 << 10;

/// The files of an AOF that is being written.
pub struct AofFiles {
    config: Arc<Config>,
    directory: PathBuf,
    open: Option<Open>,
    /// The increment with a torn end that is not saved yet, and where that end begins.
    torn: Option<(PathBuf, u64)>,
    frame: Vec<u8>,
    times: Arc<AofTimes>,
    stamper: Stamper,
    /// With sync commit, the file that tells how far these reach.
    pub watermark: Option<WatermarkFile>,
}

/// The files while the last increment takes frames.
struct Open {
    /// The manifest on the disk. Until an AOF that has begun anew has its base, this one alone names the last increment.
    manifest: Manifest,
    file: DataFile,
    /// How much of the file is safe on the disk.
    synced: u64,
    /// How many bytes the other files have.
    others: u64,
    /// Whether the file began with a rewrite that is not over.
    awaits_base: bool,
}

/// Why a step has failed, and what can be done next.
#[derive(Debug)]
pub enum Failure {
    /// Nothing has changed, and the step can be tried again.
    Again(io::Error),
    /// The files are closed, and the AOF has to begin anew.
    Lost(io::Error),
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Failure {
        Failure::Again(error)
    }
}

impl From<Failure> for io::Error {
    fn from(failure: Failure) -> io::Error {
        let (Failure::Again(error) | Failure::Lost(error)) = failure;
        error
    }
}

/// Returns the directory of the AOF.
pub fn aof_directory(config: &Config) -> PathBuf {
    in_directory(config, path(config.appenddirname().unwrap_or(b"appendonlydir")))
}

/// Returns the name with which the names of the AOF's files begin.
pub fn aof_prefix(config: &Config) -> &[u8] {
    config.text(Id::Appendfilename).unwrap_or(b"appendonly.aof")
}

/// Returns the path of the AOF's manifest, as text on one line.
pub fn manifest_text(config: &Config) -> String {
    let manifest = aof_directory(config).join(path(&Manifest::new(aof_prefix(config)).name()));
    manifest.as_os_str().as_encoded_bytes().escape_ascii().to_string()
}

/// Adds the name of a file to an error, and keeps the error's kind.
fn failed(file: &Path, what: &str, error: io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{} {what}: {error}", file.display()))
}

/// Reads the manifest of the AOF, if there is one.
fn read_manifest(config: &Config) -> io::Result<Option<Manifest>> {
    read_manifest_in(&aof_directory(config), aof_prefix(config))
}

/// Reads the manifest in a directory, if there is one.
pub fn read_manifest_in(directory: &Path, prefix: &[u8]) -> io::Result<Option<Manifest>> {
    let file = directory.join(path(&Manifest::new(prefix).name()));
    let text = unless_missing(read_file(&file)).map_err(|error| failed(&file, "cannot be read", error))?;
    let manifest = text.map(|text| Manifest::parse(prefix, &text)).transpose();
    manifest.map_err(|error| io::Error::other(format!("{}: {error}", file.display())))
}

/// Reads the manifest of the AOF. Returns `None` if there is no AOF. The single file of an old Redis in the working
/// directory becomes the base of a new one.
pub fn find_manifest(config: &Config) -> io::Result<Option<Manifest>> {
    let (directory, prefix) = (aof_directory(config), aof_prefix(config));
    let exists = |path: &Path| {
        file_length(path)
            .map(|length| length.is_some())
            .map_err(|error| failed(path, "cannot be read", error))
    };
    let found = read_manifest(config)?;
    let mut manifest = found.clone().unwrap_or_else(|| Manifest::new(prefix));
    let (old, moved) = (&in_directory(config, path(prefix)), directory.join(path(prefix)));
    if !exists(old)? || !manifest.needs_upgrade(exists(&moved)?) {
        return Ok(found);
    }
    manifest.upgrade();
    let upgrade = || {
        make_directory(&directory)?;
        save_manifest(&directory, &manifest)?;
        move_file(old, &moved, &temporary_base(config, AT_START))
    };
    upgrade().map_err(|error| failed(old, "cannot be moved", error))?;
    tracing::info!("Successfully migrated an old-style AOF");
    Ok(Some(manifest))
}

/// Fails unless an AOF can begin: its directory takes new files, and a manifest that is there can be read.
pub fn check_directory(config: &Config) -> io::Result<()> {
    let directory = aof_directory(config);
    make_directory(&directory)?;
    let file = DataFile::create(&directory.join(format!("temp-{}.aof", std::process::id())))?;
    remove_file(file.path())?;
    read_manifest(config).map(drop)
}

/// Replaces the manifest in a directory.
pub fn save_manifest(directory: &Path, manifest: &Manifest) -> Result<(), Failure> {
    let mut file = DataFile::create(&directory.join(path(&manifest.temporary_name())))?;
    file.append(&manifest.to_text())?;
    file.sync()?;
    let temporary = file.path().to_owned();
    // The rename opens the directory, and this may be the last file that the process is allowed.
    drop(file);
    rename_file(&temporary, &directory.join(path(&manifest.name()))).map_err(Failure::Lost)
}

fn closed() -> Failure {
    Failure::Lost(io::Error::other("its files are closed"))
}

/// Appends these lines, and those of `aof-timestamp-enabled` that are due behind them. A failure changes nothing.
fn append_stamped(
    file: &mut DataFile,
    mut lines: Vec<u8>,
    behind: Behind,
    stamper: &mut Stamper,
    times: &AofTimes,
) -> io::Result<()> {
    let (mut next, present) = (*stamper, times.present());
    next.stamp(present, behind, || times.standing(), &mut lines);
    file.append(&lines)?;
    *stamper = next;
    times.handle_stamped(present);
    Ok(())
}

impl Open {
    /// Returns the open files of a manifest. `file` is its last increment, all of which is on the disk.
    fn new(directory: &Path, manifest: Manifest, file: DataFile) -> Open {
        let size = |name: &[u8]| file_length(&directory.join(path(name))).ok().flatten();
        let all: u64 = manifest.files().filter_map(|file| size(&file.name)).sum();
        Open {
            manifest,
            synced: file.length(),
            others: all.saturating_sub(file.length()),
            file,
            awaits_base: false,
        }
    }
}

impl AofFiles {
    /// Returns closed files. [`AofFiles::begin_increment`] opens them.
    pub fn new(config: Arc<Config>, times: Arc<AofTimes>) -> AofFiles {
        AofFiles {
            directory: aof_directory(&config),
            config,
            open: None,
            torn: None,
            frame: Vec::new(),
            stamper: times.stamper(),
            times,
            watermark: None,
        }
    }

    /// Goes on with the files of a manifest, which have all data. `last` tells what the last of them is, and the length
    /// to which it has to be cut. A base, or a file that another server has written, is not continued: a new increment begins there, at
    /// this place of this history.
    pub fn go_on(
        &mut self,
        manifest: Manifest,
        last: Option<(Survey, u64)>,
        (id, offset): (ReplicationId, u64),
    ) -> Result<(), Failure> {
        let last = last.zip(manifest.files().last());
        let last = last.map(|((survey, length), increment)| {
            (survey, length, self.directory.join(path(&increment.name)))
        });
        let torn = last.as_ref().filter(|(survey, length, _)| *length < survey.length);
        self.torn = torn.map(|(_, length, increment)| (increment.clone(), *length));
        self.save_torn_end()?;
        // A process that was killed may have left all this in the system's memory only.
        let name = self.directory.join(path(&manifest.name()));
        DataFile::open(&name)?.sync()?;
        sync_name(&name)?;
        if let Some((survey, length, increment)) = last {
            let is_continued = survey.is_ours && !manifest.increments().is_empty();
            let is_changed = is_continued || length < survey.length;
            let mut file =
                if is_changed { DataFile::open_to_append(&increment) } else { DataFile::open(&increment) }?;
            if length < file.length() {
                file.truncate(length)?;
            }
            if is_continued {
                file.write_again(survey.synced)?;
            }
            file.sync()?;
            if is_continued {
                self.open = Some(Open::new(&self.directory, manifest, file));
                return Ok(());
            }
        }
        self.add_increment(manifest, (id, offset), true)
    }

    fn save_torn_end(&mut self) -> io::Result<()> {
        if let Some((increment, from)) = &self.torn {
            unless_missing(save_tail(increment, *from))?;
        }
        self.torn = None;
        Ok(())
    }

    fn open(&mut self) -> Result<&mut Open, Failure> {
        self.open.as_mut().ok_or_else(closed)
    }

    /// Closes the files if a step has failed in a way that requires it (rule 3).
    fn close_if_lost(&mut self, result: Result<(), Failure>) -> Result<(), Failure> {
        if let Err(Failure::Lost(_)) = result {
            self.open = None;
        }
        result
    }

    /// Appends a frame of whole units. `offset` is the offset of the replication stream after them.
    pub fn append(&mut self, body: &[u8], offset: u64) -> Result<(), Failure> {
        if body.len() <= MOST_COPIED {
            return self.append_with(|synced, frame| frames::append(body, offset, synced, frame));
        }
        let open = self.open()?;
        let line = frames::line(body, offset, open.synced);
        Ok(open.file.append_parts(&[line.as_ref().map_or(&[], |line| line), body])?)
    }

    /// Appends the name that the history has from here on.
    pub fn append_id(&mut self, id: ReplicationId, offset: u64) -> Result<(), Failure> {
        let mut line = Vec::new();
        frames::append_id(id, offset, &mut line);
        let file = &mut self.open.as_mut().ok_or_else(closed)?.file;
        Ok(append_stamped(file, line, Behind::Id, &mut self.stamper, &self.times)?)
    }

    /// Appends the time and the node's standing, if they have changed.
    #[inline]
    pub fn append_time(&mut self) -> Result<(), Failure> {
        if !self.stamper.is_due(self.times.present()) {
            return Ok(());
        }
        let file = &mut self.open.as_mut().ok_or_else(closed)?.file;
        Ok(append_stamped(file, Vec::new(), Behind::Frames, &mut self.stamper, &self.times)?)
    }

    /// Appends what `write` makes. Its arguments are how much of the file is safe, and an empty buffer.
    fn append_with(&mut self, write: impl FnOnce(u64, &mut Vec<u8>)) -> Result<(), Failure> {
        let mut frame = std::mem::take(&mut self.frame);
        let open = self.open()?;
        write(open.synced, &mut frame);
        let result = open.file.append(&frame);
        frame.clear();
        self.frame = frame;
        Ok(result?)
    }

    /// Returns the directory of the files.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns whether nothing waits to be brought to the disk.
    pub fn is_synced(&self) -> bool {
        self.open.as_ref().is_none_or(|open| open.synced == open.file.length())
    }

    /// Brings everything to the disk.
    pub fn sync(&mut self) -> Result<(), Failure> {
        let Some(open) = self.open.as_mut().filter(|open| open.synced < open.file.length()) else {
            return Ok(());
        };
        let result = open.file.sync().map(|()| open.synced = open.file.length());
        self.close_if_lost(result.map_err(Failure::Lost))
    }

    /// Returns a way to bring what is written to the disk on another thread. Until [`AofFiles::note_synced`] has the
    /// result, only frames may be appended.
    pub fn syncer(&self) -> Option<Syncer> {
        self.open.as_ref().map(|open| open.file.syncer())
    }

    /// Notes the result of a [`Syncer`] for so many bytes.
    pub fn note_synced(&mut self, length: u64, result: io::Result<()>) -> Result<(), Failure> {
        let result = result.map(|()| self.open.iter_mut().for_each(|open| open.synced = length));
        self.close_if_lost(result.map_err(Failure::Lost))
    }

    /// Begins another increment, at this place of this history. If `is_named`, the files before it have all earlier data, and
    /// the manifest names it at once. Otherwise the AOF begins anew, and the manifest names the increment when
    /// [`AofFiles::complete_rewrite`] has added its base.
    pub fn begin_increment(&mut self, place: (ReplicationId, u64), is_named: bool) -> Result<(), Failure> {
        if !is_named {
            self.open = None;
            // If the start had no room for that, the new base would delete the only copy.
            self.save_torn_end()?;
            make_directory(&self.directory)?;
            let manifest = find_manifest(&self.config)?;
            let manifest = manifest.unwrap_or_else(|| Manifest::new(aof_prefix(&self.config)));
            // Otherwise a power cut could bring an older manifest back, to which the new file's name means another file.
            sync_name(&self.directory.join(path(&manifest.name())))?;
            self.add_increment(manifest, place, false)?;
        } else {
            self.sync()?;
            let open = self.open()?;
            let manifest = open.manifest.clone();
            open.awaits_base = false;
            if is_planted(Bug::ManifestNamesMissingFile) {
                open.manifest.begin_increment();
            }
            let result = self.add_increment(manifest, place, true).map_err(|failure| match failure {
                // The directory is gone, and with it the files that have the data.
                Failure::Again(error) if error.kind() == io::ErrorKind::NotFound => Failure::Lost(error),
                failure => failure,
            });
            self.close_if_lost(result)?;
        }
        self.open().map(|open| open.awaits_base = true)
    }

    /// Returns whether the last call of [`AofFiles::begin_increment`] has succeeded, and its base has not come yet.
    pub fn awaits_base(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.awaits_base)
    }

    /// Adds an increment to a manifest, which begins with the name of its history, and makes it the file that takes frames.
    fn add_increment(
        &mut self,
        mut manifest: Manifest,
        (id, offset): (ReplicationId, u64),
        is_named: bool,
    ) -> Result<(), Failure> {
        let mut file = DataFile::create(&self.directory.join(path(&manifest.begin_increment().name)))?;
        let mut line = Vec::new();
        frames::append_id(id, offset, &mut line);
        // If a later step fails, the last increment goes on, and lacks these lines.
        let (mut stamper, behind) =
            (self.stamper, if is_named { Behind::Increment } else { Behind::NewData });
        append_stamped(&mut file, line, behind, &mut stamper, &self.times)?;
        file.sync()?;
        if is_named {
            sync_name(file.path())?;
            save_manifest(&self.directory, &manifest)?;
        }
        self.stamper = stamper;
        self.open = Some(Open::new(&self.directory, manifest, file));
        Ok(())
    }

    /// Makes a complete RDB file the base, in place of the old one and of all increments but the last. After a failure, the
    /// file is deleted unless the manifest may name it.
    pub fn complete_rewrite(&mut self, rdb: &Path) -> Result<(), Failure> {
        let result = self.replace_base(rdb);
        if result.is_err() {
            // The file may have its other name by now.
            let _ = remove_file(rdb);
        }
        self.close_if_lost(result)
    }

    fn replace_base(&mut self, rdb: &Path) -> Result<(), Failure> {
        if is_planted(Bug::FsyncRetried) {
            self.open()?.file.sync()?;
        }
        // What follows the base must not be lost with the old files.
        self.sync()?;
        let mut manifest = self.open()?.manifest.clone();
        self.keep(&manifest.before_last_increment());
        let last = manifest.increments().last().map_or(0, |last| last.sequence);
        let base = self.directory.join(path(&manifest.complete_rewrite(BaseFormat::Rdb, last).name));
        // The rename also brings the name of the last increment to the disk.
        let saved = rename_file(rdb, &base).map_err(Failure::Again);
        let saved = saved.and_then(|()| save_manifest(&self.directory, &manifest));
        if let Err(Failure::Again(_)) = saved {
            let _ = remove_file(&base);
        }
        saved?;
        self.delete_history(&mut manifest);
        self.open = self.open.take().map(|open| Open::new(&self.directory, manifest, open.file));
        Ok(())
    }

    /// Keeps the files that a new base is about to replace, if `aof-keep-hours` says so. The rewrite counts for more, and goes on after a failure.
    fn keep(&self, replaced: &Manifest) {
        if self.times.keeps()
            && !replaced.increments().is_empty()
            && let Err(error) = kept::files::keep(&self.config, replaced)
        {
            tracing::warn!(
                "The AOF that this rewrite replaces cannot be kept, so its moments cannot be restored: {error}"
            );
        }
    }

    /// Deletes the files that a new base has replaced. A failure costs space and no data: with and without these files, the
    /// manifest has the same ones to load.
    fn delete_history(&self, manifest: &mut Manifest) {
        for old in manifest.take_history() {
            let old = self.directory.join(path(&old.name));
            if let Err(error) = unless_missing(remove_file(&old)) {
                tracing::warn!("{} cannot be deleted: {error}", old.display());
            }
        }
        if let Err(failure) = save_manifest(&self.directory, manifest) {
            tracing::warn!("The manifest may still list deleted files: {}", io::Error::from(failure));
        }
    }

    /// Returns how many bytes all files have, or `None` while they are closed.
    pub fn size(&self) -> Option<u64> {
        self.open.as_ref().map(|open| open.others + open.file.length())
    }
}
