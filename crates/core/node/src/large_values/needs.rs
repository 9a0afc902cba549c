//! The keys that a command or a transaction needs, and whether it may change them. Loans and `prepare.rs` use this one description.

use commands::Command;
use commands::Queued;
use commands::table::Trait;
use resp::Args;
use slot::Slot;
use state::clients::Session;

/// A key that a command needs. `K` is its name, borrowed or owned.
#[derive(Clone, Copy, Debug)]
pub struct Need<K> {
    /// The key's slot.
    pub slot: Slot,
    /// Its database. Without one, the key may be in any.
    pub db: Option<u16>,
    /// Its name.
    pub key: K,
    /// Whether the command may change or replace the value. Otherwise it only reads.
    pub changes: bool,
}

impl Need<&[u8]> {
    /// Returns the same need with a name of its own.
    pub fn to_owned(self) -> Need<Vec<u8>> {
        Need { slot: self.slot, db: self.db, key: self.key.to_vec(), changes: self.changes }
    }
}

impl Need<Vec<u8>> {
    /// Returns the same need with a borrowed name.
    pub fn as_ref(&self) -> Need<&[u8]> {
        Need { slot: self.slot, db: self.db, key: &self.key, changes: self.changes }
    }
}

/// Calls `each` with the keys of a command in the database `db`, or in any. Keys that cannot be found are for the handler to refuse.
pub fn of_command<'a>(db: Option<u16>, row: &Command, args: Args<'a>, mut each: impl FnMut(Need<&'a [u8]>)) {
    let _ = row.for_each_key(args, |at| {
        let key = args.get(at);
        each(Need { slot: slot::slot_of(key), db, key, changes: row.may_write() })
    });
}

/// Calls `each` with a client's next command and its database, or with all commands of the transaction that this ends.
pub fn for_each_command(
    session: &Session,
    row: &Command,
    args: Args<'_>,
    mut each: impl FnMut(u16, &Command, Args<'_>),
) {
    match session.transaction.as_ref().filter(|_| row.has(Trait::EndsTransaction)) {
        Some(transaction) => transaction.for_each(session.db, &mut each),
        None => each(session.db, row, args),
    }
}
