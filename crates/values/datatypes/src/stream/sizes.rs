//! What the nodes of a stream take, and their compression.

use super::StreamLarge;
use super::id::StreamId;
use super::node::Node;
use crate::stored::{Nodes, Recoding, Storage};
use compression::{Compressor, Savings};

/// Sums over the nodes of a stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct NodeSizes {
    /// The bytes of heap, without the tree that has the nodes.
    pub heap: usize,
    savings: Savings,
}

impl NodeSizes {
    #[inline]
    fn of(node: &Node) -> NodeSizes {
        NodeSizes { heap: node.heap(), savings: node.savings() }
    }

    #[inline]
    pub fn add(&mut self, node: &Node) {
        (self.heap, self.savings) = (self.heap + node.heap(), self.savings + node.savings());
    }

    #[inline]
    pub fn remove(&mut self, node: &Node) {
        self.remove_all(NodeSizes::of(node));
    }

    #[inline]
    pub fn remove_all(&mut self, some: NodeSizes) {
        (self.heap, self.savings) = (self.heap - some.heap, self.savings - some.savings);
    }

    /// Changes a node as it is stored.
    #[inline]
    pub fn alter<R>(&mut self, node: &mut Node, change: impl FnOnce(&mut Node) -> R) -> R {
        self.remove(node);
        let result = change(node);
        self.add(node);
        result
    }

    /// Changes the entries of a node, which is uncompressed afterwards.
    #[inline]
    pub fn change<R>(&mut self, node: &mut Node, change: impl FnOnce(&mut Node) -> R) -> R {
        self.alter(node, |node| {
            node.open();
            change(node)
        })
    }
}

impl Nodes for StreamLarge {
    fn savings(&self) -> Savings {
        self.node_sizes.savings
    }

    fn recode(&mut self, recoding: &mut Recoding, compressor: &mut Compressor, until_ns: u64) -> bool {
        let (from, passed) = (StreamId::from_number(recoding.next.0), recoding.next.1);
        let (nodes, last) = (self.nodes.len(), self.nodes.keys().next_back().copied());
        for (passed, (&id, node)) in (passed..).zip(self.nodes.range_mut(from..)) {
            // Trims between two steps change the ordinals, but not which node is the last.
            let ordinal = if Some(id) == last { nodes - 1 } else { passed.min(nodes - 2) };
            if recoding.concerns(node.storage(), ordinal, nodes, compressor) {
                self.node_sizes.alter(node, |node| node.recode(recoding, compressor));
            }
            if compressor.cost_ns >= until_ns && Some(id) != last {
                recoding.next = (id.to_number() + 1, passed + 1);
                return false;
            }
        }
        true
    }

    fn compress_ends(&mut self, recoding: &Recoding, compressor: &mut Compressor, until_ns: u64) -> bool {
        let inner = self.nodes.len().saturating_sub(recoding.kept.saturating_mul(2));
        let mut compress = |nodes: &mut dyn Iterator<Item = &mut Node>| {
            for node in nodes
                .skip(recoding.kept)
                .take(inner)
                .take_while(|node| node.storage() == Storage::Uncompressed)
            {
                if compressor.cost_ns >= until_ns {
                    return false;
                }
                self.node_sizes.alter(node, |node| node.recode(recoding, compressor));
            }
            true
        };
        compress(&mut self.nodes.values_mut().rev()) && compress(&mut self.nodes.values_mut())
    }
}
