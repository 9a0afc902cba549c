//! Does a client wait while another builds and deletes values of millions of elements, on the same core?
//!
//! ```text
//!     idle | build | end | its memory goes | idle ..        beside it: PING and GET, one after the other
//! ```

use crate::clients::huge::{KEY, Values, adding, ending};
use crate::clients::prober::{Prober, Waits};
use crate::servers::{PATIENCE, connect, setup};
use crate::{Outcome, demand, programs};
use ringslot_tests::client::Client;
use ringslot_tests::replicas::count;
use ringslot_tests::wait;
use std::time::Duration;

/// How many elements one pipeline adds.
const PIPELINE: usize = 2000;
/// The key that the prober reads.
const SMALL: &str = "small";
const IDLE: Duration = Duration::from_secs(3);

/// Latency while another client builds and deletes huge values; takes half an hour
///
/// The program prints the longest waits of each phase, and exits with 1 if one of them exceeds the longest wait of an idle
/// server by more than the bound. An own wait leaves out the time in which a thread waited for a processor.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    values: Values,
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
    count(client, "memory", "used_memory")
}

pub fn run(options: Options) -> Outcome {
    let program = programs::chosen(options.reference)?;
    println!("{program}, one core; values of {} elements", options.values.elements);
    let server = setup(&program, 1).start();
    let mut client = connect(&server);
    client.call(&["SET", SMALL, "v"]).ok();
    let prober = Prober::start(&server, SMALL);
    let idle = |prober: &Prober| {
        prober.take();
        std::thread::sleep(IDLE);
        prober.take()
    };
    let mut noise = idle(&prober).longest_own();
    let mut worst = Duration::ZERO;
    println!("longest waits in ms: own, and as seen | requests with an own wait above 1 ms\n");
    println!("| type | end | idle | build | end, and its memory goes |\n|---|---|---|---|---|");
    for kind in &options.values.types {
        for how in &options.values.ends {
            let before = used_memory(&mut client);
            prober.take();
            build(&mut client, kind, options.values.elements);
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
            noise = noise.max(resting.longest_own());
            worst = worst.max(building.longest_own()).max(ending.longest_own());
        }
    }
    println!("\nlongest own wait: {worst:.1?}; on the idle server: {noise:.1?}");
    let bound = Duration::from_millis(options.bound);
    demand(worst <= noise + bound, &format!("That is more than {bound:?} apart."))
}

fn cell(waits: &Waits) -> String {
    let above_a_ms = waits.own.iter().filter(|&&wait| wait > Duration::from_millis(1)).count();
    format!("{} {above_a_ms}/{}", waits.shown(1.0, 1), waits.own.len())
}
