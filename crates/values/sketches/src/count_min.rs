//! The Count-Min sketch: counts of items, which may be too high but are never too low.
//!
//! An item has one counter in each row, and its count is the least of them. A counter stops at `u32::MAX`.
//!
//! ```text
//!     column = hash32(item, row) mod width
//!
//!     fields    width, depth, total, the rows of u32
//! ```

use crate::{MAX_TOTAL, Refused, Room, array, math, murmur, raise, require};
use datatypes::extension::{Extension, Field, Fields, Format, Invalid, Kind, Loaded, Undo, Value};
use datatypes::footprint::{allocated, of_vector};
use datatypes::repack::Repacking;

/// The type.
pub static KIND: Kind =
    Kind { name: FORMAT.name, read_by: "cms.info", formats: &[FORMAT], load, compact: None };

const FORMAT: Format = Format { name: "CMSk-TYPE", version: 0 };

/// The most rows.
pub const MAX_DEPTH: u32 = 256;

/// A merge sums so many counters at a time.
const MERGED_TOGETHER: usize = 512;

/// A Count-Min sketch.
#[derive(Clone, Debug)]
pub struct CountMin {
    width: u32,
    depth: u32,
    total: u64,
    counters: Vec<u8>,
}

/// Returns the width and the depth with which a count is too high by more than `error` times the total with at most this
/// probability. Both numbers are between 0 and 1.
pub fn dimensions(error: f64, probability: f64) -> (u64, u32) {
    ((2.0 / error).ceil() as u64, math::halvings(probability))
}

impl CountMin {
    /// Makes an empty sketch. The width is at least 1, and the depth from 1 to [`MAX_DEPTH`].
    pub fn new(width: u64, depth: u32, room: Room<'_>) -> Result<CountMin, Refused> {
        assert!(width > 0 && (1..=MAX_DEPTH).contains(&depth));
        let counters = array::zeroed(array::length(&[width, depth.into(), 4])?, room)?;
        Ok(CountMin { width: width as u32, depth, total: 0, counters })
    }

    /// Returns the width and the depth.
    pub fn dimensions(&self) -> (u32, u32) {
        (self.width, self.depth)
    }

    /// Returns the sum of all increments.
    pub fn total(&self) -> u64 {
        self.total
    }

    /// Returns the count of an item.
    pub fn count(&self, item: &[u8]) -> u32 {
        murmur::cells(item, self.width, self.depth).map(|cell| self.counter(cell)).fold(u32::MAX, u32::min)
    }

    /// Raises the count of an item, and returns it.
    pub fn increment(&mut self, item: &[u8], by: u64) -> u32 {
        raise(&mut self.total, by);
        let by = u32::try_from(by).unwrap_or(u32::MAX);
        murmur::cells(item, self.width, self.depth).fold(u32::MAX, |least, cell| {
            let count = self.counter(cell).saturating_add(by);
            self.set_counter(cell, count);
            least.min(count)
        })
    }

    /// Returns the sum of one or more sketches of equal dimensions, each multiplied by its weight.
    pub fn merged(sources: &[(&CountMin, i64)], room: Room<'_>) -> Result<CountMin, Refused> {
        let (width, depth) = sources[0].0.dimensions();
        assert!(sources.iter().all(|(source, _)| source.dimensions() == (width, depth)));
        let total = sources.iter().try_fold(0i128, |sum, &(source, weight)| {
            sum.checked_add(i128::from(source.total) * i128::from(weight))
        });
        let total = total.filter(|total| (0..=MAX_TOTAL.into()).contains(total)).ok_or(Refused::Overflow)?;
        let mut merged = CountMin { total: total as u64, ..CountMin::new(width.into(), depth, room)? };
        for (index, block) in merged.counters.as_chunks_mut::<4>().0.chunks_mut(MERGED_TOGETHER).enumerate() {
            // A product has 95 bits, so a sum overflows only with more sources than a command can name.
            let mut sums = [0i128; MERGED_TOGETHER];
            for &(source, weight) in sources {
                let counters = &source.counters.as_chunks().0[index * MERGED_TOGETHER..];
                for (sum, &counter) in sums.iter_mut().zip(counters) {
                    *sum += i128::from(u32::from_le_bytes(counter)) * i128::from(weight);
                }
            }
            for (counter, sum) in block.iter_mut().zip(sums) {
                *counter = u32::try_from(sum).map_err(|_| Refused::Overflow)?.to_le_bytes();
            }
        }
        Ok(merged)
    }

