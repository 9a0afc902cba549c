//! Checking and repairing snapshots in the native format of Ringslot.

use super::contents::Contents;
use super::repair::{RepairOptions, write_whole_keys};
use super::targets::Target;
use crate::native_reader::{Damage, is_native, read};
use crate::progress::Progress;
use crate::terminal::say;
use rdb::file::{FIELD_EXPIRY, PRODUCERS};
use std::error::Error;
use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// Returns the path of the native snapshot that a target is or begins with, if there is one.
pub fn find(target: &Target) -> io::Result<Option<PathBuf>> {
    let path = match target {
        Target::File(path) => path.clone(),
        Target::Journal(_) => match target.manifest()?.as_ref().map(|manifest| manifest.base()) {
            Ok(Some(base)) => target.directory().join(OsStr::from_bytes(&base.name)),
            _ => return Ok(None),
        },
    };
    Ok(is_native(&path)?.then_some(path))
}

/// Checks a snapshot and prints a report. Repairs it if that is wanted. Returns whether it is good.
pub fn check(
    path: &Path,
    repair: Option<&RepairOptions>,
    progress: &Progress,
) -> Result<bool, Box<dyn Error>> {
    let length = std::fs::metadata(path)?.len();
    let bar = progress.bytes("Reading keys", Some(length));
    let mut contents = Contents::default();
    let damage = read(path, |length| bar.inc(length), &mut |found| {
        contents.note(found);
        Ok(())
    })?;
    bar.finish_and_clear();

    let mut lines = Vec::new();
    contents.describe(Some("Ringslot"), &mut lines);
    let is_whole = damage.is_absent(contents.keys());
    match is_whole {
        true => lines.push("whole".to_owned()),
        false => describe(&damage, contents.keys(), &mut lines),
    }
    say(format!("{}: native snapshot, {length} bytes", path.display()));
    lines.iter().for_each(|line| say(format!("    {line}")));
    let Some(repair) = repair.filter(|_| !is_whole) else { return Ok(is_whole) };
    let version = if contents.has_producers { PRODUCERS } else { FIELD_EXPIRY };
    write_whole_keys(path, contents.keys(), version, repair, |writer| {
        read(path, |_| (), &mut |found| writer.write(found)).map(drop)
    })
}

/// Describes the damage to the operator. `keys` is how many keys can be read.
fn describe(damage: &Damage, keys: u64, lines: &mut Vec<String>) {
    for (range, reason) in &damage.first {
        lines.push(format!("DAMAGED from offset {} to {}: {reason}", range.start, range.end));
    }
    let more = damage.ranges - damage.first.len() as u64;
    if more > 0 {
        lines.push(format!("DAMAGED: {more} other ranges"));
    }
    lines.push(match damage.written {
        Some(written) => format!("{} keys cannot be read", written.saturating_sub(keys)),
        None => "DAMAGED: the file ends too early".to_owned(),
    });
    lines.push(match keys {
        0 => "--repair can do nothing here".to_owned(),
        keys => format!("--repair can write the {keys} other keys to a new RDB file"),
    });
}
