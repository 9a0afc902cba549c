//! Takes connections out of a core's table and puts them in, as `crate::relocation` decides.

use crate::clients::connection::{Connection, Whereabouts};
use crate::core::Core;
use crate::message::{ConnId, Message};
use crate::output::Output;
use crate::plain;
use crate::relocation::missed_pushes::Via;
use crate::relocation::{is_drained, MoveMessage, Newcomer, Relocation};
use commands::subscribers::{readdress, Seat};
use std::any::Any;

impl Core {
    /// Returns the state of the connections that move.
    #[inline]
    pub fn relocation(&self) -> &Relocation {
        &self.relocation
    }

    /// Says whether connections have to stay in this turn: the shell cannot do [`Output::Detach`], or what their clients have
    /// published still waits here, and later messages would pass it.
    #[inline]
    pub fn hold_moves(&mut self, is_held: bool) {
        self.relocation.set_held(is_held);
    }

    /// The client that has just been accepted has come by the unix socket.
    pub fn handle_unix(&mut self, conn: ConnId) {
        self.connections
            .get_mut(&conn)
            .into_iter()
            .for_each(|it| self.relocation.handle_unix(&mut it.placement));
    }

    /// The shell has done [`Output::Detach`]: here is the socket, and what came meanwhile.
    pub fn handle_detached(&mut self, conn: ConnId, socket: Box<dyn Any + Send>, received: &[u8]) {
        self.engine.totals_mut().net_input += received.len() as u64;
        self.relocation.handle_received(conn, received);
        if let Some((to, connection)) = self.relocation.handle_detached(conn) {
            // The seal raises `highest`: numbers of what the client wrote here are known to this core alone.
            self.send(to, Message::Newcomer(Box::new(Newcomer { connection, socket })));
        }
    }

    /// The shell has done [`Output::Adopt`]: the connection is this core's under a new name. What has changed while it was on its
    /// way is applied to it here.
    pub fn handle_adopted(&mut self, conn: ConnId, mut connection: Box<Connection>) {
        self.engine.totals_mut().clients_from_cores += 1;
        let from = connection.session.seat;
        let missed = self.slot_notices.handle_adopted(conn, connection.placement.heard_notices);
        connection.session.move_to(Seat { core: self.id, conn: conn.0 });
        let Connection {
            session, input, partial, unsent, highest, since_us, last_us, stranger_since_ms, ..
        } = *connection;
        let fresh = Connection::new(conn, session, since_us);
        *connection = Connection { input, partial, unsent, highest, last_us, stranger_since_ms, ..fresh };
        connection.placement = self.relocation.handle_new(&connection);
        self.relocation.handle_adopted(self.connections.len() + 1);
        self.client_ids.add(&connection, &self.connections);
        if plain::must_leave(&self.engine, &connection.session) {
            self.plain.note_leaving(conn, self.engine.now());
        }
        if connection.session.gets_pushes() {
            connection.whereabouts = Whereabouts::Away;
            readdress(self.engine.kept_pushes(), &[(from, connection.session.seat)]);
            self.missed_pushes.handle_adopted(conn, from);
        } else {
            self.relocation.handle_resumed(conn, from);
            self.make_runnable(&mut connection);
        }
        if self.roles.promotion.strands(&connection)
            || plain::has_lost_relay(&self.engine, &connection.session)
            || self.has_lost_rights(&mut connection.session)
        {
            self.end_connection(&mut connection);
        }
        self.put_back(connection);
        missed.iter().for_each(|notice| self.tell_clients_of_moves(notice, &[conn]));
    }

    /// Sends a client of the shell's relays to another core, whose shell gets it as [`Output::AdoptRelayed`].
    pub fn send_relayed(&mut self, to: u8, client: Box<dyn Any + Send>) {
        self.send(to, Message::Move(Box::new(MoveMessage::Relayed(client))));
    }