    /// Keeps what raising the counts of these items may change, unless that takes more than `most` bytes.
    pub fn before_incrementing<'a>(
        &self,
        items: impl ExactSizeIterator<Item = &'a [u8]>,
        most: usize,
    ) -> Option<Box<dyn Undo>> {
        if items.len() * self.depth as usize * size_of::<(usize, u32)>() > most {
            return None;
        }
        let cells = items.flat_map(|item| murmur::cells(item, self.width, self.depth));
        Some(Box::new(Before {
            total: self.total,
            counters: cells.map(|cell| (cell, self.counter(cell))).collect(),
        }))
    }

    #[inline]
    fn counter(&self, cell: usize) -> u32 {
        u32::from_le_bytes(self.counters.as_chunks().0[cell])
    }

    #[inline]
    fn set_counter(&mut self, cell: usize, count: u32) {
        self.counters.as_chunks_mut().0[cell] = count.to_le_bytes();
    }
}

/// A sketch before counts were raised.
#[derive(Debug)]
struct Before {
    total: u64,
    counters: Vec<(usize, u32)>,
}

impl Undo for Before {
    fn memory(&self) -> usize {
        size_of::<Before>() + size_of_val(&self.counters[..])
    }

    fn apply(self: Box<Self>, value: &mut dyn Value) {
        let sketch: &mut CountMin = value.downcast_mut().expect("counting keeps the type");
        sketch.total = self.total;
        self.counters.iter().for_each(|&(cell, count)| sketch.set_counter(cell, count));
    }
}

fn load(_: Format, fields: &mut Fields) -> Result<Loaded, Invalid> {
    let (width, depth, total) = (fields.integer()?, fields.integer()?, fields.integer()?);
    let counters = array::loaded(fields.bytes()?);
    let bytes = width.saturating_mul(depth).saturating_mul(4);
    require(bytes > 0 && bytes == counters.len() as u64, "the counters do not fit the width and the depth")?;
    require(total <= MAX_TOTAL, "the total is too high")?;
    let (Ok(width), Ok(depth @ ..=MAX_DEPTH)) = (u32::try_from(width), u32::try_from(depth)) else {
        return Err(Invalid::Unconfirmed("a Count-Min sketch that has more than 256 rows or 2^32 columns"));
    };
    Ok(Loaded::Value(Extension::of(CountMin { width, depth, total, counters })))
}

impl Value for CountMin {
    fn kind(&self) -> &'static Kind {
        &KIND
    }

    fn memory(&self) -> usize {
        allocated(size_of::<CountMin>()) + of_vector(&self.counters)
    }

    fn copy(&self) -> Box<dyn Value> {
        Box::new(self.clone())
    }

    fn field(&self, index: usize) -> Option<Field<'_>> {
        let [width, depth, total] = [self.width.into(), self.depth.into(), self.total].map(Field::Integer);
        [width, depth, total, Field::Bytes(&self.counters)].get(index).copied()
    }

    fn size(&self) -> u64 {
        self.total
    }

    fn preview(&self, _most: usize) -> Vec<u8> {
        format!("Count-Min sketch\ncount: {}\nwidth: {}\ndepth: {}", self.total, self.width, self.depth)
            .into()
    }

    fn repack(&mut self, repacking: &mut Repacking) {
        repacking.block(&mut self.counters);
    }

    fn dismantle(&mut self, steps: usize) -> bool {
        array::dismantle([&mut self.counters], steps)
    }
}
