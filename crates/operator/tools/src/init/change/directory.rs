//! The files of a set-up: they are read at once, changed in memory, and written all or not at all.
//!
//! ```text
//!     .change/new-N --> .change/list --> each file: to .change/old-N, and new-N in its place --> the list is removed
//! ```
//!
//! While the list exists, the change can be undone. A run that fails undoes it, and so does the next run after a crash.

use super::Outcome;
use crate::output;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Component, Path, PathBuf};

/// The parts of a set-up. Operators keep other things there, too, such as fetched backups.
const PARTS: [&str; 8] =
    ["README.txt", "ca.crt", "hosts", "removed", "secrets", "balancer", "backup", "mirror"];
/// Bounds against a link that leads in a circle, and against a stray snapshot.
const DEEPEST: usize = 6;
const LARGEST: u64 = 16 << 20;
const PENDING: &str = ".change";

type Files = BTreeMap<String, Vec<u8>>;

/// A directory that no other run of `init` can open meanwhile.
pub struct Directory {
    root: PathBuf,
    _lock: File,
    on_disk: Files,
    files: Files,
}

impl Directory {
    pub fn open(root: &Path) -> Outcome<Directory> {
        if !root.join("hosts").is_dir() {
            return Err("There is no folder hosts here. Run this command in the directory that `ringslot init` has written.".into());
        }
        let lock = File::open(root).map_err(|error| format!("cannot read this directory: {error}"))?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => "Another `ringslot init` is running in this directory.".to_owned(),
            TryLockError::Error(error) => format!("cannot lock this directory: {error}"),
        })?;
        undo(root).map_err(|error| format!("cannot undo the unfinished change in {PENDING}: {error}"))?;
        let mut files = Files::new();
        for part in PARTS.into_iter().filter(|part| root.join(part).exists()) {
            read(root, part, &mut files)?;
        }
        Ok(Directory { root: root.into(), _lock: lock, on_disk: files.clone(), files })
    }

    pub fn bytes(&self, path: &str) -> Option<&[u8]> {
        self.files.get(path).map(Vec::as_slice)
    }

    pub fn has(&self, path: &str) -> bool {
        self.files.contains_key(path)
    }

    /// Returns the text of a file. Fails if the file is missing, or is no UTF-8.
    pub fn text(&self, path: &str) -> Result<&str, String> {
        let bytes = self.bytes(path).ok_or_else(|| format!("The file {path} is missing."))?;
        config::lines::check(bytes).map_err(|why| format!("cannot read {path}: {why}"))?;
        str::from_utf8(bytes).map_err(|_| format!("cannot read {path}: save it as UTF-8"))
    }

    /// Returns the files below a folder, with their paths from there.
    pub fn below(&self, folder: &str) -> Vec<(String, Vec<u8>)> {
        let inner = |(path, bytes): (&String, &Vec<u8>)| {
            Some((path.strip_prefix(folder)?.strip_prefix('/')?.to_owned(), bytes.clone()))
        };
        self.files.iter().filter_map(inner).collect()
    }

    pub fn put(&mut self, path: impl Into<String>, bytes: impl Into<Vec<u8>>) {
        self.files.insert(path.into(), bytes.into());
    }

    pub fn remove(&mut self, path: &str) {
        self.files.remove(path);
    }

    /// Returns the paths of the files that are new, changed or removed.
    fn changed(&self) -> Vec<&str> {
        let all: BTreeSet<&str> = self.on_disk.keys().chain(self.files.keys()).map(String::as_str).collect();
        all.into_iter().filter(|&path| self.on_disk.get(path) != self.files.get(path)).collect()
    }

    /// Returns lines that name what changes. A folder stands for its files if all of them come or go.
    pub fn summary(&self) -> String {
        let whole = |path: &str, other: &Files| {
            let mut folders = path.match_indices('/').map(|(at, _)| &path[..=at]);
            folders.find(|folder| !other.keys().any(|it| it.starts_with(folder))).unwrap_or(path).to_owned()
        };
        let mut kinds: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
        for path in self.changed() {
            let (kind, name) = match (self.on_disk.contains_key(path), self.has(path)) {
                (false, _) => ("New", whole(path, &self.on_disk)),
                (_, false) => ("Removed", whole(path, &self.files)),
                _ => ("Changed", path.to_owned()),
            };
            kinds.entry(kind).or_default().insert(name);
        }
        kinds
            .into_iter()
            .map(|(kind, names)| format!("{kind}: {}\n", Vec::from_iter(names).join(" ")))
            .collect()
    }

    /// Writes the changes. If that fails, the directory is as it was.
    pub fn commit(&mut self) -> Outcome<()> {
        let written = self.prepare().and_then(|()| self.exchange(usize::MAX)).and_then(|()| {
            let list = self.root.join(PENDING).join("list");
            Ok(fs::remove_file(&list).and_then(|()| output::sync_directory_of(&list))?)
        });
        match (written, undo(&self.root)) {
            (Ok(()), _) => self.on_disk = self.files.clone(),
            (Err(why), Ok(())) => return Err(format!("{why}\nNothing has changed.").into()),
            (Err(why), Err(_)) => {
                return Err(format!("{why}\nThe next run undoes the unfinished change.").into());
            }
        }
        Ok(())
    }

    /// Writes the new files and the list, beside the set-up.
    fn prepare(&self) -> Outcome<()> {
        let pending = self.root.join(PENDING);
        DirBuilder::new()
            .mode(0o700)
            .create(&pending)
            .map_err(|error| format!("cannot write here: {error}"))?;
        let write = |name: String, bytes: &[u8]| -> Outcome<File> {
            let mut file = output::create(&pending.join(name))?;
            let written = file.write_all(bytes).and_then(|()| file.sync_all());
            Ok(written.map(|()| file).map_err(|error| format!("cannot write here: {error}"))?)
        };
        let mut list = Vec::new();
        for (number, path) in self.changed().into_iter().enumerate() {
            let old = fs::symlink_metadata(self.root.join(path)).ok();
            match &old {
                Some(_) if !self.on_disk.contains_key(path) => return Err(format!("{path} exists.").into()),
                Some(old) if old.is_symlink() && self.has(path) => {
                    return Err(format!(
                        "{path} has to change, and is a symbolic link. Put the file in its place."
                    )
                    .into());
                }
                _ => {}
            }
            if let Some(bytes) = self.bytes(path) {
                let file = write(format!("new-{number}"), bytes)?;
                old.as_ref().map(|old| file.set_permissions(old.permissions())).transpose()?;
            }
            list.push((path, old.is_some()));
        }
        write("whole-list".into(), &serde_json::to_vec(&list)?)?;
        fs::rename(pending.join("whole-list"), pending.join("list"))?;
        Ok(output::sync_directory_of(&pending.join("list"))?)
    }

    /// Puts so many of the new files into their places.
    fn exchange(&self, count: usize) -> Outcome<()> {
        let pending = self.root.join(PENDING);
        for (number, path) in self.changed().into_iter().enumerate().take(count) {
            let place = self.root.join(path);
            let exchange = || -> io::Result<()> {
                if self.on_disk.contains_key(path) {
                    fs::rename(&place, pending.join(format!("old-{number}")))?;
                }
                if self.has(path) {
                    return put_in_place(&pending.join(format!("new-{number}")), &place);
                }
                remove_empty_folders(&self.root, path);
                Ok(())
            };
            exchange().map_err(|error| format!("cannot write {path}: {error}"))?;
        }
        Ok(())
    }
}

