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
//!
//! Not here: changing connections and their batches (`follow.rs`, `core/plain.rs`).

pub(crate) mod follow;

use crate::TICK_MS;
use crate::connection::{Connection, Connections, Whereabouts};
use crate::ids::ConnId;
use crate::output::Replies;
use canary::{Bug, is_planted};
use cluster::PlainRoute;
use commands::{Now, Table, carried};
use config::Config;
use engine::{Engine, PlainGate};
use relay::{Account, MOST_CARRIED, Route};
use state::clients::Session;
use state::error::CommandError;
use state::facts::CoreFacts;
use std::collections::{BTreeMap, BTreeSet};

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

/// What a new routing map means for the clients of the plain port.
pub(crate) enum RouteChange {
    /// This node stays the primary, and the nodes that relay to it have changed.
    Relays,
    /// This node serves again. These clients have not left yet, and go on.
    Serves(Vec<ConnId>),
    /// This node stops serving, and these clients have to leave.
    Stops(Vec<ConnId>),
}

/// What one core knows of its clients of the plain port.
#[derive(Debug, Default)]
pub(crate) struct PlainClients {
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

impl PlainClients {
    /// Returns whether writes wait for the subscribers of the former primary.
    #[inline]
    pub fn awaits_listeners(&self) -> bool {
        self.awaits_listeners
    }

    /// Returns whether some client has to leave.
    #[inline]
    pub fn has_leavers(&self) -> bool {
        !self.leaving.is_empty()
    }

    /// Returns when the core wants a turn, unix milliseconds. Neither a subscriber on another core nor the end of a send wakes it.
    pub fn next_look_ms(&self, now: Now) -> Option<u64> {
        let is_new = |since_ms: &u64| now.unix_ms().abs_diff(*since_ms) < TICK_MS;
        (self.awaits_listeners || self.leaving.values().any(is_new)).then(|| now.unix_ms() + 1)
    }

    /// Notes that a client has to leave.
    pub fn note_leaving(&mut self, conn: ConnId, now: Now) {
        self.leaving.entry(conn).or_insert(now.unix_ms());
    }

    /// Finds out whether writes wait for subscribers. `is_held` says whether they are held in any case.
    pub fn review_listeners(&mut self, engine: &mut Engine, is_held: bool, is_replica: bool) {
        if std::mem::replace(&mut self.awaits_listeners, are_listeners_awaited(engine, is_held, is_replica)) {
            // The last subscriber may have come to another core during this turn.
            engine.look_at_audience();
        }
    }

    /// Takes the route of a new routing map from `engine`. `is_held` says whether the cluster holds writes.
    pub fn handle_route(
        &mut self,
        before: &PlainRoute,
        engine: &Engine,
        connections: &Connections,
        is_held: bool,
    ) -> Option<RouteChange> {
        let route = engine.facts().plain_route().filter(|&route| route != before)?;
        if matches!(route, PlainRoute::At(..)) {
            engine.facts().node.hand_over.forget_listeners();
        }
        match (before, route) {
            (PlainRoute::Here(_), PlainRoute::Here(_)) if is_planted(Bug::LinksOutlastRelay) => None,
            (PlainRoute::Here(before), PlainRoute::Here(primary)) => {
                let has_changed = |node| primary.relays.get(node) != before.relays.get(node);
                let links = connections.values().filter(|it| it.session.is_relayed);
                self.probed.extend(
                    links.filter(|it| it.session.relay.as_deref().is_none_or(has_changed)).map(|it| it.id),
                );
                Some(RouteChange::Relays)
            }
            (_, PlainRoute::Here(_)) => {
                (self.deposed_below, self.announced) = (0, BTreeSet::new());
                Some(RouteChange::Serves(std::mem::take(&mut self.leaving).into_keys().collect()))
            }
            (PlainRoute::Here(_), _) => {
                if !is_held {
                    (self.deposed_below, self.announced) =
                        (engine.facts().node.new_client_id(), BTreeSet::new());
                }
                let clients = connections.values().filter(|it| it.session.is_plain).map(|it| it.id);
                let clients: Vec<_> = clients.chain(self.announced.iter().copied()).collect();
                clients.iter().for_each(|&conn| self.note_leaving(conn, engine.now()));
                Some(RouteChange::Stops(clients))
            }
            _ => None,
        }
    }

    /// Notes the subscribers for which the successor will wait, and returns how many they are.
    pub fn announce(&mut self, connections: &Connections) -> usize {
        let listens = |it: &Connection| {
            it.session.is_plain && it.session.is_subscribed() && !it.stage.is_gone() && !it.is_pinned
        };
        self.announced = connections.values().filter(|it| listens(it)).map(|it| it.id).collect();
        self.announced.len()
    }

    /// Returns the clients that leave at this moment. One without an account cannot follow the primary, and is to be closed.
    /// `has_pushes` says whether the core may have pushes left to deliver.
    pub fn poll_leavers(
        &mut self,
        engine: &Engine,
        connections: &Connections,
        has_pushes: bool,
    ) -> Vec<(ConnId, Option<Account>)> {
        let mut leavers = Vec::new();
        for (conn, since_ms) in std::mem::take(&mut self.leaving) {
            let Some(connection) = connections.get(&conn).filter(|it| it.stage.is_served()) else {
                continue;
            };
            let is_late =
                engine.now().unix_ms().saturating_sub(since_ms) > engine.config().plain_patience_ms();
            let is_long = connection.query_bytes() > MOST_CARRIED;
            let is_ready =
                is_between_commands(connection) && !(has_pushes && connection.session.gets_pushes());
            if !is_ready && !is_late && !is_long {
                self.leaving.insert(conn, since_ms);
                continue;
            }
            let may_follow = is_ready && !is_long && connection.session.id >= self.deposed_below;
            let account = may_follow.then(|| account_of(engine, connection)).flatten();
            if account.as_ref().is_some_and(|account| account.listens) {
                self.announced.remove(&conn);
            }
            leavers.push((conn, account));
        }
        leavers
    }

