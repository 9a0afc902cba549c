//! Tests that SLOWLOG and INFO tell which commands took long, whichever core has run them.

use std::time::Duration;

use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::replicas::count;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::{wait, with_peers};

use crate::access::acl::say;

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

/// Returns a client of a new user with these rules.
fn client_of(server: &Server, user: &str, rules: &str) -> Client {
    let mut client = server.client();
    say(&mut client, &format!("ACL SETUSER {user} on >pw {rules}")).ok();
    say(&mut client, &format!("AUTH {user} pw")).ok();
    client
}

/// Returns what follows the client's address in each entry of a SET.
fn tails_of_sets(client: &mut Client, line: &str) -> Vec<Vec<String>> {
    let is_set = |entry: &&Value| entry.items()[3].items()[0].text() == "SET";
    let tail = |entry: &Value| entry.items()[5..].iter().map(Value::text).collect();
    say(client, line).items().iter().rev().filter(is_set).map(tail).collect()
}

#[test]
fn entries_name_the_user_and_show_no_value_to_a_user_without_keys() {
    on_one_core_and_on_two(|server| {
        let mut shop = client_of(server, "shop", "~* +@all");
        let sets: Vec<Vec<String>> =
            (0..10).map(|key| vec!["SET".into(), key.to_string(), "private".into()]).collect();
        shop.pipeline(&sets);
        say(&mut shop, "CLIENT SETNAME joe").ok();
        say(&mut shop, "SET k private").ok();
        let expected = |unnamed: &[&'static str], named: &[&'static str]| {
            [vec![unnamed.to_vec(); 10], vec![named.to_vec()]].concat()
        };
        assert_eq!(tails_of_sets(&mut shop, "SLOWLOG GET -1"), expected(&["(user shop)"], &["joe"]));
        assert_eq!(
            tails_of_sets(&mut shop, "SLOWLOG GET -1 WithUser"),
            expected(&["", "shop"], &["joe", "shop"])
        );
        for (user, rules, sees_values) in
            [("none", "", false), ("writer", "%W~*", false), ("some", "(%R~a)", true)]
        {
            let mut reader = client_of(server, user, &format!("+slowlog +commandlog {rules}"));
            for line in ["SLOWLOG GET -1", "SLOWLOG GET -1 WITHUSER", "COMMANDLOG GET -1 SLOW"] {
                let words = |entry: &Value| {
                    Vec::from_iter(entry.items()[3].items().iter().map(Value::text)).join(" ")
                };
                let log: Vec<String> = say(&mut reader, line).items().iter().map(words).collect();
                assert_eq!(log.concat().contains("private"), sees_values, "{user}: {line}");
                assert_eq!(log.contains(&"SET ... (2 more arguments)".into()), !sees_values, "{log:?}");
            }
        }
    });
}

with_peers!(entries_of_the_default_user_and_of_named_clients_are_those_of_valkey: valkey);
fn entries_of_the_default_user_and_of_named_clients_are_those_of_valkey(peer: &Program) {
    let tails = |setup: Setup| {
        let server = setup.with("slowlog-log-slower-than", "0").start();
        let (mut client, mut shop) = (server.client(), client_of(&server, "shop", "~* +@all"));
        say(&mut client, "SET k v").ok();
        say(&mut shop, "CLIENT SETNAME joe").ok();
        say(&mut shop, "SET k v").ok();
        tails_of_sets(&mut client, "SLOWLOG GET -1")
    };
    assert_eq!(tails(Setup::subject(2)), tails(Setup::of(peer)));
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
