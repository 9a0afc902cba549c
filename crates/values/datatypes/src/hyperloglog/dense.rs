//! Dense registers: 16384 numbers of six bits, one after the other. Each begins with the lowest free
//! bits of its byte.
//!
//! ```text
//!     byte       0          1          2
//!            [11000000] [22221111] [33333322]     four registers in three bytes
//! ```
//!
//! The body begins behind the header. The functions that patch a value take the whole string.

use super::{HEADER, Histogram, REGISTERS, Registers};
#[cfg(target_arch = "x86_64")]
use crate::vector::Avx2;
use crate::vector::widest;

/// The bytes of all registers.
pub(super) const LEN: usize = REGISTERS * 6 / 8;
const MAX: u8 = 63;

/// A few bytes to be written into a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Patch {
    /// The offset of the bytes in the string.
    pub at: usize,
    bytes: [u8; 2],
    len: usize,
}

impl Patch {
    /// Returns the bytes.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes[..self.len]
    }
}

/// Returns the bytes that must be written into a dense value to raise a register to this number, or
/// `None` if the register has the number already, or a greater one.
pub fn raise(value: &[u8], register: usize, number: u8) -> Option<Patch> {
    let bit = register * 6;
    let (at, shift) = (HEADER + bit / 8, bit % 8);
    // A register reaches into the next byte only if it begins near the end of its own.
    let len = if shift > 2 { 2 } else { 1 };
    let mut bytes = [0; 2];
    bytes[..len].copy_from_slice(&value[at..at + len]);
    let both = u16::from_le_bytes(bytes);
    if number <= (both >> shift) as u8 & MAX {
        return None;
    }
    let both = both & !(u16::from(MAX) << shift) | u16::from(number) << shift;
    Some(Patch { at, bytes: both.to_le_bytes(), len })
}

/// Writes all registers.
pub(super) fn write(body: &mut [u8], registers: &Registers) {
    widest(
        #[inline(always)]
        || write_portably(body, registers),
    );
}

/// Raises `registers` to those of a value.
pub(super) fn merge_into(body: &[u8], registers: &mut Registers) {
    #[cfg(target_arch = "x86_64")]
    if let Some(avx2) = Avx2::detect() {
        return avx2.raise_to_packed(registers.as_chunks_mut().0, body.as_chunks().0);
    }
    merge_portably(body, registers);
}

/// Counts how often each number occurs among the registers of a value.
pub(super) fn histogram(body: &[u8], histogram: &mut Histogram) {
    let mut registers = [0; REGISTERS];
    merge_into(body, &mut registers);
    tally(&registers, histogram);
}

/// Counts how often each number occurs. No register is above 63.
pub(super) fn tally(registers: &Registers, histogram: &mut Histogram) {
    #[cfg(target_arch = "x86_64")]
    if let Some(avx2) = Avx2::detect() {
        return avx2.tally(registers.as_chunks().0, histogram);
    }
    tally_portably(registers, histogram);
}

/// This loop and that of [`merge_portably`] compute with single bytes, so that the compiler can use NEON's interleaved loads and
/// stores.
#[inline(always)]
fn write_portably(body: &mut [u8], registers: &Registers) {
    for (three, &[a, b, c, d]) in body.as_chunks_mut().0.iter_mut().zip(registers.as_chunks().0) {
        *three = [a & MAX | b << 6, (b & MAX) >> 2 | c << 4, (c & MAX) >> 4 | d << 2];
    }
}

fn merge_portably(body: &[u8], registers: &mut Registers) {
    for (four, &[a, b, c]) in registers.as_chunks_mut::<4>().0.iter_mut().zip(body.as_chunks().0) {
        let numbers = [a & MAX, (a >> 6 | b << 2) & MAX, (b >> 4 | c << 4) & MAX, c >> 2];
        for (register, number) in four.iter_mut().zip(numbers) {
            *register = (*register).max(number);
        }
    }
}

fn tally_portably(registers: &Registers, histogram: &mut Histogram) {
    // There are four tables because with a single one, equal numbers in a row would have to wait for
    // each other.
    let mut tables = [[0u32; 64]; 4];
    for four in registers.as_chunks::<4>().0 {
        for (table, number) in tables.iter_mut().zip(four) {
            table[usize::from(number & MAX)] += 1;
        }
    }
    for table in &tables {
        histogram.iter_mut().zip(table).for_each(|(all, count)| *all += count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns registers with numbers in this range, in no order.
    fn registers(seed: u64, least: u8, greatest: u8) -> Registers {
        let choices = u64::from(greatest - least) + 1;
        let random = |register: usize| crate::dict::keyed_hash(seed, &register.to_le_bytes());
        std::array::from_fn(|register| least + (random(register) % choices) as u8)
    }

    /// Packs registers bit by bit.
    fn packed(registers: &Registers) -> Vec<u8> {
        let mut body = vec![0; LEN];
        for bit in 0..LEN * 8 {
            body[bit / 8] |= (registers[bit / 6] >> (bit % 6) & 1) << (bit % 8);
        }
        body
    }

    #[test]
    fn vectors_and_portable_loops_agree_with_single_bits_at_every_alignment() {
        for offset in 0..32 {
            let (stored, others) = (registers(offset as u64, 0, MAX), registers(99, 0, MAX));
            let expected = packed(&stored);
            let union: Registers = std::array::from_fn(|i| stored[i].max(others[i]));
            let mut memory = vec![0; offset + LEN];
            let body = &mut memory[offset..];
            for write in [write, write_portably] {
                body.fill(0xA5);
                write(body, &stored);
                assert!(*body == expected, "offset {offset}");
            }
            for merge in [merge_into, merge_portably] {
                let mut merged = others;
                merge(body, &mut merged);
                assert!(merged == union, "offset {offset}");
            }
        }
    }

    #[test]
    fn every_number_is_counted_however_many_others_there_are() {
        let ranges = (0..=MAX).flat_map(|number| [(number, number), (0, number), (number, MAX)]);
        for (least, greatest) in ranges {
            let mut registers = registers(7, least, greatest);
            // One register stands out, each time in another place.
            registers[(usize::from(least) + usize::from(greatest)) * 129] = MAX - least;
            let mut expected = [0; 64];
            registers.iter().for_each(|&number| expected[usize::from(number)] += 1);
            for tally in [tally, tally_portably] {
                let mut counted = [0; 64];
                tally(&registers, &mut counted);
                assert_eq!(counted, expected, "from {least} to {greatest}");
            }
        }
    }
}
