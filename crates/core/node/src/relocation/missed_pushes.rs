//! Keeps the pushes of a subscriber, monitor or tracking client while it moves, so that it gets each once and in order (rule R14).
//!
//! A push names the seats that its receivers had when it was made. So pushes for the old seat are still under way for a while.
//!
//! ```text
//!     the old core                the new core                               all other cores
//!     keeps pushes                changes the seat, keeps pushes, Flush ---> put their pushes into the order
//!                                 <-------------------------------------------- Flushed
//!     <------ Notice::Moved, an entry of the order for both seats ------>
//!     Missed: the kept pushes --> merges both lists; the client goes on
//! ```
//!
//! 1. The notice has its place behind all entries with a push for the old seat.
//! 2. Messages of other nodes come from the bus, outside of the order. The old core waits for all that the bus has made for it.
//! 3. The client's commands wait meanwhile, so no reply shows a change before its invalidation.
//! 4. A running script keeps its pushes. They get the new seat, so that the client does not wait for the script's end.

use crate::ids::ConnId;
use crate::message::relocation::{Missed, MoveMessage, Via};
use canary::{Bug, is_planted};
use slot::ones;
use state::pushes::subscribers::{Audience, Notice, Push, Receivers, Seat};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

#[derive(Debug, Default)]
struct Departed {
    kept: Vec<Missed>,
    /// The client's new seat, from the notice.
    to: Option<Seat>,
    /// How many pushes the bus had made for this core after the notice.
    awaited_from_bus: Option<u64>,
}

#[derive(Debug)]
struct Adopted {
    from: Seat,
    stage: Stage,
    kept: Vec<Missed>,
    bytes: usize,
    of_old_core: Option<Vec<Missed>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    AwaitsFlush,
    Flushing,
    AwaitsNotice,
    HasNotice,
}

/// The pushes that one core keeps for moving clients.
#[derive(Debug, Default)]
pub struct MissedPushes {
    departed: BTreeMap<ConnId, Departed>,
    adopted: BTreeMap<ConnId, Adopted>,
    /// The cores that have not answered the flush that is under way, one bit each.
    unflushed: u64,
    /// The cores that have asked for a flush, each with the count of this core's posts at which it is done.
    askers: Vec<(u8, Option<u64>)>,
    from_bus: u64,
    has_news: bool,
}

