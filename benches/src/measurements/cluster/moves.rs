//! How long does an atomic slot migration take, between two Ringslot nodes and between two of Valkey?

use crate::Outcome;
use crate::machine::cpu_seconds;
use crate::options::positive;
use crate::programs::{Choice, Side};
use crate::rounds::medians;
use crate::servers::{PATIENCE, ask, connect, setup, wait_for};
use crate::table::{cells, head, ms, thousands};
use ringslot_tests::client::Client;
use ringslot_tests::nodes::{my_id, own_all_slots};
use ringslot_tests::server::Server;
use ringslot_tests::wait;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

/// A key that moves, and one in slot 0, which stays.
const KEYS: [&str; 2] = ["moves", "{h12860}stays"];
const PAUSE: Duration = Duration::from_millis(2);

/// The time of an atomic slot migration, and how long writes wait
///
/// All slots but one move, with values of 64 bytes. Meanwhile one client writes to a slot that moves, and another to the one
/// that stays. The table has the medians of the rounds. Redis has another protocol, and is left out.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    servers: Choice,
    /// Number of keys
    #[arg(long, default_value_t = 1_000_000, value_parser = positive)]
    keys: usize,
    /// Data cores of each Ringslot node
    #[arg(long, default_value_t = 1, value_parser = positive)]
    cores: usize,
    /// How often to measure
    #[arg(long, default_value_t = 3, value_parser = positive)]
    rounds: usize,
}

/// Writes to a key until it has moved or the run is over, and returns the longest wait for a reply.
fn longest_wait(mut client: Client, key: &str, is_over: &AtomicBool) -> Duration {
    let (mut longest, mut has_moved) = (Duration::ZERO, false);
    while !has_moved && !is_over.load(Ordering::Relaxed) {
        let start = Instant::now();
        has_moved = client.call(&["INCR", key]).is_error();
        longest = longest.max(start.elapsed());
        sleep(PAUSE);
    }
    longest
}

fn await_success(source: &Server) {
    let mut client = connect(source);
    let end = wait::until(PATIENCE, || {
        let jobs = client.call(&["CLUSTER", "GETSLOTMIGRATIONS"]);
        let state = jobs.items()[0].items().chunks(2).find(|field| field[0].text() == "state")?[1].text();
        (state == "success" || state == "failed").then_some(state)
    });
    assert_eq!(end.as_deref(), Some("success"), "the slots have not moved");
}

/// Returns the seconds of a migration, the CPU seconds of both nodes, and the longest waits of both clients in ms.
fn measure(side: &Side, options: &Options) -> [f64; 4] {
    let [source, target] = [(); 2].map(|()| setup(&side.program, options.cores).cluster().start());
    own_all_slots(&source);
    ask(&target, &format!("CLUSTER MEET 127.0.0.1 {}", source.port())).ok();
    wait_for(&target, "CLUSTER INFO", "cluster_state:ok");
    let id = my_id(&mut target.client());
    wait_for(&source, "CLUSTER NODES", &id);
    ask(&source, &format!("DEBUG POPULATE {} key 64", options.keys)).ok();
    let keys = || ask(&source, "DBSIZE").integer() + ask(&target, "DBSIZE").integer();
    let cpu = || cpu_seconds(source.pid()) + cpu_seconds(target.pid());
    let (keys_before, is_over) = (keys(), Arc::new(AtomicBool::new(false)));
    let writers = KEYS.map(|key| {
        let (client, is_over) = (connect(&source), Arc::clone(&is_over));
        spawn(move || longest_wait(client, key, &is_over))
    });

    let (start, cpu_before) = (Instant::now(), cpu());
    wait_for(&source, &format!("CLUSTER MIGRATESLOTS SLOTSRANGE 1 16383 NODE {id}"), "OK");
    await_success(&source);
    let seconds = start.elapsed().as_secs_f64();
    // The source deletes its copy now.
    sleep(Duration::from_secs(1));
    is_over.store(true, Ordering::Relaxed);
    let [moving, staying] = writers.map(|writer| ms(writer.join().expect("the source answers")));
    let cpu = cpu() - cpu_before;
    assert_eq!(keys(), keys_before + KEYS.len() as i64, "each key is on one node");
    [seconds, cpu, moving, staying]
}

pub fn run(options: Options) -> Outcome {
    let mut sides = options.servers.sides()?;
    sides.retain(|side| !side.name.starts_with("Redis"));
    let results = medians(&sides, options.rounds, |side| measure(side, &options));
    println!("{} keys, {} rounds\n", thousands(options.keys as f64), options.rounds);
    println!(
        "{}",
        head("server", "seconds | CPU seconds | longest wait in a moving slot, ms | in another slot, ms")
    );
    for (side, figures) in sides.iter().zip(results) {
        println!("| {} | {} |", side.name, cells(figures, |figure| format!("{figure:.2}")));
    }
    Ok(())
}
