//! `crashes`: ends a node with `kill -9` again and again while clients write, and looks for what is lost.
//!
//!     crashes --seed 1 --cycles 200 --policy always [--cores 2] [--clients 6] [--stops no] [--power-cuts yes]
//!             [--longest-ms 1000] [--filler 50000] [--keep DIRECTORY]
//!
//! The program ends with 1 at the first broken promise. `--keep` names a directory for a copy of the files that the node
//! had after its last crash: `crashed-node`.

use ringslot_tests::crashes::{Options, Policy, run};
use ringslot_tests::options::from_command_line;
use std::process::ExitCode;

const USAGE: &str = "crashes [--seed N] [--cycles N] [--policy always|everysec|no|snapshots] [--cores N] [--clients N] \
                     [--stops yes|no] [--power-cuts yes|no] [--longest-ms N] [--filler N] [--keep DIRECTORY]";
/// Each client has a database, and the last one has the keys that make files longer.
const MOST_CLIENTS: usize = 15;

fn main() -> ExitCode {
    let options = from_command_line(parse, USAGE);
    println!("{options:?}");
    let report = run(&options);
    println!("{report}");
    if report.failure.is_none() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn parse(mut args: impl Iterator<Item = String>) -> Result<Options, String> {
    let mut options = Options::default();
    while let Some(arg) = args.next() {
        let value = args.next().ok_or(format!("{arg} needs a value"))?;
        let number = || value.parse::<usize>().map_err(|_| format!("{arg} {value}: no number"));
        match arg.as_str() {
            "--seed" => options.seed = number()? as u64,
            "--cycles" => options.cycles = number()?,
            "--cores" => options.cores = number()?,
            "--clients" => options.clients = number()?,
            "--stops" => options.stops = value == "yes",
            "--power-cuts" => options.power_cuts = value == "yes",
            "--longest-ms" => options.longest_ms = number()?.max(1),
            "--filler" => options.filler = number()?,
            "--keep" => options.keep = Some(value.into()),
            "--policy" => {
                options.policy = match value.as_str() {
                    "always" => Policy::Always,
                    "everysec" => Policy::EverySec,
                    "no" => Policy::No,
                    "snapshots" => Policy::Snapshots,
                    _ => return Err(format!("no policy {value}")),
                }
            }
            _ => return Err(format!("unknown option {arg}")),
        }
    }
    if options.power_cuts && options.policy != Policy::EverySec {
        return Err("--power-cuts needs --policy everysec".to_string());
    }
    match options.clients {
        0..=MOST_CLIENTS => Ok(options),
        _ => Err(format!("there can be {MOST_CLIENTS} clients")),
    }
}