impl MissedPushes {
    /// Returns whether nothing is under way.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.departed.is_empty() && self.adopted.is_empty() && self.askers.is_empty()
    }

    /// Returns whether something has happened since [`MissedPushes::poll_messages`].
    pub fn has_news(&self) -> bool {
        self.has_news
    }

    /// Returns the clients that wait here, each with the bytes that are kept for it.
    pub fn kept_bytes(&self) -> impl Iterator<Item = (ConnId, usize)> + '_ {
        self.adopted.iter().map(|(&conn, it)| (conn, it.bytes))
    }

    /// Begins to keep the pushes of a client that leaves this core.
    pub fn handle_departed(&mut self, conn: ConnId) {
        self.departed.insert(conn, Departed::default());
    }

    /// Begins to keep the pushes of a client that has come from another seat.
    pub fn handle_adopted(&mut self, conn: ConnId, from: Seat) {
        let adopted =
            Adopted { from, stage: Stage::AwaitsFlush, kept: Vec::new(), bytes: 0, of_old_core: None };
        self.adopted.insert(conn, adopted);
        self.has_news = true;
    }

    /// Counts pushes that have come from the bus.
    pub fn count_from_bus(&mut self, pushes: usize) {
        self.from_bus += pushes as u64;
    }

    /// Keeps pushes if their receiver is moving, and returns whether it is.
    #[cold]
    pub fn keep(&mut self, conn: ConnId, via: Via, pushes: &[Arc<Push>]) -> bool {
        for push in pushes {
            match (self.departed.get_mut(&conn), self.adopted.get_mut(&conn), &push.notice) {
                (Some(departed), _, Notice::Moved(to)) => (departed.to, self.has_news) = (Some(*to), true),
                (Some(departed), ..) => departed.kept.push((via, Arc::clone(push))),
                (_, Some(adopted), Notice::Moved(_)) => {
                    (adopted.stage, self.has_news) = (Stage::HasNotice, true)
                }
                (_, Some(adopted), notice) => {
                    adopted.bytes += notice.len();
                    adopted.kept.push((via, Arc::clone(push)));
                }
                (None, None, _) => return false,
            }
        }
        true
    }

    /// Drops what is kept for a client that has been closed.
    pub fn discard(&mut self, conn: ConnId) {
        self.adopted.get_mut(&conn).into_iter().for_each(|it| (it.kept, it.bytes) = (Vec::new(), 0));
    }

    /// Takes [`MoveMessage::Flush`].
    pub fn handle_flush(&mut self, from: u8) {
        self.askers.push((from, None));
    }

    /// Takes [`MoveMessage::Flushed`].
    pub fn handle_flushed(&mut self, from: u8) {
        self.unflushed &= !(1 << from);
    }

    /// Takes [`MoveMessage::Missed`].
    pub fn handle_missed(&mut self, conn: ConnId, missed: Vec<Missed>) {
        self.adopted.get_mut(&conn).expect("it waits for these pushes").of_old_core = Some(missed);
    }

    /// Returns the notices that are due. To be called when all of this core's pushes for old seats wait for a post or are delivered:
    /// they are in the order when it has made `posts` posts.
    pub fn poll_notices(&mut self, core: u8, posts: u64) -> Vec<Arc<Push>> {
        self.askers.iter_mut().for_each(|(_, awaited)| *awaited = awaited.or(Some(posts)));
        let is_flushed = self.unflushed == 0;
        let due = self.adopted.iter_mut().filter(|(_, it)| is_flushed && it.stage == Stage::Flushing);
        due.map(|(conn, adopted)| {
            adopted.stage = Stage::AwaitsNotice;
            let (mut both, to) = (Receivers::one(adopted.from), Seat { core, conn: conn.0 });
            both.add(to);
            Arc::new(Push::new(both, Notice::Moved(to), u64::MAX))
        })
        .collect()
    }

    /// Returns the messages that are due, each with its receiver. This is `core` of `cores`, and it has made `posts` posts.
    pub fn poll_messages(
        &mut self,
        (core, cores): (u8, u8),
        posts: u64,
        audience: &Audience,
    ) -> Vec<(u8, MoveMessage)> {
        self.has_news = false;
        let flushed = self.askers.extract_if(.., |(_, awaited)| awaited.is_some_and(|it| it <= posts));
        let mut messages: Vec<_> = flushed.map(|(asker, _)| (asker, MoveMessage::Flushed)).collect();
        if self.unflushed == 0 {
            let mut moves = Vec::new();
            for (conn, adopted) in self.adopted.iter_mut().filter(|(_, it)| it.stage == Stage::AwaitsFlush) {
                moves.push((adopted.from, Seat { core, conn: conn.0 }));
                (adopted.stage, self.unflushed) = (Stage::Flushing, u64::MAX >> (64 - cores) & !(1 << core));
            }
            let moves = Arc::from(moves);
            messages
                .extend(ones(self.unflushed).map(|other| (other, MoveMessage::Flush(Arc::clone(&moves)))));
        }
        self.departed.retain(|_, departed| {
            let Some(to) = departed.to else { return true };
            let awaited =
                departed.awaited_from_bus.get_or_insert_with(|| audience.pushes_of_bus()[usize::from(core)]);
            let waits = self.from_bus < *awaited;
            if !waits {
                messages.push((
                    to.core,
                    MoveMessage::Missed(ConnId(to.conn), std::mem::take(&mut departed.kept)),
                ));
            }
            waits
        });
        messages
    }

    /// Returns a client that may go on, with its old seat and all pushes that it has missed.
    pub fn poll_complete(&mut self) -> Option<(ConnId, Seat, Vec<Arc<Push>>)> {
        let is_complete = |it: &Adopted| it.stage == Stage::HasNotice && it.of_old_core.is_some();
        let (&conn, _) = self.adopted.iter().find(|(_, it)| is_complete(it))?;
        let Adopted { from, kept, of_old_core, .. } = self.adopted.remove(&conn)?;
        let old = of_old_core.filter(|_| !is_planted(Bug::MoveLosesPushes)).unwrap_or_default();
        Some((conn, from, merge(old, kept)))
    }
}

/// Joins the pushes for the old and the new seat. The former were made first, but one of the latter may have got an earlier place,
/// and other clients have seen it at that place. It takes along what the new core had delivered before it.
fn merge<T>(old: Vec<(Via, T)>, new: Vec<(Via, T)>) -> Vec<T> {
    let (mut merged, mut of_bus, mut new) = (Vec::new(), Vec::new(), VecDeque::from(new));
    // The pushes without a place that stood before the first one of `new`.
    let mut unplaced = Vec::new();
    for (via, push) in old {
        let is_earlier = |(other, _): &mut (Via, T)| match (via, *other) {
            (Via::Entry(place), Via::Entry(other)) => other < place,
            (_, other) => !matches!(other, Via::Entry(_)),
        };
        while let Some((via, earlier)) = new.pop_front_if(is_earlier) {
            unplaced.push((via, earlier));
            if matches!(via, Via::Entry(_)) {
                for (via, earlier) in unplaced.drain(..) {
                    // The messages of the bus keep their own order.
                    if via == Via::Bus { &mut of_bus } else { &mut merged }.push(earlier);
                }
            }
        }
        merged.push(push);
    }
    merged.append(&mut of_bus);
    merged.extend(unplaced.into_iter().chain(new).map(|(_, push)| push));
    merged
}

#[cfg(test)]
mod tests {
    use super::*;
    use cross_core::order::Place;

    #[test]
    fn a_push_for_the_new_seat_passes_only_those_with_a_later_place() {
        let at = |number| Via::Entry(Place::of(number));
        let old = vec![(at(1), 'a'), (Via::OwnCore, 'b'), (at(3), 'e'), (Via::Bus, 'f')];
        let new = vec![(Via::Bus, 'g'), (Via::OwnCore, 'c'), (at(2), 'd'), (Via::OwnCore, 'h'), (at(3), 'i')];
        assert_eq!(String::from_iter(merge(old, new)), "abcdefghi");
    }
}
