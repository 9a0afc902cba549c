//! Writes keys into the target, over several connections to each node.
//!
//! ```text
//!     keys --by slot--> batches --> a thread for some of the slots --> a pipeline for each node
//!                                       ^------- MOVED, ASK, TRYAGAIN: again -------'
//! ```
//!
//! A batch is over when each of its keys is written, was there already, or has failed. So the keys of a slot arrive in their order.
//! A value that is too large for one RESTORE is written in pieces ([`super::large`]), after the other keys of its batch.

use super::abilities::{Formats, Limits};
use super::large::{Failure, Large, Written};
use super::outcome::Outcome;
use super::payloads::{Existing, Payloads, now_ms};
use crate::client::{Address, Client, Login};
use crate::filter::Filter;
use crate::members::Primary;
use crate::pipeline::{Nodes, Pipeline};
use crate::preview::Fate;
use rdb::file::Entry;
use resp::{Response, write_command};
use slot::{SLOT_COUNT, Slot};
use std::collections::{HashMap, hash_map};
use std::error::Error;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, SyncSender, channel, sync_channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// A batch is sent when it has so many bytes.
const BATCH: usize = 256 << 10;
/// How many batches may wait for a thread. This bounds the memory.
const WAITING: usize = 2;
/// After a batch of so many bytes, or with a large value, the file is read on only when the batch is written.
const HEAVY: usize = 16 << 20;
/// How long a key is tried again while its slot is moving or the cluster is not ok.
const PATIENCE: Duration = Duration::from_secs(30);
/// How long to wait before keys are tried again.
const PAUSE: Duration = Duration::from_millis(20);
/// The error of a key for which the patience is over.
const NOT_SERVED: &str = "its slot is on the move, or not served";
/// Errors that pass.
const PASSING: [&str; 4] = ["TRYAGAIN", "CLUSTERDOWN", "LOADING", "MASTERDOWN"];

/// The nodes to write to.
#[derive(Clone)]
pub struct Target {
    /// The primaries with their slots.
    pub homes: Vec<Primary>,
    pub login: Login,
    pub existing: Existing,
    /// The version of values that they read.
    pub reads_version: u16,
    pub limits: Limits,
    pub filter: Filter,
    /// Whether the nodes are only asked which keys they have.
    pub is_dry: bool,
}

/// A key, as the command that writes it.
struct Item {
    slot: Slot,
    key: Vec<u8>,
    command: Vec<u8>,
    /// The command for Valkey, if it needs another one.
    for_valkey: Option<Vec<u8>>,
}

/// The node that gets a key, whether ASKING goes before it, and the key.
type Attempt = (usize, bool, Item);

/// Keys of one database.
#[derive(Default)]
struct Batch {
    database: u64,
    items: Vec<Item>,
    bytes: usize,
    large: Option<Large>,
    /// Nothing is sent here: the receiver waits until the batch is dropped.
    awaited: Option<Sender<()>>,
}

/// A thread that writes, and the batch that is being filled for it.
struct Lane {
    batch: Batch,
    batches: SyncSender<Batch>,
    thread: JoinHandle<Result<Outcome, String>>,
}

/// All threads that write.
pub struct Writers {
    target: Arc<Target>,
    lanes: Vec<Lane>,
    payloads: Payloads,
    outcome: Outcome,
}

impl Writers {
    /// Starts so many threads. Each has a connection to each node.
    pub fn start(target: Target, threads: u8) -> Writers {
        let target = Arc::new(target);
        let start = |_| {
            let (batches, received) = sync_channel(WAITING);
            let mut writer = Writer::new(&target);
            let thread = thread::spawn(move || writer.run(&received).map_err(|error| error.to_string()));
            Lane { batch: Batch::default(), batches, thread }
        };
        let lanes = (0..threads).map(start).collect();
        Writers { payloads: Payloads::new(target.reads_version), target, lanes, outcome: Outcome::default() }
    }

