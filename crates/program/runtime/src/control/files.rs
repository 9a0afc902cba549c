//! Files of the control plane. Ordinary blocking calls: from a task they go through `Ctx::spawn_blocking`,
//! which the backend's own files would do for most calls anyway, and at start-up there is no executor yet.

use super::data_file::{rename_file, sync_name};
use super::file_system::{self, File, directory_of, unless_missing};
use std::ffi::OsString;
use std::fs::{OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// The failure that the new contents must survive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Durability {
    /// The end of the process: after a power cut the old contents may be there again, or half of the new ones. The last
    /// file that was synced is kept beside it, with [`SYNCED`] added to its name. If there is none, the old file must be on
    /// the disk.
    Process,
    /// A power cut: it is on the disk.
    PowerLoss,
}

/// Added to the name of a file, this names the copy of its last synced contents.
pub const SYNCED: &str = ".synced";

/// Replaces a text file by new contents: readers see all of the old or all of the new, and so does a process that
/// starts after a crash. After a failure the file has the old contents, or the new ones without their durability.
///
/// Where the folder takes no new file and the old file can be written (both belong to root, or the file alone is
/// mounted into a container), the contents are written in place. Then a power cut may tear the file.
pub fn replace_file(path: &Path, contents: &[u8], durability: Durability) -> io::Result<()> {
    replace(path, contents, durability, None)
}

/// Like [`replace_file`], for a file with secrets. If it is new, only its owner may read it.
pub fn replace_secret_file(path: &Path, contents: &[u8]) -> io::Result<()> {
    replace(path, contents, Durability::PowerLoss, Some(&Permissions::from_mode(0o600)))
}

fn replace(
    path: &Path,
    contents: &[u8],
    durability: Durability,
    if_new: Option<&Permissions>,
) -> io::Result<()> {
    // In the same directory, since a rename does not cross file systems.
    let temporary = beside(path, &format!(".tmp-{}", std::process::id()))?;
    let result = write_then_rename(path, &temporary, contents, durability, if_new);
    let Err(error) = result else { return Ok(()) };
    // The error to tell of is the first one.
    let _ = file_system::unlink(&temporary);
    use io::ErrorKind::{CrossesDevices, PermissionDenied, ReadOnlyFilesystem, ResourceBusy};
    match error.kind() {
        PermissionDenied | ReadOnlyFilesystem | ResourceBusy | CrossesDevices => {
            write_in_place(path, contents).map_err(|_| error)
        }
        _ => Err(error),
    }
}

/// Overwrites a file that exists. The new text and blank lines over the rest of the old one go out in one write, so
/// that there is no moment at which the file is empty or ends with a part of the old text.
fn write_in_place(path: &Path, contents: &[u8]) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).open(path)?;
    let mut text = contents.to_vec();
    text.resize(contents.len().max(file.metadata()?.len() as usize), b'\n');
    file.write_all(&text)?;
    file.sync_all()?;
    file.set_len(contents.len() as u64)?;
    file.sync_all()
}

/// All of a file.
pub fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    file_system::read(path)
}

fn write_then_rename(
    path: &Path,
    temporary: &Path,
    contents: &[u8],
    durability: Durability,
    if_new: Option<&Permissions>,
) -> io::Result<()> {
    let synced = beside(path, SYNCED)?;
    let old = file_system::facts(path)?.filter(|old| !old.is_directory);
    let rights = old.as_ref().and_then(|old| old.permissions.as_ref()).or(if_new);
    // A file that gets its name when it is complete takes half the time. Not every file system has such files.
    let file = write_unnamed(temporary, rights, contents).or_else(|_| {
        // What a killed process has left under this name may be the last synced file, too.
        unless_missing(file_system::unlink(temporary))?;
        fill(File::create_new(temporary)?, rights, contents)
    })?;
    // The new name may reach the disk before the contents do. Where the old file cannot be kept, the new one is synced.
    if durability == Durability::Process && old.is_some() && keep_synced(path, &synced)? {
        // A file that a rename replaces has ext4 write the new one to the disk at once, which takes several times as long as
        // all the rest. Two files that change their names do not.
        return match file_system::exchange(temporary, path) {
            Ok(()) => file_system::unlink(temporary),
            Err(_) => file_system::rename(temporary, path),
        };
    }
    file.sync_all()?;
    rename_file(temporary, path)?;
    unless_missing(file_system::unlink(&synced)).map(drop)
}

/// Gives a file its second name, which survives a power cut. Returns whether the last synced file has that name. If the file
/// is not synced itself, its predecessor is kept already.
fn keep_synced(path: &Path, synced: &Path) -> io::Result<bool> {
    if file_system::facts(synced)?.is_some() {
        return Ok(true);
    }
    // Not every file system has hard links.
    match file_system::hard_link(path, synced) {
        Ok(()) => sync_name(synced).map(|()| true),
        Err(_) => Ok(false),
    }
}

fn write_unnamed(path: &Path, rights: Option<&Permissions>, contents: &[u8]) -> io::Result<File> {
    let file = fill(File::create_unnamed(directory_of(path))?, rights, contents)?;
    file.give_name(path).map(|()| file)
}

/// Writes a new file. One that replaces a file with passwords stays closed to others.
fn fill(file: File, rights: Option<&Permissions>, contents: &[u8]) -> io::Result<File> {
    rights.map(|rights| file.set_permissions(rights)).transpose()?;
    file.append(contents).map(|()| file)
}

/// The path of a file in the same directory, with something added to the name.
pub(super) fn beside(path: &Path, added: &str) -> io::Result<PathBuf> {
    let mut name = OsString::from(path.file_name().ok_or(io::ErrorKind::InvalidInput)?);
    name.push(added);
    Ok(path.with_file_name(name))
}

/// A file held for this process alone, as long as the value lives.
#[derive(Debug)]
pub struct FileLock(#[allow(dead_code, reason = "held, not used: closing it gives the lock up")] File);

/// Locks a file, making it if need be. None where another process (or another lock of this one) holds it.
pub fn lock_file(path: &Path) -> io::Result<Option<FileLock>> {
    Ok(file_system::lock(path)?.map(FileLock))
}
