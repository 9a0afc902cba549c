//! The one owner of passing memory: what requests take while they are under way, beside the keys that stay.
//!
//! ```text
//!     | keys, indexes, connections | allowance: what is free, or the share | overdraft |
//!                                  '-- queries --------------------------'
//!                                  '-- replies, input and messages --------------------'
//! ```
//!
//! Whatever holds such memory has a [`Claim`]. Its producer asks here whether there is room, and otherwise waits or is refused.
//!
//! 1. Passing memory may use all that the keys leave free. In a full cache it has a *share*, and keys are evicted for no more than that.
//! 2. The buffers of clients have an *overdraft* on top, which lies within what the process may take beyond `maxmemory`.
//! 3. One client at a time has the [`Pass`], and goes on whatever room there is. So a value or a reply of any size gets through, and
//!    clients cannot wait for each other for ever.
//! 4. A reserve is left to modest commands, so that a few slow clients with huge values do not hold up everybody.
//! 5. Without `maxmemory` there is always room.
//!
//! Not here: who waits and who is closed (`node`'s `core/memory/room.rs` and `core/memory/hoarders.rs`).

mod long_kinds;

pub use long_kinds::LongKinds;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64};
use std::sync::Arc;

/// Buffers and replies up to this size need no claim and never wait, bytes.
pub const SMALL: usize = 32 << 10;
/// The share is one of so many parts of `maxmemory`. A small limit has twice that, up to so many bytes.
const SHARE: i64 = 16;
const SMALL_SHARE_BYTES: i64 = 8 << 20;
/// The overdraft is one of so many parts of `maxmemory`, and so many bytes.
const OVERDRAFT: i64 = 32;
const OVERDRAFT_BYTES: i64 = 32 << 20;
/// The reserve, and the most that a modest command takes, are one of so many parts of all room.
const RESERVE: i64 = 8;
const MODEST: i64 = 16;
/// Short replies need no room, so all replies together may take this much more before the node is overdrawn, bytes.
const SLACK_BYTES: i64 = 4 << 20;
/// The room of a node without a limit.
const ENDLESS: i64 = 1 << 60;

/// What a claim holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Use {
    /// The results of a query, a cursor, or the wait of a blocked client for very many keys.
    #[default]
    Query,
    /// Commands that are being received, or have not run.
    Input,
    /// Replies that are not sent, or are about to be made.
    Replies,
    /// Replies that have not reached their connection.
    Travelling,
    /// The input and the replies of the client that has the [`Pass`].
    Oversize,
    /// Messages that some subscriber has not taken. Each counts once.
    Unsent,
    /// Messages on their way to other cores.
    Posted,
    /// The replies of the clients that hold only modest ones. Other claims hold the same bytes.
    Modest,
    /// The buffers of clients for which keys may be evicted, as a tick has found them. Other claims hold the same bytes.
    JudgedBuffers,
    /// The same for unsent messages, as if each subscriber had a copy.
    JudgedUnsent,
}

/// Which commands wait before they begin, because replies that could not wait have taken more than the room.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Overdrawn {
    /// No command waits.
    #[default]
    No,
    /// Commands of [`LongKinds`] wait, unless their keys are modest.
    Room,
    /// Commands of [`LongKinds`] wait, unless their keys are small: the reserve is used up, too.
    Reserve,
    /// Commands of any kind wait, because new kinds keep making long replies. Slow readers are closed to end the wait.
    Far,
}

/// The passing memory of a node.
#[derive(Debug)]
pub struct Passing {
    /// `maxmemory`, or 0.
    limit: AtomicI64,
    /// What the keys leave of it, about.
    free: AtomicI64,
    held: [AtomicI64; Use::JudgedUnsent as usize + 1],
    is_pass_taken: AtomicBool,
    /// Whether a client has asked for the pass in vain since it was taken.
    is_pass_wanted: AtomicBool,
    long_kinds: LongKinds,
    /// How many cores have clients that wait for room.
    waiting: AtomicI64,
    /// For each core, the unsent bytes of its slowest subscriber.
    backlogs: [AtomicI64; u64::BITS as usize],
    /// For each core, the bytes of its largest collection.
    largest: [AtomicI64; u64::BITS as usize],
}

impl Default for Passing {
    fn default() -> Passing {
        Passing {
            limit: 0.into(),
            free: 0.into(),
            held: Default::default(),
            is_pass_taken: false.into(),
            is_pass_wanted: false.into(),
            long_kinds: LongKinds::default(),
            waiting: 0.into(),
            backlogs: std::array::from_fn(|_| 0.into()),
            largest: std::array::from_fn(|_| 0.into()),
        }
    }
}

