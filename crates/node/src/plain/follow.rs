//! Stops the clients of a plain port, gives them up and takes them back, as `crate::plain` decides. Its rules are cited here.

use crate::blocking::serve::replace_arguments;
use crate::clients::connection::{Connection, Whereabouts};
use crate::core::{Core, TICK_MS};
use crate::message::{Batch, ConnId};
use crate::output::Output;
use crate::plain::{self, Leaver, RouteChange};
use cluster::{LogLevel, PlainRoute};
use commands::subscribers::Seat;
use commands::{carried, hand_over, Session};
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

    /// Takes a client of this node back from the shell. It is closed if it cannot go on here.
    pub fn handle_returned(&mut self, conn: ConnId, account: Account) {
        let (config, facts, now) = (self.engine.config(), self.engine.facts(), self.engine.now());
        let place = Session {
            id: facts.node.new_client_id(),
            seat: Seat { core: self.id, conn: conn.0 },
            ..Session::nobody()
        };
        let mut connection = Box::new(Connection::new(conn, place, now.unix_us));
        match carried::restore(
            &account.state,
            &connection.session,
            (config, &facts.node),
            now.unix_ms(),
            &mut connection.out,
        ) {
            Ok(session) => connection.session = session,
            Err(error) => {
                facts.node.hand_over.note_absent(account.listens.into(), now.unix_ms());
                self.log(
                    LogLevel::Warning,
                    &format!("Closing client of the plain port ({error})"),
                    &connection,
                );
                return self.end_connection(&mut connection);
            }
        }
        connection.input.push(&account.input);
        if account.has_ended {
            connection.stage.handle_half_closed();
        }
        self.client_ids.add(&connection, &self.connections);
        self.note_replies(&mut connection);
        self.make_runnable(&mut connection);
        self.put_back(connection);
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
                self.clients.discount(&mut connection);
                self.forget(&connection);
                leavers.push(match connection.session.is_relayed {
                    true => Leaver::Relayed(conn, account),
                    false => Leaver::Own(conn, account),
                });
            } else {
                self.log(
                    LogLevel::Notice,
                    "Closing client of the plain port that cannot follow the primary",
                    &connection,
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
            self.leave_queues(batch.conn, &wait);
            let left =
                wait.until_ms.map(|until_ms| wait.timeout.until(until_ms, self.engine.now().unix_ms()));
            replace_arguments(&mut batch, left.as_slice());
        }
        let mut connection =
            self.connections.remove(&batch.conn).expect("it stays until its last command has run");
        connection.take_replies(&mut batch);
        // What is queued may be long, and is not copied.
        let transaction = batch.session.transaction.take();
        connection.take_session(batch.session.clone());
        batch.session.transaction = transaction;
        connection.out.set_protocol(connection.session.protocol);
        self.note_replies(&mut connection);
        self.plain.note_leaving(batch.conn, self.engine.now());
        connection.whereabouts = Whereabouts::Stopped(batch);
        self.put_back(connection);
    }

    /// Rule 3: lets a blocked client whose time is over wait on, and returns whether it does. With sync commit, a primary that makes
    /// way could not confirm that there is still nothing.
    pub(crate) fn puts_off_timeout(&mut self, conn: ConnId) -> bool {
        let connection =
            self.connections.get_mut(&conn).filter(|_| self.engine.gates().plain == PlainGate::Pause);
        let Some(Whereabouts::Blocked(batch)) = connection.map(|connection| &mut connection.whereabouts)
        else {
            return false;
        };
        let Some(wait) = batch.wait.as_mut().filter(|_| batch.session.is_plain) else { return false };
        wait.until_ms = Some(self.engine.now().unix_ms() + TICK_MS);
        self.blocked.add_deadline(conn, wait.until_ms);
        true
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
                    self.take_blocked(conn).into_iter().for_each(|batch| self.stop_batch(batch));
                }
            }
        }
    }

    fn end_links_of_lost_relays(&mut self) {
        let is_lost =
            |it: &&Connection| !it.stage.is_gone() && plain::has_lost_relay(&self.engine, &it.session);
        let lost: Vec<ConnId> =
            self.connections.values().map(|it| &**it).filter(is_lost).map(|it| it.id).collect();
        if !lost.is_empty() {
            let text = format!("Closing {} relayed clients, because their node is lost", lost.len());
            self.outputs.push_back(Output::Log(LogLevel::Notice, text));
            self.end_clients(lost);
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

    /// Puts the notes for a successor into the log, before the hold of writes with this number is answered.
    pub(crate) fn brief_successor(&mut self, hold: u64) {
        if !matches!(self.engine.facts().plain_route(), Some(PlainRoute::Here(_))) {
            return;
        }
        let listeners = self.plain.announce(&self.connections);
        let (node, now_ms) = (&self.engine.facts().node, self.engine.now().unix_ms());
        for note in hand_over::notes(node, hold, (self.id, self.cores), listeners, now_ms) {
            self.engine.log.append(0, |bytes| {
                resp::write_command(bytes, [&b"ECHO"[..], &note]);
                1
            });
        }
    }
}
