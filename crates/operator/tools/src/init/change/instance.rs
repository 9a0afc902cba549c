//! Adds a second instance: a cluster of one shard on hosts that the set-up has, or a second node beside a single one.
//!
//! The instance has its own secrets and users, and shares the certificates and the load balancer. All its ports are those of the
//! first instance plus one offset.

use super::conf::Conf;
use super::directory::Directory;
use super::haproxy::Haproxy;
use super::memory::{self, Limit};
use super::set_up::{Instance, Node, SetUp, listed};
use super::{Outcome, services, steps};
use crate::init::host::{Endpoint, Host};
use crate::init::layout::{BUS_OFFSET, Layout};
use crate::init::secrets::Secrets;
use crate::init::steps::{addresses, firewall, numbered};
use crate::init::{self, backups, memory_limit, node_file, passwords};
use std::collections::BTreeSet;

const BACKUP_SERVICE: &str = include_str!("../../../../../../deploy/ringslot-backup.service");
const BACKUP_TIMER: &str = include_str!("../../../../../../deploy/ringslot-backup.timer");
const OFFSET_STEP: usize = 100;
/// The directives about a host, which a new node takes from the first instance.
const OF_HOST: [&str; 11] = [
    "bind",
    "admin-bind",
    "admin-hosts",
    "cluster-announce-ip",
    "cluster-announce-hostname",
    "availability-zone",
    "io-engine",
    "tls-cert-file",
    "tls-key-file",
    "tls-ca-cert-file",
    "tls-auth-clients",
];

#[derive(Debug, clap::Args)]
#[group(id = "instance")]
pub struct Options {
    /// The name of its files and units, such as cache
    #[arg(value_parser = init::instance_name)]
    name: String,
    /// Evict keys at the limit, keep nothing on the disk, and do not wait for the replicas
    #[arg(long)]
    cache: bool,
    /// The memory limit of each new node, such as 4gb or 20%
    #[arg(long, value_name = "SIZE", value_parser = memory_limit)]
    maxmemory: String,
    /// A lower limit for each node of the first instance, to make room
    #[arg(long, value_name = "SIZE", value_parser = memory_limit)]
    first_maxmemory: Option<String>,
    /// The memory of the smallest host. It is needed if a limit is no percentage
    #[arg(long, value_name = "SIZE", value_parser = size)]
    host_memory: Option<u64>,
    /// The hosts of the set-up that get a node [default: the first three]
    #[arg(long, value_name = "HOST,..", value_delimiter = ',')]
    hosts: Vec<Host>,
    /// The replicas [default: all other hosts, but for one that has only a witness]
    #[arg(long)]
    replicas: Option<u8>,
    /// What is added to each port of the first instance [default: the first free one of 100, 200, ...]
    #[arg(long, value_name = "NUMBER")]
    port_offset: Option<u16>,
    /// The remote of rclone for its daily backups, which has to be another place than that of the first instance
    #[arg(long, value_name = "REMOTE", value_parser = backups::remote)]
    backup_to: Option<String>,
    /// Do not wait for the replicas and the disk
    #[arg(long, conflicts_with = "cache")]
    no_sync_commit: bool,
    /// Compress values that are seldom used, as a cache always does
    #[arg(long)]
    compress: bool,
    /// The cores of each new node [default: by the processors of its host]
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..))]
    cores: Option<u8>,
}

pub fn add(options: &Options, set_up: &SetUp, files: &mut Directory) -> Outcome<String> {
    let (name, mut first) = (&options.name, set_up.first().clone());
    let mut taken = set_up.hosts().into_iter().map(|host| format!("hosts/{host}/{name}.conf"));
    if !files.below(&format!("secrets/{name}")).is_empty() || taken.any(|path| files.has(&path)) {
        return Err(format!("The set-up already has files with the name {name}. Choose another one.").into());
    }
    let remote_of =
        |it: &Instance| services::backup_option(files.text(&services::backup_file(it)).ok()?, "--copy-to");
    if options.backup_to.is_some()
        && set_up.instances.iter().any(|it| remote_of(it) == options.backup_to.as_deref())
    {
        return Err("Another instance copies its backups there, and a restore could take the wrong one. Choose another --backup-to.".into());
    }
    let haproxy = Haproxy::read(files)?;
    let balancer = haproxy.as_ref().map(|it| it.address(&first, files)).transpose()?;
    let used =
        steps::ports(set_up.nodes()).into_iter().chain(haproxy.iter().flat_map(Haproxy::ports)).collect();
    let offset = offset(options.port_offset, &first.nodes[0], balancer.as_ref(), &used)?;
    let shape = shape(options, set_up, balancer.as_ref(), offset)?;
    let (layout, secrets) = (Layout::of(&shape)?, Secrets::draw()?);
    let node_of = |node: &init::layout::Node<'_>| {
        let mut conf = Conf::of(&node_file::text(&layout, node, &secrets));
        if let Some(beside) = set_up.nodes_on(node.host).next() {
            OF_HOST
                .iter()
                .for_each(|name| beside.conf.value(name).into_iter().for_each(|value| conf.set(name, value)));
        }
        Node { host: node.host.clone(), stem: name.clone(), conf }
    };
    let new = Instance {
        name: Some(name.clone()),
        nodes: layout.nodes.iter().map(node_of).collect(),
        removed: Vec::new(),
    };
    if let Some(limit) = &options.first_maxmemory {
        first.nodes.iter_mut().for_each(|node| node.conf.set("maxmemory", limit));
    }
    for host in &shape.hosts {
        let all = [&first, &new].into_iter().chain(&set_up.instances[1..]).flat_map(Instance::with_data);
        let limits: Vec<Limit> =
            all.filter(|node| node.host == *host).map(|node| Limit::in_file(&node.conf)).collect();
        memory::check(host, &limits, options.host_memory)
            .map_err(|why| format!("{why}\nThe options --maxmemory and --first-maxmemory set the limits."))?;
    }

    first.nodes.iter().chain(&new.nodes).try_for_each(|node| node.save(files))?;
    passwords(&layout, &secrets, &new.secrets()).into_iter().for_each(|(path, text)| files.put(path, text));
    let backup = services::backup_file(&new);
    files.put(format!("{backup}.service"), services::unit(BACKUP_SERVICE, services::BACKUP, &new));
    files.put(format!("{backup}.timer"), BACKUP_TIMER);
    files.put(
        backup,
        backups::text(&layout, &secrets).replacen(services::BACKUP, &new.own(services::BACKUP), 1),
    );
    let mut steps = first_steps(options, &layout, &new);
    if let Some((mut haproxy, address)) = haproxy.zip(balancer) {
        haproxy.add_section(&first, &new, offset)?;
        haproxy.turn(&first, &address, first.has_one_address())?;
        haproxy.save(files);
        steps.push(steps::balancer(steps::has_balancer(set_up)));
    }
    steps.push(steps::status([&new]));
    if !options.cache || options.backup_to.is_some() {
        steps.push(format!(
            "For daily backups, copy the folder backup to one host, and define the remote of rclone in the new file, if it has one.\n\
             In that folder, run as root:\n{}",
            steps::backups(&new)
        ));
    }
    Ok(numbered(steps) + "\n" + &addresses(&layout, &new.secrets()))
}

