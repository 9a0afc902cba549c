//! Plots about the relays of a cluster with one shard and plain ports.
//!
//! 1. A worker whose relay is lost, or has restarted after a loss of power, takes no job. A relay that is cut off closes its clients.
//! 2. A subscriber that outlasts a hand-over hears of every key that expires.
//! 3. Subscribers that leave during a hand-over do not hold up the successor's writes.

use super::plots::BOTH_WAYS;
use crate::fleet::connection::Connection;
use crate::fleet::host::{BALLAST, PLAIN_PORT};
use crate::fleet::settings::NODE_TIMEOUT_MS;
use crate::fleet::{Fleet, SECOND_US};
use crate::model::Answer;
use runtime::simulated::Crash;
use std::collections::BTreeSet;
use std::net::SocketAddr;

/// How long a client waits for a reply, microseconds.
const PATIENCE_US: u64 = 10 * SECOND_US;
/// How many keys expire around a hand-over, one in each millisecond.
const EXPIRING: usize = 150;

impl Fleet {
    /// Returns a client of a host's plain port whose first command is answered.
    fn plain_client(&mut self, host: usize, command: &[&str]) -> Result<Connection, String> {
        let address = SocketAddr::new(self.hosts[host].id.ip(), PLAIN_PORT);
        let (mut client, mut answer) =
            (Connection::open(&self.world, None, address).expect("it is up"), None);
        client.send(command);
        self.pass_until(PATIENCE_US, |_| {
            answer = client.answer();
            answer.is_some()
        })?;
        match answer {
            None | Some(Answer::Error(_)) => {
                Err(format!("the plain port of host {host} answers {answer:?} to {command:?}"))
            }
            Some(_) => Ok(client),
        }
    }

    /// Rule 1.
    pub(super) fn lose_a_relay(&mut self, primary: usize) -> Result<(), String> {
        let relay = (primary + 1 + self.random(self.hosts.len() as u64 - 1) as usize) % self.hosts.len();
        let mut worker = self.plain_client(relay, &["CLIENT", "SETNAME", "worker"])?;
        worker.send(&["BRPOP", "jobs", "0"]);
        self.pass(SECOND_US / 10)?;
        let is_cut_off = self.one_in(3);
        match self.random(3) {
            _ if is_cut_off => self.isolate(&[relay], BOTH_WAYS),
            0 => self.pause(relay),
            1 => self.strike(relay, Crash::PowerLoss),
            _ => self.restart(relay, Crash::PowerLoss),
        }
        self.pass(3 * NODE_TIMEOUT_MS * 1_000)?;
        if self.text(primary, &["CLIENT", "LIST"])?.contains("name=worker") {
            return Err(format!("a worker of the lost host {relay} still waits for jobs"));
        }
        self.pass_until(PATIENCE_US, |_| !is_cut_off || worker.answer().is_none() && worker.is_over())?;
        match is_cut_off && !worker.is_over() {
            true => Err(format!("host {relay} is cut off, and keeps its client")),
            false => Ok(()),
        }
    }

    /// Rules 2 and 3.
    pub(super) fn hand_over_subscribers(&mut self, primary: usize) -> Result<(), String> {
        let (successor, mut leavers) = (self.any_of(&self.replicas_of(primary)), Vec::new());
        for host in 0..self.hosts.len() {
            self.expect_ok(host, &["CONFIG", "SET", "notify-keyspace-events", "Ex"])?;
            for _ in 0..4 {
                leavers.push(self.plain_client(self.any_host(), &["SUBSCRIBE", "short"])?);
            }
        }
        let mut subscriber = self.plain_client(self.any_host(), &["SUBSCRIBE", "__keyevent@0__:expired"])?;
        let script =
            format!("for n = 1, {EXPIRING} do redis.call('SET', '{BALLAST}expires:' .. n, 1, 'PX', n) end");
        self.plain_client(primary, &["EVAL", &script, "0"])?;
        self.order(successor, &["CLUSTER", "FAILOVER"]);
        while leavers.pop().is_some() {
            self.pass(self.random(3_000))?;
        }
        self.pass_until(PATIENCE_US, |fleet| fleet.serves(successor))?;
        let since_us = self.world.now_us();
        self.plain_client(successor, &["PUBLISH", "short", "x"])?;
        if self.world.now_us() - since_us > 3 * SECOND_US / 2 {
            return Err(format!("host {successor} has waited for subscribers that had left"));
        }
        let mut heard = BTreeSet::new();
        self.pass_until(3 * PATIENCE_US, |_| {
            while let Some(Answer::Array(mut message)) = subscriber.answer() {
                if let Some(Answer::Bulk(key)) = message.pop() {
                    heard.extend(key.filter(|key| key.contains("expires:")));
                }
            }
            heard.len() == EXPIRING
        })?;
        match heard.len() {
            EXPIRING => Ok(()),
            count => Err(format!("a subscriber has heard of {count} of {EXPIRING} expired keys")),
        }
    }
}
