//! A standby for another region: who may write there, what follows, how its mirror goes on, and `ringslot promote`.

use ringslot_tests::client::Client;
use ringslot_tests::cluster::Cluster;
use ringslot_tests::http;
use ringslot_tests::mirror::{DEADLINE, MARKER, Mirror};
use ringslot_tests::nodes::{await_cluster, await_in_sync_set};
use ringslot_tests::process::{freeze, thaw};
use ringslot_tests::program::Program;
use ringslot_tests::server::{Server, Setup, Stopped};
use ringslot_tests::tools::{self, Answer};
use ringslot_tests::values::args;
use ringslot_tests::wait;

use super::clusters::{crash_primary, hand_over, move_atomically};
use super::data::await_equal;
use super::writer::Writer;
use super::{load_library, run, setup};

const RESUMED: &str = "go on from the checkpoint";

/// Sets up a node of either region.
fn region(standby: &str) -> Setup {
    setup()
        .cores(2)
        .with("user", "mirror on >secret ~* &* +@all")
        .with("standby-user", "mirror")
        .with("standby", standby)
        .with("repl-backlog-size", "64mb")
}

/// Starts so many shards that share their users and settings, and a replica of the first one.
fn cluster(standby: &str, shards: usize) -> Cluster {
    let node = region(standby)
        .with("cluster-secret", &format!("a-secret-that-is-long-enough-for-the-bus-{standby}"))
        .with("cluster-node-timeout", "5000");
    let node = ["acl-cluster", "config-cluster", "sync-commit"]
        .iter()
        .fold(node, |node, name| node.with(name, "yes"));
    let cluster = Cluster::join(vec![node.clone(); shards]).with_replicas(&node, &[0]);
    await_in_sync_set(&cluster.servers[0], 2);
    cluster
}

fn hosts(servers: &[Server]) -> String {
    Vec::from_iter(servers.iter().map(|server| format!("127.0.0.1:{}", server.port()))).join(",")
}

fn service(from: &str, to: &str, flags: &[&str]) -> Mirror {
    let [from, to] = [from, to].map(|hosts| format!("redis://mirror:secret@{hosts}"));
    Mirror::start(&Program::subject(), &from, &to, &[&["--standby"], flags].concat())
}

/// Starts a source and its standby. Returns them with their addresses.
fn regions() -> ([Server; 2], [String; 2]) {
    let servers = [region("no").start(), region("yes").start()];
    let addresses = [hosts(&servers[..1]), hosts(&servers[1..])];
    (servers, addresses)
}

fn field(server: &Server, name: &str) -> String {
    let info = run(server, "INFO everything").text();
    info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')).unwrap_or_default().to_owned()
}

fn say(client: &mut Client, command: &str) -> String {
    format!("{:?}", client.call(&args(command)))
}

fn await_reply(mirror: &mut Mirror, server: &Server, command: &str, wanted: &Server) {
    mirror.until(command, |_| {
        let [found, wanted] = [server, wanted].map(|server| say(&mut server.client(), command));
        (found == wanted).then_some(()).ok_or(format!("{found} and {wanted}"))
    });
}

/// Waits until the standby has a checkpoint of all slots, which is younger than this call.
fn await_checkpoint(mirror: &mut Mirror, standby: &[&Server]) {
    let now_ms = standby[0].client().server_time_ms();
    mirror.until("a checkpoint", |_| {
        let mut replies = standby.iter().map(|server| server.client().call(&["GET", MARKER]));
        let json = replies.find(|reply| !reply.is_error()).map(|reply| reply.text()).unwrap_or_default();
        let checkpoint = &serde_json::from_str::<serde_json::Value>(&json).unwrap_or_default()["checkpoint"];
        (checkpoint["synced_at_ms"].as_i64() >= Some(now_ms) && checkpoint["slots_left"] == 0)
            .then_some(())
            .ok_or(json)
    });
}

#[track_caller]
fn promote(options: &str, code: i32, part: &str) {
    let Answer { code: found, text } =
        tools::run(&Vec::from_iter(["promote"].into_iter().chain(options.split(' '))));
    assert!(found == code && text.contains(part), "{options}: exit code {found}\n{text}");
}

