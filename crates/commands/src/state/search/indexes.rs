//! The indexes of one core: for each definition, one for each slice that the core holds.
//!
//! ```text
//!     a new definition, or Change::All --> an empty index --the scan, in steps--> whole --Change::Key, Change::Slot--> whole
//! ```
//!
//! 1. Changes are indexed at the end of a turn, and before each step of a query. So a client finds what it has written.
//! 2. Changes are indexed during the scan, too. A query waits for the end of the scan.
//! 3. A scan and a query look at keys, so none of the core's slots may be lent during their steps.
//! 4. Indexes move with their slice. A core that borrows all keys of another one borrows its indexes, too.

use super::scope::Sight;
use super::Catalog;
use keyspace::{Change, Cursor, Entry, Keyspace, ValueRef};
use search::{Content, Documents, Index};
use slot::{home_of, ones, Slot, SlotSet, SLOTS, SLOTS_IN_A_ROW};
use std::sync::Arc;

/// Keys that the scan lists at once.
const SCANNED: usize = 16;
/// Pieces of a dropped index that a turn frees.
const FREE_STEPS: usize = 512;
/// An index with fewer bytes is freed at once. A flush drops one for each slice, and a turn frees only one in steps.
const SMALL: usize = 32 << 10;

/// An index, and how far it is built.
pub(super) struct Local {
    pub id: u64,
    pub index: Index,
    /// How often it has begun anew.
    pub generation: u64,
    /// Where the scan goes on, unless it has ended.
    pub scan: Option<Cursor>,
}

/// The indexes of one slice.
#[derive(Default)]
struct OfSlice {
    /// In the order of their ids.
    all: Vec<Local>,
    /// What they add to [`Indexes::memory`].
    memory: usize,
}

/// The indexes of some slices, on their way to another core.
#[derive(Default)]
#[must_use]
pub struct LentIndexes {
    slices: u64,
    /// The indexes of those slices that have any.
    all: Vec<(u8, Vec<Local>)>,
}

/// The indexes that a core has at the moment. Sets of slices have one bit for each.
#[derive(Default)]
pub struct Indexes {
    /// By the number of the slice.
    slices: Vec<OfSlice>,
    /// The slices that have indexes here; those with one that is being scanned; and those with one that has other work.
    indexed: u64,
    scanning: u64,
    untidy: u64,
    /// The slice that was tidied last.
    tidied: u8,
    borrowed: u64,
    is_lent: bool,
    dropped: Vec<Index>,
    /// The bytes of this core's own indexes, also while they are lent, without what is about to be freed.
    memory: usize,
}

impl std::fmt::Debug for Indexes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "indexes of {} bytes", self.memory)
    }
}

impl Indexes {
    /// Returns the bytes that count for `maxmemory`.
    #[inline]
    pub fn memory(&self) -> usize {
        self.memory
    }

