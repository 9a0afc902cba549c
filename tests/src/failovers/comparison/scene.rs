//! The cluster of one fault, and the steps of which faults consist.

use super::faults::{Kind, PRIMARY, Storage};
use crate::disk::Disk;
use crate::failovers::hosts::{Hosts, RECOVERY, call, connect, port_of, shows};
use crate::failovers::network::ip_of;
use crate::program::Program;
use crate::random::Random;
use crate::router::SLOTS;
use crate::server::{LOG, Setup, TempDir};
use crate::{nodes, preload, wait};
use std::ops::Range;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{fs, thread};

/// The default of `save`, which other tests turn off.
const SAVE_POINTS: &str = "3600 1 300 100 60 10000";
/// The pause between two looks at the nodes.
const LOOK: Duration = Duration::from_millis(200);

pub struct Scene {
    pub hosts: Hosts,
    /// The disk of the first primary, with [`Storage::AofOnSickDisk`]. It is dropped after the nodes.
    pub disk: Disk,
    _library: TempDir,
    kind: &'static Kind,
    random: Random,
}

/// Prints a step with the time of day in UTC.
pub fn note(step: &str) {
    let ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    eprintln!(
        "{:02}:{:02}:{:02}.{:03} {step}",
        ms / 3_600_000 % 24,
        ms / 60_000 % 60,
        ms / 1000 % 60,
        ms % 1000
    );
}

/// Repeats a command until a node accepts it, and returns the text of the reply.
pub fn tell(node: usize, command: &str) -> String {
    let args: Vec<&str> = command.split(' ').collect();
    let reply = wait::until_ok(command, RECOVERY, || call(node, &args).inspect_err(|_| thread::sleep(LOOK)));
    note(&format!("node {node}: {command}"));
    reply.text()
}

/// Waits so long for one of these nodes to be a primary, and returns it.
pub fn primary_among(nodes: &[usize], patience: Duration) -> Option<usize> {
    wait::until(patience, || {
        thread::sleep(LOOK);
        nodes.iter().copied().find(|&node| shows(node, "role:master").is_ok())
    })
}

pub fn replicate(replica: usize, primary: usize) {
    tell(replica, &format!("CLUSTER REPLICATE {}", tell(primary, "CLUSTER MYID")));
}

impl Scene {
    /// Starts the nodes that a kind needs, and waits until they are a whole cluster.
    pub fn start(kind: &'static Kind, server: &Program, seed: u64) -> Scene {
        let setup =
            Setup::of(server).cores(2).cluster().with("protected-mode", "no").with("save", SAVE_POINTS);
        let setup = if kind.storage == Storage::Snapshots { setup } else { setup.with("appendonly", "yes") };
        let setup = kind.directives.iter().fold(setup, |setup, (name, value)| setup.with(name, value));
        let (mut setups, disk, library) =
            (vec![setup.clone(); kind.nodes()], Disk::mount(16), TempDir::new("library"));
        if kind.storage == Storage::AofOnSickDisk {
            let preloaded = preload::compile(preload::SICK_DISK, library.path());
            setups[PRIMARY] =
                setup.with("dir", &disk.path().display().to_string()).env("LD_PRELOAD", &preloaded);
        }
        let scene = Scene {
            hosts: Hosts::of(setups, false),
            disk,
            _library: library,
            kind,
            random: Random::new(seed),
        };
        scene.form();
        scene
    }

    fn form(&self) {
        for shard in 0..self.kind.shards {
            let slots = self.slots_of(shard);
            tell(shard, &format!("CLUSTER ADDSLOTSRANGE {} {}", slots.start, slots.end - 1));
        }
        for node in self.nodes() {
            tell(node, &format!("CLUSTER SET-CONFIG-EPOCH {}", node + 1));
            for other in 0..node {
                tell(node, &format!("CLUSTER MEET {} {}", ip_of(other), port_of(other)));
            }
        }
        self.await_replicas(0);
        for (replica, &primary) in (self.kind.shards..).zip(self.kind.replicas) {
            replicate(replica, primary);
        }
        self.await_whole();
    }

    pub fn nodes(&self) -> Range<usize> {
        0..self.kind.nodes()
    }

