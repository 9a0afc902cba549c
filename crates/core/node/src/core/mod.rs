//! One data core of the node: connections, the keys of its slots, and its part in what several cores
//! do together. Pure: *(now, input) -> (state, outputs)*.
//!
//! A turn, as the shell drives it:
//!
//! ```text
//!     begin_turn(now)
//!       handle_share, catch_up   after input was taken, and before it runs (`order`)
//!       handle_accepted | handle_received | handle_big_received | handle_sent | handle_half_closed | handle_closed
//!       handle_message (answers first) | handle_control | handle_timer
//!     run_runnable              connections whose input was longer than a turn's share
//!     poll_share, enter, catch_up   commands for several cores
//!     seal(number)              rule R1: after this, and not before,
//!     poll_message, poll_output, poll_control   what leaves
//! ```
//!
//! 1. Nothing leaves the core but by the `poll_*` methods, and those give nothing before `seal`.
//! 2. After a lock is released, everybody it made ready runs before any other command of this core.

mod background;
mod blocking;
mod connections;
mod control;
mod flow;
mod input;
mod jobs;
mod memory;
mod migrate;
mod missed;
mod parking;
mod pending;
mod plain;
pub(crate) mod plan;
mod pushes;
mod relocation;
mod replication;
mod searches;
mod snapshot;
pub(crate) mod step;
mod travel;
mod wait;

use crate::blocking::blocked::Blocked;
use crate::clients::agenda::Agenda;
use crate::clients::cluster_cache::ClusterCache;
use crate::clients::half_closed::Lingering;
use crate::clients::inquiry::{self, Inquiry};
use crate::clients::listing;
use crate::clients::scratch::Scratch;
use crate::clients::spare::SpareBuffers;
use crate::connection::Connections;
use crate::control::{ToAdmin, ToControl, ToReplication};
use crate::flow::FlowControl;
use crate::flow::limit::ClientLimit;
use crate::ids::{ConnId, Names};
use crate::large_values::busy::Busy;
use crate::large_values::huge_slots::HugeSlots;
use crate::large_values::migrate::Migrations;
use crate::loans::Loans;
use crate::memory::Memory;
use crate::message::Message;
use crate::message::batch::Batch;
use crate::message::waiters::Waiters;
use crate::order::{self, divide};
use crate::outbox::Outbox;
use crate::output::Output;
use crate::parking::{COORDINATOR, Coordinator, Participant};
use crate::plain::PlainClients;
use crate::pushes::publishers::Publishers;
use crate::pushes::{Pushes, hearing};
use crate::relocation::Relocation;
use crate::relocation::missed_pushes::MissedPushes;
use crate::relocation::slot_notices::SlotNotices;
use crate::replication::loading::Loader;
use crate::replication::{cut, roles};
use crate::searches::Searches;
use crate::table;
use crate::tours::Tours;
use crate::waits::locks::{Admits, Locks, Ready, Waiter};
use crate::waits::reports::Reports;
use crate::waits::{Event, Parked, Queue};
use ::replication::log::Sealed;
use commands::Now;
use config::Config;
use engine::Engine;
use keyspace::Keyspace;
use state::facts::{CoreFacts, NodeFacts, PersistenceFacts};
use state::replication::{PrimaryFacts, ReplicationFacts};
use state::statistics::Totals;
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
    pub(crate) names: Names,
    /// Batches that go on once whoever made them ready is done.
    pub(crate) departures: VecDeque<Box<Batch>>,
    pub(crate) connections: Connections,
    pub(crate) client_ids: listing::ClientIds,
    pub(crate) lingering: Lingering,
    pub(crate) agenda: Agenda,
    pub(crate) outbox: Outbox,
    pub(crate) unshared: crate::clients::unshared::Unshared,
    pub(crate) scratch: Scratch,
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
    pub(crate) publishers: Publishers,
    /// Keys whose writes wait.
    pub(crate) busy: Busy,
    pub(crate) huge_slots: HugeSlots,
    pub(crate) migrations: Migrations,
    pub(crate) memory: Memory,
    pub(crate) client_limit: ClientLimit,
    pub(crate) flow: FlowControl,
    /// [`Core::is_calm`], as found before the commands that run now.
    pub(crate) calm: bool,
    pub(crate) roles: roles::Roles,
    pub(crate) reports: Reports,
    pub(crate) cluster_cache: ClusterCache,
    pub(crate) loader: Loader,
}

impl Core {
    /// A core without connections and keys. `now` is the time of its start.
    pub fn new(setup: Setup, now: Now) -> Core {
        let primary = PrimaryFacts::at_start(&setup.config, setup.routing.as_deref());
        let persistence =
            PersistenceFacts { save_failed: setup.node.start.starts_unable_to_save, ..Default::default() };
        let facts = CoreFacts {
            indexes: state::searches::Indexes::new(Arc::clone(&setup.node.index_status), setup.node.scale),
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
        let hides_user_data = setup.config.hides_user_data();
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
            names: Names::new(setup.core),
            departures: VecDeque::new(),
            connections: HashMap::default(),
            client_ids: listing::ClientIds::default(),
            lingering: Lingering::default(),
            agenda: Agenda::default(),
            outbox: Outbox::new(setup.core, hides_user_data),
            unshared: Default::default(),
            scratch: Scratch::default(),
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
            publishers: Publishers::default(),
            busy: Busy::default(),
            huge_slots: HugeSlots::default(),
            migrations: Migrations::default(),
            memory: Memory::new(setup.core, setup.cores),
            client_limit: ClientLimit::default(),
            flow: FlowControl::default(),
            calm: false,
            roles: roles::Roles::default(),
            reports: Reports::new(setup.core, setup.cores),
            cluster_cache: ClusterCache::default(),
            loader: Loader::default(),
        };
        core.reports.note_applied(core.engine.facts(), None);
        core.set_gates();
        core.review_eviction();
        core
    }

