//! A backup, which is restored into a node of its own and checked there.

use std::fs;
use std::process::{Child, Command, Stdio};

use ringslot_tests::client::Address;
use ringslot_tests::program::Program;
use ringslot_tests::random::Random;
use ringslot_tests::server::{Setup, free_port};

use super::any_shard;
use crate::fleet::OPERATOR;
use crate::loads::{bank, stock};
use crate::node::{Node, append_to, tail};
use crate::soak::{Look, Outcome, Soak};

pub fn back_up_and_restore(soak: &Soak, random: &mut Random) -> Outcome {
    let dir = soak.dir.join("backup");
    let path = dir.to_string_lossy();
    let before = bank::count_transfers(soak)?;
    let from = format!("127.0.0.1:{}", any_shard(soak, random)?.primary.port);
    let mut args = vec!["--from", &from, "--to", &path];
    if let Some(credentials) = &soak.fleet.credentials {
        args.extend(credentials.options().into_iter().chain(["--user", OPERATOR.0]));
    }
    run_tool(soak, "backup", &args, || soak.fleet.progress())?;

    let (address, home) = (Address::Port(free_port()), soak.dir.join("restored"));
    let node = Node::new(Setup::subject(1), address, home, None, soak.options.patience);
    node.start(soak, None)?;
    let to = format!("127.0.0.1:{}", node.port);
    let progress = || node.call(&["INFO", "keyspace"]).map_or_else(|why| why, |keys| keys_of(&keys.text()));
    run_tool(soak, "restore", &["--from", &path, "--to", &to], progress)?;
    let checked = stock::check_count(soak, &[&node]).and_then(|()| bank::check_copy(soak, &node, &before));
    checked.map_err(|why| format!("the backup {path} is wrong: {why}"))?;
    fs::remove_dir_all(&dir).map_err(|e| format!("{path}: {e}"))
}

/// Returns the numbers of keys in INFO keyspace, without the average TTLs, which change by themselves.
fn keys_of(keyspace: &str) -> String {
    keyspace.lines().skip(1).filter_map(|line| line.split(',').next()).collect::<Vec<_>>().join(" ")
}

/// Runs a subcommand of the server's program, which has to succeed. `progress` tells how far the nodes are with it.
pub fn run_tool(soak: &Soak, tool: &str, args: &[&str], progress: impl Fn() -> String) -> Outcome {
    let log = soak.dir.join(format!("{tool}.log"));
    let mut command = Command::new(Program::subject().path);
    command.arg(tool).args(args).env_remove("REDISCLI_AUTH");
    if args.contains(&"--user") {
        command.env("REDISCLI_AUTH", OPERATOR.1);
    }
    command.stdin(Stdio::null()).stdout(append_to(&log)?).stderr(append_to(&log)?);
    let mut child = Running(command.spawn().map_err(|e| format!("{command:?}: {e}"))?);
    let status = soak.await_job(&format!("ringslot {tool}"), || {
        let io = fs::read_to_string(format!("/proc/{}/io", child.0.id())).unwrap_or_default();
        let read: u64 = io.split_whitespace().nth(1).and_then(|bytes| bytes.parse().ok()).unwrap_or(0);
        let state = || Look::At(format!("it has read {} MB of files; {}", read >> 20, progress()));
        Ok(child.0.try_wait().ok().flatten().map_or_else(state, Look::Done))
    })?;
    match status.success() {
        true => Ok(()),
        false => Err(format!("ringslot {tool} has ended with {status}\n{}", tail(&log))),
    }
}

/// A process that is killed when this value is dropped.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
