//! Checks commands that wait: clients push to queues and pop from them, and the queues are on several cores.
//!
//! The answer of a waiting command depends on the order of all other commands, so there is no simple model to compare
//! it with. The checks are these:
//!
//! 1. Every element that was pushed is popped once, or is still there in the end.
//! 2. When all messages have arrived, no client waits for a key that has an element.
//! 3. When the waiting clients have disconnected, no lock, ticket or batch is left.
//! 4. The log gives the same queues.

use crate::history::Event;
use crate::model::{Answer, Key, Op, Outcome};
use crate::world::{Failure, World, conn};
use node::Core;
use std::collections::{BTreeMap, VecDeque};

/// The keys of the queues. They are on different cores.
pub const QUEUES: [Key; 4] = ["a", "e", "i", "m"];

/// The clients that a quarter of the runs have beside the usual ones.
const MORE_CLIENTS: usize = 8;

/// Runs a seed, and fails if one of the checks does.
pub fn run(seed: u64) -> Result<(), Failure> {
    let mut world = World::new(seed, World::queue_op);
    if seed % 32 >= 24 {
        (0..MORE_CLIENTS).for_each(|_| world.connect_anywhere(World::disturbing_op));
    }
    let failure =
        |what: String, world: &World| Failure { seed, what: format!("{what}\n{}", world.described()) };
    let mut rest = 0;
    // The world has to be quiet twice, with a turn of each core between: one turn may leave work for the next.
    while rest < 2 || !world.is_settled() {
        world.count_step().map_err(|what| failure(what, &world))?;
        if world.is_settled() {
            rest += 1;
            world.run_all_cores();
        } else {
            rest = 0;
            world.one_step();
        }
    }
    if let Some((client, key)) = world.unserved() {
        return Err(failure(format!("client {client} waits for {key}, which has an element"), &world));
    }
    let mut seen = BTreeMap::<String, usize>::new();
    for element in world.popped().into_iter().chain(world.elements_left()) {
        *seen.entry(element).or_default() += 1;
    }
    if let Some((element, _)) = seen.iter().find(|(_, count)| **count > 1) {
        return Err(failure(format!("{element} came out more often than it went in"), &world));
    }
    // Elements may be missing that a client has popped and not read before it disconnected.
    let lost = world.pushed().into_iter().find(|element| !seen.contains_key(element));
    if let Some(element) = lost.filter(|_| !world.has_any_hung_up()) {
        return Err(failure(format!("{element} is lost"), &world));
    }
    world.hang_up_all();
    world.run_to_rest().and_then(|()| world.check_log()).map_err(|what| failure(what, &world))
}

impl World {
    /// Returns a random command of this workload.
    pub(crate) fn queue_op(&mut self) -> Op {
        match self.random.below(20) {
            0..=6 => {
                self.next_element += 1;
                Op::RPush(self.queue(), format!("e{}", self.next_element))
            }
            7..=12 => {
                Op::BlPop((0..1 + self.random.below(3)).map(|_| self.queue()).collect(), self.timeout())
            }
            13..=14 => Op::BlMove(self.queue(), self.queue(), self.timeout()),
            15 => Op::LPop(self.queue()),
            16 => Op::RenameNx(self.queue(), self.queue()),
            17 => Op::LLen(self.queue()),
            _ => Op::Ping,
        }
    }

    /// Returns a command of this workload, or one that keeps a key or a core for a while.
    fn disturbing_op(&mut self) -> Op {
        let (key, other) = (self.queue(), self.queue());
        match self.random.below(24) {
            0 => Op::SlowScript(key, vec![Op::LLen(key), Op::LLen(other)]),
            1 => Op::Migrate(Outcome::Copied, vec![key]),
            2 => Op::Transaction(vec![Op::RenameNx(key, other), Op::Keys]),
            _ => self.queue_op(),
        }
    }

    fn queue(&mut self) -> Key {
        QUEUES[self.random.below(QUEUES.len() as u64) as usize]
    }

    /// Returns a timeout in milliseconds; 0 is for ever. A run takes about twenty milliseconds.
    fn timeout(&mut self) -> u64 {
        if self.random.below(2) == 0 { 0 } else { 1 + self.random.below(8) }
    }

    fn all_events(&self) -> impl Iterator<Item = &Event> {
        self.clients.iter().flat_map(|client| &client.events)
    }

    /// Returns the elements whose push was answered. Each element is pushed only once.
    fn pushed(&self) -> Vec<String> {
        let answered = self.all_events().filter(|event| event.answered.is_some());
        answered
            .filter_map(|event| match &event.op {
                Op::RPush(_, element) => Some(element.clone()),
                _ => None,
            })
            .collect()
    }

    fn popped(&self) -> Vec<String> {
        let mut all = Vec::new();
        for event in self.all_events() {
            let Some((_, answer)) = &event.answered else { continue };
            match (&event.op, answer) {
                (Op::BlPop(..), Answer::Array(pair)) => {
                    if let [_, Answer::Bulk(Some(element))] = &pair[..] {
                        all.push(element.clone());
                    }
                }
                (Op::LPop(_), Answer::Bulk(Some(element))) => all.push(element.clone()),
                _ => {}
            }
        }
        all
    }

    pub(crate) fn hang_up_all(&mut self) {
        for number in 0..self.clients.len() {
            self.hang_up(number);
        }
    }

    pub(crate) fn run_all_cores(&mut self) {
        for core in 0..self.cores.len() {
            self.turn(core, |core| while core.run_runnable() {});
        }
    }

    fn has_any_hung_up(&self) -> bool {
        self.clients.iter().any(|client| client.gone)
    }

    /// Returns a client that waits for a queue with an element, and that queue. The cores are not asked who waits: they may have
    /// lost a ticket.
    fn unserved(&self) -> Option<(usize, Key)> {
        let exists = |key: &&Key| {
            let mut keyspaces = self.cores.iter().map(Core::keyspace);
            keyspaces.any(|keys| keys.find(0, keys.locate(key.as_bytes()), key.as_bytes()).is_some())
        };
        self.clients.iter().enumerate().filter(|(_, client)| !client.gone).find_map(|(number, client)| {
            let keys = match &client.events.get(client.answered)?.op {
                Op::BlPop(keys, _) => &keys[..],
                Op::BlMove(source, ..) => std::slice::from_ref(source),
                _ => return None,
            };
            Some((number, *keys.iter().find(exists)?))
        })
    }

    fn is_settled(&self) -> bool {
        self.is_quiet() && self.cores.iter().all(Core::is_settled)
    }

    /// Disconnects a client, if it is still connected.
    pub(crate) fn hang_up(&mut self, number: usize) {
        let client = &mut self.clients[number];
        if client.gone {
            return;
        }
        client.gone = true;
        client.plan = VecDeque::new();
        client.outbox.clear();
        if client.moves {
            // The core to which it moves will hear of it.
            return;
        }
        let core = client.core;
        self.turn(core, |core| match number % 2 {
            0 => core.handle_closed(conn(number)),
            _ => core.handle_half_closed(conn(number)),
        });
    }
}
