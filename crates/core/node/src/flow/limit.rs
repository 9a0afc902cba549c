//! `maxmemory-clients`: closes the largest clients when all clients of the node take too much memory.
//!
//! Each core knows how much the clients of the other cores take, and how much the largest of them does. Above the limit, the
//! core that has the largest client closes it, and so on until the node is below the limit.
//!
//! 1. With a limit, the sum is brought up to date whenever something has happened on a connection. Without one, it is made
//!    when INFO or `maxmemory` want it.
//! 2. For `maxmemory`, the connections themselves count like keys. Their buffers belong to the buffer budget.

use crate::connection::{Connection, Connections};
use crate::ids::ConnId;

/// What clients take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClientMemory {
    /// Bytes of all of them.
    pub total: i64,
    /// Bytes of the largest client that may be closed, or a little more. 0 if there is none.
    pub greediest: i64,
}

/// The memory of a core's clients.
#[derive(Default)]
pub(crate) struct ClientLimit {
    pub here: ClientMemory,
    pub elsewhere: ClientMemory,
    /// The bytes of buffers here that the budget does not count: small ones, and strings that are sent by reference.
    pub unclaimed: i64,
    needs_others: bool,
}

impl ClientLimit {
    /// Returns whether other cores have to be woken, because the largest client is theirs.
    pub fn needs_others(&self) -> bool {
        self.needs_others
    }

    /// Returns [`ClientLimit::needs_others`], and clears it.
    pub fn poll_need_of_others(&mut self) -> bool {
        std::mem::take(&mut self.needs_others)
    }

    /// Brings the sum up to date with what a connection takes.
    pub fn count(&mut self, connection: &mut Connection) {
        let bytes = connection.memory() as i64;
        self.here.total += bytes - std::mem::replace(&mut connection.counted, bytes);
        if connection.may_be_evicted() {
            self.here.greediest = self.here.greediest.max(bytes);
        }
    }

    /// Takes a connection that may be about to end out of the sum.
    #[inline]
    pub fn discount(&mut self, connection: &mut Connection) {
        self.here.total -= std::mem::take(&mut connection.counted);
    }

    /// Adds up what the clients of this core take. Returns the bytes of the connections without their buffers (rule 2).
    pub fn measure(&mut self, connections: &mut Connections) -> i64 {
        (self.here, self.unclaimed) = Default::default();
        let mut lasting = 0;
        for connection in connections.values_mut() {
            connection.counted = 0;
            self.count(connection);
            let buffers = connection.query_bytes()
                + connection.session.queued_memory()
                + connection.session.watched_memory()
                + connection.made_memory();
            lasting += connection.counted - (buffers + connection.unsent.bytes()) as i64;
            self.unclaimed += buffers.saturating_sub(connection.flow.holding.claimed()) as i64;
        }
        lasting
    }

    /// Returns whether this core may have to close clients, because those of the node take more than `limit` bytes.
    #[inline]
    pub fn is_above(&self, limit: u64) -> bool {
        limit != 0 && self.excess(limit) > 0 && self.here.greediest > 0
    }

    fn excess(&self, limit: u64) -> i64 {
        self.here.total + self.elsewhere.total - limit as i64
    }

    /// Returns the clients that this core has to close then.
    #[cold]
    pub fn poll_victims(&mut self, connections: &Connections, limit: u64) -> Vec<ConnId> {
        let all = connections.values().filter(|connection| connection.may_be_evicted());
        let mut largest: Vec<(i64, ConnId)> =
            all.map(|connection| (connection.counted, connection.id)).collect();
        largest.sort_unstable();
        let (mut excess, mut victims) = (self.excess(limit), Vec::new());
        while let Some((bytes, conn)) =
            largest.pop_if(|(bytes, _)| excess > 0 && *bytes >= self.elsewhere.greediest)
        {
            victims.push(conn);
            excess -= bytes;
        }
        self.here.greediest = largest.last().map_or(0, |(bytes, _)| *bytes);
        // Another core has a larger client.
        self.needs_others |= excess > 0 && self.elsewhere.greediest > 0;
        victims
    }
}
