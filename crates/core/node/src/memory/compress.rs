//! Tells compression how much room the node has, and gives it its steps.
//!
//! Without `maxmemory`, the room is what the process leaves of three quarters of the container or machine.

use crate::control::ToAdmin;
use crate::outbox::Outbox;
use crate::waits::locks::Locks;
use engine::Engine;
use keyspace::{Source, Usage};

/// For so long a node remembers that it has found no key to evict, or that it has evicted keys and is still about full.
const REMEMBERED_MS: u64 = 60_000;

/// What a core knows of the room for uncompressed values.
#[derive(Debug, Default)]
pub(crate) struct ValueRoom {
    evicting_until_ms: u64,
    lacks_victims_until_ms: u64,
}

impl ValueRoom {
    /// Notes that the core has evicted keys.
    pub fn handle_eviction(&mut self, engine: &Engine) {
        self.evicting_until_ms = engine.now().unix_ms() + REMEMBERED_MS;
    }

    /// Notes that the core would refuse writes. Returns whether it has counted on eviction, and so may have more to compress.
    pub fn handle_refusal(&mut self, engine: &Engine) -> bool {
        let has_counted = self.may_evict(engine);
        self.lacks_victims_until_ms = engine.now().unix_ms() + REMEMBERED_MS;
        has_counted && !self.may_evict(engine)
    }

    fn may_evict(&self, engine: &Engine) -> bool {
        let has_victims = |victims: keyspace::Victims| {
            !victims.only_volatile || engine.now().unix_ms() >= self.lacks_victims_until_ms
        };
        let is_limited = engine.settings().maxmemory != 0 && !engine.facts().replication.is_replica;
        is_limited && engine.settings().victims.is_some_and(has_victims)
    }

    /// Tells the keyspace the room of a node whose keys take `used` bytes.
    pub fn tell(&mut self, used: i64, active_cores: u8, engine: &mut Engine) {
        let (process, replication) = (&engine.facts().process, &engine.facts().replication);
        let of_system =
            [process.container_memory, process.system_memory].into_iter().filter(|&bytes| bytes > 0).min();
        let (used, limit) = match (engine.settings().maxmemory, of_system) {
            (0, None) => (0, i64::MAX),
            (0, Some(bytes)) => (process.rss as i64, (bytes / 4 * 3) as i64),
            (limit, _) => (used, limit as i64),
        };
        if used < limit / 4 * 3 {
            self.evicting_until_ms = 0;
        }
        let is_indexing = engine.facts().node.index_status.is_unfinished();
        let (now_ms, may_evict) = (engine.now().unix_ms(), self.may_evict(engine));
        let has_evicted = may_evict && now_ms < self.evicting_until_ms;
        let source = match () {
            () if replication.loading => Source::Load,
            () if replication.is_replica && engine.config().replica_ignore_maxmemory() => Source::Primary,
            () => Source::Clients,
        };
        engine.keyspace.set_usage(Usage {
            used,
            limit,
            may_evict,
            has_evicted,
            is_indexing,
            source,
            active_cores,
            now_ms,
        });
    }
}

/// Takes the step of compression that is due in this turn. Returns whether the next turn has one.
pub(crate) fn compress_some(engine: &mut Engine, locks: &Locks, outbox: &mut Outbox) -> bool {
    if locks.exclusive() || engine.has_script() {
        return false;
    }
    let stepped = engine.keyspace.compress_some(|slot| !locks.is_held(slot));
    if stepped.has_freed_much {
        (engine.facts().node.shell.give_memory_back)();
    }
    if let Some(training) = engine.keyspace.poll_training() {
        outbox.tell(ToAdmin::Train(Box::new(training)));
    }
    stepped.has_more
}
