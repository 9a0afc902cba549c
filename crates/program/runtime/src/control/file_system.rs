//! The calls of the file system, one function for each. On a simulated host they go to the host's disk.
//!
//! `files.rs` and `data_file.rs` are made of these calls. So the simulator runs the same steps as a real node, and can fail each
//! of them. Only what follows a refusal of rights is left out, since a simulated disk has no rights.

use crate::simulated;
use crate::simulated::disk::{Disk, Inode, Kind};
use rustix::fs::{AtFlags, CWD, MemfdFlags, RenameFlags, linkat, memfd_create, renameat_with};
use std::fs::{self, Permissions, TryLockError};
use std::io::{self, Seek, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// What a file is opened for.
#[derive(Clone, Copy, Debug)]
pub enum Access {
    Read,
    /// Reading, and writing at any place.
    Write,
    /// Reading, and writing at the end.
    Append,
}

/// An open file.
#[derive(Debug)]
pub enum File {
    Real(fs::File),
    Simulated(Inode),
}

/// An open directory.
pub enum Directory {
    Real(fs::File),
    Simulated(PathBuf),
}

/// Makes a call on the disk of the simulated host. Returns `None` on a real machine.
fn simulate<R>(call: impl FnOnce(&mut Disk) -> R) -> Option<R> {
    simulated::here().map(|here| here.disk(call))
}

fn on_disk<R>(call: impl FnOnce(&mut Disk) -> R) -> R {
    simulate(call).expect("a simulated file is used on its host")
}

impl File {
    /// Makes a file. Fails if the name exists, also as a symbolic link.
    pub fn create_new(path: &Path) -> io::Result<File> {
        let real = || fs::File::options().read(true).write(true).create_new(true).open(path).map(File::Real);
        simulate(|disk| disk.create(path).map(File::Simulated)).unwrap_or_else(real)
    }

    /// Makes a file without a name in a directory. Fails where the file system has no such files.
    pub fn create_unnamed(directory: &Path) -> io::Result<File> {
        let real = || fs::File::options().write(true).custom_flags(libc::O_TMPFILE).open(directory);
        simulate(|disk| disk.create_unnamed().map(File::Simulated)).unwrap_or_else(|| real().map(File::Real))
    }

    /// Makes a file that is in memory only. On a simulated host, the faults of the disk hit it, too.
    pub fn create_in_memory() -> io::Result<File> {
        let real = || Ok(File::Real(memfd_create(c"ringslot", MemfdFlags::CLOEXEC)?.into()));
        simulate(|disk| disk.create_unnamed().map(File::Simulated)).unwrap_or_else(real)
    }

    pub fn open(path: &Path, access: Access) -> io::Result<File> {
        let (writes, appends) = (matches!(access, Access::Write), matches!(access, Access::Append));
        let real = || fs::File::options().read(true).write(writes).append(appends).open(path).map(File::Real);
        simulate(|disk| disk.open(path).map(File::Simulated)).unwrap_or_else(real)
    }

    /// Gives a name to a file that [`File::create_unnamed`] has made.
    pub fn give_name(&self, path: &Path) -> io::Result<()> {
        match self {
            File::Real(file) => {
                let open = format!("/proc/self/fd/{}", file.as_raw_fd());
                Ok(linkat(CWD, open, CWD, path, AtFlags::SYMLINK_FOLLOW)?)
            }
            File::Simulated(inode) => on_disk(|disk| disk.link(inode, path)),
        }
    }

    pub fn length(&self) -> io::Result<u64> {
        match self {
            File::Real(file) => file.metadata().map(|about| about.len()),
            File::Simulated(inode) => on_disk(|disk| disk.length(inode)),
        }
    }

    /// Writes at the end of a file that is new, or open for [`Access::Append`]. A failure may leave a part of the bytes there.
    pub fn append(&self, bytes: &[u8]) -> io::Result<()> {
        match self {
            File::Real(file) => (&*file).write_all(bytes),
            File::Simulated(inode) => on_disk(|disk| disk.write(inode, None, bytes)),
        }
    }

    /// Writes at a position of a file that is open for [`Access::Write`].
    pub fn write_at(&self, at: u64, bytes: &[u8]) -> io::Result<()> {
        match self {
            File::Real(file) => file.write_all_at(bytes, at),
            File::Simulated(inode) => on_disk(|disk| disk.write(inode, Some(at), bytes)),
        }
    }

    pub fn read_at(&self, at: u64, into: &mut [u8]) -> io::Result<()> {
        match self {
            File::Real(file) => file.read_exact_at(into, at),
            File::Simulated(inode) => on_disk(|disk| disk.read(inode, at, into)),
        }
    }

    /// Cuts the end off. The next append goes to the new end.
    pub fn truncate(&self, length: u64) -> io::Result<()> {
        match self {
            File::Real(file) => {
                file.set_len(length).and_then(|()| (&*file).seek(io::SeekFrom::Start(length))).map(drop)
            }
            File::Simulated(inode) => on_disk(|disk| disk.truncate(inode, length)),
        }
    }

    /// Brings the contents to the disk, and not the name.
    pub fn sync_data(&self) -> io::Result<()> {
        match self {
            File::Real(file) => file.sync_data(),
            File::Simulated(inode) => on_disk(|disk| disk.sync(inode)),
        }
    }

    /// Brings the contents and the permissions to the disk, and not the name.
    pub fn sync_all(&self) -> io::Result<()> {
        match self {
            File::Real(file) => file.sync_all(),
            File::Simulated(_) => self.sync_data(),
        }
    }

    /// Sets who may use the file. Simulated files have no permissions.
    pub fn set_permissions(&self, wanted: &Permissions) -> io::Result<()> {
        match self {
            File::Real(file) if file.metadata()?.permissions() != *wanted => {
                file.set_permissions(wanted.clone())
            }
            _ => Ok(()),
        }
    }
}

impl Directory {
    /// Opens the directory that has this file.
    pub fn of(file: &Path) -> io::Result<Directory> {
        let path = directory_of(file);
        let simulated = |disk: &mut Disk| disk.open_directory(path).map(Directory::Simulated);
        simulate(simulated).unwrap_or_else(|| fs::File::open(path).map(Directory::Real))
    }

    /// Brings the names in the directory to the disk. Some network file systems do not have this call, and need none.
    pub fn sync(&self) -> io::Result<()> {
        match self {
            Directory::Real(directory) => match directory.sync_all() {
                Err(error) if error.raw_os_error() == Some(libc::EINVAL) => Ok(()),
                synced => synced,
            },
            Directory::Simulated(path) => on_disk(|disk| disk.sync_directory(path)),
        }
    }
}

/// Returns the path of the directory that has this file.
pub fn directory_of(file: &Path) -> &Path {
    file.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// What a name stands for.
pub struct Facts {
    pub length: u64,
    pub is_directory: bool,
    /// The permissions of a regular file on a real machine.
    pub permissions: Option<Permissions>,
}

/// Returns what a name stands for, or `None` if it is not there. Follows symbolic links.
pub fn facts(path: &Path) -> io::Result<Option<Facts>> {
    let simulated = |kind| match kind {
        Kind::File { length } => Facts { length, is_directory: false, permissions: None },
        Kind::Directory => Facts { length: 0, is_directory: true, permissions: None },
    };
    let real = |about: fs::Metadata| Facts {
        length: about.len(),
        is_directory: about.is_dir(),
        permissions: about.is_file().then(|| about.permissions()),
    };
    let found = simulate(|disk| disk.kind(path).map(simulated));
    unless_missing(found.unwrap_or_else(|| fs::metadata(path).map(real)))
}

/// Turns the error "not found" into `None`.
pub fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Returns all of a file.
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    let simulated = |disk: &mut Disk| {
        let inode = disk.open(path)?;
        let mut bytes = vec![0; disk.length(&inode)? as usize];
        disk.read(&inode, 0, &mut bytes).map(|()| bytes)
    };
    simulate(simulated).unwrap_or_else(|| fs::read(path))
}

pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    simulate(|disk| disk.rename(from, to)).unwrap_or_else(|| fs::rename(from, to))
}

