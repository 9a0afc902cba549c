//! The Cuckoo filter: a set with false positives, from which items can be deleted.
//!
//! An item is a fingerprint of one byte in one of its two buckets. If both are full, other fingerprints move to their other
//! buckets. If that finds no free cell either, a further sub-filter follows.
//!
//! ```text
//!     h = hash64(item, 0)    fingerprint = h mod 255 + 1    buckets: h, and h xor an odd number made from the fingerprint
//!
//!     fields    sub-filters, items, deletions, bucket size, iterations, expansion; the cells of each sub-filter
//! ```
//!
//! 1. A sub-filter has a power of two of buckets, and no fewer than the one before it. So two items that cannot be told apart in
//!    one sub-filter cannot be told apart in older ones either.
//! 2. A deletion takes the newest match. If that belongs to another item, then by rule 1 the cell that stays serves for it.
//! 3. The moves are found before anything changes, by a breadth-first search. That needs no random numbers.
//!
//! How Redis finds the second bucket is not known here. So its filters are refused, and these have a format of their own.

use crate::{MAX_ARRAY, MAX_TOTAL, Refused, Room, array, murmur, raise, require};
use datatypes::extension::{Extension, Field, Fields, Format, Invalid, Kind, Loaded, Undo, Value};
use datatypes::footprint::{allocated, of_vector};
use datatypes::repack::Repacking;
use table::{Item, Table};

mod table;

/// The type.
pub static KIND: Kind =
    Kind { name: FOREIGN.name, read_by: "cf.info", formats: &[OWN, FOREIGN], load, compact: None };

const OWN: Format = Format { name: "RSlot-CF-", version: 1 };
const FOREIGN: Format = Format { name: "MBbloomCF", version: 4 };

/// The highest factor by which sub-filters grow.
pub const MAX_EXPANSION: u16 = 32_768;
/// The most sub-filters of a value.
pub const MAX_FILTERS: usize = 1024;
/// The most moves that are tried for one item, however many iterations the filter has.
const MAX_MOVES: usize = 2000;
/// About the most buckets that one compaction visits.
const COMPACTION_VISITS: usize = 1 << 21;

/// What a new filter is made for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shape {
    /// About how many cells the first sub-filter has.
    pub capacity: u64,
    /// The cells of a bucket, at least 1.
    pub bucket_size: u8,
    /// The moves that are tried before the filter grows, at least 1.
    pub iterations: u16,
    /// The factor by which sub-filters grow, at most [`MAX_EXPANSION`]. With 0 the filter does not grow.
    pub expansion: u16,
}

/// A Cuckoo filter.
#[derive(Clone, Debug)]
pub struct Cuckoo {
    filters: Vec<Table>,
    items: u64,
    deletions: u64,
    /// The bytes of all sub-filters, and of their blocks.
    bytes: usize,
    taken: usize,
    iterations: u16,
    expansion: u16,
}

/// Where a new fingerprint goes.
enum Place {
    /// Into this free cell of this sub-filter.
    Free(usize, usize),
    /// Into the last of these cells of this sub-filter, after each fingerprint has moved to the cell before. The first is free.
    Behind(usize, Vec<usize>),
}

impl Place {
    fn cells(&self) -> (usize, &[usize]) {
        match self {
            Place::Free(filter, cell) => (*filter, std::slice::from_ref(cell)),
            Place::Behind(filter, cells) => (*filter, cells),
        }
    }
}

impl Cuckoo {
    /// Makes an empty filter. Its buckets and its expansion are rounded up to powers of two.
    pub fn new(shape: Shape, room: Room<'_>) -> Result<Cuckoo, Refused> {
        let Shape { capacity, bucket_size, iterations, expansion } = shape;
        assert!(bucket_size > 0 && iterations > 0 && expansion <= MAX_EXPANSION);
        let buckets = (capacity / u64::from(bucket_size)).max(2).checked_next_power_of_two();
        let bytes = array::length(&[buckets.ok_or(Refused::TooLarge)?, bucket_size.into()])?;
        let filters = vec![Table::new(array::zeroed(bytes, room)?, bucket_size)];
        let expansion = if expansion == 0 { 0 } else { expansion.next_power_of_two() };
        Ok(Cuckoo { filters, items: 0, deletions: 0, bytes, taken: allocated(bytes), iterations, expansion })
    }

    /// Returns the shape from which the filter was made, after rounding.
    pub fn shape(&self) -> Shape {
        let Table { cells, bucket_size, .. } = &self.filters[0];
        let (iterations, expansion) = (self.iterations, self.expansion);
        Shape { capacity: cells.len() as u64, bucket_size: *bucket_size, iterations, expansion }
    }

    /// Returns how many sub-filters there are.
    pub fn filters(&self) -> usize {
        self.filters.len()
    }

    /// Returns how many items the filter has.
    pub fn items(&self) -> u64 {
        self.items
    }

    /// Returns how many items were deleted since the last compaction.
    pub fn deletions(&self) -> u64 {
        self.deletions
    }

    /// Returns the size that CF.INFO tells: the cells, and the overhead that clients know from Redis.
    pub fn nominal_size(&self) -> u64 {
        (40 + 16 * self.filters.len() + self.bytes) as u64
    }

