//! The files of the journal: the directory of Redis 7, written by the rules of `crates/journal`. All calls block.
//!
//! ```text
//!     append --> frame at the end of the last increment        sync --> everything before is safe
//!     begin_increment --> the next file                        complete_rewrite --> a new base, old files go
//! ```

use super::places::{in_directory, path};
use config::{Config, Id};
use journal::manifest::BaseFormat;
use journal::{frames, Manifest};
use replication::ReplicationId;
use runtime::control::{
    file_length, make_directory, read_file, remove_file, rename_file, sync_file, DataFile,
};
use std::io;
use std::path::{Path, PathBuf};

/// The files of a journal that is being written.
pub struct JournalFiles {
    directory: PathBuf,
    manifest: Manifest,
    file: DataFile,
    /// How much of the file is safe on the disk.
    synced: u64,
    /// How many bytes the other files have.
    others: u64,
    frame: Vec<u8>,
    /// Whether the last increment has no commands, and no manifest names it.
    is_fresh: bool,
}

/// Returns the directory of the journal.
pub fn journal_directory(config: &Config) -> PathBuf {
    in_directory(config, path(config.appenddirname().unwrap_or(b"appendonlydir")))
}

/// Returns the name with which the names of the journal's files begin.
pub fn journal_prefix(config: &Config) -> &[u8] {
    config.text(Id::Appendfilename).unwrap_or(b"appendonly.aof")
}

/// Reads the manifest of the journal. Returns `None` if there is no journal. The single file of an old Redis in the working
/// directory becomes the base of a new one.
pub fn find_manifest(config: &Config) -> Result<Option<Manifest>, String> {
    let (directory, prefix) = (journal_directory(config), journal_prefix(config));
    let mut manifest = Manifest::new(prefix);
    let file = directory.join(path(&manifest.name()));
    let exists = |path: &Path| {
        file_length(path)
            .map(|length| length.is_some())
            .map_err(|error| format!("{} cannot be read: {error}", path.display()))
    };
    let has_manifest = exists(&file)?;
    if has_manifest {
        let text = read_file(&file).map_err(|error| format!("{} cannot be read: {error}", file.display()))?;
        manifest = Manifest::parse(prefix, &text).map_err(|error| format!("{}: {error}", file.display()))?;
    }
    let (old, moved) = (&in_directory(config, path(prefix)), directory.join(path(prefix)));
    if exists(old)? && manifest.needs_upgrade(exists(&moved)?) {
        manifest.upgrade();
        let upgrade = || {
            make_directory(&directory)?;
            save_manifest(&directory, &manifest)?;
            rename_file(old, &moved)
        };
        upgrade().map_err(|error| format!("{} cannot be moved: {error}", old.display()))?;
        tracing::info!("Successfully migrated an old-style AOF");
        return Ok(Some(manifest));
    }
    Ok(has_manifest.then_some(manifest))
}

/// Returns whether a journal can begin: its directory takes new files.
pub fn check_directory(config: &Config) -> io::Result<()> {
    let directory = journal_directory(config);
    make_directory(&directory)?;
    let file = DataFile::create(&directory.join(format!("temp-{}.aof", std::process::id())))?;
    remove_file(file.path())
}

fn save_manifest(directory: &Path, manifest: &Manifest) -> io::Result<()> {
    let mut file = DataFile::create(&directory.join(path(&manifest.temporary_name())))?;
    file.append(&manifest.to_text())?;
    file.sync()?;
    rename_file(file.path(), &directory.join(path(&manifest.name())))
}

/// Makes the file of the last increment, which begins with the name of its history.
fn create_increment(
    directory: &Path,
    manifest: &mut Manifest,
    id: ReplicationId,
    offset: u64,
) -> io::Result<DataFile> {
    let name = manifest.begin_increment().name.clone();
    let mut file = DataFile::create(&directory.join(path(&name)))?;
    let mut line = Vec::new();
    frames::append_id(id, offset, &mut line);
    file.append(&line)?;
    file.sync()?;
    Ok(file)
}

/// Opens the last increment, cuts off what is behind `length` (the torn tail of a crash), and brings the rest to the disk.
/// So it does with the manifest: after a power cut, an older one would not name the file.
pub fn cut_last_increment(config: &Config, manifest: &Manifest, length: u64) -> io::Result<DataFile> {
    let last = manifest.increments().last().ok_or(io::ErrorKind::NotFound)?;
    let directory = journal_directory(config);
    sync_file(&directory.join(path(&manifest.name())))?;
    let mut file = DataFile::open(&directory.join(path(&last.name)))?;
    if length < file.length() {
        file.truncate(length)?;
    }
    file.sync()?;
    Ok(file)
}

