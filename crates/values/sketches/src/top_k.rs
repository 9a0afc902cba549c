//! Top-K: the items that are added most often, by the algorithm HeavyKeeper (Gong and others, 2018).
//!
//! An item has one bucket in each row. A bucket counts one fingerprint, and other items wear its count down (`decay.rs`). A
//! min-heap has the names of the k items with the highest counts.
//!
//! ```text
//!     column = hash32(item, row) mod width    fingerprint = hash32(item, 1919)
//!
//!     fields    k, width, depth, decay, the buckets, the heap, k names that each end with NUL
//!     bucket    u32 fingerprint, u32 count
//!     entry     u32 fingerprint, u32 length of the name, u64 dice, u64 count
//! ```
//!
//! 1. An entry with the count 0 is empty.
//! 2. Where Redis stores a stale pointer in an entry, we store the state of the dice. Any number serves as a state, and a value
//!    whose entries are all empty has not used its dice.

use crate::{Refused, Room, array, murmur, require};
use datatypes::extension::{Extension, Field, Fields, Format, Invalid, Kind, Loaded, Value};
use datatypes::footprint::{allocated, of_vector};
use datatypes::repack::Repacking;
use decay::{Dice, Worn};

mod decay;

/// The type.
pub static KIND: Kind =
    Kind { name: FORMAT.name, read_by: "topk.info", formats: &[FORMAT], load, compact: None };

const FORMAT: Format = Format { name: "TopK-TYPE", version: 0 };

/// The most items in the list.
pub const MAX_K: u32 = 100_000;
/// The most rows.
pub const MAX_DEPTH: u32 = 256;
/// The highest increment.
pub const MAX_INCREMENT: u32 = 100_000;

const FINGERPRINT_SEED: u32 = 1919;
const STORED_ENTRY: usize = 24;

/// What a new sketch is made for.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Shape {
    /// The items in the list, from 1 to [`MAX_K`].
    pub k: u32,
    /// The buckets of a row, at least 1.
    pub width: u32,
    /// The rows, from 1 to [`MAX_DEPTH`].
    pub depth: u32,
    /// The probability with which another item lowers a count of 1: above 0, and at most 1.
    pub decay: f64,
}

impl Shape {
    fn is_valid(self) -> bool {
        let has_size =
            (1..=MAX_K).contains(&self.k) && self.width > 0 && (1..=MAX_DEPTH).contains(&self.depth);
        has_size && self.decay > 0.0 && self.decay <= 1.0
    }
}

/// A Top-K sketch.
#[derive(Clone, Debug)]
pub struct TopK {
    shape: Shape,
    buckets: Vec<u8>,
    heap: Vec<Entry>,
    /// The bytes of all names.
    names: usize,
    dice: Dice,
}

#[derive(Clone, Debug, Default)]
struct Entry {
    fingerprint: u32,
    count: u32,
    /// The name and a NUL. An empty entry has no bytes.
    stored_name: Box<[u8]>,
}

impl Entry {
    fn name(&self) -> &[u8] {
        self.stored_name.split_last().map_or(&[], |(_, name)| name)
    }
}

/// Returns the fingerprint and the count of a bucket.
#[inline]
fn split(bucket: [u8; 8]) -> (u32, u32) {
    let both = u64::from_le_bytes(bucket);
    (both as u32, (both >> 32) as u32)
}

#[inline]
fn join(low: u32, high: u32) -> [u8; 8] {
    (u64::from(high) << 32 | u64::from(low)).to_le_bytes()
}

impl TopK {
    /// Makes an empty sketch.
    pub fn new(shape: Shape, room: Room<'_>) -> Result<TopK, Refused> {
        assert!(shape.is_valid());
        let bytes = array::length(&[shape.width.into(), shape.depth.into(), 8])?;
        let buckets = array::zeroed(bytes, &mut |bytes| room(bytes + shape.k as usize * size_of::<Entry>()))?;
        Ok(TopK {
            shape,
            buckets,
            heap: vec![Entry::default(); shape.k as usize],
            names: 0,
            dice: Dice::new(0),
        })
    }

    /// Returns what the sketch was made for.
    pub fn shape(&self) -> Shape {
        self.shape
    }

