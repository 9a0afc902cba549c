//! A node on its simulated host.

use super::process::Process;
use super::promises::Promises;
use super::request::database_of;
use super::settings::Settings;
use cluster::RoutingMap;
use config::Config;
use runtime::simulated::{Crash, HostId, World};
use state::facts::Scale;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

/// The port of clients.
pub(super) const PORT: u16 = 7000;
/// The plain port, if the nodes have one.
pub(super) const PLAIN_PORT: u16 = 7001;
/// The prefix of keys that only make a load take longer, or are those of guests. They belong to no writer.
pub(super) const BALLAST: &str = "ballast:";
/// The most cores that a node gets.
const MOST_CORES: u64 = 4;

/// A simulated host, and its node if that runs.
pub(super) struct Host {
    pub id: HostId,
    /// The node id that the node has in the cluster.
    pub name: String,
    /// When the host was last down, or cut off from any other host, microseconds.
    pub troubled_us: u64,
    /// The pause after each turn of a core, microseconds. With a pause, work of many turns takes simulated time.
    pub rest_us: u64,
    /// The writes that the node has said to be on its disk.
    pub promises: Promises,
    /// Whether an operator has sent the node SHUTDOWN.
    pub is_told_to_stop: bool,
    /// How many calls of the disk had failed when the node was started.
    failed_calls_at_start: u64,
    pub process: Option<Process>,
}

/// Returns the host to which an error leads, if it is a MOVED.
pub(super) fn moved_to(error: &str, hosts: &[Host]) -> Option<usize> {
    let to: SocketAddr = error.strip_prefix("MOVED ")?.split(' ').nth(1)?.parse().ok()?;
    hosts.iter().position(|host| host.address() == to)
}

impl Host {
    pub fn new(id: HostId) -> Host {
        Host {
            id,
            name: String::new(),
            troubled_us: 0,
            rest_us: 0,
            promises: Promises::default(),
            is_told_to_stop: false,
            failed_calls_at_start: 0,
            process: None,
        }
    }

    pub fn address(&self) -> SocketAddr {
        SocketAddr::new(self.id.ip(), PORT)
    }

    /// Returns the address of the plain port if the node has one, and otherwise the ordinary one.
    pub fn address_for_clients(&self) -> SocketAddr {
        let has_plain_port = self.routing().is_some_and(|map| map.plain.is_some());
        SocketAddr::new(self.id.ip(), if has_plain_port { PLAIN_PORT } else { PORT })
    }

    pub fn is_up(&self) -> bool {
        self.process.is_some()
    }

    /// Returns the newest routing map that a core of the node has.
    pub fn routing(&self) -> Option<Arc<RoutingMap>> {
        self.process
            .as_ref()?
            .of_cores(|core| core.facts().routing.clone())
            .flatten()
            .max_by_key(|map| map.version)
    }

    /// Returns whether a key's slice is on its way from one core to another. A look at the node's memory misses the key then.
    pub fn is_between_cores(&self, key: &str) -> bool {
        let lacks = |core: &node::Core| !core.keyspace().holds(slot::slot_of(key.as_bytes()));
        self.process.as_ref().is_some_and(|process| process.of_cores(lacks).all(|lacks| lacks))
    }

    /// Returns whether no core has a key while its home holds locks, as it does for a loan. The key may then be on its way to the borrower.
    pub fn may_have_lent(&self, key: &str) -> bool {
        let slot = slot::slot_of(key.as_bytes());
        let lends = |core: &node::Core| core.keyspace().holds(slot) && core.under_way().contains(&"locks");
        self.length_of(key) == 0 && self.process.iter().any(|process| process.of_cores(lends).any(|it| it))
    }

    /// Returns the length of a string in the node's memory, or 0.
    pub fn length_of(&self, key: &str) -> usize {
        self.string(key).len()
    }

    /// Returns a string in the node's memory, which is empty if the key is not there.
    pub fn string(&self, key: &str) -> Vec<u8> {
        let find = |core: &node::Core| {
            let (keys, key) = (core.keyspace(), key.as_bytes());
            match keys.find(0, keys.locate(key), key).map(|entry| entry.value()) {
                Some(keyspace::ValueRef::Str(value)) => Some(value.bytes().to_vec()),
                _ => None,
            }
        };
        self.process.iter().flat_map(|process| process.of_cores(find)).flatten().next().unwrap_or_default()
    }

    /// Returns the writers' keys in the node's memory, with their values. Panics if one is in the wrong database.
    pub fn values(&self) -> BTreeMap<String, u64> {
        let mut values = BTreeMap::new();
        let add = |core: &node::Core| {
            for db in core.keyspace().databases_with_keys() {
                core.keyspace().scan(db, keyspace::Cursor::START, 0..slot::SLOTS, usize::MAX, |entry| {
                    // `search_in_cluster.rs` compares its documents.
                    if entry.key().starts_with(BALLAST.as_bytes()) || entry.key().starts_with(b"d:") {
                        return;
                    }
                    let value = match entry.value() {
                        keyspace::ValueRef::Str(value) => value,
                        // `further_types.rs` compares these.
                        keyspace::ValueRef::Extension(_) => return,
                        _ => panic!("writers write strings"),
                    };
                    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
                    let key = text(entry.key());
                    assert_eq!(database_of(&key).parse(), Ok(db), "the database of {key}");
                    values.insert(key, text(value.bytes()).parse().expect("writers write numbers"));
                });
            }
        };
        if let Some(process) = &self.process {
            process.of_cores(add).for_each(drop);
        }
        values
    }

    /// Starts the node, with the files that are on the host's disk. The seed gives it one to four cores, at each start anew.
    /// Returns their number. Fails with the node's reason if it does not start.
    pub fn start(&mut self, world: &World, settings: &Settings) -> Result<u64, String> {
        let id = self.id;
        let cores = self.start_with(world, |cores| settings.config(id, cores), settings.scale)?;
        self.promises.by_each_reply_from_us = settings.syncs_always().then(|| world.now_us());
        Ok(cores)
    }

    /// Does the same as [`Host::start`], with the configuration that `config` returns for the number of cores.
    pub fn start_with(
        &mut self,
        world: &World,
        config: impl FnOnce(u64) -> Config,
        scale: Scale,
    ) -> Result<u64, String> {
        let cores = 1 + world.random_below(MOST_CORES);
        self.failed_calls_at_start = world.failed_disk_calls(self.id);
        let process = Process::start(world, self.id, config(cores), scale)?;
        self.name = process.node_name().unwrap_or_default();
        self.process = Some(process);
        Ok(cores)
    }

    /// Returns whether a call of the disk has failed since the node was started. Only then may the node give up.
    pub fn has_met_disk_fault(&self, world: &World) -> bool {
        world.failed_disk_calls(self.id) > self.failed_calls_at_start
    }

    pub fn crash(&mut self, world: &World, how: Crash) {
        world.crash(self.id, how);
        (self.process, self.is_told_to_stop) = (None, false);
    }

    /// Gives turns to cores that have something to do. Returns whether there was one.
    pub fn turn(&mut self, world: &World) -> bool {
        let Some(process) = &mut self.process else { return false };
        let happened = process.turn(world, self.rest_us);
        if happened && process.any_core(node::Core::is_replica) {
            self.promises.forget_all(world.now_us());
        }
        happened
    }

    /// Returns when a core wants its next turn, microseconds.
    pub fn deadline_us(&self) -> Option<u64> {
        self.process.as_ref()?.deadline_us()
    }
}
