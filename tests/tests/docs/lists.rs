//! Checks the manual's lists of Ringslot's own directives, files and subcommands against the server.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use ringslot_tests::nodes::{await_in_sync_set, own_all_slots};
use ringslot_tests::program::Program;
use ringslot_tests::server::{Setup, TempDir};
use ringslot_tests::values::args;
use ringslot_tests::wait;

const DIFFERENCES: &str = include_str!("../../../docs/reference/differences.md");
const STORAGE: &str = include_str!("../../../docs/reference/storage.md");
const GOING_BACK: &str = include_str!("../../../docs/manual/migrating.md");

/// Returns the text between two marks.
#[track_caller]
fn between<'a>(page: &'a str, first: &str, last: &str) -> &'a str {
    let (_, rest) = page.split_once(first).unwrap_or_else(|| panic!("the page lacks {first:?}"));
    rest.split_once(last).unwrap_or_else(|| panic!("the page lacks {last:?} behind {first:?}")).0
}

/// Returns what stands between backticks.
fn names(text: &str) -> BTreeSet<String> {
    text.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

#[test]
fn the_subcommands_are_those_of_the_help() {
    let help = Command::new(Program::subject().path).arg("--help").output().expect("the program runs");
    let help = String::from_utf8_lossy(&help.stdout);
    let words =
        between(&help, "Usage:", "Examples:").lines().filter_map(|line| line.split_whitespace().nth(1));
    let subcommands = words.filter(|word| word.starts_with(char::is_alphabetic)).map(str::to_owned);
    assert_eq!(names(between(DIFFERENCES, "Its subcommands are", ".")), subcommands.collect());
}

#[test]
fn the_files_are_those_of_a_node_with_all_features() {
    let elsewhere = TempDir::new("users");
    let users = elsewhere.path().join("users.acl");
    fs::write(&users, "user default on nopass ~* &* +@all\n").expect("there is room");
    let setup = Setup::subject(1).cluster().with("aclfile", &users.to_string_lossy());
    let setup = setup.with("cluster-secret", "a-secret-that-is-long-enough-for-the-bus");
    let features = ["appendonly", "sync-commit", "acl-cluster", "config-cluster"];
    let server = features.iter().fold(setup, |setup, feature| setup.with(feature, "yes")).start();
    own_all_slots(&server);
    await_in_sync_set(&server, 1);
    for line in ["SET k v", "FT.CREATE i SCHEMA a TEXT", "ACL SETUSER u", "CONFIG SET timeout 9000", "SAVE"] {
        server.client().call(&args(line)).ok();
    }

    let rows = between(STORAGE, "## Files\n\n", "\n\n").lines();
    let first_cells = rows.filter_map(|row| row.split('|').nth(1));
    let mut listed: BTreeSet<String> =
        first_cells.flat_map(names).filter(|name| !name.contains(' ')).collect();
    // These are written only on occasion.
    let occasional = ["dump.rdb.aside-TIME", "stray-keys-TIME.rdb", "nodes.conf.synced", "nodes.conf.closed"];
    occasional.iter().for_each(|name| assert!(listed.remove(*name), "{name}"));
    wait::until_ok("the node has the listed files", ringslot_tests::nodes::AGREE, || {
        let entries = fs::read_dir(server.dir()).expect("the node has a directory").flatten();
        let mut found: BTreeSet<String> =
            entries.map(|entry| entry.file_name().to_string_lossy().into()).collect();
        found.retain(|name| name != "server.log" && !occasional.contains(&name.as_str()));
        (found == listed).then_some(()).ok_or(format!("{:?}", found.symmetric_difference(&listed)))
    });
}

mod peers {
    use super::*;

    const DIRECTIVES: &str = include_str!("../../../docs/reference/directives.md");

    /// Directives of modules, and of later versions of Valkey, by the beginnings of their names.
    const OF_OTHERS: [&str; 8] =
        ["bf-", "bf.", "cf-", "search-", "ts-", "hotkeys-", "tcp-keepalive-probes", "repl-throttling-"];

    /// Returns the directives that neither Redis nor Valkey has, and the others.
    fn directives() -> (BTreeSet<String>, BTreeSet<String>) {
        let peers = ["redis_7", "redis_8", "valkey"].map(|name| Setup::of(&Program::peer(name)).start());
        let mut clients = peers.each_ref().map(|peer| peer.client());
        let all = Setup::subject(1).start().client().call(&["CONFIG", "GET", "*"]);
        let all = all.items().iter().step_by(2).map(|name| name.text());
        all.partition(|name| {
            clients.iter_mut().all(|peer| peer.call(&["CONFIG", "GET", name]).items().is_empty())
        })
    }

    #[test]
    #[ignore = "needs Valkey or a newer Redis: make test-all"]
    fn the_own_directives_are_those_that_no_peer_has() {
        let (mut unknown, _) = directives();
        unknown.retain(|name| !OF_OTHERS.iter().any(|start| name.starts_with(start)));
        assert_eq!(names(between(DIRECTIVES, "with these:\n\n", "\n\n")), unknown);
    }

    #[test]
    #[ignore = "needs Valkey or a newer Redis: make test-all"]
    fn the_recipe_for_going_back_removes_exactly_the_directives_that_no_peer_has() {
        let ((unknown, known), dir) = (directives(), TempDir::new("going-back"));
        let lines: String = unknown.union(&known).map(|name| format!("{name} 1\n")).collect();
        fs::write(dir.path().join("ringslot.conf"), lines).expect("there is room");
        let recipe = between(between(GOING_BACK, "### The configuration file", "### "), "```sh\n", "```");
        let status = Command::new("sh").args(["-ec", recipe]).current_dir(dir.path()).status();
        assert!(status.expect("there is a shell").success());
        let left = fs::read_to_string(dir.path().join("redis.conf")).expect("the recipe has written it");
        let left: BTreeSet<String> = left.lines().map(|line| line.replace(" 1", "")).collect();
        assert_eq!(left.symmetric_difference(&known).collect::<Vec<_>>(), [""; 0]);
    }
}
