//! Crosses the reasons to wait with the ways across cores. Every command has to end, and one order has to explain all answers.
//!
//! 1. A seed has one way and one reason. All its clients send only commands of that way, so INFO shows whether the two have met.
//! 2. The reason begins and ends at random moments, at one core after the other, as the control plane tells it.
//! 3. In every other round of seeds, a second reason overlaps with the first, and a client of the usual workload joins.
//!
//! Not here: the reasons that need files, other nodes or indexes. The simulated clusters have them (`fleet`).

use super::hold::Hold;
use super::tight_budget::SlowReaders;
use super::{Failure, KEYS, World, catch_panic, check_history, conn};
use crate::client::encode;
use crate::model::{Op, Outcome, Style};
use crate::random::Random;
use cluster::{ClusterState, NodeId, RoutingMap, RoutingNode};
use node::{BusLoad, FromControl};
use replication::Allowance;
use slot::{SLOT_COUNT, SlotSet};
use state::facts::{JournalFacts, NodeFacts, Scale};
use state::replication::ReplicationFacts;
use state::statistics::WaitReason;
use std::sync::Arc;

/// How a command gets to keys of other cores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// Its batch travels to the core of its key.
    Travel,
    /// It is divided among cores, in an entry of the order.
    Order,
    /// Its core borrows slots.
    Loan,
    /// It visits every core.
    Tour,
    /// Its core borrows all keys.
    AllKeys,
}

const WAYS: [Way; 5] = [Way::Travel, Way::Order, Way::Loan, Way::Tour, Way::AllKeys];

const REASONS: [WaitReason; 14] = [
    WaitReason::ClientPause,
    WaitReason::Failover,
    WaitReason::Lease,
    WaitReason::LogBacklog,
    WaitReason::AofStart,
    WaitReason::FullTurn,
    WaitReason::Migration,
    WaitReason::ClusterBus,
    WaitReason::Buffers,
    WaitReason::Loading,
    WaitReason::SyncLeader,
    WaitReason::BusyKey,
    WaitReason::Locks,
    WaitReason::OtherCores,
];

/// How many seeds it takes to cross each way with each reason once.
pub const CROSSINGS: u64 = (WAYS.len() * REASONS.len()) as u64;
/// How many clients a run has, if its reasons do not need more.
const CLIENTS: usize = 3;
/// How long CLIENT PAUSE and the wait for a slow replica last, unless time is skipped.
const PAUSE_MS: u64 = 2;

/// What a seed has crossed.
#[derive(Clone, Copy, Debug)]
pub struct Crossing {
    /// The way of its commands.
    pub way: Way,
    /// Its first reason.
    pub reason: WaitReason,
    /// Whether a command has waited for that reason, in a run without other commands and reasons.
    pub has_met: bool,
}

/// Runs a seed, and fails if a command does not end, or if no order of the commands explains the answers and the keys.
pub fn run_crossing(seed: u64) -> Result<Crossing, Failure> {
    let number = seed & !super::PARKING;
    cross(seed, REASONS[number as usize / WAYS.len() % REASONS.len()], number / CROSSINGS % 2 == 1)
}

/// Does the same as [`run_crossing`] for the wait for a slow replica. In two of three seeds, a second reason overlaps with it.
pub fn run_throttled_crossing(seed: u64) -> Result<Crossing, Failure> {
    cross(seed, WaitReason::SlowReplica, !seed.is_multiple_of(3))
}

fn cross(seed: u64, reason: WaitReason, is_mixed: bool) -> Result<Crossing, Failure> {
    let way = WAYS[(seed & !super::PARKING) as usize % WAYS.len()];
    let run = || {
        let mut random = Random::new(seed);
        let second = REASONS[random.below(REASONS.len() as u64) as usize];
        let reasons = if is_mixed && second != reason { vec![reason, second] } else { vec![reason] };
        let mut causes = Causes::new(reasons);
        let mut world = World::of_model(&causes.node, 2 + random.below(3) as usize, random);
        world.park_by(seed);
        world.has_full_turns = world.random.below(2) == 0;
        // With the limits that make every turn full, a snapshot would take too many steps.
        let may_cut = !causes.reasons.contains(&WaitReason::FullTurn);
        world.cut_at = (may_cut && world.random.below(2) == 0).then(|| 1 + world.random.below(100));
        causes.set_up(&mut world);
        if is_mixed {
            world.connect_anywhere(World::op_of_any_way);
        }
        // In a long wait all commands overlap, so the check of the history can take only few.
        (0..CLIENTS.saturating_sub(world.clients.len()).max(1)).for_each(|_| world.connect_for(way));
        world.clients.iter_mut().for_each(|client| client.plan.truncate(2));
        let checked = causes.come_and_go(&mut world).and_then(|()| world.run_until_no_turn_is_due());
        let checked = checked.and_then(|()| check_history(&world)).and_then(|()| world.check_log());
        let waited_us = checked.and_then(|()| world.waited_us(reason));
        waited_us.map_err(|what| format!("{way:?} with {:?}: {what}\n{}", causes.reasons, world.described()))
    };
    let waited_us = catch_panic(run).flatten().map_err(|what| Failure { seed, what })?;
    Ok(Crossing { way, reason, has_met: waited_us > 0 && !is_mixed })
}

