//! The documents of one definition in one slice.
//!
//! ```text
//!     table        key <-> number, and for each number its record: the terms and values of the document
//!     words        term -> numbers, for all TEXT fields          columns      the same for each other field
//! ```
//!
//! 1. Between two calls, the words and the columns say exactly what the records say. A change is the difference of two records.
//! 2. So nothing that is removed stays behind, and there is nothing to compact. Only hidden documents and graphs wait for steps.
//! 3. Words and columns only narrow a query down. A record alone can tell whether its document matches.
//! 4. An index can gain fields. The record of a document lacks them until its next update, which the owner sees to.

mod dictionary;
mod needs;
mod ordered;
mod postings;
mod reading;
mod record;
mod slab;
mod table;
mod update;

pub(crate) use dictionary::{Dictionary, Term, field_bit};
pub(crate) use ordered::{Entry, Ordered};
pub(crate) use postings::{Postings, Union};
pub(crate) use record::{GAP, Record, SCORE, Section};
pub(crate) use table::Table;

use crate::definition::{Definition, Kind};
use crate::info::Figures;
use slot::Slot;
use std::sync::Arc;
use vectors::{Hnsw, Store};

/// The bytes of a table or a column that hold no document, at most: its own size, and the rest of its last pages.
const SLACK: usize = 12 << 10;
/// The same for a column of vectors.
const VECTOR_SLACK: usize = 64 << 10;

/// The documents of one definition in one slice.
pub struct Index {
    definition: Arc<Definition>,
    /// Tells this index from the one that replaces it.
    pub(crate) identity: Arc<()>,
    seed: u64,
    pub(crate) table: Table,
    pub(crate) words: Dictionary,
    pub(crate) columns: Vec<Column>,
    /// The hashes in which a field has an expiry. Such a document can begin to match without a change.
    pub(crate) with_expiring_fields: Postings,
    column_bytes: usize,
    /// The number at which the search for hidden documents goes on.
    sweep: u32,
    /// Numbers of discarded documents, which need no search. Some may have been removed since.
    discarded: Vec<u32>,
    /// The version of the table when the index last gained fields (rule 4).
    extended_at: u64,
    failures: u64,
    /// The last key that could not be indexed, and why.
    last_failure: Option<(Vec<u8>, String)>,
}

/// What an index has for one field.
pub(crate) struct Column {
    pub values: Values,
    /// The documents without the field, if it has INDEXMISSING.
    pub missing: Postings,
}

pub(crate) enum Values {
    /// TEXT fields share one dictionary.
    Words,
    Tags(Box<Dictionary>),
    /// Numbers, or geohashes.
    Ranks(Ordered),
    Vectors(Box<Store>),
}

impl Column {
    fn new(kind: &Kind, seed: u64) -> Column {
        let values = match kind {
            Kind::Text { .. } => Values::Words,
            Kind::Tag { .. } => Values::Tags(Box::default()),
            Kind::Numeric | Kind::Geo => Values::Ranks(Ordered::default()),
            Kind::Vector { space, graph: None } => Values::Vectors(Box::new(Store::exact(*space))),
            Kind::Vector { space, graph: Some(graph) } => {
                let settings = Hnsw { m: graph.m, ef_construction: graph.ef_construction, seed };
                Values::Vectors(Box::new(Store::hnsw(*space, settings)))
            }
        };
        Column { values, missing: Postings::Empty }
    }

    fn memory(&self) -> usize {
        let values = match &self.values {
            Values::Words => 0,
            Values::Tags(tags) => size_of::<Dictionary>() + tags.memory(),
            Values::Ranks(ranks) => ranks.memory(),
            Values::Vectors(store) => size_of::<Store>() + store.memory(),
        };
        size_of::<Column>() + values + self.missing.memory()
    }
}

/// Returns the work of one distance.
pub(crate) fn distance_cost(store: &Store) -> usize {
    1 + store.space().blob_len() / 512
}

impl Index {
    /// Returns an empty index. The seed is for hashes of values and for graphs.
    pub fn new(definition: Arc<Definition>, seed: u64) -> Index {
        let mut index = Index {
            identity: Arc::new(()),
            seed,
            table: Table::new(definition.shared_prefix_len()),
            words: Dictionary::default(),
            columns: definition.fields.iter().map(|field| Column::new(&field.kind, seed)).collect(),
            with_expiring_fields: Postings::Empty,
            column_bytes: 0,
            sweep: 0,
            discarded: Vec::new(),
            extended_at: 0,
            failures: 0,
            last_failure: None,
            definition,
        };
        index.measure();
        index
    }