    fn slots_of(&self, shard: usize) -> Range<usize> {
        shard * SLOTS / self.kind.shards..(shard + 1) * SLOTS / self.kind.shards
    }

    /// Returns a key of a shard, which is a hash tag, too.
    pub fn key_of(&self, shard: usize) -> String {
        let slot_of = |key: &str| call(shard, &["CLUSTER", "KEYSLOT", key]).expect("the node runs").integer();
        let mut keys = (0..SLOTS).map(|number| format!("{{{number}}}"));
        keys.find(|key| self.slots_of(shard).contains(&(slot_of(key) as usize)))
            .expect("a shard has many slots")
    }

    /// Waits until all nodes agree on a healthy cluster, and each replica follows its primary.
    pub fn await_whole(&self) {
        self.await_replicas(self.kind.replicas.len());
        note("the cluster is whole");
    }

    fn await_replicas(&self, count: usize) {
        let view_of = |node| {
            let mut client = connect(node)?;
            let lines = nodes::nodes(&mut client)?;
            let is_whole = nodes::info(&mut client, "cluster_state").is_ok_and(|state| state == "ok")
                && lines.len() == self.kind.nodes()
                && lines.values().all(|line| line.connected && line.flags.len() == 1)
                && lines.values().filter(|line| line.is("slave")).count() == count;
            match is_whole {
                true => Ok(lines.into_iter().map(|(id, line)| (id, line.primary, line.slots)).collect()),
                false => Err(format!("node {node} sees {lines:#?}")),
            }
        };
        wait::until_ok("the cluster is whole", RECOVERY, || {
            thread::sleep(2 * LOOK);
            let views: Vec<Vec<_>> = self.nodes().map(view_of).collect::<Result<_, _>>()?;
            let linked = self.nodes().filter(|&node| shows(node, "master_link_status:up").is_ok()).count();
            let is_whole = linked == count && views.iter().all(|view| *view == views[0]);
            is_whole.then_some(()).ok_or_else(|| format!("{linked} replicas have a link: {views:#?}"))
        });
    }

    /// Lets a random time pass.
    pub fn pause(&mut self, ms: Range<usize>) {
        thread::sleep(Duration::from_millis((ms.start + self.random.below(ms.len())) as u64));
    }

    pub fn kill(&mut self, node: usize) {
        note(&format!("node {node}: SIGKILL"));
        self.hosts.kill(node);
    }

    /// Sends a node one of the signals of [`crate::process`].
    pub fn signal<F: Fn(u32)>(&self, node: usize, send: F) {
        note(&format!("node {node}: {}", std::any::type_name::<F>()));
        send(self.hosts.pid(node));
    }

    pub fn start_all(&mut self) {
        note("the nodes that have ended start again");
        self.hosts.start_all();
    }

    pub fn start_again(&mut self, node: usize) {
        note(&format!("node {node} starts again"));
        self.hosts.start_again(node);
    }

    /// Lets no packet pass between a node and some others.
    pub fn cut(&mut self, node: usize, others: &[usize]) {
        note(&format!("node {node}: cut off from {others:?}"));
        self.hosts.network.cut(&[node], others);
        self.hosts.network.cut(others, &[node]);
    }

    /// Writes more to the first primary of a shard than its backlog or the buffers of a connection hold.
    pub fn burst(&self, shard: usize) {
        let (key, value) = (self.key_of(shard) + "burst", "x".repeat(500_000));
        (0..32).for_each(|_| call(shard, &["SET", &key, &value]).expect("the primary serves").ok());
        note(&format!("node {shard}: a burst of writes"));
    }

    /// Lets the disk stand still while `during` runs.
    pub fn freeze_disk(&self, during: impl FnOnce()) {
        let flag = self.disk.path().join("frozen");
        fs::write(&flag, "").expect("our own directory");
        during();
        fs::remove_file(flag).expect("it was written");
    }
}

impl Drop for Scene {
    fn drop(&mut self) {
        for node in self.nodes() {
            let log = fs::read(self.hosts.dir_of(node).join(LOG)).unwrap_or_default();
            eprintln!("--- log of node {node}\n{}", String::from_utf8_lossy(&log));
        }
    }
}
