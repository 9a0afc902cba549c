//! How many writes a second do 50 clients get that wait for each reply, with each fsync policy of the AOF?
//!
//! The files lie in the temporary directory, so `TMPDIR` chooses the disk.

use crate::numbers::median;
use crate::clients::open_loop::{capacity, Requests, CAPACITY};
use crate::options::positive;
use ringslot_tests::program::Program;
use ringslot_tests::random::Random;
use ringslot_tests::replicas::server;
use ringslot_tests::reply::encode;
use std::process::ExitCode;

const KEYS: usize = 100_000;
const VALUE: &[u8] = &[b'x'; 64];

struct Writes;

impl Requests for Writes {
    fn request(&self, number: u64) -> (Vec<u8>, usize) {
        let key = format!("key:{}", Random::new(number).below(KEYS));
        (encode(&[b"SET", key.as_bytes(), VALUE]), b"+OK\r\n".len())
    }
}

/// Writes a second with each fsync policy of the AOF
#[derive(clap::Args)]
pub struct Options {
    /// How often to measure
    #[arg(long, default_value_t = 5, value_parser = positive)]
    rounds: usize,
    /// Data cores of Ringslot
    #[arg(long, default_value_t = 1, value_parser = positive)]
    cores: usize,
}

pub fn run(options: Options) -> ExitCode {
    let Options { rounds, cores } = options;
    println!("| appendfsync | Ringslot, writes/s | Redis, writes/s | ratio |\n|---|---:|---:|---:|");
    for (policy, replies_wait) in
        [(None, true), (Some("everysec"), true), (Some("everysec"), false), (Some("always"), true)]
    {
        let directives =
            policy.map_or(Vec::new(), |policy| vec![("appendonly", "yes"), ("appendfsync", policy)]);
        let mut ours = directives.clone();
        ours.extend((!replies_wait).then_some(("aof-write-before-reply", "no")));
        let measure = |(program, directives)| {
            let server = server(program, cores, directives);
            capacity(server.port(), &Writes, CAPACITY)
        };
        let rates: Vec<_> = (0..rounds)
            .map(|_| [(Program::subject(), &ours[..]), (Program::reference(), &directives)].map(measure))
            .collect();
        println!(
            "| {}{} | {:.0} | {:.0} | **{:.2}** |",
            policy.unwrap_or("none"),
            if replies_wait { "" } else { ", aof-write-before-reply no" },
            median(rates.iter().map(|[ours, _]| *ours)),
            median(rates.iter().map(|[_, theirs]| *theirs)),
            median(rates.iter().map(|[ours, theirs]| ours / theirs)),
        );
    }
    ExitCode::SUCCESS
}