/// The causes of a run's reasons.
struct Causes {
    reasons: Vec<WaitReason>,
    /// Those that hold at present.
    in_force: Vec<WaitReason>,
    /// The version of what the control plane has told last.
    version: u64,
    node: NodeFacts,
    readers: SlowReaders,
}

impl Causes {
    fn new(reasons: Vec<WaitReason>) -> Causes {
        let halvings = reasons.iter().map(|reason| match reason {
            WaitReason::FullTurn => 20,
            WaitReason::Buffers => super::tight_budget::HALVINGS,
            _ => 0,
        });
        let scale = Scale { halvings: halvings.max().unwrap_or(0) };
        let node = NodeFacts { scale, ..NodeFacts::default() };
        Causes { reasons, in_force: Vec::new(), version: 1, node, readers: SlowReaders::default() }
    }

    /// Gives the node the settings and the clients that the reasons need.
    fn set_up(&self, world: &mut World) {
        world.configure(&[("cluster-allow-cross-slot", "yes")]);
        for reason in &self.reasons {
            match reason {
                WaitReason::AofStart => world.configure(&[("appendonly", "yes"), ("appendfsync", "always")]),
                WaitReason::Buffers => {
                    world.configure(&[("maxmemory", "1gb")]);
                    // The reply to a read of such a number is long.
                    let pairs = KEYS.iter().map(|&key| (key, 10_u64.pow(15).to_string())).collect();
                    world.connect(0, [vec![Op::MSet(pairs)]].into());
                }
                WaitReason::Failover => world.hold = Hold::Planned(world.random.below(50)),
                WaitReason::BusyKey => {
                    world.connect_anywhere(|world| Op::Migrate(Outcome::Arrive, vec![world.key()]))
                }
                WaitReason::Locks => {
                    world.connect_anywhere(|world| Op::Named(Style::Long, vec![Op::Incr(world.key())]))
                }
                _ => {}
            }
        }
    }

    /// Lets each reason begin and end once, while the clients go on.
    fn come_and_go(&mut self, world: &mut World) -> Result<(), String> {
        for holds in [true, false] {
            for reason in self.reasons.clone() {
                world.steps(if holds { 20 } else { 150 })?;
                self.in_force.retain(|it| *it != reason);
                self.in_force.extend(holds.then_some(reason));
                self.version += 1;
                let first = world.random.below(world.cores.len() as u64) as usize;
                for core in 0..world.cores.len() {
                    self.tell(world, (first + core) % world.cores.len(), reason, core == 0);
                    world.steps(3)?;
                }
            }
        }
        Ok(())
    }

    /// Tells a core that a reason has begun or ended. What the cores share changes with the first one.
    fn tell(&mut self, world: &mut World, core: usize, reason: WaitReason, is_first: bool) {
        let holds = self.in_force.contains(&reason);
        let message = match reason {
            WaitReason::Lease | WaitReason::SyncLeader => FromControl::Routing(Arc::new(self.routing())),
            WaitReason::AofStart | WaitReason::Loading => {
                FromControl::Role(self.version, Arc::new(self.role()))
            }
            WaitReason::Migration => {
                let slots = if holds { SlotSet::full() } else { SlotSet::new() };
                FromControl::HoldSlots(self.version, Arc::new(slots))
            }
            WaitReason::LogBacklog => {
                world.cores[core].set_log_behind(holds);
                return world.turn(core, |_| ());
            }
            WaitReason::SlowReplica => {
                // The rate lets one batch pass at a time.
                let used_until_ms = world.cores[core].now().unix_ms() + PAUSE_MS;
                world.cores[core]
                    .set_allowance(Allowance { rate: if holds { 250 } else { 0 }, used_until_ms });
                return world.turn(core, |_| ());
            }
            WaitReason::ClusterBus => {
                let load = if holds { BusLoad::FarBehind } else { BusLoad::KeepsUp };
                return world.turn(core, |core| core.set_bus_load(load));
            }
            WaitReason::ClientPause if is_first && holds => return world.pause_clients(core),
            WaitReason::ClientPause if is_first => return world.skipped_us += PAUSE_MS * 1000,
            WaitReason::Buffers if is_first && holds => {
                return self.readers.leave(&self.node.budget, -40 << 20);
            }
            WaitReason::Buffers if is_first => return self.readers = SlowReaders::default(),
            _ => return,
        };
        world.turn(core, |core| core.handle_control(message));
    }