    /// Goes on with the move of a connection that may belong elsewhere. Returns the connection unless it has left.
    #[cold]
    pub(crate) fn relocate(&mut self, mut connection: Box<Connection>) -> Option<Box<Connection>> {
        let now_ms = self.engine.now().unix_ms();
        self.push_behind_reply(&mut connection);
        self.relocation.handle_event(&mut connection, now_ms);
        if !connection.placement.is_leaving() {
            return Some(connection);
        }
        if self.relocation.cancel_if_stuck(&mut connection, now_ms) {
            self.make_runnable(&mut connection);
        } else if is_drained(&connection) {
            if connection.session.gets_pushes() {
                self.missed_pushes.handle_departed(connection.id);
            }
            connection.placement.heard_notices = self.slot_notices.handle_departed(connection.id);
            self.outputs.push_back(Output::Detach(connection.id));
            self.relocation.handle_drained(connection);
            return None;
        }
        Some(connection)
    }

    pub(crate) fn handle_move_message(&mut self, from: u8, message: MoveMessage) {
        match message {
            MoveMessage::Arrived(conn) => self.relocation.handle_arrived(conn),
            MoveMessage::Relayed(client) => {
                self.engine.totals_mut().clients_from_cores += 1;
                self.outputs.push_back(Output::AdoptRelayed(client));
            }
            MoveMessage::Flush(moves) => {
                readdress(self.engine.kept_pushes(), &moves);
                self.missed_pushes.handle_flush(from);
            }
            MoveMessage::Flushed => self.missed_pushes.handle_flushed(from),
            MoveMessage::Missed(conn, missed) => self.missed_pushes.handle_missed(conn, missed),
        }
    }

    /// Returns after how many milliseconds the moves that are under way need a turn, if there are any.
    #[inline]
    pub(crate) fn next_move_ms(&self) -> Option<u64> {
        let has_moves =
            self.relocation.has_moves() || self.relocation.has_candidates() || !self.missed_pushes.is_empty();
        has_moves.then(|| if self.missed_pushes.has_news() { 0 } else { self.relocation.next_look_ms() })
    }

    /// Does the steps of moves that are due. To be called when the input of the turn has run.
    #[cold]
    pub(crate) fn go_on_moving(&mut self) {
        let arrivals = self.relocation.poll_arrivals();
        for from in arrivals.values() {
            self.send(from.core, Message::Move(Box::new(MoveMessage::Arrived(ConnId(from.conn)))));
        }
        for conn in arrivals.into_keys().chain(self.relocation.poll_due(self.engine.now().unix_ms())) {
            self.connections.remove(&conn).into_iter().for_each(|connection| self.put_back(connection));
        }
        if !self.missed_pushes.is_empty() {
            self.pass_missed_pushes();
        }
    }

    fn pass_missed_pushes(&mut self) {
        self.pass_on(0);
        self.deliver_here();
        for notice in self.missed_pushes.poll_notices(self.id, self.pushes.posts_with_waiting()) {
            self.pushes.add(self.id, 0, notice, &self.engine.facts().node.budget);
        }
        let audience = &self.engine.facts().node.audience;
        for (to, message) in
            self.missed_pushes.poll_messages((self.id, self.cores), self.pushes.posts(), audience)
        {
            self.send(to, Message::Move(Box::new(message)));
        }
        while let Some((conn, from, pushes)) = self.missed_pushes.poll_complete() {
            self.relocation.handle_resumed(conn, from);
            let mut connection = self.connections.remove(&conn).expect("it stays while it is not ready");
            connection.whereabouts = Whereabouts::Ready;
            self.make_runnable(&mut connection);
            self.end_foreign_channels_of(&connection.session);
            self.put_back(connection);
            // A delivery makes the client's next reply wait for the AOF.
            if !pushes.is_empty() {
                self.deliver_together(Via::OwnCore, &pushes, &[conn.0]);
            }
            self.pass_on(0);
        }
        for (conn, bytes) in self.missed_pushes.kept_bytes().collect::<Vec<_>>() {
            let connection = &self.connections[&conn];
            let limit = self.engine.settings().output_limit_of(&connection.session).hard_bytes;
            if connection.stage.is_gone() {
                self.missed_pushes.discard(conn);
            } else if (1..=bytes as u64).contains(&limit) {
                self.end_clients(vec![conn]);
            }
        }
    }
}
