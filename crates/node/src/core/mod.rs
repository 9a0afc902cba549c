//! One data core of the node: connections, the keys of its slots, and its part in what several cores
//! do together. Pure: *(now, input) -> (state, outputs)*.
//!
//! A turn, as the shell drives it:
//!
//!     begin_turn(now)
//!       handle_share, catch_up   after input was taken, and before it runs (`order.rs`)
//!       handle_accepted | handle_received | handle_big_received | handle_sent | handle_half_closed | handle_closed
//!       handle_message (answers first) | handle_control | handle_timer
//!     run_runnable              connections whose input was longer than a turn's share
//!     poll_share, enter, catch_up   commands for several cores
//!     seal(number)              rule R1: after this, and not before,
//!     poll_message, poll_output, poll_control   what leaves
//!
//! 1. Nothing leaves the core but by the `poll_*` methods, and those give nothing before `seal`.
//! 2. After a lock is released, everybody it made ready runs before any other command of this core.

mod background;
mod flow;
mod migrate;
mod missed;
mod pending;
pub(crate) mod plan;
mod searches;
mod snapshot;
pub(crate) mod step;
mod travel;
mod wait;

use crate::blocking::blocked::Blocked;
use crate::blocking::waiters::Waiters;
use crate::clients::cluster_cache::ClusterCache;
use crate::clients::connection::Connection;
use crate::clients::spare::SpareBuffers;
use crate::clients::stage::Stage;
use crate::clients::{input, inquiry, listing};
use crate::control::{FromControl, ToAdmin, ToCluster, ToControl, ToReplication};
use crate::flow::limit::ClientLimit;
pub use crate::flow::limit::ClientMemory;
use crate::flow::{FlowControl, ReplyMemory};
use crate::large_values::busy::Busy;
use crate::large_values::migrate::Migrations;
use crate::loans::Loans;
use crate::memory::{evict, indexes, waste};
use crate::message::{Batch, ConnId, Message};
use crate::order::{self, divide};
use crate::output::{Output, Replies};
use crate::parking::{Coordinator, Participant, COORDINATOR};
use crate::plain::PlainClients;
use crate::pushes::hearing;
pub use crate::pushes::Post;
use crate::pushes::Pushes;
use crate::relocation::missed_pushes::{MissedPushes, Via};
use crate::relocation::slot_notices::SlotNotices;
use crate::relocation::Relocation;
use crate::replication::{errand, loading, roles};
use crate::searches::Searches;
use crate::tours::Tours;
use crate::waits::locks::{Admits, Locks, Ready, Waiter};
use crate::waits::reports::Reports;
use crate::waits::{Event, Parked, Queue};
use ::replication::log::Sealed;
pub use background::TICK_MS;
use commands::facts::{CoreFacts, NodeFacts, PersistenceFacts, PrimaryFacts, ReplicationFacts};
use commands::statistics::Totals;
use commands::subscribers::Seat;
use commands::{CommandError, Now, Session, Table};
use config::Config;
use engine::Engine;
pub use engine::{Found, SnapshotPart, SnapshotState, SNAPSHOT_AHEAD};
pub use errand::{Errand, Ran};
pub use evict::Elsewhere;
pub use inquiry::{Answer, Inquiry};
use keyspace::Keyspace;
pub use loading::{KeysHere, LoadError, LoadFormat, LoadPart, LoadState, Loaded, MAX_STRING};
use relay::BuildIdHasher;
use resp::Segments;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

/// The settings of a new core.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The core's number, from 0.
    pub core: u8,
    /// How many there are: 1 to 64.
    pub cores: u8,
    /// Seed of its random choices.
    pub seed: u64,
    /// Seed of the key hash, the same on all cores.
    pub hash_seed: u64,
    /// The configuration.
    pub config: Arc<Config>,
    /// The node.
    pub node: Arc<NodeFacts>,
    /// The first routing map; none in standalone mode.
    pub routing: Option<Arc<cluster::RoutingMap>>,
    /// Whether the node loads its data from files first. Clients wait for that.
    pub loads: bool,
}

