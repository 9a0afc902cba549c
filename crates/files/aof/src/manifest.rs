//! The manifest: which files make up the data, and in which order.
//!
//! ```text
//!     file appendonly.aof.2.base.rdb seq 2 type b      the base: all keys, at the start of the last rewrite
//!     file appendonly.aof.1.incr.aof seq 1 type h      history: replaced by the base, to be deleted
//!     file appendonly.aof.2.incr.aof seq 2 type i      increments: the commands since then, in their order
//! ```
//!
//! A rewrite goes like this. Between two steps, a crash loses nothing:
//!
//! ```text
//!     begin_increment    the manifest is saved; commands go to the new increment
//!     ...                the keys, as they were at that moment, are written to a file with a temporary name
//!     complete_rewrite   the file gets the name of the new base; then the manifest is saved
//!     take_history       the files are deleted; then the manifest is saved
//! ```
//!
//! A running server that did not keep a journal before does the same, but saves no manifest before `complete_rewrite`: an
//! increment without its base is half of the data. A file that is new may exist, if a crash has ended an earlier attempt,
//! and is emptied.
//!
//! The manifest is saved as a whole: written to [`temporary_name`](Manifest::temporary_name), synchronised, renamed to
//! [`name`](Manifest::name), and the directory synchronised.
//!
//! Comments, and what newer versions say about files (`startoffset`, `endoffset`), are passed over and not written
//! again. Texts of errors are those of Redis, where it has one.

use config::arguments;
use std::collections::HashSet;
use std::fmt;

/// The longest line that Redis reads, with its end.
const LONGEST_LINE: usize = 1024;
/// Sequence numbers stay below this, so that there is always a next one.
const SEQUENCES: i64 = 1 << 62;

/// A file of the manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct File {
    /// Its name in the directory of the manifest.
    pub name: Vec<u8>,
    /// Its number among the bases or among the increments.
    pub sequence: i64,
}

/// In what form a base has its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BaseFormat {
    /// An RDB file.
    Rdb,
    /// Commands (`aof-use-rdb-preamble no`).
    Commands,
}

/// The files of a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Manifest {
    /// What the names of new files begin with (`appendfilename`).
    prefix: Vec<u8>,
    base: Option<File>,
    history: Vec<File>,
    increments: Vec<File>,
    /// The numbers that were given out last.
    last_base: i64,
    last_increment: i64,
}

/// Why a manifest was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Reason {
    /// There is not a single line.
    #[error("Found an empty AOF manifest")]
    Empty,
    /// A line is too long, or the last one has no end.
    #[error("The AOF manifest file contains too long line")]
    LongLine,
    /// A line does not name a file with its number and type.
    #[error("Invalid AOF manifest file format")]
    Format,
    /// A name leads to another directory.
    #[error("File can't be a path, just a filename")]
    Path,
    /// There are two bases.
    #[error("Found duplicate base file information")]
    SecondBase,
    /// The numbers of the increments do not rise.
    #[error("Found a non-monotonic sequence number")]
    Order,
    /// The type is none of b, h and i.
    #[error("Unknown AOF file type")]
    Type,
    /// A file that is to be deleted is also in use.
    #[error("Found a history file that is still in use")]
    UsedHistory,
}

/// An error in a manifest. Displayed, it is a text for the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManifestError {
    /// The number of the line, from 1 on, or 0 if the error is in no single line.
    pub line: usize,
    /// The line or the name that is wrong, as far as it is text.
    pub text: String,
    /// What is wrong.
    pub reason: Reason,
}

impl fmt::Display for ManifestError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.line > 0 {
            write!(f, "Reading the manifest file, at line {}: ", self.line)?;
        }
        write!(f, "{}", self.reason)?;
        if !self.text.is_empty() {
            write!(f, " >>> '{}'", self.text)?;
        }
        Ok(())
    }
}

impl std::error::Error for ManifestError {}

impl Manifest {
    /// Returns the manifest of an empty directory. The names of new files will begin with `prefix` (`appendfilename`).
    pub fn new(prefix: &[u8]) -> Manifest {
        Manifest {
            prefix: prefix.to_vec(),
            base: None,
            history: Vec::new(),
            increments: Vec::new(),
            last_base: 0,
            last_increment: 0,
        }
    }

