//! The shards, the replicas and the directives of a cluster. Whatever is not named here has its default.

use crate::fleet::SECOND_US;
use crate::fleet::host::PORT;
use crate::fleet::settings::config_of;
use config::Config;
use runtime::simulated::{ALL_HOSTS, HostId, World};
use slot::{SLOT_COUNT, slot_of};
use std::ops::Range;

/// The default of `cluster-node-timeout`, seconds.
const DEFAULT_TIMEOUT_S: u64 = 15;

type Directives = &'static [(&'static str, &'static str)];

/// Any four seeds in a row have all of these. Snapshots are frequent, because a run is short.
const PERSISTENCE: [Directives; 4] =
    [&[("appendonly", "yes")], &[("appendonly", "yes"), ALWAYS], &[("save", "5 1")], &[("save", "")]];

const ALWAYS: (&str, &str) = ("appendfsync", "always");
const TWO_COPIES: (&str, &str) = ("min-sync-replicas", "1");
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
    /// `ringslot init`, with `appendfsync everysec` and the other defaults of sync commit.
    Everysec,
    /// `ringslot init`
    Init,
    /// `ringslot init --no-sync-commit`
    InitWithoutSync,
}

impl Recipe {
    pub fn has_sync_commit(self) -> bool {
        matches!(self, Recipe::Everysec | Recipe::Init)
    }

    pub fn has_cluster_join(self) -> bool {
        !matches!(self, Recipe::Snapshots | Recipe::Aof)
    }
}

/// A kind of cluster that people run. If it has an even number of nodes in fewer than three shards, a witness is added.
#[derive(Clone, Copy, Debug)]
pub(super) struct Shape {
    pub recipe: Recipe,
    pub shards: usize,
    pub replicas: usize,
}

#[derive(Clone, Debug)]
pub(super) struct Layout {
    pub shards: usize,
    /// The shard in which each host begins. The first hosts are the primaries.
    pub homes: Vec<usize>,
    /// The host that only votes. Its home means nothing.
    pub witness: Option<usize>,
    /// The host that plays the part of each of these hosts. That is the same one, unless the nodes choose their roles.
    pub cast: Vec<usize>,
    /// The hosts that start without a nodes.conf, and that no other node knows.
    pub newcomers: Vec<usize>,
    pub node_timeout_us: u64,
    directives: Vec<(&'static str, &'static str)>,
}

impl Layout {
    fn new(
        shards: usize,
        homes: Vec<usize>,
        timeout_s: u64,
        directives: Vec<(&'static str, &'static str)>,
    ) -> Layout {
        let (cast, node_timeout_us) = ((0..homes.len()).collect(), timeout_s * SECOND_US);
        Layout { shards, homes, witness: None, cast, newcomers: Vec::new(), node_timeout_us, directives }
    }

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
        Layout::new(shards, homes, timeout_s, directives)
    }

    /// Returns a cluster of so many nodes, with the default node timeout, and one or two replicas for each primary.
    pub fn large(seed: u64, nodes: usize) -> Layout {
        let shards = nodes / if seed % 5 == 4 { 3 } else { 2 };
        let directives = [PERSISTENCE[seed as usize % PERSISTENCE.len()], &[NO_SYNC_DELAY]].concat();
        Layout::new(shards, (0..nodes).map(|host| host % shards).collect(), DEFAULT_TIMEOUT_S, directives)
    }

    /// Returns a cluster of this shape.
    pub fn of(Shape { recipe, shards, replicas }: Shape) -> Layout {
        const COUNTS: [&str; 4] = ["0", "1", "2", "3"];
        let mut homes: Vec<usize> = (0..shards * (1 + replicas)).map(|host| host % shards).collect();
        let witness = (shards < 3 && homes.len().is_multiple_of(2)).then_some(homes.len());
        homes.extend(witness.map(|_| 0));
        let mut directives = Vec::from_iter((recipe != Recipe::Snapshots).then_some(("appendonly", "yes")));
        if recipe.has_cluster_join() {
            directives.extend([
                ("cluster-join", ALL_HOSTS),
                ("cluster-shards", COUNTS[shards]),
                ("cluster-replicas", COUNTS[replicas]),
                ("cluster-replica-validity-factor", "0"),
            ]);
        }
        // Nodes that found a small cluster by themselves do the same.
        directives.extend((shards < 3).then_some(("cluster-replicas-vote", "yes")));
        directives.extend(recipe.has_sync_commit().then_some(("sync-commit", "yes")));
        if recipe == Recipe::Init {
            directives.extend([ALWAYS, ("sync-commit-lease", "500")]);
            directives.extend((replicas > 1).then_some(TWO_COPIES));
        }
        Layout { witness, ..Layout::new(shards, homes, TIMEOUT_OF_INIT_S, directives) }
    }

    /// Leaves the first replica of the first shard out of the cluster. Its first sync begins without a delay.
    pub fn leave_replica_out(&mut self) {
        self.newcomers.push(self.shards);
        self.directives.push(NO_SYNC_DELAY);
    }

    /// Returns whether all nodes have their roles from the start.
    pub fn is_founded(&self) -> bool {
        self.newcomers.is_empty()
    }

    /// Returns whether a copy outlasts a power loss.
    pub fn fsyncs_always(&self) -> bool {
        self.directives.contains(&ALWAYS)
    }

    /// Returns how many nodes of a shard must have a write before it is acknowledged.
    pub fn fewest_copies(&self) -> usize {
        1 + usize::from(self.directives.contains(&TWO_COPIES))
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

    /// Returns the configuration of a host. If it `loads_slowly`, a load goes on only when `key-load-delay` is set to 0.
    pub fn config(&self, host: HostId, cores: u64, loads_slowly: bool) -> Config {
        let own = [
            ("port", PORT.to_string()),
            ("bind", host.ip().to_string()),
            ("protected-mode", "no".to_owned()),
            ("cluster-enabled", "yes".to_owned()),
            ("cluster-node-timeout", (self.node_timeout_us / 1_000).to_string()),
            ("cluster-witness", if self.witness == Some(host.0) { "yes" } else { "no" }.to_owned()),
            ("cores", cores.to_string()),
            ("key-load-delay", if loads_slowly { i32::MAX } else { 0 }.to_string()),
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
        let known = self.homes.iter().enumerate().filter(|(host, _)| !self.newcomers.contains(host));
        let lines: String = known.map(line).collect();
        format!("{lines}vars currentEpoch {} lastVoteEpoch 0\n", self.shards)
    }
}
