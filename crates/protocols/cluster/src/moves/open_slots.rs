//! A primary tells its replicas which slots it is migrating or importing, so that its successor goes on with these moves.
//!
//! ```text
//!     primary   each change, and before each PING while a slot is open --MODULE message--> replica: remembers the list
//!               a PING without such a message before it ---------------------------------> replica: no slot is open
//!
//!     message   version 1, then for each node and direction:
//!               0 (migrating to) or 1 (importing from), the node's id, a count, and so many ranges; numbers have two bytes
//! ```
//!
//! Without the list, the successor of a source would answer that keys which have moved do not exist. Redis and Valkey
//! ignore the message and send none. Valkey puts each SETSLOT into its replication stream instead. A replica keeps the list
//! in memory only; `inheritance.rs` uses it.

use crate::NodeId;
use crate::membership::nodes::NodeKey;
use crate::step::{Step, View};
use crate::wire::protocols::ModuleMessage;
use slot::{Slot, SlotRange, SlotSet};
use std::collections::BTreeMap;

/// The version of the messages. Others are ignored.
const VERSION: u8 = 1;

/// The open slots of a node, each with the other end of its move.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Moves {
    pub migrating: BTreeMap<Slot, NodeId>,
    pub importing: BTreeMap<Slot, NodeId>,
}

#[derive(Debug, Default)]
pub(crate) struct OpenSlots {
    /// What our replicas were told last.
    told: Moves,
    /// What our primary has told last.
    of_primary: Moves,
    /// What a Valkey primary has opened by commands in its stream.
    of_stream: Moves,
    /// Whether our primary has told that since its last PING.
    is_fresh: bool,
}

/// What CLUSTER SETSLOT has made of a slot of our primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SlotState {
    /// The slot is migrating to this node.
    Migrating(NodeId),
    /// The slot is being imported from this node.
    Importing(NodeId),
    /// The slot is not open.
    Stable,
}

impl Moves {
    fn is_empty(&self) -> bool {
        self.migrating.is_empty() && self.importing.is_empty()
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![VERSION];
        for (direction, slots) in [(0, &self.migrating), (1, &self.importing)] {
            let mut by_node: BTreeMap<NodeId, SlotSet> = BTreeMap::new();
            slots.iter().for_each(|(&slot, &node)| _ = by_node.entry(node).or_default().insert(slot));
            for (node, slots) in by_node {
                bytes.push(direction);
                bytes.extend_from_slice(node.as_bytes());
                write_ranges(&slots, &mut bytes);
            }
        }
        bytes
    }

    pub fn decode(bytes: &[u8]) -> Option<Moves> {
        let mut moves = Moves::default();
        let mut rest = bytes.strip_prefix(&[VERSION])?;
        while !rest.is_empty() {
            let (head, tail) = rest.split_at_checked(1 + NodeId::LEN)?;
            let slots = match head[0] {
                0 => &mut moves.migrating,
                1 => &mut moves.importing,
                _ => return None,
            };
            let node = NodeId::parse(&head[1..])?;
            rest = tail;
            if read_ranges(&mut rest)?.iter().any(|slot| slots.insert(slot, node).is_some()) {
                return None;
            }
        }
        Some(moves)
    }
}

/// Appends slots to a message: a count, and so many ranges.
pub(crate) fn write_ranges(slots: &SlotSet, bytes: &mut Vec<u8>) {
    bytes.extend_from_slice(&(slots.ranges().count() as u16).to_be_bytes());
    let bounds = slots.ranges().flat_map(|(first, last)| [first, last]);
    bytes.extend(bounds.flat_map(|slot| slot.get().to_be_bytes()));
}

/// Takes what [`write_ranges`] has written from the front of a message.
pub(crate) fn read_ranges(bytes: &mut &[u8]) -> Option<SlotSet> {
    let two = |bytes: &[u8]| u16::from_be_bytes([bytes[0], bytes[1]]);
    let (count, rest) = bytes.split_at_checked(2)?;
    let (ranges, rest) = rest.split_at_checked(4 * usize::from(two(count)))?;
    let mut slots = SlotSet::new();
    for range in ranges.as_chunks::<4>().0 {
        let range = SlotRange::new(Slot::new(two(range))?, Slot::new(two(&range[2..]))?)?;
        // A slot is named once, which also limits the work for a message.
        if !range.slots().all(|slot| slots.insert(slot)) {
            return None;
        }
    }
    *bytes = rest;
    Some(slots)
}

impl OpenSlots {
    /// Returns whether our primary is importing a slot.
    pub fn does_primary_import(&self) -> bool {
        !self.of_primary.importing.is_empty() || !self.of_stream.importing.is_empty()
    }

