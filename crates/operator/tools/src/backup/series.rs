//! `ringslot backup --keep`: one run of the backups by schedule.
//!
//! ```text
//!     next.partial: write --> check --> copy to the remote --> the backup gets its name --> metric --> remove old backups
//! ```
//!
//! 1. No older backup is removed before the new one is checked and copied.
//! 2. A run that fails before that discards its own backup, so that a remote which is down does not fill the disk.
//! 3. The metric exists from the first run on, so that a series which never succeeds raises the alert, too.
//!
//! [`retention`](super::retention) decides which backups are removed.

use super::remote::Remote;
use super::retention::{Listing, Rotation, is_of_series, name_at, rotate};
use super::{Manifest, Options, begin_directory, finish_directory, manifest, write};
use crate::check::check_backup;
use crate::output::{create, refuse_unless_local, with_ending};
use crate::terminal::{say, warn};
use std::error::Error;
use std::fmt::Display;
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
    let new = finish_directory(&partial, &series.join(&name), made)?;
    write_metric(series, SystemTime::now())?;
    if new.lacks_keys() {
        warn("The new backup has no keys, so all older backups with keys stay.");
    }
    let here = remove_old_backups(series, (&name, &new), keep);
    let there = options.copy_to.iter().try_for_each(|remote| remove_old_copies(remote, (&name, &new), keep));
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
        say(format!("Copied to {}.", remote.path(name)));
    }
    Ok(written)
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
    new: (&str, &Manifest),
    keep: NonZeroUsize,
) -> Result<(), Box<dyn Error>> {
    let listing = list(series)?;
    let rotation =
        rotate(&listing, new, keep, |name| Manifest::load(&series.join(name).join(manifest::NAME)).ok());
    tell_of_foreign(&rotation, series.display());
    for name in rotation.outdated {
        let old = series.join(name);
        fs::remove_dir_all(&old).map_err(|error| format!("{}: {error}", old.display()))?;
        say(format!("Removed {}.", old.display()));
    }
    Ok(())
}

fn remove_old_copies(
    remote: &Remote,
    new: (&str, &Manifest),
    keep: NonZeroUsize,
) -> Result<(), Box<dyn Error>> {
    let listing = remote.list()?;
    let rotation =
        rotate(&listing, new, keep, |name| Manifest::parse(remote.manifest(name).ok()?.as_bytes()).ok());
    tell_of_foreign(&rotation, remote.path(""));
    for name in rotation.outdated {
        remote.remove(name)?;
        say(format!("Removed {}.", remote.path(name)));
    }
    Ok(())
}

fn tell_of_foreign(rotation: &Rotation<'_>, place: impl Display) {
    if let Some(latest) = rotation.foreign.first() {
        warn(format!(
            "WARNING: {} backups in {place} are of another server, or their manifests cannot be read. They stay until you remove \
             them. The latest is {latest}.",
            rotation.foreign.len()
        ));
    }
}

/// Replaces the file of the metric, which every user may read.
fn write_metric(series: &Path, last_success: SystemTime) -> Result<(), Box<dyn Error>> {
    let path = series.join(METRIC_FILE);
    let partial = with_ending(&path, "partial");
    let mut file = create(&partial)?;
    writeln!(file, "# HELP {METRIC} When the last good backup was finished, or 0 if there is none.")?;
    writeln!(file, "# TYPE {METRIC} gauge")?;
    // A host may take the backups of several instances, and node_exporter serves only one of two equal series.
    let label = series.display().to_string().replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
    writeln!(
        file,
        "{METRIC}{{directory=\"{label}\"}} {}",
        last_success.duration_since(UNIX_EPOCH)?.as_secs()
    )?;
    file.set_permissions(Permissions::from_mode(0o644))?;
    file.sync_all()?;
    Ok(fs::rename(partial, path)?)
}
