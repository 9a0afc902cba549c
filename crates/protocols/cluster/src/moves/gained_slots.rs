//! Slots that an operator has given to this node, until its replicas know of them.
//!
//! ```text
//!     SETSLOT NODE, ADDSLOTS --> on disk, and applied by the cores --> PING to each replica --> their PONGs --> +OK
//! ```
//!
//! A replica takes over the slots that it knows to be its primary's. If this node answered earlier and then died, its
//! successor would have the keys of a slot and not the slot.
//!
//! 1. A node answers each PING of a link in turn, and reads the claim in it at the same moment. So counting is enough,
//!    and replicas that run Redis confirm, too.
//! 2. Replicas that are down are not waited for, and none is for longer than [`PATIENCE`]. `inheritance.rs` has what a
//!    replica does that takes over without having heard.
//! 3. Changes that come while the replicas are being asked share the next round.

use crate::LinkId;
use crate::membership::links::Links;
use crate::membership::nodes::Health;
use crate::step::View;

/// How many ticks a replica has for its answer. Valkey waits as long.
const PATIENCE: u64 = 20;

#[derive(Debug, Default)]
pub(crate) struct GainedSlots {
    /// The number of the last change of our claim.
    last: u64,
    /// Every change up to this one has been confirmed, or given up on.
    confirmed: u64,
    /// The routing version and the save without which our messages lack the last change, if it has not been sent.
    unsent: Option<(u64, u64)>,
    round: Option<Round>,
}

/// The pings that tell the replicas of a change.
#[derive(Debug)]
struct Round {
    change: u64,
    until_tick: u64,
    /// The link to each replica that has not answered, and which ping of that link has the change.
    pings: Vec<(LinkId, u64)>,
}

impl GainedSlots {
    pub fn last(&self) -> u64 {
        self.last
    }

    pub fn confirmed(&self) -> u64 {
        self.confirmed
    }

    /// Notes that our claim has changed in this turn. The save and the routing of the turn have been asked for.
    pub fn note_gain(&mut self, cx: &View<'_>) {
        self.last += 1;
        self.unsent = Some((cx.routing.last_version(), cx.saves.due()));
    }

    /// Returns whether the replicas are to be pinged now.
    pub fn is_round_due(&self, cx: &View<'_>) -> bool {
        let is_due = |(routing, save)| cx.routing.applied_version() >= routing && cx.saves.done >= save;
        self.round.is_none() && self.unsent.is_some_and(is_due)
    }

    /// Notes that the replicas have just been pinged.
    pub fn begin_round(&mut self, cx: &View<'_>) {
        let links =
            cx.replicas().filter_map(|(_, node)| node.outbound.filter(|_| node.health == Health::Online));
        let pings = links.filter_map(|id| Some((id, cx.links.get(id)?.pings))).collect();
        self.unsent = None;
        self.round = Some(Round { change: self.last, until_tick: cx.ticks + PATIENCE, pings });
    }

    /// Ends the round if it is over. Returns its pings that have no answer.
    pub fn end_round_if_over(&mut self, links: &Links, ticks: u64) -> Vec<(LinkId, u64)> {
        let is_over = |round: &mut Round| {
            round.pings.retain(|&(id, ping)| links.get(id).is_some_and(|link| link.pongs < ping));
            round.pings.is_empty() || ticks >= round.until_tick
        };
        let Some(round) = self.round.take_if(is_over) else { return Vec::new() };
        self.confirmed = round.change;
        round.pings
    }
}
