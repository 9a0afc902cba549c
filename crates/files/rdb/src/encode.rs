//! Writing a value in steps.
//!
//! An [`Encoder`] gets the value again and again, each time with a budget of bytes. Between two steps the core does
//! other work. `walk.rs` keeps the place in the value, and this file knows the bytes.
//!
//! 1. The kind ([`Encoder::kind`]) is the oldest one that can hold the value and that the receiver knows. For 7.0 a set
//!    is not written as a listpack, and the active time of consumers is left out. The expiry times of fields are left
//!    out only on request. They have the form of Redis 7.4 unless the version is one of Valkey. The producers of
//!    a stream, too, are left out only on request. They have the form of Redis 8.6.
//! 2. Compact encodings are copied unchanged. So a payload that came from Redis is written as it came.
//! 3. A step ends after an element or a blob, or inside a long string. Strings that are longer than a step are not
//!    compressed.

use crate::FIRST_VALKEY_VERSION;
use crate::array::ArrayEncoder;
use crate::dump::COMMON_VERSION;
use crate::encode_hash::{self, Times};
use crate::encode_stream;
use crate::module::{ModulePart, tag};
use crate::value::{NODE_LISTPACK, NODE_UNPACKED, ValueRef, kind};
use crate::walk::{Sink, StreamPart, Walk};
use crate::write::{self, Until, Writer};
use datatypes::hash::HashRef;
use datatypes::list::{ListRef, NodeRef};
use datatypes::set::SetRef;
use datatypes::sorted_set::SortedSetRef;

/// Strings up to this length are written and compressed in one step, which takes half a millisecond.
const STRING_STEP: usize = 128 << 10;

/// The state of writing a value.
pub struct Encoder {
    version: u16,
    /// Whether the expiry times of a hash's fields are written, whatever the version.
    with_field_expiry: bool,
    /// The same for the producers of a stream.
    with_producers: bool,
    compresses: bool,
    writer: Writer,
    /// `None` before the first step of a value.
    walk: Option<Walk>,
    array: ArrayEncoder,
}

impl Encoder {
    /// Returns an encoder for a receiver that reads payloads of this version.
    pub fn new(version: u16) -> Encoder {
        Encoder {
            version,
            with_field_expiry: true,
            with_producers: true,
            compresses: true,
            writer: Writer::new(),
            walk: None,
            array: ArrayEncoder::default(),
        }
    }

    /// Leaves out the expiry times of fields, so that Redis 7.0 and 7.2 can read all hashes.
    pub fn without_field_expiry(self) -> Encoder {
        Encoder { with_field_expiry: false, ..self }
    }

    /// Leaves out the producers of streams, so that servers before Redis 8.6 can read all streams.
    pub fn without_producers(self) -> Encoder {
        Encoder { with_producers: false, ..self }
    }

    /// Sets whether strings are compressed from now on. It takes time, so it should be off when a client waits.
    pub fn set_compresses(&mut self, compresses: bool) {
        self.compresses = compresses;
    }

    /// Returns the number that is written before the value.
    pub fn number(&self, value: ValueRef<'_>) -> u8 {
        self.kind(value) & !kind::OF_VALKEY
    }

    /// Returns the kind in which the value is written.
    pub fn kind(&self, value: ValueRef<'_>) -> u8 {
        match value {
            ValueRef::String(_) => kind::STRING,
            ValueRef::List(_) => kind::LIST_LISTPACKS,
            ValueRef::Set(SetRef::Intset(_)) => kind::SET_INTSET,
            ValueRef::Set(SetRef::Listpack(_)) if self.version > COMMON_VERSION => kind::SET_LISTPACK,
            ValueRef::Set(_) => kind::SET,
            ValueRef::SortedSet(SortedSetRef::Listpack(_)) => kind::SORTED_SET_LISTPACK,
            ValueRef::SortedSet(_) => kind::SORTED_SET,
            ValueRef::Hash(hash) => encode_hash::kind_of(hash, self.times(hash)),
            ValueRef::Stream(_) if self.with_producers && value.has_producers() => kind::STREAM_4,
            ValueRef::Stream(_) if self.version > COMMON_VERSION => kind::STREAM_3,
            ValueRef::Stream(_) => kind::STREAM_2,
            ValueRef::Extension(_) if self.version < FIRST_VALKEY_VERSION && value.is_array() => kind::ARRAY,
            ValueRef::Extension(_) => kind::MODULE,
        }
    }

    /// Returns how the expiry times of a hash's fields are written.
    fn times(&self, hash: HashRef<'_>) -> Times {
        match hash.next_expiry().filter(|_| self.with_field_expiry) {
            None => Times::Absent,
            Some(_) if self.version >= FIRST_VALKEY_VERSION => Times::Behind,
            Some(earliest) => Times::Since(earliest),
        }
    }

    /// Prepares for another value.
    pub fn reset(&mut self) {
        self.walk = None;
    }

