//! Keeps a change from taking a password of which its node did not know.
//!
//! 1. `nopass` removes a password only if it [is meant to](Entry::is_meant_to_open). Against a password in the ledger any other
//!    `nopass` is answered with an entry that has its rights and that password.
//! 2. A change that a node has made alone is *provisional*. It loses against all changes of a cluster, and against the
//!    configured password of a node that was a member before the change was made.
//!
//! An answer is an entry like any other, so the ledgers still become equal, also those of nodes that lack these rules.

use super::ledger::{provisional_stamp, Entry, Ledger};
use crate::Users;
use std::sync::Arc;

/// Returns the entry that has to hold in place of one that another node has sent, if there is one.
pub(super) fn answer(
    new: &Entry,
    ledger: &Ledger,
    users: &Users,
    member_since_ms: u64,
) -> Option<Arc<Entry>> {
    match ledger.find(new.name()) {
        Some(old) => {
            let opens = new.is_open() && !new.is_meant_to_open() && old.asks_for_password();
            (opens && new.wins_against(old)).then(|| new.with_passwords_of(old))
        }
        None => {
            let (_, own) = users.find(new.name()).filter(|(_, own)| own.has_password())?;
            let own = Entry::new(provisional_stamp(member_since_ms), new.name(), Some(own.rules()));
            (own.wins_against(new) && !own.hashes().eq(new.hashes())).then_some(own)
        }
    }
}
