//! What a leader knows of its replicas' copies in one term: acknowledgements in, the committed number and the lease out.
//!
//! ```text
//!     stream   ----+-----+------+---->     a mark: offset, log number, time, last round asked for
//!                  ^ a   ^ b               what the awaited copies hold: all is confirmed up to a's mark
//! ```
//!
//! 1. A mark is made before its last byte is sent. So a copy that holds that byte has followed this leader after the mark's
//!    time, and after its round was asked for. The lease counts from that time, and not from the acknowledgement.
//! 2. Nothing is confirmed before all copies hold all that the leader had when the term began.
//! 3. A leader that awaits no other copy has no successor, so its lease has no end.
//! 4. A copy that begins to be awaited is in sync when it holds all that the stream had then.
//! 5. A ping costs each copy a write to its AOF. So pings keep a short lease only for a while after a reply has lacked it.

use super::Confirmed;
use crate::Position;
use canary::{Bug, is_planted};
use std::collections::VecDeque;

/// The most marks that are kept. Beyond that, the last one moves on.
const MARKS: usize = 4096;
/// A copy that is further behind is not awaited, however long the node timeout is.
const NEAR_US: u64 = 500_000;
/// Rule 5: for how long pings keep the lease.
const RENEWED_US: u64 = 10_000_000;

/// The times of the configuration, in microseconds.
#[derive(Clone, Copy, Debug)]
pub struct Timing {
    /// `sync-commit-lease`.
    pub lease_us: u64,
    /// `cluster-node-timeout`.
    pub timeout_us: u64,
}

/// How far a copy is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The copy is not awaited, and would make replies wait for long.
    Behind,
    /// The copy is not awaited, and answers within half a node timeout.
    Slow,
    /// The copy may be awaited, or is awaited and not in sync yet.
    Near,
    /// The copy is awaited, and may be a member.
    InSync,
    /// The copy is awaited, and has made replies wait for half a node timeout.
    Lagging,
}

#[derive(Clone, Copy, Debug)]
struct Mark {
    position: Position,
    round: u64,
    /// When the last byte was appended, unless the leader has given up the lease since.
    at_us: Option<u64>,
}

/// The copy of a replica.
#[derive(Debug)]
struct Replica<C> {
    name: C,
    /// The number of its newest link, if that is up.
    link: Option<u64>,
    /// The offset up to which it holds the stream.
    holds: u64,
    /// If it is awaited, the offset that it needs to be in sync.
    joins_at: Option<u64>,
    /// An offset that it has to acknowledge, and since when.
    lacks: Option<(u64, u64)>,
    /// Whether it has acknowledged such an offset on its link.
    has_answered: bool,
    /// How long its last acknowledgements of such offsets have taken.
    answers_us: [u64; 3],
    lease_until_us: u64,
}

/// How slow an awaited copy is, in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delay {
    /// For how long it has left bytes unacknowledged.
    pub lag_us: u64,
    /// How long the quickest of its last three acknowledgements has taken. One slow answer does not count.
    pub answer_us: u64,
}

/// The copies of one term. `C` is the name of a copy.
#[derive(Debug)]
pub struct InSync<C> {
    timing: Timing,
    copies: Vec<Replica<C>>,
    /// The log number of rule 2, once the term has begun.
    first: Option<u64>,
    end: Position,
    marks: VecDeque<Mark>,
    /// When the stream last grew.
    grown_us: u64,
    /// Until when pings keep the lease.
    renewed_until_us: u64,
    confirmed: Confirmed,
}

impl<C: Clone + Eq> InSync<C> {
    /// Returns the state of a term that has not begun.
    pub fn new(timing: Timing) -> InSync<C> {
        let (copies, end, marks, confirmed) = Default::default();
        InSync { timing, copies, first: None, end, marks, grown_us: 0, renewed_until_us: 0, confirmed }
    }

    /// Returns whether the term has begun.
    pub fn has_begun(&self) -> bool {
        self.first.is_some()
    }

