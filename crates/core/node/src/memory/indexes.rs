//! Gives the builds of indexes their room, and has writers wait while the background work of indexes is behind.
//!
//! What indexes are about to free does not count for `maxmemory`, or keys would be evicted for it. So writes that need memory wait
//! when the node has grown by a leeway on top of it. The gate follows figures of the whole node, since a command is admitted on its
//! connection's core.

use crate::memory::Memory;
use crate::memory::evict::leeway;
use engine::{Engine, IndexGate, SyncGate};
use state::searches::{Room, Usage};

/// Watches the memory that indexes have not freed yet.
#[derive(Debug, Default)]
pub(crate) struct Unfreed {
    /// The fewest bytes that the node has taken since that has been more than the leeway. After a lower limit, it is above the limit.
    least: Option<i64>,
}

impl Unfreed {
    /// Returns whether writers have to wait, if the node takes `unfreed` bytes beside those that are `used`.
    fn holds_writers(&mut self, unfreed: i64, used: i64, limit: i64) -> bool {
        let (leeway, taken) = (leeway(limit), used + unfreed);
        self.least =
            (limit != 0 && unfreed > leeway).then(|| self.least.map_or(taken, |least| least.min(taken)));
        self.least.is_some_and(|least| taken - leeway > least.max(limit))
    }
}

impl Memory {
    /// Brings the room of builds and the gate of writers up to date. Returns whether the gate has opened.
    pub fn look_at_indexes(&mut self, engine: &mut Engine) -> bool {
        let limit = engine.settings().maxmemory as i64;
        let used = if limit == 0 { 0 } else { self.used_by_node(engine) };
        let room = if limit == 0 { Room::default() } else { Room::of(usage(used, limit, engine)) };
        engine.set_room_for_indexes(room);
        let status = &engine.facts().node.index_status;
        let gate = match () {
            () if self.unfreed.holds_writers(status.to_be_freed(), used, limit) => IndexGate::Memory,
            () if status.is_behind() => IndexGate::Documents,
            () => IndexGate::Open,
        };
        let has_opened = engine.set_index_gate(gate) > gate;
        if has_opened {
            // Other cores may sleep while their writers wait.
            self.eviction.wake_others();
        }
        has_opened
    }
}

fn usage(used: i64, limit: i64, engine: &Engine) -> Usage {
    let ignores_limit =
        engine.gates().sync == SyncGate::Replica || engine.config().replica_ignore_maxmemory();
    let (status, process) = (&engine.facts().node.index_status, &engine.facts().process);
    let known = [process.container_memory, process.system_memory].into_iter().filter(|&bytes| bytes > 0);
    Usage {
        limit,
        used,
        of_indexes: status.memory(),
        repeated: status.repeated(),
        available: known.min().map_or(i64::MAX, |bytes| bytes as i64),
        evicts: engine.settings().victims.is_some() && !engine.gates().out_of_memory,
        only_volatile: engine.settings().victims.is_some_and(|victims| victims.only_volatile),
        lacks_victims: status.lacks_victims(),
        is_copy: engine.facts().replication.is_replica && ignores_limit,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writers_wait_only_when_the_node_grows_beside_what_is_not_freed() {
        let mut unfreed = Unfreed::default();
        let mut holds =
            |megabytes: i64, used: i64| unfreed.holds_writers(megabytes << 20, used << 20, 100 << 20);
        // Writes evict documents faster than their graph lets them go.
        assert_eq!(
            [holds(5, 100), holds(8, 100), holds(10, 100), holds(8, 100)],
            [false, false, true, false]
        );
        // Documents expire in a node that has room; the limit was lowered.
        assert_eq!([holds(0, 90), holds(40, 10), holds(40, 60)], [false; 3]);
        assert_eq!(
            [holds(0, 200), holds(50, 100), holds(40, 100), holds(45, 100)],
            [false, false, false, true]
        );
    }
}