    /// Returns how many more of the announced subscribers will not reach the successor. To be called while this node does not serve.
    pub fn poll_absent(&mut self) -> usize {
        let before = self.announced.len();
        self.announced.retain(|conn| self.leaving.contains_key(conn));
        before - self.announced.len()
    }

    /// Returns the next empty frame of rule 5. A link that has other bytes to send needs none.
    #[inline]
    pub fn poll_probe(&mut self, connections: &mut Connections) -> Option<Replies> {
        loop {
            let conn = self.probed.pop()?;
            if let Some(link) =
                connections.get_mut(&conn).filter(|it| !it.stage.is_gone() && it.output_bytes() == 0)
            {
                (link.in_flight, link.in_flight_memory) = (relay::frames::HEADER, Default::default());
                let (segments, shown) = (Vec::new().into(), Default::default());
                return Some(Replies {
                    conn,
                    segments,
                    is_awaited: true,
                    shown,
                    has_pops: false,
                    is_relayed: true,
                    begins_relay: false,
                });
            }
        }
    }
}

/// Returns where the clients of the plain port are served.
pub fn route(facts: &CoreFacts) -> Route {
    match facts.plain_route() {
        Some(PlainRoute::Here(_)) => Route::Here,
        Some(PlainRoute::At(host, port)) => Route::At(host.clone(), *port),
        Some(PlainRoute::SeveralShards) => Route::Refused,
        Some(PlainRoute::Nowhere) | None => Route::Nowhere,
    }
}

/// Returns why no client may connect to the plain port, if none may.
pub fn refusal(facts: &CoreFacts, config: &Config) -> Option<CommandError> {
    match facts.plain_route() {
        Some(PlainRoute::SeveralShards) => Some(CommandError::plain_port_with_shards()),
        _ => (facts.node.hand_over.connections() >= carried::most_connections(config))
            .then_some(CommandError::MaxClients),
    }
}

/// Returns the session of a client and its commands that have not run (rule 1), or `None` if the client cannot go on elsewhere.
fn account_of(engine: &Engine, connection: &Connection) -> Option<Account> {
    let (mut session, mut input) = (&connection.session, Vec::new());
    if let Whereabouts::Stopped(batch) = &connection.whereabouts {
        let commands = || (batch.next..batch.commands.len()).map(|at| batch.commands.args(at));
        if commands().map(|args| args.sent_len()).sum::<usize>() > MOST_CARRIED {
            return None;
        }
        commands().for_each(|args| engine.write_untranslated(&mut input, args));
        session = &batch.session;
    }
    connection.partial.write_whole(connection.input.as_slice(), &mut input);
    // Another client has named this one by its id.
    let state = carried::state_of(session, engine.config()).filter(|_| !connection.is_pinned)?;
    let (listens, is_new) = (session.is_subscribed(), session.last_command == Table::NO_COMMAND);
    (state.len() + input.len() <= MOST_CARRIED).then_some(Account {
        state,
        input,
        listens,
        is_new,
        has_ended: connection.stage.is_half_closed(),
    })
}

/// Returns whether a client is one of a plain port, and is not served here.
#[inline]
pub(crate) fn must_leave(engine: &Engine, session: &Session) -> bool {
    session.is_plain && engine.gates().plain == PlainGate::Away
}

/// Returns what [`engine::Gates::plain`] has to be (rule 3).
pub(crate) fn gate(engine: &Engine, is_held_by_cluster: bool) -> PlainGate {
    match engine.facts().plain_route() {
        Some(PlainRoute::Here(_)) if is_held_by_cluster => PlainGate::Pause,
        Some(PlainRoute::Here(_)) | None => PlainGate::Open,
        Some(_) => PlainGate::Away,
    }
}

/// Returns whether a client has come through a node that this primary has lost (rule 5).
pub(crate) fn has_lost_relay(engine: &Engine, session: &Session) -> bool {
    match (&session.relay, engine.facts().plain_route()) {
        (Some(node), Some(PlainRoute::Here(primary))) => !primary.relays.contains_key(&**node),
        _ => false,
    }
}

/// Returns whether subscribers of the former primary are on their way here.
/// Keys expire as soon as the node is a primary, which may be before it serves. Their events need the subscribers, too.
pub(crate) fn are_listeners_awaited(engine: &Engine, is_held: bool, is_replica: bool) -> bool {
    let Some(route) = engine.facts().plain_route() else { return false };
    let serves = matches!(route, PlainRoute::Here(_));
    let (hand_over, is_held) = (&engine.facts().node.hand_over, is_held || !serves);
    (serves || !is_replica)
        && hand_over.awaits_listeners(engine.now().unix_ms(), is_held)
        && !is_planted(Bug::WritesPassListeners)
}

fn is_between_commands(connection: &Connection) -> bool {
    let is_between = matches!(connection.whereabouts, Whereabouts::Ready | Whereabouts::Stopped(_));
    is_between && connection.output_bytes() == 0 && connection.big.is_none()
}
