//! Files that hold a node's data: snapshots and journals. They grow, and are read at any place. These are plain blocking
//! calls, like those of `files.rs`.
//!
//! ```text
//!     create --> append .. append --> sync --> rename_file: the file has its name, and survives a power cut
//! ```
//!
//! On a simulated host the files are the host's own.

use crate::simulated;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// To free a file of more bytes takes the kernel milliseconds, and tenths of a second for each gigabyte.
const FREED_AT_ONCE: u64 = 16 << 20;

/// An open file.
#[derive(Debug)]
pub struct DataFile {
    /// The file; none on a simulated host.
    file: Option<File>,
    path: PathBuf,
    length: u64,
}

impl DataFile {
    /// Makes an empty file. A file of this name that is there loses its contents.
    pub fn create(path: &Path) -> io::Result<DataFile> {
        let file = match simulated::here() {
            Some(here) => {
                here.disk(|disk| disk.create(path));
                None
            }
            None => Some(File::options().read(true).write(true).create(true).truncate(true).open(path)?),
        };
        Ok(DataFile { file, path: path.to_owned(), length: 0 })
    }

    /// Makes a file without a name. The kernel deletes it when it is closed. `path` is its name for a moment.
    pub fn unnamed(path: &Path) -> io::Result<DataFile> {
        let file = File::options().read(true).write(true).create_new(true).open(path)?;
        std::fs::remove_file(path)?;
        Ok(DataFile { file: Some(file), path: path.to_owned(), length: 0 })
    }

    /// Opens a file that is there, to read it and to append to it.
    pub fn open(path: &Path) -> io::Result<DataFile> {
        let (file, length) = match simulated::here() {
            Some(here) => (None, here.disk(|disk| disk.read(path))?.len() as u64),
            None => {
                let file = OpenOptions::new().read(true).append(true).open(path);
                // A file that may only be read can still be loaded.
                let file = file.or_else(|_| File::open(path))?;
                let length = file.metadata()?.len();
                (Some(file), length)
            }
        };
        Ok(DataFile { file, path: path.to_owned(), length })
    }

    /// Returns how many bytes the file has.
    pub fn length(&self) -> u64 {
        self.length
    }

    /// Returns the name with which the file was opened.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Appends bytes. If that fails half-way, the half is cut off again, so that the file stays a row of whole writes. If
    /// even that fails, the file must not be used any more.
    pub fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        if let Some(file) = &mut self.file {
            if let Err(error) = file.write_all(bytes) {
                self.truncate(self.length)?;
                return Err(error);
            }
        } else if let Some(here) = simulated::here() {
            here.disk(|disk| disk.append(&self.path, bytes))?;
        }
        self.length += bytes.len() as u64;
        Ok(())
    }

    /// Cuts the end of the file off.
    pub fn truncate(&mut self, length: u64) -> io::Result<()> {
        if let Some(file) = &mut self.file {
            file.set_len(length)?;
            // A file that `create` made is written where its position is.
            io::Seek::seek(file, io::SeekFrom::Start(length))?;
        } else if let Some(here) = simulated::here() {
            here.disk(|disk| disk.truncate(&self.path, length))?;
        }
        self.length = length;
        Ok(())
    }

    /// Brings the contents to the disk. After a failure, nobody knows which of them are there: the file must not be
    /// trusted any more.
    pub fn sync(&self) -> io::Result<()> {
        match &self.file {
            Some(file) => file.sync_data(),
            None => simulated::here().map_or(Ok(()), |here| here.disk(|disk| disk.sync(&self.path))),
        }
    }

    /// Returns up to `length` bytes from the position `at` on; fewer only at the end of the file.
    pub fn read_at(&self, at: u64, length: usize) -> io::Result<Vec<u8>> {
        let length = length.min(usize::try_from(self.length.saturating_sub(at)).unwrap_or(usize::MAX));
        let mut bytes = vec![0; length];
        if let Some(file) = &self.file {
            file.read_exact_at(&mut bytes, at)?;
        } else if let Some(here) = simulated::here() {
            let whole = here.disk(|disk| disk.read(&self.path))?;
            let end = whole.get(at as usize..at as usize + length);
            bytes.copy_from_slice(end.ok_or(io::ErrorKind::UnexpectedEof)?);
        }
        Ok(bytes)
    }
}

/// Gives a file another name, in place of a file that has it. The new name survives a power cut. Whether the contents do
/// depends on [`DataFile::sync`].
pub fn rename_file(from: &Path, to: &Path) -> io::Result<()> {
    if let Some(here) = simulated::here() {
        return here.disk(|disk| disk.rename(from, to));
    }
    std::fs::rename(from, to)?;
    sync_directory_of(to)
}

/// Brings a file and its name to the disk. A process that was killed may have left them in the system's memory only, where the
/// next process finds them, and a power cut loses them.
pub fn sync_file(path: &Path) -> io::Result<()> {
    if let Some(here) = simulated::here() {
        return here.disk(|disk| disk.sync(path));
    }
    File::open(path)?.sync_all()?;
    sync_directory_of(path)
}

/// Copies a file. The copy is on the disk, and may share the contents with the file, which must not be changed then.
pub fn copy_file(from: &Path, to: &Path) -> io::Result<()> {
    if let Some(here) = simulated::here() {
        return here.disk(|disk| {
            let contents = disk.read(from)?;
            disk.replace(to, &contents, true);
            Ok(())
        });
    }
    if std::fs::hard_link(from, to).is_ok() {
        return Ok(());
    }
    std::fs::copy(from, to)?;
    File::open(to)?.sync_all()
}

/// Deletes a file. Its name is gone at once, and the space of a large one a moment later.
pub fn remove_file(path: &Path) -> io::Result<()> {
    if let Some(here) = simulated::here() {
        return here.disk(|disk| disk.remove(path));
    }
    let is_large = std::fs::metadata(path).is_ok_and(|about| about.len() > FREED_AT_ONCE);
    let kept_open = is_large.then(|| File::open(path));
    std::fs::remove_file(path)?;
    if let Some(file) = kept_open {
        // The kernel frees the space when the file is closed. If there is no thread for that, it is closed here.
        let _ = std::thread::Builder::new().name("delete".into()).spawn(move || drop(file));
    }
    Ok(())
}

/// Makes a directory, unless it is there. Its name survives a power cut.
pub fn make_directory(path: &Path) -> io::Result<()> {
    if simulated::here().is_some() {
        return Ok(());
    }
    match std::fs::create_dir(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && path.is_dir() => Ok(()),
        made => made.and_then(|()| sync_directory_of(path)),
    }
}

/// Returns the paths of the files in a directory, in no order. A directory that is not there has none.
pub fn list_files(directory: &Path) -> io::Result<Vec<PathBuf>> {
    if let Some(here) = simulated::here() {
        return Ok(here.disk(|disk| disk.list(directory)));
    }
    match std::fs::read_dir(directory) {
        Ok(entries) => entries.map(|entry| entry.map(|entry| entry.path())).collect(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

/// Returns how many bytes a file has, or `None` if it is not there.
pub fn file_length(path: &Path) -> io::Result<Option<u64>> {
    let length = match simulated::here() {
        Some(here) => here.disk(|disk| disk.read(path)).map(|bytes| bytes.len() as u64),
        None => std::fs::metadata(path).map(|about| about.len()),
    };
    match length {
        Ok(length) => Ok(Some(length)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

fn sync_directory_of(path: &Path) -> io::Result<()> {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    File::open(parent.unwrap_or(Path::new("."))).and_then(|directory| directory.sync_all())
}
