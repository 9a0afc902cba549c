//! Notices about slots that move to other nodes, for clients that have asked for them (CLIENT MAINT_NOTIFICATIONS).
//!
//! ```text
//!     this node gives slots away --> one notice a second --> its own clients
//!                                          '--MODULE message--> our other nodes --> their clients
//! ```
//!
//! Redis and Valkey pass a MODULE message to the module that it names. They have no module of that name, and ignore it.
//!
//! 1. Slots that begin to move are told at once, and then once a second. Slots that have moved are gathered for a second,
//!    since clients fetch the map of slots again after each notice.
//! 2. A notice tells of no slot that has meanwhile gone elsewhere.
//! 3. No two notices have the same number, whichever node makes them: a number has the time in seconds and the node's
//!    [tag](tag_of).

use crate::NodeId;
use crate::moves::exports::Exports;
use crate::output::Output;
use crate::ownership::routing::{RoutingMap, RoutingNode, UNASSIGNED};
use crate::step::{Action, Step};
use crate::wire::protocols::ModuleMessage;
use slot::{Slot, SlotRange, SlotSet};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The version of the messages. Others are ignored.
const VERSION: u8 = 1;
/// How long slots that have moved are gathered, milliseconds.
const GATHERED_MS: u64 = 1_000;
/// Bits of a node's tag in the number of a notice. A number has less than 53 bits, which every client can read.
const TAG_BITS: u32 = 21;

/// Slots that move between two nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotMove {
    /// The node that gives the slots away.
    pub source: RoutingNode,
    /// The node that gets them.
    pub destination: RoutingNode,
    /// The slots.
    pub slots: SlotSet,
}

/// A notice for clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotNotice {
    /// The number of the notice, which no other notice in the cluster has.
    pub number: u64,
    /// Whether the slots have moved. Otherwise they begin to.
    pub is_over: bool,
    /// What moves.
    pub moves: Vec<SlotMove>,
}

/// Moves of this node's slots of which clients have not been told.
#[derive(Debug, Default)]
pub(crate) struct Notices {
    begun: Moves,
    over: Moves,
    /// The second in the last notice's number.
    last_second: u64,
}

/// Slots by their destination.
#[derive(Debug, Default)]
struct Moves {
    by_node: BTreeMap<NodeId, SlotSet>,
    /// When the next notice may go.
    due_ms: Option<u64>,
}

impl Moves {
    fn add(&mut self, node: NodeId, slot: Slot) {
        self.by_node.entry(node).or_default().insert(slot);
    }
}

/// A notice as nodes send it to each other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Message {
    number: u64,
    is_over: bool,
    moves: Vec<(NodeId, NodeId, SlotSet)>,
}

impl Message {
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![VERSION, u8::from(self.is_over)];
        bytes.extend_from_slice(&self.number.to_be_bytes());
        bytes.extend_from_slice(&(self.moves.len() as u16).to_be_bytes());
        for (source, destination, slots) in &self.moves {
            bytes.extend_from_slice(source.as_bytes());
            bytes.extend_from_slice(destination.as_bytes());
            crate::moves::open_slots::write_ranges(slots, &mut bytes);
        }
        bytes
    }

    pub fn decode(bytes: &[u8]) -> Option<Message> {
        let mut rest = bytes;
        let mut take = |len: usize| {
            let (taken, left) = rest.split_at_checked(len)?;
            rest = left;
            Some(taken)
        };
        let two = |bytes: &[u8]| u16::from_be_bytes([bytes[0], bytes[1]]);
        let [VERSION, is_over @ (0 | 1)] = *take(2)? else { return None };
        let number = u64::from_be_bytes(take(8)?.try_into().ok()?);
        let (mut moves, mut all) = (Vec::new(), SlotSet::new());
        for _ in 0..two(take(2)?) {
            let (source, destination) = (NodeId::parse(take(40)?)?, NodeId::parse(take(40)?)?);
            let mut slots = SlotSet::new();
            for _ in 0..two(take(2)?) {
                let range = take(4)?;
                slots.insert_range(SlotRange::new(Slot::new(two(range))?, Slot::new(two(&range[2..]))?)?);
            }
            // A slot moves to one node, which also limits how much a message can list.
            if slots.is_empty() || slots.iter().any(|slot| all.contains(slot)) {
                return None;
            }
            all.union_with(&slots);
            moves.push((source, destination, slots));
        }
        Some(Message { number, is_over: is_over == 1, moves })
    }
}

/// Returns the tag of a node in the numbers of its notices. It comes from the node's name. Of two nodes whose names give the
/// same tag, one takes the next.
fn tag_of(myself: NodeId, all: impl Iterator<Item = NodeId>) -> u64 {
    let mut taken = BTreeSet::new();
    for id in all.chain([myself]).collect::<BTreeSet<_>>() {
        let hash = id
            .as_bytes()
            .iter()
            .fold(0_u64, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3));
        let mut tag = (hash ^ hash >> 32) % (1 << TAG_BITS);
        while !taken.insert(tag) {
            tag = (tag + 1) % (1 << TAG_BITS);
        }
        if id == myself {
            return tag;
        }
    }
    unreachable!("this node is among them")
}

impl Notices {
    /// Notes that slots begin to move atomically.
    pub fn note_begun(&mut self, target: NodeId, slots: &SlotSet) {
        self.begun.by_node.entry(target).or_default().union_with(slots);
    }

