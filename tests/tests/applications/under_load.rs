//! Tests clusters whose nodes crash or are replaced while redis-py and ioredis read and write.
//!
//! With `RINGSLOT_REPLACED_KEYS=1000000`, the replaced nodes have this number of keys. With `--nocapture`, the clients
//! print the longest time between two writes. The function [`replace`] does the steps of `docs/manual/migrating.md`.

mod databases;

use std::time::Duration;

use ringslot_tests::nodes::{
    self, AGREE, add_replica, agree, await_synchronization, create, line_of, redis_cli_ok,
};
use ringslot_tests::program::Program;
use ringslot_tests::random::Random;
use ringslot_tests::replicas::{differences, wait_in_sync};
use ringslot_tests::scripts::{Load, tell_all};
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::{values, wait};

/// How long a failover may take: many node timeouts.
const FAILOVER: Duration = Duration::from_secs(40);
/// How long the clients may take for an order.
const CLIENTS: Duration = Duration::from_secs(120);
/// Hash tags whose slots are in the first, second and last third.
const TAGS: [&str; 3] = ["b", "c", "a"];

fn node(program: &Program) -> Server {
    setup(program).start()
}

fn setup(program: &Program) -> Setup {
    let setup = Setup::of(program).cluster().with("cluster-node-timeout", "2000");
    // Without this, a Redis primary waits 5 seconds for more replicas.
    setup.with("repl-diskless-sync-delay", "0")
}

fn address(server: &Server) -> String {
    format!("127.0.0.1:{}", server.port())
}

/// Waits until `new` is the primary, and all running nodes say so.
#[track_caller]
fn await_leader(servers: &[Server], new: &Server) {
    let id = nodes::my_id(&mut new.client());
    wait::until_ok("the replica has taken over", FAILOVER, || {
        for server in servers {
            let line = line_of(server, &id)?;
            let state = nodes::info(&mut server.client(), "cluster_state").map_err(|e| e.to_string())?;
            if !line.is("master") || line.slots.is_empty() || state != "ok" {
                return Err(format!("port {}: {line:?}, {state}", server.port()));
            }
        }
        Ok(())
    });
}

/// Returns the keys that [`write_values`] writes for a hash tag.
fn keys_of(tag: &str) -> impl Iterator<Item = String> + '_ {
    (0..100).map(move |number| format!("{{{tag}}}{number}"))
}

