//! A short hash tag for each slot, the same that Valkey has in the cursors of CLUSTERSCAN.

use crate::{SLOT_COUNT, Slot, slot_of};
use std::sync::LazyLock;

const ALPHABET: &[u8] = b"0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

/// The tag of each slot, filled up with zeros. It takes about a millisecond to find them, at the first use.
static TAGS: LazyLock<Vec<[u8; 3]>> = LazyLock::new(|| {
    let mut tags = vec![[0; 3]; SLOT_COUNT];
    for length in 1..=3 {
        for number in 0..ALPHABET.len().pow(length as u32) {
            let (mut tag, mut rest) = ([0; 3], number);
            for byte in tag[..length].iter_mut().rev() {
                (*byte, rest) = (ALPHABET[rest % ALPHABET.len()], rest / ALPHABET.len());
            }
            let known = &mut tags[slot_of(&tag[..length]).index()];
            if known[0] == 0 {
                *known = tag;
            }
        }
    }
    tags
});

/// Returns the first of the shortest texts of digits and letters that hash to a slot.
pub fn tag_of(slot: Slot) -> &'static str {
    std::str::from_utf8(&TAGS[slot.index()]).expect("digits and letters").trim_end_matches('\0')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_slot_has_its_tag() {
        assert!(Slot::all().all(|slot| !tag_of(slot).is_empty() && slot_of(tag_of(slot).as_bytes()) == slot));
        assert_eq!(Slot::all().take(3).map(tag_of).collect::<Vec<_>>(), ["06S", "Qi", "5L5"]);
    }
}
