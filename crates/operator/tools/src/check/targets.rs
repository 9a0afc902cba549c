//! Finds what a path stands for.

use aof::{Manifest, Reader};
use replication::ReplicationId;
use std::error::Error;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// The names that servers use unless they are told otherwise.
const SNAPSHOT: &str = "dump.rdb";
const JOURNALS: &str = "appendonlydir";
/// The append-only file of a Redis before version 7.
const OLD_JOURNAL: &str = "appendonly.aof";
const MANIFEST: &str = ".manifest";

/// What is checked.
#[derive(Debug, PartialEq, Eq)]
pub enum Target {
    /// A single file.
    File(PathBuf),
    /// The files that a manifest names.
    Journal(PathBuf),
}

impl Target {
    /// Returns the path of the file or of the manifest.
    pub fn path(&self) -> &Path {
        match self {
            Target::File(path) | Target::Journal(path) => path,
        }
    }

    /// Returns the directory of the files.
    pub fn directory(&self) -> &Path {
        self.path().parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
    }

    /// Returns the name of the file or of the manifest.
    pub fn name(&self) -> &[u8] {
        self.path().file_name().unwrap_or_default().as_bytes()
    }

    /// Reads the manifest. The inner error is a text for the operator.
    pub fn manifest(&self) -> std::io::Result<Result<Manifest, String>> {
        let prefix = self.name().strip_suffix(MANIFEST.as_bytes()).unwrap_or(self.name());
        let text = fs::read(self.path())?;
        Ok(Manifest::parse(prefix, &text).map_err(|error| error.to_string()))
    }

    /// Returns the files behind the base of an AOF. A single file has none.
    pub fn increments(&self) -> Result<Vec<Target>, Box<dyn Error>> {
        if let Target::File(_) = self {
            return Ok(Vec::new());
        }
        let manifest = self.manifest()??;
        let increments = manifest.files().skip(usize::from(manifest.base().is_some()));
        Ok(increments
            .map(|file| Target::File(self.directory().join(OsStr::from_bytes(&file.name))))
            .collect())
    }
}

/// Returns what is to be checked. Fails with a text for the operator if there is nothing.
pub fn find(path: &Path) -> Result<Vec<Target>, String> {
    crate::input::refuse_unless_ordinary(path).map_err(|why| format!("{}: {why}.", path.display()))?;
    let kind = fs::metadata(path).map_err(|error| format!("{}: {error}", path.display()))?;
    if !kind.is_dir() {
        let is_manifest = path.as_os_str().as_bytes().ends_with(MANIFEST.as_bytes());
        return Ok(vec![if is_manifest { Target::Journal(path.into()) } else { Target::File(path.into()) }]);
    }
    let mut found = manifests(path)?;
    if found.is_empty() {
        let files = [SNAPSHOT, OLD_JOURNAL].map(|name| path.join(name)).into_iter();
        found.extend(files.filter(|file| file.is_file()).map(Target::File));
        let journals = path.join(JOURNALS);
        if journals.is_dir() {
            found.extend(manifests(&journals)?);
        }
    }
    if found.is_empty() {
        if let Some(hint) = crate::backup::point_to_latest(path) {
            return Err(format!("{} {hint}", path.display()));
        }
        return Err(format!(
            "{} has no manifest, no {SNAPSHOT} and no {JOURNALS}: name the file to check.",
            path.display()
        ));
    }
    Ok(found)
}

/// Returns the snapshots and AOFs of a data directory that [`find`] has not `found`, because `dbfilename` or `appenddirname` has
/// given them other names.
pub fn others(path: &Path, found: &[Target]) -> Result<Vec<Target>, String> {
    if !path.is_dir() || !manifests(path)?.is_empty() {
        return Ok(Vec::new());
    }
    let mut others = Vec::new();
    for entry in entries(path)? {
        if entry.is_dir() {
            // A directory that we may not read, such as lost+found, is none of the node's.
            others.extend(manifests(&entry).unwrap_or_default());
        } else if entry.is_file() && entry.extension().is_some_and(|extension| extension == "rdb") {
            others.push(Target::File(entry));
        }
    }
    others.retain(|other| !found.contains(other));
    Ok(others)
}

/// Returns the manifests in a directory, by name.
fn manifests(directory: &Path) -> Result<Vec<Target>, String> {
    let mut paths = entries(directory)?;
    paths.retain(|path| path.as_os_str().as_bytes().ends_with(MANIFEST.as_bytes()) && path.is_file());
    Ok(paths.into_iter().map(Target::Journal).collect())
}

/// Returns what is in a directory, by name. A temporary file is left of a crash, and says nothing.
fn entries(directory: &Path) -> Result<Vec<PathBuf>, String> {
    let listed = fs::read_dir(directory).and_then(|all| all.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = listed.map_err(|error| format!("{}: {error}", directory.display()))?;
    paths.retain(|path| !path.file_name().is_some_and(|name| name.as_bytes().starts_with(b"temp-")));
    paths.sort();
    Ok(paths)
}

/// Returns the replication id at the beginning of an append-only file of Ringslot. A node without replicas has none.
pub fn replication_id(start: &[u8]) -> Option<String> {
    let mut reader = Reader::new();
    reader.feed(start);
    match reader.next_piece() {
        Some(aof::Piece::History { id, .. }) if id != ReplicationId::NONE => Some(id.to_string()),
        _ => None,
    }
}
