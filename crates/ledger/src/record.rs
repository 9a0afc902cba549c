//! What a node's own configuration said when the node last read or wrote it. By that, a start tells an edit from an outdated line.
//!
//! 1. A line that was added, changed or removed gets the date of the edit as its stamp. Other lines keep theirs.
//! 2. Of a kind that the record has never had, as on a new node, nothing counts as edited.
//! 3. That date is the last change of any line. So an edit to a value that the cluster has had since the last reading may be older
//!    than the command that has replaced this value. The record has digests of such values.
//!
//! A record has the text of a ledger of settings, and no other node gets it.

use crate::{key, Book, Damaged, Entry, Ledger};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The kind of the entry that tells when the lines of a kind were last found to differ. Its name is that kind.
const READ: &str = "read";
/// The kind of the entries of rule 3. Each word is `part:digest`, and the first one of a part is its present value.
const HELD: &str = "held";
/// With so many values of one part, any value counts as held.
const MOST_HELD: usize = 64;

/// The words of each line, by the name of its user or directive.
pub type Lines = BTreeMap<Vec<u8>, Vec<Vec<u8>>>;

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

    /// Returns the date of the edits in files that were last changed at `changed_ms`, or `None` by rule 2. A time that is unknown,
    /// or that is before the last reading, tells nothing of an edit: it counts as made now.
    pub fn date_of_edits(&self, kind: &str, changed_ms: Option<u64>, now_ms: u64) -> Option<u64> {
        let read_ms = self.find(READ, kind.as_bytes())?.stamp();
        Some(changed_ms.filter(|ms| (read_ms..now_ms).contains(ms)).unwrap_or(now_ms))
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

    /// Forgets the lines of a kind whose names are not to be kept, and their held values.
    pub fn retain(&mut self, kind: &str, is_kept: impl Fn(&[u8]) -> bool) {
        let is_gone = |entry: &Entry| [kind, HELD].contains(&entry.kind()) && !is_kept(entry.name());
        let gone = self.0.entries.extract_if(.., |_, entry| is_gone(entry));
        self.0.digest = gone.fold(self.0.digest, |digest, (_, entry)| digest ^ entry.hash);
    }

    /// Notes the value that the cluster has given a part of a user or directive (rule 3).
    pub fn note_held(&mut self, name: &[u8], part: &str, value: &[Vec<u8>]) {
        let word = held_word(part, value);
        let (same, others) = self.held(name, part);
        if same.first() != Some(&&word) {
            let same = std::iter::once(&word).chain(same.into_iter().filter(|old| **old != word));
            let words = same.take(MOST_HELD).chain(others).cloned().collect();
            self.0.replace(&Entry::new(HELD, 0, name, Some(words)));
        }
    }

    /// Returns whether the cluster may have had this value since the line was last read.
    pub fn may_have_held(&self, name: &[u8], part: &str, value: &[Vec<u8>]) -> bool {
        let (same, _) = self.held(name, part);
        same.len() == MOST_HELD || same.contains(&&held_word(part, value))
    }

    /// Notes that a line has been read, or that there is none. Only the present values stay.
    pub fn forget_held(&mut self, name: &[u8]) {
        let Some(words) = self.find(HELD, name).and_then(Entry::words) else { return };
        let present = words.chunk_by(|one, next| part_of(one) == part_of(next)).map(|same| same[0].clone());
        let present = Vec::from_iter(present);
        if present.len() < words.len() {
            self.0.replace(&Entry::new(HELD, 0, name, Some(present)));
        }
    }

    /// Returns the names that have held values.
    pub fn holders(&self) -> Vec<Vec<u8>> {
        self.0.of_kind(HELD).map(|entry| entry.name().to_vec()).collect()
    }

    /// Returns the words of rule 3 for one part, and those for the others.
    fn held(&self, name: &[u8], part: &str) -> (Vec<&Vec<u8>>, Vec<&Vec<u8>>) {
        let words = self.find(HELD, name).and_then(Entry::words).unwrap_or_default();
        words.iter().partition(|word| part_of(word) == part.as_bytes())
    }

    /// Takes all lines of a kind (rule 1). Returns the names of those that differ.
    pub fn replace(&mut self, kind: &str, lines: &Lines, date: u64, now_ms: u64) -> Vec<Vec<u8>> {
        let known = |name: &[u8]| self.find(kind, name).and_then(Entry::words);
        let other =
            lines.iter().filter(|(name, words)| known(name) != Some(&words[..])).map(|(name, _)| &name[..]);
        let removed =
            self.0.of_kind(kind).filter(|old| old.words().is_some() && !lines.contains_key(old.name()));
        let names: Vec<Vec<u8>> = other.chain(removed.map(|old| old.name())).map(<[u8]>::to_vec).collect();
        let mut entries: Vec<Arc<Entry>> =
            names.iter().map(|name| Entry::new(kind, date, name, lines.get(name).cloned())).collect();
        if !names.is_empty() || self.find(READ, kind.as_bytes()).is_none() {
            entries.push(Entry::new(READ, now_ms, kind.as_bytes(), Some(Vec::new())));
        }
        self.0.put(&entries);
        names
    }
}

fn held_word(part: &str, value: &[Vec<u8>]) -> Vec<u8> {
    format!("{part}:{:x}", Entry::new(part, 0, b"", Some(value.to_vec())).hash as u64).into_bytes()
}

fn part_of(word: &[u8]) -> &[u8] {
    word.split(|&byte| byte == b':').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(pairs: &[(&str, &str)]) -> Lines {
        pairs.iter().map(|(name, word)| (name.as_bytes().into(), vec![word.as_bytes().into()])).collect()
    }

    #[test]
    fn values_count_as_held_until_the_line_is_read() {
        let (mut record, value) = (Record::default(), |number: usize| [number.to_string().into_bytes()]);
        let held =
            |record: &Record| [0, 1, 2].map(|number| record.may_have_held(b"n", "one", &value(number)));
        for (part, number) in [("one", 0), ("other", 2), ("one", 1), ("other", 0)] {
            record.note_held(b"n", part, &value(number));
        }
        assert_eq!(held(&record), [true, true, false]);
        record.forget_held(b"n");
        assert_eq!(held(&record), [false, true, false]);
        (10..200).for_each(|number| record.note_held(b"n", "one", &value(number)));
        assert!(held(&record) == [true; 3] && !record.may_have_held(b"n", "other", &value(2)));
        record.forget_held(b"n");
        assert_eq!(held(&record), [false; 3]);
    }

    #[test]
    fn only_edited_lines_get_a_date() {
        let mut record = Record::default();
        assert_eq!(record.date_of_edits("line", Some(5), 10), None);
        record.replace("line", &lines(&[("hz", "10"), ("save", ""), ("timeout", "1")]), 0, 10);
        let dates =
            [Some(15), Some(5), Some(25), None].map(|changed| record.date_of_edits("line", changed, 20));
        assert_eq!(dates, [15, 20, 20, 20].map(Some));
        let edited = lines(&[("hz", "10"), ("maxmemory", "5"), ("timeout", "2")]);
        assert_eq!(record.replace("line", &edited, 15, 20), [&b"maxmemory"[..], b"timeout", b"save"]);
        assert!(record.replace("line", &edited, 25, 30).is_empty());

        let sample = include_bytes!("../samples/record-1");
        assert_eq!((&record.to_text()[..], Record::from_text(sample)), (&sample[..], Ok(record.clone())));
    }
}
