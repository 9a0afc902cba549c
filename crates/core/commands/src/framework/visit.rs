//! Commands that visit every core (see [`EveryCore`](crate::framework::table::EveryCore)): what a visit of one core
//! works with, and what the visits add up to.

use crate::framework::{Effects, Now};
use keyspace::View;
use resp::Reply;
use slot::Slot;
use state::clients::Session;
use state::pushes::subscribers::Seat;
use std::sync::Arc;

/// One client, as CLIENT LIST and CLIENT KILL see it.
#[derive(Clone, Debug)]
pub struct ClientRow {
    /// The session, as the client's own core last saw it.
    pub session: Session,
    /// The file descriptor or a number in its place, unique in the node.
    pub fd: u64,
    /// Seconds since the client connected.
    pub age_s: u64,
    /// Seconds since the client's last command.
    pub idle_s: u64,
    /// Bytes that were received and not yet executed.
    pub query_bytes: usize,
    /// Bytes of replies that were not yet sent.
    pub output_bytes: usize,
    /// Bytes that the client takes altogether.
    pub memory: usize,
    /// What has crossed the connection. Links to other nodes do not count that, and have zeros.
    pub traffic: ClientTraffic,
    /// Redis's one-letter flags: `N`, or a combination of others.
    pub flags: &'static str,
}

/// What has crossed a client's connection since it was made.
#[derive(Clone, Copy, Debug, Default)]
pub struct ClientTraffic {
    /// Bytes received.
    pub input: u64,
    /// Bytes sent.
    pub output: u64,
    /// Commands received.
    pub commands: u64,
}

/// The clients of one core. `node` implements this trait.
pub trait Clients {
    /// Calls `f` for each client, in the order of their ids.
    fn each(&self, f: &mut dyn FnMut(&ClientRow));
    /// Returns the client with this id, if `each` would show it.
    fn one(&self, id: u64) -> Option<ClientRow>;
    /// Closes a client's connection: at once, or after its reply if the client is the `caller`.
    fn kill(&mut self, id: u64, caller: bool);
    /// Postpones commands until a time in unix milliseconds (CLIENT PAUSE). With `writes_only` reads go on.
    fn pause(&mut self, until_ms: u64, writes_only: bool);
    /// Ends the pause (CLIENT UNPAUSE).
    fn unpause(&mut self);
    /// Returns where a client is, if it is connected to this core, and lets it stay there.
    fn pin(&mut self, id: u64) -> Option<Seat>;
    /// Ends the wait of a blocked client (CLIENT UNBLOCK). Returns whether the client was blocked on this core.
    fn unblock(&mut self, id: u64, with_error: bool) -> bool;
}

/// The context of a visit of one core.
pub struct Visit<'a> {
    /// The number of the core.
    pub core: u8,
    /// Everything that this core holds.
    pub keyspace: &'a mut keyspace::Keyspace,
    /// The clients of this core.
    pub clients: &'a mut dyn Clients,
    /// The facts and counters of this core.
    pub facts: &'a mut state::facts::CoreFacts,
    /// The configuration in force.
    pub config: &'a Arc<config::Config>,
    /// How large collections may grow in compact encodings.
    pub limits: &'a mut crate::framework::TypeLimits,
    /// The changes of this visit. Only a visit that `logs` may log commands.
    pub effects: &'a mut Effects,
    /// The client that sent the command.
    pub session: &'a Session,
    /// Whether a slot belongs to this core and is not locked, so that the visit may look at its keys.
    pub may_use_slot: &'a dyn Fn(Slot) -> bool,
    /// Whether `may_use_slot` may be false for a slot of this core.
    pub has_locked_slots: bool,
    /// Whether a slot belongs to this core.
    pub owns_slot: &'a dyn Fn(Slot) -> bool,
    /// Whether reads update access clocks, and what happens to expired keys.
    pub access: keyspace::Access,
    /// The time.
    pub now: Now,
    /// Returns for how long the visit has run, in milliseconds.
    pub passed_ms: &'a dyn Fn() -> u64,
    /// A source of random numbers.
    pub random: &'a mut dyn FnMut() -> u64,
    /// Whether this visit logs what the command changes, for all cores. A visit that logs this core's own changes sets it.
    pub logs: bool,
    /// Two databases that this visit has exchanged.
    pub exchanged: Option<(u16, u16)>,
    /// Whether this visit has deleted all keys of a database or of slots, and whether those of all databases.
    pub emptied: Option<bool>,
}