#[test]
fn applications_can_only_read_and_all_else_follows() {
    let ([source, standby], [from, to]) = regions();
    run(
        &source,
        "SET a 1; FT.CREATE books SCHEMA t TAG; ACL SETUSER gone on >x; ACL SETUSER local on >theirs",
    );
    source
        .client()
        .call(&["ACL", "SETUSER", "app", "on", ">old", "~shop:*", "+@all", "-@admin", "(%R~a +get)"])
        .ok();
    run(
        &source,
        "CONFIG SET maxmemory 900mb timeout 7000 notify-keyspace-events Ex slowlog-max-len 7 masteruser node",
    );
    run(
        &standby,
        "ACL SETUSER watcher on >x; ACL SETUSER local on >ours; ACL SETUSER node on >ours; CONFIG SET masteruser node",
    );
    run(&source, "ACL SETUSER node on >theirs; ACL SETUSER mirror >theirs");
    load_library(&source, "shop", 1);
    let status = || tools::run(&["status", "--no-wait", "--cluster", &to]);
    assert!(
        matches!(status(), Answer { code: 1, text } if text.contains("has not told the standby its lag"))
    );
    let program = Program::subject();
    Mirror::start(&program, &format!("redis://{from}"), &format!("redis://{to}"), &["--standby"])
        .fails_with(&["only its standby-user"]);
    Mirror::start(&program, &format!("redis://{from}"), &format!("redis://mirror:secret@{to}"), &[])
        .fails_with(&["needs --standby"]);

    let mut mirror = service(&from, &to, &["--keep", "local,slowlog-max-len"]).following();
    let followers = [
        "ACL GETUSER app",
        "ACL GETUSER gone",
        "CONFIG GET timeout",
        "CONFIG GET notify-keyspace-events",
        "FT._LIST",
    ];
    followers.iter().for_each(|command| await_reply(&mut mirror, &standby, command, &source));
    let client = &mut standby.client();
    for write in [
        "SET a 2",
        "DEL a",
        "FLUSHALL",
        "FUNCTION FLUSH",
        "FT.DROPINDEX books",
        "EVAL redis.call('del',KEYS[1]) 1 a",
    ] {
        assert!(say(client, write).contains("READONLY"), "{write}");
    }
    assert!(client.pipeline(&["MULTI", "INCR a", "EXEC"].map(args))[2].is_error());
    assert_eq!(client.call(&args("EVAL return(redis.call('get',KEYS[1])) 1 a")).text(), "1");
    run(
        &source,
        "ACL SETUSER app <old >new; ACL DELUSER gone; CONFIG SET timeout 8000; FT.DROPINDEX books; DEL a",
    );
    followers.iter().for_each(|command| await_reply(&mut mirror, &standby, command, &source));
    await_equal(&mut mirror, &[&source], &[&standby]);
    for login in ["app new", "watcher x", "local ours", "node ours"] {
        run(&standby, &format!("AUTH {login}"));
    }
    for own in
        ["ACL GETUSER mirror", "CONFIG GET maxmemory", "CONFIG GET slowlog-max-len", "CONFIG GET standby"]
    {
        assert_ne!(run(&standby, own), run(&source, own), "{own}");
    }
    assert!(!mirror.notes().contains("has not sent"), "{}", mirror.notes());

    mirror.until("the lag is known", |_| {
        Some(status().text).filter(|text| !text.contains("s behind its source")).map_or(Ok(()), Err)
    });
    drop(mirror);
    let long_ago = standby.client().server_time_ms() - 3_600_000;
    run(&standby, &format!("CONFIG SET standby-synced-at {long_ago}"));
    assert!(matches!(status(), Answer { code: 1, text } if text.contains("far behind its source")));
    let json = tools::run(&["status", "--no-wait", "--json", "--cluster", &to]).text;
    let json: serde_json::Value = serde_json::from_str(&json).expect("the output is JSON");
    assert!(json["standby"]["lag_seconds"].as_u64() >= Some(3600), "{json}");
}

