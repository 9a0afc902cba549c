//! Requests of a fixed shape with random keys, which all get the same reply.

use crate::clients::open_loop::Requests;
use crate::servers::{connect, send_all, set};
use ringslot_tests::random::Random;
use ringslot_tests::reply::encode;
use ringslot_tests::server::Server;

const KEYS: u64 = 10_000;
/// How many different requests a shape has.
const VARIANTS: usize = 1009;

/// Sets all keys to values of this size.
pub fn fill(server: &Server, size: usize) {
    let value = "v".repeat(size);
    send_all(&mut connect(server), 500, (0..KEYS).map(|number| set(format!("key:{number}"), &value)));
}

/// Encoded requests, and their reply.
pub struct Shape {
    requests: Vec<Vec<u8>>,
    reply: Vec<u8>,
}

impl Shape {
    /// The size of the values that requests write.
    pub const VALUE_BYTES: usize = 64;

    /// Makes requests from commands that each end with `;`. The argument `KEY` is a random key, `SAME` is the key before it, and
    /// `VALUE` is a value. The server gets one request, and so tells the reply.
    pub fn new(commands: &str, server: &Server) -> Shape {
        let (mut random, mut key) = (Random::new(1), String::new());
        let mut argument = |word: &str| match word {
            "KEY" => {
                key = format!("key:{}", random.next_u64() % KEYS);
                key.clone()
            }
            "SAME" => key.clone(),
            "VALUE" => "v".repeat(Shape::VALUE_BYTES),
            _ => word.to_owned(),
        };
        let commands = commands.split_terminator(';');
        let mut encoded =
            |command: &str| encode(&command.split_whitespace().map(&mut argument).collect::<Vec<_>>());
        let requests: Vec<Vec<u8>> =
            (0..VARIANTS).map(|_| commands.clone().flat_map(&mut encoded).collect()).collect();
        let mut client = connect(server);
        client.send_raw(&requests[0]).expect("the server reads");
        let replies: Vec<Vec<u8>> = commands.map(|_| client.read_bytes().expect("a reply")).collect();
        assert!(replies.iter().all(|reply| !reply.starts_with(b"-")), "{}", replies.concat().escape_ascii());
        Shape { requests, reply: replies.concat() }
    }
}

impl Requests for Shape {
    fn request(&self, number: u64) -> (Vec<u8>, &[u8]) {
        (self.requests[number as usize % VARIANTS].clone(), &self.reply)
    }
}
