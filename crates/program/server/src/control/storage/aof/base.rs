//! The base of the AOF as a file: where the next one is written, and how the first one comes from the snapshot. All calls
//! block.
//!
//! 1. A base is written on the file system of the AOF's directory, which may be a mount point or a symbolic link. A rename
//!    cannot leave a file system.
//! 2. The base is a hard link to the snapshot only while there is no room for a copy. The node writes into neither of them, but
//!    an operator may copy a backup onto the snapshot.

use super::files::{AofFiles, aof_directory};
use crate::control::storage::places::{in_directory, path};
use crate::control::storage::rdb::dump_path;
use crate::control::storage::temporary;
use aof::Manifest;
use config::Config;
use rdb::file::{FileWriter, Origin};
use replication::ReplicationId;
use runtime::control::{DataFile, copy_file, file_length, is_same_file, lacks_room, link_file, remove_file};
use state::facts::REDIS_VERSION;
use std::io;
use std::path::{Path, PathBuf};

/// The version of RDB in which an empty base is written.
const VERSION: u16 = 11;
/// The number of a base that is written at the start. The hub's own numbers begin with 1.
pub const AT_START: u64 = 0;

/// Returns the path at which a base is written until it is complete. The number is unique in this process.
pub fn temporary_base(config: &Config, number: u64) -> PathBuf {
    let (directory, name) = (aof_directory(config), temporary::base(number));
    match file_length(&directory) {
        // The writer of the AOF has to notice that the directory is missing. It makes one in `dir`.
        Ok(None) => in_directory(config, &name),
        _ => directory.join(name),
    }
}

/// Begins an AOF whose base is the snapshot that was loaded, or an empty one. A native snapshot has to be replaced.
pub fn begin_with_dump(config: &Config, files: &mut AofFiles, place: (ReplicationId, u64)) -> io::Result<()> {
    files.begin_increment(place, false)?;
    let base = temporary_base(config, AT_START);
    let written = match file_length(&dump_path(config))? {
        Some(_) => copy_or_link(&dump_path(config), &base),
        None => write_empty_base(&base),
    };
    written.inspect_err(|_| drop(remove_file(&base)))?;
    Ok(files.complete_rewrite(&base)?)
}

/// Gives the base a copy of its own if it is the same file as the snapshot. A failure is logged, and changes nothing.
pub fn separate_from_dump(config: &Config, manifest: &Manifest) {
    let Some(base) = manifest.base() else { return };
    let (base, dump) = (aof_directory(config).join(path(&base.name)), dump_path(config));
    if !is_same_file(&base, &dump) {
        return;
    }
    let separated = copy_file(&base, &base, &temporary_base(config, AT_START));
    let (base, dump) = (base.display(), dump.display());
    match separated {
        Ok(()) => tracing::info!("{base} was a link to {dump}, and is a copy now"),
        Err(error) => tracing::warn!(
            "{base} is a link to {dump}, and cannot be copied: {error}. Do not overwrite {dump} in place before the AOF \
             is rewritten."
        ),
    }
}

/// Copies a snapshot. Without room for a copy, gives the snapshot a second name.
fn copy_or_link(dump: &Path, base: &Path) -> io::Result<()> {
    let Err(error) = DataFile::open(dump).and_then(|file| file.copy_to(0, base)) else { return Ok(()) };
    if !lacks_room(&error) || remove_file(base).and_then(|()| link_file(dump, base)).is_err() {
        return Err(error);
    }
    tracing::warn!(
        "There is no room for a copy of {}, so the AOF begins with a hard link to it. Do not overwrite that file in \
         place before the AOF is rewritten.",
        dump.display()
    );
    Ok(())
}

fn write_empty_base(path: &Path) -> io::Result<()> {
    let (mut writer, mut bytes) = (FileWriter::new(VERSION), Vec::new());
    let origin = Origin {
        redis_version: REDIS_VERSION,
        created_s: runtime::clock::unix_ms() / 1000,
        used_memory: 0,
        replication: None,
        is_aof_base: true,
    };
    writer.begin(&origin, &mut bytes);
    writer.end(&mut bytes);
    let mut file = DataFile::create(path)?;
    file.append(&bytes)?;
    file.sync()
}
