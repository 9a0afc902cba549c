//! The ledger: the last change of each user, and the text in which it is stored and sent.
//!
//! ```text
//!     ringslot-users 1                                     the format and its version
//!     user 1798291595230 "app" "on" "#5e88.." "~app:*" ..   the stamp, the name and the rules, quoted
//!     gone 1798291595407 "intern"                          a deletion
//!     digest 00ff..                                        in a message only: the sum of the sender's entries
//!     end
//! ```
//!
//! 1. A stamp is the time in unix milliseconds, and higher than all stamps that the node knows.
//! 2. Of two entries for one name, the one with the higher stamp wins, and then the one with the higher hash.
//! 3. The newest [`MOST_DELETIONS`] deletions are kept.

use crate::Users;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::sync::Arc;
use syntax::arguments;

const FIRST_LINE: &[u8] = b"ringslot-users 1";
const LAST_LINE: &[u8] = b"end";

/// Deletions that are remembered. A node that has missed a deletion which is forgotten since brings the user back.
const MOST_DELETIONS: usize = 10_000;

/// Why a text is not read.
#[allow(missing_docs, reason = "the text says it")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Damaged {
    #[error("it does not begin with 'ringslot-users 1': a newer version may have written it")]
    Version,
    #[error("line {0} is not valid")]
    Line(usize),
    #[error("its end is missing")]
    CutShort,
}

/// The last change of a user.
#[derive(Clone, PartialEq, Eq)]
pub struct Entry {
    stamp: u64,
    name: Arc<[u8]>,
    /// `None` if the user is deleted.
    rules: Option<Vec<Vec<u8>>>,
    hash: u128,
}

impl Entry {
    fn new(stamp: u64, name: &[u8], rules: Option<Vec<Vec<u8>>>) -> Arc<Entry> {
        let mut entry = Entry { stamp, name: name.into(), rules, hash: 0 };
        entry.hash =
            u128::from_be_bytes(Sha256::digest(entry.line())[..16].try_into().expect("sixteen bytes"));
        Arc::new(entry)
    }

    /// Returns the name of the user.
    pub fn name(&self) -> &[u8] {
        &self.name
    }

    /// Returns the rules of the user, or `None` if it is deleted.
    pub fn rules(&self) -> Option<&[Vec<u8>]> {
        self.rules.as_deref()
    }

    /// Returns how many bytes its line has, about.
    pub(super) fn len(&self) -> usize {
        32 + self.name.len() + self.rules.iter().flatten().map(|rule| rule.len() + 3).sum::<usize>()
    }

    fn rank(&self) -> (u64, u128) {
        (self.stamp, self.hash)
    }

    fn line(&self) -> Vec<u8> {
        let mut line =
            format!("{} {}", if self.rules.is_some() { "user" } else { "gone" }, self.stamp).into_bytes();
        for word in [self.name()].into_iter().chain(self.rules.iter().flatten().map(Vec::as_slice)) {
            line.push(b' ');
            line.extend(arguments::quote(word));
        }
        line
    }
}

/// The rules have hashes of passwords.
impl std::fmt::Debug for Entry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} at {}", self.name.escape_ascii(), self.stamp)
    }
}

/// The last change of each user that has been changed on some node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ledger {
    entries: BTreeMap<Arc<[u8]>, Arc<Entry>>,
    /// The hashes of all entries, joined by XOR.
    digest: u128,
}

impl Ledger {
    /// Reads a stored ledger.
    pub fn from_text(text: &[u8]) -> Result<Ledger, Damaged> {
        let mut ledger = Ledger::default();
        ledger.merge(read(text)?.entries);
        Ok(ledger)
    }

    /// Returns the text to be stored.
    pub fn to_text(&self) -> Vec<u8> {
        write(self.entries())
    }

    /// Returns all entries, sorted by name.
    pub fn entries(&self) -> impl Iterator<Item = &Arc<Entry>> {
        self.entries.values()
    }

