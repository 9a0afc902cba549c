//! A node without threads: its cores take turns until nothing is under way.
#![allow(dead_code)] // each test uses a part of it

use crate::following::Following;
use commands::facts::NodeFacts;
use commands::Now;
use node::{ConnId, Core, FromControl, Message, Output, Setup, Shipped, ToAdmin, ToControl};
use std::collections::VecDeque;
use std::sync::Arc;

/// The beginning of some replies, to be read by people.
pub fn brief(replies: &[u8]) -> String {
    String::from_utf8_lossy(&replies[..replies.len().min(80)]).replace("\r\n", " ").trim_end().to_owned()
}

/// Returns a key that is at home on this core of two. Its name begins with `name`.
pub fn key_of(core: u8, name: &str) -> String {
    let mut names = (0..).map(|number| format!("{name}{number}"));
    names.find(|name| slot::home_of(slot::slot_of(name.as_bytes()), 2) == core).expect("there is one")
}

struct NoFiles;

impl config::Sources for NoFiles {
    fn read_file(&mut self, _: &[u8]) -> Result<Vec<u8>, String> {
        unreachable!("no file is named")
    }

    fn read_stdin(&mut self) -> Result<Vec<u8>, String> {
        unreachable!("it is not asked for")
    }
}

/// The core of a client that is on its way to another.
const MOVES: u8 = u8::MAX;

/// Several cores and their clients.
pub struct Node {
    pub cores: Vec<Core>,
    /// `(from, to, message)`, in the order of sending.
    messages: VecDeque<(u8, u8, Message)>,
    /// What the control plane was asked.
    pub asked: VecDeque<(u8, ToControl)>,
    replies: Vec<Vec<u8>>,
    /// What was sent to clients, piece by piece.
    pub pieces: Vec<(ConnId, Vec<u8>)>,
    /// The core of each client.
    clients: Vec<u8>,
    following: Following,
    now_us: u64,
    /// The cores that have not read all that clients have sent, one bit each.
    pub unread: u64,
}

impl Node {
    /// With two clients a core: client 0 is core 0's, client 1 core 1's, and so on, round and round.
    pub fn new(cores: u8, routing: Option<Arc<cluster::RoutingMap>>) -> Node {
        let mode = if routing.is_some() { "yes" } else { "no" };
        Node::started_with(cores, routing, &["--cluster-enabled", mode])
    }

    /// As [`Node::new`], with the directives of a command line.
    pub fn started_with(cores: u8, routing: Option<Arc<cluster::RoutingMap>>, directives: &[&str]) -> Node {
        let facts = Arc::new(NodeFacts { cores, ..NodeFacts::default() });
        let launch = config::from_command_line(directives, &mut NoFiles);
        let config = Arc::new(launch.expect("a directive").config);
        let core = |core| {
            let (config, node, routing) = (Arc::clone(&config), Arc::clone(&facts), routing.clone());
            Core::new(
                Setup { core, cores, seed: 1, hash_seed: 7, config, node, routing, loads: false },
                Now { unix_us: 1 },
            )
        };
        let mut node = Node {
            cores: (0..cores).map(core).collect(),
            messages: VecDeque::new(),
            asked: VecDeque::new(),
            replies: vec![Vec::new(); 2 * usize::from(cores)],
            pieces: Vec::new(),
            clients: (0..2 * cores).map(|client| client % cores).collect(),
            following: Following::new(cores),
            now_us: 1_700_000_000_000_000,
            unread: 0,
        };
        for client in 0..2 * cores {
            let address: Arc<str> = Arc::from("test:1");
            node.turn(client % cores, |core| {
                core.handle_accepted(ConnId(client.into()), Arc::clone(&address), address, true, None)
            });
        }
        node
    }

    /// Gives one core a new configuration.
    pub fn configure(&mut self, core: u8, config: &Arc<config::Config>) {
        self.turn(core, |core| core.handle_control(node::FromControl::Config(0, Arc::clone(config))));
    }

    /// A tick of one core.
    pub fn tick(&mut self, core: u8) {
        self.turn(core, |core| core.handle_timer());
    }

    /// The core that has a client.
    pub fn core_of(&self, client: u8) -> u8 {
        self.clients[usize::from(client)]
    }

    /// Sends commands, and lets every core take one turn.
    pub fn send(&mut self, client: u8, commands: &[&[&[u8]]]) {
        let mut bytes = Vec::new();
        commands.iter().for_each(|words| commands::write_command(&mut bytes, *words));
        self.send_bytes(client, &bytes);
    }

    /// Sends a part of a command, or more, and lets every core take one turn.
    pub fn send_bytes(&mut self, client: u8, bytes: &[u8]) {
        // The kernel keeps what comes while no core receives.
        while self.core_of(client) == MOVES {
            self.step();
        }
        let core = self.core_of(client);
        self.turn(core, |core| core.handle_received(ConnId(client.into()), bytes));
        self.step();
    }

