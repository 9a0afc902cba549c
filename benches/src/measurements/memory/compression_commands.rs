//! What does compression cost each kind of command in a full cache?

use crate::Outcome;
use crate::clients::cache::Connection;
use crate::footprint::Loaded;
use crate::machine::{Placement, pinned};
use crate::options::{decimal, positive};
use crate::programs::WithCompression;
use crate::rounds::{in_turns, median};
use crate::servers::{connect, cpu_us_of};
use crate::table::{cells, figure, head, thousands};
use commands::write_command;
use ringslot_tests::process::{freeze, thaw};
use ringslot_tests::random::Random;
use ringslot_tests::server::{Server, Setup};
use std::time::{Duration, Instant};
use workloads::realistic::{Command, DataSet};

const MAXMEMORY: usize = 64 << 20;
const IMAGE: usize = 8_000;
const CLIENTS: usize = 16;
/// The servers of so many rows wait together until they have compressed their values.
const TOGETHER: usize = 5;
/// The place of the compressing server among all.
const COMPRESSING: usize = 1;

/// Requests a second of single commands that saturate a full cache, with compression and without
///
/// Each row has fresh servers with 64 MB and volatile-lru. They get the row's keys, and time to compress them. Then images with an expiry
/// fill them, so that none of the row's keys is evicted. 16 clients send pipelines, and all keys are equally likely, which is the worst
/// case. The servers have one processor, and the clients another. A cell is the median of the rounds. The ratio is the rate with compression
/// over that without, within a round.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    servers: WithCompression,
    /// Only the rows whose names begin with one of these texts
    #[arg(long, value_name = "TEXTS", value_delimiter = ',')]
    only: Vec<String>,
    /// Seconds between writing the keys and filling the servers
    #[arg(long, default_value_t = 20)]
    wait: u64,
    /// Seconds of each load before its rounds
    #[arg(long, default_value_t = 1.0, value_parser = decimal)]
    warm_up: f64,
    /// Seconds of each round
    #[arg(long, default_value_t = 1.0, value_parser = decimal)]
    seconds: f64,
    /// How often to measure
    #[arg(long, default_value_t = 5, value_parser = positive)]
    rounds: usize,
}

/// A kind of request, and its keys. In the commands, `KEY` stands for a key, `<N` for a random number below N, and `N*WORDS` for
/// so many repetitions of words that `+` joins. `textN` is a text of N bytes.
struct Row {
    name: &'static str,
    keys: usize,
    pipeline: usize,
    /// The commands that make a key, and those of a request.
    fill: &'static str,
    request: &'static str,
}

const fn row(
    name: &'static str,
    keys: usize,
    pipeline: usize,
    fill: &'static str,
    request: &'static str,
) -> Row {
    Row { name, keys, pipeline, fill, request }
}

const PAGE: &str = "SET KEY text100000";
const BITMAP: &str = "BITFIELD KEY 2000*SET+u8+<999990+1";
const HASH: &str = "HSET KEY 400*<100+<100000";
const FEED: &str = "RPUSH KEY 50*text150";

