//! Tells the node's [`Fullness`] how much memory all cores use.
//!
//! ```text
//!     each tick              the peak of `used_memory`
//!     each turn, with a      whether the node is above `maxmemory` although the last turn has evicted keys
//!     limit
//! ```
//!
//! A core learns the limit, and whether it counts, from the messages of the control plane.

use config::Config;
use node::FromControl;
use state::statistics::Fullness;
use std::sync::Arc;

/// One core's part of the watch.
pub struct MemoryWatch {
    fullness: Arc<Fullness>,
    /// `maxmemory`, in bytes.
    limit: u64,
    /// Whether the limit does not count for replicas.
    spares_replicas: bool,
    is_replica: bool,
}

impl MemoryWatch {
    pub fn new(fullness: Arc<Fullness>, config: &Config) -> MemoryWatch {
        MemoryWatch {
            fullness,
            limit: config.maxmemory(),
            spares_replicas: config.replica_ignore_maxmemory(),
            is_replica: config.replicaof().is_some(),
        }
    }

    /// Learns of a new configuration or role.
    pub fn handle_control(&mut self, message: &FromControl) {
        match message {
            FromControl::Config(_, config) => {
                (self.limit, self.spares_replicas) = (config.maxmemory(), config.replica_ignore_maxmemory());
            }
            FromControl::Role(_, facts) => self.is_replica = facts.is_replica,
            _ => return,
        }
        if !self.has_limit() {
            self.fullness.note_above(false, runtime::clock::unix_ms());
        }
    }

    fn has_limit(&self) -> bool {
        self.limit != 0 && !(self.is_replica && self.spares_replicas)
    }

    /// Notes at the beginning of a turn how many bytes the node uses.
    pub fn note_turn(&self, used: i64, now_ms: u64) {
        if self.has_limit() {
            self.fullness.note_above(u64::try_from(used).is_ok_and(|used| used > self.limit), now_ms);
        }
    }

    /// Notes in a tick how many bytes the node uses.
    pub fn note_tick(&self, used: i64) {
        self.fullness.note_used(u64::try_from(used).unwrap_or(0));
        self.fullness.date_peak(runtime::clock::unix_ms());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_above_the_limit_counts_while_there_is_one() {
        let mut config = Config::default();
        config.set(&[("maxmemory", "1000")], config::SetContext::default()).expect("a good value");
        let fullness = Arc::new(Fullness::default());
        let mut watch = MemoryWatch::new(Arc::clone(&fullness), &config);
        watch.note_turn(900, 50);
        assert_eq!(fullness.above_ms(100).0, 0);
        watch.note_turn(1100, 100);
        assert_eq!(fullness.above_ms(130), (30, 30));
        watch.handle_control(&FromControl::Config(1, Arc::new(Config::default())));
        assert_eq!(fullness.above_ms(u64::MAX).1, 0);
        watch.note_tick(700);
        assert_eq!(fullness.note_used(0), 700);
    }
}
