//! Scenarios: commands with their expected replies, run against a small node in this process.
//!
//! The node has two cores with a keyspace each, clients that are only rows, and in cluster mode a cluster
//! without links. It runs one command at a time, where the command's row says, as `node` does.
//!
//! A scenario is a file of `tests/cases`:
//!
//! ```text
//! # a comment
//! ! requirepass secret        a directive; these come first
//! ! protocol 3                RESP3 from here on, whatever HELLO says
//! PING -> +PONG               a command, quoted as in a configuration file, and its reply
//! CLIENT ID -> :*             an expected reply with a star is a pattern, as for KEYS
//! > CLIENT KILL MAXAGE 9 -> :0     Redis 7.2 replies differently, and the difference is intended
//! ```
//!
//! Replies are written on one line: `+status`, `-error`, `:1`, `"bulk"`, `nil`, `nil*` (a null array),
//! `[array]`, `{map}`, `~[set]`, `="verbatim"`, and `none` if there is no reply.

use crate::framework::later::Restored;
use crate::framework::table::Run;
use crate::framework::{
    ClientRow, Clients, ClusterExec, ControlAction, ControlExec, Effects, Exec, Gathered, Later, Now,
    ReplicationAction, ReplicationExec, Table, TypeLimits, Visit,
};
use config::Config;
use keyspace::{Access, Keyspace, Setup, View};
use resp::{OwnedBatch, Protocol, Reply};
use slot::Slot;
use state::clients::Session;
use state::error::CommandError;
use state::facts::{CoreFacts, NodeFacts};
use state::replication::{ReplicaRow, ReplicationFacts};
use state::statistics::CommandCounters;
use std::fmt::Write;
use std::sync::Arc;

const CORES: u8 = 2;
/// The id of the client that sends the scenario's commands.
pub(crate) const CALLER: u64 = 7;

/// Returns a replica that a [`MiniNode`] has heard two seconds ago.
pub(crate) fn replica(port: i64, state: &'static str) -> ReplicaRow {
    ReplicaRow {
        address: "10.0.0.7".to_string(),
        port,
        state,
        offset: 40,
        heard_ms: 1_699_999_998_000,
        ..ReplicaRow::default()
    }
}

struct Core {
    keyspace: Keyspace,
    facts: CoreFacts,
    clients: Rows,
}

/// Clients that can only be listed, killed, paused and unblocked.
#[derive(Default)]
pub(crate) struct Rows {
    pub rows: Vec<ClientRow>,
    pub paused: Option<(u64, bool)>,
    pub blocked: Vec<u64>,
    pub unblocked: Vec<(u64, bool)>,
}

impl Clients for Rows {
    fn each(&self, f: &mut dyn FnMut(&ClientRow)) {
        self.rows.iter().for_each(f);
    }

    fn one(&self, id: u64) -> Option<ClientRow> {
        self.rows.iter().find(|row| row.session.id == id).cloned()
    }

    fn kill(&mut self, id: u64, caller: bool) {
        self.rows.retain(|row| row.session.id != id || caller);
    }

    fn pause(&mut self, until_ms: u64, writes_only: bool) {
        self.paused = Some((until_ms, writes_only));
    }

    fn unpause(&mut self) {
        self.paused = None;
    }

    fn pin(&mut self, id: u64) -> Option<state::pushes::subscribers::Seat> {
        self.rows.iter().find(|row| row.session.id == id).map(|row| row.session.seat)
    }

    fn unblock(&mut self, id: u64, with_error: bool) -> bool {
        let there = self.blocked.contains(&id);
        if there {
            self.unblocked.push((id, with_error));
        }
        there
    }
}

/// A small node with two cores.
pub(crate) struct MiniNode {
    pub config: Arc<Config>,
    pub session: Session,
    pub now: Now,
    pub cluster: Option<cluster::Cluster>,
    pub actions: Vec<ControlAction>,
    pub after_routing: Option<u64>,
    pub replication: ReplicationFacts,
    pub replication_action: Option<ReplicationAction>,
    /// The links that the last command on all cores wants closed.
    pub killed_links: Vec<u64>,
    cores: Vec<Core>,
}

fn session(id: u64, last_command: u16) -> Session {
    let peer = format!("127.0.0.1:{}", 40000 + id).into();
    Session { last_command, ..Session::new(id, peer, "127.0.0.1:6379".into(), true) }
}

