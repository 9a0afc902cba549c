//! Clients for nodes that have addresses of their own and a password, unlike the servers of the other suites.

use std::collections::BTreeMap;
use std::collections::hash_map::{Entry, HashMap};
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::mpsc::{Sender, TryRecvError, channel};
use std::thread::JoinHandle;

use ringslot_tests::reply::{Framer, Value, encode};
use ringslot_tests::wait;

use super::machine::DEADLINE;

pub const PASSWORD: &str = "the-password-of-the-manual";
/// How many keys a [`Writer`] writes at most, so that it does not take long to read them all.
const WRITTEN_KEYS: u64 = 40;

/// Returns the name of a key. Every second key is in slot 0, which is among the few slots that the test moves.
pub fn key_name(prefix: &str, number: u64) -> String {
    let tag = if number.is_multiple_of(2) { "{06S}" } else { "" };
    format!("{prefix}:{number}{tag}")
}

fn exchange(stream: &mut TcpStream, command: &[&str]) -> io::Result<Value> {
    stream.set_read_timeout(Some(DEADLINE))?;
    stream.write_all(&encode(command))?;
    let (mut framer, mut reply, mut buffer) = (Framer::default(), Vec::new(), [0; 4096]);
    while framer.end(&reply).expect("a node speaks RESP").is_none() {
        match stream.read(&mut buffer)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            length => reply.extend(&buffer[..length]),
        }
    }
    Ok(Value::parse(&reply).expect("one reply for one command"))
}

fn log_in(node: SocketAddr) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect(node)?;
    exchange(&mut stream, &["AUTH", PASSWORD])?.ok();
    Ok(stream)
}

/// Sends one command to one node.
#[track_caller]
pub fn call(node: SocketAddr, command: &[&str]) -> Value {
    log_in(node).and_then(|mut stream| exchange(&mut stream, command)).expect("the node answers")
}

#[track_caller]
pub fn call_without_password(node: SocketAddr, command: &[&str]) -> Value {
    TcpStream::connect(node).and_then(|mut stream| exchange(&mut stream, command)).expect("the node answers")
}

/// A client that follows redirections, and repeats a command that fails.
pub struct ClusterClient {
    first: SocketAddr,
    streams: HashMap<SocketAddr, TcpStream>,
}

impl ClusterClient {
    pub fn new(first: SocketAddr) -> ClusterClient {
        ClusterClient { first, streams: HashMap::new() }
    }

    /// Returns the first reply that is no error.
    #[track_caller]
    pub fn call(&mut self, command: &[&str]) -> Value {
        wait::until_ok(&command.join(" "), DEADLINE, || {
            let mut reply = self.send(self.first, command)?;
            // MOVED may be followed by ASK.
            for _ in 0..2 {
                let Value::Error(error) = &reply else { break };
                let [kind @ ("MOVED" | "ASK"), _slot, node] = error.split(' ').collect::<Vec<_>>()[..] else {
                    break;
                };
                let node = node.parse().expect("a redirection has an address");
                if kind == "ASK" {
                    self.send(node, &["ASKING"])?;
                }
                reply = self.send(node, command)?;
            }
            if reply.is_error() { Err(reply.text()) } else { Ok(reply) }
        })
    }

    fn send(&mut self, node: SocketAddr, command: &[&str]) -> Result<Value, String> {
        let reply = match self.streams.entry(node) {
            Entry::Occupied(stream) => exchange(stream.into_mut(), command),
            Entry::Vacant(place) => log_in(node).and_then(|stream| exchange(place.insert(stream), command)),
        };
        reply.map_err(|error| {
            self.streams.remove(&node);
            format!("{node}: {error}")
        })
    }
}

/// A client that overwrites its keys in turn. It reads each key first, so it notices a lost write before it replaces it.
pub struct Writer {
    /// The writer ends when this is dropped.
    alive: Sender<()>,
    thread: JoinHandle<BTreeMap<String, String>>,
}

impl Writer {
    /// Starts to write keys whose names begin with `name`.
    pub fn start(mut client: ClusterClient, name: &'static str) -> Writer {
        let (alive, wanted) = channel();
        let thread = std::thread::spawn(move || {
            let mut written = BTreeMap::new();
            for number in 0u64.. {
                let key = key_name(name, number % WRITTEN_KEYS);
                let expected = written.get(&key).cloned().unwrap_or_default();
                assert_eq!(client.call(&["GET", &key]).text(), expected, "the last write of {key}");
                client.call(&["SET", &key, &number.to_string()]).ok();
                written.insert(key, number.to_string());
                if wanted.try_recv() == Err(TryRecvError::Disconnected) {
                    break;
                }
            }
            written
        });
        Writer { alive, thread }
    }

    /// Stops the writer, and returns the last acknowledged value of each key. Panics if a write was lost.
    pub fn finish(self) -> BTreeMap<String, String> {
        drop(self.alive);
        self.thread.join().expect("no write is lost")
    }
}