    /// Returns whether the item may be in the filter.
    pub fn contains(&self, item: &[u8]) -> bool {
        self.newest_match(item_of(item)).is_some()
    }

    /// Returns how often the item is in the filter, or more.
    pub fn count(&self, item: &[u8]) -> u64 {
        let item = item_of(item);
        self.filters.iter().map(|filter| filter.count(item) as u64).sum()
    }

    /// Adds an item, even if it is there. Fails if the filter has to grow and cannot, or has `most_filters` already.
    pub fn add(&mut self, item: &[u8], most_filters: usize, room: Room<'_>) -> Result<(), Refused> {
        let item = item_of(item);
        let place = match self.place(item, self.filters.len()) {
            Some(place) => place,
            None => {
                self.grow(most_filters, room)?;
                self.place(item, self.filters.len()).expect("the new sub-filter is empty")
            }
        };
        self.put(item, &place);
        raise(&mut self.items, 1);
        Ok(())
    }

    /// Deletes an item once. Returns whether it was found.
    pub fn delete(&mut self, item: &[u8]) -> bool {
        let Some((filter, cell)) = self.newest_match(item_of(item)) else { return false };
        self.filters[filter].cells[cell] = 0;
        self.items = self.items.saturating_sub(1);
        raise(&mut self.deletions, 1);
        true
    }

    /// Moves fingerprints from the newest sub-filters into older ones, and frees those that are then empty. Stops at the first
    /// fingerprint that finds no place, or after [`COMPACTION_VISITS`].
    pub fn compact(&mut self) {
        self.deletions = 0;
        let mut visits = 0;
        for last in (1..self.filters.len()).rev() {
            let mut from = 0;
            while let Some((cell, item)) = self.filters[last].next_item(from) {
                let Some(place) = self.place(item, last).filter(|_| visits < COMPACTION_VISITS) else {
                    return;
                };
                visits += 2 * last + if matches!(place, Place::Behind(..)) { self.most_moves() } else { 0 };
                self.put(item, &place);
                self.filters[last].cells[cell] = 0;
                from = cell + 1;
            }
            self.keep_filters(last);
        }
    }

    /// Keeps what adding this item may change.
    pub fn before_adding(&self, item: &[u8]) -> Box<dyn Undo> {
        let place = self.place(item_of(item), self.filters.len());
        self.before(place.as_ref().map_or((0, &[]), Place::cells))
    }

    /// Keeps what deleting this item may change.
    pub fn before_deleting(&self, item: &[u8]) -> Box<dyn Undo> {
        match self.newest_match(item_of(item)) {
            Some((filter, cell)) => self.before((filter, &[cell])),
            None => self.before((0, &[])),
        }
    }

    fn before(&self, (filter, cells): (usize, &[usize])) -> Box<dyn Undo> {
        let cells = cells.iter().map(|&cell| (cell, self.filters[filter].cells[cell])).collect();
        let (filters, items, deletions) = (self.filters.len(), self.items, self.deletions);
        Box::new(Before { filters, items, deletions, filter, cells })
    }

    /// Returns the sub-filter and the cell of the newest fingerprint that may be the item's.
    fn newest_match(&self, item: Item) -> Option<(usize, usize)> {
        newest_cell(&self.filters, item, item.fingerprint)
    }

    /// Finds a place for an item in the first `filters` sub-filters. Fingerprints move only in the last of these.
    fn place(&self, item: Item, filters: usize) -> Option<Place> {
        match newest_cell(&self.filters[..filters], item, 0) {
            Some((filter, cell)) => Some(Place::Free(filter, cell)),
            None => {
                Some(Place::Behind(filters - 1, self.filters[filters - 1].moves(item, self.most_moves())?))
            }
        }
    }

    fn most_moves(&self) -> usize {
        usize::from(self.iterations).min(MAX_MOVES)
    }

    fn put(&mut self, item: Item, place: &Place) {
        let (filter, path) = place.cells();
        let cells = &mut self.filters[filter].cells;
        path.iter().rev().fold(item.fingerprint, |moved, &cell| std::mem::replace(&mut cells[cell], moved));
    }

    /// Appends a sub-filter, which is at most the largest array.
    #[cold]
    fn grow(&mut self, most_filters: usize, room: Room<'_>) -> Result<(), Refused> {
        if self.expansion == 0 || self.filters.len() >= most_filters.min(MAX_FILTERS) {
            return Err(Refused::Full);
        }
        let last = &self.filters[self.filters.len() - 1];
        let factor = usize::from(self.expansion).min(1 << (MAX_ARRAY / last.cells.len()).ilog2());
        let next = Table::new(array::zeroed(last.cells.len() * factor, room)?, last.bucket_size);
        self.bytes += next.cells.len();
        self.taken += allocated(next.cells.len());
        self.filters.reserve_exact(1);
        self.filters.push(next);
        Ok(())
    }

    fn keep_filters(&mut self, count: usize) {
        for filter in self.filters.drain(count..) {
            self.bytes -= filter.cells.len();
            self.taken -= allocated(filter.cells.len());
        }
        self.filters.shrink_to_fit();
    }
}

