//! Iteration over the entries between two ids, from either end.
//!
//! A range begins in the node with the highest key that is not above its first id (or its last id, if
//! reversed), because only that node can have the id. From there it walks entry by entry. The entries of
//! that node that lie outside of the range are passed over from the nearer end.
//!
//! Not here: COUNT, which is `take` of the iterator.

use super::id::StreamId;
use super::node::{Entry, Node, OpenNode, RawEntry};
use std::collections::btree_map::{self, BTreeMap};

/// The entries of a range, in the order of their ids or in reverse.
#[derive(Clone, Debug)]
pub struct Entries<'a> {
    nodes: btree_map::Range<'a, StreamId, Node>,
    /// The current node, and the entry that was returned last.
    current: Option<(OpenNode<'a>, Option<RawEntry>)>,
    start: StreamId,
    end: StreamId,
    reversed: bool,
}

impl<'a> Entries<'a> {
    /// Returns the entries that are not below `start` and not above `end`.
    pub(super) fn new(
        nodes: &'a BTreeMap<StreamId, Node>,
        start: StreamId,
        end: StreamId,
        reversed: bool,
    ) -> Entries<'a> {
        let from = nodes.range(..=start).next_back().map_or(StreamId::MIN, |(&key, _)| key);
        // A range whose end lies before its start has no nodes.
        let nodes = if from <= end { nodes.range(from..=end) } else { nodes.range(end..end) };
        Entries { nodes, current: None, start, end, reversed }
    }

    /// Returns the next entry, whatever its id is.
    fn step(&mut self) -> Option<RawEntry> {
        loop {
            if let Some((node, last)) = &mut self.current {
                let view = node.view();
                let next = match (last.as_ref(), self.reversed) {
                    (None, false) if view.key() < self.start => view.seek(self.start),
                    (None, false) => view.first(),
                    (None, true) => view.seek_back(self.end),
                    (Some(last), false) => view.after(last),
                    (Some(last), true) => view.before(last),
                };
                if next.is_some() {
                    *last = next;
                    return next;
                }
            }
            let (&master, node) = if self.reversed { self.nodes.next_back() } else { self.nodes.next() }?;
            self.current = Some((OpenNode::new(master, node), None));
        }
    }
}

impl<'a> Iterator for Entries<'a> {
    type Item = Entry<'a>;

    fn next(&mut self) -> Option<Entry<'a>> {
        loop {
            let entry = self.step()?;
            if entry.deleted {
                continue;
            }
            let (early, late) = (entry.id < self.start, entry.id > self.end);
            if (early && self.reversed) || (late && !self.reversed) {
                // The entries behind it are not in the range either.
                self.nodes = btree_map::Range::default();
                self.current = None;
                return None;
            }
            if !early && !late {
                return self.current.as_ref().map(|(node, _)| node.entry(&entry));
            }
        }
    }
}
