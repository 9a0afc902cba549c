//! The scalable Bloom filter: a set that may wrongly say that it has an item, but never that it lacks one.
//!
//! A value is a row of sub-filters. Only the last one takes items. When that has its capacity, a larger one follows with half
//! its error rate. The first has half the rate that was asked for, so that the sum of all stays below it.
//!
//! ```text
//!     a = hash64(item, M64)    b = hash64(item, a)    bit i of the item = (a + i * b) mod bits
//!
//!     fields    items, sub-filters, options, expansion
//!               for each sub-filter: capacity, error rate, hashes, bits an item, bits, 0, bitmap, items
//! ```
//!
//! A filter that does not scale has one sub-filter, with nearly the whole error rate. If it comes from Redis, it keeps Redis's options.
//! If it is made here, it has a name of our own, with 0 as options and as expansion, because nodes of version 0.7 read only that.

use crate::{MAX_ARRAY, MAX_TOTAL, Refused, Room, array, math, murmur, raise, require};
use datatypes::extension::{Extension, Field, Fields, Format, Invalid, Kind, Loaded, Undo, Value};
use datatypes::footprint::{allocated, of_vector};
use datatypes::repack::Repacking;

/// The type.
pub static KIND: Kind =
    Kind { name: FORMAT.name, read_by: "bf.info", formats: &[FORMAT, OWN_FIXED], load, compact: None };

const FORMAT: Format = Format { name: "MBbloom--", version: 4 };
const OWN_FIXED: Format = Format { name: "RSlot-BF-", version: 1 };

/// The options that Redis stores with a filter that scales.
const SCALING_OPTIONS: u64 = 5;
/// The options of a filter that does not scale, and the expansion that Redis stores with it by default and never uses.
const FIXED_OPTIONS: u64 = 13;
const UNUSED_EXPANSION: u64 = 2;

/// The lowest error rate that can be asked for.
pub const MIN_ERROR_RATE: f64 = 1e-60;
/// A higher error rate is taken as this one.
pub const MAX_ERROR_RATE: f64 = 0.25;
/// The highest factor by which the capacity grows.
pub const MAX_EXPANSION: u32 = 32_768;
/// The most sub-filters of a value.
pub const MAX_FILTERS: usize = 256;
/// The most hashes of a sub-filter. The last one of a value with the lowest error rate has 456.
const MAX_HASHES: u32 = 512;

/// The square of ln 2, to as many digits as give the bits an item that Redis stores.
const LN_2_SQUARED: f64 = 0.480_453_013_918_201;

/// What a new filter is made for.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Shape {
    /// The share of false positives, from [`MIN_ERROR_RATE`] to below 1.
    pub error_rate: f64,
    /// The items of the first sub-filter, at least 1.
    pub capacity: u64,
    /// The factor by which the capacity of sub-filters grows, at most [`MAX_EXPANSION`]. With 0 the filter does not scale.
    pub expansion: u32,
}

/// A Bloom filter.
#[derive(Clone, Debug)]
pub struct Bloom {
    filters: Vec<SubFilter>,
    items: u64,
    expansion: u32,
    has_own_format: bool,
    /// The bytes of all bitmaps, and of their blocks.
    bytes: usize,
    taken: usize,
}

/// One bitmap of a [`Bloom`].
#[derive(Clone, Debug)]
pub struct SubFilter {
    /// The items that it is made for.
    pub capacity: u64,
    /// The items that it has.
    pub items: u64,
    /// The share of false positives when it is full.
    pub error_rate: f64,
    /// The bits that an item sets.
    pub hashes: u32,
    bits_per_item: f64,
    /// The bits, the lowest of each byte first.
    pub bitmap: Vec<u8>,
}

/// The two hashes of an item.
#[derive(Clone, Copy)]
struct Hashes(u64, u64);

impl Hashes {
    #[inline]
    fn of(item: &[u8]) -> Hashes {
        let first = murmur::hash64(item, murmur::M64);
        Hashes(first, murmur::hash64(item, first))
    }
}

fn bits_per_item(error_rate: f64) -> f64 {
    -math::ln(error_rate) / LN_2_SQUARED
}