    /// Writes a key soon, if the filter takes it. Fails if a thread has ended.
    pub fn write(&mut self, mut entry: Entry<'_>) -> Result<(), Box<dyn Error>> {
        if !self.target.filter.takes(entry.database, entry.key) {
            self.outcome.preview.note_key(Fate::Filtered, entry.database, entry.key);
            return Ok(());
        }
        entry.database = self.target.filter.target_database(entry.database);
        if entry.expiry.is_some_and(|at| at <= now_ms()) {
            self.outcome.preview.note_key(Fate::Expired, entry.database, entry.key);
            self.outcome.expired += 1;
            return Ok(());
        }
        let slot = slot::slot_of(entry.key);
        let item = self.item(slot, &entry);
        let lane = slot.index() % self.lanes.len();
        let lane = &mut self.lanes[lane];
        if lane.batch.bytes >= BATCH || lane.batch.database != entry.database {
            lane.send()?;
        }
        let batch = &mut lane.batch;
        batch.database = entry.database;
        match item {
            Some(item) => {
                batch.bytes += item.command.len();
                batch.items.push(item);
            }
            None => {
                batch.large =
                    Some(Large { key: entry.key.to_vec(), expiry: entry.expiry, value: entry.value })
            }
        }
        match batch.large.is_some() || batch.bytes >= HEAVY {
            true => lane.send_and_wait(),
            false => Ok(()),
        }
    }

    /// Returns the commands that write a key, or `None` if they would be too long for the target.
    fn item(&mut self, slot: Slot, entry: &Entry<'_>) -> Option<Item> {
        let Target { limits, existing, is_dry, .. } = *self.target;
        if is_dry {
            let mut command = Vec::new();
            write_command(&mut command, [&b"EXISTS"[..], entry.key]);
            return Some(Item { slot, key: entry.key.to_vec(), command, for_valkey: None });
        }
        let command = self.payloads.command(entry, false, limits, existing)?;
        let for_valkey = match self.payloads.differs_for_valkey(entry) {
            true => Some(self.payloads.command(entry, true, limits, existing)?),
            false => None,
        };
        Some(Item { slot, key: entry.key.to_vec(), command, for_valkey })
    }

    /// Waits until everything is written. Fails if a thread has failed.
    pub fn finish(mut self) -> Result<Outcome, Box<dyn Error>> {
        // A thread that has ended tells why below.
        self.lanes.iter_mut().for_each(|lane| drop(lane.send()));
        let threads: Vec<_> = self.lanes.into_iter().map(|Lane { thread, .. }| thread).collect();
        for thread in threads {
            self.outcome.join(thread.join().expect("the thread returns its errors")?);
        }
        Ok(self.outcome)
    }
}

impl Lane {
    fn send(&mut self) -> Result<(), Box<dyn Error>> {
        let batch = std::mem::take(&mut self.batch);
        self.batches.send(batch).map_err(|_| "the target takes no more keys".into())
    }

    /// Sends the batch, and waits until it is written or the thread has ended.
    fn send_and_wait(&mut self) -> Result<(), Box<dyn Error>> {
        let (awaited, end) = channel();
        self.batch.awaited = Some(awaited);
        self.send()?;
        let _ = end.recv();
        Ok(())
    }
}

/// The state of a thread.
struct Writer {
    target: Arc<Target>,
    addresses: Vec<Address>,
    /// Which of the addresses has each slot.
    homes: Vec<usize>,
    /// The connections that are open.
    connections: HashMap<usize, Connection>,
    /// Why a connection is broken. That ends the thread.
    lost: Option<String>,
    outcome: Outcome,
}

struct Connection {
    client: Client,
    database: u64,
    formats: Formats,
}

/// What is to be done with a key after a reply.
enum Next {
    Done,
    /// The node with this number has the slot.
    Moved(usize),
    /// The node with this number has the key, and takes it after ASKING.
    Ask(usize),
    /// The same command may succeed soon.
    Again,
    Failed(String),
}

