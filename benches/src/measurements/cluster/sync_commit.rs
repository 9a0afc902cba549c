//! What does sync commit cost, beside no guarantee, and beside WAIT on other servers?

use crate::clients::open_loop::{Requests, closed_loop};
use crate::options::{decimal, one_of, positive};
use crate::programs::{Choice, Side};
use crate::rounds::medians;
use crate::servers::{setup, wait_for, with_aof};
use crate::table::{cells, head, thousands};
use crate::{Outcome, demand};
use ringslot_tests::nodes::{add_replica, await_synchronization, own_all_slots};
use ringslot_tests::reply::encode;
use std::time::Duration;

const KEYS: usize = 64_000;
const VALUE: &str = "vvvvvvvvvvvvvvvv";
/// The part of the plain throughput that writes with sync commit have to reach.
const AIM: f64 = 0.7;

/// Throughput of a shard with sync commit, without it, and with WAIT
///
/// A primary has one replica. Each client sends a pipeline, reads all its replies, and sends the next one. Reads are of slots that
/// nobody writes. The table has the medians of the rounds. The program exits with 1 if writes with sync commit reach less than
/// 0.7 of those without it, or no more than those of another server with WAIT after each pipeline.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    servers: Choice,
    /// Number of clients
    #[arg(long, default_value_t = 50, value_parser = positive)]
    clients: usize,
    /// Commands of a pipeline
    #[arg(long, default_value_t = 16, value_parser = positive)]
    pipeline: usize,
    /// Data cores of each Ringslot node
    #[arg(long, default_value_t = 1, value_parser = positive)]
    cores: usize,
    /// By default there is no AOF
    #[arg(long, value_parser = one_of("always,everysec,no"))]
    appendfsync: Option<String>,
    /// Length of each load in each round
    #[arg(long, default_value_t = 3.0, value_parser = decimal)]
    seconds: f64,
    /// How often to measure
    #[arg(long, default_value_t = 5, value_parser = positive)]
    rounds: usize,
}

/// How a write is made safe. The text is the end of the server's name in the table.
type Guarantee = &'static str;
const NONE: Guarantee = "";
const SYNC_COMMIT: Guarantee = ", sync commit";
const WAIT: Guarantee = ", WAIT";

/// Pipelines that have all keys in turn, and the replies to each of them.
struct Pipelines(Vec<Vec<u8>>, String);

impl Pipelines {
    fn new(depth: usize, command: impl Fn(&str) -> Vec<u8>, reply: &str, waits: bool) -> Pipelines {
        let (wait, answer) = if waits { (encode(&["WAIT", "1", "0"]), ":1\r\n") } else { (Vec::new(), "") };
        let commands =
            |at: usize| (at * depth..(at + 1) * depth).flat_map(|key| command(&format!("key:{key}")));
        let pipelines = (0..(KEYS / depth).max(1)).map(|at| commands(at).chain(wait.clone()).collect());
        Pipelines(pipelines.collect(), reply.repeat(depth) + answer)
    }
}

impl Requests for Pipelines {
    fn request(&self, number: u64) -> (Vec<u8>, &[u8]) {
        (self.0[number as usize % self.0.len()].clone(), self.1.as_bytes())
    }
}

/// Returns the writes and the reads a second. WAIT does not count.
fn measure(side: &Side, guarantee: Guarantee, options: &Options) -> [f64; 2] {
    let mut setup = with_aof(setup(&side.program, options.cores).cluster(), options.appendfsync.as_deref());
    if guarantee == SYNC_COMMIT {
        setup = setup.with("sync-commit", "yes");
    }
    let (primary, replica) = (setup.clone().start(), setup.start());
    own_all_slots(&primary);
    add_replica(&replica, &primary);
    await_synchronization(&replica);
    if guarantee == SYNC_COMMIT {
        wait_for(&primary, "INFO replication", "sync_commit_members:2");
    }
    let (depth, time) = (options.pipeline, Duration::from_secs_f64(options.seconds));
    let writes = Pipelines::new(depth, |key| encode(&["SET", key, VALUE]), "+OK\r\n", guarantee == WAIT);
    let reads = Pipelines::new(
        depth,
        |key| encode(&["GET", key]),
        &format!("${}\r\n{VALUE}\r\n", VALUE.len()),
        false,
    );
    // The writes go on until every key is there.
    let is_over = |elapsed, pipelines| elapsed >= time && pipelines * depth >= 2 * KEYS;
    [writes, reads].map(|load| closed_loop(primary.port(), options.clients, &load, is_over) * depth as f64)
}

pub fn run(options: Options) -> Outcome {
    let sides = options.servers.sides()?;
    let mut rows = vec![(&sides[0], NONE), (&sides[0], SYNC_COMMIT)];
    rows.extend(sides[1..].iter().map(|side| (side, WAIT)));
    let rates = medians(&rows, options.rounds, |&(side, guarantee)| measure(side, guarantee, &options));
    let Options { clients, pipeline, rounds, .. } = options;
    println!("Commands a second: {clients} clients, pipelines of {pipeline}, {rounds} rounds\n");
    println!("{}", head("server", "SET | of Ringslot | GET | of Ringslot"));
    for ((side, guarantee), row) in rows.iter().zip(&rates) {
        let cell = |(rate, plain): (&f64, f64)| format!("{} | {:.2}", thousands(*rate), rate / plain);
        println!("| {}{guarantee} | {} |", side.name, cells(row.iter().zip(rates[0]), cell));
    }
    let (plain, safe) = (rates[0][0], rates[1][0]);
    let beats_wait = rates[2..].iter().all(|other| other[0] < safe);
    demand(safe >= AIM * plain && beats_wait, "Sync commit misses its aim.")
}
