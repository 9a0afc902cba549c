//! The nodes of a cell, the writes to them, and the data that they had at each moment.

use std::collections::{HashMap, VecDeque};
use std::fs;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::sync::{Mutex, OnceLock};

use super::data::{self, BULK, DATABASES, Data, Key, NUMBERS, OTHER, Tag, ask, difference, has_tag, key};
use super::events::Layout;
use super::jobs::Part;
use super::pace::Pace;
use super::{Cell, PATIENCE};
use crate::disk::Disk;
use crate::nodes::{add_replica, agree, await_synchronization, join_halves};
use crate::program::Program;
use crate::server::{Server, Setup, TempDir, free_port};
use crate::wait;

/// The ports of nodes that have ended, oldest first. The whole table starts more nodes than there are ports.
static PORTS: Mutex<VecDeque<u16>> = Mutex::new(VecDeque::new());
/// So many of these ports rest, because the kernel closes the sockets of a process some time after its end.
const RESTING: usize = 100;
/// The errors with which a node may refuse a write during a cell.
const REFUSALS: [&str; 4] = ["LOADING", "MISCONF", "CLUSTERDOWN", "OOM"];

/// The fields of INFO.
pub struct Info(HashMap<String, String>);

impl Info {
    /// Asks a node for the sections that tell of jobs and roles.
    pub fn of(port: u16) -> Info {
        let reply = ask(port, &[vec!["INFO", "persistence", "replication", "stats", "keyspace", "memory"]]);
        let text = reply.unwrap_or_else(|why| panic!("INFO at port {port}: {why}"))[0].text();
        let fields = text.lines().filter_map(|line| line.split_once(':'));
        Info(fields.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    /// Returns a field, or an empty text.
    pub fn text(&self, field: &str) -> &str {
        self.0.get(field).map_or("", String::as_str)
    }

    /// Returns a field that is a number, or 0.
    pub fn number(&self, field: &str) -> f64 {
        self.text(field).parse().unwrap_or(0.0)
    }

    /// Returns whether a field is 1.
    pub fn has(&self, field: &str) -> bool {
        self.text(field) == "1"
    }

    /// Returns how many keys the node has, shown or not.
    pub fn keys(&self) -> f64 {
        let keys = |db: usize| self.text(&format!("db{db}")).split([',', '=']).nth(1)?.parse::<f64>().ok();
        (0..DATABASES).filter_map(keys).sum::<f64>() + self.number("hidden_keys")
    }

    /// Returns the port of the node's primary, if it has one.
    pub fn primary(&self) -> Option<u16> {
        self.text("master_port").parse().ok()
    }

    fn writes_files(&self) -> bool {
        ["rdb_bgsave_in_progress", "aof_rewrite_in_progress", "aof_rewrite_scheduled"]
            .iter()
            .any(|field| self.has(field))
    }
}

/// What a cell works on.
pub struct Stage {
    /// The node that has the job and the event comes first. In a cluster, the primary of the other shard is the second.
    pub nodes: Vec<Server>,
    /// The tool that does the job, if one does.
    pub tool: Option<Child>,
    pub part: Part,
    pub is_cluster: bool,
    /// The port to which writes go first.
    pub entry: u16,
    /// The data of all shards after each change.
    pub moments: Vec<Data>,
    /// Whether the node was promoted at a time when it may have had the data of any moment.
    pub is_uncertain: bool,
    /// How often the event has happened.
    pub round: usize,
    pub pace: Pace,
    /// A figure from before the job, against which it measures its progress.
    pub baseline: f64,
    /// The files that a failure of the job has to leave as they are, or absent.
    last_good: Vec<(PathBuf, Option<Vec<u8>>)>,
    /// The data directories that the node has had, the present one last.
    pub directories: Vec<PathBuf>,
    /// Where the data directories and the files of tools are, in a cell with a disk that can be filled.
    pub disk: Option<Disk>,
    scratch: TempDir,
    ports: Vec<u16>,
    writes: usize,
}

/// Returns the server under test.
pub fn program() -> &'static Program {
    static PROGRAM: OnceLock<Program> = OnceLock::new();
    PROGRAM.get_or_init(Program::subject)
}

impl Stage {
    /// Starts the nodes of a cell, and gives them their keys.
    pub fn new(cell: &Cell, attempt: u32) -> Stage {
        let (part, layout) = (cell.job.part, cell.event.layout);
        let mut stage = Stage {
            nodes: Vec::new(),
            tool: None,
            part,
            is_cluster: part.moves_slots() || matches!(layout, Layout::Cluster | Layout::ClusterWithReplica),
            entry: 0,
            moments: vec![Data::new()],
            is_uncertain: false,
            round: 0,
            pace: Pace::new(attempt),
            baseline: 0.0,
            last_good: Vec::new(),
            directories: Vec::new(),
            disk: cell.event.needs_disk.then(|| Disk::mount(12)),
            scratch: TempDir::new("cell"),
            ports: Vec::new(),
            writes: 0,
        };
        let directory = stage.new_directory();
        // A node that cannot write nodes.conf ends, whatever its job is.
        let setup = stage.setup().cores(cell.cores).with("dir", text(&directory));
        let setup = setup.with("cluster-config-file", text(&stage.scratch.path().join("nodes.conf")));
        let setup = setup.with("appendonly", if cell.job.has_aof { "yes" } else { "no" });
        stage.entry = stage.start(if cell.event.saves { setup.with("save", "3600 1") } else { setup });
        if stage.is_cluster {
            stage.add_node();
            let (ours, other) = (&stage.nodes[0], &stage.nodes[1]);
            if part == Part::Imports {
                join_halves(other, ours)
            } else {
                join_halves(ours, other)
            }
            stage.fill(stage.nodes[usize::from(part != Part::Imports)].port(), data::few(&OTHER, "other"));
            stage.entry = stage.nodes[usize::from(part == Part::Imports)].port();
        } else if part == Part::Receives {
            stage.fill(stage.entry, data::few(&BULK, "old"));
            stage.moments.push(Data::new());
            stage.entry = stage.add_node();
        } else if layout == Layout::Replica {
            stage.entry = stage.add_node();
        }
        stage.fill(stage.entry, data::bulk());
        // Only the old keys of a replica are a moment of their own.
        let whole = stage.now().clone();
        stage.moments.retain(|moment| part == Part::Receives && !moment.is_empty() && *moment != whole);
        stage.moments.push(whole);
        match layout {
            Layout::ClusterWithReplica => {
                await_synchronization(stage.add_replica());
                wait::until_ok("all agree", PATIENCE, || agree(&stage.nodes.iter().collect::<Vec<_>>()));
            }
            Layout::Replica if part != Part::Receives => {
                stage.follow(stage.port(), stage.entry);
                stage.await_replica(stage.port());
            }
            _ => {}
        }
        stage
    }

