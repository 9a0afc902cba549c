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
//! 5. The links of a relay end with its node, or their blocked commands would take jobs that nobody gets. If the node may have
//!    restarted, each link gets an empty frame, which a machine that has forgotten the link answers with a reset.

use super::blocked::replace_arguments;
use crate::connection::{Connection, Whereabouts};
use crate::core::{Core, TICK_MS};
use crate::message::{Batch, ConnId};
use crate::output::{Output, Replies};
use canary::{is_planted, Bug};
use cluster::{LogLevel, PlainPrimary, PlainRoute};
use commands::subscribers::Seat;
use commands::{carried, hand_over, CommandError, Now, Session, Table};
use engine::PlainGate;
use relay::{Account, Route, MOST_CARRIED};
use std::collections::{BTreeMap, BTreeSet};

/// The clients of a core that are on their way.
#[derive(Debug, Default)]
pub(crate) struct Plain {
    /// The clients that have to leave, and since when, unix milliseconds.
    leaving: BTreeMap<ConnId, u64>,
    /// Whether writes wait for the subscribers of the former primary.
    awaits_listeners: bool,
    /// The clients with a lower id were here when this node stopped serving without a hold.
    deposed_below: u64,
    /// The subscribers of which the successor was told, and that have not left yet.
    announced: BTreeSet<ConnId>,
    /// The links that are to get an empty frame (rule 5).
    probed: Vec<ConnId>,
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
pub enum Leaver {
    /// A client of this node, and what another core needs to go on with it. No send is under way.
    Own(ConnId, Account),
    /// The same for a link of another node.
    Relayed(ConnId, Account),
    /// A subscriber for which the successor waits, and that will not come.
    Absent,
}

impl Core {
    /// Returns where the clients of the plain port are served.
    pub fn route(&self) -> Route {
        match self.engine.facts().plain_route() {
            Some(PlainRoute::Here(_)) => Route::Here,
            Some(PlainRoute::At(host, port)) => Route::At(host.clone(), *port),
            Some(PlainRoute::SeveralShards) => Route::Refused,
            Some(PlainRoute::Nowhere) | None => Route::Nowhere,
        }
    }

    /// Returns why no client may connect to the plain port, if none may.
    pub fn plain_refusal(&self) -> Option<CommandError> {
        let (config, facts) = (self.engine.config(), self.engine.facts());
        match facts.plain_route() {
            Some(PlainRoute::SeveralShards) => Some(CommandError::plain_port_with_shards()),
            _ => (facts.node.hand_over.connections() >= carried::most_connections(config))
                .then_some(CommandError::MaxClients),
        }
    }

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
        let (mut leavers, now_ms) = (Vec::new(), self.engine.now().unix_ms());
        for (conn, since_ms) in std::mem::take(&mut self.plain.leaving) {
            let is_open = |connection: &Connection| !connection.gone && !connection.close_after_replies;
            let Some(connection) = self.connections.get(&conn).filter(|connection| is_open(connection))
            else {
                continue;
            };
            let is_late = now_ms.saturating_sub(since_ms) > self.engine.config().plain_patience_ms();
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
                if account.listens {
                    self.plain.announced.remove(&conn);
                }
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
            let Plain { announced, leaving, .. } = &mut self.plain;
            let before = announced.len();
            announced.retain(|conn| leaving.contains_key(conn));
            leavers.extend((announced.len()..before).map(|_| Leaver::Absent));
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
        let state = carried::state_of(session, self.engine.config()).filter(|_| !connection.is_pinned)?;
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
        session.is_plain && self.engine.gates().plain == PlainGate::Away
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

    /// Returns what [`engine::Gates::plain`] has to be (rule 3).
    pub(crate) fn plain_gate(&self) -> PlainGate {
        match self.engine.facts().plain_route() {
            Some(PlainRoute::Here(_)) if self.roles.holds.is_of_cluster() => PlainGate::Pause,
            Some(PlainRoute::Here(_)) | None => PlainGate::Open,
            Some(_) => PlainGate::Away,
        }
    }

    /// After a new routing map: lets the clients leave, or lets those go on that have not left yet.
    pub(crate) fn follow_plain_route(&mut self, before: Option<&PlainRoute>) {
        let (Some(before), Some(route)) = (before, self.engine.facts().plain_route()) else { return };
        let is_here = |route: &PlainRoute| matches!(route, PlainRoute::Here(_));
        let (was_here, is_here) = (is_here(before), is_here(route));
        if before != route && matches!(route, PlainRoute::At(..)) {
            self.engine.facts().node.hand_over.forget_listeners();
        }
        if let (PlainRoute::Here(known), true) =
            (before, is_here && before != route && !is_planted(Bug::LinksOutlastRelay))
        {
            return self.follow_relays(known);
        }
        if was_here == is_here {
            return;
        }
        let is_deposed = was_here && !self.roles.holds.is_of_cluster();
        self.plain.deposed_below = if is_deposed { self.engine.facts().node.new_client_id() } else { 0 };
        if is_deposed || is_here {
            self.plain.announced.clear();
        }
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
            return self.end_links_of_lost_relays();
        }
        let clients = self.connections.values().filter(|connection| connection.session.is_plain);
        for conn in clients
            .map(|connection| connection.id)
            .chain(self.plain.announced.iter().copied())
            .collect::<Vec<_>>()
        {
            self.plain.note_leaving(conn, self.engine.now());
            self.take_blocked(conn).into_iter().for_each(|batch| self.stop_batch(batch));
        }
    }

