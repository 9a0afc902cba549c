//! Vector instructions that not every processor has, chosen at run time.
//!
//! The program is compiled for the oldest processors of its architecture. On x86-64 that means vectors of 16 bytes, which
//! can neither shuffle bytes nor count bits. So loops over long strings exist once more, for newer processors:
//!
//! ```text
//!     widest(|| ..)           the same source, compiled again for AVX2; the compiler chooses the instructions
//!     Avx2::detect()          loops for which the compiler does not find the instructions, written by hand
//!     counting_bits(|| ..)    a loop compiled for AVX-512, which counts the bits of 64 bytes at once
//! ```
//!
//! 1. All forms of a loop give the same result. The tests of `bits.rs` and `hyperloglog/dense.rs` compare them.
//! 2. No code here uses a raw pointer. Two operations are unsafe: to call a function whose instructions have been
//!    detected, and to take an array of bytes for a vector of the same size, or the reverse.
//!
//! On aarch64 every processor has NEON, so there is nothing to choose.
#![allow(unsafe_code)]

/// Runs `work` with the widest vectors that the processor has. This applies only to code that is inlined, so the closure and
/// the functions that it calls must be `#[inline(always)]`. Their inner loops are simple `for` loops: without link-time
/// optimisation, adapters such as `map` and `array::from_fn` may stay calls.
#[inline(always)]
pub(crate) fn widest<R>(work: impl FnOnce() -> R) -> R {
    #[cfg(target_arch = "x86_64")]
    if let Some(avx2) = Avx2::detect() {
        return avx2.run(work);
    }
    work()
}

/// Runs `work` with an instruction that counts the bits of a vector, or returns `None` if the processor has no such
/// instruction. `work` must be inlined, as for [`widest`].
#[cfg(target_arch = "x86_64")]
#[inline(always)]
pub(crate) fn counting_bits<R>(work: impl FnOnce() -> R) -> Option<R> {
    #[target_feature(enable = "avx512f,avx512vpopcntdq,popcnt")]
    fn compiled_for_avx512<R>(work: impl FnOnce() -> R) -> R {
        work()
    }
    let has_them = is_x86_feature_detected!("avx512f")
        && is_x86_feature_detected!("avx512vpopcntdq")
        && Avx2::detect().is_some();
    // SAFETY: the processor has the instructions.
    has_them.then(|| unsafe { compiled_for_avx512(work) })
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
