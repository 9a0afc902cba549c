//! Trimming: removes the oldest entries, by number or by id.
//!
//! Whole nodes are removed as long as the bound allows it. Then, unless the trimming is approximate,
//! entries of the next node are marked as deleted up to the bound. With a limit, a node stays if more
//! entries than that would be removed in all. Clients see which entries are removed, and they are the same
//! as in Redis 7.2.
//!
//! 1. To find the nodes, each is looked up in the tree, but its bytes are not read. Many nodes are cut off
//!    the tree at once and returned, not freed here.

use super::counters::Counters;
use super::id::StreamId;
use super::node::NodeView;
use super::sizes::NodeSizes;
use super::{Stream, StreamLarge};

/// Up to this many nodes are freed at once.
const FEW_NODES: usize = 64;

/// The entries that are to be kept.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Trim {
    /// At most this many entries are kept.
    MaxLen(u64),
    /// The entries that are not below this id are kept.
    MinId(StreamId),
}

/// The arguments of [`StreamLarge::trim`].
#[derive(Clone, Copy, Debug)]
pub struct Trimming {
    /// The entries that are to be kept.
    pub to: Trim,
    /// Whether only whole nodes are removed.
    pub approximate: bool,
    /// How many entries are removed at most. 0 means no limit.
    pub limit: u64,
}

impl Trimming {
    /// Returns whether the counters show that there is nothing to trim.
    pub fn has_no_effect(&self, counters: &Counters) -> bool {
        match self.to {
            Trim::MaxLen(most) => counters.len <= most,
            Trim::MinId(least) => counters.len == 0 || counters.first_id >= least,
        }
    }

    /// Trims the stream without regard to its groups.
    pub fn run(&self, stream: &mut StreamLarge) -> Trimmed {
        stream.trim(self.to, self.approximate, self.limit)
    }
}

/// The result of trimming.
#[derive(Debug)]
pub struct Trimmed {
    /// The number of removed entries.
    pub removed: u64,
    /// Nodes that the caller must dismantle in steps.
    pub rest: Option<Stream>,
}

/// The nodes that are removed as a whole.
#[derive(Default)]
struct Front {
    nodes: usize,
    entries: u64,
    sizes: NodeSizes,
    /// Whether some entries of the node behind them are to be removed.
    partly: bool,
    /// The key of the node behind them.
    kept: Option<StreamId>,
}

impl StreamLarge {
    /// Trims the stream (XTRIM). An approximate trimming only removes whole nodes. A `limit` of 0 is no
    /// limit.
    pub fn trim(&mut self, to: Trim, approximate: bool, limit: u64) -> Trimmed {
        let front = self.front(to, approximate, limit);
        let rest = self.remove_front(&front);
        self.counters.len -= front.entries;
        let mut removed = front.entries;
        if front.partly {
            removed += self.trim_first_node(to);
        }
        if removed > 0 || self.is_empty() {
            self.find_first_id();
        }
        Trimmed { removed, rest }
    }

    /// Returns how many nodes a trim removes or changes.
    pub(super) fn nodes_to_trim(&self, Trimming { to, approximate, limit }: Trimming) -> usize {
        let front = self.front(to, approximate, limit);
        front.nodes + usize::from(front.partly)
    }

    fn front(&self, to: Trim, approximate: bool, limit: u64) -> Front {
        let mut front = Front::default();
        let mut nodes = self.nodes.iter().peekable();
        while let Some((&master, node)) = nodes.next() {
            front.kept = Some(master);
            let len = self.len() - front.entries;
            if matches!(to, Trim::MaxLen(most) if len <= most) {
                return front;
            }
            if limit > 0 && front.entries + node.live() > limit {
                return front;
            }
            let whole = match to {
                Trim::MaxLen(most) => len - node.live() >= most,
                // If the next node begins at or below the bound, all entries of this one are below it.
                Trim::MinId(least) => {
                    nodes.peek().is_some_and(|&(&next, _)| next <= least)
                        || NodeView::new(master, &node.bytes()).last().is_none_or(|last| last.id < least)
                }
            };
            if !whole {
                front.partly = !approximate;
                return front;
            }
            front.nodes += 1;
            front.entries += node.live();
            front.sizes.add(node);
        }
        front.kept = None;
        front
    }

    fn remove_front(&mut self, front: &Front) -> Option<Stream> {
        self.node_sizes.remove_all(front.sizes);
        if front.nodes <= FEW_NODES {
            for _ in 0..front.nodes {
                self.nodes.pop_first();
            }
            return None;
        }
        let kept = front.kept.map(|kept| self.nodes.split_off(&kept)).unwrap_or_default();
        let nodes = std::mem::replace(&mut self.nodes, kept);
        Some(Stream::Large(Box::new(StreamLarge {
            nodes,
            node_sizes: front.sizes,
            ..StreamLarge::default()
        })))
    }

    fn trim_first_node(&mut self, to: Trim) -> u64 {
        let Some(mut first) = self.nodes.first_entry() else { return 0 };
        let master = *first.key();
        let removed = self.node_sizes.change(first.get_mut(), |node| match to {
            Trim::MaxLen(most) => {
                let mut excess = self.counters.len - most;
                node.delete_while(master, |_, deleted| {
                    let more = excess > 0;
                    excess -= u64::from(more && !deleted);
                    more
                })
            }
            Trim::MinId(least) => node.delete_while(master, |id, deleted| deleted || id < least),
        });
        self.counters.len -= removed;
        removed
    }
}
