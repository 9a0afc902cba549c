//! Where a standby's mirror can go on without a copy. There is no I/O here.
//!
//! A checkpoint says: *these slots of the target had all writes up to this offset of the source's stream, when the target's own stream
//! was at that offset.* It does not say which later writes they have. So the mirror asks for the stream from there, and dumps the key of
//! each write up to the present.
//!
//! 1. The source's primary must have the same history. After a failover, the target may have writes that the source has lost.
//! 2. The slot's primary in the target must have kept what the checkpoint has seen. It may have lost any later write.
//! 3. All other slots are compared or copied.

use crate::members::{ranges, read_ranges};
use crate::mirror::nodes::Info;
use serde::{Deserialize, Serialize};
use slot::SlotSet;

/// A checkpoint that differs only in its time is stored this often.
const REFRESH_MS: u64 = 5000;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    /// The target has had all writes up to this unix time. `None` until the first copy is whole.
    pub synced_at_ms: Option<u64>,
    /// How many slots were being copied or compared.
    pub slots_left: usize,
    /// Whether the definitions were copied after the source had stopped taking writes.
    pub has_last_definitions: bool,
    /// Whether a hash may have fields that expire.
    pub has_field_expiry: bool,
    pub positions: Vec<Position>,
    pub holders: Vec<Holder>,
}

/// How far the stream of one shard of the source has been carried.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    pub history: String,
    pub offset: u64,
    /// The database that the stream has selected there.
    pub database: u64,
    /// The slots that have nothing left to copy.
    pub slots: String,
}

/// A primary of the target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    run_id: String,
    /// Empty while the node has no backlog, because its offset stands still then.
    history: String,
    offset: u64,
    slots: String,
}

impl Holder {
    pub fn of(info: &Info, slots: &SlotSet) -> Holder {
        let history = if info.text("repl_backlog_active") == "1" { info.replication_id() } else { "" };
        Holder {
            run_id: info.text("run_id").into(),
            history: history.into(),
            offset: info.offset(),
            slots: ranges(slots),
        }
    }

    /// Rule 2.
    fn is_kept_by(&self, info: &Info) -> bool {
        let is_same_process = !self.run_id.is_empty() && info.text("run_id") == self.run_id;
        // A node also takes a new id when its first replica comes, or its last one has gone.
        is_same_process && (info.replication_id() == self.history || info.former_id().is_none())
            || info.former_id() == Some(&self.history) && info.number("second_repl_offset") > self.offset
    }
}

impl Checkpoint {
    /// Returns whether this checkpoint is worth a write in the place of an earlier one. That write changes an offset of the target.
    pub fn outdates(&self, earlier: &Checkpoint) -> bool {
        let timeless = |checkpoint: &Checkpoint| Checkpoint {
            synced_at_ms: checkpoint.synced_at_ms.map(|ms| ms / REFRESH_MS),
            holders: checkpoint.holders.iter().map(|holder| Holder { offset: 0, ..holder.clone() }).collect(),
            ..checkpoint.clone()
        };
        timeless(self) != timeless(earlier)
    }

    /// Rule 2: returns the slots that a primary of the target has kept.
    pub fn kept_slots(&self, info: &Info, slots: &SlotSet) -> SlotSet {
        let mut kept = SlotSet::new();
        for holder in self.holders.iter().filter(|holder| holder.is_kept_by(info)) {
            kept.union_with(&read_ranges(&holder.slots));
        }
        kept.intersect_with(slots);
        kept
    }

    /// Rule 1: returns the position in the stream of a primary of the source.
    pub fn position(&self, info: &Info) -> Option<&Position> {
        self.positions.iter().find(|position| position.history == info.replication_id())
    }
}

impl Position {
    /// Returns whether a primary with this history still has the stream behind the position.
    pub fn is_in_backlog(&self, info: &Info) -> bool {
        info.text("repl_backlog_active") == "1"
            && (info.number("repl_backlog_first_byte_offset").saturating_sub(1)..=info.offset())
                .contains(&self.offset)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn info(fields: &str) -> Info {
        Info(fields.replace(' ', "\n"))
    }

    #[test]
    fn only_a_node_that_has_all_that_was_seen_keeps_its_slots() {
        let keeps = |then: &str, now: &str| {
            let holders = vec![Holder::of(&info(then), &read_ranges("0-9"))];
            let kept =
                Checkpoint { holders, ..Checkpoint::default() }.kept_slots(&info(now), &read_ranges("5-20"));
            ranges(&kept) == "5-9"
        };
        let with_backlog = "run_id:a master_replid:h master_repl_offset:100 repl_backlog_active:1";
        let without = "run_id:a master_replid:h master_repl_offset:0 repl_backlog_active:0";
        for (then, now, is_kept) in [
            (with_backlog, "run_id:a master_replid:h master_replid2:g", true),
            (with_backlog, "run_id:b master_replid:i master_replid2:h second_repl_offset:101", true),
            (with_backlog, "run_id:b master_replid:i master_replid2:h second_repl_offset:100", false),
            (with_backlog, "run_id:a master_replid:j master_replid2:i second_repl_offset:900", false),
            (with_backlog, "run_id:b master_replid:i master_replid2:0000", false),
            (without, "run_id:a master_replid:i master_replid2:0000", true),
            (without, "run_id:b master_replid:i master_replid2:h second_repl_offset:1", false),
        ] {
            assert_eq!(keeps(then, now), is_kept, "{then}, and then {now}");
        }
    }

    #[test]
    fn the_stream_goes_on_only_in_its_own_history_and_from_the_backlog() {
        let position = Position { history: "h".into(), offset: 100, database: 0, slots: "0".into() };
        let checkpoint = Checkpoint { positions: vec![position.clone()], ..Checkpoint::default() };
        assert_eq!(checkpoint.position(&info("master_replid:h")), Some(&position));
        assert_eq!(
            checkpoint.position(&info("master_replid:i master_replid2:h second_repl_offset:900")),
            None
        );
        let has = |(first, last)| {
            let fields = format!(
                "repl_backlog_active:1 repl_backlog_first_byte_offset:{first} master_repl_offset:{last}"
            );
            position.is_in_backlog(&info(&fields))
        };
        assert_eq!([(101, 100), (1, 900), (102, 900), (1, 99)].map(has), [true, true, false, false]);
    }

    #[test]
    fn its_own_write_does_not_outdate_a_checkpoint() {
        let at = |ms, offset| Checkpoint {
            synced_at_ms: Some(ms),
            holders: vec![Holder::of(&info(&format!("master_repl_offset:{offset}")), &SlotSet::full())],
            ..Checkpoint::default()
        };
        assert!(!at(200, 9).outdates(&at(0, 1)) && at(REFRESH_MS, 9).outdates(&at(0, 1)));
    }
}