/// Lets two files change their names with each other.
pub fn exchange(one: &Path, other: &Path) -> io::Result<()> {
    let real = || Ok(renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE)?);
    simulate(|disk| disk.exchange(one, other)).unwrap_or_else(real)
}

/// Gives a file a second name. Follows symbolic links.
pub fn hard_link(from: &Path, to: &Path) -> io::Result<()> {
    let simulated = |disk: &mut Disk| disk.open(from).and_then(|inode| disk.link(&inode, to));
    simulate(simulated).unwrap_or_else(|| fs::hard_link(fs::canonicalize(from)?, to))
}

/// Returns whether two names are known to lead to one file. On a simulated host they never are.
pub fn is_same_file(one: &Path, other: &Path) -> bool {
    let identity = |path| fs::metadata(path).ok().map(|about| (about.dev(), about.ino()));
    simulated::here().is_none() && identity(one).is_some_and(|one| identity(other) == Some(one))
}

/// Returns whether a name is a symbolic link. A simulated disk has none.
pub fn is_symbolic_link(path: &Path) -> bool {
    simulated::here().is_none() && path.is_symlink()
}

pub fn unlink(path: &Path) -> io::Result<()> {
    simulate(|disk| disk.unlink(path)).unwrap_or_else(|| fs::remove_file(path))
}

