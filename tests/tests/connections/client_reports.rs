//! Tests what CLIENT LIST, INFO and ACL LOG tell of clients, and the limit for all of them.

use std::time::Duration;

use ringslot_tests::client::Client;
use ringslot_tests::process::{freeze, thaw};
use ringslot_tests::replicas::{count, follow, info, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::Setup;
use ringslot_tests::wait;

const PATIENCE: Duration = Duration::from_secs(60);

/// Returns one field of each client that CLIENT LIST shows with this text in its line.
fn listed(operator: &mut Client, text: &str, field: &str) -> Vec<u64> {
    let list = operator.call(&["CLIENT", "LIST"]).text();
    let value = |line: &str| {
        line.split(' ').find_map(|word| word.strip_prefix(field)?.strip_prefix('=')?.parse().ok())
    };
    list.lines().filter(|line| line.contains(text)).filter_map(value).collect()
}

#[track_caller]
fn await_count(client: &mut Client, section: &str, field: &str, wanted: u64) {
    wait::until_ok(field, PATIENCE, || match count(client, section, field) {
        found if found == wanted => Ok(()),
        found => Err(found.to_string()),
    });
}

/// Has a client send all of a SET but the end of its value.
fn begin_set(client: &mut Client, key: usize, value: usize) {
    client.call(&["CLIENT", "SETNAME", "sender"]).ok();
    let head = format!("*3\r\n$3\r\nSET\r\n${key}\r\n{}\r\n${value}\r\n", "k".repeat(key));
    client.send_raw(&[head.into_bytes(), vec![0; value - 1]].concat()).expect("it is sent");
}

#[test]
fn a_later_connection_has_a_higher_id() {
    let (primary, server) = (Setup::subject(1).start(), Setup::subject(4).start());
    let mut operator = server.client();
    primary.client().call(&["CONFIG", "SET", "repl-diskless-sync-delay", "0"]).ok();
    follow(&mut operator, primary.port());
    let mut ids = wait::until(PATIENCE, || {
        Some(listed(&mut operator, " flags=M ", "id")).filter(|ids| !ids.is_empty())
    })
    .expect("the link to the primary is listed");
    ids.extend((0..50).map(|_| server.client().call(&["CLIENT", "ID"]).integer() as u64));
    assert!(ids.is_sorted_by(|earlier, later| earlier < later), "{ids:?}");
}

#[test]
fn large_arguments_of_an_unfinished_command_are_input() {
    const EACH: usize = 2 << 20;
    let server = Setup::subject(1).start();
    let (mut operator, mut sender) = (server.client(), server.client());
    begin_set(&mut sender, EACH, EACH);
    for field in ["qbuf", "tot-mem"] {
        wait::until_ok(field, PATIENCE, || match listed(&mut operator, " name=sender ", field)[0] as usize {
            bytes if bytes / EACH == 2 => Ok(()),
            bytes => Err(bytes.to_string()),
        });
    }
    assert_eq!(count(&mut operator, "clients", "client_recent_max_input_buffer") as usize / EACH, 2);
}

#[test]
fn cores_with_equal_clients_close_no_more_than_the_limit_asks() {
    const SIZE: usize = 1 << 20;
    let server = Setup::subject(4).with("maxmemory-clients", "1gb").start();
    let mut operator = server.client();
    operator.call(&["CLIENT", "NO-EVICT", "on"]).ok();
    let mut senders: Vec<Client> = (0..24).map(|_| server.client()).collect();
    senders.iter_mut().for_each(|sender| begin_set(sender, 1, SIZE));
    let size = wait::until_ok("all values are under way", PATIENCE, || {
        let sizes = listed(&mut operator, " name=sender ", "tot-mem");
        let most = sizes.iter().copied().max().unwrap_or(0);
        sizes.iter().all(|size| *size > SIZE as u64).then_some(most).ok_or(format!("{sizes:?}"))
    });
    for room in [20, 16, 12, 8] {
        operator.call(&["CONFIG", "SET", "maxmemory-clients", &(size * room + size / 2).to_string()]).ok();
        let left = wait::until(PATIENCE, || {
            Some(listed(&mut operator, " name=sender ", "id").len() as u64).filter(|left| *left <= room)
        });
        assert_eq!(left, Some(room));
    }
}

#[test]
fn an_exec_that_finds_no_good_transaction_is_a_failed_call() {
    let server = Setup::subject(2).start();
    let mut client = server.client();
    client.pipeline(&["EXEC", "MULTI", "GET", "EXEC"].map(|command| vec![command]));
    // This one is refused before it runs.
    client.call(&["EXEC", "now"]);
    let counts = info(&mut client, "commandstats", "cmdstat_exec");
    assert!(
        counts.starts_with("calls=2,") && counts.ends_with("rejected_calls=1,failed_calls=2"),
        "{counts}"
    );
}

#[test]
fn acl_log_shows_a_client_at_exec_when_a_queued_command_is_refused() {
    let server = Setup::subject(2).start();
    let (mut operator, mut user) = (server.client(), server.client());
    operator.call(&["ACL", "SETUSER", "app", "on", "nopass", "~*", "+@all"]).ok();
    user.pipeline(&[vec!["AUTH", "app", "any"], vec!["MULTI"], vec!["GET", "k"], vec!["DEL", "k"]]);
    operator.call(&["ACL", "SETUSER", "app", "-del"]).ok();
    user.call(&["EXEC"]);
    let entry: String =
        operator.call(&["ACL", "LOG", "1"]).items()[0].items().iter().map(Value::text).collect();
    assert!(entry.contains("objectdel") && entry.contains(" cmd=exec "), "{entry}");
}

#[test]
fn info_shows_a_full_sync_as_a_save_and_a_waiting_shutdown_as_blocked() {
    let primary =
        Setup::subject(2).with("repl-diskless-sync-delay", "0").with("shutdown-timeout", "600").start();
    let (replica, mut operator) = (Setup::subject(1).start(), primary.client());
    ["a", "b", "c", "d"].iter().for_each(|key| operator.call(&["SET", key, "1"]).ok());
    operator.call(&["CONFIG", "SET", "rdb-key-save-delay", "1000000000"]).ok();
    follow(&mut replica.client(), primary.port());
    await_count(&mut operator, "persistence", "rdb_bgsave_in_progress", 1);
    operator.call(&["CONFIG", "SET", "rdb-key-save-delay", "0"]).ok();
    wait_in_sync(&mut operator, &mut replica.client());
    await_count(&mut operator, "persistence", "rdb_bgsave_in_progress", 0);

    freeze(replica.pid());
    operator.call(&["SET", "a", "2"]).ok();
    let mut stopper = primary.client();
    stopper.send(&["SHUTDOWN"]).expect("it is sent");
    await_count(&mut operator, "clients", "blocked_clients", 1);
    assert_eq!(listed(&mut operator, " flags=b ", "id").len(), 1);
    thaw(replica.pid());
}
