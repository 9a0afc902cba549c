//! `ringslot backup --keep`: one run of the backups by schedule.
//!
//! ```text
//!     next.partial: write --> check --> copy to the remote --> the backup gets its name --> metric --> remove old backups
//! ```
//!
//! 1. No older backup is removed before the new one is checked and copied.
//! 2. A run that fails before that discards its own backup, so that a remote which is down does not fill the disk.
//! 3. The metric exists from the first run on, so that a series which never succeeds raises the alert, too.
//! 4. A backup without keys replaces only backups without keys, because its cluster may have lost the data.

use super::remote::Remote;
use super::retention::{is_of_series, name_at, outdated, Listing};
use super::{begin_directory, finish_directory, manifest, write, Manifest, Options};
use crate::check::check_backup;
use crate::output::{create, refuse_unless_local, with_ending};
use std::error::Error;
use std::fs::{self, Permissions};
use std::io::Write;
use std::num::NonZeroUsize;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

/// The directory of the backup that is being made. Its lock keeps a second run away.
const PARTIAL: &str = "next.partial";
/// The file for the textfile collector of node_exporter.
const METRIC_FILE: &str = "backup.prom";
const METRIC: &str = "ringslot_backup_last_success_timestamp_seconds";

/// Adds a backup to the series, and removes all but the last `keep`.
pub fn add(options: &Options, keep: NonZeroUsize) -> Result<(), Box<dyn Error>> {
    let (series, partial) = (&options.to, options.to.join(PARTIAL));
    refuse_unless_local(series)?;
    let _lock = begin_directory(&partial)?;
    if !series.join(METRIC_FILE).exists() {
        write_metric(series, UNIX_EPOCH)?;
    }
    let name = name_at(SystemTime::now());
    let made = make(options, &partial, &name)
        .map_err(|error| format!("{error}\nThe backup has failed. All older backups stay.").into());
    let is_empty = made.as_ref().is_ok_and(lacks_keys);
    finish_directory(&partial, &series.join(&name), made)?;
    write_metric(series, SystemTime::now())?;
    if is_empty {
        eprintln!("The new backup has no keys, so all older backups with keys stay.");
    }
    let here = remove_old_backups(series, &name, keep, is_empty);
    let there =
        options.copy_to.iter().try_for_each(|remote| remove_old_copies(remote, &name, keep, is_empty));
    here.and(there)
        .map_err(|error| format!("The backup is good, but an old one cannot be removed: {error}").into())
}

/// Writes a backup into a directory, checks it, and copies it under its name.
fn make(options: &Options, directory: &Path, name: &str) -> Result<Manifest, Box<dyn Error>> {
    let written = write(options, &options.access.login()?, directory)?;
    if !check_backup(&directory.join(manifest::NAME))? {
        return Err("The new backup is damaged.".into());
    }
    if let Some(remote) = &options.copy_to {
        // If the remote is down, a later run removes what has arrived.
        remote.upload(directory, &written, name).inspect_err(|_| drop(remote.remove(name)))?;
        println!("Copied to {}.", remote.path(name));
    }
    Ok(written)
}

fn lacks_keys(manifest: &Manifest) -> bool {
    manifest.files.iter().all(|file| file.keys == 0)
}

/// Takes the complete backups out of a listing, except those whose manifests tell that they have no keys (rule 4).
fn spare_keys(listing: &mut Listing, manifest_of: impl Fn(&str) -> Option<String>) {
    let read = |name: &str| serde_json::from_str::<Manifest>(&manifest_of(name)?).ok();
    listing.retain(|name, is_complete| !*is_complete || read(name).as_ref().is_some_and(lacks_keys));
}

/// Returns a sentence that names the latest backup, if the directory holds a series.
pub fn point_to_latest(directory: &Path) -> Option<String> {
    let (name, _) =
        list(directory).ok()?.into_iter().rfind(|(name, is_complete)| *is_complete && is_of_series(name))?;
    Some(format!(
        "holds a series of backups. Name one of them, such as the latest: {}",
        directory.join(name).display()
    ))
}

fn list(series: &Path) -> std::io::Result<Listing> {
    let mut listing = Listing::new();
    for entry in fs::read_dir(series)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            let name = entry.file_name().to_string_lossy().into_owned();
            listing.insert(name, Manifest::find(&entry.path()).is_some());
        }
    }
    Ok(listing)
}

fn remove_old_backups(
    series: &Path,
    new: &str,
    keep: NonZeroUsize,
    is_empty: bool,
) -> Result<(), Box<dyn Error>> {
    let mut listing = list(series)?;
    if is_empty {
        spare_keys(&mut listing, |name| fs::read_to_string(series.join(name).join(manifest::NAME)).ok());
    }
    for name in outdated(&listing, new, keep) {
        let old = series.join(name);
        fs::remove_dir_all(&old).map_err(|error| format!("{}: {error}", old.display()))?;
        println!("Removed {}.", old.display());
    }
    Ok(())
}

fn remove_old_copies(
    remote: &Remote,
    new: &str,
    keep: NonZeroUsize,
    is_empty: bool,
) -> Result<(), Box<dyn Error>> {
    let mut listing = remote.list()?;
    if is_empty {
        spare_keys(&mut listing, |name| remote.manifest(name).ok());
    }
    for name in outdated(&listing, new, keep) {
        remote.remove(name)?;
        println!("Removed {}.", remote.path(name));
    }
    Ok(())
}

/// Replaces the file of the metric, which every user may read.
fn write_metric(series: &Path, last_success: SystemTime) -> Result<(), Box<dyn Error>> {
    let path = series.join(METRIC_FILE);
    let partial = with_ending(&path, "partial");
    let mut file = create(&partial)?;
    writeln!(file, "# HELP {METRIC} When the last good backup was finished, or 0 if there is none.")?;
    writeln!(file, "# TYPE {METRIC} gauge")?;
    writeln!(file, "{METRIC} {}", last_success.duration_since(UNIX_EPOCH)?.as_secs())?;
    file.set_permissions(Permissions::from_mode(0o644))?;
    file.sync_all()?;
    Ok(fs::rename(partial, path)?)
}
