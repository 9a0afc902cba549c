//! What does `appendfsync always` cost three nodes with sync commit, as `ringslot init` sets them up?

use crate::clients::open_loop::{CLIENTS, closed_loop};
use crate::measurements::persistence::fsyncs::Writes;
use crate::options::{decimal, positive};
use crate::rounds::medians;
use crate::servers::{setup, wait_for, with_aof};
use crate::table::{head, thousands};
use crate::{Outcome, programs};
use ringslot_tests::nodes::{add_replica, own_all_slots};
use ringslot_tests::program::Program;
use std::path::PathBuf;
use std::time::Duration;

/// Writes of a primary and two replicas with sync commit, with `appendfsync everysec` and `always`
///
/// 50 clients, and then a lone one, each wait for the reply to a SET before they send the next. The files of all nodes lie in the
/// temporary directory, so `TMPDIR` chooses the disk. The table has the medians of the rounds.
#[derive(clap::Args)]
pub struct Options {
    /// Another Ringslot to measure in the same rounds, such as the last release
    #[arg(long, value_name = "PATH")]
    beside: Option<PathBuf>,
    /// Length of each load in each round
    #[arg(long, default_value_t = 3.0, value_parser = decimal)]
    seconds: f64,
    /// How often to measure
    #[arg(long, default_value_t = 5, value_parser = positive)]
    rounds: usize,
}

/// Returns the writes a second of many clients, and of one.
fn measure(program: &Program, policy: &str, time: Duration) -> [f64; 2] {
    let setup = with_aof(setup(program, 1).cluster(), Some(policy)).with("sync-commit", "yes");
    let [primary, replicas @ ..] = [(); 3].map(|()| setup.clone().with("min-sync-replicas", "1").start());
    own_all_slots(&primary);
    replicas.iter().for_each(|replica| add_replica(replica, &primary));
    wait_for(&primary, "INFO replication", "sync_commit_members:3");
    [CLIENTS, 1].map(|clients| closed_loop(primary.port(), clients, &Writes, |elapsed, _| elapsed >= time))
}

pub fn run(options: Options) -> Outcome {
    let mut sides = vec![("Ringslot".to_owned(), programs::ringslot()?)];
    if let Some(path) = &options.beside {
        sides.push((path.display().to_string(), programs::ringslot_at(Some(path))?));
    }
    let rows: Vec<_> = sides.iter().flat_map(|side| [(side, "everysec"), (side, "always")]).collect();
    let time = Duration::from_secs_f64(options.seconds);
    let rates = medians(&rows, options.rounds, |((_, program), policy)| measure(program, policy, time));
    println!("{}", head("server", "appendfsync | SET/s of 50 clients | ms for a SET of a lone client"));
    for (((name, _), policy), [many, lone]) in rows.iter().zip(rates) {
        println!("| {name} | {policy} | {} | {:.2} |", thousands(many), 1e3 / lone);
    }
    Ok(())
}