/// One data core.
pub struct Core {
    pub(crate) id: u8,
    pub(crate) cores: u8,
    pub(crate) engine: Engine,
    /// How often [`Core::run_runnable`] ran: what a connection may run is counted from one to the next.
    pub(crate) round: u64,
    /// How many commands of clients have been parsed.
    pub(crate) parsed: u64,
    pub(crate) homes: slot::Homes,
    pub(crate) parking: Participant,
    /// Only the first of several cores has one.
    pub(crate) coordinator: Option<Box<Coordinator>>,
    pub(crate) locks: Locks,
    pub(crate) parked: Parked,
    /// This core's part in the node's order, and what it has given to it.
    pub(crate) order: order::Order,
    pub(crate) entries: divide::Entries,
    pub(crate) loans: Loans,
    pub(crate) tours: Tours,
    pub(crate) searches: Searches,
    pub(crate) inquiries: inquiry::Inquiries,
    /// Counts the names that this core has given to loans, tours and waits.
    pub(crate) names: u64,
    /// Batches that go on once whoever made them ready is done.
    pub(crate) departures: VecDeque<Box<Batch>>,
    pub(crate) connections: HashMap<ConnId, Box<Connection>, BuildIdHasher>,
    pub(crate) client_ids: listing::ClientIds,
    /// Connections that are gone and have commands left to run; and whether new ones wait for that.
    pub(crate) lingering: usize,
    pub(crate) accept_paused: bool,
    pub(crate) runnable: VecDeque<ConnId>,
    pub(crate) replying: Vec<ConnId>,
    pub(crate) unshared: crate::clients::unshared::Unshared,
    pub(crate) scratch: input::Scratch,
    pub(crate) messages: VecDeque<(u8, Message)>,
    pub(crate) outputs: VecDeque<Output>,
    pub(crate) control: VecDeque<ToControl>,
    pub(crate) upkeep: background::Upkeep,
    pub(crate) highest: u64,
    pub(crate) relocation: Relocation,
    pub(crate) missed_pushes: MissedPushes,
    pub(crate) slot_notices: SlotNotices,
    pub(crate) plain: PlainClients,
    pub(crate) spare: SpareBuffers,
    /// Connections that began a big value in this turn.
    pub(crate) receiving_big: Vec<ConnId>,
    pub(crate) pushes: Pushes,
    /// The clients that wait for keys of this core.
    pub(crate) waiters: Waiters,
    pub(crate) blocked: Blocked,
    pub(crate) hearing: hearing::Hearing,
    /// Keys whose writes wait.
    pub(crate) busy: Busy,
    pub(crate) migrations: Migrations,
    pub(crate) system_is_short: bool,
    pub(crate) eviction: evict::Eviction,
    pub(crate) waste: waste::Waste,
    pub(crate) unfreed: indexes::Unfreed,
    pub(crate) clients: ClientLimit,
    pub(crate) flow: FlowControl,
    /// [`Core::is_calm`], as found before the commands that run now.
    pub(crate) calm: bool,
    pub(crate) roles: roles::Roles,
    pub(crate) reports: Reports,
    pub(crate) cluster_cache: ClusterCache,
    pub(crate) loading: Option<Box<loading::Loading>>,
}

/// Gone connections with commands left, above which no new connections are taken. Clients that send and close
/// without waiting for replies would otherwise heap up work that everybody waits behind.
pub(crate) const LINGERING: usize = 128;

