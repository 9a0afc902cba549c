//! Tests that values reach Valkey and Redis in a form that they read. They refuse each other's newer formats, and each has its
//! own one for hashes whose fields expire.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{Stream, count, follow, info, server, wait_in_sync};
use ringslot_tests::server::{Server, Setup, TempDir};
use ringslot_tests::tools::run_ok;
use ringslot_tests::{wait, with_peers};

/// The beginning of the year 2100, in unix milliseconds.
const LATER: u64 = 4_102_444_800_000;
/// The hashes and how many fields they have: a listpack, a table, and one that is read and written in steps.
const HASHES: [(&str, u64); 3] = [("small", 3), ("table", 600), ("huge", 12_000)];
/// What Valkey 9.1 answers to DUMP for the fields a, b and c with the values 1, 2 and 3, of which b expires at [`LATER`].
const HASH_OF_VALKEY: &[u8] =
    b"\x16\x03\x01a\xc0\x01\xff\xff\xff\xff\xff\xff\xff\xff\x01b\xc0\x02\x00\xd8\xc3,\xbb\x03\x00\x00\
      \x01c\xc0\x03\xff\xff\xff\xff\xff\xff\xff\xffP\x00a\x02*\"\xf2l0`";
const LUA: &str = "#!lua name=mylib\nredis.register_function('answer', function() return 42 end)";
const PATIENCE: Duration = Duration::from_secs(60);

fn ours(directives: &[(&str, &str)]) -> Server {
    server(Program::subject(), 2, directives)
}

fn theirs(peer: &Program) -> Server {
    server(peer.clone(), 1, &[])
}

fn address(server: &Server) -> String {
    format!("127.0.0.1:{}", server.port())
}

fn text(path: &Path) -> &str {
    path.to_str().expect("our own name")
}

fn words(line: &str) -> Vec<String> {
    line.split(' ').map(String::from).collect()
}

/// Writes the hashes. Every third field never expires, and the others have 500 different times.
fn fill(client: &mut Client) {
    for (key, fields) in HASHES {
        let field = |number| match number % 3 {
            0 => format!("HSET {key} f{number} v{number}"),
            _ => format!("HSETEX {key} PXAT {} FIELDS 1 f{number} v{number}", LATER + number % 500),
        };
        let commands: Vec<_> = (0..fields).map(|number| words(&field(number))).collect();
        commands
            .chunks(1000)
            .for_each(|some| assert!(client.pipeline(some).iter().all(|reply| !reply.is_error())));
    }
}

/// Checks that a server has the hashes of [`fill`].
#[track_caller]
fn assert_filled(server: &Server) {
    let mut client = server.client();
    for (key, fields) in HASHES {
        assert_eq!(client.call(&["HLEN", key]).integer(), fields as i64, "{key}");
        let names: Vec<String> = (0..fields).map(|number| format!("f{number}")).collect();
        let values = client.call(&[words(&format!("HMGET {key}")), names.clone()].concat());
        let times = client.call(&[words(&format!("HPEXPIRETIME {key} FIELDS {fields}")), names].concat());
        for (number, (value, time)) in (0..).zip(values.items().iter().zip(times.items())) {
            let expected = if number % 3 == 0 { -1 } else { (LATER + number % 500) as i64 };
            assert_eq!((value.text(), time.integer()), (format!("v{number}"), expected), "{key}");
        }
    }
}

/// Moves the hashes and a string with MIGRATE.
fn migrate(from: &Server, to: &Server) {
    from.client().call(&["SET", "plain", "v"]).ok();
    from.client()
        .call(&words(&format!("MIGRATE 127.0.0.1 {}  0 60000 KEYS small plain table huge", to.port())))
        .ok();
    assert_eq!(from.client().call(&["DBSIZE"]).integer(), 0);
    assert_eq!(to.client().call(&["GET", "plain"]).text(), "v");
}

fn replica_of(primary: &Server, replica: Server) -> Server {
    follow(&mut replica.client(), primary.port());
    wait_in_sync(&mut primary.client(), &mut replica.client());
    replica
}

/// Waits until a replica has all that its primary has acknowledged, and checks that it has got it from the stream.
fn await_stream(primary: &Server, replica: &Server) {
    primary.client().call(&["SET", "last", "1"]).ok();
    wait::until(PATIENCE, || (replica.client().call(&["EXISTS", "last"]).integer() == 1).then_some(()))
        .expect("it follows");
    wait_in_sync(&mut primary.client(), &mut replica.client());
    assert_eq!(count(&mut primary.client(), "stats", "sync_full"), 1);
}

