//! DEBUG DIGEST and DIGEST-VALUE: forty hex digits that are equal if the values are equal.
//!
//! The digests are those of Redis 7.2, whatever the encoding, so values here can be compared with values
//! there:
//!
//! ```text
//!     xor(d, x)   d ^= sha1(x)                 for parts without an order
//!     mix(d, x)   d = sha1(d ^ sha1(x))        for parts in order
//!
//!     value       mix type, then    string: mix text        list: mix each element
//!                                   set: xor each member     stream: mix each id, field and value
//!                                   hash, sorted set: xor the mix of each pair
//!                                   array: mix each element, and "(null)" for each empty index
//!                 and xor "!!expire!!" if the key expires
//!     keyspace    of each database that is not empty: mix number, xor the mix of each key and its value
//! ```
//!
//! Groups and consumers of streams are left out, as in Redis. Scores are written with as few digits as
//! possible. Redis 7.0 writes 17 digits, so its digests of sorted sets differ. So do those of arrays with more than
//! [`HOLES_MAX`] empty indexes, for which Redis may take years.

use arrays::{Array, LAST_INDEX};
use datatypes::sorted_set::SortedSetRef;
use keyspace::{Cursor, Entry, Keyspace, ValueRef};
use sha1::{Digest as _, Sha1};
use slot::SLOTS;
use std::io::Write;

type Digest = [u8; 20];

/// Up to so many empty indexes of an array go into its digest one by one.
const HOLES_MAX: u64 = 1 << 16;

fn sha1(bytes: &[u8]) -> Digest {
    Sha1::digest(bytes).into()
}

fn xor(digest: &mut Digest, bytes: &[u8]) {
    combine(digest, &sha1(bytes));
}

fn mix(digest: &mut Digest, bytes: &[u8]) {
    xor(digest, bytes);
    *digest = sha1(digest);
}

fn combine(digest: &mut Digest, other: &Digest) {
    digest.iter_mut().zip(other).for_each(|(byte, other)| *byte ^= other);
}

/// Returns the digest of a value. It also depends on whether the key expires.
pub(super) fn of_value(entry: Entry<'_>, now_ms: u64) -> Digest {
    let mut digest = [0; 20];
    add_value(&mut digest, entry, now_ms);
    digest
}

/// Returns whether two keys have the same value and expiry.
pub fn are_same(one: Entry<'_>, other: Entry<'_>) -> bool {
    one.expiry() == other.expiry() && of_value(one, 0) == of_value(other, 0)
}

fn add_value(digest: &mut Digest, entry: Entry<'_>, now_ms: u64) {
    let value = entry.value();
    mix(digest, &number_of(value).to_be_bytes());
    match value {
        ValueRef::Str(string) => mix(digest, string.bytes()),
        ValueRef::List(list) => list.iter().for_each(|item| item.with_bytes(|item| mix(digest, item))),
        ValueRef::Set(set) => set.iter().for_each(|member| member.with_bytes(|member| xor(digest, member))),
        ValueRef::SortedSet(set) => add_sorted_set(digest, set),
        ValueRef::Hash(hash) => {
            for (field, value) in hash.iter(now_ms) {
                let mut pair = [0; 20];
                field.with_bytes(|field| mix(&mut pair, field));
                value.with_bytes(|value| mix(&mut pair, value));
                xor(digest, &pair);
            }
        }
        ValueRef::Stream(stream) => {
            for entry in stream.get().iter() {
                let id = entry.id();
                mix(digest, format!("{}.{}", id.ms, id.seq).as_bytes());
                for (field, value) in entry.fields() {
                    field.with_bytes(|field| mix(digest, field));
                    value.with_bytes(|value| mix(digest, value));
                }
            }
        }
        ValueRef::Extension(value) => match value.downcast::<Array>() {
            Some(array) if array.length() - array.count() <= HOLES_MAX => add_array(digest, array),
            _ => {
                let mut fields = Sha1::new();
                rdb::module::hash_fields(value, |bytes| fields.update(bytes));
                mix(digest, &fields.finalize());
            }
        },
    }
    if entry.expiry().is_some() {
        xor(digest, b"!!expire!!");
    }
}

fn add_array(digest: &mut Digest, array: &Array) {
    let mut next = 0;
    array.scan(0, LAST_INDEX, |index, element| {
        (next..index).for_each(|_| mix(digest, b"(null)"));
        element.with_bytes(|element| mix(digest, element));
        next = index + 1;
        true
    });
}

