//! The index of one definition in one slice, and its build.
//!
//! ```text
//!     empty --the scan--> all keys are indexed --links--> the graphs are whole
//!                  ^----- FT.ALTER ----'
//! ```
//!
//! 1. A query waits for the scan, unless that only adds fields which the query does not read. It never waits for links.
//! 2. A scan stalls at the first document for which there is no room. So one that needs nothing more ends in a full node, too.

use super::room::{Purpose, Room};
use super::{Defined, content_of};
use keyspace::{Cursor, Entry, Keyspace, Setup};
use search::{Content, Figures, Index};
use slot::{SLOTS, SLOTS_IN_A_ROW, Slot};
use std::sync::Arc;

/// Keys that the scan lists at once, if a step may take so many bytes.
const SCANNED: usize = 16;
const SCANNED_BYTES: i64 = 256 << 10;
/// The part of a build with graphs that FT.INFO gives to the scan.
const SCAN_PART: f64 = 0.1;
/// What FT.INFO says of a scan that lacks memory.
const LACKS_MEMORY: &str = "The build is paused, because the index does not fit into maxmemory";

/// An index, and how far it is built.
pub(in crate::searches) struct Local {
    pub id: u64,
    /// [`Defined::origin`].
    pub(super) origin: u64,
    pub index: Index,
    /// How often it has begun anew.
    pub generation: u64,
    pub(super) scan: Option<Scan>,
    /// Whether the graphs lack many of the vectors that a scan has brought.
    is_linking: bool,
    pub(super) purpose: Purpose,
    /// How many slices the node has.
    pub(super) slices: u8,
}

/// A walk over the keys of a slice.
pub(super) struct Scan {
    pub cursor: Cursor,
    /// So many fields are indexed for all keys, if the scan only adds further ones.
    pub whole_fields: Option<usize>,
    /// Whether the node is not ready before its end.
    pub is_restoring: bool,
    /// Whether it waits for room or for a change of keys, and whether its last try has found that no room is coming.
    pub is_stalled: bool,
    pub lacks_memory: bool,
}

impl Scan {
    const NEW: Scan = Scan {
        cursor: Cursor::START,
        whole_fields: None,
        is_restoring: false,
        is_stalled: false,
        lacks_memory: false,
    };
}

impl Local {
    pub(super) fn new(defined: &Defined, setup: Setup) -> Local {
        Local {
            id: defined.id,
            origin: defined.origin,
            index: Index::new(Arc::clone(&defined.definition), setup.hash_seed),
            generation: 0,
            scan: defined.scans.then_some(Scan::NEW),
            is_linking: false,
            purpose: Purpose::FirstBuild,
            slices: setup.cores,
        }
    }

    /// Takes a definition of the same origin, which may have further fields or other synonyms.
    pub(super) fn follow(mut self, defined: &Defined) -> Local {
        if self.id == defined.id {
            self.index.adopt(&defined.definition);
            return self;
        }
        let before = self.index.definition();
        let has_skipped = before.skips_initial_scan() && self.id == self.origin;
        self.scan = Some(match self.scan {
            Some(scan) => Scan { cursor: Cursor::START, is_stalled: false, ..scan },
            None => Scan { whole_fields: (!has_skipped).then_some(before.field_count()), ..Scan::NEW },
        });
        if self.scan.as_ref().is_some_and(|scan| scan.whole_fields.is_some()) {
            self.purpose = Purpose::FirstBuild;
        }
        self.id = defined.id;
        self.index.extend(Arc::clone(&defined.definition));
        self
    }

    /// Begins with an empty index, because the database has other keys. Returns the old one.
    pub(super) fn restart(&mut self, seed: u64) -> Index {
        let empty = Index::new(Arc::clone(self.index.definition()), seed);
        let is_restoring = self.scan.as_ref().is_some_and(|scan| scan.is_restoring);
        (self.generation, self.scan) = (self.generation + 1, Some(Scan { is_restoring, ..Scan::NEW }));
        std::mem::replace(&mut self.index, empty)
    }

    /// Returns the figures of FT.INFO.
    pub fn figures(&self) -> Figures {
        let mut figures = self.index.figures();
        if self.scan.as_ref().is_some_and(|scan| scan.lacks_memory) {
            figures.last_failure = Some((b"N/A".to_vec(), LACKS_MEMORY.to_owned()));
        }
        figures
    }

