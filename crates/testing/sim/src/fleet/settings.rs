//! The directives of the simulated nodes. The seed chooses them, and they are the same for all nodes of a run.

use super::PRIMARIES;
use super::host::{PLAIN_PORT, PORT};
use config::Config;
use runtime::simulated::{ALL_HOSTS, Crash, HostId, World};
use state::facts::Scale;
use std::collections::BTreeMap;

/// `cluster-node-timeout`, milliseconds.
pub(super) const NODE_TIMEOUT_MS: u64 = 1_000;

/// The directives of a node with `sync-commit yes`.
#[derive(Clone, Copy, Debug)]
pub(super) struct SyncCommit {
    /// Whether `sync-commit-lease` has its default, and not 0.
    pub has_lease: bool,
    /// `min-sync-replicas`
    pub min_replicas: u64,
}

impl SyncCommit {
    pub fn directives(self) -> impl Iterator<Item = (&'static str, String)> {
        let lease = (!self.has_lease).then(|| ("sync-commit-lease", "0".to_owned()));
        lease
            .into_iter()
            .chain([("min-sync-replicas", self.min_replicas.to_string()), ("sync-commit", "yes".to_owned())])
    }
}

#[derive(Clone, Debug)]
pub(super) struct Settings {
    pub is_cluster: bool,
    /// When the nodes bring their AOF to the disk (`appendfsync`); `None` if they have none.
    pub appendfsync: Option<&'static str>,
    pub save: &'static str,
    pub snapshot_format: &'static str,
    /// `auto-aof-rewrite-min-size`
    pub rewrite_size: &'static str,
    pub diskless_sync: &'static str,
    /// `cluster-secret` and `cluster-secret-also`; empty if there is none.
    pub secret: String,
    pub secret_also: String,
    /// `acl-cluster`
    pub shares_users: bool,
    /// The password in the line of the user `filed`, if there is such a line.
    pub filed_password: Option<u64>,
    /// `cluster-shards`. Unless it is 0, the nodes have `cluster-join`, too.
    pub shards: usize,
    /// `cluster-replicas`
    pub replicas: usize,
    /// The host with `cluster-witness yes`.
    pub witness: Option<HostId>,
    /// Whether the nodes have `plain-port`.
    pub has_plain_port: bool,
    /// `cluster-databases`
    pub databases: usize,
    pub sync_commit: Option<SyncCommit>,
    /// By how much windows, budgets and thresholds are shrunk.
    pub scale: Scale,
    /// The zones of the hosts for which a scenario has chosen one.
    pub zones: BTreeMap<usize, u64>,
    /// `compress-everything`
    pub compresses: bool,
    /// Further directives.
    pub others: &'static [(&'static str, &'static str)],
}

impl Settings {
    /// Returns the settings of a seed. Any four seeds in a row have all kinds of AOF: none, and each `appendfsync`.
    pub fn new(world: &World, seed: u64, is_cluster: bool) -> Settings {
        let choose = |values: &[&'static str]| values[world.random_below(values.len() as u64) as usize];
        Settings {
            is_cluster,
            appendfsync: [None, Some("everysec"), Some("always"), Some("no")][(seed % 4) as usize],
            save: choose(&["", "20 1"]),
            snapshot_format: choose(&["rdb", "native"]),
            rewrite_size: choose(&["16kb", "128kb"]),
            diskless_sync: choose(&["yes", "no"]),
            secret: String::new(),
            secret_also: String::new(),
            shares_users: false,
            filed_password: None,
            shards: 0,
            replicas: 1,
            witness: None,
            has_plain_port: false,
            databases: 1,
            sync_commit: None,
            scale: Scale::default(),
            zones: BTreeMap::new(),
            compresses: seed & crate::world::COMPRESSING != 0,
            others: &[],
        }
    }

    /// Returns whether each reply to a write says that the write is on the disk.
    pub fn syncs_always(&self) -> bool {
        self.appendfsync == Some("always")
    }

    /// Returns whether a node finds all that it had written after such a crash.
    pub fn keeps_writes(&self, how: Crash) -> bool {
        self.syncs_always() || self.appendfsync.is_some() && how == Crash::Killed
    }

    /// Returns the configuration of a host's node.
    pub fn config(&self, host: HostId, cores: u64) -> Config {
        let yes = |is: bool| if is { "yes" } else { "no" };
        let directives = [
            ("port", &*PORT.to_string()),
            ("bind", &host.ip().to_string()),
            ("protected-mode", "no"),
            ("cluster-enabled", yes(self.is_cluster)),
            ("cluster-databases", &self.databases.to_string()),
            ("cluster-node-timeout", &NODE_TIMEOUT_MS.to_string()),
            ("cluster-secret", &self.secret),
            ("cluster-secret-also", &self.secret_also),
            ("acl-cluster", yes(self.shares_users)),
            ("cluster-join", if self.shards > 0 { ALL_HOSTS } else { "" }),
            ("cluster-shards", &self.shards.to_string()),
            ("cluster-replicas", &self.replicas.to_string()),
            ("cluster-witness", yes(self.witness == Some(host))),
            ("plain-port", &if self.has_plain_port { PLAIN_PORT } else { 0 }.to_string()),
            (
                "availability-zone",
                &self.zones.get(&host.0).map_or((host.0 % PRIMARIES) as u64, |zone| *zone).to_string(),
            ),
            ("repl-diskless-sync", self.diskless_sync),
            ("repl-diskless-sync-delay", "0"),
            ("enable-debug-command", "yes"),
            ("cores", &cores.to_string()),
            ("compress-everything", yes(self.compresses)),
            ("save", self.save),
            ("snapshot-format", self.snapshot_format),
            ("appendonly", yes(self.appendfsync.is_some())),
            ("appendfsync", self.appendfsync.unwrap_or("no")),
            ("auto-aof-rewrite-min-size", self.rewrite_size),
        ]
        .map(|(name, value)| (name, value.to_owned()));
        let all = directives.into_iter().chain(self.sync_commit.into_iter().flat_map(SyncCommit::directives));
        let all = all.chain(self.filed_password.map(|password| ("user filed on", format!(">{password}"))));
        config_of(all.chain(self.others.iter().map(|&(name, value)| (name, value.to_owned()))))
    }
}

/// Returns the configuration with these directives.
pub(super) fn config_of(directives: impl Iterator<Item = (&'static str, String)>) -> Config {
    let arguments: Vec<String> = directives.flat_map(|(name, value)| [format!("--{name}"), value]).collect();
    config::from_command_line(&arguments, &mut NoFiles).expect("good directives").config
}

struct NoFiles;

impl config::Sources for NoFiles {
    fn read_file(&mut self, _: &[u8]) -> Result<Vec<u8>, String> {
        Err("there are no files".to_owned())
    }
    fn read_stdin(&mut self) -> Result<Vec<u8>, String> {
        Err("there is no input".to_owned())
    }
}
