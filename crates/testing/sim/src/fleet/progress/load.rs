//! Clients that keep the cores lending their keys to each other, and the data on which they work.

use crate::fleet::connection::Connection;
use crate::fleet::host::BALLAST;
use crate::model::Answer;
use runtime::simulated::World;
use std::net::SocketAddr;

/// How many keys of a tag outlast the run, and how many large hashes and counters it has.
const LASTING: u64 = 40;
const HASHES: u64 = 2;
const COUNTERS: u64 = 3;
const FIELDS: u64 = 12;

/// Names none of its keys, as the scripts of BullMQ name only some.
const UNDECLARED: &str = "for _, key in ipairs(ARGV) do redis.call('INCR', key) end";

pub(super) type Command = Vec<String>;

pub(super) fn command<const N: usize>(words: [&str; N]) -> Command {
    words.map(str::to_owned).into()
}

/// Returns the name of a key with this hash tag.
pub(super) fn key(tag: u64, kind: &str, number: u64) -> String {
    format!("{BALLAST}{{{tag}}}{kind}{number}")
}

/// Returns the commands that make the keys of a hash tag.
pub(super) fn data(tag: u64) -> Vec<Command> {
    let value = "v".repeat(100);
    let lasting =
        (0..LASTING).map(|number| command(["SET", &key(tag, "lasting", number), &value, "EX", "9000"]));
    let field = |at: u64| command(["HSET", &key(tag, "hash", at / FIELDS), &format!("f{at}"), &value]);
    lasting.chain((0..HASHES * FIELDS).map(field)).collect()
}

/// A client that sends a request, waits for its answers, and pauses.
pub(super) struct Client {
    address: SocketAddr,
    link: Option<Connection>,
    /// The hash tags that it uses. In a cluster all keys of one request have the same.
    tags: Vec<u64>,
    is_cluster: bool,
    /// How many answers have not come.
    awaited: usize,
    /// When it sends the next request, microseconds.
    pub due_us: u64,
    /// When it has sent the last one.
    pub asked_us: u64,
    /// How many requests were answered.
    pub answered: u64,
}

impl Client {
    pub fn new(address: SocketAddr, tags: Vec<u64>, is_cluster: bool) -> Client {
        Client { address, link: None, tags, is_cluster, awaited: 0, due_us: 0, asked_us: 0, answered: 0 }
    }

    /// Returns whether it waits for an answer.
    pub fn waits(&self) -> bool {
        self.awaited > 0
    }

    /// Takes answers. After the last one of a request, the client pauses for up to `pause_us`. Fails at an error.
    pub fn listen(&mut self, world: &World, pause_us: u64) -> Result<(), String> {
        while let Some(answer) = self.link.as_mut().and_then(Connection::answer) {
            if matches!(&answer, Answer::Error(error) if !self.is_cluster || !is_about_slots(error)) {
                return Err(format!("a client gets {answer:?}"));
            }
            self.awaited -= 1;
            if self.awaited == 0 {
                self.answered += 1;
                self.due_us = world.now_us() + world.random_below(pause_us);
            }
        }
        Ok(())
    }

    /// Sends the next request if it is due.
    pub fn speak(&mut self, world: &World) {
        if self.waits() || world.now_us() < self.due_us {
            return;
        }
        let request = self.request(world);
        let open = || Connection::open(world, None, self.address).expect("the node listens");
        self.link.get_or_insert_with(open).send_all(request.iter().map(Vec::as_slice));
        (self.awaited, self.asked_us) = (request.len(), world.now_us());
    }

    fn request(&self, world: &World) -> Vec<Command> {
        let any_tag = || self.tags[world.random_below(self.tags.len() as u64) as usize];
        let first = any_tag();
        let any = |kind, count| {
            key(if self.is_cluster { first } else { any_tag() }, kind, world.random_below(count))
        };
        let [a, b, c] = [(); 3].map(|()| any("counter", COUNTERS));
        let (multi, exec) = (command(["MULTI"]), command(["EXEC"]));
        match world.random_below(8) {
            0 | 1 => vec![command(["EVAL", UNDECLARED, "0", &a, &b, &c])],
            2 => vec![multi, command(["INCR", &a]), command(["DBSIZE"]), exec],
            3 => vec![multi, command(["INCR", &a]), command(["INCR", &b]), command(["INCR", &c]), exec],
            4 => vec![command(["COPY", &any("lasting", LASTING), &any("copy", COUNTERS), "REPLACE"])],
            5 => vec![command(["SUNION", &any("none", 1), &any("none", 1)])],
            6 => vec![command(["HINCRBY", &any("hash", HASHES), "count", "1"])],
            _ => vec![
                command(["SET", &any("brief", COUNTERS), "v", "EX", "9000"]),
                command(["MSET", &a, "0", &b, "0"]),
            ],
        }
    }
}

/// Returns whether an error is one that follows the move of a slot.
fn is_about_slots(error: &str) -> bool {
    ["MOVED", "EXECABORT"].iter().any(|code| error.starts_with(code)) || error.contains("non local key")
}
