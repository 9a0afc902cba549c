//! Keeps the files of different clusters apart. A second instance has its data below that of the first, with the same slots.
//!
//! Nodes are of one cluster if their `nodes.conf` have a common node, also by way of others. A node without that file may be of any cluster.

use super::files::Node;
use crate::terminal::say;
use std::collections::BTreeSet;

/// Leaves out the nodes of other clusters than the target, which has these node ids. If none is of the target, fails unless all are of one cluster.
pub fn of_one(nodes: Vec<Node>, target: BTreeSet<String>) -> Result<Vec<Node>, String> {
    let Some(first) = nodes.iter().find(|node| !node.members().is_empty()) else { return Ok(nodes) };
    let has_target = nodes.iter().any(|node| !node.members().is_disjoint(&target));
    let mut ids = if has_target { target } else { first.members().clone() };
    while let Some(node) =
        nodes.iter().find(|node| !node.members().is_disjoint(&ids) && !node.members().is_subset(&ids))
    {
        ids.extend(node.members().iter().cloned());
    }
    for other in nodes.iter().filter(|node| !node.members().is_subset(&ids)) {
        let other = other.directory().display();
        if !has_target {
            let first = first.directory().display();
            return Err(format!(
                "{first} and {other} are of different clusters. Name the AOFs of only one with --from."
            ));
        }
        say(format!("{other} is of another cluster than the target, and is left out."));
    }
    Ok(nodes.into_iter().filter(|node| node.members().is_subset(&ids)).collect())
}