    /// Notes which of our slots begin to move, or have moved, from one routing map to the next.
    pub fn note_moves(&mut self, old: &RoutingMap, new: &RoutingMap) {
        for (&slot, &node) in &new.migrating {
            if !old.migrating.contains_key(&slot) {
                self.begun.add(new.nodes[usize::from(node)].id, slot);
            }
        }
        let mut lost = old.mine.clone();
        lost.difference_with(&new.mine);
        for slot in lost.iter() {
            match new.owners[slot.index()] {
                UNASSIGNED => {}
                node => self.over.add(new.nodes[usize::from(node)].id, slot),
            }
        }
    }

    /// Sends the notices that are due.
    pub fn tick(&mut self, cx: &mut Step<'_>, now_ms: u64, exports: &Exports) {
        let begun = &mut self.begun;
        if !begun.by_node.is_empty() && begun.due_ms.is_none_or(|due| now_ms >= due) {
            begun.due_ms = Some(now_ms + GATHERED_MS);
            let moves = std::mem::take(&mut begun.by_node);
            self.send_notice(cx, now_ms, exports, false, moves);
        }
        let over = &mut self.over;
        if !over.by_node.is_empty() && now_ms >= *over.due_ms.get_or_insert(now_ms + GATHERED_MS) {
            over.due_ms = None;
            let moves = std::mem::take(&mut over.by_node);
            self.send_notice(cx, now_ms, exports, true, moves);
        }
    }

    fn send_notice(
        &mut self,
        cx: &mut Step<'_>,
        now_ms: u64,
        exports: &Exports,
        is_over: bool,
        moves: BTreeMap<NodeId, SlotSet>,
    ) {
        let myself = cx.me().id;
        let is_true = |node: NodeId, slot: Slot| {
            let Some(key) = cx.nodes.find(&node) else { return false };
            match is_over {
                true => cx.nodes.get(key).is_some_and(|node| node.slots.contains(slot)),
                false => {
                    let is_offered = exports.target_of(slot) == Some(node) && cx.me().slots.contains(slot);
                    is_offered || cx.slots.migrating_to.get(&slot) == Some(&key)
                }
            }
        };
        let mut message = Message { number: 0, is_over, moves: Vec::new() };
        for (node, slots) in moves {
            let mut still = SlotSet::new();
            for slot in slots.iter().filter(|&slot| is_true(node, slot)) {
                still.insert(slot);
            }
            if !still.is_empty() {
                message.moves.push((myself, node, still));
            }
        }
        if message.moves.is_empty() {
            return;
        }
        let tag = tag_of(myself, cx.nodes.iter().map(|(_, node)| node.id));
        let second = (now_ms / 1_000).max(self.last_second + 1);
        self.last_second = second;
        message.number = second << TAG_BITS | tag;
        cx.act(Action::Broadcast(ModuleMessage::Notice(message.clone())));
        self.tell_clients(cx, message);
    }

    /// Passes on a notice of this node or another.
    pub fn tell_clients(&mut self, cx: &mut Step<'_>, message: Message) {
        let named = |id: NodeId| {
            let key = cx.nodes.find(&id)?;
            cx.nodes.get(key).map(|node| cx.routing_node(key, node))
        };
        let moves: Option<Vec<SlotMove>> = message
            .moves
            .into_iter()
            .map(|(source, destination, slots)| {
                Some(SlotMove { source: named(source)?, destination: named(destination)?, slots })
            })
            .collect();
        // A notice that names a node which we do not know would tell half of the truth.
        if let Some(moves) = moves {
            let (number, is_over) = (message.number, message.is_over);
            cx.stage(Output::SlotsMove(Arc::new(SlotNotice { number, is_over, moves })));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(digit: char) -> NodeId {
        NodeId::parse(digit.to_string().repeat(40).as_bytes()).expect("a node's name")
    }

    /// The first version of the message, as nodes of that version send it.
    const STORED: &str = "0101000000dfa5a2e0070001\
        61616161616161616161616161616161616161616161616161616161616161616161616161616161\
        62626262626262626262626262626262626262626262626262626262626262626262626262626262\
        000200010001000500ff";

    #[test]
    fn a_stored_message_is_read_and_written_back() {
        let bytes: Vec<u8> = (0..STORED.len() / 2)
            .map(|at| u8::from_str_radix(&STORED[2 * at..2 * at + 2], 16).expect("digits"))
            .collect();
        let message = Message::decode(&bytes).expect("a message");
        assert_eq!((message.number, message.is_over), (0xdf_a5a2_e007, true));
        let (source, destination, slots) = &message.moves[0];
        assert_eq!((*source, *destination, slots.len()), (id('a'), id('b'), 252));
        assert_eq!(message.encode(), bytes);
        for len in 0..bytes.len() {
            assert_eq!(Message::decode(&bytes[..len]), None, "{len} bytes");
        }
        assert_eq!(Message::decode(&[&[2], &bytes[1..]].concat()), None, "another version");
    }

    #[test]
    fn nodes_have_different_tags() {
        let ids: Vec<NodeId> = "0123456789abcdef".chars().map(id).collect();
        let tags: BTreeSet<u64> = ids.iter().map(|&one| tag_of(one, ids.iter().copied())).collect();
        assert_eq!(tags.len(), ids.len());
        assert!(tags.iter().all(|&tag| tag < 1 << TAG_BITS));
    }
}