impl Writer {
    fn new(target: &Arc<Target>) -> Writer {
        let mut homes = vec![0; SLOT_COUNT];
        for (number, primary) in target.homes.iter().enumerate() {
            primary.slots.iter().for_each(|slot| homes[slot.index()] = number);
        }
        Writer {
            target: Arc::clone(target),
            addresses: target.homes.iter().map(|primary| primary.address.clone()).collect(),
            homes,
            connections: HashMap::new(),
            lost: None,
            outcome: Outcome::default(),
        }
    }

    fn run(&mut self, batches: &Receiver<Batch>) -> Result<Outcome, Box<dyn Error>> {
        for batch in batches {
            self.write(batch.database, batch.items)?;
            if let Some(large) = batch.large {
                self.write_large(batch.database, &large)?;
            }
        }
        Ok(std::mem::take(&mut self.outcome))
    }

    /// Writes all keys of a batch, wherever their slots are.
    fn write(&mut self, database: u64, items: Vec<Item>) -> Result<(), Box<dyn Error>> {
        let began = Instant::now();
        let homes = &self.homes;
        let mut left: Vec<Attempt> =
            items.into_iter().map(|item| (homes[item.slot.index()], false, item)).collect();
        while !left.is_empty() {
            if began.elapsed() > PATIENCE {
                left.iter().for_each(|(.., item)| self.outcome.fail(&item.key, NOT_SERVED));
                return Ok(());
            }
            for ((node, asks, item), reply) in self.send(database, std::mem::take(&mut left))? {
                let Response::Error(error) = reply else {
                    self.handle_success(database, &item.key, &reply);
                    continue;
                };
                match self.after_error(node, error)? {
                    Next::Done => {}
                    Next::Failed(error) => self.outcome.fail(&item.key, &error),
                    Next::Again => left.push((node, asks, item)),
                    Next::Moved(to) => {
                        self.homes[item.slot.index()] = to;
                        left.push((to, false, item));
                    }
                    Next::Ask(to) => left.push((to, true, item)),
                }
            }
            if !left.is_empty() {
                thread::sleep(PAUSE);
            }
        }
        Ok(())
    }

    fn handle_success(&mut self, database: u64, key: &[u8], reply: &Response) {
        let fate = match (reply, self.target.existing) {
            _ if !self.target.is_dry => return self.outcome.restored += 1,
            (Response::Integer(0), _) => Fate::Written,
            (_, Existing::Replaced) => Fate::Replaced,
            (_, Existing::Kept) => Fate::Kept,
        };
        self.outcome.preview.note_key(fate, database, key);
    }

    /// Writes a large value. While its slot moves, no node has both the key and its draft, so the value waits for the end.
    fn write_large(&mut self, database: u64, large: &Large) -> Result<(), Box<dyn Error>> {
        let (slot, mut first_refusal) = (slot::slot_of(&large.key).index(), None);
        let error = loop {
            let node = self.homes[slot];
            if let Some(error) = self.select(node, database)? {
                break error;
            }
            let (limits, existing) = (self.target.limits, self.target.existing);
            let error = match large.write(&mut self.connection(node).client, limits, existing) {
                Ok(written) => {
                    *match written {
                        Written::Restored => &mut self.outcome.restored,
                        Written::Existing => &mut self.outcome.existing,
                        Written::Expired => &mut self.outcome.expired,
                    } += 1;
                    return Ok(());
                }
                Err(Failure::Lost(error)) => return Err(error),
                Err(Failure::Refused(error)) => error,
            };
            match self.after_error(node, error)? {
                Next::Done => return Ok(()),
                Next::Failed(error) => break error,
                Next::Moved(to) => self.homes[slot] = to,
                Next::Ask(_) | Next::Again => {}
            }
            if first_refusal.get_or_insert_with(Instant::now).elapsed() > PATIENCE {
                break NOT_SERVED.to_owned();
            }
            thread::sleep(PAUSE);
        };
        self.outcome.fail(&large.key, &error);
        Ok(())
    }

