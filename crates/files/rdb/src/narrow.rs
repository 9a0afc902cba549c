//! Listpacks of Redis 8.8 and 8.10, which have a few backlens in a shorter form.
//!
//! ```text
//!     length of the element     its backlen here     in 8.8 and 8.10
//!                 16383            00 FF FF               7F FF
//!               2097151            00 FF FF FF            7F FF FF
//!             268435455            00 FF FF FF FF         7F FF FF FF
//! ```
//!
//! All other versions need the long form. The first byte tells which form it is, so the version need not be known.

use std::borrow::Cow;

/// The lengths of elements whose backlen has two forms.
const LENGTHS: [usize; 3] = [(1 << 14) - 1, (1 << 21) - 1, (1 << 28) - 1];
/// The bytes before the first element: the length of the listpack in 4 bytes, and the number of elements.
const HEADER: usize = 6;
/// The first byte of a short backlen.
const SHORT: u8 = 0x7f;

/// Returns a listpack with all backlens in the long form. The bytes may be anything, and are not checked.
pub(crate) fn widen(bytes: Cow<'_, [u8]>) -> Cow<'_, [u8]> {
    let short = short_backlens(&bytes);
    if short.is_empty() {
        return bytes;
    }
    let mut wide = Vec::with_capacity(bytes.len() + short.len());
    let mut from = 0;
    for at in short {
        wide.extend_from_slice(&bytes[from..at]);
        wide.extend_from_slice(&[0x00, 0x80 | SHORT]);
        from = at + 1;
    }
    wide.extend_from_slice(&bytes[from..]);
    // A length that was wrong stays wrong, so that the check of the listpack finds it.
    let more = (wide.len() - bytes.len()) as u32;
    let total = u32::from_le_bytes([wide[0], wide[1], wide[2], wide[3]]).wrapping_add(more);
    wide[..4].copy_from_slice(&total.to_le_bytes());
    Cow::Owned(wide)
}

/// Returns where the short backlens are.
fn short_backlens(bytes: &[u8]) -> Vec<usize> {
    let (mut found, mut at) = (Vec::new(), HEADER);
    if bytes.len() < LENGTHS[0] {
        return found;
    }
    while let Some(length) = bytes.get(at..).and_then(element_length) {
        at = at.saturating_add(length);
        if LENGTHS.contains(&length) {
            match bytes.get(at) {
                Some(&SHORT) => found.push(at),
                _ => at += 1,
            }
        }
        at = at.saturating_add(1 + LENGTHS.iter().filter(|&&most| length > most).count());
        at += usize::from(length > 127);
    }
    found
}

/// Returns the length of the first element without its backlen, or `None` if there is no element.
fn element_length(bytes: &[u8]) -> Option<usize> {
    let first = *bytes.first()?;
    Some(match first {
        0..=0x7f => 1,
        0x80..=0xbf => 1 + usize::from(first & 0x3f),
        0xc0..=0xdf => 2,
        0xe0..=0xef => 2 + (usize::from(first & 0x0f) << 8 | usize::from(*bytes.get(1)?)),
        0xf0 => 5 + u32::from_le_bytes(bytes.get(1..5)?.try_into().ok()?) as usize,
        0xf1 => 3,
        0xf2 => 4,
        0xf3 => 5,
        0xf4 => 9,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use datatypes::listpack::{Listpack, create, push_back};

    #[test]
    fn short_backlens_become_long() {
        for length in [LENGTHS[0], LENGTHS[1]] {
            // The tag of such a string takes 5 bytes.
            let text = vec![b'x'; length - 5];
            let mut pack = create();
            for element in [b"before".as_slice(), &text, &[b'y'; 200], &text, b"12"] {
                push_back(&mut pack, element);
            }
            assert!(Listpack::validate(&pack).is_some());
            assert_eq!(widen(Cow::Borrowed(&pack)), pack, "a right listpack stays as it is");

            let mut narrow = pack.clone();
            while let Some(at) = narrow.windows(3).position(|bytes| bytes == [0x00, 0xff, 0xff]) {
                narrow.splice(at..at + 2, [0x7f]);
            }
            assert_eq!(narrow.len(), pack.len() - 2);
            let total = narrow.len() as u32;
            narrow[..4].copy_from_slice(&total.to_le_bytes());
            assert!(Listpack::validate(&narrow).is_none());
            assert_eq!(widen(Cow::Borrowed(&narrow)), pack);
        }
    }

    #[test]
    fn other_bytes_cause_no_harm() {
        for byte in [0x00, 0x7f, 0x80, 0xbf, 0xe0, 0xef, 0xf0, 0xf4, 0xff] {
            for length in [0, 1, 7, LENGTHS[0], LENGTHS[0] + 20] {
                let bytes = vec![byte; length];
                assert!(widen(Cow::Borrowed(&bytes)).len() <= 2 * length);
            }
        }
    }
}