pub fn create_directory(path: &Path) -> io::Result<()> {
    simulate(|disk| disk.create_directory(path)).unwrap_or_else(|| fs::create_dir(path))
}

/// Removes an empty directory.
pub fn remove_directory(path: &Path) -> io::Result<()> {
    simulate(|disk| disk.remove_directory(path)).unwrap_or_else(|| fs::remove_dir(path))
}

/// Returns how many more bytes the file system of a path takes, if it tells that. A simulated disk does not.
pub fn free_bytes(path: &Path) -> Option<u64> {
    let about = simulated::here().is_none().then(|| rustix::fs::statvfs(path))?.ok()?;
    (about.f_blocks > 0).then(|| about.f_bavail.saturating_mul(about.f_frsize))
}

/// Returns the latest time at which a file may have got its contents or its name, in unix milliseconds. Unlike [`modified_ms`],
/// this is new after `cp -p` or `mv`.
pub fn changed_ms(path: &Path) -> Option<u64> {
    /// The kernel's clock for files is up to one tick behind.
    const TICK_MS: i64 = 10;
    let real = || {
        let about = fs::metadata(path).ok()?;
        (about.ctime() * 1000 + about.ctime_nsec() / 1_000_000 + TICK_MS).try_into().ok()
    };
    simulate(|disk| disk.modified_ms(path)).unwrap_or_else(real)
}

/// Returns when a file was last written, in unix milliseconds.
pub fn modified_ms(path: &Path) -> Option<u64> {
    let real = || {
        let age = fs::metadata(path).ok()?.modified().ok()?.duration_since(std::time::UNIX_EPOCH).ok()?;
        age.as_millis().try_into().ok()
    };
    simulate(|disk| disk.modified_ms(path)).unwrap_or_else(real)
}

/// Returns the paths of all names in a directory.
pub fn list(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let real = || fs::read_dir(directory)?.map(|entry| entry.map(|entry| entry.path())).collect();
    simulate(|disk| disk.list(directory)).unwrap_or_else(real)
}

/// Locks a file, and makes it if need be. Returns `None` if the lock is taken. The lock ends when the file is closed, and on a
/// simulated host with the process.
pub fn lock(path: &Path) -> io::Result<Option<File>> {
    let real = || {
        let file = fs::File::options().create(true).truncate(false).read(true).write(true).open(path)?;
        match file.try_lock() {
            Ok(()) => Ok(Some(File::Real(file))),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(error),
        }
    };
    simulate(|disk| Ok(disk.lock(path)?.map(File::Simulated))).unwrap_or_else(real)
}