    /// Returns a number that is equal on nodes whose ledgers are.
    pub fn digest(&self) -> u128 {
        self.digest
    }

    /// Returns entries that say what these names are in `users`, and that win against all entries of this ledger.
    pub fn stamp(&self, now_ms: u64, names: &[Arc<[u8]>], users: &Users) -> Vec<Arc<Entry>> {
        let stamp = self.entries().map(|entry| entry.stamp.saturating_add(1)).fold(now_ms, u64::max);
        names
            .iter()
            .map(|name| Entry::new(stamp, name, users.find(name).map(|(_, user)| user.rules())))
            .collect()
    }

    /// Takes the entries that win against those here, and returns them.
    pub fn merge(&mut self, mut entries: Vec<Arc<Entry>>) -> Vec<Arc<Entry>> {
        entries.retain(|new| {
            let wins = self.entries.get(new.name()).is_none_or(|old| old.rank() < new.rank());
            if wins {
                let old = self.entries.insert(Arc::clone(&new.name), Arc::clone(new));
                self.digest ^= new.hash ^ old.map_or(0, |old| old.hash);
            }
            wins
        });
        if entries.iter().any(|entry| entry.rules.is_none()) {
            self.forget_old_deletions();
        }
        entries
    }

    fn forget_old_deletions(&mut self) {
        let mut deletions: Vec<Arc<Entry>> =
            self.entries().filter(|entry| entry.rules.is_none()).cloned().collect();
        deletions.sort_unstable_by_key(|entry| std::cmp::Reverse(entry.rank()));
        for entry in deletions.iter().skip(MOST_DELETIONS) {
            self.entries.remove(entry.name());
            self.digest ^= entry.hash;
        }
    }
}

/// What a text says.
#[derive(Default)]
pub(super) struct Contents {
    pub entries: Vec<Arc<Entry>>,
    pub digest: Option<u128>,
}

pub(super) fn write<'a>(entries: impl IntoIterator<Item = &'a Arc<Entry>>) -> Vec<u8> {
    framed(entries.into_iter().map(|entry| entry.line()))
}

pub(super) fn write_digest(digest: u128) -> Vec<u8> {
    framed([format!("digest {digest:032x}").into_bytes()].into_iter())
}

fn framed(lines: impl Iterator<Item = Vec<u8>>) -> Vec<u8> {
    let lines = [FIRST_LINE.to_vec()].into_iter().chain(lines).chain([LAST_LINE.to_vec()]);
    lines.flat_map(|line| line.into_iter().chain([b'\n'])).collect()
}

pub(super) fn read(text: &[u8]) -> Result<Contents, Damaged> {
    let mut lines = (1..).zip(text.trim_ascii_end().split(|&byte| byte == b'\n'));
    lines.next().filter(|(_, first)| first.trim_ascii_end() == FIRST_LINE).ok_or(Damaged::Version)?;
    let mut contents = Contents::default();
    while let Some((number, line)) = lines.next() {
        if line == LAST_LINE {
            return lines.next().map_or(Ok(contents), |(number, _)| Err(Damaged::Line(number)));
        }
        read_line(line, &mut contents).ok_or(Damaged::Line(number))?;
    }
    Err(Damaged::CutShort)
}

fn read_line(line: &[u8], contents: &mut Contents) -> Option<()> {
    let words = arguments::split(line)?;
    let number = std::str::from_utf8(words.get(1)?).ok()?;
    // Higher stamps would leave no room for later ones.
    let stamp = || number.parse().ok().filter(|stamp| *stamp < 1 << 63);
    match (words[0].as_slice(), &words[2..]) {
        (b"user", [name, rules @ ..]) => {
            contents.entries.push(Entry::new(stamp()?, name, Some(rules.to_vec())))
        }
        (b"gone", [name]) => contents.entries.push(Entry::new(stamp()?, name, None)),
        (b"digest", []) => contents.digest = Some(u128::from_str_radix(number, 16).ok()?),
        _ => return None,
    }
    Some(())
}