    /// Returns the port of the node that has the job.
    pub fn port(&self) -> u16 {
        self.nodes[0].port()
    }

    /// Returns the data as it is.
    pub fn now(&self) -> &Data {
        self.moments.last().expect("there is one from the start")
    }

    /// Returns the tags of the keys that the node has at the job's beginning.
    pub fn own_tags(&self) -> &'static [Tag] {
        if self.part == Part::Imports { &OTHER } else { &BULK }
    }

    /// Returns whether the job keeps the node from serving clients.
    pub fn is_busy(&self) -> bool {
        matches!(self.part, Part::Receives | Part::Loads)
    }

    /// Returns a path beside the node's data directories.
    pub fn path(&self, name: &str) -> PathBuf {
        self.disk.as_ref().map_or(self.scratch.path(), Disk::path).join(name)
    }

    /// Returns the node's data directory.
    pub fn directory(&self) -> &Path {
        self.directories.last().expect("there is one from the start")
    }

    /// Makes the node's next data directory.
    pub fn new_directory(&mut self) -> PathBuf {
        let path = self.path(&format!("data-{}", self.directories.len()));
        fs::create_dir_all(&path).expect("there is room");
        self.directories.push(path.clone());
        path
    }

    fn setup(&self) -> Setup {
        let setup = Setup::of(program()).with("repl-diskless-sync-delay", "0").with("rdbcompression", "no");
        let setup = setup.with("enable-protected-configs", "yes").with("shutdown-redirect-time", "0");
        match self.is_cluster {
            true => {
                setup.cluster().with("cluster-databases", "4").with("cluster-allow-replica-migration", "no")
            }
            false => setup,
        }
    }

