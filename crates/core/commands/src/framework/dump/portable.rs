//! The form in which RESTORE is logged, so that every replica and every reader of the AOF understands it.
//!
//! All replicas get the same stream. Redis and Valkey refuse each other's newer payloads, even those of an ordinary string, and
//! each has its own form for hashes whose fields expire. Both know HPEXPIREAT.
//!
//! ```text
//!     RESTORE key .. <payload above version 10>   -->   RESTORE key .. <payload of version 10>
//!                                                       HPEXPIREAT key time FIELDS ..            for each time of a field
//! ```
//!
//! A stream with producers keeps the version of Redis 8.6, and an array that of Redis 8.8, because older servers have nothing like them.
//!
//! Each HPEXPIREAT repeats the key, so a long key could make gigabytes of a short payload. If these copies would take more than
//! [`ANY_HASH`] and [`PER_FIELD`] allow, the payload is logged as it came.

use datatypes::hash::HashRef;
use rdb::dump::{COMMON_VERSION, version};
use rdb::file::ARRAYS;
use rdb::{Dump, Value};
use resp::{format_integer, write_command};
use std::collections::BTreeMap;

/// Bytes that the copies of the key of a hash may have, and how many more for each of its fields.
const ANY_HASH: usize = 64 << 20;
const PER_FIELD: usize = 256;
/// Fields that are looked at together.
const FIELDS: usize = 256;

/// What is logged for a restored value.
#[derive(Default)]
pub(crate) struct Portable {
    pub payload: Vec<u8>,
    /// The commands that give fields their expiry, and how many they are.
    pub times: Vec<u8>,
    pub commands: u32,
}

/// A [`Portable`] that is being made, in steps.
pub(crate) struct Rewriting {
    dump: Dump,
    /// The cursor of the fields whose times come next, until all are written.
    cursor: Option<u64>,
    /// The most commands for times.
    most: u32,
    portable: Portable,
}

impl Rewriting {
    /// Returns the state before the first step, or `None` if every server reads the payload from which the value came.
    pub fn begin(key: &[u8], payload: &[u8], value: &Value) -> Option<Rewriting> {
        let has_times = matches!(value, Value::Hash(hash) if hash.as_ref().next_expiry().is_some());
        let fields = if let Value::Hash(hash) = value { hash.as_ref().len() } else { 0 };
        let lowest = if value.as_ref().is_array() { ARRAYS } else { COMMON_VERSION };
        (has_times || version(payload) > Some(lowest)).then(|| Rewriting {
            dump: Dump::new(COMMON_VERSION).without_field_expiry(),
            cursor: has_times.then_some(0),
            most: u32::try_from((ANY_HASH + fields * PER_FIELD) / key.len().max(1)).unwrap_or(u32::MAX),
            portable: Portable::default(),
        })
    }

    /// Writes about `budget` bytes. Returns whether the work is over. The value must be the same at each step.
    pub fn step(&mut self, key: &[u8], value: &Value, budget: usize) -> bool {
        let Portable { payload, times, commands } = &mut self.portable;
        let mut spent = 0;
        while let (Some(cursor), Value::Hash(hash)) = (self.cursor, value) {
            if spent >= budget {
                return false;
            }
            let before = times.len();
            self.cursor = expiry_commands(key, hash.as_ref(), cursor, &mut |command| {
                if *commands <= self.most {
                    write_command(times, command);
                    *commands += 1;
                }
            });
            if *commands > self.most {
                return true;
            }
            // Fields without a time are work, too.
            spent += times.len() - before + 16 * FIELDS;
        }
        self.dump.step(value.as_ref(), budget, payload)
    }

    /// Returns the result of all steps, or `None` if it would be too long.
    pub fn finish(self) -> Option<Portable> {
        Some(self.portable).filter(|portable| portable.commands <= self.most)
    }
}

/// Returns what is logged for a value that came from this payload, unless that is the payload itself.
pub(crate) fn at_once(key: &[u8], payload: &[u8], value: &Value) -> Option<Portable> {
    let mut rewriting = Rewriting::begin(key, payload, value)?;
    while !rewriting.step(key, value, usize::MAX) {}
    rewriting.finish()
}

/// Calls `each` with the HPEXPIREAT commands for some fields of a hash, from a cursor on, which is 0 at first. Fields whose
/// time has passed are among them. Returns the next cursor, or `None` at the end.
pub fn expiry_commands(
    key: &[u8],
    hash: HashRef<'_>,
    cursor: u64,
    each: &mut dyn FnMut(&[&[u8]]),
) -> Option<u64> {
    let mut by_time: BTreeMap<u64, Vec<Vec<u8>>> = BTreeMap::new();
    let next = hash.scan(cursor, FIELDS, 0, &mut |field, _| {
        field.with_bytes(|field| {
            if let Some(at) = hash.expiry(field, 0).flatten() {
                by_time.entry(at).or_default().push(field.to_vec());
            }
        });
    });
    for (at, fields) in by_time {
        let (at, count) = (format_integer(at as i64), format_integer(fields.len() as i64));
        let mut command = vec![&b"HPEXPIREAT"[..], key, &at, b"FIELDS", &count];
        command.extend(fields.iter().map(Vec::as_slice));
        each(&command);
    }
    (next != 0).then_some(next)
}

#[cfg(test)]
mod tests {
    use super::*;
    use datatypes::hash::{Hash, Limits, SetExpiry};

    #[test]
    fn the_commands_for_a_very_long_key_are_given_up() {
        let mut hash = Hash::new();
        for number in 1..=100u64 {
            hash.set(&number.to_le_bytes(), b"v", SetExpiry::At(number), 0, &Limits::with_seed(1));
        }
        let value = Value::Hash(hash);
        let commands = |key: &[u8]| at_once(key, b"", &value).map(|portable| portable.commands);
        assert_eq!((commands(b"k"), commands(&vec![b'k'; 1 << 20])), (Some(100), None));
    }
}
