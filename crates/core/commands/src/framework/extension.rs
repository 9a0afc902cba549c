//! What the commands of further types share: the names of types, and the check before a large allocation.

use crate::framework::Exec;
use keyspace::{Entry, ValueRef, ValueType};
use state::error::CommandError;

/// The system is asked before so many bytes are taken at once.
const ASKED_FROM: usize = 16 << 20;

/// Returns the name of a value's type, as TYPE answers it.
pub(crate) fn type_name(entry: Entry<'_>) -> &'static str {
    match entry.value_type() {
        ValueType::Extension => {
            let ValueRef::Extension(value) = entry.value() else { unreachable!("by its type") };
            rdb::module::kind_of(value).name
        }
        other => other.name(),
    }
}

/// Returns the names of all types.
pub(crate) fn type_names() -> impl Iterator<Item = &'static str> {
    let own = ValueType::ALL.into_iter().filter(|&one| one != ValueType::Extension).map(ValueType::name);
    own.chain(rdb::module::KINDS.iter().map(|kind| kind.name))
}

impl Exec<'_> {
    /// Asks for memory whose size the client has named, before it is taken. Fails if `maxmemory` or the system has no room for it.
    /// What a primary or the AOF sends is never refused.
    pub(crate) fn room_for(&mut self, bytes: usize) -> Result<(), CommandError> {
        if self.session.stream.is_some() {
            return Ok(());
        }
        let used = self.keys.keyspace().own_memory();
        if self.facts.most_for_keys.is_some_and(|most| i128::from(used) + bytes as i128 > i128::from(most)) {
            return Err(CommandError::OutOfMemory);
        }
        match bytes >= ASKED_FROM && !keyspace::has_room(bytes) {
            true => Err(CommandError::NoMemory),
            false => Ok(()),
        }
    }
}
