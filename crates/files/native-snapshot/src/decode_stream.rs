//! Reading a stream from columns. [`Kind::Stream`](crate::v1::Kind::Stream) tells the order of the items.
//! `datatypes::stream` checks the contents; this file only names the error.

use crate::Corrupt;
use crate::columns::Input;
use crate::v1::NONE;
use datatypes::stored::Nodes;
use datatypes::stream::{ConsumerId, Counters, GroupMut, Stream, StreamId, Window};
use rdb::Limits;

/// The state of reading a stream.
pub(crate) struct StreamDecoder {
    stream: Stream,
    /// The name of the group that is being read.
    group: Vec<u8>,
    /// Whether producers follow the groups, and are not read to their end.
    has_producers: bool,
    next: Next,
}

/// What is read next, and how much of each kind is left.
#[derive(Clone, Copy)]
enum Next {
    /// A node, or the counters if no node is left.
    Node {
        left: u64,
    },
    /// A group. If none is left, the window of the producers, or the stream is complete.
    Group {
        left: u64,
    },
    Consumer {
        groups: u64,
        left: u64,
    },
    Pending {
        groups: u64,
        consumers: u64,
        consumer: ConsumerId,
        left: u64,
    },
    /// A producer with its messages, or their counters if no producer is left.
    Producer {
        left: u64,
    },
}

impl StreamDecoder {
    pub fn new(nodes: u64, has_producers: bool) -> StreamDecoder {
        StreamDecoder {
            stream: Stream::new(),
            group: Vec::new(),
            has_producers,
            next: Next::Node { left: nodes },
        }
    }

    /// Returns the stream if it is complete.
    pub fn finish(&mut self) -> Option<Stream> {
        (matches!(self.next, Next::Group { left: 0 }) && !self.has_producers)
            .then(|| std::mem::take(&mut self.stream))
    }

    /// Reads one piece of a stream that is not complete.
    pub fn advance(&mut self, input: &mut Input<'_>, limits: &Limits) -> Result<(), Corrupt> {
        let next = match self.next {
            Next::Node { left: 0 } => {
                let counters = Counters {
                    len: input.number()?,
                    last_id: id(input)?,
                    first_id: id(input)?,
                    max_deleted_id: id(input)?,
                    entries_added: input.number()?,
                };
                if !self.stream.restore_counters(counters) {
                    return wrong("the length is another than that of the nodes");
                }
                Next::Group { left: input.number()? }
            }
            Next::Node { left } => {
                let (master, bytes) = (id(input)?, input.text()?);
                if !self.stream.restore_node(master, bytes.to_vec()) {
                    return wrong("a node's entries are broken, or it is there twice");
                }
                if limits.compresses_streams && self.stream.memory() > limits.uncompressed_bytes {
                    self.stream.compress_loaded();
                }
                Next::Node { left: left - 1 }
            }
            Next::Group { left: 0 } => {
                if !self.stream.restore_window(Window { duration_s: input.number()?, size: input.number()? })
                {
                    return wrong("the limits for its producers are impossible");
                }
                Next::Producer { left: input.number()? }
            }
            Next::Producer { left: 0 } => {
                self.stream.restore_message_counters(input.number()?, input.number()?);
                self.has_producers = false;
                Next::Group { left: 0 }
            }
            Next::Producer { left } => {
                let name = input.text()?;
                for _ in 0..input.number()? {
                    if !self.stream.restore_message(name, input.text()?, id(input)?) {
                        return wrong("a producer's message is there twice");
                    }
                }
                Next::Producer { left: left - 1 }
            }
            Next::Group { left } => {
                self.group = input.text()?.to_vec();
                let last_id = id(input)?;
                let entries_read = Some(input.number()?).filter(|&read| read != NONE);
                if !self.stream.create_group(&self.group, last_id, entries_read) {
                    return wrong("a group is there twice");
                }
                Next::Consumer { groups: left - 1, left: input.number()? }
            }
            Next::Consumer { groups, left } => {
                let (name, seen) = (input.text()?, input.number()? as i64);
                let active = Some(input.number()?).filter(|&time| time != NONE).map(|time| time as i64);
                let Some(consumer) = self.group().restore_consumer(name, seen, active) else {
                    return wrong("a consumer is there twice");
                };
                Next::Pending { groups, consumers: left - 1, consumer, left: input.number()? }
            }
            Next::Pending { groups, consumers, consumer, left } => {
                let (id, time, deliveries) = (id(input)?, input.number()? as i64, input.number()?);
                let mut group = self.group();
                if !group.restore_pending(id, time, deliveries) || !group.restore_owner(consumer, id) {
                    return wrong("an entry is pending twice");
                }
                Next::Pending { groups, consumers, consumer, left: left - 1 }
            }
        };
        self.next = next.settled();
        Ok(())
    }

    fn group(&mut self) -> GroupMut<'_> {
        self.stream.group_mut(&self.group).expect("created when its name was read")
    }
}

impl Next {
    /// Goes on from a consumer or a group that has no more.
    fn settled(self) -> Next {
        match self {
            Next::Pending { groups, consumers, left: 0, .. } => {
                Next::Consumer { groups, left: consumers }.settled()
            }
            Next::Consumer { groups, left: 0 } => Next::Group { left: groups },
            next => next,
        }
    }
}

fn id(input: &mut Input<'_>) -> Result<StreamId, Corrupt> {
    Ok(StreamId::new(input.number()?, input.number()?))
}

fn wrong(reason: &'static str) -> Result<(), Corrupt> {
    Err(rdb::Corrupt::Stream(reason).into())
}
