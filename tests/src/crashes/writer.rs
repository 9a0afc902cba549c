//! A client that writes random changes until its node ends, and keeps account of them.

use super::account::{Form, Write};
use super::data::Change;
use super::now_ms;
use crate::client::{Address, Client, ClientError};
use crate::random::Random;
use crate::reply::{Value, encode};
use std::sync::{PoisonError, RwLock};

/// Keys of each type. There are few, so that most writes change a key that exists.
const KEYS: usize = 12;
/// One change in so many has a value that is longer than a frame of the journal can be.
const LONG_ONE_IN: usize = 600;
/// The bytes of the longest value.
const LONGEST: usize = 1_500_000;
/// Runs the commands in ARGV. Each has the number of its arguments before it.
const SCRIPT: &str = "local at = 1 while at <= #ARGV do local count = tonumber(ARGV[at]) \
    redis.call(unpack(ARGV, at + 1, at + count)) at = at + count + 1 end return 'OK'";

/// The times at which FLUSHALL was sent and acknowledged, unix milliseconds. A client has the lock while it writes, so no
/// write overlaps a FLUSHALL.
pub type Flushes = RwLock<Vec<(u64, Option<u64>)>>;

/// What a client has done until its node ended.
#[derive(Debug, Default)]
pub struct History {
    /// All that was sent, in this order.
    pub writes: Vec<Write>,
    /// A reply that no write should get.
    pub complaint: Option<String>,
}

/// Writes to the database `db` of the node at `port` until the node ends.
pub fn write_until_end(port: u16, db: usize, random: &mut Random, flushes: &Flushes) -> History {
    let mut history = History::default();
    let mut flushes_seen = 0;
    let result = write(port, db, random, flushes, &mut flushes_seen, &mut history);
    let flushes = flushes.read().unwrap_or_else(PoisonError::into_inner);
    note_flushes(&flushes, &mut flushes_seen, &mut history);
    match result {
        Err(ClientError::Closed(_) | ClientError::Io(_)) | Ok(()) => {}
        Err(error) => history.complaint = Some(error.to_string()),
    }
    history
}

fn write(
    port: u16,
    db: usize,
    random: &mut Random,
    flushes: &Flushes,
    flushes_seen: &mut usize,
    history: &mut History,
) -> Result<(), ClientError> {
    let mut client = Client::connect(&Address::Port(port)).map_err(|error| ClientError::Io(error.kind()))?;
    client.try_call(&["SELECT", &db.to_string()])?;
    loop {
        let flushes = flushes.read().unwrap_or_else(PoisonError::into_inner);
        note_flushes(&flushes, flushes_seen, history);
        let write = random_write(random);
        let (bytes, replies) = encoded(&write);
        history.writes.push(write);
        client.send_raw(&bytes)?;
        for _ in 0..replies {
            let reply = client.try_read()?;
            if let Some(error) = error_in(&reply) {
                history.complaint = Some(format!("{error}, to {:?}", history.writes.last()));
                return Ok(());
            }
        }
        if let Some(write) = history.writes.last_mut() {
            write.acknowledged_ms = Some(now_ms());
        }
    }
}

fn note_flushes(flushes: &[(u64, Option<u64>)], seen: &mut usize, history: &mut History) {
    for &(sent_ms, acknowledged_ms) in &flushes[*seen..] {
        history.writes.push(Write::flush(sent_ms, acknowledged_ms));
    }
    *seen = flushes.len();
}

fn error_in(reply: &Value) -> Option<&str> {
    match reply {
        Value::Error(text) => Some(text),
        Value::Array(items) => items.iter().find_map(error_in),
        _ => None,
    }
}