/// Writes values of every type to each primary.
fn write_values(primaries: &[Server]) {
    let mut random = Random::new(7);
    for (server, tag) in primaries.iter().zip(TAGS) {
        let mut client = server.client();
        for key in keys_of(tag) {
            for args in values::make(&mut random, &key) {
                let reply = client.call(&args);
                assert!(!reply.is_error(), "{args:?}: {reply:?}");
            }
        }
    }
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn each_primary_of_a_mixed_cluster_crashes_and_its_replica_of_the_other_kind_takes_over() {
    let (ours, theirs) = (Program::subject(), Program::reference());
    let mut servers = [&theirs, &ours, &theirs].map(node).into_iter().collect::<Vec<_>>();
    create(&servers.iter().collect::<Vec<_>>());
    write_values(&servers);
    for (number, program) in [&ours, &theirs, &ours].into_iter().enumerate() {
        servers.push(node(program));
        add_replica(&servers[number + 3], &servers[number]);
    }
    servers[3..].iter().for_each(await_synchronization);
    wait::until_ok("all agree", AGREE, || agree(&servers.iter().collect::<Vec<_>>()));

    let mut loads = Load::both(servers[3].port(), 2_000);
    tell_all(&mut loads, "fill", CLIENTS);
    tell_all(&mut loads, "run", CLIENTS);
    for number in 0..3 {
        tell_all(&mut loads, "steady", CLIENTS);
        let crashed = servers.remove(number).crash();
        await_leader(&servers, &servers[number + 2]);
        // The clients have to find the new nodes themselves.
        tell_all(&mut loads, "steady", CLIENTS);
        servers.insert(number, crashed.start_again());
        wait::until_ok("the old primary follows", FAILOVER, || {
            agree(&servers.iter().collect::<Vec<_>>())?;
            let line = line_of(&servers[number], &nodes::my_id(&mut servers[number].client()))?;
            line.is("slave").then_some(()).ok_or_else(|| format!("{line:?}"))
        });
        for tally in tell_all(&mut loads, "rest", CLIENTS) {
            println!("after crash {}: {tally:?}", number + 1);
        }
        let (mut new, mut old) = (servers[number + 3].client(), servers[number].client());
        wait_in_sync(&mut new, &mut old);
        let found = differences(&mut new, &mut old);
        assert!(found.is_empty(), "{} keys differ: {:?}", found.len(), &found[..found.len().min(5)]);
        tell_all(&mut loads, "run", CLIENTS);
    }
    tell_all(&mut loads, "rest", CLIENTS);
    let check = redis_cli_ok(&["--cluster", "check", &address(&servers[0])]);
    assert!(check.contains("[OK] All nodes agree") && check.contains("[OK] All 16384 slots"), "{check}");
    assert!(!check.contains("[WARNING]") && !check.contains("[ERR]"), "{check}");
}

/// Returns the digest of each of these values.
fn digests(primaries: &[Server]) -> Vec<String> {
    let of = |(server, tag): (&Server, &'static str)| {
        let mut client = server.client();
        keys_of(tag).map(move |key| client.call(&["DEBUG", "DIGEST-VALUE", &key]).items()[0].text())
    };
    primaries.iter().zip(TAGS).flat_map(of).collect()
}

/// Replaces a primary: a new node follows it and takes its place, and the other nodes forget the old one, which is
/// stopped. `await_clients` is called in between, for clients that have to hear from the old node where the new one is.
#[track_caller]
fn replace(servers: &mut [Server], number: usize, new: Server, await_clients: impl FnOnce()) {
    let (entry, old_id) = (address(&servers[number]), nodes::my_id(&mut servers[number].client()));
    redis_cli_ok(&[
        "--cluster",
        "add-node",
        &address(&new),
        &entry,
        "--cluster-slave",
        "--cluster-master-id",
        &old_id,
    ]);
    await_synchronization(&new);
    // A Redis node votes for a replica only if it knows that the node is one.
    let id = nodes::my_id(&mut new.client());
    wait::until_ok("all know the new replica", AGREE, || {
        let knows = |server| line_of(server, &id).map(|line| line.primary.as_ref() == Some(&old_id));
        match servers.iter().map(knows).collect::<Result<Vec<_>, _>>()?.contains(&false) {
            true => Err("somebody does not".to_owned()),
            false => Ok(()),
        }
    });
    new.client().call(&["CLUSTER", "FAILOVER"]).ok();
    await_leader(servers, &new);
    await_clients();
    let old = std::mem::replace(&mut servers[number], new);
    redis_cli_ok(&["--cluster", "del-node", &address(&servers[number]), &old_id]);
    wait::until_ok("the old node is forgotten", AGREE, || agree(&servers.iter().collect::<Vec<_>>()));
    old.stop();
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn redis_nodes_are_replaced_one_by_one_and_back_while_clients_see_no_error() {
    let keys = std::env::var("RINGSLOT_REPLACED_KEYS").map_or(30_000, |text| text.parse().expect("a number"));
    let (ours, theirs) = (Program::subject(), Program::reference());
    let mut servers = [&theirs, &theirs, &theirs].map(node).into_iter().collect::<Vec<_>>();
    create(&servers.iter().collect::<Vec<_>>());
    write_values(&servers);
    let values = digests(&servers);
    let mut loads = Load::both(servers[0].port(), keys / 2);
    tell_all(&mut loads, "fill", CLIENTS);
    tell_all(&mut loads, "run", CLIENTS);
    let mut check = |what: &str, order: &str| {
        for tally in tell_all(&mut loads, order, CLIENTS) {
            println!("{what}: {tally:?}");
            assert_eq!((tally.errors, tally.lost), (0, 0), "{what}: {}", tally.last);
        }
    };
    for program in [&ours, &theirs] {
        for number in 0..3 {
            replace(&mut servers, number, node(program), || ());
            check(&format!("primary {number} runs {program}"), "steady");
        }
    }
    check("at the end", "rest");
    check("all keys read", "verify");
    assert!(digests(&servers) == values, "values of other types have changed");
}
