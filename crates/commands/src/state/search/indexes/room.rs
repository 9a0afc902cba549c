//! How much memory the builds of indexes may take under `maxmemory`.
//!
//! 1. A build pauses short of the limit, and goes on when there is room. Changes of keys are always indexed: the limit holds for their
//!    commands.
//! 2. Under an eviction policy, keys make room for a build, until indexes have two thirds of the limit.
//! 3. What is built again, as after a start, has fitted before. It may take a little more than the limit, since it is never the same
//!    to the byte. So may the builds of a replica, whose primary decides what fits.
//! 4. Small indexes are built in a full node, too. One shard that lacks a few kilobytes would fail the queries of all.

/// A build that cannot evict leaves one of so many parts of the limit free, and so many bytes at least. Otherwise writes would be
/// refused, or would evict keys for the next step of the build.
const RESERVE: i64 = 64;
const RESERVE_BYTES: i64 = 256 << 10;
/// A build that evicts may be ahead of eviction by one of so many parts of the limit.
const AHEAD: i64 = 32;
/// Rule 3 allows one of so many parts of the limit, and so many bytes.
const TOLERANCE: i64 = 10;
const TOLERANCE_BYTES: i64 = 1 << 20;

/// Indexes are small while they take fewer bytes together (rule 4).
const SMALL_BYTES: i64 = 256 << 10;

/// The memory of a node that has a limit, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    /// `maxmemory`.
    pub limit: i64,
    /// What counts for it.
    pub used: i64,
    /// The part of that which indexes take.
    pub of_indexes: i64,
    /// Whether keys are evicted above the limit.
    pub evicts: bool,
    /// Whether the node is a replica that takes its primary's keys, whatever the limit is.
    pub is_copy: bool,
}

/// What some kind of work may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Allowance {
    pub bytes: i64,
    /// Whether no eviction is going to make it more.
    pub is_final: bool,
}

const ENDLESS: Allowance = Allowance { bytes: i64::MAX, is_final: false };

/// What builds may take until the core looks at its memory again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Room {
    build: Allowance,
    rebuild: Allowance,
    /// Whether keys make room for the links of graphs. These belong to documents that are indexed already.
    evicts: bool,
}

impl Default for Room {
    /// Returns the room of a node without a limit.
    fn default() -> Room {
        Room { build: ENDLESS, rebuild: ENDLESS, evicts: false }
    }
}

impl Room {
    /// Returns the room of a node with a limit.
    pub fn of(Usage { limit, used, of_indexes, evicts, is_copy }: Usage) -> Room {
        let up_to =
            |most: i64, is_final| Allowance { bytes: (most - used).max(SMALL_BYTES - of_indexes), is_final };
        let most = limit.saturating_add(limit / TOLERANCE + TOLERANCE_BYTES);
        let reserved = up_to(limit - (limit / RESERVE).max(RESERVE_BYTES), true);
        let ahead = up_to(limit.saturating_add(limit / AHEAD), false);
        let (build, rebuild) = match () {
            // The keys alone exceed the limit, so it is not meant for this data.
            () if is_copy && used - of_indexes > most => (ENDLESS, ENDLESS),
            () if is_copy => (up_to(most, true), up_to(most, true)),
            () if !evicts => (reserved, up_to(most, true)),
            () if of_indexes > limit / 3 * 2 => (reserved, ahead),
            () => (ahead, ahead),
        };
        Room { build, rebuild, evicts: evicts && !is_copy }
    }

    pub(super) fn for_scan(&self, is_rebuild: bool) -> Allowance {
        if is_rebuild {
            self.rebuild
        } else {
            self.build
        }
    }

    pub(super) fn allows_links(&self, is_rebuild: bool) -> bool {
        self.evicts || self.for_scan(is_rebuild).bytes > 0
    }

    /// Notes that a build has taken so many bytes.
    pub(super) fn take(&mut self, bytes: i64) {
        for allowance in [&mut self.build, &mut self.rebuild] {
            allowance.bytes = allowance.bytes.saturating_sub(bytes);
        }
    }

    pub(super) fn make_final(&mut self) {
        (self.build.is_final, self.rebuild.is_final) = (true, true);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_has_fitted_before_goes_beyond_the_limit() {
        let full =
            Usage { limit: 100 << 20, used: 100 << 20, of_indexes: 1 << 20, evicts: false, is_copy: false };
        let go_on = |usage| [false, true].map(|is_rebuild| Room::of(usage).for_scan(is_rebuild).bytes > 0);
        assert_eq!(go_on(full), [false, true]);
        assert_eq!(go_on(Usage { of_indexes: 0, ..full }), [true, true]);
        assert_eq!(go_on(Usage { used: 112 << 20, ..full }), [false, false]);
        assert_eq!(go_on(Usage { evicts: true, ..full }), [true, true]);
        assert_eq!(go_on(Usage { evicts: true, of_indexes: 70 << 20, ..full }), [false, true]);
        let replica = Usage { is_copy: true, used: 120 << 20, ..full };
        assert_eq!(go_on(Usage { of_indexes: 40 << 20, ..replica }), [false, false]);
        assert_eq!(go_on(replica), [true, true]);
    }
}
