//! Tests clusters that form themselves, and names and addresses that change.

use std::fs;
use std::time::Duration;

use crate::access::acl::say;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::{nodes, wait};

const PATIENCE: Duration = Duration::from_secs(60);

fn node() -> Setup {
    Setup::subject(2)
        .cluster()
        .with("cluster-shards", "3")
        .with("cluster-secret", &"0123456789abcdef".repeat(4))
}

/// Waits until the nodes agree, three of them are primaries, and the others have their primary's data.
#[track_caller]
fn await_shards(servers: &[Server]) {
    let servers: Vec<&Server> = servers.iter().collect();
    wait::until_ok("three shards", PATIENCE, || {
        nodes::agree(&servers)?;
        let infos: Vec<String> =
            servers.iter().map(|server| say(&mut server.client(), "INFO replication").text()).collect();
        let count = |text: &str| infos.iter().filter(|info| info.contains(text)).count();
        let is_done = count("connected_slaves:1") == 3 && count("master_link_status:up") == 3;
        is_done.then_some(()).ok_or(format!("{infos:?}"))
    });
}

#[test]
fn six_nodes_form_a_cluster_and_replace_one_that_lost_its_disk() {
    let mut servers = vec![node().start()];
    let seed = format!("localhost:{}", servers[0].port());
    let joining = || node().with("cluster-join", &format!("nosuch.invalid {seed}")).start();
    servers.extend((1..5).map(|_| joining()));
    servers[0].await_log("This node waits for more nodes, having found 5 of 6");
    assert!(say(&mut servers[0].client(), "CLUSTER INFO").text().contains("cluster_waits_for:more nodes"));
    servers.push(joining());
    await_shards(&servers);
    assert!(!say(&mut servers[0].client(), "CLUSTER INFO").text().contains("cluster_waits_for"));

    let is_primary = |server: &Server| say(&mut server.client(), "ROLE").items()[0].text() == "master";
    let lost = servers.remove(servers.iter().rposition(is_primary).expect("three are primaries"));
    let mut client = lost.client();
    let key = (0..)
        .map(|number| format!("key:{number}"))
        .find(|key| client.call(&["SET", key, "v"]).text() == "OK");
    wait::until_ok("the replica has the key", PATIENCE, || {
        (say(&mut client, "WAIT 1 1000").integer() == 1).then_some(()).ok_or("it has not".to_owned())
    });
    let old_id = nodes::my_id(&mut client);
    let stopped = lost.crash();
    for file in fs::read_dir(stopped.dir()).expect("its directory").map(|entry| entry.expect("a file").path())
    {
        if file.to_string_lossy().contains("nodes.conf") {
            fs::remove_file(file).expect("it can be removed");
        }
    }
    servers.push(stopped.start_again());
    await_shards(&servers);
    assert!(!say(&mut servers[0].client(), "CLUSTER NODES").text().contains(&old_id));
    let reads =
        servers[5].client().pipeline(&[vec!["READONLY"], vec!["GET", &key.expect("it serves some slot")]]);
    assert_eq!(reads[1].text(), "v");
}

#[test]
fn meet_and_the_announced_address_take_names() {
    let named = Setup::subject(1).cluster().with("cluster-announce-ip", "localhost").start();
    let other = Setup::subject(1).cluster().start();
    nodes::own_all_slots(&other);
    let reply = say(&mut named.client(), "CLUSTER MEET nosuch.invalid 7000");
    assert_eq!(reply.text(), "ERR Invalid node address specified: nosuch.invalid:7000");
    say(&mut named.client(), &format!("CLUSTER MEET localhost {}", other.port())).ok();
    wait::until_ok("both agree", PATIENCE, || nodes::agree(&[&named, &other]));
    assert!(
        say(&mut other.client(), "CLUSTER NODES").text().contains(&format!(" localhost:{}@", named.port()))
    );
}

#[test]
fn a_replica_does_not_copy_another_node_that_has_got_the_address_of_its_primary() {
    let [primary, stranger, replica] = [(); 3].map(|()| Setup::subject(1).cluster().start());
    for (server, value) in [(&primary, "ours"), (&stranger, "theirs")] {
        nodes::own_all_slots(server);
        server.client().call(&["SET", "key", value]).ok();
    }
    nodes::add_replica(&replica, &primary);
    nodes::await_synchronization(&replica);
    let digest = say(&mut primary.client(), "DEBUG DIGEST");
    say(&mut stranger.client(), "SAVE").ok();
    let (primary, stranger) = (primary.crash(), stranger.crash());
    for file in ["nodes.conf", "dump.rdb"] {
        fs::copy(stranger.dir().join(file), primary.dir().join(file)).expect("the file is there");
    }
    let _stranger = primary.start_again();
    replica.await_log("Another node answers at the address of the master");
    assert_eq!(say(&mut replica.client(), "DEBUG DIGEST"), digest);
    assert!(say(&mut replica.client(), "INFO replication").text().contains("master_link_status:down"));
}
