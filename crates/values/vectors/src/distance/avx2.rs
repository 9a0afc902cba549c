//! The inner loops for x86-64 with AVX2. Each gives the same bits as its portable twin, and a test compares them.
//!
//! No code here reads through a raw pointer. Three operations are unsafe: to call a function that needs AVX2, for which an
//! [`Avx2`] is the proof, to take an array for a vector of the same size or the reverse, and to prefetch.
#![allow(unsafe_code)]

use super::{
    F16, F32, LANES, add_rest, portable_bytes, portable_differing_bits, portable_doubles, size_of_float,
};
use std::arch::x86_64::*;
use std::mem::transmute;

/// The proof that the processor has AVX2, F16C and POPCNT.
#[derive(Clone, Copy)]
pub(super) struct Avx2(());

impl Avx2 {
    /// Returns the proof, if the processor has these instructions. The standard library asks the processor once.
    #[inline(always)]
    pub fn detect() -> Option<Avx2> {
        let has = is_x86_feature_detected!("avx2") && is_x86_feature_detected!("f16c");
        (has && is_x86_feature_detected!("popcnt")).then_some(Avx2(()))
    }

    #[inline(always)]
    pub fn floats<const TYPE: u8, const L2: bool>(self, a: &[u8], b: &[u8]) -> f32 {
        // SAFETY: `self` proves that the processor has the instructions.
        unsafe { floats::<TYPE, L2>(a, b) }
    }

    #[inline(always)]
    pub fn doubles<const L2: bool>(self, a: &[u8], b: &[u8]) -> f64 {
        // SAFETY: as in `floats`.
        unsafe { doubles::<L2>(a, b) }
    }

    #[inline(always)]
    pub fn bytes<const SIGNED: bool, const L2: bool>(self, a: &[u8], b: &[u8]) -> i64 {
        // SAFETY: as in `floats`.
        unsafe { bytes::<SIGNED, L2>(a, b) }
    }

    #[inline(always)]
    pub fn differing_bits(self, a: &[u8], b: &[u8]) -> u32 {
        // SAFETY: as in `floats`.
        unsafe { differing_bits(a, b) }
    }
}

#[inline(always)]
pub(super) fn prefetch<T>(items: &[T]) {
    let mut at = 0;
    while at < size_of_val(items) {
        // SAFETY: every x86-64 processor has the instruction, which changes nothing that a program can see.
        unsafe { _mm_prefetch::<_MM_HINT_T0>(items.as_ptr().cast::<i8>().wrapping_add(at)) };
        at += 64;
    }
}

#[inline(always)]
fn load_16(bytes: &[u8]) -> __m128i {
    // SAFETY: both have the same size, and any bits are valid in both.
    unsafe { transmute::<[u8; 16], __m128i>(*bytes.first_chunk().expect("the caller has counted")) }
}

#[inline(always)]
fn load_32(bytes: &[u8]) -> __m256 {
    // SAFETY: as in `load_16`.
    unsafe { transmute::<[u8; 32], __m256>(*bytes.first_chunk().expect("the caller has counted")) }
}

#[target_feature(enable = "avx2,f16c")]
fn floats<const TYPE: u8, const L2: bool>(a: &[u8], b: &[u8]) -> f32 {
    let size = size_of_float(TYPE);
    // Macros and not closures, so that builds with little optimisation have no calls in the loop.
    macro_rules! load {
        ($bytes:expr) => {
            match TYPE {
                F32 => load_32($bytes),
                F16 => _mm256_cvtph_ps(load_16($bytes)),
                _ => _mm256_castsi256_ps(_mm256_slli_epi32::<16>(_mm256_cvtepu16_epi32(load_16($bytes)))),
            }
        };
    }
    let mut sums = [_mm256_setzero_ps(); 4];
    let (mut a_left, mut b_left) = (a, b);
    while a_left.len() >= LANES * size && b_left.len() >= LANES * size {
        macro_rules! add {
            ($($part:literal)*) => {$(
                let (a, b) = (load!(&a_left[$part * 8 * size..]), load!(&b_left[$part * 8 * size..]));
                let (a, b) = if L2 { (_mm256_sub_ps(a, b), _mm256_sub_ps(a, b)) } else { (a, b) };
                sums[$part] = _mm256_add_ps(sums[$part], _mm256_mul_ps(a, b));
            )*};
        }
        add!(0 1 2 3);
        (a_left, b_left) = (&a_left[LANES * size..], &b_left[LANES * size..]);
    }
    let eight = _mm256_add_ps(_mm256_add_ps(sums[0], sums[2]), _mm256_add_ps(sums[1], sums[3]));
    let four = _mm_add_ps(_mm256_castps256_ps128(eight), _mm256_extractf128_ps::<1>(eight));
    let two = _mm_add_ps(four, _mm_movehl_ps(four, four));
    add_rest::<TYPE, L2>(_mm_cvtss_f32(_mm_add_ss(two, _mm_movehdup_ps(two))), a, b)
}

#[target_feature(enable = "avx2")]
fn doubles<const L2: bool>(a: &[u8], b: &[u8]) -> f64 {
    portable_doubles::<L2>(a, b)
}

#[target_feature(enable = "avx2")]
fn bytes<const SIGNED: bool, const L2: bool>(mut a: &[u8], mut b: &[u8]) -> i64 {
    // A lane gets an eighth of at most 65,536 terms, which are below 65,536. So it does not overflow.
    let mut sums = _mm256_setzero_si256();
    while a.len() >= 32 && b.len() >= 32 {
        macro_rules! add {
            ($($at:literal)*) => {$(
                let (x, y) = (load_16(&a[$at..]), load_16(&b[$at..]));
                let (x, y) = match SIGNED {
                    true => (_mm256_cvtepi8_epi16(x), _mm256_cvtepi8_epi16(y)),
                    false => (_mm256_cvtepu8_epi16(x), _mm256_cvtepu8_epi16(y)),
                };
                let (x, y) = if L2 { (_mm256_sub_epi16(x, y), _mm256_sub_epi16(x, y)) } else { (x, y) };
                sums = _mm256_add_epi32(sums, _mm256_madd_epi16(x, y));
            )*};
        }
        add!(0 16);
        (a, b) = (&a[32..], &b[32..]);
    }
    let low = _mm256_cvtepi32_epi64(_mm256_castsi256_si128(sums));
    let four = _mm256_add_epi64(low, _mm256_cvtepi32_epi64(_mm256_extracti128_si256::<1>(sums)));
    // SAFETY: as in `load_16`.
    let four = unsafe { transmute::<__m256i, [i64; 4]>(four) };
    let sum = four[0] + four[1] + four[2] + four[3];
    if a.is_empty() {
        return sum;
    }
    sum + portable_bytes::<SIGNED, L2>(a, b)
}

#[target_feature(enable = "avx2,popcnt")]
fn differing_bits(a: &[u8], b: &[u8]) -> u32 {
    portable_differing_bits(a, b)
}
