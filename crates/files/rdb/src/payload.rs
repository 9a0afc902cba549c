//! The payloads of DUMP and RESTORE: the kind of a value, the value, and a footer ([`crate::dump()`]).
//!
//! [`dump()`] and [`restore`] write or read a payload at once. [`Dump`] and [`Restore`] do it in steps, for values that
//! would block a core for too long. The time of each step is proportional to the bytes that it writes or reads.
//!
//! 1. The checksum of a payload is checked before the value is read. So a client is told that the checksum is wrong,
//!    and not about the error that a wrong byte causes later.
//! 2. Bytes between the value and the footer are ignored, as in Redis.

use crate::crc64::Checksum;
use crate::dump::{self, COMMON_VERSION};
use crate::encode::Encoder;
use crate::file::{ARRAYS, PRODUCERS};
use crate::read::Reader;
use crate::value::{Value, ValueRef, kind};
use crate::{Corrupt, Decoder, FIRST_VALKEY_VERSION, Family, Limits};

/// Appends the payload of a value. Redis 7.0 and later can read it if the value allows that.
pub fn dump(value: ValueRef<'_>, into: &mut Vec<u8>) {
    let done = Dump::new(COMMON_VERSION).step(value, usize::MAX, into);
    assert!(done, "no value is larger than memory");
}

/// Returns the value of a payload.
pub fn restore(payload: &[u8], limits: &Limits) -> Result<Value, Corrupt> {
    let value = Restore::new().step(payload, limits, usize::MAX)?;
    Ok(value.expect("no payload is larger than memory"))
}

/// The state of writing a payload.
pub struct Dump {
    encoder: Encoder,
    begun: bool,
    checksum: Option<Checksum>,
}

impl Dump {
    /// Returns the state before the first step. `version` is the highest that the receiver reads: 10 is Redis 7.0, 11
    /// is 7.2, 80 is Valkey 9.
    pub fn new(version: u16) -> Dump {
        Dump { encoder: Encoder::new(version), begun: false, checksum: Some(Checksum::new()) }
    }

    /// Leaves out the expiry times of fields.
    pub fn without_field_expiry(self) -> Dump {
        Dump { encoder: self.encoder.without_field_expiry(), ..self }
    }

    /// Appends about `budget` bytes. Returns whether the payload is complete. The value must be the same at each step.
    pub fn step(&mut self, value: ValueRef<'_>, budget: usize, into: &mut Vec<u8>) -> bool {
        let Some(checksum) = &mut self.checksum else { return true };
        let from = into.len();
        let kind = self.encoder.kind(value);
        if !self.begun {
            into.push(self.encoder.number(value));
            self.begun = true;
        }
        let done = self.encoder.step(value, budget, into);
        if done {
            into.extend_from_slice(&version_of(kind).to_le_bytes());
        }
        checksum.update(&into[from..]);
        if done {
            let checksum = self.checksum.take().map_or(0, Checksum::finish);
            into.extend_from_slice(&checksum.to_le_bytes());
        }
        done
    }
}

/// Returns the lowest version whose readers know this kind, and at least `COMMON_VERSION`.
fn version_of(kind: u8) -> u16 {
    match kind {
        kind::SET_LISTPACK | kind::STREAM_3 => 11,
        kind::HASH_EXPIRING | kind::HASH_EXPIRING_LISTPACK => 12,
        kind::STREAM_4 => PRODUCERS,
        kind::ARRAY => ARRAYS,
        kind::HASH_OF_VALKEY => FIRST_VALKEY_VERSION,
        _ => COMMON_VERSION,
    }
}

/// The state of reading a payload.
pub struct Restore {
    phase: Phase,
}

enum Phase {
    Check { checksum: Option<Checksum>, at: usize },
    Read { decoder: Decoder, at: usize },
}

impl Restore {
    /// Returns the state before the first step.
    pub fn new() -> Restore {
        Restore { phase: Phase::Check { checksum: Some(Checksum::new()), at: 0 } }
    }

    /// Reads about `budget` bytes. Returns the value if it is complete. The payload must be the same at each step.
    pub fn step(&mut self, payload: &[u8], limits: &Limits, budget: usize) -> Result<Option<Value>, Corrupt> {
        let mut budget = budget;
        if let Phase::Check { checksum, at } = &mut self.phase {
            let dump::Parts { body, family, summed, checksum: expected } = dump::parts(payload)?;
            let until = summed.len().min(at.saturating_add(budget.max(1)));
            if let Some(checksum) = checksum {
                checksum.update(&summed[*at..until]);
            }
            budget -= (until - *at).min(budget);
            *at = until;
            if until < summed.len() {
                return Ok(None);
            }
            let is_left_out = limits.checksum_is_optional && expected == 0;
            if checksum.take().map(Checksum::finish) != Some(expected) && !is_left_out {
                return Err(Corrupt::Checksum);
            }
            let kind = match *body.first().ok_or(Corrupt::Truncated)? {
                kind::METADATA if family == Family::Redis => kind::METADATA,
                unknown @ kind::OF_VALKEY.. => return Err(Corrupt::Type(unknown)),
                number => family.kind(number),
            };
            self.phase = Phase::Read { decoder: Decoder::new(kind), at: 1 };
        }
        let Phase::Read { decoder, at } = &mut self.phase else { unreachable!("the check is done") };
        let dump::Parts { body, .. } = dump::parts(payload)?;
        let mut input = Reader::new(body, limits.string_bytes);
        input.set_position(*at);
        let value = decoder.step(&mut input, limits, &mut budget);
        *at = input.position();
        value
    }
}

impl Default for Restore {
    fn default() -> Restore {
        Restore::new()
    }
}
