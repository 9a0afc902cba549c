//! A copy of the ends of a stream, by which one addition and one trim can be undone.

use super::counters::Counters;
use super::id::StreamId;
use super::node::Node;
use super::{StreamLarge, Trim};

/// The counters of a stream, its last node, and the nodes that a trim may change.
#[derive(Debug)]
pub struct Ends {
    counters: Counters,
    /// In their order.
    nodes: Vec<(StreamId, Node)>,
}

impl Ends {
    /// Returns the bytes of heap that the copy takes.
    pub fn memory(&self) -> usize {
        self.nodes.iter().map(|(_, node)| node.heap()).sum()
    }
}

impl StreamLarge {
    /// Copies what changes if an entry is added, or none, and the stream is then trimmed. Beside the trim stands whether it is
    /// approximate.
    pub fn copy_ends(&self, trim: Option<(Trim, bool)>) -> Ends {
        let front = trim.map_or(0, |(to, approximate)| match to {
            Trim::MaxLen(most) => self.nodes_to_trim(Trim::MaxLen(most.saturating_sub(1)), approximate),
            Trim::MinId(_) => self.nodes_to_trim(to, approximate),
        });
        let mut nodes = self.nodes.iter();
        let last = nodes.next_back();
        let nodes = nodes.take(front).chain(last).map(|(&master, node)| (master, node.clone())).collect();
        Ends { counters: self.counters, nodes }
    }

    /// Makes the stream what it was when its ends were copied.
    pub fn restore_ends(&mut self, ends: Ends) {
        let last = ends.nodes.last().map(|(master, _)| *master);
        while let Some(added) = self.nodes.keys().next_back().copied().filter(|&master| Some(master) > last) {
            self.remove_node(added);
        }
        for (master, node) in ends.nodes {
            self.remove_node(master);
            self.insert_node(master, node);
        }
        self.counters = ends.counters;
    }
}