    /// Forgets what our primary has told on the bus.
    pub fn forget_told(&mut self) {
        self.of_primary = Moves::default();
    }

    /// Forgets what our primary has told in its stream.
    pub fn forget_stream(&mut self) {
        self.of_stream = Moves::default();
    }

    /// Returns the open slots of our primary, and forgets them.
    pub fn take_those_of_primary(&mut self) -> Moves {
        let (mut told, mut sent) =
            (std::mem::take(&mut self.of_primary), std::mem::take(&mut self.of_stream));
        told.migrating.append(&mut sent.migrating);
        told.importing.append(&mut sent.importing);
        told
    }

    /// Tells our replicas of our open slots if these have changed. An operator has moved the slots in `given` away.
    pub fn tell_replicas(&mut self, cx: &mut Step<'_>, given: &SlotSet) {
        let named = |slots: &BTreeMap<Slot, NodeKey>| {
            slots.iter().map(|(&slot, &key)| (slot, cx.nodes[key].id)).collect()
        };
        let mut moves =
            Moves { migrating: named(&cx.slots.migrating_to), importing: named(&cx.slots.importing_from) };
        // Until the new owner claims a slot that we have given away, our successor would take it for ours.
        let given = given.iter().filter(|&slot| !cx.me().slots.contains(slot));
        moves.migrating.extend(given.filter_map(|slot| Some((slot, cx.nodes[cx.slots.owner(slot)?].id))));
        if moves != self.told {
            self.told = moves;
            cx.replicas().for_each(|(key, _)| self.send_list(cx, key));
        }
    }

    /// Repeats our open slots for a node, if there are some and it is our replica.
    pub fn repeat(&mut self, cx: &mut Step<'_>, key: NodeKey) {
        if !self.told.is_empty() && cx.nodes.get(key).is_some_and(|node| node.replica_of() == Some(cx.myself))
        {
            self.send_list(cx, key);
        }
    }

    fn send_list(&mut self, cx: &mut Step<'_>, key: NodeKey) {
        cx.send(key, ModuleMessage::OpenSlots(self.told.clone()), false);
    }

    /// Handles the list of another node's open slots.
    pub fn receive(&mut self, cx: &View<'_>, sender: NodeKey, moves: Moves) {
        if cx.me().replica_of() == Some(sender) {
            (self.of_primary, self.is_fresh) = (moves, true);
        }
    }

    /// Notes a CLUSTER SETSLOT in the stream of our primary.
    pub fn handle_slot_of_primary(&mut self, slot: Slot, state: SlotState) {
        let Moves { migrating, importing } = &mut self.of_stream;
        migrating.remove(&slot);
        importing.remove(&slot);
        match state {
            SlotState::Migrating(target) => _ = migrating.insert(slot, target),
            SlotState::Importing(source) => _ = importing.insert(slot, source),
            SlotState::Stable => {}
        }
    }

    /// Notes a PING. If it is our primary's, and no list came before it, the last list is out of date.
    pub fn note_ping(&mut self, cx: &View<'_>, sender: NodeKey) {
        if cx.me().replica_of() == Some(sender) && !std::mem::take(&mut self.is_fresh) {
            self.of_primary = Moves::default();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first version of the message, as nodes of that version send it.
    const STORED: &[u8] = b"\x01\
        \x00aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa\x00\x02\x00\x01\x00\x01\x00\x05\x00\x07\
        \x01bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb\x00\x01\x3f\xff\x3f\xff";

    #[test]
    fn a_stored_message_is_read_and_written_back() {
        let moves = Moves::decode(STORED).expect("a message");
        let list = |slots: &BTreeMap<Slot, NodeId>| -> Vec<(u16, u8)> {
            slots.iter().map(|(slot, node)| (slot.get(), node.as_bytes()[0])).collect()
        };
        assert_eq!(list(&moves.migrating), [(1, b'a'), (5, b'a'), (6, b'a'), (7, b'a')]);
        assert_eq!(list(&moves.importing), [(16383, b'b')]);
        assert_eq!(moves.encode(), STORED);
    }

    #[test]
    fn other_bytes_are_no_message() {
        let whole: Vec<usize> =
            (0..STORED.len()).filter(|&len| Moves::decode(&STORED[..len]).is_some()).collect();
        assert_eq!(whole, [1, 52], "only the end of a list can be the end of a message");
        assert_eq!(Moves::decode(&[&[2], &STORED[1..]].concat()), None, "another version");
        assert_eq!(Moves::decode(&[STORED, &STORED[1..]].concat()), None, "slots that are named twice");
    }
}
