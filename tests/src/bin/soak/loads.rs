//! The loads, which run all the time. Each keeps its own accounts, and tells in its tally up to when they balance.
//!
//! Only keys of the cache can be evicted. The policy is `volatile-ttl`, the keys of the cache live for five minutes at
//! most, and the other loads give their keys TTLs of hours, or none.

pub mod bank;
pub mod cache;
mod mix;
mod queues;
pub mod routing;
mod search;
mod spare;
pub mod stock;

use std::sync::Mutex;

use ringslot_tests::random::Random;

use crate::options::{EVERYWHERE, ONE_ADDRESS, Setting};
use crate::soak::{Outcome, Soak, Tally};

pub const LOADS: &[Load] = &[
    Load { name: "stock", settings: EVERYWHERE, prepare: stock::fill, work: stock::work },
    Load { name: "bank", settings: EVERYWHERE, prepare: bank::open, work: bank::work },
    Load { name: "cache", settings: EVERYWHERE, prepare: cache::fill, work: cache::work },
    Load { name: "mix", settings: EVERYWHERE, prepare: |_| Ok(()), work: mix::work },
    Load { name: "spare", settings: EVERYWHERE, prepare: |_| Ok(()), work: spare::work },
    Load { name: "search", settings: EVERYWHERE, prepare: search::fill, work: search::work },
    Load { name: "BullMQ", settings: EVERYWHERE, prepare: |_| Ok(()), work: queues::bullmq },
    Load { name: "Celery", settings: ONE_ADDRESS, prepare: |_| Ok(()), work: queues::celery },
    Load { name: "RQ", settings: ONE_ADDRESS, prepare: |_| Ok(()), work: queues::rq },
];

/// The queues, the bank and the cache share the database 0. These others have one user each.
pub const STOCK_DB: u16 = 1;
pub const EXPIRY_DB: u16 = 2;
pub const SPARE_DBS: [u16; 2] = [3, 4];
pub const MIX_DBS: [u16; 2] = [9, 15];

/// A key of each slot that is busy in a cluster: those of BullMQ, of the mix, of the bank and of large values.
pub const BUSY_KEYS: &[&str] = &["{bull}", "{t}", "{t}", "{bank0}", "{bank1}", "large:0"];

pub struct Load {
    pub name: &'static str,
    settings: &'static [Setting],
    /// Writes the first data, before any load works.
    pub prepare: fn(&Soak) -> Outcome,
    /// Works until the run ends.
    pub work: fn(&Soak, &Mutex<Tally>) -> Outcome,
}

/// Returns the loads of a setting.
pub fn of(setting: Setting) -> impl Iterator<Item = &'static Load> {
    LOADS.iter().filter(move |load| load.settings.contains(&setting))
}

/// Returns bytes that depend only on a number, and that hardly compress.
fn filler(number: u64, length: usize) -> Vec<u8> {
    let (mut random, mut bytes) = (Random::new(number), Vec::with_capacity(length + 8));
    while bytes.len() < length {
        bytes.extend_from_slice(&random.next_u64().to_le_bytes());
    }
    bytes.truncate(length);
    bytes
}