    /// Returns what [`InSync::poll_confirmed`] has returned last.
    pub fn confirmed(&self) -> Confirmed {
        self.confirmed
    }

    /// Returns the offset up to which all awaited copies hold the stream.
    pub fn offset(&self) -> u64 {
        self.awaited().map(|copy| copy.holds).min().unwrap_or(self.end.offset)
    }

    /// Returns whether the stream needs bytes: for the round that was `asked` for last, or to keep the lease and to notice a dead
    /// copy.
    pub fn wants_ping(&self, asked: u64, now_us: u64) -> bool {
        let Timing { lease_us, timeout_us } = self.timing;
        let keeps_lease = lease_us > 0 && now_us < self.renewed_until_us;
        let period_us = if keeps_lease { lease_us.min(timeout_us / 2) } else { timeout_us / 2 } / 3;
        let is_due = |last: &Mark| last.round < asked || now_us.saturating_sub(self.grown_us) >= period_us;
        self.has_begun() && !self.copies.is_empty() && self.marks.back().is_none_or(is_due)
    }

    /// Returns all copies that are awaited or have a link.
    pub fn progress(&self, now_us: u64) -> impl Iterator<Item = (C, Progress)> + '_ {
        self.copies.iter().map(move |copy| {
            let has_joined = |at| copy.holds >= at || is_planted(Bug::JoinsBehind);
            let answers_in = |us| copy.has_answered && copy.answers_us[2].max(copy.lag_us(now_us)) <= us;
            let progress = match copy.joins_at {
                None if answers_in(self.near_us()) || is_planted(Bug::JoinsBehind) => Progress::Near,
                None if answers_in(self.timing.timeout_us / 2) => Progress::Slow,
                None => Progress::Behind,
                Some(_) if copy.lag_us(now_us) > self.timing.timeout_us / 2 => Progress::Lagging,
                Some(at) if self.has_begun() && has_joined(at) => Progress::InSync,
                Some(_) => Progress::Near,
            };
            (copy.name.clone(), progress)
        })
    }

    /// Returns the awaited copies, and how slow each is.
    pub fn delays(&self, now_us: u64) -> impl Iterator<Item = (C, Delay)> + '_ {
        self.awaited().map(move |copy| {
            let answer_us = copy.answers_us.into_iter().fold(u64::MAX, u64::min);
            (copy.name.clone(), Delay { lag_us: copy.lag_us(now_us), answer_us })
        })
    }

    /// Takes the times of a new configuration.
    pub fn set_timing(&mut self, timing: Timing) {
        self.timing = timing;
    }

    /// Sets the copies that are awaited.
    pub fn set_awaited(&mut self, names: &[C], now_us: u64) {
        self.copies
            .iter_mut()
            .filter(|copy| !names.contains(&copy.name))
            .for_each(|copy| copy.joins_at = None);
        self.copies.retain(Replica::is_needed);
        let end = self.end.offset;
        for name in names {
            let copy = self.copy(name, now_us);
            if copy.joins_at.is_none() {
                copy.joins_at = Some(end);
                copy.lacks = copy.lacks.map(|_| (end, now_us));
            }
        }
    }

    /// Begins the term at this end of the stream. No earlier change has a higher log number than `first`.
    pub fn begin(&mut self, first: u64, end: Position) {
        (self.first, self.end) = (Some(first), end);
        self.copies.iter_mut().for_each(|copy| copy.joins_at = copy.joins_at.and(Some(end.offset + 1)));
    }

    /// Notes the end of the stream, before its new bytes are sent. `asked` is the last round that was asked for.
    pub fn handle_stream(&mut self, end: Position, asked: u64, now_us: u64) {
        if !self.has_begun() {
            return;
        }
        if std::mem::replace(&mut self.end, end).offset == end.offset {
            return self.marks.back_mut().into_iter().for_each(|last| last.position = end);
        }
        if self.marks.back().is_none_or(|last| last.round < asked) {
            self.renewed_until_us = now_us + RENEWED_US;
        }
        self.marks.truncate(MARKS - 1);
        self.marks.push_back(Mark { position: end, round: asked, at_us: Some(now_us) });
        self.grown_us = now_us;
        self.copies.iter_mut().for_each(|copy| _ = copy.lacks.get_or_insert((end.offset, now_us)));
    }

    /// Notes that a copy has a link with this number.
    pub fn handle_link(&mut self, name: &C, link: u64, now_us: u64) {
        self.copy(name, now_us).link = Some(link);
    }

    /// Notes that the link with this number has ended.
    pub fn handle_link_lost(&mut self, link: u64, now_us: u64) {
        for copy in self.copies.iter_mut().filter(|copy| copy.link == Some(link)) {
            (copy.link, copy.has_answered) = (None, false);
            copy.lacks.get_or_insert((self.end.offset, now_us));
        }
        self.copies.retain(Replica::is_needed);
    }

    /// Notes that the copy of a link holds the stream up to an offset, and grants a lease of this length. Returns whether that may
    /// have made it near or in sync.
    pub fn handle_held(&mut self, link: u64, offset: u64, lease_us: u64, now_us: u64) -> bool {
        let end = self.end.offset;
        let lease_us = lease_us.min(self.timing.lease_us);
        let at_us = self.mark_at(offset).and_then(|mark| mark.at_us).filter(|_| lease_us > 0);
        let copy = self.copies.iter_mut().find(|copy| copy.link == Some(link));
        let Some(copy) = copy.filter(|_| offset <= end) else { return false };
        let was_in_sync = copy.joins_at.is_some_and(|at| copy.holds >= at);
        copy.holds = copy.holds.max(offset);
        copy.lease_until_us =
            copy.lease_until_us.max(at_us.map_or(0, |at_us| at_us.saturating_add(lease_us)));
        if copy.lacks.is_some_and(|(lacked, _)| offset >= lacked) {
            copy.has_answered = true;
            copy.answers_us = [copy.answers_us[1], copy.answers_us[2], copy.lag_us(now_us)];
            copy.lacks = (offset < end).then_some((end, now_us));
        }
        !was_in_sync
    }

    /// Gives up the lease. Only later bytes renew it.
    pub fn give_up_lease(&mut self) {
        self.marks.iter_mut().for_each(|mark| mark.at_us = None);
        self.copies.iter_mut().for_each(|copy| copy.lease_until_us = 0);
    }

    /// Returns what is confirmed when the leader's own copy holds the log up to `own`, and this round was `asked` for last.
    pub fn poll_confirmed(&mut self, own: u64, asked: u64) -> Confirmed {
        let offset = self.offset();
        while self.marks.get(1).is_some_and(|next| next.position.offset <= offset) {
            self.marks.pop_front();
        }
        let lease_until_us = self.awaited().map(|copy| copy.lease_until_us).min();
        let (number, round) = match (lease_until_us, self.mark_at(offset)) {
            (None, _) => (self.end.number, asked),
            (Some(_), Some(mark)) => (mark.position.number, mark.round),
            (Some(_), None) => (0, 0),
        };
        let number = self.confirmed.number.max(number.min(own));
        if self.first.is_some_and(|first| number >= first) {
            let (round, lease_until_us) =
                (self.confirmed.round.max(round), lease_until_us.unwrap_or(u64::MAX));
            self.confirmed = Confirmed { number, round, lease_until_us };
        }
        self.confirmed
    }

    fn awaited(&self) -> impl Iterator<Item = &Replica<C>> {
        self.copies.iter().filter(|copy| copy.joins_at.is_some())
    }

    /// Returns the last mark that is not beyond an offset.
    fn mark_at(&self, offset: u64) -> Option<&Mark> {
        self.marks.get(self.marks.partition_point(|mark| mark.position.offset <= offset).checked_sub(1)?)
    }

    fn near_us(&self) -> u64 {
        NEAR_US.min(self.timing.timeout_us / 8)
    }

    /// Returns the copy with this name, which is added if it is new.
    fn copy(&mut self, name: &C, now_us: u64) -> &mut Replica<C> {
        let at = self.copies.iter().position(|copy| copy.name == *name).unwrap_or(self.copies.len());
        if at == self.copies.len() {
            self.copies.push(Replica {
                name: name.clone(),
                link: None,
                holds: 0,
                joins_at: None,
                lacks: Some((self.end.offset, now_us)),
                has_answered: false,
                answers_us: [0; 3],
                lease_until_us: 0,
            });
        }
        &mut self.copies[at]
    }
}