impl Core {
    /// A core without connections and keys. `now` is the time of its start.
    pub fn new(setup: Setup, now: Now) -> Core {
        let primary = PrimaryFacts::at_start(&setup.config, setup.routing.as_deref());
        let persistence =
            PersistenceFacts { save_failed: setup.node.starts_unable_to_save, ..Default::default() };
        let facts = CoreFacts {
            indexes: commands::indexing::Indexes::new(Arc::clone(&setup.node.index_status), setup.node.scale),
            node: setup.node,
            active_expire: true,
            totals: Totals { by_command: vec![Default::default(); table().len()], ..Totals::default() },
            // Nobody writes before the link to the primary begins.
            replication: Arc::new(ReplicationFacts {
                is_replica: primary.is_some(),
                primary,
                loading: setup.loads,
                persistence,
                ..ReplicationFacts::default()
            }),
            routing: setup.routing,
            ..CoreFacts::default()
        };
        let keyspace = Keyspace::in_node(
            &facts.node.memory,
            keyspace::Setup {
                core: setup.core,
                cores: setup.cores,
                databases: setup.config.usable_databases(),
                hash_seed: setup.hash_seed,
            },
        );
        let relocation = Relocation::new(setup.core, setup.cores, Arc::clone(&facts.node.client_cores));
        let mut core = Core {
            id: setup.core,
            cores: setup.cores,
            engine: Engine::new(setup.config, keyspace, facts, setup.seed, now),
            round: 1,
            parsed: 0,
            homes: slot::Homes::new(setup.cores),
            parking: Participant::new(setup.cores),
            coordinator: (setup.core == COORDINATOR && setup.cores > 1)
                .then(|| Box::new(Coordinator::new(setup.cores))),
            locks: Locks::default(),
            parked: Parked::default(),
            order: order::Order::default(),
            entries: divide::Entries::default(),
            loans: Loans::default(),
            tours: Tours::default(),
            searches: Searches::default(),
            inquiries: HashMap::default(),
            names: 0,
            departures: VecDeque::new(),
            connections: HashMap::default(),
            client_ids: listing::ClientIds::default(),
            lingering: 0,
            accept_paused: false,
            runnable: VecDeque::new(),
            replying: Vec::new(),
            unshared: Default::default(),
            scratch: input::Scratch::default(),
            messages: VecDeque::new(),
            outputs: VecDeque::new(),
            control: VecDeque::new(),
            upkeep: background::Upkeep::default(),
            highest: 0,
            relocation,
            missed_pushes: MissedPushes::default(),
            slot_notices: SlotNotices::default(),
            plain: PlainClients::default(),
            spare: SpareBuffers::default(),
            receiving_big: Vec::new(),
            pushes: Pushes::default(),
            waiters: Waiters::default(),
            blocked: Blocked::default(),
            hearing: hearing::Hearing::default(),
            busy: Busy::default(),
            migrations: Migrations::default(),
            system_is_short: false,
            eviction: evict::Eviction::default(),
            waste: waste::Waste::default(),
            unfreed: indexes::Unfreed::default(),
            clients: ClientLimit::default(),
            flow: FlowControl::default(),
            calm: false,
            roles: roles::Roles::default(),
            reports: Reports::new(setup.core, setup.cores),
            cluster_cache: ClusterCache::default(),
            loading: None,
        };
        core.reports.note_applied(core.engine.facts(), None);
        core.set_gates();
        core.review_eviction();
        core
    }

    /// Sets the clock that measures how long commands take. Without one, all of them take no time.
    pub fn set_clock(&mut self, clock: engine::Clock) {
        self.engine.set_clock(clock);
    }

    /// Returns the core's number.
    pub fn id(&self) -> u8 {
        self.id
    }

    /// Returns what this core knows of the node and of itself.
    pub fn facts(&self) -> &commands::facts::CoreFacts {
        self.engine.facts()
    }

    /// The time of its turn.
    pub fn now(&self) -> Now {
        self.engine.now()
    }

    /// Connections it has.
    pub fn connections(&self) -> usize {
        self.connections.len() + self.relocation.detaching()
    }

    /// Returns how many more clients have connected here than have ended here. The sum of all cores includes those that are moving.
    pub fn net_connections(&self) -> i64 {
        self.connections.len() as i64 + self.relocation.moved_away()
    }

    /// Whether replies are being sent or wait to be.
    pub fn is_sending(&self) -> bool {
        self.connections.values().any(|conn| conn.output_bytes() > 0)
    }

    /// Why a client may not connect, if it may not: `clients` are connected to the node already.
    pub fn refusal(&self, clients: u64, is_local: bool) -> Option<CommandError> {
        if clients >= u64::from(self.engine.config().maxclients()) {
            return Some(CommandError::MaxClients);
        }
        (self.engine.config().is_protected() && !is_local).then_some(CommandError::ProtectedMode)
    }

    /// Returns how many changes of keys it has counted.
    pub fn changes(&self) -> u64 {
        self.engine.facts().totals.dirty
    }

    /// Returns how many commands of its clients the core has parsed.
    pub fn parsed(&self) -> u64 {
        self.parsed
    }

    /// Keys of all its databases.
    pub fn keys(&self) -> usize {
        (0..self.engine.keyspace.setup().databases).map(|db| self.engine.keyspace.len(db)).sum()
    }

