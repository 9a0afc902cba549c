//! A node without threads, for the tests of `node` and `apply`.
//!
//! A test goes at its own pace: [`Node::turn`] and [`Node::deliver`] are one turn of one core, [`Node::step`] is one of each
//! core, and [`Node::play`] is a turn with all that follows from it. Each turn takes a microsecond. What leaves the cores is
//! kept in the fields of the node.
#![allow(dead_code)] // each package uses a part of it

mod following;

use commands::Now;
use following::Following;
use node::{ConnId, Core, FromControl, Message, Output, Sealed, Setup, Shipped, ToAdmin, ToControl};
use state::facts::NodeFacts;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// Database and key, with expiry and payload.
pub type Contents = BTreeMap<(u16, Vec<u8>), (Option<u64>, Vec<u8>)>;

/// The beginning of some replies, to be read by people.
pub fn brief(replies: &[u8]) -> String {
    String::from_utf8_lossy(&replies[..replies.len().min(80)]).replace("\r\n", " ").trim_end().to_owned()
}

/// Returns a key that is at home on this core of two. Its name begins with `name`.
pub fn key_of(core: u8, name: &str) -> String {
    key_among(2, core, name)
}

/// As [`key_of`], for a node with so many cores.
pub fn key_among(cores: u8, core: u8, name: &str) -> String {
    assert!(core < cores);
    let mut names = (0..).map(|number| format!("{name}{number}"));
    names.find(|name| slot::home_of(slot::slot_of(name.as_bytes()), cores) == core).expect("there is one")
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

/// What a core has sent to a client in one piece.
pub struct Send {
    pub conn: ConnId,
    pub bytes: Vec<u8>,
    /// Whether the shell has to tell of its end at once.
    pub is_awaited: bool,
    /// The log number that the AOF must have before the bytes leave.
    pub shown: u64,
}

/// Several cores and their clients.
pub struct Node {
    pub cores: Vec<Core>,
    /// What the cores have told the control plane, each with its core.
    pub told: Vec<(u8, ToControl)>,
    /// What they have logged.
    pub log: Vec<Sealed>,
    /// What they have sent to clients, and [`Node::replies`] has not taken.
    pub sends: Vec<Send>,
    /// What they have asked of the shell, and the node does not answer.
    pub outputs: Vec<Output>,
    pub now_us: u64,
    /// The cores that have not read all that clients have sent, one bit each.
    pub unread: u64,
    /// Whether a core learns at the beginning of each turn how much memory the others use.
    pub shares_memory: bool,
    /// Whether clients read. Otherwise no send ends, and none is kept.
    pub reads: bool,
    /// How many bytes a client has sent, and how many it has taken, for a core that asks its socket.
    pub moved: (u64, u64),
    /// `(from, to, message)`, in the order of sending.
    messages: VecDeque<(u8, u8, Message)>,
    /// The core of each client.
    clients: Vec<u8>,
    following: Following,
}

impl Node {
    /// A standalone node with two clients a core: client 0 is core 0's, client 1 core 1's, and so on, round and round.
    pub fn new(cores: u8) -> Node {
        Node::started_with(cores, None, &["--cluster-enabled", "no"])
    }

    /// As [`Node::new`], in a cluster.
    pub fn in_cluster(cores: u8, routing: Arc<cluster::RoutingMap>) -> Node {
        Node::started_with(cores, Some(routing), &["--cluster-enabled", "yes"])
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
            told: Vec::new(),
            log: Vec::new(),
            sends: Vec::new(),
            outputs: Vec::new(),
            now_us: 1_700_000_000_000_000,
            unread: 0,
            shares_memory: false,
            reads: true,
            moved: (0, 0),
            messages: VecDeque::new(),
            clients: Vec::new(),
            following: Following::new(cores),
        };
        for client in 0..2 * cores {
            node.connect(client % cores);
        }
        node
    }

    /// Gives a core one more client, and returns it.
    pub fn connect(&mut self, core: u8) -> u8 {
        let (client, address) = (self.clients.len() as u8, Arc::<str>::from("test:1"));
        self.clients.push(core);
        self.turn(core, |core| {
            core.handle_accepted(ConnId(client.into()), Arc::clone(&address), address, true, None)
        });
        client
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
        self.receive(client, bytes);
        self.step();
    }

    /// Lets a client that moves reach its new core. The kernel keeps what the client sends meanwhile.
    fn await_arrival(&mut self, client: u8) {
        while self.core_of(client) == MOVES {
            self.step();
        }
    }

    /// One turn of a client's core, in which these bytes come.
    pub fn receive(&mut self, client: u8, bytes: &[u8]) {
        self.await_arrival(client);
        self.turn(self.core_of(client), |core| core.handle_received(ConnId(client.into()), bytes));
    }

    /// Returns what a client gets in the turn in which it sends this text.
    pub fn exchange(&mut self, client: u8, text: &str) -> String {
        self.receive(client, text.as_bytes());
        self.text(client)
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

    /// A turn of a core with the next message for it. Returns whether there was one.
    pub fn deliver(&mut self, core: u8) -> bool {
        let Some(at) = self.messages.iter().position(|(_, to, _)| *to == core) else { return false };
        let (from, _, message) = self.messages.remove(at).expect("just found");
        self.turn(core, |core| core.handle_message(from, message));
        true
    }

    /// Takes the oldest message between cores, so that later ones pass it.
    pub fn take_message(&mut self) -> Message {
        self.messages.pop_front().expect("a message is under way").2
    }

    /// A turn of a core that gets all its messages only after it has run this input.
    pub fn deliver_after(&mut self, number: u8, input: impl FnOnce(&mut Core)) {
        let (own, others) =
            std::mem::take(&mut self.messages).into_iter().partition(|(_, to, _)| *to == number);
        self.messages = others;
        self.turn(number, |core| {
            run_whole(core, input);
            own.into_iter().for_each(|(from, _, message)| core.handle_message(from, message));
        });
    }

    /// Gives the cores their shares and messages until there are none. A core that gets nothing takes no turn.
    pub fn deliver_all(&mut self) {
        loop {
            if let Some(core) = self.following.waited_for() {
                self.whole_turn(core, |_| ());
            } else if let Some((from, to, message)) = self.messages.pop_front() {
                self.whole_turn(to, |core| core.handle_message(from, message));
            } else {
                break;
            }
        }
    }

    /// One turn of a core, and everything that follows from it.
    pub fn play(&mut self, core: u8, input: impl FnOnce(&mut Core)) {
        self.whole_turn(core, input);
        self.deliver_all();
    }

    /// Plays something from the control plane to one core.
    pub fn control(&mut self, core: u8, message: FromControl) {
        self.play(core, |core| core.handle_control(message));
    }

    /// Plays a command, and returns what its client has got.
    pub fn ask(&mut self, client: u8, words: &[&str]) -> String {
        let mut request = Vec::new();
        commands::write_command(&mut request, words);
        self.await_arrival(client);
        self.play(self.core_of(client), |core| core.handle_received(ConnId(client.into()), &request));
        self.text(client)
    }

    /// Plays so many ticks on each core.
    pub fn play_ticks(&mut self, ticks: usize) {
        for _ in 0..ticks {
            (0..self.cores.len() as u8).for_each(|core| self.play(core, Core::handle_timer));
        }
    }

    /// Plays ticks until nobody waits for anything.
    pub fn tick_until_settled(&mut self) {
        for _ in 0..100_000 {
            if self.cores.iter().all(Core::is_settled) {
                return;
            }
            self.play_ticks(1);
        }
        panic!("the node does not come to rest");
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
        let sent = self.told.drain(..).find_map(|(core, told)| match told {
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
        let sends = self.sends.extract_if(.., |send| send.conn == ConnId(client.into()));
        sends.map(|send| send.bytes).collect::<Vec<_>>().concat()
    }

    /// As [`Node::replies`], as text.
    pub fn text(&mut self, client: u8) -> String {
        String::from_utf8_lossy(&self.replies(client)).into_owned()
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

    /// A turn in which the core runs all input of its clients, however long that is.
    fn whole_turn(&mut self, core: u8, input: impl FnOnce(&mut Core)) {
        self.turn(core, |core| run_whole(core, input));
    }

    /// Tells a core how much memory the others use.
    fn share_memory(&mut self, number: u8) {
        let others = || self.cores.iter().filter(|core| core.id() != number);
        let merit = others().filter_map(Core::merit_of_victims).max();
        let used = others().map(Core::counted_memory).sum();
        let elsewhere = node::Elsewhere { used, has_victims: merit.is_some(), merit: merit.unwrap_or(0) };
        self.cores[usize::from(number)].set_elsewhere(elsewhere);
    }

    /// One turn of a core. Returns whether it has more to do.
    pub fn turn(&mut self, number: u8, input: impl FnOnce(&mut Core)) -> bool {
        if self.shares_memory {
            self.share_memory(number);
        }
        let core = &mut self.cores[usize::from(number)];
        self.now_us += 1;
        core.count_held_replies(Now { unix_us: self.now_us }, 0, 0);
        core.begin_turn(Now { unix_us: self.now_us });
        self.following.catch_up(core);
        input(core);
        core.set_unread(self.unread);
        let mut more = core.run_runnable();
        more |= core.work_some() | core.write_snapshot();
        self.following.seal(core);
        more |= core.is_due_in_order() || core.has_pushes();
        while let Some((to, message)) = core.poll_message() {
            self.messages.push_back((number, to, message));
        }
        self.log.extend(std::iter::from_fn(|| core.poll_sealed()));
        while let Some(node::Replies { conn, segments, is_awaited, shown, .. }) = core.poll_replies() {
            if self.reads {
                self.sends.push(Send {
                    conn,
                    bytes: segments.iter().collect::<Vec<_>>().concat(),
                    is_awaited,
                    shown: shown.number,
                });
                core.handle_sent(conn, Some(segments.into_parts().0));
            }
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
                Output::AskMoved(conn) => core.handle_moved(conn, self.moved.0, self.moved.1),
                other => {
                    self.outputs.push(other);
                    continue;
                }
            }
            more = true;
        }
        while let Some(message) = core.poll_control() {
            match message {
                ToControl::Admin(ToAdmin::ChunkNeeded) => {}
                ToControl::Admin(ToAdmin::Train(training)) => training.run(),
                message => self.told.push((number, message)),
            }
        }
        more
    }
}

/// Gives a core an input, and runs all commands that it has received, whatever share of a turn they take.
fn run_whole(core: &mut Core, input: impl FnOnce(&mut Core)) {
    input(core);
    while core.run_runnable() {}
}