impl<C> Replica<C> {
    fn is_needed(&self) -> bool {
        self.link.is_some() || self.joins_at.is_some()
    }

    fn lag_us(&self, now_us: u64) -> u64 {
        self.lacks.map_or(0, |(_, since_us)| now_us.saturating_sub(since_us))
    }
}

#[cfg(test)]
mod tests {
    use super::Progress::{Behind, InSync as Synced, Lagging, Near, Slow};
    use super::*;

    const TIMING: Timing = Timing { lease_us: 300, timeout_us: 800 };
    const ALL: u64 = u64::MAX;

    /// Returns a term that has begun at the number 10 and the offset 100. Each copy has the link with its own number.
    fn term(awaited: &[u64]) -> InSync<u64> {
        let mut term = InSync::new(TIMING);
        term.set_awaited(awaited, 0);
        term.begin(10, Position { number: 10, offset: 100 });
        awaited.iter().for_each(|copy| term.handle_link(copy, *copy, 0));
        term
    }

    /// Lets the stream grow to this number, with ten bytes for each.
    fn grow(term: &mut InSync<u64>, number: u64, asked: u64, now_us: u64) {
        term.handle_stream(Position { number, offset: 10 * number }, asked, now_us);
    }

    fn progress(term: &InSync<u64>, now_us: u64) -> Vec<Progress> {
        term.progress(now_us).map(|(_, progress)| progress).collect()
    }

