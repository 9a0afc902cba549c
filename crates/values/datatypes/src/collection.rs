//! What all collections have in common, for code that stores them without looking inside.
//!
//! A small collection consists of bytes in one of Redis's compact encodings; a large one is a structure on the
//! heap. The keyspace keeps the bytes in the key's record, and the structure by its pointer. It only needs the
//! way from one form to the other:
//!
//! ```text
//!     record bytes --from_compact--> T --edited--> into_parts --> record bytes
//!     record's box --from_large----> T --edited--> into_parts --> record's box
//! ```
//!
//! The compact encodings of a type are numbered. The number, called the form, stands in two bits of the record.

use crate::extension::{Boxed, Extension};
use crate::hash::{Hash, HashRef, LargeHash};
use crate::list::{List, ListRef, Quicklist};
use crate::repack::Repacking;
use crate::set::{LargeSet, Set, SetRef};
use crate::sorted_set::{LargeSortedSet, SortedSet, SortedSetRef};
use crate::stored::Nodes;
use crate::stream::{Stream, StreamLarge, StreamRef};

/// The type of a value, as TYPE names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum ValueType {
    /// A string.
    String = 0,
    /// A list.
    List = 1,
    /// A set.
    Set = 2,
    /// A sorted set.
    SortedSet = 3,
    /// A hash.
    Hash = 4,
    /// A stream.
    Stream = 5,
    /// A further type, such as JSON.
    Extension = 6,
}

impl ValueType {
    /// All types, by number.
    pub const ALL: [ValueType; 7] = [
        ValueType::String,
        ValueType::List,
        ValueType::Set,
        ValueType::SortedSet,
        ValueType::Hash,
        ValueType::Stream,
        ValueType::Extension,
    ];

    /// Returns the name that TYPE answers. The value of a further type has the name of its kind.
    pub fn name(self) -> &'static str {
        match self {
            ValueType::String => "string",
            ValueType::List => "list",
            ValueType::Set => "set",
            ValueType::SortedSet => "zset",
            ValueType::Hash => "hash",
            ValueType::Stream => "stream",
            ValueType::Extension => "module",
        }
    }
}

/// A collection in one of the two forms that can be stored.
#[derive(Clone, Debug)]
pub enum Parts {
    /// The number of a compact encoding of the type, and the bytes.
    Compact(u8, Vec<u8>),
    /// A structure on the heap.
    Large(Large),
}

impl std::fmt::Debug for Large {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "a large {}", self.value_type().name())
    }
}

/// A type of collections.
pub trait Collection: Sized {
    /// The type.
    const TYPE: ValueType;
    /// Returns an empty collection that uses `memory` for its bytes.
    fn empty_in(memory: Vec<u8>) -> Self;
    /// Makes a collection from the number and the bytes that [`Collection::into_parts`] returned.
    fn from_compact(form: u8, bytes: Vec<u8>) -> Self;
    /// Makes a collection from a structure of its type.
    ///
    /// # Panics
    /// Panics if the structure has another type.
    fn from_large(large: Large) -> Self;
    /// Returns the collection in the form in which it can be stored.
    fn into_parts(self) -> Parts;
    /// Returns whether the key of this collection must be removed: it is empty, and no stream. (An empty stream
    /// stays.)
    fn is_gone(&self) -> bool;
    /// Gives a collection that has been changed a smaller form, if it has shrunk enough. Clients cannot tell.
    #[inline]
    fn tidy(&mut self) {}
}

macro_rules! large {
    ($($name:ident($large:ty),)*) => {
        /// A large collection of any type.
        #[derive(Clone)]
        pub enum Large {
            $(
                #[doc = concat!("Of the type ", stringify!($name), ".")]
                $name(Box<$large>),
            )*
        }

        impl Large {
            /// Returns the type.
            #[inline]
            pub fn value_type(&self) -> ValueType {
                match self {
                    $(Large::$name(_) => ValueType::$name,)*
                }
            }

            /// Returns the bytes of heap that the collection takes.
            #[inline]
            pub fn memory(&self) -> usize {
                match self {
                    $(Large::$name(large) => large.memory(),)*
                }
            }

            /// Moves the blocks of the collection that lie in sparse pages.
            pub fn repack(&mut self, repacking: &mut Repacking) {
                match self {
                    $(Large::$name(large) => large.repack(repacking),)*
                }
            }

            /// Frees about `steps` pieces of the collection. Returns whether nothing is left.
            pub fn dismantle(&mut self, steps: usize) -> bool {
                match self {
                    $(Large::$name(large) => large.dismantle(steps),)*
                }
            }
        }
    };
}

large! {
    List(Quicklist),
    Set(LargeSet),
    SortedSet(LargeSortedSet),
    Hash(LargeHash),
    Stream(StreamLarge),
    Extension(Boxed),
}

impl Large {
    /// Returns the sizes of the collection's compressed nodes.
    #[inline]
    pub fn savings(&self) -> compression::Savings {
        match self {
            Large::List(list) => list.savings(),
            Large::Stream(stream) => stream.savings(),
            _ => Default::default(),
        }
    }

