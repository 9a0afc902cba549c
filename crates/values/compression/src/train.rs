//! Makes a dictionary from samples.
//!
//! zstd picks whole stretches of samples, with the tokens and addresses that stand in them. A dictionary would keep these after
//! their keys are deleted, and the size of a compressed guess would betray them. So only bytes stay that lie in a [`RUN`] which
//! [`SHARED_BY`] samples have.

#![allow(unsafe_code)]

use crate::codec::Effort;
use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};
use zstd_safe::zstd_sys as sys;

const RUN: usize = 8;
const SHARED_BY: u32 = 10;
/// The bytes that zstd picks, at most, and at most one of so many of the samples.
const PICKED: usize = 112 << 10;
const PICKED_PART: usize = 16;
/// Room for the tables of a dictionary.
const TABLES: usize = 1024;

/// Samples, one behind the other.
#[derive(Default)]
pub(crate) struct Samples {
    bytes: Vec<u8>,
    lengths: Vec<usize>,
}

impl Samples {
    pub fn of<'a>(samples: impl Iterator<Item = &'a [u8]> + Clone) -> Samples {
        let lengths: Vec<usize> = samples.clone().map(<[u8]>::len).collect();
        let mut bytes = Vec::with_capacity(lengths.iter().sum());
        samples.for_each(|sample| bytes.extend_from_slice(sample));
        Samples { bytes, lengths }
    }

    fn iter(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = &self.bytes[..];
        self.lengths.iter().map(move |&len| rest.split_off(..len).expect("the lengths add up"))
    }

    fn count(&self) -> u32 {
        self.lengths.len().try_into().expect("samples are bounded")
    }
}

/// Returns a dictionary, unless the samples are too few or share too little.
pub(crate) fn train(samples: &Samples) -> Option<Vec<u8>> {
    let picked = pick(samples)?;
    finish(&keep_shared(&picked, samples), samples)
}

fn parameters() -> sys::ZDICT_params_t {
    sys::ZDICT_params_t { compressionLevel: Effort::Quick.level(), notificationLevel: 0, dictID: 1 }
}

/// Returns the bytes that a call of zstd has written, unless it has failed.
fn written(mut buffer: Vec<u8>, result: usize) -> Option<Vec<u8>> {
    // An error is a small negative number.
    (result <= buffer.len()).then(|| {
        buffer.truncate(result);
        buffer
    })
}

/// Returns the stretches that are of most use, behind tables that the filter removes.
fn pick(samples: &Samples) -> Option<Vec<u8>> {
    let mut picked = vec![0; (samples.bytes.len() / PICKED_PART).clamp(TABLES, PICKED)];
    let fast_cover = sys::ZDICT_fastCover_params_t {
        k: 200,
        d: RUN as u32,
        f: 18,
        steps: 0,
        nbThreads: 1,
        splitPoint: 1.0,
        accel: 1,
        shrinkDict: 0,
        shrinkDictMaxRegression: 0,
        zParams: parameters(),
    };
    // SAFETY: each pointer comes with the length of its buffer, and the lengths of the samples add up to their bytes.
    let result = unsafe {
        sys::ZDICT_trainFromBuffer_fastCover(
            picked.as_mut_ptr().cast(),
            picked.len(),
            samples.bytes.as_ptr().cast(),
            samples.lengths.as_ptr(),
            samples.count(),
            fast_cover,
        )
    };
    written(picked, result)
}

/// Puts the tables that suit the samples before the contents of a dictionary.
fn finish(contents: &[u8], samples: &Samples) -> Option<Vec<u8>> {
    let mut dictionary = vec![0; contents.len() + TABLES];
    // SAFETY: as in `pick`.
    let result = unsafe {
        sys::ZDICT_finalizeDictionary(
            dictionary.as_mut_ptr().cast(),
            dictionary.len(),
            contents.as_ptr().cast(),
            contents.len(),
            samples.bytes.as_ptr().cast(),
            samples.lengths.as_ptr(),
            samples.count(),
            parameters(),
        )
    };
    written(dictionary, result)
}

/// Hashes a run. The table has few entries, and no core waits for it.
#[derive(Default)]
struct RunHasher(u64);

impl Hasher for RunHasher {
    fn write(&mut self, _: &[u8]) {
        unreachable!("runs are numbers");
    }

    fn write_u64(&mut self, run: u64) {
        self.0 = crate::learner::mix(run);
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

fn runs(bytes: &[u8]) -> impl Iterator<Item = u64> + '_ {
    bytes.windows(RUN).map(|run| u64::from_le_bytes(run.try_into().expect("a run has eight bytes")))
}

/// Returns the bytes that lie in a run which enough samples share.
fn keep_shared(picked: &[u8], samples: &Samples) -> Vec<u8> {
    // For each run: how many samples have it, and the last of them.
    let mut counts: HashMap<u64, (u32, u32), BuildHasherDefault<RunHasher>> =
        runs(picked).map(|run| (run, (0, 0))).collect();
    for (number, sample) in (1..).zip(samples.iter()) {
        for run in runs(sample) {
            if let Some((count, last)) = counts.get_mut(&run) {
                *count += u32::from(std::mem::replace(last, number) != number);
            }
        }
    }
    let (mut kept, mut until) = (Vec::new(), 0);
    for (at, run) in runs(picked).enumerate() {
        if counts[&run].0 >= SHARED_BY {
            kept.extend_from_slice(&picked[until.max(at)..at + RUN]);
            until = at + RUN;
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::append_frame;
    use crate::samples::{random, session, token};
    use crate::shelf::Dictionary;

    fn has(bytes: &[u8], part: &[u8]) -> bool {
        bytes.windows(part.len()).any(|window| window == part)
    }

    #[test]
    fn a_dictionary_has_what_the_samples_share_and_no_token_of_a_few() {
        // Nine values have the same token.
        let values: Vec<Vec<u8>> = (0..2000).chain([7; 8]).map(session).collect();
        let samples = Samples::of(values.iter().map(Vec::as_slice));
        let tokens_in =
            |bytes: &[u8]| (0..2000).filter(|&seed| has(bytes, &token(seed).as_bytes()[8..20])).count();
        assert!(tokens_in(&pick(&samples).expect("there are enough")) > 0, "zstd alone keeps some");

        let dictionary = train(&samples).expect("there are enough");
        assert!(has(&dictionary, br#""httpOnly":true"#));
        assert_eq!(tokens_in(&dictionary), 0);
        let other = session(5000);
        let size = append_frame(&other, Some(&Dictionary::new(&dictionary)), Effort::Quick, &mut Vec::new());
        assert!(size < other.len() / 2, "{size} of {}", other.len());
    }

    #[test]
    fn no_samples_make_the_trainer_fail() {
        let sets = [
            vec![],
            vec![vec![]; 50],
            vec![vec![0; 100]; 500],
            (0..500).map(|seed| random(seed, 100)).collect(),
        ];
        for values in sets {
            if let Some(dictionary) = train(&Samples::of(values.iter().map(Vec::as_slice))) {
                append_frame(
                    &session(1),
                    Some(&Dictionary::new(&dictionary)),
                    Effort::Thorough,
                    &mut Vec::new(),
                );
            }
        }
    }
}
