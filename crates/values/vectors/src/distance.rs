//! The inner loops: sums over two vectors of equal length, which are little-endian bytes at any address.
//!
//! 1. Every processor gives the same bits. Floats are summed in 32 lanes, which are then folded in a fixed order, and the rest of
//!    fewer than 32 elements is added one by one. Products are rounded before they are added: processors without FMA could
//!    match a fused sum only slowly, and the loops wait for memory in any case.
//! 2. The loops here are portable, and the compiler vectorises them. `avx2` has their twins, which are chosen at run time.

#[cfg(target_arch = "x86_64")]
mod avx2;

/// How the floats of a vector are stored.
pub(crate) const F32: u8 = 0;
pub(crate) const F16: u8 = 1;
pub(crate) const BF16: u8 = 2;

const LANES: usize = 32;

/// Runs the twin of a loop if the processor has its instructions.
macro_rules! prefer_avx2 {
    ($($call:tt)*) => {
        #[cfg(target_arch = "x86_64")]
        if let Some(avx2) = avx2::Avx2::detect() {
            return avx2.$($call)*;
        }
    };
}

/// Returns the sum of the squared differences if `L2`, and otherwise of the products.
#[inline]
pub(crate) fn floats<const TYPE: u8, const L2: bool>(a: &[u8], b: &[u8]) -> f32 {
    prefer_avx2!(floats::<TYPE, L2>(a, b));
    portable_floats::<TYPE, L2>(a, b)
}

/// The same for 64-bit floats.
pub(crate) fn doubles<const L2: bool>(a: &[u8], b: &[u8]) -> f64 {
    prefer_avx2!(doubles::<L2>(a, b));
    portable_doubles::<L2>(a, b)
}

/// The same for at most 65,536 integers of one byte.
#[inline]
pub(crate) fn bytes<const SIGNED: bool, const L2: bool>(a: &[u8], b: &[u8]) -> i64 {
    prefer_avx2!(bytes::<SIGNED, L2>(a, b));
    portable_bytes::<SIGNED, L2>(a, b)
}

/// Returns how many bits differ. The lengths are multiples of eight.
#[inline]
pub(crate) fn differing_bits(a: &[u8], b: &[u8]) -> u32 {
    prefer_avx2!(differing_bits(a, b));
    portable_differing_bits(a, b)
}

/// Asks the processor to load these bytes into its cache.
#[inline(always)]
pub(crate) fn prefetch<T>(_items: &[T]) {
    #[cfg(target_arch = "x86_64")]
    avx2::prefetch(_items);
}

const fn size_of_float(kind: u8) -> usize {
    if kind == F32 { 4 } else { 2 }
}

/// Reads a finite float from the beginning of `bytes`.
#[inline(always)]
pub(crate) fn float<const TYPE: u8>(bytes: &[u8]) -> f32 {
    let low = u32::from(u16::from_le_bytes([bytes[0], bytes[1]]));
    match TYPE {
        F32 => f32::from_le_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]),
        // The factor, 2 to the power of 112, is the difference between the biases of the exponents.
        F16 => f32::from_bits((low & 0x8000) << 16 | (low & 0x7fff) << 13) * f32::from_bits(239 << 23),
        _ => f32::from_bits(low << 16),
    }
}

#[inline(always)]
fn term<T, const L2: bool>(a: T, b: T) -> T
where
    T: Copy + std::ops::Sub<Output = T> + std::ops::Mul<Output = T>,
{
    if L2 { (a - b) * (a - b) } else { a * b }
}

fn portable_floats<const TYPE: u8, const L2: bool>(a: &[u8], b: &[u8]) -> f32 {
    let size = size_of_float(TYPE);
    let mut sums = [0f32; LANES];
    for (a, b) in a.chunks_exact(LANES * size).zip(b.chunks_exact(LANES * size)) {
        for (lane, sum) in sums.iter_mut().enumerate() {
            *sum += term::<f32, L2>(float::<TYPE>(&a[lane * size..]), float::<TYPE>(&b[lane * size..]));
        }
    }
    for half in [16, 8, 4, 2, 1] {
        for lane in 0..half {
            sums[lane] += sums[lane + half];
        }
    }
    add_rest::<TYPE, L2>(sums[0], a, b)
}

