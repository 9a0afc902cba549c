//! Writes to all three shards of a cluster while a test stops or replaces nodes, and keeps account of what is acknowledged.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, TryRecvError};
use std::time::Duration;

use crate::client::{Address, Client};
use crate::nodes::moved_to;
use crate::reply::Value;
use crate::server::Server;
use crate::wait;

const PATIENCE: Duration = Duration::from_secs(120);
/// The sets to which the writers add numbers. Each shard has two of them.
const SETS: [&str; 6] = ["{b}sums", "{f}sums", "{c}sums", "{g}sums", "{a}sums", "{d}sums"];
/// How many writes of each writer are acknowledged before a task begins.
const FIRST_WRITES: usize = 20;

/// The account of the writers.
pub struct Writes {
    ports: Vec<u16>,
    accounts: [Account; SETS.len()],
}

struct Account {
    set: &'static str,
    tried: usize,
    acknowledged: BTreeSet<usize>,
}

impl Writes {
    /// Returns an empty account of writes to the ports of these nodes.
    pub fn to(nodes: &[Server]) -> Writes {
        let accounts = SETS.map(|set| Account { set, tried: 0, acknowledged: BTreeSet::new() });
        Writes { ports: nodes.iter().map(Server::port).collect(), accounts }
    }

    /// Does a task once all writers are served, and lets them write until it is done.
    pub fn go_on_during<R>(&mut self, task: impl FnOnce() -> R) -> R {
        let (ports, served) = (&self.ports, &AtomicUsize::new(0));
        std::thread::scope(|threads| {
            // A writer ends when its sender is dropped, also by a panic.
            let mut senders = Vec::new();
            for account in &mut self.accounts {
                let (sender, end) = mpsc::channel();
                senders.push(sender);
                threads.spawn(move || account.write(ports, served, &end));
            }
            let all_write = || (served.load(Ordering::Relaxed) == SETS.len()).then_some(());
            wait::until(PATIENCE, all_write).expect("all writers are served");
            task()
        })
    }

    /// Returns how many writes were acknowledged.
    pub fn count(&self) -> usize {
        self.accounts.iter().map(|account| account.acknowledged.len()).sum()
    }

    /// Panics if a primary lacks a write that was acknowledged.
    #[track_caller]
    pub fn assert_none_is_lost(&self) {
        for Account { set, acknowledged, .. } in &self.accounts {
            let found = members(set, self.ports[0]);
            let lost: Vec<_> = acknowledged.difference(&found).collect();
            assert!(lost.is_empty(), "{} writes to {set} are lost, the first is {}", lost.len(), lost[0]);
        }
    }
}

impl Account {
    /// Adds numbers to the set, at whichever node takes them, and notes those that are acknowledged.
    fn write(&mut self, ports: &[u16], served: &AtomicUsize, end: &Receiver<()>) {
        let (mut client, before) = (None::<Client>, self.acknowledged.len());
        while end.try_recv() == Err(TryRecvError::Empty) {
            self.tried += 1;
            let command = ["SADD", self.set, &self.tried.to_string()];
            let reply = client.as_mut().and_then(|client| client.try_call(&command).ok());
            if let Some(Value::Integer(_)) = reply {
                self.acknowledged.insert(self.tried);
                served.fetch_add(
                    usize::from(self.acknowledged.len() == before + FIRST_WRITES),
                    Ordering::Relaxed,
                );
            } else {
                let port = reply.as_ref().and_then(moved_to).unwrap_or(ports[self.tried % ports.len()]);
                client = Client::connect(&Address::Port(port)).ok();
            }
            // The writers leave the processors to the nodes.
            std::thread::sleep(Duration::from_millis(3));
        }
    }
}

/// Returns the numbers in a set, from the primary that has it.
fn members(set: &str, mut port: u16) -> BTreeSet<usize> {
    wait::until_ok("the set is served", PATIENCE, || match Client::to_port(port).call(&["SMEMBERS", set]) {
        reply if reply.is_error() => {
            port = moved_to(&reply).unwrap_or(port);
            Err(reply.text())
        }
        reply => Ok(reply.items().iter().map(|member| member.text().parse().expect("a number")).collect()),
    })
}
