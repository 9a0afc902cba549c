//! Vector instructions that not every processor has, chosen at run time.
//!
//! The program is compiled for the oldest processors of its architecture. On x86-64 that means vectors of 16 bytes, which
//! can neither shuffle bytes nor count bits. So loops over long strings exist once more, for processors with AVX2:
//!
//! ```text
//!     widest(|| ..)    the same source, compiled twice; the compiler chooses the instructions
//!     Avx2::detect()   loops for which the compiler does not find the instructions, written by hand
//! ```
//!
//! 1. Both forms of a loop give the same result. The tests of `bits.rs` and `hyperloglog/dense.rs` compare them.
//! 2. No code here uses a raw pointer. Two operations are unsafe: to call a function that needs AVX2, for which an [`Avx2`]
//!    is the proof, and to take an array of bytes for a vector of the same size, or the reverse.
//!
//! On aarch64 every processor has NEON, so there is nothing to choose.
#![allow(unsafe_code)]

/// Runs `work` with the widest vectors that the processor has. This applies only to code that is inlined, so the closure and
/// the functions that it calls must be `#[inline(always)]`. Their inner loops are plain `for` loops: without link-time
/// optimisation, adapters such as `map` and `array::from_fn` may stay calls.
#[inline(always)]
pub(crate) fn widest<R>(work: impl FnOnce() -> R) -> R {
    #[cfg(target_arch = "x86_64")]
    if let Some(avx2) = Avx2::detect() {
        return avx2.run(work);
    }
    work()
}

/// The proof that the processor has AVX2 and POPCNT.
#[cfg(target_arch = "x86_64")]
#[derive(Clone, Copy)]
pub(crate) struct Avx2(());

#[cfg(target_arch = "x86_64")]
impl Avx2 {
    /// Returns the proof, if the processor has these instructions. The standard library asks the processor once.
    #[inline]
    pub(crate) fn detect() -> Option<Avx2> {
        (is_x86_feature_detected!("avx2") && is_x86_feature_detected!("popcnt")).then_some(Avx2(()))
    }

    #[inline(always)]
    fn run<R>(self, work: impl FnOnce() -> R) -> R {
        #[target_feature(enable = "avx2,popcnt")]
        fn compiled_for_avx2<R>(work: impl FnOnce() -> R) -> R {
            work()
        }
        // SAFETY: `self` proves that the processor has the instructions.
        unsafe { compiled_for_avx2(work) }
    }

    /// Raises each of the `numbers` to its counterpart in `packed`, which has numbers of six bits, lowest bits first.
    pub(crate) fn raise_to_packed(self, numbers: &mut [[u8; 32]], packed: &[[u8; 24]]) {
        // SAFETY: as in `run`.
        unsafe { avx2::raise_to_packed(numbers, packed) }
    }

    /// Adds to `counts` how often each number occurs. Numbers above 63 are not counted.
    pub(crate) fn tally(self, numbers: &[[u8; 32]], counts: &mut [u32; 64]) {
        // SAFETY: as in `run`.
        unsafe { avx2::tally(numbers, counts) }
    }
}

#[cfg(target_arch = "x86_64")]
mod avx2;
