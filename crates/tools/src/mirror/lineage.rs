//! Keeps a source that has lost its data from emptying the target.
//!
//! A primary is trusted as long as it continues the history that the mirror has followed, without a restart. The keys of any other
//! primary are counted first. A restarted server is seldom quite empty, because its clients write at once.

use super::fault::{Fault, Step};
use super::nodes::{Listing, Node, Side};
use crate::members::ranges;
use serde::{Deserialize, Serialize};
use slot::{SlotRange, SlotSet};

/// The last slots of a shard that was drained may have a few keys, which come and go by chance.
const FEW_KEYS: u64 = 100;

/// The primaries of the source whose data the target has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lineage {
    pub primaries: Vec<Ancestor>,
    /// When they were seen, in unix milliseconds.
    pub seen_ms: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ancestor {
    run_id: String,
    /// Empty while the node has no backlog, because it takes a new id with its first replica.
    replication_id: String,
    slots: String,
}

impl Lineage {
    pub fn of(source: &Side, now_ms: u64) -> Lineage {
        let primaries = source.nodes().iter().filter(|node| !node.slots.is_empty()).map(|node| Ancestor {
            run_id: node.id.clone(),
            replication_id: match node.info.text("repl_backlog_active") {
                "0" => String::new(),
                _ => node.info.replication_id().to_owned(),
            },
            slots: ranges(&node.slots),
        });
        Lineage { primaries: primaries.collect(), seen_ms: now_ms }
    }

    /// Fails if the source has less than half of the target's keys in the slots of a primary that is not trusted.
    pub fn check(&self, source: &mut Side, target: &mut Side, now_ms: u64) -> Step {
        let is_heir = |node: &Node, old: &Ancestor| {
            // A node that has started from a snapshot has its replication id, too.
            let started_ms =
                || now_ms.saturating_sub(node.info.number("uptime_in_seconds").saturating_mul(1000));
            let (is_same, former) = (node.id == old.run_id, node.info.text("master_replid2"));
            match old.replication_id.as_str() {
                "" => is_same && former.bytes().all(|digit| digit == b'0'),
                id => {
                    is_same && node.info.replication_id() == id
                        || former == id && (is_same || started_ms() < self.seen_ms)
                }
            }
        };
        let unknown =
            source.nodes().iter().filter(|node| !self.primaries.iter().any(|old| is_heir(node, old)));
        let gone = self.primaries.iter().filter(|old| !source.nodes().iter().any(|node| is_heir(node, old)));
        let mut suspects: Vec<(SlotSet, u64)> = Vec::new();
        for old in gone {
            let ranges = old.slots.split(' ').filter_map(|range| range.parse().ok());
            let slots: SlotSet = ranges.flat_map(SlotRange::slots).collect();
            let is_replaced = unknown.clone().any(|node| node.slots.intersects(&slots));
            suspects.push((slots, if is_replaced { 1 } else { FEW_KEYS }));
        }
        if self.primaries.is_empty() {
            suspects.extend(unknown.map(|node| (node.slots.clone(), 1)));
        }
        for (slots, least) in suspects {
            let in_target = Listing::new(target, &slots).count(target, u64::MAX)?;
            let half = in_target.div_ceil(2);
            let in_source = Listing::new(source, &slots).count(source, half)?;
            if in_target >= least && in_source < half {
                let place = if source.is_cluster() {
                    format!(" in the slots {}", ranges(&slots))
                } else {
                    String::new()
                };
                return Err(Fault::Fatal(format!(
                    "The source has {in_source} keys{place}, and the target has {in_target}. The source may have come back empty, \
                     so the target keeps its keys. To delete them, start the mirror with --allow-empty."
                )));
            }
        }
        Ok(())
    }
}
