//! Files that hold a node's data: snapshots and journals. They grow, and are read at any place. These are ordinary blocking
//! calls, like those of `files.rs`.
//!
//! ```text
//!     create --> append .. append --> sync --> rename_file: the file has its name, and survives a power cut
//! ```

use super::file_system::{self, Access, Directory, File, unless_missing};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// To free a file of more bytes takes the kernel milliseconds, and tenths of a second for each gigabyte.
const FREED_AT_ONCE: u64 = 16 << 20;
/// Bytes that are copied at once.
const BLOCK: usize = 1 << 20;

/// An open file.
#[derive(Debug)]
pub struct DataFile {
    file: Arc<File>,
    path: PathBuf,
    length: u64,
    /// Whether a part of an append that failed may stand behind `length`.
    has_rest: bool,
}

/// Brings the first bytes of a [`DataFile`] to the disk on another thread, while the file grows.
#[derive(Debug)]
pub struct Syncer {
    file: Arc<File>,
    length: u64,
}

impl Syncer {
    /// Returns how many bytes the file had when this was made.
    pub fn length(&self) -> u64 {
        self.length
    }

    /// Does the same as [`DataFile::sync`] for these bytes. A failure is reported here or there, and not to both.
    pub fn sync(self) -> io::Result<()> {
        self.file.sync_data()
    }
}

impl DataFile {
    /// Makes an empty file. A file that has this name loses the name, and keeps its contents: it may have other names.
    pub fn create(path: &Path) -> io::Result<DataFile> {
        let file = match File::create_new(path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                unless_missing(remove_file(path))?;
                File::create_new(path)?
            }
            made => made?,
        };
        Ok(DataFile { file: Arc::new(file), path: path.to_owned(), length: 0, has_rest: false })
    }

    /// Makes a file without a name. The kernel deletes it when it is closed. `path` is its name for a moment.
    pub fn unnamed(path: &Path) -> io::Result<DataFile> {
        let file = DataFile::create(path)?;
        file_system::unlink(path).map(|()| file)
    }

    /// Makes a file that is in memory only, and has no name. The kernel frees it when it is closed.
    pub fn in_memory() -> io::Result<DataFile> {
        Ok(DataFile {
            file: Arc::new(File::create_in_memory()?),
            path: PathBuf::new(),
            length: 0,
            has_rest: false,
        })
    }

    /// Opens a file that is there, to read it.
    pub fn open(path: &Path) -> io::Result<DataFile> {
        DataFile::open_for(path, Access::Read)
    }

    /// Opens a file that is there, to read it and to append to it.
    pub fn open_to_append(path: &Path) -> io::Result<DataFile> {
        DataFile::open_for(path, Access::Append)
    }

    fn open_for(path: &Path, access: Access) -> io::Result<DataFile> {
        let file = File::open(path, access)?;
        Ok(DataFile { length: file.length()?, file: Arc::new(file), path: path.to_owned(), has_rest: false })
    }

    /// Returns a second handle, to read the bytes that the file has now while it grows.
    pub fn reader(&self) -> DataFile {
        DataFile {
            file: Arc::clone(&self.file),
            path: self.path.clone(),
            length: self.length,
            has_rest: false,
        }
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
    /// the cut fails, too, the next append or sync begins with it.
    pub fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.append_parts(&[bytes])
    }

    /// Does the same as [`DataFile::append`] with one system call for each part. A failure cuts off all of them.
    pub fn append_parts(&mut self, parts: &[&[u8]]) -> io::Result<()> {
        self.cut_rest()?;
        if let Err(error) = parts.iter().try_for_each(|part| self.file.append(part)) {
            self.has_rest = true;
            // The error to tell of is the first one.
            let _ = self.cut_rest();
            return Err(error);
        }
        self.length += parts.iter().map(|part| part.len() as u64).sum::<u64>();
        Ok(())
    }

    /// Overwrites the first bytes of a file that [`DataFile::create`] has made.
    pub fn replace_start(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_at(0, bytes)
    }

    fn cut_rest(&mut self) -> io::Result<()> {
        match self.has_rest {
            true => self.truncate(self.length),
            false => Ok(()),
        }
    }

    /// Cuts the end of the file off.
    pub fn truncate(&mut self, length: u64) -> io::Result<()> {
        self.file.truncate(length)?;
        (self.length, self.has_rest) = (length, false);
        Ok(())
    }

    /// Brings the contents to the disk. After a failure, nobody knows which of them are there, and the next call succeeds
    /// without them: the file must not be trusted any more.
    pub fn sync(&mut self) -> io::Result<()> {
        self.cut_rest()?;
        self.file.sync_data()
    }

    /// Returns a way to bring the present contents to the disk on another thread.
    pub fn syncer(&self) -> Syncer {
        Syncer { file: Arc::clone(&self.file), length: self.length }
    }

    /// Writes the bytes from the position `from` on once more, so that the next [`DataFile::sync`] brings them to the disk.
    /// After an fsync that failed, in whichever process, Linux takes their pages for clean and goes on showing them. Does
    /// nothing to a file that may not be written in place.
    pub fn write_again(&self, from: u64) -> io::Result<()> {
        let file = match File::open(&self.path, Access::Write) {
            Err(error) if is_forbidden(&error) => return Ok(()),
            file => file?,
        };
        self.blocks(from).zip((from..).step_by(BLOCK)).try_for_each(|(block, at)| file.write_at(at, &block?))
    }

    /// Returns the bytes from the position `from` to the end of the file, a block at a time.
    pub fn blocks(&self, from: u64) -> impl Iterator<Item = io::Result<Vec<u8>>> + '_ {
        (from..self.length).step_by(BLOCK).map(|at| self.read_at(at, BLOCK))
    }

    /// Copies the bytes from the position `from` on to a new file, and brings its contents to the disk. The two share nothing.
    pub fn copy_to(&self, from: u64, to: &Path) -> io::Result<()> {
        let mut copy = DataFile::create(to)?;
        self.blocks(from).try_for_each(|block| copy.append(&block?))?;
        copy.sync()
    }

    /// Returns up to `length` bytes from the position `at` on; fewer only at the end of the file.
    pub fn read_at(&self, at: u64, length: usize) -> io::Result<Vec<u8>> {
        let length = length.min(usize::try_from(self.length.saturating_sub(at)).unwrap_or(usize::MAX));
        let mut bytes = vec![0; length];
        self.file.read_at(at, &mut bytes).map(|()| bytes)
    }
}

