//! The load of a cache with realistic values. Requests are put together from prepared parts, so that the client is cheap.

use crate::servers::PATIENCE;
use commands::write_command;
use ringslot_tests::random::Random;
use ringslot_tests::reply::{Framer, encode, quoted};
use std::io::{Read, Write};
use std::net::TcpStream;
use workloads::Zipf;
use workloads::realistic::{Command, DataSet};

/// The contents that a cache can have, for options.
pub const CONTENTS: &str = "sessions,api";
/// The exponent of Zipf's law that is usual for caches.
pub const SKEW: f64 = 0.99;
/// How many new values there are for each data set. That is far more than a dictionary can hold.
const NEW_VALUES: usize = 20_000;
/// How many keys are drawn beforehand, for each key that exists.
const DRAWS_PER_KEY: usize = 10;

/// Keys with their first values, and other values to write. Keys take turns among some data sets.
pub struct Cache {
    /// The SET of each key, the most popular one first.
    first: Vec<Command>,
    /// The encoded GET of each key.
    gets: Vec<Vec<u8>>,
    /// For each data set, SETs whose values no key has at first.
    later: Vec<Vec<Command>>,
}

impl Cache {
    /// Makes so much data of one of the [`CONTENTS`].
    pub fn new(content: &str, megabytes: f64) -> Cache {
        let names = if content == "sessions" { &["django", "php", "express"][..] } else { &[content] };
        let sets = names.iter().map(|name| DataSet::named(name).expect("there is such a data set"));
        let later = sets.clone().map(|set| set.items(2).flatten().take(NEW_VALUES).collect()).collect();
        let mut sources: Vec<_> = sets.map(|set| set.items(1).flatten()).collect();
        let (mut first, mut bytes) = (Vec::<Command>::new(), 0);
        while (bytes as f64) < megabytes * 1e6 {
            let set = sources[first.len() % names.len()].next().expect("a data set has no end");
            bytes += set[1].len() + set[2].len();
            first.push(set);
        }
        let gets = first.iter().map(|set| encode(&[&b"GET"[..], &set[1]])).collect();
        Cache { first, gets, later }
    }

    /// Returns the number of keys.
    pub fn keys(&self) -> usize {
        self.first.len()
    }

    /// Returns the commands that write all keys.
    pub fn fill(&self) -> impl Iterator<Item = Command> + '_ {
        self.first.iter().cloned()
    }

    /// Returns the numbers of keys that are drawn by Zipf's law, without end.
    pub fn draw(&self, exponent: f64) -> impl Iterator<Item = usize> + use<> {
        let (zipf, mut random) = (Zipf::new(exponent, self.first.len()), Random::new(7));
        std::iter::repeat_with(move || zipf.rank(random.next_u64()))
    }

    /// Returns many such numbers, for a load that has no time to draw them.
    pub fn trace(&self, exponent: f64) -> Vec<usize> {
        self.draw(exponent).take(DRAWS_PER_KEY * self.first.len()).collect()
    }

    /// Appends the GET of a key.
    pub fn get(&self, key: usize, requests: &mut Vec<u8>) {
        requests.extend_from_slice(&self.gets[key]);
    }

    /// Appends a SET that gives a key a new value of its kind.
    pub fn set(&self, key: usize, random: &mut Random, requests: &mut Vec<u8>) {
        let other = random.pick(&self.later[key % self.later.len()]);
        write_command(requests, [&other[0], &self.first[key][1], &other[2], &other[3], &other[4]]);
    }
}

/// A connection that neither copies nor parses values.
pub struct Connection {
    stream: TcpStream,
    buffer: Vec<u8>,
}

impl Connection {
    /// Connects to a port of this host.
    pub fn open(port: u16) -> Connection {
        let stream = TcpStream::connect(("127.0.0.1", port)).expect("the server accepts");
        stream.set_nodelay(true).expect("a TCP socket");
        stream.set_read_timeout(Some(PATIENCE)).expect("the time is not zero");
        Connection { stream, buffer: vec![0; 4096] }
    }

    /// Sends encoded requests.
    pub fn send(&mut self, requests: &[u8]) {
        self.stream.write_all(requests).expect("the server reads");
    }

    /// Reads the replies to all requests, which are so many. `each` gets their bytes.
    pub fn receive(&mut self, count: usize, mut each: impl FnMut(&[u8])) {
        let (mut start, mut end) = (0, 0);
        for _ in 0..count {
            let length = loop {
                let waiting = &self.buffer[start..end];
                match Framer::default().end(waiting) {
                    Ok(Some(length)) => break length,
                    Ok(None) => end += self.read(end),
                    Err(why) => panic!("{why}: {}", quoted(waiting, 200)),
                }
            };
            each(&self.buffer[start..start + length]);
            start += length;
        }
    }

    /// Reads once, behind so many bytes of the buffer. Returns how many have come.
    fn read(&mut self, filled: usize) -> usize {
        if filled == self.buffer.len() {
            self.buffer.resize(2 * filled, 0);
        }
        let length = self.stream.read(&mut self.buffer[filled..]).expect("a reply");
        assert!(length > 0, "the server has closed a connection");
        length
    }
}

/// Returns whether the reply to a GET tells that the key is missing. Panics at an error.
pub fn is_miss(reply: &[u8]) -> bool {
    assert!(!reply.starts_with(b"-"), "{}", quoted(reply, 200));
    reply == b"$-1\r\n"
}

#[cfg(test)]
mod tests {
    use super::*;
    use ringslot_tests::reply::Value;

    #[test]
    fn a_session_gets_a_new_value_of_its_framework() {
        let cache = Cache::new("sessions", 0.01);
        for (key, first) in cache.fill().enumerate() {
            let mut request = Vec::new();
            cache.set(key, &mut Random::new(1), &mut request);
            let set = Value::parse(&request).unwrap();
            let (name, value) = (set.items()[1].bytes(), set.items()[2].bytes());
            assert!(name == first[1] && value != first[2] && value[..2] == first[2][..2]);
        }
    }
}