/// A query has asked for more memory than it may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NoRoom;

impl Passing {
    /// Sets `maxmemory`, and how many bytes of it the keys, indexes and connections take. Small changes write nothing.
    #[inline]
    pub fn set_limit(&self, limit: i64, lasting: i64) {
        let free = (limit - lasting).max(0);
        if self.limit.load(Relaxed) != limit || (self.free.load(Relaxed) - free).abs() > limit / 256 {
            self.free.store(free, Relaxed);
            self.limit.store(limit, Relaxed);
        }
    }

    /// Returns an empty claim for a query or a cursor.
    pub fn claim(self: &Arc<Passing>) -> Claim {
        Claim { owner: Some(Arc::clone(self)), of: Use::Query, bytes: 0 }
    }

    /// Returns the pass, unless another client has it.
    pub fn take_pass(self: &Arc<Passing>) -> Option<Pass> {
        let is_taken = self.is_pass_taken.swap(true, Relaxed);
        self.is_pass_wanted.store(is_taken, Relaxed);
        (!is_taken).then(|| Pass(Arc::clone(self)))
    }

    /// Returns whether another client has asked for the pass since it was taken last.
    pub fn is_pass_wanted(&self) -> bool {
        self.is_pass_wanted.load(Relaxed) && !self.is_pass_free()
    }

    /// Returns how many bytes the claims of one use hold.
    #[inline]
    pub fn held(&self, of: Use) -> i64 {
        self.held[of as usize].load(Relaxed)
    }

    /// Returns how many bytes all claims hold.
    pub fn total(&self) -> i64 {
        self.ordinary() + self.held(Use::Oversize)
    }

    /// Returns for how many bytes keys are evicted, or writes are refused.
    #[inline]
    pub fn counted(&self) -> i64 {
        let (queries, unsent) =
            (self.held(Use::Query), self.held(Use::JudgedUnsent).min(self.held(Use::Unsent)));
        (queries + self.held(Use::JudgedBuffers) + unsent).min(self.share()).max(queries)
    }

    /// Returns how many bytes passing memory may take without the overdraft.
    pub fn allowance(&self) -> i64 {
        self.share().max(self.free.load(Relaxed))
    }

    /// Returns how many bytes passing memory may take with the overdraft.
    pub fn most(&self) -> i64 {
        self.allowance() + self.overdraft()
    }

    /// Returns how many bytes of changes may wait in one place for a disk or a core, before their producers wait.
    pub fn most_in_backlog(&self) -> usize {
        self.most() as usize / 2
    }

    /// Returns how many more bytes replies may take. The number is negative if there are too many.
    pub fn room(&self) -> i64 {
        self.most() - self.ordinary() - self.oversize()
    }

    /// Returns how many more bytes input may take. Commands may wait for long, so they leave half of the room to replies.
    pub fn room_for_input(&self) -> i64 {
        self.room().min(self.most() / 2 - self.held(Use::Input))
    }

    /// Returns the same for the commands of transactions. These also leave what is free, which copies of their values will take.
    pub fn room_for_queues(&self) -> i64 {
        self.room_for_input().min(self.share() + self.overdraft() - self.held(Use::Input))
    }

    /// Returns whether replies that could not wait for room have taken more than there is.
    pub fn is_overdrawn(&self) -> bool {
        self.held(Use::Replies) + self.held(Use::Travelling)
            > self.most() + self.most() / RESERVE + SLACK_BYTES
    }

    /// Returns how far replies have overdrawn their room.
    #[inline]
    pub fn review_overdraft(&self) -> Overdrawn {
        if !self.is_overdrawn() {
            self.long_kinds.handle_repaid();
            return Overdrawn::No;
        }
        let reserve = self.most() / RESERVE;
        match () {
            () if self.long_kinds.unexpected() > 2 * reserve => Overdrawn::Far,
            () if self.held(Use::Modest) + self.held(Use::Travelling) > reserve => Overdrawn::Reserve,
            () => Overdrawn::Room,
        }
    }

    /// Returns the kinds of commands whose replies have been long.
    pub fn long_kinds(&self) -> &LongKinds {
        &self.long_kinds
    }

    /// Notes that a kind of command has made a long reply of so many bytes, which could not wait for room.
    pub fn note_long(&self, kind: u64, bytes: usize) {
        if !self.long_kinds.has(kind) {
            self.long_kinds.add(kind, if self.is_overdrawn() { bytes } else { 0 });
        }
    }

