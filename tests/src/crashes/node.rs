//! A node that ends often, and may load its data for long.
//!
//! [`crate::server::Server`] gives a server a minute to answer. A node that loads a long journal on a busy machine needs more.
//! So [`Place::await_ready`] fails only if the load makes no progress.

use crate::client::{Address, Client};
use crate::process;
use crate::reply::Value;
use crate::server::{STOP_DEADLINE, Setup, TempDir, free_port};
use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Stdio};
use std::thread;
use std::time::{Duration, Instant};

/// How long a node may load without any progress.
const NO_PROGRESS: Duration = Duration::from_secs(60);
/// How long a node may take to answer INFO.
const REPLY: Duration = Duration::from_secs(5);
/// How many bytes of the log a failure shows.
const LOG_TAIL: usize = 3000;

/// A place for a node: its settings, port and directory.
#[derive(Debug)]
pub struct Place {
    setup: Setup,
    /// The port of the node.
    pub port: u16,
    dir: TempDir,
}

/// A running node. It is killed when it is dropped.
#[derive(Debug)]
pub struct Node(Child);

impl Place {
    /// Returns an empty place.
    pub fn new(setup: Setup) -> Place {
        Place { setup, port: free_port(), dir: TempDir::new("crashes") }
    }

    /// Returns the node's directory.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Connects to the node. Fails if it does not listen.
    pub fn connect(&self) -> std::io::Result<Client> {
        Client::connect(&Address::Port(self.port))
    }

    /// Connects to a database of the node. Panics if the node does not answer.
    pub fn client(&self, db: usize) -> Client {
        let mut client = Client::to_port(self.port);
        client.call(&["SELECT", &db.to_string()]).ok();
        client
    }

    /// Starts a node here. It may load its data for some time.
    pub fn spawn(&self) -> Result<Node, String> {
        let log = || File::options().create(true).append(true).open(self.dir().join("server.log"));
        let output = || log().map_or(Stdio::null(), Stdio::from);
        let mut command = self.setup.command(self.port, self.dir());
        command.current_dir(self.dir()).stdin(Stdio::null()).stdout(output()).stderr(output());
        command.spawn().map(Node).map_err(|error| format!("the node cannot start: {error}"))
    }

    /// Waits until the node serves clients. Fails with a text if it ends, or if its load makes no progress.
    pub fn await_ready(&self, node: &mut Node) -> Result<(), String> {
        let (mut progress, mut since) = (String::new(), Instant::now());
        loop {
            if let Ok(Some(status)) = node.0.try_wait() {
                return Err(format!("the node has ended with {status}\n{}", self.log_tail()));
            }
            let client = self.connect().map(|client| client.with_deadline(REPLY));
            if let Ok(mut client) = client {
                if client.try_call(&["PING"]).is_ok_and(|reply| !reply.is_error()) {
                    return Ok(());
                }
                let facts =
                    client.try_call(&["INFO", "persistence"]).map_or(String::new(), |reply| loaded(&reply));
                if facts != progress {
                    (progress, since) = (facts, Instant::now());
                }
            }
            if since.elapsed() > NO_PROGRESS {
                let threads = process::threads(node.0.id()).join("\n");
                return Err(format!(
                    "the load makes no progress for {NO_PROGRESS:?}: {progress}\n{threads}\n{}",
                    self.log_tail()
                ));
            }
            thread::sleep(Duration::from_millis(20));
        }
    }

    fn log_tail(&self) -> String {
        let log = fs::read(self.dir().join("server.log")).unwrap_or_default();
        String::from_utf8_lossy(&log[log.len().saturating_sub(LOG_TAIL)..]).into_owned()
    }
}

/// Returns the fields of INFO that change while a node loads its data.
fn loaded(info: &Value) -> String {
    let known = ["loading_loaded_bytes", "rdb_changes_since_last_save", "rdb_last_load_keys_loaded"];
    let text = info.text();
    let lines = text.lines().filter(|line| known.iter().any(|name| line.starts_with(name)));
    lines.collect::<Vec<_>>().join(" ")
}

impl Node {
    /// Returns the node's process id.
    pub fn pid(&self) -> u32 {
        self.0.id()
    }

    /// Returns how the node has ended, if it has.
    pub fn ended(&mut self) -> Option<String> {
        self.0.try_wait().ok().flatten().map(|status| status.to_string())
    }

    /// Ends the node with SIGKILL.
    pub fn crash(self) {
        drop(self);
    }

    /// Ends the node with SIGTERM. Fails if it does not end, or ends with an error.
    pub fn stop(mut self) -> Result<(), String> {
        process::terminate(self.0.id());
        match process::wait_end(&mut self.0, STOP_DEADLINE) {
            Some(status) if status.success() => Ok(()),
            Some(status) => Err(format!("after SIGTERM, the node has ended with {status}")),
            None => Err(format!("after SIGTERM, the node runs for {STOP_DEADLINE:?}")),
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
