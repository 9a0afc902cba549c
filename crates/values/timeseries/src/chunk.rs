//! Samples as a string of bits, in the layout that Redis stores. The lowest bit of a byte comes first.
//!
//! ```text
//!     time     up to six ones, then a zero     how the distance between samples changes: in 0, 5, 8, 11, 15, 32 or 64 bits
//!     value    0                               the same value as before
//!              10, bits                        its XOR with that value, in the window of the last such XOR
//!              11, 5 bits, 6 bits, bits        the leading zeros and the length - 1 of a new window, then the XOR
//! ```
//!
//! The first sample takes no bits. An uncompressed chunk has 64 bits for each time and each value.

use crate::aggregate::Summary;
use crate::{LATEST_TIME, Sample};
use datatypes::footprint;

/// The bits of a change of the distance, by the number of ones before it.
const WIDTHS: [u32; 7] = [0, 5, 8, 11, 15, 32, 64];
/// The most bits that a sample takes.
const WIDEST: usize = 6 + 64 + 2 + 5 + 6 + 64;

/// What the next sample is compared with.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct End {
    pub time: u64,
    pub distance: u64,
    pub value: u64,
    pub bits: u32,
    pub leading: u8,
    pub trailing: u8,
}

impl End {
    pub fn at(first: Sample) -> End {
        End {
            time: first.time,
            distance: 0,
            value: first.value.to_bits(),
            bits: 0,
            leading: 32,
            trailing: 32,
        }
    }

    fn sample(self) -> Sample {
        Sample { time: self.time, value: f64::from_bits(self.value) }
    }
}

/// At least one sample.
#[derive(Clone, Debug)]
pub(crate) struct Chunk {
    /// Whole words of eight bytes. The bits behind the last sample are 0.
    pub bytes: Vec<u8>,
    pub first: Sample,
    pub end: End,
    pub len: u32,
    pub is_uncompressed: bool,
}

impl Chunk {
    pub fn new(first: Sample, is_uncompressed: bool) -> Chunk {
        Chunk { bytes: vec![0; 8], first, end: End::at(first), len: 1, is_uncompressed }
    }

    /// Returns a chunk of these samples, whose times ascend. Panics if there is none.
    pub fn of(samples: &[Sample], is_uncompressed: bool) -> Chunk {
        let mut chunk = Chunk::new(samples[0], is_uncompressed);
        samples[1..].iter().for_each(|&sample| chunk.push(sample));
        chunk.bytes.shrink_to_fit();
        chunk
    }

    /// Returns a chunk that was stored, unless its bits are not so many samples in the order of their times.
    pub fn checked(mut bytes: Vec<u8>, first: Sample, len: u32, is_uncompressed: bool) -> Option<Chunk> {
        let mut end = End::at(first);
        for _ in 1..len {
            end = read_sample(&bytes, end, is_uncompressed).filter(|next| next.time > end.time)?;
        }
        bytes.truncate(end.bits.div_ceil(64).max(1) as usize * 8);
        bytes.resize(bytes.len().next_multiple_of(8).max(8), 0);
        bytes.shrink_to_fit();
        let mut chunk = Chunk { bytes, first, end, len, is_uncompressed };
        chunk.clear_behind_end();
        (end.time <= LATEST_TIME).then_some(chunk)
    }

    pub fn last(&self) -> Sample {
        self.end.sample()
    }

    pub fn memory(&self) -> usize {
        footprint::of_vector(&self.bytes)
    }

    /// Returns whether any further sample fits into so many bytes.
    pub fn has_room(&self, size: usize) -> bool {
        self.end.bits as usize + WIDEST <= size * 8
    }

