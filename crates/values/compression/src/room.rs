//! How much memory a node has left, and what follows from that.
//!
//! ```text
//!     0                13/16     7/8      63/64     1      17/16 of the limit
//!     |     ample        |        |  tight   | full |         |
//! ```
//!
//! The gap between ample and tight keeps values from being decompressed and compressed in turn.

/// What a node does at its limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AtLimit {
    /// The node refuses writes, or is loading.
    #[default]
    Refuses,
    /// The node is a replica, and has to be as fast as its primary. It may take a sixteenth more for that.
    Follows,
    /// The node evicts keys.
    Evicts,
    /// The node is a cache that copies have filled. It evicts keys only when it has compressed all that is not hot.
    KeepsCopies,
}

/// The memory of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Room {
    /// The bytes that the node uses.
    pub used: i64,
    /// The bytes that it may use.
    pub limit: i64,
    /// What it does there.
    pub at_limit: AtLimit,
}

impl Default for Room {
    fn default() -> Room {
        Room { used: 0, limit: i64::MAX, at_limit: AtLimit::default() }
    }
}

impl Room {
    #[inline]
    fn free(self) -> i64 {
        self.limit.saturating_sub(self.used)
    }

    #[inline]
    fn is_cache(self) -> bool {
        matches!(self.at_limit, AtLimit::Evicts | AtLimit::KeepsCopies)
    }

    /// Returns by how many bytes the node can grow while its room is ample.
    #[inline]
    pub fn ample_bytes(self) -> i64 {
        (self.free() - self.limit / 16 * 3).max(0)
    }

    /// Returns whether the room is ample.
    #[inline]
    pub fn is_ample(self) -> bool {
        self.ample_bytes() > 0
    }

    /// Returns whether the room is tight, or less.
    #[inline]
    pub fn is_tight(self) -> bool {
        self.free() <= self.limit / 8
    }

    /// Returns whether the node is about to evict keys or to refuse writes.
    #[inline]
    pub fn is_full(self) -> bool {
        self.free() <= if self.at_limit == AtLimit::Follows { -self.limit / 16 } else { self.limit / 64 }
    }

    /// Returns whether the node has to compress values whatever that costs.
    #[inline]
    pub fn is_pressing(self) -> bool {
        match self.at_limit {
            AtLimit::Refuses | AtLimit::KeepsCopies => self.is_tight(),
            AtLimit::Follows => self.is_full(),
            AtLimit::Evicts => false,
        }
    }

    /// Returns whether the node has the memory for all hot values, or makes it by eviction.
    #[inline]
    pub fn keeps_hot_values(self) -> bool {
        self.is_cache() || !self.is_full()
    }

    /// Returns whether more values may become hot now. A cache evicts keys for them only between its turns.
    #[inline]
    pub fn takes_hot_values(self) -> bool {
        self.keeps_hot_values() && self.free() >= -self.limit / 16
    }

    /// Returns whether reads may make any number of values uncompressed.
    #[inline]
    pub fn lets_values_grow(self) -> bool {
        self.is_ample() || self.is_cache() && self.takes_hot_values()
    }

    /// Returns whether reads may make all of one value uncompressed. A cache evicts keys for that only if the value takes an eighth at most.
    pub fn has_space_for(self, uncompressed: usize, stored: usize) -> bool {
        let is_small = uncompressed as i64 <= self.limit / 8;
        self.is_cache() && self.takes_hot_values() && is_small
            || ((uncompressed - stored) as i64) < self.ample_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns from how many percent of the limit on something holds, for each kind of node.
    fn from(holds: impl Fn(Room) -> bool) -> [Option<i64>; 4] {
        [AtLimit::Refuses, AtLimit::Follows, AtLimit::Evicts, AtLimit::KeepsCopies].map(|at_limit| {
            (0..200).find(|percent| holds(Room { used: percent << 20, limit: 100 << 20, at_limit }))
        })
    }

    #[test]
    fn only_a_node_that_must_not_evict_compresses_beyond_its_budget() {
        assert_eq!(from(Room::is_pressing), [Some(88), Some(107), None, Some(88)]);
    }

    #[test]
    fn only_a_cache_lets_reads_fill_it() {
        assert_eq!(from(|room| !room.lets_values_grow()), [82, 82, 107, 107].map(Some));
        assert_eq!(from(|room| !room.takes_hot_values()), [99, 107, 107, 107].map(Some));
    }

    #[test]
    fn a_long_value_becomes_uncompressed_only_if_all_of_it_fits() {
        assert_eq!(from(|room| !room.has_space_for(12 << 20, 2 << 20)), [72, 72, 107, 107].map(Some));
        assert_eq!(from(|room| !room.has_space_for(50 << 20, 10 << 20)), [Some(42); 4]);
        assert_eq!(from(|room| !room.has_space_for(90 << 20, 1 << 20)), [Some(0); 4]);
    }
}