    fn take_port(&mut self) -> u16 {
        let mut ports = PORTS.lock().expect("nothing panics while it is locked");
        let port = if ports.len() > RESTING { ports.pop_front() } else { None }.unwrap_or_else(free_port);
        self.ports.push(port);
        port
    }

    fn start(&mut self, setup: Setup) -> u16 {
        let port = self.take_port();
        self.nodes.push(setup.start_at(port));
        port
    }

    /// Starts another node, and returns its port.
    pub fn add_node(&mut self) -> u16 {
        self.start(self.setup())
    }

    /// Starts a replica of the node. Does not wait for its full sync.
    pub fn add_replica(&mut self) -> &Server {
        let port = self.add_node();
        let replica = self.nodes.last().expect("it was added");
        if self.is_cluster {
            add_replica(replica, &self.nodes[0])
        } else {
            self.follow(port, self.port())
        }
        replica
    }

    /// Makes a standalone node a replica.
    pub fn follow(&self, replica: u16, primary: u16) {
        ask(replica, &[vec!["REPLICAOF", "127.0.0.1", &primary.to_string()]]).expect("REPLICAOF");
    }

    /// Starts a standalone node that takes no part in the cell, and only shows what files have.
    pub fn reader(&mut self, change: impl FnOnce(Setup) -> Setup) -> Server {
        change(Setup::of(program())).start_at(self.take_port())
    }

    /// Returns the data that a start finds in a copy of a snapshot, or of the directory of an AOF.
    pub fn load(&mut self, path: &Path) -> Data {
        let (copy, is_aof) = (TempDir::new("copy"), path.is_dir());
        if is_aof {
            let to = copy.path().join("appendonlydir");
            fs::create_dir(&to).expect("our own directory");
            // The node may be deleting the files of before its last rewrite.
            fs::read_dir(path)
                .expect("the AOF")
                .flatten()
                .for_each(|file| drop(fs::copy(file.path(), to.join(file.file_name()))));
        } else {
            fs::copy(path, copy.path().join("dump.rdb"))
                .unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        }
        let appendonly = if is_aof { "yes" } else { "no" };
        let reader = self.reader(|setup| setup.with("dir", text(copy.path())).with("appendonly", appendonly));
        wait::until_ok("the file is read", PATIENCE, || data::read(reader.port(), false))
    }

    /// Writes keys to a node that has their slots.
    pub fn fill(&mut self, port: u16, data: Data) {
        let commands = data
            .iter()
            .flat_map(|((db, name), value)| [vec!["SELECT", NUMBERS[*db]], vec!["SET", name, value]]);
        ask(port, &commands.collect::<Vec<_>>()).expect("the node takes its keys");
        self.change(|now| now.extend(data));
    }

    /// Notes that the data has changed.
    pub fn change(&mut self, change: impl FnOnce(&mut Data)) {
        let mut next = self.now().clone();
        change(&mut next);
        self.moments.push(next);
    }

