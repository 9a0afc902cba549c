//! Compares the data of a primary and its replica, and reads INFO.
//!
//! Values are compared by DEBUG DIGEST-VALUE, with two exceptions. Redis 7.0 writes scores with 17 digits there, and
//! 7.2 with as few as possible, so the elements of sorted sets are compared as numbers. The digest of a stream does not
//! include its groups, so XINFO GROUPS is compared as well. Left out are consumers that have read nothing, and the
//! number of entries read, which Redis does not tell its replicas.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use crate::client::Client;
use crate::program::Program;
use crate::reply::{Value, quoted};
use crate::server::{Server, Setup};
use crate::wait;

/// How long a replica may take until it has all data.
const SYNC_DEADLINE: Duration = Duration::from_secs(120);
/// How long equal data may look different: an expired key disappears on one server first.
const EQUAL_DEADLINE: Duration = Duration::from_secs(5);
/// The databases of a server with the default configuration. A cluster node has only one.
const DATABASES: usize = 16;
/// How many keys are compared in one pipeline.
const KEYS: usize = 500;

/// Returns whether Redis or Valkey may change data by this command without telling its replicas: a BITFIELD that fails
/// creates its key.
pub fn is_forgotten(args: &[Vec<u8>]) -> bool {
    args.first().is_some_and(|name| name.eq_ignore_ascii_case(b"BITFIELD"))
        && args.iter().any(|arg| arg.eq_ignore_ascii_case(b"FAIL"))
}

/// Starts a server that begins a full synchronisation at once, without waiting for more replicas.
pub fn server(program: Program, cores: usize, directives: &[(&str, &str)]) -> Server {
    let setup = Setup::of(&program).cores(cores).with("repl-diskless-sync-delay", "0");
    directives.iter().fold(setup, |setup, (name, value)| setup.with(name, value)).start()
}

/// Makes a server follow the one at this port.
#[track_caller]
pub fn follow(replica: &mut Client, port: u16) {
    assert!(!replica.call(&["REPLICAOF", "127.0.0.1", &port.to_string()]).is_error());
}

/// Returns a field of INFO, or an empty text if there is none.
#[track_caller]
pub fn info(client: &mut Client, section: &str, field: &str) -> String {
    let text = client.call(&["INFO", section]).text();
    let value = text.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    value.unwrap_or("").trim().to_string()
}

/// Returns a field of INFO that is a number.
#[track_caller]
pub fn count(client: &mut Client, section: &str, field: &str) -> u64 {
    let text = info(client, section, field);
    text.parse().unwrap_or_else(|_| panic!("{field} of INFO {section} is {text:?}"))
}

/// Returns how many keys a node has in all databases, with those that it hides from clients.
pub fn stored_keys(client: &mut Client) -> u64 {
    let text = client.call(&["INFO", "keyspace", "memory"]).text();
    let keys = |line: &str| {
        let count = line.strip_prefix("hidden_keys:").or_else(|| Some(line.split_once(":keys=")?.1))?;
        count.split(',').next()?.parse::<u64>().ok()
    };
    text.lines().filter_map(keys).sum()
}

/// Waits until a replica's link is up and the replica has applied everything that its primary has sent.
#[track_caller]
pub fn wait_in_sync(primary: &mut Client, replica: &mut Client) {
    wait::until_ok("the replica has everything", SYNC_DEADLINE, || {
        let link = info(replica, "replication", "master_link_status");
        let theirs = info(replica, "replication", "slave_repl_offset");
        let ours = info(primary, "replication", "master_repl_offset");
        match link == "up" && theirs == ours {
            true => Ok(()),
            false => Err(format!("link {link:?}, offset {theirs} of {ours}")),
        }
    });
}

/// The stream that a primary sends to a replica after the snapshot, command by command.
#[derive(Debug)]
pub struct Stream(BufReader<TcpStream>);

impl Stream {
    /// Asks for a full synchronisation with SYNC, as the oldest replicas do, and skips the snapshot.
    pub fn attach(port: u16) -> Stream {
        let socket = TcpStream::connect(("127.0.0.1", port)).expect("the primary listens");
        socket.set_read_timeout(Some(SYNC_DEADLINE)).expect("a deadline");
        (&socket).write_all(b"SYNC\r\n").expect("it reads");
        let mut stream = Stream(BufReader::new(socket));
        // Empty lines keep the connection while the primary writes its keys.
        let length =
            std::iter::repeat_with(|| stream.line()).find(|line| !line.is_empty()).expect("a length");
        stream.bytes(length.strip_prefix('$').and_then(|n| n.parse().ok()).expect("a length"));
        stream
    }

    /// Returns the next command, with blanks between its arguments.
    #[track_caller]
    pub fn next_command(&mut self) -> String {
        let count = |line: String| -> usize {
            line.get(1..).and_then(|n| n.parse().ok()).unwrap_or_else(|| panic!("{line:?} is no length"))
        };
        let many = count(self.line());
        let args = (0..many).map(|_| {
            let length = count(self.line());
            let arg = self.bytes(length + 2);
            String::from_utf8_lossy(&arg[..length]).into_owned()
        });
        args.collect::<Vec<_>>().join(" ")
    }

    #[track_caller]
    fn line(&mut self) -> String {
        let mut line = String::new();
        self.0.read_line(&mut line).expect("the primary speaks");
        line.trim_end().to_string()
    }

