//! A value of any type, owned or borrowed, and the numbers of the formats.

use crate::module;
use datatypes::extension::{Extension, ExtensionRef};
use datatypes::hash::{Hash, HashRef};
use datatypes::list::{List, ListRef};
use datatypes::set::{Set, SetRef};
use datatypes::sorted_set::{SortedSet, SortedSetRef};
use datatypes::stream::{Stream, StreamRef};

/// A value that has been read.
#[derive(Clone)]
pub enum Value {
    /// A string. The caller checks whether it is an integer.
    String(Vec<u8>),
    /// A list.
    List(List),
    /// A set.
    Set(Set),
    /// A sorted set.
    SortedSet(SortedSet),
    /// A hash.
    Hash(Hash),
    /// A stream.
    Stream(Stream),
    /// A value of a further type.
    Extension(Extension),
}

/// A value to be written.
#[derive(Clone, Copy)]
pub enum ValueRef<'a> {
    /// A string, also the text of an integer.
    String(&'a [u8]),
    /// A list.
    List(ListRef<'a>),
    /// A set.
    Set(SetRef<'a>),
    /// A sorted set.
    SortedSet(SortedSetRef<'a>),
    /// A hash.
    Hash(HashRef<'a>),
    /// A stream.
    Stream(StreamRef<'a>),
    /// A value of a further type.
    Extension(ExtensionRef<'a>),
}

impl Value {
    /// Borrows the value for writing.
    pub fn as_ref(&self) -> ValueRef<'_> {
        match self {
            Value::String(text) => ValueRef::String(text),
            Value::List(list) => ValueRef::List(list.as_ref()),
            Value::Set(set) => ValueRef::Set(set.as_ref()),
            Value::SortedSet(set) => ValueRef::SortedSet(set.as_ref()),
            Value::Hash(hash) => ValueRef::Hash(hash.as_ref()),
            Value::Stream(stream) => ValueRef::Stream(stream.as_ref()),
            Value::Extension(value) => ValueRef::Extension(value.as_ref()),
        }
    }
}

impl ValueRef<'_> {
    /// Returns whether this is a stream that remembers its producers, which only newer formats can hold.
    pub fn has_producers(self) -> bool {
        matches!(self, ValueRef::Stream(stream) if stream.producers().is_some())
    }

    /// Returns whether this is an array, which only Redis 8.8 and later can read.
    pub fn is_array(self) -> bool {
        matches!(self, ValueRef::Extension(value) if value.downcast::<arrays::Array>().is_some())
    }
}

/// How many values there are for which a format may need a newer version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Newer {
    /// Streams with producers.
    pub with_producers: u64,
    /// Values of further types.
    pub extensions: u64,
    /// Their formats, with a bit for each.
    formats: u32,
    /// Whether a hash has fields that expire.
    pub has_field_expiry: bool,
    /// The highest database that has a value, if the caller notes that.
    pub last_database: u16,
}

impl Newer {
    /// Counts a value, if it is such a one.
    pub fn count(&mut self, value: ValueRef<'_>) {
        self.with_producers += u64::from(value.has_producers());
        match value {
            ValueRef::Hash(hash) => self.has_field_expiry |= hash.next_expiry().is_some(),
            ValueRef::Extension(value) => {
                let name = module::format_of(value).name;
                self.extensions += 1;
                self.formats |= module::formats().position(|(_, it)| it.name == name).map_or(0, |at| 1 << at);
            }
            _ => {}
        }
    }

    /// Returns the names of the formats of further types that were counted.
    pub fn formats(self) -> impl Iterator<Item = &'static str> {
        let counted = module::formats().enumerate().filter(move |(at, _)| self.formats >> at & 1 == 1);
        counted.map(|(_, (_, format))| format.name)
    }

    /// Adds other counts.
    pub fn add(&mut self, other: Newer) {
        self.with_producers += other.with_producers;
        self.extensions += other.extensions;
        self.formats |= other.formats;
        self.has_field_expiry |= other.has_field_expiry;
        self.last_database = self.last_database.max(other.last_database);
    }
}

/// The numbers before values, which tell the format of the value.
pub mod kind {
    /// A string.
    pub const STRING: u8 = 0;
    /// A list, element by element.
    pub const LIST: u8 = 1;
    /// A set, member by member.
    pub const SET: u8 = 2;
    /// A sorted set with scores as text.
    pub const SORTED_SET_TEXT: u8 = 3;
    /// A hash, field by field.
    pub const HASH: u8 = 4;
    /// A sorted set with scores as doubles.
    pub const SORTED_SET: u8 = 5;
    /// A value of a module.
    pub const MODULE: u8 = 7;
    /// A hash in a zipmap.
    pub const HASH_ZIPMAP: u8 = 9;
    /// A list in a ziplist.
    pub const LIST_ZIPLIST: u8 = 10;
    /// A set in an intset.
    pub const SET_INTSET: u8 = 11;
    /// A sorted set in a ziplist.
    pub const SORTED_SET_ZIPLIST: u8 = 12;
    /// A hash in a ziplist.
    pub const HASH_ZIPLIST: u8 = 13;
    /// A list in ziplists.
    pub const LIST_ZIPLISTS: u8 = 14;
    /// A stream of Redis 5.0.
    pub const STREAM: u8 = 15;
    /// A hash in a listpack.
    pub const HASH_LISTPACK: u8 = 16;
    /// A sorted set in a listpack.
    pub const SORTED_SET_LISTPACK: u8 = 17;
    /// A list in listpacks and large elements.
    pub const LIST_LISTPACKS: u8 = 18;
    /// A stream of Redis 7.0.
    pub const STREAM_2: u8 = 19;
    /// A set in a listpack.
    pub const SET_LISTPACK: u8 = 20;
    /// A stream of Redis 7.2.
    pub const STREAM_3: u8 = 21;
    /// A hash with expiry times, as only the release candidates of 7.4 wrote it.
    pub const HASH_EXPIRING_DRAFT: u8 = 22;
    /// The same as a listpack.
    pub const HASH_EXPIRING_LISTPACK_DRAFT: u8 = 23;
    /// A hash with expiry times, field by field.
    pub const HASH_EXPIRING: u8 = 24;
    /// A hash with expiry times in a listpack.
    pub const HASH_EXPIRING_LISTPACK: u8 = 25;
    /// A stream of Redis 8.6, with the last ids of its producers.
    pub const STREAM_4: u8 = 26;
    /// A stream of Redis 8.8, with entries that wait for any consumer.
    pub const STREAM_5: u8 = 27;
    /// A sparse array of Redis 8.8.
    pub const ARRAY: u8 = 28;
    /// A hash of Redis 8.10: the names of its fields, and a listpack with their values.
    pub const HASH_TEMPLATE_LISTPACK: u8 = 29;
    /// The same in a file, where the names stand in a template that is elsewhere.
    pub const HASH_TEMPLATE_LISTPACK_REFERENCE: u8 = 30;
    /// A hash of Redis 8.10: the names of its fields, and their values one by one.
    pub const HASH_TEMPLATE: u8 = 31;
    /// The same in a file, where the names stand in a template that is elsewhere.
    pub const HASH_TEMPLATE_REFERENCE: u8 = 32;
    /// A bitmap of Redis 8.12 that is no string.
    pub const BITMAP: u8 = 33;
    /// A set with expiry times in a listpack.
    pub const SET_EXPIRING_LISTPACK: u8 = 34;
    /// A set with expiry times, member by member.
    pub const SET_EXPIRING: u8 = 35;
    /// The state of a rate limit of Redis 8.12.
    pub const RATE_LIMIT: u8 = 36;
    /// Not a value, but data of modules about the key, which stands before the type in payloads of Redis 8.6.
    pub const METADATA: u8 = 243;
    /// This bit is set in types that only Valkey has. It is not in any file.
    pub const OF_VALKEY: u8 = 0x80;
    /// A hash of Valkey 9 with expiry times, field by field.
    pub const HASH_OF_VALKEY: u8 = OF_VALKEY | 22;
    /// A path hash of Valkey 9.2.
    pub const PATH_HASH: u8 = OF_VALKEY | 23;
}

/// The number of a list's node that is a single element.
pub(crate) const NODE_UNPACKED: u64 = 1;
/// The number of a list's node that is a listpack.
pub(crate) const NODE_LISTPACK: u64 = 2;
