//! Stands in for a machine of the manual: a directory, a shell that lives as long as the machine, and systemd.
//!
//! | on the page | here |
//! |---|---|
//! | 10.0.0.N, ports 6379 and 6380 | 127.0.10.N, and two free ports |
//! | `/etc`, `/var`, `/usr/local`, `/lib/systemd`, `/backups` | the same paths below the machine's directory |
//! | the program, and a newly built one | scripts that note which of the two they are, and become the server |
//! | `ringslot` as a tool | always the new program, which the pages describe |
//! | `systemctl` | a function of the shell that asks [`Machine::systemctl`] |
//!
//! The stand-in for systemd reads the unit that the page has installed, makes its `StateDirectory`, runs its `ExecStart`, waits
//! for `READY=1`, and stops a node with SIGTERM. The unit's user, limits and sandbox are left to `make test-packages`.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::os::unix::net::UnixDatagram;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use ringslot_tests::program::Program;
use ringslot_tests::server::{TempDir, free_port};
use ringslot_tests::{process, wait};
use rustix::process::{Pid, Signal, kill_process_group};

use super::pages::Block;

/// How long anything may take. The machine may be busy.
pub const DEADLINE: Duration = Duration::from_secs(120);

/// The first commands of the shell. Its standard input has our orders, and our answers to `systemctl`.
const PRELUDE: &str = r#"
exec 2>&1 3<&0
set -u
trap 'failed=yes' ERR
systemctl() { echo "@systemctl $*"; read -r <&3; }
ringslot() { sh target/release/ringslot "$@"; }
install -D -m 755 old ../usr/local/bin/ringslot
"#;

/// The addresses that stand for those of the pages.
#[derive(Clone, Copy)]
pub struct Network {
    ports: [u16; 2],
}

impl Network {
    pub fn new() -> Network {
        Network { ports: [free_port(), free_port()] }
    }

    /// Returns the address that stands for 10.0.0.`host`:`port`.
    pub fn address(&self, host: u8, port: u16) -> SocketAddr {
        SocketAddr::from(([127, 0, 10, host], self.port(port)))
    }

    fn port(&self, port: u16) -> u16 {
        self.ports[usize::from(port - 6379)]
    }
}

pub struct Machine {
    network: Network,
    shell: Child,
    output: Receiver<String>,
    /// The text of the template unit at the last `daemon-reload`.
    unit: String,
    /// The nodes that run, by the name of their instance, which is their port.
    nodes: BTreeMap<String, Child>,
    root: TempDir,
}

impl Machine {
    /// Makes a machine on which the old program is installed. The shell is in a folder `source` with the new one.
    pub fn new(network: Network) -> Machine {
        let root = TempDir::new("manual");
        let source = root.path().join("source");
        for folder in ["etc/ringslot", "etc/systemd/system", "source/target/release"] {
            fs::create_dir_all(root.path().join(folder)).expect("our own directory");
        }
        let deploy = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy");
        std::os::unix::fs::symlink(deploy, source.join("deploy")).expect("our own directory");
        let new = Program::subject().path;
        let old = std::env::var_os("RINGSLOT_PREVIOUS").map_or_else(|| new.clone(), PathBuf::from);
        for (file, release, program) in [("old", "old", old), ("target/release/ringslot", "new", new)] {
            let program = program.canonicalize().expect("the program is there");
            let script = format!("#!/bin/sh\nRELEASE={release} exec '{}' \"$@\"\n", program.display());
            fs::write(source.join(file), script).expect("our own directory");
        }

        let mut shell = Command::new("bash")
            .env("PATH", ringslot_tests::needs::path_with_redis_tools())
            .current_dir(source)
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("there is a bash");
        let lines = BufReader::new(shell.stdout.take().expect("it is piped")).lines();
        let (sender, output) = channel();
        std::thread::spawn(move || lines.map_while(Result::ok).try_for_each(|line| sender.send(line)));
        let mut machine =
            Machine { network, shell, output, unit: String::new(), nodes: BTreeMap::new(), root };
        machine.tell_shell(PRELUDE.trim());
        machine
    }