    /// Sends a command with one key to the node that has the key. Returns whether it was accepted.
    pub fn write(&self, (db, name): &Key, command: &str, argument: Option<&str>) -> bool {
        let commands = [vec!["SELECT", NUMBERS[*db]], [command, name].into_iter().chain(argument).collect()];
        let mut port = self.entry;
        wait::until_ok("a node has the key", PATIENCE, || match ask(port, &commands) {
            Ok(_) => Ok(true),
            Err(why) if REFUSALS.iter().any(|refusal| why.starts_with(refusal)) => Ok(false),
            Err(why) if why.starts_with("MOVED") => {
                port = why.rsplit(':').next().and_then(|port| port.parse().ok()).expect("an address");
                Err(why)
            }
            // A reply that waits for the AOF when the disk fails never comes, and the write has taken effect.
            Err(why) if self.disk.is_some() && why.contains("connection closed") => Ok(true),
            Err(why) => panic!("{command} {name}: {why}"),
        })
    }

    /// Changes, deletes and adds keys before the job's position and behind it. The slots that an event moves are left alone.
    pub fn write_some(&mut self) {
        if self.is_uncertain {
            return;
        }
        for db in 0..DATABASES {
            self.writes += 1;
            let (number, tag) = (self.writes, self.writes * 3 % 7);
            let old = key(db, BULK[tag], tag + BULK.len() * (number % 6));
            let word = format!("+{number}");
            match number % 3 {
                0 if self.write(&old, "DEL", None) => self.change(|now| drop(now.remove(&old))),
                // APPEND shows if a write is both in a snapshot and in its log.
                1 | 2 if self.write(&old, "APPEND", Some(&word)) => self.change(|now| {
                    let value = now.entry(old).or_default();
                    *value = format!("{value}{word}").into();
                }),
                _ => {}
            }
        }
        self.catch_up();
    }

    /// Waits until the node has the writes of its primary, if it has one and can follow it.
    pub fn catch_up(&self) {
        if !self.is_cluster && !self.is_busy() && self.entry != self.port() {
            self.await_replica(self.port());
        }
    }

    /// Waits until a replica has all that its primary has. Returns the primary's port, or `None` for a node without one.
    pub fn await_replica(&self, port: u16) -> Option<u16> {
        wait::until_ok("the replica has everything", PATIENCE, || {
            let Some(primary) = Info::of(port).primary() else { return Ok(None) };
            let place = |info: &Info| {
                ["master_replid", "master_repl_offset"].map(|field| info.text(field).to_owned())
            };
            let (theirs, ours) = (Info::of(primary), Info::of(port));
            match ours.text("master_link_status") == "up" && place(&ours) == place(&theirs) {
                true => Ok(Some(primary)),
                false => Err(format!("{:?} of {:?}", place(&ours), place(&theirs))),
            }
        })
    }

    /// Waits until the node neither loads nor writes a file, and returns what it tells then.
    pub fn await_idle(&self) -> Info {
        wait::until_ok("the node is idle", PATIENCE, || {
            let info = Info::of(self.port());
            let is_idle =
                !info.has("loading") && !info.writes_files() && info.text("aof_last_write_status") == "ok";
            is_idle.then_some(info).ok_or(String::new())
        })
    }

    /// Notes a file that a failure of the job has to leave as it is, or absent.
    pub fn keep(&mut self, path: PathBuf) {
        let bytes = fs::read(&path).ok();
        self.last_good.push((path, bytes));
    }

    /// Checks what a job has left that has failed.
    pub fn assert_last_good_stays(&mut self) {
        for (path, bytes) in &self.last_good {
            assert!(
                path.exists() == bytes.is_some() && fs::read(path).ok() == *bytes,
                "{} has changed",
                path.display()
            );
        }
        if self.part == Part::Receives {
            let found = wait::until_ok("the replica serves", PATIENCE, || data::read(self.port(), false));
            self.assert_moment("the replica", &found, 0..=self.moments.len() - 1, true);
        }
    }

