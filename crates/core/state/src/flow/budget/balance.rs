//! The rule of the buffer budget, as a function of the node's figures.
//!
//! ```text
//!     | keys | free memory, or the share | half of the overdraft | what else a cache may evict | a quarter | a quarter |
//!                                     large replies wait here --^              all long replies wait here --^           ^-- the hard limit
//! ```
//!
//! 1. Buffers use the memory that the keys leave free, and an *overdraft* on top of `maxmemory`.
//! 2. Before the overdraft is used up, a cache evicts keys for them, up to a quarter of `maxmemory` or until the hard limit is half of it.
//!    Without eviction, input and popped data count for `maxmemory` like keys.
//! 3. Input never waits. Large replies wait before they cost a cache more than its *share*. Those go on that are far smaller than what
//!    fills the budget, and all do when the wait has stood still for long.
//! 4. Replies wait only for memory that other replies give back, so that each wait can end.
//! 5. The largest command and the largest reply do not count for any limit, so a value of any size gets through.

/// Buffers and replies up to this size have no claim and never wait, bytes.
pub const SMALL: usize = 32 << 10;
/// A client that holds no more is never closed for the budget, bytes.
pub const LITTLE: usize = 64 << 10;
/// Rule 3: a reply is far smaller if the largest holder has so many times as much.
const FAR_SMALLER: i64 = 4;
/// The share is one of so many parts of `maxmemory`. A small limit has twice that, up to so many bytes.
const SHARE: i64 = 16;
const SMALL_SHARE_BYTES: i64 = 8 << 20;
/// The free memory of a node without a limit.
pub(super) const ENDLESS: i64 = 1 << 60;

