//! `memory`: repeats every command with large values beside a cache, and judges the node's memory from outside.
//!
//!     RINGSLOT_BIN=target/fast/ringslot memory --cores "1 8" --commands "SUNIONSTORE JSON.*" --ways plain
//!
//! The program prints a line for each cell that fails, and then ends with 1. docs/internals/memory-test.md explains the lines.

use std::process::ExitCode;

use ringslot_tests::memory::{Habit, Options, Way, run};
use ringslot_tests::options::from_command_line;

const USAGE: &str = "memory [--cores 1,8] [--commands NAME,PREFIX*,...] [--ways NAME,...] [--habits NAME,...] \
                     [--seed N] [--part CALLS] [--jobs N] [--verbose yes|no]";

fn main() -> ExitCode {
    let (all_cores, options) = from_command_line(parse, USAGE);
    let mut code = ExitCode::SUCCESS;
    for cores in all_cores {
        let report = run(&Options { cores, ..options.clone() });
        println!(
            "With cores {cores} and seed {}, {} of {} cells fail.",
            options.seed,
            report.failures.len(),
            report.cells
        );
        if !report.failures.is_empty() || report.cells == 0 {
            code = ExitCode::FAILURE;
        }
    }
    if code != ExitCode::SUCCESS {
        println!(
            "To repeat a cell: make test-memory COMMANDS='NAME' WAYS=way CORES=n SEED={}, or HABITS=habit",
            options.seed
        );
    }
    code
}

fn parse(mut args: impl Iterator<Item = String>) -> Result<(Vec<usize>, Options), String> {
    let (mut cores, mut options) = (vec![1, 8], Options::default());
    while let Some(arg) = args.next() {
        let value = args.next().ok_or(format!("{arg} needs a value"))?;
        let number = |text: &str| text.parse::<usize>().map_err(|_| format!("{arg} {text}: no number"));
        let names = || value.split([',', ' ']).filter(|name| !name.is_empty());
        match arg.as_str() {
            "--cores" => cores = names().map(number).collect::<Result<_, _>>()?,
            "--commands" => options.commands = names().map(String::from).collect(),
            "--ways" => {
                options.ways = names().map(|name| one_of(&Way::ALL, name)).collect::<Result<_, _>>()?
            }
            "--habits" if value == "all" => options.habits = Habit::ALL.to_vec(),
            "--habits" => {
                options.habits = names().map(|name| one_of(&Habit::ALL, name)).collect::<Result<_, _>>()?
            }
            "--seed" => options.seed = number(&value)? as u64,
            "--part" => options.part = Some(number(&value)?),
            "--jobs" => options.jobs = number(&value)?,
            "--verbose" => options.is_verbose = value == "yes",
            _ => return Err(format!("unknown option {arg}")),
        }
    }
    Ok((cores, options))
}

fn one_of<T: Copy + ToString>(all: &[T], name: &str) -> Result<T, String> {
    let names: Vec<String> = all.iter().map(T::to_string).collect();
    let found = names.iter().position(|it| it == name).map(|at| all[at]);
    found.ok_or(format!("{name} is none of {}", names.join(", ")))
}