const ROWS: [Row; 17] = [
    row("GET of 400 bytes", 50_000, 16, "SET KEY text400", "GET KEY"),
    row("SET of 400 bytes", 50_000, 16, "SET KEY text400", "SET KEY text400"),
    row("GET of 100 KB", 200, 2, PAGE, "GET KEY"),
    row("SET of 100 KB", 200, 2, PAGE, PAGE),
    row("GETBIT in 125 KB", 100, 16, BITMAP, "GETBIT KEY <1000000"),
    row("SETBIT in 125 KB", 100, 16, BITMAP, "SETBIT KEY <1000000 <2"),
    row("APPEND to 100 KB", 100, 16, PAGE, "APPEND KEY <10"),
    row("GETRANGE of 100 bytes", 200, 16, PAGE, "GETRANGE KEY 5000 5099"),
    row("PFADD, dense", 500, 16, "PFADD KEY 5000*<1000000000", "PFADD KEY <1000000000"),
    row("HGET of 100 fields", 10_000, 16, HASH, "HGET KEY <100"),
    row("HINCRBY of 100 fields", 10_000, 16, HASH, "HINCRBY KEY <100 1"),
    row("LPUSH and LTRIM to 50 items", 2_000, 16, FEED, "LPUSH KEY text150; LTRIM KEY 0 49"),
    row("LRANGE 0 9", 2_000, 16, FEED, "LRANGE KEY 0 9"),
    row(
        "XADD with MAXLEN 100",
        1_000,
        16,
        "100*XADD+KEY+*+event+text100+;",
        "XADD KEY MAXLEN 100 * event text100",
    ),
    row(
        "a rate limiter on a sorted set",
        5_000,
        16,
        "ZADD KEY 50*<1000000000+text40",
        "ZADD KEY <1000000000 text40; ZREMRANGEBYRANK KEY 0 -51; ZCARD KEY",
    ),
    row("LREM through 80,000 items", 3, 1, "80000*RPUSH+KEY+text80+;", "LREM KEY 1 text80"),
    row("RPUSH and LPOP", 3, 16, "20000*RPUSH+KEY+text300+;", "RPUSH KEY text300; LPOP KEY"),
];

/// Makes commands from the texts of a [`Row`].
struct Maker {
    sessions: Vec<Vec<u8>>,
    random: Random,
}

impl Maker {
    fn new() -> Maker {
        let sets = DataSet::named("express").expect("there is such a data set").items(1).flatten();
        Maker {
            sessions: sets.take(100_000).map(|mut set| set.swap_remove(2)).collect(),
            random: Random::new(1),
        }
    }

    fn word(&mut self, word: &str, key: usize) -> Vec<u8> {
        let number = |prefix| word.strip_prefix(prefix).map(|number: &str| number.parse().expect("a number"));
        if let Some(below) = number("<") {
            return self.random.below(below).to_string().into();
        }
        let Some(len) = number("text") else { return word.replace("KEY", &format!("key:{key}")).into() };
        let mut text = format!("{:x}", self.random.next_u64() >> 24).into_bytes();
        while text.len() < len {
            text.extend_from_slice(self.random.pick::<Vec<u8>>(&self.sessions));
        }
        text.truncate(len);
        text
    }

    fn commands(&mut self, text: &str, key: usize) -> Vec<Command> {
        let repeated =
            |part: &str| match part.split_once('*').and_then(|(n, words)| Some((n.parse().ok()?, words))) {
                Some((times, words)) => format!("{} ", words.replace('+', " ")).repeat(times),
                None => format!("{part} "),
            };
        let all: String = text.split(' ').map(repeated).collect();
        let lines = all.split(';').filter(|line| !line.trim().is_empty());
        lines.map(|line| line.split_whitespace().map(|word| self.word(word, key)).collect()).collect()
    }

    /// Returns encoded pipelines that use each key several times, and the number of replies to one.
    fn pipelines(&mut self, row: &Row) -> (Vec<Vec<u8>>, usize) {
        let mut pipeline = || {
            let mut bytes = Vec::new();
            for _ in 0..row.pipeline {
                let key = self.random.below(row.keys);
                self.commands(row.request, key).iter().for_each(|command| write_command(&mut bytes, command));
            }
            bytes
        };
        let count = (4 * row.keys / row.pipeline).max(400);
        ((0..count).map(|_| pipeline()).collect(), row.pipeline * row.request.split(';').count())
    }
}

/// Writes values that do not shrink and may be evicted, more than a server holds.
fn fill_up(server: &Server) {
    let (mut client, mut random) = (connect(server), Random::new(2));
    for number in 0..MAXMEMORY / IMAGE {
        let image: Vec<u8> = (0..IMAGE / 8).flat_map(|_| random.next_u64().to_le_bytes()).collect();
        client.call(&[&b"SET"[..], format!("image:{number}").as_bytes(), &image, b"EX", b"3600"]).ok();
    }
}

