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
use crate::core::Core;
use crate::message::Message;
use crate::waits::Event;
use commands::Paused;
use slot::SlotSet;
use std::collections::BTreeMap;
use std::sync::Arc;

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

    fn count_done(&mut self, by: HeldBy, version: u64) {
        *self.done.entry((by, version)).or_default() += 1;
    }
}

impl Core {
    /// Returns the pause that INFO shows. Back-pressure is no pause.
    pub(crate) fn pause_in_force(&self) -> Paused {
        let (gates, now_ms) = (self.engine.gates(), self.engine.now().unix_ms());
        if gates.pause.until_ms > now_ms {
            Paused::ByClient { left_ms: gates.pause.until_ms - now_ms, writes_only: gates.pause.writes_only }
        } else if self.roles.holds.are_in_force() {
            let stop = self.facts().node.stop.left_ms(now_ms);
            stop.map_or(Paused::ForFailover, |left_ms| Paused::ForShutdown { left_ms })
        } else if gates.slots_held {
            Paused::ForMigration
        } else {
            Paused::No
        }
    }

    /// Begins the hold of the demand with this number. Without a number, ends the hold.
    pub(crate) fn set_hold(&mut self, by: HeldBy, demand: Option<u64>) {
        if let (HeldBy::Cluster, Some(version), false) = (by, demand, self.roles.holds.is_of_cluster()) {
            self.roles.holds.unbriefed = Some(version);
        }
        let Holds { stages, begun, .. } = &mut self.roles.holds;
        match demand {
            Some(version) => {
                begun.push((by, version));
                if stages[by as usize] == Stage::Released {
                    stages[by as usize] = Stage::Begun(version);
                }
            }
            None => {
                stages[by as usize] = Stage::Released;
                if !self.roles.holds.are_in_force() {
                    self.roles.holds.ticks = 0;
                }
                // The other holder's demand may wait for a MIGRATE that is among these.
                self.wake(Event::AskGatesAgain);
            }
        }
        self.set_gates();
        self.relocation.set_handing_over(self.roles.holds.is_of_cluster() && self.config().has_plain_port());
        self.brief_if_due();
    }

    /// Another core has no writes in the order, and puts none there while this demand is in force.
    pub(crate) fn handle_writes_done(&mut self, by: HeldBy, version: u64) {
        self.roles.holds.count_done(by, version);
        self.brief_if_due();
    }

    /// Briefs the successor when all other cores hold their clients: a pipeline may have subscribed there. This is before the seal
    /// that answers the hold.
    fn brief_if_due(&mut self) {
        let is_held = self.roles.holds.is_of_cluster();
        let Holds { unbriefed, begun, done, .. } = &mut self.roles.holds;
        let is_due = |version: &mut u64| {
            let demand = (HeldBy::Cluster, *version);
            !is_held || done.get(&demand).unwrap_or(&0) + u8::from(begun.contains(&demand)) == self.cores
        };
        if let Some(version) = unbriefed.take_if(is_due).filter(|_| is_held) {
            self.brief_successor(version);
        }
    }

    /// Lets the writes to these slots wait, and those to no others.
    pub(crate) fn hold_slots(&mut self, version: u64, slots: Arc<SlotSet>) {
        self.engine.hold_slots(slots);
        self.roles.holds.begun.push((HeldBy::Export, version));
        self.roles.holds.slots = Some(version);
        self.wake(Event::AskGatesAgain);
    }

    /// At the seal: tells the other cores and the control plane how far the demands are.
    pub(crate) fn answer_holds(&mut self) {
        let Holds { begun, done, .. } = &self.roles.holds;
        if begun.is_empty() && done.is_empty() {
            return;
        }
        let (here, cores) = (self.id, self.cores);
        let waits = self.entries.may_write() || self.relocation.delays_hand_over();
        let begun = if waits { Vec::new() } else { std::mem::take(&mut self.roles.holds.begun) };
        for (by, version) in begun {
            self.roles.holds.count_done(by, version);
            (0..cores)
                .filter(|&to| to != here)
                .for_each(|to| self.send(to, Message::WritesDone(by, version)));
        }
        let Holds { stages, slots, done, .. } = &mut self.roles.holds;
        for ((by, version), _) in done.extract_if(.., |_, done| *done == cores) {
            if by == HeldBy::Export {
                slots.take_if(|last| *last == version);
            } else if stages[by as usize] == Stage::Begun(version) {
                stages[by as usize] = Stage::Answered;
            }
            let held = WritesHeld { version, highest: self.highest };
            self.control.push_back(match by {
                HeldBy::Cluster => ToCluster::WritesHeld(held).into(),
                HeldBy::Replication => ToReplication::WritesHeld(held).into(),
                HeldBy::Export => ToReplication::SlotsHeld(held).into(),
            });
        }
    }
}
