//! What a node's own configuration said when the node last read or wrote it. By that, a start tells an edit from an outdated line.
//!
//! 1. A line that was added, changed or removed gets the date of the edit as its stamp. Other lines keep theirs.
//! 2. Of a kind that the record has never had, as on a new node, nothing counts as edited.
//! 3. The files tell only when any of their lines was last changed. So an edit was made in a [`Span`]: not before the node last saw
//!    that the files were unchanged, and not after their last change.
//!
//! A record has the text of a ledger of settings, and no other node gets it.

use crate::{Book, Damaged, Entry, Ledger, key};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The kind of the entry that tells when the lines of a kind were last known to be as recorded. Its name is that kind.
const READ: &str = "read";

/// The words of each line, by the name of its user or directive.
pub type Lines = BTreeMap<Vec<u8>, Vec<Vec<u8>>>;

/// When edits were made (rule 3), in unix milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// They were not there yet at this time.
    pub after: u64,
    /// They were there by this time, which is their date.
    pub until: u64,
}

/// Which is the later one of an edit and a change of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Later {
    /// The edit.
    Edit,
    /// The cluster's change.
    Change,
    /// It may be either.
    Unknown,
}

impl Span {
    /// Compares the edits with a change that was made at this time.
    pub fn against(self, change_ms: u64) -> Later {
        match change_ms {
            ms if ms <= self.after => Later::Edit,
            ms if ms > self.until => Later::Change,
            _ => Later::Unknown,
        }
    }
}

/// The lines of a node's configuration, with their dates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record(Ledger);

impl Default for Record {
    fn default() -> Record {
        Record(Ledger::new(Book::Settings))
    }
}

impl Record {
    /// Reads a stored record.
    pub fn from_text(text: &[u8]) -> Result<Record, Damaged> {
        Ledger::from_text(Book::Settings, text).map(Record)
    }

    /// Returns the text to be stored.
    pub fn to_text(&self) -> Vec<u8> {
        self.0.to_text()
    }

    /// Returns a number that changes with the record.
    pub fn digest(&self) -> u128 {
        self.0.digest()
    }

    /// Returns a line. One without words was removed.
    pub fn find(&self, kind: &str, name: &[u8]) -> Option<&Entry> {
        self.0.find(kind, name).map(|entry| &**entry)
    }

    /// Returns when the edits were made in files that were last changed at `changed_ms`, or `None` by rule 2. Edits without such a
    /// time count as made now. A time before the last reading tells nothing of an edit.
    pub fn span_of_edits(&self, kind: &str, changed_ms: Option<u64>, now_ms: u64) -> Option<Span> {
        let read_ms = self.find(READ, kind.as_bytes())?.stamp();
        let until = changed_ms.filter(|ms| (read_ms..now_ms).contains(ms)).unwrap_or(now_ms);
        Some(Span { after: changed_ms.map_or(now_ms, |_| read_ms), until })
    }

    /// Notes that the lines of a kind were still as recorded at this time.
    pub fn note_unedited(&mut self, kind: &str, now_ms: u64) {
        if self.find(READ, kind.as_bytes()).is_none_or(|read| read.stamp() < now_ms) {
            self.0.replace(&Entry::new(READ, now_ms, kind.as_bytes(), Some(Vec::new())));
        }
    }

    /// Adds lines of a kind, or replaces those of the same names. An empty one is left out.
    pub fn add(&mut self, kind: &str, lines: Lines, date: u64) {
        for (name, words) in lines.into_iter().filter(|(_, words)| !words.is_empty()) {
            self.0.replace(&Entry::new(kind, date, &name, Some(words)));
        }
    }

    /// Forgets a line.
    pub fn forget(&mut self, kind: &str, name: &[u8]) {
        self.0.digest ^= self.0.entries.remove(&key(kind, name)).map_or(0, |entry| entry.hash);
    }

    /// Forgets the lines of a kind whose names are not to be kept.
    pub fn retain(&mut self, kind: &str, is_kept: impl Fn(&[u8]) -> bool) {
        let gone = self.0.entries.extract_if(.., |_, entry| entry.kind() == kind && !is_kept(entry.name()));
        self.0.digest = gone.fold(self.0.digest, |digest, (_, entry)| digest ^ entry.hash);
    }

    /// Takes all lines of a kind (rule 1). Returns the names of those that differ.
    pub fn replace(&mut self, kind: &str, lines: &Lines, date: u64, now_ms: u64) -> Vec<Vec<u8>> {
        let known = |name: &[u8]| self.find(kind, name).and_then(Entry::words);
        let other =
            lines.iter().filter(|(name, words)| known(name) != Some(&words[..])).map(|(name, _)| &name[..]);
        let removed =
            self.0.of_kind(kind).filter(|old| old.words().is_some() && !lines.contains_key(old.name()));
        let names: Vec<Vec<u8>> = other.chain(removed.map(|old| old.name())).map(<[u8]>::to_vec).collect();
        let entries: Vec<Arc<Entry>> =
            names.iter().map(|name| Entry::new(kind, date, name, lines.get(name).cloned())).collect();
        if self.find(READ, kind.as_bytes()).is_none() {
            self.note_unedited(kind, now_ms);
        }
        self.0.put(&entries);
        names
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(pairs: &[(&str, &str)]) -> Lines {
        pairs.iter().map(|(name, word)| (name.as_bytes().into(), vec![word.as_bytes().into()])).collect()
    }

    #[test]
    fn only_edited_lines_get_a_date() {
        let mut record = Record::default();
        assert_eq!(record.span_of_edits("line", Some(5), 10), None);
        record.replace("line", &lines(&[("hz", "10"), ("save", ""), ("timeout", "1")]), 0, 10);
        let spans =
            [Some(15), Some(5), Some(25), None].map(|changed| record.span_of_edits("line", changed, 20));
        assert_eq!(
            spans,
            [(10, 15), (10, 20), (10, 20), (20, 20)].map(|(after, until)| Some(Span { after, until }))
        );
        let edited = lines(&[("hz", "10"), ("maxmemory", "5"), ("timeout", "2")]);
        assert_eq!(record.replace("line", &edited, 15, 20), [&b"maxmemory"[..], b"timeout", b"save"]);
        assert!(record.replace("line", &edited, 25, 30).is_empty());
        [20, 19].into_iter().for_each(|ms| record.note_unedited("line", ms));

        let sample = include_bytes!("../samples/record-1");
        assert_eq!((&record.to_text()[..], Record::from_text(sample)), (&sample[..], Ok(record.clone())));
    }
}
