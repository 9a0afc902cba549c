//! The slots for which a node of a cluster answers a query, and what it leaves to other nodes.
//!
//! 1. A job shows the slots of its [`Scope`] that the node has when the job begins with their slice. The others are *missed*, and asked for again.
//! 2. No document leaves while a job runs: MIGRATE waits with its deletion, and a slice whose slots change hands begins again.
//! 3. A slot that moves key by key has documents on two nodes. The source names the keys that it has looked at, and the target
//!    is asked afterwards, for all others. So a key that moves in between is shown once.

use crate::clients::Session;
use crate::error::CommandError;
use crate::facts::CoreFacts;
use cluster::{ClusterState, NodeId, RoutingMap};
use config::Config;
use slot::{Slot, SlotSet, home_of};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The most keys that an answer names (rule 3).
pub(super) const MOST_SEEN: usize = 100_000;

/// What a node is asked for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    /// All slots for which the node is asked.
    pub slots: SlotSet,
    /// The part of `slots` that moves to this node key by key. The source of these slots has answered already.
    pub coming: SlotSet,
    /// The keys that another answer covers.
    pub seen: BTreeSet<Vec<u8>>,
}

/// What an answer leaves of its scope.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Gaps {
    /// The slots of which it has nothing.
    pub missed: Vec<Slot>,
    /// The slots of which another node has further keys, with that node.
    pub moving: Vec<(Slot, NodeId)>,
    /// The keys of these slots that it covers.
    pub seen: Vec<Vec<u8>>,
}

impl Gaps {
    /// Adds the gaps of another core.
    pub fn add(&mut self, mut other: Gaps) {
        self.missed.append(&mut other.missed);
        self.moving.append(&mut other.moving);
        self.seen.append(&mut other.seen);
    }
}

/// Returns whether a node answers queries alone: it is in no cluster, or serves all slots.
pub fn has_all_slots(routing: Option<&RoutingMap>) -> bool {
    routing.is_none_or(|routing| routing.served() == SlotSet::full())
}

/// Checks that a transaction or a script, which cannot wait for other nodes, needs none for a query.
pub fn check_alone(facts: &CoreFacts, session: &Session, config: &Config) -> Result<(), CommandError> {
    match has_all_slots(facts.routing.as_deref()) {
        false => Err(CommandError::query_needs_other_shards()),
        true if session.is_on_trial(config) => {
            Err(CommandError::needs_one_shard("a query in a transaction or a script"))
        }
        true => Ok(()),
    }
}

/// What a job shows of the indexes of its slices.
pub(super) struct Sight {
    scope: Arc<Scope>,
    shown: SlotSet,
    moving: Vec<(Slot, NodeId)>,
    seen: RefCell<BTreeSet<Vec<u8>>>,
}

impl Sight {
    /// Begins with the slots that the node has. `routing` is `None` on a node that shows nothing now.
    pub fn new(scope: Arc<Scope>, routing: Option<&RoutingMap>) -> Sight {
        let (mut shown, mut moving) = (SlotSet::new(), Vec::new());
        let serves = |map: &&RoutingMap| {
            !map.is_replica && (map.state == ClusterState::Ok || map.allow_reads_when_down)
        };
        if let Some(routing) = routing.filter(serves) {
            shown.union_with(&routing.mine);
            shown.intersect_with(&scope.slots);
            shown.difference_with(&routing.in_doubt);
            for &slot in routing.importing.keys().filter(|&&slot| scope.coming.contains(slot)) {
                shown.insert(slot);
            }
            let leaving = routing.migrating.keys().filter(|&&slot| shown.contains(slot));
            moving.extend(leaving.filter_map(|&slot| Some((slot, routing.migrating_to(slot)?.id))));
        }
        Sight { scope, shown, moving, seen: RefCell::default() }
    }

    /// Begins anew in some slices of a node with so many cores, and stays as it is in the others.
    pub fn renew(&mut self, routing: Option<&RoutingMap>, slices: u64, cores: u8) {
        let (mut new, slots) =
            (Sight::new(Arc::clone(&self.scope), routing), SlotSet::of_slices(slices, cores));
        new.shown.intersect_with(&slots);
        self.shown.difference_with(&slots);
        self.shown.union_with(&new.shown);
        self.moving.retain(|&(slot, _)| !slots.contains(slot));
        self.moving.extend(new.moving.into_iter().filter(|&(slot, _)| slots.contains(slot)));
        self.moving.sort_unstable_by_key(|&(slot, _)| slot);
    }

    /// Forgets the keys that the job has looked at in a slice that begins again.
    pub fn forget_seen(&mut self, slice: u8, cores: u8) {
        self.seen.get_mut().retain(|key| home_of(slot::slot_of(key), cores) != slice);
    }

    /// Returns whether the node still has those of the `filled` slots that the job shows (rule 2).
    pub fn holds(&self, routing: &RoutingMap, filled: &SlotSet) -> bool {
        let mut gone = filled.clone();
        gone.intersect_with(&self.shown);
        gone.difference_with(&routing.mine);
        gone.iter().all(|slot| routing.importing.contains_key(&slot) && self.scope.coming.contains(slot))
    }

    /// Returns whether the job answers for a slot.
    pub fn has(&self, slot: Slot) -> bool {
        self.shown.contains(slot)
    }

    /// Returns whether the job shows a key, and notes that it has looked at it.
    pub fn shows(&self, slot: Slot, key: &[u8]) -> bool {
        let shows = self.has(slot) && !self.scope.seen.contains(key);
        if shows && self.moving.binary_search_by_key(&slot, |(slot, _)| *slot).is_ok() {
            self.seen.borrow_mut().insert(key.to_vec());
        }
        shows
    }

    /// Returns whether [`Sight::shows`] need not be asked for keys of these slots.
    pub fn shows_all(&self, slots: &SlotSet) -> bool {
        slots.is_subset(&self.shown)
            && self.scope.seen.is_empty()
            && !self.moving.iter().any(|&(slot, _)| slots.contains(slot))
    }

    /// Fails if the job has looked at too many keys that move.
    pub fn check(&self) -> Result<(), CommandError> {
        (self.seen.borrow().len() <= MOST_SEEN)
            .then_some(())
            .ok_or_else(CommandError::too_many_moving_matches)
    }

    /// Returns the gaps in these slices.
    pub fn into_gaps(mut self, slices: u64, cores: u8) -> Gaps {
        let is_covered = |slot| slices & 1 << home_of(slot, cores) != 0;
        let mut missed = self.scope.slots.clone();
        missed.difference_with(&self.shown);
        self.moving.retain(|&(slot, _)| is_covered(slot));
        Gaps {
            missed: missed.iter().filter(|&slot| is_covered(slot)).collect(),
            moving: self.moving,
            seen: self.seen.into_inner().into_iter().collect(),
        }
    }
}