    /// Returns the configuration in force on this core.
    pub fn config(&self) -> &Config {
        self.engine.config()
    }

    /// Starts an inquiry. Its ticket comes back with the answer, and is unique among those that are out, and below 2^62.
    pub fn handle_inquiry(&mut self, ticket: u64, inquiry: Inquiry) {
        self.departures.push_back(inquiry.into_batch(self.id, ticket));
        self.run_ready();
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
    pub fn facts(&self) -> &state::facts::CoreFacts {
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
        cut::all_keys(&self.engine.keyspace)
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
        if self.roles.throttle.is_in_use() {
            self.look_at_throttle();
        }
        if self.memory.look_at_indexes(&mut self.engine) {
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

    /// Something came from another core.
    pub fn handle_message(&mut self, from: u8, message: Message) {
        self.review_slow_script();
        debug_assert!(from != self.id);
        if let Some(home) = message.home(&self.homes).filter(|&home| home != self.id) {
            return self.outbox.send(home, message);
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
            Message::Part(part) => self.part_has_come(part.0, part.1),
            Message::LaneRan(ran) => self.lane_has_run(*ran),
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
                self.tickets().register(slot, key, ticket);
            }
            Message::Forget(forgotten) => {
                self.tickets().forget_ticket(forgotten.0, &forgotten.1, forgotten.2)
            }
            Message::Tried(tried) => self.blocked.end_trial(&tried.0, tried.1),
            Message::Look(look) => self.waiters.touch(look.0, look.1),
            Message::OwnKey(key) => self.roles.own_keys.insert(*key),
            Message::Ask(asked) => self.tell_searches(Searches::handle_ask, *asked),
            Message::Told(answered) => self.tell_searches(Searches::handle_answer, *answered),
            Message::Claim(claim) => self.tickets().claimed_by(from, *claim),
            Message::Claimed(claimed) => self.claim_answered(*claimed),
            Message::Read(number) => self.hearing.handle_request(from, number, self.round),
            Message::HasRead(number) => {
                let heard = self.hearing.handle_answer(from, number);
                self.let_publish(heard)
            }
            Message::WritesDone(by, version) => self.handle_writes_done(by, version),
            Message::Move(message) => self.moves().handle_message(from, *message),
            Message::Newcomer(newcomer) => self.outbox.ask(Output::Adopt(newcomer)),
        }
        self.run_ready();
    }

    /// When the core wants a turn at the latest, unix milliseconds: for flow control, to run what may go on, or because the first
    /// wait for a key is over.
    pub fn next_wait_ms(&self) -> Option<u64> {
        let now_ms = self.engine.now().unix_ms();
        let gates = self.engine.gates();
        let has_work = !self.agenda.runnable.is_empty() || !self.agenda.put_backs.is_empty();
        if has_work || gates.turn_is_full || self.parked.has_gate_opened(gates) {
            return Some(now_ms);
        }
        [
            // A core that applies a change wakes no other.
            self.parked.has(Queue::Report).then_some(now_ms + 1),
            self.roles.throttle.shut_until_ms().filter(|_| self.parked.has(Queue::Gate)),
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
        if !self.agenda.put_backs.is_empty() {
            self.departures.append(&mut self.agenda.put_backs);
            self.run_ready();
        }
        for _ in 0..self.agenda.runnable.len() {
            let Some(conn) = self.agenda.runnable.pop_front() else { break };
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
        !self.agenda.runnable.is_empty() || self.hearing.has_more() || self.next_move_ms() == Some(0)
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
        self.outbox.outputs.extend(self.flow.poll_output());
        self.publish();
        self.relocation.show(self.connections.len());
        self.pass_on_requests();
        self.huge_slots.review(&self.engine, || self.homes.slices_of(self.id));
        debug_assert!(
            !self.engine.keyspace.has_expired(),
            "the removal of an expired key is logged in its turn"
        );
        self.highest = self.engine.log.seal(number);
        if self.facts().is_at_rest && self.needs_ticks() {
            self.outdate_counters();
        }
        self.answer_replication();
        if let Some(version) = self.migrations.poll_stopped(&self.busy) {
            self.outbox.tell(ToReplication::MigrateStopped(version));
        }
        if let Some(all) = self.engine.take_flushed() {
            self.outbox.tell(ToReplication::Flushed { all });
        }
        self.outbox.seal(self.highest);
        for chain in self.engine.keyspace.take_foreign_frees() {
            self.outbox.send(self.homes.of_slice(chain.owner()), Message::Frees(chain));
        }
        if self.engine.keyspace.poll_chunk_request() {
            self.outbox.tell(ToAdmin::ChunkNeeded);
        }
    }

    /// The next message to another core. The shell keeps what does not fit, in order.
    pub fn poll_message(&mut self) -> Option<(u8, Message)> {
        self.outbox.messages.pop_front()
    }

    /// The next thing for the shell to do.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outbox.outputs.pop_front()
    }

    /// The next message to the control plane.
    pub fn poll_control(&mut self) -> Option<ToControl> {
        self.outbox
            .control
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

    /// Runs everybody whom a release has made ready (invariant 2).
    pub(crate) fn run_ready(&mut self) {
        loop {
            // Clients that wait for a key that was touched are served before all others.
            self.wake_waiters();
            self.review_gates();
            if self.memory.eviction.awaits_slots() && self.locks.poll_release() {
                // Eviction comes before those who wait for the slots, or it might never find them free.
                self.look_at_memory();
            } else if let Some(ready) = self.locks.next_ready(self.order.admits) {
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
}
