//! The indexes of one core: each has the documents in the slots whose home the core is.
//!
//! ```text
//!     a new definition, or Change::All --> an empty index --the scan, in steps--> whole --Change::Key, Change::Slot--> whole
//! ```
//!
//! 1. Changes are indexed at the end of a turn, and before each step of a query. So a client finds what it has written.
//! 2. Changes are indexed during the scan, too. A query waits for the end of the scan.
//! 3. A scan and a query look at keys, so none of the core's slots may be lent during their steps.
//! 4. A core that borrows all keys of another one borrows its indexes, too.

use super::scope::Sight;
use super::Catalog;
use keyspace::{Change, Cursor, Entry, Keyspace, ValueRef};
use search::{Content, Documents, Index};
use slot::{home_of, Slot, SlotSet, SLOTS};
use std::sync::Arc;

/// Keys that the scan lists at once.
const SCANNED: usize = 16;
/// Pieces of a dropped index that a turn frees.
const FREE_STEPS: usize = 512;

/// An index, and how far it is built.
pub(super) struct Local {
    pub id: u64,
    pub index: Index,
    /// How often it has begun anew.
    pub generation: u64,
    /// Where the scan goes on, unless it has ended.
    pub scan: Option<Cursor>,
}

/// The indexes of one core, by the order of the catalog. If they are lent, they have to come back.
#[must_use]
pub struct LentIndexes {
    home: u8,
    all: Vec<Local>,
}

