//! Compares two dumps of a key, whatever their encodings. There is no I/O here.
//!
//! Left out are the times at which a stream's consumers were seen, the cached count of a HyperLogLog, and the graph of a vector set.

use super::dumps::Dump;
use datatypes::stream::{StreamId, StreamLarge};
use rdb::{Value, ValueRef};
use std::hash::{DefaultHasher, Hash, Hasher};
use vectors::set::VectorSet;

/// By how much an expiry may shift if it travels as a TTL, as in MIGRATE or from Redis 6.
const SLIGHT_SHIFT_MS: u64 = 2000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Difference {
    /// A difference that replication or a move of slots causes, too. A sweep mends it, and `--compare` does not count it.
    Slight,
    /// Any other difference, as the end of a sentence about the key.
    Simple(&'static str),
}

pub const MISSING: Difference = Difference::Simple("is missing in the target");

/// Returns how a key of the target differs from that of the source. `now_ms` is a time after both dumps.
pub fn difference(source: &Dump, target: &Dump, now_ms: u64) -> Option<Difference> {
    // A key or a field may have expired on one side, and be about to on the other.
    let lasts =
        || matches!(difference_at(source, target, now_ms + SLIGHT_SHIFT_MS), Some(Difference::Simple(_)));
    difference_at(source, target, now_ms)
        .map(|now| if now != Difference::Slight && lasts() { now } else { Difference::Slight })
}

fn difference_at(source: &Dump, target: &Dump, now_ms: u64) -> Option<Difference> {
    let shift_ms = source.expiry.unwrap_or(0).abs_diff(target.expiry.unwrap_or(0));
    Some(match (alive(source, now_ms), alive(target, now_ms)) {
        (None, None) => return None,
        (Some(_), None) => MISSING,
        (None, Some(_)) => Difference::Simple("is only in the target"),
        (Some(one), Some(other)) if !are_equal(one, other, now_ms) => {
            Difference::Simple("has another value in the target")
        }
        _ if shift_ms > SLIGHT_SHIFT_MS => Difference::Simple("has another expiry in the target"),
        (Some(one), Some(other)) if shift_ms > 0 || deliveries(one) != deliveries(other) => {
            Difference::Slight
        }
        _ => return None,
    })
}

/// Returns a hash of a stream's counters, consumers and deliveries, which not all servers replicate.
fn deliveries(value: &Value) -> Option<u64> {
    let ValueRef::Stream(stream) = value.as_ref() else { return None };
    let state = &mut DefaultHasher::new();
    stream.get().counters().entries_added.hash(state);
    for (_, group) in stream.get().groups() {
        (group.entries_read(), in_any_order(group.consumers().map(|(_, consumer)| consumer.name())))
            .hash(state);
        let pending = group.pending(StreamId::MIN, StreamId::MAX, None);
        pending.for_each(|one| (one.delivery_count, one.delivery_time).hash(state));
    }
    Some(state.finish())
}

fn alive(dump: &Dump, now_ms: u64) -> Option<&Value> {
    dump.value
        .as_ref()
        .filter(|value| dump.expiry.is_none_or(|at| at > now_ms) && !has_only_expired_fields(value, now_ms))
}

pub fn has_only_expired_fields(value: &Value, now_ms: u64) -> bool {
    matches!(value, Value::Hash(hash) if hash.as_ref().iter(now_ms).next().is_none())
}

fn are_equal(one: &Value, other: &Value, now_ms: u64) -> bool {
    if let (Value::Extension(one), Value::Extension(other)) = (one, other) {
        if let Some((one, other)) = one.downcast().zip(other.downcast()) {
            return have_same_vectors(one, other);
        }
        if let Some((one, other)) = one.downcast::<timeseries::Series>().zip(other.downcast()) {
            return one.means_same_as(other);
        }
    }
    fingerprint(one.as_ref(), now_ms) == fingerprint(other.as_ref(), now_ms)
}

/// Servers round the numbers of a vector differently, by a step of the quantization at most.
fn have_same_vectors(one: &VectorSet, other: &VectorSet) -> bool {
    let are_near = |one: Vec<f32>, other: Vec<f32>| {
        let step = one.iter().fold(0.0, |most, number| number.abs().max(most)) / 100.0;
        one.len() == other.len() && one.iter().zip(&other).all(|(one, other)| (one - other).abs() <= step)
    };
    one.len() == other.len()
        && (0..one.len()).map(|index| one.nth(index)).all(|item| {
            let twin = other.get(item.name());
            twin.is_some_and(|twin| {
                twin.attributes() == item.attributes() && are_near(item.values(), twin.values())
            })
        })
}

fn fingerprint(value: ValueRef<'_>, now_ms: u64) -> u64 {
    let state = &mut DefaultHasher::new();
    std::mem::discriminant(&value).hash(state);
    match value {
        ValueRef::String(text)
            if text.len() > 16 && matches!(text[..8], [b'H', b'Y', b'L', b'L', 0 | 1, 0, 0, 0]) =>
        {
            (&text[..8], &text[16..]).hash(state)
        }
        ValueRef::String(text) => text.hash(state),
        ValueRef::List(list) => list.iter().for_each(|item| item.with_bytes(|item| item.hash(state))),
        ValueRef::Set(set) => in_any_order(set.iter().map(|member| member.to_bytes().to_vec())).hash(state),
        // Adding zero turns -0 into 0, as some encodings do.
        ValueRef::SortedSet(set) => set.iter().for_each(|(member, score)| {
            member.with_bytes(|member| (member, (score + 0.0).to_bits()).hash(state))
        }),
        ValueRef::Hash(hash) => {
            let fields = hash
                .iter(now_ms)
                .map(|(field, value)| (field.to_bytes().to_vec(), value.to_bytes().to_vec()));
            in_any_order(fields.map(|(field, value)| (hash.expiry(&field, now_ms), field, value))).hash(state)
        }
        ValueRef::Stream(stream) => add_stream(stream.get(), state),
        ValueRef::Extension(value) => rdb::module::hash_fields(value, |bytes| state.write(bytes)),
    }
    state.finish()
}

fn in_any_order(elements: impl Iterator<Item = impl Hash>) -> u64 {
    elements.fold(0, |sum, element| {
        let mut state = DefaultHasher::new();
        element.hash(&mut state);
        sum.wrapping_add(state.finish())
    })
}

fn add_stream(stream: &StreamLarge, state: &mut DefaultHasher) {
    let numbers = |id: StreamId| (id.ms, id.seq);
    (stream.len(), numbers(stream.counters().last_id)).hash(state);
    for entry in stream.iter() {
        numbers(entry.id()).hash(state);
        entry.fields().for_each(|(field, value)| (&field.to_bytes()[..], &value.to_bytes()[..]).hash(state));
    }
    for (name, group) in stream.groups() {
        (name, numbers(group.last_id())).hash(state);
        group
            .pending(StreamId::MIN, StreamId::MAX, None)
            .for_each(|one| (numbers(one.id), one.consumer).hash(state));
    }
}
