//! The check of a table's invariants.

use super::segment::{MOST_GRANULES, Segment, tag_of};
use super::{MOST_BITS, MOST_DEPTH, Node, Rehash, Table, Target, target};
use crate::memory::GRANULE;
use crate::record::Record;
use std::ops::Range;

struct Check<'a> {
    table: &'a Table,
    rehash: Rehash<'a>,
    show: &'a mut dyn FnMut(u64, Record),
    keys: u32,
    blocks: Vec<Range<usize>>,
}

impl Table {
    /// Panics unless the rules of tables and segments hold. `show` sees each record with its hash. Returns the addresses of the
    /// nodes and segments.
    pub fn check_invariants(
        &self,
        rehash: Rehash<'_>,
        show: &mut dyn FnMut(u64, Record),
    ) -> Vec<Range<usize>> {
        let mut check = Check { table: self, rehash, show, keys: 0, blocks: Vec::new() };
        match target(self.root) {
            Target::Nothing => {}
            Target::Segment(segment) => {
                assert_eq!(segment.depth(), 0);
                check.segment(segment, 0);
            }
            Target::Node(node) => check.node(node, 0, 0),
        }
        assert_eq!(check.keys, self.keys);
        check.blocks
    }
}

impl Check<'_> {
    fn block(&mut self, reference: u64, granules: usize) {
        let address = (reference >> 16) as usize;
        self.blocks.push(address..address + granules * GRANULE);
    }

    /// Checks a node for the hashes whose first `above` bits are the number `prefix`.
    fn node(&mut self, node: Node, prefix: u64, above: u32) {
        assert!((1..=MOST_BITS).contains(&node.bits()));
        self.block(node.0, Node::granules_of(node.bits()));
        let (consumed, mut at) = (above + node.bits(), 0);
        while at >> node.bits() == 0 {
            let prefix = prefix << node.bits() | at as u64;
            at += match target(node.get(at)) {
                Target::Nothing => panic!("each hash has a segment"),
                Target::Node(below) => {
                    assert_eq!(node.bits(), MOST_BITS);
                    self.node(below, prefix, consumed);
                    1
                }
                Target::Segment(segment) => {
                    assert!((above + 1..=consumed.min(MOST_DEPTH)).contains(&segment.depth()));
                    let spread = consumed - segment.depth();
                    let references = 1usize << spread;
                    assert!(at.is_multiple_of(references));
                    assert!((at..at + references).all(|other| node.get(other) == segment.0));
                    self.segment(segment, prefix >> spread);
                    references
                }
            };
        }
    }

    /// Checks a segment for the hashes whose first bits are the number `prefix`.
    fn segment(&mut self, segment: Segment, prefix: u64) {
        assert!(segment.granules() <= MOST_GRANULES);
        assert_eq!(segment.get(segment.total() - 1), 0, "the last entry is empty");
        self.block(segment.0, segment.granules());
        let (mut next, mut least_tag, before) = (0, 0, self.keys);
        for at in 0..segment.total() {
            let Some(record) = segment.record(at) else { continue };
            let (hash, tag) = ((self.rehash)(record.key()), tag_of(segment.get(at)));
            assert_eq!((hash >> 1 >> (63 - segment.depth()), segment.tag(hash)), (prefix, tag));
            assert!(tag >= least_tag, "the entries are in the order of their tags");
            assert_eq!(
                at,
                segment.home(tag).max(next),
                "an entry is at its home, or behind it without a gap"
            );
            assert_eq!(self.table.find(hash, record.key()), Some(record), "a key has one record");
            (next, least_tag) = (at + 1, tag);
            self.keys += 1;
            (self.show)(hash, record);
        }
        assert_eq!(segment.count(), (self.keys - before) as usize);
    }
}