    /// Connects to a node, if necessary, and selects a database. Returns the error if the node does not have it.
    fn select(&mut self, node: usize, database: u64) -> Result<Option<String>, Box<dyn Error>> {
        if !self.connections.contains_key(&node) {
            let mut client = Client::connect(&self.addresses[node], &self.target.login)?;
            let formats = Formats::of(&mut client)?;
            self.connections.insert(node, Connection { client, database: 0, formats });
        }
        let Connection { client, database: selected, .. } = self.connection(node);
        if *selected != database {
            if let Response::Error(error) = client.try_call(&["SELECT", &database.to_string()])? {
                return Ok(Some(format!("database {database}: {error}")));
            }
            *selected = database;
        }
        Ok(None)
    }

    fn connection(&mut self, node: usize) -> &mut Connection {
        self.connections.get_mut(&node).expect("it was connected before")
    }

    /// Sends keys in one pipeline, and returns them with their replies. A key whose node lacks the database is noted as failed, and
    /// left out. Fails if a connection breaks.
    fn send(
        &mut self,
        database: u64,
        attempts: Vec<Attempt>,
    ) -> Result<Vec<(Attempt, Response)>, Box<dyn Error>> {
        let (mut pipeline, mut refusals, mut sent) =
            (Pipeline::in_database(database), HashMap::new(), Vec::new());
        for (node, asks, item) in attempts {
            let refusal = match refusals.entry(node) {
                hash_map::Entry::Occupied(known) => known.into_mut(),
                hash_map::Entry::Vacant(unknown) => unknown.insert(self.select(node, database)?),
            };
            if let Some(error) = refusal {
                self.outcome.fail(&item.key, error);
                continue;
            }
            if asks {
                write_command(pipeline.push(node, database, false), ["ASKING"]);
            }
            let for_valkey = item.for_valkey.as_ref().filter(|_| self.connection(node).formats.is_valkey);
            pipeline.push(node, database, true).extend_from_slice(for_valkey.unwrap_or(&item.command));
            sent.push((node, asks, item));
        }
        let mut replies = Vec::new();
        pipeline.run(self, |is_for_key, reply| replies.extend(is_for_key.then_some(reply)));
        match self.lost.take() {
            Some(why) => Err(why.into()),
            None => Ok(sent.into_iter().zip(replies).collect()),
        }
    }

    /// Returns what is to be done with a key for which a node has answered with this error.
    fn after_error(&mut self, node: usize, error: String) -> Result<Next, Box<dyn Error>> {
        let mut words = error.split(' ');
        let (code, address) = (words.next().unwrap_or_default(), words.nth(1));
        Ok(match code {
            "BUSYKEY" => {
                self.outcome.existing += 1;
                Next::Done
            }
            "MOVED" | "ASK" => {
                let address = address.and_then(|address| address.parse().ok());
                let mut address: Address =
                    address.ok_or_else(|| format!("a redirection without an address: {error}"))?;
                // An empty host is that of the node which answers.
                if address.host.is_empty() {
                    address.host.clone_from(&self.addresses[node].host);
                }
                let to = self.number_of(address);
                if code == "ASK" { Next::Ask(to) } else { Next::Moved(to) }
            }
            code if PASSING.contains(&code) => Next::Again,
            _ => Next::Failed(error),
        })
    }

    fn number_of(&mut self, address: Address) -> usize {
        self.addresses.iter().position(|known| *known == address).unwrap_or_else(|| {
            self.addresses.push(address);
            self.addresses.len() - 1
        })
    }
}

impl Nodes for Writer {
    fn link(&mut self, node: usize) -> (&mut Client, bool) {
        let Connection { client, formats, .. } = self.connection(node);
        (client, formats.is_valkey)
    }

    fn handle_loss(&mut self, _: usize, why: &str) {
        self.lost.get_or_insert_with(|| why.to_owned());
    }

    fn given_up(&self) -> Option<&str> {
        self.lost.as_deref()
    }
}