impl SubFilter {
    fn new(capacity: u64, error_rate: f64, room: Room<'_>) -> Result<SubFilter, Refused> {
        let bits_per_item = bits_per_item(error_rate);
        let words = ((capacity as f64 * bits_per_item) as u64).div_ceil(64).max(1);
        let bitmap = array::zeroed(array::length(&[words, 8])?, room)?;
        Ok(SubFilter {
            capacity,
            items: 0,
            error_rate,
            hashes: math::halvings(error_rate),
            bits_per_item,
            bitmap,
        })
    }

    /// Returns the bits of an item, each as the index of a byte and a mask.
    #[inline]
    fn bits(&self, Hashes(first, step): Hashes) -> impl Iterator<Item = (usize, u8)> + use<> {
        let bits = self.bitmap.len() as u64 * 8;
        (0..u64::from(self.hashes)).map(move |index| {
            let bit = first.wrapping_add(index.wrapping_mul(step)) % bits;
            ((bit / 8) as usize, 1 << (bit % 8))
        })
    }

    #[inline]
    fn contains(&self, item: Hashes) -> bool {
        self.bits(item).all(|(byte, mask)| self.bitmap[byte] & mask != 0)
    }

    /// Sets the bits of an item. Returns whether one of them was not set.
    #[inline]
    fn set(&mut self, item: Hashes) -> bool {
        let mut new = 0;
        for (byte, mask) in self.bits(item) {
            new |= !self.bitmap[byte] & mask;
            self.bitmap[byte] |= mask;
        }
        new != 0
    }

    fn load(fields: &mut Fields) -> Result<SubFilter, Invalid> {
        let (capacity, error_rate, hashes) = (fields.integer()?, fields.double()?, fields.integer()?);
        let (bits_per_item, bits, unknown) = (fields.double()?, fields.integer()?, fields.integer()?);
        let (bitmap, items) = (array::loaded(fields.bytes()?), fields.integer()?);
        require(
            capacity > 0 && capacity.max(items) <= MAX_TOTAL,
            "a sub-filter has a wrong capacity or count",
        )?;
        require(error_rate > 0.0 && error_rate < 1.0, "an error rate is not between 0 and 1")?;
        require(bits_per_item.is_finite() && hashes > 0, "a sub-filter has no hashes")?;
        require(bits > 0 && bits.div_ceil(8) <= bitmap.len() as u64, "a bitmap lacks bits")?;
        if unknown != 0 || bits != bitmap.len() as u64 * 8 {
            return Err(Invalid::Unconfirmed("a Bloom filter that does not use its bitmap in the usual way"));
        }
        if hashes > MAX_HASHES.into() {
            return Err(Invalid::Unconfirmed("a Bloom filter that has more than 512 hashes"));
        }
        Ok(SubFilter { capacity, items, error_rate, hashes: hashes as u32, bits_per_item, bitmap })
    }
}

impl Bloom {
    /// Makes an empty filter.
    pub fn new(Shape { error_rate, capacity, expansion }: Shape, room: Room<'_>) -> Result<Bloom, Refused> {
        assert!(error_rate >= MIN_ERROR_RATE && capacity > 0 && expansion <= MAX_EXPANSION);
        // A whole number of hashes is up to 8% worse than the ideal number.
        let share = if expansion == 0 { 0.9 } else { 0.5 };
        let first = SubFilter::new(capacity, error_rate.min(MAX_ERROR_RATE) * share, room)?;
        let bytes = first.bitmap.len();
        Ok(Bloom {
            bytes,
            taken: allocated(bytes),
            filters: vec![first],
            items: 0,
            expansion,
            has_own_format: expansion == 0,
        })
    }

    /// Returns the sub-filters, the oldest first.
    pub fn filters(&self) -> &[SubFilter] {
        &self.filters
    }

    /// Returns how many items were new when they were added.
    pub fn items(&self) -> u64 {
        self.items
    }

    /// Returns how many items the filter can have before it grows.
    pub fn capacity(&self) -> u64 {
        self.filters.iter().fold(0, |sum, filter| (sum + filter.capacity).min(MAX_TOTAL))
    }

