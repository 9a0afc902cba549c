//! Writing a value to columns, in steps. [`Kind`] tells the order of the items.
//!
//! An [`Encoder`] gets the value again and again, each time with a budget of bytes. Between two steps the core does
//! other work. [`rdb::walk`] keeps the place in the value, and this file knows the columns.
//!
//! 1. Strings up to [`WHOLE`] and compact encodings are copied unchanged at once, before the first step.
//! 2. Other values are written element by element. A frame may end after any of them.

use crate::encode_stream;
use crate::frame_writer::FrameWriter;
use crate::v1::{Kind, NONE};
use datatypes::hash::HashRef;
use datatypes::list::{ListRef, NodeRef};
use datatypes::set::SetRef;
use datatypes::sorted_set::SortedSetRef;
use rdb::ValueRef;
use rdb::module::{ModulePart, tag};
use rdb::walk::{Sink, StreamPart, Walk};

/// Longer strings are written in texts of this length.
const WHOLE: usize = 32 << 10;

/// The state of writing a value.
#[derive(Default)]
pub(crate) struct Encoder {
    walk: Walk,
    /// Whether the value is a hash whose fields are written with their expiry times.
    has_field_expiry: bool,
}

impl Encoder {
    /// Writes the kind, the key and, if it is small, the value.
    pub fn begin(key: &[u8], value: ValueRef<'_>, frame: &mut FrameWriter) -> Encoder {
        let whole = match value {
            ValueRef::String(text) if text.len() <= WHOLE => Some((Kind::String, text)),
            ValueRef::List(ListRef::Listpack(bytes)) => Some((Kind::ListPack, bytes)),
            ValueRef::Set(SetRef::Intset(bytes)) => Some((Kind::SetIntset, bytes)),
            ValueRef::Set(SetRef::Listpack(bytes)) => Some((Kind::SetPack, bytes)),
            ValueRef::SortedSet(SortedSetRef::Listpack(bytes)) => Some((Kind::SortedSetPack, bytes)),
            ValueRef::Hash(HashRef::Listpack(bytes)) => Some((Kind::HashPack, bytes)),
            ValueRef::Hash(HashRef::ListpackEx(bytes)) => Some((Kind::ExpiringHashPack, bytes)),
            _ => None,
        };
        if let Some((kind, bytes)) = whole {
            frame.kind(kind);
            frame.text(key);
            frame.text(bytes);
            return Encoder::default();
        }
        let kind = match value {
            ValueRef::String(_) => Kind::LongString,
            ValueRef::List(_) => Kind::List,
            ValueRef::Set(_) => Kind::Set,
            ValueRef::SortedSet(_) => Kind::SortedSet,
            ValueRef::Hash(hash) if hash.next_expiry().is_some() => Kind::ExpiringHash,
            ValueRef::Hash(_) => Kind::Hash,
            ValueRef::Stream(_) if value.has_producers() => Kind::StreamWithProducers,
            ValueRef::Stream(_) => Kind::Stream,
            ValueRef::Extension(_) => Kind::Extension,
        };
        let (walk, count) = Walk::begin(value);
        frame.kind(kind);
        frame.text(key);
        frame.number(count);
        Encoder { walk, has_field_expiry: matches!(kind, Kind::ExpiringHash) }
    }

    /// Writes about `budget` bytes more. Returns whether the value is complete.
    pub fn step(
        &mut self,
        value: ValueRef<'_>,
        budget: usize,
        frame: &mut FrameWriter,
        into: &mut Vec<u8>,
    ) -> bool {
        let until = frame.written().saturating_add(budget.max(1));
        let mut step = Step { has_field_expiry: self.has_field_expiry, until, frame, into };
        let is_complete = self.walk.step(value, &mut step);
        frame.write_if_full(into);
        is_complete
    }
}

/// One step of an [`Encoder`].
struct Step<'a> {
    has_field_expiry: bool,
    /// The step is over once the columns have had this many bytes.
    until: usize,
    frame: &'a mut FrameWriter,
    into: &'a mut Vec<u8>,
}

impl Sink for Step<'_> {
    const LISTS_PENDING_OF_GROUP: bool = false;

    /// Also appends the frame if it is full.
    fn is_step_over(&mut self) -> bool {
        self.frame.write_if_full(self.into);
        self.frame.written() >= self.until
    }

    fn string(&mut self, rest: &[u8]) -> usize {
        let mut written = 0;
        for text in rest.chunks(WHOLE) {
            if self.is_step_over() {
                break;
            }
            self.frame.text(text);
            written += text.len();
        }
        written
    }

    fn list_node(&mut self, node: NodeRef<'_>) {
        let (kind, bytes) = match node {
            NodeRef::Packed(pack) => (Kind::Pack, pack.bytes()),
            NodeRef::Unpacked(element) => (Kind::Element, element),
        };
        self.frame.kind(kind);
        self.frame.text(bytes);
    }

    fn member(&mut self, member: &[u8]) {
        self.frame.text(member);
    }

    fn scored_member(&mut self, member: &[u8], score: f64) {
        self.frame.text(member);
        self.frame.number(score.to_bits());
    }

    fn field(&mut self, field: &[u8], value: &[u8], expiry: impl Fn() -> Option<u64>) {
        self.frame.text(field);
        self.frame.text(value);
        if self.has_field_expiry {
            self.frame.number(expiry().unwrap_or(NONE));
        }
    }

    fn module_part(&mut self, part: ModulePart<'_>) {
        let (head, bytes): (&[u64], &[u8]) = match part {
            ModulePart::Integer(number) => (&[tag::UNSIGNED, number], &[]),
            ModulePart::Double(number) => (&[tag::DOUBLE, number.to_bits()], &[]),
            ModulePart::String(bytes) => (&[tag::STRING, bytes.len() as u64], bytes),
            ModulePart::LongString(length) => (&[tag::STRING, length as u64], &[]),
            ModulePart::Piece(bytes) => (&[], bytes),
            ModulePart::End => (&[tag::END], &[]),
        };
        head.iter().for_each(|&number| self.frame.number(number));
        if !bytes.is_empty() {
            self.frame.text(bytes);
        }
    }

    fn has_producers(&self) -> bool {
        true
    }

    fn stream_part(&mut self, part: StreamPart<'_>) {
        encode_stream::write_part(part, self.frame);
    }
}
