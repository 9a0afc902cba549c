//! Finds the node's own files, and loads them.
//!
//! 1. With `appendonly yes`, the AOF is loaded. If there is none, the snapshot is, and the AOF begins with it.
//! 2. With an AOF, no client is let in before its files are there. If the disk has no room for them, clients may read
//!    until it has.

use super::Storage;
use super::aof::base::{begin_with_dump, separate_from_dump};
use super::aof::end::loadable_offset;
use super::aof::files::{aof_directory, find_manifest, manifest_text};
use super::aof::load::LoadedAof;
use super::aof::{errno, log_fault};
use super::places::path;
use super::rdb::dump_path;
use crate::control::log::new_id;
use aof::{Appender, Manifest};
use apply::load::Facts;
use commands::debug::{Loads, Reload};
use config::Config;
use node::KeysHere;
use replication::ReplicationId;
use replication::sync::Lasts;
use runtime::control::{DataFile, file_length, is_forbidden, lacks_room, modified_ms};
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;

/// How many bytes at the beginning of a snapshot are read at once to learn its replication offset.
const HEAD: usize = 4096;

/// Data that the node has stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stored {
    /// The AOF, if it is to be loaded.
    manifest: Option<Manifest>,
    /// How many bytes there are to load.
    pub length: u64,
    /// The replication offset of the data, for the cluster; 0 if it is not known, and `None` if there is no data.
    pub offset: Option<u64>,
    /// When the data was last written, in unix milliseconds, if that is known.
    pub written_ms: Option<u64>,
    /// The replication id of the snapshot, if that is to be loaded and tells one.
    id: Option<ReplicationId>,
}

impl Stored {
    /// Looks for stored data. Called before the node starts. Returns `None` if the node can begin at once: there is no data
    /// and no AOF to begin. Fails with a text for the operator if files are there and cannot be read.
    pub fn find(config: &Config) -> Result<Option<Stored>, String> {
        if config.appendonly()
            && let Some(manifest) = find_manifest(config).map_err(|error| error.to_string())?
        {
            let directory = aof_directory(config);
            let files = manifest.files().map(|file| directory.join(path(&file.name)));
            let length = files.map(|file| measure(&file)).sum::<Result<u64, String>>()?;
            let last = manifest.increments().last().map(|file| directory.join(path(&file.name)));
            let written_ms = last.as_deref().and_then(modified_ms);
            let offset =
                last.filter(|_| config.cluster_enabled()).map_or(Ok(None), |last| read_end(&last))?;
            return Ok(Some(Stored {
                manifest: Some(manifest),
                length,
                offset: Some(offset.unwrap_or(0)),
                written_ms,
                id: None,
            }));
        }
        let dump = dump_path(config);
        let length = file_length(&dump).map_err(|error| unreadable(&dump, &error))?;
        let facts = length.map(|_| read_start(&dump)).transpose()?;
        let offset = facts.as_ref().map(|facts| facts.offset.unwrap_or(0));
        let id = facts.and_then(|facts| ReplicationId::parse(facts.replication_id?.as_bytes()));
        let is_needed = length.is_some() || config.appendonly();
        Ok(is_needed.then_some(Stored {
            manifest: None,
            length: length.unwrap_or(0),
            offset,
            written_ms: modified_ms(&dump),
            id,
        }))
    }

    /// Returns the data as [`replication::sync::CopyName::fits`] takes it. `boot` is the kernel's boot id.
    pub(super) fn lasts(&self, boot: String, config: &Config) -> Option<Lasts> {
        match self.manifest {
            Some(_) => Some(Lasts::Written { boot, manifest: manifest_text(config) }),
            None => Some(Lasts::Snapshot(self.id?, self.offset?)),
        }
    }
}

fn unreadable(path: &Path, error: &io::Error) -> String {
    format!("Fatal error: can't open {} for reading: {error}", path.display())
}

fn measure(path: &Path) -> Result<u64, String> {
    let length = file_length(path).map_err(|error| unreadable(path, &error))?;
    length.ok_or_else(|| unreadable(path, &io::ErrorKind::NotFound.into()))
}

/// Returns the facts that stand at the beginning of a snapshot.
fn read_start(path: &Path) -> Result<Facts, String> {
    let read = || {
        let (file, mut at) = (DataFile::open(path)?, 0);
        Facts::read(|| {
            let block = file.read_at(at, HEAD)?;
            at += block.len() as u64;
            io::Result::Ok(block)
        })
    };
    read().map_err(|error| unreadable(path, &error))
}

/// Returns the replication offset that the last file of an AOF reaches.
fn read_end(path: &Path) -> Result<Option<u64>, String> {
    DataFile::open(path).and_then(|file| loadable_offset(&file)).map_err(|error| unreadable(path, &error))
}

impl Storage {
    /// Loads the data that the node has stored, and begins the AOF. Returns what the files say about the history of the data.
    /// Fails with a text for the operator.
    pub async fn restore(self: &Rc<Self>, stored: Stored) -> Result<Facts, String> {
        let length = stored.length;
        self.find_name(&stored)
            .await
            .map_err(|error| format!("the identifier of its data for sync commit cannot be used: {error}"))?;
        let result = self.load_stored(stored).await;
        match result {
            Ok(_) => self.note_name_loaded(),
            Err(_) => self.note_failed_load(length).await,
        }
        result
    }