/// Adds the elements that fill no row of lanes.
#[inline(always)]
fn add_rest<const TYPE: u8, const L2: bool>(mut sum: f32, a: &[u8], b: &[u8]) -> f32 {
    let size = size_of_float(TYPE);
    let mut at = a.len() - a.len() % (LANES * size);
    while at < a.len() {
        sum += term::<f32, L2>(float::<TYPE>(&a[at..]), float::<TYPE>(&b[at..]));
        at += size;
    }
    sum
}

#[inline(always)]
fn portable_doubles<const L2: bool>(a: &[u8], b: &[u8]) -> f64 {
    let ((a, a_rest), (b, b_rest)) =
        (a.as_chunks::<8>().0.as_chunks::<16>(), b.as_chunks::<8>().0.as_chunks::<16>());
    let mut sums = [0f64; 16];
    for (a, b) in a.iter().zip(b) {
        for lane in 0..16 {
            sums[lane] += term::<f64, L2>(f64::from_le_bytes(a[lane]), f64::from_le_bytes(b[lane]));
        }
    }
    for ((sum, a), b) in sums.iter_mut().zip(a_rest).zip(b_rest) {
        *sum += term::<f64, L2>(f64::from_le_bytes(*a), f64::from_le_bytes(*b));
    }
    sums.iter().sum()
}

#[inline(always)]
fn portable_bytes<const SIGNED: bool, const L2: bool>(a: &[u8], b: &[u8]) -> i64 {
    let widen = |byte: u8| if SIGNED { i32::from(byte as i8) } else { i32::from(byte) };
    let mut total = 0;
    // So many terms fit into 32 bits.
    for (a, b) in a.chunks(1 << 14).zip(b.chunks(1 << 14)) {
        let mut sum = 0i32;
        for (&a, &b) in a.iter().zip(b) {
            sum = sum.wrapping_add(term::<i32, L2>(widen(a), widen(b)));
        }
        total += i64::from(sum);
    }
    total
}

#[inline(always)]
fn portable_differing_bits(a: &[u8], b: &[u8]) -> u32 {
    let mut count = 0u32;
    for (a, b) in a.as_chunks().0.iter().zip(b.as_chunks().0) {
        count = count.wrapping_add((u64::from_le_bytes(*a) ^ u64::from_le_bytes(*b)).count_ones());
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;
    use crate::{Element, Metric, Space};

    fn same_floats<const TYPE: u8>(a: &[u8], b: &[u8]) {
        assert_eq!(floats::<TYPE, true>(a, b).to_bits(), portable_floats::<TYPE, true>(a, b).to_bits());
        assert_eq!(floats::<TYPE, false>(a, b).to_bits(), portable_floats::<TYPE, false>(a, b).to_bits());
    }

    fn same_bytes(a: &[u8], b: &[u8]) {
        assert_eq!(bytes::<true, true>(a, b), portable_bytes::<true, true>(a, b));
        assert_eq!(bytes::<true, false>(a, b), portable_bytes::<true, false>(a, b));
        assert_eq!(bytes::<false, true>(a, b), portable_bytes::<false, true>(a, b));
        assert_eq!(bytes::<false, false>(a, b), portable_bytes::<false, false>(a, b));
    }

    #[test]
    fn both_forms_of_each_loop_give_the_same_bits() {
        let mut random = Random(1);
        for dimensions in (1..140).chain([384, 1537]) {
            let mut pair = |element| {
                let space = Space::new(element, Metric::L2, dimensions).unwrap();
                [(); 2].map(|()| {
                    let values: Vec<f64> = (0..dimensions).map(|_| random.signed().powi(5)).collect();
                    space.from_values(&values).unwrap().blob().to_vec()
                })
            };
            let [a, b] = pair(Element::Float32);
            same_floats::<F32>(&a, &b);
            same_bytes(&a, &b);
            let [a, b] = pair(Element::Float16);
            same_floats::<F16>(&a, &b);
            let [a, b] = pair(Element::BFloat16);
            same_floats::<BF16>(&a, &b);
            let [a, b] = pair(Element::Float64);
            assert_eq!(doubles::<true>(&a, &b), portable_doubles::<true>(&a, &b));
        }
        assert_eq!(differing_bits(&[0x0f; 72], &[0x1e; 72]), 144);
        assert_eq!(portable_differing_bits(&[0x0f; 72], &[0x1e; 72]), 144);
        same_bytes(&[255; 65_536], &[255; 65_536]);
        same_bytes(&[127; 65_536], &[128; 65_536]);
    }
}
