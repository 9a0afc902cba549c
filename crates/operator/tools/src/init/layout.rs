//! Decides which nodes run on which host, and at which ports. The nodes choose their roles when they found the cluster.
//!
//! A cluster that would not outlast the loss of any one host is refused.

use super::Options;
use super::host::{Host, USUAL_PORT};
use std::collections::BTreeSet;
use std::mem::discriminant;

/// The port of nodes behind a load balancer, which may need the usual one on the same host.
const PORT_BEHIND_BALANCER: u16 = 7000;
/// The bus port is the port of a node plus this number.
pub const BUS_OFFSET: u16 = 10_000;
/// `cluster-join` takes so many places.
pub const MOST_NODES: usize = 64;
/// The percentage of a host's memory for its nodes. The rest is for what `maxmemory` does not count, and for the system.
const MEMORY_PERCENT: usize = 70;

/// The nodes of a set-up.
pub struct Layout<'a> {
    pub options: &'a Options,
    pub replicas: usize,
    /// The nodes, host by host. Each host has the same ports.
    pub nodes: Vec<Node<'a>>,
}

pub struct Node<'a> {
    pub host: &'a Host,
    pub port: u16,
    pub admin_port: u16,
    pub is_witness: bool,
}

impl<'a> Layout<'a> {
    /// Lays the nodes out. Fails with the remedy if the options do not fit together.
    pub fn of(options: &'a Options) -> Result<Layout<'a>, String> {
        check_hosts(&options.hosts)?;
        let (hosts, shards) = (options.hosts.len(), usize::from(options.shards));
        let replicas = options.replicas.map_or(if shards == 1 { hosts - 1 } else { 1 }, usize::from);
        if options.one_address.is_some() && (shards > 1 || hosts == 1) {
            return Err("--one-address needs one shard on three hosts or more.".into());
        }
        let has_witness = shards < 3 && shards * (1 + replicas) + 1 == hosts;
        let count = shards * (1 + replicas) + usize::from(has_witness);
        if (hosts, count) != (1, 1) {
            check_cluster(hosts, shards, replicas, count)?;
        }
        let usual = if options.one_address.is_some() { PORT_BEHIND_BALANCER } else { USUAL_PORT };
        let (port, on_each) = (options.port.unwrap_or(usual), (count / hosts) as u16);
        check_ports(options, port, on_each)?;
        let percent = options.maxmemory.as_deref().and_then(|it| it.strip_suffix('%')?.parse::<u16>().ok());
        if percent.is_some_and(|percent| on_each > 1 && percent.saturating_mul(on_each) > 100) {
            return Err(format!(
                "--maxmemory is the limit of each node, and the {on_each} nodes of a host would get more than 100%."
            ));
        }
        let of_host = |(index, host)| {
            (0..on_each).map(move |step| Node {
                host,
                port: port + step,
                admin_port: options.admin_port + step,
                is_witness: has_witness && index + 1 == hosts,
            })
        };
        Ok(Layout { options, replicas, nodes: options.hosts.iter().enumerate().flat_map(of_host).collect() })
    }

    pub fn is_cluster(&self) -> bool {
        self.nodes.len() > 1
    }

    /// Returns the nodes of the first host.
    pub fn on_one_host(&self) -> &[Node<'a>] {
        &self.nodes[..self.nodes.len() / self.options.hosts.len()]
    }

    /// Returns the name of a node's configuration file, as its systemd unit expects it.
    pub fn file_of(&self, node: &Node<'_>) -> String {
        match self.on_one_host() {
            [_] => "ringslot.conf".into(),
            _ => format!("{}.conf", node.port),
        }
    }

    /// Returns the name of a node's systemd unit.
    pub fn unit_of(&self, node: &Node<'_>) -> String {
        match self.on_one_host() {
            [_] => "ringslot".into(),
            _ => format!("ringslot@{}", node.port),
        }
    }

    pub fn maxmemory(&self) -> String {
        let share = || format!("{}%", MEMORY_PERCENT / self.on_one_host().len());
        self.options.maxmemory.clone().unwrap_or_else(share)
    }

    /// Returns the addresses of nodes on up to three hosts, as the tools take them.
    pub fn seeds(&self) -> String {
        let seeds = self.options.hosts.iter().take(3).map(|host| host.at(self.nodes[0].port));
        seeds.collect::<Vec<_>>().join(",")
    }

    pub fn scheme(&self) -> &'static str {
        if self.options.tls { "rediss" } else { "redis" }
    }

