//! `ringslot check`: what snapshots and append-only files have, whether they are whole, and what can be repaired.
//!
//! ```text
//!     path --> targets --> aof::Check: damage of each file --> contents: keys of RDB files --> report --> repair
//!                 '--> native: snapshots in the native format ------------------------------------^
//!     path --> backup: the checksums in its manifest, and each of its files as above
//! ```
//!
//! The exit code is 0 if all files are whole or were repaired, 1 if something is damaged or cannot be loaded, and 2 if there is
//! nothing to check.

mod backup;
mod commands;
pub mod configuration;
mod contents;
mod damage;
mod estimate;
mod examined;
mod native;
mod repair;
mod targets;

use crate::backup::manifest::Manifest;
use crate::progress::Progress;
use examined::Examined;
use repair::RepairOptions;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use targets::Target;

/// Options of `ringslot check`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// An RDB file or native snapshot, an AOF, its manifest or directory, a backup, the working directory of a node, or a configuration file
    path: PathBuf,
    /// Repair damaged files after confirmation, and keep a copy of each changed file
    #[arg(long)]
    repair: bool,
    /// Repair without confirmation, in the way that keeps the most data
    #[arg(long, requires = "repair")]
    yes: bool,
    /// Truncate a damaged AOF where the damage begins, even if commands after it are valid
    #[arg(long, requires = "repair")]
    cut: bool,
}

impl Options {
    /// Returns the path if it is that of a configuration file, which [`run`] does not check.
    pub fn configuration(&self) -> Option<&Path> {
        configuration::is_at(&self.path).then_some(&self.path)
    }
}

/// The exit code for a path that has nothing to check.
const NOTHING_TO_CHECK: u8 = 2;

/// Checks all files, and prints a report on each.
pub fn run(options: &Options) -> Result<ExitCode, Box<dyn Error>> {
    let (targets, backup) = match (targets::find(&options.path), Manifest::find(&options.path)) {
        (Ok(targets), None) => (targets, None),
        // In the directory of a server, a file with the name of a manifest may be anything.
        (Ok(targets), Some(backup)) if options.path.is_dir() => {
            (targets, Manifest::load(&backup).is_ok().then_some(backup))
        }
        (_, Some(backup)) => (Vec::new(), Some(backup)),
        (Err(why), None) => {
            eprintln!("{why}");
            return Ok(ExitCode::from(NOTHING_TO_CHECK));
        }
    };
    let progress = Progress::default();
    let repair = options.repair.then_some(RepairOptions { asks: !options.yes, cuts: options.cut });
    let mut is_good = true;
    for target in &targets {
        is_good &= check(target, repair.as_ref(), &progress)?;
    }
    if let Some(manifest) = backup {
        is_good &= backup::check(&manifest, &progress, |file| {
            check(&Target::File(file.to_owned()), repair.as_ref(), &progress)
        })?;
    }
    Ok(if is_good { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Checks the backup with this manifest, and prints a report. Returns whether it is whole.
pub(crate) fn check_backup(manifest: &std::path::Path) -> Result<bool, Box<dyn Error>> {
    let progress = Progress::default();
    backup::check(manifest, &progress, |file| check(&Target::File(file.to_owned()), None, &progress))
}

/// Checks a target, and repairs it if that is wanted. Returns whether it is good.
fn check(
    target: &Target,
    repair: Option<&RepairOptions>,
    progress: &Progress,
) -> Result<bool, Box<dyn Error>> {
    if let Some(snapshot) = native::find(target)? {
        let is_good = native::check(&snapshot, repair, progress)?;
        if matches!(target, Target::Journal(_)) {
            println!(
                "{}: not checked, because it begins with a native snapshot. A node writes it anew when it starts.",
                target.path().display()
            );
        }
        return Ok(is_good);
    }
    let examined = match examined::examine(target, progress)? {
        Ok(examined) => examined,
        Err(why) => {
            println!("{}: DAMAGED: {why}", target.path().display());
            return Ok(false);
        }
    };
    examined.iter().for_each(|file| print!("{}", file.report()));
    let Some(first) = examined.iter().find(|file| file.is_damaged()) else {
        return Ok(examined.iter().all(Examined::can_be_applied));
    };
    let Some(repair) = repair else { return Ok(false) };
    // A repair can give up the files that follow, so each is decided upon when those before it are good.
    if !repair::repair(target, first, repair)? {
        return Ok(false);
    }
    match Examined::is_rdb(first) {
        // The file itself stays as it is.
        true => Ok(examined.iter().filter(|file| file.is_damaged()).count() == 1),
        false => check(target, Some(repair), progress),
    }
}
