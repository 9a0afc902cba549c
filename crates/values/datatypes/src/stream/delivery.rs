//! Deliveries to the consumers of a group: new entries, their own pending ones, and those that other consumers left.
//!
//! ```text
//!     XREADGROUP >     entries above the group's last id   -> pending with this consumer, delivered once
//!     XREADGROUP id    this consumer's pending entries     -> delivered once more; of a deleted one the id alone
//!     .. with CLAIM    first those that are idle too long  -> pending with this consumer; a deleted one is passed over
//!     XCLAIM           the ids that are asked for          -> pending with this consumer; a deleted one is removed
//!     XAUTOCLAIM       the group's pending entries         -> the same, if they were idle for long enough
//! ```
//!
//! 1. The visitor (a closure) gets each entry in the order of the reply, with its delivery: as it is pending from then
//!    on, or as it was if the entry is gone. The commands for replicas are written from that (XCLAIM with the exact
//!    time and count of the delivery).
//! 2. An entry that is pending already may be delivered as new, after XGROUP SETID went back. It then belongs to the
//!    new consumer, and counts as delivered once.
//! 3. The consumer must have been noted before (`Group::see_consumer`). It only counts as active if it gets something.
//! 4. XCLAIM and XAUTOCLAIM take a released entry, whatever idle time they ask for.
//!
//! Not here: waiting for new entries.

use super::StreamLarge;
use super::group::{ConsumerId, Delivery, Pending};
use super::id::StreamId;
use super::node::Entry;
use super::range::Entries;

/// The result of reading new entries.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Delivered {
    /// The number of delivered entries.
    pub entries: usize,
    /// Whether the last id and the read counter of the group have changed. With NOACK, replicas get them by XGROUP
    /// SETID.
    pub moved: bool,
}

/// The options of a claim.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Claim {
    /// Only entries that have been idle for so many milliseconds are claimed.
    pub min_idle: i64,
    /// The time at which the entries count as delivered. It is now if not given, or if it is not a time up to now.
    pub delivery_time: Option<i64>,
    /// How often the entries count as delivered. If not given, it is once more than before.
    pub retry_count: Option<u64>,
    /// Whether entries that are not pending become so.
    pub force: bool,
    /// Whether only ids are wanted, which does not count as a delivery.
    pub just_id: bool,
}

/// The result of claiming a pending entry.
#[derive(Clone, Debug)]
pub enum Claimed<'a> {
    /// The entry belongs to the consumer from now on.
    Moved {
        /// The delivery as it is after the claim.
        delivery: Delivery<'a>,
        /// The entry.
        entry: Entry<'a>,
    },
    /// The stream no longer has the entry, so it is not pending any more.
    Gone {
        /// The delivery as it was before.
        delivery: Delivery<'a>,
    },
}

/// An entry that XREADGROUP with CLAIM has taken over.
#[derive(Clone, Debug)]
pub struct Reclaimed<'a> {
    /// The entry.
    pub entry: Entry<'a>,
    /// The delivery as it is from now on.
    pub delivery: Delivery<'a>,
    /// For how many milliseconds the entry was idle.
    pub idle: i64,
    /// How often it was delivered before.
    pub earlier: u64,
}

impl StreamLarge {
    /// Delivers the entries above the group's last id, at most `count` of them, or all if that is 0 (XREADGROUP with
    /// `>`).
    pub fn read_new<'a>(
        &'a mut self,
        group: &[u8],
        consumer: ConsumerId,
        count: usize,
        no_ack: bool,
        now: i64,
        mut visit: impl FnMut(Entry<'a>),
    ) -> Delivered {
        let mut read = Delivered::default();
        let StreamLarge { nodes, counters, groups, groups_heap, .. } = self;
        let Some(group) = groups.get_mut(group) else { return read };
        let Some(start) = group.last_id().next() else { return read };
        let before = group.memory();
        let most = if count == 0 { usize::MAX } else { count };
        for entry in Entries::new(nodes, start, StreamId::MAX, false).take(most) {
            let id = entry.id();
            let read_counter = counters.read_counter_after(group.last_id(), group.entries_read(), id);
            group.set_id(id, read_counter);
            read.moved = true;
            if !no_ack {
                group.assign(id, Pending::new(consumer, now, 1));
                group.set_active(consumer, now);
            }
            read.entries += 1;
            visit(entry);
        }
        *groups_heap = *groups_heap + group.memory() - before;
        read
    }

    /// Delivers the consumer's pending entries above an id again, at most `count` of them, or all if that is 0
    /// (XREADGROUP with an id). Returns how many there were.
    pub fn read_history<'a>(
        &'a mut self,
        group: &[u8],
        consumer: ConsumerId,
        above: StreamId,
        count: usize,
        now: i64,
        mut visit: impl FnMut(StreamId, Option<Entry<'a>>),
    ) -> usize {
        let Some(group) = self.groups.get_mut(group) else { return 0 };
        let (mut read, before) = (0, group.memory());
        let mut from = above.next();
        while count == 0 || read < count {
            let Some(id) = from.and_then(|from| group.first_of_from(consumer, from)) else { break };
            let entry = Entries::new(&self.nodes, id, id, false).next();
            if entry.is_some() {
                let pending = group.pending_copy(id).expect("what a consumer has is pending");
                group.assign(id, Pending::new(consumer, now, Pending::next_count(pending.delivery_count)));
            }
            visit(id, entry);
            read += 1;
            from = id.next();
        }
        self.groups_heap = self.groups_heap + group.memory() - before;
        read
    }

