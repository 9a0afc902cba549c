//! A node with one core for tests: it takes a line and returns the reply.
//!
//! ```text
//!     let mut node = TestNode::new();
//!     node.check("SET k v", "+OK");            line ends in a reply are shown as blanks
//!     node.check("GET k", "$1 v");
//!     node.check_log("SETEX k 10 v", "SET k v PXAT 1000000010000");
//! ```
//!
//! The clock moves only in [`TestNode::sleep`].
//!
//! These tests need no other server. `testing/duel.rs` and the case files in `tests/cases` compare replies with those of
//! a real one.

mod duel;

use crate::framework::table::EveryCore;
use crate::framework::{Effects, Exec, Gathered, Happened, NoClients, Now, Run, Table, Visit};
use config::{Config, SetContext};
use keyspace::{Access, Keyspace, Setup, View};
use resp::{Args, Batch, Limits, OwnedBatch, Partial, Protocol, Reply};
use state::clients::Session;
use state::facts::CoreFacts;
use std::sync::Arc;

/// The time at which tests begin, in unix milliseconds.
pub const NOW_MS: u64 = 1_000_000_000_000;

/// A node with one core and one client.
pub struct TestNode {
    keyspace: Keyspace,
    /// The session of the client.
    pub session: Session,
    config: Arc<Config>,
    facts: CoreFacts,
    effects: Effects,
    now: Now,
    random: u64,
    /// Why the last command has no reply yet.
    later: Option<crate::framework::Later>,
    /// Whether a slot is on its home core, for SCAN.
    pub may_use_slot: fn(slot::Slot) -> bool,
}

/// Checks lines of the form `command -> reply`. A reply that ends with `..` is only a beginning. A command that fails must
/// count no change.
#[track_caller]
pub fn check(node: &mut TestNode, lines: &str) {
    for line in lines.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let (command, expected) = line.split_once(" -> ").expect("a command and its reply");
        let reply = node.run(command);
        match expected.strip_suffix("..") {
            Some(beginning) => assert!(reply.starts_with(beginning), "{command}: {reply}"),
            None => assert_eq!(reply, expected, "{command}"),
        }
        assert!(!reply.starts_with('-') || node.take_log(command).is_empty(), "{command}");
    }
}

impl TestNode {
    /// Returns what the last command waits for, if it does.
    pub fn take_wait(&mut self) -> Option<crate::framework::Wait> {
        match self.later.take() {
            Some(crate::framework::Later::Key(wait)) => Some(wait),
            _ => None,
        }
    }

    /// Makes a node without keys.
    pub fn new() -> TestNode {
        let mut effects = Effects::default();
        effects.wanted = true;
        let mut keyspace = Keyspace::new(Setup { core: 0, cores: 1, databases: 16, hash_seed: 7 });
        if std::env::var_os("RINGSLOT_TEST_COMPRESSED").is_some() {
            keyspace.set_compression(keyspace::CompressionSettings {
                of_values: true,
                list_depth: 0,
                is_test: true,
            });
        }
        TestNode {
            keyspace,
            session: session(),
            config: Arc::new(Config::default()),
            facts: CoreFacts::default(),
            effects,
            now: Now { unix_us: NOW_MS * 1000 },
            random: 1,
            later: None,
            may_use_slot: |_| true,
        }
    }

    /// Returns a node for tests with many keys, which the test mode of compression would visit after each command.
    pub fn without_compression() -> TestNode {
        let mut node = TestNode::new();
        node.keyspace.set_compression(keyspace::CompressionSettings::default());
        node
    }

    /// Makes a node whose client uses RESP3.
    pub fn resp3() -> TestNode {
        let mut node = TestNode::new();
        node.session.protocol = Protocol::Resp3;
        node
    }

    /// Makes a node in cluster mode.
    pub fn in_cluster() -> TestNode {
        let mut loader = config::Loader::default();
        loader.load(b"cluster-enabled yes\n", &mut NoFiles).expect("a directive");
        let (config, _) = loader.finish().expect("a configuration");
        TestNode { config: Arc::new(config), ..TestNode::new() }
    }

    /// Sets a directive.
    pub fn configure(&mut self, name: &str, value: &str) {
        let mut config = (*self.config).clone();
        config.set(&[(name, value)], SetContext::default()).expect("a directive and a value for it");
        self.config = Arc::new(config);
    }

