//! Writes that the control plane holds back: for a failover, a change of the role, or the last snapshot.
//!
//! ```text
//!     HoldWrites --> no slot is lent --> new writes wait --> this core's entries are answered --WritesDone--> all cores
//!     WritesDone of all cores --> MIGRATE deletes nothing --> seal --> WritesHeld { highest }
//! ```
//!
//! 1. Writes that stand in the order are never held back: the other half of an MSET may be done. So a core answers only
//!    when no core has any there.
//! 2. Such a write may wait for a key that MIGRATE has sent. So MIGRATE goes on deleting keys until then.
//! 3. The cluster and replication hold writes independently. Writes run when neither does.
//! 4. An export holds the writes to its slots only. Until this core has said that its entries are answered, commands travel
//!    to their cores and are not divided: otherwise there might always be an entry.

use crate::control::{HeldBy, ToCluster, ToReplication, WritesHeld};
use crate::message::Message;
use crate::outbox::Outbox;
use engine::Engine;
use state::statistics::Paused;
use std::collections::BTreeMap;

/// After so many ticks, a hold counts as a pause (`presence.rs`). Shorter ones, as for CLUSTER SETSLOT, drop nobody's writes.
const LONG_TICKS: u32 = 10;

/// How far the hold of one part of the control plane is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Released,
    /// New writes wait, since the demand with this number.
    Begun(u64),
    /// No key of this core changes.
    Answered,
}

/// The holds of one core. A demand is named by its holder and its number.
#[derive(Debug, Default)]
pub(crate) struct Holds {
    /// By [`HeldBy`], for the holders of all writes.
    stages: [Stage; 2],
    /// The last demand to hold slots, until it is answered.
    slots: Option<u64>,
    /// Demands for which this core has not said that its writes are done.
    begun: Vec<(HeldBy, u64)>,
    /// How many cores have said so, for each demand that is not answered.
    done: BTreeMap<(HeldBy, u64), u8>,
    /// The demand of the cluster for which the notes to a successor are still to be written.
    unbriefed: Option<u64>,
    /// For how many ticks all writes have been held without a break.
    ticks: u32,
}

impl Holds {
    /// Whether new writes wait.
    pub fn are_in_force(&self) -> bool {
        self.stages != [Stage::Released; 2]
    }

    /// Counts a tick, and returns whether the holds have just become long.
    pub fn count_tick(&mut self) -> bool {
        self.ticks = self.ticks.saturating_add(self.are_in_force().into());
        self.ticks == LONG_TICKS
    }

    /// Whether writes have been held for so long that clients give up.
    pub fn are_long(&self) -> bool {
        self.ticks >= LONG_TICKS
    }

    /// Whether the cluster holds writes, for a manual failover.
    pub fn is_of_cluster(&self) -> bool {
        self.stages[HeldBy::Cluster as usize] != Stage::Released
    }

    /// Whether the control plane waits for the answer to a hold.
    pub fn are_awaited(&self) -> bool {
        self.stages.iter().any(|stage| matches!(stage, Stage::Begun(_))) || self.slots.is_some()
    }

    /// Whether a demand waits for the entries of this core.
    #[inline]
    pub fn await_entries(&self) -> bool {
        !self.begun.is_empty()
    }

    /// Whether the control plane relies on it that no key changes.
    pub fn are_answered(&self) -> bool {
        self.stages.contains(&Stage::Answered)
    }

    /// Notes that a core has no writes in the order, and puts none there while this demand is in force.
    pub fn count_done(&mut self, by: HeldBy, version: u64) {
        *self.done.entry((by, version)).or_default() += 1;
    }

    /// Returns the pause that INFO shows. Back-pressure is no pause.
    pub fn pause_in_force(&self, engine: &Engine) -> Paused {
        let (gates, now_ms) = (engine.gates(), engine.now().unix_ms());
        if gates.pause.until_ms > now_ms {
            Paused::ByClient { left_ms: gates.pause.until_ms - now_ms, writes_only: gates.pause.writes_only }
        } else if self.are_in_force() {
            let stop = engine.facts().node.stop.left_ms(now_ms);
            stop.map_or(Paused::ForFailover, |left_ms| Paused::ForShutdown { left_ms })
        } else if gates.slots_held {
            Paused::ForMigration
        } else {
            Paused::No
        }
    }

    /// Begins to hold all writes, for the demand with this number.
    pub fn begin(&mut self, by: HeldBy, version: u64) {
        if by == HeldBy::Cluster && !self.is_of_cluster() {
            self.unbriefed = Some(version);
        }
        self.begun.push((by, version));
        if self.stages[by as usize] == Stage::Released {
            self.stages[by as usize] = Stage::Begun(version);
        }
    }

    /// Ends the hold of one holder.
    pub fn release(&mut self, by: HeldBy) {
        self.stages[by as usize] = Stage::Released;
        if !self.are_in_force() {
            self.ticks = 0;
        }
    }

    /// Notes a demand to hold the writes to some slots (rule 4).
    pub fn begin_for_slots(&mut self, version: u64) {
        self.begun.push((HeldBy::Export, version));
        self.slots = Some(version);
    }

    /// Returns the cluster's demand once all other cores hold their clients. Then the notes for the successor are written: earlier, a
    /// pipeline might still subscribe on another core. This is before the seal that answers the hold.
    pub fn poll_briefing(&mut self, cores: u8) -> Option<u64> {
        let is_held = self.is_of_cluster();
        let is_due = |version: &mut u64| {
            let demand = (HeldBy::Cluster, *version);
            !is_held || self.done.get(&demand).unwrap_or(&0) + u8::from(self.begun.contains(&demand)) == cores
        };
        self.unbriefed.take_if(is_due).filter(|_| is_held)
    }

    /// Returns whether [`Holds::answer`] has something to look at.
    #[inline]
    pub fn are_unanswered(&self) -> bool {
        !self.begun.is_empty() || !self.done.is_empty()
    }

    /// At the seal: tells the other cores and the control plane how far the demands are. `is_done` says whether no write of this
    /// core stands in the order, and `highest` is its last log number.
    pub fn answer(&mut self, is_done: bool, cores: u8, highest: u64, outbox: &mut Outbox) {
        let here = outbox.core();
        for (by, version) in if is_done { std::mem::take(&mut self.begun) } else { Vec::new() } {
            self.count_done(by, version);
            (0..cores)
                .filter(|&to| to != here)
                .for_each(|to| outbox.send(to, Message::WritesDone(by, version)));
        }
        for ((by, version), _) in self.done.extract_if(.., |_, done| *done == cores) {
            if by == HeldBy::Export {
                self.slots.take_if(|last| *last == version);
            } else if self.stages[by as usize] == Stage::Begun(version) {
                self.stages[by as usize] = Stage::Answered;
            }
            let held = WritesHeld { version, highest };
            match by {
                HeldBy::Cluster => outbox.tell(ToCluster::WritesHeld(held)),
                HeldBy::Replication => outbox.tell(ToReplication::WritesHeld(held)),
                HeldBy::Export => outbox.tell(ToReplication::SlotsHeld(held)),
            }
        }
    }
}
