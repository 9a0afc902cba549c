//! Repairs damaged files, after a question.
//!
//! 1. A copy of a file is kept before the file is changed: `<name>.damaged`.
//! 2. The manifest gives up later files before the damaged file is cut. A crash in between leaves files that can be repaired again.
//! 3. A damaged RDB file stays as it is. The keys that are whole are written to a new file.

use super::examined::Examined;
use super::targets::Target;
use crate::key_reader::{KeyReader, Stop};
use crate::output::{create, sync_directory_of, with_ending};
use crate::rdb_writer::RdbWriter;
use crate::terminal::{ask, say};
use aof::{Manifest, Repair, blank};
use rdb::FIRST_VALKEY_VERSION;
use rdb::file::{FIELD_EXPIRY, LeftOut, PRODUCERS};
use std::error::Error;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, MetadataExt, fchown};
use std::path::{Path, PathBuf};

/// Bytes that are read or written at once.
const PIECE: usize = 1 << 20;
/// The versions of RDB files that can be written. Valkey reads the first, also in its versions with another format.
const COMMON_VERSION: u16 = 11;
const OLDEST_VERSION: u16 = 10;

/// How files are repaired.
pub struct RepairOptions {
    /// Whether a question comes first.
    pub asks: bool,
    /// Whether append-only files are cut, rather than rid of the damaged parts.
    pub cuts: bool,
}

/// Repairs a damaged file. Returns whether that was done.
pub fn repair(target: &Target, file: &Examined, options: &RepairOptions) -> Result<bool, Box<dyn Error>> {
    if file.is_rdb() {
        return rescue(file, options);
    }
    let mut repairs = file.repairs();
    if options.cuts {
        repairs.retain(|repair| matches!(repair, Repair::Cut { .. }));
    }
    // The last one keeps most.
    let Some(repair) = repairs.pop() else {
        say(format!("{}: nothing can be repaired.", file.path.display()));
        return Ok(false);
    };
    let question = format!(
        "{}: {}.\nNo server may use the files meanwhile. Do it?",
        file.path.display(),
        file.describe(&repair)
    );
    if options.asks && !is_confirmed(&question)? {
        return Ok(false);
    }
    let copy = keep_copy(&file.path)?;
    match &repair {
        Repair::Cut { length, .. } => {
            if let Target::Journal(path) = target {
                give_up_later_files(target, path, file)?;
            }
            let open = File::options().write(true).open(&file.path)?;
            open.set_len(*length)?;
            open.sync_all()?;
        }
        Repair::Blank { ranges, .. } => {
            let open = File::options().write(true).open(&file.path)?;
            for range in ranges {
                overwrite(&open, range.start, range.end)?;
            }
            open.sync_all()?;
        }
    }
    say(format!("{}: repaired. The file as it was is {}.", file.path.display(), copy.display()));
    Ok(true)
}

/// Overwrites a range with comments.
fn overwrite(file: &File, mut from: u64, to: u64) -> io::Result<()> {
    while from < to {
        let left = to - from;
        // A comment has two bytes at least, so no single byte may be left.
        let length = if left <= PIECE as u64 + 1 { left } else { PIECE as u64 };
        file.write_all_at(&blank(length as usize), from)?;
        from += length;
    }
    Ok(())
}

/// Takes the files after this one out of the manifest. The next server deletes them, so they get a second name.
fn give_up_later_files(target: &Target, path: &Path, file: &Examined) -> Result<(), Box<dyn Error>> {
    let mut manifest: Manifest = target.manifest()??;
    if file.report.is_last {
        return Ok(());
    }
    let before: Vec<Vec<u8>> = manifest.files().map(|file| file.name.clone()).collect();
    manifest.end_with(&file.report.name);
    let kept: Vec<Vec<u8>> = manifest.files().map(|file| file.name.clone()).collect();
    for name in before.iter().filter(|name| !kept.contains(name)) {
        let later = target.directory().join(OsStr::from_bytes(name));
        if later.exists() {
            fs::hard_link(&later, free_name(&later))?;
        }
    }
    keep_copy(path)?;
    let temporary = target.directory().join(OsStr::from_bytes(&manifest.temporary_name()));
    let mut text = create(&temporary)?;
    text.write_all(&manifest.to_text())?;
    take_owner(&text, path)?;
    text.sync_all()?;
    fs::rename(&temporary, path)?;
    Ok(sync_directory_of(path)?)
}

