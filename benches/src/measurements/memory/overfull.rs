//! Does a cache stay within its memory while clients write much more than fits?

use crate::options::positive;
use crate::servers::setup;
use crate::{Outcome, demand, programs};
use ringslot_tests::client::Client;
use ringslot_tests::process::{peak_resident_bytes, resident_bytes};
use ringslot_tests::random::Random;
use ringslot_tests::replicas::count;
use ringslot_tests::reply::encode;
use ringslot_tests::server::Server;
use ringslot_tests::values::{Args, args, make};
use std::time::{Duration, Instant};

/// The promise: so many times `maxmemory`, and so many megabytes.
const MOST_TIMES: f64 = 1.15;
const MOST_MORE: f64 = 100.0;
const MEGABYTE: f64 = (1 << 20) as f64;
/// How many clients do not read.
const UNREAD: usize = 5;
/// The sizes of strings, one for each of their minutes.
const SIZES: [usize; 5] = [100, 20_000, 700, 200_000, 3_000];
/// Bytes of arguments in a pipeline, about.
const PIPELINE: usize = 256 << 10;

fn set(key: &str, size: usize) -> Args {
    [args(&format!("SET {key}")), vec![vec![b'x'; size]]].concat()
}

/// Writes one pipeline of new keys. Returns the bytes of its arguments.
fn write(client: &mut Client, random: &mut Random, minute: usize) -> usize {
    let (mut commands, mut bytes) = (vec![set("asked", 4_000)], 0);
    while bytes < PIPELINE {
        let key = format!("key:{:x}", random.next_u64());
        let more = match minute % 2 {
            0 => make(random, &key),
            _ => vec![set(&key, SIZES[minute / 2 % SIZES.len()])],
        };
        bytes += more.iter().flatten().map(Vec::len).sum::<usize>();
        commands.extend(more);
    }
    let is_refused = client.pipeline(&commands).iter().any(|reply| reply.text().starts_with("OOM"));
    assert!(!is_refused, "a write was refused although keys may be evicted");
    bytes
}

fn ask_without_reading(server: &Server, clients: &mut [Client]) {
    let requests = encode(&["GET", "asked"]).repeat(8);
    for client in clients {
        if client.send_raw(&requests).is_err() {
            *client = server.client();
        }
    }
}

/// Memory of a cache while clients write much more than fits; takes an hour
///
/// One client writes values of all types, up to `--rate` megabytes a second. Every other minute they are strings of one size,
/// so that the blocks that eviction frees do not fit the new values. Other clients ask for a value and never read; they come
/// back when `maxmemory-clients` has closed them. The program exits with 1 if the process has ever taken more than
/// docs/reference/differences.md promises.
#[derive(clap::Args)]
pub struct Options {
    /// How long the clients write
    #[arg(long, default_value_t = 60, value_parser = positive)]
    minutes: usize,
    /// The value of maxmemory
    #[arg(long, default_value_t = 256, value_parser = positive)]
    megabytes: usize,
    /// Data cores of Ringslot
    #[arg(long, default_value_t = 2, value_parser = positive)]
    cores: usize,
    /// Megabytes written in a second
    #[arg(long, default_value_t = 6, value_parser = positive)]
    rate: usize,
}

pub fn run(options: Options) -> Outcome {
    let Options { minutes, megabytes, cores, rate } = options;
    let cache = setup(&programs::ringslot()?, cores).with("maxmemory", &format!("{megabytes}mb"));
    let server = cache.with("maxmemory-policy", "allkeys-lru").with("maxmemory-clients", "25%").start();
    let (mut writer, mut unread) = (server.client(), [(); UNREAD].map(|()| server.client()));
    let (mut random, mut written, start) = (Random::new(1), 0.0, Instant::now());
    let peak = || peak_resident_bytes(server.pid()) as f64 / MEGABYTE;
    println!("| minute | written, MB | evicted keys | closed clients | resident, MB | peak, MB |");
    println!("|---:|---:|---:|---:|---:|---:|");
    for minute in 0..minutes {
        while start.elapsed().as_secs() / 60 == minute as u64 {
            written += write(&mut writer, &mut random, minute) as f64 / MEGABYTE;
            ask_without_reading(&server, &mut unread);
            std::thread::sleep(
                Duration::from_secs_f64(written / rate as f64).saturating_sub(start.elapsed()),
            );
        }
        let [keys, clients] =
            ["evicted_keys", "evicted_clients"].map(|field| count(&mut writer, "stats", field));
        let resident = resident_bytes(server.pid()) as f64 / MEGABYTE;
        println!("| {} | {written:.0} | {keys} | {clients} | {resident:.0} | {:.0} |", minute + 1, peak());
    }
    let most = megabytes as f64 * MOST_TIMES + MOST_MORE;
    println!("\nThe peak was {:.0} MB, and {most:.0} MB are allowed.", peak());
    demand(peak() <= most, "That is too much.")
}