    /// Returns whether the item is in the list.
    pub fn contains(&self, item: &[u8]) -> bool {
        self.position(item, murmur::hash32(item, FINGERPRINT_SEED)).is_some()
    }

    /// Returns the count of an item, which may be too low.
    pub fn count(&self, item: &[u8]) -> u32 {
        let fingerprint = murmur::hash32(item, FINGERPRINT_SEED);
        let cells = murmur::cells(item, self.shape.width, self.shape.depth);
        let buckets = cells.map(|cell| split(self.buckets.as_chunks().0[cell]));
        buckets.filter(|&(owner, _)| owner == fingerprint).fold(0, |most, (_, count)| most.max(count))
    }

    /// Returns the items of the list with their counts, the highest first.
    pub fn list(&self) -> Vec<(&[u8], u32)> {
        let entries = self.heap.iter().filter(|entry| entry.count > 0);
        let mut list: Vec<_> = entries.map(|entry| (entry.name(), entry.count)).collect();
        list.sort_by_key(|&(_, count)| std::cmp::Reverse(count));
        list
    }

    /// Counts an item of less than 4 GB, `times` times. Returns the item that has left the list for it.
    pub fn add(&mut self, item: &[u8], times: u32) -> Option<Vec<u8>> {
        let fingerprint = murmur::hash32(item, FINGERPRINT_SEED);
        let count = if times > 0 { self.count_in_buckets(item, fingerprint, times) } else { 0 };
        if count == 0 || count < self.heap[0].count {
            return None;
        }
        if let Some(at) = self.position(item, fingerprint) {
            self.heap[at].count = self.heap[at].count.max(count);
            self.sift_down(at);
            return None;
        }
        let entry = Entry { fingerprint, count, stored_name: [item, &[0]].concat().into() };
        let mut expelled = std::mem::replace(&mut self.heap[0], entry).stored_name.into_vec();
        self.names = self.names + allocated(item.len() + 1) - allocated(expelled.len());
        self.sift_down(0);
        expelled.pop().map(|_| expelled)
    }

    /// Counts an item in each row. Returns its highest count.
    fn count_in_buckets(&mut self, item: &[u8], fingerprint: u32, times: u32) -> u32 {
        let mut most = 0;
        for cell in murmur::cells(item, self.shape.width, self.shape.depth) {
            let bucket = &mut self.buckets.as_chunks_mut().0[cell];
            let (owner, count) = match split(*bucket) {
                (owner, count) if count == 0 || owner == fingerprint => {
                    (fingerprint, count.saturating_add(times))
                }
                (owner, count) => match self.dice.wear(count, times, self.shape.decay) {
                    Worn::Kept(count) => (owner, count),
                    Worn::Taken(count) => (fingerprint, count),
                },
            };
            *bucket = join(owner, count);
            if owner == fingerprint {
                most = most.max(count);
            }
        }
        most
    }

    fn position(&self, item: &[u8], fingerprint: u32) -> Option<usize> {
        self.heap
            .iter()
            .position(|entry| entry.fingerprint == fingerprint && entry.count > 0 && entry.name() == item)
    }

    /// Moves an entry down. Its first step also passes an equal count, which gives ties the order that clients' tests expect.
    fn sift_down(&mut self, from: usize) {
        let (mut at, count) = (from, self.heap[from].count);
        let lower_child = |heap: &[Entry], at: usize| {
            (2 * at + 1..heap.len()).take(2).min_by_key(|&child| heap[child].count)
        };
        while let Some(child) = lower_child(&self.heap, at) {
            let below = self.heap[child].count;
            if below > count || below == count && at != from {
                return;
            }
            self.heap.swap(at, child);
            at = child;
        }
    }
}

