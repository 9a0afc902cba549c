//! The overview of the console, for `ringslot status`.
//!
//! Scripts read the JSON of a [`Summary`], so its fields keep their names and meanings. docs/reference/metrics.md lists them.

mod terminal;

use crate::advice::{Finding, Severity};
use crate::directives::Directives;
use crate::nodes::{Health, Link, Node};
use crate::service::{Service, State};
use crate::standby::Standby;
use crate::stops::Stops;
use crate::waits::Wait;
use serde::Serialize;

/// The state of a cluster, or of a standalone node with its replicas. Displayed, it is a text for a terminal.
#[derive(Debug, Serialize)]
pub struct Summary {
    /// The worst of what was found.
    pub state: Condition,
    /// A standalone node has no slots.
    slots_served: Option<usize>,
    standby: Option<Standby>,
    /// The nodes, shard by shard, each primary before its replicas.
    nodes: Vec<Row>,
    problems: Vec<Finding>,
    directives: Directives,
}

/// How urgently an operator is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Condition {
    /// There are notes at most.
    Ok,
    /// Clients are served, and something is wrong.
    Warning,
    /// Clients get errors, or data is at risk.
    Critical,
}

#[derive(Debug, Serialize)]
struct Row {
    id: String,
    address: String,
    zone: Option<String>,
    /// The shards are counted from 1, in the order of their slots.
    shard: Option<usize>,
    role: &'static str,
    state: &'static str,
    slots: usize,
    lag_bytes: Option<u64>,
    keys: Option<u64>,
    used_memory: Option<u64>,
    maxmemory: Option<u64>,
    clients: Option<u64>,
    ops_per_second: Option<u64>,
    version: Option<String>,
    restorable_seconds: Option<u64>,
    waits: Vec<Wait>,
    stops: Option<Stops>,
}

impl Summary {
    /// Sums up the nodes, and what the adviser has found in them.
    pub fn of(is_cluster: bool, nodes: &[Node], problems: Vec<Finding>, directives: Directives) -> Summary {
        let service = is_cluster.then(|| Service::of(nodes));
        let state = match problems.iter().map(|finding| finding.problem.severity).min() {
            _ if service.as_ref().is_some_and(|service| service.state != State::Up) => Condition::Critical,
            Some(Severity::Outage | Severity::Critical) => Condition::Critical,
            Some(Severity::Warning) => Condition::Warning,
            Some(Severity::Note) | None => Condition::Ok,
        };
        let standby = Standby::of(nodes);
        let mut owners: Vec<&Node> = nodes.iter().filter(|node| !node.slots.is_empty()).collect();
        owners.sort_by_key(|owner| owner.slots[0].first);
        let shard_of = |node: &Node| {
            let primary = node.primary.as_ref().unwrap_or(&node.id);
            owners.iter().position(|owner| owner.id == *primary).map(|index| index + 1)
        };
        let mut nodes: Vec<Row> = nodes.iter().map(|node| Row::of(node, shard_of(node))).collect();
        nodes.sort_by_key(|row| (row.shard.unwrap_or(usize::MAX), row.slots == 0));
        Summary {
            state,
            slots_served: service.map(|service| service.slots_served),
            standby,
            nodes,
            problems,
            directives,
        }
    }
}

impl Row {
    fn of(node: &Node, shard: Option<usize>) -> Row {
        let figures = node.figures.as_ref();
        Row {
            id: node.id.clone(),
            address: node.address.clone(),
            zone: node.zone.clone(),
            shard,
            role: match node.primary {
                Some(_) => "replica",
                None if node.is_witness => "witness",
                None => "primary",
            },
            state: match (node.health, node.link) {
                (Health::Failed, _) => "failed",
                (Health::Loading, _) => "loading",
                (Health::Suspected, _) => "suspected",
                (_, Some(Link::Stopped)) => "stopped",
                (_, Some(Link::Down)) => "link-down",
                (_, Some(Link::Syncing)) => "syncing",
                (_, None) if figures.is_none() => "unknown",
                _ if figures.is_some_and(|it| it.signs.is_loading) => "loading",
                _ => "online",
            },
            slots: node.slot_count(),
            lag_bytes: node.lag,
            keys: figures.map(|it| it.keys),
            used_memory: figures.map(|it| it.memory),
            maxmemory: figures.map(|it| it.maxmemory),
            clients: figures.map(|it| it.clients),
            ops_per_second: figures.map(|it| it.ops_per_s),
            version: figures.map(|it| format!("{} {}", it.product, it.version)),
            restorable_seconds: figures.and_then(|it| it.signs.restorable_s),
            waits: figures.map(|it| it.waits.clone()).unwrap_or_default(),
            stops: figures.and_then(|it| it.stops.clone()),
        }
    }
}