    /// Returns the earliest time of a delivery among the pending entries of a group that are still in the stream.
    pub fn oldest_delivery(&mut self, group: &[u8]) -> Option<i64> {
        let StreamLarge { nodes, groups, groups_heap, .. } = self;
        let group = groups.get_mut(group)?;
        let before = group.memory();
        let oldest = group.most_idle(|id| Entries::new(nodes, id, id, false).next().is_some());
        *groups_heap = *groups_heap + group.memory() - before;
        oldest.map(|(_, pending)| pending.delivery_time)
    }

    /// Delivers the pending entries that have been idle for `min_idle` milliseconds, the most idle first, and at most `count`
    /// of them, or all if that is 0 (XREADGROUP with CLAIM). Returns how many there were.
    pub fn read_idle(
        &mut self,
        group: &[u8],
        consumer: ConsumerId,
        min_idle: i64,
        count: usize,
        now: i64,
        mut visit: impl FnMut(Reclaimed<'_>),
    ) -> usize {
        let StreamLarge { nodes, groups, groups_heap, .. } = self;
        let Some(group) = groups.get_mut(group) else { return 0 };
        let entry_of = |id| Entries::new(nodes, id, id, false).next();
        let (mut read, before) = (0, group.memory());
        while count == 0 || read < count {
            let Some((id, old)) = group.most_idle(|id| entry_of(id).is_some()) else { break };
            let idle = now.saturating_sub(old.delivery_time);
            // An entry that this read has claimed is due again if `min_idle` is 0.
            if idle < min_idle || (idle == 0 && group.deliveries_since(&old) < read) {
                break;
            }
            let new = Pending::new(consumer, now, Pending::next_count(old.delivery_count));
            group.assign(id, new);
            group.set_active(consumer, now);
            let entry = entry_of(id).expect("just seen");
            visit(Reclaimed { entry, delivery: group.delivery(id, &new), idle, earlier: old.delivery_count });
            read += 1;
        }
        *groups_heap = *groups_heap + group.memory() - before;
        read
    }

    /// Claims these entries for a consumer (XCLAIM). The visitor sees which were claimed and which are gone.
    pub fn claim(
        &mut self,
        group: &[u8],
        consumer: ConsumerId,
        ids: impl IntoIterator<Item = StreamId>,
        how: &Claim,
        now: i64,
        mut visit: impl FnMut(Claimed<'_>),
    ) {
        for id in ids {
            self.claim_one(group, consumer, id, how, now, &mut visit);
        }
    }

    /// Claims pending entries from `start` on (XAUTOCLAIM). At most `count` of them are claimed or gone, and ten times
    /// as many are looked at. Returns the id at which to go on, or 0-0 at the end.
    #[allow(clippy::too_many_arguments)]
    pub fn auto_claim(
        &mut self,
        group: &[u8],
        consumer: ConsumerId,
        start: StreamId,
        count: usize,
        how: &Claim,
        now: i64,
        mut visit: impl FnMut(Claimed<'_>),
    ) -> StreamId {
        let (mut left, mut attempts) = (count, count.saturating_mul(10));
        let mut from = Some(start);
        loop {
            let pending = self.groups.get(group).zip(from);
            let Some((id, _)) = pending.and_then(|(group, from)| group.first_pending_from(from)) else {
                return StreamId::MIN;
            };
            if attempts == 0 || left == 0 {
                return id;
            }
            attempts -= 1;
            if self.claim_one(group, consumer, id, how, now, &mut visit) {
                left -= 1;
            }
            from = id.next();
        }
    }

    /// Claims one entry. Returns whether the visitor got something.
    fn claim_one(
        &mut self,
        group: &[u8],
        consumer: ConsumerId,
        id: StreamId,
        how: &Claim,
        now: i64,
        visit: &mut impl FnMut(Claimed<'_>),
    ) -> bool {
        let Some(group) = self.groups.get_mut(group) else { return false };
        let before = group.memory();
        let pending = group.pending_copy(id);
        let Some(entry) = Entries::new(&self.nodes, id, id, false).next() else {
            let Some(pending) = pending else { return false };
            visit(Claimed::Gone { delivery: group.delivery(id, &pending) });
            group.acknowledge(id);
            self.groups_heap = self.groups_heap + group.memory() - before;
            return true;
        };
        let is_recent = |pending: &Pending| {
            now.wrapping_sub(pending.delivery_time) < how.min_idle
                && !group.delivery(id, pending).is_released()
        };
        let delivery_count = match pending {
            Some(pending) if how.min_idle > 0 && is_recent(&pending) => return false,
            Some(pending) => pending.delivery_count,
            // FORCE makes the entry pending, which counts as one delivery. This claim may count as another.
            None if how.force => 1,
            None => return false,
        };
        let delivery_count = match how.retry_count {
            Some(count) => count,
            None if how.just_id => delivery_count,
            None => Pending::next_count(delivery_count),
        };
        let delivery_time = how.delivery_time.filter(|time| (0..=now).contains(time)).unwrap_or(now);
        let pending = Pending::new(consumer, delivery_time, delivery_count);
        group.assign(id, pending);
        group.set_active(consumer, now);
        visit(Claimed::Moved { delivery: group.delivery(id, &pending), entry });
        self.groups_heap = self.groups_heap + group.memory() - before;
        true
    }
}
