//! How many misses does compression save a cache whose memory is full?

use crate::Outcome;
use crate::clients::cache::{CONTENTS, Cache, Connection, SKEW, is_miss};
use crate::memory::anonymous;
use crate::options::{decimal, one_of, positive};
use crate::programs::WithCompression;
use crate::servers::ask;
use crate::table::{cells, figure, head, thousands};
use ringslot_tests::random::Random;
use ringslot_tests::server::Server;
use std::time::{Duration, Instant};

const PIPELINE: usize = 32;

/// Misses of a full cache of sessions or API replies, with compression and without
///
/// The servers have the same maxmemory and allkeys-lru, and begin full. All get the same GETs, which follow Zipf 0.99, and a SET after
/// each miss. The rate is limited, because compression and LRU go by the clock. The misses are those of the second half.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    servers: WithCompression,
    /// What the servers hold
    #[arg(long, value_delimiter = ',', default_value = CONTENTS, value_parser = one_of(CONTENTS))]
    data: Vec<String>,
    /// The value of maxmemory
    #[arg(long, default_value_t = 64, value_parser = positive)]
    megabytes: usize,
    /// How many times larger than that the data is
    #[arg(long, default_value_t = 5.0, value_parser = decimal)]
    times: f64,
    /// Number of GETs
    #[arg(long, default_value_t = 1_500_000, value_parser = positive)]
    requests: usize,
    /// The most GETs a second
    #[arg(long, default_value_t = 10_000.0, value_parser = decimal)]
    rate: f64,
}

/// Writes these keys. Valkey can refuse a SET of a pipeline although it may evict, and the key then stays missing.
fn store(client: &mut Connection, cache: &Cache, keys: &[usize], random: &mut Random) {
    let mut requests = Vec::new();
    keys.iter().for_each(|&key| cache.set(key, random, &mut requests));
    client.send(&requests);
    client.receive(keys.len(), |reply| assert!(reply == b"+OK\r\n" || reply.starts_with(b"-OOM")));
}

/// Reads these keys, and writes those that are missing. Returns their number.
fn read_through(client: &mut Connection, cache: &Cache, keys: &[usize], random: &mut Random) -> usize {
    let (mut requests, mut asked, mut missing) = (Vec::new(), keys.iter(), Vec::new());
    keys.iter().for_each(|&key| cache.get(key, &mut requests));
    client.send(&requests);
    client.receive(keys.len(), |reply| missing.extend(asked.next().filter(|_| is_miss(reply))));
    store(client, cache, &missing, random);
    missing.len()
}

/// Returns the misses of each server, in percent.
fn misses(servers: &[Server], cache: &Cache, options: &Options) -> Vec<f64> {
    let mut clients: Vec<_> =
        servers.iter().map(|server| (Connection::open(server.port()), Random::new(1), 0)).collect();
    // The popular keys come last, so that the caches begin near their steady state.
    for keys in Vec::from_iter((0..cache.keys()).rev()).chunks(PIPELINE) {
        clients.iter_mut().for_each(|(client, random, _)| store(client, cache, keys, random));
    }
    let (mut draws, half, start) =
        (cache.draw(SKEW), options.requests.div_ceil(2 * PIPELINE), Instant::now());
    for pipeline in 0..2 * half {
        let due = Duration::from_secs_f64((pipeline * PIPELINE) as f64 / options.rate);
        std::thread::sleep(due.saturating_sub(start.elapsed()));
        let keys: Vec<usize> = draws.by_ref().take(PIPELINE).collect();
        for (client, random, missed) in &mut clients {
            *missed += read_through(client, cache, &keys, random) * usize::from(pipeline >= half);
        }
    }
    clients.iter().map(|(.., missed)| 100.0 * *missed as f64 / (half * PIPELINE) as f64).collect()
}

pub fn run(options: Options) -> Outcome {
    let (sides, maxmemory) = (options.servers.announce(1)?, options.megabytes << 20);
    println!("A cell has the misses in percent / the keys in the cache / resident MB.\n");
    println!("{}", head("data", &format!("keys | {}", cells(&sides, |(name, _)| name.clone()))));
    for content in &options.data {
        let cache = Cache::new(content, maxmemory as f64 / 1e6 * options.times);
        let limited = sides.iter().map(|(_, setup)| setup.clone().with("maxmemory", &maxmemory.to_string()));
        let servers: Vec<Server> =
            limited.map(|setup| setup.with("maxmemory-policy", "allkeys-lru").start()).collect();
        let figures =
            cells(misses(&servers, &cache, &options).into_iter().zip(&servers), |(misses, server)| {
                let (keys, megabytes) =
                    (ask(server, "DBSIZE").integer() as f64, anonymous(server) as f64 / 1e6);
                format!("**{}** / {} / {megabytes:.0}", figure(misses), thousands(keys))
            });
        println!("| {content} | {} | {figures} |", thousands(cache.keys() as f64));
    }
    Ok(())
}
