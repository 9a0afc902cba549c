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
use crate::terminal::{say, warn};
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
            warn(why);
            return Ok(ExitCode::from(NOTHING_TO_CHECK));
        }
    };
    let progress = Progress::default();
    let repair = options.repair.then_some(RepairOptions { asks: !options.yes, cuts: options.cut });
    let mut is_good = true;
    for target in &targets {
        is_good &= check(target, repair.as_ref(), &progress)? == Verdict::Good;
    }
    match backup {
        Some(manifest) => {
            is_good &= backup::check(&manifest, &progress, |file| {
                Ok(check(&Target::File(file.to_owned()), repair.as_ref(), &progress)? != Verdict::Damaged)
            })?
        }
        // These may be the files of a node that runs, so they are not repaired.
        None => {
            for other in targets::others(&options.path, &targets)? {
                is_good &= check(&other, None, &progress)? == Verdict::Good;
            }
        }
    }
    Ok(if is_good { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Checks the backup with this manifest, and prints a report. Returns whether it is whole.
pub(crate) fn check_backup(manifest: &std::path::Path) -> Result<bool, Box<dyn Error>> {
    let progress = Progress::default();
    backup::check(manifest, &progress, |file| {
        Ok(check(&Target::File(file.to_owned()), None, &progress)? != Verdict::Damaged)
    })
}

/// What a check has found, after any repair.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Good,
    /// The files are whole, as those of a backup have to be. But a Ringslot node refuses them, because it lacks a type or a command.
    Foreign,
    Damaged,
}

impl Verdict {
    fn good_if(is_good: bool) -> Verdict {
        if is_good { Verdict::Good } else { Verdict::Damaged }
    }
}

/// Checks a target, and repairs it if that is wanted.
fn check(
    target: &Target,
    repair: Option<&RepairOptions>,
    progress: &Progress,
) -> Result<Verdict, Box<dyn Error>> {
    if let Some(snapshot) = native::find(target)? {
        let mut is_good = native::check(&snapshot, repair, progress)?;
        // A repair of these would have to change the manifest.
        for increment in target.increments()? {
            is_good &= check(&increment, None, progress)? == Verdict::Good;
        }
        return Ok(Verdict::good_if(is_good));
    }
    let examined = match examined::examine(target, progress)? {
        Ok(examined) => examined,
        Err(why) => {
            say(format!("{}: DAMAGED: {why}", target.path().display()));
            return Ok(Verdict::Damaged);
        }
    };
    examined.iter().flat_map(Examined::report).for_each(say);
    let Some(first) = examined.iter().find(|file| file.is_damaged()) else {
        return Ok(if examined.iter().all(Examined::can_be_loaded) {
            Verdict::Good
        } else {
            Verdict::Foreign
        });
    };
    let Some(repair) = repair else { return Ok(Verdict::Damaged) };
    // A repair can give up the files that follow, so each is decided upon when those before it are good.
    if !repair::repair(target, first, repair)? {
        return Ok(Verdict::Damaged);
    }
    match Examined::is_rdb(first) {
        // The file itself stays as it is.
        true => Ok(Verdict::good_if(examined.iter().filter(|file| file.is_damaged()).count() == 1)),
        false => check(target, Some(repair), progress),
    }
}