    /// Returns the core's keys, to be changed without a command.
    pub fn keyspace_mut(&mut self) -> &mut Keyspace {
        &mut self.engine.keyspace
    }

    /// Returns the core's keys.
    pub fn keyspace(&self) -> &Keyspace {
        &self.engine.keyspace
    }

    /// Starts or stops keeping the words of what changes.
    pub fn want_log(&mut self, wanted: bool) {
        self.engine.set_log_wanted(wanted);
    }

    /// Begins a turn: everything until the next happens at this time.
    pub fn begin_turn(&mut self, now: Now) {
        self.engine.begin_turn(now);
        self.pushes.begin_turn();
        if canary::is_planted(canary::Bug::ListensFirst) {
            self.order.listens_first = true;
        }
        if std::mem::take(&mut self.order.is_visited) {
            self.open_core();
            self.order.admits = Admits::Nobody;
        }
        if std::mem::take(&mut self.roles.has_new_lease) {
            self.set_gates();
            self.run_ready();
        }
        self.look_at_memory();
        self.look_at_log();
        if self.look_at_indexes() {
            self.run_ready();
        }
        self.look_at_flow();
        if self.plain.awaits_listeners() {
            self.look_for_listeners();
        }
        if self.engine.gates().pause.until_ms != 0 && now.unix_ms() >= self.engine.gates().pause.until_ms {
            self.engine.set_pause(Default::default());
        }
        if self.parked.has(Queue::Gate) {
            self.run_ready();
        }
        if self.parked.has(Queue::Report) && !self.reports_wait(true) {
            self.wake(Event::ReportsHold);
            self.run_ready();
        }
        if self.blocked.first_deadline().is_some_and(|at| at <= now.unix_ms()) {
            self.end_waits();
            self.run_ready();
        }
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

    /// The connection broke. What was read is still executed, and replies are dropped.
    pub fn handle_closed(&mut self, conn: ConnId) {
        let Some(mut connection) = self.connections.remove(&conn) else { return };
        connection.stage.handle_lost();
        self.drop_replies(&mut connection);
        if let Some(big) = connection.big.take() {
            drop(big);
            connection.input.take();
        }
        if !connection.input.is_empty() {
            // The input may have waited for the client to take replies.
            self.make_runnable(&mut connection);
        }
        self.outputs.push_back(Output::Close(conn));
        self.put_back(connection);
    }

    /// All bytes of the last send are out.
    /// `buffer` is what was sent, to be used again.
    pub fn handle_sent(&mut self, conn: ConnId, buffer: Option<Vec<u8>>) {
        if let Some(buffer) = buffer.and_then(|buffer| self.spare.keep(buffer)) {
            self.let_go(buffer);
        }
        let Some(mut connection) = self.connections.remove(&conn) else { return };
        self.engine.totals_mut().net_output += connection.in_flight as u64;
        self.engine.totals_mut().writes += 1;
        connection.last_sent = std::mem::take(&mut connection.in_flight);
        connection.last_us = self.engine.now().unix_us;
        if !connection.input.is_empty() {
            self.make_runnable(&mut connection);
        }
        // Pushes alone wait until the connection has its turn among those with pushes.
        if std::mem::take(&mut connection.has_later_replies) {
            self.note_replies(&mut connection);
        }
        self.put_back(connection);
    }

    /// Something came from another core.
    pub fn handle_message(&mut self, from: u8, message: Message) {
        self.review_slow_script();
        debug_assert!(from != self.id);
        if let Some(home) = message.home(&self.homes).filter(|&home| home != self.id) {
            return self.send(home, message);
        }
        match message {
            Message::Parking(instruction) => self.follow_instruction(instruction),
            Message::ParkingProgress(progress) => self.take_progress(from, progress),
            Message::Slices(slices) => {
                // Messages for these slices may be next.
                self.parking.handle_slices(*slices);
                self.go_on_parking();
            }
            Message::Batch(batch) => self.travel(batch),
            Message::Tour(tour) => self.visit(tour),
            Message::Done(batch) => self.batch_is_home(batch),
            Message::Answered(commands) => self.share_answered(from, commands),
            Message::Lent(lent) => self.borrow(from, *lent),
            Message::Return(returned) => self.take_back(*returned),
            Message::Closed(closed) => self.closed_for_tour(*closed),
            Message::SlowScript(is_function) => self.hears_of_slow_script(is_function),
            Message::Reopen(reopened) => self.reopen(*reopened),
            Message::Gathered(tour) => self.tour_is_home(tour),
            Message::Frees(chain) => self.engine.keyspace.give_back(chain),
            Message::Abandoned(conns) => self.end_abandoned(from, &conns),
            Message::Register(registration) => {
                let (slot, key, ticket) = *registration;
                self.register(slot, key, ticket);
            }
            Message::Forget(forgotten) => self.forget_ticket(forgotten.0, &forgotten.1, forgotten.2),
            Message::Tried(tried) => self.blocked.end_trial(&tried.0, tried.1),
            Message::Look(look) => self.waiters.touch(look.0, look.1),
            Message::OwnKey(key) => drop(self.roles.own_keys.insert(*key)),
            Message::Ask(asked) => self.tell_searches(Searches::handle_ask, *asked),
            Message::Told(answered) => self.tell_searches(Searches::handle_answer, *answered),
            Message::Claim(claim) => self.claimed_by(from, *claim),
            Message::Claimed(claimed) => self.claim_answered(*claimed),
            Message::Read(number) => self.is_asked_to_read(from, number),
            Message::HasRead(number) => self.has_read(from, number),
            Message::WritesDone(by, version) => self.handle_writes_done(by, version),
            Message::Move(message) => self.handle_move_message(from, *message),
            Message::Newcomer(newcomer) => self.outputs.push_back(Output::Adopt(newcomer)),
        }
        self.run_ready();
    }

    /// Something came from the control plane.
    pub fn handle_control(&mut self, message: FromControl) {
        let Some(message) = self.parking.handle_control(message) else { return };
        match message {
            FromControl::Reply(conn, reply) if conn.errand().is_some() => {
                self.engine.handle_reply_to_script(reply)
            }
            FromControl::Reply(conn, reply) => self.control_replied(conn, reply),
            FromControl::Unblocked(conn, why) => self.control_unblocked(conn, &why),
            FromControl::HandOver(conn) => self.hand_over(conn),
            FromControl::Informed(conn) => self.informed(conn),
            FromControl::Shipped(conn, shipped) => self.shipped(conn, shipped),
            FromControl::Config(number, config) => {
                let has_other_users = config.users().version() != self.engine.config().users().version();
                let is_lockdown = config.users().lockdowns() > self.engine.config().users().lockdowns();
                self.engine.set_config(config);
                if is_lockdown {
                    self.end_clients_of_default();
                }
                if has_other_users {
                    self.end_clients_without_rights();
                }
                self.set_gates();
                self.trim_caches();
                self.review_eviction();
                self.look_at_limit();
                self.flow.review(&mut self.engine);
                self.tell(ToAdmin::ConfigApplied(number));
            }
            FromControl::Routing(map) => {
                self.reports.note_routing(map.version);
                self.roles.pending.routing = Some(map);
            }
            FromControl::LibrariesShared(version) => {
                self.unshared.libraries = version;
                self.replying.extend(self.unshared.release());
            }
            FromControl::DefinitionsShared(version) => {
                self.unshared.definitions = version;
                self.replying.extend(self.unshared.release());
            }
            FromControl::Part(part) => self.tell_searches(Searches::handle_part, *part),
            FromControl::Chunk(chunk) => self.engine.keyspace.supply_chunk(chunk),
            FromControl::Process(process) => {
                self.engine.set_process(process);
                self.look_at_process();
            }
            FromControl::MigrateConnections(count) => self.engine.set_migrate_connections(count),
            FromControl::DropSlots(slots) => self.roles.pending.drops.push(slots),
            FromControl::AwaitDrops(version) => self.roles.awaited_drops.push(version),
            FromControl::Run(errand) => self.run_errand(*errand),
            FromControl::Cut(cut) => self.start_cut(cut),
            FromControl::SnapshotTaken { id, bytes } => self.engine.snapshots.handle_taken(id, bytes),
            FromControl::EndSnapshot(id) => self.engine.snapshot_work().end(id),
            FromControl::Load(part) => self.load(*part),
            FromControl::Role(version, facts) => self.take_role(version, facts),
            FromControl::HoldWrites(by, version) => self.roles.pending.holds.push((by, Some(version))),
            FromControl::ReleaseWrites(by) => self.roles.pending.holds.push((by, None)),
            FromControl::HoldSlots(version, slots) => self.roles.pending.held_slots.push((version, slots)),
            FromControl::StopMigrate(version, slots) => {
                self.migrations.stop(version, slots);
                self.wake(Event::AskGatesAgain);
            }
            FromControl::KeepExports(slots) => self.engine.keep_exported(&slots),
            FromControl::CountKeys(version, slot) => self.count_keys(version, slot),
            FromControl::TellKeys(version) => self.roles.pending.keys_for_hub = Some(version),
            FromControl::Push(pushes) => {
                self.missed_pushes.count_from_bus(pushes.len());
                self.deliver(Via::Bus, &pushes);
            }
            FromControl::SlotsMove(notice) => self.tell_of_moves(&notice),
        }
        self.run_ready();
    }

    /// When the core wants a turn at the latest, unix milliseconds: for flow control, to run what may go on, or because the first
    /// wait for a key is over.
    pub fn next_wait_ms(&self) -> Option<u64> {
        let now_ms = self.engine.now().unix_ms();
        let gates = self.engine.gates();
        if !self.runnable.is_empty() || gates.turn_is_full || self.parked.has_gate_opened(gates) {
            return Some(now_ms);
        }
        [
            // A core that applies a change wakes no other.
            self.parked.has(Queue::Report).then_some(now_ms + 1),
            self.next_move_ms().map(|ms| now_ms + ms),
            self.blocked.first_deadline(),
            self.flow.next_look_ms(&self.engine),
            self.plain.next_look_ms(self.engine.now()),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Connections whose input was longer than their share of the last turn. Whether there are more.
    pub fn run_runnable(&mut self) -> bool {
        if self.is_parking_due() {
            self.go_on_parking();
            self.run_ready();
        }
        self.go_on_publishing();
        for _ in 0..self.runnable.len() {
            let Some(conn) = self.runnable.pop_front() else { break };
            let Some(mut connection) = self.connections.remove(&conn) else { continue };
            connection.runnable = false;
            self.advance(&mut connection);
            self.put_back(connection);
            self.run_ready();
        }
        if self.next_move_ms().is_some() {
            self.go_on_moving();
        }
        self.round += 1;
        !self.runnable.is_empty() || self.hearing.has_more() || self.next_move_ms() == Some(0)
    }

    /// Whether the turn has changed something that has no number yet: the shell draws one. Where there are several cores it
    /// then has the shares below it done by [`Core::catch_up`].
    pub fn needs_number(&self) -> bool {
        self.engine.log.is_open()
    }

    /// Ends the turn of a core that is alone: as [`Core::seal_as`], with a number from `draw` if one is needed.
    pub fn seal(&mut self, draw: impl FnOnce() -> u64) {
        let number = self.needs_number().then(draw);
        self.seal_as(number);
    }

    /// Ends the turn: seals what it changed, under the number that was drawn for it if it needs one. Only now may anything
    /// leave (rule R1).
    pub fn seal_as(&mut self, number: Option<u64>) {
        self.ask_for_big_values();
        self.close_victims();
        self.outputs.extend(self.flow.poll_output());
        self.publish();
        self.relocation.show(self.connections.len());
        self.pass_on_requests();
        self.highest = self.engine.log.seal(number);
        if self.facts().is_at_rest && self.needs_ticks() {
            self.outdate_counters();
        }
        self.answer_roles();
        self.answer_holds();
        self.answer_drops();
        if let Some(version) = self.migrations.poll_stopped(&self.busy) {
            self.tell(ToReplication::MigrateStopped(version));
        }
        if let Some(all) = self.engine.take_flushed() {
            self.tell(ToReplication::Flushed { all });
        }
        for (_, message) in &mut self.messages {
            if let Some(highest) = message.highest_mut() {
                *highest = self.highest.max(*highest);
            }
        }
        for request in self.control.iter_mut().filter_map(ToControl::request_mut) {
            request.highest = request.highest.max(self.highest);
        }
        for chain in self.engine.keyspace.take_foreign_frees() {
            self.messages.push_back((self.homes.of_slice(chain.owner()), Message::Frees(chain)));
        }
        if self.engine.keyspace.poll_chunk_request() {
            self.tell(ToAdmin::ChunkNeeded);
        }
    }

    /// The next message to another core. The shell keeps what does not fit, in order.
    pub fn poll_message(&mut self) -> Option<(u8, Message)> {
        self.messages.pop_front()
    }

    /// The next thing for the shell to do.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// The next message to the control plane.
    pub fn poll_control(&mut self) -> Option<ToControl> {
        self.control
            .pop_front()
            .or_else(|| self.engine.snapshots.poll_part().map(|part| ToReplication::Snapshot(part).into()))
    }

    /// The next batch of the log.
    pub fn poll_sealed(&mut self) -> Option<Sealed> {
        self.engine.log.poll_sealed()
    }

    /// Puts back what could not be handed over.
    pub fn unpoll_sealed(&mut self, sealed: Sealed) {
        self.engine.log.unpoll_sealed(sealed);
    }

    /// Does the same as [`Core::poll_replies`], for a shell without sync commit.
    pub fn poll_send(&mut self) -> Option<(ConnId, Segments, bool)> {
        self.poll_replies().map(|replies| (replies.conn, replies.segments, replies.is_awaited))
    }

    /// The replies of the next connection that has some to send, and no send in flight.
    #[inline]
    pub fn poll_replies(&mut self) -> Option<Replies> {
        while let Some(conn) = self.replying.pop().or_else(|| self.next_pushed()) {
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
            let (segments, is_relayed) = (connection.out.take_segments(), connection.session.is_relayed);
            let begins_relay = is_relayed && std::mem::take(&mut connection.session.begins_relay);
            return Some(Replies { conn, segments, is_awaited, shown, is_relayed, begins_relay });
        }
        self.plain.poll_probe(&mut self.connections)
    }

    /// Runs everybody whom a release has made ready (invariant 2).
    pub(crate) fn run_ready(&mut self) {
        loop {
            // Clients that wait for a key that was touched are served before all others.
            self.wake_waiters();
            self.review_gates();
            if let Some(ready) = self.locks.next_ready(self.order.admits) {
                match ready {
                    Ready::Waiter(Waiter::Batch(batch)) => self.travel(batch),
                    Ready::Waiter(Waiter::Command(delayed)) => self.run_delayed(delayed, false),
                    Ready::Freed(delayed) => self.run_delayed(delayed, true),
                    Ready::Waiter(Waiter::Taker(taker)) => self.has_taken(taker),
                    Ready::Tour(closing) => self.core_is_closed(closing),
                }
            } else if let Some(batch) = self.departures.pop_front_if(|_| self.order.admits == Admits::All) {
                // A batch that was paused may have come while the core was closed, behind shares that are not done yet.
                self.travel(batch);
            } else if self.cores == 1 && self.has_shares() {
                self.catch_up(0);
            } else if !self.apply_changes() {
                break;
            }
        }
    }

    /// Applies a new routing map or role, and drops lost slots, once no slot is lent or locked (rule R3). Until
    /// then nobody new is let in, so that steady traffic cannot put it off. Whether it did.
    fn apply_changes(&mut self) -> bool {
        let is_pending = !self.roles.pending.is_empty();
        if !is_pending || !self.locks.close() {
            // A hold waits for shares, which may stand behind the transaction that has the core.
            if self.locks.exclusive()
                && !self.order.is_visited
                && (is_pending || self.roles.holds.are_awaited())
            {
                self.open_for_control();
            }
            return false;
        }
        self.apply_pending();
        if let Some(map) = self.roles.pending.routing.take() {
            self.tell(ToCluster::RoutingApplied(map.version));
            self.invalidate_lost_slots(&map);
            let was_replica = self.engine.facts().routing.as_ref().is_some_and(|old| old.is_replica);
            if was_replica && !map.is_replica {
                self.end_stranded_clients();
            }
            let before = self.engine.facts().routing.clone();
            let changes_gates = was_replica != map.is_replica
                || self.engine.facts().is_bus_stalled()
                || before.as_ref().is_some_and(|old| old.holds_writes) != map.holds_writes;
            self.engine.set_routing(map);
            self.reports.note_applied(self.engine.facts(), None);
            self.follow_plain_route(before.as_ref().and_then(|old| old.plain.as_ref()));
            if changes_gates || self.engine.gates().sync != self.sync_gate() {
                self.set_gates();
            }
            self.end_foreign_channels();
            self.redirect_waiters();
            self.wake(Event::KeysChangeHands);
            // Writes that are held for a failover are redirected now. The hold ends only when nodes.conf is on disk.
            if self.roles.holds.are_in_force() || self.engine.gates().slots_held {
                self.wake(Event::AskGatesAgain);
            }
        }
        if self.is_loading() {
            // The load may bring more of these keys, and nothing is logged during it. The cluster asks again afterwards.
            self.roles.pending.drops.clear();
        }
        for slots in std::mem::take(&mut self.roles.pending.drops) {
            self.drop_slots(&slots);
        }
        self.log_urgent_drops();
        self.pass_on(0);
        self.locks.open();
        true
    }

    /// Returns a name for a loan, a tour or a wait that is unique in the node.
    pub(crate) fn next_name(&mut self) -> u64 {
        self.names += 1;
        self.names << 8 | u64::from(self.id)
    }

    /// Tells the control plane something. It leaves with the end of the turn.
    pub(crate) fn tell(&mut self, message: impl Into<ToControl>) {
        self.control.push_back(message.into());
    }

    pub(crate) fn send(&mut self, to: u8, message: Message) {
        debug_assert!(to != self.id);
        self.messages.push_back((to, message));
    }

    pub(crate) fn make_runnable(&mut self, connection: &mut Connection) {
        if !connection.runnable {
            connection.runnable = true;
            self.runnable.push_back(connection.id);
        }
    }

    pub(crate) fn note_replies(&mut self, connection: &mut Connection) {
        if connection.stage.is_gone() {
            let (replies, _) = connection.out.take_segments().into_parts();
            self.let_go(replies);
        } else if connection.in_flight > 0 {
            connection.has_later_replies = true;
        } else if !connection.has_replies && !connection.out.is_empty() {
            connection.has_replies = true;
            self.replying.push(connection.id);
        }
    }

    /// Puts a connection back into the table, or ends it.
    pub(crate) fn put_back(&mut self, mut connection: Box<Connection>) {
        self.clients.discount(&mut connection);
        if !self.relocation.is_placed(connection.placement) {
            let Some(staying) = self.relocate(connection) else { return };
            connection = staying;
        }
        if connection.stage.is_half_closed() {
            self.advance_half_closed(&mut connection);
        }
        if connection.stage.is_gone() {
            self.end_wait_of_gone(&mut connection);
        } else if connection.is_handed_over() && connection.output_bytes() == 0 {
            let received = std::mem::take(&mut connection.input);
            self.outputs.push_back(Output::HandOver { conn: connection.id, received: received.into_vec() });
            return;
        }
        let finished = connection.is_ready() && !connection.runnable;
        if connection.stage.is_gone() && finished {
            return self.forget(&connection);
        }
        if connection.stage.is_closing() && finished && connection.output_bytes() == 0 {
            self.outputs.push_back(Output::Close(connection.id));
            return self.forget(&connection);
        }
        self.refill(&mut connection);
        let verdict = self.flow.settle(&mut connection, &mut self.engine);
        self.follow_verdict(&mut connection, verdict);
        let verdict = self.flow.balance(&mut connection, &self.engine, &mut self.outputs);
        self.follow_verdict(&mut connection, verdict);
        if connection.stage.is_gone() && connection.is_ready() && !connection.runnable {
            return self.forget(&connection);
        }
        let is_last = connection.stage.is_closing() && finished && connection.unsent.is_empty();
        if is_last && connection.in_flight == 0 {
            self.outputs.push_back(Output::EndWithSend(connection.id));
        }
        if connection.stage.has_left() {
            connection.presence.leave(connection.is_listed());
            self.count_lingering(&mut connection);
        }
        if self.has_client_limit() {
            self.clients.count(&mut connection);
        }
        self.connections.insert(connection.id, connection);
    }

    /// The last command of a connection that ends has run.
    pub(crate) fn forget(&mut self, connection: &Connection) {
        self.lingering -= usize::from(connection.lingers);
        self.accept_again();
    }
}

/// The table of commands.
pub(crate) fn table() -> &'static Table {
    Table::standard()
}
