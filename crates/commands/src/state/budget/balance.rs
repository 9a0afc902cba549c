//! The rule of the buffer budget, as a function of the node's figures.
//!
//! ```text
//!     | keys | free memory, or what a cache evicts | half of the overdraft | a quarter | a quarter |
//!                                            large replies wait here --^           ^           ^-- the hard limit
//!                                                  medium replies wait here -------'
//! ```
//!
//! 1. Buffers use the memory that the keys leave free, and an *overdraft* on top of `maxmemory`.
//! 2. Beyond half of the overdraft, a cache evicts keys for them: for replies up to its *share*, and with input up to a quarter of
//!    `maxmemory`, or until the hard limit is half of it. Without eviction, input and popped data count for `maxmemory` like keys.
//! 3. Input never waits. Replies wait only for memory that other replies give back, so that each wait can end.
//! 4. The largest command and the largest reply do not count for any limit, so a value of any size gets through.

/// Buffers and replies up to this size have no claim and never wait, bytes.
pub const SMALL: usize = 32 << 10;
/// A client that holds no more is never closed for the budget, bytes.
pub const LITTLE: usize = 64 << 10;
/// Replies up to this size go on for longer than larger ones, bytes.
pub const MEDIUM: usize = 1 << 20;
/// The share is one of so many parts of `maxmemory`. A small limit has twice that, up to so many bytes.
const SHARE: i64 = 16;
const SMALL_SHARE_BYTES: i64 = 8 << 20;
/// The free memory of a node without a limit.
pub(super) const ENDLESS: i64 = 1 << 60;

/// What a node does at `maxmemory`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhenFull {
    /// It refuses writes.
    Refuses,
    /// It evicts keys.
    Evicts,
    /// It has an eviction policy, but may evict no key at present.
    HasNoVictims,
}

impl WhenFull {
    pub(super) const ALL: [WhenFull; 3] = [WhenFull::Refuses, WhenFull::Evicts, WhenFull::HasNoVictims];
}

/// The settings of the budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// `maxmemory`, or 0.
    pub maxmemory: i64,
    /// The bytes that buffers may take on top of it.
    pub overdraft: i64,
    /// What the node does there.
    pub when_full: WhenFull,
}

/// Which pops and scripts wait before they begin. Their replies cannot be made twice, so they cannot wait afterwards.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Overdrawn {
    /// None waits.
    #[default]
    No,
    /// Those wait whose replies may be larger than [`MEDIUM`].
    Large,
    /// Those wait whose replies may be larger than [`SMALL`].
    Medium,
}

/// The figures of the budget at one moment, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Balance {
    pub(super) limits: Limits,
    pub(super) free: i64,
    /// What queries and cursors take.
    pub queries: i64,
    pub(super) input: i64,
    /// All unsent replies and messages, and the part of them that has popped data.
    pub(super) replies: i64,
    pub(super) popped: i64,
    pub(super) largest_command: i64,
    /// The largest reply, or 0 if every client holds little.
    pub largest_reply: i64,
}

impl Balance {
    /// Returns for how many bytes keys are evicted, or writes are refused.
    #[inline]
    pub fn counted(&self) -> i64 {
        match self.limits.when_full {
            WhenFull::Refuses => self.queries + self.input + self.popped,
            WhenFull::Evicts | WhenFull::HasNoVictims => self.queries + self.wanted_of_keys(),
        }
    }

    /// Returns how many bytes queries and replies may take of a full cache.
    #[inline]
    pub fn share(&self) -> i64 {
        match self.limits.maxmemory {
            0 => ENDLESS,
            limit => (limit / SHARE).max((2 * limit / SHARE).min(SMALL_SHARE_BYTES)),
        }
    }

    /// Returns how many bytes queries may take.
    #[inline]
    pub fn allowance(&self) -> i64 {
        self.share().max(self.free)
    }

    /// Returns how many bytes one request may make of little data, as by repeating a value.
    #[inline]
    pub fn most(&self) -> i64 {
        self.allowance() + self.half()
    }

    /// Returns how many bytes of changes or messages may wait in one place for a disk or a core, before their producers wait.
    pub fn most_in_backlog(&self) -> usize {
        self.most() as usize / 2
    }

    /// Returns whether buffers take half of what they have without eviction. Clients then get smaller ones.
    #[inline]
    pub fn is_tight(&self) -> bool {
        self.input + self.replies > (self.free + self.half()) / 2
    }

    /// Returns how many more bytes large replies may take. The number is negative if they have too many.
    #[inline]
    pub fn room_for_replies(&self) -> i64 {
        self.most_of_replies() - (self.replies - self.largest_reply).max(0)
    }

    /// Returns how long the reply of a read may be that has not waited its turn, on each of so many `cores`. It leaves as much to
    /// those that wait.
    #[inline]
    pub fn longest_reply(&self, cores: u8) -> usize {
        let part = |room: i64| (room.max(0) / 2 / i64::from(cores.max(1))) as usize;
        let room = self.room_for_replies();
        part(room).max(part(room + self.half() / 2).min(MEDIUM))
    }

    /// Returns how long the reply of the read may be that has waited longest.
    pub fn longest_reply_of_first(&self) -> usize {
        let room = self.room_for_replies();
        let medium_fits = room + self.half() / 2 >= 0;
        // Nothing but its own end would give back what the little holders have. And medium replies must not keep large ones out.
        let is_lone = self.largest_reply == 0 || self.largest_reply <= MEDIUM as i64 && medium_fits;
        match is_lone || self.replies <= self.most_of_replies() {
            true => usize::MAX,
            false => (room.max(0) as usize).max(if medium_fits { MEDIUM } else { 0 }),
        }
    }

