//! The machine: its state, the events that it is told of, and the order in which it answers.
//!
//! Every method that the shell calls works in three steps. It changes the state and *stages* the outputs that follow
//! (messages, connections, log lines). It marks in `Todo` what has to be computed or written again. Then `finish_turn`
//! puts out, in this order:
//!
//! ```text
//!     1. state re-evaluated      2. Save      3. Routing      4. the staged outputs, in their order
//! ```
//!
//! So a turn with many changes has one save and one routing version. A staged output that depends on a save is held
//! until the save is on disk (`disk.rs`).

mod forming;
mod moves;
mod steps;
mod sync;

use crate::failover::behind::Behind;
use crate::failover::best_copy::DataCopy;
use crate::failover::came_back::CameBack;
use crate::failover::candidates::Candidates;
use crate::failover::election::Election;
use crate::failover::evidence::{Evidence, StoredOffset};
use crate::failover::histories::Histories;
use crate::failover::last_copy::LastCopy;
use crate::failover::late_failover::LateFailover;
use crate::failover::manual_failover::ManualFailover;
use crate::failover::replication::{Replication, ReplicationOrders};
use crate::failover::sick_primary::SickPrimary;
use crate::failover::stale::StaleReplicas;
use crate::failover::stopped::StoppedReplicas;
use crate::failover::succession::Succession;
use crate::forming::Forming;
use crate::forming::discovery::Discovery;
use crate::forming::spread::Spread;
use crate::membership::crashes::Crashes;
use crate::membership::health::Evaluation;
use crate::membership::links::{Link, Links, MAX_STRANGER_MESSAGE};
use crate::membership::loads::OwnLoad;
use crate::membership::nodes::{Node, NodeKey, Nodes, Role};
use crate::membership::reports::Reports;
use crate::membership::standstill::Standstill;
use crate::moves::SlotMoves;
use crate::node_id::NodeId;
use crate::ownership::inheritance::Inheritance;
use crate::ownership::routing::RoutingState;
use crate::ownership::slots::SlotTable;
use crate::ownership::stray_keys::StrayKeys;
use crate::rng::Rng;
use crate::storage::disk::Saves;
use crate::sync::SyncCommit;
use crate::voters::Voters;
use crate::wire::codec::{Body, kind, kind_of};
use crate::wire::protocols::ModuleMessage;
use crate::wire::text;
use crate::{LinkEnd, LinkId, LogLevel, Output, Settings, ShardId};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// The length of a tick in milliseconds. Time is counted in ticks, because the wall clock may jump.
pub(crate) const TICK_MS: u64 = 100;

