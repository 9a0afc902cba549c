//! Further keys: those that a call needs although no argument names them, because the values of its keys do.
//!
//! 1. A row's [`Further`] tells them just before the command runs, on the core that has the keys which are named.
//! 2. The command runs there if they are at home on that core and free. Otherwise it runs with all keys of the node, as does a
//!    transaction that has such a row. A script begins again with all keys.
//! 3. A snapshot gets them before they change.
//!
//! SORT's patterns are read by a [`Reach`](super::table::Reach), which borrows slots and protects nothing against writes.

use super::table::Command;
use config::Config;
use keyspace::Keyspace;
use resp::Args;

/// Calls the given function with the further keys of a call. It may name more than the call will need.
pub type Further = fn(Outlook<'_>, Args<'_>, &mut dyn FnMut(&[u8]));

/// What a command will find.
#[derive(Clone, Copy)]
pub struct Outlook<'a> {
    /// The keys that are here.
    pub keyspace: &'a Keyspace,
    /// The database of the command.
    pub db: u16,
    /// The time at which it runs, in unix milliseconds.
    pub now_ms: u64,
    /// The configuration in force.
    pub config: &'a Config,
}

impl Command {
    /// Returns the further keys of a call. Mostly there are none, and nothing is allocated.
    #[inline]
    pub fn further_keys(&self, outlook: Outlook<'_>, args: Args<'_>) -> Vec<Vec<u8>> {
        let mut keys = Vec::new();
        self.further
            .into_iter()
            .for_each(|further| further(outlook, args, &mut |key| keys.push(key.to_vec())));
        keys
    }
}
