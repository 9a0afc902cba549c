//! The walk over a large value in steps, for every format that writes one.
//!
//! A [`Walk`] gets the value again and again, and hands its next elements to a [`Sink`], which knows the format and says when
//! a step is over. Between two steps the core does other work.
//!
//! ```text
//!     Walk --elements--> Sink: `encode.rs` for RDB, and the crate `native-snapshot` for native snapshots
//! ```
//!
//! 1. A walk remembers its place as a number, rank, cursor, name or id, and not as a reference. The value must be the same at each
//!    step, but it may have been stored elsewhere in between.
//! 2. The highest elements of a sorted set come first, so that a reader always adds at the front.
//! 3. The order of the elements is part of the stored formats.
//!
//! Not here: compact encodings, which each format copies as a whole.

use crate::decode_hash::NEVER_EXPIRED;
use crate::module::{self, ModuleCursor, ModulePart};
use crate::value::ValueRef;
use datatypes::list::{ListRef, NodeRef};
use datatypes::stream::{Consumer, Delivery, Group, Producer, Producers, StreamId, StreamLarge};
use std::sync::Arc;

/// How many elements of a table are read at once.
const SCAN: usize = 16;
const UNCHANGED: &str = "the value has not changed between steps";

/// A format, which writes the elements of a value during one step.
pub trait Sink {
    /// Whether the pending entries of a group are listed before its consumers. They are always listed behind each consumer.
    const LISTS_PENDING_OF_GROUP: bool;