    pub fn samples(&self) -> impl Iterator<Item = Sample> + '_ {
        let mut end = End::at(self.first);
        (0..self.len).map(move |number| {
            if number > 0 {
                end = read_sample(&self.bytes, end, self.is_uncompressed).expect("the chunk was checked");
            }
            #[cfg(test)]
            crate::tests::count_work();
            end.sample()
        })
    }

    /// Returns the figures of the samples from one time to another, both included.
    pub fn summary(&self, from: u64, to: u64) -> Summary {
        let mut summary = Summary::default();
        let samples = self.samples().take_while(|sample| sample.time <= to);
        samples.filter(|sample| sample.time >= from).for_each(|sample| summary.add(sample));
        summary
    }

    /// Panics unless the bits are the samples in the order of their times, and nothing else.
    pub fn check_invariants(&self) {
        let read = Chunk::checked(self.bytes.clone(), self.first, self.len, self.is_uncompressed);
        assert_eq!(read.as_ref().map(|read| (&read.bytes, read.end)), Some((&self.bytes, self.end)));
    }

    /// Appends a sample that is later than all others.
    pub fn push(&mut self, Sample { time, value }: Sample) {
        let (distance, value) = (time - self.end.time, value.to_bits());
        if self.is_uncompressed {
            self.write(time, 64);
            self.write(value, 64);
        } else {
            self.write_change(distance.wrapping_sub(self.end.distance) as i64);
            self.write_xor(value ^ self.end.value);
        }
        (self.end.time, self.end.distance, self.end.value) = (time, distance, value);
        self.len += 1;
    }

    /// Removes the last sample. `end` is what the chunk had before that came.
    pub fn pop(&mut self, end: End) {
        (self.end, self.len) = (end, self.len - 1);
        self.bytes.truncate(end.bits.div_ceil(64).max(1) as usize * 8);
        self.clear_behind_end();
    }

    /// Returns the argument of [`Chunk::pop`] by reading all samples, if there are two or more.
    pub fn end_before_last(&self) -> Option<End> {
        let first = (self.len > 1).then(|| End::at(self.first))?;
        (2..self.len).try_fold(first, |end, _| read_sample(&self.bytes, end, self.is_uncompressed))
    }

    fn clear_behind_end(&mut self) {
        let (whole, more) = (self.end.bits as usize / 8, self.end.bits % 8);
        if let Some((begun, rest)) = self.bytes[whole..].split_first_mut() {
            *begun &= (1 << more) - 1;
            rest.fill(0);
        }
    }

    fn write_change(&mut self, change: i64) {
        let needed = if change == 0 { 0 } else { 65 - (change ^ change >> 63).leading_zeros() };
        let ones = WIDTHS.iter().position(|&width| width >= needed).expect("the last is wide enough") as u32;
        self.write((1 << ones) - 1, (ones + 1).min(6));
        self.write(change as u64, WIDTHS[ones as usize]);
    }

    fn write_xor(&mut self, xor: u64) {
        if xor == 0 {
            return self.write(0, 1);
        }
        let (leading, trailing) = (xor.leading_zeros().min(31) as u8, xor.trailing_zeros() as u8);
        let End { leading: old_leading, trailing: old_trailing, .. } = self.end;
        // A new window takes eleven bits more to tell.
        let fits = leading >= old_leading && trailing >= old_trailing;
        if fits && leading + trailing <= old_leading + old_trailing + 11 {
            self.write(0b01, 2);
        } else {
            self.write(0b11 | u64::from(leading) << 2 | u64::from(63 - leading - trailing) << 7, 13);
            (self.end.leading, self.end.trailing) = (leading, trailing);
        }
        self.write(xor >> self.end.trailing, u32::from(64 - self.end.leading - self.end.trailing));
    }

    /// Appends the lowest bits of a number.
    fn write(&mut self, number: u64, bits: u32) {
        if bits == 0 {
            return;
        }
        let (at, shift) = (self.end.bits as usize / 64 * 8, self.end.bits % 64);
        self.end.bits += bits;
        let length = self.end.bits.div_ceil(64) as usize * 8;
        if length > self.bytes.capacity() {
            self.bytes.reserve_exact((length / 4).max(16).next_multiple_of(8));
        }
        self.bytes.resize(length, 0);
        let shifted = u128::from(number & u64::MAX >> (64 - bits)) << shift;
        for (word, half) in
            self.bytes[at..].as_chunks_mut::<8>().0.iter_mut().zip([shifted as u64, (shifted >> 64) as u64])
        {
            let old = u64::from_le_bytes(*word);
            word.copy_from_slice(&(old | half).to_le_bytes());
        }
    }
}

