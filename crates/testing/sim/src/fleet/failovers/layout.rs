//! The shards, the replicas and the directives of a cluster. Whatever is not named here has its default.

use crate::fleet::host::PORT;
use crate::fleet::settings::config_of;
use crate::fleet::SECOND_US;
use config::Config;
use runtime::simulated::{HostId, World, ALL_HOSTS};
use slot::{slot_of, SLOT_COUNT};
use std::ops::Range;

/// The default of `cluster-node-timeout`, seconds.
const DEFAULT_TIMEOUT_S: u64 = 15;

type Directives = &'static [(&'static str, &'static str)];

/// Any four seeds in a row have all of these. Snapshots are frequent, because a run is short.
const PERSISTENCE: [Directives; 4] = [
    &[("appendonly", "yes")],
    &[("appendonly", "yes"), ("appendfsync", "always")],
    &[("save", "5 1")],
    &[("save", "")],
];

const NO_SYNC_DELAY: (&str, &str) = ("repl-diskless-sync-delay", "0");

/// The node timeout of `ringslot init`, seconds.
const TIMEOUT_OF_INIT_S: u64 = 5;

/// Where the directives of a cluster come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Recipe {
    /// The defaults, but for a shorter node timeout.
    Snapshots,
    /// The same with `appendonly yes`.
    Aof,
    /// `ringslot init`
    Init,
    /// `ringslot init --no-sync-commit`
    InitWithoutSync,
}

/// A kind of cluster that people run. If it has an even number of nodes in fewer than three shards, a witness is added.
#[derive(Clone, Copy, Debug)]
pub(super) struct Shape {
    pub recipe: Recipe,
    pub shards: usize,
    pub replicas: usize,
}

#[derive(Debug)]
pub(super) struct Layout {
    pub shards: usize,
    /// The shard in which each host begins. The first hosts are the primaries.
    pub homes: Vec<usize>,
    /// The host that only votes. Its home means nothing.
    pub witness: Option<usize>,
    pub node_timeout_us: u64,
    directives: Vec<(&'static str, &'static str)>,
}

impl Layout {
    /// Returns a cluster of 3 to 12 nodes. Its first shard, which gets most faults, has up to three replicas.
    pub fn any(world: &World, seed: u64) -> Layout {
        let choose = |values: &[u64]| values[world.random_below(values.len() as u64) as usize];
        let shards = choose(&[1, 1, 3, 3, 3, 3, 3, 5]) as usize;
        let mut homes: Vec<usize> = (0..shards).chain(0..shards).collect();
        let further = if shards == 1 { 1 } else { choose(&[0, 0, 1, 1, 1, 2]) };
        homes.extend((0..further).map(|_| 0));
        let timeout_s = if world.random_below(16) == 0 { DEFAULT_TIMEOUT_S } else { choose(&[3, 4, 5]) };
        let mut directives = PERSISTENCE[seed as usize % PERSISTENCE.len()].to_vec();
        if shards == 1 {
            directives.push(("cluster-replicas-vote", "yes"));
        }
        if world.random_below(2) == 0 {
            // The load is light, so only a small backlog is ever overrun.
            directives.push(("repl-backlog-size", "16kb"));
        }
        if world.random_below(3) == 0 {
            directives.push(NO_SYNC_DELAY);
        }
        Layout { shards, homes, witness: None, node_timeout_us: timeout_s * SECOND_US, directives }
    }

    /// Returns a cluster of so many nodes, with the default node timeout, and one or two replicas for each primary.
    pub fn large(seed: u64, nodes: usize) -> Layout {
        let shards = nodes / if seed % 5 == 4 { 3 } else { 2 };
        Layout {
            shards,
            homes: (0..nodes).map(|host| host % shards).collect(),
            witness: None,
            node_timeout_us: DEFAULT_TIMEOUT_S * SECOND_US,
            directives: [PERSISTENCE[seed as usize % PERSISTENCE.len()], &[NO_SYNC_DELAY]].concat(),
        }
    }

