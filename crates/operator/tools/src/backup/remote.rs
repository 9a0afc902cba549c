//! The copies of a series of backups on another machine, which the program rclone reaches.
//!
//! An object store cannot rename a directory. So the manifest is copied last and removed first: a copy that has one is complete.

use super::manifest::{self, Manifest};
use super::retention::Listing;
use std::error::Error;
use std::ffi::OsStr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::str::FromStr;

/// A directory as rclone names it, with the separator before a name at its end.
#[derive(Clone, Debug)]
pub struct Remote(String);

impl FromStr for Remote {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Remote, Self::Err> {
        if !text.split('/').next().is_some_and(|first| first.contains(':')) {
            return Err(
                "this is a path of this machine. A remote of rclone is like s3://bucket/path or name:path",
            );
        }
        Ok(Remote(if text.ends_with([':', '/']) { text.to_owned() } else { format!("{text}/") }))
    }
}

impl Remote {
    /// Returns where the backup with this name is.
    pub fn path(&self, name: &str) -> String {
        format!("{}{name}", self.0)
    }

    /// Copies a backup, and compares the copy with it by sizes and by the checksums that the remote has.
    pub fn upload(&self, backup: &Path, written: &Manifest, name: &str) -> Result<(), Box<dyn Error>> {
        // rclone may take a relative path with a colon for a remote.
        let (from, to) = (std::path::absolute(backup)?, self.path(name));
        let snapshots: Vec<&str> = written.files.iter().map(|file| file.name.as_str()).collect();
        for (filter, files) in [("--exclude", &snapshots[..]), ("--include", &[manifest::NAME])] {
            for action in ["copy", "check"] {
                rclone(&[action, filter, manifest::NAME], &[from.as_ref(), to.as_ref()])?;
            }
            // A filter in the environment hides a file from `copy` and from `check` alike.
            let arrived = rclone(&["lsf", "--files-only"], &[to.as_ref()])?;
            if let Some(file) = files.iter().find(|file| !arrived.lines().any(|line| line == **file)) {
                return Err(format!("rclone has not copied {file}. Remove filters such as RCLONE_MAX_SIZE from its environment.").into());
            }
        }
        Ok(())
    }

    /// Returns the directories that have files.
    pub fn list(&self) -> Result<Listing, Box<dyn Error>> {
        let files = rclone(&["lsf", "--recursive", "--files-only", "--max-depth=2"], &[self.0.as_ref()])?;
        let mut listing = Listing::new();
        for (directory, file) in files.lines().filter_map(|line| line.split_once('/')) {
            *listing.entry(directory.to_owned()).or_default() |= file == manifest::NAME;
        }
        Ok(listing)
    }

    /// Returns the text of a copy's manifest.
    pub fn manifest(&self, name: &str) -> Result<String, Box<dyn Error>> {
        rclone(&["cat"], &[format!("{}/{}", self.path(name), manifest::NAME).as_ref()])
    }

    /// Removes a copy. `rclone purge` is avoided, because it also destroys the versions that a bucket keeps of deleted objects.
    pub fn remove(&self, name: &str) -> Result<(), Box<dyn Error>> {
        let path = self.path(name);
        rclone(&["delete", "--include", manifest::NAME], &[path.as_ref()])?;
        rclone(&["delete"], &[path.as_ref()])?;
        // An object store has no directory left, and may say so with an error.
        let _ = rclone(&["rmdir"], &[path.as_ref()]);
        Ok(())
    }
}

/// Runs rclone, whose messages go to our standard error. Returns its output.
fn rclone(args: &[&str], paths: &[&OsStr]) -> Result<String, Box<dyn Error>> {
    let mut command = Command::new("rclone");
    command.args(args).arg("--").args(paths).stdin(Stdio::null()).stderr(Stdio::inherit());
    let output = command.output().map_err(|error| format!("--copy-to needs the program rclone: {error}"))?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => Err(format!("`rclone {}` has failed ({})", args[0], output.status).into()),
    }
}
