//! Checks what a crash leaves of the AOFs that `aof-keep-hours` keeps: one with a manifest has all its files, and its times can be read.

use aof::times::NoteReader;
use aof::{Manifest, Piece, Reader, TornTail, kept};
use runtime::control::{list_files, read_file};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// The directives of a node that can go back to an earlier moment.
pub(super) const DIRECTIVES: &[(&str, &str)] = &[("aof-timestamp-enabled", "yes"), ("aof-keep-hours", "1")];
const PREFIX: &[u8] = b"appendonly.aof";

/// Checks the newest kept AOF of the host on which this runs. The older ones have not changed since.
pub(super) fn check_newest() -> Result<(), String> {
    let time_of = |path: PathBuf| Some((kept::replaced_ms(PREFIX, path.file_name()?.as_bytes())?, path));
    let newest =
        list_files("appendonlydir".as_ref()).unwrap_or_default().into_iter().filter_map(time_of).max();
    let Some((_, directory)) = newest else { return Ok(()) };
    check(&directory).map_err(|why| format!("{} is not whole: {why}", directory.display()))
}

fn check(directory: &Path) -> Result<(), Box<dyn std::error::Error>> {
    let read = |name: &[u8]| read_file(&directory.join(OsStr::from_bytes(name)));
    let Ok(manifest) = read(&Manifest::new(PREFIX).name()) else { return Ok(()) };
    for file in Manifest::parse(PREFIX, &manifest)?.files() {
        let (mut reader, mut notes) = (Reader::new().with_comments(), NoteReader::default());
        reader.feed(&read(&file.name)?);
        while let Some(piece) = reader.next_piece() {
            if let Piece::Comment(line) = piece {
                notes.read(line)?;
            }
        }
        // An AOF that was given up after a failure of its disk may have a torn end.
        reader.finish().usable_length(TornTail::Cut)?;
    }
    Ok(())
}
