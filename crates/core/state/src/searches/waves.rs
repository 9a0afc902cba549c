//! A round of a query in a cluster: nodes are asked in waves, until their answers cover each slot once.
//!
//! ```text
//!     open --its owner is asked--> covered
//!       ^            '--it moves key by key--> moving --the target is asked--> covered
//!       '------------ missed, or no answer ------'
//! ```
//!
//! 1. A slot that is missed is asked for again after a rest, by the map of that time. An answer is never asked for twice.
//! 2. The round fails when no slot has been covered for [`PATIENCE_MS`].
//! 3. Figures and statistics are those of a node's whole index. So only the last answer of each node counts for them.

use super::query::Told;
use super::scope::{Gaps, MOST_SEEN, Scope};
use crate::error::CommandError;
use canary::{Bug, is_planted};
use cluster::{NodeId, RoutingMap};
use slot::{Slot, SlotRange, SlotSet};
use std::collections::{BTreeMap, BTreeSet};

/// Rule 2. A planned failover and the hand-over of a slot take less.
const PATIENCE_MS: u64 = 3_000;
/// For how long a node that has refused the task `reduce` of TS._PART is asked without it. It may have been upgraded afterwards.
const OLD_MS: u64 = 10_000;

/// The slots of each node, by one version of the routing map.
#[derive(Debug, Default)]
pub struct Owners {
    version: Option<u64>,
    slots: BTreeMap<NodeId, SlotSet>,
    /// The nodes that lack the task `reduce`, and since when that is known.
    old: BTreeMap<NodeId, u64>,
}

impl Owners {
    /// Notes that a node lacks the task `reduce`, as those of release 0.9 do.
    pub(super) fn note_old(&mut self, node: NodeId, now_ms: u64) {
        self.old.retain(|_, since_ms| now_ms.abs_diff(*since_ms) < OLD_MS);
        self.old.entry(node).or_insert(now_ms);
    }

    /// Returns whether a node was lately found to lack that task.
    pub(super) fn is_old(&self, node: NodeId, now_ms: u64) -> bool {
        self.old.get(&node).is_some_and(|since_ms| now_ms.abs_diff(*since_ms) < OLD_MS)
    }

    /// Makes them those of this map.
    pub fn follow(&mut self, routing: &RoutingMap) {
        if self.version.replace(routing.version) == Some(routing.version) {
            return;
        }
        self.slots.clear();
        let mut first = 0;
        for run in routing.owners.chunk_by(|a, b| a == b) {
            let ends =
                [first, first + run.len() - 1].map(|at| Slot::new(at as u16).expect("it is in the map"));
            if let Some(node) = routing.nodes.get(usize::from(run[0])) {
                let range = SlotRange::new(ends[0], ends[1]).expect("a run is not empty");
                self.slots.entry(node.id).or_default().insert_range(range);
            }
            first += run.len();
        }
    }
}

/// What follows a wave.
#[derive(Debug)]
pub(super) enum After {
    /// The next wave.
    Wave,
    /// A rest, and then the next wave.
    Rest,
    /// The end of the round, with all answers or with a failure.
    End(Vec<Told>),
}

/// A node in the current wave.
#[derive(Debug, Default)]
struct Asked {
    /// The slots that it was asked for, and has not missed.
    covers: SlotSet,
    told: Vec<Told>,
}

/// How far a round is.
#[derive(Debug)]
pub(super) struct Waves {
    open: SlotSet,
    moving: BTreeMap<Slot, NodeId>,
    seen: BTreeSet<Vec<u8>>,
    asked: BTreeMap<NodeId, Asked>,
    told: BTreeMap<NodeId, Vec<Told>>,
    /// The fewest slots that a wave has left, and when.
    least_left: (usize, u64),
    /// Why slots of the current wave are missed.
    trouble: Option<String>,
    /// Whether a node of the current wave is to be asked again at once, in another version.
    asks_again: bool,
}

impl Waves {
    pub fn new() -> Waves {
        Waves::of(SlotSet::full())
    }