#[test]
fn a_mirror_that_is_killed_goes_on_without_a_copy() {
    let ([source, standby], [from, to]) = regions();
    let mut writer = Writer::fill(&[&source]);
    let mut mirror = service(&from, &to, &[]).following();
    await_checkpoint(&mut mirror, &[&standby]);
    for _ in 0..3 {
        mirror = writer.during(|| {
            drop(mirror);
            service(&from, &to, &[]).following()
        });
        assert!(mirror.notes().contains(RESUMED), "{}", mirror.notes());
    }
    await_equal(&mut mirror, &[&source], &[&standby]);
    assert_eq!(field(&source, "sync_full"), "1");

    // The stream does not select its database again.
    run(&source, "SELECT 3; SET session 5 PX 600000");
    await_checkpoint(&mut mirror, &[&standby]);
    mirror.finish();
    run(&source, "SELECT 3; INCR meanwhile");
    let mut mirror = service(&from, &to, &[]).following();
    await_equal(&mut mirror, &[&source], &[&standby]);
    assert_eq!(field(&source, "sync_full"), "1");

    drop(mirror);
    run(&source, "CONFIG SET repl-backlog-size 16384; DEL meanwhile");
    (0..40).for_each(|_| drop(run(&source, &format!("SET large {}", "x".repeat(60_000)))));
    let mut mirror = service(&from, &to, &[]).following();
    await_equal(&mut mirror, &[&source], &[&standby]);
    assert!(mirror.notes().contains("Raise its repl-backlog-size"), "{}", mirror.notes());
}

/// The standby has a write that the restarted source has lost. The source's new stream does not name that key.
#[test]
fn a_checkpoint_does_not_hold_in_another_history() {
    let ([source, standby], [from, to]) = regions();
    let mut mirror = service(&from, &to, &[]).following();
    run(&source, "MSET a 1 b 2 c 3; SAVE; SET lost 1");
    await_equal(&mut mirror, &[&source], &[&standby]);
    drop(mirror);
    let source = source.crash().start_again();
    (0..20).for_each(|_| drop(run(&source, "INCR a")));
    let mut mirror = service(&from, &to, &[]).following();
    await_equal(&mut mirror, &[&source], &[&standby]);
    assert!(!mirror.notes().contains(RESUMED), "{}", mirror.notes());
}

#[test]
fn a_key_that_expires_early_in_the_standby_is_noticed_after_a_restart() {
    let ([source, standby], [from, to]) = regions();
    run(&source, "SET counter 5 EX 1000");
    let mut mirror = service(&from, &to, &[]).following();
    await_checkpoint(&mut mirror, &[&standby]);
    drop(mirror);
    let mut mirror = service(&from, &to, &[]).following();
    await_checkpoint(&mut mirror, &[&standby]);
    assert!(mirror.notes().contains(RESUMED), "{}", mirror.notes());
    // A deletion stands for the expiry.
    run(&standby, "AUTH mirror secret; DEL counter");
    run(&source, "INCR counter");
    await_equal(&mut mirror, &[&source], &[&standby]);
}

#[test]
fn failovers_of_both_sides_need_no_copy() {
    let (mut source, mut standby) = (cluster("no", 2), cluster("yes", 3));
    let (from, to) = (hosts(&source.servers), hosts(&standby.servers));
    let mut writer = Writer::fill(&Vec::from_iter(&source.servers));
    let mut mirror = service(&from, &to, &[]).following();
    await_checkpoint(&mut mirror, &standby.primaries());
    writer.during(|| hand_over(&mut source));
    await_equal(&mut mirror, &source.primaries(), &standby.primaries());
    await_checkpoint(&mut mirror, &standby.primaries());
    writer.during(|| crash_primary(&mut standby));
    await_equal(&mut mirror, &source.primaries(), &standby.primaries());
    assert!(
        mirror.notes().contains(RESUMED) && !mirror.notes().contains("cannot continue"),
        "{}",
        mirror.notes()
    );

    // The standby fails over while no mirror runs, and the next run knows one host less.
    await_checkpoint(&mut mirror, &standby.primaries());
    drop(mirror);
    writer.during(|| hand_over(&mut standby));
    let mut mirror = service(&hosts(&source.servers[1..]), &to, &[]).following();
    assert!(mirror.notes().contains(RESUMED), "{}", mirror.notes());
    writer.during(|| move_atomically(&standby, 0, 1));
    await_equal(&mut mirror, &source.primaries(), &standby.primaries());

    drop((writer, source));
    promote(&format!("--standby {to}"), 0, "Promoted. The standby has had all writes of the source up to");
    mirror.fails_with(&["has been promoted"]);
    standby.restart(3, |replica, _| replica.crash());
    for node in &standby.servers {
        wait::until(DEADLINE, || (field(node, "standby") == "0").then_some(()))
            .expect("all nodes are promoted");
    }
}