/// One member of a cluster.
#[derive(Debug)]
pub struct Cluster {
    pub(crate) settings: Settings,
    pub(crate) rng: Rng,
    pub(crate) myself: NodeKey,
    pub(crate) nodes: Nodes,
    pub(crate) slots: SlotTable,
    /// The cluster's clock (section 7.1). It is stored in nodes.conf.
    pub(crate) current_epoch: u64,
    /// The epoch of our last vote. It is on disk before the vote is sent.
    pub(crate) last_vote_epoch: u64,
    /// The last epoch in which voters elected us. It is stored for as long as it is our config epoch.
    pub(crate) elected_epoch: u64,
    pub(crate) evaluation: Evaluation,
    pub(crate) crashes: Crashes,
    /// Forgotten nodes, each with the unix second until which gossip may not bring it back.
    pub(crate) blacklist: BTreeMap<NodeId, u64>,
    pub(crate) links: Links,
    pub(crate) own_load: OwnLoad,
    pub(crate) routing: RoutingState,
    pub(crate) ticks: u64,
    /// How far replication is, as the shell last reported it.
    pub(crate) replication: Replication,
    /// What the shell has been told to do about replication.
    pub(crate) replication_orders: ReplicationOrders,
    pub(crate) histories: Histories,
    /// What the shard has been told of this node's copy.
    pub(crate) told_copy: DataCopy,
    pub(crate) stored_offset: StoredOffset,
    pub(crate) evidence: Evidence,
    pub(crate) election: Election,
    pub(crate) candidates: Candidates,
    pub(crate) manual: ManualFailover,
    pub(crate) late_failover: LateFailover,
    pub(crate) comeback: Option<CameBack>,
    pub(crate) succession: Option<Succession>,
    pub(crate) sick_primary: SickPrimary,
    pub(crate) sync: SyncCommit,
    pub(crate) voters: Voters,
    pub(crate) moves: SlotMoves,
    pub(crate) stray_keys: StrayKeys,
    pub(crate) inheritance: Inheritance,
    pub(crate) discovery: Discovery,
    pub(crate) forming: Forming,
    pub(crate) reports: Reports,
    pub(crate) spread: Spread,
    pub(crate) stale: StaleReplicas,
    pub(crate) stopped: StoppedReplicas,
    pub(crate) behind: Behind,
    pub(crate) last_copy: LastCopy,
    pub(crate) saves: Saves,
    /// Whether the shell was told to hold writes.
    pub(crate) writes_paused: bool,
    /// Whether this node is silent on the bus because none of its data cores gets anything done (`stuck_cores.rs`).
    pub(crate) is_silent: bool,
    /// The wait of writes after the bus has stood still, while it lasts.
    pub(crate) standstill: Option<Standstill>,
    /// Whether the process is about to end (`succession.rs`).
    pub(crate) is_stopping: bool,
    pub(crate) stats: Stats,
    /// The type of the messages that are ignored, for tests.
    ignored: Option<u16>,
    pub(crate) todo: Todo,
    /// A routing version and a save. Once the cores have applied the one and the other is on disk, every node is told
    /// of our slots at once.
    announce_at: Option<(u64, u64)>,
    /// The outputs of this turn, each with whether it may have to wait for the disk.
    staged: Vec<(Output, bool)>,
    outputs: VecDeque<Output>,
}

/// Counts for CLUSTER INFO: messages by type, and links closed because too much waited to be sent.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stats {
    pub sent: [u64; kind::COUNT],
    pub received: [u64; kind::COUNT],
    pub links_over_limit: u64,
}

/// What has to be computed, written or sent again at the end of the turn.
#[derive(Debug, Default)]
pub(crate) struct Todo {
    pub state: bool,
    pub save: bool,
    pub fsync: bool,
    /// The save has to survive a power cut, but no message waits for it.
    pub lasting: bool,
    pub routing: bool,
    /// The other nodes should learn of a change to our slots at once, and not by our next ping.
    pub announce: bool,
    /// An operator has given us slots or a new epoch, and the reply waits until our replicas know.
    pub gain: bool,
    /// This node has become a replica, or a primary.
    pub role: bool,
}

impl Todo {
    /// Asks for nodes.conf to be written, for a change that may be lost in a crash.
    pub fn save(&mut self) {
        self.save = true;
    }

    /// Asks for nodes.conf to be on disk before the messages that build on the change (section 11).
    pub fn save_first(&mut self) {
        self.save = true;
        self.fsync = true;
    }

    /// Notes that an operator has given us slots or a new epoch.
    pub fn gain(&mut self) {
        self.save_first();
        self.gain = true;
    }

    /// Notes a change to the owners of slots, or to which nodes are alive.
    pub fn membership(&mut self) {
        self.save = true;
        self.state = true;
        self.routing = true;
    }
}

impl Cluster {
    /// Creates a node that has never run. It draws its own names and has them saved first.
    pub fn new(settings: Settings, seed: u64, now_ms: u64) -> Cluster {
        let mut rng = Rng::new(seed);
        let mut node = Node::new(NodeId::random(&mut rng), ShardId::random(&mut rng), now_ms);
        node.role = Role::Primary;
        let mut nodes = Nodes::default();
        let myself = nodes.insert(node);
        let mut cluster = Cluster::assemble(settings, rng, nodes, myself);
        let id = cluster.my_id();
        cluster.log(LogLevel::Notice, format!("No cluster configuration found, I'm {id}"));
        cluster.todo.save_first();
        cluster.announce_settings();
        cluster.finish_turn(now_ms);
        cluster
    }

