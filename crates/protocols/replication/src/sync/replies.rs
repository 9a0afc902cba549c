//! Decides when a reply may leave a core.
//!
//! ```text
//!     period   1 serves | 2 waits | 3 serves, pauses | 4 pauses | 5 waits
//!     replies  void       void      settled            void
//! ```
//!
//! 1. A reply waits until the last change that it may show is committed.
//! 2. A reply with data also needs proof that no successor had written when its commands ran: a lease that still lasts after
//!    them, or a round trip to all members that began after them.
//! 3. When the node stops leading, the replies that have not left are void, because its data may be replaced. Their connections
//!    are closed: an error would invite a second INCR.
//! 4. Before a leader hands over, it has both proofs made for all earlier replies. These are settled, and leave at any time.

use canary::{Bug, is_planted};
use std::collections::VecDeque;

/// What the replies of some commands show.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Shown {
    /// The periods in which the first and the last of the commands ran; 0 without sync commit.
    first: u32,
    last: u32,
    /// The log number of the last change.
    pub number: u64,
    /// Whether they tell the present state of keys. A push only tells what has happened.
    has_data: bool,
    /// Whether they acknowledge a write.
    pub has_write: bool,
}

impl Shown {
    /// Stands for the last number that the node has drawn when the reply is about to leave.
    pub const LATEST: u64 = u64::MAX;

    /// Returns what a command shows that has looked at keys whose last change has this number.
    #[inline]
    pub fn data(period: u32, number: u64) -> Shown {
        Shown { first: period, last: period, number, has_data: true, has_write: false }
    }

    /// Returns what a push or a publication shows: that all earlier changes have happened.
    pub fn news(period: u32) -> Shown {
        Shown { has_data: false, ..Shown::data(period, Shown::LATEST) }
    }

    /// Returns whether the replies may leave at once.
    #[inline]
    pub fn is_nothing(&self) -> bool {
        !self.needs_sync_commit() && self.number == 0
    }

    /// Returns whether the replies wait for sync commit, and not only for the AOF.
    #[inline]
    pub fn needs_sync_commit(&self) -> bool {
        self.first != 0
    }

    /// Adds what other commands show.
    #[inline]
    pub fn add(&mut self, other: Shown) {
        self.number = self.number.max(other.number);
        self.has_write |= other.has_write;
        if !other.needs_sync_commit() {
            return;
        }
        self.first = if self.needs_sync_commit() { self.first.min(other.first) } else { other.first };
        self.last = self.last.max(other.last);
        self.has_data |= other.has_data;
    }
}

/// What becomes of a primary's commands with data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Stage {
    /// The mode is off.
    #[default]
    Off,
    /// The node does not lead.
    Waits,
    /// The node leads.
    Serves,
    /// The node leads, and is about to hand over.
    Pauses,
}

/// The times in which a process has led, and has not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Periods {
    stage: Stage,
    current: u32,
    /// The first period whose replies are not void.
    valid_from: u32,
    /// The first and the last period whose replies are settled.
    settled: (u32, u32),
}

impl Periods {
    /// Returns the stage.
    pub fn stage(&self) -> Stage {
        self.stage
    }

    /// Returns the period in which commands run now.
    pub fn current(&self) -> u32 {
        self.current
    }

    /// Returns whether the node leads.
    pub fn leads(&self) -> bool {
        matches!(self.stage, Stage::Serves | Stage::Pauses)
    }

    /// Begins to lead, or ends a pause.
    pub fn serve(&mut self) {
        if !self.leads() {
            self.current += 1;
            self.valid_from = self.current;
        }
        self.stage = Stage::Serves;
    }

    /// Begins a leader's pause.
    pub fn pause(&mut self) {
        if self.leads() {
            self.stage = Stage::Pauses;
        }
    }

    /// Begins a leader's next period, so that the earlier ones can be settled.
    pub fn divide(&mut self) {
        self.current += u32::from(self.leads());
    }

