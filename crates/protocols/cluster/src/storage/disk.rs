//! Saves of nodes.conf, and what other nodes may hear of before a save has ended.
//!
//! ```text
//!     change --Save--> the shell writes, the machine goes on --------------> handle_saved
//!                      heartbeats have the state before the change           heartbeats have the new state
//!                      votes, requests for votes, corrections are held ----> and are sent now
//! ```
//!
//! 1. No node hears of a vote, an epoch, a role or a slot of ours before nodes.conf has it on disk. If a power cut made
//!    us forget them, we could give the same vote, or draw the same epoch, twice. The one exception is the current epoch
//!    during a manual failover (rule 4 of `election/request.rs`).
//! 2. Heartbeats do not wait for the disk. A node with a slow disk is alive, and must not be replaced.
//! 3. Outputs that are held leave in their order. Log lines, links and publications do not depend on the file, and are
//!    not held.
//! 4. A sick disk may never end its save, so the steps of a hand-over pass it. A node that forgets them starts as a primary that has
//!    crashed and was replaced.
//! 5. A promoted replica holds writes until its role is on disk. Until then, a former primary that comes back may serve again.

use crate::machine::Cluster;
use crate::wire::codec::{ClaimedRole, Header, kind, kind_of};
use crate::{NodeFlags, NodeId, Output, ShardId};
use slot::SlotSet;
use std::collections::VecDeque;

/// How many saves are tracked one by one. If there are more, each new one takes the place of the last.
const MAX_PENDING: usize = 64;
/// How many outputs may wait for the disk. More messages are dropped, as any message may be lost.
const MAX_HELD: usize = 10_000;

/// The saves, and the outputs that wait for them.
#[derive(Debug, Default)]
pub(crate) struct Saves {
    /// The number of the last save that was asked for.
    pub asked: u64,
    /// Every save up to this one has ended.
    pub done: u64,
    /// The last save that must be on disk before other nodes hear of its contents.
    due: u64,
    /// The saves that must be on disk, and what headers may say after each.
    pending: VecDeque<(u64, HeaderFacts)>,
    /// What headers may say while such a save is under way.
    facts_on_disk: Option<HeaderFacts>,
    held: VecDeque<(u64, Output)>,
    waited_ticks: u64,
}

/// The fields of a heartbeat that must be on disk before they are sent.
#[derive(Clone, Debug)]
struct HeaderFacts {
    sender: NodeId,
    current_epoch: u64,
    config_epoch: u64,
    role: ClaimedRole,
    slots: SlotSet,
    shard: ShardId,
}

impl Saves {
    /// Returns whether a save is under way that has something which other nodes may not hear of yet.
    pub fn is_due(&self) -> bool {
        self.due > self.done
    }

    pub fn due(&self) -> u64 {
        self.due
    }

    /// Returns for how many ticks a save has been due, and none has ended.
    pub fn waited_ticks(&self) -> u64 {
        self.waited_ticks
    }

    pub fn handle_tick(&mut self) {
        self.waited_ticks += u64::from(self.is_due());
    }
}

impl Cluster {
    /// Returns the number of the last save that was asked for. A reply to an operator waits for it.
    pub fn save_version(&self) -> u64 {
        self.saves.asked
    }

    /// Returns the number up to which all saves have ended.
    pub fn saved_version(&self) -> u64 {
        self.saves.done
    }

    /// Returns whether this node serves slots under a role or an epoch of which other nodes may not hear yet.
    pub fn has_unsaved_claim(&self) -> bool {
        let is_older = |facts: &HeaderFacts| {
            facts.role != ClaimedRole::Primary || facts.config_epoch != self.me().config_epoch
        };
        self.leads() && self.older_facts().is_some_and(is_older)
    }

    /// Rule 5: returns whether this node has been promoted, and other nodes may not hear of that yet.
    pub(crate) fn has_unsaved_promotion(&self) -> bool {
        self.leads() && self.older_facts().is_some_and(|facts| facts.role != ClaimedRole::Primary)
    }

    /// Notes that the save that was just asked for must be on disk before other nodes hear of its contents.
    pub(crate) fn note_due(&mut self) {
        let (version, facts) = (self.saves.asked, self.facts());
        self.saves.due = version;
        if self.saves.pending.len() == MAX_PENDING {
            self.saves.pending.pop_back();
        }
        self.saves.pending.push_back((version, facts));
    }

    /// Notes that this save and all earlier ones have ended, and sends the outputs that waited for them.
    pub(crate) fn note_saved(&mut self, version: u64) {
        let saves = &mut self.saves;
        (saves.done, saves.waited_ticks) = (saves.done.max(version), 0);
        while let Some((_, facts)) = saves.pending.pop_front_if(|(waiting, _)| *waiting <= version) {
            saves.facts_on_disk = Some(facts);
        }
        self.release_held();
    }

