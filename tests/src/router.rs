//! The client that finds the node of a key, and follows redirections.
//!
//! ```text
//!     a request ──► the home of its slot ──► a reply                               Answer::Reply
//!                                        ──► MOVED: that node becomes the home     Answer::Refused
//!                                        ──► another refusal, or no connection     Answer::Refused  ─┬─► the next node
//!                                        ──► no reply                              Answer::Unknown  ─┘   becomes the home
//! ```
//!
//! 1. A command that may have run is never repeated. Only [`Router::follow`] repeats commands, after MOVED or ASK.
//! 2. Like a real client, a router stays with a node until that node fails it or redirects it.
//! 3. A port names a node. The router never pauses, so a caller that tries again has to.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::client::{Address, Client, ClientError, REPLY_DEADLINE};
use crate::nodes::moved_to;
use crate::reply::{Value, encode};
use crate::values::Args;

/// The number of hash slots.
pub const SLOTS: usize = 16384;
/// The errors with which a node says that a command has not run, and may run later or elsewhere.
const NOT_NOW: &[&str] = &[
    "MOVED",
    "ASK",
    "TRYAGAIN",
    "CLUSTERDOWN",
    "LOADING",
    "READONLY",
    "MASTERDOWN",
    "NOREPLICAS",
    "MISCONF",
];
/// How many redirections a request may get. A slot is being moved for some milliseconds for each of its keys.
const REDIRECTIONS: usize = 10_000;

/// Returns a command with these words.
pub fn command(words: &[&str]) -> Args {
    words.iter().map(|word| word.as_bytes().to_vec()).collect()
}

/// Returns the hash slot of a key.
pub fn slot_of(key: &[u8]) -> usize {
    let tag = key.iter().position(|&byte| byte == b'{').and_then(|open| {
        let rest = &key[open + 1..];
        rest.iter().position(|&byte| byte == b'}').filter(|&length| length > 0).map(|length| &rest[..length])
    });
    let step = |crc: u16, _| if crc & 0x8000 != 0 { crc << 1 ^ 0x1021 } else { crc << 1 };
    let crc = tag.unwrap_or(key).iter().fold(0, |crc, &byte| (0..8).fold(crc ^ u16::from(byte) << 8, step));
    usize::from(crc) % SLOTS
}

/// A command, or the commands of a transaction.
#[derive(Clone, Debug)]
pub struct Request {
    slot: usize,
    /// The commands, which are sent together.
    pub commands: Vec<Args>,
}

impl Request {
    /// Makes a request that goes to the primary of a key.
    pub fn at(key: &[u8], commands: Vec<Args>) -> Request {
        Request { slot: slot_of(key), commands }
    }

    /// Makes a request of a command whose first argument is its key.
    pub fn of(args: Args) -> Request {
        Request { slot: args.get(1).map_or(0, |key| slot_of(key)), commands: vec![args] }
    }
}

/// What has become of a request.
#[derive(Debug)]
pub enum Answer {
    /// The reply to its last command, which may be an error.
    Reply(Value),
    /// The request has not run. This is the node's error, or begins with UNREACHABLE if there was no connection.
    Refused(String),
    /// The reply has not come, so the request may have run.
    Unknown(ClientError),
}

impl Answer {
    /// Returns the reply, unless there is none or it is an error.
    pub fn success(self) -> Result<Value, String> {
        match self {
            Answer::Reply(Value::Error(error)) | Answer::Refused(error) => Err(error),
            Answer::Reply(reply) => Ok(reply),
            Answer::Unknown(error) => Err(error.to_string()),
        }
    }
}

/// Opens a connection to the node with a port, or to what stands before that node.
type Connect<'a> = Box<dyn Fn(u16) -> Result<Client, String> + Send + 'a>;

/// A client with a connection to each node that it has asked.
pub struct Router<'a> {
    /// How long each reply may take.
    pub patience: Duration,
    connect: Connect<'a>,
    /// The nodes that take turns as the home of a failed node's slots. The first one had the last turn.
    ports: Vec<u16>,
    /// The port at which each slot is tried next.
    homes: Vec<u16>,
    connections: BTreeMap<u16, Client>,
}

/// A pipeline whose replies have not been read.
pub struct Sent<'r> {
    port: u16,
    /// Each request, and whether ASKING came before it.
    requests: Vec<(&'r Request, bool)>,
    /// The connection, unless there is none or it has broken.
    client: Result<Client, Failure>,
}

enum Failure {
    Unreachable(String),
    Broken(ClientError),
}

/// Opens a connection to a port of the loopback address.
pub fn connect_locally(port: u16) -> Result<Client, String> {
    Client::connect(&Address::Port(port)).map_err(|error| format!("port {port}: {error}"))
}

