//! Keeps the history and the timeline of this node, also while no console is open. It asks no other node.

use super::peers::ask_here;
use crate::admin_port::{Client, Node};
use console::history::{READING, STEP_MS, STEPS, Sampler};
use console::timeline::Timeline;
use console::{call, nodes};
use runtime::clock;
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

/// The time between two looks at the list of the nodes.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Starts the tasks. Returns the timeline that they keep.
pub fn start(node: &Rc<Node>) -> Rc<RefCell<Timeline>> {
    node.facts.recent_samples.begin();
    let timeline = Rc::default();
    node.cx.spawn_kept(keep_timeline(Rc::clone(node), Rc::clone(&timeline)));
    node.cx.spawn_kept(keep_history(Rc::clone(node)));
    timeline
}

async fn keep_timeline(node: Rc<Node>, timeline: Rc<RefCell<Timeline>>) {
    let is_cluster = node.config().cluster_enabled();
    loop {
        let answer = ask_here(&Client::of_node(&node), &[call(nodes::first_question(is_cluster))]).await;
        if let Ok(nodes) = nodes::list(is_cluster, &answer) {
            timeline.borrow_mut().handle_nodes(clock::unix_ms(), nodes);
        }
        node.cx.sleep(LOOK_EVERY).await;
    }
}

async fn keep_history(node: Rc<Node>) {
    let mut sampler = Sampler::default();
    loop {
        let answer = ask_here(&Client::of_node(&node), &READING.map(call)).await;
        let now_ms = clock::unix_ms();
        if let Some(sample) = sampler.handle_answer(now_ms, &answer) {
            node.facts.recent_samples.add(now_ms, sample.to_numbers(), STEPS);
        }
        // All nodes take their samples at the same moments, as far as their clocks agree.
        let next_ms = ((now_ms + STEP_MS / 5) / STEP_MS + 1) * STEP_MS;
        node.cx.sleep(Duration::from_millis(next_ms - now_ms)).await;
    }
}