/// Returns the bytes that make a write, and the number of replies.
fn encoded(write: &Write) -> (Vec<u8>, usize) {
    let commands: Vec<Vec<String>> = write.changes.iter().map(|(key, change)| change.command(key)).collect();
    let joined: Vec<u8> = commands.iter().flat_map(|command| encode(command)).collect();
    match write.form {
        Form::Single | Form::Pipeline | Form::Flush => (joined, commands.len()),
        Form::Mset => {
            let pairs = commands.iter().flat_map(|command| command[1..3].iter().map(String::as_str));
            (encode(&["MSET"].into_iter().chain(pairs).collect::<Vec<_>>()), 1)
        }
        Form::Transaction => ([encode(&["MULTI"]), joined, encode(&["EXEC"])].concat(), commands.len() + 2),
        Form::Script => {
            let mut args = vec!["EVAL".to_string(), SCRIPT.into(), commands.len().to_string()];
            args.extend(write.changes.iter().map(|(key, _)| key.clone()));
            for command in commands {
                args.push(command.len().to_string());
                args.extend(command);
            }
            (encode(&args), 1)
        }
    }
}

fn random_write(random: &mut Random) -> Write {
    let now_ms = now_ms();
    let (form, count) = match random.below(10) {
        0..=4 => (Form::Single, 1),
        5 | 6 => (Form::Pipeline, 2 + random.below(15)),
        7 => (Form::Mset, 2 + random.below(4)),
        8 => (Form::Transaction, 1 + random.below(5)),
        _ => (Form::Script, 1 + random.below(5)),
    };
    let mut changes: Vec<(String, Change)> = Vec::new();
    while changes.len() < count {
        let (key, change) = match form {
            Form::Mset => (format!("s{}", random.below(KEYS)), Change::Set(text(random), None)),
            _ => random_change(random, now_ms),
        };
        if changes.iter().all(|(other, _)| *other != key) {
            changes.push((key, change));
        }
    }
    Write { form, changes, sent_ms: now_ms, acknowledged_ms: None }
}

/// Returns a key and a change of it.
fn random_change(random: &mut Random, now_ms: u64) -> (String, Change) {
    let soon_ms = now_ms + 50 + random.below(4000) as u64;
    let late_ms = now_ms + 1_000_000 + random.below(1_000_000) as u64;
    let kind = *random.pick(b"sssnnlllhhmzxb");
    let key = format!("{}{}", char::from(kind), random.below(KEYS));
    if kind == b'b' {
        // A key that expires soon is written once: later writes would depend on the moment at which they run.
        return (format!("b{}", random.next_u64()), Change::Set(text(random), Some(soon_ms)));
    }
    let change = match (random.below(24), kind) {
        (0, _) => Change::Delete,
        // The expiry of a hash could not be known if all its fields expired before.
        (1, b's' | b'n' | b'l' | b'm' | b'z' | b'x') => Change::ExpireAt(late_ms),
        (2, b's' | b'n' | b'l' | b'm' | b'z' | b'x') => Change::ExpireIn(1000 + random.below(1000) as u64),
        (3, _) => Change::Persist,
        (4, b's') => Change::Set(text(random), Some(late_ms)),
        (_, b's') => Change::Set(text(random), None),
        (_, b'n') => Change::Increment(random.below(100) as i64 - 20),
        (4..=10, b'l') => Change::Pop,
        (_, b'l') => Change::Push(text(random)),
        (4..=8, b'h') => Change::Field(format!("b{}", random.next_u64()), text(random), Some(soon_ms)),
        (9, b'h') => Change::Field(format!("f{}", random.below(20)), text(random), Some(late_ms)),
        (_, b'h') => Change::Field(format!("f{}", random.below(20)), text(random), None),
        (_, b'm') => Change::Member(random.below(100).to_string()),
        (_, b'z') => Change::Score(random.below(100).to_string(), random.below(1000) as i64),
        _ => Change::Append(text(random)),
    };
    (key, change)
}

/// Returns a new text, which is short most of the time.
fn text(random: &mut Random) -> String {
    let text = format!("{:x}", random.next_u64());
    match random.one_in(LONG_ONE_IN) {
        true => text.repeat(1 + random.below(LONGEST) / text.len()),
        false => text,
    }
}
