//! Measures the resident memory that the same data takes in several servers.
//!
//! ```text
//!     start fresh servers --> send all the same commands --> wait until memory has settled --> compare a sample of keys
//! ```
//!
//! Most of the time is waiting. So one case is loaded at a time, while those before it settle on threads of their own.

use crate::memory::anonymous;
use crate::servers::connect;
use crate::{Outcome, demand};
use commands::write_command;
use ringslot_tests::client::Client;
use ringslot_tests::reply::{Value, quoted};
use ringslot_tests::server::{Server, Setup};
use std::collections::VecDeque;
use std::fmt::Display;
use std::thread::{self, JoinHandle, sleep};
use std::time::{Duration, Instant};
use workloads::realistic::Command;

/// The bytes of a pipeline. Longer ones would enlarge the servers' buffers, which count as their memory.
const PIPELINE_BYTES: usize = 64 << 10;
/// Memory has settled if it changes by less than a 300th within this time.
const QUIET: Duration = Duration::from_secs(3);
/// How long memory may go on changing after the wait.
const SETTLING: Duration = Duration::from_secs(120);
/// How many keys are compared, and the index of the last element that is compared in an ordered collection.
const SAMPLE: usize = 100;
const LAST_ELEMENT: &str = "4999";
/// How many servers run at the same time. The usual limit of locked memory holds the rings of about fifteen Ringslots.
const MOST_SERVERS: usize = 22;
/// The data that they hold together, unless one case has more.
const MOST_MEGABYTES: f64 = 1500.0;

/// Servers that hold the same data. The last one is the reference for that data.
pub struct Loaded {
    servers: Vec<Server>,
    /// The bytes of each server before the load.
    empty: Vec<u64>,
}

impl Loaded {
    /// Starts servers, and sends these commands to each. A server without JSON gets documents as strings. Panics at an error.
    pub fn new<'a>(
        setups: impl Iterator<Item = &'a Setup>,
        commands: impl Iterator<Item = Command>,
    ) -> Loaded {
        let servers: Vec<Server> = setups.map(|setup| setup.clone().start()).collect();
        let mut clients: Vec<Client> = servers.iter().map(connect).collect();
        let has_json =
            |client: &mut Client| client.call(&["COMMAND", "INFO", "JSON.SET"]).items() != [Value::Null];
        let have_json: Vec<bool> = clients.iter_mut().map(has_json).collect();
        let empty = servers.iter().map(anonymous).collect();
        let (mut commands, mut unanswered) = (commands.fuse(), 0);
        loop {
            // The servers work on one pipeline while the next one is made.
            let next = Pipeline::take_from(&mut commands);
            for (client, &has_json) in clients.iter_mut().zip(&have_json) {
                for _ in 0..unanswered {
                    let reply = client.read_bytes().expect("a reply");
                    assert!(!reply.starts_with(b"-"), "{}", quoted(&reply, 200));
                }
                client
                    .send_raw(if has_json { &next.bytes } else { &next.without_json })
                    .expect("the server reads");
            }
            unanswered = next.commands;
            if unanswered == 0 {
                return Loaded { servers, empty };
            }
        }
    }

    /// Waits at least so long, and until no server's memory changes. Returns the bytes that each has gained by the load.
    pub fn settle(&self, wait: Duration) -> Result<Vec<f64>, String> {
        let measure = || self.servers.iter().map(anonymous).collect::<Vec<u64>>();
        sleep(wait.saturating_sub(QUIET));
        let (start, mut now) = (Instant::now(), measure());
        while start.elapsed() < SETTLING {
            sleep(QUIET);
            let before = std::mem::replace(&mut now, measure());
            if before.iter().zip(&now).all(|(before, now)| before.abs_diff(*now) <= now / 300) {
                return Ok(now
                    .iter()
                    .zip(&self.empty)
                    .map(|(full, empty)| full.saturating_sub(*empty) as f64)
                    .collect());
            }
        }
        Err("The memory does not settle.".into())
    }

    /// Fails unless all servers have the same number of keys, and the same values in some random keys.
    fn compare(&self) -> Result<(), String> {
        let mut clients: Vec<Client> = self.servers.iter().map(connect).collect();
        let (reference, others) = clients.split_last_mut().expect("there are servers");
        let size = reference.call(&["DBSIZE"]);
        if others.iter_mut().any(|client| client.call(&["DBSIZE"]) != size) {
            return Err("The servers have different numbers of keys.".into());
        }
        for _ in 0..SAMPLE.min(2 * size.integer() as usize) {
            let key = reference.call(&["RANDOMKEY"]).text();
            let expected = content(reference, &key);
            if others.iter_mut().any(|client| content(client, &key) != expected) {
                return Err(format!("The servers have different values at {key}."));
            }
        }
        Ok(())
    }

    /// Returns the servers.
    pub fn servers(&self) -> &[Server] {
        &self.servers
    }
}

