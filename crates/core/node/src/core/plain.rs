//! Stops the clients of a plain port, gives them up and takes them back, as `crate::plain` decides. Its rules are cited here.

use super::Core;
use crate::blocking::tickets::replace_arguments;
use crate::connection::Whereabouts;
use crate::ids::ConnId;
use crate::message::batch::Batch;
use crate::plain::{self, Leaver, RouteChange, follow};
use cluster::{LogLevel, PlainRoute};
use engine::PlainGate;
use relay::Account;

impl Core {
    /// The client that has just been accepted has come to a plain port.
    pub fn handle_plain(&mut self, conn: ConnId) {
        self.connections.get_mut(&conn).into_iter().for_each(|connection| connection.session.is_plain = true);
        if self.engine.gates().plain == PlainGate::Away {
            self.plain.note_leaving(conn, self.engine.now());
        }
    }

    /// Returns whether some client has to leave.
    #[inline]
    pub fn has_leavers(&self) -> bool {
        self.plain.has_leavers()
    }

    /// Gives up the clients that can leave now (rule 2). To be called when the turn's outputs are done. It may make new ones.
    pub fn take_leavers(&mut self) -> Vec<Leaver> {
        let (mut leavers, has_pushes) = (Vec::new(), self.has_pushes() || self.has_shares());
        for (conn, account) in self.plain.poll_leavers(&self.engine, &self.connections, has_pushes) {
            let Some(mut connection) = self.connections.remove(&conn) else { continue };
            if let Some(account) = account {
                self.client_limit.discount(&mut connection);
                self.lingering.forget(&connection, &mut self.outbox);
                leavers.push(match connection.session.is_relayed {
                    true => Leaver::Relayed(conn, account),
                    false => Leaver::Own(conn, account),
                });
            } else {
                connection.log(
                    LogLevel::Notice,
                    "Closing client of the plain port that cannot follow the primary",
                    &mut self.outbox,
                );
                self.end_connection(&mut connection);
                self.put_back(connection);
            }
        }
        if self.engine.gates().plain == PlainGate::Away {
            leavers.extend((0..self.plain.poll_absent()).map(|_| Leaver::Absent));
        }
        leavers
    }

    /// Keeps a batch at its connection, for the account. A command that waits for a key keeps the rest of its time.
    pub(crate) fn stop_batch(&mut self, mut batch: Box<Batch>) {
        if batch.origin != self.id {
            return self.go_home(batch);
        }
        if let Some(wait) = batch.wait.take() {
            self.blocked.remove_times(batch.conn, &wait);
            self.tickets().leave_queues(batch.conn, &wait);
            let left =
                wait.until_ms.map(|until_ms| wait.timeout.until(until_ms, self.engine.now().unix_ms()));
            replace_arguments(&mut batch, left.as_slice());
        }
        let mut connection =
            self.connections.remove(&batch.conn).expect("it stays until its last command has run");
        self.plain.note_leaving(batch.conn, self.engine.now());
        follow::stop(&mut connection, batch);
        self.note_replies(&mut connection);
        self.put_back(connection);
    }

    /// Returns whether a blocked client waits on although its time is over (rule 3).
    pub(crate) fn puts_off_timeout(&mut self, conn: ConnId) -> bool {
        let until_ms =
            self.connections.get_mut(&conn).and_then(|it| follow::put_off_timeout(it, &self.engine));
        until_ms.inspect(|_| self.blocked.add_deadline(conn, until_ms)).is_some()
    }

    /// After a new routing map: lets the clients leave, or lets those go on that have not left yet.
    pub(crate) fn follow_plain_route(&mut self, before: Option<&PlainRoute>) {
        let is_held = self.roles.holds.is_of_cluster();
        match before
            .and_then(|before| self.plain.handle_route(before, &self.engine, &self.connections, is_held))
        {
            None => {}
            Some(RouteChange::Relays) => self.end_links_of_lost_relays(),
            Some(RouteChange::Serves(clients)) => {
                self.set_gates();
                for conn in clients {
                    let Some(connection) = self.connections.get_mut(&conn) else { continue };
                    match std::mem::replace(&mut connection.whereabouts, Whereabouts::Away) {
                        Whereabouts::Stopped(batch) => self.departures.push_back(batch),
                        other => connection.whereabouts = other,
                    }
                }
                self.end_links_of_lost_relays();
            }
            Some(RouteChange::Stops(clients)) => {
                self.set_gates();
                for conn in clients {
                    self.tickets().take_blocked(conn).into_iter().for_each(|batch| self.stop_batch(batch));
                }
            }
        }
    }

    /// Lets writes go on if no subscriber is awaited any more.
    #[cold]
    pub(crate) fn look_for_listeners(&mut self) {
        if !plain::are_listeners_awaited(&self.engine, self.roles.holds.are_in_force(), self.is_replica()) {
            self.set_gates();
            self.run_ready();
        }
    }

    /// Takes a client of this node back from the shell. It is closed if it cannot go on here.
    pub fn handle_returned(&mut self, conn: ConnId, account: Account) {
        let Some(mut connection) = follow::restore(conn, account, &mut self.engine, &mut self.outbox) else {
            return;
        };
        self.client_ids.add(&connection, &self.connections);
        self.note_replies(&mut connection);
        self.agenda.make_runnable(&mut connection);
        self.put_back(connection);
    }

    fn end_links_of_lost_relays(&mut self) {
        let lost = follow::links_of_lost_relays(&self.connections, &self.engine, &mut self.outbox);
        self.end_clients(lost);
    }
}
