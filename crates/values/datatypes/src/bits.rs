//! Strings as sequences of bits: counting, searching and combining them.
//!
//! Bit 0 is the highest bit of the first byte, so a bit's offset grows from left to right as the string is
//! written down:
//!
//! ```text
//!     byte      0          1
//!     bits   01234567   89......
//!          [ 10000001 ][ 01000000 ]     bits 0, 7 and 9 are set
//! ```
//!
//! 1. Ranges are half open, in bits, and lie inside of the string. [`span`] makes a range from the two ends
//!    that a client gives.
//! 2. A string may be as long as half a gigabyte, so functions that read all of it work on many bytes at
//!    once. Their loops are written such that the compiler makes vector instructions of them on any
//!    machine, and they run with the widest vectors that the processor has (`vector.rs`).
//!
//! Not here: numbers of several bits (`bitfield.rs`). Only [`get`] reads beyond the end of a string, where
//! all bits are zero.

use crate::vector::widest;
use std::ops::Range;

/// Returns the bit at an offset. Beyond the end all bits are zero.
pub fn get(bytes: &[u8], offset: u64) -> bool {
    let byte = usize::try_from(offset / 8).ok().and_then(|at| bytes.get(at));
    byte.is_some_and(|byte| byte & mask(offset) != 0)
}

/// Returns the byte with one of its bits set or cleared: the bit at `offset` of the string that contains
/// the byte.
pub fn with_bit(byte: u8, offset: u64, on: bool) -> u8 {
    if on { byte | mask(offset) } else { byte & !mask(offset) }
}

fn mask(offset: u64) -> u8 {
    0x80 >> (offset % 8)
}

/// Returns the range of units that a client means by `start` and `end`, of `len` units. Both ends are
/// included, and negative ones count from the end. What lies outside of the string is cut off. Ends in the
/// wrong order give an empty range.
pub fn span(len: u64, start: i64, end: i64) -> Range<u64> {
    let from_start = |index: i64| match u64::try_from(index) {
        Ok(index) => index,
        Err(_) => len.saturating_sub(index.unsigned_abs()),
    };
    let (first, end) = (from_start(start), from_start(end).saturating_add(1).min(len));
    if first < end { first..end } else { 0..0 }
}

/// Returns how many bits are set.
pub fn count(bytes: &[u8]) -> u64 {
    #[cfg(target_arch = "x86_64")]
    if let Some(count) = crate::vector::counting_bits(
        #[inline(always)]
        || count_words(bytes),
    ) {
        return count;
    }
    count_by_adding(bytes)
}

/// Counts without an instruction for the bits of a vector.
fn count_by_adding(bytes: &[u8]) -> u64 {
    widest(
        #[inline(always)]
        || count_portably(bytes),
    )
}

#[inline(always)]
fn count_portably(bytes: &[u8]) -> u64 {
    let (blocks, rest) = bytes.as_chunks::<BLOCK>();
    count_words(rest) + if blocks.is_empty() { 0 } else { count_blocks(blocks) }
}

#[inline(always)]
fn count_words(bytes: &[u8]) -> u64 {
    let (words, tail) = bytes.as_chunks::<8>();
    let mut count = 0;
    for word in words {
        count += u64::from(u64::from_ne_bytes(*word).count_ones());
    }
    for byte in tail {
        count += u64::from(byte.count_ones());
    }
    count
}

/// Returns how many bits of a range are set.
pub fn count_range(bytes: &[u8], range: Range<u64>) -> u64 {
    let Some(edges) = Edges::of(&range) else { return 0 };
    let count_byte = |at: usize, mask: u8| u64::from((bytes[at] & mask).count_ones());
    if edges.first == edges.last {
        return count_byte(edges.first, edges.first_mask & edges.last_mask);
    }
    count_byte(edges.first, edges.first_mask)
        + count(&bytes[edges.first + 1..edges.last])
        + count_byte(edges.last, edges.last_mask)
}

/// Returns the offset of the first bit of a range that is set, or that is clear, if there is one.
pub fn position(bytes: &[u8], bit: bool, range: Range<u64>) -> Option<u64> {
    let edges = Edges::of(&range)?;
    // The bit that is looked for becomes a one, and all bits outside of the range become zeros.
    let flip = if bit { 0 } else { 0xFF };
    let look = |at: usize, mask: u8| {
        let found = (bytes[at] ^ flip) & mask;
        (found != 0).then(|| at as u64 * 8 + u64::from(found.leading_zeros()))
    };
    if edges.first == edges.last {
        return look(edges.first, edges.first_mask & edges.last_mask);
    }
    look(edges.first, edges.first_mask)
        .or_else(|| {
            let inner = &bytes[edges.first + 1..edges.last];
            let skipped = widest(
                #[inline(always)]
                || leading(inner, flip),
            );
            (skipped < inner.len()).then(|| look(edges.first + 1 + skipped, 0xFF)).flatten()
        })
        .or_else(|| look(edges.last, edges.last_mask))
}

