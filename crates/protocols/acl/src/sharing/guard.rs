//! Keeps a change from taking a password of which its node did not know.
//!
//! 1. `nopass` removes a password only if it [is meant to](is_meant_to_open). Against a password in the ledger any other
//!    `nopass` is answered with an entry that has its rights and that password.
//! 2. A change that a node has made alone is *provisional*. It loses against all changes of a cluster, and against the
//!    configured password of a node that was a member before the change was made.
//!
//! An answer is an entry like any other, so the ledgers still become equal, also those of nodes that lack these rules.

use super::entries::{
    USER, asks_for_password, hashes, is_meant_to_open, is_open, provisional_stamp, with_passwords_of,
};
use crate::Users;
use ledger::{Entry, Ledger};
use std::sync::Arc;

/// Returns the entry that has to hold in place of one that another node has sent, if there is one.
pub(super) fn answer(
    new: &Entry,
    ledger: &Ledger,
    users: &Users,
    member_since_ms: u64,
) -> Option<Arc<Entry>> {
    match ledger.find(USER, new.name()) {
        Some(old) => {
            let opens = is_open(new) && !is_meant_to_open(new) && asks_for_password(old);
            (opens && new.wins_against(old)).then(|| with_passwords_of(new, old))
        }
        None => {
            let (_, own) = users.find(new.name()).filter(|(_, own)| own.has_password())?;
            let own = Entry::new(USER, provisional_stamp(member_since_ms), new.name(), Some(own.rules()));
            (own.wins_against(new) && !hashes(&own).eq(hashes(new))).then_some(own)
        }
    }
}
