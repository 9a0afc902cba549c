//! Undoing changes of a graph exactly, down to the order of the links.

use super::{Graph, Measure, Node};

/// A change that was made.
#[derive(Clone, Debug)]
pub(crate) enum Change {
    /// The links of a node were these.
    Links { at: u32, layer: usize, old: Vec<u32> },
    /// The last node was added.
    Pushed,
    /// A node without links was removed, and the last node got its position.
    Removed { at: u32, level: usize, row: Vec<u8> },
}

impl<D: Measure> Graph<D> {
    #[inline]
    pub(super) fn note(&mut self, change: impl FnOnce(&Self) -> Change) {
        if self.journal.is_some() {
            let change = change(self);
            self.journal.get_or_insert_default().push(change);
        }
    }

    /// Undoes the changes of a journal, which are the last that the graph had.
    pub fn undo(&mut self, changes: Vec<Change>) {
        for change in changes.into_iter().rev() {
            match change {
                Change::Links { at, layer, old } => {
                    self.link_bytes += old.capacity() * size_of::<u32>();
                    let new = std::mem::replace(self.links_mut(at, layer), old);
                    self.link_bytes -= new.capacity() * size_of::<u32>();
                }
                Change::Pushed => self.swap_remove(self.len() as u32 - 1),
                Change::Removed { at, level, row } => {
                    let last = self.len() as u32;
                    if at < last && self.raised.remove(&(self.level(at) as u8, at)) {
                        self.raised.insert((self.level(at) as u8, last));
                    }
                    if level > 0 {
                        self.raised.insert((level as u8, at));
                    }
                    let node = Node { base: Vec::new(), upper: vec![Vec::new(); level].into() };
                    self.link_bytes += node.memory();
                    self.nodes.swap_insert(at, node);
                    self.rows.swap_insert_row(at, &row);
                }
            }
        }
    }
}