/// Returns how many bytes at the front have this value.
#[inline(always)]
fn leading(bytes: &[u8], byte: u8) -> usize {
    /// 256 bytes are enough for several vectors at a time.
    const STEP: usize = 256;
    let mut skipped = 0;
    for step in bytes.as_chunks::<STEP>().0 {
        let mut differences = 0;
        for other in step {
            differences |= other ^ byte;
        }
        if differences != 0 {
            break;
        }
        skipped += STEP;
    }
    skipped + bytes[skipped..].iter().position(|other| *other != byte).unwrap_or(bytes.len() - skipped)
}

/// The bytes in which a range of bits begins and ends, and masks for their bits in the range.
struct Edges {
    first: usize,
    first_mask: u8,
    last: usize,
    last_mask: u8,
}

impl Edges {
    fn of(range: &Range<u64>) -> Option<Edges> {
        (range.start < range.end).then(|| {
            let last = range.end - 1;
            Edges {
                first: (range.start / 8) as usize,
                first_mask: 0xFF >> (range.start % 8),
                last: (last / 8) as usize,
                last_mask: 0xFF << (7 - last % 8),
            }
        })
    }
}

/// An operation of BITOP on the bits of several strings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// The bits that are set in all strings.
    And,
    /// The bits that are set in any string.
    Or,
    /// The bits that are set in an odd number of strings.
    Xor,
    /// The bits that are not set in the only string.
    Not,
    /// The bits that are set in the first string, and in no other.
    Diff,
    /// The bits that are not set in the first string, but in another.
    Diff1,
    /// The bits that are set in the first string, and in another.
    AndOr,
    /// The bits that are set in exactly one string.
    One,
}

/// Combines the bits of several strings. Shorter strings are followed by zeros up to the length of the
/// longest.
pub fn combine(operation: Operation, sources: &[&[u8]]) -> Vec<u8> {
    widest(
        #[inline(always)]
        || combine_portably(operation, sources),
    )
}

#[inline(always)]
fn combine_portably(operation: Operation, sources: &[&[u8]]) -> Vec<u8> {
    /// A part is small enough for the nearest cache, so that the result is written to memory once.
    const PART: usize = 8 * 1024;
    let Some((first, others)) = sources.split_first() else { return Vec::new() };
    let len = sources.iter().map(|source| source.len()).max().unwrap_or(0);
    let mut result = Vec::with_capacity(len);
    // The bits of a part that are set in any of the other strings, or for ONE in several strings.
    let mut marks = Vec::new();
    for at in (0..len).step_by(PART) {
        let end = len.min(at + PART);
        let within = |source: &[u8]| at.min(source.len())..end.min(source.len());
        result.extend_from_slice(&first[within(first)]);
        result.resize(end, 0);
        let part = &mut result[at..];
        if matches!(operation, Operation::Diff1 | Operation::AndOr | Operation::One) {
            marks.clear();
            marks.resize(part.len(), 0);
        }
        for source in others {
            let source = &source[within(source)];
            let (both, beyond) = part.split_at_mut(source.len());
            match operation {
                Operation::And => {
                    apply(both, source, |a, b| a & b);
                    beyond.fill(0);
                }
                Operation::Or => apply(both, source, |a, b| a | b),
                Operation::Xor => apply(both, source, |a, b| a ^ b),
                Operation::Not => {}
                Operation::Diff => apply(both, source, |a, b| a & !b),
                Operation::Diff1 | Operation::AndOr => apply(&mut marks, source, |a, b| a | b),
                Operation::One => {
                    for ((any, several), byte) in both.iter_mut().zip(&mut marks).zip(source) {
                        *several |= *any & byte;
                        *any |= byte;
                    }
                }
            }
        }
        match operation {
            Operation::Not => part.iter_mut().for_each(|byte| *byte = !*byte),
            Operation::Diff1 => apply(part, &marks, |first, others| !first & others),
            Operation::AndOr => apply(part, &marks, |first, others| first & others),
            Operation::One => apply(part, &marks, |any, several| any & !several),
            Operation::And | Operation::Or | Operation::Xor | Operation::Diff => {}
        }
    }
    result
}

#[inline(always)]
fn apply(result: &mut [u8], source: &[u8], operation: impl Fn(u8, u8) -> u8) {
    for (a, b) in result.iter_mut().zip(source) {
        *a = operation(*a, *b);
    }
}

/// Words that are counted in parallel.
const LANES: usize = 4;
/// Bytes of eight words in each lane.
const BLOCK: usize = 8 * 8 * LANES;

