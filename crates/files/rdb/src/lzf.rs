//! LZF, the compression of strings in RDB payloads.
//!
//! ```text
//!     000lllll  l+1 bytes              a run of 1 to 32 literal bytes
//!     lllooooo  oooooooo               a reference: l+2 bytes from o+1 bytes back, l from 1 to 6
//!     111ooooo  llllllll  oooooooo     a reference: l+9 bytes from o+1 bytes back
//! ```
//!
//! 1. Decompression checks everything. It reads no byte beyond the input, copies none from before the output, and
//!    writes none beyond the announced length. At the end the lengths must agree exactly.
//! 2. No memory is reserved for an announced length that so few input bytes cannot give ([`MAX_RATIO`]).
//! 3. Compression makes the same choices as Redis's library (hash, table size, which positions are remembered, when it
//!    gives up). So our payloads are byte for byte those of a Redis that compresses for the first time. (Redis does not
//!    clear its table. In rare cases its result depends on what it compressed before, and ours does not.)
//!
//! We do not use the `lzf` crate, because its author has declared it deprecated, and it reserves as much memory as the
//! input asks for.

/// The most bytes that one compressed byte can stand for: 3 bytes give 264.
pub const MAX_RATIO: usize = 88;

/// The longest run of literal bytes.
const MAX_LITERALS: usize = 32;
/// How far back a reference can reach.
const MAX_DISTANCE: usize = 1 << 13;
/// The longest match.
const MAX_MATCH: usize = (1 << 8) + (1 << 3);
const HASH_BITS: u32 = 16;
/// So many bytes are compressed before the whole table is made. To clear that takes longer than a DUMP of a small key.
const WITHOUT_TABLE: usize = 4 << 10;

/// Appends the decompressed `input`, which must have exactly `len` bytes. Returns `false` if it has not; the appended
/// bytes are then of no use.
pub fn decompress(input: &[u8], len: usize, into: &mut Vec<u8>) -> bool {
    if !is_possible(input.len(), len) {
        return false;
    }
    let start = into.len();
    let end = start + len;
    into.reserve(len);
    expand(input, start, end, into).is_some_and(<[u8]>::is_empty) && into.len() == end
}

/// Returns whether this many compressed bytes can give `len` bytes.
pub(crate) fn is_possible(compressed: usize, len: usize) -> bool {
    len.div_ceil(MAX_RATIO) <= compressed
}

/// Appends the decompressed runs and references of `input`, as far as they are complete. None may reach outside
/// `start..end` of `into`. Returns the bytes of the last one if it is not complete, or `None` if the input is not
/// valid.
pub(crate) fn expand<'a>(input: &'a [u8], start: usize, end: usize, into: &mut Vec<u8>) -> Option<&'a [u8]> {
    let mut rest = input;
    while let Some((&control, after)) = rest.split_first() {
        if control < 32 {
            let count = usize::from(control) + 1;
            if count > end - into.len() {
                return None;
            }
            if count > after.len() {
                break;
            }
            let (literals, after) = after.split_at(count);
            into.extend_from_slice(literals);
            rest = after;
            continue;
        }
        let mut count = usize::from(control >> 5) + 2;
        let (low, after) = match (count, after) {
            (9, &[more, low, ref after @ ..]) => {
                count += usize::from(more);
                (low, after)
            }
            (3..9, &[low, ref after @ ..]) => (low, after),
            _ => break,
        };
        let distance = (usize::from(control & 31) << 8 | usize::from(low)) + 1;
        if distance > into.len() - start || count > end - into.len() {
            return None;
        }
        rest = after;
        let (from, until) = (into.len() - distance, into.len() + count);
        // A copy that overlaps itself repeats a pattern. Each round doubles the part that is there.
        while into.len() < until {
            into.extend_from_within(from..into.len().min(from + until - into.len()));
        }
    }
    Some(rest)
}

/// The compressor. It keeps its table between strings, because clearing the table costs more than compressing a short
/// string.
#[derive(Default)]
pub struct Compressor {
    /// For each hash of three bytes, where they occurred last: the position plus the string's base. The table is empty
    /// until it is needed.
    table: Vec<u32>,
    /// The base of the next string. All entries are below it, so they belong to earlier strings.
    next_base: u32,
    /// How many bytes have been compressed without that table.
    without_table: usize,
}

impl Compressor {
    /// Returns a compressor without a table yet.
    pub fn new() -> Compressor {
        Compressor::default()
    }

