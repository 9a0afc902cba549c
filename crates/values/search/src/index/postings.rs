//! A set of document numbers. Most terms are rare, and a bitmap of few numbers would be mostly headers.

use datatypes::footprint::allocated;
use roaring::RoaringBitmap;

/// The most numbers in a simple list.
const FEW: usize = 256;

#[derive(Default)]
pub enum Postings {
    #[default]
    Empty,
    One(u32),
    Few(Vec<u32>),
    Many(Box<Many>),
}

pub struct Many {
    numbers: RoaringBitmap,
    len: usize,
    /// The greatest `len` since the bitmap was made. A bitmap keeps the memory of removed numbers.
    peak: usize,
    bytes: usize,
    /// Measuring walks the bitmap, so it is done again only after so many changes.
    changes_left: usize,
}

impl Many {
    fn changed(&mut self) {
        self.peak = self.peak.max(self.len);
        if self.changes_left > 0 {
            self.changes_left -= 1;
            return;
        }
        if self.len < self.peak / 2 {
            (self.numbers, self.peak) = (self.numbers.clone(), self.len);
        }
        let figures = self.numbers.statistics();
        // The library counts four bytes for each place in an array, which has two.
        let arrays = figures.n_bytes_array_containers as usize / 2;
        let headers = (figures.n_containers as usize).next_power_of_two().max(4) * 40;
        self.bytes = size_of::<Many>() + headers + arrays + figures.n_bitset_containers as usize * 8192;
        self.changes_left = self.len / 64;
    }
}

impl Postings {
    pub fn len(&self) -> usize {
        match self {
            Postings::Empty => 0,
            Postings::One(_) => 1,
            Postings::Few(numbers) => numbers.len(),
            Postings::Many(many) => many.len,
        }
    }

    /// Returns the bytes on the heap.
    pub fn memory(&self) -> usize {
        match self {
            Postings::Empty | Postings::One(_) => 0,
            Postings::Few(numbers) => allocated(numbers.capacity() * 4),
            Postings::Many(many) => many.bytes,
        }
    }

    /// Adds or removes a number, if that is a change.
    pub fn set(&mut self, number: u32, is_member: bool) {
        if is_member { self.insert(number) } else { self.remove(number) }
    }

    fn insert(&mut self, number: u32) {
        match self {
            Postings::Empty => *self = Postings::One(number),
            Postings::One(only) if *only == number => {}
            Postings::One(only) => *self = Postings::Few(vec![number.min(*only), number.max(*only)]),
            Postings::Few(numbers) => {
                if numbers.last() < Some(&number) {
                    numbers.push(number);
                } else if let Err(at) = numbers.binary_search(&number) {
                    numbers.insert(at, number);
                }
                if numbers.len() == FEW {
                    let numbers = numbers.iter().collect();
                    let mut many = Many { numbers, len: FEW, peak: 0, bytes: 0, changes_left: 0 };
                    many.changed();
                    *self = Postings::Many(Box::new(many));
                }
            }
            Postings::Many(many) => {
                if many.numbers.insert(number) {
                    many.len += 1;
                    many.changed();
                }
            }
        }
    }

    fn remove(&mut self, number: u32) {
        match self {
            Postings::One(only) if *only == number => *self = Postings::Empty,
            Postings::Empty | Postings::One(_) => {}
            Postings::Few(numbers) => {
                if let Ok(at) = numbers.binary_search(&number) {
                    numbers.remove(at);
                }
                if let [only] = numbers[..] {
                    *self = Postings::One(only);
                } else if numbers.len() * 4 <= numbers.capacity() {
                    *numbers = numbers.to_vec();
                }
            }
            Postings::Many(many) => {
                if many.numbers.remove(number) {
                    many.len -= 1;
                    many.changed();
                }
                if many.len < FEW / 2 {
                    *self = Postings::Few(many.numbers.iter().collect());
                }
            }
        }
    }

    /// Adds the numbers to a union. Returns the work done.
    pub fn add_to(&self, union: &mut Union) -> usize {
        match self {
            Postings::Empty => {}
            Postings::One(only) => union.push(*only),
            Postings::Few(numbers) => union.loose.extend_from_slice(numbers),
            Postings::Many(many) if union.numbers.is_empty() => {
                union.numbers = many.numbers.clone();
                return 1 + many.bytes / 512;
            }
            Postings::Many(many) => {
                union.numbers |= &many.numbers;
                return 20 + many.bytes / 16;
            }
        }
        1 + self.len() / 2
    }

    pub fn to_bitmap(&self) -> RoaringBitmap {
        let mut union = Union::default();
        self.add_to(&mut union);
        union.finish()
    }
}

/// A set that is being collected. Single numbers are sorted first, since a bitmap takes them much faster in order.
#[derive(Default)]
pub struct Union {
    numbers: RoaringBitmap,
    loose: Vec<u32>,
}

impl Union {
    pub fn push(&mut self, number: u32) {
        self.loose.push(number);
    }

    /// Moves the single numbers into the bitmap. Each step ends with this, so that none has many to sort.
    pub fn settle(&mut self) {
        let Some(&highest) = self.loose.iter().max() else { return };
        let words = highest as usize / 64 + 1;
        let settled = if words <= self.loose.len() {
            // Dense numbers, as in the small index of a slice, need no sorting, and the bitmap takes them all at once.
            let mut bits = vec![0_u8; 8 * words];
            self.loose.drain(..).for_each(|number| bits[number as usize / 8] |= 1 << (number % 8));
            RoaringBitmap::from_lsb0_bytes(0, &bits)
        } else {
            self.loose.sort_unstable();
            self.loose.dedup();
            RoaringBitmap::from_sorted_iter(self.loose.drain(..)).expect("the numbers are sorted")
        };
        self.numbers |= settled;
    }

    pub fn finish(mut self) -> RoaringBitmap {
        self.settle();
        self.numbers
    }
}
