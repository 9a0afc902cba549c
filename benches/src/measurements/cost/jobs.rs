//! What does a job of a queue cost, whose scripts work on large values and on keys that they do not name?

use crate::Outcome;
use crate::options::positive;
use crate::programs::{Choice, setting, with_cores};
use crate::rounds::medians;
use crate::servers::{connect, cpu_us_of, send_all};
use crate::table::{cells, figure, head};
use ringslot_tests::scripts::ioredis;
use ringslot_tests::server::Server;

/// CPU time of a job of BullMQ, and of a script that pops from a large sorted set
///
/// BullMQ needs Node.js, which `make node` installs. Each cell is the median of the rounds, in microseconds.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    servers: Choice,
    /// Data cores of Ringslot; 0 is its default
    #[arg(long, value_delimiter = ',', default_value = "0,1,16")]
    cores: Vec<usize>,
    /// The value of Ringslot's directive io-engine
    #[arg(long, default_value = "auto")]
    io_engine: String,
    /// Jobs of one measurement
    #[arg(long, default_value_t = 3000, value_parser = positive)]
    jobs: usize,
    /// How often to measure
    #[arg(long, default_value_t = 5, value_parser = positive)]
    rounds: usize,
}

/// The members of the sorted set.
const MEMBERS: usize = 50_000;
/// Takes the members that are due, and gives them later times.
const POP: &str = "local due = redis.call('ZRANGE', KEYS[1], 0, 0, 'WITHSCORES') \
    for i = 1, #due, 2 do redis.call('ZREM', KEYS[1], due[i]) redis.call('ZADD', KEYS[1], due[i + 1] + ARGV[1], due[i]) end \
    return due";

fn bullmq(server: &Server, prefix: &str, jobs: usize) -> f64 {
    let mut program = ioredis("bullmq_jobs.mjs");
    program.args(["node", &server.port().to_string()]).env("PREFIX", prefix).env("JOBS", jobs.to_string());
    let (cpu_us, output) = cpu_us_of(server, || program.output().expect("Node.js runs"));
    assert!(output.status.success(), "{output:?}");
    cpu_us / jobs as f64
}

fn popping(server: &Server, calls: usize) -> f64 {
    let mut client = connect(server);
    let add = |number: usize| vec!["ZADD".into(), "due".into(), number.to_string(), format!("job:{number}")];
    send_all(&mut client, 1000, (0..MEMBERS).map(add));
    let (name, later) = (client.call(&["SCRIPT", "LOAD", POP]).text(), MEMBERS.to_string());
    let call = vec!["EVALSHA", &name, "1", "due", &later];
    cpu_us_of(server, || send_all(&mut client, 1, std::iter::repeat_n(call, calls))).0 / calls as f64
}

pub fn run(options: Options) -> Outcome {
    let (sides, jobs) = (options.servers.sides()?, options.jobs);
    let servers = with_cores(&sides, &options.cores, &options.io_engine);
    println!("{}\n", setting(&sides));
    println!("{}", head("server", "BullMQ with a hash tag | BullMQ without | the popping script"));
    let results = medians(&servers, options.rounds, |server| {
        let fresh = || server.setup().start();
        [bullmq(&fresh(), "{shop}", jobs), bullmq(&fresh(), "shop", jobs), popping(&fresh(), jobs)]
    });
    for (server, figures) in servers.iter().zip(results) {
        println!("| {} | {} |", server.name, cells(figures, figure));
    }
    Ok(())
}