#[test]
fn a_standby_with_one_address_outlasts_a_restart_of_all_its_nodes() {
    let node = region("yes").with("appendonly", "yes").with("sync-commit", "yes");
    let (source, mut standby) = ([region("no").start()], Cluster::one_address(&node, 3));
    let (from, to) = (hosts(&source), hosts(&standby.servers));
    let mut writer = Writer::fill(&[&source[0]]);
    let mut mirror = service(&from, &to, &[]).following();
    for ends_mirror in [false, true] {
        await_checkpoint(&mut mirror, &standby.primaries());
        mirror = writer.during(|| {
            let running = (!ends_mirror).then_some(mirror);
            let stopped = Vec::from_iter(standby.servers.drain(..).map(Server::crash));
            let mirror = running.unwrap_or_else(|| service(&from, &to, &[]));
            standby.servers.extend(stopped.into_iter().map(Stopped::start_again));
            await_cluster(&standby.servers);
            mirror
        });
        await_equal(&mut mirror, &[&source[0]], &standby.primaries());
        println!("{}", mirror.notes());
    }
}

#[test]
fn writes_of_a_drill_do_not_survive_in_the_standby() {
    let ([source, standby], [from, to]) = regions();
    run(&source, "MSET a 1 b 2");
    await_checkpoint(&mut service(&from, &to, &[]).following(), &[&standby]);
    run(&standby, &format!("CONFIG SET standby no; {}CONFIG SET standby yes", "INCR a; ".repeat(5)));
    await_equal(&mut service(&from, &to, &[]).following(), &[&source], &[&standby]);
}

#[test]
fn no_mirror_changes_a_promoted_standby() {
    let ([source, standby], [from, to]) = regions();
    let options = format!("--standby {to}");
    promote(&options, 1, "--force");
    promote(&format!("--standby {from} --source {to}"), 0, "Nothing was changed");
    run(&source, "SET a source");
    let mut mirror = service(&from, &to, &[]).following();
    await_checkpoint(&mut mirror, &[&standby]);
    freeze(mirror.pid());
    run(&source, "SET a late; ACL SETUSER late on nopass");
    // This connection stands for commands that the frozen mirror has under way.
    let late = &mut standby.client();
    late.call(&args("AUTH mirror secret")).ok();
    promote(&options, 0, "Promoted.");
    run(&standby, "SET a own");
    for change in
        ["SET a late", "ACL SETUSER late", "ACL DELUSER managed", "CONFIG SET standby yes", "FUNCTION FLUSH"]
    {
        assert!(say(late, change).contains("READONLY"), "{change}");
    }
    thaw(mirror.pid());
    assert_eq!(mirror.end().code, 1);
    run(&standby, "SAVE");
    let standby = standby.crash().start_again();
    service(&from, &to, &["--replace"]).fails_with(&["has been promoted"]);
    promote(&options, 0, "promoted already");
    assert_eq!((run(&standby, "GET a").text(), run(&standby, "INCR n; DBSIZE").integer()), ("own".into(), 2));

    let (empty, admin_port) = http::start(region("yes"));
    let metrics = http::get(admin_port, "/metrics", &[]).body;
    assert!(
        metrics.contains("\nringslot_standby 1\n") && metrics.contains("\nringslot_standby_lag_seconds -1\n")
    );
    promote(&format!("--standby 127.0.0.1:{} --force", empty.port()), 0, "never had a whole copy");
    run(&empty, "SET a 1");
}

#[test]
fn a_planned_promotion_loses_nothing_there_and_back() {
    let (servers, hosts) = regions();
    let mut acknowledged = 0;
    for (here, there, flags) in [(0, 1, &[][..]), (1, 0, &["--replace"])] {
        let (source, standby) = (&servers[here], &servers[there]);
        let options = format!("--standby {} --source {}", hosts[there], hosts[here]);
        let mut mirror = service(&hosts[here], &hosts[there], flags).following();
        await_checkpoint(&mut mirror, &[standby]);

        let other = region("no").start();
        promote(
            &format!("--standby {} --source 127.0.0.1:{}", hosts[there], other.port()),
            1,
            "does not follow",
        );
        freeze(mirror.pid());
        promote(&format!("{options} --timeout 1"), 1, "The source takes writes again.");
        thaw(mirror.pid());

        run(source, &format!("ACL SETUSER last{here} on >x; INCR n"));
        acknowledged += 1;
        acknowledged += std::thread::scope(|scope| {
            let mut client = source.client();
            let writer =
                scope.spawn(move || (0..).take_while(|_| !client.call(&["INCR", "n"]).is_error()).count());
            let answer = tools::run(&Vec::from_iter(["promote"].into_iter().chain(options.split(' '))));
            // The writer has to end even if the tool has failed.
            run(source, "CONFIG SET standby yes");
            assert!(answer.code == 0 && answer.text.contains("has all writes"), "{}", answer.text);
            writer.join().expect("the writer does not panic")
        });
        assert_eq!(
            run(standby, &format!("AUTH last{here} x; AUTH default x; GET n")).text(),
            acknowledged.to_string()
        );
        assert_eq!(mirror.end().code, 1);
    }
}

