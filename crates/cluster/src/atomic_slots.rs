//! The slots that this shard has lately offered or imported by atomic migration. A primary tells its replicas of them.
//!
//! ```text
//!     primary   each change, and before each PING --MODULE message--> replica
//!
//!     message   version 1, a count, so many ids of targets of open offers, then ranges of slots; numbers have two bytes
//! ```
//!
//! Keys of such a slot that the shard does not own are copies: they have not all come yet, or are not all deleted yet.
//!
//! 1. These keys are hidden from clients. A node that starts or takes over saves and deletes them without asking (`inheritance.rs`).
//! 2. A slot leaves the set when an operator opens it with SETSLOT, and all do ten minutes after the last move.
//! 3. An elected replica leads only when the targets of its primary's offers have answered a ping, or are silent. A target that
//!    has seen the request for votes takes no slots (`takeover.rs`), and the answer of one that has taken them says so.

use crate::machine::Cluster;
use crate::nodes::{Health, NodeKey};
use crate::open_slots::{read_ranges, write_ranges};
use crate::protocols::ModuleMessage;
use crate::{LinkId, NodeId};
use slot::{Slot, SlotSet};
use std::collections::BTreeSet;

/// The version of the messages. Others are ignored.
const VERSION: u8 = 1;
/// For how many ticks slots are remembered after the last move (rule 2).
const REMEMBERED: u64 = 6_000;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Message {
    targets: BTreeSet<NodeId>,
    slots: SlotSet,
}

#[derive(Debug, Default)]
pub(crate) struct AtomicSlots {
    slots: SlotSet,
    /// The tick at which the slots are forgotten. `None` if they are.
    until: Option<u64>,
    /// The last message: on a primary that to its replicas, on a replica that of its primary.
    last: Message,
}

impl AtomicSlots {
    pub fn slots(&self) -> &SlotSet {
        &self.slots
    }

    /// Notes that an operator decides about this slot (rule 2).
    pub fn forget(&mut self, slot: Slot) {
        self.slots.remove(slot);
    }
}

impl Message {
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![VERSION];
        bytes.extend_from_slice(&(self.targets.len() as u16).to_be_bytes());
        self.targets.iter().for_each(|target| bytes.extend_from_slice(target.as_bytes()));
        write_ranges(&self.slots, &mut bytes);
        bytes
    }

    pub fn decode(bytes: &[u8]) -> Option<Message> {
        let (count, rest) = bytes.strip_prefix(&[VERSION])?.split_first_chunk()?;
        let (targets, mut rest) =
            rest.split_at_checked(usize::from(u16::from_be_bytes(*count)) * NodeId::LEN)?;
        let targets = targets.chunks_exact(NodeId::LEN).map(NodeId::parse).collect::<Option<_>>()?;
        let slots = read_ranges(&mut rest)?;
        rest.is_empty().then_some(Message { targets, slots })
    }
}

impl Cluster {
    /// Notes that these slots take part in an atomic migration.
    pub(crate) fn note_atomic_move(&mut self, slots: &SlotSet) {
        self.atomic_slots.slots.union_with(slots);
        self.atomic_slots.until = Some(self.ticks + REMEMBERED);
        self.todo.membership();
        self.todo.save_first();
    }

    /// Rule 1: returns the slots whose keys on this node are copies.
    pub(crate) fn slots_with_copies(&self) -> SlotSet {
        let mut slots = self.atomic_slots.slots.clone();
        slots.difference_with(&self.nodes[self.primary_or_myself()].slots);
        self.slots.importing_from.keys().for_each(|&slot| _ = slots.remove(slot));
        slots
    }

    /// Rule 1: returns whether all keys on this replica are copies, because its shard has no slot and no open one.
    pub(crate) fn has_only_copies(&self) -> bool {
        let open = [&self.open_slots.of_primary, &self.open_slots.of_stream];
        self.nodes[self.primary_or_myself()].slots.is_empty()
            && open.iter().all(|moves| moves.importing.is_empty())
            && !self.atomic_slots.slots.is_empty()
    }