    /// Gains the fields of a definition that [extends](Definition::extends) its own (rule 4).
    pub fn extend(&mut self, definition: Arc<Definition>) {
        let added = &definition.fields[self.columns.len()..];
        self.columns.extend(added.iter().map(|field| Column::new(&field.kind, self.seed)));
        (self.definition, self.identity, self.extended_at) = (definition, Arc::new(()), self.table.version());
        // The updates that follow count them again.
        (self.failures, self.last_failure) = (0, None);
        self.measure();
    }

    /// Takes a definition that [indexes like](Definition::indexes_like) the present one, so that queries know it by its address.
    pub fn adopt(&mut self, definition: &Arc<Definition>) {
        self.definition = Arc::clone(definition);
    }

    /// Returns whether the index has no document, not even a hidden one.
    pub fn is_empty(&self) -> bool {
        self.table.all().len() == 0
    }

    /// Returns the definition.
    pub fn definition(&self) -> &Arc<Definition> {
        &self.definition
    }

    /// Returns the bytes that the index takes.
    pub fn memory(&self) -> usize {
        let parts = self.table.memory() + self.words.memory() + self.with_expiring_fields.memory();
        size_of::<Index>() + parts + self.column_bytes + self.discarded.capacity() * size_of::<u32>()
    }

    /// Returns about how much of [`Index::memory`] the node takes only because it has so many `slices`, and not one. Each slice has
    /// its own copy of the common terms, and its own half-filled pages.
    pub fn repeated_memory(&self, slices: u8) -> usize {
        if slices == 1 {
            return 0;
        }
        let of_column = |column: &Column| match &column.values {
            Values::Tags(tags) => SLACK + tags.repeated_memory(slices),
            Values::Vectors(_) => VECTOR_SLACK,
            Values::Words | Values::Ranks(_) => SLACK,
        };
        let of_columns: usize = self.columns.iter().map(of_column).sum();
        (SLACK + self.words.repeated_memory(slices) + of_columns).min(self.memory())
    }

    fn measure(&mut self) {
        self.column_bytes = self.columns.iter().map(Column::memory).sum();
    }

    /// Returns about how much of [`Index::memory`] belongs to hidden documents and dead nodes of graphs, which steps will free.
    pub fn memory_to_be_freed(&self) -> usize {
        let (hidden, dead) =
            (self.table.hidden(), self.stores().map(Store::memory_to_be_freed).sum::<usize>());
        dead + (self.memory() - dead) / (hidden + self.table.shown()).max(1) * hidden
    }

    /// Returns the figures for FT.INFO.
    pub fn figures(&self) -> Figures {
        let vectors = self.stores().map(|store| store.memory() as u64).sum();
        Figures {
            documents: self.table.shown() as u64,
            memory: self.memory() as u64,
            table_memory: self.table.memory() as u64,
            vector_memory: vectors,
            terms: self.words.len() as u64,
            postings: self.words.postings() as u64,
            words: self.table.words(),
            failures: self.failures,
            last_failure: self.last_failure.clone(),
        }
    }

    /// Passes the keys among `most` numbers to `f`, from `cursor` on, which is 0 at first. Returns the next cursor, or `None` at the end.
    pub fn keys(&self, cursor: u32, most: usize, f: &mut dyn FnMut(&[u8])) -> Option<u32> {
        let end = (cursor as usize).saturating_add(most.max(1)).min(self.table.end() as usize) as u32;
        for number in cursor..end {
            if let Some(document) = self.table.get(number).filter(|_| !self.table.is_hidden(number)) {
                f(document.record().key());
            }
        }
        (end < self.table.end()).then_some(end)
    }

    /// Removes a key, if it is there. Returns the work done.
    pub fn remove(&mut self, key: &[u8]) -> usize {
        self.table.find(key).map_or(1, |number| self.remove_number(number))
    }

    /// Hides a key, if it is there, which costs little however large its document is. Steps remove it.
    pub fn discard(&mut self, key: &[u8]) {
        let Some(number) = self.table.find(key).ok().filter(|&number| !self.table.is_hidden(number)) else {
            return;
        };
        let is_text =
            |field: usize| self.columns.get(field).is_some_and(|it| matches!(it.values, Values::Words));
        let sections = self.table.get(number).into_iter().flat_map(|document| document.record().sections());
        let words = sections.filter(|(field, _)| is_text(*field)).map(|(_, text)| text.words().0.len()).sum();
        self.table.discard(number, words);
        self.discarded.push(number);
    }

    /// Removes a discarded document. Returns the work done, unless there is none.
    fn remove_discarded(&mut self) -> Option<usize> {
        let number = self.discarded.pop()?;
        if self.discarded.is_empty() {
            self.discarded = Vec::new();
        }
        Some(self.remove_if_hidden(number))
    }