    fn role(&self) -> ReplicationFacts {
        let is_missed = self.in_force.contains(&WaitReason::AofStart);
        let mut facts = ReplicationFacts::default();
        facts.persistence.journal = Some(JournalFacts { is_missed, ..JournalFacts::default() });
        facts.load_is_ending = self.in_force.contains(&WaitReason::Loading);
        facts
    }

    /// Returns the map of a cluster in which this node has all slots.
    fn routing(&self) -> RoutingMap {
        let myself = RoutingNode {
            id: NodeId::parse(&[b'1'; 40]).expect("forty digits"),
            endpoint: "sim".into(),
            endpoint_ipv6: "sim".into(),
            port: 7000,
            tls_port: 0,
            core_ports: Default::default(),
            is_myself: true,
        };
        let is_about_to_lead = self.in_force.contains(&WaitReason::SyncLeader);
        let mut map = RoutingMap {
            version: self.version,
            state: ClusterState::Ok,
            require_full_coverage: true,
            allow_reads_when_down: false,
            allow_pubsubshard_when_down: true,
            mine: SlotSet::full(),
            owners: Box::new([0; SLOT_COUNT]),
            migrating: Default::default(),
            importing: Default::default(),
            in_doubt: SlotSet::new(),
            hidden: SlotSet::new(),
            is_replica: false,
            primary: None,
            nodes: vec![myself],
            sync: Default::default(),
            plain: None,
            holds_writes: self.in_force.contains(&WaitReason::Lease),
            came_back: false,
        };
        (map.sync.is_on, map.sync.leads) = (is_about_to_lead, is_about_to_lead);
        map
    }
}

impl World {
    fn connect_for(&mut self, way: Way) {
        self.connect_anywhere(match way {
            Way::Travel => World::travelling_op,
            Way::Order => World::divided_op,
            Way::Loan => World::borrowing_op,
            Way::Tour => World::touring_op,
            Way::AllKeys => World::op_with_all_keys,
        });
        if way == Way::Travel {
            // A pipeline would be divided.
            let plan = &mut self.clients.last_mut().expect("just connected").plan;
            *plan = plan.drain(..).flatten().map(|op| vec![op]).collect();
        }
    }

    fn travelling_op(&mut self) -> Op {
        match self.random.below(4) {
            0 => Op::Get(self.key()),
            1 => Op::Named(Style::Short, vec![Op::Incr(self.key())]),
            _ => Op::GetSet(self.key(), self.value()),
        }
    }

    fn divided_op(&mut self) -> Op {
        match self.random.below(4) {
            0 => Op::MGet(self.keys()),
            1 => Op::Del(self.keys()),
            _ => Op::MSet(self.pairs()),
        }
    }

    fn borrowing_op(&mut self) -> Op {
        match self.random.below(4) {
            0 => Op::Rename(self.key(), self.key()),
            1 => Op::MSetNx(self.pairs()),
            2 => Op::Named(Style::Short, vec![Op::MSet(self.pairs()), Op::MGet(self.keys())]),
            _ => Op::Transaction(vec![Op::MSet(self.pairs()), Op::MGet(self.keys())]),
        }
    }

    fn touring_op(&mut self) -> Op {
        [Op::FlushAll, Op::FlushDb, Op::Keys][self.random.below(3) as usize].clone()
    }

    fn op_with_all_keys(&mut self) -> Op {
        let ops = vec![Op::MSet(self.pairs()), Op::Keys];
        match self.random.below(2) {
            0 => Op::Named(Style::Short, ops),
            _ => Op::Transaction(ops),
        }
    }

    fn op_of_any_way(&mut self) -> Op {
        let ops = [
            World::travelling_op,
            World::divided_op,
            World::borrowing_op,
            World::touring_op,
            World::op_with_all_keys,
        ];
        ops[self.random.below(ops.len() as u64) as usize](self)
    }

    /// Does up to so many steps.
    fn steps(&mut self, most: u64) -> Result<(), String> {
        (0..self.random.below(most + 1)).try_for_each(|_| self.count_step().map(|()| self.one_step()))
    }

    fn pause_clients(&mut self, core: usize) {
        let client = conn(self.connect_raw(core));
        let mode = ["WRITE", "ALL"][self.random.below(2) as usize];
        let pause = encode(&["CLIENT".into(), "PAUSE".into(), PAUSE_MS.to_string(), mode.into()]);
        self.turn(core, |core| core.handle_received(client, &pause));
    }

    /// Returns for how long clients have waited for a reason, as INFO tells it.
    fn waited_us(&mut self, reason: WaitReason) -> Result<u64, String> {
        let info = self.inquire()?;
        let row = format!("wait_{}:usec=", WaitReason::ALL[reason as usize].1);
        let us = info.lines().find_map(|line| line.strip_prefix(&row)?.split(',').next()?.parse().ok());
        us.ok_or_else(|| format!("INFO lacks {row}"))
    }
}