    /// Returns whether the step has used its budget.
    fn is_step_over(&mut self) -> bool;
    /// Writes as much of a string as the step allows, and returns how many bytes that is.
    fn string(&mut self, rest: &[u8]) -> usize;
    /// Writes a node of a list.
    fn list_node(&mut self, node: NodeRef<'_>);
    /// Writes a member of a set.
    fn member(&mut self, member: &[u8]);
    /// Writes a member of a sorted set.
    fn scored_member(&mut self, member: &[u8], score: f64);
    /// Writes a field of a hash. `expiry` looks up when the field expires, in unix milliseconds.
    fn field(&mut self, field: &[u8], value: &[u8], expiry: impl Fn() -> Option<u64>);
    /// Returns whether the format has room for the producers of a stream.
    fn has_producers(&self) -> bool;
    /// Writes a part of a stream.
    fn stream_part(&mut self, part: StreamPart<'_>);
    /// Writes a part of a further type's value.
    fn module_part(&mut self, part: ModulePart<'_>);
}

/// The parts of a stream, in the order in which they first come.
pub enum StreamPart<'a> {
    /// A node: its master id and its listpack.
    Node(StreamId, &'a [u8]),
    /// The end of the nodes. The groups follow.
    EndOfNodes(&'a StreamLarge),
    /// A group with its name.
    Group(&'a [u8], &'a Group),
    /// A pending entry of the group, if [`Sink::LISTS_PENDING_OF_GROUP`].
    PendingOfGroup(Delivery<'a>),
    /// The consumers of the group follow.
    Consumers(&'a Group),
    /// A consumer.
    Consumer(&'a Consumer),
    /// A pending entry of the consumer.
    PendingOfConsumer(Delivery<'a>),
    /// The end of the groups, if the stream has producers and [`Sink::has_producers`].
    Producers(&'a Producers),
    /// A producer with its name. Its messages, of which there is a limited number, belong to this part.
    Producer(&'a [u8], &'a Producer),
    /// The end of the producers.
    EndOfProducers(&'a Producers),
}

/// How much of a value is written. The default is a complete value.
#[derive(Clone, Default)]
pub struct Walk(Option<Cursor>);

#[derive(Clone)]
enum Cursor {
    /// This many bytes of a string.
    Text(usize),
    /// This many nodes of a list.
    Nodes(usize),
    /// The elements of a table before this cursor.
    Scan(u64),
    /// The elements of a sorted set from this rank on.
    Ranks(usize),
    Stream(StreamCursor),
    Module(ModuleCursor),
}

/// How much of a stream is written. Groups and consumers are found by their number, and nodes and pending entries by the next id.
#[derive(Clone)]
enum StreamCursor {
    /// The nodes before this key.
    Nodes(StreamId),
    /// This many groups.
    Groups(usize),
    /// The pending entries of this group before this id.
    Pending(usize, StreamId),
    /// This many consumers of this group.
    Consumers(usize, usize),
    /// The pending entries of this consumer, in this group, before this id.
    Owned(usize, usize, StreamId),
    /// The producers up to the one with this name.
    Producers(Option<Arc<[u8]>>),
}

impl Walk {
    /// Returns a walk at the beginning of a value, and the count that formats write first: of bytes, of nodes or of elements.
    /// A further type has its id in that place.
    pub fn begin(value: ValueRef<'_>) -> (Walk, u64) {
        let (cursor, count) = match value {
            ValueRef::String(text) => (Cursor::Text(0), text.len()),
            ValueRef::List(ListRef::Large(list)) => (Cursor::Nodes(0), list.node_count()),
            ValueRef::List(ListRef::Listpack(_)) => unreachable!("a listpack is written as a whole"),
            ValueRef::Set(set) => (Cursor::Scan(0), set.len()),
            ValueRef::SortedSet(set) => (Cursor::Ranks(set.len()), set.len()),
            ValueRef::Hash(hash) => (Cursor::Scan(0), hash.len()),
            ValueRef::Stream(stream) => {
                (Cursor::Stream(StreamCursor::Nodes(StreamId::MIN)), stream.get().nodes().len())
            }
            ValueRef::Extension(value) => {
                return (Walk(Some(Cursor::Module(ModuleCursor::default()))), module::id_of(value).0);
            }
        };
        (Walk(Some(cursor)), count as u64)
    }

    /// Hands elements to the sink until its step is over. Returns whether the value is complete.
    #[inline]
    pub fn step(&mut self, value: ValueRef<'_>, sink: &mut impl Sink) -> bool {
        self.0 = self.0.take().and_then(|cursor| cursor.advance(value, sink));
        self.0.is_none()
    }
}

impl Cursor {
    /// Returns the place at which the next step goes on, or `None` if the value is complete.
    fn advance(self, value: ValueRef<'_>, sink: &mut impl Sink) -> Option<Cursor> {
        match (self, value) {
            (Cursor::Text(from), ValueRef::String(text)) => {
                let to = from + sink.string(&text[from..]);
                (to < text.len()).then_some(Cursor::Text(to))
            }
            (Cursor::Nodes(from), ValueRef::List(ListRef::Large(list))) => {
                for (number, node) in (from..).zip(list.nodes_from(from)) {
                    if sink.is_step_over() {
                        return Some(Cursor::Nodes(number));
                    }
                    sink.list_node(node.get());
                }
                None
            }
            (Cursor::Scan(from), ValueRef::Set(set)) => scan(from, sink, |cursor, sink| {
                set.scan(cursor, SCAN, &mut |member| member.with_bytes(|member| sink.member(member)))
            }),
            (Cursor::Scan(from), ValueRef::Hash(hash)) => scan(from, sink, |cursor, sink| {
                hash.scan(cursor, SCAN, NEVER_EXPIRED, &mut |field, value| {
                    field.with_bytes(|field| {
                        let expiry = || hash.expiry(field, NEVER_EXPIRED).flatten();
                        value.with_bytes(|value| sink.field(field, value, expiry));
                    });
                })
            }),
            (Cursor::Ranks(mut left), ValueRef::SortedSet(set)) => {
                for (member, score) in set.range(0..left).rev() {
                    if sink.is_step_over() {
                        return Some(Cursor::Ranks(left));
                    }
                    member.with_bytes(|member| sink.scored_member(member, score));
                    left -= 1;
                }
                None
            }
            (Cursor::Stream(cursor), ValueRef::Stream(stream)) => {
                cursor.advance(stream.get(), sink).map(Cursor::Stream)
            }
            (Cursor::Module(cursor), ValueRef::Extension(value)) => {
                cursor.advance(value, sink).map(Cursor::Module)
            }
            _ => unreachable!("{UNCHANGED}"),
        }
    }
}

/// Scans a table until the step is over. `some` writes some elements and returns the next cursor, which is 0 at the end.
fn scan<S: Sink>(mut cursor: u64, sink: &mut S, some: impl Fn(u64, &mut S) -> u64) -> Option<Cursor> {
    loop {
        cursor = some(cursor, sink);
        if cursor == 0 {
            return None;
        }
        if sink.is_step_over() {
            return Some(Cursor::Scan(cursor));
        }
    }
}

impl StreamCursor {
    fn advance<S: Sink>(self, stream: &StreamLarge, sink: &mut S) -> Option<StreamCursor> {
        let group = |index: usize| stream.groups().nth(index).expect(UNCHANGED).1;
        let begin_consumers = |index: usize, group: &Group, sink: &mut S| {
            sink.stream_part(StreamPart::Consumers(group));
            StreamCursor::Consumers(index, 0)
        };
        let mut at = self;
        while !sink.is_step_over() {
            at = match at {
                StreamCursor::Nodes(from) => {
                    for (master, bytes) in stream.nodes_from(from) {
                        if sink.is_step_over() {
                            return Some(StreamCursor::Nodes(master));
                        }
                        sink.stream_part(StreamPart::Node(master, &bytes));
                    }
                    sink.stream_part(StreamPart::EndOfNodes(stream));
                    StreamCursor::Groups(0)
                }
                StreamCursor::Groups(index) => {
                    let Some((name, group)) = stream.groups().nth(index) else {
                        let producers = stream.producers().filter(|_| sink.has_producers())?;
                        sink.stream_part(StreamPart::Producers(producers));
                        at = StreamCursor::Producers(None);
                        continue;
                    };
                    sink.stream_part(StreamPart::Group(name, group));
                    match S::LISTS_PENDING_OF_GROUP {
                        true => StreamCursor::Pending(index, StreamId::MIN),
                        false => begin_consumers(index, group, sink),
                    }
                }
                StreamCursor::Pending(index, from) => {
                    let group = group(index);
                    for delivery in group.pending(from, StreamId::MAX, None) {
                        if sink.is_step_over() {
                            return Some(StreamCursor::Pending(index, delivery.id));
                        }
                        sink.stream_part(StreamPart::PendingOfGroup(delivery));
                    }
                    begin_consumers(index, group, sink)
                }
                StreamCursor::Consumers(index, number) => match group(index).consumers().nth(number) {
                    None => StreamCursor::Groups(index + 1),
                    Some((_, consumer)) => {
                        sink.stream_part(StreamPart::Consumer(consumer));
                        StreamCursor::Owned(index, number, StreamId::MIN)
                    }
                },
                StreamCursor::Owned(index, number, from) => {
                    let group = group(index);
                    let (consumer, _) = group.consumers().nth(number).expect(UNCHANGED);
                    for delivery in group.pending(from, StreamId::MAX, Some(consumer)) {
                        if sink.is_step_over() {
                            return Some(StreamCursor::Owned(index, number, delivery.id));
                        }
                        sink.stream_part(StreamPart::PendingOfConsumer(delivery));
                    }
                    StreamCursor::Consumers(index, number + 1)
                }
                StreamCursor::Producers(last) => {
                    let producers = stream.producers().expect(UNCHANGED);
                    let Some((name, producer)) = producers.next_after(last.as_deref()) else {
                        sink.stream_part(StreamPart::EndOfProducers(producers));
                        return None;
                    };
                    sink.stream_part(StreamPart::Producer(name, producer));
                    StreamCursor::Producers(Some(Arc::clone(name)))
                }
            };
        }
        Some(at)
    }
}
