//! How much CPU time does a command take on a core, without network and kernel?
//!
//! One connection sends pipelines of 16 to one core: the commands of redis-benchmark with `-r 1000000 -d 64`, then some
//! on collections of `--elements` elements. The program prints nanoseconds of CPU time for each command. Run it
//! under callgrind or perf to find out where the time goes. `compare` measures the figures that count.

use crate::Outcome;
use crate::alone::{self, CLIENT, START_US, processor_time};
use fastrand::Rng;
use node::{Core, Now};
use ringslot_tests::reply::encode;
use std::collections::HashSet;

const PIPELINE: usize = 16;
/// How many pipelines are written before they run.
const WRITTEN: usize = 64;
/// The number of names for random members and keys.
const NAMES: u64 = 1_000_000;

/// The tests: the name, the command that adds an element to the value that the test needs, and the command that is measured.
/// `#` stands for a random number of 12 digits, `@` for one below the number of elements, `!` for the next element, and `$` for
/// 64 bytes.
const TESTS: &[(&str, &str, &str)] = &[
    ("ping", "", "PING"),
    ("set", "", "SET key:# $"),
    ("get", "", "GET key:#"),
    ("lpush", "", "LPUSH mylist $"),
    ("rpush", "", "RPUSH mylist $"),
    ("lpop", "RPUSH mylist $", "LPOP mylist"),
    ("rpop", "RPUSH mylist $", "RPOP mylist"),
    ("sadd", "", "SADD myset element:#"),
    ("hset", "", "HSET myhash element:# $"),
    ("spop", "SADD myset element:!", "SPOP myset"),
    ("zadd", "", "ZADD myzset # element:#"),
    ("zpopmin", "ZADD myzset ! element:!", "ZPOPMIN myzset"),
    ("lrange_100", "RPUSH mylist $", "LRANGE mylist 0 99"),
    ("mset", "", "MSET key:# $ key:# $ key:# $ key:# $ key:# $ key:# $ key:# $ key:# $ key:# $ key:# $"),
    ("zrank", "ZADD bigzset ! member:!", "ZRANK bigzset member:@"),
    ("zrange", "ZADD bigzset ! member:!", "ZRANGE bigzset @ @"),
    ("hget", "HSET bighash member:! $", "HGET bighash member:@"),
    ("sismember", "SADD bigset member:!", "SISMEMBER bigset member:@"),
    ("xadd", "XADD bigstream * field $", "XADD bigstream * field $"),
];

struct Bench {
    core: Core,
    random: Rng,
    now_us: u64,
    drawn: u64,
    elements: u64,
    written: u64,
}

impl Bench {
    fn new(elements: u64) -> Bench {
        let mut core = alone::core();
        core.set_clock(runtime::clock::stopwatch());
        Bench { core, random: Rng::with_seed(1), now_us: START_US, drawn: 0, elements, written: 0 }
    }

    /// Returns the next command.
    fn write(&mut self, command: &str) -> Vec<u8> {
        let word = |word: &str| {
            word.replace('#', &format!("{:012}", self.random.u64(..NAMES)))
                .replace('@', &self.random.u64(..self.elements).to_string())
                .replace('!', &(self.written * 7919 % self.elements).to_string())
                .replace('$', &"x".repeat(64))
        };
        let words: Vec<String> = command.split(' ').map(word).collect();
        self.written += 1;
        encode(&words)
    }

    /// Runs so many commands, and returns the nanoseconds of each if they are measured.
    fn run(&mut self, command: &str, count: u64, measured: bool) -> f64 {
        let (mut done, mut total) = (0, 0);
        while done < count {
            let pipeline = |_| (0..PIPELINE).flat_map(|_| self.write(command)).collect();
            let pipelines: Vec<Vec<u8>> = (0..WRITTEN).map(pipeline).collect();
            total += match measured {
                true => self.measure(&pipelines),
                false => pipelines.iter().map(|bytes| self.turn(bytes)).count() as u64,
            };
            done += (WRITTEN * PIPELINE) as u64;
        }
        total as f64 / done as f64
    }

    /// Runs these pipelines and returns the nanoseconds of all. A function of its own for callgrind's `--toggle-collect`.
    #[inline(never)]
    fn measure(&mut self, pipelines: &[Vec<u8>]) -> u64 {
        let before = processor_time();
        pipelines.iter().for_each(|bytes| self.turn(bytes));
        (processor_time() - before).as_nanos() as u64
    }

    /// Runs a turn of the core as the server does.
    fn turn(&mut self, bytes: &[u8]) {
        self.now_us += 20;
        self.core.begin_turn(Now { unix_us: self.now_us });
        self.core.handle_received(CLIENT, bytes);
        while self.core.run_runnable() {}
        self.core.seal(|| {
            self.drawn += 1;
            self.drawn
        });
        while let Some((conn, replies, _)) = self.core.poll_send() {
            let (buffer, _) = replies.into_parts();
            assert_ne!(buffer.first(), Some(&b'-'), "an error");
            self.core.handle_sent(conn, Some(buffer));
        }
        while self.core.poll_output().is_some() {}
        while self.core.poll_control().is_some() {}
    }
}

/// CPU time of a command on a core, without network and kernel
#[derive(clap::Args)]
pub struct Options {
    /// Elements of each collection
    #[arg(long, default_value_t = 1_000_000)]
    elements: u64,
    /// Commands of each test
    #[arg(long, default_value_t = 1_000_000)]
    commands: u64,
    /// The tests to run; all by default
    tests: Vec<String>,
}

pub fn run(options: Options) -> Outcome {
    let Options { elements, commands, tests: wanted } = options;
    let mut bench = Bench::new(elements);
    let mut there = HashSet::from([""]);
    for (name, adding, command) in TESTS {
        if wanted.is_empty() || wanted.contains(&name.to_string()) {
            if there.insert(adding) {
                bench.written = 0;
                bench.run(adding, elements, false);
            }
            println!("{name:<12}{:8.0} ns", bench.run(command, commands, true));
        }
    }
    Ok(())
}
