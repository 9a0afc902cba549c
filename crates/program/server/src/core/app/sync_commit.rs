//! A core's side of sync commit: its replies and publications wait until the hub has confirmed what they show. The decisions are
//! those of [`Need`].

use super::App;
use crate::messages::ToHub;
use canary::{Bug, is_planted};
use node::{Replies, ToControl};
use replication::sync::{Confirmed, Need, Periods, Shown, Unconfirmed, Verdict};
use runtime::clock::boot_us;
use runtime::data::Io;

/// What waits on one core.
#[derive(Default)]
pub(super) struct Waiting {
    queue: Unconfirmed<Held>,
    /// How many of these are publications.
    publications: usize,
}

impl Waiting {
    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub fn publications(&self) -> usize {
        self.publications
    }

    pub fn count_replies(&self) -> usize {
        self.queue.len() - self.publications
    }

    pub fn replies(&self) -> impl Iterator<Item = &Replies> {
        self.queue.iter().filter_map(|held| match held {
            Held::Replies(replies) => Some(replies),
            Held::Published(_) => None,
        })
    }
}

enum Held {
    Replies(Replies),
    /// What clients have published, for the other nodes.
    Published(ToControl),
}

/// The state of the node after the commands of a turn have run.
pub(super) struct Moment {
    last: u64,
    now_us: u64,
    confirmed: Confirmed,
    /// The round trip that this turn has asked for.
    round: Option<u64>,
}

impl App {
    fn periods(&self) -> Periods {
        self.core.facts().replication.sync.periods
    }

    /// Holds a publication until all earlier changes are committed. Gives it back unless this node leads.
    pub(super) fn hold_published(&mut self, published: ToControl) -> Option<ToControl> {
        let periods = self.periods();
        if !periods.leads() {
            return Some(published);
        }
        let shown = Shown::news(periods.current());
        let need = Need::new(shown, self.order.now(), boot_us(), &Confirmed::default(), || 0);
        self.state.unconfirmed.queue.hold(need, Held::Published(published));
        self.state.unconfirmed.publications += 1;
        None
    }

    /// Passes on replies that show something, or holds them. `moment` is shared by all replies of a turn.
    pub(super) fn confirm(&mut self, io: &mut dyn Io, replies: Replies, moment: &mut Option<Moment>) {
        let moment = moment.get_or_insert_with(|| Moment {
            last: self.order.now(),
            // The process may have been stopped since the turn began.
            now_us: if is_planted(Bug::LeaseClockReadEarly) { io.now().mono_us } else { boot_us() },
            confirmed: self.lines.confirmed(),
            round: None,
        });
        let ask = || *moment.round.get_or_insert_with(|| self.ask_round());
        let need = Need::new(replies.shown, moment.last, moment.now_us, &moment.confirmed, ask);
        // The reply to PUBLISH must not pass its message.
        let is_behind = self.state.unconfirmed.publications > 0 && replies.shown.number == Shown::LATEST;
        match need.judge(&self.periods(), &moment.confirmed) {
            Verdict::Leaves if !is_behind => self.pass_on(io, replies, need.number()),
            Verdict::Void => self.close_unanswered(io, &replies),
            _ => self.state.unconfirmed.queue.hold(need, Held::Replies(replies)),
        }
    }

    /// Passes on what is confirmed. A client whose reply is void, or has waited for two node timeouts, loses its connection.
    pub(super) fn send_confirmed(&mut self, io: &mut dyn Io) {
        let now_us = boot_us();
        let void_before_us =
            now_us.saturating_sub(self.core.config().cluster_node_timeout().saturating_mul(2_000));
        self.release(io, self.lines.confirmed(), void_before_us);
        if !self.state.unconfirmed.is_empty() {
            self.lines.set_unconfirmed(io.core(), now_us);
            let confirmed = self.lines.await_confirmed(io.core());
            self.release(io, confirmed, void_before_us);
        }
    }

    fn release(&mut self, io: &mut dyn Io, confirmed: Confirmed, void_before_us: u64) {
        let periods = self.periods();
        while let Some((verdict, need, held)) =
            self.state.unconfirmed.queue.poll(&periods, &confirmed, void_before_us)
        {
            self.state.unconfirmed.publications -= usize::from(matches!(held, Held::Published(_)));
            match (held, verdict) {
                (Held::Replies(replies), Verdict::Leaves) => self.pass_on(io, replies, need.number()),
                (Held::Replies(replies), _) => self.close_unanswered(io, &replies),
                (Held::Published(published), Verdict::Leaves) => {
                    self.state.control.push_back(published);
                    self.route_controls();
                }
                (Held::Published(_), _) => {}
            }
        }
    }

    fn ask_round(&mut self) -> u64 {
        let round = self.lines.ask_round();
        if self.lines.must_tell_of_round() {
            self.state.given.push_back(ToHub::RoundAsked);
        }
        round
    }

    #[cold]
    fn close_unanswered(&mut self, io: &mut dyn Io, replies: &Replies) {
        self.core.facts().node.hub_counters.unknown_outcomes.add(1);
        self.core.handle_closed(replies.conn);
        self.do_outputs(io);
    }
}
