//! Shows each core what the other cores have applied of the control plane's changes.

use crate::replication::Role;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// The most cores that a node has.
const MOST_CORES: usize = 64;

/// A version of the routing map, and one of the facts of replication.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Versions {
    /// The version of the routing map, or 0 in standalone mode.
    pub routing: u64,
    /// The version of the facts of replication.
    pub replication: u64,
}

/// What each core has applied. A core writes only its own entry.
#[derive(Debug)]
pub struct Applied([OfCore; MOST_CORES]);

#[derive(Debug, Default)]
struct OfCore {
    routing: AtomicU64,
    replication: AtomicU64,
    is_replica: AtomicBool,
}

impl Default for Applied {
    fn default() -> Applied {
        Applied(std::array::from_fn(|_| OfCore::default()))
    }
}

impl Applied {
    /// Notes what a core has applied, and the role that follows from it.
    pub fn set(&self, core: u8, versions: Versions, role: Role) {
        let own = &self.0[usize::from(core)];
        own.is_replica.store(!role.is_primary(), Ordering::Release);
        own.routing.store(versions.routing, Ordering::Release);
        own.replication.store(versions.replication, Ordering::Release);
    }

    /// Returns how far all of so many cores have come towards the `wanted` versions.
    pub fn reached(&self, cores: u8, wanted: Versions) -> Versions {
        self.0[..usize::from(cores)].iter().fold(wanted, |lowest, core| Versions {
            routing: lowest.routing.min(core.routing.load(Ordering::Acquire)),
            replication: lowest.replication.min(core.replication.load(Ordering::Acquire)),
        })
    }

    /// Returns whether some core takes the node for a replica.
    pub fn has_replica(&self) -> bool {
        self.0.iter().any(|core| core.is_replica.load(Ordering::Acquire))
    }
}