    /// Returns the URL for applications.
    pub fn url(&self, password: &str) -> String {
        let address = match &self.options.one_address {
            Some(balancer) => balancer.host.at(balancer.port),
            None => self.nodes[0].host.at(self.nodes[0].port),
        };
        format!("{}://app:{password}@{address}", self.scheme())
    }
}

/// Fails if these cannot be the hosts of one set-up.
pub fn check_hosts(hosts: &[Host]) -> Result<(), String> {
    let mut named = BTreeSet::new();
    if let Some(twice) = hosts.iter().find(|&host| !named.insert(host)) {
        return Err(format!("The set-up would have the host {twice} twice."));
    }
    match hosts.iter().find(|&host| discriminant(host) != discriminant(&hosts[0])) {
        Some(other) => Err(format!(
            "The hosts have either IP addresses or names, because redirections have one kind. {} and {other} differ in that.",
            hosts[0]
        )),
        None => Ok(()),
    }
}

/// Returns whether the loss of one host would leave no majority of the primaries. With fewer than three shards, replicas vote, too.
pub fn has_half_of_primaries(hosts: usize, shards: usize) -> bool {
    shards >= 3 && 2 * shards.div_ceil(hosts) >= shards
}

fn check_cluster(hosts: usize, shards: usize, replicas: usize, nodes: usize) -> Result<(), String> {
    Err(match () {
        () if hosts < 3 => "A cluster needs three hosts, because a failover needs a majority. With --replicas 1 and one \
                            shard, the third host runs only a witness, which has no data."
            .into(),
        () if replicas == 0 => "A shard without a replica cannot fail over. Choose --replicas 1 or more.".into(),
        () if replicas >= hosts => {
            format!("Each copy of a shard needs a host of its own. Choose --replicas {} or less.", hosts - 1)
        }
        () if nodes > MOST_NODES => format!("These are {nodes} nodes. Begin with {MOST_NODES} at most, and add shards later."),
        () if !nodes.is_multiple_of(hosts) => format!(
            "--shards {shards} with --replicas {replicas} makes {nodes} nodes, which do not divide evenly among {hosts} hosts. \
             Change one of these numbers."
        ),
        () if has_half_of_primaries(hosts, shards) => {
            "One host would have half of the primaries, and its loss would stop the cluster. Choose an odd number of shards.".into()
        }
        () => return Ok(()),
    })
}

/// Fails if a host would need a port that does not exist, or the same one twice.
fn check_ports(options: &Options, port: u16, nodes: u16) -> Result<(), String> {
    let from = |first: u32| first..first + u32::from(nodes);
    let mut ports: Vec<u32> = from(port.into()).chain(from(options.admin_port.into())).collect();
    if options.hosts.len() > 1 {
        ports.extend(from(u32::from(port) + u32::from(BUS_OFFSET)));
    }
    if let Some(balancer) = &options.one_address {
        ports.push(options.plain_port.into());
        ports.extend(options.hosts.contains(&balancer.host).then_some(u32::from(balancer.port)));
    }
    let mut taken = BTreeSet::new();
    for port in ports {
        if !matches!(u16::try_from(port), Ok(1..)) {
            return Err(format!("There is no port {port}. The cluster bus takes --port plus {BUS_OFFSET}."));
        } else if !taken.insert(port) {
            return Err(format!(
                "A host would use port {port} twice. Change --port, --plain-port or --admin-port."
            ));
        }
    }
    Ok(())
}
