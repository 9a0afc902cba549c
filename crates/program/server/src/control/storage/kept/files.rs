//! The directories of the kept AOFs. All calls block.
//!
//! 1. A directory gets hard links to the files before the manifest of the AOF gives them up, so a crash loses none.
//! 2. Its own manifest is written last and removed first. A directory without one counts only for its space.

use crate::control::storage::aof::files::{aof_directory, aof_prefix, read_manifest_in, save_manifest};
use crate::control::storage::places::path;
use aof::kept::{self, Kept};
use aof::{Manifest, times};
use config::Config;
use runtime::clock::unix_ms;
use runtime::control::{
    DataFile, file_length, link_file, list_files, make_directory, remove_directory, remove_file, sync_name,
    unless_missing,
};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// How many bytes at the start of an increment have its first time.
const HEAD: usize = 512;

pub fn directory(config: &Config, replaced_ms: u64) -> PathBuf {
    aof_directory(config).join(path(&kept::name(aof_prefix(config), replaced_ms)))
}

/// Returns the times in the names of all directories, in their order.
pub fn times(config: &Config) -> io::Result<Vec<u64>> {
    let time_of = |found: &PathBuf| kept::replaced_ms(aof_prefix(config), found.file_name()?.as_bytes());
    let mut times: Vec<u64> = list_files(&aof_directory(config))?.iter().filter_map(time_of).collect();
    times.sort_unstable();
    Ok(times)
}

/// Keeps the files of this manifest, to which nothing more is written.
pub fn keep(config: &Config, manifest: &Manifest) -> io::Result<()> {
    // The new one is the last even if the clock was set back.
    let time = times(config)?.last().map_or(0, |last| last.saturating_add(1)).max(unix_ms());
    let (from, to) = (aof_directory(config), directory(config, time));
    let make = || -> io::Result<()> {
        make_directory(&to)?;
        for name in manifest.files().map(|file| path(&file.name)) {
            link_file(&from.join(name), &to.join(name))?;
        }
        sync_name(&to.join(path(&manifest.name())))?;
        Ok(save_manifest(&to, manifest)?)
    };
    make().inspect_err(|_| drop(remove(config, time)))
}

/// Returns the kept AOFs, oldest first. Those that are `known` to have a time are not read again.
pub fn list(config: &Config, known: &[Kept]) -> io::Result<Vec<Kept>> {
    let read = |replaced_ms: u64| {
        let at = known.binary_search_by_key(&replaced_ms, |kept| kept.replaced_ms);
        if let Some(kept) = at.ok().map(|at| known[at]).filter(|kept| kept.first_s.is_some()) {
            return kept;
        }
        let directory = directory(config, replaced_ms);
        // The files are complete if the manifest is there, so that is read first.
        let first_s = first_time(config, &directory);
        let files = list_files(&directory).unwrap_or_default();
        let bytes = files.iter().filter_map(|file| file_length(file).ok().flatten()).sum();
        Kept { replaced_ms, bytes, first_s }
    };
    Ok(times(config)?.into_iter().map(read).collect())
}

/// Returns the second at which the AOF in this directory begins, if it tells that.
pub fn first_time(config: &Config, directory: &Path) -> Option<u64> {
    let manifest = read_manifest_in(directory, aof_prefix(config)).ok()??;
    manifest.increments().iter().find_map(|increment| {
        let file = DataFile::open(&directory.join(path(&increment.name))).ok()?;
        times::first_time(&file.read_at(0, HEAD).ok()?)
    })
}

/// Deletes a kept AOF.
pub fn remove(config: &Config, replaced_ms: u64) -> io::Result<()> {
    let directory = directory(config, replaced_ms);
    let manifest = directory.join(path(&Manifest::new(aof_prefix(config)).name()));
    unless_missing(remove_file(&manifest).and_then(|()| sync_name(&manifest)))?;
    for file in list_files(&directory)? {
        unless_missing(remove_file(&file))?;
    }
    unless_missing(remove_directory(&directory))?;
    sync_name(&directory)
}