    #[test]
    fn a_number_is_committed_when_every_copy_holds_it() {
        let mut term = term(&[1, 2]);
        (11..=13).for_each(|number| grow(&mut term, number, 0, number));
        term.handle_held(1, 130, 300, 20);
        assert_eq!(term.poll_confirmed(ALL, 0), Confirmed::default());
        term.handle_held(2, 129, 300, 20);
        assert_eq!([11, ALL].map(|own| term.poll_confirmed(own, 0).number), [11, 12]);
        term.set_awaited(&[1], 20);
        term.handle_stream(Position { number: 14, offset: 130 }, 0, 30);
        assert_eq!(term.poll_confirmed(ALL, 0).number, 14, "a number without bytes needs no acknowledgement");
    }

    #[test]
    fn old_bytes_and_bytes_that_were_never_sent_confirm_nothing() {
        let mut term = term(&[1]);
        assert!(term.wants_ping(0, 0));
        term.handle_held(1, 100, 300, 5);
        grow(&mut term, 11, 0, 10);
        term.handle_held(1, 111, 300, 20);
        term.handle_held(7, 110, 300, 20);
        assert_eq!((term.poll_confirmed(ALL, 0), progress(&term, 20)), (Confirmed::default(), vec![Near]));
    }

    #[test]
    fn the_lease_is_the_shortest_and_counts_from_the_append() {
        for (granted_us, until_us) in [(1_000, 350), (200, 250), (0, 0)] {
            let mut term = term(&[1, 2]);
            grow(&mut term, 11, 0, 50);
            term.handle_held(1, 110, 300, 240);
            term.handle_held(2, 110, granted_us, 240);
            assert_eq!(term.poll_confirmed(ALL, 0).lease_until_us, until_us);
        }
    }

    #[test]
    fn only_later_bytes_renew_a_lease_that_was_given_up() {
        let mut term = term(&[1]);
        grow(&mut term, 11, 0, 50);
        term.give_up_lease();
        term.handle_held(1, 110, 300, 60);
        assert_eq!(term.poll_confirmed(ALL, 0), Confirmed { number: 11, round: 0, lease_until_us: 0 });
        grow(&mut term, 12, 0, 70);
        term.handle_held(1, 120, 300, 80);
        assert_eq!(term.poll_confirmed(ALL, 0).lease_until_us, 370);
    }