fn row(session: Session, age_s: u64, flags: &'static str) -> ClientRow {
    let fd = session.id + 1;
    ClientRow {
        session,
        fd,
        age_s,
        idle_s: 0,
        query_bytes: 0,
        output_bytes: 0,
        memory: 0,
        traffic: Default::default(),
        flags,
    }
}

impl MiniNode {
    /// Makes a node with these directives. Three other clients are connected: 8 and 9 to the other core,
    /// 10 to the caller's core.
    pub fn new(directives: &[(&str, &str)]) -> MiniNode {
        let options: Vec<String> =
            directives.iter().flat_map(|(name, value)| [format!("--{name}"), value.to_string()]).collect();
        let config = config::from_command_line(&options, &mut NoFiles).expect("good directives").config;
        let cluster = config.cluster_enabled().then(|| {
            let mut cluster = cluster::Cluster::new(cluster::Settings::default(), 1, 1_700_000_000_000);
            cluster.handle_routing_applied(1_700_000_000_000, 1);
            cluster
        });
        let node = Arc::new(NodeFacts {
            start: state::facts::StartFacts {
                run_id: "0123456789".repeat(4),
                pid: 42,
                started_ms: 1_700_000_000_000 - 100_000_000,
                os: "Linux 6.1 x86_64".to_string(),
                ..Default::default()
            },
            cores: CORES,
            ..NodeFacts::default()
        });
        let authenticated = !config.users().need_login();
        let databases = config.usable_databases();
        let cores = (0..CORES).map(|core| {
            let keyspace =
                Keyspace::in_node(&node.memory, Setup { core, cores: CORES, databases, hash_seed: 1 });
            let mut facts = CoreFacts { node: node.clone(), active_expire: true, ..CoreFacts::default() };
            facts.totals.by_command = vec![CommandCounters::default(); Table::standard().len()];
            let ids: &[u64] = if core == 0 { &[CALLER, 10] } else { &[8, 9] };
            let rows = ids.iter().map(|&id| row(session(id, u16::MAX), id * 10, "N")).collect();
            Core { keyspace, facts, clients: Rows { rows, ..Rows::default() } }
        });
        MiniNode {
            cores: cores.collect(),
            config: Arc::new(config),
            session: Session { authenticated, ..session(CALLER, u16::MAX) },
            now: Now { unix_us: 1_700_000_000_123_456 },
            cluster,
            actions: Vec::new(),
            after_routing: None,
            replication: ReplicationFacts::default(),
            replication_action: None,
            killed_links: Vec::new(),
        }
    }

    pub fn clients(&mut self, core: usize) -> &mut Rows {
        &mut self.cores[core].clients
    }

    pub fn facts(&mut self, core: usize) -> &mut CoreFacts {
        &mut self.cores[core].facts
    }

    /// Runs a command and returns its reply on one line.
    pub fn run(&mut self, line: &str) -> String {
        let args = config::arguments::split(line.as_bytes()).expect("balanced quotes");
        let batch = OwnedBatch::of(&args);
        let mut reply = Reply::new(self.session.protocol);
        if let Err(error) = self.call(&batch, &mut reply) {
            reply = Reply::new(self.session.protocol);
            error.write(&mut reply);
        }
        shown(&reply.to_vec())
    }