    pub(crate) fn assemble(settings: Settings, rng: Rng, nodes: Nodes, myself: NodeKey) -> Cluster {
        Cluster {
            settings,
            rng,
            myself,
            nodes,
            slots: SlotTable::new(),
            current_epoch: 0,
            last_vote_epoch: 0,
            elected_epoch: 0,
            evaluation: Evaluation::default(),
            crashes: Crashes::default(),
            blacklist: BTreeMap::new(),
            links: Links::default(),
            own_load: OwnLoad::default(),
            routing: RoutingState::new(),
            ticks: 0,
            replication: Replication::default(),
            replication_orders: ReplicationOrders::default(),
            histories: Histories::default(),
            told_copy: DataCopy::default(),
            stored_offset: StoredOffset::default(),
            evidence: Evidence::default(),
            election: Election::default(),
            candidates: Candidates::default(),
            manual: ManualFailover::default(),
            late_failover: LateFailover::default(),
            comeback: None,
            succession: None,
            sick_primary: SickPrimary::default(),
            sync: SyncCommit::default(),
            voters: Voters::default(),
            moves: SlotMoves::default(),
            stray_keys: StrayKeys::default(),
            inheritance: Inheritance::default(),
            discovery: Discovery::default(),
            forming: Forming::default(),
            reports: Reports::default(),
            spread: Spread::default(),
            stale: StaleReplicas::default(),
            stopped: StoppedReplicas::default(),
            behind: Behind::default(),
            last_copy: LastCopy::default(),
            saves: Saves::default(),
            writes_paused: false,
            is_silent: false,
            standstill: None,
            is_stopping: false,
            stats: Stats::default(),
            ignored: None,
            todo: Todo { routing: true, ..Todo::default() },
            announce_at: None,
            staged: Vec::new(),
            outputs: VecDeque::new(),
        }
    }

    // Getters. The texts and tables of the CLUSTER command are in `views`.

    /// Returns the name of this node.
    pub fn my_id(&self) -> NodeId {
        self.me().id
    }

    /// Returns the name of this node's shard.
    pub fn my_shard_id(&self) -> ShardId {
        self.me().shard
    }

    /// Returns the configuration in force.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    // Events.

    /// Applies a changed configuration.
    pub fn set_settings(&mut self, settings: Settings, now_ms: u64) {
        if self.settings == settings {
            return;
        }
        if self.settings.announce_ip.is_some() && settings.announce_ip.is_none() {
            // From now on our address is the one that our sockets show.
            self.me_mut().ip.clear();
        }
        self.todo.announce |= (self.settings.notices_crashes, self.settings.no_failover)
            != (settings.notices_crashes, settings.no_failover);
        self.settings = settings;
        self.todo.membership();
        self.announce_settings();
        self.tell_all_core_ports();
        self.finish_turn(now_ms);
    }

    /// Does the periodic work. Call it every tenth of a second (section 4).
    pub fn handle_tick(&mut self, now_ms: u64) {
        self.tell_load(now_ms);
        if !self.routing.started() {
            return self.finish_turn(now_ms);
        }
        self.ticks += 1;
        self.saves.handle_tick();
        self.close_overfull_links();
        self.reconnect(now_ms);
        if self.ticks.is_multiple_of(10) {
            self.ping_a_random_node(now_ms);
        }
        self.check_every_node(now_ms);
        self.tick_standstill(now_ms);
        self.tick_manual_failover(now_ms);
        self.tick_late_failover(now_ms);
        let is_stopping = self.is_stopping;
        if is_stopping {
            // A successor has to know this before it is asked to drop us from its in-sync set.
            self.tell_flags(now_ms);
        }
        self.step(|parts, cx| parts.behind.tick(cx, now_ms, is_stopping));
        self.stand_for_election(now_ms);
        self.consider_migration(now_ms);
        self.seek_successor(now_ms);
        self.step(|parts, cx| parts.voters.tick(cx));
        self.step(|parts, cx| parts.sync.tick(cx));
        self.step(|parts, cx| parts.sync.tick_transfers(cx));
        self.tick_moves(now_ms);
        self.ask_owners();
        self.watch_stale_keys();
        self.tick_forming(now_ms);
        self.tick_discovery(now_ms);
        self.tick_reports(now_ms);
        self.step(|parts, cx| parts.stopped.tick(cx));
        if self.evaluation.is_fail() {
            self.todo.state = true;
        }
        self.finish_turn(now_ms);
    }