    #[test]
    fn a_round_needs_bytes_from_after_it_was_asked_for() {
        let mut term = term(&[1]);
        grow(&mut term, 11, 3, 50);
        term.handle_stream(Position { number: 12, offset: 110 }, 4, 50);
        term.handle_held(1, 110, 300, 60);
        assert_eq!(term.poll_confirmed(ALL, 4).round, 3);
        assert!(term.wants_ping(4, 60) && !term.wants_ping(3, 149) && term.wants_ping(3, 150));
    }

    #[test]
    fn pings_keep_a_short_lease_only_while_replies_need_it() {
        let mut term = term(&[1]);
        let mut pings_soon = |number, asked, now_us| {
            grow(&mut term, number, asked, now_us);
            assert!(term.wants_ping(asked, now_us + TIMING.timeout_us / 6));
            term.wants_ping(asked, now_us + TIMING.lease_us / 3)
        };
        let soon = [pings_soon(11, 1, 0), pings_soon(12, 1, RENEWED_US), pings_soon(13, 2, 2 * RENEWED_US)];
        assert_eq!(soon, [true, false, true]);
    }

    #[test]
    fn a_leader_alone_needs_only_its_own_copy_until_it_awaits_another() {
        let mut term = term(&[]);
        assert_eq!(term.poll_confirmed(9, 4), Confirmed::default());
        assert_eq!(term.poll_confirmed(ALL, 4), Confirmed { number: 10, round: 4, lease_until_us: u64::MAX });
        assert!(!term.wants_ping(5, 1_000));
        term.set_awaited(&[1], 0);
        assert_eq!(term.poll_confirmed(ALL, 5), Confirmed { number: 10, round: 4, lease_until_us: 0 });
    }

    #[test]
    fn a_copy_is_near_then_in_sync_and_lags_without_a_link() {
        let mut term = term(&[]);
        term.handle_link(&1, 1, 0);
        grow(&mut term, 11, 0, 150);
        term.handle_held(1, 100, 300, 200);
        assert_eq!(progress(&term, 200), [Slow]);
        grow(&mut term, 12, 0, 210);
        assert!(term.handle_held(1, 110, 300, 220));
        assert_eq!([220, 321, 621].map(|now_us| progress(&term, now_us)), [[Near], [Slow], [Behind]]);
        term.set_awaited(&[1], 230);
        assert_eq!(progress(&term, 230), [Near]);
        term.handle_held(1, 120, 300, 240);
        assert_eq!(progress(&term, 5_000), [Synced]);
        term.handle_link_lost(1, 5_000);
        assert_eq!([progress(&term, 5_400), progress(&term, 5_401)], [[Synced], [Lagging]]);
        term.set_awaited(&[], 5_500);
        assert_eq!(progress(&term, 5_500), []);
    }

    #[test]
    fn a_copy_is_slow_after_three_slow_answers() {
        let mut term = term(&[1]);
        let answers = [(11, 5), (12, 300), (13, 200), (14, 400), (15, 7)].map(|(number, took_us)| {
            grow(&mut term, number, 0, number * 1_000);
            term.handle_held(1, 10 * number, 300, number * 1_000 + took_us);
            term.delays(0).next().expect("it is awaited").1.answer_us
        });
        assert_eq!(answers, [0, 0, 200, 200, 7]);
    }

    #[test]
    fn marks_are_bounded_while_a_copy_is_silent() {
        let mut term = term(&[1]);
        (11..3 * MARKS as u64).for_each(|number| grow(&mut term, number, 0, number));
        assert_eq!(term.marks.len(), MARKS);
        term.handle_held(1, term.end.offset, 300, 0);
        assert_eq!((term.poll_confirmed(ALL, 0).number, term.marks.len()), (3 * MARKS as u64 - 1, 1));
    }
}
