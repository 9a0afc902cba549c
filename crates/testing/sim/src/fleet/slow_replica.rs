//! Clients write faster than the link to a replica carries, on a primary with `repl-throttling-enabled`.
//!
//! 1. The replica stays, each client gets its turns, and both nodes end with the same counts.
//! 2. When the replica freezes, it is dropped.

use super::connection::Connection;
use super::host::{Host, PORT};
use super::{Fleet, SECOND_US};
use crate::model::Answer;

const PRIMARY: usize = 0;
const REPLICA: usize = 1;
const CLIENTS: usize = 6;
const VALUE_BYTES: usize = 24 << 10;
const DIRECTIVES: &[(&str, &str)] = &[
    ("repl-throttling-enabled", "yes"),
    ("client-output-buffer-limit", "replica 4mb 0 0"),
    ("auto-aof-rewrite-min-size", "8mb"),
];
/// With this latency, the link carries 2 or 3 MB a second.
const LATENCY_US: u64 = 120_000;
/// How often clients look for their answers.
const LOOK_US: u64 = 2_000;
/// How long a client may wait for its answers.
const PATIENCE_US: u64 = SECOND_US;

/// A client that sends a pipeline of a large write and of INCR, whenever it has the answers to the last one.
struct Client {
    connection: Connection,
    number: usize,
    count: i64,
    sent_us: Option<u64>,
}

impl Client {
    fn counter(&self) -> String {
        format!("count{}", self.number)
    }

    fn send(&mut self, now_us: u64) {
        let (key, other) = (format!("large{}", self.count % 7), format!("other{}", self.number));
        let value = "x".repeat(VALUE_BYTES);
        let commands: &[&[&str]] = match self.number % 3 {
            0 => &[&["SET", &key, &value]],
            1 => &[&["MSET", &key, &value, &other, "1"]],
            _ => &[&["MULTI"], &["SET", &key, &value], &["RENAME", &key, &other], &["EXEC"]],
        };
        let words = |command: &&[&str]| command.iter().map(|word| word.to_string()).collect();
        let mut pipeline: Vec<Vec<String>> = commands.iter().map(words).collect();
        pipeline.push(vec!["INCR".to_owned(), self.counter()]);
        self.connection.send_all(pipeline.iter().map(Vec::as_slice));
        self.sent_us = Some(now_us);
    }

    fn receive(&mut self, now_us: u64) -> Result<(), String> {
        while let Some(answer) = self.connection.answer() {
            match answer {
                Answer::Integer(count) if count == self.count + 1 => {
                    (self.count, self.sent_us) = (count, None)
                }
                Answer::Status(_) | Answer::Array(_) => {}
                other => return Err(format!("client {} gets {other:?}", self.number)),
            }
        }
        match self.sent_us.is_some_and(|sent_us| now_us - sent_us > PATIENCE_US) {
            true => Err(format!("client {} waits for too long", self.number)),
            false => Ok(()),
        }
    }
}

impl Fleet {
    pub(super) fn outrun_replica(&mut self) -> Result<(), String> {
        self.settings.others = DIRECTIVES;
        self.hosts.push(Host::new(self.world.add_host()));
        [PRIMARY, REPLICA].into_iter().for_each(|host| self.start(host));
        self.pass(SECOND_US)?;
        let (primary, replica) = (self.hosts[PRIMARY].id, self.hosts[REPLICA].id);
        self.expect_ok(REPLICA, &["REPLICAOF", &primary.ip().to_string(), &PORT.to_string()])?;
        self.pass(3 * SECOND_US)?;
        let mut clients = Vec::new();
        for number in 0..CLIENTS {
            clients.push(Client { connection: self.open_at_any_core()?, number, count: 0, sent_us: None });
        }

        self.world.set_latency(primary, replica, Some(LATENCY_US));
        self.let_write(&mut clients, |_, us| us > 4 * SECOND_US)?;
        self.pass(3 * SECOND_US)?;
        let info = self.text(PRIMARY, &["INFO", "stats", "waits"])?;
        if !info.contains("sync_full:1\r")
            || self.has_dropped_replica()
            || info.contains("slow_replica:usec=0")
        {
            return Err(format!("the replica has not slowed the writes down: {info}"));
        }
        for client in &clients {
            if self.text(REPLICA, &["GET", &client.counter()])? != client.count.to_string() {
                return Err(format!("the replica lacks writes of client {}", client.number));
            }
            self.summary.acknowledged += client.count as u64;
        }

        self.world.set_paused(replica, true);
        self.let_write(&mut clients, |fleet, us| fleet.has_dropped_replica() || us > 5 * SECOND_US)?;
        self.has_dropped_replica().then_some(()).ok_or_else(|| "a frozen replica stays".to_owned())
    }

    fn has_dropped_replica(&self) -> bool {
        let process = self.hosts[PRIMARY].process.as_ref();
        process.is_some_and(|process| process.facts.hub_counters.closed_replicas.get() > 0)
    }

    /// Lets the clients write until that `is_over` after so many microseconds, and waits for their last answers.
    fn let_write(&mut self, clients: &mut [Client], is_over: fn(&Fleet, u64) -> bool) -> Result<(), String> {
        let start_us = self.world.now_us();
        loop {
            let now_us = self.world.now_us();
            clients.iter_mut().try_for_each(|client| client.receive(now_us))?;
            if !is_over(self, now_us - start_us) {
                clients.iter_mut().filter(|it| it.sent_us.is_none()).for_each(|client| client.send(now_us));
            } else if clients.iter().all(|client| client.sent_us.is_none()) {
                return Ok(());
            }
            self.pass(LOOK_US)?;
        }
    }
}
