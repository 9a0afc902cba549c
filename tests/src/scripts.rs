//! Runs the scripts in `clients/`, which test clients of other languages, and packages that use them.
//!
//! The Makefile installs the clients (`PYTHON_PACKAGES`, `NODE_PACKAGES`). `RINGSLOT_PYTHON` is a Python that has the former,
//! and `RINGSLOT_NODE_MODULES` a node_modules directory with the latter. The defaults are in `target/python` and `target/node`.
//! `RINGSLOT_SEARCH_PYTHON` is a Python that has `SEARCH_PACKAGES`, by default that in `target/python-search`.

use std::env;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use crate::certificates::Credentials;
use crate::needs::{beyond_the_build, installed};
use crate::server::TempDir;

fn manifest_dir() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn environment(variable: &str, fallback: &str) -> PathBuf {
    let path = match env::var_os(variable) {
        Some(path) => PathBuf::from(path),
        None => manifest_dir().parent().expect("tests is in the workspace").join(fallback),
    };
    assert!(
        path.exists(),
        "{} is not there: run `make test-all`, which makes it, or set {variable}",
        path.display()
    );
    path
}

/// Returns the path of the Python that has the clients.
#[track_caller]
pub fn python() -> PathBuf {
    beyond_the_build("Python");
    environment("RINGSLOT_PYTHON", "target/python/bin/python")
}

/// Returns the command for a script that uses redis-py.
#[track_caller]
pub fn redis_py(script: &str) -> Command {
    let mut command = Command::new(python());
    command.arg(manifest_dir().join("clients").join(script));
    command
}

/// Returns the command for a script that uses redisvl, LangGraph or redis-om.
#[track_caller]
pub fn search_library(script: &str) -> Command {
    beyond_the_build("Python");
    let mut command = Command::new(environment("RINGSLOT_SEARCH_PYTHON", "target/python-search/bin/python"));
    command.arg(manifest_dir().join("clients").join(script));
    command
}

/// Returns the command for a script that uses ioredis, or a package for ioredis.
#[track_caller]
pub fn ioredis(script: &str) -> Command {
    let mut command = Command::new(installed("node"));
    command
        .arg(manifest_dir().join("clients").join(script))
        .env("RINGSLOT_NODE_MODULES", environment("RINGSLOT_NODE_MODULES", "target/node/node_modules"));
    command
}

/// Runs a script whose last line is `N passed, N failed`. At least `least` checks have to pass, and none may fail.
#[track_caller]
pub fn run_checks(least: u64, script: &mut Command) {
    // A pipe would have no end while a worker lives that the script has left behind.
    let dir = TempDir::new("checks");
    let paths = ["stdout", "stderr"].map(|name| dir.path().join(name));
    let [stdout, stderr] = paths.each_ref().map(|path| File::create(path).expect("the directory is new"));
    let status = script.stdin(Stdio::null()).stdout(stdout).stderr(stderr).status();
    let status = status.unwrap_or_else(|e| panic!("{script:?}: {e}"));
    let output = paths.map(|path| fs::read(path).expect("it was made above")).concat();
    let text = String::from_utf8_lossy(&output);
    let last = text.lines().rev().find(|l| l.ends_with(" failed")).unwrap_or("no summary");
    println!("{last}");
    assert!(status.success() && last.ends_with(", 0 failed"), "{status}\n{text}");
    let passed: u64 = last.split(' ').next().and_then(|n| n.parse().ok()).unwrap_or(0);
    assert!(passed >= least, "only {passed} checks passed\n{text}");
}

/// A client that reads and writes all the time, and checks what it reads. `clients/redis_py_load.py` lists the orders
/// that it takes.
#[derive(Debug)]
pub struct Load {
    name: &'static str,
    child: Child,
    orders: ChildStdin,
    answers: Receiver<String>,
}

/// Counters of a client since its start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tally {
    /// The name of the client.
    pub client: &'static str,
    /// How many writes were acknowledged.
    pub writes: u64,
    /// How many errors the application got.
    pub errors: u64,
    /// How many keys had a lower value than the last acknowledged one.
    pub lost: u64,
    /// The longest time between two acknowledged writes.
    pub gap: Duration,
    /// The text of the last error or loss.
    pub last: String,
}

