//! Clients that append and read, and keep account of all that they are told.

use super::hosts::{NODES, RECOVERY, call, connect, node_at};
use crate::client::Client;
use crate::random::Random;
use crate::reply::{Value, encode};
use crate::wait;
use history_check::{Event, Token, Told, Verdict};
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// The number of hash tags, and so of slots with keys.
pub const TAGS: usize = 18;
/// The pause of a client after each request.
const PAUSE: Duration = Duration::from_millis(15);

/// What all clients share.
pub struct Account {
    start: Instant,
    last_token: AtomicU32,
    /// Opens a connection to a node, or to what stands before all of them.
    pub connect: fn(usize) -> Result<Client, String>,
    /// A part of each key's name. It changes with each failover, so that values stay short.
    pub round: AtomicU32,
    /// Tells the clients to end.
    pub is_closed: AtomicBool,
    /// The history of each key, with times in microseconds.
    pub events: Mutex<BTreeMap<String, Vec<Event>>>,
}

impl Account {
    pub fn new() -> Account {
        let (last_token, round, is_closed, events) = Default::default();
        Account { start: Instant::now(), last_token, connect, round, is_closed, events }
    }

    pub fn now_us(&self) -> u64 {
        self.start.elapsed().as_micros() as u64
    }

    /// Reads the last value of each key from one of so many nodes, and judges its history.
    pub fn judge(&self, nodes: usize) -> Verdict {
        let mut verdict = Verdict::default();
        for (key, events) in self.events.lock().expect("no client has panicked").iter() {
            let last = wait::until_ok("a node serves the key", RECOVERY, || {
                (0..nodes).find_map(|node| call(node, &["GET", key]).ok()).ok_or_else(|| key.clone())
            });
            verdict.judge(key, events, Some(&last.text()));
        }
        let Verdict { acknowledged, reads, unknown, lost, taken_back, stale, wrong } = &verdict;
        println!(
            "{acknowledged} writes acknowledged, {} lost, {} wrong, {unknown} without a reply; {reads} reads, {} stale, {} taken back",
            lost.len(),
            wrong.len(),
            stale.len(),
            taken_back.len()
        );
        verdict
    }

    /// Returns the present key of a hash tag.
    pub fn key(&self, tag: usize) -> String {
        format!("{{{tag}}}{}", self.round.load(Relaxed))
    }
}

/// Ends the clients when it is dropped, also after a panic.
pub struct Closer<'a>(pub &'a Account);

impl Drop for Closer<'_> {
    fn drop(&mut self) {
        self.0.is_closed.store(true, Relaxed);
    }
}

/// Commands that were sent, each with its key and, if it writes, its token.
pub struct Sent {
    node: usize,
    at_us: u64,
    commands: Vec<(String, Option<Token>)>,
}

/// A client with a connection to each node.
pub struct Clerk<'a> {
    account: &'a Account,
    connections: [Option<Client>; NODES],
}

impl<'a> Clerk<'a> {
    pub fn new(account: &'a Account) -> Clerk<'a> {
        Clerk { account, connections: Default::default() }
    }

    /// Sends a pipeline. Each command has a hash tag, and is an APPEND or else a GET.
    pub fn send(&mut self, node: usize, commands: &[(usize, bool)]) -> Sent {
        let token = || Token(self.account.last_token.fetch_add(1, Relaxed));
        let commands = commands.iter().map(|&(tag, writes)| (self.account.key(tag), writes.then(token)));
        let sent = Sent { node, at_us: self.account.now_us(), commands: commands.collect() };
        let bytes = sent.commands.iter().flat_map(|(key, token)| match token {
            Some(token) => encode(&["APPEND", key, &token.to_string()]),
            None => encode(&["GET", key]),
        });
        let (bytes, client) = (
            bytes.collect::<Vec<u8>>(),
            self.connections[node].take().or_else(|| (self.account.connect)(node).ok()),
        );
        self.connections[node] =
            client.and_then(|mut client| client.send_raw(&bytes).is_ok().then_some(client));
        sent
    }

    /// Waits so long for each reply, and notes what the replies tell. Returns the last one, if it came.
    pub fn receive(&mut self, sent: Sent, patience: Duration) -> Option<Value> {
        let mut client = self.connections[sent.node].take().map(|client| client.with_deadline(patience));
        let mut reply = None;
        for (key, token) in sent.commands {
            reply = client.as_mut().and_then(|client| client.try_read().ok());
            client = client.filter(|_| reply.is_some());
            let told = match (token, &reply) {
                (Some(token), None) => Told::Unknown(token),
                (Some(token), Some(Value::Error(_))) => Told::Refused(token),
                (Some(token), Some(length)) => Told::Appended(token, length.integer() as usize),
                (None, None | Some(Value::Error(_))) => continue,
                (None, Some(value)) => Told::read(&value.text()),
            };
            let event = Event { told, node: sent.node, sent: sent.at_us, answered: self.account.now_us() };
            self.account.events.lock().expect("no client has panicked").entry(key).or_default().push(event);
        }
        self.connections[sent.node] = client;
        reply
    }

    /// Sends an APPEND, and returns whether it was acknowledged.
    pub fn append(&mut self, node: usize, tag: usize, patience: Duration) -> bool {
        let sent = self.send(node, &[(tag, true)]);
        self.receive(sent, patience).is_some_and(|reply| !reply.is_error())
    }

    /// Sends random pipelines until the account is closed. Like a real client, this one stays with a node until that fails it.
    pub fn work(mut self, mut random: Random, may_write: bool) {
        let mut homes = [0; TAGS];
        // Some clients give up soon, and some are still there when a fault ends.
        let patience = Duration::from_millis(200 << random.below(5));
        while !self.account.is_closed.load(Relaxed) {
            let tag = random.below(TAGS);
            let node = homes[tag];
            let others = (0..random.below(4)).map(|_| random.below(TAGS));
            let tags: Vec<usize> = others.filter(|&other| homes[other] == node).chain([tag]).collect();
            let commands: Vec<_> =
                tags.into_iter().map(|tag| (tag, may_write && !random.one_in(3))).collect();
            let sent = self.send(node, &commands);
            match self.receive(sent, patience) {
                Some(Value::Error(error)) => {
                    homes[tag] = node_at(&error).unwrap_or_else(|| random.below(NODES))
                }
                Some(_) => {}
                None => homes
                    .iter_mut()
                    .filter(|home| **home == node)
                    .for_each(|home| *home = random.below(NODES)),
            }
            std::thread::sleep(PAUSE);
        }
    }
}
