//! The timeline: what has happened to the nodes, found by comparing each look at them with the one before.
//!
//! 1. The timeline is that of one node. It begins with that node's start, and has what that node has seen.
//! 2. Slots that a replica gets by its promotion have not moved.
//! 3. Slots that move between the same two nodes without a long pause are one event.

use crate::nodes::{Health, Node};
use serde::Serialize;
use slot::SLOT_COUNT;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::rc::Rc;

/// The most events that are kept.
const MOST_EVENTS: usize = 200;
/// A move that rests for longer than this has ended.
const LONGEST_PAUSE_MS: u64 = 30_000;

/// Something that has happened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Event {
    /// When it was first seen, in unix milliseconds.
    began_ms: u64,
    /// When it was last seen.
    ended_ms: u64,
    kind: Kind,
    text: String,
    #[serde(skip)]
    moved: Option<(Route, usize)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Kind {
    Failure,
    Recovery,
    Failover,
    Move,
    Change,
}

/// The addresses of the node that had slots, if one had them, and of the node that has them.
type Route = (Option<String>, String);

/// The latest events.
#[derive(Debug, Default)]
pub struct Timeline {
    /// The newest event is the first.
    events: VecDeque<Event>,
    nodes: Vec<Node>,
    /// The id of the last owner of each slot. A slot that moves may seem to have none for a moment.
    owners: Vec<Option<Rc<str>>>,
}

impl Timeline {
    /// Returns the events, beginning with the newest.
    pub fn events(&self) -> impl Iterator<Item = &Event> {
        self.events.iter()
    }

    /// Takes the nodes as they are at `now_ms`, in unix milliseconds.
    pub fn handle_nodes(&mut self, now_ms: u64, nodes: Vec<Node>) {
        if nodes == self.nodes {
            return;
        }
        let earlier = std::mem::take(&mut self.nodes);
        let (before, after) = (by_id(&earlier), by_id(&nodes));
        let address =
            |id: &str| after.get(id).or(before.get(id)).map_or("another node", |node| &node.address);
        let moves = self.note_owners(&nodes, &before);
        if earlier.is_empty() {
            self.add(now_ms, Kind::Change, "This node started, and its timeline begins".into());
        } else {
            for node in &nodes {
                for (kind, what) in changes(before.get(node.id.as_str()).copied(), node, &address) {
                    self.add(now_ms, kind, format!("{} {what}", node.address));
                }
            }
            for node in earlier.iter().filter(|node| !after.contains_key(node.id.as_str())) {
                self.add(now_ms, Kind::Change, format!("{} left", node.address));
            }
            for ((from, to), count) in moves {
                self.add_move(now_ms, (from.map(|id| address(&id).into()), address(&to).into()), count);
            }
        }
        self.nodes = nodes;
    }

    /// Stores the owners of the slots. Returns how many slots have moved, by the ids of their old and new owners.
    fn note_owners(&mut self, nodes: &[Node], before: &HashMap<&str, &Node>) -> BTreeMap<Ids, usize> {
        self.owners.resize(SLOT_COUNT, None);
        let mut moves = BTreeMap::new();
        for node in nodes {
            let id: Rc<str> = node.id.as_str().into();
            let old_primary = before.get(&*id).and_then(|old| old.primary.as_deref());
            for slot in node.slots.iter().flat_map(|range| range.slots()) {
                let old = self.owners[slot.index()].replace(Rc::clone(&id));
                if old.as_ref() != Some(&id) && (old_primary.is_none() || old.as_deref() != old_primary) {
                    *moves.entry((old, Rc::clone(&id))).or_default() += 1;
                }
            }
        }
        moves
    }

    fn add(&mut self, now_ms: u64, kind: Kind, text: String) {
        self.push(Event { began_ms: now_ms, ended_ms: now_ms, kind, text, moved: None });
    }

    fn add_move(&mut self, now_ms: u64, route: Route, mut count: usize) {
        let mut began_ms = now_ms;
        let goes_on = |event: &Event| {
            event.moved.as_ref().is_some_and(|(other, _)| *other == route)
                && now_ms.saturating_sub(event.ended_ms) <= LONGEST_PAUSE_MS
        };
        if let Some(earlier) = self.events.iter().position(goes_on).and_then(|at| self.events.remove(at)) {
            began_ms = earlier.began_ms;
            count += earlier.moved.map_or(0, |(_, count)| count);
        }
        let slots = if count == 1 { "1 slot".into() } else { format!("{count} slots") };
        let text = match &route {
            (Some(from), to) => format!("{slots} moved from {from} to {to}"),
            (None, to) => format!("{to} got {slots}"),
        };
        self.push(Event { began_ms, ended_ms: now_ms, kind: Kind::Move, text, moved: Some((route, count)) });
    }

