//! Tests that SLOWLOG and INFO tell which commands took long, whichever core has run them.

use std::time::Duration;

use ringslot_tests::client::Client;
use ringslot_tests::replicas::count;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::wait;

/// An entry of SLOWLOG GET.
struct Entry {
    id: i64,
    command: String,
    client_name: String,
}

/// Returns the slow log, oldest entry first.
fn slow_log(client: &mut Client) -> Vec<Entry> {
    let reply = client.call(&["SLOWLOG", "GET", "-1"]);
    let entry = |entry: &Value| {
        let parts = entry.items();
        let words: Vec<String> = parts[3].items().iter().map(Value::text).collect();
        Entry { id: parts[0].integer(), command: words.join(" "), client_name: parts[5].text() }
    };
    reply.items().iter().rev().map(entry).collect()
}

fn on_one_core_and_on_two(test: impl Fn(&Server)) {
    for cores in [1, 2] {
        test(&Setup::subject(cores).with("slowlog-log-slower-than", "0").start());
    }
}

#[test]
fn entries_name_the_client_whichever_core_has_run_the_command() {
    on_one_core_and_on_two(|server| {
        let mut client = server.client();
        client.call(&["CLIENT", "SETNAME", "joe"]).ok();
        let keys: Vec<Vec<String>> = (0..20).map(|key| vec!["GET".into(), format!("key:{key}")]).collect();
        client.pipeline(&keys);
        let log = slow_log(&mut server.client());
        assert!(log.windows(2).all(|two| two[0].id < two[1].id));
        for key in keys {
            let entry =
                log.iter().find(|entry| entry.command == key.join(" ")).expect("each GET has an entry");
            assert_eq!(entry.client_name, "joe", "{}", entry.command);
        }
    });
}

/// Lets clients wait for a list for 200 ms, and then serves them. Returns how many entries the slow log has for them.
fn entries_after_a_wait(server: &Server, list: &str, clients: usize) -> usize {
    let mut client = server.client();
    let mut waiting: Vec<Client> = (0..clients).map(|_| server.client()).collect();
    for client in &mut waiting {
        client.send(&["BLPOP", list, "0"]).expect("the server takes a command");
    }
    wait::until_ok("all clients wait", Duration::from_secs(60), || {
        match count(&mut client, "clients", "blocked_clients") {
            blocked if blocked == clients as u64 => Ok(()),
            blocked => Err(format!("{blocked} do")),
        }
    });
    assert_eq!(client.call(&["BLPOP", "empty", "0.2"]), Value::Null);
    for _ in 0..clients {
        client.call(&["RPUSH", list, "x"]);
    }
    for client in &mut waiting {
        assert_eq!(client.try_read().expect("an element").items().len(), 2);
    }
    slow_log(&mut client).iter().filter(|entry| entry.command == format!("BLPOP {list} 0")).count()
}

#[test]
fn a_command_that_waits_has_one_entry() {
    on_one_core_and_on_two(|server| assert_eq!(entries_after_a_wait(server, "queue", 1), 1));
}

#[test]
fn waiting_for_a_key_does_not_count() {
    const CLIENTS: usize = 10;
    on_one_core_and_on_two(|server| {
        server.client().call(&["CONFIG", "SET", "slowlog-log-slower-than", "150000"]).ok();
        // If the wait counted, each client would have an entry. A busy machine may hold up one command or another.
        let entries = entries_after_a_wait(server, "queue", CLIENTS);
        assert!(entries < CLIENTS / 2, "{entries} entries for {CLIENTS} clients");
    });
}