fn load(_: Format, fields: &mut Fields) -> Result<Loaded, Invalid> {
    let mut dimension =
        || u32::try_from(fields.integer()?).map_err(|_| Invalid::Broken("a dimension is too large"));
    let shape = Shape { k: dimension()?, width: dimension()?, depth: dimension()?, decay: fields.double()? };
    let (buckets, entries) = (array::loaded(fields.bytes()?), fields.bytes()?);
    let cells = u64::from(shape.width) * u64::from(shape.depth);
    require(
        cells.saturating_mul(8) == buckets.len() as u64,
        "the buckets do not fit the width and the depth",
    )?;
    require(shape.k as usize * STORED_ENTRY == entries.len(), "the heap does not have k entries")?;
    if shape.k > MAX_K || shape.depth > MAX_DEPTH {
        return Err(Invalid::Unconfirmed("a Top-K sketch that has more than 100000 items or 256 rows"));
    }
    require(shape.is_valid(), "a parameter of a Top-K sketch is out of range")?;
    let (mut heap, mut dice) = (Vec::with_capacity(shape.k as usize), Dice::new(0));
    for &[first, state, count] in entries.as_chunks::<8>().0.as_chunks().0 {
        let ((fingerprint, len), (count, _), name) = (split(first), split(count), fields.bytes()?);
        if count == 0 {
            heap.push(Entry::default());
            continue;
        }
        if name.len() != len as usize + 1 || name.last() != Some(&0) {
            return Err(Invalid::Unconfirmed("a Top-K sketch that has only a part of an item's name"));
        }
        dice = Dice::new(u64::from_le_bytes(state));
        heap.push(Entry { fingerprint, count, stored_name: name.into() });
    }
    let names = heap.iter().map(|entry| allocated(entry.stored_name.len())).sum();
    // In Redis, an increment of 0 leaves a fingerprint without a count.
    require(
        names > 0 || buckets.as_chunks().0.iter().all(|&bucket| split(bucket).1 == 0),
        "items were counted, but the list is empty",
    )?;
    Ok(Loaded::Value(Extension::of(TopK { shape, buckets, heap, names, dice })))
}

impl Value for TopK {
    fn kind(&self) -> &'static Kind {
        &KIND
    }

    fn memory(&self) -> usize {
        allocated(size_of::<TopK>()) + of_vector(&self.buckets) + of_vector(&self.heap) + self.names
    }

    fn copy(&self) -> Box<dyn Value> {
        Box::new(self.clone())
    }

    fn field(&self, index: usize) -> Option<Field<'_>> {
        Some(match index {
            0 => Field::Integer(self.shape.k.into()),
            1 => Field::Integer(self.shape.width.into()),
            2 => Field::Integer(self.shape.depth.into()),
            3 => Field::Double(self.shape.decay),
            4 => Field::Bytes(&self.buckets),
            5 => Field::Printed(self.heap.len() * STORED_ENTRY),
            _ => match &*self.heap.get(index - 6)?.stored_name {
                [] => Field::Bytes(&[0]),
                name => Field::Bytes(name),
            },
        })
    }

    fn print(&self, _index: usize, place: &mut Vec<usize>, budget: usize, into: &mut Vec<u8>) {
        let from = place.pop().unwrap_or(0);
        let to = self.heap.len().min(from + (budget / STORED_ENTRY).max(1));
        for entry in &self.heap[from..to] {
            let state = if entry.count > 0 { self.dice.state() } else { 0 };
            into.extend(join(entry.fingerprint, entry.name().len() as u32));
            into.extend(state.to_le_bytes());
            into.extend(join(entry.count, 0));
        }
        place.push(to);
    }

    fn size(&self) -> u64 {
        self.heap.iter().filter(|entry| entry.count > 0).count() as u64
    }

    fn preview(&self, most: usize) -> Vec<u8> {
        let mut text = format!("Top-{}", self.shape.k).into_bytes();
        for (name, count) in self.list() {
            if text.len() >= most {
                break;
            }
            text.extend(format!("\n{count}: ").bytes().chain(name.iter().copied().take(most)));
        }
        text
    }

    fn repack(&mut self, repacking: &mut Repacking) {
        repacking.block(&mut self.buckets);
        repacking.block(&mut self.heap);
        repacking.each(&mut self.heap, |entry, repacking| repacking.slice(&mut entry.stored_name));
    }

    fn dismantle(&mut self, steps: usize) -> bool {
        self.heap.truncate(self.heap.len().saturating_sub(steps.max(1)));
        array::dismantle([&mut self.buckets], steps) && self.heap.is_empty()
    }
}
