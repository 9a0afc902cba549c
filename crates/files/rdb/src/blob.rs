//! Checks of compact encodings that come from outside: listpacks and intsets are checked completely before a type uses
//! their bytes unchanged.
//!
//! 1. Bytes that pass the check are what the types of this node could have written: sizes, links and counts agree, no
//!    element occurs twice, groups of elements are complete, and expiry times are in order. Only the form of an element
//!    inside a listpack may differ (`12` as a string). This is `sanitize-dump-payload yes`.
//! 2. The cost is that of sorting the elements once, and no choice of elements makes it higher.
//!
//! Not here: sorted sets and nodes of streams, which their types check themselves.

use crate::{Corrupt, Lack};
use datatypes::listpack::{self, Item, Listpack};

/// Checks the structure of a listpack.
pub fn structure(bytes: &[u8]) -> Result<Listpack<'_>, Corrupt> {
    Listpack::validate(bytes).ok_or(Corrupt::Listpack)
}

/// Checks a listpack with the members of a set.
pub fn members(bytes: &[u8]) -> Result<Listpack<'_>, Corrupt> {
    let pack = filled(bytes)?;
    distinct(pack.iter())?;
    Ok(pack)
}

/// Checks a listpack with the fields and values of a hash.
pub fn fields(bytes: &[u8]) -> Result<Listpack<'_>, Corrupt> {
    let pack = filled(bytes)?;
    distinct(every(pack, 2)?)?;
    Ok(pack)
}

/// Checks a listpack with the fields, values and expiry times of a hash. Fields without a time (0) come last, the
/// others are in order, and no time is negative.
pub fn expiring_fields(bytes: &[u8]) -> Result<Listpack<'_>, Corrupt> {
    let pack = filled(bytes)?;
    distinct(every(pack, 3)?)?;
    let (mut last, mut none) = (1, false);
    for time in pack.iter().skip(2).step_by(3) {
        let Item::Int(time) = time else { return Err(Corrupt::Expiry) };
        match u64::try_from(time) {
            Ok(0) => none = true,
            Ok(time) if !none && time >= last => last = time,
            _ => return Err(Corrupt::Expiry),
        }
    }
    Ok(pack)
}

/// Returns the members of a set in a listpack with their expiry times. Fails if one of them expires.
pub fn lasting_members(bytes: &[u8]) -> Result<Vec<u8>, Corrupt> {
    let pack = filled(bytes)?;
    if expires(pack) {
        return Err(Corrupt::Lacking(Lack::ExpiringMembers));
    }
    distinct(every(pack, 2)?)?;
    let mut members = listpack::create();
    for member in pack.iter().step_by(2) {
        match member {
            Item::Int(number) => listpack::push_back_int(&mut members, number),
            Item::Str(text) => listpack::push_back(&mut members, text),
        }
    }
    Ok(members)
}

/// Returns whether a member of a set expires, given the members with their times (0 for never).
pub fn expires(pack: Listpack<'_>) -> bool {
    pack.iter().skip(1).step_by(2).any(|time| time.as_i64() != Some(0))
}

/// Checks the structure of a listpack, which must have elements.
pub fn filled(bytes: &[u8]) -> Result<Listpack<'_>, Corrupt> {
    let pack = structure(bytes)?;
    if pack.is_empty() {
        return Err(Corrupt::Empty);
    }
    Ok(pack)
}

/// Returns the first element of each group. Fails if the last group has fewer than `stride` elements.
fn every(pack: Listpack<'_>, stride: usize) -> Result<impl Iterator<Item = Item<'_>>, Corrupt> {
    if !pack.iter().count().is_multiple_of(stride) {
        return Err(Corrupt::Odd);
    }
    Ok(pack.iter().step_by(stride))
}

/// Fails if two of the elements are the same text.
fn distinct<'a>(items: impl Iterator<Item = Item<'a>>) -> Result<(), Corrupt> {
    // A text that reads as an integer is equal to that integer, in whatever form it is stored.
    let key = |item: Item<'a>| match (item.as_i64(), item) {
        (Some(number), _) => (Some(number), &[][..]),
        (None, Item::Str(text)) => (None, text),
        (None, Item::Int(_)) => unreachable!("an integer reads as one"),
    };
    let mut keys: Vec<(Option<i64>, &[u8])> = items.map(key).collect();
    keys.sort_unstable();
    if keys.windows(2).any(|pair| pair[0] == pair[1]) {
        return Err(Corrupt::Duplicate);
    }
    Ok(())
}
