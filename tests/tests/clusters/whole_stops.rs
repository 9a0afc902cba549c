//! Stops all six nodes of a cluster under writes, in random orders, and starts them again. No acknowledged write may be lost.
//!
//! The nodes have the settings of deploy/six-nodes.yaml. Each gets SIGTERM, and SIGKILL after ten seconds as from `docker stop`.
//! `RINGSLOT_STOPS` is the number of stops, and `RINGSLOT_SEED` chooses their orders.

use std::sync::mpsc;
use std::time::Duration;

use ringslot_tests::cluster::Cluster;
use ringslot_tests::history::History;
use ringslot_tests::nodes::await_cluster;
use ringslot_tests::process;
use ringslot_tests::random::Random;
use ringslot_tests::server::{Server, Setup, Stopped};

const KILL_AFTER: Duration = Duration::from_secs(10);
/// The milliseconds between two signals, unless the node before ends sooner. The last one lets nodes stop one by one.
const GAPS: [u64; 6] = [0, 0, 20, 200, 1000, 20_000];
/// The delays for each key of a last snapshot, in microseconds. The longer ones stand for a large data set.
const DELAYS: [&str; 3] = ["0", "100000", "500000"];

fn number(variable: &str, default: usize) -> usize {
    std::env::var(variable).map_or(default, |text| text.parse().expect("a number"))
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn with_snapshots_alone_no_acknowledged_write_is_lost() {
    stop_and_start("no", 0);
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn with_an_aof_no_acknowledged_write_is_lost() {
    stop_and_start("yes", 1 << 32);
}

fn stop_and_start(appendonly: &str, salt: u64) {
    let seed = number("RINGSLOT_SEED", 1) as u64;
    let mut random = Random::new(seed ^ salt);
    let setup = Setup::subject(1).with("repl-diskless-sync-delay", "0").with("appendonly", appendonly);
    let setup = setup.with("cluster-replica-validity-factor", "0").with("save", "3600 1");
    let mut nodes = Cluster::create(vec![setup.clone(); 3]).with_replicas(&setup, &[0, 1, 2]).servers;
    let history = History::of(&nodes);

    for round in 0..number("RINGSLOT_STOPS", 1) {
        for node in &nodes {
            let delay = *random.pick(&DELAYS);
            node.client().call(&["CONFIG", "SET", "rdb-key-save-delay", delay]).ok();
        }
        let (stopped, story) = history.write_during(|| stop(std::mem::take(&mut nodes), &mut random));
        nodes = std::thread::scope(|threads| {
            let starts: Vec<_> =
                stopped.into_iter().map(|node| threads.spawn(|| node.start_again())).collect();
            starts.into_iter().map(|start| start.join().expect("the node starts")).collect()
        });
        await_cluster(&nodes);
        println!(
            "appendonly {appendonly}, seed {seed}, stop {round}: {story}{} writes so far",
            history.acknowledged()
        );
        history.assert_holds();
    }
}

/// Stops the nodes in a random order. Returns them, and a line that tells what was done.
fn stop(mut nodes: Vec<Server>, random: &mut Random) -> (Vec<Stopped>, String) {
    let (mut story, mut ends) = (String::new(), Vec::new());
    while !nodes.is_empty() {
        let (mut node, gap) = (nodes.remove(random.below(nodes.len())), *random.pick(&GAPS));
        let role = node.client().call(&["ROLE"]).items()[0].text();
        story += &format!("{role} {}, up to {gap} ms, ", node.port());
        process::terminate(node.pid());
        let (alive, end) = mpsc::channel::<()>();
        ends.push(std::thread::spawn(move || {
            if node.wait_end(KILL_AFTER).is_none() {
                println!("The node at port {} is killed:\n{}", node.port(), node.log_tail());
                process::kill(node.pid());
            }
            drop(alive);
            node.into_stopped()
        }));
        let _ = end.recv_timeout(Duration::from_millis(gap));
    }
    (ends.into_iter().map(|end| end.join().expect("the node ends")).collect(), story)
}
