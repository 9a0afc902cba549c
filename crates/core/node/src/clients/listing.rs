//! The clients of one core, as CLIENT LIST, KILL, PAUSE see them.

use crate::connection::{Connection, Connections, Whereabouts};
use crate::ids::ConnId;
use commands::Now;
use commands::exec::{ClientRow, ClientTraffic, Clients};
use engine::Pause;
use rustc_hash::FxBuildHasher;
use state::pushes::subscribers::Seat;
use std::cell::Cell;
use std::collections::HashMap;

/// Bytes that a socket takes at once.
const IN_SOCKET: usize = 16 * 1024;

/// The connections of a core by the ids of their clients. Nobody tells it of those that end or leave: they are looked for when
/// they are half of all.
#[derive(Default)]
pub(crate) struct ClientIds(HashMap<u64, ConnId, FxBuildHasher>);

impl ClientIds {
    /// Adds a connection that joins these others.
    pub fn add(&mut self, connection: &Connection, others: &Connections) {
        if self.0.len() > 2 * others.len() + 64 {
            self.0.retain(|&id, conn| others.get(conn).is_some_and(|other| other.session.id == id));
        }
        self.0.insert(connection.session.id, connection.id);
    }
}

/// A core's connections while a tour visits it.
pub(crate) struct ClientsHere<'a> {
    pub connections: &'a mut Connections,
    pub ids: &'a ClientIds,
    pub pause: &'a mut Pause,
    /// The id of the client whose command visits this core.
    pub caller: u64,
    /// Connections to be closed when the visit is over.
    pub ended: &'a mut Vec<ConnId>,
    /// CLIENT UNPAUSE was asked.
    pub unpaused: bool,
    /// CLIENT UNBLOCK found these, and whether they get an error.
    pub unblocked: Vec<(ConnId, bool)>,
    /// The command wanted to know all clients.
    pub were_listed: Cell<bool>,
    pub now: Now,
}

impl ClientsHere<'_> {
    fn find(&self, id: u64) -> Option<&Connection> {
        self.connections.get(self.ids.0.get(&id)?).map(|c| &**c).filter(|c| c.session.id == id)
    }

    fn find_mut(&mut self, id: u64) -> Option<&mut Connection> {
        self.connections.get_mut(self.ids.0.get(&id)?).map(|c| &mut **c).filter(|c| c.session.id == id)
    }

    fn row(&self, connection: &Connection) -> ClientRow {
        let is_away = matches!(connection.whereabouts, Whereabouts::Away);
        let is_paused = self.pause.until_ms != 0 && is_away && connection.session.id != self.caller;
        let seconds_since = |us: u64| self.now.unix_us.saturating_sub(us) / 1_000_000;
        // What is being sent is in the socket already, if it is short.
        let in_socket = if connection.in_flight <= IN_SOCKET { connection.in_flight } else { 0 };
        let output = connection.traffic.output + in_socket as u64;
        ClientRow {
            session: connection.session.clone(),
            fd: connection.id.0 & 0xffff_ffff,
            age_s: seconds_since(connection.since_us),
            idle_s: seconds_since(connection.last_us),
            query_bytes: connection.query_bytes(),
            output_bytes: connection.output_bytes() - in_socket,
            memory: connection.memory(),
            traffic: ClientTraffic { output, ..connection.traffic },
            flags: match () {
                () if connection.stage.is_closing() => "c",
                () if crate::replication::hand_over::is_shown_blocked(connection) || is_paused => "b",
                () => "N",
            },
        }
    }
}

impl Clients for ClientsHere<'_> {
    fn each(&self, f: &mut dyn FnMut(&ClientRow)) {
        self.were_listed.set(true);
        let mut all: Vec<&Connection> =
            self.connections.values().map(|c| &**c).filter(|c| c.is_listed()).collect();
        all.sort_unstable_by_key(|connection| connection.session.id);
        all.into_iter().for_each(|connection| f(&self.row(connection)));
    }

    fn one(&self, id: u64) -> Option<ClientRow> {
        self.were_listed.set(true);
        self.find(id).filter(|c| c.is_listed()).map(|connection| self.row(connection))
    }

    fn kill(&mut self, id: u64, caller: bool) {
        let Some(connection) = self.find_mut(id).filter(|c| c.is_listed()) else { return };
        let conn = connection.id;
        match caller {
            true => connection.stage.close_after_replies(),
            false => self.ended.push(conn),
        }
    }

    fn pause(&mut self, until_ms: u64, writes_only: bool) {
        // As in Redis, a pause can only get longer, and the stricter kind holds.
        let running = self.pause.until_ms != 0;
        self.pause.until_ms = self.pause.until_ms.max(until_ms);
        self.pause.writes_only = writes_only && (!running || self.pause.writes_only);
    }

    fn unpause(&mut self) {
        self.unpaused = true;
    }

    fn pin(&mut self, id: u64) -> Option<Seat> {
        self.were_listed.set(true);
        let connection = self.find_mut(id).filter(|c| !c.stage.is_gone())?;
        connection.is_pinned = true;
        Some(connection.session.seat)
    }

    fn unblock(&mut self, id: u64, with_error: bool) -> bool {
        let blocked = self.find(id).filter(|c| crate::replication::hand_over::is_blocked(c));
        let found = blocked.map(|connection| connection.id);
        self.unblocked.extend(found.map(|conn| (conn, with_error)));
        found.is_some()
    }
}
