//! Says that a cluster serves no slots or not all of them, and why.

use super::problems::{self, Problem};
use super::{Seen, waits_for};
use crate::nodes::{Health, Node};
use crate::service::{Obstacle, Service, State, lacks_majority, voters};
use slot::SLOT_COUNT;

const WHOLE: &str = "the cluster";

pub fn look(nodes: &[Node], seen: &mut Seen) {
    let mut add = |problem: Problem, place: &str, remark| drop(seen.insert((problem, place.into()), remark));
    let service = Service::of(nodes);
    let unowned = SLOT_COUNT.saturating_sub(nodes.iter().map(Node::slot_count).sum());
    let unowned_slots = || Some(format!("{unowned} slots"));
    if unowned == SLOT_COUNT {
        let own = nodes.iter().find(|node| node.is_myself);
        let waits = own.and_then(|node| node.standing.forming_waits_for.as_deref());
        return add(problems::NOT_FORMED, WHOLE, waits.map(waits_for).or_else(unowned_slots));
    }
    if unowned > 0 {
        add(problems::UNCOVERED, WHOLE, unowned_slots());
    }
    let unserved = || nodes.iter().filter_map(|node| Some((node, *service.unserved.get(&node.id)?)));
    let failed = || unserved().filter(|(_, obstacle)| *obstacle == Obstacle::Failed);
    // The loads at whose end the cluster may serve again.
    let awaited = || {
        let lacks_service =
            |id: &String| service.unserved.get(id).is_some_and(|it| *it != Obstacle::ClusterDown);
        let is_needed = move |node: &&Node| {
            lacks_service(&node.id)
                || node.primary.as_ref().is_some_and(lacks_service)
                || node.votes && lacks_majority(nodes)
        };
        nodes.iter().filter(|node| node.health == Health::Loading).filter(is_needed)
    };
    if service.state != State::Down {
        // The other obstacles are problems of their own.
        for (node, obstacle) in
            unserved().filter(|(_, it)| matches!(it, Obstacle::Unreachable | Obstacle::Loading))
        {
            add(problems::UNSERVED, &node.address, Some(obstacle.words().into()));
        }
        let has_clients = |node: &&Node| !node.slots.is_empty() || node.primary.is_some();
        for node in nodes.iter().filter(has_clients).filter(|node| node.standing.is_down == Some(true)) {
            add(problems::REFUSES, &node.address, None);
        }
    } else if awaited().next().is_some() {
        awaited().for_each(|node| add(problems::DOWN_WHILE_LOADING, &node.address, None));
    } else if lacks_majority(nodes) {
        for voter in voters(nodes).filter(|voter| voter.health != Health::Online) {
            add(problems::DOWN_WITHOUT_MAJORITY, &voter.address, None);
        }
    } else if unowned > 0 || failed().next().is_some() {
        failed().for_each(|(node, _)| add(problems::DOWN_WITHOUT_COVERAGE, &node.address, None));
        if unowned > 0 {
            add(problems::DOWN_WITHOUT_COVERAGE, "slots without an owner", None);
        }
    } else {
        // Too few in-sync replicas are a problem of their own, with a harmless remedy.
        let lacks_replicas =
            |node: &Node| node.sync_commit.as_ref().is_some_and(|it| it.leads && it.lacks_replicas);
        for (node, why) in unserved().filter(|(node, _)| !lacks_replicas(node)) {
            add(problems::DOWN, &node.address, Some(why.words().into()));
        }
    }
}
