//! A mirror with filters carries only its own keys, and leaves all others of the target alone.

use ringslot_tests::mirror::{Mirror, url};
use ringslot_tests::program::Program;
use ringslot_tests::server::Server;
use ringslot_tests::tools;

use super::clusters::cluster_of;
use super::{by_psync_and_scan, load_library, pair, run, setup};

by_psync_and_scan!(commands_may_have_keys_on_both_sides_of_a_filter, two_servers_are_merged);

/// Returns the keys of a database that match a pattern, each with a digest of its value. Markers are left out.
fn contents(servers: &[&Server], database: u8, pattern: &str) -> Vec<String> {
    let mut all = Vec::new();
    for server in servers {
        for key in
            run(server, &format!("SELECT {database}; KEYS {pattern}")).items().iter().map(|key| key.text())
        {
            let digest = run(server, &format!("SELECT {database}; DEBUG DIGEST-VALUE {key}"));
            all.extend((!key.contains("ringslot:mirror")).then(|| format!("{key} {digest:?}")));
        }
    }
    all.sort();
    all
}

#[track_caller]
fn await_same(mirror: &mut Mirror, what: &str, both: impl Fn() -> [Vec<String>; 2]) {
    mirror.until(what, |_| {
        let [wanted, found] = both();
        (wanted == found).then_some(()).ok_or(format!("{wanted:?}\n{found:?}"))
    });
}