/// Asks for a full synchronisation after these options of REPLCONF.
fn ask_for_snapshot(primary: &Server, options: &str) -> BufReader<TcpStream> {
    let mut socket = TcpStream::connect(("127.0.0.1", primary.port())).expect("it listens");
    socket.set_read_timeout(Some(PATIENCE)).expect("a deadline");
    socket.write_all(format!("REPLCONF capa eof {options}\r\n").as_bytes()).expect("it reads");
    let (mut socket, mut line) = (BufReader::new(socket), String::new());
    socket.read_line(&mut line).expect("it answers");
    assert_eq!(line, "+OK\r\n", "{options}");
    socket.get_mut().write_all(b"PSYNC ? -1\r\n").expect("it reads");
    socket
}

fn header_of_snapshot(mut socket: BufReader<TcpStream>) -> String {
    assert!(socket.by_ref().lines().any(|line| line.expect("it answers").starts_with('$')));
    let mut header = [0; 9];
    socket.read_exact(&mut header).expect("a snapshot");
    String::from_utf8_lossy(&header).into_owned()
}

#[test]
fn replicas_that_wait_together_each_get_a_snapshot_in_their_format() {
    let primary = ours(&[("repl-diskless-sync-delay", "1")]);
    let valkey = format!("version 9.1.0 set-cluster-node-id {}", "a".repeat(40));
    let replicas = [
        (&valkey[..], "VALKEY080"),
        ("version 8.1.0", "REDIS0011"),
        ("capa rdb-channel-repl", "REDIS0012"),
        ("version 9.1.0 capa rdb12", "REDIS0012"),
        ("capa rdb12 version 9.1.0", "REDIS0012"),
    ];
    for (socket, header) in replicas.map(|(options, header)| (ask_for_snapshot(&primary, options), header)) {
        assert_eq!(header_of_snapshot(socket), header);
    }
}

#[test]
fn a_full_sync_that_cannot_carry_the_expiry_of_all_fields_is_given_up() {
    let primary = Setup::subject(1).with("repl-diskless-sync-delay", "0").start();
    // Each time needs a command of its own, which repeats the key.
    let (mut client, key) = (primary.client(), "k".repeat(200_000));
    for field in 0..100 {
        let (at, field) = ((LATER + field).to_string(), field.to_string());
        assert_eq!(client.call(&["HSETEX", &key, "PXAT", &at, "FIELDS", "1", &field, "v"]).integer(), 1);
    }
    let mut replica = ask_for_snapshot(&primary, "capa psync2");
    primary.await_log("too many hash fields expire");
    replica.read_to_end(&mut Vec::new()).expect("the link is closed");
    assert_eq!(header_of_snapshot(ask_for_snapshot(&primary, "capa rdb12")), "REDIS0012");
}

#[test]
fn the_expiry_of_restored_fields_is_logged_as_commands() {
    let primary = ours(&[]);
    let mut stream = Stream::attach(primary.port());
    primary.client().call(&[b"RESTORE", &b"h"[..], b"0", HASH_OF_VALKEY]).ok();
    let commands = std::iter::repeat_with(|| stream.next_command());
    let logged: Vec<String> = commands.filter(|one| one != "ping" && one != "SELECT 0").take(2).collect();
    assert_eq!(logged[0], "MULTI");
    assert!(logged[1].starts_with("RESTORE h 0 \x04"), "{logged:?}");
    assert_eq!(stream.next_command(), format!("HPEXPIREAT h {LATER} FIELDS 1 b"));
    assert_eq!(stream.next_command(), "EXEC");
}

#[test]
fn restored_fields_keep_their_expiry_on_our_replica_and_in_the_journal() {
    let (source, primary) = (ours(&[]), ours(&[("appendonly", "yes")]));
    let replica = replica_of(&primary, ours(&[]));
    fill(&mut source.client());
    migrate(&source, &primary);
    await_stream(&primary, &replica);
    assert_filled(&replica);
    assert_filled(&primary.stop().start_again());
}

