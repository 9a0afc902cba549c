//! `failovers`: plays one schedule of faults to Ringslot and to Valkey, and compares lost writes and the time without service.
//!
//! The program ends with 1 if Ringslot does worse in a kind of fault, or if a cluster does not recover. For each fault and server
//! it starts itself again, in namespaces of its own, with `--play` and the path of that server.

use ringslot_tests::failovers::comparison::{Fault, KINDS, Kind, Outcome, Pair, play, report, schedule};
use ringslot_tests::namespaces::unshare;
use ringslot_tests::options::from_command_line;
use ringslot_tests::program::Program;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{ExitCode, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::thread;

const USAGE: &str = "failovers [--seed N] [--faults N] [--kinds 'NAME ...'] [--at-once N] [--logs DIRECTORY]";
/// Without `--faults`, each kind is played so often.
const ROUNDS: usize = 3;

struct Options {
    seed: u64,
    faults: Option<usize>,
    kinds: Vec<&'static Kind>,
    /// How many faults are played at a time. Each has two clusters.
    at_once: usize,
    logs: PathBuf,
    play: Option<PathBuf>,
}

fn main() -> ExitCode {
    let options = from_command_line(parse, USAGE);
    if let Some(server) = &options.play {
        let fault = Fault { kind: options.kinds[0], seed: options.seed };
        let mut program = Program::at(server);
        program.is_subject = !program.is_valkey();
        println!("{}", play(fault, &program).encode());
        return ExitCode::SUCCESS;
    }
    let (text, has_passed) = report(&play_all(&options));
    println!("\n{text}The logs are in {}.", options.logs.display());
    ExitCode::from(u8::from(!has_passed))
}

/// Both servers get a fault at the same time, so that a busy machine slows both.
fn play_all(options: &Options) -> Vec<Pair> {
    let count = options.faults.unwrap_or(ROUNDS * options.kinds.len());
    let (faults, next) = (schedule(&options.kinds, count, options.seed), AtomicUsize::new(0));
    let (ours, theirs) = (Program::subject(), Program::peer("valkey"));
    println!("seed {}: {count} faults for {} and {theirs}", options.seed, ours.path.display());
    fs::create_dir_all(&options.logs).expect("the directory for the logs can be made");
    let play_next = || {
        let number = next.fetch_add(1, Relaxed);
        let fault = *faults.get(number)?;
        let log = |server: &str| options.logs.join(format!("{number}-{}-{server}.log", fault.kind.name));
        let pair = thread::scope(|scope| {
            let theirs = scope.spawn(|| play_apart(fault, &theirs, &log("valkey")));
            let ours = play_apart(fault, &ours, &log("ringslot"));
            Pair { kind: fault.kind, ours, theirs: theirs.join().expect("the fault was played") }
        });
        println!("{number:3} {pair}");
        Some(pair)
    };
    thread::scope(|scope| {
        let work = || std::iter::from_fn(play_next).collect::<Vec<_>>();
        let workers: Vec<_> = (0..options.at_once).map(|_| scope.spawn(work)).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("the faults were played")).collect()
    })
}

/// Plays a fault in a process with its own network and mounts. Returns `None` if that fails, and its log tells why.
fn play_apart(fault: Fault, server: &Program, log: &Path) -> Option<Outcome> {
    let output = unshare()
        .args(["--net", "--mount"])
        .arg(std::env::current_exe().expect("a running program has a path"))
        .args(["--kinds", fault.kind.name, "--seed", &fault.seed.to_string(), "--play"])
        .arg(&server.path)
        .stdin(Stdio::null())
        .stderr(File::create(log).expect("the log can be written"))
        .output()
        .expect("util-linux is installed");
    Outcome::decode(&String::from_utf8_lossy(&output.stdout))
}

fn parse(mut args: impl Iterator<Item = String>) -> Result<Options, String> {
    let logs = "target/failovers".into();
    let mut options = Options { seed: 1, faults: None, kinds: Vec::new(), at_once: 4, logs, play: None };
    while let Some(arg) = args.next() {
        let value = args.next().ok_or(format!("{arg} needs a value"))?;
        let count =
            || value.parse().ok().filter(|&count| count > 0).ok_or(format!("{arg} needs a number above 0"));
        match arg.as_str() {
            "--seed" => options.seed = value.parse().map_err(|_| format!("{arg} needs a number"))?,
            "--faults" => options.faults = Some(count()?),
            "--kinds" => {
                options.kinds = value.split_whitespace().map(Kind::named).collect::<Result<_, _>>()?
            }
            "--at-once" => options.at_once = count()?,
            "--logs" => options.logs = value.into(),
            "--play" => options.play = Some(value.into()),
            _ => return Err(format!("unknown option {arg}")),
        }
    }
    if options.kinds.is_empty() {
        options.kinds.extend(KINDS);
    }
    Ok(options)
}