impl Visit<'_> {
    /// Whether this is the command's first visit.
    pub fn is_first(&self) -> bool {
        self.core == 0
    }

    /// Returns the only core whose keys the client asks for, if the client is connected to the port of one core.
    pub fn only_core(&self) -> Option<u8> {
        self.session.only_core()
    }

    /// Returns the slots of that core's slice. They are on another core while it is parked.
    pub fn only_slots(&self) -> Option<slot::SlotSet> {
        self.only_core().map(|core| slot::SlotSet::of_home(core, self.keyspace.setup().cores))
    }

    /// Returns the routing map if this node is a replica that [hides](cluster::RoutingMap::hides) keys of this core.
    pub fn hiding(&self) -> Option<Arc<cluster::RoutingMap>> {
        let routing = self.facts.hiding()?;
        let has_hidden =
            |slot: Slot| routing.hides(slot) && self.keyspace.slot_len(self.session.db, slot) > 0;
        Slot::all().any(has_hidden).then(|| Arc::clone(routing))
    }

    /// Returns the keys of the session's database on this core.
    pub fn keys(&mut self) -> View<'_> {
        View::new(self.keyspace, self.session.db, self.now.unix_ms(), self.access)
    }
}

/// The clients of a core that has none.
pub struct NoClients;

impl Clients for NoClients {
    fn each(&self, _: &mut dyn FnMut(&ClientRow)) {}
    fn one(&self, _: u64) -> Option<ClientRow> {
        None
    }
    fn kill(&mut self, _: u64, _: bool) {}
    fn pause(&mut self, _: u64, _: bool) {}
    fn unpause(&mut self) {}
    fn pin(&mut self, _: u64) -> Option<Seat> {
        None
    }
    fn unblock(&mut self, _: u64, _: bool) -> bool {
        false
    }
}

/// The progress of one step of SCAN, from core to core.
#[derive(Clone, Copy, Debug)]
pub struct ScanStep {
    /// Where the iteration continues.
    pub cursor: keyspace::Cursor,
    /// How many keys this step still has to see.
    pub left: usize,
    /// Whether the step is complete, so that the other cores have nothing to do.
    pub over: bool,
    /// Whether there is nothing behind the cursor, so that the iteration ends.
    pub ended: bool,
}

/// A key with a figure by which keys are sorted (HOTKEYS, BIGKEYS).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RankedKey {
    /// The database of the key.
    pub db: u16,
    /// The key itself.
    pub name: Vec<u8>,
    /// The accesses a second, or the bytes.
    pub figure: u64,
    /// The type of the value, where it matters.
    pub value_type: &'static str,
}

impl RankedKey {
    /// Begins the map that describes the key in a reply. `more` fields follow its name and database.
    pub(crate) fn begin(&self, more: usize, reply: &mut Reply) {
        reply.map(2 + more);
        reply.bulk(b"key");
        reply.bulk(&self.name);
        reply.bulk(b"db");
        reply.integer(self.db.into());
    }
}

/// What the keys and the commands of a slot use (CLUSTER SLOT-STATS).
#[derive(Clone, Copy, Debug, Default)]
pub struct SlotFigures {
    /// The number of keys.
    pub keys: u64,
    /// What the commands have used.
    pub used: state::statistics::SlotUse,
}

/// Where a tour goes after a visit. One that locks the cores has to visit all of them.
#[derive(Clone, Copy, Debug, Default)]
pub enum Onward {
    /// To the core with the next higher number.
    #[default]
    NextCore,
    /// To the core of this slot, which is another one.
    Slot(Slot),
    /// To the client's core: the reply is complete.
    Home,
}

/// The results of all visits. Each command uses the fields that it needs.
#[derive(Debug, Default)]
pub struct Gathered {
    /// Where the tour goes next.
    pub onward: Onward,
    /// A count or a sum.
    pub count: u64,
    /// Names, lines or keys.
    pub rows: Vec<Vec<u8>>,
    /// Lines with a number by which they are sorted (CLIENT LIST: the id).
    pub numbered: Vec<(u64, Vec<u8>)>,
    /// The counters of all cores, added (INFO).
    pub totals: state::statistics::Totals,
    /// The keys that the visits have seen, by database. `totals` has the figures that follow from these.
    pub seen_keys: Vec<state::statistics::DatabaseRow>,
    /// The times of all cores' commands (LATENCY HISTOGRAM, INFO latencystats).
    pub latencies: state::statistics::Latencies,
    /// How many values there are of each size (INFO keysizes).
    pub sizes: keyspace::Sizes,
    /// Keys with their figures.
    pub keys: Vec<RankedKey>,
    /// What each slot uses; empty unless the command asks for it.
    pub slots: Vec<SlotFigures>,
    /// Where a client is that the command has named.
    pub seat: Option<Seat>,
    /// A query with what the cores have told, or why a command on indexes fails.
    pub query: Option<Result<state::searches::Query, state::error::CommandError>>,
    /// The progress of SCAN.
    pub scan: Option<ScanStep>,
    /// The client ids of the links that the replication hub has to close before the reply is made (CLIENT KILL).
    pub killed_links: Vec<u64>,
}