    /// Replaces `into` by the compressed form of `input`. Returns `false` if that would be longer than `limit` bytes;
    /// the contents of `into` are then of no use.
    pub fn compress(&mut self, input: &[u8], limit: usize, into: &mut Vec<u8>) -> bool {
        into.clear();
        if input.is_empty() || limit == 0 {
            return false;
        }
        if self.table.is_empty() && self.without_table + input.len() <= WITHOUT_TABLE {
            self.without_table += input.len();
            let mut sparse = vec![(0, 0); (2 * input.len()).next_power_of_two()];
            return compress_with(input, limit, into, 1, |slot, entry| {
                replace_sparse(&mut sparse, slot, entry)
            });
        }
        let Some(base) = self.base_for(input.len()) else { return false };
        let table =
            self.table.first_chunk_mut::<{ 1 << HASH_BITS }>().expect("`base_for` has made the table");
        compress_with(input, limit, into, base, |slot, entry| std::mem::replace(&mut table[slot], entry))
    }

    /// Returns a base for a string of this length that is above every entry, or `None` if the string is too long.
    fn base_for(&mut self, len: usize) -> Option<u32> {
        let len = u32::try_from(len).ok().filter(|&len| len < u32::MAX)?;
        if self.table.is_empty() {
            self.table = vec![0; 1 << HASH_BITS];
            self.next_base = 1;
        } else if self.next_base.checked_add(len).is_none() {
            self.table.fill(0);
            self.next_base = 1;
        }
        let base = self.next_base;
        self.next_base += len;
        Some(base)
    }
}

/// Does the work of [`Compressor::compress`]. `replace` puts an entry into a slot of the table, and returns the former one.
#[inline]
fn compress_with(
    input: &[u8],
    limit: usize,
    into: &mut Vec<u8>,
    base: u32,
    mut replace: impl FnMut(usize, u32) -> u32,
) -> bool {
    let mut note = |at: usize, bytes: &[u8]| replace(slot_of(bytes[0], bytes[1], bytes[2]), base + at as u32);
    // The literals from `from` on are written when a match ends them. So nothing is written of a string without one.
    let (mut from, mut at) = (0, 0);
    while let Some(bytes) = input.get(at..at + 3) {
        let seen = note(at, bytes);
        // The first position is never referred to, because 0 means "none" in the table of Redis.
        let Some(found) = (seen > base)
            .then(|| (seen - base) as usize)
            .filter(|&found| at - found <= MAX_DISTANCE && input[found..found + 3] == *bytes)
        else {
            at += 1;
            continue;
        };
        if into.len() + (at - from) + (at - from).div_ceil(MAX_LITERALS) + 4 >= limit {
            return false;
        }
        write_literals(&input[from..at], into);
        let count = match_length(input, found, at);
        let distance = at - found - 1;
        let high = (distance >> 8) as u8;
        if count < 9 {
            into.push(high | ((count - 2) as u8) << 5);
        } else {
            into.push(high | 7 << 5);
            into.push((count - 9) as u8);
        }
        into.push(distance as u8);
        at += count;
        from = at;
        if at + 2 >= input.len() {
            break;
        }
        // Only the last two of the matched positions are remembered.
        note(at - 2, &input[at - 2..]);
        note(at - 1, &input[at - 1..]);
    }
    // Redis's library counts the control byte of the open run, and three bytes for the end.
    if into.len() + (at - from) + (at - from) / MAX_LITERALS + 4 > limit {
        return false;
    }
    write_literals(&input[from..], into);
    true
}

/// Replaces an entry of a table that keeps only the slots in use, by linear probing. Half of it stays free, and has the entry 0.
fn replace_sparse(table: &mut [(u16, u16)], slot: usize, entry: u32) -> u32 {
    let mut at = slot & (table.len() - 1);
    while table[at].1 != 0 && usize::from(table[at].0) != slot {
        at = (at + 1) & (table.len() - 1);
    }
    std::mem::replace(&mut table[at], (slot as u16, entry as u16)).1.into()
}

/// Returns the index in the table for three bytes.
fn slot_of(a: u8, b: u8, c: u8) -> usize {
    let bytes = u32::from_be_bytes([0, a, b, c]);
    let hash = (bytes >> (24 - HASH_BITS)).wrapping_sub(bytes.wrapping_mul(5));
    (hash & ((1 << HASH_BITS) - 1)) as usize
}

/// Returns how many bytes at `at` equal those at `found`. The first three are known to be equal.
fn match_length(input: &[u8], found: usize, at: usize) -> usize {
    let longest = (input.len() - at - 2).min(MAX_MATCH);
    let alike = input[found..].iter().zip(&input[at..]).take(MAX_MATCH);
    let matching = alike.take_while(|(a, b)| a == b).count();
    // Redis's library compares the first 16 bytes without counting. So near the end of the input it may take one or two
    // bytes more than `longest`.
    if longest <= 16 {
        matching.min(longest).max(3)
    } else if matching < 19 {
        matching
    } else {
        matching.min(longest).max(19)
    }
}