impl<'a> Router<'a> {
    /// Returns a router that begins at the first of these ports of the loopback address.
    pub fn to(ports: &[u16]) -> Router<'a> {
        Router::new(ports, connect_locally)
    }

    /// Does the same for nodes to which `connect` leads.
    pub fn new(ports: &[u16], connect: impl Fn(u16) -> Result<Client, String> + Send + 'a) -> Router<'a> {
        Router {
            patience: REPLY_DEADLINE,
            connect: Box::new(connect),
            ports: ports.into(),
            homes: vec![ports[0]; SLOTS],
            connections: BTreeMap::new(),
        }
    }

    /// Returns the port at which a key is tried next.
    pub fn home_of(&self, key: &str) -> u16 {
        self.homes[slot_of(key.as_bytes())]
    }

    /// Sends each request once, in one pipeline for each node.
    pub fn send(&mut self, requests: &[Request]) -> Vec<Answer> {
        self.exchange(requests.iter().map(|request| (request, None)))
    }

    /// Does the same, and sends a request again wherever MOVED or ASK leads.
    pub fn follow(&mut self, requests: &[Request]) -> Vec<Answer> {
        let mut answers = self.send(requests);
        for _ in 0..REDIRECTIONS {
            let redirected = answers.iter().enumerate().filter_map(|(index, answer)| {
                let Answer::Refused(error) = answer else { return None };
                let asked = error.strip_prefix("ASK ").and_then(|rest| rest.rsplit(':').next()?.parse().ok());
                (asked.is_some() || error.starts_with("MOVED ")).then_some((index, (&requests[index], asked)))
            });
            let (indexes, again): (Vec<_>, Vec<_>) = redirected.unzip();
            if indexes.is_empty() {
                break;
            }
            indexes.into_iter().zip(self.exchange(again)).for_each(|(index, answer)| answers[index] = answer);
        }
        answers
    }

    /// Does the same for one request.
    pub fn call(&mut self, request: Request) -> Answer {
        self.follow(&[request]).remove(0)
    }

    /// Does the same, and begins at this node.
    pub fn call_at(&mut self, port: u16, request: Request) -> Answer {
        self.homes[request.slot] = port;
        self.call(request)
    }

    /// Sends a pipeline to a node, whichever slots it serves. [`Router::receive`] reads the replies.
    pub fn begin<'r>(&mut self, port: u16, requests: &'r [Request]) -> Sent<'r> {
        self.write(port, requests.iter().map(|request| (request, false)).collect())
    }

    /// Gives `take` the answer to each request as soon as it is known, and learns where the slots are.
    pub fn receive(&mut self, Sent { port, requests, mut client }: Sent, mut take: impl FnMut(Answer)) {
        let mut has_refused = false;
        for (request, asks) in requests {
            let replies = match &mut client {
                Ok(client) => read(client, request, asks),
                Err(Failure::Broken(error)) => Err(error.clone()),
                Err(Failure::Unreachable(why)) => {
                    take(Answer::Refused(format!("UNREACHABLE {why}")));
                    continue;
                }
            };
            take(match replies {
                Ok(reply) if is_refusal(&reply) => {
                    match moved_to(&reply) {
                        Some(home) => self.homes[request.slot] = home,
                        None => has_refused |= !reply.text().starts_with("ASK "),
                    }
                    Answer::Refused(reply.text())
                }
                Ok(reply) => Answer::Reply(reply),
                Err(error) => {
                    client = Err(Failure::Broken(error.clone()));
                    Answer::Unknown(error)
                }
            });
        }
        match client {
            Ok(client) if !has_refused => drop(self.connections.insert(port, client)),
            _ => self.leave(port),
        }
    }

    /// Closes the connection to a node, and makes the node whose turn it is the home of its slots.
    pub fn leave(&mut self, port: u16) {
        self.connections.remove(&port);
        self.ports.rotate_left(1);
        self.homes.iter_mut().filter(|home| **home == port).for_each(|home| *home = self.ports[0]);
    }

    /// Sends each request to its home, or behind ASKING to the port that comes with it. All nodes work at the same time.
    fn exchange<'r>(
        &mut self,
        requests: impl IntoIterator<Item = (&'r Request, Option<u16>)>,
    ) -> Vec<Answer> {
        let mut by_port: BTreeMap<u16, (Vec<usize>, Vec<_>)> = BTreeMap::new();
        for (index, (request, asked)) in requests.into_iter().enumerate() {
            let (indexes, pipeline) = by_port.entry(asked.unwrap_or(self.homes[request.slot])).or_default();
            indexes.push(index);
            pipeline.push((request, asked.is_some()));
        }
        let sent: Vec<_> = by_port
            .into_iter()
            .map(|(port, (indexes, pipeline))| (indexes, self.write(port, pipeline)))
            .collect();
        let mut answers = Vec::new();
        for (indexes, sent) in sent {
            let mut indexes = indexes.into_iter();
            self.receive(sent, |answer| answers.push((indexes.next(), answer)));
        }
        answers.sort_by_key(|(index, _)| *index);
        answers.into_iter().map(|(_, answer)| answer).collect()
    }

    fn write<'r>(&mut self, port: u16, requests: Vec<(&'r Request, bool)>) -> Sent<'r> {
        let mut bytes = Vec::new();
        for &(request, asks) in &requests {
            if asks {
                bytes.extend(encode(&["ASKING"]));
            }
            request.commands.iter().for_each(|args| bytes.append(&mut encode(args)));
        }
        let client = self.connections.remove(&port).map_or_else(|| (self.connect)(port), Ok);
        let client = client.map_err(Failure::Unreachable).and_then(|client| {
            let mut client = client.with_deadline(self.patience);
            client.send_raw(&bytes).map(|()| client).map_err(Failure::Broken)
        });
        Sent { port, requests, client }
    }
}

/// Reads the replies of a request. Returns an error of ASKING, or else the first refusal, or else the last reply.
fn read(client: &mut Client, request: &Request, asks: bool) -> Result<Value, ClientError> {
    let of_asking = asks.then(|| client.try_read()).transpose()?.filter(Value::is_error);
    let mut replies = request.commands.iter().map(|_| client.try_read()).collect::<Result<Vec<_>, _>>()?;
    let chosen = replies.iter().position(is_refusal).unwrap_or(replies.len() - 1);
    Ok(of_asking.unwrap_or_else(|| replies.swap_remove(chosen)))
}

/// A script or a transaction may put some words before the code of the error.
fn is_refusal(reply: &Value) -> bool {
    reply.is_error() && reply.text().split(' ').take(8).any(|word| NOT_NOW.contains(&word))
}
