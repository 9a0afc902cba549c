//! The directives that differ between nodes.
//!
//! The nodes are asked only for the directives that all of them should have alike, so no secret leaves a node. A node that lacks
//! a directive, being of another version or another server, is left out of its comparison.

use crate::nodes::{Node, Way};
use crate::replies::{Answer, Call, Gap, array_reply, bytes, call};
use crate::text::printable;
use serde::Serialize;
use std::collections::BTreeMap;

/// CONFIG GET shows this directive in bytes. The same percentage of different machines gives different values.
const MAY_BE_RELATIVE: &str = "maxmemory";

/// The result of a comparison.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Directives {
    pub(crate) differences: Vec<Difference>,
    gaps: Vec<Gap>,
}

/// A directive with several values, beginning with the most common one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Difference {
    pub name: &'static str,
    /// Whether the nodes may have the same percentage.
    pub may_be_relative: bool,
    pub values: Vec<Value>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Value {
    pub value: String,
    /// The addresses of the nodes that have it.
    pub nodes: Vec<String>,
}

/// Returns the command by which a node tells the directives with these names.
pub fn question(names: &[&'static str]) -> Call {
    call(&[&["CONFIG", "GET"], names].concat())
}

impl Directives {
    /// Compares the answers to [`question`], which are in the order of the nodes.
    pub fn compare(names: &[&'static str], nodes: &[Node], answers: &[Answer]) -> Directives {
        let mut seen: BTreeMap<&[u8], BTreeMap<&[u8], Vec<&Node>>> =
            names.iter().map(|name| (name.as_bytes(), BTreeMap::new())).collect();
        let mut gaps = Vec::new();
        for (node, answer) in nodes.iter().zip(answers) {
            match array_reply(answer, 0) {
                _ if node.way == Way::None => gaps.extend(node.silence.as_ref().map(|why| node.gap(why))),
                Err(why) if why.starts_with("NOPERM") => {
                    gaps.push(node.gap("the user may not run CONFIG GET"))
                }
                Err(why) => gaps.push(node.gap(why)),
                Ok(pairs) => {
                    for (name, value) in
                        pairs.as_chunks::<2>().0.iter().filter_map(|it| bytes(&it[0]).zip(bytes(&it[1])))
                    {
                        seen.entry(name).and_modify(|values| values.entry(value).or_default().push(node));
                    }
                }
            }
        }
        let difference = |&name: &&'static str| {
            let found = Some(&seen[name.as_bytes()]).filter(|values| values.len() > 1)?;
            let value = |(value, nodes): (&&[u8], &Vec<&Node>)| Value {
                value: printable(value),
                nodes: nodes.iter().map(|node| node.address.clone()).collect(),
            };
            let mut values: Vec<Value> = found.iter().take(nodes.len()).map(value).collect();
            values.sort_by_key(|value| std::cmp::Reverse(value.nodes.len()));
            // No percentage gives 0, which means no limit.
            let may_be_relative = name == MAY_BE_RELATIVE && !found.contains_key(&b"0"[..]);
            Some(Difference { name, may_be_relative, values })
        };
        let mut differences: Vec<Difference> = names.iter().filter_map(difference).collect();
        differences.sort_by_key(|difference| difference.name);
        Directives { differences, gaps }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{answering, text};
    use resp::Response;

    #[test]
    fn only_directives_that_were_asked_for_and_that_nodes_have_can_differ() {
        let nodes = answering(&["a master - 0", "b master - 1", "c slave a", "d slave b", "e slave,fail b"]);
        let has = |line: &str| Ok(vec![Response::Array(line.split(' ').map(text).collect())]);
        let answers = [
            has("hz 20 timeout 0 newer yes requirepass one"),
            has("hz 10 timeout 0 requirepass two"),
            has("hz 10 odd"),
            Ok(vec![Response::Error("NOPERM no".into())]),
            Ok(Vec::new()),
        ];
        let found = Directives::compare(&["timeout", "hz", "newer"], &nodes, &answers);
        let [Difference { name: "hz", values, .. }] = &found.differences[..] else { panic!("{found:?}") };
        let values: Vec<String> =
            values.iter().map(|it| format!("{} {}", it.value, it.nodes.join(" "))).collect();
        assert_eq!(values, ["10 h:2 h:3", "20 h:1"]);
        let gaps = [
            nodes[3].gap("the user may not run CONFIG GET"),
            nodes[4].gap("the cluster bus does not reach it"),
        ];
        assert_eq!(found.gaps, gaps);
    }
}