/// Returns whether an error says that a file or directory may not be changed.
pub fn is_forbidden(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem)
}

/// Returns whether an error says that there is no room for more bytes.
pub fn lacks_room(error: &io::Error) -> bool {
    use io::ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
    matches!(error.kind(), StorageFull | QuotaExceeded | FileTooLarge)
}

/// Gives a file another name, in place of a file that has it. The new name survives a power cut. Whether the contents do
/// depends on [`DataFile::sync`]. After a failure the file may have either name, and after a power cut the other one.
pub fn rename_file(from: &Path, to: &Path) -> io::Result<()> {
    let directory = Directory::of(to)?;
    file_system::rename(from, to)?;
    directory.sync()
}

/// Moves a file to another directory, which may be on another file system. If a rename cannot do that, the file is copied under
/// the name `temporary` in that directory. Whatever fails, at least one of the two names has the whole file.
pub fn move_file(from: &Path, to: &Path, temporary: &Path) -> io::Result<()> {
    // In another directory, a relative symbolic link would mean another file.
    if !file_system::is_symbolic_link(from) {
        match rename_file(from, to) {
            Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {}
            renamed => return renamed,
        }
    }
    copy_file(from, to, temporary)?;
    remove_file(from)
}

/// Copies a file under the name `temporary`, and then gives the copy the name `to`, which may be that of the file itself.
pub fn copy_file(from: &Path, to: &Path, temporary: &Path) -> io::Result<()> {
    let copied = DataFile::open(from)?.copy_to(0, temporary).and_then(|()| rename_file(temporary, to));
    copied.inspect_err(|_| drop(remove_file(temporary)))
}

/// Brings the name of a file to the disk, and all other names of its directory. A process that was killed may have left them
/// in the system's memory only, where the next process finds them, and a power cut loses them.
pub fn sync_name(path: &Path) -> io::Result<()> {
    Directory::of(path)?.sync()
}

/// Gives a file a second name, and brings its contents to the disk. A change of the contents concerns both names.
pub fn link_file(from: &Path, to: &Path) -> io::Result<()> {
    DataFile::open(from)?.sync()?;
    file_system::hard_link(from, to)
}

/// Deletes a file. Its name is gone at once, and the space of a large one a moment later.
pub fn remove_file(path: &Path) -> io::Result<()> {
    let is_large = file_length(path).is_ok_and(|length| length > Some(FREED_AT_ONCE));
    let kept_open = is_large.then(|| File::open(path, Access::Read));
    file_system::unlink(path)?;
    if let Some(file) = kept_open {
        // The kernel frees the space when the file is closed. If there is no thread for that, it is closed here.
        let _ = std::thread::Builder::new().name("delete".into()).spawn(move || drop(file));
    }
    Ok(())
}

/// Makes a directory, unless it is there. Its name survives a power cut.
pub fn make_directory(path: &Path) -> io::Result<()> {
    let Err(error) = file_system::create_directory(path) else { return sync_name(path) };
    if !file_system::facts(path)?.is_some_and(|found| found.is_directory) {
        return Err(error);
    }
    // An earlier call may have ended between its two steps. It cannot have, where the parent may not even be read.
    match sync_name(path) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        synced => synced,
    }
}

/// Returns the paths of the files in a directory, in no order. A directory that is not there has none.
pub fn list_files(directory: &Path) -> io::Result<Vec<PathBuf>> {
    Ok(unless_missing(file_system::list(directory))?.unwrap_or_default())
}

/// Returns how many bytes a file has, or `None` if it is not there.
pub fn file_length(path: &Path) -> io::Result<Option<u64>> {
    Ok(file_system::facts(path)?.map(|found| found.length))
}
