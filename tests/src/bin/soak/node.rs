//! One node as the threads of a run share it: its server while that runs, and what the operator reads from it.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use ringslot_tests::client::{Address, Client};
use ringslot_tests::process;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{LOG, Server, Setup};

use crate::soak::{Look, Outcome, Soak, lock};

/// The fields of INFO that change while a snapshot, a full sync or a load makes progress.
const PROGRESS: &[&str] = &[
    "rdb_bgsave_in_progress",
    "aof_rewrite_in_progress",
    "current_fork_perc",
    "current_save_keys_processed",
    "master_sync_read_bytes",
    "loading_loaded_bytes",
];
/// How long the report of a failed run waits for each reply.
const REPORT_DEADLINE: Duration = Duration::from_secs(5);

/// The name and the password of a user.
pub type Login = (&'static str, &'static str);

/// Fields of INFO, or of a reply like it.
pub struct Info(BTreeMap<String, String>);

impl Info {
    pub fn parse(text: &str) -> Info {
        let fields = text.lines().filter_map(|line| line.split_once(':'));
        Info(fields.map(|(name, value)| (name.into(), value.into())).collect())
    }

    /// Returns a field, which is empty if it is missing.
    pub fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    /// Returns a field, which is 0 if it is missing.
    pub fn number(&self, name: &str) -> u64 {
        self.text(name).parse().unwrap_or(0)
    }
}

pub struct Node {
    pub port: u16,
    pub dir: PathBuf,
    setup: Setup,
    address: Address,
    operator: Option<Login>,
    reply_deadline: Duration,
    /// The server, while it has to be running.
    server: Mutex<Option<Server>>,
    idle: Mutex<Vec<Client>>,
}

impl Node {
    /// Describes a node, and does not start it.
    pub fn new(
        setup: Setup,
        address: Address,
        dir: PathBuf,
        operator: Option<Login>,
        patience: Duration,
    ) -> Node {
        let (Address::Port(port) | Address::Tls(port, _)) = address else { panic!("a node has a port") };
        let (server, idle) = Default::default();
        Node { port, dir, setup, address, operator, reply_deadline: patience, server, idle }
    }

    /// Returns the process id, or 0 while the node is down.
    pub fn pid(&self) -> u32 {
        lock(&self.server).as_ref().map_or(0, Server::pid)
    }

    /// Starts the node, and waits until it has loaded its files. Outside of a cluster, a replica is told its primary.
    pub fn start(&self, soak: &Soak, primary: Option<&Node>) -> Outcome {
        let setup = match primary {
            Some(primary) => self.setup.clone().with("replicaof", &format!("127.0.0.1 {}", primary.port)),
            None => self.setup.clone(),
        };
        *lock(&self.server) = Some(setup.spawn_in(self.port, &self.dir));
        soak.await_that(&format!("the start of {self}"), || match self.info()?.text("loading") {
            "0" => Ok(()),
            _ => Err(self.progress()),
        })
    }

    /// Sends SIGTERM, and waits until the node has ended in order.
    pub fn stop(&self, soak: &Soak) -> Outcome {
        let mut server = lock(&self.server).take().ok_or(format!("{self} is down"))?;
        lock(&self.idle).clear();
        process::terminate(server.pid());
        // A node that stops may answer no INFO, so its files tell the progress.
        let status = soak.await_job(&format!("the stop of {self}"), || {
            let files = self.files().into_iter().filter(|(name, _)| name.contains("temp"));
            let state = format!("it is writing {:?}", files.collect::<Vec<_>>());
            Ok(server.wait_end(Duration::ZERO).map_or(Look::At(state), Look::Done))
        });
        match status {
            Ok(status) if status.success() => Ok(()),
            Ok(status) => Err(format!("{self} has ended with {status} after SIGTERM\n{}", tail(&self.log()))),
            Err(why) => {
                *lock(&self.server) = Some(server);
                Err(why)
            }
        }
    }

    /// Ends the node with SIGKILL.
    pub fn kill(&self) {
        drop(lock(&self.server).take());
        lock(&self.idle).clear();
    }

    /// Fails if the node has ended by itself.
    pub fn check_alive(&self) -> Outcome {
        match lock(&self.server).as_mut().and_then(|server| server.wait_end(Duration::ZERO)) {
            Some(status) => Err(format!("{self} has ended by itself, with {status}\n{}", tail(&self.log()))),
            None => Ok(()),
        }
    }

    /// Opens a connection, and logs in.
    pub fn connect(&self, login: Option<Login>) -> Outcome<Client> {
        self.connect_at(&self.address, login)
    }

