//! The surroundings of a sub-machine in unit tests.

use super::{Action, Step};
use crate::failover::candidates::Candidates;
use crate::machine::Todo;
use crate::membership::links::{Link, Links};
use crate::membership::nodes::{Node, NodeKey, Nodes, Role};
use crate::ownership::routing::RoutingState;
use crate::ownership::slots::SlotTable;
use crate::rng::Rng;
use crate::storage::disk::Saves;
use crate::view::{Facts, View};
use crate::wire::protocols::ModuleMessage;
use crate::{ClusterState, NodeId, RoutingMap, Settings, ShardId, UNASSIGNED};
use slot::{SLOT_COUNT, SlotRange, SlotSet};
use std::sync::Arc;

/// A cluster that is up, as one of its primaries sees it. Actions are not carried out.
pub(crate) struct Fixture {
    pub settings: Settings,
    pub myself: NodeKey,
    pub nodes: Nodes,
    pub saves: Saves,
    pub ticks: u64,
    pub facts: Facts,
    pub todo: Todo,
    /// The actions of the last step.
    pub actions: Vec<Action>,
    links: Links,
    rng: Rng,
}

/// Returns the name that has only this letter.
pub(crate) fn id(letter: char) -> NodeId {
    NodeId::parse(&[letter as u8; NodeId::LEN]).expect("a letter")
}

pub(crate) fn slots(range: &str) -> SlotSet {
    range.parse::<SlotRange>().expect("a range").slots().collect()
}

fn primary(letter: char) -> Node {
    let shard = ShardId::parse(id(letter).as_bytes()).expect("a letter");
    Node { role: Role::Primary, ..Node::new(id(letter), shard, 0) }
}

/// Returns the routing of a node whose cores have applied its only map. The sub-machines read only the versions.
fn applied_routing() -> RoutingState {
    let mut routing = RoutingState::new();
    routing.publish(Arc::new(RoutingMap {
        version: 1,
        state: ClusterState::Ok,
        require_full_coverage: true,
        allow_reads_when_down: false,
        allow_pubsubshard_when_down: true,
        mine: SlotSet::new(),
        owners: Box::new([UNASSIGNED; SLOT_COUNT]),
        migrating: Default::default(),
        importing: Default::default(),
        in_doubt: SlotSet::new(),
        hidden: SlotSet::new(),
        is_replica: false,
        primary: None,
        nodes: Vec::new(),
        sync: Default::default(),
        plain: None,
        holds_writes: false,
        came_back: false,
    }));
    routing.applied(1);
    routing
}

impl Fixture {
    pub fn new(letter: char, settings: Settings) -> Fixture {
        let mut nodes = Nodes::default();
        Fixture {
            settings,
            myself: nodes.insert(primary(letter)),
            nodes,
            saves: Saves::default(),
            ticks: 1,
            facts: Facts { is_role_applied: true, ..Facts::default() },
            todo: Todo::default(),
            actions: Vec::new(),
            links: Links::default(),
            rng: Rng::new(letter as u64),
        }
    }

    /// Adds a primary that has answered on our link.
    pub fn add(&mut self, letter: char) -> NodeKey {
        let link = self.links.new_id();
        let key = self.nodes.insert(Node { outbound: Some(link), ..primary(letter) });
        self.links.insert(link, Link { node: Some(key), up: true, pings: 1, pongs: 1, ..Link::default() });
        key
    }

    pub fn node(&mut self, key: NodeKey) -> &mut Node {
        self.nodes.get_mut(key).expect("it was added")
    }

    /// Ends a turn whose save, if it has one, is on disk at once.
    pub fn save(&mut self) {
        self.saves.asked += u64::from(std::mem::take(&mut self.todo).save);
        self.saves.done = self.saves.asked;
    }

    pub fn step<T>(&mut self, run: impl FnOnce(&mut Step<'_>) -> T) -> T {
        let view = View {
            settings: &self.settings,
            myself: self.myself,
            nodes: &self.nodes,
            slots: &SlotTable::new(),
            links: &self.links,
            routing: &applied_routing(),
            saves: &self.saves,
            candidates: &Candidates::default(),
            slots_in_question: &SlotSet::new(),
            state: ClusterState::Ok,
            ticks: self.ticks,
            current_epoch: 7,
            facts: self.facts,
        };
        let mut step = Step { view, todo: &mut self.todo, rng: &mut self.rng, actions: Vec::new() };
        let result = run(&mut step);
        self.actions = step.actions;
        result
    }

    /// Returns the messages of the last step.
    pub fn sent(&self) -> Vec<ModuleMessage> {
        let message = |action: &Action| match action {
            Action::Send { message, .. } => Some(message.clone()),
            _ => None,
        };
        self.actions.iter().filter_map(message).collect()
    }
}
