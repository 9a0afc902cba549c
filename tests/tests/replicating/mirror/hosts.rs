//! URLs with several hosts, which have to be ways to the same data.

use ringslot_tests::mirror::{Mirror, url};
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{follow, wait_in_sync};
use ringslot_tests::server::Server;

use super::clusters::cluster_of;
use super::data::{await_equal, finish_equal};
use super::{pair, run, setup};

fn url_of(servers: &[&Server]) -> String {
    let hosts: Vec<String> = servers.iter().map(|server| format!("127.0.0.1:{}", server.port())).collect();
    format!("redis://{}", hosts.join(","))
}

fn start(from: &str, to: &str, flags: &[&str]) -> Mirror {
    Mirror::start(&Program::subject(), from, to, flags)
}

fn replica_of(primary: &Server) -> Server {
    let replica = setup().start();
    follow(&mut replica.client(), primary.port());
    wait_in_sync(&mut primary.client(), &mut replica.client());
    replica
}

#[test]
fn hosts_with_different_data_are_refused_on_either_side() {
    let ((one, other), empty) = (pair(), setup().start());
    let (replica, former_replica) = (replica_of(&other), replica_of(&one));
    run(&former_replica, "REPLICAOF NO ONE");
    let clusters = [1, 1].map(|shards| cluster_of(&Program::subject(), shards));
    let [first, second] = clusters.each_ref().map(|cluster| cluster.primaries()[0]);
    for hosts in [[&one, &other], [&one, &replica], [&one, &former_replica], [first, second], [first, &one]] {
        for flags in [&[][..], &["--compare"], &["--standby"]] {
            start(&url_of(&hosts), &url(&empty), flags).fails_with(&["of the source have different data"]);
            start(&url(&empty), &url_of(&hosts), flags).fails_with(&["of the target have different data"]);
        }
    }
    assert_eq!([&one, &empty].map(|server| run(server, "DBSIZE").integer()), [0, 0]);
}

#[test]
fn a_server_that_is_down_is_not_left_out_unless_it_was_a_replica() {
    let (primary, target) = pair();
    run(&primary, "DEBUG POPULATE 20");
    let replica = replica_of(&primary);
    let (from, to) = (url_of(&[&replica, &primary]), url(&target));
    let down = replica.crash();
    for flags in [&[][..], &["--compare"]] {
        start(&from, &to, flags).fails_with(&["may have other keys"]);
    }
    let replica = down.start_again();
    follow(&mut replica.client(), primary.port());
    wait_in_sync(&mut primary.client(), &mut replica.client());
    let mut mirror = start(&from, &to, &[]).following();
    drop(primary.crash());
    run(&replica, "REPLICAOF NO ONE; INCR n");
    await_equal(&mut mirror, &[&replica], &[&target]);
    drop(mirror);
    finish_equal(start(&from, &to, &[]).following(), &[&replica], &[&target]);
}

#[test]
fn a_seed_that_turns_out_to_be_foreign_prevents_the_switch() {
    let (cluster, (foreign, target)) = (cluster_of(&Program::subject(), 1), pair());
    let from = url_of(&[&foreign, cluster.primaries()[0]]);
    let down = foreign.crash();
    let mirror = start(&from, &url(&target), &[]).following();
    assert!(mirror.notes().contains("cannot tell whether a host belongs to the source"));
    let _foreign = down.start_again();
    ringslot_tests::process::interrupt(mirror.pid());
    mirror.fails_with(&["different data"]);
}

#[test]
fn a_cluster_with_uncovered_slots_is_not_equal_to_anything() {
    let (cluster, target) = (cluster_of(&Program::subject(), 1), setup().start());
    let source = cluster.primaries()[0];
    run(source, "CONFIG SET cluster-require-full-coverage no; CLUSTER DELSLOTS 7");
    Mirror::between(source, &target, &["--compare"]).fails_with(&["no node serves the slots 7"]);
    Mirror::between(source, &target, &[]).await_state("waiting: no node serves the slots 7");
}