type Lanes = [u64; LANES];

/// Counts the set bits of whole blocks, without counting those of each word. Eight words are first added
/// bit by bit, as columns of digits are, into words that hold the ones, twos, fours and eights of each
/// column (the method of Harley and Seal). Only the eights are counted each time.
#[inline(always)]
fn count_blocks(blocks: &[[u8; BLOCK]]) -> u64 {
    let (mut ones, mut twos, mut fours) = ([0; LANES], [0; LANES], [0; LANES]);
    let mut eights = 0;
    for block in blocks {
        let (words, _) = block.as_chunks::<{ 8 * LANES }>();
        let word = |n: usize| load(&words[n]);
        let carry_a = add(&mut ones, word(0), word(1));
        let carry_b = add(&mut ones, word(2), word(3));
        let fours_a = add(&mut twos, carry_a, carry_b);
        let carry_a = add(&mut ones, word(4), word(5));
        let carry_b = add(&mut ones, word(6), word(7));
        let fours_b = add(&mut twos, carry_a, carry_b);
        eights += ones_of(add(&mut fours, fours_a, fours_b));
    }
    8 * eights + 4 * ones_of(fours) + 2 * ones_of(twos) + ones_of(ones)
}

/// Adds two digits to a third, column by column. Returns the carries.
#[inline(always)]
fn add(digit: &mut Lanes, a: Lanes, b: Lanes) -> Lanes {
    let mut carry = [0; LANES];
    for lane in 0..LANES {
        let either = digit[lane] ^ a[lane];
        carry[lane] = (digit[lane] & a[lane]) | (either & b[lane]);
        digit[lane] = either ^ b[lane];
    }
    carry
}

#[inline(always)]
fn load(bytes: &[u8; 8 * LANES]) -> Lanes {
    let (words, _) = bytes.as_chunks::<8>();
    let word = u64::from_ne_bytes;
    [word(words[0]), word(words[1]), word(words[2]), word(words[3])]
}