    /// Returns whether this core has no index, and nothing left of one.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.indexed == 0 && self.dropped.is_empty()
    }

    /// Returns whether an index has work that other cores could share by taking slices.
    pub fn is_building(&self) -> bool {
        self.scanning | self.untidy != 0
    }

    /// Returns whether the keys are being scanned for an index.
    pub fn is_scanning(&self) -> bool {
        self.scanning != 0
    }

    /// Returns whether [`Indexes::tidy`] has something to do.
    pub fn has_work(&self) -> bool {
        !self.dropped.is_empty() || self.untidy != 0
    }

    /// Makes the indexes and drops those that the catalog says, and has the keyspace observe their keys.
    pub fn follow(&mut self, catalog: &Catalog, keyspace: &mut Keyspace) {
        // What has changed before concerns only the old ones.
        self.catch_up(keyspace);
        let mut defined: Vec<_> = catalog.indexes().collect();
        defined.sort_unstable_by_key(|defined| defined.id);
        let here = self.borrowed | if self.is_lent { 0 } else { keyspace.slices() };
        for slice in ones(if defined.is_empty() { self.indexed } else { here }) {
            let all = &mut self.of_slice(slice).all;
            let is_gone =
                |local: &mut Local| defined.binary_search_by_key(&local.id, |defined| defined.id).is_err();
            let gone: Vec<Local> = all.extract_if(.., is_gone).collect();
            // New indexes have the highest ids.
            all.extend(defined[all.len()..].iter().map(|defined| Local {
                id: defined.id,
                index: Index::new(Arc::clone(&defined.definition), keyspace.setup().hash_seed),
                generation: 0,
                scan: defined.scans.then_some(Cursor::START),
            }));
            self.dropped.extend(gone.into_iter().map(|local| local.index).filter(is_large));
            self.review(slice);
        }
        keyspace.observe(defined.iter().flat_map(|defined| defined.definition.prefixes()).cloned().collect());
    }

    /// Indexes the keys that have changed. No slot may be borrowed without the indexes of its slice.
    pub fn catch_up(&mut self, keyspace: &mut Keyspace) {
        if !keyspace.has_changes() {
            return;
        }
        let (changes, setup, mut changed) = (keyspace.take_changes(), keyspace.setup(), 0);
        for change in &changes {
            let concerned = match *change {
                Change::Key(slot, _) | Change::Slot(slot) => self.indexed & 1 << home_of(slot, setup.cores),
                Change::All => self.indexed,
            };
            changed |= concerned;
            for slice in ones(concerned) {
                for local in &mut self.slices[usize::from(slice)].all {
                    local.apply(change, keyspace, &mut self.dropped);
                }
            }
        }
        ones(changed).for_each(|slice| self.review(slice));
    }

    /// Goes on with the scans of one definition, for about this budget (rule 3).
    pub fn scan_some(&mut self, keyspace: &Keyspace, budget: usize) {
        let locals = ones(self.scanning).next().map_or(&[][..], |slice| &self.slices[usize::from(slice)].all);
        // A scan that has come far is the one for which a query waits least.
        if let Some(id) = locals.iter().max_by_key(|local| local.scan).map(|local| local.id) {
            self.scan_for(self.scanning, id, keyspace, budget);
        }
    }

    /// Does the same for one index in some slices. Returns whether their scans have ended.
    pub(super) fn scan_for(&mut self, slices: u64, id: u64, keyspace: &Keyspace, mut budget: usize) -> bool {
        ones(slices & self.scanning).all(|slice| {
            let local = self.of_slice(slice).all.iter_mut().find(|local| local.id == id);
            let has_ended = local.is_none_or(|local| local.scan_some(slice, keyspace, &mut budget));
            self.review(slice);
            has_ended
        })
    }

    /// Frees, compacts and links, for about this budget. The slices take turns.
    pub fn tidy(&mut self, budget: usize) {
        if self.dropped.last_mut().is_some_and(|index| index.dismantle(FREE_STEPS)) {
            self.dropped.pop();
        }
        let later = self.untidy & (!1 << self.tidied);
        let Some(slice) = ones(later).chain(ones(self.untidy)).next() else { return };
        let all = &mut self.of_slice(slice).all;
        let working = all.iter().filter(|local| local.index.has_work()).count();
        all.iter_mut()
            .filter(|local| local.index.has_work())
            .for_each(|local| local.index.step(budget.div_ceil(working)));
        self.tidied = slice;
        self.review(slice);
    }

    /// Takes out the indexes of a slice, before its keys move to another core.
    pub fn give_slice(&mut self, slice: u8, keyspace: &mut Keyspace) -> LentIndexes {
        self.catch_up(keyspace);
        self.take(1 << slice)
    }

    /// Takes over the indexes of a slice, before its keys.
    pub fn take_slice(&mut self, given: LentIndexes, keyspace: &mut Keyspace) {
        // An earlier flush of this core does not concern them.
        self.catch_up(keyspace);
        self.put(given);
    }

    /// Takes out the indexes of this core, which lends all its `slices`.
    pub fn lend(&mut self, slices: u64) -> LentIndexes {
        self.is_lent = true;
        self.take(slices)
    }

    /// Takes over the indexes of another core.
    pub fn borrow(&mut self, lent: LentIndexes) {
        self.borrowed |= lent.slices;
        self.put(lent);
    }

    /// Takes out the indexes of borrowed slices, whose keys go back.
    pub fn give_back(&mut self, slices: u64) -> LentIndexes {
        self.borrowed &= !slices;
        self.take(slices)
    }

    /// Takes this core's indexes back, behind its keys. The borrower may have changed the catalog.
    pub fn take_back(&mut self, lent: LentIndexes, catalog: &Catalog, keyspace: &mut Keyspace) {
        self.is_lent = false;
        self.put(lent);
        // The borrower may have dropped the last index, whose memory has counted here.
        (0..self.slices.len() as u8).for_each(|slice| self.review(slice));
        self.follow(catalog, keyspace);
    }

    /// Returns the slices whose indexes are here.
    pub(super) fn slices(&self) -> u64 {
        self.indexed
    }

    pub(super) fn get(&self, slice: u8, id: u64) -> Option<&Local> {
        let all = &self.slices.get(usize::from(slice))?.all;
        all.binary_search_by_key(&id, |local| local.id).ok().map(|at| &all[at])
    }

    fn of_slice(&mut self, slice: u8) -> &mut OfSlice {
        self.slices.resize_with(self.slices.len().max(usize::from(slice) + 1), OfSlice::default);
        &mut self.slices[usize::from(slice)]
    }

    fn take(&mut self, slices: u64) -> LentIndexes {
        let mut all = Vec::new();
        for slice in ones(slices & self.indexed) {
            all.push((slice, std::mem::take(&mut self.of_slice(slice).all)));
            self.review(slice);
        }
        LentIndexes { slices, all }
    }

    fn put(&mut self, lent: LentIndexes) {
        for (slice, all) in lent.all {
            self.of_slice(slice).all = all;
            self.review(slice);
        }
    }

    /// Brings the sets of slices and the memory up to date, after the indexes of a slice have changed.
    fn review(&mut self, slice: u8) {
        let OfSlice { all, memory } = &mut self.slices[usize::from(slice)];
        let note = |set: &mut u64, is_in: bool| *set = *set & !(1 << slice) | u64::from(is_in) << slice;
        note(&mut self.indexed, !all.is_empty());
        note(&mut self.scanning, all.iter().any(|local| local.scan.is_some()));
        note(&mut self.untidy, all.iter().any(|local| local.index.has_work()));
        if !self.is_lent && self.borrowed & 1 << slice == 0 {
            self.memory -= *memory;
            *memory = all
                .iter()
                .map(|local| local.index.memory().saturating_sub(local.index.memory_to_be_freed()))
                .sum();
            self.memory += *memory;
        }
    }
}