    fn call(&mut self, batch: &OwnedBatch, reply: &mut Reply) -> Result<(), CommandError> {
        let args = batch.args(0);
        let Some((index, command)) = Table::standard().find(args) else {
            return Err(Table::standard().why_not(args));
        };
        self.session.last_command = index;
        let core_of = |slot: Slot| usize::from(slot::home_of(slot, CORES));
        match command.run {
            Run::Here(handler) | Run::Shard(handler) | Run::Origin(handler) => {
                handler(&mut self.exec(0).get(), args, reply)
            }
            Run::Keys(handler) => {
                let at = command.first_key(args).map_or(0, |key| core_of(slot::slot_of(args.get(key))));
                handler(&mut self.exec(at).get(), args, reply)
            }
            Run::Slot(slot, handler) => {
                let at = slot(args).map_or(0, core_of);
                handler(&mut self.exec(at).get(), args, reply)
            }
            Run::EveryCore(every) => {
                (every.check)(&self.exec(0).get(), args)?;
                let mut gathered = Gathered::default();
                for (at, core) in self.cores.iter_mut().enumerate() {
                    let mut visit = Visit {
                        core: at as u8,
                        keyspace: &mut core.keyspace,
                        clients: &mut core.clients,
                        facts: &mut core.facts,
                        config: &self.config,
                        limits: &mut TypeLimits::of(&self.config, 0),
                        effects: &mut Effects::default(),
                        session: &self.session,
                        may_use_slot: &|slot| core_of(slot) == at,
                        has_locked_slots: false,
                        owns_slot: &|slot| core_of(slot) == at,
                        access: Access::default(),
                        now: self.now,
                        passed_ms: &|| 0,
                        random: &mut || 0,
                        logs: at == 0,
                        exchanged: None,
                        emptied: None,
                    };
                    (every.visit)(&mut visit, args, &mut gathered);
                }
                self.killed_links = std::mem::take(&mut gathered.killed_links);
                (every.finish)(&mut self.exec(0).get(), args, gathered, reply)
            }
            Run::Cluster(handler) | Run::Transaction(handler) => {
                let has_keys = |slot: &slot::Slot| {
                    let keyspace = &self.cores[core_of(*slot)].keyspace;
                    (0..keyspace.setup().databases).any(|db| keyspace.slot_len(db, *slot) > 0)
                };
                let cluster = self.cluster.as_mut().ok_or_else(CommandError::not_a_cluster)?;
                let mut cx = ClusterExec {
                    cluster,
                    session: &self.session,
                    config: &self.config,
                    node: &self.cores[0].facts.node,
                    now: self.now,
                    cluster_ms: self.now.unix_ms(),
                    counted: None,
                    to_count: None,
                    after_routing: None,
                    after_promotion: false,
                    after_save: false,
                    after_lookup: None,
                    exports: Vec::new(),
                    import: None,
                };
                let mut result = handler(&mut cx, args, reply);
                if cx.to_count.take().is_some() {
                    cx.counted = Some(slot::Slot::all().filter(has_keys).collect());
                    result = handler(&mut cx, args, reply);
                }
                self.after_routing = cx.after_routing;
                result
            }
            Run::Control(handler) => {
                let mut next = (*self.config).clone();
                let node = self.cores[0].facts.node.clone();
                let mut cx = ControlExec {
                    config: &mut next,
                    node: &node,
                    session: &self.session,
                    now: self.now,
                    actions: &mut self.actions,
                };
                handler(&mut cx, args, reply)?;
                self.config = Arc::new(next);
                Ok(())
            }
            Run::Replication(handler) => {
                let mut cx = ReplicationExec {
                    facts: &self.replication,
                    routing: None,
                    session: &self.session,
                    config: &self.config,
                    now: self.now,
                    repeats: &Default::default(),
                    action: None,
                };
                let result = handler(&mut cx, args, reply);
                self.replication_action = cx.action;
                result
            }
            Run::Script(_) => unreachable!("the engine runs scripts"),
            Run::Container => Err(CommandError::WrongArity(command.name)),
        }
    }

    fn exec(&mut self, core: usize) -> ExecParts<'_> {
        ExecParts {
            core: &mut self.cores[core],
            session: &mut self.session,
            config: &self.config,
            now: self.now,
            limits: TypeLimits::of(&self.config, 0),
            effects: Effects::default(),
            later: None,
            restored: None,
            random: || 0,
        }
    }
}

/// The parts of an [`Exec`] that it borrows and that the node does not keep.
struct ExecParts<'a> {
    core: &'a mut Core,
    session: &'a mut Session,
    config: &'a Arc<Config>,
    now: Now,
    limits: TypeLimits,
    effects: Effects,
    later: Option<Later>,
    restored: Option<Restored>,
    random: fn() -> u64,
}

impl ExecParts<'_> {
    fn get(&mut self) -> Exec<'_> {
        let db = self.session.db;
        Exec {
            keys: View::new(&mut self.core.keyspace, db, self.now.unix_ms(), Access::default()),
            session: self.session,
            config: self.config,
            limits: &self.limits,
            facts: &mut self.core.facts,
            effects: &mut self.effects,
            now: self.now,
            random: &mut self.random,
            first_key: None,
            later: &mut self.later,
            may_take_steps: false,
            restored: &mut self.restored,
        }
    }
}

