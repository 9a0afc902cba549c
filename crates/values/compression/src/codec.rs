//! Compresses bytes to a zstd frame, and back.
//!
//! 1. A frame has no magic number, length, checksum or name of its dictionary. Its owner keeps the length and the dictionary.
//! 2. Each thread has one context for each direction, from its first use on. A result depends only on the arguments.
//! 3. Costs are estimates from lengths, so that the simulator can repeat a run.

use crate::shelf::Dictionary;
use crate::time::measured;
use std::cell::RefCell;
use zstd_safe::{CCtx, CParameter, DCtx, DParameter, FrameFormat};

/// Shorter values are not worth an attempt.
pub const SHORTEST: usize = 64;
/// Longer values would hold a core up for more than a millisecond.
pub const LONGEST: usize = 256 << 10;

/// The bytes that its owner keeps beside a frame, about.
const BESIDE: usize = 4;
/// After so many failures in a row, bytes that look random are not tried, except for one of [`PROBED`].
const DOUBTS: u32 = 8;
const PROBED: u32 = 256;

thread_local! {
    static COMPRESSING: RefCell<CCtx<'static>> = RefCell::new(compressing());
    static DECOMPRESSING: RefCell<DCtx<'static>> = RefCell::new(decompressing());
}

fn compressing() -> CCtx<'static> {
    let mut context = CCtx::create();
    let bare = [
        CParameter::Format(FrameFormat::Magicless),
        CParameter::ContentSizeFlag(false),
        CParameter::DictIdFlag(false),
    ];
    for parameter in bare {
        context.set_parameter(parameter).expect("zstd has this parameter");
    }
    context
}

fn decompressing() -> DCtx<'static> {
    let mut context = DCtx::create();
    context.set_parameter(DParameter::Format(FrameFormat::Magicless)).expect("zstd has this parameter");
    context
}

/// How hard the codec tries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effort {
    /// The usual one.
    #[default]
    Quick,
    /// For copies, as from a file, that do not fit because their dictionary is another one. They get a little smaller. For some
    /// values the higher level is the worse one, so both are tried.
    Thorough,
}

impl Effort {
    pub(crate) fn level(self) -> i32 {
        match self {
            Effort::Quick => 1,
            Effort::Thorough => 4,
        }
    }

    /// Returns about how many nanoseconds it takes to compress so many bytes.
    fn ns(self, len: usize) -> u64 {
        let for_a_byte = match self {
            Effort::Quick => 6,
            Effort::Thorough => 15,
        };
        3_000 + for_a_byte * len as u64
    }
}

/// Returns about how many nanoseconds it takes to decompress to so many bytes.
#[inline]
pub fn decompression_ns(len: usize) -> u64 {
    600 + len as u64 * 3 / 2
}

/// Compresses one value after the other, and learns from its failures.
#[derive(Debug, Default)]
pub struct Compressor {
    /// Whether every value is compressed, even if it grows. This is for tests.
    pub is_forced: bool,
    /// How many values that looked random have come since the last one of them has shrunk.
    doubts: u32,
    /// About how many nanoseconds it has worked. Its owner may add other work.
    pub cost_ns: u64,
}

impl Compressor {
    /// Returns whether a value of this length is worth an attempt.
    #[inline]
    pub fn takes(&self, len: usize) -> bool {
        (SHORTEST..=LONGEST).contains(&len) || self.is_forced && len <= LONGEST
    }

    /// Appends the frame of a value, if that saves an eighth. Returns whether it has.
    pub fn compress(
        &mut self,
        uncompressed: &[u8],
        dictionary: Option<&Dictionary>,
        effort: Effort,
        into: &mut Vec<u8>,
    ) -> bool {
        if !self.takes(uncompressed.len()) {
            return false;
        }
        let is_doubted = !self.is_forced && looks_random(uncompressed);
        self.cost_ns += 100;
        self.doubts = self.doubts.wrapping_add(is_doubted.into());
        if is_doubted && self.doubts > DOUBTS && !self.doubts.is_multiple_of(PROBED) {
            return false;
        }
        let (before, cost_ns) = (into.len(), effort.ns(uncompressed.len()));
        self.cost_ns += cost_ns;
        let len = measured(cost_ns, || append_shortest(uncompressed, dictionary, effort, into));
        let has_shrunk = self.is_forced || len + BESIDE <= uncompressed.len() - uncompressed.len() / 8;
        if !has_shrunk {
            into.truncate(before);
        } else if is_doubted {
            self.doubts = 0;
        }
        has_shrunk
    }
}

/// Appends the shortest frame that an effort finds, and returns its length.
fn append_shortest(
    uncompressed: &[u8],
    dictionary: Option<&Dictionary>,
    effort: Effort,
    into: &mut Vec<u8>,
) -> usize {
    let (before, quick) = (into.len(), append_frame(uncompressed, dictionary, Effort::Quick, into));
    if effort == Effort::Thorough {
        match append_frame(uncompressed, dictionary, effort, into) < quick {
            true => drop(into.drain(before..before + quick)),
            false => into.truncate(before + quick),
        }
    }
    into.len() - before
}

