//! The events of a core's connections. A connection is taken out of the table while something happens to it, and
//! [`Core::put_back`] then lets each subject have its say.

use super::Core;
use crate::clients::ending::free_buffer;
use crate::clients::{access, half_closed, idle};
use crate::connection::Connection;
use crate::connection::flow::ReplyMemory;
use crate::connection::stage::Stage;
use crate::ids::ConnId;
use crate::output::{Output, Replies};
use resp::Segments;
use state::clients::Session;
use state::error::CommandError;
use state::pushes::subscribers::Seat;
use std::sync::Arc;

impl Core {
    /// Why a client may not connect, if it may not: `clients` are connected to the node already.
    pub fn refusal(&self, clients: u64, is_local: bool) -> Option<CommandError> {
        if clients >= u64::from(self.engine.config().maxclients()) {
            return Some(CommandError::MaxClients);
        }
        (self.engine.config().is_protected() && !is_local).then_some(CommandError::ProtectedMode)
    }

    /// A client connected. `allowed` is false when there are too many, or protected mode refuses it:
    /// then it gets this error and is closed.
    pub fn handle_accepted(
        &mut self,
        conn: ConnId,
        peer: Arc<str>,
        local: Arc<str>,
        is_local: bool,
        refusal: Option<CommandError>,
    ) {
        self.outdate_counters();
        self.engine.totals_mut().connections += 1;
        let id = self.engine.facts().node.new_client_id();
        let authenticated = !self.engine.config().users().need_login();
        let seat = Seat { core: self.id, conn: conn.0 };
        let core_of_port = self.engine.facts().node.core_ports.core_at(&local);
        let session =
            Session { authenticated, seat, core_of_port, ..Session::new(id, peer, local, is_local) };
        let mut connection = Box::new(Connection::new(conn, session, self.engine.now().unix_us));
        if let Some(error) = refusal {
            self.engine.totals_mut().connections -= 1;
            self.engine.totals_mut().rejected_connections += 1;
            error.write(&mut connection.out);
            connection.stage.close_after_replies();
            self.note_replies(&mut connection);
        }
        self.client_ids.add(&connection, &self.connections);
        connection.placement = self.relocation.handle_new(&connection);
        self.connections.insert(conn, connection);
        self.relocation.show(self.connections.len());
    }

