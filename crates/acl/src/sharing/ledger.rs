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
//! 4. The stamps up to [`UNCHANGED`] are no times. They are for entries that must lose against every change in a cluster.
//! 5. Rules that begin with `resetpass` and have `nopass` say that a password was removed on purpose.

use crate::{User, Users};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::sync::Arc;
use syntax::arguments;

const FIRST_LINE: &[u8] = b"ringslot-users 1";
const LAST_LINE: &[u8] = b"end";

/// Higher stamps would leave no room for later ones.
const LAST_STAMP: u64 = (1 << 63) - 1;

/// Deletions that are remembered. A node that has missed a deletion which is forgotten since brings the user back.
const MOST_DELETIONS: usize = 10_000;

/// The stamp of a user that ACL LOAD shares as it was. Provisional stamps are lower.
const UNCHANGED: u64 = 1_000_000_000_000;
/// The first rule of a user whose password was removed on purpose. It has no effect on a new user.
const ON_PURPOSE: &[u8] = b"resetpass";

/// Returns the stamp of a change that a node makes alone at this time. The earlier one wins: the founder of a cluster is set up
/// before a node that joins it.
pub(super) fn provisional_stamp(now_ms: u64) -> u64 {
    (UNCHANGED - 1).saturating_sub(now_ms / 10).max(1)
}

/// A change of users on this node.
#[derive(Clone, Copy, Debug)]
pub struct Change<'a> {
    /// The time, in unix milliseconds.
    pub now_ms: u64,
    /// The users before the change.
    pub before: &'a Users,
    /// The users after it.
    pub after: &'a Users,
    /// Whether the node knows no other node and has no slots.
    pub is_alone: bool,
    /// Whether the change is an ACL LOAD, which also names users that it leaves as they are.
    pub is_load: bool,
}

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
    pub(super) fn new(stamp: u64, name: &[u8], rules: Option<Vec<Vec<u8>>>) -> Arc<Entry> {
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

    /// Returns when the change was made, in unix milliseconds. A provisional entry counts as made long ago.
    pub fn made_ms(&self) -> u64 {
        self.stamp
    }

    /// Whether the user has `nopass`.
    pub(super) fn is_open(&self) -> bool {
        self.rules.iter().flatten().any(|rule| rule == b"nopass")
    }

    /// Whether the user has `nopass` from a node that knew it without.
    pub(super) fn is_meant_to_open(&self) -> bool {
        self.is_open() && self.rules().and_then(<[_]>::first).is_some_and(|rule| rule == ON_PURPOSE)
    }

    /// Whether the entry keeps clients without a password out: by a password, or because it turns `default` off.
    pub(super) fn asks_for_password(&self) -> bool {
        let is_off = || self.rules.iter().flatten().any(|rule| rule == b"off");
        self.hashes().next().is_some() || self.name() == crate::DEFAULT && (!self.is_open() || is_off())
    }

    /// Returns the rules that give passwords.
    pub(super) fn hashes(&self) -> impl Iterator<Item = &Vec<u8>> {
        self.rules.iter().flatten().filter(|rule| rule.starts_with(b"#"))
    }

    /// Returns an entry that wins against this one, and has the passwords of another in place of `nopass`.
    pub(super) fn with_passwords_of(&self, other: &Entry) -> Arc<Entry> {
        let rules = self.rules.iter().flatten().filter(|rule| *rule != b"nopass").chain(other.hashes());
        Entry::new((self.stamp + 1).min(LAST_STAMP), &self.name, Some(rules.cloned().collect()))
    }

    pub(super) fn wins_against(&self, other: &Entry) -> bool {
        self.rank() > other.rank()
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
    pub fn entries(&self) -> impl Iterator<Item = &Arc<Entry>> + Clone {
        self.entries.values()
    }

    /// Returns a number that is equal on nodes whose ledgers are.
    pub fn digest(&self) -> u128 {
        self.digest
    }

    /// Returns the entry of a user.
    pub fn find(&self, name: &[u8]) -> Option<&Arc<Entry>> {
        self.entries.get(name)
    }

    /// Takes a change of the users with these names, and returns its entries.
    pub fn record(&mut self, names: &[Arc<[u8]>], change: Change<'_>) -> Vec<Arc<Entry>> {
        let known = self.entries().map(|entry| entry.stamp).fold(UNCHANGED, u64::max);
        let latest = change.now_ms.max(known.saturating_add(1));
        let entries: Vec<_> = names.iter().filter_map(|name| self.entry_for(name, change, latest)).collect();
        entries.iter().for_each(|entry| self.put(entry));
        self.forget_old_deletions();
        entries
    }

    fn entry_for(&self, name: &[u8], change: Change<'_>, latest: u64) -> Option<Arc<Entry>> {
        let [before, after] =
            [change.before, change.after].map(|users| users.find(name).map(|(_, user)| user));
        let (old, is_open) = (self.find(name), after.is_some_and(User::takes_any_password));
        let is_unchanged = change.is_load && before == after;
        let stamp = match old {
            Some(_) if is_unchanged => return None,
            Some(old) if old.stamp >= UNCHANGED => latest,
            _ if change.is_alone && is_open => 0,
            _ if change.is_alone => provisional_stamp(change.now_ms),
            _ if is_unchanged && is_open => 0,
            _ if is_unchanged => UNCHANGED,
            _ => latest,
        };
        let was_closed = before.is_some_and(|user| !user.takes_any_password() || !user.is_on())
            || old.is_some_and(|old| !old.is_open() || old.is_meant_to_open());
        let first = (is_open && was_closed).then(|| ON_PURPOSE.to_vec());
        Some(Entry::new(stamp, name, after.map(|user| first.into_iter().chain(user.rules()).collect())))
    }

    fn put(&mut self, new: &Arc<Entry>) {
        let old = self.entries.insert(Arc::clone(&new.name), Arc::clone(new));
        self.digest ^= new.hash ^ old.map_or(0, |old| old.hash);
    }

    /// Takes the entries that win against those here, and returns them.
    pub fn merge(&mut self, mut entries: Vec<Arc<Entry>>) -> Vec<Arc<Entry>> {
        entries.retain(|new| {
            let wins = self.find(new.name()).is_none_or(|old| new.wins_against(old));
            if wins {
                self.put(new);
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
    let stamp = || number.parse().ok().filter(|stamp| *stamp <= LAST_STAMP);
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
