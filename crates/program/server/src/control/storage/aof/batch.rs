//! Writes one batch to the files of the AOF. The thread of the AOF does that, or a core at the log's desk. All calls block.

use super::files::{AofFiles, Failure};
use aof::{Batch, Record, WritePace};
use runtime::clock::{mono_us, unix_ms};
use runtime::control::remove_file;
use state::facts::NodeFacts;
use state::statistics::LatencyEvent;
use std::io;

/// The result of writing a batch.
pub struct Written {
    /// The batch, with the records that are not written.
    pub rest: Batch,
    /// The result of a rewrite that is over.
    pub rewritten: Option<io::Result<()>>,
    pub failure: Option<Failure>,
    /// How long the writes and then the fsync have taken, in microseconds.
    pub took_us: (u64, u64),
}

impl Written {
    /// Tells the pace of the disk how long this batch has taken, which has ended at `now_us`.
    pub fn note_pace(&self, pace: &mut WritePace, now_us: u64) {
        pace.handle_write(self.took_us.0, now_us);
        if self.rest.syncs {
            pace.handle_fsync(self.took_us.1);
        }
    }

    /// Tells the latency monitor how long the writes have taken, and the fsync if replies wait for each one.
    pub fn note_latency(&self, node: &NodeFacts, threshold_ms: u64, always_fsyncs: bool) {
        if threshold_ms == 0 {
            return;
        }
        let (events, now_s) = (&node.latency_events, unix_ms() / 1000);
        events.note(LatencyEvent::JournalWrite, now_s, self.took_us.0, threshold_ms);
        if always_fsyncs {
            events.note(LatencyEvent::JournalSync, now_s, self.took_us.1, threshold_ms);
        }
    }
}

/// Writes records, and fsyncs them if the batch says so.
pub fn write_batch(files: &mut AofFiles, mut batch: Batch) -> Written {
    let (mut rewritten, mut result, mut is_complete) = (None, Ok(()), batch.covered.is_complete);
    let begun_us = mono_us();
    let reached = files.watermark.as_mut().and_then(|watermark| watermark.begin(&batch));
    while let Some(record) = batch.records.front() {
        result = match record {
            Record::Body(bytes, end) => files.append_time().and_then(|()| files.append(bytes, end.offset)),
            Record::Time => files.append_time(),
            Record::History(id, offset) => files.append_id(*id, *offset),
            Record::Increment(id, offset) => match files.begin_increment((*id, *offset), is_complete) {
                // The rewrite is given up, and the AOF goes on in the increment that it has.
                Err(Failure::Again(error)) if is_complete => {
                    rewritten = Some(Err(error));
                    Ok(())
                }
                begun => begun,
            },
            Record::Base(rdb) if files.awaits_base() => match files.complete_rewrite(rdb) {
                Err(Failure::Lost(error)) => Err(Failure::Lost(error)),
                ended => {
                    is_complete |= ended.is_ok();
                    rewritten = Some(ended.map_err(io::Error::from));
                    Ok(())
                }
            },
            Record::Base(file) | Record::Leftover(file) => {
                // What stays is deleted at the next start.
                let _ = remove_file(file);
                Ok(())
            }
        };
        if result.is_err() {
            break;
        }
        batch.records.pop_front();
    }
    let written_us = mono_us();
    let failure = result.and_then(|()| if batch.syncs { files.sync() } else { Ok(()) }).err();
    if batch.tells_of_sync && failure.is_none() {
        // Without this frame, the next start only has more to write again.
        let _ = files.append(&[], batch.covered.end.offset);
    }
    if let Some((watermark, offset)) = files.watermark.as_mut().zip(reached).filter(|_| failure.is_none()) {
        watermark.set(offset);
    }
    Written { rest: batch, rewritten, failure, took_us: (written_us - begun_us, mono_us() - written_us) }
}
