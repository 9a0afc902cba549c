//! The commands that are logged for changes of groups, in place of the commands that clients sent.
//!
//! ```text
//!     an entry was delivered or claimed      XCLAIM key group consumer 0 id TIME t RETRYCOUNT n FORCE JUSTID LASTID id
//!     a pending entry was dropped            the same: the receiver finds no entry, and drops it, too
//!     the group's last id moved              XGROUP SETID key group id ENTRIESREAD n
//!     a command made a consumer on the way   XGROUP CREATECONSUMER key group consumer
//!     entries were acknowledged, or deleted  XACK key group id ..    XDEL key id ..
//! ```
//!
//! Each of these commands states the result, so it may be applied twice.

use crate::framework::Effects;
use datatypes::stream::{Delivery, Group, RELEASED, StreamId};
use resp::format_integer;

use super::id_text;

/// The most ids in one logged command. A replica limits the size of a command.
const IDS_AT_ONCE: usize = 1024;

/// Logs that these entries are deleted.
pub(super) fn log_deleted(effects: &mut Effects, key: &[u8], ids: &[StreamId]) {
    log_ids(effects, &[b"XDEL", key], ids);
}

/// Logs a command that ends in ids, unless there are none.
fn log_ids(effects: &mut Effects, start: &[&[u8]], ids: &[StreamId]) {
    if !effects.wanted {
        return;
    }
    for some in ids.chunks(IDS_AT_ONCE) {
        let texts: Vec<Vec<u8>> = some.iter().copied().map(id_text).collect();
        effects.log(&start.iter().copied().chain(texts.iter().map(Vec::as_slice)).collect::<Vec<_>>());
    }
}

/// The names of a group and its stream.
#[derive(Clone, Copy)]
pub(super) struct Named<'a> {
    pub key: &'a [u8],
    pub group: &'a [u8],
}

impl Named<'_> {
    /// Logs the state of a pending entry.
    pub fn log_claim(self, effects: &mut Effects, delivery: &Delivery, last_id: StreamId) {
        if !effects.wanted {
            return;
        }
        effects.log(&[
            b"XCLAIM",
            self.key,
            self.group,
            delivery.consumer,
            b"0",
            &id_text(delivery.id),
            b"TIME",
            &format_integer(delivery.delivery_time),
            b"RETRYCOUNT",
            &format_integer(delivery.delivery_count as i64),
            b"FORCE",
            b"JUSTID",
            b"LASTID",
            &id_text(last_id),
        ]);
    }

    /// Logs that a pending entry is released which is no longer in the stream (`release.rs`, rule 3).
    pub fn log_released_without_entry(self, effects: &mut Effects, id: StreamId, delivery_count: u64) {
        let (id, count) = (id_text(id), format_integer(delivery_count as i64));
        effects.log(&[
            b"XCLAIM",
            self.key,
            self.group,
            RELEASED,
            b"0",
            &id,
            b"RETRYCOUNT",
            &count,
            b"JUSTID",
        ]);
    }

    /// Logs that these entries are no longer pending.
    pub fn log_acknowledged(self, effects: &mut Effects, ids: &[StreamId]) {
        log_ids(effects, &[b"XACK", self.key, self.group], ids);
    }

    /// Logs how far the group has read.
    pub fn log_progress(self, effects: &mut Effects, group: &Group) {
        let read = group.entries_read().map_or(-1, |read| read as i64);
        let last_id = id_text(group.last_id());
        effects.log(&[
            b"XGROUP",
            b"SETID",
            self.key,
            self.group,
            &last_id,
            b"ENTRIESREAD",
            &format_integer(read),
        ]);
    }

    /// Logs that the group has this consumer.
    pub fn log_consumer(self, effects: &mut Effects, consumer: &[u8]) {
        effects.log(&[b"XGROUP", b"CREATECONSUMER", self.key, self.group, consumer]);
    }
}
