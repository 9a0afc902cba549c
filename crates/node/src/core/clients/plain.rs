//! Clients of a plain port. A core serves them only while its node is the primary. Otherwise they leave it, each with an account.
//!
//! ```text
//!     a command waits for a key, or meets the gate --> Stopped --all replies are out--> Leaver --> the shell's relays
//!     the shell's relays --the node serves again--> a new connection, with the session and the input of the account
//! ```
//!
//! 1. A client leaves between two commands. Each command has run and is answered, or stands in the account.
//! 2. The shell takes a client at the moment at which the core gives it up, so no byte comes in between.
//! 3. While the cluster holds writes, all commands of these clients wait. So the successor is told the right number of subscribers.
//! 4. Without such a hold, the successor may lack writes. The clients are closed then, or a later WAIT would confirm these.

use super::blocked::replace_arguments;
use crate::connection::{Connection, Whereabouts};
use crate::core::{Core, TICK_MS};
use crate::message::{Batch, ConnId};
use canary::{is_planted, Bug};
use cluster::{LogLevel, PlainRoute};
use commands::subscribers::Seat;
use commands::{carried, hand_over, CommandError, Now, Session, Table};
use engine::PlainGate;
use relay::{Account, Route, MOST_CARRIED};
use std::collections::BTreeMap;

/// The clients of a core that are on their way.
#[derive(Debug, Default)]
pub(crate) struct Plain {
    /// The clients that have to leave, and since when, unix milliseconds.
    leaving: BTreeMap<ConnId, u64>,
    /// Whether writes wait for the subscribers of the former primary.
    awaits_listeners: bool,
    /// The clients with a lower id were here when this node stopped serving without a hold.
    deposed_below: u64,
}

impl Plain {
    #[inline]
    pub fn awaits_listeners(&self) -> bool {
        self.awaits_listeners
    }

    pub fn note_leaving(&mut self, conn: ConnId, now: Now) {
        self.leaving.entry(conn).or_insert(now.unix_ms());
    }

    /// Returns when the core wants a turn, unix milliseconds. Neither a subscriber on another core nor the end of a send wakes it.
    pub fn next_look_ms(&self, now: Now) -> Option<u64> {
        let is_new = |since_ms: &u64| now.unix_ms().abs_diff(*since_ms) < TICK_MS;
        (self.awaits_listeners || self.leaving.values().any(is_new)).then(|| now.unix_ms() + 1)
    }
}

/// A client that the core has given up.
#[derive(Debug)]
pub struct Leaver {
    /// Its connection. No send is under way.
    pub conn: ConnId,
    /// Whether that is a link of another node.
    pub is_relayed: bool,
    /// What another core needs to go on with the client.
    pub account: Account,
}

impl Core {
    /// Returns where the clients of the plain port are served.
    pub fn route(&self) -> Route {
        match self.engine.facts.plain_route() {
            Some(PlainRoute::Here(_)) => Route::Here,
            Some(PlainRoute::At(host, port)) => Route::At(host.clone(), *port),
            Some(PlainRoute::SeveralShards) => Route::Refused,
            Some(PlainRoute::Nowhere) | None => Route::Nowhere,
        }
    }

    /// Returns why no client may connect to the plain port, if none may.
    pub fn plain_refusal(&self) -> Option<CommandError> {
        (self.engine.facts.plain_route() == Some(&PlainRoute::SeveralShards))
            .then(CommandError::plain_port_with_shards)
    }

    /// The client that has just been accepted has come to a plain port.
    pub fn handle_plain(&mut self, conn: ConnId) {
        self.connections.get_mut(&conn).into_iter().for_each(|connection| connection.session.is_plain = true);
        if self.engine.gates.plain == PlainGate::Away {
            self.plain.note_leaving(conn, self.engine.now);
        }
    }

