//! Divides new nodes into shards, so that the loss of a zone or of a machine leaves each shard a node, and the cluster most of its
//! primaries.

use super::status::{Part, Place};
use crate::NodeId;
use slot::{SLOT_COUNT, Slot, SlotRange};
use std::collections::BTreeMap;

/// A node that gets a part.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    pub id: NodeId,
    pub place: Place,
    pub ip: String,
}

/// Returns how many of these nodes share the zone, the machine and the address of a node.
fn neighbours(node: &Candidate, among: &[&Candidate]) -> [usize; 3] {
    let count = |is_same: &dyn Fn(&Candidate) -> bool| among.iter().filter(|other| is_same(other)).count();
    [
        count(&|other| other.place.zone == node.place.zone),
        count(&|other| other.place.machine == node.place.machine),
        count(&|other| other.ip == node.ip),
    ]
}

/// Returns the part of each node. There are at least as many nodes as shards, and no more shards than slots.
pub(super) fn lay_out(mut nodes: Vec<Candidate>, shards: usize) -> BTreeMap<NodeId, Part> {
    // Neighbours stand in a row and are dealt in turn. So two come into one shard only if there are more of them than shards.
    nodes.sort_by(|a, b| (&a.place, &a.ip, a.id).cmp(&(&b.place, &b.ip, b.id)));
    let (mut parts, mut primaries) = (BTreeMap::new(), Vec::new());
    for shard in 0..shards {
        let members: Vec<&Candidate> = nodes.iter().skip(shard).step_by(shards).collect();
        let best =
            members.iter().min_by_key(|node| (neighbours(node, &members), neighbours(node, &primaries)));
        let primary = *best.expect("each shard has a node");
        parts.extend(members.iter().map(|node| (node.id, Part::Replica(primary.id))));
        parts.insert(primary.id, Part::Primary(share(shard, shards)));
        primaries.push(primary);
    }
    parts
}

/// Returns the slots of a shard, as `redis-cli --cluster create` gives them.
fn share(shard: usize, shards: usize) -> SlotRange {
    let start = |shard: usize| (2 * shard * SLOT_COUNT + shards) / (2 * shards);
    let slot = |index: usize| Slot::new(index as u16).expect("it is below the number of slots");
    SlotRange::new(slot(start(shard)), slot(start(shard + 1) - 1)).expect("each shard has a slot")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::Rng;

    /// Lays out nodes that are given as a letter for the zone and one for the machine. Returns the shards, each with its primary first.
    fn shards_of(places: &str, shards: usize, seed: u64) -> Vec<Vec<&str>> {
        let mut rng = Rng::new(seed);
        let named: BTreeMap<NodeId, &str> =
            places.split(' ').map(|place| (NodeId::random(&mut rng), place)).collect();
        let candidate = |(&id, place): (&NodeId, &&str)| Candidate {
            id,
            place: Place::new(&place[..1], &place[1..]),
            ip: id.to_string(),
        };
        let parts = lay_out(named.iter().map(candidate).collect(), shards);
        let replicas = |primary| {
            parts.iter().filter(move |(_, part)| **part == Part::Replica(primary)).map(|(id, _)| named[id])
        };
        let primaries = parts.iter().filter(|(_, part)| matches!(part, Part::Primary(_)));
        primaries.map(|(&id, _)| [named[&id]].into_iter().chain(replicas(id)).collect()).collect()
    }

    #[test]
    fn replicas_are_in_other_zones_and_on_other_machines_where_they_can_be() {
        // The places, and how many replicas have to share the zone and the machine of their primary.
        let cases = [
            ("a1 a2 b3 b4 c5 c6", [0, 0]),
            ("a1 a1 a1 b2 b2 b2", [0, 0]),
            ("a1 a1 a2 a2 a3 a3", [3, 0]),
            ("a1 a1 a1 a2 b3 b3", [1, 0]),
            ("a1 a1 a1 a1 a2 a3", [3, 1]),
            ("a1 a1 a1 a2 a2 a2 b3 b3 b3", [0, 0]),
        ];
        for ((places, wanted), seed) in
            cases.into_iter().flat_map(|case| (0..20).map(move |seed| (case, seed)))
        {
            let shards = shards_of(places, 3, seed);
            let shared = |at| {
                shards
                    .iter()
                    .flat_map(|shard| {
                        shard[1..].iter().filter(move |place| place.as_bytes()[at] == shard[0].as_bytes()[at])
                    })
                    .count()
            };
            assert_eq!((shards.len(), [shared(0), shared(1)]), (3, wanted), "{shards:?}");
        }
    }

    #[test]
    fn three_zones_have_a_primary_each() {
        for places in ["a1 a2 b3 b4 c5 c6", "a1 a2 a3 b4 b5 b6 c7 c8 c9"] {
            let mut zones: Vec<&str> = shards_of(places, 3, 0).iter().map(|shard| &shard[0][..1]).collect();
            zones.sort_unstable();
            assert_eq!(zones, ["a", "b", "c"]);
        }
    }

    #[test]
    fn the_shares_are_all_slots() {
        assert_eq!(
            [0, 1, 2].map(|shard| share(shard, 3).to_string()),
            ["0-5460", "5461-10922", "10923-16383"]
        );
        for shards in [1, 2, 7, 1000, SLOT_COUNT] {
            assert!((0..shards).flat_map(|shard| share(shard, shards).slots()).eq(Slot::all()));
        }
    }
}