fn add_sorted_set(digest: &mut Digest, set: SortedSetRef<'_>) {
    let mut text = Vec::new();
    for (member, score) in set.iter() {
        let mut pair = [0; 20];
        member.with_bytes(|member| mix(&mut pair, member));
        text.clear();
        write_score(score, &mut text);
        mix(&mut pair, &text);
        xor(digest, &pair);
    }
}

/// Returns Redis's number for the type of the value.
fn number_of(value: ValueRef<'_>) -> u32 {
    match value {
        ValueRef::Str(_) => 0,
        ValueRef::List(_) => 1,
        ValueRef::Set(_) => 2,
        ValueRef::SortedSet(_) => 3,
        ValueRef::Hash(_) => 4,
        ValueRef::Extension(value) if value.downcast::<Array>().is_some() => 7,
        ValueRef::Extension(_) => 5,
        ValueRef::Stream(_) => 6,
    }
}

/// Writes a score as it goes into the digest. Unlike in ZSCORE, large integers have an exponent: 1e+17.
fn write_score(score: f64, into: &mut Vec<u8>) {
    if score.is_sign_negative() {
        into.push(b'-');
    }
    let score = score.abs();
    if score == 0.0 || score.is_infinite() {
        into.extend_from_slice(if score == 0.0 { b"0" } else { b"inf" });
        return;
    }
    // Rust also writes as few digits as possible: `d.ddde-x`.
    let text = format!("{score:e}");
    let (number, exponent) = text.split_once('e').expect("written so");
    let digits: String = number.chars().filter(|&c| c != '.').collect();
    let exponent: i32 = exponent.parse().expect("written so");
    let count = digits.len() as i32;
    // If `shift` is positive, so many zeros follow the digits. If it is negative, so many digits stand
    // after the point.
    let shift = exponent - (count - 1);
    let written = if shift >= 0 && exponent.abs() < count + 7 {
        write!(into, "{digits}{:0>1$}", "", shift as usize)
    } else if shift < 0 && (shift > -7 || exponent.abs() < 4) {
        match usize::try_from(count + shift) {
            Ok(whole @ 1..) => write!(into, "{}.{}", &digits[..whole], &digits[whole..]),
            _ => write!(into, "0.{:0>1$}{digits}", "", (-(count + shift)) as usize),
        }
    } else {
        let point = if count > 1 { "." } else { "" };
        write!(into, "{}{point}{}e{exponent:+}", &digits[..1], &digits[1..])
    };
    written.expect("a Vec takes everything");
}

/// Returns what the keys of one core contribute to the digest of a database.
pub(super) fn of_keys(keyspace: &Keyspace, db: u16, now_ms: u64) -> Digest {
    let mut all = [0; 20];
    keyspace.scan(db, Cursor::START, 0..SLOTS, usize::MAX, |entry| {
        let mut digest = [0; 20];
        mix(&mut digest, entry.key());
        add_value(&mut digest, entry, now_ms);
        xor(&mut all, &digest);
    });
    all
}

/// Returns the digest of all databases. Each part is the contribution of one core to one database.
pub(super) fn of_all(parts: &mut [(u64, Vec<u8>)]) -> Digest {
    parts.sort_by_key(|(db, _)| *db);
    let (mut all, mut last) = ([0; 20], None);
    for (db, part) in parts.iter() {
        if last != Some(*db) {
            mix(&mut all, &(*db as u32).to_be_bytes());
            last = Some(*db);
        }
        combine(&mut all, part.as_slice().try_into().expect("a digest"));
    }
    all
}

/// Formats a digest as hex digits.
pub(super) fn hex(digest: &[u8]) -> String {
    digest.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scores_have_the_fewest_digits() {
        for (score, text) in [
            (0.0, "0"),
            (-0.0, "-0"),
            (f64::INFINITY, "inf"),
            (f64::NEG_INFINITY, "-inf"),
            (1.0, "1"),
            (-120.0, "-120"),
            (3.5, "3.5"),
            (0.1, "0.1"),
            (-0.001, "-0.001"),
            (0.000_001, "0.000001"),
            (0.000_000_1, "1e-7"),
            (1e7, "10000000"),
            (1e8, "1e+8"),
            (123e7, "1230000000"),
            (123e8, "1.23e+10"),
            (1e17, "1e+17"),
            (1.5e300, "1.5e+300"),
            (2.5e-10, "2.5e-10"),
            (9_007_199_254_740_993.0, "9007199254740992"),
            (1.0 / 3.0, "0.3333333333333333"),
        ] {
            let mut written = Vec::new();
            write_score(score, &mut written);
            assert_eq!(String::from_utf8_lossy(&written), text);
        }
    }
}
