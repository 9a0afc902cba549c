//! Do clients wait while a slot with one huge hash moves to another node?
//!
//! ```text
//!     idle | redis-cli --cluster reshard: one slot        beside it, on both nodes: PING and GET, one after the other
//! ```

use crate::clients::prober::{Prober, Waits};
use crate::options::positive;
use crate::servers::{connect, send_all, setup};
use crate::table::cells;
use crate::{Outcome, demand, programs};
use ringslot_tests::client::Client;
use ringslot_tests::nodes::{create, my_id, redis_cli_ok, slots};
use ringslot_tests::server::Server;
use std::time::{Duration, Instant};

/// The bytes of a field's value, the fields of a command, and the commands of a pipeline.
const VALUE: usize = 100;
const FIELDS: usize = 100;
const PIPELINE: usize = 100;
const IDLE: Duration = Duration::from_secs(10);

/// Latency while a slot with one huge hash moves
///
/// The program prints the longest waits, and exits with 1 if one of them exceeds the longest wait of idle servers by more than
/// the bound. An own wait leaves out the time in which a thread waited for a processor.
#[derive(clap::Args)]
pub struct Options {
    /// Size of the hash
    #[arg(long, default_value_t = 300, value_parser = positive)]
    megabytes: usize,
    /// How many milliseconds longer than on an idle server a client may wait
    #[arg(long, default_value_t = 10)]
    bound: u64,
    /// Measure redis-server instead of Ringslot
    #[arg(long)]
    reference: bool,
}

/// A key in this slot.
fn key_in(client: &mut Client, slot: i64) -> String {
    let mut names = (0..).map(|number| format!("key:{number}"));
    let is_in = |name: &String| client.call(&["CLUSTER", "KEYSLOT", name]).integer() == slot;
    names.find(is_in).expect("each slot has keys")
}

fn fill(client: &mut Client, key: &str, bytes: usize) -> i64 {
    let (fields, value) = (bytes / VALUE, "v".repeat(VALUE));
    let command = |at: usize| {
        let pairs = (at..at + FIELDS).flat_map(|field| [format!("{field:010}"), value.clone()]);
        ["HSET".to_owned(), key.to_owned()].into_iter().chain(pairs).collect()
    };
    send_all(client, PIPELINE, (0..fields.next_multiple_of(FIELDS * PIPELINE)).step_by(FIELDS).map(command));
    client.call(&["HLEN", key]).integer()
}

/// The longest own wait at a server.
fn measure(servers: &[Server], options: &Options) -> [Duration; 2] {
    let (source, target) = (&servers[0], &servers[1]);
    let [mut here, mut there] = [source, target].map(connect);
    let ids = [&mut here, &mut there].map(my_id);
    let owned = slots(&mut here).expect("the cluster is there");
    let last_of = |id: &String| owned.iter().find(|range| &range.3 == id).expect("it has slots").1;
    // `reshard` begins with the first slot; the probers read keys of the last.
    let (key, small) = (key_in(&mut here, 0), ids.each_ref().map(|id| key_in(&mut there, last_of(id))));
    here.call(&["SET", &small[0], "v"]).ok();
    there.call(&["SET", &small[1], "v"]).ok();
    let fields = fill(&mut here, &key, options.megabytes << 20);

    let probers = [Prober::start(source, &small[0]), Prober::start(target, &small[1])];
    let row = |what: &str| {
        let waits = probers.each_ref().map(Prober::take);
        let cell = |waits: &Waits| format!("{} of {}", waits.shown(1.0, 1), waits.own.len());
        println!("| {what} | {} |", cells(&waits, cell));
        waits[0].longest_own().max(waits[1].longest_own())
    };
    println!("| longest own wait, ms (as seen) | source | target |\n|---|---|---|");
    std::thread::sleep(IDLE);
    let idle = row("idle");
    let (start, entry) = (Instant::now(), format!("127.0.0.1:{}", source.port()));
    let words = ["--cluster", "reshard", &entry, "--cluster-from", &ids[0], "--cluster-to", &ids[1]];
    let more = ["--cluster-slots", "1", "--cluster-timeout", "300000", "--cluster-yes"];
    redis_cli_ok(&[&words[..], &more].concat());
    let took = start.elapsed();
    // Work that the move leaves to be done, such as giving memory back, counts as well.
    std::thread::sleep(Duration::from_secs(1));
    let moving = row(&format!("{} MB in {:.1} s", options.megabytes, took.as_secs_f64()));
    assert_eq!(there.call(&["HLEN", &key]).integer(), fields, "all of it has arrived");
    [idle, moving]
}

pub fn run(options: Options) -> Outcome {
    let program = programs::chosen(options.reference)?;
    println!("{program}, one core a node\n");
    let servers: Vec<Server> = (0..3).map(|_| setup(&program, 1).cluster().start()).collect();
    create(&servers.iter().collect::<Vec<_>>());
    let [idle, moving] = measure(&servers, &options);
    let bound = Duration::from_millis(options.bound);
    demand(moving <= idle + bound, &format!("That is more than {bound:?} apart."))
}
