//! Keeps the history and the timeline of this node, and copies the histories of the other members, also while no console is open.

use super::peers::{Peers, ask_here};
use super::rights::Identity;
use crate::admin_port::{Client, Node};
use console::history::{Archive, READING, STEP_MS, STEPS, Sampler};
use console::timeline::Timeline;
use console::{call, nodes};
use runtime::clock;
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

/// The time between two looks at the list of the nodes.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// The other members are asked so long after the moment of a sample, when they have taken theirs.
const COPY_AFTER_MS: u64 = STEP_MS / 5;
const COPY_WITHIN: Duration = Duration::from_secs(3);

/// What the tasks keep.
#[derive(Default)]
pub struct Records {
    pub timeline: RefCell<Timeline>,
    pub archive: RefCell<Archive>,
}

/// Starts the tasks.
pub fn start(node: &Rc<Node>, peers: &Rc<Peers>) -> Rc<Records> {
    node.facts.recent_samples.begin();
    let records = Rc::default();
    node.cx.spawn_kept(keep_timeline(Rc::clone(node), Rc::clone(&records)));
    node.cx.spawn_kept(keep_history(Rc::clone(node)));
    if node.config().cluster_enabled() {
        node.cx.spawn_kept(keep_archive(Rc::clone(node), Rc::clone(peers), Rc::clone(&records)));
    }
    records
}

async fn keep_timeline(node: Rc<Node>, records: Rc<Records>) {
    let is_cluster = node.config().cluster_enabled();
    loop {
        let answer = ask_here(&Client::of_node(&node), &[call(nodes::first_question(is_cluster))]).await;
        if let Ok(nodes) = nodes::list(is_cluster, &answer) {
            records.timeline.borrow_mut().handle_nodes(clock::unix_ms(), nodes);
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

async fn keep_archive(node: Rc<Node>, peers: Rc<Peers>, records: Rc<Records>) {
    loop {
        node.cx
            .sleep(Duration::from_millis(STEP_MS - (clock::unix_ms() + STEP_MS - COPY_AFTER_MS) % STEP_MS))
            .await;
        let Some((client, identity)) = archivist(&node) else { continue };
        let listing = ask_here(&Client::of_node(&node), &[call(nodes::first_question(true))]).await;
        let (Ok(nodes), now_ms) = (nodes::list(true, &listing), clock::unix_ms()) else { continue };
        let questions = |other: &nodes::Node| {
            records.archive.borrow().questions(now_ms, &nodes, other).into_iter().map(call).collect()
        };
        let answers = peers.ask_all((&client, &identity), &nodes, COPY_WITHIN, questions).await;
        records.archive.borrow_mut().handle_answers(now_ms, &nodes, &answers);
    }
}

/// Returns the login with which this node asks the others for their histories, if it may.
fn archivist(node: &Rc<Node>) -> Option<(Client, Rc<Identity>)> {
    let config = node.config();
    // The console connects by `tls-cluster`. That must not expose a password which replication encrypts.
    let is_safe = config.tls_cluster() || !config.tls_replication();
    let client = Client::of_masteruser(node).filter(|client| is_safe && client.may(&[b"STATSHISTORY"]))?;
    let identity = Rc::new(Identity::of(&client, &config));
    Some((client, identity))
}