    /// Settles the replies of a leader's earlier periods.
    pub fn settle(&mut self) {
        if self.leads() {
            self.settled = (self.valid_from, self.current - 1);
        }
    }

    /// Makes all replies void that are not settled, and those that are made until the node leads.
    pub fn wait(&mut self) {
        self.current += 1;
        (self.stage, self.valid_from) = (Stage::Waits, self.current + 1);
    }

    /// Ends the mode. The replies of a leader leave.
    pub fn end(&mut self) {
        self.divide();
        self.settle();
        self.stage = Stage::Off;
    }
}

/// What a leader has proof of.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Confirmed {
    /// The last log number that is committed, with all before it.
    pub number: u64,
    /// The last round trip that all members have answered. The cores count those that they ask for.
    pub round: u64,
    /// No successor writes before this time, on the clock that counts while the machine sleeps.
    pub lease_until_us: u64,
}

/// What a reply waits for.
#[derive(Clone, Copy, Debug)]
pub struct Need {
    shown: Shown,
    /// The round trip, or 0.
    round: u64,
    since_us: u64,
}

/// What becomes of a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The reply leaves.
    Leaves,
    /// The reply waits.
    Waits,
    /// The reply never leaves, and its client cannot know whether the commands have had an effect.
    Void,
}

impl Need {
    /// Returns what a reply waits for. `last` is the node's last number. That, the time and `confirmed` have to be read after the
    /// commands have run. If there is no lease, `ask` has to ask for a round trip and return its number.
    pub fn new(
        shown: Shown,
        last: u64,
        now_us: u64,
        confirmed: &Confirmed,
        ask: impl FnOnce() -> u64,
    ) -> Need {
        let has_lease = now_us < confirmed.lease_until_us || is_planted(Bug::ReadsWithoutLease);
        let round = if shown.has_data && !has_lease { ask() } else { 0 };
        let number = if is_planted(Bug::RepliesUncommitted) { 0 } else { shown.number.min(last) };
        Need { shown: Shown { number, ..shown }, round, since_us: now_us }
    }

    /// Returns the log number of the last change that the reply shows.
    pub fn number(&self) -> u64 {
        self.shown.number
    }

    /// Tells what becomes of the reply.
    pub fn judge(&self, periods: &Periods, confirmed: &Confirmed) -> Verdict {
        let Shown { first, last, number, .. } = self.shown;
        match () {
            () if periods.settled.0 <= first && last <= periods.settled.1 => Verdict::Leaves,
            () if first < periods.valid_from => Verdict::Void,
            () if number <= confirmed.number && self.round <= confirmed.round => Verdict::Leaves,
            () => Verdict::Waits,
        }
    }
}

/// The replies of one core that wait, in their order.
#[derive(Debug)]
pub struct Unconfirmed<R>(VecDeque<(Need, R)>);

impl<R> Default for Unconfirmed<R> {
    fn default() -> Unconfirmed<R> {
        Unconfirmed(VecDeque::new())
    }
}

impl<R> Unconfirmed<R> {
    /// Returns whether no reply waits.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns how many wait.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns the replies that wait.
    pub fn iter(&self) -> impl Iterator<Item = &R> {
        self.0.iter().map(|(_, reply)| reply)
    }

    /// Holds a reply.
    pub fn hold(&mut self, need: Need, reply: R) {
        self.0.push_back((need, reply));
    }

