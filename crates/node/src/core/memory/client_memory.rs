//! `maxmemory-clients`: closes the greediest clients when all clients of the node take too much memory.
//!
//! Each core knows how much the clients of the other cores take, and how much the greediest of them does. Above the limit, the
//! core that has the greediest client closes it, and so on until the node is below the limit.
//!
//! 1. With a limit, the sum is brought up to date whenever a connection is [put back](Core::put_back). Without one, it is made
//!    when INFO or `maxmemory` want it.
//! 2. For `maxmemory`, the connections themselves count like keys. Their buffers are passing memory, of which a tick tells how much
//!    may cost keys (`commands::passing`).

use crate::connection::Connection;
use crate::core::Core;
use crate::message::ConnId;
use cluster::LogLevel;
use commands::passing::{Claim, Use};

/// What clients take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClientMemory {
    /// Bytes of all of them.
    pub total: i64,
    /// Bytes of the greediest client that may be closed, or a little more. 0 if there is none.
    pub greediest: i64,
}

/// What `maxmemory-clients` looks at.
#[derive(Default)]
pub(crate) struct ClientLimit {
    here: ClientMemory,
    elsewhere: ClientMemory,
    /// Rule 2: the bytes of the connections here without their buffers, and those of the buffers.
    pub lasting: i64,
    pub buffers: i64,
    /// The bytes of buffers and of unsent messages that may cost keys.
    judged: [Claim; 2],
    /// Whether there is a `maxmemory`, and replies may wait for the AOF or for sync commit.
    may_be_held: bool,
    needs_others: bool,
}

impl ClientLimit {
    /// Returns whether other cores have to be woken, because the greediest client is theirs.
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
}

impl Core {
    /// Returns whether `maxmemory-clients` is set, so that the cores have to know of each other's clients.
    pub fn has_client_limit(&self) -> bool {
        self.engine.settings().maxmemory_clients != 0
    }

    /// Returns what the clients of this core take.
    pub fn client_memory(&self) -> ClientMemory {
        self.clients.here
    }

    /// Sets what the clients of the other cores take.
    pub fn set_clients_elsewhere(&mut self, clients: ClientMemory) {
        self.clients.elsewhere = clients;
    }

    /// At a tick: notes what the clients take by now, if a limit has to know.
    pub(crate) fn judge_clients(&mut self) {
        let may_wait =
            self.engine.config().appendonly() || self.engine.facts().replication.sync.periods.leads();
        self.clients.may_be_held = may_wait && self.has_memory_limit();
        if self.has_memory_limit() || self.has_client_limit() {
            self.measure_clients(self.clients.may_be_held);
        }
        if self.has_memory_limit() {
            self.look_for_hoarders();
        }
    }

    /// Adds up what the clients of this core take. With `judges`, a tick has told whether their replies are held.
    pub(crate) fn measure_clients(&mut self, judges: bool) {
        let (clients, passing) = (&mut self.clients, &self.engine.facts().node.passing);
        (clients.here, clients.lasting, clients.buffers) = Default::default();
        let (mut judged, mut judged_unsent) = (0, 0);
        for connection in self.connections.values_mut() {
            if judges {
                connection.judge_buffers();
            }
            connection.counted = 0;
            let buffers = connection.buffers();
            connection.stall.review(buffers, connection.last_us, self.engine.now().unix_us);
            clients.count(connection);
            let (unsent, excused) =
                (connection.unsent.bytes(), connection.excused_memory(clients.may_be_held));
            let own = connection.query_bytes()
                + connection.session.queued_memory()
                + connection.session.watched_memory()
                + connection.made_memory();
            let own_excused = excused.saturating_sub(unsent).min(own);
            clients.lasting += connection.counted - (own + unsent) as i64;
            clients.buffers += own as i64;
            judged += own - own_excused;
            judged_unsent += unsent.saturating_sub(excused);
        }
        clients.judged[0].hold(passing, Use::JudgedBuffers, judged);
        clients.judged[1].hold(passing, Use::JudgedUnsent, judged_unsent);
    }

    /// Takes a connection that may be about to end out of the sum.
    #[inline]
    pub(crate) fn discount_client(&mut self, connection: &mut Connection) {
        self.clients.here.total -= std::mem::take(&mut connection.counted);
    }

    /// Closes the greediest clients if all clients together are above the limit.
    pub(crate) fn look_at_clients(&mut self) {
        let limit = self.engine.settings().maxmemory_clients as i64;
        let excess = self.clients.here.total + self.clients.elsewhere.total - limit;
        if limit == 0 || excess <= 0 || self.clients.here.greediest == 0 {
            return;
        }
        self.close_greediest(excess);
    }

    #[cold]
    fn close_greediest(&mut self, mut excess: i64) {
        let all = self.connections.values().filter(|connection| connection.may_be_evicted());
        let mut greediest: Vec<(i64, ConnId)> =
            all.map(|connection| (connection.counted, connection.id)).collect();
        greediest.sort_unstable();
        while excess > 0 {
            let is_greediest = |(bytes, _): &mut (i64, ConnId)| *bytes >= self.clients.elsewhere.greediest;
            let Some((bytes, conn)) = greediest.pop_if(is_greediest) else { break };
            let Some(mut connection) = self.connections.remove(&conn) else { continue };
            self.log(LogLevel::Notice, "Evicting client", &connection);
            self.end_connection(&mut connection);
            self.put_back(connection);
            self.engine.totals_mut().evicted_clients += 1;
            excess -= bytes;
        }
        self.clients.here.greediest = greediest.last().map_or(0, |(bytes, _)| *bytes);
        // Another core has a greedier client.
        self.clients.needs_others |= excess > 0 && self.clients.elsewhere.greediest > 0;
    }
}