    /// Returns the factor by which the filter grows, if it scales.
    pub fn expansion(&self) -> Option<u32> {
        (self.expansion > 0).then_some(self.expansion)
    }

    /// Returns the size that BF.INFO tells: the bitmaps, and the overhead that clients know from Redis.
    pub fn nominal_size(&self) -> u64 {
        (32 + 64 * self.filters.len() + self.bytes) as u64
    }

    /// Returns whether the item may have been added.
    pub fn contains(&self, item: &[u8]) -> bool {
        let item = Hashes::of(item);
        self.filters.iter().rev().any(|filter| filter.contains(item))
    }

    /// Adds an item. Returns whether it was new. Fails if the filter has to grow and cannot.
    pub fn add(&mut self, item: &[u8], room: Room<'_>) -> Result<bool, Refused> {
        let item = Hashes::of(item);
        let (last, older) = self.filters.split_last().expect("there is a sub-filter");
        if older.iter().rev().any(|filter| filter.contains(item)) {
            return Ok(false);
        }
        if last.items >= last.capacity {
            if last.contains(item) {
                return Ok(false);
            }
            self.grow(room)?;
        }
        let last = self.filters.last_mut().expect("there is a sub-filter");
        let is_new = last.set(item);
        last.items += u64::from(is_new);
        raise(&mut self.items, is_new.into());
        Ok(is_new)
    }

    /// Appends a sub-filter. If that would be too large, it gets the capacity of the largest array.
    #[cold]
    fn grow(&mut self, room: Room<'_>) -> Result<(), Refused> {
        let last = &self.filters[self.filters.len() - 1];
        let error_rate = last.error_rate / 2.0;
        let is_at_limit = self.filters.len() == MAX_FILTERS || math::halvings(error_rate) > MAX_HASHES;
        if self.expansion == 0 || is_at_limit {
            return Err(Refused::Full);
        }
        let most = ((MAX_ARRAY - 8) as f64 * 8.0 / bits_per_item(error_rate)) as u64;
        let next =
            SubFilter::new(last.capacity.saturating_mul(self.expansion.into()).min(most), error_rate, room)?;
        self.bytes += next.bitmap.len();
        self.taken += allocated(next.bitmap.len());
        self.filters.reserve_exact(1);
        self.filters.push(next);
        Ok(())
    }

    /// Keeps what adding these items may change, unless that takes more than `most` bytes.
    pub fn before_adding<'a>(
        &self,
        items: impl ExactSizeIterator<Item = &'a [u8]>,
        most: usize,
    ) -> Option<Box<dyn Undo>> {
        let last = self.filters.last()?;
        if items.len() * last.hashes as usize * size_of::<(usize, u8)>() > most {
            return None;
        }
        let bytes = items.flat_map(|item| last.bits(Hashes::of(item))).map(|(at, _)| (at, last.bitmap[at]));
        let (filters, items, in_last) = (self.filters.len(), self.items, last.items);
        Some(Box::new(Before { filters, items, in_last, bytes: bytes.collect() }))
    }
}

/// A filter before items were added.
#[derive(Debug)]
struct Before {
    filters: usize,
    items: u64,
    /// The items of the last sub-filter, and some bytes of its bitmap.
    in_last: u64,
    bytes: Vec<(usize, u8)>,
}

impl Undo for Before {
    fn memory(&self) -> usize {
        size_of::<Before>() + size_of_val(&self.bytes[..])
    }

    fn apply(self: Box<Self>, value: &mut dyn Value) {
        let bloom: &mut Bloom = value.downcast_mut().expect("adding keeps the type");
        for filter in bloom.filters.drain(self.filters..) {
            bloom.bytes -= filter.bitmap.len();
            bloom.taken -= allocated(filter.bitmap.len());
        }
        bloom.filters.shrink_to_fit();
        bloom.items = self.items;
        let last = &mut bloom.filters[self.filters - 1];
        last.items = self.in_last;
        self.bytes.iter().for_each(|&(at, byte)| last.bitmap[at] = byte);
    }
}