    #[track_caller]
    fn bytes(&mut self, length: usize) -> Vec<u8> {
        let mut bytes = vec![0; length];
        self.0.read_exact(&mut bytes).expect("the primary speaks");
        bytes
    }
}

/// A key that is not the same on both servers.
#[derive(Debug)]
pub struct Difference {
    /// The name of the key.
    pub key: Vec<u8>,
    /// The values of the key on both servers.
    pub what: String,
}

/// Returns the keys whose values or expiry times differ, even after [`EQUAL_DEADLINE`].
pub fn differences(one: &mut Client, other: &mut Client) -> Vec<Difference> {
    let mut found = Vec::new();
    wait::until(EQUAL_DEADLINE, || {
        found = differences_now(one, other);
        found.is_empty().then_some(())
    });
    found
}

fn differences_now(one: &mut Client, other: &mut Client) -> Vec<Difference> {
    let mut found = Vec::new();
    let is_in_cluster = info(one, "cluster", "cluster_enabled") == "1";
    if is_in_cluster {
        one.call(&["READONLY"]).ok();
        other.call(&["READONLY"]).ok();
    }
    for db in 0..if is_in_cluster { crate::nodes::databases(one) } else { DATABASES } {
        let keys = |client: &mut Client| -> BTreeSet<Vec<u8>> {
            client.call(&["SELECT", &db.to_string()]).ok();
            client.call(&["KEYS", "*"]).items().iter().map(|key| key.bytes().to_vec()).collect()
        };
        let (here, there) = (keys(one), keys(other));
        for key in here.symmetric_difference(&there) {
            let side = if here.contains(key) { "first" } else { "second" };
            found.push(Difference { key: key.clone(), what: format!("db {db}: only on the {side}") });
        }
        let common: Vec<&Vec<u8>> = here.intersection(&there).collect();
        for keys in common.chunks(KEYS) {
            let (here, there) = (facts(one, keys), facts(other, keys));
            for ((key, here), there) in keys.iter().zip(here).zip(there) {
                if here != there {
                    let (one, other) = (text(one, key), text(other, key));
                    let what = format!("db {db}: {here}{one} and {there}{other}");
                    found.push(Difference { key: key.to_vec(), what });
                }
            }
        }
    }
    found
}

/// Returns a text for each key that describes its type, value and expiry.
fn facts(client: &mut Client, keys: &[&Vec<u8>]) -> Vec<String> {
    let questions = keys.iter().flat_map(|key| [vec![&b"TYPE"[..], key], vec![b"PEXPIRETIME", key]]);
    let answers = client.pipeline(&questions.collect::<Vec<_>>());
    // One command has all keys: it visits every core, and waits for all commands that it meets there.
    let mut digest: Vec<&[u8]> = vec![b"DEBUG", b"DIGEST-VALUE"];
    digest.extend(keys.iter().map(|key| &key[..]));
    let digests = client.call(&digest);
    let mut facts = Vec::new();
    for ((key, answers), digest) in keys.iter().zip(answers.chunks(2)).zip(digests.items()) {
        let [kind, expiry] = answers else { unreachable!("each question is answered") };
        let (kind, digest) = (kind.text(), digest.text());
        let more = match &*kind {
            "zset" => client.call(&[&b"ZRANGE"[..], key, b"0", b"-1", b"WITHSCORES"]),
            "stream" => client.call(&[&b"XINFO"[..], b"GROUPS", key]),
            _ => Value::Null,
        };
        let value = match &*kind {
            // The key was replaced meanwhile, and the last writes may still be on their way.
            _ if more.is_error() => more.text(),
            "zset" => scores(&more),
            "stream" => {
                let groups: Vec<String> = more.items().iter().map(group).collect();
                let stream = client.call(&[&b"XINFO"[..], b"STREAM", key]);
                format!("{digest} {} {}", counters(&stream), groups.join(" "))
            }
            _ => digest,
        };
        facts.push(format!("{kind} {value} until {expiry:?}"));
    }
    facts
}

/// Returns the value of a string, or an empty text for other types.
fn text(client: &mut Client, key: &[u8]) -> String {
    match client.call(&[&b"GET"[..], key]) {
        value if value.is_error() => String::new(),
        value => format!(" ({})", quoted(value.text().as_bytes(), 100)),
    }
}

/// Returns the counters of a stream.
fn counters(fields: &Value) -> String {
    if fields.is_error() {
        return fields.text();
    }
    let known = ["last-generated-id", "max-deleted-entry-id", "entries-added"];
    let pairs = fields.items().chunks(2).filter(|pair| known.contains(&&*pair[0].text()));
    pairs.map(|pair| pair[1].text()).collect::<Vec<_>>().join(",")
}

/// Returns a group's name, pending entries and last id.
fn group(fields: &Value) -> String {
    let known = fields.items().chunks(2).take(4).filter(|pair| pair[0].text() != "consumers");
    known.map(|pair| pair[1].text()).collect::<Vec<_>>().join(",")
}

/// Returns the members and scores of a sorted set, with the scores as Rust writes them.
fn scores(range: &Value) -> String {
    let elements: Vec<String> = range
        .items()
        .chunks(2)
        .map(|pair| {
            let score: f64 = pair[1].text().parse().expect("a score is a number");
            format!("{}={score}", quoted(pair[0].bytes(), 40))
        })
        .collect();
    elements.join(" ")
}
