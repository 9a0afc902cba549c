//! Tests `promotion-closes-dotnet-clients`: StackExchange.Redis learns of a new role only when it connects again.

use ringslot_tests::client::Client;
use ringslot_tests::nodes::{AGREE, add_replica, await_synchronization, line_of, my_id, own_all_slots};
use ringslot_tests::replicas::follow;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::wait;

/// How that library shows itself: by default, with a suffix, under NRedisStack, and in versions without CLIENT SETINFO.
const DOTNET: [&[&str]; 4] = [
    &["CLIENT", "SETINFO", "lib-name", "SE.Redis"],
    &["CLIENT", "SETINFO", "lib-name", "SE.Redis-aspnet-DC"],
    &["CLIENT", "SETINFO", "lib-name", "NRedisStack(.NET_v8.0.1)"],
    &["CLIENT", "SETNAME", "vm(SE.Redis-v2.6.122)"],
];

fn greeted(server: &Server, greeting: &[&str]) -> Client {
    let mut client = server.client();
    client.call(greeting).ok();
    client
}

fn assert_closes_dotnet_alone(replica: &Server, promotion: &[&str]) {
    let dotnet = DOTNET.map(|greeting| greeted(replica, greeting));
    let mut other = greeted(replica, &["CLIENT", "SETINFO", "lib-name", "redis-py"]);
    other.call(promotion).ok();
    for mut client in dotnet {
        assert_eq!(client.read_to_close(), Ok(Vec::new()));
    }
    for mut client in [other, greeted(replica, DOTNET[0])] {
        assert_eq!(client.call(&["ROLE"]).items()[0].text(), "master");
    }
}

#[test]
fn a_failover_closes_the_connections_of_dotnet_clients_to_the_new_primary() {
    let node = || Setup::subject(2).cluster().with("repl-diskless-sync-delay", "0").start();
    let (primary, replica) = (node(), node());
    own_all_slots(&primary);
    add_replica(&replica, &primary);
    await_synchronization(&replica);
    let id = my_id(&mut replica.client());
    wait::until_ok("the primary knows the replica on the bus", AGREE, || line_of(&primary, &id));
    let mut at_primary = greeted(&primary, DOTNET[0]);
    assert_closes_dotnet_alone(&replica, &["CLUSTER", "FAILOVER"]);
    assert_eq!(at_primary.call(&["PING"]).text(), "PONG");
}

#[test]
fn so_does_replicaof_no_one_unless_that_is_turned_off() {
    let (primary, replica) = (Setup::subject(1).start(), Setup::subject(2).start());
    let promotion = ["REPLICAOF", "NO", "ONE"];
    follow(&mut replica.client(), primary.port());
    assert_closes_dotnet_alone(&replica, &promotion);

    let mut client = greeted(&replica, DOTNET[0]);
    follow(&mut client, primary.port());
    client.call(&promotion).ok();
    assert_eq!(client.read_to_close(), Ok(Vec::new()), "its own command is answered first");

    let mut client = greeted(&replica, DOTNET[0]);
    client.call(&["CONFIG", "SET", "promotion-closes-dotnet-clients", "no"]).ok();
    follow(&mut client, primary.port());
    client.call(&promotion).ok();
    assert_eq!(client.call(&["PING"]).text(), "PONG");
}