/// The indexes that a core has at the moment.
#[derive(Default)]
pub struct Indexes {
    /// This core's indexes, unless they are lent, and the borrowed ones. A core without an index has no part.
    parts: Vec<LentIndexes>,
    borrowed: Vec<u8>,
    is_lent: bool,
    dropped: Vec<Index>,
    /// The bytes of this core's own indexes, without what is about to be freed.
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
        self.parts.is_empty() && self.dropped.is_empty()
    }

    /// Returns whether an index is being built.
    pub fn is_scanning(&self) -> bool {
        self.locals().any(|local| local.scan.is_some())
    }

    /// Returns whether [`Indexes::tidy`] has something to do.
    pub fn has_work(&self) -> bool {
        !self.dropped.is_empty() || self.locals().any(|local| local.index.has_work())
    }

    /// Makes the indexes and drops those that the catalog says, and has the keyspace observe their keys.
    pub fn follow(&mut self, catalog: &Catalog, keyspace: &mut Keyspace) {
        // What has changed before concerns only the old ones.
        self.catch_up(keyspace);
        let (setup, mut old) = (keyspace.setup(), std::mem::take(&mut self.parts));
        for home in (!self.is_lent).then_some(setup.core).into_iter().chain(self.borrowed.iter().copied()) {
            let mut had = old
                .iter_mut()
                .find(|part| part.home == home)
                .map_or(Vec::new(), |part| std::mem::take(&mut part.all));
            let all =
                catalog.indexes().map(|defined| match had.iter().position(|local| local.id == defined.id) {
                    Some(at) => had.swap_remove(at),
                    None => {
                        let index = Index::new(Arc::clone(&defined.definition), setup.hash_seed);
                        Local {
                            id: defined.id,
                            index,
                            generation: 0,
                            scan: defined.scans.then_some(Cursor::START),
                        }
                    }
                });
            self.parts
                .extend(Some(LentIndexes { home, all: all.collect() }).filter(|part| !part.all.is_empty()));
            self.dropped.extend(had.into_iter().map(|local| local.index));
        }
        keyspace
            .observe(catalog.indexes().flat_map(|defined| defined.definition.prefixes()).cloned().collect());
        self.measure(keyspace);
    }

    /// Indexes the keys that have changed. No slot may be borrowed without the indexes of its home.
    pub fn catch_up(&mut self, keyspace: &mut Keyspace) {
        if !keyspace.has_changes() {
            return;
        }
        let (changes, setup) = (keyspace.take_changes(), keyspace.setup());
        for change in &changes {
            let is_concerned = |part: &&mut LentIndexes| match *change {
                Change::Key(slot, _) | Change::Slot(slot) => home_of(slot, setup.cores) == part.home,
                Change::All => true,
            };
            for local in self.parts.iter_mut().filter(is_concerned).flat_map(|part| &mut part.all) {
                match change {
                    Change::Key(slot, key) if local.index.definition().covers(key) => {
                        update(&mut local.index, key, *slot, keyspace.find(0, keyspace.locate(key), key));
                    }
                    Change::Key(..) => {}
                    Change::Slot(slot) => local.index.remove_slot(*slot),
                    Change::All => {
                        let empty = Index::new(Arc::clone(local.index.definition()), setup.hash_seed);
                        self.dropped.push(std::mem::replace(&mut local.index, empty));
                        (local.generation, local.scan) = (local.generation + 1, Some(Cursor::START));
                    }
                }
            }
        }
        self.measure(keyspace);
    }

    /// Goes on with the scan of one index, for about this budget (rule 3).
    pub fn scan_some(&mut self, keyspace: &Keyspace, budget: usize) {
        let homes = self
            .parts
            .iter_mut()
            .flat_map(|LentIndexes { home, all }| all.iter_mut().map(|local| (*home, local)));
        // A scan that has come far is the one for which a query waits least.
        if let Some((home, local)) = homes
            .filter(|(_, local)| local.scan.is_some())
            .max_by_key(|(_, local)| local.scan.map(Cursor::get))
        {
            local.scan_some(home, keyspace, budget);
        }
        self.measure(keyspace);
    }

    /// Does the same for an index for which a query waits.
    pub(super) fn scan_one(&mut self, home: u8, id: u64, keyspace: &Keyspace, budget: usize) {
        if let Some(local) = self.get(home, id).filter(|local| local.scan.is_some()) {
            local.scan_some(home, keyspace, budget);
            self.measure(keyspace);
        }
    }

    /// Frees, compacts and links, for about this budget.
    pub fn tidy(&mut self, keyspace: &Keyspace, budget: usize) {
        if self.dropped.last_mut().is_some_and(|index| index.dismantle(FREE_STEPS)) {
            self.dropped.pop();
        }
        let working = self.locals().filter(|local| local.index.has_work()).count();
        for local in
            self.parts.iter_mut().flat_map(|part| &mut part.all).filter(|local| local.index.has_work())
        {
            local.index.step(budget.div_ceil(working));
        }
        self.measure(keyspace);
    }

    /// Takes out the indexes of this core, which lends all its keys.
    pub fn lend(&mut self, home: u8) -> LentIndexes {
        self.is_lent = true;
        self.take(home)
    }

    /// Takes over the indexes of another core.
    pub fn borrow(&mut self, lent: LentIndexes) {
        self.borrowed.push(lent.home);
        self.put(lent);
    }

    /// Takes out the indexes of another core, whose keys go back.
    pub fn give_back(&mut self, home: u8) -> LentIndexes {
        self.borrowed.retain(|&other| other != home);
        self.take(home)
    }

    /// Takes this core's indexes back, behind its keys. The borrower may have changed the catalog.
    pub fn take_back(&mut self, lent: LentIndexes, catalog: &Catalog, keyspace: &mut Keyspace) {
        self.is_lent = false;
        self.put(lent);
        self.follow(catalog, keyspace);
    }

    /// Returns the homes of the indexes that are here.
    pub(super) fn homes(&self) -> Vec<u8> {
        self.parts.iter().map(|part| part.home).collect()
    }

    pub(super) fn get(&mut self, home: u8, id: u64) -> Option<&mut Local> {
        self.parts.iter_mut().find(|part| part.home == home)?.all.iter_mut().find(|local| local.id == id)
    }

    fn take(&mut self, home: u8) -> LentIndexes {
        let at = self.parts.iter().position(|part| part.home == home);
        at.map_or(LentIndexes { home, all: Vec::new() }, |at| self.parts.swap_remove(at))
    }

    fn put(&mut self, lent: LentIndexes) {
        self.parts.extend(Some(lent).filter(|part| !part.all.is_empty()));
    }

    fn locals(&self) -> impl Iterator<Item = &Local> {
        self.parts.iter().flat_map(|part| &part.all)
    }

    fn measure(&mut self, keyspace: &Keyspace) {
        if !self.is_lent {
            let own = self
                .parts
                .iter()
                .filter(|part| part.home == keyspace.setup().core)
                .flat_map(|part| &part.all);
            self.memory =
                own.map(|local| local.index.memory().saturating_sub(local.index.memory_to_be_freed())).sum();
        }
    }
}

impl Local {
    /// Returns which part of the slots the scan has seen, unless it has ended.
    pub fn progress(&self) -> Option<f64> {
        self.scan.map(|cursor| cursor.slot().map_or(0.0, |slot| f64::from(slot.get()) / SLOTS as f64))
    }

    fn scan_some(&mut self, home: u8, keyspace: &Keyspace, budget: usize) {
        let (mut work, cores) = (0, keyspace.setup().cores);
        while let Some(cursor) = self.scan.filter(|_| work < budget) {
            let next = keyspace.scan(0, cursor, 0..SLOTS, SCANNED, |entry| {
                let (key, slot) = (entry.key(), slot::slot_of(entry.key()));
                work += 1;
                if home_of(slot, cores) == home && self.index.definition().covers(key) {
                    work += update(&mut self.index, key, slot, Some(entry));
                }
            });
            self.scan = Some(next).filter(|next| *next != Cursor::START);
        }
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
