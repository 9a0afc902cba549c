//! How long does a server with many small keys take to start?

use crate::Outcome;
use crate::machine::cpu_seconds;
use crate::options::positive;
use crate::programs::Choice;
use crate::rounds::medians;
use crate::servers::{PATIENCE, ask, setup};
use crate::table::{head, thousands};
use ringslot_tests::random::Random;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Stopped};
use ringslot_tests::wait;
use std::cell::Cell;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::time::Instant;

/// The time that a node with many small keys takes to start
///
/// The program writes an RDB file of strings, with keys of 16 bytes and values of 32. Each server loads it and saves a snapshot
/// of its own, from which it then starts, in turn with the others. A start ends when the server answers DBSIZE. The table has
/// medians. The files are in the page cache, so the speed of the disk does not matter.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    servers: Choice,
    /// Number of keys
    #[arg(long, default_value_t = 20_000_000, value_parser = positive)]
    keys: usize,
    /// How often to measure
    #[arg(long, default_value_t = 3, value_parser = positive)]
    rounds: usize,
    /// Data cores of Ringslot; 0 is its default
    #[arg(long, default_value_t = 0)]
    cores: usize,
}

/// Writes an RDB file with so many strings, of random hexadecimal digits.
fn write_snapshot(path: &Path, keys: usize) -> std::io::Result<()> {
    let (mut file, mut random) = (BufWriter::new(File::create(path)?), Random::new(1));
    file.write_all(&[&b"REDIS0010\xfe\x00\xfb\x80"[..], &(keys as u32).to_be_bytes(), b"\x00"].concat())?;
    for number in 0..keys {
        write!(file, "\x00\x10key:{number:012}\x20{:016x}{:016x}", random.next_u64(), random.next_u64())?;
    }
    // A checksum of zero means that there is none.
    file.write_all(b"\xff\0\0\0\0\0\0\0\0")?;
    file.flush()
}

/// Starts a server, and returns it when all its keys are there.
fn load(stopped: Stopped, keys: usize) -> Server {
    let server = stopped.start_loading();
    let size = wait::until(PATIENCE, || Some(ask(&server, "DBSIZE")).filter(|reply| !reply.is_error()));
    assert_eq!(size, Some(Value::Integer(keys as i64)), "the server has not loaded its keys");
    server
}

pub fn run(options: Options) -> Outcome {
    let (sides, keys) = (options.servers.sides()?, options.keys);
    let ours = ["native", "rdb"].map(|format| {
        let setup = setup(&sides[0].program, options.cores).with("snapshot-format", format);
        (format!("Ringslot, `snapshot-format {format}`"), setup)
    });
    let theirs = sides[1..].iter().map(|side| (side.name.clone(), setup(&side.program, 1)));
    let (mut rows, mut nodes) = (Vec::new(), Vec::new());
    for (name, setup) in ours.into_iter().chain(theirs) {
        let empty = setup.start().crash();
        let file = empty.dir().join("dump.rdb");
        write_snapshot(&file, keys).expect("the disk has room");
        let server = load(empty, keys);
        ask(&server, "SAVE").ok();
        let megabytes = file.metadata().expect("the server has saved it").len() / 1_000_000;
        rows.push(format!("{name} | {} MB", thousands(megabytes as f64)));
        nodes.push(Cell::new(Some(server.crash())));
    }
    let results = medians(&nodes, options.rounds, |node| {
        let start = Instant::now();
        let server = load(node.take().expect("each round puts it back"), keys);
        let figures = [start.elapsed().as_secs_f64(), cpu_seconds(server.pid())];
        node.set(Some(server.crash()));
        figures
    });
    println!("{}", head("server", "file | seconds | CPU seconds"));
    for (row, [seconds, cpu]) in rows.iter().zip(results) {
        println!("| {row} | {seconds:.2} | {cpu:.2} |");
    }
    Ok(())
}
