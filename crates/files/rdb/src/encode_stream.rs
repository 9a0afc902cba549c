//! Writing the parts of a stream; the layout is in `decode_stream.rs`. The listpacks of the nodes are copied unchanged.

use crate::decode_stream::{NEVER, UNKNOWN_READ};
use crate::value::kind;
use crate::walk::StreamPart;
use crate::write::{self, Writer};
use datatypes::stream::{StreamId, StreamLarge};

/// Writes a part of a stream of this kind.
pub(crate) fn part(kind: u8, part: StreamPart<'_>, writer: &mut Writer, into: &mut Vec<u8>) {
    match part {
        StreamPart::Node(master, bytes) => {
            writer.string(&master.to_bytes(), into);
            writer.string(bytes, into);
        }
        StreamPart::EndOfNodes(stream) => {
            counters(stream, into);
            write::length(stream.groups().len() as u64, into);
        }
        StreamPart::Group(name, group) => {
            writer.string(name, into);
            id(group.last_id(), into);
            write::length(group.entries_read().unwrap_or(UNKNOWN_READ), into);
            write::length(group.pending_len() as u64, into);
        }
        StreamPart::PendingOfGroup(delivery) => {
            into.extend_from_slice(&delivery.id.to_bytes());
            write::milliseconds(delivery.delivery_time, into);
            write::length(delivery.delivery_count, into);
        }
        StreamPart::Consumers(group) => write::length(group.consumers().len() as u64, into),
        StreamPart::Consumer(consumer) => {
            writer.string(consumer.name(), into);
            write::milliseconds(consumer.seen_time(), into);
            if kind >= kind::STREAM_3 {
                write::milliseconds(consumer.active_time().unwrap_or(NEVER), into);
            }
            write::length(consumer.pending_len() as u64, into);
        }
        StreamPart::PendingOfConsumer(delivery) => into.extend_from_slice(&delivery.id.to_bytes()),
        StreamPart::Producers(producers) => {
            write::length(producers.window().duration_s, into);
            write::length(producers.window().size, into);
            write::length(producers.iter().len() as u64, into);
        }
        StreamPart::Producer(name, producer) => {
            writer.string(name, into);
            write::length(producer.messages().len() as u64, into);
            for (message, entry) in producer.messages() {
                writer.string(message, into);
                id(entry, into);
            }
        }
        StreamPart::EndOfProducers(producers) => {
            write::length(producers.added, into);
            write::length(producers.duplicates, into);
        }
    }
}

fn id(id: StreamId, into: &mut Vec<u8>) {
    write::length(id.ms, into);
    write::length(id.seq, into);
}

fn counters(stream: &StreamLarge, into: &mut Vec<u8>) {
    let counters = stream.counters();
    write::length(counters.len, into);
    id(counters.last_id, into);
    id(counters.first_id, into);
    id(counters.max_deleted_id, into);
    write::length(counters.entries_added, into);
}