    /// Notes that a link that we asked for is up.
    pub fn handle_connected(&mut self, now_ms: u64, link: LinkId, local_ip: &str) {
        let Some(found) = self.links.get_mut(link) else { return };
        found.up = true;
        found.local_ip = local_ip.to_owned();
        match self.is_link_of_load(link) {
            true => self.send_load(link),
            false => self.send_first_message(now_ms, link),
        }
        self.finish_turn(now_ms);
    }

    /// Notes that a link that we asked for could not be made. The next tick tries again.
    pub fn handle_connect_failed(&mut self, now_ms: u64, link: LinkId) {
        self.discovery.handle_unreachable(link);
        let node = self.forget_link(link);
        if let Some(node) = node.and_then(|key| self.nodes.get_mut(key)) {
            // A node that we cannot even ping must be found failed, too: its silence counts from now.
            if node.ping_sent_ms == 0 {
                node.ping_sent_ms = now_ms;
            }
        }
        self.finish_turn(now_ms);
    }

    /// Does the same as [`Cluster::handle_connect_failed`] if the host has answered that nobody listens.
    pub fn handle_connect_refused(&mut self, now_ms: u64, link: LinkId) {
        if let Some(key) = self.links.get(link).and_then(|link| link.node) {
            self.crashes.note_refused(key);
            self.suspect_if_crashed(now_ms, key);
        }
        self.handle_connect_failed(now_ms, link);
    }

    /// Notes that a link is gone. If we had made it, the next tick makes a new one at the latest.
    pub fn handle_link_closed(&mut self, now_ms: u64, link: LinkId, end: LinkEnd) {
        if end == LinkEnd::InOrder && self.links.get(link).is_some_and(|link| link.reader.buffered() == 0) {
            self.evidence.note_end(now_ms, link);
        }
        let is_unanswered = link.is_outbound() && self.links.get(link).is_some_and(|link| link.pongs == 0);
        if let Some(key) = self.forget_link(link) {
            if let Some(node) = self.nodes.get_mut(key) {
                node.seen_alive_at = Some(self.ticks);
                if is_unanswered {
                    node.load.note_turned_away(self.ticks);
                }
            }
            if end == LinkEnd::InOrder {
                self.crashes.note_end_in_order(key);
            }
            if link.is_outbound() && self.step(|parts, cx| parts.crashes.note_closed(cx, key)) {
                self.connect(now_ms, key);
            }
            self.suspect_if_crashed(now_ms, key);
        }
        self.finish_turn(now_ms);
    }

    /// Notes that another node has connected to our bus port. The addresses have no ports.
    pub fn handle_inbound(&mut self, now_ms: u64, link: LinkId, peer_ip: &str, local_ip: &str) {
        assert!(!link.is_outbound(), "the shell names inbound links by LinkId::inbound");
        if !self.routing.started() || self.is_silent {
            self.stage(Output::Close { link });
        } else {
            if let Some(oldest) = self.links.stranger_to_evict() {
                self.close_link(oldest);
            }
            self.links.insert(
                link,
                Link {
                    up: true,
                    created_ms: now_ms,
                    peer_ip: text::accept(peer_ip.as_bytes(), text::is_address).unwrap_or_default(),
                    local_ip: local_ip.to_owned(),
                    ..Link::default()
                },
            );
        }
        self.finish_turn(now_ms);
    }