with_peers!(restored_fields_reach_a_replica: valkey, redis_8);
fn restored_fields_reach_a_replica(peer: &Program) {
    let (source, primary) = (ours(&[]), ours(&[]));
    let replica = replica_of(&primary, theirs(peer));
    fill(&mut source.client());
    migrate(&source, &primary);
    primary.client().call(&[b"RESTORE", &b"h"[..], b"100000", HASH_OF_VALKEY]).ok();
    await_stream(&primary, &replica);
    assert_filled(&replica);
    let expiry = |server: &Server| server.client().call(&["PEXPIRETIME", "h"]).integer();
    assert!(expiry(&primary) > 0 && expiry(&replica) == expiry(&primary));
}

with_peers!(payloads_of_a_peer_reach_a_replica_of_an_older_redis);
fn payloads_of_a_peer_reach_a_replica_of_an_older_redis(peer: &Program) {
    let (source, primary) = (theirs(peer), ours(&[]));
    let replica = replica_of(&primary, theirs(&Program::reference()));
    let (mut from, mut to) = (source.client(), primary.client());
    from.call(&["SADD", "set", "a", "b"]);
    from.call(&["SET", "long", &(0..40_000).map(|number| number.to_string()).collect::<String>()]).ok();
    from.call(&["FUNCTION", "LOAD", LUA]);
    for key in ["set", "long"] {
        to.call(&[b"RESTORE", key.as_bytes(), b"0", from.call(&["DUMP", key]).bytes()]).ok();
    }
    to.call(&[b"FUNCTION", &b"RESTORE"[..], from.call(&["FUNCTION", "DUMP"]).bytes()]).ok();
    await_stream(&primary, &replica);
    let mut replica = replica.client();
    assert_eq!(replica.call(&["SCARD", "set"]).integer(), 2);
    assert_eq!(replica.call(&["GET", "long"]), from.call(&["GET", "long"]));
    assert_eq!(replica.call(&["FUNCTION", "LIST"]).items().len(), 1);
}

with_peers!(commands_on_expiring_fields_reach_a_replica: valkey, redis_8);
fn commands_on_expiring_fields_reach_a_replica(peer: &Program) {
    let primary = ours(&[]);
    let replica = replica_of(&primary, theirs(peer));
    let mut client = primary.client();
    fill(&mut client);
    for line in [
        "HSETEX h EX 10000 FIELDS 8 a 1 b 1 c 1 d 1 e 1 f 1 g 1 h 1",
        "HSETEX h FXX KEEPTTL FIELDS 1 a 2",
        "HSETEX h KEEPTTL FNX FIELDS 1 i 2",
        "HINCRBY h b 5",
        "HINCRBYFLOAT h c 0.5",
        "HPERSIST h FIELDS 1 d",
        "HGETEX h PX 20000000 FIELDS 2 e none",
        "HGETDEL h FIELDS 1 f",
        "HEXPIRE h 30000 GT FIELDS 2 g d",
        "HPEXPIREAT h 1 FIELDS 1 h",
        "COPY h copy",
    ] {
        assert!(!client.call(&words(line)).is_error(), "{line}");
    }
    await_stream(&primary, &replica);
    assert_filled(&replica);
    for line in ["HMGET copy a b c d e f g h i", "HPEXPIRETIME copy FIELDS 9 a b c d e f g h i"] {
        assert_eq!(replica.client().call(&words(line)), client.call(&words(line)), "{line}");
    }
}

with_peers!(a_full_synchronisation_has_the_expiry_of_all_fields: valkey, redis_8);
fn a_full_synchronisation_has_the_expiry_of_all_fields(peer: &Program) {
    let primary = server(Program::subject(), 1, &[]);
    let mut client = primary.client();
    fill(&mut client);
    // As commands, the times of this hash would be more than may wait behind a snapshot.
    let key = "k".repeat(100_000);
    for number in 0..300 {
        client.call(&words(&format!("HSETEX {key} PXAT {} FIELDS 1 {number} v", LATER + number)));
    }
    let replica = replica_of(&primary, theirs(peer));
    assert_filled(&replica);
    let fields: Vec<String> = (0..300).map(|number| number.to_string()).collect();
    let times = [words(&format!("HPEXPIRETIME {key} FIELDS 300")), fields].concat();
    assert_eq!(replica.client().call(&times), client.call(&times));
}

