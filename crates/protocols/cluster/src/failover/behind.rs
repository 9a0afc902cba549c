//! A replica that knows that its primary may have writes which it lacks. Its promotion would erase them.
//!
//! 1. That is a node that has not caught up with the new primary after a failover, or a replica that was shut down before its primary.
//! 2. It stands when its primary has shown no sign of life for ten node timeouts. A primary that seems to load its data gets up to
//!    forty. With `cluster-stale-failover no`, the wait has no end (`stale.rs`).
//! 3. After a failover, its data is as old as its last moment with the former primary, or as that primary. The data of a primary that has
//!    crashed is as old as its files. The wait does not count for `cluster-replica-validity-factor`.
//! 4. nodes.conf keeps both reasons, as `stoppedFirst 1` and `replaced1 <that moment in unix milliseconds>`.

use super::stale;
use crate::ClusterState;
use crate::machine::TICK_MS;
use crate::step::{Step, View};
use canary::{Bug, is_planted};

/// Rule 2, in node timeouts.
const MAY_RETURN: u64 = 10;
const MAY_LOAD: u64 = 40;

#[derive(Debug, Default)]
pub(crate) struct Behind {
    has_stopped_first: bool,
    is_replaced: bool,
    /// Rule 3, unix milliseconds.
    current_ms: u64,
    /// The offset that the primary had when this node began to follow it.
    needed: Option<u64>,
    /// When the primary has last sent something, in unix milliseconds and as a tick.
    heard: (u64, u64),
}

impl Behind {
    /// Notes when the files were last written that a primary loads at its start.
    pub fn note_stored(&mut self, written_ms: u64) {
        self.current_ms = written_ms;
    }

    /// Notes that this node stops, and that its primary or its successor goes on.
    pub fn note_stop(&mut self) {
        self.has_stopped_first = true;
    }

    /// Notes that this node follows a new primary of its shard. It has last heard the stream of the former one at this time, or 0.
    pub fn note_replaced(&mut self, heard_ms: u64) {
        (self.is_replaced, self.needed, self.current_ms) = (true, None, self.current_ms.max(heard_ms));
    }

    /// Notes that this node's data is of no use to the primary that it follows from now on.
    pub fn leave_shard(&mut self) {
        *self = Behind::default();
    }

    /// Notes that this node lacks no write if it leads, or has caught up. `is_stopping` says whether its process is about to end.
    pub fn tick(&mut self, cx: &mut Step<'_>, now_ms: u64, is_stopping: bool) {
        let primary = &cx.view.nodes[cx.primary_or_myself()];
        if primary.data_received_ms != self.heard.0 {
            self.heard = (primary.data_received_ms, cx.ticks);
        }
        if !cx.is_replica() && cx.state == ClusterState::Ok && !cx.facts.may_be_replaced {
            self.current_ms = now_ms;
        }
        // A link that was short may be gone at the next tick. The history still shows that it was there.
        let has_history =
            cx.me().copy.history.zip(primary.copy.history).is_some_and(|(own, told)| own.is(&told));
        let told = cx.facts.follows.then_some(primary.offset).or(has_history.then_some(primary.copy.offset));
        self.needed = told.map(|told| self.needed.unwrap_or(told).min(told));
        let has_caught_up = self.needed.is_some_and(|needed| cx.facts.offset >= needed);
        if self.is_known() && !is_stopping && (has_caught_up || !cx.is_replica()) {
            (self.has_stopped_first, self.is_replaced) = (false, false);
            cx.todo.save();
        }
    }

    /// Returns whether rule 1 applies.
    pub fn is_known(&self) -> bool {
        self.has_stopped_first || self.is_replaced
    }

    /// Rule 2: returns why this replica leaves the shard to its primary, if it does.
    pub fn waits(&self, cx: &View<'_>) -> Option<&'static str> {
        let seen_at = cx.nodes[cx.primary_or_myself()].seen_alive_at.unwrap_or(0).max(self.heard.1);
        let is_within =
            |tick: u64, timeouts: u64| cx.ticks - tick <= cx.timeout_ticks().saturating_mul(timeouts);
        let may_come = is_within(seen_at, MAY_RETURN) && is_within(self.heard.1, MAY_LOAD);
        match () {
            () if !may_come && !stale::awaits_primary(cx, cx.myself) => None,
            () if self.is_replaced && !is_planted(Bug::ReplacedPrimaryStands) => {
                Some("This node has not caught up with its new master, which may come back with newer data.")
            }
            () if self.has_stopped_first => {
                Some("This replica was shut down before its master, which may come back with newer data.")
            }
            () => None,
        }
    }

    /// Rule 3: returns the moment from which the age of this node's data counts after a failover, or 0.
    pub fn fresh_until_ms(&self, cx: &View<'_>) -> u64 {
        let waited = (cx.ticks - self.heard.1).min(cx.timeout_ticks().saturating_mul(MAY_LOAD));
        if self.is_replaced && self.current_ms > 0 {
            self.current_ms.saturating_add(waited * TICK_MS)
        } else {
            0
        }
    }

    /// Reads a variable of nodes.conf, if it is one of the two. Returns `None` if it is damaged.
    pub fn read(&mut self, name: &str, value: &str) -> Option<()> {
        if name.eq_ignore_ascii_case("stoppedFirst") {
            self.has_stopped_first = value == "1";
        } else if name.eq_ignore_ascii_case("replaced1") {
            (self.is_replaced, self.current_ms) = (true, value.parse().ok()?);
        }
        Some(())
    }

    /// Writes the variables of a replica.
    pub fn write_variables(&self, out: &mut String) {
        if self.has_stopped_first {
            out.push_str(" stoppedFirst 1");
        }
        if self.is_replaced {
            out.push_str(&format!(" replaced1 {}", self.current_ms));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sample_of_version_1_is_read_and_written() {
        let (sample, mut behind) = (include_str!("samples/behind-1.txt").trim(), Behind::default());
        Vec::from_iter(sample.split(' ')).chunks(2).for_each(|pair| behind.read(pair[0], pair[1]).unwrap());
        assert!(behind.has_stopped_first && behind.is_replaced && behind.current_ms == 1_798_783_200_000);
        let mut text = String::new();
        behind.write_variables(&mut text);
        assert_eq!(text.trim(), sample);
        assert_eq!(behind.read("replaced1", "soon"), None);
    }
}
