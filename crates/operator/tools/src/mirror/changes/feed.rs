//! A thread that receives the changes of one primary into spools: as a replica, or as a subscriber of keyspace events.
//!
//! The source counts a feed as a replica:
//!
//! 1. A feed acknowledges no more than the slowest real replica has, so that WAIT does not answer early.
//! 2. Outside of a cluster, a feed withholds the last byte, because FAILOVER hands over to the first replica that has everything.
//! 3. A feed has to acknowledge the rest, and that byte during SHUTDOWN, because SHUTDOWN and slot migrations wait for all replicas.

use super::spool::{Room, Spool};
use crate::client::{ANSWER_WITHIN, Address, Client, Login};
use crate::error_codes::code;
use crate::mirror::fault::{Fault, Step};
use crate::mirror::nodes::{Info, Node};
use replication::{Event, Greeting, Link, LinkError, ReplicationId, acknowledgement};
use resp::Response;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

/// Bytes that are read from the socket at once.
const PIECE: usize = 256 << 10;
/// How often a replica acknowledges, and the longest wait for the socket.
const TICK: Duration = Duration::from_millis(100);
/// The pause after a short read. Without it, each write of the source would wake the thread.
const GATHER: Duration = Duration::from_millis(1);
/// How often a subscriber sends PING, and how long a replica waits for INFO.
const HEARTBEAT: Duration = Duration::from_secs(5);

/// What a feed asks for.
#[derive(Clone, Copy)]
pub enum Wish {
    /// The stream behind this offset of this history, or else a snapshot.
    Stream(Option<(ReplicationId, u64)>),
    Events,
}

/// What a feed gets.
pub enum Start {
    /// A snapshot at this offset of this history, and the stream behind it.
    Snapshot(ReplicationId, u64),
    /// The stream that was wished for, perhaps under a new name.
    Continued(Option<ReplicationId>),
    /// Keyspace events, with the refusal of PSYNC and the value of `notify-keyspace-events`, where there are such.
    Events { refusal: Option<String>, classes: Option<String> },
}

/// What the thread shares with the follower.
#[derive(Default)]
pub struct Received {
    pub start: Option<Start>,
    pub snapshot: Spool,
    pub has_whole_snapshot: bool,
    pub stream: Spool,
    /// Why the feed has ended. Nothing is added after that.
    pub end: Option<Fault>,
}

pub struct Feed(Arc<Mutex<Received>>);

impl Feed {
    pub fn open(node: &Node, login: &Login, wish: Wish, room: &Room) -> Feed {
        let shared = Arc::default();
        let mut reader = Reader {
            feed: Feed(Arc::clone(&shared)),
            id: node.id.clone(),
            address: node.address.clone(),
            login: login.clone(),
            room: room.clone(),
            heard: Instant::now(),
        };
        thread::spawn(move || {
            if let Err(fault) = reader.run(wish) {
                reader.feed.received().end.get_or_insert(fault);
            }
        });
        Feed(shared)
    }

    pub fn received(&self) -> MutexGuard<'_, Received> {
        self.0.lock().expect("nothing panics with the lock")
    }

    /// Ends the feed. What it has received can still be read.
    pub fn end(&self, why: &str) {
        self.received().end.get_or_insert_with(|| Fault::Passing(why.into()));
    }
}

impl Drop for Feed {
    fn drop(&mut self) {
        self.end("the link is closed");
    }
}

/// The state of the thread.
struct Reader {
    feed: Feed,
    id: String,
    address: Address,
    login: Login,
    room: Room,
    heard: Instant,
}

impl Reader {
    fn run(&mut self, wish: Wish) -> Step {
        let refusal = match wish {
            Wish::Stream(known) => Some(self.replicate(known)?),
            Wish::Events => None,
        };
        self.subscribe(refusal)
    }

    /// Connects to the process that the survey has seen. Another one may have come back empty.
    fn connect(&self) -> Step<Client> {
        let mut client = Client::connect(&self.address, &self.login)?;
        match Node::id_of(&self.address, &Info(client.text(&["INFO", "server"])?)) == self.id {
            true => Ok(client),
            false => Err(Fault::Passing(format!("{} has restarted", self.address))),
        }
    }

