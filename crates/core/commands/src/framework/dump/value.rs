//! Conversion of values between the keyspace and `rdb`.

use crate::framework::TypeLimits;
use config::{Config, MaxmemoryPolicy};
use keyspace::{AccessClock, CompressionSettings, Form, INLINE_MAX, Keyspace, OwnedValue};
use rdb::file::Usage;
use rdb::{Limits, Value, ValueRef};
use std::sync::Arc;

/// Returns a stored value in the form in which `rdb` writes it.
pub fn to_write(value: keyspace::ValueRef<'_>) -> ValueRef<'_> {
    match value {
        keyspace::ValueRef::Str(string) => ValueRef::String(string.bytes()),
        keyspace::ValueRef::List(list) => ValueRef::List(list),
        keyspace::ValueRef::Set(set) => ValueRef::Set(set),
        keyspace::ValueRef::SortedSet(set) => ValueRef::SortedSet(set),
        keyspace::ValueRef::Hash(hash) => ValueRef::Hash(hash),
        keyspace::ValueRef::Stream(stream) => ValueRef::Stream(stream),
        keyspace::ValueRef::Extension(value) => ValueRef::Extension(value),
    }
}

/// Turns a value that `rdb` has read into the form in which the keyspace stores it.
pub fn to_store(value: Value) -> OwnedValue {
    match value {
        Value::String(text) if text.len() > INLINE_MAX => OwnedValue::Shared(Arc::new(text), Form::Auto),
        Value::String(text) => OwnedValue::Inline(text, Form::Auto),
        Value::List(list) => OwnedValue::of(list),
        Value::Set(set) => OwnedValue::of(set),
        Value::SortedSet(set) => OwnedValue::of(set),
        Value::Hash(hash) => OwnedValue::of(hash),
        Value::Stream(stream) => OwnedValue::of(stream),
        Value::Extension(value) => OwnedValue::of(value),
    }
}

/// Returns what a configuration wants to have compressed in memory.
pub fn compression(config: &Config) -> CompressionSettings {
    let is_test = config.compress_everything();
    CompressionSettings {
        of_values: config.value_compression() || is_test,
        list_depth: config.list_compress_depth() as usize,
        is_test,
    }
}

/// Returns the limits for reading a value: how its encoding is chosen, and how long a string may be.
pub fn limits(types: &TypeLimits, config: &Config) -> Limits {
    Limits {
        list: types.list,
        set: types.set,
        hash: types.hash,
        sorted_set: types.sorted_set,
        string_bytes: usize::try_from(config.proto_max_bulk_len()).unwrap_or(usize::MAX),
        checksum_is_optional: false,
        compresses_lists: compression(config).is_on(),
        compresses_streams: compression(config).of_values,
        uncompressed_bytes: 0,
    }
}

/// Returns the limits for a payload of this session. What a primary or the journal sends was accepted before.
pub fn limits_for(session: &state::clients::Session, types: &TypeLimits, config: &Config) -> Limits {
    match session.stream {
        Some(_) => {
            Limits { string_bytes: usize::MAX / 2, checksum_is_optional: true, ..limits(types, config) }
        }
        None => limits(types, config),
    }
}

/// Returns what is written about the last use of a value. Nothing is written if the `maxmemory-policy` in force
/// does not need it.
pub fn usage(config: &Config, now_ms: u64, clock: AccessClock) -> Usage {
    match config.maxmemory_policy() {
        policy if policy.is_adaptive() => Usage::Frequency(clock.adaptive_counter()),
        policy if policy.counts_uses() => {
            Usage::Frequency(clock.frequency(now_ms, config.lfu_decay_time()) as u8)
        }
        policy if policy.goes_by_time() => {
            let idle = AccessClock::lru(now_ms).get().wrapping_sub(clock.get());
            Usage::Idle(u64::from(AccessClock::new(idle).get()))
        }
        _ => Usage::Unknown,
    }
}

/// Returns the access clock of a value that was used as `usage` says. Usage that the policy does not need is
/// ignored.
pub fn clock(policy: MaxmemoryPolicy, keyspace: &Keyspace, now_ms: u64, usage: Usage) -> AccessClock {
    /// The greatest number of seconds that an access clock holds.
    const MOST: i64 = 0xFF_FFFF;
    let used_now = AccessClock::lru(now_ms);
    match (policy.counts_uses(), usage) {
        (true, Usage::Frequency(counter)) => keyspace.counting_clock(now_ms, Some(counter)),
        (true, _) => keyspace.counting_clock(now_ms, None),
        (false, Usage::Idle(seconds)) => {
            // A time before zero wraps around to the greatest value. If it lies more than one round back, its
            // upper bits are lost, as in Redis.
            let at = i64::from(used_now.get()).wrapping_sub(seconds as i64);
            let at = if at < 0 { at.wrapping_add(MOST) } else { at };
            AccessClock::new(at as u32)
        }
        (false, _) => used_now,
    }
}
