//! Tests that links end with the rights of their users, and that the users of the manual have what it says, and no more.

use std::time::Duration;

use crate::access::acl::{assert_closed, client_of, raw_reply, say};
use ringslot_tests::client::Client;
use ringslot_tests::nodes::{self, add_replica, await_synchronization, join_halves, my_id};
use ringslot_tests::server::Setup;
use ringslot_tests::wait;

const PATIENCE: Duration = Duration::from_secs(60);
const ACCESS_PAGE: &str = include_str!("../../../docs/reference/access.md");
const SECURITY_PAGE: &str = include_str!("../../../docs/manual/security.md");

#[track_caller]
fn await_reply(client: &mut Client, line: &str, holds: impl Fn(&str) -> bool) {
    wait::until_ok(line, PATIENCE, || {
        Some(raw_reply(client, line)).filter(|reply| !holds(reply)).map_or(Ok(()), Err)
    });
}

/// Returns the rules that follow a text in a page, up to the end of the line or of the code, without passwords.
fn rules_behind(page: &str, text: &str) -> String {
    let (_, rest) = page.split_once(text).unwrap_or_else(|| panic!("the page lacks {text}"));
    let rules = rest.split(['\n', '`']).next().expect("a line").replace("\\|", "|");
    rules.split(' ').filter(|rule| !rule.starts_with(['>', '#'])).collect::<Vec<_>>().join(" ")
}

#[test]
fn each_way_to_revoke_a_user_ends_each_kind_of_link() {
    let setup = || Setup::subject(2).cluster().with("repl-diskless-sync-delay", "0");
    let (source, target) = (setup().start(), setup().start());
    join_halves(&source, &target);
    let (mut admin, id) = (target.client(), my_id(&mut source.client()));
    let ways =
        ["ACL DELUSER link", "ACL SETUSER link off", "ACL SETUSER link -@admin", "CLIENT KILL USER link"];
    for (number, way) in ways.into_iter().enumerate() {
        say(&mut admin, "ACL SETUSER link on >pw +@admin").ok();
        let [mut import, mut monitor, mut replica, mut backup] = [(); 4].map(|()| client_of(&target, "link"));
        let establish =
            format!("CLUSTER SYNCSLOTS ESTABLISH SOURCE {id} NAME {number:040} SLOTSRANGE {number} {number}");
        say(&mut import, &establish).ok();
        say(&mut monitor, "MONITOR").ok();
        replica.send(&["PSYNC", "?", "-1"]).expect("sent");
        backup.send(&["SYNC"]).expect("sent");
        let has_all =
            |list: &str| list.matches("flags=S").count() == 2 && list.matches(" user=link ").count() == 4;
        await_reply(&mut admin, "CLIENT LIST", has_all);
        // Neither another password nor the loss of other commands is a revocation.
        say(&mut admin, "ACL SETUSER link resetpass >other -config").ok();
        assert!(has_all(&raw_reply(&mut admin, "CLIENT LIST")));

        assert!(!say(&mut admin, way).is_error());
        for mut link in [import, monitor, replica, backup] {
            link.read_to_close().expect(way);
        }
        await_reply(&mut admin, "CLUSTER GETSLOTMIGRATIONS", |jobs| {
            jobs.matches("link of the source is closed").count() > number
        });
    }
}