fn read(root: &Path, path: &str, files: &mut Files) -> Result<(), String> {
    let (place, failure) = (root.join(path), |error: io::Error| format!("cannot read {path}: {error}"));
    if path.split('/').count() > DEEPEST {
        return Err(format!("{path} is too deep in folders for a set-up. Move it away."));
    } else if place.is_dir() {
        for entry in place.read_dir().map_err(failure)? {
            let name = entry.map_err(failure)?.file_name();
            let name = name.to_str().ok_or_else(|| format!("A name in {path} is no UTF-8."))?;
            read(root, &format!("{path}/{name}"), files)?;
        }
    } else if place.is_file() {
        let mut bytes = Vec::new();
        File::open(&place).and_then(|file| file.take(LARGEST).read_to_end(&mut bytes)).map_err(failure)?;
        if bytes.len() as u64 == LARGEST {
            return Err(format!("{path} is too large for a file of a set-up. Move it away."));
        }
        files.insert(path.into(), bytes);
    }
    Ok(())
}

fn put_in_place(file: &Path, place: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(place.parent().unwrap_or(place))?;
    fs::rename(file, place)?;
    output::sync_directory_of(place)
}

fn remove_empty_folders(root: &Path, path: &str) {
    for (at, _) in path.rmatch_indices('/') {
        // A folder that has other files stays.
        let _ = fs::remove_dir(root.join(&path[..at]));
    }
}

