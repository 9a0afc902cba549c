//! How many instructions does a request take with many active cores, and how many of them fall to one thread?

use crate::Outcome;
use crate::clients::open_loop::closed_loop;
use crate::clients::shapes::{Shape, fill};
use crate::options::positive;
use crate::programs::ringslot_at;
use crate::servers::{self, connect, replica};
use crate::table::head;
use ringslot_tests::process;
use ringslot_tests::server::{Server, Setup};
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// Instructions of a command with one core and with several active ones, counted by valgrind
///
/// 256 clients keep the node saturated. The counts leave out the kernel, and repeat within a few per cent on a small and busy machine.
#[derive(clap::Args)]
pub struct Options {
    /// The program to measure; by default that of `make bench`
    #[arg(long, value_name = "PATH")]
    ringslot: Option<PathBuf>,
    /// Data cores of Ringslot
    #[arg(long, default_value_t = 8, value_parser = positive)]
    cores: usize,
    /// Requests or pipelines of one measurement
    #[arg(long, default_value_t = 10_000, value_parser = positive)]
    requests: usize,
}

const CLIENTS: usize = 256;
/// Ticks come by the clock, so they would count for as much as valgrind slows the node down.
const CALLGRIND: &str = "valgrind --quiet --tool=callgrind --fair-sched=yes --separate-threads=yes \
    --toggle-collect=*::on_timer --collect-atstart=yes --callgrind-out-file=counts";
/// Valgrind would count each byte of the processor's instructions for copying and filling.
const PLAIN_COPIES: &str =
    "glibc.cpu.x86_rep_movsb_threshold=0x7fffffff:glibc.cpu.x86_rep_stosb_threshold=0x7fffffff";

/// The part of the node that is counted.
#[derive(Clone, Copy, PartialEq)]
enum Part {
    Alone,
    Primary,
    Replica,
}

/// The name of each load, its command, the depth of its pipelines, and the node that is counted.
const LOADS: [(&str, &str, usize, Part); 5] = [
    ("GET", "GET KEY;", 1, Part::Alone),
    ("SET in pipelines of 16", "SET KEY VALUE;", 16, Part::Alone),
    ("the same with a replica", "SET KEY VALUE;", 16, Part::Primary),
    ("a replica applies SET", "SET KEY VALUE;", 16, Part::Replica),
    ("a replica applies MSET of two keys", "MSET KEY VALUE KEY VALUE;", 16, Part::Replica),
];

pub fn run(options: Options) -> Outcome {
    let program = ringslot_at(options.ringslot.as_deref())?;
    Command::new("vgdb").arg("--help").output().map_err(|error| format!("This needs valgrind: {error}"))?;
    let plain =
        |cores| servers::setup(&program, cores).with("io-engine", "epoll").with("repl-timeout", "600");
    let cores = options.cores;
    println!(
        "{}",
        head("load", &format!("one core | {cores} cores | over one core | busiest of the threads"))
    );
    for (name, command, depth, part) in LOADS {
        let [one, many] = [1, cores].map(|cores| {
            let counted = plain(cores).with("min-active-cores", "all").env("GLIBC_TUNABLES", PLAIN_COPIES);
            let threads =
                count(counted.under(CALLGRIND), plain(1), part, &command.repeat(depth), options.requests);
            Vec::from_iter(threads.iter().map(|count| count / (options.requests * depth) as u64))
        });
        let (one, all, busiest) = (one.iter().sum::<u64>(), many.iter().sum::<u64>(), many.iter().max());
        println!("| {name} | {one} | {all} | {:.2} | {} |", all as f64 / one as f64, busiest.unwrap_or(&0));
    }
    Ok(())
}

/// Returns the instructions that each thread of the `counted` node takes for so many requests.
fn count(counted: Setup, other: Setup, part: Part, commands: &str, requests: usize) -> Vec<u64> {
    let (primary, follower) = if part == Part::Replica { (other, counted) } else { (counted, other) };
    let primary = primary.start();
    let follower = (part != Part::Alone).then(|| replica(&primary, follower, &[]));
    let node = follower.as_ref().filter(|_| part == Part::Replica).unwrap_or(&primary);
    fill(&primary, Shape::VALUE_BYTES);
    let shape = Shape::new(commands, &primary);
    let settle = || {
        let replicas = follower.iter().len().to_string();
        connect(&primary).pipeline(&[vec!["INCR", "mark"], vec!["WAIT", &replicas, "0"]])
    };
    settle();
    tell_callgrind(node, "zero");
    // A replica that has to catch up is saturated, too.
    let waits = (part == Part::Replica).then(|| process::freeze(node.pid()));
    closed_loop(primary.port(), CLIENTS, &shape, |_, done| done >= requests);
    waits.into_iter().for_each(|()| process::thaw(node.pid()));
    settle();
    tell_callgrind(node, "dump");
    let files = std::fs::read_dir(node.dir()).expect("the node's directory").flatten();
    let texts = files
        .filter(|file| file.file_name().to_string_lossy().starts_with("counts."))
        .map(|file| std::fs::read_to_string(file.path()).expect("a profile"));
    texts.filter_map(|text| text.rsplit_once("totals:")?.1.trim().parse().ok()).collect()
}

fn tell_callgrind(server: &Server, order: &str) {
    let mut vgdb = Command::new("vgdb");
    vgdb.args([&format!("--pid={}", server.pid()), "--max-invoke-ms=0", order]);
    let status = vgdb.stdout(Stdio::null()).stderr(Stdio::null()).status();
    assert!(status.is_ok_and(|status| status.success()), "callgrind does not take the order {order}");
}
