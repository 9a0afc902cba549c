//! How many writes a second do 50 clients get that wait for each reply, with each fsync policy of the AOF?

use crate::clients::open_loop::{CAPACITY, Requests, capacity};
use crate::options::positive;
use crate::rounds::median;
use crate::servers::{setup, with_aof};
use crate::{Outcome, programs};
use ringslot_tests::random::Random;
use ringslot_tests::reply::encode;
use ringslot_tests::server::Setup;

const KEYS: usize = 100_000;
const VALUE: &[u8] = &[b'x'; 64];

/// SETs of random keys.
pub struct Writes;

impl Requests for Writes {
    fn request(&self, number: u64) -> (Vec<u8>, &[u8]) {
        let key = format!("key:{}", Random::new(number).below(KEYS));
        (encode(&[b"SET", key.as_bytes(), VALUE]), b"+OK\r\n")
    }
}

/// Writes a second with each fsync policy of the AOF
///
/// The files lie in the temporary directory, so `TMPDIR` chooses the disk.
#[derive(clap::Args)]
pub struct Options {
    /// How often to measure
    #[arg(long, default_value_t = 5, value_parser = positive)]
    rounds: usize,
    /// Data cores of Ringslot
    #[arg(long, default_value_t = 1, value_parser = positive)]
    cores: usize,
}

pub fn run(options: Options) -> Outcome {
    let Options { rounds, cores } = options;
    let programs = [programs::ringslot()?, programs::reference()?];
    println!("| appendfsync | Ringslot, writes/s | Redis, writes/s | ratio |\n|---|---:|---:|---:|");
    for (policy, replies_wait) in
        [(None, true), (Some("everysec"), true), (Some("everysec"), false), (Some("always"), true)]
    {
        let mut setups = programs.each_ref().map(|program| with_aof(setup(program, cores), policy));
        if !replies_wait {
            setups[0] = setups[0].clone().with("aof-write-before-reply", "no");
        }
        let measure = |setup: Setup| capacity(setup.start().port(), &Writes, CAPACITY);
        let rates: Vec<_> = (0..rounds).map(|_| setups.clone().map(measure)).collect();
        println!(
            "| {}{} | {:.0} | {:.0} | **{:.2}** |",
            policy.unwrap_or("none"),
            if replies_wait { "" } else { ", aof-write-before-reply no" },
            median(rates.iter().map(|[ours, _]| *ours)),
            median(rates.iter().map(|[_, theirs]| *theirs)),
            median(rates.iter().map(|[ours, theirs]| ours / theirs)),
        );
    }
    Ok(())
}