impl JournalFiles {
    /// Begins a new increment. If `is_named`, the files before it have all earlier data, and the manifest names it at once.
    /// Otherwise the manifest names it when [`JournalFiles::complete_rewrite`] has added its base.
    pub fn begin(
        config: &Config,
        mut manifest: Manifest,
        id: ReplicationId,
        offset: u64,
        is_named: bool,
    ) -> io::Result<JournalFiles> {
        let directory = journal_directory(config);
        make_directory(&directory)?;
        let others = manifest.files().filter_map(|file| size(&directory, &file.name)).sum();
        let file = create_increment(&directory, &mut manifest, id, offset)?;
        if is_named {
            save_manifest(&directory, &manifest)?;
        }
        let synced = file.length();
        let is_fresh = !is_named;
        Ok(JournalFiles { directory, manifest, file, synced, others, frame: Vec::new(), is_fresh })
    }

    /// Goes on with the last increment, which [`cut_last_increment`] has opened.
    pub fn go_on(config: &Config, manifest: Manifest, file: DataFile) -> JournalFiles {
        let directory = journal_directory(config);
        let all: u64 = manifest.files().filter_map(|file| size(&directory, &file.name)).sum();
        let (synced, others) = (file.length(), all.saturating_sub(file.length()));
        JournalFiles { directory, manifest, file, synced, others, frame: Vec::new(), is_fresh: false }
    }

    /// Appends a frame of whole units. `offset` is the offset of the replication stream after them.
    pub fn append(&mut self, body: &[u8], offset: u64) -> io::Result<()> {
        self.frame.clear();
        frames::append(body, offset, self.synced, &mut self.frame);
        self.is_fresh = false;
        self.file.append(&self.frame)
    }

    /// Appends the name that the history has from here on.
    pub fn append_id(&mut self, id: ReplicationId, offset: u64) -> io::Result<()> {
        self.frame.clear();
        frames::append_id(id, offset, &mut self.frame);
        self.file.append(&self.frame)
    }

    /// Returns the directory of the files.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns whether everything is safe on the disk.
    pub fn is_synced(&self) -> bool {
        self.synced == self.file.length()
    }

    /// Gives up the last increment: nobody knows what of it is on the disk.
    pub fn give_up(&mut self) {
        self.synced = self.file.length();
    }

    /// Returns the number of the last increment.
    pub fn last_number(&self) -> i64 {
        self.manifest.increments().last().map_or(0, |last| last.sequence)
    }

    /// Brings everything to the disk.
    pub fn sync(&mut self) -> io::Result<()> {
        if self.synced < self.file.length() {
            self.file.sync()?;
            self.synced = self.file.length();
        }
        Ok(())
    }

    /// Ends the last increment, and begins another. Returns its number. See [`JournalFiles::begin`] for `is_named`.
    pub fn begin_increment(&mut self, id: ReplicationId, offset: u64, is_named: bool) -> io::Result<i64> {
        if std::mem::take(&mut self.is_fresh) {
            self.file.truncate(0)?;
            self.append_id(id, offset)?;
            self.sync()?;
            return Ok(self.last_number());
        }
        if is_named {
            self.sync()?;
        }
        let ended = self.file.length();
        self.file = create_increment(&self.directory, &mut self.manifest, id, offset)?;
        (self.synced, self.others) = (self.file.length(), self.others + ended);
        if is_named {
            save_manifest(&self.directory, &self.manifest)?;
        }
        Ok(self.last_number())
    }

    /// Makes a complete RDB file the base, in place of the old one and of all increments before the one with the number
    /// `since`.
    pub fn complete_rewrite(&mut self, rdb: &Path, since: i64) -> io::Result<()> {
        // What follows the base must not be lost with the old files.
        self.sync()?;
        let mut manifest = self.manifest.clone();
        let name = manifest.complete_rewrite(BaseFormat::Rdb, since).name.clone();
        rename_file(rdb, &self.directory.join(path(&name)))?;
        save_manifest(&self.directory, &manifest)?;
        for old in manifest.take_history() {
            let old = self.directory.join(path(&old.name));
            if let Err(error) = remove_file(&old).or_else(ignore_missing) {
                tracing::warn!("{} cannot be deleted: {error}", old.display());
            }
        }
        save_manifest(&self.directory, &manifest)?;
        let all: u64 = manifest.files().filter_map(|file| size(&self.directory, &file.name)).sum();
        self.others = all.saturating_sub(self.file.length());
        self.manifest = manifest;
        Ok(())
    }

    /// Returns how many bytes all files have.
    pub fn size(&self) -> u64 {
        self.others + self.file.length()
    }
}

fn size(directory: &Path, name: &[u8]) -> Option<u64> {
    file_length(&directory.join(path(name))).ok().flatten()
}

fn ignore_missing(error: io::Error) -> io::Result<()> {
    if error.kind() == io::ErrorKind::NotFound {
        Ok(())
    } else {
        Err(error)
    }
}
