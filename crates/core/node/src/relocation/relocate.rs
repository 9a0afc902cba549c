//! Takes a connection off its core, and fits it into another one, as `crate::relocation` decides.

use crate::clients::agenda::Agenda;
use crate::connection::{Connection, Whereabouts};
use crate::ids::ConnId;
use crate::message::Message;
use crate::message::relocation::MoveMessage;
use crate::outbox::Outbox;
use crate::output::Output;
use crate::pushes::Pushes;
use crate::relocation::missed_pushes::MissedPushes;
use crate::relocation::slot_notices::SlotNotices;
use crate::relocation::{Relocation, is_drained};
use cluster::SlotNotice;
use engine::Engine;
use state::pushes::subscribers::{Seat, readdress};
use std::sync::Arc;

/// The parts of a core with which connections move.
pub(crate) struct Moves<'a> {
    pub relocation: &'a mut Relocation,
    pub missed_pushes: &'a mut MissedPushes,
    pub slot_notices: &'a mut SlotNotices,
    pub pushes: &'a mut Pushes,
    pub agenda: &'a mut Agenda,
    pub engine: &'a mut Engine,
    pub outbox: &'a mut Outbox,
}

impl Moves<'_> {
    /// Goes on with the move of a connection that may belong elsewhere. Returns the connection unless it has left.
    pub fn advance(&mut self, mut connection: Box<Connection>) -> Option<Box<Connection>> {
        let now_ms = self.engine.now().unix_ms();
        self.relocation.handle_event(&mut connection, now_ms);
        if !connection.placement.is_leaving() {
            return Some(connection);
        }
        if self.relocation.cancel_if_stuck(&mut connection, now_ms) {
            self.agenda.make_runnable(&mut connection);
        } else if is_drained(&connection) {
            if connection.session.gets_pushes() {
                self.missed_pushes.handle_departed(connection.id);
            }
            connection.placement.heard_notices = self.slot_notices.handle_departed(connection.id);
            self.outbox.ask(Output::Detach(connection.id));
            self.relocation.handle_drained(connection);
            return None;
        }
        Some(connection)
    }

    /// Gives a connection that has arrived its new name. The core has so many `others`. Returns the news of slots that it has missed.
    pub fn adopt(
        &mut self,
        conn: ConnId,
        mut connection: Box<Connection>,
        others: usize,
    ) -> (Box<Connection>, Vec<Arc<SlotNotice>>) {
        self.engine.totals_mut().clients_from_cores += 1;
        let from = connection.session.seat;
        let missed = self.slot_notices.handle_adopted(conn, connection.placement.heard_notices);
        connection.session.move_to(Seat { core: self.outbox.core(), conn: conn.0 });
        let received_us = connection.received_us;
        let Connection {
            session, input, partial, unsent, highest, since_us, last_us, stranger_since_ms, ..
        } = *connection;
        let fresh = Connection::new(conn, session, since_us);
        *connection =
            Connection { input, partial, unsent, highest, last_us, received_us, stranger_since_ms, ..fresh };
        connection.placement = self.relocation.handle_new(&connection);
        self.relocation.handle_adopted(others + 1);
        if connection.session.gets_pushes() {
            // Its commands wait until it has all pushes that were on their way to the old core.
            connection.whereabouts = Whereabouts::Away;
            readdress(self.engine.kept_pushes(), &[(from, connection.session.seat)]);
            self.missed_pushes.handle_adopted(conn, from);
        } else {
            self.relocation.handle_resumed(conn, from);
            self.agenda.make_runnable(&mut connection);
        }
        (connection, missed)
    }

    /// Takes a message of another core about a move.
    pub fn handle_message(&mut self, from: u8, message: MoveMessage) {
        match message {
            MoveMessage::Arrived(conn) => self.relocation.handle_arrived(conn),
            MoveMessage::Relayed(client) => {
                self.engine.totals_mut().clients_from_cores += 1;
                self.outbox.ask(Output::AdoptRelayed(client));
            }
            MoveMessage::Flush(moves) => {
                readdress(self.engine.kept_pushes(), &moves);
                self.missed_pushes.handle_flush(from);
            }
            MoveMessage::Flushed => self.missed_pushes.handle_flushed(from),
            MoveMessage::Missed(conn, missed) => self.missed_pushes.handle_missed(conn, missed),
        }
    }

    /// Sends what other cores need to know of the listeners that move.
    pub fn tell_of_listeners(&mut self) {
        let (here, cores, node) =
            (self.outbox.core(), self.engine.keyspace.setup().cores, &self.engine.facts().node);
        for notice in self.missed_pushes.poll_notices(here, self.pushes.posts_with_waiting()) {
            self.pushes.add(here, 0, notice, &node.budget);
        }
        for (to, message) in
            self.missed_pushes.poll_messages((here, cores), self.pushes.posts(), &node.audience)
        {
            self.outbox.send(to, Message::Move(Box::new(message)));
        }
    }
}
