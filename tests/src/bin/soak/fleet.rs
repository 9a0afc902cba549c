//! The nodes of a setting: how they are configured, who follows whom, and when they are healthy.

use std::path::Path;

use ringslot_tests::certificates::{Authority, Credentials};
use ringslot_tests::client::Address;
use ringslot_tests::preload;
use ringslot_tests::server::{Setup, free_port};

use crate::gateway::Gateway;
use crate::node::{Info, Login, Node};
use crate::options::{Options, Setting};
use crate::soak::{Look, Outcome, Soak};

pub const CORES: usize = 4;
/// What a node may use beyond its share of the data: for its cores and its clients.
const SPARE_BYTES: usize = 12 << 20;
pub const BACKLOG_BYTES: usize = 16 << 20;
/// The least size at which an AOF is rewritten by itself.
pub const AOF_BYTES: usize = 64 << 20;

pub const OPERATOR: Login = ("operator", "password-of-the-operator");
const APPLICATION: Login = ("shop", "password-of-the-shop");
const USERS: &str = "user default off\n\
    user operator on >password-of-the-operator ~* &* +@all\n\
    user shop on >password-of-the-shop ~* &* +@all -@admin -flushall -flushdb -swapdb\n\
    user node on >password-of-the-nodes +psync +replconf +ping +cluster|failover +cluster|nodes +cluster|syncslots +relay ~*\n";
/// The queues behind the gateway log in as nobody.
const OPEN_DEFAULT: &str = "user default on nopass ~* &* +@all -@admin";

/// A primary and its replicas.
pub struct Shard<'a> {
    pub primary: &'a Node,
    pub replicas: Vec<&'a Node>,
}

impl<'a> Shard<'a> {
    /// Returns the primary, and then the replicas.
    pub fn nodes(&self) -> Vec<&'a Node> {
        [self.primary].into_iter().chain(self.replicas.iter().copied()).collect()
    }

    /// Waits until the replicas have applied all that the primary has now.
    pub fn await_replicas(&self, soak: &Soak) -> Outcome {
        let offset = self.primary.info()?.number("master_repl_offset");
        self.replicas.iter().try_for_each(|replica| {
            let what = format!("{replica}, on its way to the offset {offset} of {},", self.primary);
            soak.await_that(&what, || match replica.info()?.number("slave_repl_offset") {
                applied if applied >= offset => Ok(()),
                applied => Err(format!("it is at {applied}; {}", replica.progress())),
            })
        })
    }
}

pub struct Fleet {
    pub nodes: Vec<Node>,
    /// Outside of a cluster, its target is the primary.
    pub gateway: Gateway,
    /// What clients need for TLS, and how applications log in. Only clusters have these.
    pub credentials: Option<Credentials>,
    pub application: Option<Login>,
    pub maxmemory: usize,
    setting: Setting,
    _authority: Authority,
}

impl Fleet {
    /// Describes the nodes, and starts none.
    pub fn new(options: &Options, setting: Setting, dir: &Path) -> Fleet {
        let is_cluster = setting.is_cluster();
        let (shards, size) = setting.layout();
        let ports: Vec<u16> = (0..shards * size).map(|_| free_port()).collect();
        let has_plain_ports = setting == Setting::Small;
        let plain_ports: Vec<u16> = ports.iter().filter(|_| has_plain_ports).map(|_| free_port()).collect();
        let maxmemory = (options.megabytes << 20) / shards + SPARE_BYTES;
        let authority = Authority::new("soak");
        let credentials = is_cluster.then(|| authority.trusted_by(Some(&authority.issue("client"))));
        let mut setup = Setup::subject(CORES)
            .env("LD_PRELOAD", &preload::compile(preload::SICK_DISK, dir))
            .with("min-active-cores", "1")
            .with("random-active-cores", "yes")
            .with("value-compression", if setting == Setting::Sync { "no" } else { "yes" })
            .with("appendonly", "yes")
            .with("aof-timestamp-enabled", "yes")
            .with("aof-keep-hours", if matches!(setting, Setting::Sync | Setting::Small) { "1" } else { "0" })
            .with("auto-aof-rewrite-min-size", &AOF_BYTES.to_string())
            .with("save", "3600 1")
            .with("maxmemory", &maxmemory.to_string())
            .with(
                "maxmemory-policy",
                if setting.is_adaptive() { "volatile-adaptive" } else { "volatile-ttl" },
            )
            .with("repl-backlog-size", &BACKLOG_BYTES.to_string())
            .with("repl-diskless-sync-delay", "0")
            .with(
                "repl-throttling-enabled",
                if matches!(setting, Setting::Cluster | Setting::Sync) { "yes" } else { "no" },
            )
            // On a slow machine, too, an orderly stop waits for the replica, and so loses nothing.
            .with("shutdown-timeout", &(options.patience.as_secs() / 2).to_string());
        if is_cluster {
            let places: Vec<_> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
            let users =
                if has_plain_ports { &USERS.replace("user default off", OPEN_DEFAULT) } else { USERS };
            setup = setup
                .cluster()
                .tls(&authority)
                .with("tls-cluster", "yes")
                .with("tls-replication", "yes")
                .with("aclfile", &authority.write("users.acl", users))
                .with("masteruser", "node")
                .with("masterauth", "password-of-the-nodes")
                .with("cluster-join", &places.join(" "))
                .with("cluster-shards", &shards.to_string())
                .with("cluster-replicas", &(size - 1).to_string())
                .with("cluster-databases", "16")
                .with("config-cluster", "yes")
                .with("cluster-stale-failover", "no")
                .with("shutdown-keeps-last-copy", "yes")
                // A busy machine must not cause a failover, which could lose writes.
                .with("cluster-node-timeout", "10000")
                .with("cluster-replica-validity-factor", "0")
                .with("sync-commit", if setting.has_sync_commit() { "yes" } else { "no" });
        }
        let node = |(number, &port): (usize, &u16)| {
            let plain_port = plain_ports.get(number).map_or("0".into(), u16::to_string);
            let address = credentials.clone().map_or(Address::Port(port), |tls| Address::Tls(port, tls));
            let (dir, operator) = (dir.join(format!("node-{port}")), is_cluster.then_some(OPERATOR));
            Node::new(setup.clone().with("plain-port", &plain_port), address, dir, operator, options.patience)
        };
        Fleet {
            nodes: ports.iter().enumerate().map(node).collect(),
            gateway: Gateway::new(ports[0], plain_ports),
            credentials,
            application: is_cluster.then_some(APPLICATION),
            maxmemory,
            setting,
            _authority: authority,
        }
    }

