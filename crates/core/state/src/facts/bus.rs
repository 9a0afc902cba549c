//! What the thread of the cluster bus shows the cores without a message: whether its replies still hold, and that it runs.

use cluster::RoutingMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// The signs of the bus.
#[derive(Debug, Default)]
pub struct BusFacts {
    changes: AtomicU64,
    map_changes: AtomicU64,
    /// The end of the lease on the boot clock, or 0 if writes need none.
    lease_until_us: AtomicU64,
    /// The version of the routing map that was the last when the bus went on after a standstill.
    resumed_at: AtomicU64,
    /// The last routing map with the node's epoch, for the writer of the AOF, and how often they have changed.
    routing: Mutex<Option<(Arc<RoutingMap>, u64)>>,
    routing_changes: AtomicU64,
}

impl BusFacts {
    /// Outdates the cached replies with counters and times, such as those of CLUSTER INFO and CLUSTER NODES.
    pub fn note_change(&self) {
        self.changes.fetch_add(1, Ordering::SeqCst);
    }

    /// Outdates all cached replies, also those of CLUSTER SLOTS and CLUSTER SHARDS.
    pub fn note_map_change(&self) {
        self.note_change();
        self.map_changes.fetch_add(1, Ordering::SeqCst);
    }

    /// Returns a number that changes when a map of slots is outdated, or when any other reply is.
    pub fn generation(&self, of_map: bool) -> u64 {
        if of_map { &self.map_changes } else { &self.changes }.load(Ordering::SeqCst)
    }

    /// Shows the node's epoch, and a new routing map before any core has it.
    pub fn show_routing(&self, map: Option<&Arc<RoutingMap>>, epoch: u64) {
        let mut shown = self.routing.lock().unwrap_or_else(PoisonError::into_inner);
        let changed = shown.as_ref().filter(|(_, old)| *old != epoch).map(|(map, _)| map);
        if let Some(map) = map.or(changed).cloned() {
            *shown = Some((map, epoch));
            self.routing_changes.fetch_add(1, Ordering::SeqCst);
        }
    }

    /// Returns what [`BusFacts::show_routing`] has shown last. A standalone node has nothing.
    pub fn routing(&self) -> Option<(Arc<RoutingMap>, u64)> {
        self.routing.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns a number that grows with each change of that.
    pub fn routing_changes(&self) -> u64 {
        self.routing_changes.load(Ordering::SeqCst)
    }

    /// Lets the cores take writes until this time of the boot clock, or without an end.
    pub fn set_lease(&self, until_us: Option<u64>) {
        self.lease_until_us.store(until_us.unwrap_or(0), Ordering::SeqCst);
    }

    /// Returns whether writes depend on a lease, which may have run out.
    pub fn has_lease(&self) -> bool {
        self.lease_until_us.load(Ordering::SeqCst) != 0
    }

    /// Returns whether the bus has let its lease run out.
    pub fn is_lease_over(&self, now_us: u64) -> bool {
        (1..=now_us).contains(&self.lease_until_us.load(Ordering::SeqCst))
    }

    /// Makes later leases count only for cores that have applied this version of the routing map.
    pub fn resume_at(&self, version: u64) {
        self.resumed_at.store(version, Ordering::SeqCst);
    }

    /// Returns the version of the routing map that a core needs to take writes. Without a lease, no version is enough.
    pub fn routing_for_writes(&self, now_us: u64) -> u64 {
        match self.is_lease_over(now_us) {
            true => u64::MAX,
            false => self.resumed_at.load(Ordering::SeqCst),
        }
    }
}