impl Load {
    /// Starts both clients, each with `keys` keys of its own.
    #[track_caller]
    pub fn both(port: u16, keys: usize) -> [Load; 2] {
        Load::both_with(&[&port.to_string(), &keys.to_string()])
    }

    /// Starts both clients for a TLS port. The credentials need a certificate.
    #[track_caller]
    pub fn both_by_tls(port: u16, keys: usize, credentials: &Credentials) -> [Load; 2] {
        let own = credentials.own.as_ref().expect("a certificate");
        Load::both_with(&[
            &port.to_string(),
            &keys.to_string(),
            &credentials.ca_file,
            &own.cert_file,
            &own.key_file,
        ])
    }

    #[track_caller]
    fn both_with(args: &[&str]) -> [Load; 2] {
        let scripts = [("redis-py", redis_py("redis_py_load.py")), ("ioredis", ioredis("ioredis_load.mjs"))];
        scripts.map(|(name, command)| Load::start(name, command, args))
    }

    #[track_caller]
    fn start(name: &'static str, mut command: Command, args: &[&str]) -> Load {
        let mut child = command
            .args(args)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap_or_else(|e| panic!("{name}: {e}"));
        let orders = child.stdin.take().expect("it is piped");
        let lines = BufReader::new(child.stdout.take().expect("it is piped")).lines();
        let (sender, answers) = channel();
        std::thread::spawn(move || lines.map_while(Result::ok).try_for_each(|line| sender.send(line)));
        Load { name, child, orders, answers }
    }

    /// Sends an order, and does not wait for the answer.
    #[track_caller]
    pub fn tell(&mut self, order: &str) {
        writeln!(self.orders, "{order}").unwrap_or_else(|e| panic!("{} has ended: {e}", self.name));
    }

    /// Returns the answer to the last order. Panics if it does not come before the deadline.
    #[track_caller]
    pub fn answer(&mut self, deadline: Duration) -> Tally {
        let line = self.answers.recv_timeout(deadline);
        let line = line.unwrap_or_else(|e| panic!("{} does not answer within {deadline:?}: {e}", self.name));
        tally(self.name, &line).unwrap_or_else(|| panic!("{} answers {line}", self.name))
    }
}

/// Sends an order to all clients, and returns all answers.
#[track_caller]
pub fn tell_all(loads: &mut [Load], order: &str, deadline: Duration) -> Vec<Tally> {
    loads.iter_mut().for_each(|load| load.tell(order));
    loads.iter_mut().map(|load| load.answer(deadline)).collect()
}

impl Drop for Load {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Parses a line like `run writes=1 errors=0 lost=0 gap_ms=3 last=text`.
fn tally(client: &'static str, line: &str) -> Option<Tally> {
    let (numbers, last) = line.split_once(" last=")?;
    let number = |name: &str| {
        let word = numbers.split(' ').find_map(|word| word.strip_prefix(name)?.strip_prefix('='));
        word.and_then(|word| word.parse().ok())
    };
    Some(Tally {
        client,
        writes: number("writes")?,
        errors: number("errors")?,
        lost: number("lost")?,
        gap: Duration::from_millis(number("gap_ms")?),
        last: last.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_end_before_a_worker_that_their_script_has_left_behind() {
        let dir = TempDir::new("worker");
        // The worker ends when the directory is gone.
        let script = r#"while [ -d "$0" ]; do sleep 0.1; done & echo '1 passed, 0 failed'"#;
        run_checks(1, Command::new("sh").args(["-c", script]).arg(dir.path()));
    }

    #[test]
    fn reads_what_a_load_answers() {
        let tally = tally("one", "rest writes=12 errors=1 lost=0 gap_ms=34 last=Error: no last=word")
            .expect("a tally");
        assert_eq!((tally.writes, tally.errors, tally.lost), (12, 1, 0));
        assert_eq!((tally.gap, &*tally.last), (Duration::from_millis(34), "Error: no last=word"));
        assert_eq!(super::tally("one", "Traceback (most recent call last):"), None);
    }
}