    fn push(&mut self, event: Event) {
        self.events.push_front(event);
        self.events.truncate(MOST_EVENTS);
    }
}

/// The ids of the old and the new owner of slots.
type Ids = (Option<Rc<str>>, Rc<str>);

fn by_id(nodes: &[Node]) -> HashMap<&str, &Node> {
    nodes.iter().map(|node| (node.id.as_str(), node)).collect()
}

/// Returns what has happened to a node, as the ends of sentences about it.
fn changes<'a>(old: Option<&Node>, new: &Node, address: &impl Fn(&str) -> &'a str) -> Vec<(Kind, String)> {
    let Some(old) = old else { return vec![(Kind::Change, "joined".into())] };
    let health = match (old.health, new.health) {
        (old, new) if old == new => None,
        (Health::Online, Health::Suspected) => Some((Kind::Failure, "stopped answering".into())),
        (_, Health::Failed) => Some((Kind::Failure, "failed".into())),
        (_, Health::Loading) => Some((Kind::Change, "began to load its data".into())),
        (_, Health::Online) => Some((Kind::Recovery, "came back".into())),
        (_, Health::Suspected) => None,
    };
    let role = match (&old.primary, &new.primary) {
        (old, new) if old == new => None,
        (_, Some(primary)) => Some((Kind::Change, format!("became a replica of {}", address(primary)))),
        (Some(primary), None) if !new.slots.is_empty() => {
            Some((Kind::Failover, format!("took over from {}", address(primary))))
        }
        (_, None) => Some((Kind::Failover, "became a primary".into())),
    };
    health.into_iter().chain(role).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::cluster;

    /// Returns the events after these looks, each at its second, without the first event.
    fn events(looks: &[(u64, &[&str])]) -> Vec<String> {
        let mut timeline = Timeline::default();
        looks.iter().for_each(|(at_s, lines)| timeline.handle_nodes(at_s * 1000, cluster(lines)));
        let line =
            |event: &Event| format!("{}-{} {}", event.began_ms / 1000, event.ended_ms / 1000, event.text);
        timeline.events.iter().rev().skip(1).map(line).collect()
    }

    #[test]
    fn a_failover_is_no_move() {
        let seen = events(&[
            (0, &["a master - 0-99", "b slave a"]),
            (1, &["a master,fail? - 0-99", "b slave a"]),
            (2, &["a master,fail -", "b master - 0-99"]),
            (3, &["a slave b", "b master - 0-99", "c master -"]),
            (4, &["a slave b", "b master - 0-99"]),
        ]);
        let expected = [
            "1-1 h:1 stopped answering",
            "2-2 h:1 failed",
            "2-2 h:2 took over from h:1",
            "3-3 h:1 came back",
            "3-3 h:1 became a replica of h:2",
            "3-3 h:3 joined",
            "4-4 h:3 left",
        ];
        assert_eq!(seen, expected);
    }

    #[test]
    fn slots_that_move_without_a_pause_are_one_event() {
        let seen = events(&[
            (0, &["a master - 0-99", "b master -"]),
            (1, &["a master - 10-99", "b master - 0-8"]),
            (2, &["a master - 20-99", "b master - 0-19"]),
            (60, &["a master - 21-199", "b master - 0-20"]),
        ]);
        let expected = [
            "1-2 20 slots moved from h:1 to h:2",
            "60-60 h:1 got 100 slots",
            "60-60 1 slot moved from h:1 to h:2",
        ];
        assert_eq!(seen, expected);
    }

    #[test]
    fn old_events_make_room() {
        let looks: Vec<(u64, &[&str])> = (0..999)
            .map(|at| (at, if at % 2 == 0 { &["a master -"][..] } else { &["a master,fail -"] }))
            .collect();
        let seen = events(&looks);
        assert_eq!(
            (seen.len() + 1, seen.last().map(String::as_str)),
            (MOST_EVENTS, Some("998-998 h:1 came back"))
        );
    }
}
