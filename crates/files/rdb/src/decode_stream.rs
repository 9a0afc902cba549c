//! Reading a stream: entries, then counters, then groups with their consumers.
//!
//! ```text
//!     n  { "id 16" listpack }*  length  last id  [first id  highest deleted id  entries ever added]
//!     n  { name  last id  [entries read]
//!          n  { id 16  delivery time 8  deliveries }*                 pending in the group
//!          n  { name  seen 8  [active 8]  n  { id 16 }* }*            the consumers, each with its pending entries
//!          [n  { id 16 }*]                                            pending entries that have no consumer
//!     }*
//!     [seconds  size  n  { name  n  { message  id }* }*  added  duplicates]   what producers have sent
//! ```
//!
//! The parts in brackets came with later versions. If they are missing, they are estimated. `datatypes::stream` checks
//! the contents; this file only names the error.
//!
//! Redis 8.8 has pending entries without a consumer, which XNACK has released. Here they belong to the consumer
//! [`RELEASED`], and are written as its entries.
//!
//! 1. [`StreamDecoder::advance`] first reads a whole piece and then changes the state. So a piece that is not complete
//!    yet changes nothing.

use crate::read::Reader;
use crate::value::kind;
use crate::{Corrupt, Limits};
use datatypes::stored::Nodes;
use datatypes::stream::{ConsumerId, Counters, GroupMut, RELEASED, Stream, StreamId, Window};

/// The number of entries read that means "not known".
pub(crate) const UNKNOWN_READ: u64 = u64::MAX;
/// The active time that means "never".
pub(crate) const NEVER: i64 = -1;

/// The state of reading a stream.
pub(crate) struct StreamDecoder {
    kind: u8,
    stream: Stream,
    next: Next,
}

/// The piece that is read next, and how many of its kind are left.
enum Next {
    NodeCount,
    Node(u64),
    Counters,
    GroupCount,
    Group(u64),
    Pending { groups: u64, group: Vec<u8>, left: u64 },
    ConsumerCount { groups: u64, group: Vec<u8> },
    Consumer { groups: u64, group: Vec<u8>, left: u64 },
    Owned { groups: u64, group: Vec<u8>, consumers: u64, consumer: ConsumerId, left: u64 },
    Released { groups: u64, group: Vec<u8>, left: u64 },
    Producer(u64),
    Sent { producers: u64, producer: Vec<u8>, left: u64 },
}

impl StreamDecoder {
    pub(crate) fn new(kind: u8) -> StreamDecoder {
        StreamDecoder { kind, stream: Stream::new(), next: Next::NodeCount }
    }

