//! A load of GET and SET in turn, on random keys that all exist.

use crate::clients::open_loop::Requests;
use ringslot_tests::client::Client;
use ringslot_tests::random::Random;

/// The values of one pipeline while the server is filled.
const PIPELINE: usize = 1000;

/// Reads and writes of random keys, in turn.
pub struct Mixed {
    keys: usize,
    /// Half of the value does not compress.
    value: String,
    /// The bytes of the reply to a GET.
    found: usize,
}

impl Mixed {
    /// Makes the load for so many keys, with values of `size` bytes.
    pub fn new(keys: usize, size: usize) -> Mixed {
        let mut random = Random::new(1);
        let mut value: String =
            (0..size.div_ceil(32)).map(|_| format!("{:016x}{:016}", random.next_u64(), 0)).collect();
        value.truncate(size);
        Mixed { keys, value, found: format!("${size}\r\n").len() + size + 2 }
    }

    /// Sets all keys.
    pub fn fill(&self, client: &mut Client) {
        for from in (0..self.keys).step_by(PIPELINE) {
            let set = |number: usize| vec!["SET".to_owned(), format!("key:{number}"), self.value.clone()];
            let commands: Vec<_> = (from..self.keys.min(from + PIPELINE)).map(set).collect();
            assert!(client.pipeline(&commands).iter().all(|reply| !reply.is_error()));
        }
    }
}

impl Requests for Mixed {
    fn request(&self, number: u64) -> (Vec<u8>, usize) {
        let key = format!("key:{}", Random::new(number).below(self.keys));
        let mut request = Vec::with_capacity(self.value.len() + 64);
        match number % 2 {
            0 => {
                commands::write_command(&mut request, ["GET", &key]);
                (request, self.found)
            }
            _ => {
                commands::write_command(&mut request, ["SET", &key, &self.value]);
                (request, b"+OK\r\n".len())
            }
        }
    }
}
