//! How fast does `ringslot mirror` copy keys and follow writes, and how much CPU time and memory does it take for that?
//!
//! ```text
//!     fill | first copy | writes | kill -9 | copy onto the full target        by PSYNC, and then by SCAN
//! ```

use crate::machine::cpu_seconds;
use crate::options::{one_of, positive};
use crate::servers::{PATIENCE, ask, connect, send_all, set, setup};
use crate::table::{figure, head, thousands};
use crate::{Outcome, demand, machine, programs};
use ringslot_tests::mirror::{Mirror, url};
use ringslot_tests::process::{peak_resident_bytes, reset_peak_resident_bytes};
use ringslot_tests::program::Program;
use ringslot_tests::replicas::count;
use ringslot_tests::server::Server;
use std::time::Instant;

const WAYS: &str = "psync,scan";
const VALUE_BYTES: usize = 64;
const PIPELINE: usize = 1000;
/// So many keys, evenly spread over the writes, show that the target has caught up.
const SAMPLES: usize = 100;

/// Rate, CPU time and memory of `ringslot mirror`
///
/// The source and the target are Ringslot nodes with one core, and the values are strings of 64 bytes. The tool copies all keys,
/// follows a client that overwrites keys as fast as it can, is killed, and copies again. CPU time and memory are those of the tool
/// alone, while the rates are those of all four processes on this machine. A copy counts until the tool reports its end, which may
/// be a second late. The program exits with 1 if the tool loses its stream and copies again while it should follow.
#[derive(clap::Args)]
pub struct Options {
    /// Numbers of keys
    #[arg(long, value_delimiter = ',', default_value = "1000000,10000000", value_parser = positive)]
    keys: Vec<usize>,
    /// Writes that the tool follows, at most one for each key
    #[arg(long, default_value_t = 1_000_000, value_parser = positive)]
    writes: usize,
    /// How the tool reads the source
    #[arg(long, value_delimiter = ',', default_value = WAYS, value_parser = one_of(WAYS))]
    ways: Vec<String>,
}

fn key(number: usize) -> String {
    format!("key:{number:012}")
}

/// Sets the first keys to a value that begins with this text, and returns the value.
fn write(server: &Server, keys: usize, text: &str) -> String {
    let value = format!("{text:.<VALUE_BYTES$}");
    send_all(&mut connect(server), PIPELINE, (0..keys).map(|number| set(key(number), &value)));
    value
}

/// Prints the row of a step in which the tool carries so many keys or writes.
fn measure(label: &str, operations: usize, mirror: &mut Mirror, step: impl FnOnce(&mut Mirror)) {
    reset_peak_resident_bytes(mirror.pid());
    let (start, before) = (Instant::now(), cpu_seconds(mirror.pid()));
    step(mirror);
    let (seconds, cpu) = (start.elapsed().as_secs_f64(), cpu_seconds(mirror.pid()) - before);
    let megabytes = peak_resident_bytes(mirror.pid()) as f64 / f64::from(1 << 20);
    let cells = [seconds, cpu, cpu * 1e6 / operations as f64, megabytes].map(figure).join(" | ");
    println!("| {label} | {} | {cells} |", thousands(operations as f64 / seconds));
}

/// Measures all steps with a new target. Returns whether the tool has followed the writes without another full sync.
fn measure_way(program: &Program, source: &Server, way: &str, keys: usize, writes: usize) -> bool {
    let (events, flags): (_, &[&str]) = if way == "scan" { ("EA", &["--scan"]) } else { ("", &[]) };
    connect(source).call(&["CONFIG", "SET", "notify-keyspace-events", events]).ok();
    let target = setup(program, 1).start();
    let label = |step: &str| format!("{} | {} | {step}", thousands(keys as f64), way.to_uppercase());
    let copy = |step: &str| {
        let mut mirror = Mirror::start(program, &url(source), &url(&target), flags);
        mirror.deadline = PATIENCE;
        measure(&label(step), keys, &mut mirror, |mirror| mirror.await_state("following"));
        assert_eq!(ask(&target, "DBSIZE").integer(), keys as i64 + 1, "all keys and the marker");
        mirror
    };
    let full_syncs = || count(&mut connect(source), "stats", "sync_full");

    let mut mirror = copy("first copy");
    let syncs_before = full_syncs();
    measure(&label("following writes"), writes, &mut mirror, |mirror| {
        let (value, mut client) = (write(source, writes, way), connect(&target));
        for key in (0..writes).rev().step_by(writes.div_ceil(SAMPLES)).map(key) {
            mirror.until("the writes have arrived", |_| {
                demand(client.call(&["GET", &key]).text() == value, &key)
            });
        }
    });
    let has_followed = full_syncs() == syncs_before;
    drop(mirror);
    copy("copy onto the full target");
    has_followed
}

pub fn run(options: Options) -> Outcome {
    let program = programs::ringslot()?;
    println!("{}\n", machine::description());
    println!(
        "{}",
        head("keys | by | step", "keys or writes/s | seconds | CPU seconds | CPU µs each | peak MB")
    );
    let mut has_followed = true;
    for &keys in &options.keys {
        let source = setup(&program, 1).start();
        write(&source, keys, "old");
        for way in &options.ways {
            has_followed &= measure_way(&program, &source, way, keys, options.writes.min(keys));
        }
    }
    demand(has_followed, "The tool has lost its stream, so a row of followed writes includes a copy.")
}
