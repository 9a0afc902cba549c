//! The second half of the test: ordinary clients run against Valkey and the subject, at the same `maxmemory`.
//!
//! What Valkey serves within the subject's formula for resident memory, and without losing half of its keys, the subject has to serve
//! within that formula, too.

use std::fmt;
use std::thread;

use super::habits::{Habit, Talk};
use super::{MB, Options, Outcome, Report, caught, promised_bytes};
use crate::active_cores::{self, await_active};
use crate::client::Client;
use crate::process;
use crate::program::Program;
use crate::random::Random;
use crate::reply::{Value, encode};
use crate::server::{Server, Setup};

const LIMITS: [u64; 2] = [128 * MB, 1024 * MB];
/// The numbers of clients, each with the hundredths of `maxmemory` that they move together.
const CROWDS: [(usize, u64); 4] = [(1, 25), (8, 42), (40, 12), (100, 100)];
/// The bytes of a value of the cache, and how many are written or looked up at a time.
const VALUE_BYTES: usize = 20_000;
const AT_A_TIME: usize = 50;
/// A part has one of these cells for so many calls.
const CALLS_A_CELL: usize = 4;

/// One habit of a crowd of clients, on one kind of node.
#[derive(Clone, Copy)]
struct Cell {
    habit: Habit,
    clients: usize,
    /// What each client moves.
    bytes: usize,
    maxmemory: u64,
    /// Whether the node is a full cache. Otherwise it has `noeviction`, and is a quarter full.
    is_cache: bool,
}

/// How a server has served a cell.
struct Served {
    peak: u64,
    /// The part of the cache's keys that is left.
    kept: f64,
}

impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Cell { habit, clients, bytes, maxmemory, is_cache } = self;
        let node = if *is_cache { "a full cache" } else { "noeviction" };
        write!(f, "{habit} | {clients} x {} KB | {node} of {} MB", bytes / 1000, maxmemory / MB)
    }
}

impl fmt::Display for Served {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "peak {} MB, {:.0} % of the keys", self.peak / MB, self.kept * 100.0)
    }
}

/// Runs the chosen cells, and prints each failure at once.
pub fn run(options: &Options) -> Report {
    let mut report = Report::default();
    for cell in choose(options) {
        let line = format!("{cell} | cores {}", options.cores);
        match caught(|| cell.compare(options.cores)) {
            Ok(figures) if options.is_verbose => println!("passed {line} | {figures}"),
            Ok(_) => {}
            Err(why) => {
                println!("FAILED {line} | {why}");
                report.failures.push(format!("{line} | {why}"));
            }
        }
        report.cells += 1;
    }
    report
}

fn choose(options: &Options) -> Vec<Cell> {
    let is_wanted = |habit: &Habit| options.wants_all() || options.habits.contains(habit);
    // A part has to be quick.
    let limits = &LIMITS[..if options.part.is_some() { 1 } else { LIMITS.len() }];
    let mut cells = Vec::new();
    for habit in Habit::ALL.into_iter().filter(is_wanted) {
        for (&maxmemory, (clients, hundredths)) in
            limits.iter().flat_map(|limit| CROWDS.map(|it| (limit, it)))
        {
            let bytes = (maxmemory * hundredths / 100) as usize / clients;
            cells.extend([true, false].map(|is_cache| Cell { habit, clients, bytes, maxmemory, is_cache }));
        }
    }
    let mut random = Random::new(options.seed);
    while options.part.is_some_and(|part| cells.len() > part.div_ceil(CALLS_A_CELL)) {
        cells.remove(random.below(cells.len()));
    }
    cells
}

impl Cell {
    /// Returns the figures of both servers. Fails if Valkey serves the cell well, and the subject does not.
    fn compare(&self, cores: usize) -> Outcome<String> {
        let talks: Vec<Talk> = (0..self.clients).map(|client| self.habit.talk(client, self.bytes)).collect();
        let promised = promised_bytes(self.maxmemory, cores);
        let valkey = match self.serve(&self.start(Setup::of(&Program::peer("valkey"))), &talks) {
            Ok(served) if served.peak <= promised && served.kept >= 0.5 => served,
            Ok(served) => return Ok(format!("too much for Valkey: {served}")),
            Err(why) => return Ok(format!("too much for Valkey: {why}")),
        };
        let server = self.start(Setup::subject(cores).with(active_cores::ALL.0, active_cores::ALL.1));
        await_active(&mut server.client(), cores as u64);
        let own = self.serve(&server, &talks).map_err(|why| format!("{why}. Valkey: {valkey}"))?;
        let figures = format!("{own}. Valkey: {valkey}");
        match () {
            // The largest command or reply comes on top of the formula.
            () if own.peak > promised + self.bytes as u64 => Err(format!("PEAK: {figures}")),
            // The manual allows a cache to evict a quarter for buffers.
            () if own.kept < valkey.kept - 0.25 => Err(format!("EVICTED: {figures}")),
            () => Ok(figures),
        }
    }

    /// Only keys with a TTL are evicted, so that those stay which the clients read.
    fn start(&self, setup: Setup) -> Server {
        let policy = if self.is_cache { "volatile-lru" } else { "noeviction" };
        setup.with("maxmemory", &self.maxmemory.to_string()).with("maxmemory-policy", policy).start()
    }

    fn serve(&self, server: &Server, talks: &[Talk]) -> Outcome<Served> {
        let mut control = server.client();
        for command in self.habit.preparation(self.clients, self.bytes) {
            call_all(&mut control, &[command])?;
        }
        let keys = self.maxmemory as usize / VALUE_BYTES / if self.is_cache { 1 } else { 4 };
        let (keys, value): (Vec<_>, _) =
            ((0..keys).map(|key| format!("cache:{key}")).collect(), "v".repeat(VALUE_BYTES));
        for keys in keys.chunks(AT_A_TIME) {
            let sets: Vec<_> = keys.iter().map(|key| encode(&["SET", key, &value, "EX", "3600"])).collect();
            call_all(&mut control, &sets)?;
        }
        let before = count(&mut control, &keys);
        process::reset_peak_resident_bytes(server.pid());
        let port = server.port();
        thread::scope(|scope| {
            let clients: Vec<_> = talks.iter().map(|talk| scope.spawn(move || talk.hold(port))).collect();
            clients.into_iter().try_for_each(|client| client.join().expect("a talk does not panic"))
        })?;
        let kept = count(&mut control, &keys) as f64 / before.max(1) as f64;
        Ok(Served { peak: process::peak_resident_bytes(server.pid()), kept })
    }
}

/// Sends encoded commands, and fails if one gets an error.
fn call_all(client: &mut Client, commands: &[Vec<u8>]) -> Outcome {
    client.send_raw(&commands.concat()).map_err(|error| format!("CLOSED: {error}"))?;
    commands.iter().try_for_each(|_| match client.try_read().map_err(|error| format!("CLOSED: {error}"))? {
        Value::Error(error) => Err(format!("REFUSED: {error}")),
        _ => Ok(()),
    })
}

/// Returns how many of the keys exist.
fn count(client: &mut Client, keys: &[String]) -> i64 {
    let exists = |keys: &[String]| client.call(&[&["EXISTS".to_owned()], keys].concat()).integer();
    keys.chunks(AT_A_TIME * 10).map(exists).sum()
}