    /// Returns which pops and scripts wait. They do so a little later than reads, or a steady load of reads would keep them out.
    #[inline]
    pub fn overdrawn(&self) -> Overdrawn {
        let room = self.room_for_replies();
        match () {
            () if room + self.half() / 4 >= 0 || self.largest_reply == 0 => Overdrawn::No,
            () if room + self.half() / 2 >= 0 => Overdrawn::Large,
            () => Overdrawn::Medium,
        }
    }

    /// Returns by how many bytes the buffers exceed the hard limit, without the largest command and the largest reply.
    pub fn excess(&self) -> i64 {
        (self.input - self.largest_command).max(0) + (self.replies - self.largest_reply).max(0)
            - self.hard_limit()
    }

    /// Returns whether the buffers exceed the hard limit, if these two count.
    pub fn is_exceeded(&self) -> bool {
        self.input + self.replies > self.hard_limit()
    }

    fn hard_limit(&self) -> i64 {
        (self.free - self.queries).max(self.if_evicting(self.wanted_of_keys())) + self.limits.overdraft
    }

    #[inline]
    fn most_of_replies(&self) -> i64 {
        let within = (self.free - self.queries).max(self.if_evicting(self.share()));
        (within - self.input).max(0) + self.half()
    }

    /// Rule 2: returns how many bytes a cache gives up for buffers.
    #[inline]
    fn wanted_of_keys(&self) -> i64 {
        let buffers = self.input + self.replies.min(self.share() + self.half());
        let Limits { maxmemory, overdraft, .. } = self.limits;
        (buffers - self.half()).clamp(0, (maxmemory / 4).max(maxmemory / 2 - overdraft))
    }

    #[inline]
    fn if_evicting(&self, bytes: i64) -> i64 {
        bytes * i64::from(self.limits.when_full == WhenFull::Evicts)
    }

    #[inline]
    fn half(&self) -> i64 {
        self.limits.overdraft / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: i64 = 1 << 20;

    /// Returns the balance of a full node of 1 GB without buffers. Its share is 64 MB.
    fn full(when_full: WhenFull) -> Balance {
        Balance {
            limits: Limits { maxmemory: 1024 * MB, overdraft: 128 * MB, when_full },
            free: 0,
            queries: 0,
            input: 0,
            replies: 0,
            popped: 0,
            largest_command: 0,
            largest_reply: 0,
        }
    }

    fn with_replies(all_mb: i64, largest_mb: i64) -> Balance {
        Balance { replies: all_mb * MB, largest_reply: largest_mb * MB, ..full(WhenFull::Evicts) }
    }

    #[test]
    fn a_cache_evicts_less_than_half_for_input_and_its_share_for_replies() {
        let for_input = |mb| Balance { input: mb * MB, ..full(WhenFull::Evicts) }.counted() / MB;
        assert_eq!([64, 100, 320, 900].map(for_input), [0, 36, 256, 384]);
        assert_eq!([64, 100, 900].map(|mb| with_replies(mb, 5).counted() / MB), [0, 36, 64]);
    }

    #[test]
    fn without_eviction_only_input_and_popped_data_refuse_writes() {
        let node = Balance { input: 3 * MB, replies: 500 * MB, popped: 400 * MB, ..full(WhenFull::Refuses) };
        assert_eq!(node.counted(), 403 * MB);
    }

    #[test]
    fn the_hard_limit_spares_the_largest_command_and_the_largest_reply() {
        let excess = |when_full, free_mb, input_mb| {
            let (free, input) = (free_mb * MB, input_mb * MB);
            Balance { free, input, largest_command: 500 * MB, ..full(when_full) }.excess() / MB
        };
        assert_eq!([excess(WhenFull::Evicts, 0, 1012), excess(WhenFull::Evicts, 600, 1228)], [0, 0]);
        assert_eq!([WhenFull::Refuses, WhenFull::HasNoVictims].map(|it| excess(it, 0, 629)), [1, 1]);
        assert!(with_replies(900, 800).excess() < 0 && with_replies(900, 800).is_exceeded());
    }

    #[test]
    fn large_reads_wait_first_then_pops_then_medium_ones_and_all_before_the_hard_limit() {
        let state = |all_mb| {
            let node = with_replies(all_mb, 5);
            assert!(node.excess() < 0);
            (node.longest_reply_of_first(), node.overdrawn())
        };
        assert_eq!(state(128), (usize::MAX, Overdrawn::No));
        assert_eq!(state(140), (MEDIUM, Overdrawn::No));
        assert_eq!(state(160), (MEDIUM, Overdrawn::Large));
        assert_eq!(state(170), (0, Overdrawn::Medium));
    }

    #[test]
    fn a_lone_huge_reply_holds_up_only_other_huge_ones() {
        let node = with_replies(900, 900);
        assert_eq!((node.longest_reply_of_first(), node.longest_reply(4)), (128 << 20, 16 << 20));
        assert_eq!(node.overdrawn(), Overdrawn::No);
    }

    #[test]
    fn neither_input_nor_smaller_replies_keep_a_large_reply_out() {
        let uploads = Balance { input: 900 * MB, ..with_replies(60, 5) };
        for node in [uploads, with_replies(150, 1), with_replies(900, 0)] {
            assert_eq!(node.longest_reply_of_first(), usize::MAX);
        }
    }
}
