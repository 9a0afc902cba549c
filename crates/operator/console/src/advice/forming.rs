//! Finds what keeps a cluster from growing: nodes that disagree on `cluster-shards`, and new nodes that get no role or no slots.

use super::problems::{self, OLD_SHARD_NUMBERS, SHARDS_DIFFER};
use super::{Seen, waits_for};
use crate::nodes::Node;
use std::collections::BTreeMap;

pub fn look(nodes: &[Node], seen: &mut Seen) {
    let shards = nodes.iter().filter(|node| !node.slots.is_empty()).count();
    let mut by_wish: BTreeMap<usize, Vec<String>> = BTreeMap::new();
    let wishes = || nodes.iter().filter_map(|node| Some((node, &node.figures.as_ref()?.signs)));
    let most = wishes().filter_map(|(_, signs)| signs.wanted_shards).max().unwrap_or(0);
    for (node, signs) in wishes() {
        let is_in_the_way = signs.has_plain_port && most > 1;
        // With 0, a node goes along with any number.
        if let Some(wanted) = signs.wanted_shards.filter(|&wanted| wanted > 0 || is_in_the_way) {
            let why = if is_in_the_way { " with a plain port" } else { "" };
            by_wish.entry(wanted).or_default().push(format!("{}{why}", node.address));
        }
    }
    if by_wish.len() > 1 {
        // After the Helm chart has added a shard, the older pods have the older number until they restart.
        let problem = if most > shards { SHARDS_DIFFER } else { OLD_SHARD_NUMBERS };
        for (wanted, places) in by_wish {
            seen.insert((problem, format!("cluster-shards {wanted}")), Some(places.join(", ")));
        }
    }
    // A cluster without any slots is a problem of its own.
    for node in nodes.iter().filter(|_| shards > 0) {
        if let Some(what) = node.standing.forming_waits_for.as_deref().filter(|what| !is_progress(what)) {
            seen.insert((problems::NEW_NODE_WAITS, node.address.clone()), Some(waits_for(what)));
        }
    }
}

/// Returns whether a node that waits for this is getting its slots. A comma comes before an obstacle.
fn is_progress(what: &str) -> bool {
    what == "slots that are on their way" || what.starts_with("slots from node ") && !what.contains(',')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nodes::handle_answers;
    use crate::testing::{cluster, texts};

    /// Returns what is found in a shard and a third node with these lines of INFO. The third node has the slot 0, or waits.
    fn found(infos: [&str; 3], waits: Option<&str>) -> Vec<(problems::Problem, String)> {
        let third = if waits.is_some() { "c master -" } else { "c master - 0" };
        let mut nodes = cluster(&["a master - 1-16383", "b slave a", third]);
        let waits = ["", "", waits.unwrap_or_default()].map(|what| format!("cluster_waits_for:{what}"));
        handle_answers(&mut nodes, &[0, 1, 2].map(|at| texts(&[infos[at], &waits[at]])));
        let mut seen = Seen::new();
        look(&nodes, &mut seen);
        Vec::from_iter(
            seen.into_iter().map(|((problem, place), remark)| {
                (problem, format!("{place}: {}", remark.unwrap_or_default()))
            }),
        )
    }

    #[test]
    fn different_numbers_of_shards_are_a_warning_while_a_shard_is_missing() {
        let [none, one, two] = ["wanted_shards:0", "wanted_shards:1", "wanted_shards:2"];
        let places = |problem| {
            [(problem, "cluster-shards 1: h:1".into()), (problem, "cluster-shards 2: h:2, h:3".into())]
        };
        assert_eq!(found([one, two, two], Some("")), places(SHARDS_DIFFER));
        assert_eq!(found([one, two, two], None), places(OLD_SHARD_NUMBERS));
        assert_eq!(found([none, "", two], Some("")), []);
        let plain = found(["wanted_shards:0\nplain_port_full:0", two, two], Some(""));
        assert_eq!(plain[0], (SHARDS_DIFFER, "cluster-shards 0: h:1 with a plain port".into()));
    }

    #[test]
    fn a_new_node_is_named_unless_its_slots_are_coming() {
        let stuck = "slots from node a, whose last migration has failed";
        assert_eq!(
            found([""; 3], Some(stuck)),
            [(problems::NEW_NODE_WAITS, format!("h:3: waits for {stuck}"))]
        );
        for what in ["slots from node a", "slots that are on their way"] {
            assert_eq!(found([""; 3], Some(what)), []);
        }
    }
}