    /// Takes bytes that have arrived on a link, and handles every message that they complete.
    pub fn handle_bytes(&mut self, now_ms: u64, link: LinkId, bytes: &[u8]) {
        if let Some(found) = self.links.get_mut(link) {
            found.reader.feed(bytes);
        }
        // A message may close any link, including the one that it came on.
        while let Some(found) = self.links.get_mut(link) {
            let is_member =
                found.node.and_then(|key| self.nodes.get(key)).is_some_and(|node| !node.in_handshake);
            let max_len = if is_member { self.settings.max_message_bytes } else { MAX_STRANGER_MESSAGE };
            match found.reader.next_frame(max_len) {
                Ok(Some(frame)) => {
                    if let Some(count) =
                        kind_of(&frame).and_then(|kind| self.stats.received.get_mut(kind as usize))
                    {
                        *count += 1;
                    }
                    if self.ignored.is_none() || kind_of(&frame) != self.ignored {
                        self.receive(now_ms, link, &frame);
                    }
                }
                Ok(None) => break,
                Err(violation) => {
                    let peer = found.peer_ip.clone();
                    self.log(LogLevel::Warning, format!("{violation}, from {peer}"));
                    self.close_link(link);
                }
            }
        }
        // Where there is one shard, no other candidate hears the same news at the same moment.
        let has_crashed = |primary| self.crashes.has_crashed(primary) && self.view().size() == 1;
        if self.me().replica_of().is_some_and(has_crashed) {
            self.stand_for_election(now_ms);
        }
        self.finish_turn(now_ms);
    }

    /// Ignores all messages of this type from now on (DEBUG DROP-CLUSTER-PACKET-FILTER), or none.
    pub fn ignore_messages(&mut self, kind: Option<u16>) {
        self.ignored = kind;
    }

    /// Tells how many bytes of a link wait to be sent. Call it when the number changes much, and before ticks. If the
    /// queue of an inbound link is long, the shell should also stop reading from that link.
    pub fn handle_link_writable_info(&mut self, link: LinkId, queued_bytes: u64) {
        if let Some(found) = self.links.get_mut(link) {
            found.unsent = queued_bytes;
        }
    }

    /// Notes that a `Save` has succeeded, and with it all earlier ones.
    pub fn handle_saved(&mut self, now_ms: u64, version: u64) {
        self.todo.routing |= self.has_unsaved_promotion();
        self.note_saved(version);
        self.note_epoch_saved(now_ms);
        self.review_claim(now_ms);
        self.announce_if_due(now_ms);
        self.finish_turn(now_ms);
    }

    /// Notes that every data core has applied this version of the routing map, and with it all earlier ones.
    pub fn handle_routing_applied(&mut self, now_ms: u64, version: u64) {
        let first = !self.routing.started();
        self.routing.applied(version);
        if first && self.routing.started() {
            self.todo.state = true;
        }
        self.announce_if_due(now_ms);
        self.finish_turn(now_ms);
    }

    /// Returns the next thing that the shell has to do, or `None` when there is nothing more.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    // Methods for the other files of this crate.

    pub(crate) fn me(&self) -> &Node {
        &self.nodes[self.myself]
    }

    pub(crate) fn me_mut(&mut self) -> &mut Node {
        self.nodes.get_mut(self.myself).expect("this node is in its own table")
    }

    /// Returns the other nodes whose names we know.
    pub(crate) fn others(&self) -> impl Iterator<Item = (NodeKey, &Node)> {
        self.nodes.others(self.myself)
    }

    pub(crate) fn stage(&mut self, output: Output) {
        let passes = matches!(
            output,
            Output::Log { .. }
                | Output::Resolve(_)
                | Output::Connect { .. }
                | Output::Close { .. }
                | Output::Publish { .. }
                | Output::SlotsMove(_)
                | Output::Users { .. }
                | Output::Settings { .. }
                | Output::Indexes { .. }
                | Output::Lockdown { .. }
                | Output::FindKeys(_)
                | Output::AwaitOffset(_)
                | Output::Export(..)
                | Output::Handover(..)
                | Output::Takeover(..)
        );
        self.staged.push((output, !passes));
    }

    pub(crate) fn emit(&mut self, output: Output) {
        self.outputs.push_back(output);
    }

    pub(crate) fn log(&mut self, level: LogLevel, text: String) {
        self.stage(Output::Log { level, text });
    }

    /// Sends a message if the link is up and this node is not silent.
    pub(crate) fn send(&mut self, link: LinkId, kind: u16, bytes: Arc<[u8]>) {
        if self.links.is_up(link)
            && !self.is_silent
            && !(kind == kind::PONG && self.moves.imports.must_not_answer(&self.view(), link))
        {
            self.stats.sent[kind as usize] += 1;
            if let Some(link) = self.links.get_mut(link) {
                link.pings += u64::from(matches!(kind, kind::PING | kind::MEET));
            }
            let waits = self.waits_for_disk(kind);
            self.staged.push((Output::Send { link, bytes }, waits));
        }
    }

