//! Tests the filters and the dry run of `ringslot restore`.

use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, TempDir};
use ringslot_tests::values::args;

use super::restore::{back_up, ours, restore};

/// Sends commands that are separated by `; `, and returns the last reply.
#[track_caller]
fn run(server: &Server, commands: &str) -> Value {
    let mut replies = server.client().pipeline(&Vec::from_iter(commands.split("; ").map(args)));
    assert!(!replies.iter().any(|reply| reply.is_error()), "{replies:?}");
    replies.pop().expect("a reply")
}

fn load_library(server: &Server, number: u8) {
    let code = format!("#!lua name=shop\nredis.register_function('f', function() return {number} end)");
    assert_eq!(server.client().call(&["FUNCTION", "LOAD", &code]).text(), "shop");
}

/// Returns a backup, and a target that is in use.
fn sides() -> (TempDir, Server) {
    let (source, target) = (ours(&[]), ours(&[]));
    run(
        &source,
        "FT.CREATE books SCHEMA t TAG; SET cart:0 old; SELECT 5; MSET cart:1 old cart:2 old cart:test old job:1 old",
    );
    run(&target, "SET cart:1 own; SELECT 2; SET job:1 own; SELECT 5; SET cart:1 own");
    load_library(&source, 1);
    load_library(&target, 2);
    (back_up(&source), target)
}

#[track_caller]
fn check(backup: &TempDir, target: &Server, options: &str, code: i32, parts: &[&str]) {
    let answer = restore(backup, target, &Vec::from_iter(options.split(' ')));
    assert!(answer.0 == code && parts.iter().all(|part| answer.1.contains(part)), "{options}: {answer:?}");
}

#[test]
fn only_the_keys_of_the_filters_are_written() {
    let (backup, target) = sides();
    let texts = |commands| Vec::from_iter(run(&target, commands).items().iter().map(|value| value.text()));
    let carts = "--db 5 --match cart:* --exclude *test";
    check(&backup, &target, &format!("{carts} --to-db 2"), 0, &["Restored keys: 2.", "left out: 3."]);
    assert_eq!(texts("SELECT 2; MGET cart:1 cart:2 job:1"), ["old", "old", "own"]);
    check(&backup, &target, carts, 1, &["keys that the filters take"]);
    check(&backup, &target, &format!("{carts} --merge"), 0, &["Restored keys: 1."]);
    assert_eq!(texts("SELECT 5; MGET cart:1 cart:2"), ["own", "old"]);
    check(&backup, &target, &format!("{carts} --replace"), 0, &["Restored keys: 2.", "library shop differs"]);
    assert_eq!(texts("SELECT 5; MGET cart:1 cart:2"), ["old", "old"]);
    assert_eq!([0, 2, 5].map(|db| run(&target, &format!("SELECT {db}; DBSIZE")).integer()), [1, 3, 2]);
    assert_eq!((run(&target, "FCALL f 0").integer(), texts("FT._LIST").len()), (2, 0));
    check(&backup, &target, "--match cart:0", 0, &["Restored keys: 1."]);
    assert_eq!(texts("FT._LIST"), ["books"]);
    check(&backup, &target, "--db 0,5 --to-db 1", 1, &["exactly one database"]);
}

#[test]
fn a_dry_run_tells_the_fate_of_each_key() {
    let (backup, target) = sides();
    let digest = run(&target, "DEBUG DIGEST");
    let carts = "--dry-run --db 5 --match cart:?";
    let (written, kept) = ("written: 1.\n    \"cart:2\" (database 5)\n", "in the target: 1.\n    \"cart:1\"");
    check(&backup, &target, carts, 1, &[written, kept, "by the filters: 3.", "A real run would fail"]);
    check(&backup, &target, &format!("{carts} --merge"), 0, &[written, kept, "replaced: 0."]);
    check(&backup, &target, &format!("{carts} --replace"), 0, &[written, "replaced: 1.\n    \"cart:1\""]);
    check(&backup, &target, "--dry-run --replace", 0, &["written: index books.", "replaced: library shop."]);
    check(&backup, &target, &format!("{carts} --to-db 99"), 1, &["database 99"]);
    assert_eq!(run(&target, "DEBUG DIGEST"), digest);
    assert_eq!((run(&target, "FCALL f 0").integer(), run(&target, "FT._LIST").items().len()), (2, 0));
}
