//! Tests the backups that `redis-cli --rdb` takes.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use ringslot_tests::program::Program;
use ringslot_tests::replicas::server;
use ringslot_tests::server::Server;
use ringslot_tests::tools::{run, run_ok};
use ringslot_tests::with_peers;

const EXPIRY: [&str; 5] = ["HPEXPIRETIME", "tokens", "FIELDS", "1", "a"];
const IDEMPOTENT: [&str; 8] = ["XADD", "stream", "IDMP", "producer", "1", "*", "f", "v"];

fn source(format: &str) -> Server {
    let node = server(Program::subject(), 2, &[("snapshot-format", format)]);
    assert_eq!(node.client().call(&["HSETEX", "tokens", "EX", "9999", "FIELDS", "1", "a", "1"]).integer(), 1);
    node
}

/// Returns what `redis-cli --rdb -` prints after these options of REPLCONF: the snapshot and its end mark.
fn piped(node: &Server, options: &str) -> Vec<u8> {
    let socket = TcpStream::connect(("127.0.0.1", node.port())).expect("the node listens");
    socket.set_read_timeout(Some(Duration::from_secs(60))).expect("a deadline");
    let mut reader = BufReader::new(&socket);
    let mut ask = |command: &str| {
        write!(&socket, "{command}\r\n").expect("the node reads");
        (&mut reader)
            .lines()
            .map(|line| line.expect("a line"))
            .find(|line| !line.is_empty())
            .expect("a reply")
    };
    assert_eq!(ask(&format!("REPLCONF {options}")), "+OK");
    let mark = ask("SYNC").replace("$EOF:", "");
    let (mut file, mut bytes) = (Vec::new(), reader.bytes());
    while !file.ends_with(mark.as_bytes()) {
        file.push(bytes.next().expect("the mark comes").expect("a byte"));
    }
    file
}

fn started_with(program: &Program, file: &[u8]) -> Server {
    let stopped = server(program.clone(), 1, &[]).stop();
    fs::write(stopped.dir().join("dump.rdb"), file).expect("our own directory");
    stopped.start_again()
}

#[test]
fn a_piped_backup_has_everything_and_is_loaded_checked_and_restored() {
    let from = source("native");
    let (id, path) = (from.client().call(&IDEMPOTENT), from.dir().join("piped.rdb").display().to_string());
    // Before 6.2, redis-cli does not say that it wants only the snapshot.
    for options in ["capa eof rdb-only 1", "capa eof"] {
        let (file, restored) = (piped(&from, options), server(Program::subject(), 1, &[]));
        fs::write(&path, &file).expect("our own directory");
        assert!(run_ok(&["check", &path]).contains("piped.rdb: RDB file of version 11"));
        run_ok(&["restore", "--from", &path, "--to", &format!("127.0.0.1:{}", restored.port())]);
        for node in [restored, started_with(&Program::subject(), &file)] {
            assert_eq!(node.client().call(&EXPIRY), from.client().call(&EXPIRY), "{options}");
            assert_eq!(node.client().call(&IDEMPOTENT), id, "{options}");
        }
    }
}

#[test]
fn an_end_mark_hides_no_damage_and_a_compressed_file_is_not_called_damaged() {
    let node = source("rdb");
    let (file, path) =
        (piped(&node, "capa eof rdb-only 1"), node.dir().join("piped.rdb").display().to_string());
    let mut wrong_checksum = file.clone();
    wrong_checksum[file.len() - 41] ^= 1;
    for (bytes, code, told) in [
        (wrong_checksum, 1, "damaged"),
        ([&file[..], b"0"].concat(), 1, "more bytes follow"),
        (b"\x1f\x8b\x08\0\0\0".to_vec(), 2, "gzip -d"),
    ] {
        fs::write(&path, bytes).expect("our own directory");
        assert_eq!(run(&["check", &path]).code, code, "{told}");
        let refused =
            run(&["restore", "--merge", "--from", &path, "--to", &format!("127.0.0.1:{}", node.port())]);
        assert!(refused.code == 1 && refused.text.contains(told), "{refused:?}");
    }
}

with_peers!(a_peer_loads_the_backup_of_its_own_cli: valkey, redis_8);
fn a_peer_loads_the_backup_of_its_own_cli(peer: &Program) {
    let from = source(if peer.is_valkey() { "valkey" } else { "rdb" });
    let mut cli = Command::new(peer.path.with_file_name("redis-cli"));
    let output = cli.args(["-p", &from.port().to_string(), "--rdb", "-"]).output().expect("the peer has it");
    assert!(output.status.success(), "{output:?}");
    assert_eq!(started_with(peer, &output.stdout).client().call(&EXPIRY), from.client().call(&EXPIRY));
}