fn first_steps(options: &Options, layout: &Layout<'_>, new: &Instance) -> Vec<String> {
    let lower =
        options.first_maxmemory.as_ref().map(|limit| format!(" --maxmemory {limit}")).unwrap_or_default();
    vec![
        format!("Check that the running nodes leave room for the new ones:\n{}{lower}", steps::APPLY),
        firewall(layout),
        format!(
            "Copy the folder hosts/HOST to each of {}. In it, run as root:\n{}",
            listed(&layout.options.hosts),
            steps::start(&format!("{}.conf", options.name), new.nodes[..1].iter())
        ),
    ]
}

/// Returns an offset with which no port of the new instance is in use, on any host or on the load balancer.
fn offset(
    wanted: Option<u16>,
    first: &Node,
    balancer: Option<&Endpoint>,
    used: &BTreeSet<u16>,
) -> Result<u16, String> {
    let ports = [Some(first.port()), Some(admin_port(first)), first.plain_port(), balancer.map(|it| it.port)];
    let bus = first.port().saturating_add(BUS_OFFSET);
    let is_free = |offset: &u16| {
        ports
            .into_iter()
            .flatten()
            .chain([bus])
            .all(|port| port.checked_add(*offset).is_some_and(|it| !used.contains(&it)))
    };
    let found = match wanted {
        Some(offset) => Some(offset).filter(is_free),
        None => (0..u16::MAX).step_by(OFFSET_STEP).skip(1).find(is_free),
    };
    found.ok_or_else(|| {
        format!(
            "The ports of the new instance are not free. The set-up uses {}. Choose another --port-offset.",
            listed(used)
        )
    })
}

fn admin_port(node: &Node) -> u16 {
    node.conf.number("admin-port").filter(|&port| port != 0).unwrap_or(9121)
}

/// Returns the options with which `ringslot init` would write the instance as a set-up of its own.
fn shape(
    options: &Options,
    set_up: &SetUp,
    balancer: Option<&Endpoint>,
    offset: u16,
) -> Outcome<init::Options> {
    set_up.check_known(&options.hosts)?;
    let (first, node) = (set_up.first(), &set_up.first().nodes[0]);
    // The host of a witness may be small. A layout puts its own witness on the last host.
    let is_small = |host: &Host| set_up.nodes_on(host).all(Node::is_witness);
    let mut hosts = if options.hosts.is_empty() { set_up.hosts() } else { options.hosts.clone() };
    hosts.sort_by_key(is_small);
    if options.hosts.is_empty() {
        hosts.truncate(3);
    }
    if first.is_cluster() && hosts.len() < 3 {
        return Err("An instance needs three hosts, because a failover needs a majority.".into());
    }
    let with_witness =
        hosts.last().is_some_and(is_small).then(|| hosts.len().saturating_sub(2).min(255) as u8);
    Ok(init::Options {
        change: None,
        is_cache: options.cache,
        shards: 1,
        replicas: options.replicas.or(with_witness),
        one_address: balancer.map(|it| Endpoint { host: it.host.clone(), port: it.port + offset }),
        tls: first.has_tls(),
        backup_to: options.backup_to.clone(),
        no_sync_commit: options.no_sync_commit || options.cache,
        maxmemory: Some(options.maxmemory.clone()),
        compress: options.compress,
        cores: options.cores,
        port: Some(node.port() + offset),
        plain_port: node.plain_port().unwrap_or(0) + offset,
        admin_port: admin_port(node) + offset,
        to: ".".into(),
        hosts,
    })
}

fn size(text: &str) -> Result<u64, &'static str> {
    config::parse_memory(text.as_bytes())
        .filter(|&bytes| bytes >= init::LEAST_MEMORY)
        .ok_or("a size is like 16gb")
}
