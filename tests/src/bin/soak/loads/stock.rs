//! A third of the data, which has to stay: many strings, and some large hashes, sorted sets, sets and lists.
//!
//! The load writes again what is there already. So the stock never changes, although snapshots and moves meet writes to
//! it, and a reply tells whether something was missing.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use ringslot_tests::random::Random;
use ringslot_tests::reply::Value;
use ringslot_tests::router::{Request, command};
use ringslot_tests::values::Args;

use super::{STOCK_DB, filler};
use crate::loads::routing::LoadRouter;
use crate::node::{Node, words};
use crate::soak::{Outcome, Soak, Tally, lock};

const STRING_BYTES: usize = 3000;
const ELEMENT_BYTES: usize = 200;
const LARGE_VALUES: usize = 8;
const PAUSE: Duration = Duration::from_millis(100);

fn strings(soak: &Soak) -> usize {
    soak.bytes() / 4 / STRING_BYTES
}

/// Returns how many elements each large value has.
fn elements(soak: &Soak) -> usize {
    soak.bytes() / 16 / LARGE_VALUES / ELEMENT_BYTES
}

/// Returns a write of a string, and its reply if the string is there.
fn string(number: usize) -> (Args, Value) {
    let value = filler(number as u64, STRING_BYTES);
    let mut args = command(&["SET", &format!("stock:{number}"), "", "GET"]);
    args[2].clone_from(&value);
    (args, Value::Bulk(value))
}

/// Returns a write of an element of a large value, and its reply if the element is there.
fn element(large: usize, number: usize, is_first: bool) -> (Args, Value) {
    let (key, place) = (format!("large:{large}"), number.to_string());
    let (mut args, reply) = match large % 4 {
        0 => (command(&["HSET", &key, &place]), Value::Integer(0)),
        1 => (command(&["ZADD", &key, &place]), Value::Integer(0)),
        2 => (command(&["SADD", &key]), Value::Integer(0)),
        _ if is_first => (command(&["RPUSH", &key]), Value::Null),
        _ => (command(&["LSET", &key, &place]), Value::Simple("OK".into())),
    };
    args.push(filler(number as u64, ELEMENT_BYTES));
    (args, reply)
}

pub fn fill(soak: &Soak) -> Outcome {
    let mut router = LoadRouter::new(soak, STOCK_DB);
    let large = (0..LARGE_VALUES).flat_map(|large| (0..elements(soak)).map(move |n| element(large, n, true)));
    let mut writes =
        (0..strings(soak)).map(string).chain(large).map(|(args, _)| Request::of(args)).peekable();
    while writes.peek().is_some() {
        router.insist(&writes.by_ref().take(200).collect::<Vec<_>>())?;
    }
    Ok(())
}

pub fn work(soak: &Soak, tally: &Mutex<Tally>) -> Outcome {
    let (mut router, mut random) = (LoadRouter::new(soak, STOCK_DB), Random::new(soak.options.seed));
    lock(tally).awaits = "the replies to a batch of writes".into();
    while soak.goes_on() {
        let start = Instant::now();
        let mut writes: Vec<_> =
            (0..LARGE_VALUES).map(|key| element(key, random.below(elements(soak)), false)).collect();
        writes.extend((0..4).map(|_| string(random.below(strings(soak)))));
        let requests: Vec<_> = writes.iter().map(|(args, _)| Request::of(args.clone())).collect();
        for ((args, expected), reply) in writes.iter().zip(router.insist(&requests)?) {
            if reply != *expected {
                let [name, key] = [0, 1].map(|index| String::from_utf8_lossy(&args[index]));
                return Err(format!("{key} has lost data: {name} is answered with {:.40}", words(&reply)));
            }
        }
        {
            let mut tally = lock(tally);
            (tally.balanced, tally.done) = (Some(start), tally.done + writes.len() as u64);
        }
        std::thread::sleep(PAUSE);
    }
    Ok(())
}

/// Fails unless these nodes together have each key of the stock once. The source of a move may need time to drop its keys.
pub fn check_count(soak: &Soak, primaries: &[&Node]) -> Outcome {
    let expected = (strings(soak) + LARGE_VALUES) as u64;
    soak.await_that("the count of the stock", || {
        match primaries.iter().map(|node| node.keys_in(STOCK_DB)).sum::<Outcome<u64>>()? {
            found if found == expected => Ok(()),
            found => Err(format!("there are {found} keys instead of {expected}")),
        }
    })
}