    /// Returns the path of a file of this machine.
    pub fn path(&self, file: &str) -> PathBuf {
        self.root.path().join(file)
    }

    /// Runs a block, and returns what it has printed. Panics if one of its commands fails.
    #[track_caller]
    pub fn run(&mut self, block: Block) -> String {
        match self.try_run(block.clone()) {
            Ok(printed) => printed,
            Err(printed) => panic!("this fails:\n{}\n{printed}", block.0),
        }
    }

    /// Runs a block again and again, until so many lines of its output have this text.
    #[track_caller]
    pub fn run_until(&mut self, block: Block, text: &str, lines: usize) {
        wait::until_ok(&format!("{lines} lines with '{text}' from\n{}", block.0), DEADLINE, || {
            let (Ok(printed) | Err(printed)) = self.try_run(block.clone());
            (printed.lines().filter(|line| line.contains(text)).count() == lines).then_some(()).ok_or(printed)
        });
    }

    /// Runs a block, and returns what it has printed: as an error if one of its commands has failed.
    #[track_caller]
    pub fn try_run(&mut self, block: Block) -> Result<String, String> {
        for call in block.0.split("redis-cli ").skip(1) {
            let line = call.lines().next().unwrap_or_default();
            let has_port = line.starts_with("--cluster") || line.contains("-p ");
            assert!(has_port, "without -p, this would reach a server on the real port 6379: {line}");
        }
        fs::write(self.path("block"), self.translate(&block.0)).expect("our own directory");
        self.tell_shell("failed=no; . ../block </dev/null; echo \"@failed $failed\"");
        let mut printed = String::new();
        loop {
            let line = self.output.recv_timeout(DEADLINE);
            let line = line.unwrap_or_else(|error| panic!("{error}:\n{}\n{printed}", block.0));
            if let Some(arguments) = line.strip_prefix("@systemctl ") {
                self.systemctl(arguments);
                self.tell_shell("");
            } else if let Some((rest, failed)) = line.split_once("@failed ") {
                printed.push_str(rest);
                return if failed == "no" { Ok(printed) } else { Err(printed) };
            } else {
                printed.extend([&line, "\n"]);
            }
        }
    }

    /// Appends a line to each configuration file.
    pub fn add_directive(&self, line: &str) {
        for port in self.network.ports {
            let file = File::options().append(true).open(self.path(&format!("etc/ringslot/{port}.conf")));
            writeln!(file.expect("the page has written it"), "{line}").expect("our own file");
        }
    }

    /// Returns for each node that runs whether it is the `old` or the `new` program.
    pub fn releases(&self) -> Vec<String> {
        let release = |node: &Child| {
            let environment = fs::read(format!("/proc/{}/environ", node.id())).expect("the node runs");
            let environment = String::from_utf8_lossy(&environment);
            environment.split('\0').find_map(|entry| entry.strip_prefix("RELEASE=")).map(str::to_owned)
        };
        self.nodes.values().map(|node| release(node).expect("the script has set it")).collect()
    }

    /// Ends the node that the pages give this port with SIGKILL.
    pub fn crash(&mut self, port: u16) {
        let mut node = self.nodes.remove(&self.network.port(port).to_string()).expect("the node runs");
        node.kill().and_then(|()| node.wait()).expect("our own child");
    }

    fn tell_shell(&mut self, line: &str) {
        writeln!(self.shell.stdin.as_ref().expect("it is piped"), "{line}").expect("the shell runs");
    }

    /// Replaces the addresses, ports and paths of the pages. What is put in is not looked at again: it may have "6379" in it.
    fn translate(&self, mut text: &str) -> String {
        let mut table = vec![("10.0.0.", "127.0.10.".to_owned())];
        table.extend(["6379", "6380"].into_iter().zip(self.network.ports.map(|port| port.to_string())));
        let below_root = |path| (path, format!("{}{path}", self.root.path().display()));
        table.extend(["/etc/", "/var/", "/usr/local/", "/lib/systemd/", "/backups"].map(below_root));
        let mut translated = String::new();
        while let Some((at, from, to)) =
            table.iter().filter_map(|(from, to)| Some((text.find(from)?, from, to))).min()
        {
            translated.extend([&text[..at], to]);
            text = &text[at + from.len()..];
        }
        translated + text
    }