with_peers!(migrate_takes_expiring_fields_there_and_back: valkey, redis_8);
fn migrate_takes_expiring_fields_there_and_back(peer: &Program) {
    let (ours, theirs) = (ours(&[]), theirs(peer));
    fill(&mut ours.client());
    migrate(&ours, &theirs);
    assert_filled(&theirs);
    migrate(&theirs, &ours);
    assert_filled(&ours);
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn migrate_keeps_a_hash_that_the_target_takes_in_no_form() {
    let (ours, old) = (ours(&[]), theirs(&Program::reference()));
    fill(&mut ours.client());
    ours.client().call(&["SET", "plain", "v"]).ok();
    let reply =
        ours.client().call(&words(&format!("MIGRATE 127.0.0.1 {}  0 60000 KEYS small plain", old.port())));
    assert!(reply.is_error() && reply.text().contains("payload version"), "{reply:?}");
    assert_eq!(info(&mut old.client(), "errorstats", "errorstat_ERR"), "count=2", "both forms were tried");
    assert_eq!(old.client().call(&["DBSIZE"]).integer(), 1);
    assert_filled(&ours);
}

with_peers!(a_backup_takes_expiring_fields_there_and_back: valkey, redis_8);
fn a_backup_takes_expiring_fields_there_and_back(peer: &Program) {
    let (mut from, directory) = (ours(&[]), TempDir::new("families"));
    fill(&mut from.client());
    for (number, to) in [theirs(peer), theirs(peer), ours(&[])].into_iter().enumerate() {
        let backup = directory.path().join(number.to_string());
        run_ok(&["backup", "--from", &address(&from), "--to", text(&backup)]);
        run_ok(&["restore", "--from", text(&backup), "--to", &address(&to)]);
        assert_filled(&to);
        from = to;
    }
}

#[test]
fn we_load_our_files_for_valkey() {
    files_for_valkey_are_loaded(&Program::subject());
}

with_peers!(files_for_valkey_are_loaded: valkey);
fn files_for_valkey_are_loaded(reader: &Program) {
    let source = ours(&[("snapshot-format", "valkey")]);
    let mut client = source.client();
    fill(&mut client);
    client.call(&["FUNCTION", "LOAD", LUA]);
    client.call(&["XADD", "stream", "*", "f", "v"]);
    let assert_loaded = |server: Server| {
        assert_filled(&server);
        assert_eq!(server.client().call(&["FCALL", "answer", "0"]).integer(), 42);
        assert_eq!(server.client().call(&["XLEN", "stream"]).integer(), 1);
    };
    let empty = || server(reader.clone(), 1, &[("save", "")]).stop();

    let stopped = empty();
    let file = stopped.dir().join("dump.rdb");
    let said = run_ok(&["export", "--from", &address(&source), "--to", text(&file), "--rdb-version", "80"]);
    assert!(said.contains("VALKEY080") && !said.contains("expire"), "{said}");
    assert_loaded(stopped.start_again());

    client.call(&["SAVE"]).ok();
    let (stopped, snapshot) = (empty(), fs::read(source.dir().join("dump.rdb")).expect("a snapshot"));
    assert!(snapshot.starts_with(b"VALKEY080"));
    fs::write(stopped.dir().join("dump.rdb"), snapshot).expect("our own directory");
    assert_loaded(stopped.start_again());

    client.call(&["CONFIG", "SET", "appendonly", "yes"]).ok();
    let journal = source.dir().join("appendonlydir");
    wait::until(PATIENCE, || journal.join("appendonly.aof.manifest").exists().then_some(()))
        .expect("a journal");
    let (_source, stopped) = (source.stop(), empty());
    fs::rename(journal, stopped.dir().join("appendonlydir")).expect("our own directories");
    assert_loaded(stopped.with("appendonly", "yes").start_again());
}

#[test]
fn a_repaired_snapshot_keeps_the_expiry_of_fields() {
    for (format, header) in [("rdb", "REDIS0012"), ("valkey", "VALKEY080")] {
        let server = ours(&[("snapshot-format", format), ("save", "")]);
        fill(&mut server.client());
        server.client().call(&["SAVE"]).ok();
        let stopped = server.stop();
        let file = stopped.dir().join("dump.rdb");
        let bytes = fs::read(&file).expect("a snapshot");
        fs::write(&file, &bytes[..bytes.len() - 4]).expect("our own file");
        run_ok(&["check", text(&file), "--repair", "--yes"]);
        fs::rename(stopped.dir().join("dump.rdb.repaired"), &file).expect("the new file");
        assert!(fs::read(&file).expect("the new file").starts_with(header.as_bytes()));
        assert_filled(&stopped.start_again());
    }
}