    /// Reads one piece. Returns the stream if that was the last.
    pub(crate) fn advance(
        &mut self,
        input: &mut Reader<'_>,
        limits: &Limits,
    ) -> Result<Option<Stream>, Corrupt> {
        // Each arm only borrows its state and returns the next one, so that an error leaves the state unchanged.
        let next = match &mut self.next {
            Next::NodeCount => Next::Node(input.length()?),
            Next::Node(0) => Next::Counters,
            Next::Node(left) => {
                let master = input.string()?;
                let master =
                    <[u8; 16]>::try_from(&*master).map_err(|_| Corrupt::Stream("a node's key is no id"))?;
                let bytes = input.listpack()?.into_owned();
                if !self.stream.restore_node(StreamId::from_bytes(master), bytes) {
                    return Err(Corrupt::Stream("a node's entries are broken, or it is there twice"));
                }
                if limits.compresses_streams && self.stream.memory() > limits.uncompressed_bytes {
                    self.stream.compress_loaded();
                }
                Next::Node(*left - 1)
            }
            Next::Counters => {
                let counters = counters(self.kind, &self.stream, input)?;
                if !self.stream.restore_counters(counters) {
                    return Err(Corrupt::Stream("the length is another than that of the nodes"));
                }
                Next::GroupCount
            }
            Next::GroupCount => Next::Group(input.length()?),
            Next::Group(0) if matches!(self.kind, kind::STREAM_4 | kind::STREAM_5) => {
                let window = Window { duration_s: input.length()?, size: input.length()? };
                let producers = input.length()?;
                if !self.stream.restore_window(window) {
                    return Err(Corrupt::Stream("the limits for its producers are impossible"));
                }
                Next::Producer(producers)
            }
            Next::Group(0) => return Ok(Some(std::mem::take(&mut self.stream))),
            Next::Producer(0) => {
                self.stream.restore_message_counters(input.length()?, input.length()?);
                if self.kind == kind::STREAM_5 {
                    self.stream.drop_unused_producers();
                }
                return Ok(Some(std::mem::take(&mut self.stream)));
            }
            Next::Producer(left) => {
                let producer = input.string()?.into_owned();
                Next::Sent { producers: *left - 1, producer, left: input.length()? }
            }
            Next::Sent { producers, left: 0, .. } => Next::Producer(*producers),
            Next::Sent { producer, left, .. } => {
                let (message, entry) = (input.string()?, id(input)?);
                if !self.stream.restore_message(producer, &message, entry) {
                    return Err(Corrupt::Stream("a producer's message is there twice"));
                }
                *left -= 1;
                return Ok(None);
            }
            Next::Group(left) => {
                let name = input.string()?.into_owned();
                let last_id = id(input)?;
                let entries_read = match self.kind {
                    kind::STREAM => self.stream.counters().distance_from_first(last_id),
                    _ => Some(input.length()?).filter(|&read| read != UNKNOWN_READ),
                };
                let pending = input.length()?;
                if !self.stream.create_group(&name, last_id, entries_read) {
                    return Err(Corrupt::Stream("a group is there twice"));
                }
                Next::Pending { groups: *left - 1, group: name, left: pending }
            }
            Next::Pending { groups, group, left: 0 } => {
                Next::ConsumerCount { groups: *groups, group: std::mem::take(group) }
            }
            Next::Pending { group, left, .. } => {
                let id = StreamId::from_bytes(input.array()?);
                let delivery_time = input.milliseconds()?;
                let deliveries = input.length()?;
                if !named(&mut self.stream, group).restore_pending(id, delivery_time, deliveries) {
                    return Err(Corrupt::Stream("an entry is pending twice"));
                }
                *left -= 1;
                return Ok(None);
            }
            Next::ConsumerCount { groups, group } => {
                let left = input.length()?;
                Next::Consumer { groups: *groups, group: std::mem::take(group), left }
            }
            Next::Consumer { groups, group, left: 0 } => {
                let left = if self.kind == kind::STREAM_5 { input.length()? } else { 0 };
                Next::Released { groups: *groups, group: std::mem::take(group), left }
            }
            Next::Released { group, left, .. } if *left > 0 => {
                let id = StreamId::from_bytes(input.array()?);
                let mut group = named(&mut self.stream, group);
                let nobody = group.consumer(RELEASED).or_else(|| group.restore_consumer(RELEASED, 0, None));
                if !nobody.is_some_and(|nobody| group.restore_owner(nobody, id)) {
                    return Err(Corrupt::Stream("a released entry is not pending, or has a consumer"));
                }
                *left -= 1;
                return Ok(None);
            }
            Next::Released { groups, group, .. } => {
                if !named(&mut self.stream, group).is_owned() {
                    return Err(Corrupt::Stream("a pending entry is nobody's"));
                }
                Next::Group(*groups)
            }
            Next::Consumer { groups, group, left } => {
                let name = input.string()?;
                let seen = input.milliseconds()?;
                let active = match self.kind {
                    kind::STREAM_3 | kind::STREAM_4 | kind::STREAM_5 => {
                        Some(input.milliseconds()?).filter(|&time| time != NEVER)
                    }
                    // This is the best estimate.
                    _ => Some(seen),
                };
                let owned = input.length()?;
                let consumer = named(&mut self.stream, group)
                    .restore_consumer(&name, seen, active)
                    .ok_or(Corrupt::Stream("a consumer is there twice"))?;
                let group = std::mem::take(group);
                Next::Owned { groups: *groups, group, consumers: *left - 1, consumer, left: owned }
            }
            Next::Owned { groups, group, consumers, left: 0, .. } => {
                Next::Consumer { groups: *groups, group: std::mem::take(group), left: *consumers }
            }
            Next::Owned { group, consumer, left, .. } => {
                let id = StreamId::from_bytes(input.array()?);
                if !named(&mut self.stream, group).restore_owner(*consumer, id) {
                    return Err(Corrupt::Stream("a consumer's entry is not pending, or another's"));
                }
                *left -= 1;
                return Ok(None);
            }
        };
        self.next = next;
        Ok(None)
    }
}

fn named<'a>(stream: &'a mut Stream, group: &[u8]) -> GroupMut<'a> {
    stream.group_mut(group).expect("created when its name was read")
}

fn id(input: &mut Reader<'_>) -> Result<StreamId, Corrupt> {
    Ok(StreamId::new(input.length()?, input.length()?))
}

fn counters(kind: u8, stream: &Stream, input: &mut Reader<'_>) -> Result<Counters, Corrupt> {
    let len = input.length()?;
    let last_id = id(input)?;
    if kind == kind::STREAM {
        // Redis did not store more before 7.0.
        let first_id = stream.iter().next().map_or(StreamId::MIN, |entry| entry.id());
        return Ok(Counters { len, last_id, first_id, max_deleted_id: StreamId::MIN, entries_added: len });
    }
    Ok(Counters {
        len,
        last_id,
        first_id: id(input)?,
        max_deleted_id: id(input)?,
        entries_added: input.length()?,
    })
}