    fn systemctl(&mut self, arguments: &str) {
        let (units, verb): (Vec<&str>, Vec<&str>) = arguments.split(' ').partition(|word| word.contains('@'));
        let instances = units.iter().map(|unit| unit.strip_prefix("ringslot@").expect("the template's name"));
        match verb[..] {
            ["daemon-reload"] => {
                let unit = fs::read_to_string(self.path("etc/systemd/system/ringslot@.service"));
                self.unit = self.translate(&unit.expect("the page has installed the unit"));
            }
            ["enable", "--now"] => instances.for_each(|instance| self.start(instance)),
            ["disable", "--now"] => instances.for_each(|instance| self.stop(instance)),
            ["restart"] => instances.for_each(|instance| {
                self.stop(instance);
                self.start(instance);
            }),
            _ => panic!("the stand-in for systemd does not know: systemctl {arguments}"),
        }
    }

    fn start(&mut self, instance: &str) {
        let unit = self.unit.replace("%i", instance);
        let setting =
            |name: &str| unit.lines().find_map(|line| line.strip_prefix(name)).expect("it is in the unit");
        assert_eq!(setting("Type="), "notify");
        let state = self.path("var/lib").join(setting("StateDirectory="));
        fs::create_dir_all(&state).expect("our own directory");
        let notify = self.path(&format!("{instance}.notify"));
        let _ = fs::remove_file(&notify);
        let socket = UnixDatagram::bind(&notify).expect("a free path");
        socket.set_nonblocking(true).expect("a socket can");
        let log = File::options().create(true).append(true).open(self.path(&format!("{instance}.log")));
        let log = log.expect("our own directory");
        let mut words = setting("ExecStart=").split(' ');
        let node = Command::new(words.next().expect("a split has a first part"))
            .args(words)
            .current_dir(setting("WorkingDirectory="))
            .env("STATE_DIRECTORY", state)
            .env("NOTIFY_SOCKET", notify)
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a second descriptor"))
            .stderr(log)
            .spawn()
            .expect("ExecStart names the program");
        assert!(!self.nodes.contains_key(instance), "{instance} runs already");
        let node = self.nodes.entry(instance.to_owned()).or_insert(node);
        wait::until_ok("the node is ready", DEADLINE, || {
            assert!(matches!(node.try_wait(), Ok(None)), "{instance} has ended at its start");
            let mut message = [0; 200];
            let length = socket.recv(&mut message).map_err(|error| error.to_string())?;
            (&message[..length] == b"READY=1\n").then_some(()).ok_or_else(|| "it loads".to_owned())
        });
    }

    fn stop(&mut self, instance: &str) {
        let node = self.nodes.get_mut(instance).expect("the node runs");
        process::terminate(node.id());
        let status = process::wait_end(node, DEADLINE);
        assert!(status.is_some_and(|status| status.success()), "{instance} ends with {status:?}");
        self.nodes.remove(instance);
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        // The group has the shell, and the command that it may be waiting for.
        let _ = kill_process_group(Pid::from_child(&self.shell), Signal::KILL);
        for child in self.nodes.values_mut().chain([&mut self.shell]) {
            let _ = child.kill();
            let _ = child.wait();
        }
        for port in self.network.ports.iter().filter(|_| std::thread::panicking()) {
            let path = self.path(&format!("{port}.log"));
            let log = fs::read_to_string(&path).unwrap_or_default();
            let lines: Vec<&str> = log.lines().collect();
            eprintln!("--- {}\n{}", path.display(), lines[lines.len().saturating_sub(30)..].join("\n"));
        }
    }
}
