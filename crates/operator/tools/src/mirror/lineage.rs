//! Keeps a source that has lost its data from emptying the target.
//!
//! A restarted server is seldom quite empty, because its clients write at once. So its [`Kinship`] with the primary that the mirror has
//! followed decides what it has to show.

use super::copy::ask_each;
use super::fault::{Fault, Step};
use super::key::Key;
use super::nodes::{Listing, Node, Side};
use crate::members::{ranges, read_ranges};
use resp::Response;
use serde::{Deserialize, Serialize};
use slot::SlotSet;
use std::collections::BTreeMap;

/// The last slots of a shard that was drained may have a few keys, which come and go by chance.
const FEW_KEYS: u64 = 100;
/// How many keys are weighed on both sides, and below which size their weights mean nothing.
const WEIGHED_KEYS: usize = 1000;
const FEW_BYTES: u64 = 64 << 10;

/// The primaries of the source whose data the target has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lineage {
    pub primaries: Vec<Ancestor>,
    /// How many keys each had at the last survey of this run, by its run id.
    #[serde(skip)]
    keys: BTreeMap<String, u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ancestor {
    run_id: String,
    /// Empty while the node has no backlog, because it takes a new id with its first replica.
    replication_id: String,
    slots: String,
}

/// What a primary is to an ancestor, the closest first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kinship {
    /// The same process with the same history, or a descendant with about as many keys. Nothing is checked.
    Heir,
    /// A node that has the ancestor's history, or that cannot be told from it. Its keys are counted.
    Descendant,
    /// Any other node, such as one that has loaded its AOF. Its keys are counted and weighed.
    Stranger,
    /// A single server that has started without data. The target must have no keys.
    Empty,
}

impl Lineage {
    pub fn of(source: &Side) -> Lineage {
        let serving = source.nodes().iter().filter(|node| !node.slots.is_empty());
        let primaries = serving.clone().map(|node| Ancestor {
            run_id: node.id.clone(),
            replication_id: match node.info.text("repl_backlog_active") {
                "0" => String::new(),
                _ => node.info.replication_id().to_owned(),
            },
            slots: ranges(&node.slots),
        });
        Lineage {
            primaries: primaries.collect(),
            keys: serving.map(|node| (node.id.clone(), node.keys)).collect(),
        }
    }

    /// Returns whether a primary of a side is one of these.
    pub fn has_any(&self, side: &Side) -> bool {
        self.primaries.iter().any(|old| side.nodes().iter().any(|node| node.id == old.run_id))
    }

    /// Fails if the source seems to have lost data that the target has.
    pub fn check(&self, source: &mut Side, target: &mut Side) -> Step {
        for (slots, kinship) in self.suspects(source) {
            let in_target = Listing::new(target, &slots).count(target, u64::MAX)?;
            let half = in_target.div_ceil(2);
            let sign = match Listing::new(source, &slots).count(source, half)? {
                _ if in_target == 0 || kinship == Kinship::Heir && in_target < FEW_KEYS => continue,
                in_source if in_source < half => {
                    format!("it has {in_source} keys, and the target has {in_target}")
                }
                _ if kinship == Kinship::Empty => "it has started without data".into(),
                _ if kinship == Kinship::Stranger && has_shrunk(source, target, &slots)? => {
                    "its values are much smaller than the target's".into()
                }
                _ => continue,
            };
            let place =
                if source.is_cluster() { format!(" in the slots {}", ranges(&slots)) } else { String::new() };
            return Err(Fault::Fatal(format!(
                "The source may have come back empty{place}: {sign}. So the target keeps its keys. To overwrite and delete them, \
                 start the mirror with --allow-empty."
            )));
        }
        Ok(())
    }

    /// Returns the slots of each ancestor without an heir, with the most distant kinship that their new owners have to any ancestor.
    fn suspects(&self, source: &Side) -> Vec<(SlotSet, Kinship)> {
        let nodes = source.nodes().iter();
        if self.primaries.is_empty() {
            return nodes.map(|node| (node.slots.clone(), Kinship::Descendant)).collect();
        }
        let closest = |node: &Node| self.primaries.iter().map(|old| self.kinship(node, old)).min();
        // Most ancestors are found by their id, without a look at the INFO of all other nodes.
        let has_heir = |old: &Ancestor| {
            let mut likeliest_first = nodes.clone().filter(|node| node.id == old.run_id).chain(nodes.clone());
            likeliest_first.any(|node| self.kinship(node, old) == Kinship::Heir)
        };
        let suspects = self.primaries.iter().filter(|old| !has_heir(old)).filter_map(|old| {
            let slots = read_ranges(&old.slots);
            let kinship =
                nodes.clone().filter(|node| node.slots.intersects(&slots)).filter_map(closest).max()?;
            Some((slots, kinship))
        });
        suspects.collect()
    }

    fn kinship(&self, node: &Node, old: &Ancestor) -> Kinship {
        let (info, former) = (&node.info, node.info.former_id());
        let is_same = node.id == old.run_id
            && (info.replication_id() == old.replication_id
                || old.replication_id.is_empty() && former.is_none());
        let descends = is_same || former == Some(&old.replication_id);
        // A new shard of a cluster starts empty, too, and gets its keys with its slots.
        let has_loaded_nothing = info.number("cluster_enabled") == 0
            && info.text("rdb_last_load_keys_loaded") == "0"
            && info.text("aof_enabled") == "0";
        if is_same && !info.text("run_id").is_empty()
            || descends && self.keys.get(&old.run_id).is_some_and(|keys| node.keys >= keys.div_ceil(2))
        {
            Kinship::Heir
        } else if descends {
            Kinship::Descendant
        } else if has_loaded_nothing && former.is_none() && node.id != old.run_id {
            Kinship::Empty
        } else {
            Kinship::Stranger
        }
    }
}

/// Returns whether some keys of the target take less than a quarter of their memory in the source, as queues do that have begun anew.
fn has_shrunk(source: &mut Side, target: &mut Side, slots: &SlotSet) -> Step<bool> {
    let (mut listing, mut keys) = (Listing::new(target, slots), Vec::new());
    while keys.len() < WEIGHED_KEYS {
        let Some(page) = listing.next_page(target)? else { break };
        keys.extend(page);
    }
    let weights = weigh(source, &keys)?.zip(weigh(target, &keys)?);
    Ok(weights.is_some_and(|(in_source, in_target)| in_target > FEW_BYTES && in_source < in_target / 4))
}

/// Returns the memory of some keys, or `None` if the side does not tell it.
fn weigh(side: &mut Side, keys: &[Key]) -> Step<Option<u64>> {
    let mut sum = Some(0_u64);
    ask_each(side, keys, &[b"MEMORY", b"USAGE"], |_, reply| match reply {
        Response::Integer(bytes) => sum = sum.map(|sum| sum.saturating_add(bytes.unsigned_abs())),
        Response::Null => {}
        _ => sum = None,
    });
    side.trouble().map_or(Ok(sum), |why| Err(Fault::Passing(why.into())))
}