#[inline(always)]
fn ones_of([a, b, c, d]: Lanes) -> u64 {
    u64::from(a.count_ones() + b.count_ones() + c.count_ones() + d.count_ones())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn bits_of(bytes: &[u8]) -> Vec<bool> {
        (0..bytes.len() as u64 * 8).map(|at| get(bytes, at)).collect()
    }

    #[test]
    fn bits_are_numbered_from_the_left() {
        let bytes = [0x81, 0x40];
        let set: Vec<u64> = (0..40).filter(|at| get(&bytes, *at)).collect();
        assert_eq!(set, [0, 7, 9]);
        assert!(!get(&bytes, u64::MAX));
        assert_eq!(with_bit(0, 0, true), 0x80);
        assert_eq!(with_bit(0xFF, 15, false), 0xFE);
    }

    #[test]
    fn ends_are_cut_off() {
        for (len, start, end, range) in [
            (10, 0, -1, 0..10),
            (10, 2, 4, 2..5),
            (10, -3, -1, 7..10),
            (10, -100, 100, 0..10),
            (10, 5, 4, 0..0),
            (10, 10, 20, 0..0),
            (10, 0, -100, 0..1),
            (10, i64::MIN, i64::MAX, 0..10),
            (10, i64::MAX, i64::MIN, 0..0),
            (0, 0, -1, 0..0),
            (0, 0, 0, 0..0),
        ] {
            assert_eq!(span(len, start, end), range, "{len} {start} {end}");
        }
    }

    #[test]
    fn nothing_is_the_combination_of_nothing() {
        for operation in [Operation::And, Operation::Or, Operation::Xor, Operation::Not] {
            assert_eq!(combine(operation, &[b"", b""]), b"");
        }
        assert_eq!(combine(Operation::Not, &[b"\x0F\xFF"]), b"\xF0\x00");
        // An empty source is a run of zeros, whether it comes first or last.
        assert_eq!(combine(Operation::And, &[b"", b"ab"]), b"\0\0");
        assert_eq!(combine(Operation::And, &[b"ab", b""]), b"\0\0");
        assert_eq!(combine(Operation::Or, &[b"", b"ab"]), b"ab");
    }

    fn noise(seed: u64, len: usize) -> Vec<u8> {
        (0..len).map(|at| crate::dict::keyed_hash(seed, &at.to_le_bytes()) as u8).collect()
    }

    #[test]
    fn vectors_count_as_single_bytes_do_at_every_length_and_alignment() {
        for memory in [noise(1, 32 + 3 * BLOCK), vec![0xFF; 32 + 3 * BLOCK]] {
            for start in 0..32 {
                let mut expected = 0;
                for end in start..memory.len() {
                    let bytes = &memory[start..end];
                    let counts = [count(bytes), count_by_adding(bytes), count_portably(bytes)];
                    assert_eq!(counts, [expected; 3], "{start}..{end}");
                    expected += u64::from(memory[end].count_ones());
                }
            }
        }
    }

    #[test]
    fn vectors_find_a_single_bit_in_every_byte_at_every_alignment() {
        for (bit, others) in [(true, 0), (false, 0xFF)] {
            let mut memory = vec![others; 600];
            for at in 32..memory.len() {
                memory[at] ^= 0x80 >> (at % 8);
                for start in (usize::from(bit)..32).step_by(2) {
                    let (bytes, at) = (&memory[start..], at - start);
                    let offset = (at * 8 + (at + start) % 8) as u64;
                    assert_eq!(leading(bytes, others), at);
                    assert_eq!(position(bytes, bit, 0..bytes.len() as u64 * 8), Some(offset));
                    assert_eq!(position(bytes, bit, 0..offset), None);
                }
                memory[at] = others;
            }
        }
    }

    #[test]
    fn vectors_combine_as_single_bytes_do_at_every_length_and_alignment() {
        let (left, right) = (noise(1, 9000), noise(2, 9000));
        for len in (0..300).chain(8190..8195) {
            let (a, b) = (&left[len % 32..][..len], &right[len % 31..][..len]);
            use Operation::*;
            for operation in [And, Or, Xor, Not, Diff, Diff1, AndOr, One] {
                let byte = |(a, b): (&u8, &u8)| match operation {
                    And | AndOr => a & b,
                    Or => a | b,
                    Xor | One => a ^ b,
                    Not => !a,
                    Diff => a & !b,
                    Diff1 => !a & b,
                };
                let expected: Vec<u8> = a.iter().zip(b).map(byte).collect();
                let sources = &[a, b][..if operation == Not { 1 } else { 2 }];
                assert_eq!(combine(operation, sources), expected, "{operation:?} of {len} bytes");
                assert_eq!(combine_portably(operation, sources), expected, "{operation:?} of {len} bytes");
            }
        }
    }

    fn strings() -> impl Strategy<Value = Vec<u8>> {
        // With long runs of one byte, whole blocks are skipped.
        let part = (any::<u8>(), prop_oneof![Just(1usize), 1usize..9, 200usize..700]);
        proptest::collection::vec(part, 0..6)
            .prop_map(|parts| parts.iter().flat_map(|(byte, n)| vec![*byte; *n]).collect())
    }

    proptest! {
        #[test]
        fn counts_and_positions_agree_with_a_look_at_each_bit(bytes in strings(), a: u16, b: u16, simple: bool) {
            let bytes: Vec<u8> = match simple {
                true => bytes.iter().map(|byte| if *byte > 200 { 0xFF } else if *byte > 3 { 0 } else { *byte }).collect(),
                false => bytes,
            };
            let bits = bits_of(&bytes);
            prop_assert_eq!(count(&bytes), bits.iter().filter(|bit| **bit).count() as u64);
            let at = |n: u16| if bits.is_empty() { 0 } else { usize::from(n) % (bits.len() + 1) };
            let (start, end) = (at(a).min(at(b)), at(a).max(at(b)));
            let range = start as u64..end as u64;
            let part = &bits[start..end];
            prop_assert_eq!(count_range(&bytes, range.clone()), part.iter().filter(|bit| **bit).count() as u64);
            for bit in [false, true] {
                let first = part.iter().position(|other| *other == bit).map(|n| (start + n) as u64);
                prop_assert_eq!(position(&bytes, bit, range.clone()), first);
            }
        }

        #[test]
        fn combinations_agree_byte_by_byte(
            mut sources in proptest::collection::vec(strings(), 1..5),
            long in 0usize..20_000,
        ) {
            let long = long.max(sources[0].len());
            sources[0].resize(long, 0x5A);
            let refs: Vec<&[u8]> = sources.iter().map(Vec::as_slice).collect();
            let len = refs.iter().map(|source| source.len()).max().unwrap();
            let byte = |source: &[u8], at: usize| source.get(at).copied().unwrap_or(0);
            type Fold = fn(u8, u8) -> u8;
            let folds: [(Operation, Fold); 3] = [
                (Operation::And, |a, b| a & b),
                (Operation::Or, |a, b| a | b),
                (Operation::Xor, |a, b| a ^ b),
            ];
            for (operation, fold) in folds {
                let naive: Vec<u8> = (0..len)
                    .map(|at| refs.iter().map(|source| byte(source, at)).reduce(fold).unwrap())
                    .collect();
                prop_assert_eq!(combine(operation, &refs), naive);
            }
            let not: Vec<u8> = refs[0].iter().map(|byte| !byte).collect();
            prop_assert_eq!(combine(Operation::Not, &refs[..1]), not);
        }
    }
}