    /// Does the same at another address, which leads to the node's shard.
    pub fn connect_at(&self, address: &Address, login: Option<Login>) -> Outcome<Client> {
        let client = Client::connect(address).map_err(|e| format!("no connection to {self}: {e}"))?;
        let mut client = client.with_deadline(self.reply_deadline);
        if let Some((user, password)) = login {
            self.ask(&mut client, &["AUTH", user, password])?;
        }
        Ok(client)
    }

    /// Opens a connection of the operator.
    pub fn operator(&self) -> Outcome<Client> {
        self.connect(self.operator)
    }

    /// Sends a command on a connection to this node. An error as reply is a failure.
    pub fn ask(&self, client: &mut Client, args: &[&str]) -> Outcome<Value> {
        match client.try_call(args) {
            Ok(Value::Error(error)) => Err(format!("{self} answers {} with {error}", args.join(" "))),
            Ok(reply) => Ok(reply),
            Err(error) => Err(format!("{self} does not answer {}: {error}", args.join(" "))),
        }
    }

    /// Sends a command as the operator.
    pub fn call(&self, args: &[&str]) -> Outcome<Value> {
        // The node may have closed an idle connection, as sync commit does when a reply cannot be confirmed.
        let idle = lock(&self.idle).pop();
        let idle = idle.and_then(|mut client| client.try_call(&["PING"]).is_ok().then_some(client));
        let mut client = idle.map_or_else(|| self.operator(), Ok)?;
        let reply = self.ask(&mut client, args)?;
        lock(&self.idle).push(client);
        Ok(reply)
    }

    pub fn info(&self) -> Outcome<Info> {
        Ok(Info::parse(&self.call(&["INFO"])?.text()))
    }

    /// Returns how many keys a database has, with those that have expired and are still there.
    pub fn keys_in(&self, db: u16) -> Outcome<u64> {
        let info = self.info()?;
        let keys = info.text(&format!("db{db}")).split(',').find_map(|part| part.strip_prefix("keys="));
        Ok(keys.and_then(|keys| keys.parse().ok()).unwrap_or(0))
    }

    /// Returns words that change while the node's jobs make progress.
    pub fn progress(&self) -> String {
        self.info().map_or_else(
            |why| why,
            |info| {
                let shown = PROGRESS.iter().filter(|name| !["", "0", "0.00"].contains(&info.text(name)));
                let fields: Vec<_> = shown.map(|name| format!("{name}:{}", info.text(name))).collect();
                format!("{self} has [{}]", fields.join(" "))
            },
        )
    }

    /// Returns the names and sizes of the node's files, without its log.
    pub fn files(&self) -> Vec<(String, u64)> {
        let dirs = [self.dir.clone(), self.dir.join("appendonlydir")];
        let entries = dirs.iter().flat_map(fs::read_dir).flatten().flatten();
        let file = |entry: fs::DirEntry| {
            let size = entry.metadata().ok().filter(fs::Metadata::is_file)?.len();
            Some((entry.file_name().to_string_lossy().into_owned(), size))
        };
        entries.filter_map(file).filter(|(name, _)| name != LOG).collect()
    }

    /// Writes what the node and the kernel tell of its state into a file beside its directory.
    pub fn write_report(&self) {
        let mut parts = process::threads(self.pid());
        if let Ok(client) = Client::connect(&self.address) {
            let mut client = client.with_deadline(REPORT_DEADLINE);
            let login = self.operator.map(|(user, password)| format!("AUTH {user} {password}"));
            let questions = ["INFO everything", "CLIENT LIST", "CLUSTER NODES", "CLUSTER GETSLOTMIGRATIONS"];
            for question in login.iter().map(String::as_str).chain(questions) {
                parts.push(match client.try_call(&question.split(' ').collect::<Vec<_>>()) {
                    Ok(reply) => format!("> {question}\n{}", words(&reply)),
                    Err(error) => format!("> {question}\n{error}"),
                });
            }
        }
        let _ = fs::write(self.dir.with_extension("state"), parts.join("\n"));
    }

    fn log(&self) -> PathBuf {
        self.dir.join(LOG)
    }
}

impl std::fmt::Display for Node {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "node {}", self.port)
    }
}

/// Opens a log, to write behind what it has.
pub fn append_to(log: &Path) -> Outcome<File> {
    File::options().create(true).append(true).open(log).map_err(|e| format!("{}: {e}", log.display()))
}

/// Returns the last lines of a log.
pub fn tail(log: &Path) -> String {
    let text = String::from_utf8_lossy(&fs::read(log).unwrap_or_default()).into_owned();
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(12)..].join("\n")
}

/// Returns a reply as text, with blanks between the elements of arrays.
pub fn words(reply: &Value) -> String {
    match reply {
        Value::Array(items) => format!("[{}]", items.iter().map(words).collect::<Vec<_>>().join(" ")),
        Value::Null => "nil".into(),
        other => other.text(),
    }
}