    /// Appends about `budget` bytes of the value, or the compressed form of as many. Returns whether the value is
    /// complete.
    pub fn step(&mut self, value: ValueRef<'_>, budget: usize, into: &mut Vec<u8>) -> bool {
        let kind = self.kind(value);
        let until = self.writer.until(budget, into);
        let at_once = budget.max(STRING_STEP);
        let times = if let ValueRef::Hash(hash) = value { self.times(hash) } else { Times::Absent };
        self.writer.compress_up_to(if self.compresses { at_once } else { 0 });
        let mut step =
            Step { kind, times, budget, until, writer: &mut self.writer, array: &mut self.array, into };
        self.walk.get_or_insert_with(|| step.begin(value, at_once)).step(value, &mut step)
    }
}

/// One step of an [`Encoder`].
struct Step<'a> {
    kind: u8,
    times: Times,
    budget: usize,
    until: Until,
    writer: &'a mut Writer,
    array: &'a mut ArrayEncoder,
    into: &'a mut Vec<u8>,
}

impl Step<'_> {
    /// Writes a value that is one blob, or else what comes before its elements. Returns the walk over what is left. Strings of up
    /// to `at_once` bytes are one blob.
    fn begin(&mut self, value: ValueRef<'_>, at_once: usize) -> Walk {
        let blob = match value {
            ValueRef::String(text) if text.len() <= at_once => text,
            ValueRef::List(ListRef::Listpack(bytes)) => {
                // A small list is written as a large one with a single node.
                write::length(1, self.into);
                write::length(NODE_LISTPACK, self.into);
                bytes
            }
            ValueRef::Set(SetRef::Listpack(bytes)) if self.kind == kind::SET_LISTPACK => bytes,
            ValueRef::Set(SetRef::Intset(bytes))
            | ValueRef::SortedSet(SortedSetRef::Listpack(bytes))
            | ValueRef::Hash(HashRef::Listpack(bytes)) => bytes,
            ValueRef::Hash(HashRef::ListpackEx(bytes)) if self.kind == kind::HASH_EXPIRING_LISTPACK => {
                encode_hash::start(self.times, self.into);
                bytes
            }
            ValueRef::Extension(_) if self.kind == kind::ARRAY => {
                *self.array = ArrayEncoder::default();
                return Walk::begin(value).0;
            }
            _ => {
                let (walk, count) = Walk::begin(value);
                encode_hash::start(self.times, self.into);
                write::length(count, self.into);
                return walk;
            }
        };
        self.writer.string(blob, self.into);
        Walk::default()
    }
}

impl Sink for Step<'_> {
    const LISTS_PENDING_OF_GROUP: bool = true;

    fn is_step_over(&mut self) -> bool {
        self.writer.is_at(self.until, self.into)
    }

    fn string(&mut self, rest: &[u8]) -> usize {
        let piece = &rest[..rest.len().min(self.budget.max(1))];
        self.into.extend_from_slice(piece);
        piece.len()
    }

    fn list_node(&mut self, node: NodeRef<'_>) {
        let (container, bytes) = match node {
            NodeRef::Unpacked(element) => (NODE_UNPACKED, element),
            NodeRef::Packed(pack) => (NODE_LISTPACK, pack.bytes()),
        };
        write::length(container, self.into);
        self.writer.string(bytes, self.into);
    }

    fn member(&mut self, member: &[u8]) {
        self.writer.string(member, self.into);
    }

    fn scored_member(&mut self, member: &[u8], score: f64) {
        self.writer.string(member, self.into);
        write::binary_double(score, self.into);
    }

    fn field(&mut self, field: &[u8], value: &[u8], expiry: impl Fn() -> Option<u64>) {
        encode_hash::field(self.times, field, value, expiry, self.writer, self.into);
    }

    fn has_producers(&self) -> bool {
        self.kind == kind::STREAM_4
    }

    fn module_part(&mut self, part: ModulePart<'_>) {
        let into = &mut *self.into;
        match part {
            _ if self.kind == kind::ARRAY => self.array.part(part, self.writer, into),
            ModulePart::Integer(number) => {
                [tag::UNSIGNED, number].into_iter().for_each(|n| write::length(n, into))
            }
            ModulePart::Double(number) => {
                write::length(tag::DOUBLE, into);
                write::binary_double(number, into);
            }
            ModulePart::String(bytes) => {
                write::length(tag::STRING, into);
                self.writer.string(bytes, into);
            }
            ModulePart::LongString(length) => {
                [tag::STRING, length as u64].into_iter().for_each(|n| write::length(n, into))
            }
            ModulePart::Piece(bytes) => into.extend_from_slice(bytes),
            ModulePart::End => write::length(tag::END, into),
        }
    }

    fn stream_part(&mut self, part: StreamPart<'_>) {
        encode_stream::part(self.kind, part, self.writer, self.into);
    }
}
