//! Tests that INFO shows what an operator has begun, and that a stop can be taken back.

use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{count, follow, info, server, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::{nodes, process, wait, with_reference_and_peers};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

fn call(client: &mut Client, line: &str) -> Value {
    client.call(&line.split(' ').collect::<Vec<_>>())
}

/// Returns a primary whose stop has to wait, and the replica for which it waits.
fn with_frozen_replica(program: &Program) -> (Server, Server) {
    let primary = server(program.clone(), 2, &[("shutdown-timeout", "600")]);
    let replica = server(Program::subject(), 1, &[]);
    follow(&mut replica.client(), primary.port());
    let mut client = primary.client().with_deadline(PATIENCE);
    wait_in_sync(&mut client, &mut replica.client());
    call(&mut client, "SET k 0").ok();
    assert_eq!(call(&mut client, "WAIT 1 0").integer(), 1);
    process::freeze(replica.pid());
    call(&mut client, "SET k 1").ok();
    (primary, replica)
}

fn await_stop(client: &mut Client) {
    let left =
        wait::until(PATIENCE, || info(client, "server", "shutdown_in_milliseconds").parse::<u64>().ok());
    // A server may have read its clock before the stop began, and then shows a little more than the timeout.
    assert!(left.is_some_and(|ms| ms < 601_000), "{left:?}");
}

with_reference_and_peers!(a_stop_that_waits_is_shown_and_can_be_aborted);
fn a_stop_that_waits_is_shown_and_can_be_aborted(peer: &Program) {
    for program in [peer, &Program::subject()] {
        let (primary, replica) = with_frozen_replica(program);
        let mut client = primary.client();
        for is_signal in [false, true] {
            assert_eq!(call(&mut client, "SHUTDOWN ABORT").text(), "ERR No shutdown in progress.");
            let mut stopping = primary.client();
            match is_signal {
                true => process::terminate(primary.pid()),
                false => stopping.send(&["SHUTDOWN"]).expect("it is connected"),
            }
            await_stop(&mut client);
            call(&mut client, "SHUTDOWN ABORT").ok();
            if !is_signal {
                let error = stopping.try_read().expect("a reply").text();
                assert_eq!(error, "ERR Errors trying to SHUTDOWN. Check logs.");
            }
            assert_eq!(info(&mut client, "server", "shutdown_in_milliseconds"), "");
            assert!(call(&mut client, "INCR k").integer() > 1, "writes run");
        }
        process::thaw(replica.pid());
        wait_in_sync(&mut client, &mut replica.client());
        call(&mut client, "SET k 0").ok();
    }
}

#[test]
fn one_signal_lets_a_shutdown_save_and_a_second_one_is_a_failure() {
    for is_repeated in [false, true] {
        let (mut primary, replica) = with_frozen_replica(&Program::subject());
        let mut stopping = primary.client();
        if is_repeated {
            // The snapshot does not wait for the replica for long, and must not be done before the second signal.
            call(&mut stopping, "DEBUG POPULATE 2000 filler 500").ok();
            call(&mut stopping, "CONFIG SET rdb-key-save-delay 100000").ok();
        }
        stopping.send(&["SHUTDOWN", "SAVE"]).expect("it is connected");
        await_stop(&mut primary.client());
        process::terminate(primary.pid());
        primary.await_log("Received SIGTERM");
        match is_repeated {
            true => process::interrupt(primary.pid()),
            false => process::thaw(replica.pid()),
        }
        assert_eq!(primary.wait_end(PATIENCE).expect("it ends").code(), Some(i32::from(is_repeated)));
        process::thaw(replica.pid());
        let primary = primary.into_stopped().start_again();
        assert_eq!(call(&mut primary.client(), "EXISTS k").integer(), i64::from(!is_repeated));
    }
}

#[test]
fn a_stop_that_waits_for_a_successor_can_be_aborted() {
    let setup =
        Setup::subject(1).cluster().with("shutdown-timeout", "600").with("repl-diskless-sync-delay", "0");
    let (mut primary, replica) = (setup.clone().start(), setup.start());
    nodes::own_all_slots(&primary);
    nodes::add_replica(&replica, &primary);
    let (mut stopping, mut client) = (primary.client(), primary.client().with_deadline(PATIENCE));
    call(&mut client, "SET k 0").ok();
    wait_in_sync(&mut client, &mut replica.client());
    assert_eq!(call(&mut client, "WAIT 1 0").integer(), 1);
    wait::until_ok("the primary knows that its replica has data", PATIENCE, || {
        let shards = call(&mut client, "CLUSTER SHARDS");
        let members = shards.items()[0].items()[3].items();
        let has_data = |node: &&Value| {
            node.items()
                .chunks(2)
                .any(|field| field[0].text() == "replication-offset" && field[1].integer() > 0)
        };
        (members.iter().filter(has_data).count() == 2).then_some(()).ok_or(format!("{shards:?}"))
    });
    process::freeze(replica.pid());
    call(&mut client, "SET k 1").ok();
    stopping.send(&["SHUTDOWN", "NOSAVE", "FAILOVER"]).expect("it is connected");
    await_stop(&mut client);
    call(&mut client, "SHUTDOWN ABORT").ok();
    assert!(stopping.try_read().expect("a reply").is_error());
    // Without a replica, a stop that went on would end the process.
    let _replica = replica.crash();
    wait::until(PATIENCE, || (count(&mut client, "replication", "connected_slaves") == 0).then_some(()))
        .expect("it is gone");
    assert_eq!(primary.wait_end(Duration::from_secs(1)), None);
    assert_eq!(call(&mut client, "INCR k").integer(), 2);
}

#[test]
fn a_second_shutdown_ends_the_wait_with_now_and_saves() {
    let (mut primary, replica) = with_frozen_replica(&Program::subject());
    let [mut first, mut second, mut client] = [(); 3].map(|()| primary.client());
    first.send(&["SHUTDOWN", "SAVE"]).expect("it is connected");
    await_stop(&mut client);
    second.send(&["SHUTDOWN", "SAVE", "NOW"]).expect("it is connected");
    assert!(primary.wait_end(PATIENCE).is_some_and(|status| status.success()));
    process::thaw(replica.pid());
    let primary = primary.into_stopped().start_again();
    assert_eq!(call(&mut primary.client(), "GET k").text(), "1");
}

#[test]
fn a_rewrite_behind_a_snapshot_is_shown_as_scheduled() {
    for appendonly in ["no", "yes"] {
        let server = Setup::subject(2).with("appendonly", appendonly).start();
        let mut client = server.client();
        let state = |client: &mut Client| {
            let text = call(client, "INFO persistence").text();
            ["aof_rewrite_scheduled:1", "aof_rewrite_in_progress:1"].map(|line| text.contains(line))
        };
        call(&mut client, "DEBUG POPULATE 100").ok();
        call(&mut client, "CONFIG SET rdb-key-save-delay 100000000").ok();
        let before = count(&mut client, "persistence", "aof_rewrites");
        let replies = client.pipeline(&[vec!["BGSAVE"], vec!["BGREWRITEAOF"]]);
        assert_eq!(replies[1].text(), "Background append only file rewriting scheduled");
        assert_eq!(state(&mut client), [true, false], "appendonly {appendonly}");
        call(&mut client, "CONFIG SET rdb-key-save-delay 0").ok();
        wait::until(PATIENCE, || (state(&mut client) == [false; 2]).then_some(())).expect("the rewrite ends");
        assert_eq!(count(&mut client, "persistence", "aof_rewrites"), before + 1);
    }
}

with_reference_and_peers!(errors_count_wherever_their_command_runs);
fn errors_count_wherever_their_command_runs(peer: &Program) {
    for setup in [Setup::of(peer), Setup::subject(2)] {
        let server = setup.cluster().start();
        let mut client = server.client();
        call(&mut client, "HELLO 3");
        for line in ["CONFIG SET maxmemory lots", "CLUSTER FORGET nobody", "BGSAVE soon", "SHUTDOWN ABORT"] {
            assert!(call(&mut client, line).is_error(), "{line}");
        }
        for line in ["MULTI", "CLUSTER NODES", "CLUSTER FORGET nobody", "CLUSTER FORGET nobody"] {
            assert!(!call(&mut client, line).is_error(), "{line}");
        }
        assert_eq!(call(&mut client, "EXEC").items().iter().filter(|reply| reply.is_error()).count(), 2);
        let mut stranger = server.client();
        stranger.send_raw(b"*1\r\n:\r\n").expect("it is connected");
        assert!(stranger.try_read().expect("a reply").is_error());
        assert_eq!(info(&mut client, "errorstats", "errorstat_ERR"), "count=7", "{:?}", server.program());
        assert_eq!(count(&mut client, "stats", "total_error_replies"), 7);
    }
}

with_reference_and_peers!(a_load_counts_the_keys_that_have_expired);
fn a_load_counts_the_keys_that_have_expired(peer: &Program) {
    for setup in [Setup::of(peer), Setup::subject(2)] {
        let server = setup.start();
        let mut client = server.client();
        call(&mut client, "DEBUG POPULATE 30").ok();
        // The keys have to be alive while they are saved. On a busy machine that may take several tries.
        let at_ms = (1..).map(|seconds| seconds * 1000).find_map(|ms| {
            let at_ms = client.server_time_ms() + ms;
            (0..10).for_each(|key| call(&mut client, &format!("SET short:{key} v PXAT {at_ms}")).ok());
            call(&mut client, "SAVE").ok();
            (client.server_time_ms() < at_ms).then_some(at_ms)
        });
        wait::until(PATIENCE, || (Some(client.server_time_ms()) > at_ms).then_some(())).expect("time passes");
        let server = server.crash().start_again();
        let counts = ["loaded", "expired"]
            .map(|which| count(&mut server.client(), "persistence", &format!("rdb_last_load_keys_{which}")));
        assert_eq!(counts, [30, 10], "{:?}", server.program());
    }
}