fn load(format: Format, fields: &mut Fields) -> Result<Loaded, Invalid> {
    let (items, count) = (fields.integer()?, fields.integer()?);
    let (options, mut expansion) = (fields.integer()?, fields.integer()?);
    require(items <= MAX_TOTAL && count > 0, "a Bloom filter has a wrong count")?;
    if format == OWN_FIXED {
        require((count, options, expansion) == (1, 0, 0), "a Bloom filter that does not scale has grown")?;
    } else if options == FIXED_OPTIONS {
        require(count == 1, "a Bloom filter that does not scale has grown")?;
        expansion = 0;
    } else if options != SCALING_OPTIONS || expansion == 0 {
        return Err(Invalid::Unconfirmed("a Bloom filter that has unknown options"));
    } else if count > MAX_FILTERS as u64 || expansion > MAX_EXPANSION.into() {
        return Err(Invalid::Unconfirmed(
            "a Bloom filter that has more than 256 sub-filters or an expansion above 32768",
        ));
    }
    let mut filters = (0..count).map(|_| SubFilter::load(fields)).collect::<Result<Vec<_>, _>>()?;
    filters.shrink_to_fit();
    let bytes = filters.iter().map(|filter| filter.bitmap.len()).sum();
    let taken = filters.iter().map(|filter| allocated(filter.bitmap.len())).sum();
    let (expansion, has_own_format) = (expansion as u32, format == OWN_FIXED);
    Ok(Loaded::Value(Extension::of(Bloom { filters, items, expansion, has_own_format, bytes, taken })))
}

impl Value for Bloom {
    fn kind(&self) -> &'static Kind {
        &KIND
    }

    fn format(&self) -> Format {
        match self.has_own_format {
            true => OWN_FIXED,
            false => FORMAT,
        }
    }

    fn memory(&self) -> usize {
        allocated(size_of::<Bloom>()) + of_vector(&self.filters) + self.taken
    }

    fn copy(&self) -> Box<dyn Value> {
        Box::new(self.clone())
    }

    fn field(&self, index: usize) -> Option<Field<'_>> {
        let (options, expansion) = match self.expansion() {
            Some(factor) => (SCALING_OPTIONS, factor.into()),
            None if self.has_own_format => (0, 0),
            None => (FIXED_OPTIONS, UNUSED_EXPANSION),
        };
        let head = [self.items, self.filters.len() as u64, options, expansion];
        let Some(index) = index.checked_sub(head.len()) else { return Some(Field::Integer(head[index])) };
        let filter = self.filters.get(index / 8)?;
        Some(match index % 8 {
            0 => Field::Integer(filter.capacity),
            1 => Field::Double(filter.error_rate),
            2 => Field::Integer(filter.hashes.into()),
            3 => Field::Double(filter.bits_per_item),
            4 => Field::Integer(filter.bitmap.len() as u64 * 8),
            5 => Field::Integer(0),
            6 => Field::Bytes(&filter.bitmap),
            _ => Field::Integer(filter.items),
        })
    }

    fn size(&self) -> u64 {
        self.items
    }

    fn preview(&self, _most: usize) -> Vec<u8> {
        let (items, capacity, filters) = (self.items, self.capacity(), self.filters.len());
        format!("Bloom filter\nitems: {items}\ncapacity: {capacity}\nsub-filters: {filters}").into()
    }

    fn repack(&mut self, repacking: &mut Repacking) {
        repacking.block(&mut self.filters);
        repacking.each(&mut self.filters, |filter, repacking| repacking.block(&mut filter.bitmap));
    }

    fn dismantle(&mut self, steps: usize) -> bool {
        array::dismantle(self.filters.iter_mut().map(|filter| &mut filter.bitmap), steps)
    }
}

impl crate::chunks::Chunked for Bloom {
    const KIND: &'static Kind = &KIND;
    const MARK: &'static [u8; 8] = b"RSlot-BF";

    fn arrays_mut(&mut self) -> impl Iterator<Item = &mut [u8]> {
        self.filters.iter_mut().map(|filter| &mut filter.bitmap[..])
    }
}
