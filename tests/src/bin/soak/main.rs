//! `soak`: runs real applications and an operator's jobs together for minutes, and looks for hangs and losses.
//!
//! ```text
//!     loads ──── all the time ────►  fleet  ◄──── one or two at a time ──── events
//!       │                       nodes, their files                            │
//!       └─► each keeps its own accounts ──► soak ◄── each has to end ◄────────┘
//!                                            │
//!                          checks: digests, memory, files
//! ```
//!
//! A new load is a line in [`loads::LOADS`], and a new event a line in [`events::EVENTS`]. docs/internals/soak.md tells
//! what a run checks. The program ends with 1 if a setting has failed, and keeps the logs and files of that one.

mod checks;
mod events;
mod fleet;
mod gateway;
mod loads;
mod node;
mod options;
mod soak;

use std::process::ExitCode;
use std::thread;
use std::time::Instant;

use ringslot_tests::options::from_command_line;
use ringslot_tests::server::TempDir;

use options::{Options, Setting};
use soak::{Outcome, Soak};

fn main() -> ExitCode {
    let options = &from_command_line(Options::parse, options::USAGE);
    let outcomes: Vec<Outcome> = match options.side_by_side {
        false => options.settings.iter().map(|&setting| run(options, setting)).collect(),
        true => thread::scope(|scope| {
            let start = |&setting| scope.spawn(move || run(options, setting));
            let runs: Vec<_> = options.settings.iter().map(start).collect();
            runs.into_iter().map(|run| run.join().unwrap_or(Err("a panic".into()))).collect()
        }),
    };
    let mut code = ExitCode::SUCCESS;
    for (setting, outcome) in options.settings.iter().zip(outcomes) {
        if let Err(failure) = outcome {
            println!("The setting {setting} has failed in {failure}");
            code = ExitCode::FAILURE;
        }
    }
    code
}

/// Runs one setting.
fn run(options: &Options, setting: Setting) -> Outcome {
    let dir = TempDir::new(&format!("soak-{setting}"));
    let soak = &Soak::new(options, setting, dir.path());
    soak.say(&format!("seed {}, {} MB, in {}", options.seed, options.megabytes, dir.path().display()));
    soak.attempt("the start", || prepare(soak));
    thread::scope(|scope| {
        if soak.goes_on() {
            scope.spawn(|| soak.fleet.gateway.serve(|| soak.goes_on()));
            for load in loads::of(setting) {
                let tally = soak.tally(load.name);
                scope.spawn(move || soak.attempt(load.name, || (load.work)(soak, &tally)));
            }
            soak.attempt("the run", || drive(soak));
        }
        soak.close();
    });
    let Some(failure) = soak.failure() else {
        soak.say(&format!("passed. {}", soak.summary()));
        return Ok(());
    };
    soak.say(&format!(
        "FAILED in {failure}\n    The logs, the files and the last INFO of each node are in {}.\n    \
         The same events in the same order: make soak SETTING={setting} SEED={} MEGABYTES={}",
        dir.path().display(),
        options.seed,
        options.megabytes
    ));
    std::mem::forget(dir);
    Err(failure)
}

fn prepare(soak: &Soak) -> Outcome {
    soak.fleet.start_all(soak)?;
    loads::of(soak.setting).try_for_each(|load| (load.prepare)(soak))
}

/// Has events happen until the time is over. The accounts are checked after each, and the nodes after some.
fn drive(soak: &Soak) -> Outcome {
    soak.await_accounts()?;
    let mut deck = events::Deck::new(soak);
    let (start, mut checked) = (Instant::now(), Instant::now());
    loop {
        deck.play(soak)?;
        soak.fleet.await_health(soak)?;
        soak.await_accounts()?;
        let is_over = start.elapsed() >= soak.options.duration;
        if is_over || checked.elapsed() >= checks::INTERVAL {
            checks::all(soak)?;
            checked = Instant::now();
        }
        if is_over {
            return soak.await_accounts();
        }
    }
}
