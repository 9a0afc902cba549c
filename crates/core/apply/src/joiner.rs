//! Joins the parts that cores write of a snapshot into one run of entries.
//!
//! ```text
//!     core 0:  part     part ends within an entry ........ its rest     part
//!     core 1:       part                         (waits) part
//! ```
//!
//! Parts come in any order, but between a part that ends within an entry and the next of the same core there must be
//! nothing. What others send meanwhile is kept: they stop by themselves when too much is on its way.

use node::{SnapshotPart, SnapshotState, SnapshotTally};
use std::collections::VecDeque;

/// Puts the parts of a snapshot in an order.
#[derive(Debug)]
pub struct Joiner {
    id: u64,
    slices: u8,
    tally: SnapshotTally,
    /// The core whose entry is not whole.
    within: Option<u8>,
    waiting: VecDeque<SnapshotPart>,
    ready: VecDeque<SnapshotPart>,
    is_broken: bool,
}

impl Joiner {
    /// For the snapshot of this cut, of so many slices.
    pub fn new(id: u64, slices: u8) -> Joiner {
        Joiner {
            id,
            slices,
            tally: SnapshotTally::default(),
            within: None,
            waiting: VecDeque::new(),
            ready: VecDeque::new(),
            is_broken: false,
        }
    }

    /// A part has come. Those of other snapshots are passed over.
    pub fn handle_part(&mut self, part: SnapshotPart) {
        if part.id != self.id {
            return;
        }
        self.waiting.push_back(part);
        let may_follow =
            |within: Option<u8>, part: &SnapshotPart| within.is_none_or(|core| core == part.core);
        while let Some(at) = self.waiting.iter().position(|part| may_follow(self.within, part)) {
            let part = self.waiting.remove(at).expect("just found");
            self.within = (part.state == SnapshotState::Within).then_some(part.core);
            self.tally.add(part.tally);
            self.is_broken |= part.state == SnapshotState::Broken;
            self.ready.push_back(part);
        }
    }

    /// Returns the next part. When it is written, tell its core so (`FromControl::SnapshotTaken`).
    pub fn poll_part(&mut self) -> Option<SnapshotPart> {
        self.ready.pop_front()
    }

    /// Whether all parts of all slices have come, and were taken.
    pub fn is_complete(&self) -> bool {
        self.tally.is_complete(self.slices) && self.ready.is_empty()
    }

    /// Whether it can never be complete: another cut is needed.
    pub fn is_broken(&self) -> bool {
        self.is_broken
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use SnapshotState::{Broken, Complete, More, Within};

    #[test]
    fn nothing_comes_between_the_pieces_of_an_entry() {
        let mut joiner = Joiner::new(1, 2);
        let sent = [
            (0, More),
            (0, Within),
            (1, Within),
            (1, More),
            (0, Within),
            (0, More),
            (1, Complete),
            (0, Complete),
        ];
        let mut order = Vec::new();
        for (number, (core, state)) in sent.into_iter().enumerate() {
            assert!(!joiner.is_complete());
            joiner.handle_part(SnapshotPart {
                id: 1,
                core,
                bytes: vec![number as u8],
                state,
                tally: SnapshotTally { finished: u8::from(state == Complete), ..Default::default() },
                ..Default::default()
            });
            order.extend(std::iter::from_fn(|| joiner.poll_part()).map(|part| part.bytes[0]));
        }
        assert_eq!(order, [0, 1, 4, 5, 2, 3, 6, 7]);
        assert!(joiner.is_complete() && !joiner.is_broken());
    }

    #[test]
    fn it_waits_for_every_core_that_has_held_a_slice() {
        let mut joiner = Joiner::new(1, 1);
        for (core, finished, moves, given) in [(2, 1, 2, 0), (0, 0, 0, 1), (1, 0, 0, 1)] {
            assert!(!joiner.is_complete());
            let tally = SnapshotTally { finished, moves, given };
            joiner.handle_part(SnapshotPart { id: 1, core, state: Complete, tally, ..Default::default() });
            assert!(joiner.poll_part().is_some());
        }
        assert!(joiner.is_complete());
    }

    #[test]
    fn one_broken_core_breaks_it() {
        let mut joiner = Joiner::new(1, 2);
        joiner.handle_part(SnapshotPart { id: 7, state: Broken, ..Default::default() });
        assert!(!joiner.is_broken(), "that was another snapshot");
        joiner.handle_part(SnapshotPart { id: 1, state: Broken, ..Default::default() });
        assert!(joiner.is_broken());
    }
}
