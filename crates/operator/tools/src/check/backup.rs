//! Checks a backup: its manifest, and whether each file is the one that the manifest describes.

use crate::backup::manifest::Manifest;
use crate::progress::Progress;
use crate::terminal::say;
use std::error::Error;
use std::path::Path;

/// Checks the backup with this manifest, and prints a report. `check_file` does that for the contents of a file. Returns whether
/// the backup is whole.
pub fn check(
    path: &Path,
    progress: &Progress,
    check_file: impl Fn(&Path) -> Result<bool, Box<dyn Error>>,
) -> Result<bool, Box<dyn Error>> {
    let manifest = match Manifest::load(path) {
        Ok(manifest) => manifest,
        Err(why) => {
            say(format!("{}: DAMAGED, or not the manifest of a backup: {why}", path.display()));
            return Ok(false);
        }
    };
    let mut faults = Vec::new();
    for file in &manifest.files {
        if !file.path(path).exists() {
            faults.push(format!("MISSING: {}", file.name));
            continue;
        }
        match (file.verify(path, progress, |_| ()), check_file(&file.path(path))?) {
            (Err(why), _) => faults.push(format!("DAMAGED: {}: {why}", file.name)),
            (Ok(()), false) => faults.push(format!("DAMAGED: {}", file.name)),
            (Ok(()), true) => {}
        }
    }
    let (keys, bytes) = manifest.totals();
    say(format!(
        "{}: backup of a {}",
        path.display(),
        if manifest.is_cluster { "cluster" } else { "single node" }
    ));
    say(format!("    written by {} at {}", manifest.program, manifest.began));
    say(format!("    files: {}, keys: {keys}, bytes: {bytes}", manifest.files.len()));
    faults.iter().for_each(|fault| say(format!("    {fault}")));
    if faults.is_empty() {
        say("    whole");
    }
    Ok(faults.is_empty())
}
