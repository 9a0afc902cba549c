//! Stops all six nodes of a cluster under writes, in random orders, and starts them again. No acknowledged write may be lost.
//!
//! The nodes have the settings of deploy/six-nodes.yaml. Each gets SIGTERM, and SIGKILL after ten seconds as from `docker stop`.
//! `RINGSLOT_STOPS` is the number of stops, and `RINGSLOT_SEED` chooses their orders.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use ringslot_tests::client::{Address, Client};
use ringslot_tests::nodes::{add_replica, agree, await_synchronization, create, moved_to};
use ringslot_tests::random::Random;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup, Stopped};
use ringslot_tests::{process, wait};

const KILL_AFTER: Duration = Duration::from_secs(10);
const PATIENCE: Duration = Duration::from_secs(120);
/// The sets to which the writers add numbers. Each shard has two of them.
const SETS: [&str; 6] = ["b", "f", "c", "g", "a", "d"];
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
    let setup =
        Setup::subject(1).cluster().with("repl-diskless-sync-delay", "0").with("appendonly", appendonly);
    let setup = setup.with("cluster-replica-validity-factor", "0").with("save", "3600 1");
    let mut nodes: Vec<Server> = (0..6).map(|_| setup.clone().start()).collect();
    create(&nodes[..3].iter().collect::<Vec<_>>());
    (3..6).for_each(|replica| add_replica(&nodes[replica], &nodes[replica - 3]));
    nodes[3..].iter().for_each(await_synchronization);
    await_cluster(&nodes);
    let ports: Vec<u16> = nodes.iter().map(Server::port).collect();
    let mut acknowledged = SETS.map(|_| BTreeSet::new());

    for round in 0..number("RINGSLOT_STOPS", 1) {
        for node in &nodes {
            let delay = *random.pick(&DELAYS);
            node.client().call(&["CONFIG", "SET", "rdb-key-save-delay", delay]).ok();
        }
        let (is_over, served) = (AtomicBool::new(false), AtomicUsize::new(0));
        let (stopped, story) = std::thread::scope(|threads| {
            for (set, numbers) in SETS.into_iter().zip(&mut acknowledged) {
                let (ports, is_over, served) = (&ports, &is_over, &served);
                threads.spawn(move || write(set, round << 32, numbers, ports, served, is_over));
            }
            let all_write = || (served.load(Ordering::Relaxed) == SETS.len()).then_some(());
            let stopped =
                wait::until(PATIENCE, all_write).map(|()| stop(std::mem::take(&mut nodes), &mut random));
            is_over.store(true, Ordering::Relaxed);
            stopped.expect("all writers are served")
        });
        nodes = std::thread::scope(|threads| {
            let starts: Vec<_> =
                stopped.into_iter().map(|node| threads.spawn(|| node.start_again())).collect();
            starts.into_iter().map(|start| start.join().expect("the node starts")).collect()
        });
        await_cluster(&nodes);
        let count: usize = acknowledged.iter().map(BTreeSet::len).sum();
        println!("appendonly {appendonly}, seed {seed}, stop {round}: {story}{count} writes so far");
        for (set, numbers) in SETS.into_iter().zip(&acknowledged) {
            let found = members(set, ports[0]);
            let lost: Vec<_> = numbers.difference(&found).collect();
            assert!(lost.is_empty(), "{} writes to {set} are lost, the first is {}", lost.len(), lost[0]);
        }
    }
}

/// Waits until the nodes agree, and each replica has the data of its primary.
fn await_cluster(nodes: &[Server]) {
    wait::until_ok("all agree", PATIENCE, || agree(&nodes.iter().collect::<Vec<_>>()));
    wait::until_ok("the replicas follow", PATIENCE, || {
        let mut infos = nodes.iter().map(|node| node.client().call(&["INFO", "replication"]).text());
        infos.find(|info| info.contains("master_link_status:down")).map_or(Ok(()), Err)
    });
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

/// Adds numbers to a set, at whichever node takes them, and notes those that are acknowledged.
fn write(
    set: &str,
    first: usize,
    acknowledged: &mut BTreeSet<usize>,
    ports: &[u16],
    served: &AtomicUsize,
    is_over: &AtomicBool,
) {
    let (mut client, before) = (None::<Client>, acknowledged.len());
    for number in (first..).take_while(|_| !is_over.load(Ordering::Relaxed)) {
        let reply =
            client.as_mut().and_then(|client| client.try_call(&["SADD", set, &number.to_string()]).ok());
        if let Some(Value::Integer(_)) = reply {
            acknowledged.insert(number);
            served.fetch_add(usize::from(acknowledged.len() == before + 20), Ordering::Relaxed);
        } else {
            let port = reply.as_ref().and_then(moved_to).unwrap_or(ports[number % ports.len()]);
            client = Client::connect(&Address::Port(port)).ok();
        }
        // The writers leave the processors to the nodes.
        std::thread::sleep(Duration::from_millis(3));
    }
}

/// Returns the numbers in a set, from the primary that has it.
fn members(set: &str, mut port: u16) -> BTreeSet<usize> {
    wait::until_ok("the set is served", PATIENCE, || match Client::to_port(port).call(&["SMEMBERS", set]) {
        reply if reply.is_error() => {
            port = moved_to(&reply).unwrap_or(port);
            Err(reply.text())
        }
        reply => Ok(reply.items().iter().map(|member| member.text().parse().expect("a number")).collect()),
    })
}