/// Takes back a change that has a list, and removes what is left of any change. This may be interrupted, too.
fn undo(root: &Path) -> io::Result<()> {
    let pending = root.join(PENDING);
    if !pending.exists() {
        return Ok(());
    }
    let list: Vec<(String, bool)> = match fs::read(pending.join("list")) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        read => serde_json::from_slice(&read?)?,
    };
    for (number, (path, has_existed)) in list.iter().enumerate() {
        let (old, place) = (pending.join(format!("old-{number}")), root.join(path));
        if !Path::new(path).components().all(|part| matches!(part, Component::Normal(_))) {
            return Err(io::Error::other("its list names a file outside of the set-up"));
        } else if fs::symlink_metadata(&old).is_ok() {
            put_in_place(&old, &place)?;
        } else if !has_existed {
            place.is_file().then(|| fs::remove_file(&place)).transpose()?;
            remove_empty_folders(root, path);
        }
    }
    // The list goes first: it must not outlast a crash that leaves the folder half removed.
    (!list.is_empty()).then(|| fs::remove_file(pending.join("list"))).transpose()?;
    fs::remove_dir_all(pending)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changed(root: &Path) -> Directory {
        let mut files = Directory::open(root).expect("a set-up");
        files.put("hosts/a/ringslot.conf", "new");
        files.remove("hosts/b/ringslot.conf");
        files.put("removed/b/ringslot.conf", "b");
        files
    }

    #[test]
    fn a_change_that_is_cut_off_anywhere_is_undone_by_the_next_run() {
        let root = tempfile::tempdir().expect("a directory");
        for host in ["a", "b"] {
            fs::create_dir_all(root.path().join("hosts").join(host)).expect("our own directory");
            fs::write(root.path().join(format!("hosts/{host}/ringslot.conf")), host).expect("our own file");
        }
        let before = changed(root.path()).on_disk;
        for count in 0..=3 {
            let files = changed(root.path());
            files.prepare().and_then(|()| files.exchange(count)).expect("the disk works");
            assert!(Directory::open(root.path()).is_err(), "it is locked");
            drop(files);
            assert_eq!(Directory::open(root.path()).expect("a set-up").on_disk, before, "{count}");
            assert_eq!(root.path().read_dir().expect("a directory").count(), 1);
        }
        let mut files = changed(root.path());
        assert_eq!(files.summary(), "Changed: hosts/a/ringslot.conf\nNew: removed/\nRemoved: hosts/b/\n");
        files.commit().expect("the disk works");
        let wanted = files.files.clone();
        drop(files);
        assert_eq!(Directory::open(root.path()).expect("a set-up").on_disk, wanted);
        assert!(!root.path().join("hosts/b").exists() && !root.path().join(PENDING).exists());
    }
}