    /// Receives the stream until that fails. Returns the error reply if the source has no replicas of this user.
    fn replicate(&mut self, known: Option<(ReplicationId, u64)>) -> Step<String> {
        let (mut client, mut buffer) = (self.connect()?, vec![0; PIECE]);
        client.set_patience(TICK)?;
        let mut link =
            Link::new(Greeting { known: known.map(|(id, offset)| (id, offset + 1)), ..Greeting::default() });
        let (mut offset, mut is_online) = (known.map_or(0, |(_, offset)| offset), false);
        let (mut acknowledged, mut acknowledged_at, mut observer) = (0, Instant::now(), None);
        let is_lasting = |error: &str| matches!(code(error), "-NOPERM" | "-ERR");
        loop {
            client.send(&link.take_output())?;
            if is_online && acknowledged_at.elapsed() >= TICK {
                if acknowledged < offset {
                    acknowledged =
                        self.may_acknowledge(offset, &mut observer).unwrap_or(0).clamp(acknowledged, offset);
                }
                client.send(&acknowledgement(acknowledged, None, None))?;
                acknowledged_at = Instant::now();
            }
            let mut input = self.receive(&mut client, &mut buffer)?;
            let mut received = self.unless_ended()?;
            loop {
                match link.next(&mut input) {
                    Ok(None) => break,
                    Ok(Some(Event::Continue(id))) => {
                        (received.start, is_online) = (Some(Start::Continued(id)), true)
                    }
                    Ok(Some(Event::FullSync(id, at))) => {
                        (received.start, offset) = (Some(Start::Snapshot(id, at)), at)
                    }
                    Ok(Some(Event::Snapshot(bytes))) => received.snapshot.push(bytes, &self.room)?,
                    Ok(Some(Event::SnapshotEnds)) => (received.has_whole_snapshot, is_online) = (true, true),
                    Ok(Some(Event::Stream(bytes))) => {
                        received.stream.push(bytes, &self.room)?;
                        offset += bytes.len() as u64;
                    }
                    Ok(Some(Event::Refused { reply, .. })) | Err(LinkError::Psync(reply))
                        if is_lasting(&reply) =>
                    {
                        return Ok(reply);
                    }
                    Ok(Some(_)) => {}
                    Err(error) => return Err(Fault::Passing(format!("{}: {error}", self.address))),
                }
            }
        }
    }

    /// Returns how much of the received stream the rules allow to acknowledge. `observer` is a second connection.
    fn may_acknowledge(&self, received: u64, observer: &mut Option<Client>) -> Step<u64> {
        let connect = || Client::connect_within(&self.address, &self.login, HEARTBEAT);
        let mut client = observer.take().map_or_else(connect, Ok)?;
        let info = Info(client.text(&["INFO"])?);
        *observer = Some(client);
        let withholds =
            info.number("cluster_enabled") == 0 && info.text("shutdown_in_milliseconds").is_empty();
        Ok(info.replica_offsets().fold(received - u64::from(withholds), u64::min))
    }

    /// Receives events until that fails.
    fn subscribe(&mut self, refusal: Option<String>) -> Step {
        let (mut client, mut buffer) = (self.connect()?, vec![0; PIECE]);
        let mut classes = match client.try_call(&["CONFIG", "GET", "notify-keyspace-events"])? {
            Response::Array(pair) => match &pair[..] {
                [_, Response::Text(classes)] => Some(classes.escape_ascii().to_string()),
                _ => None,
            },
            _ => None,
        };
        let mut pinged_at = Some(Instant::now());
        if let Response::Error(error) = client.try_call(&["PSUBSCRIBE", "__key*@*__:*"])? {
            match Fault::of_reply("PSUBSCRIBE", &error) {
                Fault::Fatal(_) => (classes, pinged_at) = (Some(String::new()), None),
                passing => return Err(passing),
            }
        }
        self.unless_ended()?.start = Some(Start::Events { refusal, classes });
        client.set_patience(TICK)?;
        loop {
            match &mut pinged_at {
                Some(at) if at.elapsed() < HEARTBEAT => {}
                Some(at) => *at = client.send(b"*1\r\n$4\r\nPING\r\n").map(|()| Instant::now())?,
                // Without a subscription, nothing will come.
                None => self.heard = Instant::now(),
            }
            let bytes = self.receive(&mut client, &mut buffer)?;
            self.unless_ended()?.stream.push(bytes, &self.room)?;
        }
    }

    /// Returns the bytes that come within a tick. While the spools are full, the source has to keep them.
    fn receive<'b>(&mut self, client: &mut Client, buffer: &'b mut [u8]) -> Step<&'b [u8]> {
        let waiting =
            self.unless_ended().map(|received| received.snapshot.waiting() + received.stream.waiting())?;
        let is_full = waiting >= self.room.bytes;
        let length = if is_full { 0 } else { client.receive(buffer)? };
        if is_full || length > 0 {
            self.heard = Instant::now();
        } else if self.heard.elapsed() > ANSWER_WITHIN {
            return Err(Fault::Passing(format!("{} has been silent for a minute", self.address)));
        }
        if length < PIECE / 64 {
            thread::sleep(GATHER);
        }
        Ok(&buffer[..length])
    }

    fn unless_ended(&self) -> Step<MutexGuard<'_, Received>> {
        let received = self.feed.received();
        received.end.clone().map_or(Ok(received), Err)
    }
}