    /// Returns whether a client has come through a node that this primary has lost (rule 5).
    pub(crate) fn has_lost_relay(&self, session: &Session) -> bool {
        match (&session.relay, self.engine.facts().plain_route()) {
            (Some(node), Some(PlainRoute::Here(primary))) => !primary.relays.contains_key(&**node),
            _ => false,
        }
    }

    fn end_links_of_lost_relays(&mut self) {
        let is_lost = |it: &&Connection| !it.gone && self.has_lost_relay(&it.session);
        let lost: Vec<ConnId> =
            self.connections.values().map(|it| &**it).filter(is_lost).map(|it| it.id).collect();
        if !lost.is_empty() {
            let text = format!("Closing {} relayed clients, because their node is lost", lost.len());
            self.outputs.push_back(Output::Log(LogLevel::Notice, text));
            self.end_clients(lost);
        }
    }

    /// Rule 5. `before` is from the last routing map.
    fn follow_relays(&mut self, before: &PlainPrimary) {
        self.end_links_of_lost_relays();
        let Some(PlainRoute::Here(primary)) = self.engine.facts().plain_route() else { return };
        let has_changed = |node| primary.relays.get(node) != before.relays.get(node);
        let links = self.connections.values().filter(|it| it.session.is_relayed);
        self.plain
            .probed
            .extend(links.filter(|it| it.session.relay.as_deref().is_none_or(has_changed)).map(|it| it.id));
    }

    /// Returns the next empty frame of rule 5. A link that has other bytes to send needs none.
    #[inline]
    pub(crate) fn next_probe(&mut self) -> Option<Replies> {
        loop {
            let conn = self.plain.probed.pop()?;
            if let Some(link) =
                self.connections.get_mut(&conn).filter(|it| !it.gone && it.output_bytes() == 0)
            {
                (link.in_flight, link.in_flight_memory) = (relay::frames::HEADER, 0);
                let (segments, shown) = (Vec::new().into(), Default::default());
                return Some(Replies {
                    conn,
                    segments,
                    is_awaited: true,
                    shown,
                    is_relayed: true,
                    begins_relay: false,
                });
            }
        }
    }

    /// Notes whether writes wait for subscribers, for the gates.
    pub(crate) fn review_listeners(&mut self) {
        let are_awaited = self.are_listeners_awaited();
        if std::mem::replace(&mut self.plain.awaits_listeners, are_awaited) {
            // The last subscriber may have come to another core during this turn.
            self.engine.look_at_audience();
        }
    }

    /// Keys expire as soon as the node is a primary, which may be before it serves. Their events need the subscribers, too.
    fn are_listeners_awaited(&self) -> bool {
        let Some(route) = self.engine.facts().plain_route() else { return false };
        let serves = matches!(route, PlainRoute::Here(_));
        let (hand_over, is_held) =
            (&self.engine.facts().node.hand_over, self.roles.holds.are_in_force() || !serves);
        (serves || !self.is_replica())
            && hand_over.awaits_listeners(self.engine.now().unix_ms(), is_held)
            && !is_planted(Bug::WritesPassListeners)
    }

    /// Lets writes go on if no subscriber is awaited any more.
    #[cold]
    pub(crate) fn look_for_listeners(&mut self) {
        if !self.are_listeners_awaited() {
            self.set_gates();
            self.run_ready();
        }
    }

    /// Puts the notes for a successor into the log, before the hold of writes with this number is answered.
    pub(crate) fn brief_successor(&mut self, hold: u64) {
        if !matches!(self.engine.facts().plain_route(), Some(PlainRoute::Here(_))) {
            return;
        }
        let listens =
            |it: &&Connection| it.session.is_plain && it.session.is_subscribed() && !it.gone && !it.is_pinned;
        let listeners = self.connections.values().map(|connection| &**connection).filter(listens);
        self.plain.announced = listeners.map(|it| it.id).collect();
        let (node, now_ms) = (&self.engine.facts().node, self.engine.now().unix_ms());
        for note in hand_over::notes(node, hold, (self.id, self.cores), self.plain.announced.len(), now_ms) {
            self.engine.log.append(0, |bytes| {
                resp::write_command(bytes, [&b"ECHO"[..], &note]);
                1
            });
        }
    }
}
