//! Clients that append tokens to one key of each shard. No token is sent twice, so a value tells which writes a node has.
//!
//! Each node that takes itself for a primary has a writer. So a primary that was replaced and does not know it gets writes, too.

use super::site::{Role, Site};
use crate::fleet::connection::Connection;
use crate::model::Answer;

/// The first shard gets a write in each tick, and the others in one of so many.
const OTHERS_EVERY: usize = 5;

/// A write that was acknowledged.
#[derive(Clone, Debug)]
pub(super) struct Write {
    pub token: String,
    /// The length of the value with this token at its end.
    pub length: usize,
    pub host: usize,
    pub sent_us: u64,
    pub acknowledged_us: u64,
}

impl Write {
    pub fn is_in(&self, copy: &[u8]) -> bool {
        copy.get(..self.length).is_some_and(|start| start.ends_with(self.token.as_bytes()))
    }
}

struct Writer {
    connection: Connection,
    opened_us: u64,
    /// The shard, the token and the time of the write that has no reply yet.
    awaited: Option<(usize, String, u64)>,
}

pub(super) struct Writers {
    by_host: Vec<Option<Writer>>,
    /// The acknowledged writes of each shard, in the order of their replies.
    acknowledged: Vec<Vec<Write>>,
    /// The time before which no write is sent.
    pub resting_until_us: u64,
    ticks: usize,
    tokens: u64,
}

impl Writers {
    pub fn new(site: &Site) -> Writers {
        let by_host = site.nodes.iter().map(|_| None).collect();
        Writers {
            by_host,
            acknowledged: vec![Vec::new(); site.layout.shards],
            resting_until_us: 0,
            ticks: 0,
            tokens: 0,
        }
    }

    pub fn acknowledged(&self, shard: usize) -> &[Write] {
        &self.acknowledged[shard]
    }

    pub fn count(&self) -> u64 {
        self.acknowledged.iter().map(|writes| writes.len() as u64).sum()
    }

    /// Sends the writes of one tick.
    pub fn write(&mut self, site: &Site) {
        self.ticks += 1;
        for (host, (node, writer)) in site.nodes.iter().zip(&mut self.by_host).enumerate() {
            let is_due = node.shard == 0 || (self.ticks + node.shard).is_multiple_of(OTHERS_EVERY);
            if node.role != Role::Primary || !is_due || site.now_us() < self.resting_until_us {
                continue;
            }
            if writer.as_ref().is_none_or(|it| it.connection.is_over() || it.opened_us < node.joined_us) {
                let opened_us = site.now_us();
                *writer = site.connect_writer(host).map(|connection| Writer {
                    connection,
                    opened_us,
                    awaited: None,
                });
            }
            if let Some(writer) = writer.as_mut().filter(|writer| writer.awaited.is_none()) {
                self.tokens += 1;
                let token = format!(",{:x}", self.tokens);
                writer.connection.send(&["APPEND", &site.keys[node.shard], &token]);
                writer.awaited = Some((node.shard, token, site.now_us()));
            }
        }
    }

    /// Reads the reply of a host, if it has come.
    pub fn read(&mut self, site: &Site, host: usize) {
        let Some(writer) = &mut self.by_host[host] else { return };
        match writer.connection.answer().map(|answer| (answer, writer.awaited.take())) {
            Some((Answer::Integer(length), Some((shard, token, sent_us)))) => {
                let write =
                    Write { token, length: length as usize, host, sent_us, acknowledged_us: site.now_us() };
                self.acknowledged[shard].push(write);
            }
            Some((Answer::Error(_), Some(_))) | None => {}
            Some((answer, _)) => panic!("a reply is wrong: host {host} answers APPEND with {answer:?}"),
        }
    }
}