    /// Sends a message to every other node that has a link and a true name.
    pub(crate) fn broadcast(&mut self, kind: u16, bytes: Vec<u8>) {
        let links: Vec<LinkId> = self.others().filter_map(|(_, node)| node.outbound).collect();
        let bytes: Arc<[u8]> = bytes.into();
        for link in links {
            self.send(link, kind, bytes.clone());
        }
    }

    /// Like [`Cluster::broadcast`], for a message that does not wait for the disk although its kind does.
    pub(crate) fn broadcast_at_once(&mut self, kind: u16, bytes: Vec<u8>) {
        let before = self.staged.len();
        self.broadcast(kind, bytes);
        self.staged[before..].iter_mut().for_each(|(_, waits)| *waits = false);
    }

    /// Sends a node a message that does not wait for the disk although its kind does. Its header tells only what is there.
    pub(crate) fn send_past_disk(&mut self, key: NodeKey, body: Body) {
        let Some(link) = self.nodes[key].outbound else { return };
        let (before, mut message) = (self.staged.len(), self.message(body));
        self.replace_unsaved_facts(&mut message.header);
        self.send(link, message.body.kind(), message.encode().into());
        self.staged[before..].iter_mut().for_each(|(_, waits)| *waits = false);
    }

    /// Sends a MODULE message on these links. It `waits` for the disk, or its header tells only what is there.
    pub(crate) fn send_module(
        &mut self,
        links: impl IntoIterator<Item = LinkId>,
        message: ModuleMessage,
        waits: bool,
    ) {
        let (before, mut message) = (self.staged.len(), self.message(message.into_body()));
        if !waits {
            self.replace_unsaved_facts(&mut message.header);
        }
        let bytes: Arc<[u8]> = message.encode().into();
        links.into_iter().for_each(|link| self.send(link, kind::MODULE, Arc::clone(&bytes)));
        self.staged[before..].iter_mut().for_each(|(_, is_held)| *is_held |= waits);
    }

    pub(crate) fn close_link(&mut self, link: LinkId) {
        if self.links.get(link).is_some() {
            self.forget_link(link);
            self.stage(Output::Close { link });
        }
    }

    /// Removes a link from the tables, and returns the node that it belonged to.
    fn forget_link(&mut self, link: LinkId) -> Option<NodeKey> {
        self.discovery.handle_closed(link);
        let key = self.links.remove(link)?.node?;
        if let Some(node) = self.nodes.get_mut(key) {
            if node.outbound == Some(link) {
                node.outbound = None;
            }
            if node.inbound == Some(link) {
                node.inbound = None;
            }
        }
        Some(key)
    }

    /// Removes a node and every reference to it (section 4).
    pub(crate) fn delete_node(&mut self, key: NodeKey) {
        assert!(key != self.myself, "this node stays in its own table");
        self.release_slots_of(key);
        self.slots.forget_open_slots_of(key);
        let Some(node) = self.nodes.remove(key) else { return };
        for (_, other) in self.nodes.iter_mut() {
            other.failure_reports.remove(&key);
            if other.role == (Role::Replica { of: Some(key) }) {
                other.role = Role::Replica { of: None };
            }
        }
        if let Some(primary) = node.replica_of() {
            self.note_replica_left(primary);
        }
        for link in node.outbound.into_iter().chain(node.inbound) {
            self.close_link(link);
        }
        self.todo.state = true;
        self.todo.routing = true;
    }

    /// Notes that a replica has left this primary. A primary without replicas gets none by migration (section 10).
    pub(crate) fn note_replica_left(&mut self, primary: NodeKey) {
        if self.nodes.replicas_of(primary).next().is_none()
            && let Some(primary) = self.nodes.get_mut(primary)
        {
            primary.migrate_to = false;
        }
    }