    /// Returns a round that concerns only these slots.
    pub fn of(open: SlotSet) -> Waves {
        let (moving, seen, asked, told) = Default::default();
        Waves {
            open,
            moving,
            seen,
            asked,
            told,
            least_left: (usize::MAX, 0),
            trouble: None,
            asks_again: false,
        }
    }

    /// Begins a wave. Returns the nodes to ask.
    pub fn begin(&mut self, owners: &Owners) -> BTreeMap<NodeId, Scope> {
        let mut scopes = BTreeMap::<NodeId, Scope>::new();
        for (node, owned) in owners.slots.iter().filter(|(_, owned)| owned.intersects(&self.open)) {
            let slots = &mut scopes.entry(*node).or_default().slots;
            slots.union_with(owned);
            slots.intersect_with(&self.open);
        }
        for (slot, target) in std::mem::take(&mut self.moving) {
            let scope = scopes.entry(target).or_default();
            scope.slots.insert(slot);
            scope.coming.insert(slot);
        }
        for (node, scope) in &mut scopes {
            let is_asked = |key: &&Vec<u8>| scope.slots.contains(slot::slot_of(key));
            scope.seen = self.seen.iter().filter(is_asked).cloned().collect();
            self.open.difference_with(&scope.slots);
            self.asked.insert(*node, Asked { covers: scope.slots.clone(), told: Vec::new() });
        }
        (self.trouble, self.asks_again) = (None, false);
        scopes
    }

    /// Takes the answer of a node, or of one of its cores.
    pub fn handle_answer(&mut self, node: NodeId, told: impl IntoIterator<Item = Told>, gaps: Gaps) {
        let asked = self.asked.get_mut(&node).expect("it was asked");
        asked.told.extend(told);
        for slot in gaps.missed.into_iter().filter(|&slot| asked.covers.remove(slot)) {
            self.open.insert(slot);
        }
        self.moving.extend(gaps.moving.into_iter().filter(|&(slot, _)| asked.covers.contains(slot)));
        self.seen.extend(gaps.seen.into_iter().filter(|_| !is_planted(Bug::MovedKeysCountTwice)));
    }

    /// Notes that a node gives no answer now.
    pub fn handle_silence(&mut self, node: NodeId, why: &str) {
        self.open.union_with(&self.asked.remove(&node).expect("it was asked").covers);
        self.trouble = Some(format!("node {node} does not answer: {why}"));
    }

    /// Notes that a node cannot read the request, and has it asked again.
    pub fn handle_old(&mut self, node: NodeId) {
        self.handle_silence(node, "it has an older version");
        self.asks_again = true;
    }

