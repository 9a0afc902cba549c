//! Slots that another node has taken over: their keys vanish at once, and replicas and the AOF hear of it in steps.
//!
//! ```text
//!     DropSlots --> no slot is lent --> the keys are gone --> UNLINK key key .., some in each turn --> Dropped
//! ```
//!
//! 1. An UNLINK must not stand behind a later write of its key. So the rest is logged at once if such a slot comes back. An
//!    atomic import waits for [`ToReplication::Dropped`] before its first key.
//! 2. The log does not grow while writes are held. So the rest is logged at once when a hold begins.

use crate::control::ToReplication;
use crate::outbox::Outbox;
use crate::waits::locks::Locks;
use cluster::RoutingMap;
use engine::Engine;
use slot::{Homes, Slot, SlotSet};

/// Keys in one UNLINK.
const KEYS: usize = 128;
/// Commands in a turn: some hundred microseconds.
const COMMANDS: usize = 16;

/// Tells client-side caches of this core's slots whose writes the node will not see under a new routing map. The new owner
/// may take writes long before the keys here are removed.
pub(crate) fn invalidate(new: &RoutingMap, core: u8, homes: &Homes, engine: &mut Engine) {
    let facts = engine.facts();
    let Some(old) = facts.routing.as_deref().filter(|_| facts.node.audience.caches.clients() > 0) else {
        return;
    };
    let follows = |map: &RoutingMap, slot: Slot| map.mine.contains(slot) || map.replicates(slot);
    let is_lost = |slot: &Slot| homes.of(*slot) == core && follows(old, *slot) && !follows(new, *slot);
    let lost: SlotSet = Slot::all().filter(is_lost).collect();
    if !lost.is_empty() {
        engine.invalidate_slots(&lost);
        engine.invalidate_prefixes(&lost);
    }
}

/// Removes all keys of these slots. None of them may be lent.
pub(crate) fn drop_keys(slots: &SlotSet, core: u8, engine: &mut Engine) {
    if core == 0 {
        engine.invalidate_slots(slots);
    }
    engine.drop_slots(slots);
}

/// Logs all removals that are left, if rule 1 or 2 asks for it.
pub(crate) fn log_urgent(writes_are_held: bool, engine: &mut Engine) {
    let routing = engine.facts().routing.as_deref();
    let is_back =
        |slot: Slot| routing.is_some_and(|map| map.mine.contains(slot) || map.importing.contains_key(&slot));
    if writes_are_held || engine.keyspace.has_unnamed_in(is_back) {
        while engine.keyspace.has_unnamed() {
            log_one_command(engine);
        }
    }
}

/// Logs some removals. Returns whether there are more to log now.
pub(crate) fn log_some(locks: &Locks, engine: &mut Engine) -> bool {
    // The removals are no part of a transaction, and wait for a reader of the log that is behind.
    let may_log = !locks.exclusive() && !engine.has_script() && engine.gates().held_writes.reason().is_none();
    if may_log {
        (0..COMMANDS).for_each(|_| log_one_command(engine));
    }
    may_log && engine.keyspace.has_unnamed()
}

fn log_one_command(engine: &mut Engine) {
    engine.log_dropped_keys(engine.facts().node.scale.of(KEYS));
}

/// The questions of the control plane that are answered when all removals are logged.
#[derive(Debug, Default)]
pub(crate) struct AwaitedDrops(Vec<u64>);

impl AwaitedDrops {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds the question with this number.
    pub fn push(&mut self, version: u64) {
        self.0.push(version);
    }

    /// At the seal: answers, unless removals are still to be logged. `highest` is the core's last log number.
    pub fn answer(&mut self, highest: u64, engine: &Engine, outbox: &mut Outbox) {
        if !self.is_empty() && !engine.keyspace.has_unnamed() {
            self.0.drain(..).for_each(|version| outbox.tell(ToReplication::Dropped { version, highest }));
        }
    }
}
