//! Tests that a node's reports hold for the next command, and that its bus is neither starved nor outlived by its writes.

use ringslot_tests::nodes::{AGREE, add_replica, agree, create, is_primary, own_all_slots};
use ringslot_tests::process::{freeze, thaw};
use ringslot_tests::reply::encode;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::wait;

fn node(timeout_ms: &str) -> Server {
    Setup::subject(2)
        .cluster()
        .with("cluster-node-timeout", timeout_ms)
        .with("repl-diskless-sync-delay", "0")
        .start()
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn a_frozen_primary_acknowledges_nothing_beside_a_successor_that_serves_as_soon_as_it_says_so() {
    let [primary, second, third, replica] = ["1000"; 4].map(node);
    create(&[&primary, &second, &third]);
    add_replica(&replica, &primary);
    wait::until_ok("all know the replica", AGREE, || agree(&[&primary, &second, &third, &replica]));
    let (mut writer, mut poller) = (primary.client(), replica.client());
    writer.call(&["SET", "b", "old"]).ok();
    assert_eq!(writer.call(&["WAIT", "1", "0"]).integer(), 1);

    freeze(primary.pid());
    let write = wait::until(AGREE, || {
        let replies = poller.pipeline(&[vec!["ROLE"], vec!["SET", "b", "new"]]);
        (replies[0].items()[0].text() == "master").then(|| replies[1].clone())
    });
    writer.send(&["SET", "b", "lost"]).expect("it is sent");
    thaw(primary.pid());
    write.expect("the replica is elected").ok();
    let reply = writer.try_read().expect("the write is answered");
    assert!(reply.is_error(), "{reply:?}");
    wait::until(AGREE, || (!is_primary(&primary)).then_some(())).expect("it follows its successor");
}

#[test]
fn the_bus_meets_a_node_during_a_flood_of_requests_and_cached_maps_follow() {
    let [flooded, other] = ["15000"; 2].map(node);
    own_all_slots(&flooded);
    let mut client = flooded.client();
    let id = client.call(&["CLUSTER", "MYID"]).text();
    // No core caches this command. The clients never run out of requests while the nodes meet.
    let requests = encode(&["CLUSTER", "REPLICAS", &id]).repeat(50);
    let mut crowd: Vec<_> = (0..100).map(|_| flooded.client()).collect();
    crowd.iter_mut().for_each(|client| client.send_raw(&requests).expect("it is sent"));
    other.client().call(&["CLUSTER", "MEET", "127.0.0.1", &flooded.port().to_string()]).ok();
    wait::until_ok("the nodes know each other", AGREE, || {
        for client in &mut crowd {
            client.send_raw(&requests).expect("it is sent");
            (0..50).for_each(|_| assert!(client.try_read().expect("a reply").items().is_empty()));
        }
        agree(&[&flooded, &other])
    });

    for (change, ranges) in [("DELSLOTS", 2), ("ADDSLOTS", 1)] {
        let replies = client.pipeline(&[
            vec!["CLUSTER", "SLOTS"],
            vec!["CLUSTER", change, "7"],
            vec!["CLUSTER", "SLOTS"],
        ]);
        assert_eq!((replies[0].items().len(), replies[2].items().len()), (3 - ranges, ranges));
    }
}
