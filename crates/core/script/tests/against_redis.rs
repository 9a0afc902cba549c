//! The same scripts by EVAL on a redis-server, and through this crate: their replies are equal byte for byte.
//!
//! `data/scripts.txt` has a script on each line, in which `¶` is a line end. All of them get the keys `a` and `b` and the
//! arguments `x`, `10` and an empty string.

use crate::generator;
use crate::support;
use resp::Protocol;
use ringslot_tests::client::Client;
use ringslot_tests::random::Random;
use ringslot_tests::reply::quoted;
use ringslot_tests::server::Server;

const KEYS: [&[u8]; 2] = [b"a", b"b"];
const ARGS: [&[u8]; 3] = [b"x", b"10", b""];

#[test]
#[ignore = "needs Redis: make test-all"]
fn replies_are_equal() {
    let scripts = include_str!("data/scripts.txt").lines();
    let scripts = scripts.filter(|line| !line.is_empty() && !line.starts_with('#'));
    compare(&support::redis(), &scripts.map(|line| line.replace('¶', "\n")).collect::<Vec<_>>());
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn replies_of_every_type_are_equal() {
    let reference = support::redis();
    // By default, scripts may not call DEBUG PROTOCOL, which has replies of every type.
    reference.client().call(&["DEBUG", "SET-DISABLE-DENY-SCRIPTS", "1"]).ok();
    compare(&reference, &include_str!("data/protocol.txt").lines().map(String::from).collect::<Vec<_>>());
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn scripts_of_random_bytes_are_equal() {
    let mut random = Random::new(support::seed());
    let pieces: [&[u8]; 16] = [
        b"return ", b"'", b"\"", b"[=[", b"]=]", b"\xff", b"\0", b"\x1b", b"\n", b"--", b"1", b"x", b" = ",
        b"(", b"\\", b"end ",
    ];
    let script = |random: &mut Random| -> Vec<u8> {
        (0..1 + random.below(8)).flat_map(|_| random.pick(&pieces).to_vec()).collect()
    };
    compare(&support::redis(), &(0..500).map(|_| script(&mut random)).collect::<Vec<_>>());
}

/// Runs all scripts on a server and through this crate, for clients of both versions of the protocol.
fn compare(reference: &Server, scripts: &[impl AsRef<[u8]>]) {
    let behind = support::redis();
    let mut host = support::Host::new(&behind);
    let mut differences = Vec::new();
    for protocol in [Protocol::Resp2, Protocol::Resp3] {
        let mut clients = [reference.client(), behind.client()];
        if protocol == Protocol::Resp3 {
            clients.iter_mut().for_each(|client| drop(client.call(&["HELLO", "3"])));
        }
        for script in scripts.iter().map(AsRef::as_ref) {
            let shown = String::from_utf8_lossy(script);
            clients.iter_mut().for_each(fill);
            let mut command = vec![&b"EVAL"[..], script, b"2"];
            command.extend(KEYS.iter().chain(&ARGS));
            clients[0].send(&command).expect("the server reads");
            let expected = clients[0].read_bytes().unwrap_or_else(|e| panic!("{shown}: {e}"));
            let ours = host.eval(script, &KEYS, &ARGS, protocol);
            if ours != expected {
                let (ours, expected) = (quoted(&ours, 400), quoted(&expected, 400));
                differences.push(format!("{protocol:?} {shown}\n  redis {expected}\n  ours  {ours}"));
            }
        }
    }
    let count = differences.len();
    assert!(count == 0, "{count} replies differ:\n{}", differences.join("\n"));
}

/// Gives a server the same keys before every script.
fn fill(client: &mut Client) {
    let commands = [
        "FLUSHALL",
        "SET a 1",
        "RPUSH list one two three",
        "HSET hash f1 v1 f2 v2",
        "SADD set m",
        "ZADD zset 1 one 2.5 two",
        "SET text hello",
    ];
    client.pipeline(&commands.map(|line| line.split(' ').collect::<Vec<_>>()));
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn functions_are_equal() {
    let (reference, behind) = (support::redis(), support::redis());
    let mut host = support::Host::new(&behind);
    let mut clients = [reference.client(), behind.client()];
    let mut differences = Vec::new();
    for line in include_str!("data/libraries.txt").lines().filter(|line| !line.starts_with('#')) {
        clients.iter_mut().for_each(fill);
        let (code, functions) = line.split_once("=>").expect("a line names functions");
        let code = format!("#!lua name=lib\n{}", code.replace('¶', "\n"));
        let mut compare = |client: &mut Client, command: &[&[u8]], ours: Vec<u8>| {
            client.send(command).expect("the server reads");
            let expected = client.read_bytes().unwrap_or_else(|e| panic!("{line}: {e}"));
            if ours != expected {
                let (ours, expected) = (quoted(&ours, 400), quoted(&expected, 400));
                differences.push(format!("{line}\n  redis {expected}\n  ours  {ours}"));
            }
        };
        clients[0].call(&["FUNCTION", "FLUSH"]);
        host.scripting.remove_libraries();
        let ours = host.load_library(code.as_bytes());
        compare(&mut clients[0], &[b"FUNCTION", b"LOAD", code.as_bytes()], ours);
        for function in functions.split_whitespace().map(str::as_bytes) {
            let ours = host.call_function(function, &KEYS, &ARGS);
            let mut command = vec![&b"FCALL"[..], function, b"2"];
            command.extend(KEYS.iter().chain(&ARGS));
            compare(&mut clients[0], &command, ours);
        }
    }
    let count = differences.len();
    assert!(count == 0, "{count} replies differ:\n{}", differences.join("\n"));
}

/// Random programs. A seed that fails is printed with its script.
#[test]
#[ignore = "needs Redis: make test-all"]
fn replies_to_random_scripts_are_equal() {
    let mut random = Random::new(support::seed());
    let scripts: Vec<String> = (0..2000).map(|_| generator::script(&mut random)).collect();
    compare(&support::redis(), &scripts);
}
