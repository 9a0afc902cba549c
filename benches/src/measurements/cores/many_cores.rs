//! What does a node with many cores cost, beside the same node with one?

use crate::Outcome;
use crate::clients::open_loop::{CLIENTS, closed_loop, one_at_a_time};
use crate::clients::shapes::{Shape, fill};
use crate::options::{Bound, bound, one_of, positive, within};
use crate::programs::{Choice, WithCores, setting, with_cores};
use crate::rounds::medians;
use crate::servers::{ask, replica, wait_for};
use crate::table::{cells, figure, head};
use crate::threads::usage_of;
use ringslot_tests::process::{freeze, resident_bytes, thaw};
use ringslot_tests::server::Server;

/// CPU time and memory with many cores, over those with one; two processors are enough
///
/// light: 50 clients take turns, with one request under way. sleeps: how often a thread goes to sleep for such a request. busy: 50
/// clients send at once. replica: a replica catches up. memory: resident MiB after pipelines of 256 clients.
///
/// A cell of light, busy or replica has the CPU microseconds of a request, where a pipeline counts as one. The last column has the worst
/// figure of many cores: over that of one core, for memory beyond it, and for sleeps the figure itself.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    servers: Choice,
    /// Data cores of Ringslot, besides 1; 0 is its default
    #[arg(long, value_delimiter = ',', default_value = "16,64")]
    cores: Vec<usize>,
    /// The value of Ringslot's directive io-engine
    #[arg(long, default_value = "auto")]
    io_engine: String,
    /// The groups of rows; light includes sleeps
    #[arg(long, value_delimiter = ',', default_value = GROUPS, value_parser = one_of(GROUPS))]
    only: Vec<String>,
    /// Requests of a light measurement; the others have ten times as many or more
    #[arg(long, default_value_t = 2000, value_parser = positive)]
    requests: usize,
    /// How often to measure
    #[arg(long, default_value_t = 3, value_parser = positive)]
    rounds: usize,
    /// Exit with 1 if the last column of a group is above this figure
    #[arg(long, value_name = "GROUP=FIGURE", value_parser = bound)]
    max: Vec<Bound>,
}

const GROUPS: &str = "light,busy,replica,memory";
const SET: &str = "SET KEY VALUE;";
const MULTI: &str = "MULTI; SET KEY VALUE; SET KEY VALUE; SET KEY VALUE; SET KEY VALUE; EXEC;";
/// The writes that a replica gets, and how many of them the primary gets in one pipeline.
const STREAMS: [(&str, &str); 3] =
    [("set", SET), ("multi4", MULTI), ("set-publish", "SET KEY VALUE; PUBLISH news done;")];
const DEPTH: usize = 20;

fn requests() -> [(&'static str, String); 12] {
    [
        ("get", "GET KEY;".into()),
        ("get-p16", "GET KEY;".repeat(16)),
        ("set-p16", SET.repeat(16)),
        ("one-key", "SET hot VALUE;".into()),
        ("one-key-p16", "SET hot VALUE;".repeat(16)),
        ("mget10", format!("MGET{};", " KEY".repeat(10))),
        ("mget100", format!("MGET{};", " KEY".repeat(100))),
        ("mset10", format!("MSET{};", " KEY VALUE".repeat(10))),
        ("multi4", MULTI.into()),
        ("script-p16", "EVAL return(redis.call('GET',KEYS[1])) 1 KEY;".repeat(16)),
        ("script-undeclared", "EVAL return(redis.call('GET',ARGV[1])) 1 KEY KEY;".into()),
        ("publish", "PUBLISH news VALUE;".into()),
    ]
}

fn filled(server: &WithCores<'_>) -> Server {
    let server = server.setup().start();
    fill(&server, Shape::VALUE_BYTES);
    server
}

fn send(server: &Server, clients: usize, shape: &Shape, count: usize) {
    closed_loop(server.port(), clients, shape, |_, answered| answered >= count);
}

/// Returns the CPU time of a replica for each of the writes that its primary has got while the replica was frozen.
fn catch_up(server: &WithCores<'_>, primary: &WithCores<'_>, shape: &Shape, pipelines: usize) -> f64 {
    let primary = filled(primary);
    let replica = replica(&primary, server.setup(), &[]);
    freeze(replica.pid());
    send(&primary, 1, shape, pipelines);
    ask(&primary, "SET last arrived").ok();
    let (usage, ()) = usage_of(&replica, || {
        thaw(replica.pid());
        wait_for(&replica, "GETRANGE last 0 -1", "arrived");
    });
    usage.cpu_us / (pipelines * DEPTH) as f64
}

pub fn run(options: Options) -> Outcome {
    let (sides, count, rounds) = (options.servers.sides()?, options.requests, options.rounds);
    let kinds = with_cores(&sides, &[&[1], &options.cores[..]].concat(), &options.io_engine);
    let servers: Vec<Server> = kinds.iter().map(filled).collect();
    println!("{}\n", setting(&sides));
    println!(
        "{}",
        head("group | load", &format!("{} | many cores", cells(&kinds, |kind| kind.name.clone())))
    );
    let mut worst = Vec::new();
    let mut row = |group: &'static str, name: &str, figures: Vec<f64>| {
        let most = figures[1..=options.cores.len()].iter().copied().fold(0.0, f64::max);
        let result = match group {
            "sleeps" => most,
            "memory" => most - figures[0],
            _ => most / figures[0],
        };
        println!("| {group} | {name} | {} | {result:.2} |", cells(figures, figure));
        worst.push((group, result));
    };
    let has = |group: &str| options.only.iter().any(|wanted| wanted == group);
    for (name, commands) in requests().iter().filter(|_| has("light")) {
        let shape = Shape::new(commands, &servers[0]);
        let results = medians(&servers, rounds, |server| {
            let mut load = one_at_a_time(server.port(), &shape, count);
            let (usage, ()) = usage_of(server, &mut load);
            [usage.cpu_us, usage.sleeps].map(|sum| sum / count as f64)
        });
        row("light", name, results.iter().map(|[cpu_us, _]| *cpu_us).collect());
        row("sleeps", name, results.iter().map(|[_, sleeps]| *sleeps).collect());
    }
    for (name, commands) in requests().iter().filter(|_| has("busy")) {
        let (shape, count) = (Shape::new(commands, &servers[0]), 10 * count);
        let cost = |server: &Server| {
            [usage_of(server, || send(server, CLIENTS, &shape, count)).0.cpu_us / count as f64]
        };
        row("busy", name, medians(&servers, rounds, cost).concat());
    }
    for (name, commands) in STREAMS.iter().filter(|_| has("replica")) {
        let shape = Shape::new(&commands.repeat(DEPTH), &servers[0]);
        row(
            "replica",
            name,
            medians(&kinds, rounds, |kind| [catch_up(kind, &kinds[0], &shape, count)]).concat(),
        );
    }
    if has("memory") {
        let shape = Shape::new(&"GET KEY;".repeat(100), &servers[0]);
        let mebibytes = |server: Server| {
            send(&server, 256, &shape, 10 * count);
            resident_bytes(server.pid()) as f64 / f64::from(1 << 20)
        };
        row("memory", "get-p100", kinds.iter().map(filled).map(mebibytes).collect());
    }
    within(&options.max, &worst)
}