    /// Reads the text of a manifest.
    pub fn parse(prefix: &[u8], text: &[u8]) -> Result<Manifest, ManifestError> {
        let mut manifest = Manifest::new(prefix);
        let mut count = 0;
        for line in text.split_inclusive(|&byte| byte == b'\n') {
            count += 1;
            manifest.read_line(line).map_err(|reason| ManifestError {
                line: count,
                text: String::from_utf8_lossy(&line[..line.len().min(LONGEST_LINE)]).trim().to_owned(),
                reason,
            })?;
        }
        let failed = |reason, text| Err(ManifestError { line: 0, text, reason });
        if count == 0 {
            return failed(Reason::Empty, String::new());
        }
        let old = manifest.old_names();
        let used = manifest.files().find(|file| old.contains(&file.name[..]));
        if let Some(file) = used {
            return failed(Reason::UsedHistory, String::from_utf8_lossy(&file.name).into_owned());
        }
        Ok(manifest)
    }

    /// Returns the names of the files that are to be deleted.
    fn old_names(&self) -> HashSet<&[u8]> {
        self.history.iter().map(|file| &file.name[..]).collect()
    }

    fn read_line(&mut self, line: &[u8]) -> Result<(), Reason> {
        // Redis reads the rest of a comment that is too long as another line.
        if line.starts_with(b"#") && line.len() <= LONGEST_LINE {
            return Ok(());
        }
        if !line.ends_with(b"\n") || line.len() > LONGEST_LINE {
            return Err(Reason::LongLine);
        }
        let words = self.words_of(line).filter(|_| !line.contains(&0)).ok_or(Reason::Format)?;
        if words.len() < 6 || words.len() % 2 != 0 {
            return Err(Reason::Format);
        }
        let (mut name, mut sequence, mut kind) = (None, None, None);
        for pair in words.as_chunks::<2>().0 {
            let (key, value) = (&pair[0], &pair[1]);
            if key.eq_ignore_ascii_case(b"file") {
                name = Some(file_name(value)?);
            } else if key.eq_ignore_ascii_case(b"seq") {
                sequence = resp::parse_integer(value).filter(|number| (1..SEQUENCES).contains(number));
            } else if key.eq_ignore_ascii_case(b"type") {
                kind = value.first();
            }
        }
        let (Some(name), Some(sequence), Some(kind)) = (name, sequence, kind) else {
            return Err(Reason::Format);
        };
        self.add(File { name, sequence }, *kind)
    }

    /// Splits a line. Redis and Ringslot 0.8 write a name with an apostrophe without quotes, and cannot read it back. So a name that
    /// begins with such an `appendfilename`, byte for byte, is taken as it stands.
    fn words_of(&self, line: &[u8]) -> Option<Vec<Vec<u8>>> {
        let mut parts = line.splitn(3, |&byte| byte == b' ');
        match (parts.next(), parts.next(), parts.next()) {
            (Some(key @ b"file"), Some(name), Some(rest))
                if self.prefix.contains(&b'\'')
                    && name.starts_with(&self.prefix)
                    && !name.contains(&b'"') =>
            {
                Some([vec![key.to_vec(), name.to_vec()], arguments::split(rest)?].concat())
            }
            _ => arguments::split(line),
        }
    }

    fn add(&mut self, file: File, kind: u8) -> Result<(), Reason> {
        match kind {
            b'b' if self.base.is_some() => return Err(Reason::SecondBase),
            b'b' => {
                self.last_base = file.sequence;
                self.base = Some(file);
            }
            b'h' => self.history.push(file),
            b'i' if self.increments.last().is_some_and(|last| last.sequence >= file.sequence) => {
                return Err(Reason::Order);
            }
            b'i' => {
                self.last_increment = file.sequence;
                self.increments.push(file);
            }
            _ => return Err(Reason::Type),
        }
        Ok(())
    }

    /// Returns the text of the manifest.
    pub fn to_text(&self) -> Vec<u8> {
        let mut text = Vec::new();
        let kinds = [(self.base.as_slice(), 'b'), (&self.history, 'h'), (&self.increments, 'i')];
        for (files, kind) in kinds {
            for File { name, sequence } in files {
                text.extend_from_slice(b"file ");
                if name.iter().all(|&byte| byte.is_ascii_graphic() && !b"\"'\\".contains(&byte)) {
                    text.extend_from_slice(name);
                } else {
                    text.extend_from_slice(&arguments::quote(name));
                }
                text.extend_from_slice(format!(" seq {sequence} type {kind}\n").as_bytes());
            }
        }
        text
    }

