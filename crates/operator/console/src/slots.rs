//! The keys and the load of each slot, from CLUSTER SLOT-STATS of the primaries.
//!
//! Nodes count the CPU time of a slot since their start. So its load is the difference between two looks at the same node.

use crate::nodes::Node;
use crate::replies::{Answer, Command, Gap, array, array_reply, field, number};
use resp::Response;
use serde::Serialize;
use slot::SLOT_COUNT;
use std::collections::HashMap;

/// Looks that are further apart say nothing about the present load.
const LONGEST_MS: u64 = 60_000;

/// A figure for each slot.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Slots {
    keys: Vec<u64>,
    /// Microseconds of CPU time in a second; `None` at the first look.
    pub load: Option<Vec<u64>>,
    /// The addresses of the nodes that count no CPU time by slot.
    uncounted: Vec<String>,
    gaps: Vec<Gap>,
}

/// Remembers the last look.
#[derive(Debug, Default)]
pub struct SlotMeter {
    looked_ms: Option<u64>,
    /// The CPU time of each slot in microseconds, by the id of the node.
    used_us: HashMap<String, HashMap<usize, u64>>,
}

/// Returns the commands by which a node tells of its slots.
pub fn questions(node: &Node) -> Vec<Command> {
    match node.figures.is_some() && !node.slots.is_empty() {
        true => vec![&["CLUSTER", "SLOT-STATS", "SLOTSRANGE", "0", "16383"]],
        false => Vec::new(),
    }
}

impl SlotMeter {
    /// Takes the answers to [`questions`], in the order of the nodes.
    pub fn handle_answers(&mut self, now_ms: u64, nodes: &[Node], answers: &[Answer]) -> Slots {
        let took_ms = self.looked_ms.replace(now_ms).and_then(|ms| now_ms.checked_sub(ms));
        let took_ms = took_ms.filter(|ms| (1..=LONGEST_MS).contains(ms));
        let earlier = std::mem::take(&mut self.used_us);
        let (mut keys, mut load) = (vec![0; SLOT_COUNT], vec![0; SLOT_COUNT]);
        let (mut uncounted, mut gaps) = (Vec::new(), Vec::new());
        for (node, answer) in nodes.iter().zip(answers).filter(|(node, _)| !node.slots.is_empty()) {
            let rows = match array_reply(answer, 0) {
                Ok(rows) => rows,
                Err(reason) => {
                    gaps.push(node.gap(node.silence.clone().unwrap_or(reason)));
                    continue;
                }
            };
            let mut used_us = HashMap::new();
            for (slot, count, us) in rows.iter().filter_map(row) {
                keys[slot] = count;
                used_us.extend(us.map(|us| (slot, us)));
                let before = earlier.get(&node.id).and_then(|used_us| used_us.get(&slot));
                if let (Some(us), Some(before), Some(took_ms)) = (us, before, took_ms) {
                    load[slot] = us.saturating_sub(*before).saturating_mul(1000).div_ceil(took_ms);
                }
            }
            if used_us.is_empty() {
                uncounted.push(node.address.clone());
            }
            self.used_us.insert(node.id.clone(), used_us);
        }
        Slots { keys, load: took_ms.map(|_| load), uncounted, gaps }
    }
}

/// Returns a slot, its keys and its CPU time.
fn row(row: &Response) -> Option<(usize, u64, Option<u64>)> {
    let [slot, figures] = array(row)? else { return None };
    let slot = usize::try_from(number(slot)?).ok().filter(|slot| *slot < SLOT_COUNT)?;
    Some((slot, number(field(figures, "key-count")?)?, field(figures, "cpu-usec").and_then(number)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{answering, words};

    fn stats(rows: &[(i64, &str)]) -> Answer {
        let row =
            |&(slot, figures): &(i64, &str)| Response::Array(vec![Response::Integer(slot), words(figures)]);
        Ok(vec![Response::Array(rows.iter().map(row).collect())])
    }

    #[test]
    fn load_is_the_difference_between_two_looks_at_one_node() {
        let nodes = answering(&["a master - 0", "b master - 1", "c master - 2", "d master - 3"]);
        let (simple, refusal) =
            (stats(&[(2, "key-count 4"), (99_999, "key-count 1")]), Err("no".to_string()));
        let mut meter = SlotMeter::default();
        let a = stats(&[(0, "key-count 1 cpu-usec 100"), (1, "key-count 2 cpu-usec 5")]);
        assert_eq!(
            meter.handle_answers(0, &nodes, &[a, stats(&[]), simple.clone(), refusal.clone()]).load,
            None
        );
        let (a, b) = (stats(&[(0, "key-count 1 cpu-usec 300")]), stats(&[(1, "key-count 2 cpu-usec 900")]));
        let slots = meter.handle_answers(2000, &nodes, &[a, b, simple, refusal]);
        assert_eq!(
            (&slots.keys[..4], &slots.load.expect("a load")[..3]),
            (&[1, 2, 4, 0][..], &[100, 0, 0][..])
        );
        assert_eq!((slots.uncounted, slots.gaps), (vec!["h:3".into()], vec![nodes[3].gap("no")]));
    }
}
