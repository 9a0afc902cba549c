//! The connections whose replies wait until a ledger has their changes: of libraries with `config-cluster`, and of indexes.

use crate::connection::Connection;
use crate::ids::ConnId;
use std::collections::HashSet;

#[derive(Debug, Default)]
pub(crate) struct Unshared {
    /// The versions that the ledgers have.
    pub libraries: u64,
    pub definitions: u64,
    waiting: Vec<ConnId>,
    known: HashSet<ConnId>,
}

impl Unshared {
    /// Returns whether the replies of a connection have to wait, and remembers it then.
    #[inline]
    pub fn holds(&mut self, connection: &Connection) -> bool {
        let session = &connection.session;
        let holds =
            session.awaited_libraries > self.libraries || session.awaited_definitions > self.definitions;
        if holds && self.known.insert(connection.id) {
            self.waiting.push(connection.id);
        }
        holds
    }

    /// Returns how many connections wait.
    #[inline]
    pub fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// Returns the connections that may be able to reply, after a version has risen.
    pub fn release(&mut self) -> Vec<ConnId> {
        self.known.clear();
        std::mem::take(&mut self.waiting)
    }
}