fn flags<'a>(words: &'a str, more: &[&'a str]) -> Vec<&'a str> {
    words.split(' ').chain(more.iter().copied()).collect()
}

fn commands_may_have_keys_on_both_sides_of_a_filter(way: &[&str]) {
    let (source, target) = pair();
    run(
        &source,
        "SET in:0 x; SELECT 5; MSET in:a 1 out:a 2 in:beat 3; RPUSH out:l a b c; SADD out:s a b; SELECT 6; SET in:6 y",
    );
    run(
        &target,
        "SET in:a own; SELECT 5; SET in:a own; SELECT 2; MSET out:a own in:beat own; RPUSH out:l own",
    );
    let foreign = || {
        [(0, "*"), (5, "*"), (6, "*"), (2, "out:*"), (2, "in:beat")]
            .map(|(db, keys)| contents(&[&target], db, keys))
    };
    let (before, options) = (foreign(), flags("--db 5 --to-db 2 --match in:* --exclude *beat", way));
    let both = || {
        [(&source, 5), (&target, 2)].map(|(side, db)| {
            Vec::from_iter(contents(&[side], db, "in:*").into_iter().filter(|key| !key.contains("beat")))
        })
    };
    let mut mirror = Mirror::between(&source, &target, &options).following();
    let mut steps = vec![
        "MSET in:b 1 out:b 2 in:beat 4; DEL in:a out:a",
        "LMOVE out:l in:l LEFT RIGHT; LMOVE out:l in:l LEFT RIGHT; RPOPLPUSH in:l out:l",
        "SMOVE out:s in:s a; SUNIONSTORE in:u in:s out:s; SUNIONSTORE out:u in:s; SMOVE in:u out:s a",
        "RENAME out:b in:c; RENAME in:b out:a; COPY in:c out:c; COPY out:a in:d",
        "MULTI; INCR in:n; INCR out:n; SELECT 6; INCR in:n; EXEC",
        "MOVE in:c 6; COPY in:d in:e DB 0; SELECT 6; MOVE in:6 5; SELECT 0; COPY in:0 in:f DB 5",
    ];
    let without_events = [
        "SELECT 2; FLUSHDB; SELECT 5; SET in:g 1",
        "SWAPDB 5 6",
        "FLUSHDB; SET in:h 1",
        "FLUSHALL; SET in:i 1",
    ];
    if way.is_empty() {
        steps.extend(without_events);
    }
    for step in steps {
        run(&source, &format!("SELECT 5; {step}"));
        await_same(&mut mirror, step, both);
        assert_eq!(foreign(), before, "{step}");
    }
    run(&source, "SWAPDB 5 0; SELECT 5; SET in:last 1");
    // A heartbeat does not hold the end up.
    ringslot_tests::process::interrupt(mirror.pid());
    ringslot_tests::wait::until(mirror.deadline, || {
        run(&source, "SELECT 5; INCR in:beat");
        mirror.progress().contains("has all writes").then_some(())
    })
    .expect("the tool finishes");
    assert_eq!((mirror.end().code, foreign()), (0, before.clone()));
    let compare = || {
        Mirror::between(
            &source,
            &target,
            &flags("--db 5 --to-db 2 --match in:* --exclude *beat --compare", &[]),
        )
    };
    assert_eq!(compare().end().code, 0);
    run(&target, "SELECT 2; SET in:stray 1");
    compare().fails_with(&["in:stray", "only in the target"]);
    Mirror::between(&source, &target, &options).fails_with(&["keys that the filters take", "--replace"]);
    Mirror::between(&source, &target, &[&options[..], &["--replace"]].concat()).following().finish();
    let [wanted, found] = both();
    assert_eq!((wanted, foreign()), (found, before));
}

fn two_servers_are_merged(way: &[&str]) {
    let (first, second, cluster) = (setup().start(), setup().start(), cluster_of(&Program::subject(), 2));
    let shards = cluster.primaries();
    run(&first, "DEBUG POPULATE 50 a; SET b:0 wrong; FT.CREATE of_first PREFIX 1 a: SCHEMA t TAG");
    run(&second, "DEBUG POPULATE 50 b; SET a:0 wrong");
    for (server, name) in [(&first, "one"), (&first, "common"), (&second, "common")] {
        load_library(server, name, 1);
    }
    let start = |source, options| Mirror::between(source, shards[0], &flags(options, way));
    let mut of_second = start(&second, "--shared --match b:*").following();
    start(&first, "--shared --match *:1").fails_with(&["may take the same keys"]);
    start(&first, "--replace").fails_with(&["may take the same keys"]);
    let mut of_first = start(&first, "--shared --exclude b:*").following();
    run(&first, "DEL a:1; SET a:new 1");
    run(&second, "DEL b:1; SET b:new 1");
    await_same(&mut of_first, "the first is copied", || {
        [contents(&[&first], 0, "a:*"), contents(&shards, 0, "a:*")]
    });
    await_same(&mut of_second, "the second is copied", || {
        [contents(&[&second], 0, "b:*"), contents(&shards, 0, "b:*")]
    });

    run(&first, "FUNCTION FLUSH; FLUSHALL; SET a:last 1");
    of_first.finish();
    drop(of_second);
    start(&second, "--shared --match b:* --exclude b:2").fails_with(&["To change the filters"]);
    start(&second, "--shared --match b:* --exclude b:2 --replace").following().finish();
    assert_eq!(
        contents(&shards, 0, "*"),
        [contents(&[&first], 0, "*"), contents(&[&second], 0, "b:*")].concat()
    );
    for shard in &shards {
        assert_eq!(run(shard, "KEYS *ringslot*").items(), []);
        let libraries = format!(
            "{:?}",
            run(shard, "FUNCTION LIST").items().iter().map(|one| one.items()[1].text()).collect::<Vec<_>>()
        );
        assert_eq!(libraries, r#"["common"]"#);
    }
}

#[test]
fn definitions_of_another_server_stay() {
    let (source, target) = pair();
    run(&source, "FT.CREATE books SCHEMA t TAG");
    run(&target, "FT.CREATE own SCHEMA t TAG");
    for (server, name, number) in [(&source, "both", 1), (&target, "both", 2), (&target, "own", 3)] {
        load_library(server, name, number);
    }
    let start = |options| Mirror::between(&source, &target, &flags(options, &[]));
    start("--db 0 --to-db 1").fails_with(&["another library both", "indexes are left out"]);
    assert_eq!(run(&target, "FCALL both 0").integer(), 2);
    start("--db 0 --to-db 1 --replace").following().finish();
    assert_eq!((run(&target, "FCALL both 0").integer(), run(&target, "FT._LIST").items().len()), (1, 1));
    start("--match a* --replace").following().finish();
    assert_eq!((run(&target, "FCALL own 0").integer(), run(&target, "FT._LIST").items().len()), (3, 2));
}

#[test]
fn a_filter_must_not_part_the_series_of_a_compaction_rule() {
    for (taken, other) in [("raw", "sums"), ("sums", "raw")] {
        let (source, target) = pair();
        run(&source, "TS.CREATE raw; TS.CREATE sums");
        let start = |options| Mirror::between(&source, &target, options);
        let (options, again) = (["--match", taken], ["--match", taken, "--replace"]);
        let mirror = start(&options).following();
        run(&source, "TS.CREATERULE raw sums AGGREGATION sum 10");
        mirror.fails_with(&["compaction rule", other]);
        start(&again).fails_with(&["compaction rule", other]);
    }
    // A policy makes such rules without a command of the client.
    let (source, target) = pair();
    run(&source, "CONFIG SET ts-compaction-policy sum:1s:1h");
    let mirror = Mirror::between(&source, &target, &["--match", "*SUM*"]).following();
    run(&source, "TS.ADD raw 1 1; TS.ADD raw 5000 1");
    mirror.fails_with(&["compaction rule"]);
}

#[test]
fn a_dry_run_tells_the_fate_of_each_key() {
    let (source, target) = pair();
    run(&source, "MSET in:new 1 in:both 1 out:1 1; SELECT 1; SET in:1 1");
    load_library(&source, "shop", 1);
    let digest = run(&target, "SELECT 3; MSET in:both 2 in:old 2 out:own 2; DEBUG DIGEST");
    let (from, to) = (url(&source), url(&target));
    let dry_run = |options| tools::run(&flags(options, &["--from", &from, "--to", &to]));
    for (options, code) in [
        ("mirror --dry-run --db 0 --to-db 3 --match in:*", 1),
        ("mirror --dry-run --db 0 --to-db 3 --match in:* --replace", 0),
    ] {
        let answer = dry_run(options);
        assert_eq!(
            (answer.code, answer.text.contains("A real run would fail")),
            (code, code == 1),
            "{}",
            answer.text
        );
        for line in [
            "written: 1.\n    \"in:new\" (database 3)\n",
            "replaced: 1.\n    \"in:both\" (database 3)\n",
            "deleted: 1.\n    \"in:old\" (database 3)\n",
            "skipped by the filters: 2.",
            "written: library shop.",
        ] {
            assert!(answer.text.contains(line), "{line}: {}", answer.text);
        }
    }
    assert!(dry_run("mirror --dry-run --db 0 --to-db 99").text.contains("no database 99"));
    assert!(dry_run("mirror --db 0,1 --to-db 3").text.contains("exactly one database"));
    assert!(dry_run("mirror --shared").text.contains("needs filters"));
    assert_eq!((run(&target, "DEBUG DIGEST"), run(&target, "FUNCTION LIST").items().len()), (digest, 0));
}

#[test]
fn no_write_goes_round_between_mirrors_with_different_filters() {
    let (old, new) = pair();
    run(&old, "SET a:n 1");
    let _there = Mirror::between(&old, &new, &["--shared", "--match", "a:*"]).following();
    for options in ["--replace", "--replace --shared --db 0"] {
        Mirror::between(&new, &old, &flags(options, &[])).fails_with(&["only one direction"]);
    }
    Mirror::between(&new, &old, &["--shared", "--match", "b:*"]).following().finish();
    Mirror::between(&new, &setup().start(), &[]).following().finish();
}
