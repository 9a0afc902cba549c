//! A load of GET and SET in turn, on random keys that all exist.

use crate::clients::open_loop::Requests;
use crate::servers::{connect, send_all, set};
use ringslot_tests::random::Random;
use ringslot_tests::server::Server;

/// The values of one pipeline while the server is filled.
const PIPELINE: usize = 1000;

/// Returns a value of which half does not compress.
pub fn half_random(random: &mut Random, size: usize) -> String {
    let mut value: String =
        (0..size.div_ceil(32)).map(|_| format!("{:016x}{:016}", random.next_u64(), 0)).collect();
    value.truncate(size);
    value
}

/// Reads and writes of random keys, in turn.
pub struct Mixed {
    keys: usize,
    value: String,
    /// The reply to a GET.
    found: String,
}

impl Mixed {
    /// Makes the load for so many keys, with values of `size` bytes.
    pub fn new(keys: usize, size: usize) -> Mixed {
        let value = half_random(&mut Random::new(1), size);
        Mixed { keys, found: format!("${size}\r\n{value}\r\n"), value }
    }

    /// Sets all keys.
    pub fn fill(&self, server: &Server) {
        let strings = (0..self.keys).map(|number| set(format!("key:{number}"), &self.value));
        send_all(&mut connect(server), PIPELINE, strings);
    }
}

impl Requests for Mixed {
    fn request(&self, number: u64) -> (Vec<u8>, &[u8]) {
        let key = format!("key:{}", Random::new(number).below(self.keys));
        let mut request = Vec::with_capacity(self.value.len() + 64);
        match number % 2 {
            0 => {
                commands::write_command(&mut request, ["GET", &key]);
                (request, self.found.as_bytes())
            }
            _ => {
                commands::write_command(&mut request, ["SET", &key, &self.value]);
                (request, b"+OK\r\n")
            }
        }
    }
}
