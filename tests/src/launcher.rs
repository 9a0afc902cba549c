//! Runs `ringslot cluster` as a user does.
//!
//! If the subject is a Redis server, it has no such command. Then [`Launcher`] starts several nodes itself and joins
//! them with redis-cli, so that the tests which run on this cluster can be checked with Redis, too.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use crate::active_cores;
use crate::client::{Address, Client};
use crate::nodes;
use crate::process;
use crate::program::{Kind, Program};
use crate::server::{STOP_DEADLINE, Server, Setup};
use crate::wait;

/// How long the cluster may take until all nodes are ok.
const UP_DEADLINE: Duration = Duration::from_secs(40);

/// A running local cluster.
#[derive(Debug)]
pub struct Launcher {
    running: Running,
    ports: Vec<u16>,
}

#[derive(Debug)]
enum Running {
    Ours { child: Child, log: std::path::PathBuf },
    Plain(Vec<Server>),
}

impl Launcher {
    /// Starts a cluster on consecutive free ports.
    #[track_caller]
    pub fn start(dir: &Path, nodes: u16, cores: usize) -> Launcher {
        Launcher::start_at(dir, free_row(nodes), nodes, cores)
    }

    /// Starts `ringslot cluster` with these options, and waits until it prints that the cluster is up. The launcher
    /// gets `count` consecutive free ports and the directory `dir`. A test can type lines.
    #[track_caller]
    pub fn with_options(dir: &Path, count: u16, options: &[&str]) -> Launcher {
        let launcher = Launcher::ours(dir, free_row(count), count, options);
        launcher.wait_for("The cluster is up", 1);
        launcher
    }

    #[track_caller]
    fn ours(dir: &Path, port: u16, count: u16, options: &[&str]) -> Launcher {
        let program = Program::subject();
        let log = dir.join("launcher.log");
        let open =
            || File::options().create(true).append(true).open(&log).expect("a file in our own directory");
        let child = Command::new(&program.path)
            .args(["cluster", "--port", &port.to_string(), "--dir", &dir.display().to_string()])
            // The default admin ports may be reserved for other tests.
            .args(if options.contains(&"--admin-port") { &[][..] } else { &["--admin-port", "0"] })
            .args(options)
            .stdin(Stdio::piped())
            .stdout(open())
            .stderr(open())
            .spawn()
            .unwrap_or_else(|e| panic!("{program} cluster: {e}"));
        Launcher { running: Running::Ours { child, log }, ports: (port..port + count).collect() }
    }

    /// Starts a cluster whose first node listens on `port`, and waits until all slots are served.
    #[track_caller]
    pub fn start_at(dir: &Path, port: u16, count: u16, cores: usize) -> Launcher {
        let program = Program::subject();
        let launcher = if program.kind == Kind::Ringslot {
            let options = ["--nodes", &count.to_string(), "--cores", &cores.to_string()];
            Launcher::ours(dir, port, count, &options)
        } else {
            let servers: Vec<Server> = (0..count).map(|_| Setup::of(&program).cluster().start()).collect();
            let ports: Vec<u16> = servers.iter().map(Server::port).collect();
            let addresses: Vec<String> = ports.iter().map(|p| format!("127.0.0.1:{p}")).collect();
            let mut args = vec!["--cluster", "create"];
            args.extend(addresses.iter().map(String::as_str));
            args.push("--cluster-yes");
            nodes::redis_cli_ok(&args);
            Launcher { running: Running::Plain(servers), ports }
        };
        let up = wait::until(UP_DEADLINE, || launcher.ports.iter().all(|p| serves(*p)).then_some(()));
        assert!(up.is_some(), "the local cluster is not up after {UP_DEADLINE:?}\n{}", launcher.log());
        if program.kind == Kind::Ringslot && cores > 1 {
            launcher.ports.iter().for_each(|&port| active_cores::configure(&mut Client::to_port(port)));
        }
        launcher
    }

    /// Returns the ports of the nodes.
    pub fn ports(&self) -> Vec<u16> {
        self.ports.clone()
    }

    /// Returns everything that the launcher has printed.
    pub fn log(&self) -> String {
        match &self.running {
            Running::Ours { log, .. } => std::fs::read_to_string(log).unwrap_or_default(),
            Running::Plain(servers) => servers.iter().map(Server::log_tail).collect(),
        }
    }

    /// Waits until the launcher has printed a text this many times. Returns everything that it has printed.
    #[track_caller]
    pub fn wait_for(&self, text: &str, times: usize) -> String {
        let look = || Some(self.log()).filter(|log| log.matches(text).count() >= times);
        wait::until(UP_DEADLINE, look).unwrap_or_else(|| {
            panic!("{text:?} is not printed {times} times after {UP_DEADLINE:?}\n{}", self.log())
        })
    }

    /// Presses Enter on the launcher's terminal.
    #[track_caller]
    pub fn press_enter(&mut self) {
        let Running::Ours { child, .. } = &mut self.running else { panic!("only ours has a terminal") };
        child.stdin.as_mut().expect("a pipe").write_all(b"\n").expect("the launcher reads");
    }

    /// Waits until the launcher has ended by itself, and returns its status.
    #[track_caller]
    pub fn end(&mut self) -> ExitStatus {
        let Running::Ours { child, .. } = &mut self.running else { panic!("only ours is a launcher") };
        process::wait_end(child, STOP_DEADLINE)
            .unwrap_or_else(|| panic!("the launcher still runs after {STOP_DEADLINE:?}"))
    }

    /// Interrupts the launcher as Ctrl-C does, and returns how it ended.
    #[track_caller]
    pub fn interrupt(&mut self) -> ExitStatus {
        match &mut self.running {
            Running::Ours { child, .. } => {
                process::interrupt(child.id());
                process::wait_end(child, STOP_DEADLINE)
                    .unwrap_or_else(|| panic!("still running {STOP_DEADLINE:?} after Ctrl-C"))
            }
            Running::Plain(servers) => {
                let statuses: Vec<_> = servers.drain(..).map(|s| s.stop().status).collect();
                statuses.into_iter().find(|s| !s.success()).unwrap_or_default()
            }
        }
    }
}

impl Drop for Launcher {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- log of the local cluster\n{}", self.log());
        }
        if let Running::Ours { child, .. } = &mut self.running {
            // An interrupted launcher ends its nodes. It is killed only if it hangs.
            process::interrupt(child.id());
            if process::wait_end(child, STOP_DEADLINE).is_none() {
                let _ = child.kill();
            }
            let _ = child.wait();
        }
    }
}

fn serves(port: u16) -> bool {
    let Ok(client) = Client::connect(&Address::Port(port)) else { return false };
    let mut client = client.with_deadline(Duration::from_secs(2));
    matches!(nodes::info(&mut client, "cluster_state").as_deref(), Ok("ok"))
}

/// Returns the first of `count` consecutive free ports whose bus ports are free, too.
pub fn free_row(count: u16) -> u16 {
    loop {
        let first = crate::server::free_port();
        if (first + 1..first + count).all(crate::server::reserve) {
            return first;
        }
    }
}
