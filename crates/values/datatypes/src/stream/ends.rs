//! A copy of the ends of a stream, by which one addition and one trim can be undone.

use super::counters::Counters;
use super::id::StreamId;
use super::node::Node;
use super::{StreamLarge, Trim, Trimming};

/// The counters of a stream, its last node, and the nodes that a trim may change.
#[derive(Debug)]
pub struct Ends {
    counters: Counters,
    /// In their order.
    nodes: Vec<(StreamId, Node)>,
}

impl StreamLarge {
    /// Copies what changes if an entry is added, or none, and the stream is then trimmed. Gives up if `pay` refuses the bytes of a node.
    pub fn copy_ends(
        &self,
        trim: Option<Trimming>,
        mut pay: impl FnMut(usize) -> Option<()>,
    ) -> Option<Ends> {
        let front = trim.map_or(0, |trim| match trim.to {
            Trim::MaxLen(most) => {
                self.nodes_to_trim(Trimming { to: Trim::MaxLen(most.saturating_sub(1)), ..trim })
            }
            Trim::MinId(_) => self.nodes_to_trim(trim),
        });
        let mut nodes = self.nodes.iter();
        let last = nodes.next_back();
        let nodes = nodes.take(front).chain(last);
        nodes.clone().try_for_each(|(_, node)| pay(node.heap()))?;
        Some(Ends {
            counters: self.counters,
            nodes: nodes.map(|(&master, node)| (master, node.clone())).collect(),
        })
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
