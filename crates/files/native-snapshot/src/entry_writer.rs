//! Writing entries: keys with their values, each of them in steps.

use crate::encode::Encoder;
use crate::frame_writer::FrameWriter;
use crate::v1::Kind;
use rdb::ValueRef;
use rdb::file::Usage;

/// Writes entries to frames. Its interface is that of `rdb::file::EntryWriter`, but for the end of a part.
pub struct EntryWriter {
    frame: FrameWriter,
    encoder: Encoder,
}

impl EntryWriter {
    /// Returns a writer. No other writer of the same file may have this number.
    pub fn new(number: u32) -> EntryWriter {
        EntryWriter { frame: FrameWriter::new(number), encoder: Encoder::default() }
    }

    /// Begins an entry: writes everything except a value that takes several steps. `expiry` is in unix milliseconds.
    /// Appends a frame if there is enough for one.
    pub fn begin(
        &mut self,
        database: u16,
        key: &[u8],
        expiry: Option<u64>,
        usage: Usage,
        value: ValueRef<'_>,
        into: &mut Vec<u8>,
    ) {
        let frame = &mut self.frame;
        frame.begin_key(database, slot::slot_of(key));
        if let Some(at) = expiry {
            frame.kind(Kind::Expiry);
            frame.number(at);
        }
        match usage {
            Usage::Unknown => (),
            Usage::Idle(seconds) => {
                frame.kind(Kind::Idle);
                frame.number(seconds);
            }
            Usage::Frequency(counter) => {
                frame.kind(Kind::Frequency);
                frame.number(counter.into());
            }
        }
        self.encoder = Encoder::begin(key, value, frame);
        frame.write_if_full(into);
    }

    /// Writes about `budget` bytes of the value, and appends the frames that are full. Returns whether the value is
    /// complete. The value must be the same at each step.
    pub fn step(&mut self, value: ValueRef<'_>, budget: usize, into: &mut Vec<u8>) -> bool {
        self.encoder.step(value, budget, &mut self.frame, into)
    }

    /// Appends a frame with everything that is not in a frame yet. Call this before the part is sent.
    pub fn end_part(&mut self, into: &mut Vec<u8>) {
        self.frame.write(into);
    }
}