struct NoFiles;

impl config::Sources for NoFiles {
    fn read_file(&mut self, _: &[u8]) -> Result<Vec<u8>, String> {
        Err("there are no files".to_string())
    }

    fn read_stdin(&mut self) -> Result<Vec<u8>, String> {
        Err("there is no standard input".to_string())
    }
}

/// Formats a reply on one line.
fn shown(bytes: &[u8]) -> String {
    let mut out = String::new();
    let mut rest = bytes;
    while !rest.is_empty() {
        if !out.is_empty() {
            out.push(' ');
        }
        show_one(&mut rest, &mut out);
    }
    if out.is_empty() {
        out.push_str("none");
    }
    out
}

fn show_one(rest: &mut &[u8], out: &mut String) {
    let end = rest.windows(2).position(|two| two == b"\r\n").expect("a line ends");
    let (kind, line) = (rest[0], String::from_utf8_lossy(&rest[1..end]).into_owned());
    *rest = &rest[end + 2..];
    let number = || line.parse::<i64>().expect("a length");
    match kind {
        b'+' | b'-' | b':' | b',' | b'#' => write!(out, "{}{line}", kind as char).expect("a string"),
        b'_' => out.push_str("nil"),
        b'$' if number() < 0 => out.push_str("nil"),
        b'*' if number() < 0 => out.push_str("nil*"),
        b'$' | b'=' => {
            let (mut text, after) = rest.split_at(number() as usize);
            *rest = &after[2..];
            if kind == b'=' {
                assert_eq!(&text[..4], b"txt:");
                text = &text[4..];
                out.push('=');
            }
            out.push_str(&String::from_utf8_lossy(&config::arguments::quote(text)));
        }
        b'*' | b'~' | b'%' => {
            let (open, close) = match kind {
                b'*' => ("[", ']'),
                b'~' => ("~[", ']'),
                _ => ("{", '}'),
            };
            out.push_str(open);
            let elements = number() * if kind == b'%' { 2 } else { 1 };
            for element in 0..elements {
                if element > 0 {
                    out.push(' ');
                }
                show_one(rest, out);
            }
            out.push(close);
        }
        _ => panic!("no reply begins with {:?}", kind as char),
    }
}

/// Runs a file of `tests/cases`, and reports all differences together.
pub(crate) fn play(name: &str, text: &str) {
    let directives: Vec<(&str, &str)> = text
        .lines()
        .filter_map(|line| line.strip_prefix("! "))
        .map(|line| line.split_once(' ').expect("a directive and its value"))
        .filter(|(name, _)| *name != "protocol")
        .collect();
    let mut node = MiniNode::new(&directives);
    let (mut ran, mut wrong) = (0, String::new());
    for (number, line) in text.lines().enumerate() {
        if line.trim_start() == "! protocol 3" {
            node.session.protocol = Protocol::Resp3;
        } else if line == "! protocol 2" {
            node.session.protocol = Protocol::Resp2;
        }
        let line = line.strip_prefix("> ").unwrap_or(line);
        let Some((command, expected)) = line.rsplit_once(" -> ") else { continue };
        let got = node.run(command);
        let same = match expected.contains('*') && expected != "nil*" {
            true => config::glob::matches(expected.replace(['[', ']', '\\'], "?").as_bytes(), got.as_bytes()),
            false => got == expected,
        };
        ran += 1;
        if !same {
            writeln!(wrong, "{name}:{}: {command}\n  expected {expected}\n  got      {got}", number + 1)
                .expect("a string");
        }
    }
    assert!(ran > 0 && wrong.is_empty(), "of {ran} cases these differ:\n{wrong}");
}

macro_rules! scenarios {
    ($($name:ident)*) => {
        $(#[test]
        fn $name() {
            play(stringify!($name), include_str!(concat!("../tests/cases/", stringify!($name), ".txt")));
        })*
    };
}

scenarios! {
    connection
    password
    client
    config
    command
    command_docs
    command_info
    command_resp3
    debug
    debug_refused
    replication
    replication_in_cluster
    standalone
    cluster
    cluster_resp3
}
