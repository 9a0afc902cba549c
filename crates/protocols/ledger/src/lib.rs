//! What all nodes of a cluster have in common beside their keys: users, directives, libraries of functions, and indexes.
//!
//! Each node has a [`Ledger`] with the last change of each thing. Of two changes the later one wins, so ledgers that have got the
//! same changes are equal, whatever the order was. An [`Exchange`] brings the changes to the other nodes.
//!
//! 1. A stamp is the time in unix milliseconds, and higher than all stamps that the node knows.
//! 2. Of two entries with one kind and name, the one with the higher stamp wins, and then the one with the higher hash.
//! 3. The newest [`MOST_DELETIONS`] deletions are kept.
//! 4. Entries of unknown kinds are kept and passed on, for the nodes of later versions.
//!
//! Not here: what an entry means; the bus, which must be authenticated and encrypted for all but indexes; files.

mod exchange;
mod record;
#[cfg(test)]
mod tests;
mod text;

pub use exchange::{Exchange, Message};
pub use record::{Later, Lines, Record, Span};
pub use text::{Book, Contents, Damaged};

use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Higher stamps would leave no room for later ones.
pub const LAST_STAMP: u64 = (1 << 63) - 1;

/// Deletions that are remembered. A node that has missed a deletion which is forgotten since brings the thing back.
pub const MOST_DELETIONS: usize = 10_000;

/// The last change of a thing.
#[derive(Clone, PartialEq, Eq)]
pub struct Entry {
    kind: Box<str>,
    stamp: u64,
    name: Box<[u8]>,
    words: Option<Vec<Vec<u8>>>,
    hash: u128,
}

impl Entry {
    /// Makes an entry. `kind` is a word of small letters. Without `words`, the thing is deleted.
    pub fn new(kind: &str, stamp: u64, name: &[u8], words: Option<Vec<Vec<u8>>>) -> Arc<Entry> {
        let mut entry =
            Entry { kind: kind.into(), stamp: stamp.min(LAST_STAMP), name: name.into(), words, hash: 0 };
        let hash = Sha256::digest(text::line(&entry));
        entry.hash = u128::from_be_bytes(hash[..16].try_into().expect("sixteen bytes"));
        Arc::new(entry)
    }

    /// Returns what kind of thing this is about.
    pub fn kind(&self) -> &str {
        &self.kind
    }

    /// Returns the name of the thing.
    pub fn name(&self) -> &[u8] {
        &self.name
    }

    /// Returns what the thing is, or `None` if it is deleted.
    pub fn words(&self) -> Option<&[Vec<u8>]> {
        self.words.as_deref()
    }

    /// Returns when the change was made (rule 1).
    pub fn stamp(&self) -> u64 {
        self.stamp
    }

    /// Returns what orders the entries of one thing (rule 2).
    pub fn rank(&self) -> (u64, u128) {
        (self.stamp, self.hash)
    }

    /// Returns whether this entry holds rather than another one of the same thing.
    pub fn wins_against(&self, other: &Entry) -> bool {
        self.rank() > other.rank()
    }

    /// Returns how many bytes its line has, about.
    fn len(&self) -> usize {
        32 + self.name.len() + self.words.iter().flatten().map(|word| word.len() + 3).sum::<usize>()
    }

    fn key(&self) -> Vec<u8> {
        key(&self.kind, &self.name)
    }
}

fn key(kind: &str, name: &[u8]) -> Vec<u8> {
    [kind.as_bytes(), b" ", name].concat()
}

/// The words of a user have hashes of passwords.
impl std::fmt::Debug for Entry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {} at {}", self.kind, self.name.escape_ascii(), self.stamp)
    }
}

/// The last change of each thing that has been changed on some node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ledger {
    book: Book,
    entries: BTreeMap<Vec<u8>, Arc<Entry>>,
    /// The hashes of all entries, joined by XOR.
    digest: u128,
}

impl Ledger {
    /// Makes an empty ledger.
    pub fn new(book: Book) -> Ledger {
        Ledger { book, entries: BTreeMap::new(), digest: 0 }
    }

    /// Reads a stored ledger.
    pub fn from_text(book: Book, text: &[u8]) -> Result<Ledger, Damaged> {
        let mut ledger = Ledger::new(book);
        ledger.merge(book.read(text)?.entries);
        Ok(ledger)
    }

    /// Returns the text to be stored.
    pub fn to_text(&self) -> Vec<u8> {
        self.book.write(self.entries())
    }

    /// Returns all entries, sorted by kind and name.
    pub fn entries(&self) -> impl Iterator<Item = &Arc<Entry>> + Clone {
        self.entries.values()
    }

    /// Returns the entries of one kind.
    pub fn of_kind<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a Arc<Entry>> + Clone {
        self.entries().filter(move |entry| entry.kind() == kind)
    }

    /// Returns a number that is equal on nodes whose ledgers are.
    pub fn digest(&self) -> u128 {
        self.digest
    }

    /// Returns the entry of a thing.
    pub fn find(&self, kind: &str, name: &[u8]) -> Option<&Arc<Entry>> {
        self.entries.get(&key(kind, name))
    }

    /// Returns the stamp of a change that is made at this time (rule 1).
    pub fn next_stamp(&self, now_ms: u64) -> u64 {
        self.entries().map(|entry| entry.stamp + 1).fold(now_ms, u64::max)
    }

    /// Takes entries that this node has made, whatever their stamps are.
    pub fn put(&mut self, entries: &[Arc<Entry>]) {
        entries.iter().for_each(|entry| self.replace(entry));
        self.forget_old_deletions();
    }

    /// Takes the entries that win against those here, and returns them.
    pub fn merge(&mut self, mut entries: Vec<Arc<Entry>>) -> Vec<Arc<Entry>> {
        entries.retain(|new| {
            let wins = self.find(new.kind(), new.name()).is_none_or(|old| new.wins_against(old));
            if wins {
                self.replace(new);
            }
            wins
        });
        if entries.iter().any(|entry| entry.words.is_none()) {
            self.forget_old_deletions();
        }
        entries
    }

    fn replace(&mut self, new: &Arc<Entry>) {
        let old = self.entries.insert(new.key(), Arc::clone(new));
        self.digest ^= new.hash ^ old.map_or(0, |old| old.hash);
    }

    fn forget_old_deletions(&mut self) {
        let mut deletions: Vec<Arc<Entry>> =
            self.entries().filter(|entry| entry.words.is_none()).cloned().collect();
        deletions.sort_unstable_by_key(|entry| std::cmp::Reverse(entry.rank()));
        for entry in deletions.iter().skip(MOST_DELETIONS) {
            self.entries.remove(&entry.key());
            self.digest ^= entry.hash;
        }
    }
}
