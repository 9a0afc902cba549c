//! The AOF buffer: cuts the stream into the bodies of frames, which wait there to be written.
//!
//! What belongs together stands in one frame, so that a crash leaves all of it or nothing.

use replication::{Position, ReplicationId};
use resp::{format_integer, write_command};
use std::collections::VecDeque;
use std::path::PathBuf;

/// The largest body of a frame, about. The next frame begins at the end of a unit.
const BODY: usize = 1 << 20;
/// The smallest body that ends early while frames are staggered. To write it takes several times as long as to wake a thread.
pub const STAGGERED_BODY: usize = 64 << 10;

/// Something to do to the files, in order.
#[derive(Debug, PartialEq, Eq)]
pub enum Record {
    /// Whole units of the stream, and the point after them.
    Body(Vec<u8>, Position),
    /// The history has another name from this offset on.
    History(ReplicationId, u64),
    /// The time is written, although no command has come.
    Time,
    /// A new increment begins, at this place of the stream.
    Increment(ReplicationId, u64),
    /// This RDB file has all keys as they were when the last increment began.
    Base(PathBuf),
    /// This file was to be a base, and is to be deleted.
    Leftover(PathBuf),
}

impl Record {
    /// Returns the file that has to be deleted if the record is not written.
    pub(crate) fn into_file(self) -> Option<PathBuf> {
        match self {
            Record::Base(file) | Record::Leftover(file) => Some(file),
            Record::Body(..) | Record::History(..) | Record::Time | Record::Increment(..) => None,
        }
    }
}

/// Returns what is left to do for records that will not be written.
pub fn leftovers(records: VecDeque<Record>) -> VecDeque<Record> {
    records.into_iter().filter_map(Record::into_file).map(Record::Leftover).collect()
}

#[derive(Debug, Default)]
pub struct Buffer {
    pub records: VecDeque<Record>,
    /// The units that go into the next frame.
    body: Vec<u8>,
    /// How long the last body was. The next one begins with room for half as much again.
    last_length: usize,
    /// Whether the body lacks a part of a change, so that it cannot be written yet.
    pub is_open: bool,
    /// The last point at which the stream was whole, and how long the body was there.
    pub passed: Position,
    passed_length: usize,
    /// The database of the stream there, if all readers know it.
    pub db: Option<u16>,
    /// How many bytes wait to be written.
    pub queued: u64,
    /// Whether a body ends when it is as long as all that waits before it.
    pub is_staggered: bool,
}

impl Buffer {
    /// Adds bytes of the stream.
    pub fn push(&mut self, bytes: &[u8]) {
        self.add_to_body(bytes);
        self.queued += bytes.len() as u64;
    }

    fn add_to_body(&mut self, bytes: &[u8]) {
        if self.body.is_empty() {
            self.body.reserve((self.last_length + self.last_length / 2).min(BODY));
        }
        if let (true, Some(db)) = (self.body.is_empty(), self.db) {
            // A frame can be left out of a damaged file, so the next one names its database.
            write_command(&mut self.body, [&b"SELECT"[..], &format_integer(db.into())]);
        }
        self.body.extend_from_slice(bytes);
    }

    /// Notes that the stream has whole units up to here. `db` is its database from here on.
    pub fn pass(&mut self, position: Position, db: Option<u16>) {
        (self.passed, self.db, self.is_open, self.passed_length) = (position, db, false, self.body.len());
        let before = (self.queued as usize).saturating_sub(self.body.len());
        if self.body.len() >= if self.is_staggered { before.clamp(STAGGERED_BODY, BODY) } else { BODY } {
            self.end_body();
        }
    }

    /// Ends the frame that is being filled, so that the records have all that the stream has passed. The first parts of a
    /// change that is not whole go to the next frame.
    pub fn end_body(&mut self) {
        let whole = if self.is_open { self.passed_length } else { self.body.len() };
        if whole == 0 {
            return;
        }
        let rest = self.body.split_off(whole);
        self.records.push_back(Record::Body(std::mem::take(&mut self.body), self.passed));
        (self.passed_length, self.last_length) = (0, whole);
        if !rest.is_empty() {
            self.add_to_body(&rest);
        }
    }

    /// Adds a record behind all bytes of the stream, which end at this offset.
    pub fn add_at(&mut self, offset: u64, record: Record) {
        (self.passed.offset, self.is_open) = (offset, false);
        self.end_body();
        self.records.push_back(record);
    }

    /// Puts records back that were not written, and counts anew what waits.
    pub fn put_back(&mut self, mut records: VecDeque<Record>) {
        records.append(&mut self.records);
        let length = |record: &Record| if let Record::Body(bytes, _) = record { bytes.len() } else { 0 };
        self.queued = (records.iter().map(length).sum::<usize>() + self.body.len()) as u64;
        self.records = records;
    }

    /// Drops what waits to be written.
    pub fn clear(&mut self) {
        self.records = leftovers(std::mem::take(&mut self.records));
        (self.body, self.passed_length, self.passed.offset, self.queued) = (Vec::new(), 0, 0, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise the number would count as safe before its bytes are written.
    #[test]
    fn the_records_have_all_that_was_passed_although_a_later_change_is_not_whole() {
        let mut buffer = Buffer { db: Some(0), ..Buffer::default() };
        buffer.push(b"whole");
        buffer.pass(Position { number: 1, offset: 5 }, Some(3));
        buffer.push(b"first part");
        buffer.is_open = true;
        buffer.end_body();
        buffer.end_body();
        buffer.push(b", second part");
        buffer.pass(Position { number: 3, offset: 28 }, Some(3));
        buffer.end_body();
        let body = |record: &Record| match record {
            Record::Body(bytes, end) => (String::from_utf8_lossy(bytes).into_owned(), end.offset),
            _ => panic!("only bodies were added"),
        };
        let select = |db: u16| format!("*2\r\n$6\r\nSELECT\r\n$1\r\n{db}\r\n");
        let bodies: Vec<_> = buffer.records.iter().map(body).collect();
        assert_eq!(bodies, [(select(0) + "whole", 5), (select(3) + "first part, second part", 28)]);
    }
}