/// Gives a new file the owner and the permissions of an old one: the server has to read it, whoever runs this program.
fn take_owner(new: &File, old: &Path) -> io::Result<()> {
    let old = fs::metadata(old)?;
    fchown(new, Some(old.uid()), Some(old.gid()))?;
    new.set_permissions(old.permissions())
}

/// Copies a file. Returns the name of the copy.
fn keep_copy(path: &Path) -> Result<PathBuf, Box<dyn Error>> {
    let copy = free_name(path);
    let copied = fs::copy(path, &copy).and_then(|_| File::open(&copy)?.sync_all());
    if let Err(error) = copied {
        let _ = fs::remove_file(&copy);
        return Err(format!(
            "Nothing was changed, because a copy cannot be kept: {}: {error}",
            copy.display()
        )
        .into());
    }
    sync_directory_of(&copy)?;
    Ok(copy)
}

/// Returns a name for a copy that no file has.
fn free_name(path: &Path) -> PathBuf {
    let names = (1..).map(|number| match number {
        1 => with_ending(path, "damaged"),
        number => with_ending(path, &format!("damaged-{number}")),
    });
    names.into_iter().find(|name| fs::symlink_metadata(name).is_err()).expect("some number is free")
}

/// Writes the keys of a damaged RDB file that are whole to a new file.
fn rescue(file: &Examined, options: &RepairOptions) -> Result<bool, Box<dyn Error>> {
    let (keys, left_out, header) = match &file.contents {
        Some(contents) => (contents.keys(), contents.left_out.clone(), contents.header.as_str()),
        None => (0, LeftOut::default(), ""),
    };
    // The snapshots of Ringslot say version 11, and may have hashes of version 12 and streams of version 13.
    let has_expiring_fields = file.contents.as_ref().is_some_and(|contents| contents.has_expiring_fields);
    let version = match header.strip_prefix("REDIS").and_then(|digits| digits.parse::<u16>().ok()) {
        _ if file.contents.as_ref().is_some_and(|contents| contents.has_producers) => PRODUCERS,
        Some(_) if has_expiring_fields => FIELD_EXPIRY,
        None if has_expiring_fields => FIRST_VALKEY_VERSION,
        version => version.unwrap_or(COMMON_VERSION).clamp(OLDEST_VERSION, FIELD_EXPIRY),
    };
    write_whole_keys(&file.path, keys, version, options, |writer| {
        let mut reader = KeyReader::new().leave_out(left_out);
        let (mut from, mut piece) = (File::open(&file.path)?, vec![0; PIECE]);
        loop {
            let length = from.read(&mut piece)?;
            if length == 0 {
                return Ok(());
            }
            match reader.handle_bytes(&piece[..length], &mut |found| writer.write(found)) {
                Ok(()) => {}
                Err(Stop::Damaged(_)) => return Ok(()),
                Err(Stop::Failed(error)) => return Err(error),
            }
        }
    })
}

/// Writes a new RDB file beside a damaged file, after a question. `write` writes the keys, of which there are `keys`.
/// Returns whether the new file is there.
pub fn write_whole_keys(
    path: &Path,
    keys: u64,
    version: u16,
    options: &RepairOptions,
    write: impl FnOnce(&mut RdbWriter) -> Result<(), Box<dyn Error>>,
) -> Result<bool, Box<dyn Error>> {
    if keys == 0 {
        say(format!("{}: nothing can be repaired.", path.display()));
        return Ok(false);
    }
    let to = with_ending(path, "repaired");
    if to.exists() {
        return Err(format!("{} exists: move it away first.", to.display()).into());
    }
    if options.asks && !is_confirmed(&format!("Write {keys} keys to {}?", to.display()))? {
        return Ok(false);
    }
    let partial = with_ending(&to, "partial");
    let new = create(&partial)?;
    take_owner(&new, path)?;
    let mut writer = RdbWriter::new(new, version).repaired();
    write(&mut writer)?;
    let keys = writer.keys();
    writer.finish()?;
    fs::rename(&partial, &to)?;
    sync_directory_of(&to)?;
    say(format!("{}: {keys} keys are in {}. The damaged file stays as it is.", path.display(), to.display()));
    Ok(true)
}

/// Asks the operator. Everything except "y" and "yes" means no.
fn is_confirmed(question: &str) -> io::Result<bool> {
    ask(format!("{question} [y/N]"))?;
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    Ok(matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"))
}
