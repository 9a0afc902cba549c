//! The model of a key's value.

use datatypes::extension::ExtensionRef;
use datatypes::listpack::Item;
use keyspace::{AccessClock, Entry, Form, ValueRef};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The value of a field, and its expiry.
pub type FieldValue = (Vec<u8>, Option<u64>);

#[derive(Clone, PartialEq)]
pub enum Value {
    String(Vec<u8>, Form),
    List(VecDeque<Vec<u8>>),
    Set(BTreeSet<Vec<u8>>),
    SortedSet(BTreeMap<Vec<u8>, f64>),
    Hash(BTreeMap<Vec<u8>, FieldValue>),
    /// The value of each entry's only field.
    Stream(Vec<Vec<u8>>),
    /// A value of a further type that lies in its record. The keyspace does not look into it.
    Document(Vec<u8>),
    /// A time series with these labels.
    Series(Vec<datatypes::extension::Label>),
}

impl Value {
    pub fn of(value: ValueRef<'_>) -> Value {
        let bytes = |item: Item<'_>| item.to_bytes().into_owned();
        let (model, len) = match value {
            ValueRef::Str(string) => return Value::String(string.bytes().to_vec(), string.form()),
            ValueRef::Extension(ExtensionRef::Compact(_, bytes)) => return Value::Document(bytes.to_vec()),
            ValueRef::Extension(series) => {
                let series = series.downcast::<timeseries::Series>().expect("there is no other extension");
                return Value::Series(datatypes::extension::Value::labels(series).to_vec());
            }
            ValueRef::List(list) => (
                Value::List(list.iter().map(|element| element.to_bytes().into_owned()).collect()),
                list.len(),
            ),
            ValueRef::Set(set) => (Value::Set(set.iter().map(bytes).collect()), set.len()),
            ValueRef::SortedSet(set) => (
                Value::SortedSet(set.iter().map(|(member, score)| (bytes(member), score)).collect()),
                set.len(),
            ),
            ValueRef::Hash(hash) => {
                let fields = hash.entries().map(|it| (bytes(it.field), (bytes(it.value), it.expiry)));
                (Value::Hash(fields.collect()), hash.len())
            }
            ValueRef::Stream(stream) => {
                let value = |entry: datatypes::stream::Entry<'_>| {
                    entry.fields().next().map(|(_, value)| bytes(value))
                };
                return Value::Stream(stream.iter().filter_map(value).collect());
            }
        };
        assert_eq!(model.elements(), Some(len), "each element is there once");
        model
    }

    /// Returns the number of elements, if the key goes with the last one.
    pub fn elements(&self) -> Option<usize> {
        match self {
            Value::List(list) => Some(list.len()),
            Value::Set(set) => Some(set.len()),
            Value::SortedSet(set) => Some(set.len()),
            Value::Hash(hash) => Some(hash.len()),
            _ => None,
        }
    }
}

/// What a key has.
#[derive(Clone, PartialEq)]
pub struct Record {
    pub value: Value,
    pub expiry: Option<u64>,
    pub clock: AccessClock,
}

impl Record {
    pub fn new(value: Value, expiry: Option<u64>, now_ms: u64) -> Record {
        Record { value, expiry, clock: AccessClock::lru(now_ms) }
    }

    pub fn has_expired(&self, now_ms: u64) -> bool {
        self.expiry.is_some_and(|at| at < now_ms)
    }

    #[track_caller]
    pub fn assert_is(&self, entry: Entry<'_>) {
        assert_eq!((entry.expiry(), entry.clock()), (self.expiry, self.clock));
        let is_same = match (&self.value, entry.value()) {
            (Value::String(bytes, form), ValueRef::Str(string)) => {
                (&bytes[..], *form) == (string.bytes(), string.form())
            }
            (model, value) => *model == Value::of(value),
        };
        assert!(is_same, "the key {} has another value than in the model", entry.key().escape_ascii());
    }
}
