//! What each client holds of the budget, and which clients are closed at the hard limit.
//!
//! The holders of all cores are ranked under one lock. Only large ones take it: those above [`ALWAYS_RANKED`], and while the budget is
//! tight those above [`LITTLE`].

use super::{Budget, LITTLE, SMALL, Use};
use crate::pushes::subscribers::Seat;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicI64, AtomicU64};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The bytes above which a holder is ranked even while the budget is not tight.
const ALWAYS_RANKED: usize = 1 << 20;
/// A reply with popped data takes up to so many times the memory that the data took as a key, with its spare room.
const POPPED_EXPANSION: usize = 4;

/// The buffers of a client, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Buffers {
    /// Commands that are not answered.
    pub input: usize,
    /// Replies that are not sent, with the memory that is reserved for the next one.
    pub replies: usize,
    /// Strings that these send by reference.
    pub shared: usize,
    /// Unsent messages, which have claims of their own.
    pub messages: usize,
    /// Whether the input has heaped up because the client reads nothing. Otherwise it counts as one request.
    pub is_input_backlog: bool,
    /// The same for the replies.
    pub is_reply_backlog: bool,
    /// Whether the replies have data that the node has given away, as those of LPOP do.
    pub has_popped: bool,
    /// The bytes of keys that their commands have freed. A write that only shows a value frees none.
    pub freed: usize,
    /// Where the client is, if it may be closed.
    pub seat: Option<Seat>,
}

impl Buffers {
    /// Returns the sum of all buffers.
    #[inline]
    pub fn bytes(&self) -> usize {
        self.input + self.replies + self.shared + self.messages
    }

    fn claims(&self) -> [(Use, i64); 4] {
        let claimed = |bytes: usize| if bytes > SMALL { bytes as i64 } else { 0 };
        let popped = self.replies.min(self.freed.saturating_mul(POPPED_EXPANSION));
        let replies = self.replies - popped;
        [(Use::Input, self.input), (Use::Replies, replies), (Use::Popped, popped), (Use::Shared, self.shared)]
            .map(|(of, bytes)| (of, claimed(bytes)))
    }

    /// Returns the bytes of its command, of its reply, and of all that it has not read. A backlog is neither one command nor one reply.
    fn sizes(&self) -> [usize; 3] {
        let replies = self.replies + self.shared;
        let unless = |is_backlog: bool, bytes| if is_backlog { 0 } else { bytes };
        [
            unless(self.is_input_backlog, self.input),
            unless(self.is_reply_backlog, replies),
            replies + self.messages,
        ]
    }
}

/// The order in which holders are taken at the hard limit, from the last to the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    Popped,
    Ordinary,
    /// It cannot be closed, or is closed already. Nobody else is closed for its bytes.
    Exempt,
}

/// The place of a holder in the ranking: its class, the bytes that its end would free, and its number.
type Rank = (Class, usize, u64);

#[derive(Debug, Default)]
struct Ranking {
    all: BTreeMap<Rank, Option<Seat>>,
    /// The holders by each of their [sizes](Buffers::sizes).
    by_size: [BTreeSet<(usize, u64)>; 3],
}

impl Ranking {
    fn largest(&self) -> [(usize, u64); 3] {
        self.by_size.each_ref().map(|set| set.last().copied().unwrap_or_default())
    }
}

/// The large holders of a node.
#[derive(Debug, Default)]
pub(super) struct Holders {
    ranking: Mutex<Ranking>,
    /// Copies of [`Ranking::largest`], which every turn reads.
    largest: [AtomicI64; 3],
    count: AtomicU64,
}

impl Holders {
    /// Returns the largest of each of the [sizes](Buffers::sizes).
    #[inline]
    pub fn largest(&self) -> [i64; 3] {
        self.largest.each_ref().map(|bytes| bytes.load(Relaxed))
    }