    /// Returns whether replies that send strings by reference take memory of their own, because many of these were replaced.
    pub fn has_orphans(&self) -> bool {
        self.long_kinds.orphaned() > self.most() / RESERVE
    }

    /// Rule 4: returns whether a command that takes so many bytes is modest.
    pub fn is_modest(&self, bytes: usize) -> bool {
        bytes <= (self.most() / MODEST) as usize
    }

    /// Rule 4: returns whether a client that takes `all` bytes for a use gets `more` of them from the reserve. Huge replies do not use
    /// the reserve up, however far they exceed the room.
    pub fn has_reserve_for(&self, of: Use, all: usize, more: usize) -> bool {
        let most = self.most();
        let fits = |held: i64, usual: i64| held + more as i64 <= usual + most / RESERVE;
        let huge = self.held(Use::Replies) - self.held(Use::Modest);
        self.is_modest(all)
            && fits(self.ordinary(), most.max(huge))
            && (of != Use::Input || fits(self.held(of), most / 2))
    }

    /// Returns whether so many messages wait for a busy core that their producers have to wait, too.
    pub fn has_too_many_posted(&self) -> bool {
        self.held(Use::Posted) > self.most() / 2
    }

    /// Returns whether subscribers that have stopped reading cost keys.
    pub fn has_many_unsent(&self) -> bool {
        self.held(Use::Unsent) > self.allowance() / 2 && self.total() > self.allowance()
    }

    /// Returns whether the slowest subscribers have to be closed at once.
    pub fn has_too_many_unsent(&self) -> bool {
        self.held(Use::Unsent) > self.most() / 2 && self.room() < 0
    }

    /// Returns whether a client of any core waits for room.
    pub fn is_awaited(&self) -> bool {
        self.waiting_cores() > 0
    }

    /// Returns how many cores have clients that wait for room.
    pub fn waiting_cores(&self) -> i64 {
        self.waiting.load(Relaxed)
    }

    /// Returns whether no client has the pass.
    pub fn is_pass_free(&self) -> bool {
        !self.is_pass_taken.load(Relaxed)
    }

    /// Sets the bytes of a core's largest collection, and returns those of the node's.
    pub fn exchange_largest(&self, core: u8, bytes: usize) -> usize {
        self.largest[usize::from(core)].store(bytes as i64, Relaxed);
        self.largest.iter().map(|bytes| bytes.load(Relaxed)).max().unwrap_or(0) as usize
    }

    /// Notes that a core has got clients that wait for room, or has none any more.
    pub fn note_waiting(&self, has_some: bool) {
        self.waiting.fetch_add(if has_some { 1 } else { -1 }, Relaxed);
    }

    /// Sets how many bytes the slowest subscriber of a core has not taken.
    pub fn set_backlog(&self, core: u8, bytes: usize) {
        self.backlogs[usize::from(core)].store(bytes as i64, Relaxed);
    }

    /// Returns how many bytes the slowest subscriber of the node has not taken.
    pub fn longest_backlog(&self) -> usize {
        self.backlogs.iter().map(|bytes| bytes.load(Relaxed)).max().unwrap_or(0) as usize
    }

    /// Rule 1: returns how many bytes passing memory may take of a full cache.
    #[inline]
    pub(crate) fn share(&self) -> i64 {
        match self.limit.load(Relaxed) {
            0 => ENDLESS,
            limit => (limit / SHARE).max((2 * limit / SHARE).min(SMALL_SHARE_BYTES)),
        }
    }

    fn overdraft(&self) -> i64 {
        self.limit.load(Relaxed) / OVERDRAFT + OVERDRAFT_BYTES
    }

    fn ordinary(&self) -> i64 {
        [Use::Query, Use::Input, Use::Replies, Use::Travelling, Use::Unsent, Use::Posted]
            .map(|of| self.held(of))
            .iter()
            .sum()
    }

    /// Returns the room that the client with the pass takes from the others. It always leaves them some.
    fn oversize(&self) -> i64 {
        self.held(Use::Oversize).min(self.most() / 4 * 3)
    }
}

/// Some bytes of passing memory. They are given back when the claim is dropped.
#[derive(Debug, Default)]
pub struct Claim {
    owner: Option<Arc<Passing>>,
    of: Use,
    bytes: usize,
}

impl Claim {
    /// Returns how many bytes the claim holds.
    #[inline]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Makes a query's claim hold so many bytes. Fails, and changes nothing, if it grows beyond the allowance. Queries always have
    /// the share, whatever the buffers of clients take.
    pub fn resize(&mut self, bytes: usize) -> Result<(), NoRoom> {
        let more = i64::try_from(bytes).unwrap_or(ENDLESS).min(ENDLESS) - self.bytes as i64;
        if let Some(owner) = self.owner.as_ref().filter(|_| more > 0) {
            if owner.held(Use::Query) + more > owner.share() && owner.total() + more > owner.allowance() {
                return Err(NoRoom);
            }
        }
        self.set(bytes);
        Ok(())
    }