#[test]
fn a_user_hears_of_no_key_in_a_database_that_it_lacks() {
    let setup = Setup::subject(2).cluster().with("cluster-databases", "2").with("hotkeys-top-k", "4");
    let server = setup.with("hotkeys-sampling-percentage", "100").start();
    nodes::own_all_slots(&server);
    let mut admin = server.client();
    say(&mut admin, "SETRANGE {b}private 2000000 x");
    say(&mut admin, "ACL SETUSER app on >pw ~* +@all").ok();
    let mut cache = client_of(&server, "app");
    say(&mut cache, "CLIENT TRACKING ON BCAST").ok();
    say(&mut admin, "ACL SETUSER app db=1").ok();
    assert_closed(cache);
    let mut client = client_of(&server, "app");
    for line in [
        "CLUSTER GETKEYSINSLOT 3300 9",
        "CLUSTER COUNTKEYSINSLOT 3300",
        "CLUSTERSCAN 0",
        "CLIENT TRACKING ON BCAST",
    ] {
        assert_eq!(say(&mut client, line).text(), "NOPERM No permissions to access database", "{line}");
    }
    for line in ["BIGKEYS GET", "HOTKEYS GET"] {
        wait::until(PATIENCE, || {
            say(&mut admin, "STRLEN {b}private");
            raw_reply(&mut admin, line).contains("private").then_some(())
        })
        .expect(line);
        assert!(!raw_reply(&mut client, line).contains("private"), "{line}");
    }
    say(&mut client, "SELECT 1").ok();
    assert_eq!(say(&mut client, "CLUSTER COUNTKEYSINSLOT 3300").integer(), 0);
}

#[test]
fn the_restricted_user_of_the_manual_lists_no_keys_of_others() {
    let server = Setup::subject(2).cluster().start();
    nodes::own_all_slots(&server);
    let mut admin = server.client();
    for rules in [rules_behind(SECURITY_PAGE, "ACL SETUSER shop "), rules_behind(ACCESS_PAGE, "\nuser shop ")]
    {
        say(&mut admin, &format!("ACL SETUSER shop reset >pw {rules}")).ok();
        let mut client = client_of(&server, "shop");
        say(&mut client, "SET shop:1 x").ok();
        let lines = "KEYS *,SCAN 0,RANDOMKEY,CLUSTERSCAN 0,CLUSTER GETKEYSINSLOT 0 9,BIGKEYS GET,HOTKEYS GET,\
                     CLIENT TRACKING ON BCAST,SUBSCRIBE __keyevent@0__:set,SLOWLOG GET,MONITOR,GET other,FUNCTION LOAD x";
        for line in lines.split(',') {
            assert!(say(&mut client, line).text().starts_with("NOPERM"), "{line} with {rules}");
        }
    }
}

#[test]
fn the_user_for_nodes_of_the_manual_replicates_and_moves_slots() {
    let rules = rules_behind(ACCESS_PAGE, "| a node of a cluster (`masteruser`) | `");
    assert_eq!(format!("on {rules}"), rules_behind(ACCESS_PAGE, "\nuser node "));
    let [source, target, replica] = [(); 3].map(|()| {
        let setup = Setup::subject(1).cluster().with("repl-diskless-sync-delay", "0");
        let setup = setup.with("user", &format!("node on >pw {rules}")).with("masteruser", "node");
        setup.with("masterauth", "pw").in_config_file().start()
    });
    join_halves(&source, &target);
    add_replica(&replica, &target);
    await_synchronization(&replica);
    let (mut from, mut to) = (source.client(), target.client());
    say(&mut from, "SET {b}key 1").ok();
    assert!(!say(&mut to, "CLUSTER MIGRATION IMPORT 3300 3300").is_error());
    await_reply(&mut from, "CLUSTER GETSLOTMIGRATIONS", |jobs| jobs.contains("success"));
    assert_eq!(say(&mut to, "GET {b}key").text(), "1");
    for server in [&source, &target, &replica] {
        assert_eq!(raw_reply(&mut server.client(), "ACL LOG"), "*0\r\n");
    }
}

#[test]
fn a_client_that_asks_for_maintenance_notices_leaves_no_refusal_in_the_log() {
    let server = Setup::subject(1).with("requirepass", "pw").start();
    let mut admin = client_of(&server, "default");
    say(&mut admin, "ACL SETUSER app on >pw ~* +get").ok();
    let line = "CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type internal-ip";
    assert!(say(&mut client_of(&server, "app"), line).text().starts_with("NOPERM"));
    assert_eq!(raw_reply(&mut admin, "ACL LOG"), "*0\r\n");
}
