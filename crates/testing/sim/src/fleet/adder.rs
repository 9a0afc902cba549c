//! A client that adds a new key with each write. No write hides an earlier one, so each loss is seen.

use super::connection::Connection;
use super::host::{Host, moved_to};
use crate::model::Answer;
use runtime::simulated::World;

/// How long an adder waits for an answer, microseconds.
const PATIENCE_US: u64 = 1_000_000;

/// A write that was acknowledged.
#[derive(Debug)]
pub(super) struct Added {
    pub key: String,
    pub host: usize,
    pub at_us: u64,
}

/// A client that writes to one slot of one database.
pub(super) struct Adder {
    pub slot: u16,
    database: usize,
    /// What each key begins with.
    prefix: String,
    /// The number of the last key, which is its value, too.
    count: u64,
    /// The host that the last MOVED has named.
    next_host: Option<usize>,
    link: Option<(usize, Connection)>,
    /// How many answers have not come.
    awaited: usize,
    /// When the next write is sent, or the last one is given up, microseconds.
    pub due_us: u64,
    pub added: Vec<Added>,
}

impl Adder {
    /// Returns an adder for the slot of this hash tag.
    pub fn new(tag: u64, database: usize) -> Adder {
        let prefix = format!("db{database}{{{tag}}}");
        let slot = slot::slot_of(prefix.as_bytes()).get();
        Adder {
            slot,
            database,
            prefix,
            count: 0,
            next_host: None,
            link: None,
            awaited: 0,
            due_us: 0,
            added: Vec::new(),
        }
    }

    /// Takes answers, or sends the next write if it is due. After an answer the adder pauses for up to `pause_us`.
    pub fn turn(&mut self, world: &World, hosts: &[Host], pause_us: u64) {
        let now_us = world.now_us();
        while let Some((host, answer)) =
            self.link.as_mut().and_then(|(host, link)| Some((*host, link.answer()?)))
        {
            self.awaited -= 1;
            if self.awaited == 0 {
                self.learn(answer, host, hosts, now_us);
                self.due_us = now_us + 1 + world.random_below(pause_us);
            }
        }
        let is_over = self.link.as_ref().is_some_and(|(_, link)| link.is_over());
        if is_over || self.awaited > 0 && now_us >= self.due_us {
            (self.link, self.awaited, self.due_us) = (None, 0, now_us + pause_us);
        } else if self.awaited == 0 && now_us >= self.due_us {
            self.send(world, hosts);
            self.due_us = now_us + if self.link.is_some() { PATIENCE_US } else { pause_us };
        }
    }

    fn key(&self) -> String {
        format!("{}{}", self.prefix, self.count)
    }

    fn send(&mut self, world: &World, hosts: &[Host]) {
        // Now and then a client comes that knows nothing, so that a node which wrongly serves the slot gets writes.
        if self.link.is_none() || self.next_host.is_none() && world.random_below(8) == 0 {
            let host =
                self.next_host.take().unwrap_or_else(|| world.random_below(hosts.len() as u64) as usize);
            self.link = Connection::open(world, None, hosts[host].address()).map(|link| (host, link));
            if let Some((_, link)) = &mut self.link {
                link.send(&["SELECT", &self.database.to_string()]);
                self.awaited += 1;
            }
        }
        self.count += 1;
        let (key, value) = (self.key(), self.count.to_string());
        if let Some((_, link)) = &mut self.link {
            link.send(&["SET", &key, &value]);
            self.awaited += 1;
        }
    }

    fn learn(&mut self, answer: Answer, host: usize, hosts: &[Host], at_us: u64) {
        let Answer::Error(error) = answer else {
            return self.added.push(Added { key: self.key(), host, at_us });
        };
        assert!(!error.starts_with("ASK"), "host {host} answers {error}, and no slot moves key by key");
        (self.link, self.next_host) = (None, moved_to(&error, hosts));
    }
}