    fn remove_if_hidden(&mut self, number: u32) -> usize {
        match self.table.get(number).is_some() && self.table.is_hidden(number) {
            true => 1 + self.remove_number(number),
            false => 1,
        }
    }

    /// Returns the slots that have documents.
    pub fn slots(&self) -> &slot::SlotSet {
        self.table.filled()
    }

    /// Hides the documents of a slot at once. Steps remove them.
    pub fn remove_slot(&mut self, slot: Slot) {
        self.table.hide(slot);
    }

    /// Returns whether [`Index::step`] has something to do.
    pub fn has_work(&self) -> bool {
        self.has_garbage() || self.waiting() > 0
    }

    /// Returns whether [`Index::sweep`] has something to do.
    pub fn has_garbage(&self) -> bool {
        self.table.hidden() > 0 || !self.discarded.is_empty() || self.stores().any(Store::has_dead)
    }

    /// Returns how many vectors wait to be linked.
    pub fn waiting(&self) -> usize {
        self.stores().map(Store::waiting).sum()
    }

    /// Returns which part of the vectors is linked, if more of them wait than writes alone would leave.
    pub fn linked_part(&self) -> Option<f64> {
        let behind = self.stores().filter(|store| store.waiting() > Store::WAITING_MAX);
        behind.map(|store| 1.0 - store.waiting() as f64 / store.len() as f64).reduce(f64::min)
    }

    /// Returns whether a field has a graph.
    pub fn has_graph(&self) -> bool {
        self.definition.fields.iter().any(|field| matches!(field.kind, Kind::Vector { graph: Some(_), .. }))
    }

    /// Returns whether updates have brought vectors faster than steps link them, so that writers have to wait.
    pub fn is_behind(&self) -> bool {
        self.stores().any(Store::is_behind)
    }

    /// Has no writer wait for the vectors that are there.
    pub fn forgive(&mut self) {
        self.stores_mut().for_each(Store::forgive);
    }

    /// Removes hidden documents and dead nodes, and links vectors.
    pub fn step(&mut self, budget: usize) {
        self.work(budget, Store::step);
    }

    /// Does the same without linking, so that it takes no memory.
    pub fn sweep(&mut self, budget: usize) {
        self.work(budget, Store::sweep);
    }

    fn work(&mut self, budget: usize, in_store: fn(&mut Store, usize) -> usize) {
        let (budget, mut work) = (budget.max(1), 0);
        while work < budget {
            work += match self.remove_discarded() {
                Some(work) => work,
                None if self.table.hidden() == 0 => break,
                None => {
                    self.sweep = (self.sweep + 1) % self.table.end();
                    self.remove_if_hidden(self.sweep)
                }
            };
        }
        for store in self.stores_mut() {
            // A store for which writers wait does not wait for its turn.
            if store.has_work() && (work < budget || store.is_behind()) {
                let cost = distance_cost(store);
                work += cost * in_store(store, budget.saturating_sub(work) / cost);
            }
        }
        self.measure();
    }

    /// Frees about `steps` pieces. Returns whether nothing large is left. The index is of no other use afterwards.
    pub fn dismantle(&mut self, steps: usize) -> bool {
        let steps = &mut steps.max(1);
        self.table.dismantle(steps)
            && self.words.dismantle(steps)
            && self.columns.iter_mut().all(|column| match &mut column.values {
                Values::Words => true,
                Values::Tags(tags) => tags.dismantle(steps),
                Values::Ranks(ranks) => ranks.dismantle(steps),
                Values::Vectors(store) => store.dismantle((*steps).max(1)),
            })
    }

    fn stores(&self) -> impl Iterator<Item = &Store> {
        self.columns.iter().filter_map(|column| match &column.values {
            Values::Vectors(store) => Some(&**store),
            _ => None,
        })
    }

    fn stores_mut(&mut self) -> impl Iterator<Item = &mut Store> {
        self.columns.iter_mut().filter_map(|column| match &mut column.values {
            Values::Vectors(store) => Some(&mut **store),
            _ => None,
        })
    }

    /// Returns the dictionary of a TEXT or TAG field.
    pub(crate) fn tags(&self, field: usize) -> &Dictionary {
        match &self.columns[field].values {
            Values::Tags(tags) => tags,
            _ => &self.words,
        }
    }

    pub(crate) fn ranks(&self, field: usize) -> &Ordered {
        match &self.columns[field].values {
            Values::Ranks(ranks) => ranks,
            _ => unreachable!("the parser has checked the type of the field"),
        }
    }

    pub(crate) fn store(&self, field: usize) -> &Store {
        match &self.columns[field].values {
            Values::Vectors(store) => store,
            _ => unreachable!("the parser has checked the type of the field"),
        }
    }
}
