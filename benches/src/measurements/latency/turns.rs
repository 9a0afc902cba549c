//! How long is the longest turn of a core while a value of millions of elements is built and deleted?
//!
//! The program measures CPU time on a core without a network (`alone.rs`). `stalls` measures the same from outside.

use crate::Outcome;
use crate::alone::{Alone, Turns};
use crate::clients::huge::{KEY, Values, adding, ending};
use crate::options::positive;
use crate::table::ms;
use ringslot_tests::reply::encode;

const PIPELINE: usize = 10_000;

/// The longest turn of a core while huge values are built and deleted
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    values: Values,
    /// How often to measure
    #[arg(long, default_value_t = 3, value_parser = positive)]
    rounds: usize,
}

pub fn run(options: Options) -> Outcome {
    // As in the server.
    runtime::memory::give_back_aside().expect("a thread can be started");
    println!(
        "{} elements; the longest turn in ms of CPU time (turns above 1 ms / all), each the",
        options.values.elements
    );
    println!("least of {} rounds\n", options.rounds);
    println!("| type | end | build | end, and its memory goes |\n|---|---|---|---|");
    let mut core = Alone::new();
    let cell = |turns: Turns| format!("{:.2} ({}/{})", ms(turns.longest), turns.above_a_ms, turns.count);
    for kind in &options.values.types {
        for how in &options.values.ends {
            let rounds = (0..options.rounds).map(|_| round(&mut core, kind, how, options.values.elements));
            let least = rounds.reduce(|a, b| (a.0.quieter(b.0), a.1.quieter(b.1)));
            let (building, ended) = least.unwrap_or_default();
            println!("| {kind} | {how} | {} | {} |", cell(building), cell(ended));
        }
    }
    Ok(())
}

/// Builds a value and deletes it, and returns the turns of both.
fn round(core: &mut Alone, kind: &str, how: &str, elements: usize) -> (Turns, Turns) {
    core.rest();
    let before = core.used_memory();
    core.take();
    for from in (0..elements).step_by(PIPELINE) {
        core.send(&adding(kind, from, (from + PIPELINE).min(elements)).0);
    }
    core.rest();
    let building = core.take();
    for words in ending(kind, how).into_iter().chain([vec!["DEL", KEY]]) {
        core.send(&encode(&words));
        core.rest();
    }
    let left = core.used_memory() - before;
    assert!(left < 1 << 20, "{left} bytes are left");
    (building, core.take())
}