    /// Leaves so many bytes below `maxmemory`, for commands that ask for room.
    pub fn leave_room(&mut self, bytes: u64) {
        self.facts.most_for_keys = Some(self.keyspace.own_memory().saturating_add_unsigned(bytes));
    }

    /// Halves the limits of the node so often, as the simulator does.
    pub fn shrink_limits(&mut self, halvings: u8) {
        let scale = state::facts::Scale { halvings };
        self.facts.node = Arc::new(state::facts::NodeFacts { scale, ..Default::default() });
    }

    /// Moves the clock forward.
    pub fn sleep(&mut self, ms: u64) {
        self.now.unix_us += ms * 1000;
    }

    /// Selects another database.
    pub fn select(&mut self, db: u16) {
        self.session.db = db;
    }

    /// Lets the next commands come from a primary's stream.
    pub fn follow_a_primary(&mut self) {
        self.session.stream = Some(Box::default());
    }

    /// Lets the next commands come from the stream of such a primary.
    pub fn follow(&mut self, product: replication::Product) {
        self.session.stream.get_or_insert_default().product = product;
    }

    /// Makes the node a replica. Its client stays an ordinary one.
    pub fn become_replica(&mut self) {
        Arc::make_mut(&mut self.facts.replication).is_replica = true;
    }

    /// Lets the next commands come from the source of an atomic slot migration.
    pub fn follow_a_source(&mut self) {
        self.session.stream.get_or_insert_default().is_import = true;
    }

    /// Checks the reply to a line.
    #[track_caller]
    pub fn check(&mut self, line: &str, reply: &str) {
        assert_eq!(self.run(line), reply, "{line}");
    }

    /// Checks what a line logs: commands separated by ` ; `, or "" for nothing.
    #[track_caller]
    pub fn check_log(&mut self, line: &str, log: &str) {
        self.run(line);
        assert_eq!(self.take_log(line), log, "{line}");
    }

    /// Runs a line and returns its reply, with line ends shown as blanks.
    pub fn run(&mut self, line: &str) -> String {
        self.effects.clear();
        self.keyspace.take_expired();
        let batch = parse_line(line);
        shown(&self.execute(batch.args(0)))
    }

    /// Returns the slots of keys that a line reads although no argument names them.
    pub fn reach(&mut self, line: &str) -> Vec<slot::Slot> {
        let batch = parse_line(line);
        let (args, mut slots) = (batch.args(0), slot::SlotSet::new());
        let (_, row) = Table::standard().find(args).expect("a command");
        let reach = row.reach.expect("one that reads other keys than it names");
        self.with_exec(None, |cx| reach(cx, args, &mut slots));
        slots.iter().collect()
    }

