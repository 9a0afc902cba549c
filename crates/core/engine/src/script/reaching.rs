//! Which scripts begin with all keys of the node, on a node with several cores.
//!
//! A script that has only its own core must be ready to be undone, and some changes need a copy of the whole value for that
//! (`undo.rs`). For a large value that takes longer than to get all keys. But with all keys, a long script stops every core. Therefore:
//!
//! 1. A script that has used keys of other cores begins with all keys from then on. So does a function whose library may keep state.
//! 2. A script that has copied large values and was short begins with all keys, until one of its calls is long.
//! 3. Other scripts copy large values. Copies for short scripts are wasted, so a core allows only [`PER_MS`] of them.
//! 4. A script that could not end with borrowed slots takes all keys where it would borrow slots. If it was only too long,
//!    that holds until one of its calls is short.

use std::collections::HashMap;

/// Bytes of large values that one script may copy. Its patches have the same limit.
pub const MOST: usize = 128 << 20;
/// Bytes that short scripts may copy in each millisecond, on average.
const PER_MS: usize = 16 << 10;

/// Why a script needs all keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Why {
    /// The script uses keys of other cores, or all keys.
    OtherKeys,
    /// The script changes values that are not worth copying.
    LargeValues,
    /// The script has borrowed slots, and does not end within its first step.
    TakesLong,
    /// The script is a function whose library may keep state.
    KeepsState,
}

/// What a core has learned about scripts.
#[derive(Default)]
pub struct Reaching {
    /// By SHA-1, or by the name of a function in lower case.
    by_name: HashMap<Vec<u8>, Why>,
    /// The same for scripts that borrow no slots.
    not_borrowing: HashMap<Vec<u8>, Why>,
    /// Bytes that were copied in vain and still count, and when that was computed.
    wasted: usize,
    wasted_at_ms: u64,
}

impl Reaching {
    /// Whether a script begins with all keys. `name` is not called unless some script does.
    pub fn has(&self, name: impl FnOnce() -> Vec<u8>) -> bool {
        !self.by_name.is_empty() && self.by_name.contains_key(&name())
    }

    /// Whether a script may borrow the slots of its keys. `name` is not called unless some script may not.
    pub fn may_borrow(&self, name: impl FnOnce() -> Vec<u8>) -> bool {
        if self.by_name.is_empty() && self.not_borrowing.is_empty() {
            return true;
        }
        let name = name();
        !self.by_name.contains_key(&name) && !self.not_borrowing.contains_key(&name)
    }

    /// Returns how many bytes of large values a script may copy.
    pub fn allowance(&mut self, now_ms: u64) -> usize {
        let passed_ms = now_ms.saturating_sub(std::mem::replace(&mut self.wasted_at_ms, now_ms));
        self.wasted = self.wasted.saturating_sub((passed_ms as usize).saturating_mul(PER_MS));
        MOST.saturating_sub(self.wasted)
    }

    /// Lets a script begin with all keys from here on. It has copied so many bytes of large values in vain.
    pub fn remember(&mut self, name: Vec<u8>, why: Why, copied: usize) {
        self.wasted += copied;
        self.by_name.insert(name, why);
    }

    /// Does the same as [`Reaching::remember`] for calls that would borrow slots.
    pub fn remember_for_loans(&mut self, name: Vec<u8>, why: Why, copied: usize) {
        self.wasted += copied;
        self.not_borrowing.insert(name, why);
    }

    /// A script was short. `name` is not called unless some script borrows no slots.
    pub fn note_short(&mut self, name: impl FnOnce() -> Vec<u8>) {
        if self.not_borrowing.is_empty() {
            return;
        }
        let name = name();
        if self.not_borrowing.get(&name) == Some(&Why::TakesLong) {
            self.not_borrowing.remove(&name);
        }
    }

    /// A script was long. If it has only large values, it copies them the next time.
    pub fn note_long(&mut self, name: &[u8]) {
        if self.by_name.get(name) == Some(&Why::LargeValues) {
            self.by_name.remove(name);
        }
    }

    /// Forgets all scripts.
    pub fn clear(&mut self) {
        self.by_name.clear();
        self.not_borrowing.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_call_ends_only_the_need_that_large_values_have_caused() {
        let mut reaching = Reaching::default();
        for (why, remains) in [(Why::LargeValues, false), (Why::OtherKeys, true)] {
            reaching.remember(b"f".to_vec(), why, 0);
            assert!(reaching.has(|| b"f".to_vec()));
            reaching.note_long(b"f");
            assert_eq!(reaching.has(|| b"f".to_vec()), remains);
        }
    }

    #[test]
    fn wasted_copies_use_up_the_allowance_for_a_while() {
        let mut reaching = Reaching::default();
        assert_eq!(reaching.allowance(1000), MOST);
        reaching.remember(b"f".to_vec(), Why::LargeValues, MOST);
        assert_eq!([1000, 1010, 100_000].map(|ms| reaching.allowance(ms)), [0, 10 * PER_MS, MOST]);
    }
}
