//! `sim [cores|crowds|clusters] [--seed SEED] [--from SEED] [--seeds N] [--hours H] [--length S] [--log]`: runs seeds until
//! one fails, and prints that failure.
//!
//! For each seed, the program runs the cores of one node and then a whole cluster, unless the arguments ask for only
//! one of the two. Every fifth run of cores also has a crowd on the same keys, and `crowds` runs only those.
//! A cluster runs for `--length` seconds of simulated time; the default is ten minutes. With `--log`, the log of its
//! nodes is printed.

use std::process::ExitCode;
use std::time::{Duration, Instant};

/// The default length of a cluster's run, seconds of simulated time.
const LENGTH: u64 = 600;

const ARGUMENTS: [&str; 9] =
    ["cores", "crowds", "clusters", "--seed", "--from", "--seeds", "--hours", "--length", "--log"];

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    if let Some(unknown) =
        args.iter().find(|arg| !ARGUMENTS.contains(&arg.as_str()) && arg.parse::<u64>().is_err())
    {
        eprintln!("sim: {unknown}: there are {}, and numbers", ARGUMENTS.join(" "));
        return ExitCode::from(2);
    }
    let has = |name: &str| args.iter().any(|arg| arg == name);
    let value = |name: &str| {
        let at = args.iter().position(|arg| arg == name)?;
        args.get(at + 1)?.parse::<u64>().ok()
    };
    let hours = value("--hours");
    let (from, count) = match value("--seed") {
        Some(seed) => (seed, 1),
        None => (value("--from").unwrap_or(0), value("--seeds").unwrap_or(hours.map_or(1_000, |_| u64::MAX))),
    };
    if has("--log") {
        sim::log::start();
    }
    let end = hours.map(|hours| Instant::now() + Duration::from_secs(3_600 * hours));
    let mut ran = 0;
    for seed in from..from.saturating_add(count) {
        if end.is_some_and(|end| Instant::now() > end) {
            break;
        }
        let cores = match seed % 100 {
            _ if has("clusters") => Ok(()),
            _ if has("crowds") => sim::crowd::run(seed),
            0 => sim::run(seed).and_then(|()| sim::busy::run(seed)),
            1..=20 => sim::run(seed).and_then(|()| sim::crowd::run(seed)),
            _ => sim::run(seed),
        };
        let length = value("--length").unwrap_or(LENGTH);
        let cluster = cores.and_then(|()| match has("cores") || has("crowds") {
            true => Ok(()),
            false => sim::fleet::run_load(seed)
                .and_then(|_| sim::fleet::run(seed, length))
                .map(|summary| println!("seed {seed}: {summary:?}")),
        });
        if let Err(failure) = cluster {
            println!("seed {} fails: {}", failure.seed, failure.what);
            return ExitCode::FAILURE;
        }
        ran += 1;
    }
    println!("{ran} seeds from {from}: all checkers are quiet");
    ExitCode::SUCCESS
}