/// Appends bytes as runs of literals.
fn write_literals(literals: &[u8], into: &mut Vec<u8>) {
    for run in literals.chunks(MAX_LITERALS) {
        into.push((run.len() - 1) as u8);
        into.extend_from_slice(run);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn compressed(input: &[u8]) -> Option<Vec<u8>> {
        let mut into = Vec::new();
        Compressor::new().compress(input, input.len().checked_sub(4)?, &mut into).then_some(into)
    }

    fn decompressed(input: &[u8], len: usize) -> Option<Vec<u8>> {
        let mut into = b"before".to_vec();
        decompress(input, len, &mut into).then(|| into.split_off(6))
    }

    #[test]
    fn it_chooses_as_redis_does() {
        let expected = [0x01, 0x61, 0x61, 0xe0, 0x2f, 0x00, 0x01, 0x61, 0x61];
        assert_eq!(compressed(&[b'a'; 60]).as_deref(), Some(&expected[..]));
        assert_eq!(decompressed(&expected, 60), Some(vec![b'a'; 60]));
    }

    #[test]
    fn what_does_not_shrink_stays() {
        assert_eq!(compressed(b""), None);
        assert_eq!(compressed(b"abcdefghijklmnopqrstuvwxyz"), None);
    }

    #[test]
    fn lengths_must_agree() {
        let form = compressed(&[b'a'; 60]).expect("it shrinks");
        for len in (0..200).filter(|&len| len != 60) {
            assert_eq!(decompressed(&form, len), None, "{len}");
        }
        for cut in 0..form.len() {
            assert_eq!(decompressed(&form[..cut], 60), None, "{cut}");
        }
    }

    #[test]
    fn nothing_is_copied_from_before_the_output() {
        assert_eq!(decompressed(&[0x00, b'a', 0x20, 0x00], 4), Some(b"aaaa".to_vec()));
        assert_eq!(decompressed(&[0x00, b'a', 0x20, 0x01], 4), None);
        assert_eq!(decompressed(&[0x20, 0x00], 3), None);
    }

    #[test]
    fn an_impossible_length_allocates_nothing() {
        let mut into = Vec::new();
        assert!(!decompress(&[0xff; 1000], 1 << 40, &mut into));
        assert_eq!(into.capacity(), 0);
    }

    #[test]
    fn neither_a_reused_table_nor_a_sparse_one_changes_anything() {
        let mut kept = Compressor::new();
        let mut into = Vec::new();
        for seed in 0..200u32 {
            let input: Vec<u8> = (0..seed * 7).map(|i| (i * i * (seed + 3) / 16) as u8 & 15).collect();
            let shrinks = kept.compress(&input, input.len().saturating_sub(4), &mut into);
            assert_eq!(shrinks.then(|| into.clone()), compressed(&input));
        }
        // When positions would no longer fit in the type, the table is cleared.
        kept.next_base = u32::MAX - 100;
        let input = [b'x'; 500];
        assert!(kept.compress(&input, 400, &mut into));
        assert_eq!(Some(into), compressed(&input));
    }

    proptest! {
        #[test]
        fn what_shrinks_comes_back(
            pieces in prop::collection::vec((0..4u8, 1..400usize, any::<u64>()), 0..20),
        ) {
            let mut input = Vec::new();
            for (kind, len, seed) in pieces {
                match kind {
                    0 => input.extend((0..len).map(|_| seed as u8)),
                    1 => input.extend((0..len).map(|i| (seed >> (i % 8 * 8)) as u8)),
                    2 => input.extend((0..len).map(|i| (seed.wrapping_mul(i as u64 | 1) >> 40) as u8)),
                    _ => {
                        let from = seed as usize % (input.len() + 1);
                        let until = (from + len).min(input.len());
                        input.extend_from_within(from..until);
                    }
                }
            }
            if let Some(form) = compressed(&input) {
                prop_assert!(form.len() + 4 <= input.len());
                prop_assert!(form.len() * MAX_RATIO >= input.len());
                prop_assert_eq!(decompressed(&form, input.len()), Some(input));
            }
        }

        #[test]
        fn anything_is_read_or_refused(input in prop::collection::vec(any::<u8>(), 0..300), len in 0..2000usize) {
            if let Some(output) = decompressed(&input, len) {
                prop_assert_eq!(output.len(), len);
            }
        }
    }
}