    /// Takes a client of this node back from the shell. It is closed if it cannot go on here.
    pub fn handle_returned(&mut self, conn: ConnId, account: Account) {
        let engine::Engine { config, facts, now, .. } = &self.engine;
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
                self.log(
                    LogLevel::Warning,
                    &format!("Closing client of the plain port ({error})"),
                    &connection,
                );
                return self.end_connection(&mut connection);
            }
        }
        connection.input.push(&account.input);
        connection.half_closed = account.has_ended;
        self.client_ids.add(&connection, &self.connections);
        self.note_replies(&mut connection);
        self.make_runnable(&mut connection);
        self.put_back(connection);
    }

    /// Returns whether some client has to leave.
    #[inline]
    pub fn has_leavers(&self) -> bool {
        !self.plain.leaving.is_empty()
    }

    /// Gives up the clients that can leave now (rule 2). To be called when the turn's outputs are done. It may make new ones.
    pub fn take_leavers(&mut self) -> Vec<Leaver> {
        let (mut leavers, now_ms) = (Vec::new(), self.engine.now.unix_ms());
        for (conn, since_ms) in std::mem::take(&mut self.plain.leaving) {
            let is_open = |connection: &Connection| !connection.gone && !connection.close_after_replies;
            let Some(connection) = self.connections.get(&conn).filter(|connection| is_open(connection))
            else {
                continue;
            };
            let is_late = now_ms.saturating_sub(since_ms) > self.engine.config.plain_patience_ms();
            let is_long = connection.query_bytes() > MOST_CARRIED;
            let is_ready = self.is_ready_to_leave(connection);
            if !is_ready && !is_late && !is_long {
                self.plain.leaving.insert(conn, since_ms);
                continue;
            }
            let mut connection = self.connections.remove(&conn).expect("just seen");
            if let Some(account) = (is_ready && !is_long).then(|| self.account_of(&connection)).flatten() {
                self.discount_client(&mut connection);
                self.forget(&connection);
                leavers.push(Leaver { conn, is_relayed: connection.session.is_relayed, account });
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
        leavers
    }

    fn is_ready_to_leave(&self, connection: &Connection) -> bool {
        let awaits_pushes = connection.session.gets_pushes() && (self.has_pushes() || self.has_shares());
        let is_between = matches!(connection.whereabouts, Whereabouts::Ready | Whereabouts::Stopped(_));
        is_between && connection.output_bytes() == 0 && connection.big.is_none() && !awaits_pushes
    }

    /// Rule 1. Returns `None` if the client cannot go on elsewhere.
    fn account_of(&self, connection: &Connection) -> Option<Account> {
        if connection.session.id < self.plain.deposed_below {
            return None;
        }
        let (mut session, mut input) = (&connection.session, Vec::new());
        if let Whereabouts::Stopped(batch) = &connection.whereabouts {
            let commands = || (batch.next..batch.commands.len()).map(|at| batch.commands.args(at));
            if commands().map(|args| args.sent_len()).sum::<usize>() > MOST_CARRIED {
                return None;
            }
            commands().for_each(|args| self.engine.write_untranslated(&mut input, args));
            session = &batch.session;
        }
        connection.partial.write_whole(connection.input.as_slice(), &mut input);
        // Another client has named this one by its id.
        let state = carried::state_of(session, &self.engine.config).filter(|_| !connection.is_pinned)?;
        let (listens, is_new) = (session.is_subscribed(), session.last_command == Table::NO_COMMAND);
        (state.len() + input.len() <= MOST_CARRIED).then_some(Account {
            state,
            input,
            listens,
            is_new,
            has_ended: connection.half_closed,
        })
    }

    /// Returns whether a client is one of a plain port, and is not served here.
    #[inline]
    pub(crate) fn must_leave(&self, session: &Session) -> bool {
        session.is_plain && self.engine.gates.plain == PlainGate::Away
    }

    /// Keeps a batch at its connection, for the account. A command that waits for a key keeps the rest of its time.
    pub(crate) fn stop_batch(&mut self, mut batch: Box<Batch>) {
        if batch.origin != self.id {
            return self.go_home(batch);
        }
        if let Some(wait) = batch.wait.take() {
            self.blocked.remove_times(batch.conn, &wait);
            self.leave_queues(batch.conn, &wait);
            let left = wait.until_ms.map(|until_ms| wait.timeout.until(until_ms, self.engine.now.unix_ms()));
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
        self.plain.note_leaving(batch.conn, self.engine.now);
        connection.whereabouts = Whereabouts::Stopped(batch);
        self.put_back(connection);
    }

    /// Rule 3: lets a blocked client whose time is over wait on, and returns whether it does. With sync commit, a primary that makes
    /// way could not confirm that there is still nothing.
    pub(crate) fn puts_off_timeout(&mut self, conn: ConnId) -> bool {
        let connection =
            self.connections.get_mut(&conn).filter(|_| self.engine.gates.plain == PlainGate::Pause);
        let Some(Whereabouts::Blocked(batch)) = connection.map(|connection| &mut connection.whereabouts)
        else {
            return false;
        };
        let Some(wait) = batch.wait.as_mut().filter(|_| batch.session.is_plain) else { return false };
        wait.until_ms = Some(self.engine.now.unix_ms() + TICK_MS);
        self.blocked.add_deadline(conn, wait.until_ms);
        true
    }

    /// Returns what [`engine::Gates::plain`] has to be (rule 3).
    pub(crate) fn plain_gate(&self) -> PlainGate {
        match self.engine.facts.plain_route() {
            Some(PlainRoute::Here(_)) if self.roles.holds.is_of_cluster() => PlainGate::Pause,
            Some(PlainRoute::Here(_)) | None => PlainGate::Open,
            Some(_) => PlainGate::Away,
        }
    }

    /// After a new routing map: lets the clients leave, or lets those go on that have not left yet.
    pub(crate) fn follow_plain_route(&mut self, before: Option<&PlainRoute>) {
        let (Some(before), Some(route)) = (before, self.engine.facts.plain_route()) else { return };
        let is_here = |route: &PlainRoute| matches!(route, PlainRoute::Here(_));
        let (was_here, is_here) = (is_here(before), is_here(route));
        if before != route && matches!(route, PlainRoute::At(..)) {
            self.engine.facts.node.hand_over.forget_listeners();
        }
        if was_here == is_here {
            return;
        }
        let is_deposed = was_here && !self.roles.holds.is_of_cluster();
        self.plain.deposed_below = if is_deposed { self.engine.facts.node.new_client_id() } else { 0 };
        self.plain.awaits_listeners = is_here && self.are_listeners_awaited();
        self.set_gates();
        if is_here {
            for conn in std::mem::take(&mut self.plain.leaving).into_keys() {
                let Some(Connection { whereabouts, .. }) =
                    self.connections.get_mut(&conn).map(|it| &mut **it)
                else {
                    continue;
                };
                match std::mem::replace(whereabouts, Whereabouts::Away) {
                    Whereabouts::Stopped(batch) => self.departures.push_back(batch),
                    other => *whereabouts = other,
                }
            }
            return;
        }
        let clients = self.connections.values().filter(|connection| connection.session.is_plain);
        for conn in clients.map(|connection| connection.id).collect::<Vec<_>>() {
            self.plain.note_leaving(conn, self.engine.now);
            self.take_blocked(conn).into_iter().for_each(|batch| self.stop_batch(batch));
        }
    }

    fn are_listeners_awaited(&self) -> bool {
        let (hand_over, is_held) = (&self.engine.facts.node.hand_over, self.roles.holds.are_in_force());
        hand_over.awaits_listeners(self.engine.now.unix_ms(), is_held)
            && !is_planted(Bug::WritesPassListeners)
    }

    /// Lets writes go on if no subscriber is awaited any more.
    #[cold]
    pub(crate) fn look_for_listeners(&mut self) {
        if !self.are_listeners_awaited() {
            self.plain.awaits_listeners = false;
            self.set_gates();
            self.run_ready();
        }
    }

    /// Puts the notes for a successor into the log, before the hold of writes with this number is answered.
    pub(crate) fn brief_successor(&mut self, hold: u64) {
        if !matches!(self.engine.facts.plain_route(), Some(PlainRoute::Here(_))) {
            return;
        }
        let listens =
            |it: &&Connection| it.session.is_plain && it.session.is_subscribed() && !it.gone && !it.is_pinned;
        let listeners = self.connections.values().map(|connection| &**connection).filter(listens).count();
        let (node, now_ms) = (&self.engine.facts.node, self.engine.now.unix_ms());
        for note in hand_over::notes(node, hold, (self.id, self.cores), listeners, now_ms) {
            self.engine.log.append(0, |bytes| {
                resp::write_command(bytes, [&b"ECHO"[..], &note]);
                1
            });
        }
    }
}