    /// Makes the claim hold so many bytes for a use, whether there is room or not.
    #[inline]
    pub fn hold(&mut self, owner: &Arc<Passing>, of: Use, bytes: usize) {
        if bytes == self.bytes && (of == self.of || bytes == 0) {
            return;
        }
        if of != self.of {
            self.set(0);
            self.of = of;
        }
        self.owner.get_or_insert_with(|| Arc::clone(owner));
        self.set(bytes);
    }

    fn set(&mut self, bytes: usize) {
        let more = bytes as i64 - std::mem::replace(&mut self.bytes, bytes) as i64;
        if let Some(owner) = self.owner.as_ref().filter(|_| more != 0) {
            owner.held[self.of as usize].fetch_add(more, Relaxed);
        }
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.set(0);
    }
}

/// The right of one client to take more than there is room for. It is given back when it is dropped.
#[derive(Debug)]
pub struct Pass(Arc<Passing>);

impl Drop for Pass {
    fn drop(&mut self) {
        self.0.is_pass_taken.store(false, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: usize = 1 << 20;

    fn node(limit_mb: i64, lasting_mb: i64) -> Arc<Passing> {
        let passing = Arc::new(Passing::default());
        passing.set_limit(limit_mb << 20, lasting_mb << 20);
        passing
    }

    fn holding(passing: &Arc<Passing>, of: Use, bytes: usize) -> Claim {
        let mut claim = Claim::default();
        claim.hold(passing, of, bytes);
        claim
    }

    #[test]
    fn queries_get_what_is_free_or_the_share() {
        for (lasting_mb, most_mb) in [(100, 924), (1024, 64), (2000, 64)] {
            let passing = node(1024, lasting_mb);
            let (mut first, mut second) = (passing.claim(), passing.claim());
            assert_eq!(first.resize(most_mb * MB), Ok(()));
            assert_eq!((second.resize(1), second.bytes()), (Err(NoRoom), 0));
            assert_eq!(passing.counted(), (most_mb * MB) as i64);
            drop(first);
            assert_eq!((second.resize(1), second.resize(usize::MAX)), (Ok(()), Err(NoRoom)));
        }
        assert_eq!(node(0, 5000).claim().resize(1 << 40), Ok(()));
    }

    #[test]
    fn buffers_cost_no_more_keys_than_the_share_and_leave_it_to_queries() {
        let passing = node(1024, 1024);
        let _claims = [Use::Replies, Use::JudgedBuffers].map(|of| holding(&passing, of, 500 * MB));
        assert_eq!(passing.counted(), 64 << 20);
        assert!(passing.is_overdrawn() && passing.room() < 0);
        assert_eq!(passing.claim().resize(64 * MB), Ok(()));
    }

    #[test]
    fn a_message_for_many_subscribers_counts_once() {
        let passing = node(1024, 1024);
        let _claims = [holding(&passing, Use::Unsent, MB), holding(&passing, Use::JudgedUnsent, 100 * MB)];
        assert_eq!((passing.counted(), passing.total()), (1 << 20, 1 << 20));
    }

    #[test]
    fn huge_values_leave_the_reserve_to_modest_ones() {
        let passing = node(100, 100);
        let most = passing.most() as usize;
        let _claims = [(Use::Input, most / 2), (Use::Replies, most / 2), (Use::Oversize, most)]
            .map(|(of, bytes)| holding(&passing, of, bytes));
        assert!(passing.room() < 0 && !passing.is_overdrawn());
        for of in [Use::Input, Use::Replies] {
            assert!(passing.has_reserve_for(of, MB, MB) && !passing.has_reserve_for(of, 5 * MB, MB));
        }
    }

    #[test]
    fn one_client_has_the_pass_and_leaves_room_to_the_others() {
        let passing = node(64, 64);
        let pass = passing.take_pass();
        assert!(pass.is_some() && passing.take_pass().is_none());
        let mut claim = holding(&passing, Use::Replies, 900 * MB);
        claim.hold(&passing, Use::Oversize, 900 * MB);
        assert_eq!((passing.room(), passing.is_overdrawn()), (passing.most() / 4, false));
        drop((pass, claim));
        assert!(passing.take_pass().is_some() && passing.total() == 0);
    }
}
