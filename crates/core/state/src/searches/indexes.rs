//! The indexes of one core: for each definition, one for each slice that the core holds.
//!
//! ```text
//!     a new definition, or Change::All --> an empty index --its build, in steps--> whole --Change::Key, Change::Slot--> whole
//! ```
//!
//! 1. Changes are indexed at the end of a turn, and before each step of a query. So a client finds what it has written. Of a burst of
//!    removals, most documents are only hidden then. Steps remove them, and do all work in graphs.
//! 2. Changes are indexed during a build, too (`indexes/local.rs`). Builds wait for the end of a load, and for memory (`indexes/room.rs`).
//! 3. A scan and a query look at keys, so none of the core's slots may be lent during their steps.
//! 4. Indexes move with their slice. A core that borrows all keys of another one borrows its indexes, too.
//! 5. Scans go before links, because queries wait only for scans. No writer waits for links that have to wait themselves.

mod local;
mod room;
mod status;

pub use room::{Room, Usage};
pub use status::IndexStatus;

use super::query::{Ask, Task};
use super::scope::Sight;
use super::{Catalog, Defined};
use crate::error::CommandError;
use crate::facts::Scale;
use keyspace::{Beside, Change, Entry, Keyspace, ValueRef};
use local::Local;
use room::Purpose;
use search::{Content, Documents, Index};
use slot::{Slot, SlotSet, home_of, ones};
use status::Report;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Pieces of a dropped index that a turn frees, and their cost in the budget of a scan.
const FREE_STEPS: usize = 512;
const FREE_COST: usize = search::STEP / 4;
/// An index with fewer bytes is freed at once. A flush drops one for each slice, and a turn frees only one in steps.
const SMALL: usize = 32 << 10;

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
    /// The slices that have indexes here; those with a scan; and those with a scan that can go on, or is stalled.
    indexed: u64,
    unscanned: u64,
    scanning: u64,
    stalled: u64,
    /// The slices with something to free; with vectors to link, for each purpose; and with so many that writers wait.
    untidy: u64,
    unlinked: [u64; Purpose::ALL.len()],
    behind: u64,
    /// The slice that was tidied last.
    tidied: u8,
    borrowed: u64,
    is_lent: bool,
    dropped: Vec<Index>,
    /// The bytes of this core's own indexes, also while they are lent, without what is about to be freed.
    memory: usize,
    room: Room,
    is_loading: bool,
    status: Arc<IndexStatus>,
    scale: Scale,
}

impl std::fmt::Debug for Indexes {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "indexes of {} bytes", self.memory)
    }
}

