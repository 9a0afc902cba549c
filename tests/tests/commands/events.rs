//! Compares a list of commands and their keyspace events with the reference.
//!
//! The list is `crates/core/commands/tests/cases/events.txt`, which describes its form. The crate `commands` compares its
//! handlers with the same list.

use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::server::Setup;
use std::fmt::Write;
use std::time::Duration;

/// The message that marks the end of the events of a command.
const END: &str = "__keyevent@0__:end";

/// Returns how many changes the server has counted.
fn changes(client: &mut Client) -> i64 {
    let text = client.call(&["INFO", "persistence"]).text();
    let count = text.lines().find_map(|line| line.strip_prefix("rdb_changes_since_last_save:"));
    count.expect("Redis counts changes").parse().expect("a number")
}

/// Runs a command, and returns its changes and events in the form of the list.
fn run(client: &mut Client, subscriber: &mut Client, command: &str) -> String {
    let before = changes(client);
    client.send_raw(format!("{command}\r\n").as_bytes()).expect("the server listens");
    client.try_read().expect("the server answers");
    let mut shown = (changes(client) - before).to_string();
    client.call(&["PUBLISH", END, ""]);
    let mut separator = "";
    loop {
        let message = subscriber.try_read().expect("the end is published");
        let (channel, key) = (message.items()[2].text(), message.items()[3].text());
        if channel == END {
            return shown;
        }
        let (db, event) =
            channel.trim_start_matches("__keyevent@").split_once("__:").expect("an event's channel");
        write!(shown, "{separator} {event} {key}").expect("a string");
        if db != "0" {
            write!(shown, " in {db}").expect("a string");
        }
        separator = ",";
    }
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn the_reference_notifies_as_listed() {
    let server = Setup::of(&Program::reference()).with("notify-keyspace-events", "AEmn").start();
    let (mut client, mut subscriber) = (server.client(), server.client());
    client.call(&["DEBUG", "SET-ACTIVE-EXPIRE", "0"]).ok();
    subscriber.call(&["PSUBSCRIBE", "__keyevent@*"]);
    let (mut compared, mut wrong) = (0, String::new());
    for line in include_str!("../../../crates/core/commands/tests/cases/events.txt").lines() {
        if let Some(ms) = line.strip_prefix("sleep ") {
            std::thread::sleep(Duration::from_millis(ms.parse().expect("milliseconds")));
        }
        let Some((command, expected)) = line.rsplit_once(" -> ").filter(|_| !line.starts_with('#')) else {
            continue;
        };
        if let Some(command) = command.strip_prefix("> ") {
            run(&mut client, &mut subscriber, command);
            continue;
        }
        let got = run(&mut client, &mut subscriber, command);
        compared += 1;
        if got != expected {
            writeln!(wrong, "{command}\n  expected {expected}\n  got      {got}").expect("a string");
        }
    }
    assert!(compared > 0 && wrong.is_empty(), "of {compared} commands these differ:\n{wrong}");
}
