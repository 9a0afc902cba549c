//! `differ`: sends random command sequences to both servers, as long as wanted.
//!
//!     differ --seed 1 --minutes 30 [--cores 2] [--resp3] [--cluster] [--failures 5] [--steps 10000]
//!            [--only stream,geo]
//!
//! The program prints every difference as a small case file, and exits with 1 if there was one.

use std::process::ExitCode;
use std::time::Duration;

use ringslot_tests::duel::{Length, Options, run};
use ringslot_tests::generator::Group;
use ringslot_tests::options::from_command_line;

const USAGE: &str = "differ [--seed N] [--minutes M | --seconds S] [--cores N] [--resp3] [--cluster] [--failures N] [--steps N] \
     [--only GROUP,GROUP]";

fn main() -> ExitCode {
    let options = from_command_line(parse, USAGE);
    println!("{options:?}");
    let report = run(&options);
    println!("{report}");
    if report.failures.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn parse(mut args: impl Iterator<Item = String>) -> Result<Options, String> {
    let mut options = Options::default();
    while let Some(arg) = args.next() {
        let mut number = || -> Result<u64, String> {
            let value = args.next().ok_or(format!("{arg} needs a number"))?;
            value.parse().map_err(|_| format!("{arg} {value}: no number"))
        };
        match arg.as_str() {
            "--seed" => options.seed = number()?,
            "--minutes" => options.length = Length::Time(Duration::from_secs(60 * number()?)),
            "--seconds" => options.length = Length::Time(Duration::from_secs(number()?)),
            "--cores" => options.cores = number()? as usize,
            "--failures" => options.failures = number()? as usize,
            "--steps" => options.steps = number()? as usize,
            "--only" => {
                let names = args.next().ok_or("--only needs names of groups")?;
                let group =
                    |name| Group::ALL.iter().find(|(known, _)| *known == name).map(|(_, group)| *group);
                options.groups = names
                    .split(',')
                    .map(|name| group(name).ok_or(format!("no group {name}")))
                    .collect::<Result<_, _>>()?;
            }
            "--resp3" => options.protocol = 3,
            "--cluster" => options.cluster = true,
            _ => return Err(format!("unknown option {arg}")),
        }
    }
    Ok(options)
}
