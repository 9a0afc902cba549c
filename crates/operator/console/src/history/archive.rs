//! Copies of the other members' samples, which a node takes also while no console is open. The past of a node would otherwise end
//! with its process, and the sums would show a fall that never happened.

use super::{History, STEP_MS, STEPS, Track, is_passing};
use crate::nodes::{Node, Way};
use crate::replies::{Answer, Command};
use resp::Response;
use std::collections::HashMap;

/// Each node has a connection to each other one for this. In a larger cluster, one node is a small part of a sum.
const MOST_NODES: usize = 32;
/// For how long a node is not asked again that cannot be reached, or keeps no history.
const SHORT_REST_MS: u64 = 6 * STEP_MS;
/// The same for a node that has refused the command. Each refusal counts among its errors.
const LONG_REST_MS: u64 = STEPS as u64 * STEP_MS;

/// The samples of the other members.
#[derive(Debug, Default)]
pub struct Archive {
    pub(super) history: History,
    /// Until when a node is not asked, by its id.
    rests_until_ms: HashMap<String, u64>,
}

impl Archive {
    /// Returns the commands that bring the samples of one of the `nodes` up to date.
    pub fn questions(&self, now_ms: u64, nodes: &[Node], node: &Node) -> Vec<Command> {
        let rests = self.rests_until_ms.get(&node.id).is_some_and(|&until_ms| now_ms < until_ms);
        let is_asked = matches!(node.way, Way::Port(..)) && nodes.len() <= MOST_NODES && !rests;
        Vec::from_iter(is_asked.then(|| Track::question(self.history.0.get(&node.id), now_ms)))
    }

    /// Takes the answers to [`Archive::questions`], in the order of the nodes.
    pub fn handle_answers(&mut self, now_ms: u64, nodes: &[Node], answers: &[Answer]) {
        self.rests_until_ms.retain(|_, until_ms| now_ms < *until_ms);
        for (node, answer) in nodes.iter().zip(answers) {
            let rest_ms = match answer.as_deref() {
                Ok([]) => continue,
                Ok([Response::Array(rows)]) => {
                    self.history.0.entry(node.id.clone()).or_default().copy(now_ms, rows);
                    continue;
                }
                Ok(_) if is_passing(answer) => continue,
                Ok([Response::Error(_)]) => LONG_REST_MS,
                Ok(_) | Err(_) => SHORT_REST_MS,
            };
            self.rests_until_ms.insert(node.id.clone(), now_ms + rest_ms);
        }
        self.history.forget_old(now_ms, nodes);
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{NOW_MS, rows};
    use super::super::{ALL_SAMPLES, NEW_SAMPLES};
    use super::*;
    use crate::testing::cluster;

    #[test]
    fn a_console_that_opens_later_has_the_past_of_a_dead_node() {
        let (nodes, mut archive) = (cluster(&["a myself,master - 0", "b master - 1"]), Archive::default());
        assert!(archive.questions(NOW_MS, &nodes, &nodes[0]).is_empty());
        assert_eq!(archive.questions(NOW_MS, &nodes, &nodes[1]), [ALL_SAMPLES]);
        archive.handle_answers(NOW_MS, &nodes, &[Ok(Vec::new()), rows(&["0 0 7 5"])]);
        assert_eq!(archive.questions(NOW_MS + STEP_MS, &nodes, &nodes[1]), [NEW_SAMPLES]);
        let mut history = History::default();
        history.complete(&archive);
        let series = history.series(NOW_MS + 2 * STEP_MS, &[], None);
        assert_eq!(series.ops_of_primaries[STEPS - 3..], [Some(7), None, None]);
        archive.handle_answers(NOW_MS + 2 * LONG_REST_MS, &[], &[]);
        assert!(archive.history.0.is_empty());
    }

    #[test]
    fn a_node_without_samples_is_seldom_asked_and_a_large_cluster_never() {
        let nodes = cluster(&["b master - 1"]);
        let error = |text: &str| Ok(vec![Response::Error(text.into())]);
        for (answer, rest_ms) in [
            (error("ERR unknown command"), LONG_REST_MS),
            (Ok(vec![Response::Null]), SHORT_REST_MS),
            (Err("the connection fails".into()), SHORT_REST_MS),
            (error("BUSY a script"), 0),
        ] {
            let mut archive = Archive::default();
            archive.handle_answers(NOW_MS, &nodes, &[answer]);
            let asks = |after_ms| !archive.questions(NOW_MS + after_ms, &nodes, &nodes[0]).is_empty();
            assert!(asks(rest_ms) && (rest_ms == 0 || !asks(rest_ms - 1)), "{rest_ms}");
        }
        let many = vec![nodes[0].clone(); MOST_NODES + 1];
        assert!(Archive::default().questions(NOW_MS, &many, &many[0]).is_empty());
    }
}
