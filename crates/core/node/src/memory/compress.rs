//! Tells compression how much room the node has, and gives it its steps.
//!
//! Without `maxmemory`, the room is what the process leaves of three quarters of the container or machine.

use crate::control::ToAdmin;
use crate::outbox::Outbox;
use crate::waits::locks::Locks;
use engine::Engine;
use keyspace::{Room, Source};

/// For so long after an eviction, a node counts as a full cache.
const EVICTING_MS: u64 = 60_000;

/// What a core knows of the room for uncompressed values.
#[derive(Debug, Default)]
pub(crate) struct ValueRoom {
    evicting_until_ms: u64,
}

impl ValueRoom {
    /// Notes that the core has evicted keys.
    pub fn handle_eviction(&mut self, engine: &Engine) {
        self.evicting_until_ms = engine.now().unix_ms() + EVICTING_MS;
    }

    /// Tells the keyspace the room of a node whose keys take `used` bytes.
    pub fn tell(&self, used: i64, engine: &mut Engine) {
        let (process, replication) = (&engine.facts().process, &engine.facts().replication);
        let of_system =
            [process.container_memory, process.system_memory].into_iter().filter(|&bytes| bytes > 0).min();
        let (used, limit) = match (engine.settings().maxmemory, of_system) {
            (0, None) => (0, i64::MAX),
            (0, Some(bytes)) => (process.rss as i64, (bytes / 4 * 3) as i64),
            (limit, _) => (used, limit as i64),
        };
        let has_evicted = engine.settings().maxmemory != 0 && engine.now().unix_ms() < self.evicting_until_ms;
        let slack = Room::slack(used, limit) / i64::from(engine.keyspace.setup().cores);
        let source = match () {
            () if replication.loading => Source::Load,
            () if replication.is_replica => Source::Primary,
            () => Source::Clients,
        };
        engine.keyspace.set_room_for_values(Room::of(used, limit, has_evicted), slack, source);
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
