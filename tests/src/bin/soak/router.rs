//! The client of the loads that are written in Rust. It finds the primary of a key, and never repeats a command
//! that may have run.

use std::collections::btree_map::{BTreeMap, Entry};
use std::time::Duration;

use ringslot_tests::client::{Address, Client, ClientError};
use ringslot_tests::nodes::moved_to;
use ringslot_tests::reply::{Value, encode};

use crate::soak::{Outcome, Soak};

pub const SLOTS: usize = 16384;
/// The errors with which a node says that a command has not run, and may run later or elsewhere.
const NOT_NOW: &[&str] =
    &["MOVED", "TRYAGAIN", "CLUSTERDOWN", "LOADING", "READONLY", "MASTERDOWN", "NOREPLICAS", "MISCONF"];
/// The pause after a failure.
const PAUSE: Duration = Duration::from_millis(100);

pub type Args = Vec<Vec<u8>>;

/// Returns a command with these words.
pub fn command(words: &[&str]) -> Args {
    words.iter().map(|word| word.as_bytes().to_vec()).collect()
}

/// Returns the hash slot of a key.
pub fn slot_of(key: &[u8]) -> usize {
    let tag = key.iter().position(|&byte| byte == b'{').and_then(|open| {
        let rest = &key[open + 1..];
        rest.iter().position(|&byte| byte == b'}').filter(|&length| length > 0).map(|length| &rest[..length])
    });
    let step = |crc: u16, _| if crc & 0x8000 != 0 { crc << 1 ^ 0x1021 } else { crc << 1 };
    let crc = tag.unwrap_or(key).iter().fold(0, |crc, &byte| (0..8).fold(crc ^ u16::from(byte) << 8, step));
    usize::from(crc) % SLOTS
}

/// A command, or the commands of a transaction.
#[derive(Clone)]
pub struct Request {
    slot: usize,
    commands: Vec<Args>,
}

impl Request {
    /// Makes a request that goes to the primary of a key.
    pub fn at(key: &[u8], commands: Vec<Args>) -> Request {
        Request { slot: slot_of(key), commands }
    }

    /// Makes a request of a command whose first argument is its key.
    pub fn of(args: Args) -> Request {
        Request { slot: args.get(1).map_or(0, |key| slot_of(key)), commands: vec![args] }
    }
}

/// What has become of a request.
#[derive(Debug)]
pub enum Answer {
    /// The reply to its last command.
    Reply(Value),
    /// It has not run, for this reason.
    Refused(String),
    /// The connection has broken, so it may have run.
    Unknown,
}

pub struct Router<'a> {
    soak: &'a Soak<'a>,
    db: u16,
    /// The port at which each slot is tried next.
    homes: Vec<u16>,
    connections: BTreeMap<u16, Client>,
}