    /// Returns the collection if it consists of nodes, which can be compressed.
    pub fn nodes(&mut self) -> Option<&mut dyn Nodes> {
        match self {
            Large::List(list) => Some(&mut **list),
            Large::Stream(stream) => Some(&mut **stream),
            _ => None,
        }
    }
}

/// The bytes that [`crate::listpack::create`] makes.
const EMPTY_LISTPACK: [u8; 7] = [7, 0, 0, 0, 0, 0, 0xff];

/// Returns an empty listpack in this memory.
fn listpack_in(mut memory: Vec<u8>) -> Vec<u8> {
    memory.clear();
    memory.extend_from_slice(&EMPTY_LISTPACK);
    memory
}

macro_rules! collection {
    ($type:ident, $empty:expr, $is_gone:expr, [$($form:literal => $compact:ident),*] $(, $tidy:ident)?) => {
        impl Collection for $type {
            const TYPE: ValueType = ValueType::$type;

            #[inline]
            fn empty_in(memory: Vec<u8>) -> $type {
                let make: fn(Vec<u8>) -> $type = $empty;
                make(memory)
            }

            #[inline]
            fn from_compact(form: u8, bytes: Vec<u8>) -> $type {
                match form {
                    $($form => $type::$compact(bytes),)*
                    _ => unreachable!("form {form}, {} bytes: there is no such encoding", bytes.len()),
                }
            }

            #[inline]
            fn from_large(large: Large) -> $type {
                match large {
                    Large::$type(large) => $type::Large(large),
                    other => panic!("{:?} is no {:?}", other.value_type(), ValueType::$type),
                }
            }

            #[inline]
            fn into_parts(self) -> Parts {
                match self {
                    $($type::$compact(bytes) => Parts::Compact($form, bytes),)*
                    $type::Large(large) => Parts::Large(Large::$type(large)),
                }
            }

            #[inline]
            fn is_gone(&self) -> bool {
                let is_gone: fn(&$type) -> bool = $is_gone;
                is_gone(self)
            }

            $(
                #[inline]
                fn tidy(&mut self) {
                    self.$tidy()
                }
            )?
        }
    };
}

collection!(List, |memory| List::Listpack(listpack_in(memory)), |list| list.as_ref().is_empty(), [0 => Listpack]);
collection!(Set, |_| Set::new(), |set| set.is_empty(), [0 => Listpack, 1 => Intset, 2 => Flat], flatten_if_shrunk);
collection!(
    SortedSet,
    |memory| SortedSet::Listpack(listpack_in(memory)),
    |set| set.as_ref().is_empty(),
    [0 => Listpack, 2 => Flat],
    flatten_if_shrunk
);
collection!(
    Hash,
    |memory| Hash::Listpack(listpack_in(memory)),
    |hash| hash.as_ref().is_empty(),
    [0 => Listpack, 1 => ListpackEx, 2 => Flat, 3 => FlatEx],
    flatten_if_shrunk
);
collection!(Stream, |_| Stream::new(), |_| false, []);

impl Collection for Extension {
    const TYPE: ValueType = ValueType::Extension;

    fn empty_in(memory: Vec<u8>) -> Extension {
        Extension::Absent(memory)
    }

    fn from_compact(form: u8, bytes: Vec<u8>) -> Extension {
        Extension::Compact(form, bytes)
    }

    fn from_large(large: Large) -> Extension {
        match large {
            Large::Extension(boxed) => Extension::Large(boxed),
            other => panic!("{other:?} is of no further type"),
        }
    }

    fn into_parts(self) -> Parts {
        match self {
            // Only the memory is used again: an absent value is never stored.
            Extension::Absent(memory) => Parts::Compact(0, memory),
            Extension::Compact(form, bytes) => Parts::Compact(form, bytes),
            Extension::Large(boxed) => Parts::Large(Large::Extension(boxed)),
        }
    }

    fn is_gone(&self) -> bool {
        matches!(self, Extension::Absent(_))
    }
}

macro_rules! collection_ref {
    ($type:ident, $owned:ident, [$($form:literal => $compact:ident),*]) => {
        impl<'a> $type<'a> {
            /// Makes a collection from the number and the bytes that [`Collection::into_parts`] returned.
            #[inline]
            pub fn from_compact(form: u8, bytes: &'a [u8]) -> $type<'a> {
                match form {
                    $($form => $type::$compact(bytes),)*
                    _ => unreachable!("form {form}, {} bytes: there is no such encoding", bytes.len()),
                }
            }

            /// Returns a copy of the collection.
            pub fn copied(self) -> $owned {
                match self {
                    $($type::$compact(bytes) => $owned::$compact(bytes.to_vec()),)*
                    $type::Large(large) => $owned::Large(Box::new(large.clone())),
                }
            }
        }
    };
}

collection_ref!(ListRef, List, [0 => Listpack]);
collection_ref!(SetRef, Set, [0 => Listpack, 1 => Intset, 2 => Flat]);
collection_ref!(SortedSetRef, SortedSet, [0 => Listpack, 2 => Flat]);
collection_ref!(HashRef, Hash, [0 => Listpack, 1 => ListpackEx, 2 => Flat, 3 => FlatEx]);
collection_ref!(StreamRef, Stream, []);
