//! Chooses the I/O backend, and reports what the machine lacks: for `ringslot doctor`, and before a node starts.
//!
//! The checks are in `runtime::doctor`. Only one finding stops a node, before it touches a file or a port: that io_uring
//! cannot be used, with `io-engine uring`. Other findings only make a line in the log.

use config::IoEngine;
use runtime::Backend;
use runtime::doctor::{Finding, Needs, Obstacle, examine, io_uring_obstacle};
use runtime::processors::Processors;
use std::error::Error;
use std::process::ExitCode;

/// Executors of the control plane: `bus` and `admin`.
const EXECUTORS: usize = 2;

/// Options of `ringslot doctor`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// The number of data cores to check for (cores) [default: as many as `cores 0` takes]
    #[arg(long)]
    cores: Option<usize>,
    /// The number of clients to check for (maxclients)
    #[arg(long, default_value_t = 10_000)]
    clients: u64,
    /// The listen backlog to check for (tcp-backlog)
    #[arg(long, default_value_t = 511)]
    backlog: u32,
    /// The I/O engine to check for (io-engine): auto, uring or epoll
    #[arg(long, default_value = "auto", value_parser = io_engine)]
    io_engine: IoEngine,
}

fn io_engine(name: &str) -> Result<IoEngine, &'static str> {
    match name {
        "auto" => Ok(IoEngine::Auto),
        "uring" => Ok(IoEngine::Uring),
        "epoll" => Ok(IoEngine::Epoll),
        _ => Err("the engines are auto, uring and epoll"),
    }
}

/// The backend that a node takes on this machine.
#[derive(Debug, PartialEq, Eq)]
pub struct Choice {
    pub backend: Backend,
    /// Why, in one word for INFO: `configured`, `available`, or the reason of the obstacle.
    pub reason: &'static str,
    /// What keeps the node from using io_uring, if that was wanted.
    obstacle: Option<Finding>,
}

impl Choice {
    /// `probe` tries io_uring. It is not called for `io-engine epoll`, because a seccomp filter may kill for that.
    fn new(wanted: IoEngine, probe: impl FnOnce() -> Option<Obstacle>) -> Choice {
        let obstacle = if wanted == IoEngine::Epoll { None } else { probe() };
        let (backend, reason) = match (wanted, &obstacle) {
            (IoEngine::Epoll, _) => (Backend::Epoll, "configured"),
            (IoEngine::Uring, _) => (Backend::Uring, "configured"),
            (IoEngine::Auto, None) => (Backend::Uring, "available"),
            (IoEngine::Auto, Some(obstacle)) => (Backend::Epoll, obstacle.reason),
        };
        Choice { backend, reason, obstacle: obstacle.map(|obstacle| obstacle.finding) }
    }

    fn can_run(&self) -> bool {
        self.backend == Backend::Epoll || self.obstacle.is_none()
    }
}

