//! Tests CLUSTER in transactions and in scripts.

use ringslot_tests::client::Client;
use ringslot_tests::nodes::{add_replica, await_synchronization, info, my_id, own_all_slots};
use ringslot_tests::program::Program;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup};

fn node(program: &Program) -> Server {
    Setup::of(program).cores(2).cluster().with("repl-diskless-sync-delay", "0").start()
}

/// Sends commands as a transaction, and returns the reply of EXEC.
fn transaction(client: &mut Client, commands: &[&str]) -> Value {
    client.call(&["MULTI"]).ok();
    for command in commands {
        assert_eq!(client.call(&command.split(' ').collect::<Vec<_>>()).text(), "QUEUED");
    }
    client.call(&["EXEC"])
}

#[test]
fn a_transaction_resets_a_primary_and_a_replica_as_the_cluster_tests_of_redis_do() {
    let [primary, replica] = [(); 2].map(|()| node(&Program::subject()));
    own_all_slots(&primary);
    primary.client().call(&["SET", "key", "value"]).ok();
    add_replica(&replica, &primary);
    await_synchronization(&replica);
    for server in [&replica, &primary] {
        let mut client = server.client();
        let old_id = my_id(&mut client);
        // A replica refuses this, and loses its keys by the reset.
        client.call(&["FLUSHALL"]);
        let replies = transaction(
            &mut client,
            &["CLUSTER RESET HARD", "CLUSTER SET-CONFIG-EPOCH 7", "CLUSTER FLUSHSLOTS"],
        );
        assert_eq!(replies.items(), vec![Value::Simple("OK".into()); 3]);
        assert_ne!(my_id(&mut client), old_id);
        for (field, value) in
            [("cluster_my_epoch", "7"), ("cluster_known_nodes", "1"), ("cluster_slots_assigned", "0")]
        {
            assert_eq!(info(&mut client, field).expect("it answers"), value, "{field}");
        }
        assert_eq!(client.call(&["DBSIZE"]).integer(), 0);
        assert_eq!(client.call(&["ROLE"]).items()[0].text(), "master");
    }
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn subcommands_in_a_transaction_see_the_keys_as_they_do_in_redis() {
    let [ours, theirs] = [Program::subject(), Program::reference()].map(|program| {
        let [server, other] = [(); 2].map(|()| node(&program));
        own_all_slots(&server);
        let mut client = server.client();
        // The key is in slot 3300.
        client.call(&["SET", "b", "value"]).ok();
        let id = my_id(&mut other.client());
        client.call(&["CLUSTER", "MEET", "127.0.0.1", &other.port().to_string()]).ok();
        let is_known = || ringslot_tests::nodes::line_of(&server, &id).ok().filter(|line| line.is("master"));
        ringslot_tests::wait::until(ringslot_tests::nodes::AGREE, is_known).expect("the nodes meet");
        let [full, empty] = [3300, 3301].map(|slot| format!("CLUSTER SETSLOT {slot} NODE {id}"));
        transaction(
            &mut client,
            &["CLUSTER RESET", "CLUSTER FLUSHSLOTS", &format!("CLUSTER REPLICATE {id}"), &full, &empty],
        )
    });
    assert_eq!(ours, theirs);
    assert_eq!(ours.items().iter().map(Value::is_error).collect::<Vec<_>>(), [true, true, true, true, false]);
}

#[test]
fn a_script_gets_the_replies_that_show_the_cluster() {
    let server = node(&Program::subject());
    own_all_slots(&server);
    let mut client = server.client();
    let id = my_id(&mut client);
    let call = "return redis.call('CLUSTER', unpack(ARGV))";
    for command in [
        &["MYID"][..],
        &["MYSHARDID"],
        &["INFO"],
        &["NODES"],
        &["SLOTS"],
        &["SHARDS"],
        &["LINKS"],
        &["REPLICAS", &id],
    ] {
        let direct = client.call(&[&["CLUSTER"], command].concat());
        assert!(!direct.is_error(), "{direct:?}");
        assert_eq!(client.call(&[&["EVAL", call, "0"], command].concat()), direct, "{command:?}");
    }
    let unknown = client.call(&["EVAL", "return redis.pcall('CLUSTER', 'REPLICAS', 'x')", "0"]);
    assert_eq!(unknown, Value::Error("ERR Unknown node x".into()));
    let with_resp3 = "redis.setresp(3) return redis.call('CLUSTER', 'INFO').verbatim_string.format";
    assert_eq!(client.call(&["EVAL", with_resp3, "0"]).text(), "txt");
    let refused = client.call(&["EVAL", call, "0", "DELSLOTS", "1"]);
    assert!(format!("{refused:?}").contains("not allowed from script"), "{refused:?}");

    // The keys are on both cores. With DBSIZE the script begins again, when it has all keys.
    let between = "redis.call('INCR', KEYS[1]) local id = redis.call('CLUSTER', 'MYID') \
                   redis.call(unpack(ARGV)) return id .. redis.call('INCR', KEYS[1])";
    for (key, command) in [("a", "PING"), ("b", "PING"), ("c", "DBSIZE"), ("d", "DBSIZE")] {
        assert_eq!(client.call(&["EVAL", between, "1", key, command]).text(), format!("{id}2"));
    }
    client.call(&["MULTI"]).ok();
    client.call(&["EVAL", between, "1", "a", "PING"]);
    assert_eq!(client.call(&["EXEC"]).items()[0].text(), format!("{id}4"));
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn a_script_outside_of_a_cluster_is_told_so() {
    let [ours, theirs] = [Program::subject(), Program::reference()].map(|program| {
        Setup::of(&program).start().client().call(&["EVAL", "return redis.pcall('CLUSTER', 'INFO')", "0"])
    });
    assert_eq!(ours, theirs);
}
