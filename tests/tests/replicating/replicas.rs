//! Tests what clients and operators see of replicas and of their links.

use ringslot_tests::client::{Address, Client};
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{follow, info, server, wait_in_sync};
use ringslot_tests::server::{Server, Setup, Stopped};
use ringslot_tests::{nodes, wait};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

/// Starts a primary and a replica that is in sync with it.
fn pair(directives: &[(&str, &str)]) -> (Server, Server) {
    let [primary, replica] = [(); 2].map(|()| server(Program::subject(), 2, directives));
    follow(&mut replica.client(), primary.port());
    wait_in_sync(&mut primary.client(), &mut replica.client());
    (primary, replica)
}

fn call(client: &mut Client, line: &str) -> ringslot_tests::reply::Value {
    client.call(&line.split(' ').collect::<Vec<_>>())
}

#[test]
fn a_writable_replica_takes_writes_to_keys_that_have_expired() {
    let (primary, replica) = pair(&[("replica-read-only", "no")]);
    let (mut above, mut client) = (primary.client(), replica.client());
    call(&mut above, "DEBUG SET-ACTIVE-EXPIRE 0").ok();
    ["a", "b", "c", "d"].iter().for_each(|key| call(&mut above, &format!("SET {key} 7 PX 50")).ok());
    wait_in_sync(&mut above, &mut client);
    wait::until(PATIENCE, || (call(&mut client, "EXISTS a b c d").integer() == 0).then_some(()))
        .expect("they expire");
    assert_eq!(call(&mut client, "DBSIZE").integer(), 4, "a read removes nothing");
    call(&mut client, "SET a new").ok();
    assert_eq!(call(&mut client, "GET a").text(), "new");
    assert_eq!([1, 2], [(); 2].map(|()| call(&mut client, "INCR b").integer()));
    assert_eq!([1, 2], [(); 2].map(|()| call(&mut client, "RPUSH c x").integer()));
    assert_eq!(
        [1, 2],
        [(); 2].map(|()| call(&mut client, "EVAL return(redis.call('incr',KEYS[1])) 1 d").integer())
    );
    assert_eq!(call(&mut client, "DBSIZE").integer(), 4);
}

/// Starts a replica again, and asks for its role from the first moment until its data is loaded.
fn assert_starts_as_replica(stopped: Stopped, port: u16) {
    std::thread::scope(|scope| {
        let looks = scope.spawn(|| {
            let connect = || Client::connect(&Address::Port(port)).ok();
            let mut client = wait::until(PATIENCE, connect).expect("it listens").with_deadline(PATIENCE);
            loop {
                assert_eq!(call(&mut client, "ROLE").items()[0].text(), "slave");
                assert_eq!(info(&mut client, "replication", "role"), "slave");
                if info(&mut client, "persistence", "loading") == "0" {
                    break;
                }
            }
        });
        let _replica = stopped.start_again();
        looks.join().expect("it is a replica all the time");
    });
}

#[test]
fn a_replica_is_one_from_its_start() {
    let [primary, replica] = [(); 2].map(|()| Setup::subject(2).start());
    let mut client = replica.client().with_deadline(PATIENCE);
    call(&mut client, "DEBUG POPULATE 100000").ok();
    call(&mut client, "SAVE").ok();
    let port = replica.port();
    assert_starts_as_replica(
        replica.stop().with("replicaof", &format!("127.0.0.1 {}", primary.port())),
        port,
    );
}

#[test]
fn a_replica_in_a_cluster_is_one_from_its_start() {
    let [primary, replica] = [(); 2].map(|()| Setup::subject(2).cluster().start());
    nodes::own_all_slots(&primary);
    call(&mut primary.client().with_deadline(PATIENCE), "DEBUG POPULATE 100000").ok();
    nodes::add_replica(&replica, &primary);
    wait_in_sync(&mut primary.client(), &mut replica.client());
    call(&mut replica.client().with_deadline(PATIENCE), "SAVE").ok();
    let port = replica.port();
    assert_starts_as_replica(replica.stop(), port);
}

/// Returns the id and the address of the only client of a type, as soon as there is one.
fn link(client: &mut Client, class: &str, flag: &str) -> (String, String) {
    let list =
        || Some(call(client, &format!("CLIENT LIST TYPE {class}")).text()).filter(|list| !list.is_empty());
    let line = wait::until(PATIENCE, list).expect("the link is listed");
    assert!(line.lines().count() == 1 && line.contains(&format!(" flags={flag} ")), "{line}");
    let field =
        |name: &str| line.split(' ').find_map(|field| field.strip_prefix(name)).expect(name).to_owned();
    (field("id="), field("addr="))
}

#[test]
fn links_are_listed_and_killed_as_clients() {
    let (primary, replica) = pair(&[]);
    for (server, class, flag) in [(&primary, "replica", "S"), (&replica, "master", "M")] {
        let mut client = server.client();
        for by in ["ID", "ADDR"] {
            wait_in_sync(&mut primary.client(), &mut replica.client());
            let (id, address) = link(&mut client, class, flag);
            assert!(call(&mut client, "CLIENT LIST").text().contains(&format!("id={id} addr={address} ")));
            assert_eq!(class == "master", address == format!("127.0.0.1:{}", primary.port()));
            let kill = format!("CLIENT KILL {by} {}", if by == "ID" { &id } else { &address });
            assert_eq!(call(&mut client, &kill).integer(), 1, "{kill}");
            assert_eq!(call(&mut client, &format!("CLIENT LIST ID {id}")).text(), "");
            assert_ne!(link(&mut client, class, flag).0, id, "there is a new link");
        }
    }
    assert_eq!(info(&mut primary.client(), "stats", "sync_partial_ok"), "4");
}