/// Encoded commands.
#[derive(Default)]
struct Pipeline {
    commands: usize,
    bytes: Vec<u8>,
    /// The same with SET in place of JSON.SET.
    without_json: Vec<u8>,
}

impl Pipeline {
    fn take_from(commands: &mut impl Iterator<Item = Command>) -> Pipeline {
        let mut pipeline = Pipeline::default();
        while pipeline.bytes.len() < PIPELINE_BYTES {
            let (Some(command), start) = (commands.next(), pipeline.bytes.len()) else { break };
            write_command(&mut pipeline.bytes, &command);
            match &command[..] {
                [name, key, _root, text] if name == b"JSON.SET" => {
                    write_command(&mut pipeline.without_json, [&b"SET"[..], key, text]);
                }
                _ => pipeline.without_json.extend_from_slice(&pipeline.bytes[start..]),
            }
            pipeline.commands += 1;
        }
        pipeline
    }
}

/// Returns whether a key has a TTL, and its value in a form that is the same in all servers.
fn content(client: &mut Client, key: &str) -> (bool, Value) {
    let sorted = |reply: Value, width: usize| {
        let mut elements: Vec<&[Value]> = reply.items().chunks(width).collect();
        elements.sort_unstable_by_key(|element| element[0].bytes());
        Value::Array(elements.concat())
    };
    let value = match client.call(&["TYPE", key]).text().as_str() {
        "string" | "none" => client.call(&["GET", key]),
        "hash" => sorted(client.call(&["HGETALL", key]), 2),
        "set" => sorted(client.call(&["SMEMBERS", key]), 1),
        "zset" => client.call(&["ZRANGE", key, "0", LAST_ELEMENT, "WITHSCORES"]),
        "list" => client.call(&["LRANGE", key, "0", LAST_ELEMENT]),
        "stream" => client.call(&["XRANGE", key, "-", "+", "COUNT", LAST_ELEMENT]),
        _ => client.call(&["JSON.GET", key]),
    };
    (client.call(&["TTL", key]).integer() > 0, value)
}

/// Lets each loaded case, which has about so many megabytes in each server, settle for at least `wait`. Then `report` gets the
/// case, and the bytes that each server has gained. Fails at the end if a case has not settled, or its data differs.
pub fn of_each<C: Display>(
    loads: impl Iterator<Item = (C, Loaded)>,
    megabytes: f64,
    wait: Duration,
    mut report: impl FnMut(C, &[f64]),
) -> Outcome {
    let (mut settling, mut errors) = (VecDeque::new(), Vec::new());
    let mut finish = |(case, thread): (C, JoinHandle<Result<Vec<f64>, String>>)| match thread
        .join()
        .unwrap_or(Err("A server has failed.".into()))
    {
        Ok(gains) => report(case, &gains),
        Err(why) => errors.push(format!("{case}: {why}")),
    };
    for (case, loaded) in loads {
        let at_once = MOST_SERVERS.min((MOST_MEGABYTES / megabytes) as usize) / loaded.servers.len();
        let measure = move || loaded.settle(wait).and_then(|gains| loaded.compare().map(|()| gains));
        settling.push_back((case, thread::spawn(measure)));
        if settling.len() >= at_once {
            finish(settling.pop_front().expect("one was added"));
        }
    }
    settling.into_iter().for_each(finish);
    demand(errors.is_empty(), &errors.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ringslot_tests::reply::encode;
    use ringslot_tests::values::args;

    #[test]
    fn a_server_without_json_gets_strings() {
        let pipeline = Pipeline::take_from(&mut ["JSON.SET a $ {}", "DEL a"].map(args).into_iter());
        assert_eq!(pipeline.commands, 2);
        assert_eq!(pipeline.without_json, [encode(&args("SET a {}")), encode(&args("DEL a"))].concat());
    }

    #[test]
    fn a_pipeline_leaves_the_further_commands() {
        let mut commands = std::iter::repeat_n(vec![b"ECHO".to_vec(), vec![0; PIPELINE_BYTES / 2]], 3);
        assert_eq!([(); 3].map(|()| Pipeline::take_from(&mut commands).commands), [2, 1, 0]);
    }
}