#[test]
fn a_standby_that_would_get_no_changes_is_refused() {
    let ([source, _standby], [from, to]) = regions();
    run(&source, "CONFIG SET notify-keyspace-events Ex");
    service(&from, &to, &["--scan"]).fails_with(&["needs PSYNC or all keyspace events"]);
    run(&source, "CONFIG SET notify-keyspace-events EA");
    service(&from, &to, &["--scan"]).following().finish();
}

#[test]
fn a_mirror_does_not_hide_the_lag_of_another_one() {
    let ([_source, standby], [from, to]) = regions();
    let start = |pattern| service(&from, &to, &["--shared", "--match", pattern]).following();
    let (mut first, second) = (start("a:*"), start("b:*"));
    let await_reports = |mirror: &mut Mirror| {
        run(&standby, "CONFIG RESETSTAT");
        mirror.until("two reports", |_| {
            let row = field(&standby, "cmdstat_config|set");
            (!row.is_empty() && !row.starts_with("calls=1,")).then_some(()).ok_or(row)
        });
    };
    await_reports(&mut first);
    drop(second);
    let ended_ms = standby.client().server_time_ms();
    for restarts in [false, true] {
        if restarts {
            drop(first);
            first = start("a:*");
        }
        await_reports(&mut first);
        let told = run(&standby, "CONFIG GET standby-synced-at").items()[1].text();
        assert!(told.parse::<i64>().is_ok_and(|told| told <= ended_ms), "{told} {ended_ms}");
    }
}

#[test]
fn a_standby_that_restarts_keeps_its_users_and_a_promotion_tells_of_its_losses() {
    let ([source, standby], [from, to]) = regions();
    run(&source, "MSET a 1 b 2; ACL SETUSER app on >new; CONFIG SET timeout 7000");
    run(&standby, "SAVE");
    let mut mirror = service(&from, &to, &[]).following();
    await_checkpoint(&mut mirror, &[&standby]);
    await_reply(&mut mirror, &standby, "CONFIG GET timeout", &source);
    await_checkpoint(&mut mirror, &[&standby]);
    drop(source);
    let standby = standby.crash().start_again();
    mirror.until("the marker is back", |_| {
        (run(&standby, "DBSIZE").integer() == 1).then_some(()).ok_or(String::new())
    });
    promote(&format!("--standby {to}"), 0, "may have lost earlier writes");
    assert_eq!(run(&standby, "CONFIG GET timeout").items()[1].text(), "7000");
    run(&standby, "AUTH app new");
}

#[test]
fn the_standby_user_cannot_shut_itself_out() {
    let node = setup().start();
    let client = &mut node.client();
    assert!(say(client, "CONFIG SET standby-user default").contains("another user"));
    run(&node, "CONFIG SET standby-user default standby yes");
    assert!(say(client, "CONFIG SET standby NO").contains("another user"));
    promote(&format!("--standby 127.0.0.1:{} --force", node.port()), 1, "another user");
    run(&node, "CONFIG SET standby no standby-user mirror; SET a 1");
}

#[test]
fn replicas_that_log_in_as_default_keep_their_password() {
    let ([source, standby], [from, to]) = regions();
    let client = &mut standby.client();
    client.call(&args("CONFIG SET masterauth ours requirepass ours")).ok();
    run(&source, "CONFIG SET timeout 7000 requirepass theirs");
    let mut mirror = service(&from, &to, &[]).following();
    mirror.until("the settings follow", |_| {
        (client.call(&args("CONFIG GET timeout")).items()[1].text() == "7000")
            .then_some(())
            .ok_or(String::new())
    });
    client.call(&args("AUTH ours")).ok();
    assert!(mirror.notes().contains("log in as `default`"), "{}", mirror.notes());
}