    /// Returns a cluster of this shape.
    pub fn of(Shape { recipe, shards, replicas }: Shape) -> Layout {
        const COUNTS: [&str; 4] = ["0", "1", "2", "3"];
        let mut homes: Vec<usize> = (0..shards * (1 + replicas)).map(|host| host % shards).collect();
        let witness = (shards < 3 && homes.len().is_multiple_of(2)).then_some(homes.len());
        homes.extend(witness.map(|_| 0));
        let mut directives = Vec::from_iter((recipe != Recipe::Snapshots).then_some(("appendonly", "yes")));
        if matches!(recipe, Recipe::Init | Recipe::InitWithoutSync) {
            directives.extend([
                ("cluster-join", ALL_HOSTS),
                ("cluster-shards", COUNTS[shards]),
                ("cluster-replicas", COUNTS[replicas]),
                ("cluster-replica-validity-factor", "0"),
            ]);
        }
        // Nodes that found a small cluster by themselves do the same.
        directives.extend((shards < 3).then_some(("cluster-replicas-vote", "yes")));
        directives.extend((recipe == Recipe::Init).then_some(("sync-commit", "yes")));
        Layout { shards, homes, witness, node_timeout_us: TIMEOUT_OF_INIT_S * SECOND_US, directives }
    }

    pub fn has_sync_commit(&self) -> bool {
        self.directives.contains(&("sync-commit", "yes"))
    }

    pub fn has_aof(&self) -> bool {
        self.directives.contains(&("appendonly", "yes"))
    }

    fn slots(&self, shard: usize) -> Range<usize> {
        shard * SLOT_COUNT / self.shards..(shard + 1) * SLOT_COUNT / self.shards
    }

    /// Returns a key of a shard that begins with `prefix`.
    pub fn key(&self, prefix: &str, shard: usize) -> String {
        let mut keys = (0..u32::MAX).map(|number| format!("{prefix}{number}"));
        keys.find(|key| self.slots(shard).contains(&slot_of(key.as_bytes()).index())).expect("it has slots")
    }

    pub fn config(&self, host: HostId, cores: u64) -> Config {
        let own = [
            ("port", PORT.to_string()),
            ("bind", host.ip().to_string()),
            ("protected-mode", "no".to_owned()),
            ("cluster-enabled", "yes".to_owned()),
            ("cluster-node-timeout", (self.node_timeout_us / 1_000).to_string()),
            ("cluster-witness", if self.witness == Some(host.0) { "yes" } else { "no" }.to_owned()),
            ("cores", cores.to_string()),
        ];
        config_of(
            own.into_iter().chain(self.directives.iter().map(|&(name, value)| (name, value.to_owned()))),
        )
    }

    /// Returns the nodes.conf with which a host begins. `names` are the node ids of all hosts.
    pub fn nodes_conf(&self, myself: usize, names: &[String]) -> String {
        let line = |(host, &shard): (usize, &usize)| {
            let address = format!("{}:{PORT}@{}", HostId(host).ip(), PORT + 10_000);
            let flag = if host == myself { "myself," } else { "" };
            let is_witness = self.witness == Some(host);
            let (slots, epoch) = (self.slots(shard), if is_witness { 0 } else { shard + 1 });
            let role = match host == shard {
                _ if is_witness => "master - 0 0 0 connected".to_owned(),
                true => format!("master - 0 0 {epoch} connected {}-{}", slots.start, slots.end - 1),
                false => format!("slave {} 0 0 {epoch} connected", names[shard]),
            };
            format!("{} {address},,tls-port=0,shard-id={epoch:040} {flag}{role}\n", names[host])
        };
        let lines: String = self.homes.iter().enumerate().map(line).collect();
        format!("{lines}vars currentEpoch {} lastVoteEpoch 0\n", self.shards)
    }
}