    async fn load_stored(self: &Rc<Self>, stored: Stored) -> Result<Facts, String> {
        let Stored { manifest, offset, written_ms, .. } = stored;
        self.times.handle_stored(written_ms.filter(|_| manifest.is_some()).unwrap_or(0));
        let (facts, loaded) = match manifest {
            Some(manifest) => {
                let mut loaded = self.loading.load_aof(manifest, KeysHere::None).await?;
                self.check_name(loaded.facts.offset.unwrap_or(0), loaded.facts.is_repaired).await.map_err(
                    |error| format!("the identifier of its data for sync commit cannot be used: {error}"),
                )?;
                if loaded.facts.is_repaired && self.is_copy() {
                    // After a partial synchronisation, this copy would be a member that lacks writes.
                    loaded.facts.replication_id = Some(new_id().to_string());
                }
                (loaded.facts.clone(), Some(loaded))
            }
            None if offset.is_some() => {
                (self.load_dump(dump_path(&self.env.config()), KeysHere::None).await?, None)
            }
            None => (Facts::default(), None),
        };
        if self.env.config().appendonly() {
            self.open_aof(loaded, &facts)
                .await
                .map_err(|error| format!("the AOF cannot be written: {error}"))?;
            // Redis has to be able to load the AOF. And a repair must not end the copy at each later start.
            if facts.is_native || facts.is_repaired && self.is_copy() {
                self.want_rewrite();
            }
        }
        Ok(facts)
    }

    /// Goes on with the AOF that was loaded, or begins one with the snapshot that was. Fails if its files cannot be
    /// written, unless only room is missing or they may only be read.
    async fn open_aof(self: &Rc<Self>, loaded: Option<LoadedAof>, facts: &Facts) -> io::Result<()> {
        let id = facts.replication_id.as_deref().and_then(|id| ReplicationId::parse(id.as_bytes()));
        let (config, place) = (self.env.config(), (id.unwrap_or_default(), facts.offset.unwrap_or(0)));
        let (was_loaded, mut files) = (loaded.is_some(), self.new_files());
        let open = move || {
            let opened = match loaded {
                Some(loaded) => {
                    super::kept::delete_unwanted(&config);
                    separate_from_dump(&config, &loaded.manifest);
                    files.go_on(loaded.manifest, loaded.last, place).map_err(io::Error::from)
                }
                None => begin_with_dump(&config, &mut files, place),
            };
            Ok((files, opened))
        };
        let (files, opened) = self.env.cx.spawn_io(open).await?;
        let appender = match opened {
            Err(error) if lacks_room(&error) || was_loaded && is_forbidden(&error) => {
                log_fault(&error);
                Appender::unwritable(errno(&error))
            }
            opened => opened.map(|()| Appender::complete(facts.stream_db))?,
        };
        self.start_aof(appender, files, false);
        Ok(())
    }

    /// Loads a snapshot.
    async fn load_dump(&self, path: PathBuf, keys_here: KeysHere) -> Result<Facts, String> {
        let failed = |why: String| format!("{}: {why}", path.display());
        let file = self.loading.open(path.clone()).await.map_err(failed)?;
        let facts = self.loading.load_file(file, keys_here).await.map_err(failed)?;
        // A replica keeps expired keys until its primary has removed them.
        if !self.replication.get().is_replica() {
            self.loading.count_expired_keys();
        }
        Ok(facts)
    }

    /// Brings the files up to date that DEBUG RELOAD or DEBUG LOADAOF will load. Returns `false` if the save has failed. The
    /// caller has to be an operation.
    pub async fn prepare_reload(&self, what: Loads) -> bool {
        if let Loads::Snapshot(reload) = what {
            return !reload.saves || self.save_within_operation().await;
        }
        self.end_rewrite_within_operation().await;
        true
    }

    /// Loads the files for DEBUG RELOAD or DEBUG LOADAOF. Fails with a text for the log.
    pub async fn reload(&self, what: Loads) -> Result<(), String> {
        let loaded = match what {
            Loads::Snapshot(Reload { flushes, merges, saves }) => {
                // CONFIG SET may have given the next one another name.
                let path = match saves {
                    true => self.saves.borrow().last.clone(),
                    false => dump_path(&self.env.config()),
                };
                let keys_here = match (merges, flushes) {
                    (true, _) => KeysHere::Yield,
                    (false, true) => KeysHere::Go,
                    (false, false) => KeysHere::Stay,
                };
                self.load_dump(path, keys_here).await.map(drop)
            }
            Loads::Journal => match find_manifest(&self.env.config()) {
                Ok(Some(manifest)) => self.loading.load_aof(manifest, KeysHere::Go).await.map(drop),
                Ok(None) => Err("there is no AOF".to_owned()),
                Err(error) => Err(error.to_string()),
            },
        };
        if loaded.is_err() {
            self.loading.abandon_file().await;
        }
        loaded
    }
}