/// Prints every finding with the command or setting that solves the problem. Returns a failure if a node could not run.
pub fn run(options: &Options) -> Result<ExitCode, Box<dyn Error>> {
    let processors = Processors::find()?;
    let cores = options.cores.filter(|&cores| cores > 0).unwrap_or(processors.best_cores());
    let needs = Needs { max_clients: options.clients, backlog: options.backlog, ..needs(cores) };
    let choice = Choice::new(options.io_engine, || io_uring_obstacle(&needs));
    print!("{}", report(cores, &processors, &choice, &examine(&needs)));
    Ok(if choice.can_run() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Chooses the backend of a node, and logs what could be better. Fails if the node could not run on this machine.
pub fn check_at_start(wanted: IoEngine, cores: usize) -> Result<Choice, Box<dyn Error>> {
    let choice = Choice::new(wanted, || io_uring_obstacle(&needs(cores)));
    examine(&needs(cores)).iter().for_each(|finding| tracing::warn!("{}", one_line(finding)));
    match choice.obstacle.as_ref().map(one_line) {
        None => {}
        Some(why) if choice.can_run() => {
            tracing::info!("Using epoll, because io_uring cannot be used. {why}")
        }
        Some(why) => return Err(format!("io-engine is uring, but io_uring cannot be used. {why}").into()),
    }
    Ok(choice)
}

/// Returns what a node with this number of cores needs, with the default numbers of clients and backlog. The backend does
/// not depend on these two.
fn needs(cores: usize) -> Needs {
    Needs { cores, executors: EXECUTORS, max_clients: 10_000, backlog: 511 }
}

fn one_line(finding: &Finding) -> String {
    let Finding { what, found, needed, mend } = finding;
    format!("{what}: found {found}; needed {needed}. To mend it: {mend}")
}

fn report(cores: usize, processors: &Processors, choice: &Choice, findings: &[Finding]) -> String {
    let (major, minor) = runtime::thread::kernel_version();
    let plural = if cores == 1 { "" } else { "s" };
    let best = processors.best_cores();
    let backend = if choice.backend == Backend::Epoll { "epoll" } else { "io_uring" };
    let mut text = format!("Linux {major}.{minor}, {processors}, {cores} data core{plural} with {backend}\n");
    if cores != best {
        text += &format!("By itself (`cores 0`) a node takes {best} here.\n");
    }
    let obstacle = choice.obstacle.iter().map(|finding| (finding, !choice.can_run()));
    for (Finding { what, found, needed, mend }, is_fatal) in
        obstacle.chain(findings.iter().map(|other| (other, false)))
    {
        let weight = if is_fatal { "FATAL" } else { "could be better" };
        text +=
            &format!("\n[{weight}] {what}\n    found:  {found}\n    needed: {needed}\n    mend:   {mend}\n");
    }
    text += match choice.obstacle {
        None if findings.is_empty() => "Nothing is missing: a node can run here.\n",
        None => "\nA node can run here.\n",
        Some(_) if choice.can_run() => {
            "\nA node can run here. It uses epoll, which takes more CPU time than io_uring.\n"
        }
        Some(_) => "\nA node with `io-engine uring` cannot run here before what is fatal has been mended.\n",
    };
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding() -> Finding {
        let (found, needed, mend) = ("Linux 5.4".into(), "Linux 6.1".into(), "install it".into());
        Finding { what: "kernel", found, needed, mend }
    }

    fn too_old() -> Option<Obstacle> {
        Some(Obstacle { reason: "too_old", finding: finding() })
    }

    #[test]
    fn auto_takes_epoll_only_behind_an_obstacle() {
        let told = |choice: Choice| (choice.backend, choice.reason, choice.can_run());
        assert_eq!(told(Choice::new(IoEngine::Auto, || None)), (Backend::Uring, "available", true));
        assert_eq!(told(Choice::new(IoEngine::Auto, too_old)), (Backend::Epoll, "too_old", true));
        assert_eq!(told(Choice::new(IoEngine::Uring, || None)), (Backend::Uring, "configured", true));
        assert_eq!(told(Choice::new(IoEngine::Uring, too_old)), (Backend::Uring, "configured", false));
        assert_eq!(
            told(Choice::new(IoEngine::Epoll, || panic!("a probe"))),
            (Backend::Epoll, "configured", true)
        );
    }

    #[test]
    fn every_finding_comes_with_what_mends_it() {
        let here = Processors::find().expect("this machine has processors");
        let report =
            |choice: Choice, findings: &[Finding]| report(here.best_cores(), &here, &choice, findings);
        let text = report(Choice::new(IoEngine::Uring, too_old), &[finding()]);
        assert_eq!(text.matches("mend:   install it").count(), 2);
        assert!(text.contains("[FATAL] kernel") && text.ends_with("has been mended.\n"), "{text}");
        let best = || Choice::new(IoEngine::Auto, || None);
        assert!(report(best(), &[finding()]).ends_with("A node can run here.\n"));
        assert_eq!(report(best(), &[]).lines().nth(1), Some("Nothing is missing: a node can run here."));
        assert_eq!(one_line(&finding()), "kernel: found Linux 5.4; needed Linux 6.1. To mend it: install it");
    }
}