    fn release_held(&mut self) {
        let done = self.saves.done;
        while let Some((_, output)) = self.saves.held.pop_front_if(|(awaited, _)| *awaited <= done) {
            self.emit(output);
        }
    }

    /// Puts out an output at the end of a turn, or holds it if it has to wait for the disk.
    pub(crate) fn emit_or_hold(&mut self, output: Output, waits: bool) {
        match waits && self.saves.is_due() {
            true if self.saves.held.len() >= MAX_HELD && matches!(output, Output::Send { .. }) => {}
            true => self.saves.held.push_back((self.saves.due, output)),
            false => self.emit(output),
        }
    }

    /// At the end of a turn: if no save is under way, headers may tell the present state.
    pub(crate) fn note_turn_finished(&mut self) {
        if !self.saves.is_due() {
            self.saves.facts_on_disk = Some(self.facts());
        } else if self.replication.is_sick {
            self.pass_sick_disk();
        }
    }

    /// Rule 4: puts out the held outputs by which this node makes way for a successor, and follows it.
    fn pass_sick_disk(&mut self) {
        let is_in_its_shard = self.shard_to_tell() == self.me().shard;
        let is_lead = |(_, output): &(u64, Output)| matches!(output, Output::Lead { .. });
        let may_follow = is_in_its_shard && !self.saves.held.iter().any(is_lead);
        let may_resume = !self.has_unsaved_claim();
        for (save, output) in std::mem::take(&mut self.saves.held) {
            match output {
                Output::AskFailover { .. } => self.emit(output),
                Output::Follow { .. } if may_follow => self.emit(output),
                Output::ResumeWrites if may_resume => self.emit(output),
                Output::PauseWrites => {
                    self.saves.held.retain(|(_, earlier)| !matches!(earlier, Output::ResumeWrites));
                    self.emit(output)
                }
                // Much later, this could depose a node that has long been back.
                Output::Send { bytes, .. } if kind_of(&bytes) == Some(kind::FAIL) => {}
                _ => self.saves.held.push_back((save, output)),
            }
        }
    }

    /// Returns whether everything that other nodes may hear of is on disk.
    pub(crate) fn is_all_saved(&self) -> bool {
        self.facts_on_disk().is_some() && self.older_facts().is_none()
    }

    /// Returns whether a message of this kind waits for the disk.
    pub(crate) fn waits_for_disk(&self, kind: u16) -> bool {
        let may_pass = matches!(
            kind,
            kind::PING | kind::PONG | kind::MEET | kind::PUBLISH | kind::PUBLISHSHARD | kind::MODULE
        );
        !may_pass || self.facts_on_disk().is_none()
    }

    /// Changes a header to what is on disk, for a message that does not wait.
    pub(crate) fn replace_unsaved_facts(&self, header: &mut Header) {
        let Some(facts) = self.older_facts() else { return };
        // A successor has to be elected above any epoch that we have drawn, or we would take the slots back when that is saved.
        if self.paused_offset().is_none() || !self.has_unsaved_claim() {
            header.current_epoch = facts.current_epoch;
        }
        header.config_epoch = facts.config_epoch;
        header.role = facts.role;
        header.slots = facts.slots.clone();
        let is_primary = facts.role == ClaimedRole::Primary;
        if is_primary {
            // We stop claiming slots that we have lost since, and do not claim slots that the cores cannot serve yet.
            header.slots.intersect_with(&self.claimed_slots());
        }
        let roles = NodeFlags::MASTER.with(NodeFlags::SLAVE);
        header.flags =
            header.flags.without(roles).with(if is_primary { NodeFlags::MASTER } else { NodeFlags::SLAVE });
    }

    /// Returns the shard id that goes with the role in our heartbeats. If Valkey hears of the new shard before the new
    /// role, it takes the role for a stale message about a failover, and never accepts it.
    pub(crate) fn shard_to_tell(&self) -> ShardId {
        self.older_facts().map_or(self.me().shard, |facts| facts.shard)
    }

    /// Returns what is on disk, if the present state is ahead of it.
    fn older_facts(&self) -> Option<&HeaderFacts> {
        self.facts_on_disk().filter(|_| self.saves.is_due() || self.todo.fsync)
    }

    /// Returns what is on disk, unless this node has taken another name since.
    fn facts_on_disk(&self) -> Option<&HeaderFacts> {
        self.saves.facts_on_disk.as_ref().filter(|facts| facts.sender == self.my_id())
    }

    fn facts(&self) -> HeaderFacts {
        let primary = &self.nodes[self.primary_or_myself()];
        let is_primary = primary.id == self.my_id();
        HeaderFacts {
            sender: self.my_id(),
            current_epoch: self.current_epoch,
            config_epoch: primary.config_epoch,
            role: if is_primary {
                ClaimedRole::Primary
            } else {
                ClaimedRole::Replica { of: Some(primary.id) }
            },
            slots: primary.slots.clone(),
            shard: self.me().shard,
        }
    }
}
