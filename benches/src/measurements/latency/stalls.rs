//! Does a client wait while another builds and deletes values of millions of elements, on the same core?
//!
//! ```text
//!     idle | build | end | its memory goes | idle ..        beside it: PING and GET, one after the other
//! ```
//!
//! Prints the longest waits of each phase, and exits with 1 if one of them exceeds the longest wait of an idle server by
//! more than the bound. `prober.rs` says what an own wait is. `--reference` measures the distribution's redis-server in
//! the same way.

use crate::clients::huge::{adding, ending, ENDS, KEY, TYPES};
use crate::options::{one_of, positive, program};
use crate::clients::prober::{Prober, Waits};
use ringslot_tests::client::Client;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::wait;
use std::process::ExitCode;
use std::time::Duration;

/// How many elements one pipeline adds.
const PIPELINE: usize = 2000;
/// The key that the prober reads.
const SMALL: &str = "small";
const PATIENCE: Duration = Duration::from_secs(300);
const IDLE: Duration = Duration::from_secs(3);

/// Latency while another client builds and deletes huge values
#[derive(clap::Args)]
pub struct Options {
    /// Elements of each value
    #[arg(long, default_value_t = 5_000_000, value_parser = positive)]
    elements: usize,
    /// Types of the values
    #[arg(long, value_delimiter = ',', default_value = TYPES, value_parser = one_of(TYPES))]
    types: Vec<String>,
    /// Ways to delete a value
    #[arg(long, value_delimiter = ',', default_value = ENDS, value_parser = one_of(ENDS))]
    ends: Vec<String>,
    /// How many milliseconds longer than on an idle server a client may wait
    #[arg(long, default_value_t = 5)]
    bound: u64,
    /// Measure redis-server instead of Ringslot
    #[arg(long)]
    reference: bool,
}

fn build(client: &mut Client, kind: &str, elements: usize) {
    // Write one pipeline while the server executes the one before.
    let mut owed = 0;
    let mut collect = |client: &mut Client, replies: usize| {
        for _ in 0..std::mem::replace(&mut owed, replies) {
            let reply = client.try_read().expect("a reply to each command");
            assert!(!reply.is_error(), "{}", reply.text());
        }
    };
    for from in (0..elements).step_by(PIPELINE) {
        let (bytes, replies) = adding(kind, from, (from + PIPELINE).min(elements));
        client.send_raw(&bytes).expect("the server takes it");
        collect(client, replies);
    }
    collect(client, 0);
}

/// Deletes the value.
fn end(client: &mut Client, kind: &str, how: &str) {
    for words in ending(kind, how) {
        let reply = client.call(&words);
        assert!(!reply.is_error(), "{words:?}: {}", reply.text());
    }
    match how {
        "expire" => {
            let gone = || (client.call(&["EXISTS", KEY]).integer() == 0).then_some(());
            wait::until(PATIENCE, gone).expect("it expires");
        }
        "flushall" => client.call(&["SET", SMALL, "v"]).ok(),
        _ => {}
    }
}

fn used_memory(client: &mut Client) -> u64 {
    let text = client.call(&["INFO", "memory"]).text();
    let line = text.lines().find_map(|line| line.strip_prefix("used_memory:"));
    line.and_then(|bytes| bytes.trim().parse().ok()).expect("INFO tells it")
}

fn measure(server: &Server, options: &Options) -> bool {
    let mut client = server.client().with_deadline(PATIENCE);
    client.call(&["SET", SMALL, "v"]).ok();
    let prober = Prober::start(server, SMALL);
    let idle = |prober: &Prober| {
        prober.take();
        std::thread::sleep(IDLE);
        prober.take()
    };
    let mut noise = idle(&prober).longest_own;
    let mut worst = Duration::ZERO;
    println!("longest waits in ms: own, and as seen | requests with an own wait above 1 ms\n");
    println!("| type | end | idle | build | end, and its memory goes |\n|---|---|---|---|---|");
    for kind in &options.types {
        for how in &options.ends {
            let before = used_memory(&mut client);
            prober.take();
            build(&mut client, kind, options.elements);
            let building = prober.take();
            end(&mut client, kind, how);
            client.call(&["DEL", KEY]);
            let freed = || (used_memory(&mut client) < before + (8 << 20)).then_some(());
            wait::until(PATIENCE, freed).expect("the memory comes back");
            // Work that is done later, such as giving pages back, counts as well.
            std::thread::sleep(Duration::from_secs(1));
            let ending = prober.take();
            let resting = idle(&prober);
            println!("| {kind} | {how} | {} | {} | {} |", cell(&resting), cell(&building), cell(&ending));
            noise = noise.max(resting.longest_own);
            worst = worst.max(building.longest_own).max(ending.longest_own);
        }
    }
    println!("\nlongest own wait: {worst:.1?}; on the idle server: {noise:.1?}");
    worst <= noise + Duration::from_millis(options.bound)
}

fn cell(waits: &Waits) -> String {
    let ms = |duration: Duration| duration.as_secs_f64() * 1000.0;
    format!("{:.1} ({:.1}) {}/{}", ms(waits.longest_own), ms(waits.longest), waits.above_a_ms, waits.count)
}

pub fn run(options: Options) -> ExitCode {
    let program = program(options.reference);
    println!("{program}, one core; values of {} elements", options.elements);
    let server = Setup::of(&program).start();
    match measure(&server, &options) {
        true => ExitCode::SUCCESS,
        false => {
            println!("That is more than {} ms apart.", options.bound);
            ExitCode::FAILURE
        }
    }
}