impl Indexes {
    /// Returns the indexes of a new core, which reports to the status of its node.
    pub fn new(status: Arc<IndexStatus>, scale: Scale) -> Indexes {
        Indexes { status, scale, ..Indexes::default() }
    }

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
        self.is_scanning() || self.untidy | self.linking() != 0
    }

    /// Returns whether [`Indexes::scan_some`] has something to do.
    pub fn is_scanning(&self) -> bool {
        self.scanning != 0 && !self.is_loading
    }

    /// Returns whether [`Indexes::tidy`] has something to do.
    pub fn has_work(&self) -> bool {
        !self.dropped.is_empty() || self.untidy | self.linking() != 0
    }

    /// Returns the slices whose vectors may be linked at present (rule 5).
    fn linking(&self) -> u64 {
        if self.indexed == 0 || self.is_loading || self.scanning != 0 {
            return 0;
        }
        let allowed = Purpose::ALL.into_iter().filter(|&purpose| self.room.allows_links(purpose));
        allowed.fold(0, |slices, purpose| slices | self.unlinked[purpose as usize])
    }

    /// Sets what builds may take from here on, and whether the node is loading keys. An index that has to be built during a load
    /// keeps the node from being ready.
    #[inline]
    pub fn set_room(&mut self, room: Room, is_loading: bool) {
        let concerned = if is_loading && !self.is_loading { self.unscanned } else { self.stalled };
        (self.room, self.is_loading) = (room, is_loading);
        for slice in ones(concerned) {
            for Local { scan, purpose, .. } in &mut self.slices[usize::from(slice)].all {
                let (Some(scan), allowance) = (scan, room.allowance(*purpose)) else { continue };
                scan.is_stalled &= allowance.bytes <= 0 && allowance.is_final == scan.lacks_memory;
            }
            self.review(slice);
        }
    }

    /// Has queries fail in this turn instead of waiting for eviction, which cannot run beside them.
    pub(super) fn expect_no_eviction(&mut self) {
        self.room.make_final();
    }

    /// Makes, extends and drops the indexes as the catalog says, and has the keyspace observe their keys.
    pub fn follow(&mut self, catalog: &Catalog, keyspace: &mut Keyspace) {
        // What has changed before concerns only the old ones.
        self.catch_up(keyspace);
        let mut defined: Vec<_> = catalog.indexes().collect();
        defined.sort_unstable_by_key(|defined| defined.id);
        let here = self.borrowed | if self.is_lent { 0 } else { keyspace.slices() };
        for slice in ones(if defined.is_empty() { self.indexed } else { here }) {
            let all = &mut self.of_slice(slice).all;
            let held = all.iter().map(|local| (local.id, Arc::as_ptr(local.index.definition())));
            if !held.eq(defined.iter().map(|defined| (defined.id, Arc::as_ptr(&defined.definition)))) {
                let mut old: BTreeMap<u64, Local> =
                    all.drain(..).map(|local| (local.origin, local)).collect();
                all.extend(defined.iter().map(|defined| match old.remove(&defined.origin) {
                    Some(local) => local.follow(defined),
                    None => Local::new(defined, keyspace.setup()),
                }));
                self.dropped.extend(old.into_values().map(|local| local.index).filter(is_large));
            }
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
        let mut for_removals = self.scale.of(search::STEP);
        for change in &changes {
            let concerned = match *change {
                Change::Key(slot, _) | Change::Slot(slot) => self.indexed & 1 << home_of(slot, setup.cores),
                Change::All => self.indexed,
            };
            changed |= concerned;
            for slice in ones(concerned) {
                for local in &mut self.slices[usize::from(slice)].all {
                    match change {
                        Change::Key(slot, key) => {
                            let work = local.apply(*slot, key, keyspace, for_removals == 0);
                            for_removals = for_removals.saturating_sub(work);
                        }
                        Change::Slot(slot) => local.index.remove_slot(*slot),
                        Change::All => {
                            self.dropped.extend(Some(local.restart(setup.hash_seed)).filter(is_large))
                        }
                    }
                }
            }
        }
        ones(changed).for_each(|slice| self.review(slice));
    }

    /// Removes the documents of a key that is being evicted, on a node with so many cores. Returns what that frees and takes.
    #[inline]
    pub fn evict(&mut self, key: &[u8], cores: u8) -> Beside {
        if self.indexed == 0 {
            return Beside::default();
        }
        let slice = home_of(slot::slot_of(key), cores);
        let Some(OfSlice { all, .. }) = self.slices.get_mut(usize::from(slice)) else {
            return Beside::default();
        };
        let covering = all.iter_mut().filter(|local| local.index.definition().covers(key));
        let (steps, before) = (covering.map(|local| local.index.remove(key)).sum(), self.memory);
        if steps > 0 {
            self.review(slice);
        }
        Beside { bytes: before as i64 - self.memory as i64, steps }
    }

    /// Goes on with the scans of one definition, for about this budget (rule 3).
    pub fn scan_some(&mut self, keyspace: &Keyspace, mut budget: usize) {
        let locals = ones(self.scanning).next().map_or(&[][..], |slice| &self.slices[usize::from(slice)].all);
        let scans = locals
            .iter()
            .filter_map(|local| Some((local.id, local.scan.as_ref().filter(|it| !it.is_stalled)?)));
        // A scan that has come far is the one for which a query waits least.
        if let Some((id, _)) = scans.max_by_key(|(_, scan)| (scan.is_restoring, scan.cursor)) {
            ones(self.scanning).for_each(|slice| self.scan_slice(slice, id, keyspace, &mut budget));
        }
    }

    /// Goes on with the scans in some slices for which an ask has to wait. Returns whether these have ended, and fails if they lack
    /// memory.
    pub(super) fn prepare(
        &mut self,
        slices: u64,
        ask: &Ask,
        keyspace: &Keyspace,
        mut budget: usize,
    ) -> Result<bool, CommandError> {
        let needed = match &ask.task {
            _ if slices & self.unscanned == 0 => return Ok(true),
            Task::Figures | Task::Series(..) => return Ok(true),
            Task::Delete => 0,
            Task::Statistics(request) | Task::Run(request, ..) => request.fields_needed(),
        };
        for slice in ones(slices & self.unscanned) {
            let awaited = |indexes: &Indexes| {
                let scan = indexes.get(slice, ask.index)?.scan.as_ref()?;
                scan.whole_fields.is_none_or(|whole| whole < needed).then_some(scan.lacks_memory)
            };
            let has_tried = budget > 0 && self.dropped.is_empty();
            if awaited(self).is_some() {
                self.scan_slice(slice, ask.index, keyspace, &mut budget);
            }
            match awaited(self) {
                Some(true) if has_tried => return Err(CommandError::index_lacks_memory()),
                Some(_) => return Ok(false),
                None => {}
            }
        }
        Ok(true)
    }

    fn scan_slice(&mut self, slice: u8, id: u64, keyspace: &Keyspace, budget: &mut usize) {
        // Otherwise clients could build and drop indexes faster than turns free them.
        while *budget > 0 && !self.dropped.is_empty() {
            self.free_some();
            *budget = budget.saturating_sub(FREE_COST);
        }
        let local = self.slices[usize::from(slice)].all.iter_mut().find(|local| local.id == id);
        if let Some(local) = local.filter(|_| *budget > 0) {
            local.scan_some(slice, keyspace, budget, &mut self.room);
            self.review(slice);
        }
    }

    /// Has no writer wait for links that cannot be made at present (rule 5), or that a primary's stream has brought.
    pub fn forgive(&mut self, is_replica: bool) {
        for slice in ones(self.behind & if is_replica { u64::MAX } else { !self.linking() }) {
            self.of_slice(slice).all.iter_mut().for_each(|local| local.index.forgive());
            self.review(slice);
        }
    }

    /// Frees and links, for about this budget. The slices take turns, and those for which writers wait go first.
    pub fn tidy(&mut self, budget: usize) {
        self.free_some();
        let linking = self.linking();
        let due = if self.behind & linking != 0 { self.behind & linking } else { linking } | self.untidy;
        let Some(slice) = ones(due & (!1 << self.tidied)).chain(ones(due)).next() else { return };
        let room = self.room;
        let links = |local: &Local| linking >> slice & 1 == 1 && room.allows_links(local.purpose);
        let has_work =
            |local: &Local| if links(local) { local.index.has_work() } else { local.index.has_garbage() };
        let all = &mut self.of_slice(slice).all;
        let working = all.iter().filter(|local| has_work(local)).count();
        for local in all.iter_mut().filter(|local| has_work(local)) {
            let work = if links(local) { Index::step } else { Index::sweep };
            work(&mut local.index, budget.div_ceil(working));
        }
        self.tidied = slice;
        self.review(slice);
    }

    /// Frees some pieces of a dropped index.
    fn free_some(&mut self) {
        self.dropped.pop_if(|index| index.dismantle(FREE_STEPS));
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
            // Their status holds until another core has them.
            self.indexed &= !(1 << slice);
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

    /// Brings the sets of slices, the memory and the status up to date, after the indexes of a slice have changed.
    fn review(&mut self, slice: u8) {
        let OfSlice { all, memory } = &mut self.slices[usize::from(slice)];
        let mut report = Report::default();
        for local in all.iter_mut() {
            if let Some(scan) = &mut local.scan {
                scan.is_restoring |= self.is_loading;
                if self.is_loading {
                    local.purpose = Purpose::Rebuild;
                }
                report.is_restoring |= scan.is_restoring;
            }
            let to_be_freed = local.index.memory_to_be_freed();
            report.is_unfinished |= local.review_build();
            if local.purpose == Purpose::FirstBuild {
                report.has_first_build = true;
                report.has_first_scan |= local.scan.is_some();
            }
            report.repeated += local.index.repeated_memory(local.slices);
            report.is_behind |= local.index.is_behind();
            report.memory += local.index.memory().saturating_sub(to_be_freed);
            report.to_be_freed += to_be_freed;
        }
        if !all.is_empty() || self.indexed >> slice & 1 == 1 {
            self.status.set(slice, report);
        }
        let note = |set: &mut u64, holds: fn(&Local) -> bool| {
            *set = *set & !(1 << slice) | u64::from(all.iter().any(holds)) << slice
        };
        note(&mut self.indexed, |_| true);
        note(&mut self.unscanned, |local| local.scan.is_some());
        note(&mut self.scanning, |local| local.scan.as_ref().is_some_and(|scan| !scan.is_stalled));
        note(&mut self.stalled, |local| local.scan.as_ref().is_some_and(|scan| scan.is_stalled));
        note(&mut self.untidy, |local| local.index.has_garbage());
        note(&mut self.behind, |local| local.index.is_behind());
        self.unlinked = self.unlinked.map(|set| set & !(1 << slice));
        for local in all.iter().filter(|local| local.index.waiting() > 0) {
            self.unlinked[local.purpose as usize] |= 1 << slice;
        }
        if !self.is_lent && self.borrowed & 1 << slice == 0 {
            self.memory = self.memory - std::mem::replace(memory, report.memory) + report.memory;
        }
    }
}

fn is_large(index: &Index) -> bool {
    index.memory() >= SMALL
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
        let entry = self.keyspace.find_for_query(0, self.keyspace.locate(key), key)?;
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