    /// Rule 1: has the copies among these keys saved and deleted, but those of open offers, and returns the slots with other keys.
    pub(crate) fn drop_copies(&mut self, with_keys: &SlotSet) -> SlotSet {
        let (mut copies, mut others) = (self.slots_with_copies(), with_keys.clone());
        others.difference_with(&copies);
        copies.intersect_with(with_keys);
        copies.difference_with(&self.offered_slots());
        self.save_stale_keys(copies);
        others
    }

    /// Rule 2. Called at each tick.
    pub(crate) fn age_atomic_slots(&mut self) {
        // A primary that has failed cannot have told of the end of its moves.
        let is_unheard =
            self.atomic_slots.until.is_some() && self.nodes[self.primary_or_myself()].has_failed();
        if is_unheard || !self.offers.is_empty() || !self.imports.is_empty() {
            self.atomic_slots.until = Some(self.ticks + REMEMBERED);
        } else if self.atomic_slots.until.is_some_and(|until| self.ticks >= until) {
            self.atomic_slots = AtomicSlots::default();
            self.todo.membership();
        }
    }

    /// Tells our replicas of a change.
    pub(crate) fn tell_atomic_slots(&mut self) {
        if self.is_replica() || self.atomic_slots.until.is_none() {
            return;
        }
        let targets = self.stored_offers().map(|(_, target, _)| target).collect();
        let message = Message { targets, slots: self.atomic_slots.slots.clone() };
        if message != self.atomic_slots.last {
            self.atomic_slots.last = message;
            let replicas: Vec<NodeKey> = self.nodes.replicas_of(self.myself).map(|(key, _)| key).collect();
            replicas.into_iter().for_each(|key| self.repeat_atomic_slots(key));
        }
    }

    /// Repeats the last message for a node, if it is our replica.
    pub(crate) fn repeat_atomic_slots(&mut self, key: NodeKey) {
        let replica = self.nodes.get(key).filter(|node| node.replica_of() == Some(self.myself));
        let link: Option<LinkId> = replica.and_then(|node| node.outbound);
        if let Some(link) = link.filter(|_| self.atomic_slots.until.is_some() && !self.is_replica()) {
            self.send_module(
                [link],
                ModuleMessage::AtomicSlots(Box::new(self.atomic_slots.last.clone())),
                false,
            );
        }
    }

    /// Handles the message of another node.
    pub(crate) fn receive_atomic_slots(&mut self, sender: NodeKey, message: Message) {
        if self.me().replica_of() != Some(sender) {
            return;
        }
        if message.slots != self.atomic_slots.slots {
            self.todo.membership();
        }
        let (slots, until) = (message.slots.clone(), Some(self.ticks + REMEMBERED));
        self.atomic_slots = AtomicSlots { slots, until, last: message };
    }

    /// Rule 3: returns whether an elected replica may lead, and asks the targets that have not answered.
    pub(crate) fn have_targets_answered(&mut self, now_ms: u64) -> bool {
        let targets = self.atomic_slots.last.targets.iter().filter_map(|id| self.nodes.find(id));
        let is_awaited = |&key: &NodeKey| {
            key != self.myself
                && self.nodes[key].health == Health::Online
                && self.election.targets.of(key).is_none()
        };
        let awaited: Vec<NodeKey> = targets.filter(is_awaited).collect();
        let mut answers = std::mem::take(&mut self.election.targets);
        awaited.iter().for_each(|&key| self.ask(now_ms, key, &mut answers));
        self.election.targets = answers;
        awaited.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first version of the message, as nodes of that version send it.
    const STORED: &[u8] =
        b"\x01\x00\x01aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa\x00\x02\x00\x01\x00\x01\x00\x05\x00\x07";

    #[test]
    fn a_stored_message_is_read_and_written_back() {
        let message = Message::decode(STORED).expect("a message");
        assert_eq!(message.targets.iter().map(NodeId::as_str).collect::<Vec<_>>(), ["a".repeat(40)]);
        assert_eq!(message.slots.iter().map(Slot::get).collect::<Vec<_>>(), [1, 5, 6, 7]);
        assert_eq!(message.encode(), STORED);
        assert!((0..STORED.len()).all(|len| Message::decode(&STORED[..len]).is_none()));
        assert_eq!(Message::decode(&[&[2], &STORED[1..]].concat()), None, "another version");
    }
}