    /// Checks that data is that of one of these moments: of all shards, or of the node's own.
    pub fn assert_moment(
        &self,
        what: &str,
        found: &Data,
        moments: RangeInclusive<usize>,
        has_all_shards: bool,
    ) {
        let visible = |moment: &Data| {
            let mut moment = moment.clone();
            moment.retain(|key, _| has_all_shards || has_tag(key, self.own_tags()));
            moment
        };
        let moments = &self.moments[moments];
        if !moments.iter().any(|moment| visible(moment) == *found) {
            panic!(
                "{what} is none of {} moments. Against the first: {}",
                moments.len(),
                difference(found, &visible(&moments[0]))
            );
        }
    }

    /// Checks that each key has the value, or is missing, as at the moment `first` or a later one.
    pub fn assert_each_key_is_of_a_moment(&self, found: &Data, first: usize) {
        let moments = &self.moments[first..];
        for key in found.keys().chain(moments[0].keys()) {
            assert!(
                moments.iter().any(|moment| moment.get(key) == found.get(key)),
                "{key:?} is of no moment"
            );
        }
    }

    /// Returns the ports of the primaries that serve the data.
    pub fn primaries(&self) -> Vec<u16> {
        match self.is_cluster {
            true => self
                .nodes
                .iter()
                .map(Server::port)
                .filter(|port| Info::of(*port).primary().is_none())
                .collect(),
            false => vec![self.entry],
        }
    }

    /// Waits until all nodes are at rest. Checks that the primaries have the last moment, and the replicas and the AOF the same.
    pub fn settle(&mut self) {
        self.disk.iter().for_each(Disk::free);
        self.await_idle();
        if self.is_cluster {
            self.nodes.iter().for_each(|node| super::jobs::await_migrations(node.port()));
        }
        let is_cluster = self.is_cluster;
        let read = |port| wait::until_ok("the node serves", PATIENCE, || data::read(port, is_cluster));
        let served: HashMap<u16, Data> =
            self.primaries().into_iter().map(|port| (port, read(port))).collect();
        let whole: Data =
            served.values().flatten().map(|(key, value)| (key.clone(), value.clone())).collect();
        assert_eq!(
            whole.len(),
            served.values().map(Data::len).sum::<usize>(),
            "two primaries have the same key"
        );
        let last = self.moments.len() - 1;
        self.assert_moment(
            "the data of the primaries",
            &whole,
            if self.is_uncertain { 0 } else { last }..=last,
            true,
        );

        let mut copies = served;
        for port in self.nodes.iter().map(Server::port) {
            if let Some(primary) = self.await_replica(port) {
                let expected = copies.get(&primary).cloned().unwrap_or_else(|| read(primary));
                // The keys of a slot that has left are gone at once, and enter the stream in later turns.
                let found = wait::until_ok("the replica has no keys of other shards", PATIENCE, || {
                    let found = read(port);
                    let has_left = |key| !expected.contains_key(key) && whole.contains_key(key);
                    if found.keys().any(has_left) { Err(difference(&found, &expected)) } else { Ok(found) }
                });
                assert!(
                    found == expected,
                    "a replica differs from its primary: {}",
                    difference(&found, &expected)
                );
                copies.insert(port, found);
            }
        }
        if self.await_idle().has("aof_enabled") {
            let (path, expected) = (self.directory().join("appendonlydir"), &copies[&self.port()]);
            // Neither a replica nor an eviction waits for the AOF.
            wait::until_ok("the AOF has the node's data", PATIENCE / 3, || {
                let found = self.load(&path);
                (found == *expected).then_some(()).ok_or_else(|| difference(&found, expected))
            });
        }
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        if let Some(tool) = &mut self.tool {
            let _ = tool.kill();
            let _ = tool.wait();
        }
        self.nodes.clear();
        PORTS.lock().expect("nothing panics while it is locked").extend(&self.ports);
    }
}

/// Returns a path of ours as text.
pub fn text(path: &Path) -> &str {
    path.to_str().expect("our own name")
}
