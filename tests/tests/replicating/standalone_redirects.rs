//! Tests CLIENT CAPA redirect: a replica outside of a cluster sends such clients to its primary.

use std::time::Duration;

use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{count, follow, info, server, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::Server;
use ringslot_tests::{process, wait, with_peers};

/// Returns a client that follows redirections, and has sent these commands.
fn client(server: &Server, commands: &[&str]) -> Client {
    let mut client = server.client();
    client.call(&["CLIENT", "CAPA", "redirect"]).ok();
    commands.iter().for_each(|command| assert!(!call(&mut client, command).is_error(), "{command}"));
    client
}

fn call(client: &mut Client, command: &str) -> Value {
    client.call(&command.split(' ').collect::<Vec<_>>())
}

fn redirect_to(server: &Server) -> Value {
    Value::Error(format!("REDIRECT 127.0.0.1:{}", server.port()))
}

fn await_field(client: &mut Client, field: &str, value: &str) {
    wait::until_ok(field, Duration::from_secs(60), || match info(client, "all", field) {
        now if now == value => Ok(()),
        now => Err(now),
    });
}

#[test]
fn ringslot_redirects() {
    a_replica_redirects_reads_and_writes(&Program::subject());
}

with_peers!(a_replica_redirects_reads_and_writes: valkey);
fn a_replica_redirects_reads_and_writes(program: &Program) {
    let [primary, replica] = [1, 4].map(|cores| server(program.clone(), cores, &[]));
    let (redirect, mut admin) = (redirect_to(&primary), replica.client());
    let mut queued = client(&replica, &["MULTI", "SET a 1"]);
    let [mut pops, mut reads] = [&[][..], &["READONLY"]].map(|commands| client(&replica, commands));
    pops.send(&["BLPOP", "list", "0"]).expect("sent");
    reads.send(&["XREAD", "BLOCK", "0", "STREAMS", "stream", "$"]).expect("sent");
    await_field(&mut admin, "blocked_clients", "2");
    follow(&mut admin, primary.port());
    wait_in_sync(&mut primary.client(), &mut admin);

    assert_eq!(pops.try_read().expect("a reply"), redirect);
    call(&mut primary.client(), "XADD stream 1-1 field value");
    assert_eq!(reads.try_read().expect("a reply").items().len(), 1);
    assert_eq!(call(&mut queued, "EXEC"), redirect);
    assert_eq!(call(&mut queued, "EXEC").text(), "ERR EXEC without MULTI");

    for command in [
        "GET a",
        "MGET a b c d",
        "SET a 1",
        "DBSIZE",
        "FLUSHALL",
        "EVAL_RO return(1) 0",
        "EVAL #!lua\nreturn(1) 0",
    ] {
        assert_eq!(call(&mut pops, command), redirect, "{command}");
    }
    for command in ["PING", "PUBLISH a b", "EVAL return(redis.call('get','a')) 1 a", "RESET", "MULTI"] {
        assert!(!call(&mut pops, command).is_error(), "{command}");
    }
    assert_eq!(call(&mut pops, "GET a"), redirect);
    assert!(call(&mut pops, "EXEC").text().starts_with("EXECABORT"));

    assert!(call(&mut admin, "SET a 1").text().starts_with("READONLY"));
    call(&mut admin, "CONFIG SET replica-read-only no").ok();
    assert_eq!([call(&mut reads, "GET a"), call(&mut reads, "SET a 1")], [Value::Null, redirect.clone()]);
    call(&mut reads, "READWRITE").ok();
    assert_eq!(call(&mut reads, "GET a"), redirect);
}

/// The replica is frozen, so that the failover stays in progress until it is thawed, or until the failover is aborted.
#[test]
fn clients_wait_for_the_end_of_a_failover() {
    for is_aborted in [false, true] {
        let [old, new] = [2, 1].map(|cores| server(Program::subject(), cores, &[]));
        let mut admin = old.client();
        follow(&mut new.client(), old.port());
        wait_in_sync(&mut admin, &mut new.client());
        await_field(&mut admin, "connected_slaves", "1");
        let [mut pops, mut writes, mut reads] = [(); 3].map(|()| client(&old, &[]));
        pops.send(&["BLPOP", "list", "0"]).expect("sent");
        await_field(&mut admin, "blocked_clients", "1");
        process::freeze(new.pid());
        call(&mut admin, &format!("FAILOVER TO 127.0.0.1 {} FORCE TIMEOUT 1", new.port())).ok();
        await_field(&mut admin, "master_failover_state", "failover-in-progress");
        await_field(&mut admin, "role", "slave");
        writes.send(&["RPUSH", "list", "x"]).expect("sent");
        reads.send(&["GET", "a"]).expect("sent");
        await_field(&mut admin, "blocked_clients", "3");
        match is_aborted {
            true => call(&mut admin, "FAILOVER ABORT").ok(),
            false => process::thaw(new.pid()),
        }
        let replies = [&mut pops, &mut writes, &mut reads].map(|client| client.try_read().expect("a reply"));
        if is_aborted {
            process::thaw(new.pid());
            assert_eq!(
                (replies[0].items()[1].text(), &replies[1..]),
                ("x".to_owned(), &[Value::Integer(1), Value::Null][..])
            );
        } else {
            assert_eq!(replies, [(); 3].map(|()| redirect_to(&new)));
            call(&mut client(&new, &[]), "SET a 1").ok();
        }
        assert_eq!(count(&mut admin, "clients", "blocked_clients"), 0);
    }
}
