//! A key and its value, as found in the table. `record.rs` reads the key and the value themselves.

use crate::compress::Decompressed;
use crate::keyspace::Keyspace;
use crate::memory::block_of;
use crate::record::{Record, buffer_memory};
use crate::value::{AccessClock, OwnedRecord, OwnedValue, ValueRef, ValueType};
use compression::Savings;
use datatypes::extension::ExtensionRef;
use datatypes::hash::HashRef;
use datatypes::list::ListRef;
use datatypes::set::SetRef;
use datatypes::sorted_set::SortedSetRef;
use datatypes::stored::Nodes;
use datatypes::stream::StreamRef;

/// A key and its value.
#[derive(Clone, Copy)]
pub struct Entry<'a> {
    pub(crate) record: Record,
    /// Where a compressed value is read. The entry borrows the keyspace, so the record stays as long as the entry lives.
    pub(crate) decompressed: Option<&'a Decompressed>,
}

impl Keyspace {
    /// Returns the entry of a record that was just found here. Nothing can change the keyspace while it lives.
    #[inline]
    pub(crate) fn entry(&self, record: Record) -> Entry<'_> {
        self.memory.decompressed.entry(record)
    }
}

impl Record {
    /// Returns an entry that cannot outlive this pointer, for a look within one function. It cannot read a compressed value.
    #[inline]
    pub(crate) fn entry(&self) -> Entry<'_> {
        Entry { record: *self, decompressed: None }
    }
}

impl Entry<'_> {
    /// Returns the type of the value.
    pub fn value_type(self) -> ValueType {
        self.record.value_type()
    }

    /// Returns the time at which the key expires, in unix ms.
    pub fn expiry(self) -> Option<u64> {
        self.record.expiry()
    }

    /// Returns the access clock: when the key was last accessed, or how often.
    pub fn clock(self) -> AccessClock {
        self.record.clock()
    }

    /// Returns a copy of the value, expiry and clock (COPY). A large string is shared, not copied.
    pub fn to_owned_record(self) -> OwnedRecord {
        let value = match self.value() {
            ValueRef::Str(string) => match string.shared() {
                Some(buffer) => OwnedValue::Shared(buffer.clone(), string.form()),
                None => OwnedValue::Inline(string.bytes().to_vec(), string.form()),
            },
            ValueRef::List(list) => OwnedValue::of(list.copied()),
            ValueRef::Set(set) => OwnedValue::of(set.copied()),
            ValueRef::SortedSet(set) => OwnedValue::of(set.copied()),
            ValueRef::Hash(hash) => OwnedValue::of(hash.copied()),
            ValueRef::Stream(stream) => OwnedValue::of(stream.copied()),
            ValueRef::Extension(value) => OwnedValue::of(value.copied()),
        };
        OwnedRecord { value, expiry: self.expiry(), clock: self.clock() }
    }

    /// Returns whether the value can be read in steps ([`crate::Pin`]). Any other value is small
    /// and is read at once.
    pub fn can_be_pinned(self) -> bool {
        self.record.is_boxed()
    }

    /// Returns the bytes that the key and its value take, with their place in the table (MEMORY
    /// USAGE).
    pub fn memory(self) -> usize {
        // The sum has the record's block, a boxed value, and the key's share of the table.
        block_of(self.record.size()) + if self.record.is_boxed() { self.boxed_memory() } else { 0 } + 10
    }

    /// Returns what [`Entry::memory`] would be without compression. Replies, copies and payloads are about that large.
    pub fn uncompressed_memory(self) -> usize {
        self.memory() + if self.record.is_tagged() { self.savings().saved() } else { 0 }
    }

    /// Returns the bytes of a string, or the elements of a list, set, sorted set or hash. Nothing is decompressed for that.
    pub fn length(self) -> Option<usize> {
        match (self.record.header(), self.value_type()) {
            (None, _) => self.value().length(),
            (Some(header), ValueType::String) => Some(header.len),
            (Some(_), ValueType::Extension) => None,
            (Some(header), _) => Some(header.elements),
        }
    }

    /// Returns the sizes of what is compressed of the value.
    pub(crate) fn savings(self) -> Savings {
        match self.record.is_boxed().then(|| self.value()) {
            None => self.record.savings(),
            Some(ValueRef::List(ListRef::Large(list))) => list.savings(),
            Some(ValueRef::Stream(stream)) => stream.savings(),
            Some(_) => Savings::default(),
        }
    }

    pub(crate) fn boxed_memory(self) -> usize {
        match self.value() {
            ValueRef::Str(string) => string.shared.map_or(0, buffer_memory),
            ValueRef::List(ListRef::Large(list)) => list.memory(),
            ValueRef::Set(SetRef::Large(set)) => set.memory(),
            ValueRef::SortedSet(SortedSetRef::Large(set)) => set.memory(),
            ValueRef::Hash(HashRef::Large(hash)) => hash.memory(),
            ValueRef::Stream(StreamRef::Large(stream)) => stream.memory(),
            ValueRef::Extension(ExtensionRef::Large(boxed)) => boxed.memory(),
            _ => 0,
        }
    }
}