/// What a node does at `maxmemory`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhenFull {
    /// The node refuses writes.
    Refuses,
    /// The node evicts keys.
    Evicts,
    /// The node has an eviction policy, but may evict no key at present.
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
    /// A command waits if its reply may be larger than [`Balance::far_smaller`].
    Large,
    /// A command waits if its reply may be larger than [`SMALL`].
    All,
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
    pub(super) largest_reply: i64,
    /// The most replies and messages that one client holds, or 0 if every client holds little.
    pub largest_holder: i64,
    /// Whether the wait for memory has stood still for long.
    pub(super) is_overdue: bool,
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
        if self.is_overdue { self.room_for_smaller() } else { self.room_within(self.share()) }
    }

    /// Returns the same for the replies that are far smaller.
    #[inline]
    pub fn room_for_smaller(&self) -> i64 {
        self.room_within(self.most_evicted()) + self.half() / 2
    }

    /// Rule 3: returns up to how many bytes a reply is far smaller than what fills the budget.
    #[inline]
    pub fn far_smaller(&self) -> usize {
        (self.largest_holder / FAR_SMALLER) as usize
    }

    /// Returns how long the reply of a read may be that has not waited its turn, on each of so many `cores`. It leaves as much to
    /// those that wait.
    #[inline]
    pub fn longest_reply(&self, cores: u8) -> usize {
        let part = |room: i64| (room.max(0) / 2 / i64::from(cores.max(1))) as usize;
        part(self.room_for_replies()).max(part(self.room_for_smaller()).min(self.far_smaller()))
    }

    /// Returns whether the read that has waited longest may make its reply of so many `bytes`.
    pub fn lets_first_go(&self, bytes: usize) -> bool {
        let (room, has_more) = (self.room_for_replies(), self.room_for_smaller() >= 0);
        // Nothing but its own end would give back what the little holders have. And far smaller replies must not keep a large one out.
        let is_lone =
            self.largest_holder == 0 || has_more && bytes as i64 >= FAR_SMALLER * self.largest_holder;
        is_lone || room >= self.largest_reply.min(bytes as i64) || has_more && bytes <= self.far_smaller()
    }

    /// Returns which pops and scripts wait. They do so a little later than reads, or a steady load of reads would keep them out.
    #[inline]
    pub fn overdrawn(&self) -> Overdrawn {
        match () {
            () if self.largest_holder == 0 => Overdrawn::No,
            () if self.room_for_smaller() < 0 => Overdrawn::All,
            () if self.room_for_replies() + self.half() / 4 < 0 => Overdrawn::Large,
            () => Overdrawn::No,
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

    /// Returns how many more bytes replies may take, if a cache gives up so many for them.
    #[inline]
    fn room_within(&self, evicted: i64) -> i64 {
        let within = (self.free - self.queries).max(self.if_evicting(evicted));
        (within - self.input).max(0) + self.half() - (self.replies - self.largest_reply).max(0)
    }

    /// Rule 2: returns how many bytes a cache gives up for buffers.
    #[inline]
    fn wanted_of_keys(&self) -> i64 {
        // Replies evict only beyond the point at which scripts wait. Otherwise each one would free the memory that lets the next one in.
        let replies = (self.replies - self.half() / 2).max(0);
        // The largest reply costs the share at most.
        let replies = replies.min(self.share() + self.half()).max(replies - self.largest_reply);
        // Popped data was a key a moment ago, so new keys must not take its memory.
        let most = self.most_evicted() + (self.popped - self.limits.overdraft).max(0);
        (self.input + replies - self.half()).clamp(0, most)
    }

    #[inline]
    fn most_evicted(&self) -> i64 {
        let Limits { maxmemory, overdraft, .. } = self.limits;
        (maxmemory / 4).max(maxmemory / 2 - overdraft)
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
            largest_holder: 0,
            is_overdue: false,
        }
    }

    fn with_replies(all_mb: i64, largest_mb: i64) -> Balance {
        let (replies, largest) = (all_mb * MB, largest_mb * MB);
        Balance { replies, largest_reply: largest, largest_holder: largest, ..full(WhenFull::Evicts) }
    }

    #[test]
    fn a_cache_evicts_less_than_half_for_buffers_and_its_share_for_the_largest_reply() {
        let for_input = |mb| Balance { input: mb * MB, ..full(WhenFull::Evicts) }.counted() / MB;
        assert_eq!([64, 100, 320, 900].map(for_input), [0, 36, 256, 384]);
        assert_eq!([96, 132, 357, 900].map(|mb| with_replies(mb, 5).counted() / MB), [0, 36, 256, 384]);
        assert_eq!(with_replies(900, 900).counted(), 64 * MB);
    }

    #[test]
    fn a_cache_keeps_the_memory_of_popped_data() {
        assert!(Balance { popped: 900 * MB, ..with_replies(900, 10) }.excess() < 0);
        let beside_uploads = Balance { input: 900 * MB, popped: 100 * MB, ..with_replies(100, 10) };
        assert_eq!(beside_uploads.counted(), 384 * MB);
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
    fn large_reads_wait_first_then_pops_then_smaller_ones_and_all_before_the_hard_limit() {
        let state = |all_mb| {
            let node = with_replies(all_mb, 8);
            assert!(node.excess() < 0);
            (node.lets_first_go(8 << 20), node.overdrawn(), node.lets_first_go(2 << 20))
        };
        assert_eq!(state(128), (true, Overdrawn::No, true));
        assert_eq!(state(140), (false, Overdrawn::No, true));
        assert_eq!(state(480), (false, Overdrawn::Large, true));
        assert_eq!(state(500), (false, Overdrawn::All, false));
    }

    #[test]
    fn a_wait_that_stands_still_costs_keys_before_it_costs_clients() {
        let goes_on =
            |all_mb| Balance { is_overdue: true, ..with_replies(all_mb, 20) }.lets_first_go(20 << 20);
        assert_eq!([140, 480, 500].map(goes_on), [true, true, false]);
    }

    #[test]
    fn a_lone_huge_reply_holds_up_only_other_huge_ones() {
        let node = with_replies(900, 900);
        assert_eq!([225, 226].map(|mb| node.lets_first_go(mb << 20)), [true, false]);
        assert_eq!((node.longest_reply(4), node.overdrawn()), (60 << 20, Overdrawn::No));
    }

    #[test]
    fn neither_input_nor_smaller_replies_keep_a_large_reply_out() {
        let uploads = Balance { input: 900 * MB, ..with_replies(60, 5) };
        for node in [uploads, with_replies(150, 1), with_replies(900, 0)] {
            assert!(node.lets_first_go(700 << 20));
        }
    }
}
