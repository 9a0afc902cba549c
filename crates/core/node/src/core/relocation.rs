//! Takes connections out of a core's table and puts them in, as `crate::relocation` decides.

use super::Core;
use crate::clients::access;
use crate::connection::{Connection, Whereabouts};
use crate::ids::ConnId;
use crate::message::Message;
use crate::message::relocation::{MoveMessage, Newcomer, Via};
use crate::plain;
use crate::pushes::deliver;
use crate::relocation::Relocation;
use crate::relocation::relocate::Moves;
use std::any::Any;

impl Core {
    /// Returns the parts of this core with which connections move.
    pub(crate) fn moves(&mut self) -> Moves<'_> {
        let Core { relocation, missed_pushes, slot_notices, pushes, agenda, engine, outbox, .. } = self;
        Moves { relocation, missed_pushes, slot_notices, pushes, agenda, engine, outbox }
    }

    /// The shell has done [`Output::Adopt`](crate::Output::Adopt): the connection is this core's under a new name. What has changed while it was on its
    /// way is applied to it here.
    pub fn handle_adopted(&mut self, conn: ConnId, connection: Box<Connection>) {
        let others = self.connections.len();
        let (mut connection, missed) = self.moves().adopt(conn, connection, others);
        self.client_ids.add(&connection, &self.connections);
        if plain::must_leave(&self.engine, &connection.session) {
            self.plain.note_leaving(conn, self.engine.now());
        }
        if self.roles.promotion.strands(&connection)
            || plain::has_lost_relay(&self.engine, &connection.session)
            || access::has_lost_rights(&mut connection.session, self.engine.config())
        {
            self.end_connection(&mut connection);
        }
        self.put_back(connection);
        missed.iter().for_each(|notice| self.tell_clients_of_moves(notice, &[conn]));
    }

    /// Goes on with the move of a connection that may belong elsewhere. Returns the connection unless it has left.
    #[cold]
    pub(crate) fn relocate(&mut self, mut connection: Box<Connection>) -> Option<Box<Connection>> {
        self.push_behind_reply(&mut connection);
        self.moves().advance(connection)
    }

    /// Returns the state of the connections that move.
    #[inline]
    pub fn relocation(&self) -> &Relocation {
        &self.relocation
    }

    /// Says whether connections have to stay in this turn: the shell cannot do [`Output::Detach`](crate::Output::Detach), or what their clients have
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

    /// The shell has done [`Output::Detach`](crate::Output::Detach): here is the socket, and what came meanwhile.
    pub fn handle_detached(&mut self, conn: ConnId, socket: Box<dyn Any + Send>, received: &[u8]) {
        self.engine.totals_mut().net_input += received.len() as u64;
        self.relocation.handle_received(conn, received);
        if let Some((to, connection)) = self.relocation.handle_detached(conn) {
            // The seal raises `highest`: numbers of what the client wrote here are known to this core alone.
            self.outbox.send(to, Message::Newcomer(Box::new(Newcomer { connection, socket })));
        }
    }

    /// Sends a client of the shell's relays to another core, whose shell gets it as [`Output::AdoptRelayed`](crate::Output::AdoptRelayed).
    pub fn send_relayed(&mut self, to: u8, client: Box<dyn Any + Send>) {
        self.outbox.send(to, Message::Move(Box::new(MoveMessage::Relayed(client))));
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
            self.outbox.send(from.core, Message::Move(Box::new(MoveMessage::Arrived(ConnId(from.conn)))));
        }
        for conn in arrivals.into_keys().chain(self.relocation.poll_due(self.engine.now().unix_ms())) {
            self.review_connection(conn);
        }
        if !self.missed_pushes.is_empty() {
            self.pass_missed_pushes();
        }
    }

    fn pass_missed_pushes(&mut self) {
        self.pass_on(0);
        self.deliver_here();
        self.moves().tell_of_listeners();
        while let Some((conn, from, pushes)) = self.missed_pushes.poll_complete() {
            self.relocation.handle_resumed(conn, from);
            let mut connection = self.connections.remove(&conn).expect("it stays while it is not ready");
            connection.whereabouts = Whereabouts::Ready;
            self.agenda.make_runnable(&mut connection);
            deliver::end_foreign_channels_of(&connection.session, &mut self.engine);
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
                self.engine.totals_mut().closed_for_output += 1;
                self.end_clients(vec![conn]);
            }
        }
    }
}