    /// The client that has just been accepted has come by TLS.
    pub fn handle_encrypted(&mut self, conn: ConnId) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            connection.session.is_tls = true;
        }
    }

    /// The client has shown a valid certificate with this name. It becomes the user of that name, if there is one that is on.
    pub fn handle_certified(&mut self, conn: ConnId, name: &[u8]) {
        if let Some(connection) = self.connections.get_mut(&conn) {
            access::log_in_by_certificate(&mut connection.session, name, &self.engine);
        }
    }

    /// The client sends nothing more. What was received is executed and answered before the connection is closed.
    pub fn handle_half_closed(&mut self, conn: ConnId) {
        if self.connections.get(&conn).is_some_and(|it| it.closes_on_pops(&self.engine)) {
            return self.handle_closed(conn);
        }
        let Some(mut connection) = self.connections.remove(&conn) else { return };
        connection.stage.handle_half_closed();
        // Older facts about the client's reading do not count: its ten seconds begin with the next look.
        connection.flow.pace.forget_progress();
        connection.drop_unfinished_value();
        self.put_back(connection);
    }

    /// Returns whether a client has closed its sending side, or `None` if its connection is closed altogether.
    pub fn is_half_closed(&self, conn: ConnId) -> Option<bool> {
        let stage = self.connections.get(&conn)?.stage;
        (!stage.is_gone()).then(|| stage.is_half_closed())
    }

    /// The connection broke. What was read is still executed, and replies are dropped.
    pub fn handle_closed(&mut self, conn: ConnId) {
        let Some(mut connection) = self.connections.remove(&conn) else { return };
        connection.stage.handle_lost();
        connection.drop_replies(&mut self.engine);
        connection.drop_unfinished_value();
        if !connection.input.is_empty() {
            // The input may have waited for the client to take replies.
            self.agenda.make_runnable(&mut connection);
        }
        self.outbox.ask(Output::Close(conn));
        self.put_back(connection);
    }

    /// All bytes of the last send are out.
    /// `buffer` is what was sent, to be used again.
    pub fn handle_sent(&mut self, conn: ConnId, buffer: Option<Vec<u8>>) {
        if let Some(buffer) = buffer.and_then(|buffer| self.spare.keep(buffer)) {
            free_buffer(buffer, &mut self.engine);
        }
        let Some(mut connection) = self.connections.remove(&conn) else { return };
        self.engine.totals_mut().net_output += connection.in_flight as u64;
        self.engine.totals_mut().writes += 1;
        connection.traffic.output += connection.in_flight as u64;
        connection.last_sent = std::mem::take(&mut connection.in_flight);
        connection.last_us = self.engine.now().unix_us;
        if !connection.input.is_empty() {
            self.agenda.make_runnable(&mut connection);
        }
        // Pushes alone wait until the connection has its turn among those with pushes.
        if std::mem::take(&mut connection.has_later_replies) {
            self.note_replies(&mut connection);
        }
        self.put_back(connection);
    }

    /// Does the same as [`Core::poll_replies`], for a shell without sync commit.
    pub fn poll_send(&mut self) -> Option<(ConnId, Segments, bool)> {
        let Replies { conn, segments, is_awaited, has_pops, .. } = self.poll_replies()?;
        if has_pops && !self.release_pops(conn) {
            return self.poll_send();
        }
        Some((conn, segments, is_awaited))
    }

    /// Returns whether the replies of a connection that have pops may leave at this moment. Otherwise the client is gone and its pops
    /// go back, so no byte of them must be sent.
    pub fn release_pops(&mut self, conn: ConnId) -> bool {
        let Some(connection) = self.connections.get_mut(&conn).filter(|it| !it.stage.is_gone()) else {
            return false;
        };
        if connection.has_given_up_pops(&self.engine) {
            self.handle_closed(conn);
            return false;
        }
        connection.held_pops.release();
        true
    }

    /// The replies of the next connection that has some to send, and no send in flight.
    #[inline]
    pub fn poll_replies(&mut self) -> Option<Replies> {
        while let Some(conn) =
            self.agenda.replying.pop().or_else(|| self.pushes.next_pushed(&mut self.connections))
        {
            let Some(connection) = self.connections.get_mut(&conn) else { continue };
            connection.has_replies = false;
            if connection.in_flight > 0
                || connection.stage.is_gone()
                || connection.out.is_empty()
                || self.unshared.holds(connection)
            {
                continue;
            }
            connection.in_flight = connection.out.len();
            connection.in_flight_memory = ReplyMemory::of(&connection.out);
            let ends = connection.stage != Stage::Open
                || connection.is_handed_over()
                || connection.placement.is_leaving();
            let has_more = !connection.input.is_empty() || !connection.unsent.is_empty();
            let is_awaited = ends
                || has_more
                || connection.flow.holding.buffers().is_some()
                || connection.waits_for_reader();
            let shown = connection.take_shown();
            let has_pops = connection.held_pops.take_from(&mut connection.session, &self.engine);
            let (segments, is_relayed) = (connection.out.take_segments(), connection.session.is_relayed);
            let begins_relay = is_relayed && std::mem::take(&mut connection.session.begins_relay);
            return Some(Replies { conn, segments, is_awaited, shown, has_pops, is_relayed, begins_relay });
        }
        self.plain.poll_probe(&mut self.connections)
    }

    /// Puts a connection back into the table, or ends it.
    pub(crate) fn put_back(&mut self, mut connection: Box<Connection>) {
        self.client_limit.discount(&mut connection);
        if !self.relocation.is_placed(connection.placement) {
            let Some(staying) = self.relocate(connection) else { return };
            connection = staying;
        }
        if connection.stage.is_half_closed()
            && half_closed::advance(&mut connection, &mut self.agenda, &mut self.engine, &mut self.outbox)
        {
            self.flow.watch(&mut connection, &self.engine);
        }
        if connection.stage.is_gone() {
            self.tickets().end_wait_of_gone(&mut connection);
        } else if connection.is_handed_over() && connection.output_bytes() == 0 {
            let received = std::mem::take(&mut connection.input);
            self.outbox.ask(Output::HandOver { conn: connection.id, received: received.into_vec() });
            return;
        }
        let finished = connection.is_ready() && !connection.runnable;
        if connection.stage.is_gone() && finished {
            return self.forget(connection);
        }
        if connection.stage.is_closing() && finished && connection.output_bytes() == 0 {
            self.outbox.ask(Output::Close(connection.id));
            return self.forget(connection);
        }
        self.refill(&mut connection);
        let verdict = self.flow.settle(&mut connection, &mut self.engine);
        self.follow_verdict(&mut connection, verdict);
        let verdict = self.flow.balance(&mut connection, &self.engine, &mut self.outbox.outputs);
        self.follow_verdict(&mut connection, verdict);
        if connection.stage.is_gone() && connection.is_ready() && !connection.runnable {
            return self.forget(connection);
        }
        let is_last = connection.stage.is_closing() && finished && connection.unsent.is_empty();
        if is_last && connection.in_flight == 0 {
            self.outbox.ask(Output::EndWithSend(connection.id));
        }
        if connection.stage.has_left() {
            connection.presence.leave(connection.is_listed());
            self.lingering.count(&mut connection, &mut self.outbox);
        }
        if self.has_client_limit() {
            self.client_limit.count(&mut connection);
        }
        self.connections.insert(connection.id, connection);
    }

    /// Lets go of a connection that has ended.
    fn forget(&mut self, mut connection: Box<Connection>) {
        self.lingering.forget(&connection, &mut self.outbox);
        self.agenda.put_backs.extend(connection.take_put_backs(self.id));
    }

    /// Does what [`Core::put_back`] does for a connection that is in the table.
    pub(crate) fn review_connection(&mut self, conn: ConnId) {
        self.connections.remove(&conn).into_iter().for_each(|connection| self.put_back(connection));
    }

    /// Has the replies of a connection sent.
    pub(crate) fn note_replies(&mut self, connection: &mut Connection) {
        self.agenda.note_replies(connection, &mut self.engine);
    }

    /// Closes a connection that is out of the table.
    pub(crate) fn end_connection(&mut self, connection: &mut Connection) {
        connection.end(&mut self.engine, &mut self.outbox);
    }

    /// Closes connections that are in the table.
    pub(crate) fn end_clients(&mut self, ended: Vec<ConnId>) {
        for conn in ended {
            let Some(mut connection) = self.connections.remove(&conn) else { continue };
            self.end_connection(&mut connection);
            self.put_back(connection);
        }
    }

    /// Closes the clients that have not sent, logged in or read for too long. To be called once a second.
    pub(crate) fn end_silent_clients(&mut self) {
        for conn in idle::suspects(&self.connections, &self.engine) {
            let Some(mut connection) = self.connections.remove(&conn) else { continue };
            idle::look_at(&mut connection, &mut self.engine, &mut self.outbox);
            self.put_back(connection);
        }
        let strangers = access::poll_strangers(&mut self.connections, &self.engine, &mut self.outbox);
        self.end_clients(strangers);
        for conn in idle::slow_readers(&self.connections, &self.engine) {
            self.review_connection(conn);
        }
    }
}
