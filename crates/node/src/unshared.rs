//! With `config-cluster`: the connections whose replies wait until the ledger has their changes of libraries.

use crate::connection::Connection;
use crate::message::ConnId;
use std::collections::HashSet;

#[derive(Debug, Default)]
pub(crate) struct Unshared {
    /// The version of the libraries that the ledger has.
    shared: u64,
    waiting: Vec<ConnId>,
    known: HashSet<ConnId>,
}

impl Unshared {
    /// Returns whether the replies of a connection have to wait, and remembers it then.
    #[inline]
    pub fn holds(&mut self, connection: &Connection) -> bool {
        let holds = connection.session.awaited_libraries > self.shared;
        if holds && self.known.insert(connection.id) {
            self.waiting.push(connection.id);
        }
        holds
    }

    /// Notes that the ledger has this version. Returns the connections that may be able to reply now.
    pub fn release(&mut self, version: u64) -> Vec<ConnId> {
        self.shared = version;
        self.known.clear();
        std::mem::take(&mut self.waiting)
    }
}
