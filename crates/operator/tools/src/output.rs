//! Names and files that the tools write.

use std::error::Error;
use std::fs::{self, File};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// Returns the path of something new, without a slash at its end. Fails if the name is taken, also by a symbolic link.
pub fn new_path(wanted: &Path) -> Result<PathBuf, Box<dyn Error>> {
    refuse_unless_local(wanted)?;
    let path: PathBuf = wanted.components().collect();
    if fs::symlink_metadata(&path).is_ok() {
        return Err(format!("{} exists: choose another name.", wanted.display()).into());
    }
    match path.file_name() {
        Some(_) => Ok(path),
        None => Err(format!("{} does not end with a name.", wanted.display()).into()),
    }
}

/// Fails if the user means another machine or standard output. A local file with that name would look like a success.
pub fn refuse_unless_local(path: &Path) -> Result<(), Box<dyn Error>> {
    if is_remote(path) || path == Path::new("-") {
        return Err(format!(
            "{0} is no path of this machine. `ringslot backup --to DIRECTORY --keep N --copy-to REMOTE` copies backups to S3 \
             and the like. If you mean a local name, write ./{0}",
            path.display()
        )
        .into());
    }
    Ok(())
}

/// Returns whether a path is a URL, or begins with a host or a remote as for scp and rclone. The colon of a time does not count.
pub fn is_remote(path: &Path) -> bool {
    let text = path.to_string_lossy();
    let first = text.split('/').next().unwrap_or_default();
    first.split_once(':').is_some_and(|(before, after)| {
        let around = before.bytes().rev().take(2).chain(after.bytes().take(2));
        around.filter(u8::is_ascii_digit).count() < 4
    })
}

/// Creates a new file that only its owner can read, because it has the data of others. A file that has this name loses the name,
/// and keeps its contents: it may have other names.
pub fn create(path: &Path) -> Result<File, Box<dyn Error>> {
    // If the name stays, the next call tells so.
    let _ = fs::remove_file(path);
    let created = File::options().write(true).create_new(true).mode(0o600).open(path);
    created.map_err(|error| format!("cannot write {}: {error}", path.display()).into())
}

/// Returns the path with another ending after its own.
pub fn with_ending(path: &Path, ending: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".");
    name.push(ending);
    name.into()
}

/// Brings the names in the directory of this file to the disk.
pub fn sync_directory_of(path: &Path) -> std::io::Result<()> {
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    File::open(directory)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remotes_are_told_from_local_names() {
        for remote in ["s3://bucket/a", "s3:2027/a", "store:", ":s3:bucket", "me@10.0.0.12:/backups"] {
            assert!(is_remote(Path::new(remote)), "{remote}");
        }
        for local in ["monday", "2027-01-31T03:15:00+00:00", "./s3:a", "/backups/node:6379", ""] {
            assert!(!is_remote(Path::new(local)), "{local}");
        }
    }
}
