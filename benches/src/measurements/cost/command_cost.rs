//! How much CPU time does a command take on a core, without network and kernel?
//!
//! ```text
//!     cargo run --profile fast -p ringslot-benches -- command-cost [--elements N] [--commands N] [test ...]
//! ```
//!
//! One connection sends pipelines of 16 to one core: the commands of redis-benchmark with `-r 1000000 -d 64`, then some
//! on collections of `--elements` elements. The program prints nanoseconds of CPU time for each command. Run it
//! under callgrind or perf to find out where the time goes. `benches/run` measures the figures that count.

use commands::facts::NodeFacts;
use node::{ConnId, Core, Now, Random, Setup};
use std::process::ExitCode;
use std::sync::Arc;

const PIPELINE: usize = 16;
/// How many pipelines are written before they run.
const WRITTEN: usize = 64;
/// The number of names for random members and keys.
const NAMES: u64 = 1_000_000;

/// A test: the value that it needs, and the command. In the command, `#` stands for a random number of 12 digits, `@`
/// for one below the number of elements, and `$` for 64 bytes.
struct Test {
    name: &'static str,
    needs: Option<&'static str>,
    command: &'static str,
}

const fn test(name: &'static str, needs: Option<&'static str>, command: &'static str) -> Test {
    Test { name, needs, command }
}

const TESTS: &[Test] = &[
    test("ping", None, "PING"),
    test("set", None, "SET key:# $"),
    test("get", None, "GET key:#"),
    test("lpush", None, "LPUSH mylist $"),
    test("rpush", None, "RPUSH mylist $"),
    test("lpop", Some("RPUSH mylist $"), "LPOP mylist"),
    test("rpop", Some("RPUSH mylist $"), "RPOP mylist"),
    test("sadd", None, "SADD myset element:#"),
    test("hset", None, "HSET myhash element:# $"),
    test("spop", Some("SADD myset element:!"), "SPOP myset"),
    test("zadd", None, "ZADD myzset # element:#"),
    test("zpopmin", Some("ZADD myzset ! element:!"), "ZPOPMIN myzset"),
    test("lrange_100", Some("RPUSH mylist $"), "LRANGE mylist 0 99"),
    test(
        "mset",
        None,
        "MSET key:# $ key:# $ key:# $ key:# $ key:# $ key:# $ key:# $ key:# $ key:# $ key:# $",
    ),
    test("zrank", Some("ZADD bigzset ! member:!"), "ZRANK bigzset member:@"),
    test("zrange", Some("ZADD bigzset ! member:!"), "ZRANGE bigzset @ @"),
    test("hget", Some("HSET bighash member:! $"), "HGET bighash member:@"),
    test("sismember", Some("SADD bigset member:!"), "SISMEMBER bigset member:@"),
    test("xadd", Some("XADD bigstream * field $"), "XADD bigstream * field $"),
];

/// The CPU time of this thread in nanoseconds.
fn spent() -> u64 {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").expect("Linux tells it");
    text.split(' ').next().and_then(|first| first.parse().ok()).expect("it begins with a number")
}

struct Bench {
    core: Core,
    random: Random,
    now_us: u64,
    drawn: u64,
    elements: u64,
    written: u64,
}

impl Bench {
    fn new(elements: u64) -> Bench {
        let node = Arc::new(NodeFacts { cores: 1, ..NodeFacts::default() });
        let config = Arc::new(config::Config::default());
        let now_us = 1_700_000_000_000_000;
        let setup =
            Setup { core: 0, cores: 1, seed: 1, hash_seed: 7, config, node, routing: None, loads: false };
        let mut core = Core::new(setup, Now { unix_us: now_us });
        core.set_clock(runtime::clock::stopwatch());
        let address: Arc<str> = Arc::from("bench:1");
        core.handle_accepted(ConnId(1), Arc::clone(&address), address, true, None);
        Bench { core, random: Random::new(1), now_us, drawn: 0, elements, written: 0 }
    }

    /// Appends a command.
    fn write(&mut self, command: &str, out: &mut Vec<u8>) {
        let words = command.split(' ');
        out.extend_from_slice(format!("*{}\r\n", words.clone().count()).as_bytes());
        for word in words {
            let text = word
                .replace('#', &format!("{:012}", self.random.below(NAMES)))
                .replace('@', &self.random.below(self.elements).to_string())
                .replace('!', &(self.written * 7919 % self.elements).to_string())
                .replace('$', &"x".repeat(64));
            out.extend_from_slice(format!("${}\r\n{text}\r\n", text.len()).as_bytes());
        }
        self.written += 1;
    }

    /// Runs so many commands, and returns the nanoseconds of each if they are measured.
    fn run(&mut self, command: &str, count: u64, measured: bool) -> f64 {
        let (mut done, mut total) = (0, 0);
        while done < count {
            let pipelines: Vec<Vec<u8>> = (0..WRITTEN)
                .map(|_| {
                    let mut bytes = Vec::new();
                    (0..PIPELINE).for_each(|_| self.write(command, &mut bytes));
                    bytes
                })
                .collect();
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
        let before = spent();
        pipelines.iter().for_each(|bytes| self.turn(bytes));
        spent() - before
    }

    /// Runs a turn of the core as the server does.
    fn turn(&mut self, bytes: &[u8]) {
        self.now_us += 20;
        self.core.begin_turn(Now { unix_us: self.now_us });
        self.core.handle_received(ConnId(1), bytes);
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

pub fn run(options: Options) -> ExitCode {
    let Options { elements, commands, tests: wanted } = options;
    let mut bench = Bench::new(elements);
    let mut there = Vec::new();
    for test in TESTS.iter().filter(|test| wanted.is_empty() || wanted.iter().any(|name| name == test.name)) {
        if let Some(needed) = test.needs.filter(|needed| !there.contains(needed)) {
            bench.written = 0;
            bench.run(needed, elements, false);
            there.push(needed);
        }
        println!("{:<12}{:8.0} ns", test.name, bench.run(test.command, commands, true));
    }
    ExitCode::SUCCESS
}