/// Appends a frame at the level of an effort, and returns its length.
pub(crate) fn append_frame(
    uncompressed: &[u8],
    dictionary: Option<&Dictionary>,
    effort: Effort,
    into: &mut Vec<u8>,
) -> usize {
    into.reserve(zstd_safe::compress_bound(uncompressed.len()));
    let mut behind = std::io::Cursor::new(into);
    behind.set_position(behind.get_ref().len() as u64);
    let result = COMPRESSING.with_borrow_mut(|context| {
        context.set_parameter(CParameter::CompressionLevel(effort.level()))?;
        let Some(dictionary) = dictionary else { return context.compress2(&mut behind, uncompressed) };
        context.ref_cdict(dictionary.for_compression(effort))?;
        let result = context.compress2(&mut behind, uncompressed);
        // The context must not keep a dictionary that has been retired.
        context.disable_dictionary().and(result)
    });
    result.unwrap_or_else(|code| panic!("zstd cannot compress: {}", zstd_safe::get_error_name(code)))
}

/// Replaces the contents of a vector by the `len` bytes that a frame stands for.
///
/// # Panics
/// Panics if the frame is not what [`Compressor::compress`] has made of so many bytes with this dictionary.
pub fn decompress(frame: &[u8], dictionary: Option<&Dictionary>, len: usize, into: &mut Vec<u8>) {
    into.clear();
    into.reserve_exact(len);
    let result = measured(decompression_ns(len), || {
        DECOMPRESSING.with_borrow_mut(|context| match dictionary {
            Some(dictionary) => context.decompress_using_ddict(into, frame, dictionary.for_decompression()),
            None => context.decompress(into, frame),
        })
    });
    assert_eq!(result.map_err(zstd_safe::get_error_name), Ok(len), "a compressed value in memory is damaged");
}

/// Returns whether some runs of the bytes have about as many different ones as random bytes would.
pub(crate) fn looks_random(bytes: &[u8]) -> bool {
    const RUN: usize = 16;
    /// A little below the usual number of different bytes in so many random runs.
    const DIFFERENT: [usize; 17] =
        [1, 14, 27, 40, 52, 63, 73, 83, 92, 101, 109, 117, 124, 131, 137, 143, 149];
    let runs = (bytes.len() / RUN).min(DIFFERENT.len() - 1);
    let mut seen = [false; 256];
    for run in bytes.chunks_exact((bytes.len() / runs.max(1)).max(RUN)).take(runs) {
        run[..RUN].iter().for_each(|&byte| seen[usize::from(byte)] = true);
    }
    seen.iter().filter(|&&is_seen| is_seen).count() >= DIFFERENT[runs]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::{random, session};

    #[test]
    fn a_frame_is_appended_and_gives_the_bytes_back() {
        let uncompressed: Vec<u8> = (0..40).flat_map(session).collect();
        for effort in [Effort::Quick, Effort::Thorough] {
            let (mut stored, mut back) = (b"head".to_vec(), b"old".to_vec());
            assert!(Compressor::default().compress(&uncompressed, None, effort, &mut stored));
            assert!(stored.starts_with(b"head") && stored.len() < uncompressed.len() / 3);
            decompress(&stored[4..], None, uncompressed.len(), &mut back);
            assert_eq!(back, uncompressed);
        }
    }

    #[test]
    fn a_thorough_frame_is_never_longer_than_a_quick_one() {
        let words = |count: u64| {
            (0..count).flat_map(|word| format!("{:x} ", word * word % 4999).into_bytes()).collect()
        };
        let values: Vec<Vec<u8>> =
            (1..60).flat_map(|n| [words(n * 40), (0..n).flat_map(session).collect()]).collect();
        let len = |uncompressed: &[u8], effort| append_shortest(uncompressed, None, effort, &mut Vec::new());
        assert!(
            values
                .iter()
                .all(|uncompressed| len(uncompressed, Effort::Thorough) <= len(uncompressed, Effort::Quick))
        );
        assert!(
            values
                .iter()
                .any(|uncompressed| len(uncompressed, Effort::Thorough) < len(uncompressed, Effort::Quick))
        );
    }

    #[test]
    fn a_forced_compressor_takes_empty_and_random_values() {
        let mut compressor = Compressor { is_forced: true, ..Compressor::default() };
        for uncompressed in [vec![], vec![1], random(1, 5000)] {
            let (mut stored, mut back) = (Vec::new(), Vec::new());
            assert!(compressor.compress(&uncompressed, None, Effort::Quick, &mut stored));
            decompress(&stored, None, uncompressed.len(), &mut back);
            assert_eq!(back, uncompressed);
        }
    }

    #[test]
    fn random_values_soon_cost_no_attempts_and_others_between_them_still_shrink() {
        let (mut compressor, mut stored) = (Compressor::default(), Vec::new());
        for seed in 0..2000 {
            assert!(!compressor.compress(&random(seed, 1000), None, Effort::Quick, &mut stored));
        }
        assert!(stored.is_empty() && compressor.cost_ns < 2000 * Effort::Quick.ns(1000) / 20);
        assert!(compressor.compress(&session(1).repeat(4), None, Effort::Quick, &mut stored));
    }

    #[test]
    fn random_bytes_that_repeat_are_tried_again_once_one_has_shrunk() {
        let mut compressor = Compressor { doubts: DOUBTS, ..Compressor::default() };
        let shrinks = |seed: &u64| {
            compressor.compress(&random(*seed, 700).repeat(5), None, Effort::Quick, &mut Vec::new())
        };
        assert!((0..1000).filter(shrinks).count() >= 1000 - PROBED as usize);
    }

    #[test]
    #[should_panic(expected = "damaged")]
    fn a_damaged_frame_is_no_value() {
        let (uncompressed, mut stored) = (session(1).repeat(4), Vec::new());
        Compressor::default().compress(&uncompressed, None, Effort::Quick, &mut stored);
        decompress(&stored[..stored.len() - 1], None, uncompressed.len(), &mut Vec::new());
    }
}