    /// Returns which part of the build is done, unless it has ended.
    pub fn progress(&self) -> Option<f64> {
        let scanned = match &self.scan {
            Some(scan) => scan.cursor.slot().map_or(0.0, |slot| f64::from(slot.get()) / SLOTS as f64),
            None => {
                let linked = self.index.linked_part().filter(|_| self.is_linking);
                return linked.map(|linked| SCAN_PART + (1.0 - SCAN_PART) * linked);
            }
        };
        Some(scanned * if self.index.has_graph() { SCAN_PART } else { 1.0 })
    }

    /// Returns whether the scan or its links are still to do, and forgets a build that has ended.
    pub(super) fn review_build(&mut self) -> bool {
        self.is_linking = self.scan.is_some() || self.is_linking && self.index.linked_part().is_some();
        self.purpose = match self.purpose {
            _ if !self.is_linking && self.index.waiting() == 0 => Purpose::Writes,
            Purpose::Writes if self.scan.is_some() => Purpose::FirstBuild,
            purpose => purpose,
        };
        self.is_linking
    }

    /// Indexes a key that has changed. Returns the work of a removal. One that `may_wait` only hides the document.
    pub(super) fn apply(&mut self, slot: Slot, key: &[u8], keyspace: &Keyspace, may_wait: bool) -> usize {
        if !self.index.definition().covers(key) {
            return 0;
        }
        if let Some(scan) = &mut self.scan {
            scan.is_stalled = false;
            if scan.cursor == Cursor::START && scan.whole_fields.is_none() && self.index.is_empty() {
                // The scan comes to the key, and minds the memory.
                return 0;
            }
        }
        match keyspace.find(0, keyspace.locate(key), key).and_then(document) {
            Some((content, due_ms)) => _ = self.index.update(key, slot, content, due_ms),
            None if may_wait => self.index.discard(key),
            None => return self.index.remove(key),
        }
        0
    }

    /// Goes on with the scan of a slice's rows, and takes its work from the budget and its memory from the room.
    pub(super) fn scan_some(&mut self, slice: u8, keyspace: &Keyspace, budget: &mut usize, room: &mut Room) {
        let Local { scan: Some(scan), index, purpose, slices, .. } = self else { return };
        let mut for_step = room.for_step(*slices);
        let listed = if for_step < SCANNED_BYTES { 1 } else { SCANNED };
        let (mut rows, mut is_past_keys) = (slot::rows_of(slice, keyspace.setup().cores), false);
        let has_ended = rows.all(|first| {
            let row = first.get()..first.get() + SLOTS_IN_A_ROW as u16;
            while !is_past_keys && scan.cursor.slot().is_some_and(|slot| slot.get() < row.end) {
                if *budget == 0 {
                    return false;
                }
                scan.is_stalled = false;
                let next = keyspace.scan(0, scan.cursor, row.clone(), listed, |entry| {
                    let key = entry.key();
                    *budget = budget.saturating_sub(1);
                    let Some((content, due_ms)) = document(entry).filter(|_| index.definition().covers(key))
                    else {
                        return;
                    };
                    if room.allowance(*purpose).bytes <= 0 {
                        scan.is_stalled |= index.lacks(key, content);
                        return;
                    }
                    let before = index.memory() as i64;
                    *budget = budget.saturating_sub(index.update(key, slot::slot_of(key), content, due_ms));
                    let taken = (index.memory() as i64 - before).max(0);
                    room.take(taken);
                    for_step -= taken;
                });
                scan.lacks_memory = scan.is_stalled && room.allowance(*purpose).is_final;
                // A node that lacks the memory would never be ready.
                scan.is_restoring &= !scan.lacks_memory;
                if scan.is_stalled {
                    return false;
                }
                (scan.cursor, is_past_keys) = (next, next == Cursor::START);
                if for_step <= 0 {
                    *budget = 0;
                }
            }
            true
        });
        index.forgive();
        if has_ended {
            self.scan = None;
        }
    }
}

/// Returns the value of a key that may be a document, and when the key or one of its fields expires.
fn document(entry: Entry<'_>) -> Option<(Content<'_>, Option<u64>)> {
    // No field has expired at the time 0. Queries see to that, by their own time.
    let content = content_of(entry, 0)?;
    let of_field = if let Content::Hash(hash, _) = content { hash.next_expiry() } else { None };
    Some((content, entry.expiry().into_iter().chain(of_field).min()))
}