    /// Sends commands of several clients of one core, which it gets in the same turn.
    pub fn send_together(&mut self, core: u8, commands: &[(u8, &[&[u8]])]) {
        let written = |words: &[&[u8]]| {
            let mut bytes = Vec::new();
            commands::write_command(&mut bytes, words);
            bytes
        };
        let requests: Vec<(u8, Vec<u8>)> =
            commands.iter().map(|(client, words)| (*client, written(words))).collect();
        let requests: Vec<(u8, &Vec<u8>)> = requests.iter().map(|(client, bytes)| (*client, bytes)).collect();
        self.send_bytes_together(core, &requests);
    }

    /// As [`Node::send_together`], with any bytes.
    pub fn send_bytes_together(&mut self, core: u8, requests: &[(u8, &Vec<u8>)]) {
        self.turn(core, |core| {
            for (client, bytes) in requests {
                core.handle_received(ConnId((*client).into()), bytes);
            }
        });
        self.step();
    }

    /// One turn of every core; whether anything happened.
    pub fn step(&mut self) -> bool {
        let messages = std::mem::take(&mut self.messages);
        let mut busy = !messages.is_empty();
        for (from, to, message) in messages {
            self.turn(to, |core| core.handle_message(from, message));
        }
        for core in 0..self.cores.len() as u8 {
            busy |= self.turn(core, |_| ());
        }
        busy || !self.messages.is_empty() || self.following.waited_for().is_some()
    }

    /// Lets the cores work until there is nothing to do.
    pub fn settle(&mut self) {
        while self.step() {}
    }

    /// The control plane tells all cores something.
    pub fn tell(&mut self, message: impl Fn() -> FromControl) {
        for core in 0..self.cores.len() as u8 {
            self.turn(core, |core| core.handle_control(message()));
        }
        self.settle();
    }

    /// Takes what MIGRATE has handed to the control plane: the core that has the key, and the connection.
    pub fn take_shipment(&mut self) -> (u8, ConnId) {
        let sent = self.asked.drain(..).find_map(|(core, asked)| match asked {
            ToControl::Admin(ToAdmin::Ship(shipment)) => Some((core, shipment.conn)),
            _ => None,
        });
        sent.expect("a key is sent")
    }

    /// The target has the key of this shipment.
    pub fn arrive(&mut self, (core, conn): (u8, ConnId)) {
        let shipped = Shipped { arrived: vec![true], error: None };
        self.turn(core, |core| core.handle_control(FromControl::Shipped(conn, shipped)));
        self.settle();
    }

    /// What a client was answered since the last look.
    pub fn replies(&mut self, client: u8) -> Vec<u8> {
        std::mem::take(&mut self.replies[usize::from(client)])
    }

    /// Runs one command to its end.
    pub fn run(&mut self, client: u8, words: &[&[u8]]) -> Vec<u8> {
        self.send(client, &[words]);
        self.settle();
        self.replies(client)
    }

    /// As [`Node::run`]: the beginning of the reply as text.
    pub fn say(&mut self, client: u8, words: &[&[u8]]) -> String {
        brief(&self.run(client, words))
    }

    /// Lets time pass.
    pub fn pass_ms(&mut self, ms: u64) {
        self.now_us += ms * 1000;
    }

    fn turn(&mut self, number: u8, input: impl FnOnce(&mut Core)) -> bool {
        let core = &mut self.cores[usize::from(number)];
        self.now_us += 1;
        core.begin_turn(Now { unix_us: self.now_us });
        self.following.catch_up(core);
        input(core);
        core.set_unread(self.unread);
        let mut more = core.run_runnable();
        more |= core.work_some() | core.write_snapshot();
        self.following.seal(core);
        more |= core.has_shares() || core.has_pushes();
        while let Some((to, message)) = core.poll_message() {
            self.messages.push_back((number, to, message));
        }
        while let Some((conn, segments, _)) = core.poll_send() {
            let piece: Vec<u8> = segments.iter().flatten().copied().collect();
            self.replies[conn.0 as usize].extend_from_slice(&piece);
            self.pieces.push((conn, piece));
            core.handle_sent(conn, None);
        }
        while let Some(output) = core.poll_output() {
            match output {
                Output::Detach(conn) => {
                    self.clients[conn.0 as usize] = MOVES;
                    core.handle_detached(conn, Box::new(()), &[]);
                }
                Output::Adopt(newcomer) => {
                    let conn = newcomer.connection.id;
                    self.clients[conn.0 as usize] = number;
                    core.handle_adopted(conn, newcomer.connection);
                }
                _ => continue,
            }
            more = true;
        }
        while let Some(message) = core.poll_control() {
            if !matches!(message, ToControl::Admin(ToAdmin::ChunkNeeded)) {
                self.asked.push_back((number, message));
            }
        }
        more
    }
}
