//! Writing the parts of a stream to columns. [`Kind::Stream`](crate::v1::Kind::Stream) tells the order of the items.

use crate::frame_writer::FrameWriter;
use crate::v1::NONE;
use datatypes::stream::{StreamId, StreamLarge};
use rdb::walk::StreamPart;

/// Writes a part of a stream.
pub(crate) fn write_part(part: StreamPart<'_>, frame: &mut FrameWriter) {
    match part {
        StreamPart::Node(master, bytes) => {
            write_id(master, frame);
            frame.text(bytes);
        }
        StreamPart::EndOfNodes(stream) => {
            write_counters(stream, frame);
            frame.number(stream.groups().len() as u64);
        }
        StreamPart::Group(name, group) => {
            frame.text(name);
            write_id(group.last_id(), frame);
            frame.number(group.entries_read().unwrap_or(NONE));
        }
        StreamPart::PendingOfGroup(_) => {
            unreachable!("pending entries are listed only behind their consumers")
        }
        StreamPart::Consumers(group) => frame.number(group.consumers().len() as u64),
        StreamPart::Consumer(consumer) => {
            frame.text(consumer.name());
            frame.number(consumer.seen_time() as u64);
            frame.number(consumer.active_time().map_or(NONE, |time| time as u64));
            frame.number(consumer.pending_len() as u64);
        }
        StreamPart::PendingOfConsumer(delivery) => {
            write_id(delivery.id, frame);
            frame.number(delivery.delivery_time as u64);
            frame.number(delivery.delivery_count);
        }
        StreamPart::Producers(producers) => {
            frame.number(producers.window().duration_s);
            frame.number(producers.window().size);
            frame.number(producers.iter().len() as u64);
        }
        StreamPart::Producer(name, producer) => {
            frame.text(name);
            frame.number(producer.messages().len() as u64);
            for (message, entry) in producer.messages() {
                frame.text(message);
                write_id(entry, frame);
            }
        }
        StreamPart::EndOfProducers(producers) => {
            frame.number(producers.added);
            frame.number(producers.duplicates);
        }
    }
}

fn write_id(id: StreamId, frame: &mut FrameWriter) {
    frame.number(id.ms);
    frame.number(id.seq);
}

fn write_counters(stream: &StreamLarge, frame: &mut FrameWriter) {
    let counters = stream.counters();
    frame.number(counters.len);
    write_id(counters.last_id, frame);
    write_id(counters.first_id, frame);
    write_id(counters.max_deleted_id, frame);
    frame.number(counters.entries_added);
}