    fn replace(&self, old: Option<(Rank, &Buffers)>, new: Option<(Rank, &Buffers)>) {
        let mut ranking = self.lock();
        if let Some((rank @ (.., number), buffers)) = old {
            ranking.all.remove(&rank);
            for (set, bytes) in ranking.by_size.iter_mut().zip(buffers.sizes()) {
                set.remove(&(bytes, number));
            }
        }
        if let Some((rank @ (.., number), buffers)) = new {
            ranking.all.insert(rank, buffers.seat);
            for (set, bytes) in ranking.by_size.iter_mut().zip(buffers.sizes()) {
                set.insert((bytes, number));
            }
        }
        for (copy, (bytes, _)) in self.largest.iter().zip(ranking.largest()) {
            copy.store(if bytes > LITTLE { bytes as i64 } else { 0 }, Relaxed);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Ranking> {
        self.ranking.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Budget {
    /// Returns the clients that have to be closed, so that the others are within the hard limit.
    pub fn victims(&self) -> Vec<Seat> {
        let ranking = self.holders.lock();
        let (mut excess, largest, mut victims) = (self.balance().excess(), ranking.largest(), Vec::new());
        for (&(_, bytes, number), seat) in ranking.all.iter().rev() {
            if excess <= 0 {
                break;
            }
            let spared: usize = largest[..2].iter().filter(|it| it.1 == number).map(|it| it.0).sum();
            let freed = bytes.saturating_sub(spared);
            if freed > LITTLE {
                excess -= freed as i64;
                victims.extend(*seat);
            }
        }
        victims
    }
}

/// What one client holds of the budget. That is given back when the holding is dropped.
#[derive(Debug, Default)]
pub struct Holding(Option<Box<Held>>);

#[derive(Debug)]
struct Held {
    budget: Arc<Budget>,
    number: u64,
    buffers: Buffers,
    rank: Option<Rank>,
}

impl Holding {
    /// Returns the buffers that are held, unless they are small.
    #[inline]
    pub fn buffers(&self) -> Option<&Buffers> {
        self.0.as_ref().map(|held| &held.buffers).filter(|buffers| buffers.bytes() > 0)
    }

    /// Returns how many bytes of input and replies the budget counts for this holding.
    pub fn claimed(&self) -> usize {
        self.buffers().map_or(0, |buffers| buffers.claims()[..3].iter().map(|it| it.1 as usize).sum())
    }

    /// Holds these buffers in place of those before, whether they fit or not.
    #[inline]
    pub fn hold(&mut self, budget: &Arc<Budget>, buffers: Buffers) {
        if buffers.bytes() > SMALL {
            let new = || {
                let number = budget.holders.count.fetch_add(1, Relaxed) + 1;
                Box::new(Held { budget: Arc::clone(budget), number, buffers: Buffers::default(), rank: None })
            };
            self.0.get_or_insert_with(new).set(buffers);
        } else if let Some(held) = self.0.as_mut().filter(|held| held.buffers.bytes() > 0) {
            held.set(Buffers::default());
        }
    }
}

impl Held {
    fn set(&mut self, buffers: Buffers) {
        let Held { budget, number, .. } = &*self;
        let is_ranked =
            buffers.bytes() > ALWAYS_RANKED || buffers.bytes() > LITTLE && budget.balance().is_tight();
        let rank = is_ranked.then(|| {
            let class = match buffers.seat {
                None => Class::Exempt,
                Some(_) if buffers.has_popped => Class::Popped,
                Some(_) => Class::Ordinary,
            };
            (class, buffers.bytes() - if budget.has_many_replaced() { 0 } else { buffers.shared }, *number)
        });
        // Another core must not see a huge request in the sum before it is spared, or after that.
        let add = |keeps: fn(i64, i64) -> i64| {
            let pairs = self.buffers.claims().into_iter().zip(buffers.claims());
            pairs.for_each(|((of, old), (_, new))| budget.add(of, keeps(new - old, 0)));
        };
        add(i64::min);
        if rank != self.rank || is_ranked && buffers != self.buffers {
            budget.holders.replace(self.rank.map(|it| (it, &self.buffers)), rank.map(|it| (it, &buffers)));
        }
        add(i64::max);
        (self.buffers, self.rank) = (buffers, rank);
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.set(Buffers::default());
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::cache;
    use super::super::{Limits, WhenFull};
    use super::*;

    const MB: usize = 1 << 20;

    fn client(conn: u64) -> Buffers {
        Buffers { seat: Some(Seat { core: 0, conn }), ..Buffers::default() }
    }

    /// Returns who is closed in a full cache whose hard limit is 192 MB.
    fn victims(clients: &[Buffers]) -> Vec<u64> {
        victims_in(WhenFull::Evicts, clients)
    }

    fn victims_in(when_full: WhenFull, clients: &[Buffers]) -> Vec<u64> {
        let budget = cache(256, 256);
        budget.set_limits(Limits { when_full, ..budget.limits() }, 256 << 20);
        let mut holdings: Vec<Holding> = clients.iter().map(|_| Holding::default()).collect();
        holdings.iter_mut().zip(clients).for_each(|(holding, buffers)| holding.hold(&budget, *buffers));
        let victims = budget.victims().iter().map(|seat| seat.conn).collect();
        drop(holdings);
        assert_eq!((budget.total(), budget.holders.largest()), (0, [0; 3]));
        victims
    }

    fn reader(conn: u64, mb: usize) -> Buffers {
        Buffers { replies: mb * MB, ..client(conn) }
    }

    #[test]
    fn the_largest_holders_go_but_not_a_lone_huge_request() {
        let upload = Buffers { input: 900 * MB, ..client(9) };
        assert_eq!(victims(&[reader(1, 900), upload, reader(2, 100)]), [0_u64; 0]);
        assert_eq!(victims(&[reader(1, 900), reader(2, 60), reader(3, 70), reader(4, 65)]), [3]);
        assert_eq!(victims(&[Buffers { is_reply_backlog: true, ..reader(1, 900) }, reader(2, 1)]), [1]);
    }

    #[test]
    fn popped_data_goes_last() {
        let worker = |conn, mb| Buffers { has_popped: true, freed: mb * MB, ..reader(conn, mb) };
        let of_queue = |clients: &[Buffers]| victims_in(WhenFull::Refuses, clients);
        assert_eq!(of_queue(&[worker(1, 90), worker(2, 70), worker(3, 55), reader(4, 5)]), [4]);
        assert_eq!(of_queue(&[worker(1, 90), worker(2, 70), worker(3, 65), reader(4, 5)]), [4, 2]);
    }

    #[test]
    fn nobody_goes_who_holds_little_or_for_a_client_that_is_exempt() {
        let little: Vec<Buffers> =
            (0..4000).map(|conn| Buffers { replies: LITTLE, ..client(conn) }).collect();
        assert_eq!(victims(&little), [0_u64; 0]);
        let exempt = Buffers { seat: None, ..reader(0, 200) };
        assert_eq!(victims(&[exempt, exempt, reader(1, 5)]), [0_u64; 0]);
    }

    #[test]
    fn readers_of_a_stored_string_are_no_holders() {
        let string = |conn| Buffers { shared: 10 * MB, ..client(conn) };
        let others = [reader(4, 120), reader(5, 100), reader(6, 95)];
        assert_eq!(victims(&[&[string(1), string(2)][..], &others].concat()), [5]);
    }
}