    /// Takes the oldest reply, unless it goes on waiting. One that has waited since before `void_before_us` is void.
    pub fn poll(
        &mut self,
        periods: &Periods,
        confirmed: &Confirmed,
        void_before_us: u64,
    ) -> Option<(Verdict, Need, R)> {
        let (need, _) = self.0.front()?;
        let verdict = match need.judge(periods, confirmed) {
            Verdict::Waits if need.since_us < void_before_us => Verdict::Void,
            Verdict::Waits => return None,
            verdict => verdict,
        };
        self.0.pop_front().map(|(need, reply)| (verdict, need, reply))
    }
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Leaves, Void, Waits};
    use super::*;

    const LEASED: Confirmed = Confirmed { number: 5, round: 2, lease_until_us: 1_000 };

    fn serving() -> Periods {
        let mut periods = Periods::default();
        periods.serve();
        periods
    }

    /// Returns the need of a reply at this time, when the node's last number is 9 and the next round is 3.
    fn need(shown: Shown, now_us: u64) -> Need {
        Need::new(shown, 9, now_us, &LEASED, || 3)
    }

    #[test]
    fn a_reply_waits_for_the_last_change_that_it_shows() {
        let judged = |number, committed| {
            need(Shown::data(1, number), 0).judge(&serving(), &Confirmed { number: committed, ..LEASED })
        };
        assert_eq!([judged(5, 5), judged(6, 5), judged(6, 6)], [Leaves, Waits, Leaves]);
        assert_eq!([judged(Shown::LATEST, 8), judged(Shown::LATEST, 9)], [Waits, Leaves]);
    }

    #[test]
    fn without_a_lease_data_waits_for_a_round_trip_and_a_push_does_not() {
        let (periods, later) = (serving(), Confirmed { number: 9, round: 2, lease_until_us: u64::MAX });
        let read = need(Shown::data(1, 0), 1_000);
        assert_eq!(read.judge(&periods, &later), Waits);
        assert_eq!(read.judge(&periods, &Confirmed { round: 3, ..later }), Leaves);
        assert_eq!(need(Shown::news(1), 1_000).judge(&periods, &later), Leaves);
    }

    #[test]
    fn a_later_term_confirms_no_reply_of_an_earlier_one() {
        let mut periods = serving();
        let mut shown = Shown::data(periods.current(), 0);
        periods.wait();
        let meanwhile = Shown::data(periods.current(), 0);
        assert_eq!(need(meanwhile, 0).judge(&periods, &LEASED), Void);
        periods.serve();
        shown.add(Shown::data(periods.current(), 0));
        assert_eq!([shown, meanwhile].map(|shown| need(shown, 0).judge(&periods, &LEASED)), [Void, Void]);
        assert_eq!(need(Shown::data(periods.current(), 0), 0).judge(&periods, &LEASED), Leaves);
    }

    #[test]
    fn replies_from_before_a_hand_over_leave_after_it() {
        let mut periods = serving();
        let before = Shown::data(periods.current(), 7);
        periods.pause();
        periods.divide();
        let mut both = before;
        both.add(Shown::data(periods.current(), 0));
        periods.settle();
        periods.wait();
        assert_eq!([before, both].map(|shown| need(shown, 2_000).judge(&periods, &LEASED)), [Leaves, Void]);
    }

    #[test]
    fn the_end_of_the_mode_frees_only_the_replies_of_a_leader() {
        let (mut led, mut deposed) = (serving(), serving());
        deposed.wait();
        led.end();
        deposed.end();
        let write = need(Shown::data(1, 7), 0);
        assert_eq!([write.judge(&led, &LEASED), write.judge(&deposed, &LEASED)], [Leaves, Void]);
    }

    #[test]
    fn held_replies_leave_in_order_or_are_given_up_after_their_time() {
        let mut held = Unconfirmed::default();
        for (number, since_us, reply) in [(5, 10, 'a'), (7, 20, 'b'), (8, 30, 'c')] {
            held.hold(need(Shown::data(1, number), since_us), reply);
        }
        let mut poll = |before_us| held.poll(&serving(), &LEASED, before_us).map(|(how, _, it)| (how, it));
        assert_eq!(
            [poll(25), poll(20), poll(25), poll(25)],
            [Some((Leaves, 'a')), None, Some((Void, 'b')), None]
        );
    }
}
