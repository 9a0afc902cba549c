//! Replaces a small text file even on a full disk, in blocks that spare files beside it hold.
//!
//! ```text
//!     there is room:   the spare files are filled up --> replace_file
//!     there is none:   a spare file is overwritten, and synced --> it exchanges its name with the file
//! ```
//!
//! 1. On a full disk no block is freed, because another program would take it. So any number of saves can follow each other.
//! 2. The file that has become a spare may be too short for the next text. So there are two spares, and the usual way, which
//!    frees the file, is taken only while both are long enough.
//! 3. A spare is longer than the text. Empty lines fill the rest, and readers have to skip them.
//!
//! A file system that copies on write needs new blocks to overwrite a file, and NFS cannot exchange names. There the save fails.

use super::data_file::{file_length, lacks_room, sync_name};
use super::file_system::{self, Access, File, unless_missing};
use super::files::{Durability, SYNCED, beside, replace_file};
use std::io;
use std::path::{Path, PathBuf};

/// Added to the name of a file, these name its spares.
const SPARES: [&str; 2] = [".spare1", ".spare2"];
/// The least length of a spare, in bytes. A node that has just met its cluster may not have saved it yet.
const LEAST: usize = 8 << 10;

/// Does the same as [`replace_file`], and keeps the room to do it again when the disk is full. The text may then grow to twice
/// its length, and is followed by empty lines.
pub fn replace_reserved_file(path: &Path, text: &[u8], durability: Durability) -> io::Result<()> {
    let spares = [beside(path, SPARES[0])?, beside(path, SPARES[1])?];
    let wanted = (2 * text.len()).next_power_of_two().max(LEAST);
    let filled = spares.iter().try_for_each(|spare| fill_up(path, spare, wanted));
    if filled.is_err_and(|error| lacks_room(&error)) && write_to_spare(path, &spares, text).is_ok() {
        return Ok(());
    }
    match replace_file(path, text, durability) {
        Err(error) if lacks_room(&error) => write_to_spare(path, &spares, text).map_err(|_| error),
        replaced => replaced,
    }
}

/// Makes a spare at least so long.
fn fill_up(path: &Path, spare: &Path, wanted: usize) -> io::Result<()> {
    let (file, length) = match file_length(spare)? {
        Some(length) if length >= wanted as u64 => return Ok(()),
        Some(length) => (open_spare(path, spare)?, length),
        None => (File::create_new(spare)?, 0),
    };
    file.write_at(length, &vec![b'\n'; wanted - length as usize])?;
    file.sync_all()?;
    sync_name(spare)
}

/// Opens a spare to write it. After an exchange that is not synced, a power cut could make it the file again.
fn open_spare(path: &Path, spare: &Path) -> io::Result<File> {
    sync_name(path)?;
    File::open(spare, Access::Write)
}

/// Writes the text into the longer spare, and lets that take the place of the file.
fn write_to_spare(path: &Path, spares: &[PathBuf; 2], text: &[u8]) -> io::Result<()> {
    let lengths = [file_length(&spares[0])?, file_length(&spares[1])?];
    let spare = &spares[usize::from(lengths[1] > lengths[0])];
    let (file, old) = (open_spare(path, spare)?, file_system::facts(path)?);
    let mut padded = text.to_vec();
    padded.resize(text.len().max(file.length()? as usize), b'\n');
    old.iter().flat_map(|old| &old.permissions).try_for_each(|rights| file.set_permissions(rights))?;
    file.write_at(0, &padded)?;
    file.sync_all()?;
    match old {
        Some(_) => file_system::exchange(spare, path)?,
        None => file_system::rename(spare, path)?,
    }
    sync_name(path)?;
    unless_missing(file_system::unlink(&beside(path, SYNCED)?)).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::read_file;
    use crate::simulated::{Crash, DiskError, DiskFault, World};

    /// Returns the version that a file has, if it is whole.
    fn version_of(path: &str) -> Option<u8> {
        let bytes = read_file(path.as_ref()).ok()?;
        let version = *bytes.first().filter(|&&first| first >= b'a')?;
        (bytes.trim_ascii_end() == text(version)).then_some(version)
    }

    /// Each version is longer, and the third one needs a second block.
    fn text(version: u8) -> Vec<u8> {
        vec![version; 3_600 + 300 * usize::from(version - b'a')]
    }

    fn save(version: u8, durability: Durability) -> io::Result<()> {
        replace_reserved_file("a".as_ref(), &text(version), durability)
    }

    #[test]
    fn a_file_grows_on_a_full_disk_and_is_ordinary_again_when_there_is_room() {
        let world = World::new(1);
        let host = world.add_host();
        for version in b'a'..=b'm' {
            world.on(host, || save(version, Durability::PowerLoss)).expect("there is a reserve");
            world.crash(host, Crash::PowerLoss);
            assert_eq!(world.on(host, || version_of("a")), Some(version));
            world.set_disk_full(host, true);
        }
        world.set_disk_full(host, false);
        world.on(host, || save(b'n', Durability::Process)).expect("there is room");
        assert_eq!(world.on(host, || read_file("a".as_ref())).expect("it is there"), text(b'n'));
    }

    #[test]
    fn no_failed_call_and_no_power_cut_loses_a_version_that_was_synced() {
        let errors = [DiskError::Crash, DiskError::Io, DiskError::NoSpace];
        for seed in 0..2_000 {
            let world = World::new(seed);
            let host = world.add_host();
            world.on(host, || save(b'a', Durability::PowerLoss)).expect("the disk works");
            let (error, after) = (errors[seed as usize % errors.len()], world.random_below(120));
            world.set_disk_fault(host, Some(DiskFault { error, after, one_in: 1, times: 1 }));
            let (mut safe, mut has_failed) = (b'a', false);
            for version in b'b'..=b'b' + world.random_below(7) as u8 {
                world.set_disk_full(host, world.random_below(3) > 0);
                // After a failure, nobody knows what is on the disk.
                let syncs = has_failed || world.random_below(2) == 0;
                let durability = if syncs { Durability::PowerLoss } else { Durability::Process };
                has_failed = world.on(host, || save(version, durability)).is_err();
                safe = if syncs && !has_failed { version } else { safe };
            }
            world.crash(host, Crash::PowerLoss);
            world.set_disk_fault(host, None);
            let found = world.on(host, || version_of("a").or_else(|| version_of("a.synced")));
            assert!(found >= Some(safe), "seed {seed}: version {safe} was safe, and {found:?} is there");
        }
    }
}
