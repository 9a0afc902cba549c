//! Users as entries of the ledger: the name, and the rules as words.
//!
//! 1. The stamps up to [`UNCHANGED`] are no times. They are for entries that must lose against every change in a cluster.
//! 2. Rules that begin with `resetpass` and have `nopass` say that a password was removed on purpose. Only a node that knows
//!    others says that: any other one would open the cluster that it joins.

use crate::{User, Users};
use ledger::{Entry, Ledger};
use std::sync::Arc;

/// The kind of these entries.
pub const USER: &str = "user";
/// The stamp of a user that ACL LOAD shares as it was. Provisional stamps are lower.
const UNCHANGED: u64 = 1_000_000_000_000;
/// The first rule of a user whose password was removed on purpose. It has no effect on a new user.
const ON_PURPOSE: &[u8] = b"resetpass";

/// Returns the stamp of a change that a node makes alone at this time. The earlier one wins: the founder of a cluster is set up
/// before a node that joins it.
pub(super) fn provisional_stamp(now_ms: u64) -> u64 {
    (UNCHANGED - 1).saturating_sub(now_ms / 10).max(1)
}

/// Returns the latest time at which a command may have made the entry. That is 0 if its stamp does not tell.
pub(super) fn made_ms(entry: &Entry) -> u64 {
    match entry.stamp() {
        0 | UNCHANGED => 0,
        provisional @ ..UNCHANGED => (UNCHANGED - provisional) * 10,
        stamp => stamp,
    }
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
    /// Whether the node knows another node.
    pub knows_others: bool,
    /// Whether the change is an ACL LOAD, which also names users that it leaves as they are.
    pub is_load: bool,
}

impl Change<'_> {
    /// Returns the entries for the users with these names.
    pub(super) fn entries(self, ledger: &Ledger, names: &[Arc<[u8]>]) -> Vec<Arc<Entry>> {
        let latest = ledger.next_stamp(self.now_ms).max(UNCHANGED + 1);
        names.iter().filter_map(|name| self.entry(ledger.find(USER, name), name, latest)).collect()
    }

    fn entry(self, old: Option<&Arc<Entry>>, name: &[u8], latest: u64) -> Option<Arc<Entry>> {
        let [before, after] = [self.before, self.after].map(|users| users.find(name).map(|(_, user)| user));
        let (opens, is_unchanged) =
            (after.is_some_and(User::takes_any_password), self.is_load && before == after);
        let stamp = match old {
            Some(_) if is_unchanged => return None,
            Some(old) if old.stamp() >= UNCHANGED => latest,
            _ if self.is_alone && opens => 0,
            _ if self.is_alone => provisional_stamp(self.now_ms),
            _ if is_unchanged && opens => 0,
            _ if is_unchanged => UNCHANGED,
            _ => latest,
        };
        let was_closed = before.is_some_and(|user| !user.takes_any_password() || !user.is_on())
            || old.is_some_and(|old| !is_open(old) || is_meant_to_open(old));
        let first = (opens && was_closed && self.knows_others).then(|| ON_PURPOSE.to_vec());
        Some(Entry::new(USER, stamp, name, after.map(|user| first.into_iter().chain(user.rules()).collect())))
    }
}

fn rules(entry: &Entry) -> impl Iterator<Item = &Vec<u8>> {
    entry.words().into_iter().flatten()
}

/// Returns whether the user has `nopass`.
pub(super) fn is_open(entry: &Entry) -> bool {
    rules(entry).any(|rule| rule == b"nopass")
}

/// Returns whether the user has `nopass` from a node that knew it without.
pub(super) fn is_meant_to_open(entry: &Entry) -> bool {
    is_open(entry) && rules(entry).next().is_some_and(|rule| rule == ON_PURPOSE)
}

/// Returns whether the entry keeps clients without a password out: by a password, or because it turns `default` off.
pub(super) fn asks_for_password(entry: &Entry) -> bool {
    let is_off = || rules(entry).any(|rule| rule == b"off");
    hashes(entry).next().is_some() || entry.name() == crate::DEFAULT && (!is_open(entry) || is_off())
}

/// Returns the rules that give passwords.
pub(super) fn hashes(entry: &Entry) -> impl Iterator<Item = &Vec<u8>> {
    rules(entry).filter(|rule| rule.starts_with(b"#"))
}

/// Returns an entry that wins against this one, and has the passwords of another in place of `nopass`.
pub(super) fn with_passwords_of(entry: &Entry, other: &Entry) -> Arc<Entry> {
    let rules = rules(entry).filter(|rule| *rule != b"nopass").chain(hashes(other));
    Entry::new(USER, entry.stamp() + 1, entry.name(), Some(rules.cloned().collect()))
}
