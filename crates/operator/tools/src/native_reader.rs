//! Reads the keys of a snapshot in the native format of Ringslot. Damage costs only the keys that it touches.

use crate::key_reader::{Found, Visit, reading_limits};
use native_snapshot::{Corrupt, Facts, MAGIC, Salvaged, Salvager};
use state::facts::REDIS_VERSION;
use std::error::Error;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::ops::Range;
use std::path::Path;

/// Bytes that are read at once.
const PIECE: usize = 1 << 20;
/// How many damaged ranges are named.
const RANGES: usize = 10;

/// The damage of a file.
#[derive(Default)]
pub struct Damage {
    /// How many ranges are damaged, and the first of them.
    pub ranges: u64,
    pub first: Vec<(Range<u64>, Corrupt)>,
    /// Where the last of them ends.
    end: u64,
    /// How many keys were written, if the file has its end.
    pub written: Option<u64>,
}

impl Damage {
    /// Returns whether the file is whole, in which so many keys were found.
    pub fn is_absent(&self, keys: u64) -> bool {
        self.ranges == 0 && self.written == Some(keys)
    }

    /// Adds a damaged range. Frames that follow each other are one range: of a long value, they all become useless.
    fn add(&mut self, range: Range<u64>, reason: Corrupt) {
        let goes_on = std::mem::replace(&mut self.end, range.end) == range.start;
        match self.first.last_mut() {
            Some((last, _)) if goes_on && self.ranges <= RANGES as u64 => last.end = range.end,
            Some(_) if goes_on => {}
            _ => {
                self.ranges += 1;
                if self.first.len() < RANGES {
                    self.first.push((range, reason));
                }
            }
        }
    }
}

/// Returns whether there is a file that begins as a native snapshot does.
pub fn is_native(path: &Path) -> io::Result<bool> {
    let mut start = [0; MAGIC.len()];
    match File::open(path).and_then(|mut file| file.read_exact(&mut start)) {
        Ok(()) => Ok(start == *MAGIC),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::UnexpectedEof) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Reads a file, and shows what is good in it to `visit`. `read` is told how many bytes were read. Returns the damage.
pub fn read(path: &Path, read: impl Fn(u64), visit: &mut Visit<'_>) -> Result<Damage, Box<dyn Error>> {
    let (mut reader, mut damage) = (Salvager::new(reading_limits()), Damage::default());
    let (mut file, mut piece) = (File::open(path)?, vec![0; PIECE]);
    loop {
        let length = file.read(&mut piece)?;
        reader.feed(&piece[..length]);
        while let Some(found) = reader.next_piece() {
            match found {
                Salvaged::Facts(facts) => show_facts(&facts, visit)?,
                Salvaged::Entry(entry) => visit(Found::Key(entry))?,
                Salvaged::Damage(range, reason) => damage.add(range, reason),
                Salvaged::End { keys } => damage.written = Some(keys),
            }
        }
        if length == 0 {
            return Ok(damage);
        }
        read(length as u64);
    }
}

/// Shows facts under the names that they have in an RDB file.
fn show_facts(facts: &Facts, visit: &mut Visit<'_>) -> Result<(), Box<dyn Error>> {
    let mut pairs =
        vec![("redis-ver", REDIS_VERSION.to_owned()), ("ctime", (facts.created_ms / 1000).to_string())];
    if let Some(place) = &facts.replication {
        pairs.push(("repl-stream-db", place.database.to_string()));
        pairs.push(("repl-id", place.id.clone()));
        pairs.push(("repl-offset", place.offset.to_string()));
    }
    for (name, value) in &pairs {
        visit(Found::Fact { name: name.as_bytes(), value: value.as_bytes() })?;
    }
    facts.indexes.iter().try_for_each(|command| visit(Found::Index(command)))?;
    facts.functions.iter().try_for_each(|code| visit(Found::Library(code)))
}
