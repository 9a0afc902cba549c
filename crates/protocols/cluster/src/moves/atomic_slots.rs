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
//!    has seen the request for votes takes no slots (`moves/imports.rs`), and the answer of one that has taken them says so.

use crate::NodeId;
use crate::membership::nodes::NodeKey;
use crate::moves::exports::Exports;
use crate::moves::open_slots::{OpenSlots, read_ranges, write_ranges};
use crate::step::{Step, View};
use crate::wire::protocols::ModuleMessage;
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
        let targets = targets
            .as_chunks::<{ NodeId::LEN }>()
            .0
            .iter()
            .map(|id| NodeId::parse(id))
            .collect::<Option<_>>()?;
        let slots = read_ranges(&mut rest)?;
        rest.is_empty().then_some(Message { targets, slots })
    }
}

impl AtomicSlots {
    pub fn slots(&self) -> &SlotSet {
        &self.slots
    }

    /// Notes that an operator decides about this slot (rule 2).
    pub fn forget(&mut self, slot: Slot) {
        self.slots.remove(slot);
    }

    /// Notes that these slots take part in an atomic migration.
    pub fn note_move(&mut self, cx: &mut Step<'_>, slots: &SlotSet) {
        self.slots.union_with(slots);
        self.until = Some(cx.ticks + REMEMBERED);
        cx.todo.membership();
        cx.todo.save_first();
    }

    /// Rule 1: returns the slots whose keys on this node are copies.
    pub fn slots_with_copies(&self, cx: &View<'_>) -> SlotSet {
        let mut slots = self.slots.clone();
        slots.difference_with(&cx.nodes[cx.primary_or_myself()].slots);
        cx.slots.importing_from.keys().for_each(|&slot| _ = slots.remove(slot));
        slots
    }

    /// Rule 1: returns whether all keys on this replica are copies, because its shard has no slot and no open one.
    pub fn has_only_copies(&self, cx: &View<'_>, open: &OpenSlots) -> bool {
        cx.nodes[cx.primary_or_myself()].slots.is_empty()
            && !open.does_primary_import()
            && !self.slots.is_empty()
    }

    /// Rule 3: returns the targets of our primary's offers.
    pub fn targets(&self) -> &BTreeSet<NodeId> {
        &self.last.targets
    }

    /// Rule 2. Called at each tick.
    pub fn tick(&mut self, cx: &mut Step<'_>) {
        // A primary that has failed cannot have told of the end of its moves.
        let is_unheard = self.until.is_some() && cx.nodes[cx.primary_or_myself()].has_failed();
        if is_unheard || cx.facts.is_exporting || cx.facts.is_importing {
            self.until = Some(cx.ticks + REMEMBERED);
        } else if self.until.is_some_and(|until| cx.ticks >= until) {
            *self = AtomicSlots::default();
            cx.todo.membership();
        }
    }

    /// Tells our replicas of a change.
    pub fn tell_replicas(&mut self, cx: &mut Step<'_>, exports: &Exports) {
        if cx.is_replica() || self.until.is_none() {
            return;
        }
        let targets = exports.stored_offers(cx).map(|(_, target, _)| target).collect();
        let message = Message { targets, slots: self.slots.clone() };
        if message != self.last {
            self.last = message;
            cx.replicas().for_each(|(key, _)| self.repeat(cx, key));
        }
    }

    /// Repeats the last message for a node, if it is our replica.
    pub fn repeat(&mut self, cx: &mut Step<'_>, key: NodeKey) {
        let is_our_replica = cx.nodes.get(key).is_some_and(|node| node.replica_of() == Some(cx.myself));
        if is_our_replica && self.until.is_some() && !cx.is_replica() {
            cx.send(key, ModuleMessage::AtomicSlots(Box::new(self.last.clone())), false);
        }
    }

    /// Handles the message of another node.
    pub fn receive(&mut self, cx: &mut Step<'_>, sender: NodeKey, message: Message) {
        if cx.me().replica_of() != Some(sender) {
            return;
        }
        if message.slots != self.slots {
            cx.todo.membership();
        }
        let (slots, until) = (message.slots.clone(), Some(cx.ticks + REMEMBERED));
        *self = AtomicSlots { slots, until, last: message };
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