impl<'a> Router<'a> {
    pub fn new(soak: &'a Soak<'a>, db: u16) -> Router<'a> {
        Router { soak, db, homes: vec![soak.fleet.gateway.target(); SLOTS], connections: BTreeMap::new() }
    }

    /// Sends each request once, in one pipeline for each node. Fails if a node neither answers nor closes.
    pub fn send(&mut self, requests: &[Request]) -> Outcome<Vec<Answer>> {
        let mut by_port: BTreeMap<u16, Vec<usize>> = BTreeMap::new();
        for (index, request) in requests.iter().enumerate() {
            by_port.entry(self.homes[request.slot]).or_default().push(index);
        }
        let mut answers: Vec<Answer> = requests.iter().map(|_| Answer::Unknown).collect();
        for (port, indexes) in by_port {
            let batch: Vec<&Request> = indexes.iter().map(|&index| &requests[index]).collect();
            for (index, answer) in indexes.into_iter().zip(self.send_to(port, &batch)?) {
                answers[index] = answer;
            }
        }
        Ok(answers)
    }

    /// Sends requests that may be repeated until each has a reply, and returns these.
    pub fn insist(&mut self, requests: &[Request]) -> Outcome<Vec<Value>> {
        let mut replies: Vec<Option<Value>> = vec![None; requests.len()];
        while self.soak.goes_on() {
            let open: Vec<usize> = (0..requests.len()).filter(|&index| replies[index].is_none()).collect();
            if open.is_empty() {
                return Ok(replies.into_iter().flatten().collect());
            }
            let again: Vec<Request> = open.iter().map(|&index| requests[index].clone()).collect();
            for (index, answer) in open.into_iter().zip(self.send(&again)?) {
                match answer {
                    Answer::Reply(Value::Error(error)) => {
                        let name = String::from_utf8_lossy(&requests[index].commands[0][0]);
                        return Err(format!("{name} is answered with {error}"));
                    }
                    Answer::Reply(reply) => replies[index] = Some(reply),
                    Answer::Refused(_) | Answer::Unknown => {}
                }
            }
        }
        Err("the run has ended".into())
    }

    /// Returns the answers that have come before the connection broke.
    fn send_to(&mut self, port: u16, requests: &[&Request]) -> Outcome<Vec<Answer>> {
        let mut answers = Vec::new();
        let replies = match self.connection(port) {
            Ok(client) => exchange(client, requests),
            Err(why) => {
                self.leave(port);
                return Ok(requests.iter().map(|_| Answer::Refused(why.clone())).collect());
            }
        };
        let mut is_unfit = false;
        for (request, replies) in requests.iter().zip(replies) {
            let mut replies = match replies {
                Ok(replies) => replies,
                Err(error @ (ClientError::Timeout(_) | ClientError::Malformed(..))) => {
                    let name = String::from_utf8_lossy(&request.commands[0][0]);
                    return Err(format!("node {port} does not answer {name}: {error}"));
                }
                Err(_) => {
                    is_unfit = true;
                    break;
                }
            };
            let is_refusal = |reply: &&Value| {
                reply.is_error()
                    && NOT_NOW.iter().any(|code| reply.text().split(' ').take(8).any(|w| w == *code))
            };
            answers.push(match replies.iter().find(is_refusal) {
                Some(refusal) => {
                    match moved_to(refusal) {
                        Some(home) => self.homes[request.slot] = home,
                        None => is_unfit = true,
                    }
                    Answer::Refused(refusal.text())
                }
                None => Answer::Reply(replies.pop().expect("a request has a command")),
            });
        }
        if is_unfit {
            self.leave(port);
        }
        Ok(answers)
    }

    fn connection(&mut self, port: u16) -> Outcome<&mut Client> {
        match self.connections.entry(port) {
            Entry::Occupied(entry) => Ok(entry.into_mut()),
            Entry::Vacant(entry) => {
                let (fleet, patience) = (&self.soak.fleet, self.soak.options.patience);
                let node = fleet.node_at(port)?;
                // Writes also wait while the digests are compared.
                let client = match fleet.gateway.next_plain_port() {
                    Some(plain) => node.connect_at(&Address::Port(plain), fleet.application),
                    None => node.connect(fleet.application),
                };
                let mut client = client?.with_deadline(3 * patience);
                node.ask(&mut client, &["SELECT", &self.db.to_string()])?;
                Ok(entry.insert(client))
            }
        }
    }

    /// Closes the connection to a node, and tries its slots elsewhere after a pause.
    fn leave(&mut self, port: u16) {
        self.connections.remove(&port);
        std::thread::sleep(PAUSE);
        let fleet = &self.soak.fleet;
        let next = match self.soak.setting.is_cluster() {
            true => {
                fleet.nodes.iter().skip_while(|node| node.port != port).nth(1).unwrap_or(&fleet.nodes[0]).port
            }
            false => fleet.gateway.target(),
        };
        self.homes.iter_mut().filter(|home| **home == port).for_each(|home| *home = next);
    }
}

/// Sends a pipeline, and returns the replies of each request up to the first error of the connection.
fn exchange(client: &mut Client, requests: &[&Request]) -> Vec<Result<Vec<Value>, ClientError>> {
    let commands = requests.iter().flat_map(|request| &request.commands);
    if let Err(error) = client.send_raw(&commands.map(|args| encode(args)).collect::<Vec<_>>().concat()) {
        return vec![Err(error)];
    }
    let mut all = Vec::new();
    for request in requests {
        all.push(request.commands.iter().map(|_| client.try_read()).collect::<Result<Vec<_>, _>>());
        if all.last().is_some_and(Result::is_err) {
            break;
        }
    }
    all
}
