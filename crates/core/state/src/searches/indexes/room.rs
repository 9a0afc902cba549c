//! How much memory the builds of indexes may take under `maxmemory`.
//!
//! 1. A build pauses short of the limit, and goes on when there is room. Changes of keys are always indexed: the limit holds for their
//!    commands.
//! 2. Under an eviction policy, keys make room for a build, until indexes have two thirds of the limit. Keys with an expiry may
//!    run out. So under a volatile policy they are evicted ahead of the build, which stays short of the limit.
//! 3. What is built again, as after a start, has fitted before. It may take a little more than the limit, since it is never the same
//!    to the byte. It may have fitted on fewer cores, so what the slices repeat comes on top. The same holds for the builds of a
//!    replica, whose primary decides what fits.
//! 4. Small indexes are built in a full node, too. One shard that lacks a few kilobytes would fail the queries of all.

use super::IndexStatus;

/// A build that cannot evict leaves one of so many parts of the limit free, and so many bytes at least. Otherwise writes would be
/// refused, or would evict keys for the next step of the build.
const RESERVE: i64 = 64;
const RESERVE_BYTES: i64 = 256 << 10;
/// A build that evicts may be ahead of eviction by one of so many parts of the limit.
const AHEAD: i64 = 32;
/// Under a volatile policy, eviction is ahead of a build by one of so many parts.
const LEAD: i64 = 64;
/// Rule 3 allows one of so many parts of the limit, and so many bytes.
const TOLERANCE: i64 = 10;
const TOLERANCE_BYTES: i64 = 1 << 20;
/// The most repeated bytes that a replica allows for a new index, which may not fit into its primary either.
const REPEATED_BYTES: i64 = 64 << 20;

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
    /// The part of that which they would not take on one core.
    pub repeated: i64,
    /// The memory of the container or the machine.
    pub available: i64,
    /// Whether keys are evicted above the limit.
    pub evicts: bool,
    /// Whether the policy evicts only keys with an expiry.
    pub only_volatile: bool,
    /// [`IndexStatus::lacks_victims`].
    pub lacks_victims: bool,
    /// Whether the node is a replica that takes its primary's keys, whatever the limit is.
    pub is_copy: bool,
}

/// What an index takes memory for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    /// The build that follows FT.CREATE or FT.ALTER.
    FirstBuild,
    /// A build of keys that were indexed before, here or on the primary.
    Rebuild,
    /// The changes of keys, after the end of a build.
    Writes,
}

impl Purpose {
    pub const ALL: [Purpose; 3] = [Purpose::FirstBuild, Purpose::Rebuild, Purpose::Writes];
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
    only_volatile: bool,
    reserve: i64,
}

impl Default for Room {
    /// Returns the room of a node without a limit.
    fn default() -> Room {
        Room { build: ENDLESS, rebuild: ENDLESS, evicts: false, only_volatile: false, reserve: i64::MAX }
    }
}

fn reserve(limit: i64) -> i64 {
    (limit / RESERVE).max(RESERVE_BYTES)
}

/// Returns whether indexes are so large that no key is evicted for a further scan (rule 2).
fn are_large(of_indexes: i64, limit: i64) -> bool {
    of_indexes > limit / 3 * 2
}

impl Room {
    /// Returns the room of a node with a limit.
    pub fn of(usage: Usage) -> Room {
        let Usage { limit, used, of_indexes, repeated, evicts, only_volatile, is_copy, .. } = usage;
        let up_to =
            |most: i64, is_final| Allowance { bytes: (most - used).max(SMALL_BYTES - of_indexes), is_final };
        let most = limit.saturating_add(limit / TOLERANCE + TOLERANCE_BYTES);
        // A paused index is better than a node that the kernel ends at each start.
        let tolerated = |more| up_to(most.saturating_add(more).min(usage.available / 8 * 7).max(most), true);
        let reserved = up_to(
            limit - reserve(limit),
            !only_volatile || usage.lacks_victims || are_large(of_indexes, limit),
        );
        let ahead = up_to(limit.saturating_add(limit / AHEAD), false);
        let (build, rebuild) = match () {
            // The keys alone exceed the limit, so it is not meant for this data.
            () if is_copy && used - of_indexes > most => (ENDLESS, ENDLESS),
            () if is_copy => (tolerated(repeated.min(REPEATED_BYTES)), tolerated(repeated)),
            () if !evicts => (reserved, tolerated(repeated)),
            () if only_volatile || are_large(of_indexes, limit) => (reserved, ahead),
            () => (ahead, ahead),
        };
        Room { build, rebuild, evicts: evicts && !is_copy, only_volatile, reserve: reserve(limit) }
    }

    /// Returns how many bytes below the limit a volatile policy has to keep free for builds (rule 2).
    #[inline]
    pub fn headroom(status: &IndexStatus, limit: i64) -> i64 {
        let is_needed = status.has_first_build()
            && status.memory() >= SMALL_BYTES
            && !(status.has_first_scan() && are_large(status.memory(), limit));
        if is_needed { reserve(limit) + limit / LEAD } else { 0 }
    }

    pub(super) fn allowance(&self, purpose: Purpose) -> Allowance {
        match purpose {
            Purpose::Rebuild => self.rebuild,
            Purpose::FirstBuild | Purpose::Writes => self.build,
        }
    }

    /// Returns after how many bytes a step ends, on a node with so many slices. The other cores take from the same room, and learn of
    /// a step only at the end of its turn. So the two steps that each core may do in a turn have to fit into the reserve together.
    pub(super) fn for_step(&self, slices: u8) -> i64 {
        self.reserve / 2 / i64::from(slices)
    }

    pub(super) fn allows_links(&self, purpose: Purpose) -> bool {
        self.evicts && !(self.only_volatile && purpose == Purpose::FirstBuild)
            || self.allowance(purpose).bytes > 0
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
        let full = Usage {
            limit: 100 << 20,
            used: 100 << 20,
            of_indexes: 1 << 20,
            repeated: 0,
            available: 1 << 30,
            evicts: false,
            only_volatile: false,
            lacks_victims: false,
            is_copy: false,
        };
        let go_on = |usage| {
            [Purpose::FirstBuild, Purpose::Rebuild]
                .map(|purpose| Room::of(usage).allowance(purpose).bytes > 0)
        };
        assert_eq!(go_on(full), [false, true]);
        assert_eq!(go_on(Usage { of_indexes: 0, ..full }), [true, true]);
        assert_eq!(go_on(Usage { used: 112 << 20, ..full }), [false, false]);
        assert_eq!(go_on(Usage { evicts: true, ..full }), [true, true]);
        assert_eq!(go_on(Usage { evicts: true, of_indexes: 70 << 20, ..full }), [false, true]);
        assert_eq!(go_on(Usage { evicts: true, only_volatile: true, ..full }), [false, true]);
        let on_more_cores = Usage { used: 140 << 20, of_indexes: 60 << 20, repeated: 40 << 20, ..full };
        assert_eq!(go_on(on_more_cores), [false, true]);
        assert_eq!(go_on(Usage { available: 150 << 20, ..on_more_cores }), [false, false]);
        let replica = Usage { is_copy: true, used: 120 << 20, ..full };
        assert_eq!(go_on(Usage { of_indexes: 40 << 20, ..replica }), [false, false]);
        assert_eq!(go_on(replica), [true, true]);
    }
}
