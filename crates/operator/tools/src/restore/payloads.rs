//! Makes the RESTORE command for a key, in a form that the target reads.

use super::abilities::Limits;
use rdb::file::{ARRAYS, Entry, FIELD_EXPIRY, PRODUCERS, Usage};
use rdb::{Encoder, FIRST_VALKEY_VERSION, ValueRef, dump, kind};
use resp::write_command;
use std::time::{SystemTime, UNIX_EPOCH};

/// Bytes of a value that are encoded before its length is looked at.
const STEP: usize = 1 << 20;
/// The most bytes of the other arguments of RESTORE, besides key and payload.
const OPTIONS: usize = 256;

/// What happens to keys that the target has already.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Existing {
    Kept,
    Replaced,
}

/// The encoders are used again, because a new one costs more than most values.
pub struct Payloads {
    version: u16,
    encoder: Encoder,
    valkey_encoder: Encoder,
}

impl Payloads {
    /// Returns the encoders for nodes that read this version.
    pub fn new(version: u16) -> Payloads {
        let [encoder, valkey_encoder] = [version, FIRST_VALKEY_VERSION].map(|version| {
            let mut encoder = Encoder::new(version);
            encoder.set_compresses(false);
            encoder
        });
        Payloads { version, encoder, valkey_encoder }
    }

    /// Returns whether Valkey 9 needs another command for a key than Redis.
    pub fn differs_for_valkey(&self, entry: &Entry<'_>) -> bool {
        matches!(self.encoder.kind(entry.value.as_ref()), kind::HASH_EXPIRING | kind::HASH_EXPIRING_LISTPACK)
    }

    /// Returns the command that writes a key, or `None` if it would be too long for the target.
    pub fn command(
        &mut self,
        entry: &Entry<'_>,
        for_valkey: bool,
        limits: Limits,
        existing: Existing,
    ) -> Option<Vec<u8>> {
        let value = entry.value.as_ref();
        let (encoder, version) = match self.differs_for_valkey(entry) {
            true if for_valkey => (&mut self.valkey_encoder, FIRST_VALKEY_VERSION),
            true => (&mut self.encoder, FIELD_EXPIRY),
            false if self.encoder.kind(value) == kind::STREAM_4 => (&mut self.encoder, PRODUCERS),
            false if self.encoder.kind(value) == kind::ARRAY => (&mut self.encoder, ARRAYS),
            false => (&mut self.encoder, self.version),
        };
        let most =
            if matches!(value, ValueRef::List(_) | ValueRef::Stream(_)) { limits.nodes } else { usize::MAX };
        let fits = |length| length <= most && limits.allow([entry.key.len(), length, OPTIONS].into_iter());
        Some(restore_command(entry, &payload(encoder, value, version, fits)?, existing))
    }
}

/// Returns a value as DUMP does, with this version. Returns `None` as soon as its length no longer `fits`.
fn payload(
    encoder: &mut Encoder,
    value: ValueRef<'_>,
    version: u16,
    fits: impl Fn(usize) -> bool,
) -> Option<Vec<u8>> {
    encoder.reset();
    let mut payload = vec![encoder.number(value)];
    while !encoder.step(value, STEP, &mut payload) {
        if !fits(payload.len()) {
            return None;
        }
    }
    dump::seal(version, 0, &mut payload);
    fits(payload.len()).then_some(payload)
}

/// Returns the command that writes a key with this payload.
fn restore_command(entry: &Entry<'_>, value: &[u8], existing: Existing) -> Vec<u8> {
    let expiry = entry.expiry.unwrap_or(0).to_string();
    let (option, usage) = match entry.usage {
        Usage::Unknown => ("", String::new()),
        Usage::Idle(seconds) => ("IDLETIME", seconds.to_string()),
        Usage::Frequency(counter) => ("FREQ", counter.to_string()),
    };
    let mut args = vec![&b"RESTORE"[..], entry.key, expiry.as_bytes(), value, b"ABSTTL"];
    args.extend((existing == Existing::Replaced).then_some(&b"REPLACE"[..]));
    if !option.is_empty() {
        args.extend([option.as_bytes(), usage.as_bytes()]);
    }
    let mut command = Vec::with_capacity(value.len() + entry.key.len() + 128);
    write_command(&mut command, args);
    command
}

/// Returns the time in unix milliseconds.
pub fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}
