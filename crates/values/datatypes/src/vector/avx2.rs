//! Loops over the registers of HyperLogLogs, in AVX2 instructions. Their portable twins are in `hyperloglog/dense.rs`.

use std::arch::x86_64::*;
use std::mem::transmute;

/// See [`Avx2::raise_to_packed`](super::Avx2::raise_to_packed).
#[target_feature(enable = "avx2")]
pub(super) fn raise_to_packed(numbers: &mut [[u8; 32]], packed: &[[u8; 24]]) {
    // A shuffle stays within each half of a vector. The upper half is loaded from byte 8, and its bytes begin at 12.
    let spread = load(&[
        0, 1, 1, 2, 3, 4, 4, 5, 6, 7, 7, 8, 9, 10, 10, 11, //
        4, 5, 5, 6, 7, 8, 8, 9, 10, 11, 11, 12, 13, 14, 14, 15,
    ]);
    for (numbers, packed) in numbers.iter_mut().zip(packed) {
        let halves = _mm256_set_m128i(load_half(packed.last_chunk()), load_half(packed.first_chunk()));
        // Each 16 bits get two numbers: in turn in their bits 0 to 11, and 4 to 15. The product moves the first kind up by 4.
        let pairs = _mm256_shuffle_epi8(halves, spread);
        let pairs = _mm256_mullo_epi16(pairs, _mm256_set1_epi32(0x0001_0010));
        let first = _mm256_and_si256(_mm256_srli_epi16::<4>(pairs), _mm256_set1_epi16(0x003F));
        let second = _mm256_and_si256(_mm256_srli_epi16::<2>(pairs), _mm256_set1_epi16(0x3F00));
        *numbers = bytes_of(_mm256_max_epu8(load(numbers), _mm256_or_si256(first, second)));
    }
}

/// See [`Avx2::tally`](super::Avx2::tally). Registers have few different numbers, so each number between the least and the
/// greatest is compared with all registers.
#[target_feature(enable = "avx2")]
pub(super) fn tally(numbers: &[[u8; 32]], counts: &mut [u32; 64]) {
    /// The vectors of a block. A counter is one byte, so they are fewer than 256.
    const BLOCK: usize = 64;
    /// How many numbers are counted in one pass over a block.
    const AT_ONCE: usize = 4;
    let zeros = _mm256_setzero_si256();
    for block in numbers.chunks(BLOCK) {
        let (least, greatest) = bounds(block);
        for first in (least..greatest.min(63) + 1).step_by(AT_ONCE) {
            let mut counters = [zeros; AT_ONCE];
            for row in block {
                let row = load(row);
                for (i, counter) in counters.iter_mut().enumerate() {
                    // Equal bytes give -1.
                    let equal = _mm256_cmpeq_epi8(row, _mm256_set1_epi8(first as i8 + i as i8));
                    *counter = _mm256_sub_epi8(*counter, equal);
                }
            }
            for (count, counter) in counts[usize::from(first)..].iter_mut().zip(counters) {
                // Each quarter of the vector gets the sum of its bytes, which fits into 16 bits.
                let sums = bytes_of(_mm256_sad_epu8(counter, zeros));
                for sum in sums.as_chunks::<8>().0 {
                    *count += u32::from(u16::from_le_bytes([sum[0], sum[1]]));
                }
            }
        }
    }
}

/// Returns the least and the greatest number.
#[target_feature(enable = "avx2")]
#[inline]
fn bounds(block: &[[u8; 32]]) -> (u8, u8) {
    let (mut least, mut greatest) = (_mm256_set1_epi8(-1), _mm256_setzero_si256());
    for row in block {
        least = _mm256_min_epu8(least, load(row));
        greatest = _mm256_max_epu8(greatest, load(row));
    }
    let mut bounds = (u8::MAX, 0);
    for number in &bytes_of(least) {
        bounds.0 = bounds.0.min(*number);
    }
    for number in &bytes_of(greatest) {
        bounds.1 = bounds.1.max(*number);
    }
    bounds
}

#[inline(always)]
fn load(bytes: &[u8; 32]) -> __m256i {
    // SAFETY: both types have the same size, and any bits are a value of them.
    unsafe { transmute(*bytes) }
}

#[inline(always)]
fn load_half(bytes: Option<&[u8; 16]>) -> __m128i {
    // SAFETY: as in `load`.
    unsafe { transmute(*bytes.expect("there are more than 16 bytes")) }
}

#[inline(always)]
fn bytes_of(vector: __m256i) -> [u8; 32] {
    // SAFETY: as in `load`.
    unsafe { transmute(vector) }
}