    /// Lets `look` see the keys as a command does.
    pub fn with_keys<R>(&mut self, look: impl FnOnce(&mut View<'_>) -> R) -> R {
        self.with_exec(None, |cx| look(&mut cx.keys))
    }

    /// Runs a line and returns how many changes it counts.
    pub fn dirty(&mut self, line: &str) -> u64 {
        self.run(line);
        self.effects.dirty
    }

    /// Runs a line, and returns how many changes it counts and what happened to keys.
    pub fn events(&mut self, line: &str) -> (u64, Vec<Happened>) {
        self.effects.listen(u32::MAX, &mut self.keyspace);
        let changes = self.dirty(line);
        (changes, self.effects.take_happened(&mut self.keyspace))
    }

    /// Runs a command, given as its arguments.
    pub fn run_args<A: AsRef<[u8]>>(&mut self, args: &[A]) -> Vec<u8> {
        self.effects.clear();
        self.keyspace.take_expired();
        self.execute(OwnedBatch::of(args).args(0))
    }

    /// Runs a command and returns its reply.
    pub fn execute(&mut self, args: Args<'_>) -> Vec<u8> {
        let mut reply = Reply::new(self.session.protocol);
        let table = Table::standard();
        let Some((_, command)) = table.find(args) else {
            table.why_not(args).write(&mut reply);
            return reply.to_vec();
        };
        let mark = reply.mark();
        let result = match command.run {
            Run::Here(run) | Run::Shard(run) | Run::Keys(run) | Run::Origin(run) | Run::Slot(_, run) => {
                let first = command.first_key(args).map(|at| (at, self.keyspace.locate(args.get(at))));
                self.with_exec(first, |cx| run(cx, args, &mut reply))
            }
            Run::EveryCore(EveryCore { check, visit, finish, .. }) => {
                self.with_exec(None, |cx| check(cx, args)).and_then(|()| {
                    let mut gathered = Gathered::default();
                    self.with_visit(|core| visit(core, args, &mut gathered));
                    self.with_exec(None, |cx| finish(cx, args, gathered, &mut reply))
                })
            }
            Run::Cluster(_)
            | Run::Control(_)
            | Run::Replication(_)
            | Run::Transaction(_)
            | Run::Script(_)
            | Run::Container => {
                unreachable!("{} runs elsewhere", command.name)
            }
        };
        if self.keyspace.has_compression() {
            self.keyspace.compress_at_once(self.now.unix_ms());
        }
        if let Err(error) = result {
            reply.truncate(mark);
            error.write(&mut reply);
        }
        reply.to_vec()
    }

    fn with_exec<R>(
        &mut self,
        first_key: Option<(usize, keyspace::Place)>,
        run: impl FnOnce(&mut Exec<'_>) -> R,
    ) -> R {
        let random = &mut self.random;
        run(&mut Exec {
            keys: View::new(&mut self.keyspace, self.session.db, self.now.unix_ms(), Access::default()),
            session: &mut self.session,
            config: &self.config,
            limits: &crate::framework::TypeLimits::of(&self.config, 0),
            facts: &mut self.facts,
            effects: &mut self.effects,
            now: self.now,
            random: &mut || next(random),
            first_key,
            later: &mut self.later,
            may_take_steps: false,
            restored: &mut None,
        })
    }

    /// Gives `run` the core, as a tour does.
    pub fn with_visit(&mut self, run: impl FnOnce(&mut Visit<'_>)) {
        let random = &mut self.random;
        run(&mut Visit {
            core: 0,
            keyspace: &mut self.keyspace,
            clients: &mut NoClients,
            facts: &mut self.facts,
            config: &self.config,
            limits: &mut crate::framework::TypeLimits::of(&self.config, 0),
            effects: &mut self.effects,
            session: &self.session,
            may_use_slot: &self.may_use_slot,
            has_locked_slots: !slot::Slot::all().all(self.may_use_slot),
            owns_slot: &|_| true,
            access: Access::default(),
            now: self.now,
            passed_ms: &|| 0,
            random: &mut || next(random),
            logs: true,
            exchanged: None,
            emptied: None,
        });
    }

    /// Returns what `node` would log for the last command, with expired keys first.
    pub fn take_log(&mut self, line: &str) -> String {
        let expired = self.keyspace.take_expired().into_iter();
        let mut log: Vec<String> =
            expired.map(|gone| format!("expired {}", String::from_utf8_lossy(&gone.key))).collect();
        if !self.effects.logged.is_empty() {
            let mut batch = Batch::new();
            let logged = &self.effects.logged;
            resp::parse(logged, &mut Partial::default(), &Limits::default(), 64, &mut batch).expect("RESP");
            for i in 0..batch.len() {
                let command: Vec<_> = batch.args(logged, i).iter().map(String::from_utf8_lossy).collect();
                log.push(command.join(" "));
            }
        } else if self.effects.dirty > 0 {
            log.push(line.to_string());
        }
        log.join(" ; ")
    }
}

/// Splits a line into arguments, which may be quoted as in an inline command.
fn parse_line(line: &str) -> OwnedBatch {
    let bytes = format!("{line}\r\n").into_bytes();
    let mut batch = Batch::new();
    resp::parse(&bytes, &mut Partial::default(), &Limits::default(), 1, &mut batch).expect("a line");
    batch.to_owned(&bytes, 0)
}

fn shown(reply: &[u8]) -> String {
    let text = String::from_utf8_lossy(reply);
    text.strip_suffix("\r\n").unwrap_or(&text).replace("\r\n", " ")
}

fn next(state: &mut u64) -> u64 {
    *state = state.wrapping_mul(0x5851_F42D_4C95_7F2D).wrapping_add(0x1405_7B7E_F767_814F);
    // All 64 bits are wanted, and the low ones of such a generator are poor.
    *state ^ *state >> 32
}

fn session() -> Session {
    Session::new(1, "127.0.0.1:50000".into(), "127.0.0.1:6379".into(), true)
}

struct NoFiles;

impl config::Sources for NoFiles {
    fn read_file(&mut self, _: &[u8]) -> Result<Vec<u8>, String> {
        unreachable!("nothing is included")
    }
    fn read_stdin(&mut self) -> Result<Vec<u8>, String> {
        unreachable!("nothing is read")
    }
}
