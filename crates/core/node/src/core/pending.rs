//! What may be under way on a core. One list decides whether the core may rest, the node may stop, and slices may move.

use super::Core;
use crate::waits::Queue;

/// What unfinished work delays. Work of each kind also delays the kinds above it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Delays {
    /// The core needs its turns and ticks.
    Rest,
    /// The node does not stop.
    Stop,
    /// No slice moves, because the work relies on the table of homes.
    Parking,
}

impl Core {
    /// Returns the names of the work that is under way and delays at least so much.
    #[inline]
    fn pending(&self, least: Delays) -> impl Iterator<Item = &'static str> + use<> {
        use Delays::{Parking, Rest, Stop};
        let waits = |queue| self.parked.has(queue);
        let all = [
            ("entries", Parking, !self.entries.is_empty() || !self.order.windows.are_over()),
            ("loans", Parking, !self.loans.are_over()),
            ("tours", Parking, self.tours.has_own()),
            ("a script", Parking, self.engine.has_script()),
            ("lost slots", Parking, !self.roles.awaited_drops.is_empty()),
            ("control state", Parking, !self.roles.pending.is_empty()),
            ("locks", Stop, !self.locks.idle()),
            ("pops that go back", Stop, !self.agenda.put_backs.is_empty()),
            ("shares", Stop, !self.order.is_empty()),
            ("commands that wait for an entry", Stop, waits(Queue::Room)),
            ("tours that wait", Stop, !self.tours.are_over() || waits(Queue::Tick) || waits(Queue::AllKeys)),
            ("claims", Stop, !self.blocked.is_settled()),
            ("busy keys", Stop, !self.busy.is_empty()),
            ("jobs", Stop, waits(Queue::Step)),
            ("reports", Stop, waits(Queue::Report)),
            ("queries", Stop, !self.searches.is_empty()),
            ("migrations", Stop, !self.migrations.is_empty() || waits(Queue::Migration)),
            ("connections that move", Stop, self.relocation.has_moves() || !self.missed_pushes.is_empty()),
            ("connections that wait to move", Rest, self.relocation.has_candidates()),
            ("slices that move", Stop, self.is_changing_cores()),
            ("pushes", Stop, !self.pushes.is_empty()),
            ("messages", Stop, !self.hearing.is_empty()),
            ("paused commands", Rest, waits(Queue::Gate) || !self.busy.is_calm()),
            ("batches", Rest, !self.departures.is_empty() || self.waiters.has_ready()),
            ("an opening", Rest, self.has_shares()),
            ("a snapshot", Rest, self.has_snapshot()),
            ("a load", Rest, self.loader.is_active()),
        ];
        all.into_iter()
            .filter(move |&(_, delays, is_pending)| is_pending && delays >= least)
            .map(|(name, ..)| name)
    }

    /// Returns whether work is under way that must end before slices move.
    pub(crate) fn has_work_by_homes(&self) -> bool {
        self.pending(Delays::Parking).next().is_some()
    }

    /// Returns whether a turn at this time would run nothing but what has just come.
    pub(crate) fn is_at_rest(&self, now: commands::Now) -> bool {
        self.pending(Delays::Rest).next().is_none() && self.next_wait_ms().is_none_or(|at| at > now.unix_ms())
    }

    /// Returns whether no lock is held, and no batch or tour waits here.
    pub fn is_settled(&self) -> bool {
        self.under_way().is_empty()
    }

    /// Returns how many clients have commands under way, less the commands that are held back here. The sum over all cores
    /// is what a stop waits for: commands that are held back never run then. Returns `None` while there is other work.
    pub fn clients_under_way(&self) -> Option<i64> {
        let clients = self.connections.values().filter(|conn| !conn.is_idle()).count();
        let has_no_other_work = self.pending(Delays::Stop).next().is_none();
        has_no_other_work.then(|| clients as i64 - self.parked.count(Queue::Gate) as i64)
    }

    /// Returns the names of all work that is under way here, for people who look for something that does not end.
    pub fn under_way(&self) -> Vec<&'static str> {
        let mut all: Vec<_> = self.pending(Delays::Stop).collect();
        all.extend(self.parked.has(Queue::Gate).then_some("paused commands"));
        all.extend(self.connections.values().any(|conn| !conn.is_idle()).then_some("connections"));
        all
    }
}