    /// Ends a wave in which all nodes have answered or are silent. `is_by_node` is rule 3.
    pub fn end(&mut self, is_by_node: bool, now_ms: u64) -> After {
        let fails =
            |asked: &Asked| asked.told.iter().any(|told| matches!(told, Told::Failed(_) | Told::Gone));
        if self.asked.values().any(fails) {
            let last = std::mem::take(&mut self.asked).into_values().map(|asked| asked.told);
            return After::End(last.chain(std::mem::take(&mut self.told).into_values()).flatten().collect());
        }
        for (node, Asked { covers, told }) in std::mem::take(&mut self.asked) {
            if !covers.is_empty() {
                let kept = self.told.entry(node).or_default();
                kept.retain(|_| !is_by_node);
                kept.extend(told);
            }
        }
        if self.seen.len() > MOST_SEEN {
            return After::End(vec![Told::Failed(CommandError::too_many_moving_matches())]);
        }
        let left = self.open.len() + self.moving.len();
        if left < self.least_left.0 {
            self.least_left = (left, now_ms);
        }
        match self.open.iter().chain(self.moving.keys().copied()).next() {
            None => After::End(std::mem::take(&mut self.told).into_values().flatten().collect()),
            Some(slot) if now_ms >= self.least_left.1 + PATIENCE_MS => {
                let why = self
                    .trouble
                    .take()
                    .unwrap_or_else(|| format!("slot {} has no owner, or its move is half done", slot.get()));
                After::End(vec![Told::Failed(CommandError::shard_missing(&why))])
            }
            Some(_) if self.open.is_empty() || self.asks_again => After::Wave,
            Some(_) => After::Rest,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(digit: u8) -> NodeId {
        NodeId::parse(&[b'0' + digit; NodeId::LEN]).expect("an id")
    }

    /// Returns a map in which node 1 has the slot of the key `k`, and `other` has the rest.
    fn owners(other: u8) -> (Owners, Slot) {
        let (slot, mut one, mut rest) = (slot::slot_of(b"k"), SlotSet::new(), SlotSet::full());
        one.insert(slot);
        rest.remove(slot);
        (Owners { slots: [(node(1), one), (node(other), rest)].into(), ..Owners::default() }, slot)
    }

    fn answer(waves: &mut Waves, digit: u8, gaps: Gaps) {
        waves.handle_answer(node(digit), [Told::Deleted], gaps);
    }

    #[test]
    fn the_target_of_a_slot_is_asked_after_its_source_and_for_other_keys() {
        for (is_by_node, answers) in [(false, 3), (true, 2)] {
            let ((owners, slot), mut waves) = (owners(2), Waves::new());
            assert!(waves.begin(&owners).values().all(|scope| scope.coming.is_empty()));
            answer(
                &mut waves,
                1,
                Gaps { moving: vec![(slot, node(2))], seen: vec![b"k".into()], missed: vec![] },
            );
            answer(&mut waves, 2, Gaps::default());
            assert!(matches!(waves.end(is_by_node, 0), After::Wave));
            let only: SlotSet = owners.slots[&node(1)].clone();
            let scope = Scope { slots: only.clone(), coming: only, seen: [b"k".into()].into() };
            assert_eq!(waves.begin(&owners), [(node(2), scope)].into());
            answer(&mut waves, 2, Gaps::default());
            assert!(matches!(waves.end(is_by_node, 0), After::End(told) if told.len() == answers));
        }
    }

    #[test]
    fn the_slots_of_a_silent_node_are_asked_of_its_successor() {
        let mut waves = Waves::new();
        waves.begin(&owners(2).0);
        answer(&mut waves, 1, Gaps::default());
        waves.handle_silence(node(2), "it is down");
        assert!(matches!(waves.end(false, 0), After::Rest));
        assert_eq!(waves.begin(&owners(3).0).into_keys().collect::<Vec<_>>(), [node(3)]);
        answer(&mut waves, 3, Gaps::default());
        assert!(matches!(waves.end(false, PATIENCE_MS), After::End(told) if told.len() == 2));
    }

    #[test]
    fn an_old_node_is_asked_again_at_once_and_is_old_for_a_while() {
        let ((mut owners, _), mut waves) = (owners(2), Waves::new());
        waves.begin(&owners);
        answer(&mut waves, 1, Gaps::default());
        waves.handle_old(node(2));
        assert!(matches!(waves.end(false, 0), After::Wave));
        assert_eq!(waves.begin(&owners).into_keys().collect::<Vec<_>>(), [node(2)]);
        owners.note_old(node(2), 5);
        let is_old = |digit, now_ms| owners.is_old(node(digit), now_ms);
        assert!(is_old(2, OLD_MS) && !is_old(2, 5 + OLD_MS) && !is_old(1, 5));
    }

    #[test]
    fn a_slot_that_stays_missed_fails_the_round() {
        let ((owners, slot), mut waves) = (owners(2), Waves::new());
        let missed = Gaps { missed: vec![slot], ..Gaps::default() };
        waves.begin(&owners);
        answer(&mut waves, 1, missed.clone());
        answer(&mut waves, 2, Gaps::default());
        assert!(matches!(waves.end(false, 10), After::Rest));
        waves.begin(&owners);
        answer(&mut waves, 1, missed);
        assert!(
            matches!(waves.end(false, 10 + PATIENCE_MS), After::End(told) if matches!(told[..], [Told::Failed(_)]))
        );
    }
}
