//! Has Redis Sentinel watch a primary and its replica, while a client writes to the server that it names as the primary.
//!
//! ```text
//!     first    primary | ends, and comes back as a replica | primary
//!     second   replica | primary                           | replica
//!                      ^ the sentinels notice              ^ SENTINEL FAILOVER
//! ```

use std::fs::{self, File};
use std::process::{Child, Command};
use std::time::Duration;

use ringslot_tests::client::{Address, Client};
use ringslot_tests::launcher::free_row;
use ringslot_tests::needs::redis_tool;
use ringslot_tests::replicas::{differences, follow, wait_in_sync};
use ringslot_tests::scripts::{redis_py, run_checks};
use ringslot_tests::server::{Server, Setup, TempDir};
use ringslot_tests::wait;

/// How long one step may take. A sentinel does nothing for 30 seconds when the machine was too busy for it.
const DEADLINE: Duration = Duration::from_secs(120);
const SENTINELS: u16 = 3;
/// How many writes the client makes between two changes of roles, or more.
const WRITES: u64 = 20;
/// A sentinel learns the roles of nodes and the decisions of other sentinels at such intervals, in milliseconds. By
/// default they are longer, and a former primary becomes a replica after up to 20 seconds.
const PERIODS: [(&str, &str); 2] = [("INFO-PERIOD", "1000"), ("PUBLISH-PERIOD", "500")];

/// Some sentinels that watch one primary. They end when this value is dropped.
pub struct Sentinels {
    pub ports: Vec<u16>,
    children: Vec<Child>,
    dir: TempDir,
}

impl Sentinels {
    /// Starts so many sentinels at consecutive ports. A single one fails over only on request.
    pub fn start(count: u16, primary: u16) -> Sentinels {
        let dir = TempDir::new("sentinels");
        let first = free_row(count);
        let ports: Vec<u16> = (first..first + count).collect();
        let start = |port: &u16| {
            let config = dir.path().join(format!("{port}.conf"));
            let text = format!(
                "port {port}\n\
                 bind 127.0.0.1\n\
                 sentinel monitor shop 127.0.0.1 {primary} 2\n\
                 sentinel down-after-milliseconds shop 3000\n\
                 sentinel failover-timeout shop 10000\n"
            );
            fs::write(&config, text).expect("a file in our own directory");
            let log = File::create(config.with_extension("log")).expect("a file in our own directory");
            let mut sentinel = Command::new(redis_tool("redis-server"));
            sentinel.arg(config).arg("--sentinel").stdout(log).spawn().expect("a sentinel starts")
        };
        let sentinels = Sentinels { children: ports.iter().map(start).collect(), ports, dir };
        for port in &sentinels.ports {
            let connect = || Client::connect(&Address::Port(*port)).map_err(|e| e.to_string());
            let mut client = wait::until_ok("a sentinel", DEADLINE, connect);
            for (name, ms) in PERIODS {
                client.call(&["SENTINEL", "DEBUG", name, ms]).ok();
            }
        }
        sentinels
    }

    /// Waits until all sentinels know each other, and a replica that is in order.
    #[track_caller]
    fn wait_in_order(&self) {
        for port in &self.ports {
            let mut client = Client::to_port(*port);
            wait::until_ok("a sentinel that could fail over", DEADLINE, || {
                let quorum = client.call(&["SENTINEL", "CKQUORUM", "shop"]).text();
                let replicas = client.call(&["SENTINEL", "REPLICAS", "shop"]);
                let fields = replicas.items().iter().flat_map(|replica| replica.items());
                let fields: Vec<String> = fields.map(|field| field.text()).collect();
                let is = |name: &str, value: &str| fields.windows(2).any(|pair| pair == [name, value]);
                let is_replica = is("flags", "slave") && is("role-reported", "slave");
                match quorum.starts_with("OK 3") && is_replica && is("master-link-status", "ok") {
                    true => Ok(()),
                    false => Err(format!("{quorum}; {}", fields.join(" "))),
                }
            });
        }
    }
}

impl Drop for Sentinels {
    fn drop(&mut self) {
        for (port, child) in self.ports.iter().zip(&mut self.children) {
            let _ = child.kill();
            let _ = child.wait();
            if std::thread::panicking() {
                let log = fs::read_to_string(self.dir.path().join(format!("{port}.log")));
                eprintln!("--- log of the sentinel at port {port}\n{}", log.unwrap_or_default());
            }
        }
    }
}

/// Starts a server with a configuration file, into which the sentinels have it write its role.
fn start() -> Server {
    Setup::subject(2).in_config_file().with("repl-diskless-sync-delay", "0").start()
}

/// Returns the answer to one command. The sentinels have a node close its connections when its role changes, so each
/// command has a new connection, and may fail.
fn ask(server: &Server, command: &[&str]) -> Result<String, String> {
    let mut client = Client::connect(&server.address()).map_err(|e| e.to_string())?;
    client.try_call(command).map(|reply| reply.text()).map_err(|e| e.to_string())
}

/// Waits until a line of INFO REPLICATION is there.
#[track_caller]
fn wait_info(server: &Server, line: &str) {
    wait::until_ok(line, DEADLINE, || {
        let info = ask(server, &["INFO", "REPLICATION"])?;
        info.lines().any(|found| found == line).then_some(()).ok_or(info)
    });
}

/// Waits until the client has written to this server for a while. `counter` is one of the two keys that the client
/// describes.
#[track_caller]
fn wait_writes(server: &Server, counter: &str) {
    let count = || ask(server, &["GET", counter])?.parse::<u64>().map_err(|e| e.to_string());
    let before = wait::until_ok(counter, DEADLINE, count);
    wait::until_ok(counter, DEADLINE, || match count()? {
        now if now < before + WRITES => Err(format!("{before}, and then {now}")),
        _ => Ok(()),
    });
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn sentinels_replace_a_primary_and_bring_it_back() {
    let (first, second) = (start(), start());
    follow(&mut second.client(), first.port());
    wait_in_sync(&mut first.client(), &mut second.client());
    let sentinels = Sentinels::start(SENTINELS, first.port());
    sentinels.wait_in_order();
    let mut program = redis_py("redis_py_sentinel.py");
    program.args(["node", &sentinels.ports[0].to_string()]);
    let client = std::thread::spawn(move || run_checks(6 * WRITES, &mut program));
    wait_writes(&first, "replicated");

    let stopped = first.crash();
    wait_info(&second, "role:master");
    wait_writes(&second, "writes");

    // Its file does not name a primary, so it starts as one. The sentinels make it a replica.
    let first = stopped.start_again();
    wait_info(&first, "master_link_status:up");
    wait_writes(&second, "replicated");

    sentinels.wait_in_order();
    Client::to_port(sentinels.ports[0]).call(&["SENTINEL", "FAILOVER", "shop"]).ok();
    wait_info(&first, "role:master");
    wait_info(&second, "master_link_status:up");
    wait_writes(&first, "replicated");

    ask(&first, &["SET", "stop", "1"]).expect("it is the primary");
    client.join().expect("no write is lost that a replica had");
    wait_in_sync(&mut first.client(), &mut second.client());
    let found = differences(&mut first.client(), &mut second.client());
    assert!(found.is_empty(), "{} differ, first {:?}", found.len(), found.first());
}
