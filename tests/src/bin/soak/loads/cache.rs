//! A cache that fills all the memory that the other loads leave.
//!
//! A value begins with the time at which its key expires, and the rest follows from the key. So each hit shows whether
//! it is the right value, and whether it is served too late.

use std::sync::Mutex;
use std::time::{Duration, Instant, SystemTime};

use ringslot_tests::random::Random;
use ringslot_tests::reply::Value;
use ringslot_tests::router::{Request, command};

use super::filler;
use crate::loads::routing::LoadRouter;
use crate::soak::{Outcome, Soak, Tally, lock};

pub const DB: u16 = 0;
pub const PREFIX: &str = "cache:";
const AVERAGE_BYTES: usize = 2000;
const LONGEST_TTL_MS: usize = 300_000;
/// So many batches write as many bytes as the data has.
const BATCHES: usize = 1500;
const PAUSE: Duration = Duration::from_millis(100);
/// A node reads its clock once in a turn, which may be long on a busy machine.
const LATE_MS: u64 = 10_000;

fn now_ms() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().expect("it is after 1970").as_millis() as u64
}

/// Returns the number of a key. There are several times as many as have room.
fn any_key(soak: &Soak, random: &mut Random) -> u64 {
    random.below(4 * soak.bytes() / AVERAGE_BYTES) as u64
}

fn content(key: u64) -> Vec<u8> {
    filler(key, Random::new(!key).below(2 * AVERAGE_BYTES))
}

/// Writes values of about so many bytes together.
fn write(soak: &Soak, router: &mut LoadRouter, random: &mut Random, bytes: usize) -> Outcome {
    let set = |_| {
        let key = any_key(soak, random);
        let longest = if random.one_in(8) { 2000 } else { LONGEST_TTL_MS };
        let expiry = now_ms() + 100 + random.below(longest) as u64;
        let mut args = command(&["SET", &format!("{PREFIX}{key}"), "", "PXAT", &expiry.to_string()]);
        args[2] = [&expiry.to_be_bytes()[..], &content(key)].concat();
        Request::of(args)
    };
    router.insist(&(0..bytes.div_ceil(AVERAGE_BYTES)).map(set).collect::<Vec<_>>()).map(drop)
}

/// Writes a twentieth of the size of the data.
pub fn flood(soak: &Soak, router: &mut LoadRouter, random: &mut Random) -> Outcome {
    (0..(soak.bytes() / 20) >> 19).try_for_each(|_| write(soak, router, random, 1 << 19))
}

/// Fills the memory that the stock leaves.
pub fn fill(soak: &Soak) -> Outcome {
    let (mut router, mut random) = (LoadRouter::new(soak, DB), Random::new(soak.options.seed));
    (0..15).try_for_each(|_| flood(soak, &mut router, &mut random))
}

pub fn work(soak: &Soak, tally: &Mutex<Tally>) -> Outcome {
    let (mut router, mut random) = (LoadRouter::new(soak, DB), Random::new(!soak.options.seed));
    lock(tally).awaits = "the replies to a batch of SET and GET".into();
    while soak.goes_on() {
        let (start, start_ms) = (Instant::now(), now_ms());
        let bytes = (soak.bytes() / BATCHES).min(1 << 20);
        write(soak, &mut router, &mut random, bytes)?;
        let keys: Vec<u64> = (0..bytes / AVERAGE_BYTES).map(|_| any_key(soak, &mut random)).collect();
        let reads: Vec<_> =
            keys.iter().map(|key| Request::of(command(&["GET", &format!("{PREFIX}{key}")]))).collect();
        for (&key, reply) in keys.iter().zip(router.insist(&reads)?) {
            let Value::Bulk(value) = reply else { continue };
            match value.split_first_chunk().filter(|(_, rest)| **rest == content(key)) {
                None => return Err(format!("{PREFIX}{key} has a value that was never written to it")),
                Some((expiry, _)) if u64::from_be_bytes(*expiry) + LATE_MS < start_ms => {
                    let late_ms = start_ms - u64::from_be_bytes(*expiry);
                    return Err(format!("{PREFIX}{key} is served {late_ms} ms after it has expired"));
                }
                Some(_) => {}
            }
        }
        {
            let mut tally = lock(tally);
            (tally.balanced, tally.done) = (Some(start), tally.done + 2 * keys.len() as u64);
        }
        std::thread::sleep(PAUSE);
    }
    Ok(())
}
