//! What an RDB file has: who has written it, keys by type, functions.

use super::estimate::Estimate;
use crate::key_reader::{Found, KeyReader, Stop, library_name};
use crate::terminal::printable;
use chrono::{DateTime, SecondsFormat, Utc};
use indicatif::ProgressBar;
use rdb::file::LeftOut;
use rdb::{Corrupt, Value};
use std::collections::BTreeMap;
use std::error::Error;
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// Bytes that are read at once.
const PIECE: usize = 1 << 20;
/// How many damaged keys are named.
const NAMES: usize = 10;

/// The contents of a file.
#[derive(Default)]
pub struct Contents {
    /// The magic and the version.
    pub header: String,
    /// The facts that the file tells about itself.
    pub facts: BTreeMap<String, String>,
    /// How many keys there are of each type.
    pub types: BTreeMap<&'static str, u64>,
    pub expiring: u64,
    estimate: Estimate,
    /// Whether a hash has fields that expire.
    pub has_expiring_fields: bool,
    /// Whether a stream remembers its producers.
    pub has_producers: bool,
    /// The names of the libraries of functions.
    pub libraries: Vec<String>,
    /// The names of the indexes and of their aliases.
    pub indexes: Vec<String>,
    /// How many keys have a damaged value, and the first ones with the reason.
    pub damaged: (u64, Vec<String>),
    /// What this server has no type for.
    pub left_out: LeftOut,
    /// Why the file cannot be read to its end, if it cannot.
    pub broken: Option<Corrupt>,
}

impl Contents {
    /// Reads a file up to the offset `until`. `left_out` is what an inspector has left out.
    pub fn read(
        path: &Path,
        until: u64,
        left_out: LeftOut,
        bar: &ProgressBar,
    ) -> Result<Contents, Box<dyn Error>> {
        let mut contents = Contents { left_out: left_out.clone(), ..Contents::default() };
        let (mut reader, mut file) = (KeyReader::new().leave_out(left_out), File::open(path)?.take(until));
        let (mut piece, mut is_complete) = (vec![0; PIECE], false);
        loop {
            let length = file.read(&mut piece)?;
            if length == 0 {
                break;
            }
            let bytes = &piece[..length];
            if contents.header.is_empty() {
                contents.header = String::from_utf8_lossy(&bytes[..bytes.len().min(9)]).into_owned();
            }
            let mut visit = |found: Found<'_>| {
                is_complete |= matches!(found, Found::End);
                contents.note(found);
                Ok(())
            };
            match reader.handle_bytes(bytes, &mut visit) {
                Ok(()) => bar.inc(length as u64),
                Err(Stop::Failed(error)) => return Err(error),
                Err(Stop::Damaged(reason)) => {
                    contents.broken = Some(reason);
                    return Ok(contents);
                }
            }
        }
        contents.broken = (!is_complete).then_some(Corrupt::Truncated);
        Ok(contents)
    }

    /// Adds something that was found in the file.
    pub fn note(&mut self, found: Found<'_>) {
        match found {
            Found::Fact { name, value } => {
                let [name, value] = [name, value].map(|text| String::from_utf8_lossy(text).into_owned());
                self.facts.insert(name, value);
            }
            Found::Library(code) => self.libraries.push(printable(library_name(code))),
            Found::Index(command) => match state::searches::Catalog::read_command(command) {
                Some(words) => self.indexes.push(printable(&words[1])),
                None => self.indexes.push("one that is damaged".into()),
            },
            Found::Key(entry) => {
                *self.types.entry(type_of(&entry.value)).or_default() += 1;
                self.expiring += u64::from(entry.expiry.is_some());
                self.has_producers |= entry.value.as_ref().has_producers();
                self.has_expiring_fields |=
                    matches!(&entry.value, Value::Hash(hash) if hash.as_ref().next_expiry().is_some());
                self.estimate.add(entry);
            }
            Found::DamagedKey { database, key, reason } => {
                self.damaged.0 += 1;
                if self.damaged.1.len() < NAMES {
                    let key = printable(key);
                    self.damaged.1.push(format!("'{key}' in database {database}: {reason}"));
                }
            }
            Found::End => {}
        }
    }

    /// Describes the contents to the operator. `writer` is the server that has written the file, if it is known.
    pub fn describe(&self, writer: Option<&str>, lines: &mut Vec<String>) {
        let fact = |name: &str| self.facts.get(name).map(String::as_str);
        let created =
            fact("ctime").and_then(|seconds| DateTime::<Utc>::from_timestamp(seconds.parse().ok()?, 0));
        if let Some(writer) = writer {
            let created = created.map(|at| format!(" at {}", at.to_rfc3339_opts(SecondsFormat::Secs, true)));
            lines.push(format!("written by {writer}{}", created.unwrap_or_default()));
        }
        let types: Vec<String> = self.types.iter().map(|(name, count)| format!("{name} {count}")).collect();
        let types = if types.is_empty() { String::new() } else { format!(" ({})", types.join(", ")) };
        lines.push(format!("keys: {}{types}, expiring: {}", self.keys(), self.expiring));
        if self.keys() > 0 {
            lines.push(self.estimate.describe());
        }
        if !self.left_out.is_empty() {
            lines.push(format!("a Ringslot node cannot load everything: {}", self.left_out));
        }
        if !self.indexes.is_empty() {
            lines.push(format!("indexes and aliases: {}", self.indexes.join(", ")));
        }
        if !self.libraries.is_empty() {
            lines.push(format!("libraries of functions: {}", self.libraries.join(", ")));
        }
        if let Some(id) = fact("repl-id") {
            lines.push(format!("replication: id {id}, offset {}", fact("repl-offset").unwrap_or("unknown")));
        }
    }

    /// Returns how many keys are whole.
    pub fn keys(&self) -> u64 {
        self.types.values().sum()
    }

    /// Returns whether everything in the file is as it was written.
    pub fn is_whole(&self) -> bool {
        self.broken.is_none() && self.damaged.0 == 0
    }
}

fn type_of(value: &Value) -> &'static str {
    match value {
        Value::String(_) => "strings",
        Value::List(_) => "lists",
        Value::Set(_) => "sets",
        Value::SortedSet(_) => "sorted sets",
        Value::Hash(_) => "hashes",
        Value::Stream(_) => "streams",
        Value::Extension(value) => rdb::module::kind_of(value.as_ref()).name,
    }
}
