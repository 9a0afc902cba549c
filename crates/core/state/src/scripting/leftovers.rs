//! What scripts leave for later ones on all cores: the settings of `cjson`, and a sequence of `math.random` that they have seeded.
//!
//! As in Valkey, scripts and functions have separate settings and one sequence. A script takes the sequence away while it draws from
//! it, so that no two scripts get the same numbers.

use std::sync::atomic::Ordering::{AcqRel, Acquire, Release};
use std::sync::atomic::{AtomicI32, AtomicU64};

/// The settings of `cjson`. All are 0 by default.
type Json = [i32; 10];

/// The state of a sequence has 48 bits. This bit says that there is one.
const IS_SEEDED: u64 = 1 << 63;

/// The leftovers of a node.
#[derive(Debug, Default)]
pub struct Leftovers {
    /// The settings of scripts, and those of functions.
    json: [[AtomicI32; 10]; 2],
    sequence: AtomicU64,
}

impl Leftovers {
    /// Returns the settings of `cjson`.
    #[inline]
    pub fn json(&self, of_functions: bool) -> Json {
        self.json[usize::from(of_functions)].each_ref().map(|setting| setting.load(Acquire))
    }

    /// Stores those settings that differ between `before` and `after`. Other cores may change the others meanwhile.
    pub fn change_json(&self, of_functions: bool, before: Json, after: Json) {
        for at in (0..before.len()).filter(|&at| before[at] != after[at]) {
            self.json[usize::from(of_functions)][at].store(after[at], Release);
        }
    }

    /// Gives all settings their defaults.
    pub fn reset_json(&self, of_functions: bool) {
        self.change_json(of_functions, self.json(of_functions), Json::default());
    }

    /// Returns whether there is a seeded sequence that no script has taken.
    #[inline]
    pub fn has_sequence(&self) -> bool {
        self.sequence.load(Acquire) != 0
    }

    /// Takes the state of that sequence.
    pub fn take_sequence(&self) -> Option<u64> {
        let stored = self.sequence.swap(0, AcqRel);
        (stored != 0).then_some(stored & !IS_SEEDED)
    }

    /// Leaves the state of a sequence for the next script.
    pub fn put_sequence(&self, state: u64) {
        self.sequence.store(state | IS_SEEDED, Release);
    }
}
