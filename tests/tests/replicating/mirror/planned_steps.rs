//! A standby goes on following through each planned step of its source.

use ringslot_tests::cluster::Cluster;
use ringslot_tests::mirror::{DEADLINE, Mirror, url};
use ringslot_tests::nodes::{await_cluster, await_in_sync_set, is_primary, promote};
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{follow, wait_in_sync};
use ringslot_tests::server::{Server, Stopped};
use ringslot_tests::wait;

use super::data::await_equal;
use super::writer::Writer;
use super::{load_library, run, setup};

/// The name of a step, and what it does to the nodes of the source.
type Step<'a> = (&'a str, &'a dyn Fn(&mut Vec<Server>));

fn primary(nodes: &[Server]) -> usize {
    wait::until(DEADLINE, || nodes.iter().position(is_primary)).expect("a primary")
}

fn restart(nodes: &mut Vec<Server>, at: usize) {
    let stopped = nodes.remove(at).stop();
    nodes.insert(at, stopped.start_again());
}

fn restart_primary(nodes: &mut Vec<Server>) {
    let at = primary(nodes);
    restart(nodes, at);
}

fn at_primary(nodes: &[Server], commands: &str) {
    run(&nodes[primary(nodes)], commands);
}

/// Takes the steps while a client writes. After each, the standby has to become equal to the source.
fn outlast(mut nodes: Vec<Server>, settle: fn(&[Server]), steps: &[Step<'_>]) {
    let standby = setup().start();
    load_library(&nodes[0], "shop", 1);
    let mut writer = Writer::fill(&Vec::from_iter(&nodes));
    let hosts = Vec::from_iter(nodes.iter().map(|node| format!("127.0.0.1:{}", node.port())));
    let (from, to) = (format!("redis://{}", hosts.join(",")), url(&standby));
    let mut mirror = Mirror::start(&Program::subject(), &from, &to, &["--standby"]).following();
    for (name, step) in steps {
        println!("{name}");
        writer.during(|| {
            step(&mut nodes);
            settle(&nodes);
        });
        await_equal(&mut mirror, &[&nodes[primary(&nodes)]], &[&standby]);
    }
    assert!(!mirror.notes().contains("SCAN"), "{}", mirror.notes());
}

#[test]
fn in_a_cluster_with_one_address() {
    let Cluster { servers, .. } = Cluster::one_address(&setup().cores(2).with("appendonly", "yes"), 3);
    let set_all = |nodes: &[Server], value: &str| {
        nodes
            .iter()
            .for_each(|node| run(node, &format!("CONFIG SET sync-commit {value}; CONFIG REWRITE")).ok());
    };
    let hand_over = |nodes: &mut Vec<Server>| {
        // The notes for a successor have the scripts.
        at_primary(nodes, "SCRIPT LOAD return");
        promote(&nodes[(primary(nodes) + 1) % nodes.len()], &[]);
    };
    let steps: [Step; 8] = [
        ("CLUSTER FAILOVER", &hand_over),
        ("a restart of the primary", &restart_primary),
        ("a reload", &|nodes| at_primary(nodes, "DEBUG RELOAD")),
        ("sync commit is turned on", &|nodes| {
            set_all(nodes, "yes");
            nodes.iter().for_each(|node| await_in_sync_set(node, 3));
        }),
        ("CLUSTER FAILOVER with sync commit", &hand_over),
        ("a restart of the primary with sync commit", &restart_primary),
        ("sync commit is turned off", &|nodes| {
            set_all(nodes, "no");
            at_primary(nodes, "CLUSTER SYNC OFF");
        }),
        ("a restart of all nodes", &|nodes| {
            let at = primary(nodes);
            nodes.swap(at, 2);
            let stopped = Vec::from_iter(nodes.drain(..).map(Server::stop));
            nodes.extend(stopped.into_iter().rev().map(Stopped::start_again));
        }),
    ];
    outlast(servers, await_cluster, &steps);
}

#[test]
fn outside_of_a_cluster() {
    let nodes = Vec::from([(); 2].map(|()| setup().cores(2).with("appendonly", "yes").start()));
    follow(&mut nodes[1].client(), nodes[0].port());
    let settle = |nodes: &[Server]| {
        wait::until_ok("the replica follows", DEADLINE, || {
            let infos = String::from_iter(nodes.iter().map(|node| run(node, "INFO replication").text()));
            infos.contains("master_link_status:up").then_some(()).ok_or(infos)
        });
    };
    wait_in_sync(&mut nodes[0].client(), &mut nodes[1].client());
    let steps: [Step; 3] = [
        ("a restart of the primary", &restart_primary),
        ("a reload and a rewrite", &|nodes| at_primary(nodes, "DEBUG RELOAD; BGREWRITEAOF")),
        ("FAILOVER", &|nodes| {
            at_primary(nodes, "FAILOVER");
            wait::until(DEADLINE, || is_primary(&nodes[1]).then_some(())).expect("it leads");
        }),
    ];
    outlast(nodes, settle, &steps);
}