/// Lets a stopped server run under a load for some time. Returns its requests a second, and its CPU time for one in microseconds.
fn round(server: &Server, row: &Row, (pipelines, replies): &(Vec<Vec<u8>>, usize), seconds: f64) -> [f64; 2] {
    thaw(server.pid());
    let mut clients: Vec<_> = (0..CLIENTS).map(|_| Connection::open(server.port())).collect();
    let (mut next, start) = (pipelines.iter().cycle(), Instant::now());
    let (cpu_us, requests) = cpu_us_of(server, || {
        clients.iter_mut().zip(&mut next).for_each(|(client, pipeline)| client.send(pipeline));
        let (mut requests, mut is_over) = (0.0, false);
        while !is_over {
            is_over = start.elapsed().as_secs_f64() >= seconds;
            for (client, pipeline) in clients.iter_mut().zip(&mut next) {
                client.receive(*replies, |reply| assert!(reply[0] != b'-', "{}", reply.escape_ascii()));
                requests += row.pipeline as f64;
                if !is_over {
                    client.send(pipeline);
                }
            }
        }
        requests
    });
    let rate = requests / start.elapsed().as_secs_f64();
    freeze(server.pid());
    [rate, cpu_us / requests]
}

/// Returns the cells of a row.
fn measure(servers: &[Server], row: &Row, maker: &mut Maker, options: &Options) -> String {
    let load = maker.pipelines(row);
    servers.iter().for_each(|server| _ = round(server, row, &load, options.warm_up));
    let results = in_turns(servers, options.rounds, |server| round(server, row, &load, options.seconds));
    let figures = cells(&results, |rounds| {
        let [rate, cpu_us] = [0, 1].map(|at| median(rounds.iter().map(|round| round[at])));
        format!("{} / {}", thousands(rate), figure(cpu_us))
    });
    let ratios = results[COMPRESSING].iter().zip(&results[0]).map(|(with, without)| with[0] / without[0]);
    format!("{figures} | {:.2}", median(ratios))
}

pub fn run(options: Options) -> Outcome {
    let (placement, sides, mut maker) = (Placement::one_each()?, options.servers.announce(1)?, Maker::new());
    let is_wanted =
        |row: &&Row| options.only.is_empty() || options.only.iter().any(|text| row.name.starts_with(text));
    let rows: Vec<&Row> = ROWS.iter().filter(is_wanted).collect();
    if rows.is_empty() {
        return Err("The name of no row begins with such a text.".into());
    }
    let limited = |(_, setup): &(String, Setup)| {
        setup.clone().with("maxmemory", &MAXMEMORY.to_string()).with("maxmemory-policy", "volatile-lru")
    };
    let setups: Vec<Setup> = sides.iter().map(limited).collect();
    println!("A cell has requests a second / CPU time of a request in µs.\n");
    println!("{}", head("request", &format!("{} | rate", cells(&sides, |(name, _)| name.clone()))));
    for rows in rows.chunks(TOGETHER) {
        let load = |row: &&Row| {
            let commands: Vec<Command> =
                (0..row.keys).flat_map(|key| maker.commands(row.fill, key)).collect();
            pinned(&placement.server, || Loaded::new(setups.iter(), commands.into_iter()))
        };
        let all: Vec<Loaded> = rows.iter().map(load).collect();
        std::thread::sleep(Duration::from_secs(options.wait));
        for server in all.iter().flat_map(Loaded::servers) {
            fill_up(server);
            freeze(server.pid());
        }
        for (row, loaded) in rows.iter().zip(all) {
            let figures =
                pinned(&placement.generators, || measure(loaded.servers(), row, &mut maker, &options));
            println!("| {} | {figures} |", row.name);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_repeated_and_filled_in() {
        let mut maker = Maker { sessions: vec![b"abc".to_vec()], random: Random::new(1) };
        let commands = maker.commands("2*XADD+KEY+*+<1+text30+; DEL KEY", 7);
        assert_eq!(commands.iter().map(Vec::len).collect::<Vec<_>>(), [5, 5, 2]);
        assert_eq!(commands[1][..4], [&b"XADD"[..], b"key:7", b"*", b"0"]);
        assert_eq!(commands[1][4].len(), 30);
    }
}
