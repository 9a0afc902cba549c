//! Commands that compare a string before they change it, as locks do: DELEX, DELIFEQ and the options of SET, with DIGEST.
//!
//! A *digest* is the XXH3 hash of a value, as 16 hexadecimal digits. A client sends it in place of a long value.

use super::{Outcome, delete, string};
use crate::framework::Exec;
use keyspace::Key;
use resp::{Args, Reply};
use state::error::CommandError;
use xxhash_rust::xxh3::xxh3_64;

const DIGEST_LEN: usize = 16;

/// What an option tests: IFEQ, IFNE, IFDEQ or IFDNE.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Test {
    by_digest: bool,
    wants_equal: bool,
}

impl Test {
    /// Returns the test that an option names.
    pub fn of(option: &[u8]) -> Option<Test> {
        let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
        let (by_digest, wants_equal) = match option.len() {
            4 if is(b"ifeq") => (false, true),
            4 if is(b"ifne") => (false, false),
            5 if is(b"ifdeq") => (true, true),
            5 if is(b"ifdne") => (true, false),
            _ => return None,
        };
        Some(Test { by_digest, wants_equal })
    }
}

/// A test, and the value or digest that the client has sent for it.
#[derive(Clone, Copy)]
pub(super) struct Comparison<'a> {
    pub test: Test,
    pub with: &'a [u8],
}

impl Comparison<'_> {
    /// Returns whether SET may change the key. A missing key is equal to nothing. Fails if the key holds another type.
    pub fn lets_set(self, cx: &mut Exec, key: &Key) -> Result<bool, CommandError> {
        match cx.keys.find_for_write(key) {
            Some(entry) => self.holds(string(entry)?.bytes()),
            None => Ok(!self.test.wants_equal),
        }
    }

    /// Returns whether a value passes the test. Fails if a digest has the wrong length.
    fn holds(self, value: &[u8]) -> Result<bool, CommandError> {
        let is_equal = match self.test.by_digest {
            true if self.with.len() != DIGEST_LEN => return Err(CommandError::digest_length()),
            true => self.with.eq_ignore_ascii_case(&digest_of(value)),
            false => self.with == value,
        };
        Ok(is_equal == self.test.wants_equal)
    }
}

/// DIGEST key
pub(super) fn digest(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    match cx.keys.find(&key) {
        Some(entry) => reply.bulk(&digest_of(string(entry)?.bytes())),
        None => reply.null(),
    }
    Ok(())
}

/// DELEX key [IFEQ value | IFNE value | IFDEQ digest | IFDNE digest]. Without a condition, it deletes a key of any type.
/// As in Redis, the condition is not read if the key is missing.
pub(super) fn delex(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let is_met = match args.len() {
        2 => true,
        4 => match cx.keys.find(&key) {
            Some(entry) => {
                let value = string(entry).map_err(|_| CommandError::condition_needs_string())?;
                let test = Test::of(args.get(2)).ok_or_else(CommandError::no_such_condition)?;
                Comparison { test, with: args.get(3) }.holds(value.bytes())?
            }
            None => false,
        },
        _ => return Err(CommandError::WrongArity("delex")),
    };
    reply.integer((is_met && delete(cx, key)).into());
    Ok(())
}

/// DELIFEQ key value
pub(super) fn delifeq(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let is_equal = match cx.keys.find_for_write(&key) {
        Some(entry) => string(entry)?.bytes() == args.get(2),
        None => false,
    };
    reply.integer((is_equal && delete(cx, key)).into());
    Ok(())
}

fn digest_of(value: &[u8]) -> [u8; DIGEST_LEN] {
    let hash = xxh3_64(value);
    std::array::from_fn(|i| b"0123456789abcdef"[(hash >> (60 - 4 * i)) as usize & 15])
}
