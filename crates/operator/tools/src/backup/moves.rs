//! Finds the nodes that have got slots while snapshots began.
//!
//! ```text
//!     look 1    snapshots begin    look 2    snapshots of receivers begin    look 3
//!       |---- a slot moves: A to B ---|                                        |
//!                                     |--- it is still at B: done -------------|
//!                                     |--- it has moved on to C: C, too -------|
//! ```
//!
//! A key is on at least one node at each moment. If it is in no snapshot of the first round, its slot has moved between the looks,
//! and the key is where the slot went. There the next round finds it, unless it has moved further.
//!
//! Slots that begin to move after the second look do not matter: their keys are in the first round. Not noticed is a slot that
//! goes away and comes back between two looks, which are some seconds apart.

use crate::members::Primary;
use slot::Slot;
use std::collections::{BTreeMap, BTreeSet};

/// The nodes that have got each slot, by id.
type Receivers = BTreeMap<Slot, BTreeSet<String>>;

/// The slots that have moved since the first look.
#[derive(Default)]
pub struct Moves {
    /// Where the slots of the first round went. This is `None` before the second look.
    followed: Option<Receivers>,
}

impl Moves {
    /// Compares two looks. Returns the ids of the nodes of which another snapshot is needed.
    pub fn follow(&mut self, before: &[Primary], after: &[Primary]) -> BTreeSet<String> {
        let moved = receivers(before, after);
        let Some(followed) = &mut self.followed else {
            let nodes = moved.values().flatten().cloned().collect();
            self.followed = Some(moved);
            return nodes;
        };
        let mut nodes = BTreeSet::new();
        for (slot, known) in followed {
            for node in moved.get(slot).into_iter().flatten() {
                if known.insert(node.clone()) {
                    nodes.insert(node.clone());
                }
            }
        }
        nodes
    }
}

/// Returns the nodes that may have got keys of slots between two looks.
fn receivers(before: &[Primary], after: &[Primary]) -> Receivers {
    let mut receivers = Receivers::new();
    let mut add = |slot: Slot, node: &str| {
        receivers.entry(slot).or_default().insert(node.to_owned());
    };
    for primary in after {
        let mut new = primary.slots.clone();
        let old = before.iter().find(|old| old.id == primary.id);
        old.iter().for_each(|old| new.difference_with(&old.slots));
        new.iter().for_each(|slot| add(slot, &primary.id));
    }
    for primary in before.iter().chain(after) {
        primary.leaving.iter().for_each(|(&slot, node)| add(slot, node));
        primary.arriving.iter().for_each(|&slot| add(slot, &primary.id));
    }
    receivers
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::Address;

    fn node(id: &str, slots: &[u16]) -> Primary {
        let mut primary = Primary::alone(Address { host: String::new(), port: 1 });
        primary.id = id.into();
        primary.slots = slots.iter().map(|&number| slot(number)).collect();
        primary
    }

    fn slot(number: u16) -> Slot {
        Slot::new(number).expect("a slot")
    }

    fn ids(nodes: BTreeSet<String>) -> String {
        nodes.into_iter().collect()
    }

    #[test]
    fn slots_at_rest_need_no_second_snapshot() {
        let nodes = [node("a", &[1, 2]), node("b", &[3])];
        assert!(Moves::default().follow(&nodes, &nodes).is_empty());
    }

    #[test]
    fn a_slot_is_followed_until_it_rests() {
        let mut moves = Moves::default();
        let looks = [
            [node("a", &[1, 2]), node("b", &[3]), node("c", &[])],
            [node("a", &[2]), node("b", &[1, 3]), node("c", &[])],
            // Slot 1 moves on, and slot 2 begins to move when all have a snapshot with it.
            [node("a", &[]), node("b", &[2, 3]), node("c", &[1])],
            [node("a", &[]), node("b", &[2, 3]), node("c", &[1])],
        ];
        assert_eq!(ids(moves.follow(&looks[0], &looks[1])), "b");
        assert_eq!(ids(moves.follow(&looks[1], &looks[2])), "c");
        assert_eq!(ids(moves.follow(&looks[2], &looks[3])), "");
    }

    #[test]
    fn a_slot_on_its_way_counts_as_moved_once() {
        let mut looks = [node("a", &[1]), node("b", &[])];
        looks[0].leaving.insert(slot(1), "b".into());
        looks[1].arriving.push(slot(1));
        let mut moves = Moves::default();
        assert_eq!(ids(moves.follow(&looks, &looks)), "b");
        assert_eq!(ids(moves.follow(&looks, &looks)), "", "it still goes to the same node");
    }
}
