//! The cores of a node on one thread: messages are delivered until there are none.

use crate::following::Following;
use commands::facts::NodeFacts;
use commands::Now;
use node::{ConnId, Core, FromControl, Sealed, Setup, ToControl};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Database and key, with expiry and payload.
pub type Contents = BTreeMap<(u16, Vec<u8>), (Option<u64>, Vec<u8>)>;

/// A whole node.
pub struct Node {
    pub cores: Vec<Core>,
    /// What the cores told the control plane, in order.
    pub told: Vec<ToControl>,
    /// What they logged.
    pub log: Vec<Sealed>,
    following: Following,
    now_us: u64,
}

#[allow(dead_code)] // each test file uses some
impl Node {
    pub fn new(cores: u8) -> Node {
        let config = Arc::new(config::Config::default());
        let facts = Arc::new(NodeFacts { cores, ..NodeFacts::default() });
        let core = |core| {
            let (config, node) = (Arc::clone(&config), Arc::clone(&facts));
            Core::new(
                Setup { core, cores, seed: 1, hash_seed: 7, config, node, routing: None, loads: false },
                Now { unix_us: 1 },
            )
        };
        let mut node = Node {
            cores: (0..cores).map(core).collect(),
            told: Vec::new(),
            log: Vec::new(),
            following: Following::new(cores),
            now_us: 1_700_000_000_000_000,
        };
        for client in 0..cores {
            let address: Arc<str> = Arc::from("test:1");
            node.turn(client, |core| {
                core.handle_accepted(ConnId(client.into()), Arc::clone(&address), address, true, None)
            });
        }
        node
    }

    /// Lets time pass.
    pub fn pass_ms(&mut self, ms: u64) {
        self.now_us += ms * 1000;
    }

    /// One turn of a core, without what follows from it elsewhere: messages to other cores come back.
    fn one_turn(&mut self, core: u8, input: impl FnOnce(&mut Core)) -> Vec<(u8, u8, node::Message)> {
        self.now_us += 1;
        let (number, core) = (core, &mut self.cores[usize::from(core)]);
        core.begin_turn(Now { unix_us: self.now_us });
        self.following.catch_up(core);
        input(core);
        while core.run_runnable() {}
        core.work_some();
        core.write_snapshot();
        self.following.seal(core);
        self.log.extend(std::iter::from_fn(|| core.poll_sealed()));
        self.told.extend(std::iter::from_fn(|| core.poll_control()));
        std::iter::from_fn(|| core.poll_message()).map(|(to, message)| (number, to, message)).collect()
    }

    /// One turn of a core, and everything that follows from it.
    pub fn turn(&mut self, core: u8, input: impl FnOnce(&mut Core)) {
        let mut messages = std::collections::VecDeque::from(self.one_turn(core, input));
        loop {
            if let Some(core) = self.following.waited_for() {
                messages.extend(self.one_turn(core, |_| ()));
            } else if let Some((from, to, message)) = messages.pop_front() {
                messages.extend(self.one_turn(to, |core| core.handle_message(from, message)));
            } else {
                break;
            }
        }
    }

    /// Something from the control plane, to one core.
    pub fn control(&mut self, core: u8, message: FromControl) {
        self.turn(core, |core| core.handle_control(message));
    }

    /// What a client of this core is answered.
    pub fn ask(&mut self, core: u8, words: &[&str]) -> String {
        let mut request = Vec::new();
        commands::write_command(&mut request, words);
        self.turn(core, |core| core.handle_received(ConnId(core.id().into()), &request));
        let core = &mut self.cores[usize::from(core)];
        let mut answer = Vec::new();
        while let Some((conn, segments, _)) = core.poll_send() {
            segments.iter().for_each(|piece| answer.extend_from_slice(piece));
            core.handle_sent(conn, None);
        }
        String::from_utf8_lossy(&answer).into_owned()
    }

    /// Goes on until nobody waits for anything.
    pub fn settle(&mut self) {
        let is_settled = |node: &Node| node.cores.iter().all(Core::is_settled);
        for _ in 0..100_000 {
            if is_settled(self) {
                return;
            }
            (0..self.cores.len() as u8).for_each(|core| self.turn(core, |core| core.handle_timer()));
        }
        panic!("the node does not come to rest");
    }

    /// What all keys hold, as DUMP writes it, with their expiry.
    pub fn contents(&self) -> Contents {
        let mut all = BTreeMap::new();
        for core in &self.cores {
            for db in 0..core.keyspace().setup().databases {
                core.keyspace().scan(db, keyspace::Cursor::START, 0..slot::SLOTS, usize::MAX, |entry| {
                    let mut payload = Vec::new();
                    rdb::dump(commands::dump::value::to_write(entry.value()), &mut payload);
                    all.insert((db, entry.key().to_vec()), (entry.expiry(), payload));
                });
            }
        }
        all
    }
}
