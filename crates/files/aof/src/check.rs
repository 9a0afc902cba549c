//! Checking the files of a directory, or a single file, for an operator.
//!
//! ```text
//!     while let Some(read) = check.poll_read() {
//!         check.handle_bytes(bytes of the file read.name from read.offset on; none at its end)
//!     }
//!     check.finish()
//! ```
//!
//! Each file is read once. What follows after damage is read again, to find and count the valid commands.

use crate::aftermath::Aftermath;
use crate::{Found, Manifest, Reader, Survey};
use std::collections::VecDeque;
use std::ops::Range;

/// The length of the comments that replace damaged bytes.
const BLANK_LINE: usize = 64;

/// What is to be read next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Read<'a> {
    /// The name of the file.
    pub name: &'a [u8],
    /// The offset from which on bytes are wanted, as many as the caller likes.
    pub offset: u64,
}

/// Commands that follow each other without a gap, after damage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Valid {
    /// Where they are, with the lines of their frames.
    pub range: Range<u64>,
    /// How many they are.
    pub commands: u64,
}

/// The result for a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileReport {
    /// Its name.
    pub name: Vec<u8>,
    /// Whether the manifest names no file after it.
    pub is_last: bool,
    /// What the file is, or `None` if it is missing.
    pub survey: Option<Survey>,
    /// The valid commands after the damage. In a file with frames they are those of whole frames.
    pub after: Vec<Valid>,
}

/// A way to make a damaged file readable. Each loses data, so the caller keeps a copy of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Repair {
    /// The file is cut, and the files after it are given up ([`Manifest::end_with`]).
    Cut {
        /// The new length of the file.
        length: u64,
        /// How many bytes the file loses.
        lost_bytes: u64,
        /// How many valid commands are among them.
        lost_commands: u64,
    },
    /// Only the damaged ranges are given up. They are overwritten by as many bytes of [`blank`].
    Blank {
        /// The ranges.
        ranges: Vec<Range<u64>>,
        /// How many bytes they have together.
        lost_bytes: u64,
    },
}

enum Step {
    Survey(Box<Reader>, u64),
    Aftermath(Survey, Box<Aftermath>),
}

/// Checks files.
pub struct Check {
    /// The file that is being checked, and those after it.
    names: VecDeque<Vec<u8>>,
    step: Step,
    reports: Vec<FileReport>,
}

impl Check {
    /// Checks all files of a directory that have data.
    pub fn directory(manifest: &Manifest) -> Check {
        Check::new(manifest.files().map(|file| file.name.clone()).collect())
    }

    /// Checks a single file.
    pub fn file(name: &[u8]) -> Check {
        Check::new(VecDeque::from([name.to_vec()]))
    }

    fn new(names: VecDeque<Vec<u8>>) -> Check {
        Check { names, step: Step::Survey(Box::default(), 0), reports: Vec::new() }
    }

    /// Returns what is to be read next, or `None` when all files are checked.
    pub fn poll_read(&self) -> Option<Read<'_>> {
        let offset = match &self.step {
            Step::Survey(_, offset) => *offset,
            Step::Aftermath(_, aftermath) => aftermath.offset(),
        };
        self.names.front().map(|name| Read { name, offset })
    }

    /// Takes the bytes that [`poll_read`](Check::poll_read) asked for. No bytes are the end of the file.
    pub fn handle_bytes(&mut self, bytes: &[u8]) {
        match &mut self.step {
            Step::Survey(reader, offset) if !bytes.is_empty() => {
                reader.feed(bytes);
                while reader.next_piece().is_some() {}
                *offset += bytes.len() as u64;
            }
            Step::Survey(reader, _) => {
                let survey = std::mem::take(reader).finish();
                match Aftermath::of(&survey) {
                    Some(aftermath) => self.step = Step::Aftermath(survey, Box::new(aftermath)),
                    None => self.end_file(Some(survey), Vec::new()),
                }
            }
            Step::Aftermath(survey, aftermath) => {
                if let Some(after) = aftermath.handle_bytes(bytes) {
                    let survey = survey.clone();
                    self.end_file(Some(survey), after);
                }
            }
        }
    }

    /// The file that [`poll_read`](Check::poll_read) asked for does not exist.
    pub fn handle_missing(&mut self) {
        self.end_file(None, Vec::new());
    }

    fn end_file(&mut self, survey: Option<Survey>, after: Vec<Valid>) {
        let name = self.names.pop_front().expect("`poll_read` has asked for this file");
        self.reports.push(FileReport { name, is_last: self.names.is_empty(), survey, after });
        self.step = Step::Survey(Box::default(), 0);
    }

    /// Returns the results, in the order of the files.
    pub fn finish(self) -> Vec<FileReport> {
        self.reports
    }
}

impl FileReport {
    /// Returns what can be done about the damage. That is nothing for an RDB file, and for what a newer server has
    /// written.
    pub fn repairs(&self) -> Vec<Repair> {
        let Some(Survey { length, valid, damage: Some(damage), .. }) = &self.survey else {
            return Vec::new();
        };
        let is_hopeless = match damage.found {
            Found::Rdb(_) | Found::RdbEnd => true,
            // If frames of our version follow, the number of the version is what is damaged.
            Found::Version(_) => damage.after.is_empty(),
            _ => false,
        };
        if is_hopeless {
            return Vec::new();
        }
        let mut repairs = vec![Repair::Cut {
            length: *valid,
            lost_bytes: length - valid,
            lost_commands: self.after.iter().map(|valid| valid.commands).sum(),
        }];
        let ranges = self.damaged_ranges(*valid, *length);
        let keeps_more = !self.is_last || (!damage.is_torn && !self.after.is_empty());
        // The shortest comment has two bytes.
        if keeps_more && ranges.iter().all(|range| range.end - range.start >= 2) {
            let lost_bytes = ranges.iter().map(|range| range.end - range.start).sum();
            repairs.push(Repair::Blank { ranges, lost_bytes });
        }
        repairs
    }

    /// Returns what lies between and after the valid commands, from `from` on.
    fn damaged_ranges(&self, mut from: u64, length: u64) -> Vec<Range<u64>> {
        let mut ranges = Vec::new();
        for valid in &self.after {
            ranges.push(from..valid.range.start);
            from = valid.range.end;
        }
        ranges.push(from..length);
        ranges.retain(|range| !range.is_empty());
        ranges
    }
}

/// Returns comments that have this length together, which is at least 2. Every reader passes over them, and what follows
/// keeps its place in the file. A long range may be filled in parts.
pub fn blank(length: usize) -> Vec<u8> {
    assert!(length >= 2, "a comment has two bytes at least");
    let mut text = vec![b'-'; length];
    let mut start = 0;
    while start < length {
        // No single byte is left for the last comment.
        let end = if length - start <= BLANK_LINE + 1 { length } else { start + BLANK_LINE };
        text[start] = b'#';
        text[end - 1] = b'\n';
        start = end;
    }
    text
}

#[cfg(test)]
mod tests;
