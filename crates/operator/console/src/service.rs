//! Which slots clients can use, as far as this node can tell.
//!
//! A slot is served if the bus reaches its owner, and the owner takes commands. The flag `fail` is no measure of that: it needs
//! a majority, so after the loss of most primaries they stay suspected for ever. Each node tells in CLUSTER INFO whether it
//! answers CLUSTERDOWN, which also covers `cluster-require-full-coverage`. An owner that has not told is taken to agree with
//! this node.

use crate::nodes::{Health, Node};
use serde::Serialize;
use slot::SLOT_COUNT;
use std::collections::BTreeMap;

/// How much of a cluster serves clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Service {
    pub(crate) state: State,
    pub(crate) slots_served: usize,
    /// The owners that do not serve their slots, by their ids.
    pub(crate) unserved: BTreeMap<String, Obstacle>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum State {
    Up,
    /// Some slots are served, and others are not.
    Partial,
    /// No slot is served.
    Down,
}

/// Why an owner does not serve its slots.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Obstacle {
    Failed,
    Unreachable,
    Loading,
    SyncCommit,
    ClusterDown,
}

impl Obstacle {
    pub fn words(self) -> &'static str {
        match self {
            Obstacle::Failed => "it has failed",
            Obstacle::Unreachable => "the cluster bus does not reach it",
            Obstacle::Loading => "it is loading its data",
            Obstacle::SyncCommit => "sync commit keeps it from serving",
            Obstacle::ClusterDown => "it answers CLUSTERDOWN",
        }
    }
}

impl Service {
    /// Judges the nodes of a cluster.
    pub fn of(nodes: &[Node]) -> Service {
        let own = nodes.iter().find(|node| node.is_myself).and_then(|node| node.standing.is_down);
        let is_down_here = own.unwrap_or_else(|| lacks_majority(nodes));
        let (mut slots_served, mut unserved) = (0, BTreeMap::new());
        for owner in nodes.iter().filter(|node| !node.slots.is_empty()) {
            match obstacle(owner, is_down_here) {
                Some(obstacle) => drop(unserved.insert(owner.id.clone(), obstacle)),
                None => slots_served += owner.slot_count(),
            }
        }
        let state = match slots_served {
            0 => State::Down,
            1..SLOT_COUNT => State::Partial,
            _ => State::Up,
        };
        Service { state, slots_served, unserved }
    }
}

fn obstacle(owner: &Node, is_down_here: bool) -> Option<Obstacle> {
    Some(match () {
        () if owner.health == Health::Failed => Obstacle::Failed,
        () if owner.health == Health::Loading => Obstacle::Loading,
        () if owner.is_unreachable => Obstacle::Unreachable,
        () if owner.figures.as_ref().is_some_and(|figures| figures.signs.is_loading) => Obstacle::Loading,
        () if owner.is_stopped_by_sync_commit() => Obstacle::SyncCommit,
        () if owner.standing.is_down.unwrap_or(is_down_here) => Obstacle::ClusterDown,
        () => return None,
    })
}

/// Returns the nodes whose majority decides: the voters of a small cluster, or else the primaries with slots.
pub(crate) fn voters(nodes: &[Node]) -> impl Iterator<Item = &Node> {
    let is_small = nodes.iter().any(|node| node.votes);
    nodes.iter().filter(move |node| if is_small { node.votes } else { !node.slots.is_empty() })
}

/// Returns whether this node has lost half of the voters or more.
pub(crate) fn lacks_majority(nodes: &[Node]) -> bool {
    let lost = voters(nodes).filter(|voter| voter.health != Health::Online).count();
    lost > 0 && 2 * lost >= voters(nodes).count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::telling;

    #[test]
    fn a_slot_is_served_if_its_owner_is_reached_and_takes_commands() {
        let check = |flags: [&str; 2], states: [&str; 3], expected: (State, usize)| {
            let [b, c] = [format!("b {} - 100-299", flags[0]), format!("c {} - 300-16383", flags[1])];
            let service = Service::of(&telling(&["a myself,master - 0-99", &b, &c], &states));
            assert_eq!((service.state, service.slots_served), expected, "{flags:?} {states:?}");
        };
        let [ok, fail] = ["cluster_state:ok", "cluster_state:fail"];
        check(["master", "master"], [ok, ok, ok], (State::Up, 16384));
        check(["master,fail?", "master,fail?"], [fail, "", ""], (State::Down, 0));
        check(["master", "master,fail"], [fail, fail, ""], (State::Down, 0));
        // With cluster-require-full-coverage no.
        check(["master", "master,fail"], [ok, ok, ""], (State::Partial, 300));
        // One node has just started.
        check(["master", "master"], [fail, ok, ok], (State::Partial, 16284));
        // The user may not run CLUSTER INFO.
        check(["master,fail?", "master,fail?"], ["", "", ""], (State::Down, 0));
        check(["master", "master"], ["", "", ""], (State::Up, 16384));
    }
}