    /// Returns the name of the manifest's own file.
    pub fn name(&self) -> Vec<u8> {
        [&self.prefix, &b".manifest"[..]].concat()
    }

    /// Returns the name under which the manifest is written, before it replaces the old one.
    pub fn temporary_name(&self) -> Vec<u8> {
        [b"temp-", &self.name()[..]].concat()
    }

    /// Returns the base, if there is one.
    pub fn base(&self) -> Option<&File> {
        self.base.as_ref()
    }

    /// Returns the increments. New commands go to the last one.
    pub fn increments(&self) -> &[File] {
        &self.increments
    }

    /// Returns the files that have the data, in the order in which they are loaded.
    pub fn files(&self) -> impl Iterator<Item = &File> {
        self.base.iter().chain(&self.increments)
    }

    /// Returns whether a file named `appendfilename` in the working directory is the data of a Redis before version 7,
    /// for which [`upgrade`](Manifest::upgrade) makes a manifest. `is_moved` tells whether the directory of the manifest
    /// has a file of this name, too: then a crash has interrupted the upgrade after the file had moved.
    pub fn needs_upgrade(&self, is_moved: bool) -> bool {
        match &self.base {
            _ if !self.increments.is_empty() => false,
            None => true,
            Some(base) => base.name == self.prefix && !is_moved,
        }
    }

    /// Makes the single file of an old Redis the base. When the manifest is saved, the file moves into its directory.
    pub fn upgrade(&mut self) {
        self.base = Some(File { name: self.prefix.clone(), sequence: 1 });
        self.last_base = self.last_base.max(1);
    }

    /// Adds an increment, and returns it.
    pub fn begin_increment(&mut self) -> &File {
        let file = self.new_file(self.last_increment, ".incr.aof");
        self.last_increment = file.sequence;
        self.increments.push(file);
        &self.increments[self.increments.len() - 1]
    }

    /// Replaces the base, and all increments before the one with the number `since`, which began with the rewrite. Returns
    /// the new base.
    pub fn complete_rewrite(&mut self, format: BaseFormat, since: i64) -> &File {
        let kept = self.increments.partition_point(|file| file.sequence < since);
        let replaced = self.increments.drain(..kept).chain(self.base.take());
        self.history.splice(..0, replaced);
        let extension = match format {
            BaseFormat::Rdb => ".base.rdb",
            BaseFormat::Commands => ".base.aof",
        };
        let file = self.new_file(self.last_base, extension);
        self.last_base = file.sequence;
        self.base.insert(file)
    }

    /// Returns a file with the next number after `last` whose name does not belong to a file that is to be deleted.
    fn new_file(&self, last: i64, extension: &str) -> File {
        let (old, mut sequence) = (self.old_names(), last);
        loop {
            sequence += 1;
            let name = [&self.prefix, format!(".{sequence}{extension}").as_bytes()].concat();
            if !old.contains(&name[..]) {
                return File { name, sequence };
            }
        }
    }

    /// Returns the manifest of the files that a rewrite will replace which began with the last increment.
    pub fn before_last_increment(&self) -> Manifest {
        let increments = self.increments[..self.increments.len().saturating_sub(1)].to_vec();
        Manifest { history: Vec::new(), increments, ..self.clone() }
    }

    /// Returns the files that are to be deleted, and forgets them.
    pub fn take_history(&mut self) -> Vec<File> {
        std::mem::take(&mut self.history)
    }

    /// Makes all increments after the file of this name history. This is for an operator who cuts a damaged file: what
    /// follows makes no sense without the part that is lost.
    pub fn end_with(&mut self, name: &[u8]) {
        let position = self.files().position(|file| file.name == name);
        if let Some(at) = position {
            let kept = at + 1 - usize::from(self.base.is_some());
            self.history.extend(self.increments.drain(kept..));
        }
    }
}

/// Returns the name, if it can be that of a file in the same directory.
fn file_name(value: &[u8]) -> Result<Vec<u8>, Reason> {
    match value {
        b"" => Err(Reason::Format),
        b"." | b".." => Err(Reason::Path),
        value if value.contains(&0) => Err(Reason::Format),
        value if value.iter().any(|byte| b"/\\".contains(byte)) => Err(Reason::Path),
        value => Ok(value.to_vec()),
    }
}

#[cfg(test)]
mod tests;
