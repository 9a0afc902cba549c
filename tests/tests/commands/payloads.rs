//! Tests payloads of DUMP between Redis and Ringslot in both directions, and payloads with wrong bytes.
//!
//! ```text
//!     reference --DUMP--> subject                  the same digest on both
//!     subject --DUMP--> reference                  the same digest, encoding and consumer groups as in the beginning
//!     subject --DUMP--> reference --DUMP--> subject    the same, for values that the subject has made
//! ```
//!
//! Digests come from DEBUG DIGEST-VALUE. Redis 7.0 writes scores with 17 digits there, and 7.2 with as few as possible.
//! So the tests use only scores for which both are equal.

use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::random::Random;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::values::{Args, args, make};
use ringslot_tests::wait;
use ringslot_tests::with_peers;
use std::ops::Range;
use std::time::Duration;

const VALUES: usize = 2_000;
const MUTATED: usize = 10_000;
/// Longer payloads are not changed, because most of their bytes are similar.
const MUTATED_MAX: usize = 2_000;
/// How long fields may take to expire on both servers.
const PATIENCE: Duration = Duration::from_secs(30);

fn server(program: &Program, cores: usize) -> Server {
    Setup::of(program).cores(cores).with("enable-debug-command", "yes").start()
}

fn run(client: &mut Client, commands: &[Args]) {
    for (command, reply) in commands.iter().zip(client.pipeline(commands)) {
        assert!(!reply.is_error(), "{}: {reply:?}", String::from_utf8_lossy(&command[0]));
    }
}

fn dump(client: &mut Client, key: &str) -> Vec<u8> {
    match client.call(&["DUMP", key]) {
        Value::Bulk(payload) => payload,
        other => panic!("DUMP {key}: {other:?}"),
    }
}

fn restore(client: &mut Client, key: &str, payload: &[u8]) -> Value {
    client.call(&[b"RESTORE", key.as_bytes(), b"0", payload, b"REPLACE"])
}

fn digest(client: &mut Client, key: &str) -> String {
    client.call(&["DEBUG", "DIGEST-VALUE", key]).items()[0].text()
}

/// Returns the text of a reply to XINFO without the times at which consumers were active. Our payloads have the format of
/// Redis 7.0, which has no place for them.
fn without_active_times(reply: &Value) -> String {
    let Value::Array(items) = reply else { return format!("{reply:?}") };
    let name = Value::Bulk(b"active-time".to_vec());
    let kept = items.iter().enumerate().filter(|(at, _)| *at == 0 || items[at - 1] != name);
    format!("[{}]", kept.map(|(_, item)| without_active_times(item)).collect::<Vec<_>>().join(" "))
}

/// Returns the encoding and the consumer groups of a key, which the digest does not include.
fn inside(client: &mut Client, key: &str) -> (String, String) {
    let groups = client.call(&["XINFO", "STREAM", key, "FULL", "COUNT", "0"]);
    let groups = if groups.is_error() { String::new() } else { without_active_times(&groups) };
    // A short string that was changed in place has the encoding `raw`. After RESTORE it is `embstr`.
    (client.call(&["OBJECT", "ENCODING", key]).text().replace("raw", "embstr"), groups)
}