fn is_large(index: &Index) -> bool {
    index.memory() >= SMALL
}

impl Local {
    /// Returns which part of the slots the scan has seen, unless it has ended.
    pub fn progress(&self) -> Option<f64> {
        self.scan.map(|cursor| cursor.slot().map_or(0.0, |slot| f64::from(slot.get()) / SLOTS as f64))
    }

    fn apply(&mut self, change: &Change, keyspace: &Keyspace, dropped: &mut Vec<Index>) {
        match change {
            Change::Key(slot, key) if self.index.definition().covers(key) => {
                update(&mut self.index, key, *slot, keyspace.find(0, keyspace.locate(key), key));
            }
            Change::Key(..) => {}
            Change::Slot(slot) => self.index.remove_slot(*slot),
            Change::All => {
                let empty = Index::new(Arc::clone(self.index.definition()), keyspace.setup().hash_seed);
                dropped.extend(Some(std::mem::replace(&mut self.index, empty)).filter(is_large));
                (self.generation, self.scan) = (self.generation + 1, Some(Cursor::START));
            }
        }
    }

    /// Goes on with the scan of a slice's rows, and takes the work from the budget. Returns whether the scan has ended.
    fn scan_some(&mut self, slice: u8, keyspace: &Keyspace, budget: &mut usize) -> bool {
        for first in slot::rows_of(slice, keyspace.setup().cores) {
            let row = first.get()..first.get() + SLOTS_IN_A_ROW as u16;
            while let Some(cursor) =
                self.scan.filter(|cursor| cursor.slot().is_some_and(|slot| slot.get() < row.end))
            {
                if *budget == 0 {
                    return false;
                }
                let next = keyspace.scan(0, cursor, row.clone(), SCANNED, |entry| {
                    let (key, mut work) = (entry.key(), 1);
                    if self.index.definition().covers(key) {
                        work += update(&mut self.index, key, slot::slot_of(key), Some(entry));
                    }
                    *budget = budget.saturating_sub(work);
                });
                self.scan = Some(next).filter(|next| *next != Cursor::START);
            }
        }
        self.scan = None;
        true
    }
}

/// Gives an index a key as it is. Returns the work.
fn update(index: &mut Index, key: &[u8], slot: Slot, entry: Option<Entry<'_>>) -> usize {
    // No field has expired at the time 0. Queries see to that, by their own time.
    let Some((entry, content)) = entry.and_then(|entry| Some((entry, content_of(entry, 0)?))) else {
        index.remove(key);
        return 1;
    };
    let of_field = if let Content::Hash(hash, _) = content { hash.next_expiry() } else { None };
    index.update(key, slot, content, entry.expiry().into_iter().chain(of_field).min())
}

fn content_of(entry: Entry<'_>, now_ms: u64) -> Option<Content<'_>> {
    match entry.value() {
        ValueRef::Hash(hash) => Some(Content::Hash(hash, now_ms)),
        ValueRef::Extension(value) => Some(Content::Json(value)),
        _ => None,
    }
}

/// The keys of a core, as a query sees them at some time.
pub(super) struct Keys<'a> {
    pub keyspace: &'a Keyspace,
    pub now_ms: u64,
    /// In a cluster, which of them it shows.
    pub sight: Option<&'a Sight>,
}

impl Documents for Keys<'_> {
    fn content(&self, key: &[u8]) -> Option<Content<'_>> {
        let entry = self.keyspace.find(0, self.keyspace.locate(key), key)?;
        let content =
            content_of(entry, self.now_ms).filter(|_| entry.expiry().is_none_or(|at| at >= self.now_ms))?;
        match content {
            // A hash is gone with its last field.
            Content::Hash(hash, now_ms) if hash.next_expiry().is_some() => {
                hash.iter(now_ms).next().map(|_| content)
            }
            _ => Some(content),
        }
    }

    fn is_visible(&self, slot: Slot, key: &[u8]) -> bool {
        self.sight.is_none_or(|sight| sight.shows(slot, key))
    }

    fn shows_all(&self, slots: &SlotSet) -> bool {
        self.sight.is_none_or(|sight| sight.shows_all(slots))
    }
}
