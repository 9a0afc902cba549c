//! Flat collections: small sets, sorted sets and hashes that Redis would keep in a table or a skiplist.
//!
//! One element above 64 bytes ends a listpack in Redis. But a table for three elements takes more memory than they do. So such a
//! collection keeps the bytes of a listpack here, and only reports the large encoding.
//!
//! 1. A flat collection has at most [`MOST_ELEMENTS`], and [`MOST_BYTES`] in its long strings. So a search and a change take about a
//!    microsecond. Neither scores and expiries nor the order of changes count, so a copy of a flat collection is flat, too.
//! 2. A large collection becomes flat again when it has shrunk to half of both.
//! 3. Who sets the number of entries of a listpack below [`MOST_ELEMENTS`] wants real tables, and gets no flat collections.

use crate::listpack::{Item, Listpack};

pub(crate) const MOST_ELEMENTS: usize = 64;
pub(crate) const MOST_BYTES: usize = 8 << 10;

/// Rule 3: returns whether collections may be flat under this limit on the entries of a listpack.
pub(crate) fn is_allowed(listpack_entries: usize) -> bool {
    listpack_entries >= MOST_ELEMENTS
}

/// A large sorted set takes over 3 KB beside its members, so sorted sets stay flat for longer.
pub(crate) const MOST_SORTED_BYTES: usize = 24 << 10;

/// No number has so many bytes.
const LONG: usize = 32;

/// Rule 1: returns whether a collection with so many elements may be flat, where `most` bytes are allowed. It has the
/// strings of a listpack, if that is not empty, and one of `more` bytes.
#[inline]
pub(crate) fn fits(elements: usize, pack: &[u8], more: usize, most: usize, listpack_entries: usize) -> bool {
    let long_bytes = || {
        let items = (!pack.is_empty()).then(|| Listpack::new(pack).iter()).into_iter().flatten();
        let lengths = items.map(|item| if let Item::Str(text) = item { text.len() } else { 0 });
        lengths.chain([more]).filter(|&len| len >= LONG).sum::<usize>()
    };
    is_allowed(listpack_entries)
        && elements <= MOST_ELEMENTS
        && (pack.len() + more <= most || long_bytes() <= most)
}

/// Rule 2: returns whether a large collection has shrunk enough. `bytes` is asked only if the elements are few.
#[inline]
pub(crate) fn has_shrunk(elements: usize, bytes: impl FnOnce() -> usize) -> bool {
    elements <= MOST_ELEMENTS / 2 && bytes() <= MOST_BYTES / 2
}

#[cfg(test)]
mod tests {
    use crate::collection::Collection;
    use crate::hash::{self, Hash, SetExpiry};
    use crate::set::{self, Set};
    use crate::sorted_set::{self, SortedSet};

    fn long(number: usize) -> Vec<u8> {
        format!("{number:>100}").into_bytes()
    }

    #[test]
    fn a_hash_with_a_long_value_is_flat_until_it_is_large_and_again_when_it_has_shrunk() {
        let (mut hash, limits) = (Hash::new(), hash::Limits::with_seed(1));
        hash.set(b"short", b"1", SetExpiry::At(500), 0, &limits);
        hash.set(b"long", &long(0), SetExpiry::End, 0, &limits);
        assert!(matches!(hash, Hash::FlatEx(_)));
        assert_eq!((hash.as_ref().encoding(), hash.as_ref().next_expiry()), ("hashtable", Some(500)));

        hash.set(b"huge", &[b'x'; super::MOST_BYTES - 99], SetExpiry::End, 0, &limits);
        hash.tidy();
        assert!(matches!(hash, Hash::Large(_)));

        hash.remove(b"huge", 0);
        hash.tidy();
        assert!(matches!(hash, Hash::FlatEx(_)));
        assert_eq!((hash.len(), hash.as_ref().expiry(b"short", 0)), (2, Some(Some(500))));
        assert!(hash.as_ref().get(b"long", 0).is_some_and(|value| value.is(&long(0))));
    }

    #[test]
    fn a_copy_is_flat_whenever_its_original_is() {
        let limits = hash::Limits::with_seed(1);
        for len in 120..135 {
            let (mut original, mut copy, value) = (Hash::new(), Hash::new(), vec![b'x'; len]);
            for field in 0..64 {
                original.set(&[field], &value, SetExpiry::End, 0, &limits);
                copy.set(&[63 - field], &value, SetExpiry::At(1 << 40), 0, &limits);
            }
            (0..64).for_each(|field| _ = original.set_expiry(&[field], 1 << 40, 0));
            assert_eq!([original, copy].map(|hash| matches!(hash, Hash::FlatEx(_))), [len <= 128; 2]);
        }
    }

    #[test]
    fn a_set_with_long_members_is_flat_until_they_are_many() {
        let (mut set, limits) = (Set::new(), set::Limits::with_seed(1));
        set.add(b"7", &limits);
        for number in 1..=super::MOST_ELEMENTS {
            assert!(!matches!(set, Set::Large(_)), "{number} members");
            assert!(set.add(&long(number), &limits) && !set.add(&long(number), &limits));
            assert_eq!(set.as_ref().encoding(), "hashtable");
        }
        assert!(matches!(set, Set::Large(_)));
        (2..=super::MOST_ELEMENTS).for_each(|number| assert!(set.remove(&long(number))));
        set.tidy();
        assert!(matches!(set, Set::Flat(_)) && set.as_ref().contains(b"7") && set.len() == 2);
    }

    #[test]
    fn a_flat_sorted_set_keeps_the_sign_of_zero_as_a_skiplist_does() {
        let (mut set, limits) = (SortedSet::new(), sorted_set::Limits::with_seed(1));
        for member in [b"short".to_vec(), long(1)] {
            set.add(&member, -0.0, Default::default(), &limits).expect("a number");
        }
        assert!(matches!(set, SortedSet::Flat(_)) && set.as_ref().encoding() == "skiplist");
        let is_negative = |member: &[u8]| set.as_ref().score(member).map(f64::is_sign_negative);
        assert_eq!((is_negative(b"short"), is_negative(&long(1))), (Some(false), Some(true)));
    }

    #[test]
    fn a_low_limit_on_entries_gives_real_tables() {
        let (mut set, limits) =
            (Set::new(), set::Limits { listpack_entries: 4, ..set::Limits::with_seed(1) });
        set.add(&long(1), &limits);
        set.tidy();
        assert!(matches!(set, Set::Large(_)));
    }
}
