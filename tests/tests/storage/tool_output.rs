//! Names and errors from servers and files neither steer the terminal nor begin a line in the output of a tool.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::thread;

use ringslot_tests::server::TempDir;
use ringslot_tests::tools::{Answer, run};

use super::restore::{address, back_up, ours, restore, text};

/// This clears the screen in two ways, turns the direction of the text, and begins a line.
const NAME: &str = "a\x1b[2J\u{9b}2J\u{202e}\rb\nforged";

#[track_caller]
fn assert_escaped(said: &str) {
    assert!(said.contains(r"a\x1b[2J"), "{said:?}");
    assert!(!said.contains(['\x1b', '\u{9b}', '\u{202e}', '\r']) && !said.contains("\nforged"), "{said:?}");
}

/// Starts a server that has one reply for all commands, and returns its address.
fn answering(reply: String) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let reply = reply.clone();
            thread::spawn(move || {
                let commands = BufReader::new(&socket)
                    .lines()
                    .map_while(Result::ok)
                    .filter(|line| line.starts_with('*'));
                commands.for_each(|_| drop((&socket).write_all(reply.as_bytes())));
            });
        }
    });
    address
}

/// Returns a string of an RDB file.
fn string(text: &str) -> Vec<u8> {
    [&[text.len() as u8], text.as_bytes()].concat()
}

#[test]
fn the_names_of_keys_and_indexes_are_escaped() {
    let (from, to) = (ours(&[]), ours(&[("databases", "1")]));
    let mut client = from.client();
    client.call(&["FT.CREATE", NAME, "SCHEMA", "f", "TAG"]).ok();
    client.call(&["SELECT", "2"]).ok();
    client.call(&["HSETEX", NAME, "EX", "9999", "FIELDS", "1", "f", "v"]);
    let (backup, file) = (back_up(&from), from.dir().join("exported"));
    assert_escaped(&restore(&backup, &to, &[]).1);
    assert_escaped(&run(&["check", text(&backup.path().join("backup"))]).text);
    assert_escaped(
        &run(&["export", "--from", &address(&from), "--to", text(&file), "--rdb-version", "11"]).text,
    );
    let [from, to] = [&from, &to].map(|node| format!("redis://{}", address(node)));
    assert_escaped(&run(&["mirror", "--compare", "--from", &from, "--to", &to]).text);
}

#[test]
fn what_files_tell_is_escaped() {
    let (node, directory, name) = (ours(&[]), TempDir::new("names"), string(NAME));
    let file = directory.path().join("dump.rdb");
    let write = |items: &[&[u8]]| {
        let bytes = [b"REDIS0011", &items.concat()[..], b"\xff\0\0\0\0\0\0\0\0"].concat();
        fs::write(&file, bytes).expect("our own directory");
    };
    write(&[b"\xfa", &string("redis-ver"), &name]);
    assert_escaped(&run(&["check", text(&file)]).text);
    // A library, a value of a module, and a set with one member twice.
    let library = string(&format!("#!lua name={NAME}"));
    for items in [
        [&b"\xf5"[..], &library, b""],
        [b"\x07", &name, b"\x81\0\x01\x02\x03\x04\x05\x06\x07\0"],
        [b"\x02", &name, b"\x02\x01a\x01a"],
    ] {
        write(&items);
        assert_escaped(&run(&["check", text(&file)]).text);
        assert_escaped(&run(&["restore", "--from", text(&file), "--to", &address(&node)]).text);
    }
}

#[test]
fn what_servers_answer_is_escaped() {
    let (name, directory) = (NAME.lines().next().expect("a line"), TempDir::new("names"));
    let (at, file) = (answering(format!("-ERR {name}\r\n")), directory.path().join("file"));
    let file = text(&file);
    for line in [
        format!("export --from {at} --to {file}"),
        format!("backup --from {at} --to {file}"),
        format!("status --cluster {at}"),
        format!("drain {at}"),
        format!("mirror --compare --from redis://{at} --to redis://{at}"),
    ] {
        let Answer { code, text } = run(&line.split(' ').collect::<Vec<_>>());
        assert!(
            code != 0 && text.contains("2J") && !text.contains(['\x1b', '\u{9b}', '\u{202e}', '\r']),
            "{line}: {text:?}"
        );
    }
    let info = format!("redis_version:{name}\r\nrole:master\r\ncluster_enabled:0\r\n");
    let at = answering(format!("${}\r\n{info}\r\n", info.len()));
    assert_escaped(&run(&["status", "--no-wait", "--cluster", &at]).text);
}