    /// Forgets the slot moves in which this node had a part, because it becomes a replica or is reset.
    pub(crate) fn forget_moves(&mut self) {
        self.slots.close_open_slots();
        self.step(|parts, cx| parts.moves.exports.forget_offers(cx));
        (self.moves.atomic, self.moves.given) = Default::default();
        self.moves.open.forget_told();
        self.stray_keys = StrayKeys::default();
        self.inheritance = Inheritance::default();
        self.late_failover = LateFailover::default();
    }

    /// Copies the configuration into our own entry of the node table.
    pub(crate) fn announce_settings(&mut self) {
        let settings = self.settings.clone();
        let myself = self.me_mut();
        if let Some(ip) =
            settings.announce_ip.as_deref().and_then(|ip| text::accept(ip.as_bytes(), text::is_address))
        {
            myself.ip = ip;
        }
        myself.port = settings.announced_port();
        myself.tls_port = settings.announced_tls_port();
        myself.bus_port = settings.announced_bus_port();
        myself.core_ports = settings.core_ports;
        myself.client_addresses = settings.announce_client_addresses;
        let name = |name: Option<String>, valid| text::accept(name?.as_bytes(), valid);
        myself.hostname = name(settings.announce_hostname, text::is_hostname).unwrap_or_default();
        myself.human_nodename = name(settings.announce_human_nodename, text::is_nodename).unwrap_or_default();
        myself.zone = text::zone(settings.zone.as_bytes());
        myself.no_failover = settings.no_failover;
        myself.is_witness = settings.is_witness;
    }

    /// Ends a turn; the top of this file shows the order.
    pub(crate) fn finish_turn(&mut self, now_ms: u64) {
        self.review_claim(now_ms);
        self.review_sync();
        self.review_moves();
        self.step(|parts, cx| parts.forming.review_growth(cx));
        self.review_copy(now_ms);
        if self.todo.routing {
            self.watch_unclaimed_keys();
        }
        if std::mem::take(&mut self.todo.state) && self.routing.started() {
            self.evaluate_state(now_ms);
        }
        self.todo.routing |= self.step(|parts, cx| parts.crashes.review(cx));
        if std::mem::take(&mut self.todo.save) {
            self.save();
        }
        if std::mem::take(&mut self.todo.routing) {
            if let Some(map) = self.next_routing_map() {
                self.outputs.push_back(Output::Routing(map));
            }
            self.step(|parts, cx| {
                parts.moves.open.tell_replicas(cx, parts.moves.given.slots());
                parts.moves.atomic.tell_replicas(cx, &parts.moves.exports);
            });
        }
        if std::mem::take(&mut self.todo.role) {
            self.note_role_version();
        }
        self.tell_shell_to_follow();
        self.tell_shell_about_writes();
        if std::mem::take(&mut self.todo.announce) {
            self.announce_at = Some((self.routing_version(), self.saves.due()));
            self.announce_if_due(now_ms);
        }
        if std::mem::take(&mut self.todo.gain) {
            self.step(|parts, cx| parts.moves.gained.note_gain(cx));
        }
        self.confirm_gains(now_ms);
        for (output, waits) in std::mem::take(&mut self.staged) {
            self.emit_or_hold(output, waits);
        }
        self.note_turn_finished();
    }

    /// Asks for a save. If an earlier one still waits in the outputs, the new one replaces it.
    fn save(&mut self) {
        self.saves.asked += 1;
        let (is_due, is_lasting) =
            (std::mem::take(&mut self.todo.fsync), std::mem::take(&mut self.todo.lasting));
        let new = (self.saves.asked, self.nodes_conf(), is_due || is_lasting);
        if is_due {
            self.note_due();
        }
        for output in &mut self.outputs {
            if let Output::Save { version, text, fsync } = output {
                (*version, *text, *fsync) = (new.0, new.1, *fsync || new.2);
                return;
            }
        }
        self.outputs.push_back(Output::Save { version: new.0, text: new.1, fsync: new.2 });
    }

    fn announce_if_due(&mut self, now_ms: u64) {
        let is_due =
            |(routing, save)| self.applied_routing_version() >= routing && self.saved_version() >= save;
        if self.announce_at.is_some_and(is_due) {
            self.announce_at = None;
            self.broadcast_pong(now_ms, |_, _| true);
        }
    }
}