/// Reads so many bits from a place on, and moves the place. Returns `None` if they are not there.
#[inline]
fn read(bytes: &[u8], place: &mut u32, bits: u32) -> Option<u64> {
    let (at, shift) = (*place as usize / 8, *place % 8);
    *place = place.checked_add(bits).filter(|&end| end as usize <= bytes.len() * 8)?;
    let window = bytes[at..].first_chunk().copied().unwrap_or_else(|| {
        let mut window = [0; 16];
        window[..bytes.len() - at].copy_from_slice(&bytes[at..]);
        window
    });
    Some((u128::from_le_bytes(window) >> shift & ((1 << bits) - 1)) as u64)
}

/// Reads the sample behind `end`. Returns `None` if the bits are no sample.
#[inline]
fn read_sample(bytes: &[u8], mut end: End, is_uncompressed: bool) -> Option<End> {
    let place = &mut end.bits;
    if is_uncompressed {
        let time = read(bytes, place, 64)?;
        (end.value, end.distance, end.time) = (read(bytes, place, 64)?, time.wrapping_sub(end.time), time);
        return Some(end);
    }
    let mut ones = 0;
    while ones < 6 && read(bytes, place, 1)? == 1 {
        ones += 1;
    }
    if ones > 0 {
        let unused = 64 - WIDTHS[ones];
        let change = (read(bytes, place, WIDTHS[ones])? << unused) as i64 >> unused;
        end.distance = end.distance.wrapping_add_signed(change);
    }
    end.time = end.time.wrapping_add(end.distance);
    if read(bytes, place, 1)? == 1 {
        if read(bytes, place, 1)? == 1 {
            end.leading = read(bytes, place, 5)? as u8;
            end.trailing = (63 - end.leading).checked_sub(read(bytes, place, 6)? as u8)?;
        }
        end.value ^= read(bytes, place, u32::from(64 - end.leading - end.trailing))? << end.trailing;
    }
    Some(end)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Redis 8.6 has written these bits.
    #[test]
    fn the_bits_are_those_of_redis() {
        let chunk = Chunk::of(&[Sample { time: 100, value: 1.5 }, Sample { time: 200, value: 2.5 }], false);
        assert_eq!(chunk.bytes, [0x23, 0x3b, 0x30, 0xff, 0x1f, 0, 0, 0]);
        assert_eq!((chunk.end.bits, chunk.end.leading, chunk.end.trailing), (37, 1, 50));
    }

    proptest! {
        #[test]
        fn every_time_and_value_comes_back(
            steps in prop::collection::vec((0..56_u32, any::<u64>(), 0..64_u32, any::<u64>()), 2..60),
            is_uncompressed: bool,
        ) {
            let (mut time, mut bits) = (0, 0);
            let next = |(width, distance, shift, xor): (u32, u64, u32, u64)| {
                time += 1 + distance % (1 << width);
                bits ^= xor >> shift << (xor % 64);
                Sample { time, value: f64::from_bits(bits) }
            };
            let samples: Vec<Sample> = steps.into_iter().map(next).collect();
            let mut chunk = Chunk::of(&samples, is_uncompressed);
            let exact = |sample: Sample| (sample.time, sample.value.to_bits());
            prop_assert!(chunk.samples().map(exact).eq(samples.iter().copied().map(exact)));
            let loaded = Chunk::checked(chunk.bytes.clone(), chunk.first, chunk.len, is_uncompressed).expect("a chunk");
            prop_assert_eq!((&loaded.bytes, loaded.end), (&chunk.bytes, chunk.end));
            chunk.pop(chunk.end_before_last().expect("two samples"));
            prop_assert_eq!(chunk.bytes, Chunk::of(&samples[..samples.len() - 1], is_uncompressed).bytes);
        }

        #[test]
        fn any_bytes_are_refused_or_can_be_read(bytes: Vec<u8>, len in 1..40_u32, is_uncompressed: bool) {
            if let Some(mut chunk) = Chunk::checked(bytes, Sample::default(), len, is_uncompressed) {
                chunk.push(Sample { time: chunk.end.time + 1, value: 0.3 });
                prop_assert_eq!(chunk.samples().last().map(|sample| sample.value), Some(0.3));
            }
        }
    }
}