#[inline]
fn item_of(bytes: &[u8]) -> Item {
    let hash = murmur::hash64(bytes, 0);
    Item { bucket: hash as usize, fingerprint: (hash % 255) as u8 + 1 }
}

/// Returns the newest sub-filter in which a bucket of the item has this content, and the cell.
#[inline]
fn newest_cell(filters: &[Table], item: Item, content: u8) -> Option<(usize, usize)> {
    filters.iter().enumerate().rev().find_map(|(index, filter)| Some((index, filter.find(item, content)?)))
}

/// A filter before one item was added or deleted.
#[derive(Debug)]
struct Before {
    filters: usize,
    items: u64,
    deletions: u64,
    /// A sub-filter, and some of its cells.
    filter: usize,
    cells: Vec<(usize, u8)>,
}

impl Undo for Before {
    fn memory(&self) -> usize {
        size_of::<Before>() + size_of_val(&self.cells[..])
    }

    fn apply(self: Box<Self>, value: &mut dyn Value) {
        let cuckoo: &mut Cuckoo = value.downcast_mut().expect("adding and deleting keep the type");
        cuckoo.keep_filters(self.filters);
        (cuckoo.items, cuckoo.deletions) = (self.items, self.deletions);
        self.cells.iter().for_each(|&(cell, content)| cuckoo.filters[self.filter].cells[cell] = content);
    }
}

fn load(format: Format, fields: &mut Fields) -> Result<Loaded, Invalid> {
    if format != OWN {
        return Err(Invalid::Unconfirmed("a Cuckoo filter that Redis wrote"));
    }
    let (count, items, deletions) = (fields.integer()?, fields.integer()?, fields.integer()?);
    require((1..=MAX_FILTERS as u64).contains(&count), "a Cuckoo filter has a wrong number of sub-filters")?;
    require(items.max(deletions) <= MAX_TOTAL, "a Cuckoo filter has a wrong count")?;
    let shape = (fields.integer()?.try_into(), fields.integer()?.try_into(), fields.integer()?.try_into());
    let (Ok(bucket_size @ 1u8..), Ok(iterations @ 1u16..), Ok(expansion @ 0..=MAX_EXPANSION)) = shape else {
        return Err(Invalid::Broken("a parameter of a Cuckoo filter is out of range"));
    };
    require(expansion.count_ones() <= 1, "the expansion is no power of two")?;
    let (mut filters, mut least) = (Vec::new(), 2 * usize::from(bucket_size));
    for _ in 0..count {
        let cells = array::loaded(fields.bytes()?);
        let fits = cells.len().is_multiple_of(least) && (cells.len() / least).is_power_of_two();
        require(fits && cells.len() <= MAX_ARRAY, "a sub-filter has a wrong size")?;
        least = cells.len();
        filters.push(Table::new(cells, bucket_size));
    }
    filters.shrink_to_fit();
    let bytes = filters.iter().map(|filter| filter.cells.len()).sum();
    let taken = filters.iter().map(|filter| allocated(filter.cells.len())).sum();
    Ok(Loaded::Value(Extension::of(Cuckoo {
        filters,
        items,
        deletions,
        bytes,
        taken,
        iterations,
        expansion,
    })))
}

impl Value for Cuckoo {
    fn kind(&self) -> &'static Kind {
        &KIND
    }

    fn memory(&self) -> usize {
        allocated(size_of::<Cuckoo>()) + of_vector(&self.filters) + self.taken
    }

    fn copy(&self) -> Box<dyn Value> {
        Box::new(self.clone())
    }

    fn field(&self, index: usize) -> Option<Field<'_>> {
        let Shape { bucket_size, iterations, expansion, .. } = self.shape();
        let filters = self.filters.len() as u64;
        let head =
            [filters, self.items, self.deletions, bucket_size.into(), iterations.into(), expansion.into()];
        match index.checked_sub(head.len()) {
            None => Some(Field::Integer(head[index])),
            Some(filter) => Some(Field::Bytes(&self.filters.get(filter)?.cells)),
        }
    }

    fn size(&self) -> u64 {
        self.items
    }

    fn preview(&self, _most: usize) -> Vec<u8> {
        let (items, cells, filters) = (self.items, self.bytes, self.filters.len());
        format!("Cuckoo filter\nitems: {items}\ncapacity: {cells}\nsub-filters: {filters}").into()
    }

    fn repack(&mut self, repacking: &mut Repacking) {
        repacking.block(&mut self.filters);
        repacking.each(&mut self.filters, |filter, repacking| repacking.block(&mut filter.cells));
    }

    fn dismantle(&mut self, steps: usize) -> bool {
        array::dismantle(self.filters.iter_mut().map(|filter| &mut filter.cells), steps)
    }
}

impl crate::chunks::Chunked for Cuckoo {
    const KIND: &'static Kind = &KIND;
    const MARK: &'static [u8; 8] = b"RSlot-CF";

    fn arrays_mut(&mut self) -> impl Iterator<Item = &mut [u8]> {
        self.filters.iter_mut().map(|filter| &mut filter.cells[..])
    }
}