    pub fn node_at(&self, port: u16) -> Outcome<&Node> {
        self.nodes.iter().find(|node| node.port == port).ok_or(format!("no node has the port {port}"))
    }

    pub fn start_all(&self, soak: &Soak) -> Outcome {
        self.nodes.iter().try_for_each(|node| self.start(soak, node))?;
        self.await_health(soak)
    }

    /// Starts a node, outside of a cluster in the role that it has to have.
    pub fn start(&self, soak: &Soak, node: &Node) -> Outcome {
        let primary = self.node_at(self.gateway.target())?;
        node.start(soak, (!self.setting.is_cluster() && primary.port != node.port).then_some(primary))
    }

    /// Returns the shards in the order of their first nodes, so that a seed picks the same one whatever the roles are.
    pub fn shards(&self) -> Outcome<Vec<Shard<'_>>> {
        let mut followed = Vec::new();
        for node in &self.nodes {
            let info = node.info()?;
            followed.push(info.text("master_port").parse().unwrap_or(node.port));
        }
        let mut shards: Vec<Shard> = Vec::new();
        for &port in &followed {
            if shards.iter().all(|shard| shard.primary.port != port) {
                let members = self.nodes.iter().zip(&followed).filter(|&(_, &primary)| primary == port);
                let replicas = members.map(|(node, _)| node).filter(|node| node.port != port).collect();
                shards.push(Shard { primary: self.node_at(port)?, replicas });
            }
        }
        Ok(shards)
    }

    /// Returns words that change while the jobs of any node make progress.
    pub fn progress(&self) -> String {
        self.nodes.iter().map(Node::progress).collect::<Vec<_>>().join(", ")
    }

    /// Waits until each shard has its primary and its replicas, and all nodes agree on that.
    pub fn await_health(&self, soak: &Soak) -> Outcome {
        soak.await_job("the recovery of the nodes", || {
            for (node, info) in self.nodes.iter().filter_map(|node| Some((node, node.info().ok()?))) {
                if info.number("stream_stopped") != 0 {
                    return Err(format!(
                        "{node} has stopped replicating: {}",
                        info.text("stream_stopped_reason")
                    ));
                }
            }
            Ok(self.health().map_or_else(|why| Look::At(format!("{why}; {}", self.progress())), Look::Done))
        })
    }

    fn health(&self) -> Outcome {
        let shards = self.shards()?;
        let (_, size) = self.setting.layout();
        for shard in &shards {
            if shard.nodes().len() != size {
                return Err(format!("{} has {} replicas", shard.primary, shard.replicas.len()));
            }
            let has = |node: &Node, field: &str, wanted: &str| match node.info()?.text(field) {
                found if found == wanted => Ok(()),
                found => Err(format!("{node} says {field}:{found}")),
            };
            has(shard.primary, "role", "master")?;
            shard.nodes().iter().try_for_each(|node| has(node, "loading", "0"))?;
            shard.replicas.iter().try_for_each(|node| has(node, "master_link_status", "up"))?;
            if self.setting.has_sync_commit() {
                has(shard.primary, "sync_commit_waits_for", "")?;
                has(shard.primary, "sync_commit_leads", "1")?;
                has(shard.primary, "sync_commit_members", &size.to_string())?;
                has(shard.primary, "sync_commit_voters", "3")?;
                shard.replicas.iter().try_for_each(|node| has(node, "sync_commit_is_member", "1"))?;
            }
        }
        if self.setting.is_cluster() {
            self.agree(&shards)?;
        }
        Ok(())
    }

    /// Fails unless each node of the cluster knows these shards, and the same owner of each slot.
    fn agree(&self, shards: &[Shard]) -> Outcome {
        let mut first = None;
        for node in &self.nodes {
            if Info::parse(&node.call(&["CLUSTER", "INFO"])?.text()).text("cluster_state") != "ok" {
                return Err(format!("{node} says that the cluster is down"));
            }
            let lines = ringslot_tests::nodes::nodes(&mut node.operator()?)?;
            for line in lines.values() {
                let is_primary = shards.iter().any(|shard| shard.primary.port == line.port);
                if line.flags != [if is_primary { "master" } else { "slave" }]
                    || is_primary == line.slots.is_empty()
                {
                    return Err(format!("{node} sees node {} as {}", line.port, line.flags.join(",")));
                }
            }
            let view: Vec<_> =
                lines.into_values().map(|line| (line.port, line.primary, line.slots)).collect();
            if view.len() != self.nodes.len() || *first.get_or_insert_with(|| view.clone()) != view {
                return Err(format!("{node} and {} disagree about the cluster", self.nodes[0]));
            }
        }
        Ok(())
    }
}