/// Sends the value of each seed in both directions.
fn there_and_back(peer: &Program, cores: usize, seeds: Range<usize>) {
    let (ours, theirs) = (server(&Program::subject(), cores), server(peer, 1));
    let (mut ours, mut theirs) = (ours.client(), theirs.client());
    if cores == 2 {
        // With this setting, long elements have quicklist nodes of their own. By default only elements of a
        // gigabyte do.
        for client in [&mut ours, &mut theirs] {
            client.call(&["DEBUG", "QUICKLIST-PACKED-THRESHOLD", "200b"]).ok();
        }
    }
    for seed in seeds {
        let mut random = Random::new((cores * VALUES + seed) as u64);
        let commands = make(&mut random, "k");
        let what = String::from_utf8_lossy(&commands[0][0]).into_owned();

        // The value goes from Redis to Ringslot and back.
        run(&mut theirs, &commands);
        let (made, payload) = (digest(&mut theirs, "k"), dump(&mut theirs, "k"));
        // A decoded value has no history: a hash table that was made for more elements becomes compact.
        restore(&mut theirs, "k", &payload).ok();
        let kept = inside(&mut theirs, "k");
        restore(&mut ours, "k", &payload).ok();
        assert_eq!(digest(&mut ours, "k"), made, "{what} of seed {seed} came here");
        restore(&mut theirs, "k", &dump(&mut ours, "k")).ok();
        assert_eq!(digest(&mut theirs, "k"), made, "{what} of seed {seed} came back");
        assert_eq!(inside(&mut theirs, "k"), kept, "{what} of seed {seed} came back");

        // DEBUG RELOAD encodes and decodes the value with Ringslot's own code.
        ours.call(&["DEBUG", "RELOAD"]).ok();
        assert_eq!(digest(&mut ours, "k"), made, "{what} of seed {seed} was reloaded");

        // The value is made in Ringslot, goes to Redis, and comes back.
        ours.call(&["FLUSHALL"]).ok();
        run(&mut ours, &commands);
        assert_eq!(digest(&mut ours, "k"), made, "{what} of seed {seed} was made here");
        // Here, too, the encoding to compare with is that of a decoded value.
        ours.call(&["DEBUG", "RELOAD"]).ok();
        let kept = inside(&mut ours, "k");
        restore(&mut theirs, "k", &dump(&mut ours, "k")).ok();
        assert_eq!(digest(&mut theirs, "k"), made, "{what} of seed {seed} went there");
        restore(&mut ours, "k", &dump(&mut theirs, "k")).ok();
        assert_eq!(digest(&mut ours, "k"), made, "{what} of seed {seed} came home");
        if what != "XADD" {
            // Payloads of 7.0 do not have the times at which consumers were active.
            assert_eq!(inside(&mut ours, "k"), kept, "{what} of seed {seed} came home");
        }
        theirs.call(&["FLUSHALL"]).ok();
        ours.call(&["FLUSHALL"]).ok();
    }
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn values_go_there_and_back_on_one_core() {
    there_and_back(&Program::reference(), 1, 0..VALUES / 4);
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn more_values_go_there_and_back_on_one_core() {
    there_and_back(&Program::reference(), 1, VALUES / 4..VALUES / 2);
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn values_go_there_and_back_on_two_cores() {
    there_and_back(&Program::reference(), 2, 0..VALUES / 4);
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn more_values_go_there_and_back_on_two_cores() {
    there_and_back(&Program::reference(), 2, VALUES / 4..VALUES / 2);
}

with_peers!(some_values_go_there_and_back);
fn some_values_go_there_and_back(peer: &Program) {
    // Seed 789 makes a set whose encoding depends on its history.
    there_and_back(peer, 2, 700..850);
}

/// Returns the CRC-64 of a payload, computed bit by bit. The code is slow, and independent of that of the servers.
fn checksum(bytes: &[u8]) -> u64 {
    const POLYNOMIAL: u64 = 0x95ac_9329_ac4b_c9b5;
    bytes.iter().fold(0, |crc, &byte| {
        (0..8).fold(crc ^ u64::from(byte), |crc, _| crc >> 1 ^ if crc & 1 == 1 { POLYNOMIAL } else { 0 })
    })
}

/// Changes some bytes of a payload, and corrects its checksum.
fn mutated(random: &mut Random, payload: &[u8]) -> Vec<u8> {
    const FOOTER: usize = 10;
    let mut body = payload[..payload.len() - FOOTER].to_vec();
    for _ in 0..1 + random.below(4) {
        let at = random.below(body.len());
        match random.below(6) {
            0 => body[at] ^= 1 << random.below(8),
            1 => body[at] = random.next_u64() as u8,
            2 => body[at] = *random.pick(&[0, 1, 0x7F, 0x80, 0xC0, 0xC3, 0xFE, 0xFF]),
            3 => body.insert(at, random.next_u64() as u8),
            4 if body.len() > 2 => drop(body.remove(at)),
            _ if body.len() > 4 && random.one_in(4) => body.truncate(at.max(1)),
            _ => body[0] = random.below(26) as u8,
        }
    }
    body.extend_from_slice(&[11, 0]);
    let checksum = checksum(&body);
    body.extend_from_slice(&checksum.to_le_bytes());
    body
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn wrong_bytes_are_refused_or_harmless() {
    let (ours, theirs) = (server(&Program::subject(), 1), server(&Program::reference(), 1));
    let (mut ours, mut theirs) = (ours.client(), theirs.client());
    let mut random = Random::new(64);
    let mut payloads = Vec::new();
    while payloads.len() < 300 {
        run(&mut theirs, &make(&mut random, "k"));
        payloads.push(dump(&mut theirs, "k"));
        payloads.retain(|payload| payload.len() <= MUTATED_MAX);
        theirs.call(&["DEL", "k"]);
    }
    // Ringslot has two more encodings.
    for fields in [10, 600] {
        let pairs = (0..fields).flat_map(|i| [i.to_string().into_bytes(), b"value".to_vec()]);
        run(&mut ours, &[args("HSET k").into_iter().chain(pairs).collect()]);
        run(&mut ours, &[args("HSET k f v"), args("HPEXPIREAT k 4102444800000 FIELDS 1 f")]);
        payloads.extend(std::iter::repeat_n(dump(&mut ours, "k"), 10));
    }
    let payload = &payloads[0];
    let (summed, sum) = payload.split_last_chunk().expect("a footer");
    assert_eq!(checksum(summed), u64::from_le_bytes(*sum), "the checksum is Redis's");

    let mut accepted = 0;
    for _ in 0..MUTATED {
        let index = random.below(payloads.len());
        let payload = mutated(&mut random, &payloads[index]);
        let reply = restore(&mut ours, "k", &payload);
        if reply.is_error() {
            assert!(reply.text().starts_with("ERR Bad data format"), "{}", reply.text());
            continue;
        }
        accepted += 1;
        // If RESTORE accepts the bytes, all commands have to work on the value. Its fields may expire at this moment.
        // With the last field the key disappears, and COPY cannot replace an older copy.
        let shown = payload.escape_ascii();
        ours.call(&["DEL", "again", "copy"]);
        let Value::Bulk(again) = ours.call(&["DUMP", "k"]) else { continue };
        restore(&mut ours, "again", &again).ok();
        let same = |client: &mut Client, key| (digest(client, key) == digest(client, "k")).then_some(());
        wait::until(PATIENCE, || same(&mut ours, "again"))
            .unwrap_or_else(|| panic!("restored again: {shown}"));
        ours.call(&["DEBUG", "OBJECT", "k"]);
        ours.call(&["COPY", "k", "copy", "REPLACE"]);
        wait::until(PATIENCE, || same(&mut ours, "copy")).unwrap_or_else(|| panic!("copied: {shown}"));
    }
    println!("{accepted} of {MUTATED} were values");
    assert!(accepted > 100, "only {accepted} of the mutated payloads were values");
    ours.call(&["DEBUG", "RELOAD"]).ok();
    assert_eq!(ours.call(&["PING"]).text(), "PONG");
}
