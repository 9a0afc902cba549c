//! Notices that other clients have written to the target, also while no mirror ran. Only [`Count::now`] does I/O.
//!
//! Each node counts its write commands in INFO commandstats. The marker has these counts, and how many writes the mirror may add to them.
//!
//! 1. The mirror raises that number before it writes. So more writes than that are those of others, however the mirror has ended.
//! 2. The number doubles under load, and is made exact at each survey and each pause. Only so many writes of others can be overlooked.
//! 3. A node that restarts or is promoted has other counts. Then only its writes since a restart, and the number of keys, tell something.

use super::nodes::{Info, Node, Side};
use resp::Response;
use serde::{Deserialize, Serialize};
use slot::SlotSet;
use std::collections::BTreeMap;

/// What a survey shows of one primary.
pub struct Count {
    id: String,
    /// `None` if the node does not tell them, or if they may include the commands of a primary that it has followed meanwhile.
    writes: Option<u64>,
    /// Whether all of its writes have come from clients.
    are_of_clients: bool,
    keys: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// The writes of each primary at a survey, by its run id.
    writes: BTreeMap<String, u64>,
    /// The keys of all primaries at that survey.
    keys: u64,
    /// How many writes the mirror may have added since. A command counts once for each key.
    allowed: u64,
    /// Whether another client has written.
    pub is_exceeded: bool,
}

/// Who has written to the target since a tally was made.
#[derive(Debug, PartialEq, Eq)]
pub enum Writers {
    OnlyMirror,
    Unknown,
    Others,
}

impl Count {
    /// Returns the counts of primaries. The nodes of the slots `lost` may have been replicas since the last survey.
    pub fn of(nodes: &[Node], lost: &SlotSet) -> Vec<Count> {
        let count = |node: &Node| {
            // Ringslot counts the commands of the AOF that it has loaded.
            let are_of_clients = node.info.text("total_net_repl_input_bytes") == "0"
                && !(node.is_ringslot && node.info.number("aof_enabled") == 1);
            let writes = node.info.writes().filter(|_| are_of_clients || !node.slots.intersects(lost));
            Count { id: node.id.clone(), writes, are_of_clients, keys: node.keys }
        };
        nodes.iter().filter(|node| !node.slots.is_empty()).map(count).collect()
    }

    /// Returns the counts of the last survey, with the writes that the nodes tell now.
    pub fn now(side: &mut Side) -> Vec<Count> {
        let mut counts = Count::of(side.nodes(), &SlotSet::new());
        for (count, node) in counts.iter_mut().zip(side.serving()) {
            if let Response::Text(text) = side.call(node, 0, &["INFO", "commandstats"]) {
                count.writes = count.writes.and(Info::of(&text).writes());
            }
        }
        counts
    }
}

impl Tally {
    /// Returns a tally that allows no further write.
    pub fn new(counts: &[Count], is_exceeded: bool) -> Tally {
        let writes = counts.iter().filter_map(|count| Some((count.id.clone(), count.writes?))).collect();
        Tally { writes, keys: keys(counts), allowed: 0, is_exceeded }
    }

    pub fn allowing(&self, allowed: u64) -> Tally {
        Tally { allowed, ..self.clone() }
    }

    /// Returns how many writes the nodes have had since this tally at least.
    pub fn growth(&self, counts: &[Count]) -> u64 {
        let growth = counts.iter().filter_map(|count| {
            let before = self.writes.get(&count.id).copied().or(count.are_of_clients.then_some(0))?;
            count.writes?.checked_sub(before)
        });
        growth.fold(0, u64::saturating_add)
    }

    /// Returns whether the counts of a survey show more than so many writes since this tally. Where a node has lost its count, the
    /// number of keys has to tell (rule 3).
    pub fn shows_more_than(&self, writes: u64, counts: &[Count]) -> bool {
        self.growth(counts) > writes
            || self.has_lost_count(counts) && keys(counts) > self.keys.saturating_add(writes)
    }

    /// Returns whether the writes of a node since this tally cannot be counted.
    pub fn has_lost_count(&self, counts: &[Count]) -> bool {
        counts.iter().any(|count| match self.writes.get(&count.id) {
            Some(&before) => count.writes.is_some_and(|now| now < before),
            None => !self.writes.is_empty() && !count.are_of_clients,
        })
    }

    /// Returns whether a later tally tells no more than this one, with all its allowed writes made.
    pub fn has_come_to(&self, later: &Tally) -> bool {
        let most =
            |tally: &Tally| tally.writes.values().fold(tally.allowed, |sum, one| sum.saturating_add(*one));
        // The one write is that of the marker itself.
        self.allowed <= later.allowed.saturating_add(1)
            && self.writes.keys().eq(later.writes.keys())
            && (self.writes.is_empty() || most(self) == most(later))
            && (self.keys, self.is_exceeded) == (later.keys, later.is_exceeded)
    }

    /// Judges the counts that a later run finds.
    pub fn writers(&self, counts: &[Count]) -> Writers {
        let goes_on = |count: &Count| {
            self.writes.get(&count.id).zip(count.writes).is_some_and(|(&before, now)| before <= now)
        };
        if self.is_exceeded || self.growth(counts) > self.allowed {
            Writers::Others
        } else if counts.len() == self.writes.len() && counts.iter().all(goes_on) {
            Writers::OnlyMirror
        } else if keys(counts) > self.keys.saturating_add(self.allowed) {
            Writers::Others
        } else {
            Writers::Unknown
        }
    }
}

fn keys(counts: &[Count]) -> u64 {
    counts.iter().map(|count| count.keys).fold(0, u64::saturating_add)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(id: &str, writes: u64, keys: u64, are_of_clients: bool) -> [Count; 1] {
        [Count { id: id.into(), writes: Some(writes), are_of_clients, keys }]
    }

    #[test]
    fn a_later_run_tells_its_own_writes_from_those_of_others() {
        let tally = Tally::new(&node("a", 100, 50, true), false).allowing(5);
        for (counts, writers) in [
            (node("a", 105, 55, true), Writers::OnlyMirror),
            (node("a", 106, 50, true), Writers::Others),
            // CONFIG RESETSTAT
            (node("a", 3, 50, true), Writers::Unknown),
            (node("restarted", 0, 55, true), Writers::Unknown),
            (node("restarted", 0, 56, true), Writers::Others),
            (node("restarted", 6, 50, true), Writers::Others),
            (node("promoted", 900, 50, false), Writers::Unknown),
        ] {
            assert_eq!(tally.writers(&counts), writers, "{} {:?}", counts[0].id, counts[0].writes);
        }
    }

    #[test]
    fn a_running_mirror_counts_keys_only_where_it_cannot_count_writes() {
        let tally = Tally::new(&node("a", 100, 50, true), false);
        for (counts, shows_more) in [
            (node("a", 105, 90, true), false),
            (node("a", 106, 50, true), true),
            // CONFIG RESETSTAT
            (node("a", 0, 55, true), false),
            (node("a", 0, 56, true), true),
            (node("from an older snapshot", 0, 90, true), false),
            (node("from its AOF", 900, 55, false), false),
            (node("from its AOF", 900, 56, false), true),
        ] {
            assert_eq!(tally.shows_more_than(5, &counts), shows_more, "{} {}", counts[0].id, counts[0].keys);
        }
    }
}
