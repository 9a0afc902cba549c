//! Adds and removes hosts, with or without shards.
//!
//! 1. The nodes choose their roles, so the files only say how many shards and replicas there are. `cluster-replicas` is always what the
//!    nodes with data make: a cluster that has lost all disks then forms again from these files, and only once.
//! 2. As with a new set-up, a cluster that would not outlast the loss of any one host is refused.

use super::copies::{CertificateOptions, Copier, moved};
use super::directory::Directory;
use super::haproxy::Haproxy;
use super::set_up::{Instance, Node, SetUp, listed};
use super::{Outcome, services, steps};
use crate::init::host::{Endpoint, Host};
use crate::init::layout::{MOST_NODES, check_hosts, has_half_of_primaries};
use crate::init::steps::numbered;
use std::collections::BTreeSet;

#[derive(Debug, clap::Args)]
pub struct Joining {
    /// The IP addresses or DNS names of the new hosts
    #[arg(value_name = "HOST,..", value_delimiter = ',', required = true)]
    hosts: Vec<Host>,
    /// The host whose files are copied [default: the first one with the most nodes]
    #[arg(long, value_name = "HOST")]
    like: Option<Host>,
    #[command(flatten)]
    certificates: CertificateOptions,
}

#[derive(Debug, clap::Args)]
pub struct AddHost {
    #[command(flatten)]
    joining: Joining,
    /// Copy the files of this host, and remove it. It may be down
    #[arg(long, value_name = "HOST", conflicts_with = "like")]
    replace: Option<Host>,
}

#[derive(Debug, clap::Args)]
pub struct Leaving {
    /// The hosts to remove
    #[arg(value_name = "HOST,..", value_delimiter = ',', required = true)]
    hosts: Vec<Host>,
}

/// What a command asks for.
#[derive(Default)]
struct Wish<'a> {
    joining: Option<&'a Joining>,
    like: Option<&'a Host>,
    leaving: &'a [Host],
    /// Whether the first instance gains or loses whole shards. Otherwise all instances gain or lose replicas.
    is_about_shards: bool,
}

pub fn add(options: &AddHost, set_up: &SetUp, files: &mut Directory) -> Outcome<String> {
    let like = options.replace.as_ref().or(options.joining.like.as_ref());
    let wish = Wish {
        joining: Some(&options.joining),
        like,
        leaving: options.replace.as_slice(),
        ..Wish::default()
    };
    change(&wish, set_up, files)
}

pub fn remove(options: &Leaving, set_up: &SetUp, files: &mut Directory) -> Outcome<String> {
    change(&Wish { leaving: &options.hosts, ..Wish::default() }, set_up, files)
}

pub fn add_shard(options: &Joining, set_up: &SetUp, files: &mut Directory) -> Outcome<String> {
    if set_up.first().has_one_address() {
        return Err(
            "One address works with one shard only, and applications need a cluster client for several. \
                    Begin with `ringslot init one-address off`."
                .into(),
        );
    }
    change(
        &Wish { joining: Some(options), like: options.like.as_ref(), leaving: &[], is_about_shards: true },
        set_up,
        files,
    )
}

pub fn remove_shard(options: &Leaving, set_up: &SetUp, files: &mut Directory) -> Outcome<String> {
    change(&Wish { leaving: &options.hosts, is_about_shards: true, ..Wish::default() }, set_up, files)
}

fn change(wish: &Wish<'_>, old: &SetUp, files: &mut Directory) -> Outcome<String> {
    if !old.first().is_cluster() {
        return Err("A single node cannot grow or shrink. Write a new set-up with `ringslot init --hosts`, and copy the data \
                    with `ringslot mirror`."
            .into());
    }
    let joining = wish.joining.map_or(&[][..], |it| &it.hosts);
    old.check_known(wish.leaving.iter().chain(wish.like))?;
    check_hosts(&[&old.hosts()[..], joining].concat())?;
    let with_data = |host: &Host| old.nodes_on(host).filter(|node| !node.is_witness()).count();
    let fullest = old.hosts().into_iter().rev().max_by_key(with_data).expect("a set-up has a host");
    let like = wish.like.unwrap_or(&fullest);
    let instances = old.instances.iter().map(|instance| changed(instance, wish, joining, like));
    let new = SetUp { instances: instances.collect::<Result<_, _>>()? };

    let mut haproxy = Haproxy::read(files)?;
    let mut steps = Vec::new();
    if let Some(options) = wish.joining {
        let balancer = haproxy.as_ref().map(|it| it.address(old.first(), files)).transpose()?;
        let copier = Copier::new(&options.certificates, old, files, balancer.as_ref().map(|it| &it.host))?;
        joining.iter().try_for_each(|host| copier.copy(like, host, &format!("hosts/{host}"), files))?;
        steps.extend(copier.steps());
        steps.extend(start(&new, joining));
    }
    new.nodes().try_for_each(|node| node.save(files))?;
    for host in wish.leaving {
        for (name, bytes) in files.below(&format!("hosts/{host}")) {
            files.remove(&format!("hosts/{host}/{name}"));
            files.put(format!("removed/{host}/{name}"), bytes);
        }
    }
    if let Some(haproxy) = &mut haproxy {
        for (before, after) in old.instances.iter().zip(&new.instances) {
            let mut added =
                after.nodes.iter().filter(|node| joining.contains(&node.host) && node.plain_port().is_some());
            added.try_for_each(|node| haproxy.add(before, node))?;
        }
        old.nodes().filter(|node| wish.leaving.contains(&node.host)).for_each(|node| haproxy.remove(node));
        let is_served = |it: &&Instance| it.has_one_address();
        let gains = new
            .instances
            .iter()
            .filter(is_served)
            .flat_map(|it| &it.nodes)
            .any(|it| joining.contains(&it.host));
        let loses = old
            .instances
            .iter()
            .filter(is_served)
            .flat_map(|it| &it.nodes)
            .any(|it| wish.leaving.contains(&it.host));
        if haproxy.save(files) && (gains || loses) {
            steps.push(steps::balancer(true));
        }
    }
    if !wish.leaving.is_empty() {
        for instance in &new.instances {
            steps.extend(repoint(instance, wish.leaving, files)?);
        }
        steps.push(format!(
            "Let the nodes leave. This command moves their slots and roles away, and names one host after the other for you to stop.\n\
             Repeat it until nothing remains:\n{}",
            steps::APPLY
        ));
    }
    steps.push(steps::status(&new.instances));
    steps.push(format!("Give Prometheus the present hosts: {}.", listed(new.hosts())));
    Ok(numbered(steps))
}

/// Returns an instance as the wish leaves it.
fn changed(old: &Instance, wish: &Wish<'_>, joining: &[Host], like: &Host) -> Result<Instance, String> {
    let changes_shards = wish.is_about_shards && old.name.is_none();
    let gone: Vec<&Node> = old.nodes.iter().filter(|node| wish.leaving.contains(&node.host)).collect();
    let models =
        old.nodes.iter().filter(|node| node.host == *like && (changes_shards || !wish.is_about_shards));
    let mut new = old.clone();
    new.nodes.retain(|node| !wish.leaving.contains(&node.host));
    new.nodes.extend(joining.iter().flat_map(|host| models.clone().map(move |node| moved(node, host))));
    if !changes_shards && gone.is_empty() && new.nodes.len() == old.nodes.len() {
        return Ok(new);
    }
    let (before, after) = (old.with_data().count(), new.with_data().count());
    let (size, difference) = (1 + old.replicas(), after.abs_diff(before));
    let shards = match changes_shards {
        false => old.shards(),
        true if difference == 0 || !difference.is_multiple_of(size) => {
            return Err(format!(
                "A shard has {size} nodes with data, and these hosts have {difference}. Name the hosts for whole shards."
            ));
        }
        true if after > before => old.shards() + difference / size,
        true => old
            .shards()
            .checked_sub(difference / size)
            .filter(|&left| left > 0)
            .ok_or("The last shard cannot be removed.")?,
    };
    let replicas = (after / shards).saturating_sub(1);
    check(old, &new, shards, replicas).map_err(|why| format!("That would leave {} {why}", old.title()))?;
    let places: Vec<String> = new.nodes.iter().map(Node::place).collect();
    for node in &mut new.nodes {
        let is_gone = |entry: &str| {
            let address = entry.split('@').next().unwrap_or_default().parse::<Endpoint>();
            address.is_ok_and(|address| wish.leaving.contains(&address.host))
        };
        let had = node.conf.value("cluster-join").unwrap_or_default();
        let mut entries: Vec<&str> = had.split_whitespace().filter(|entry| !is_gone(entry)).collect();
        let missing: Vec<&str> =
            places.iter().map(String::as_str).filter(|place| !entries.contains(place)).collect();
        entries.extend(missing);
        entries.truncate(MOST_NODES);
        node.conf.set("cluster-join", entries.join(" "));
        node.conf.set("cluster-shards", shards);
        node.conf.set("cluster-replicas", replicas);
    }
    Ok(new)
}

/// Rule 2. The error goes on from "That would leave the instance".
fn check(old: &Instance, new: &Instance, shards: usize, replicas: usize) -> Result<(), String> {
    let hosts = new.nodes.iter().map(|node| &node.host).collect::<BTreeSet<_>>().len();
    let least =
        old.with_data().filter_map(|node| node.conf.number::<usize>("min-sync-replicas")).max().unwrap_or(0);
    Err(match () {
        () if hosts < 3 => {
            "with fewer than three hosts, and a failover needs a majority. To exchange a host, use `ringslot init add-host NEW --replace OLD`.".into()
        }
        () if replicas == 0 => "with a shard that has no replica. Use `ringslot init remove-shard`, or first add a host.".into(),
        () if replicas <= least && replicas < old.replicas() => format!(
            "with a shard that stops at each restart, because min-sync-replicas is {least}. First lower that, by CONFIG SET and in the files."
        ),
        () if has_half_of_primaries(hosts, shards) => {
            "with half of its primaries on one host, whose loss would stop it. Choose other hosts.".into()
        }
        () => return Ok(()),
    })
}

/// Returns the steps that start the nodes of new hosts.
fn start(set_up: &SetUp, hosts: &[Host]) -> [String; 3] {
    let nodes = || set_up.nodes_on(&hosts[0]);
    [
        format!(
            "Tell the running nodes. This command also checks that the new files fit them, so go on only when it says so:\n{}",
            steps::APPLY
        ),
        format!(
            "Open the TCP ports {} on {}, as on the other hosts. These hosts have to reach each other,\n\
             and cluster clients have to reach a host before its node starts.",
            listed(steps::ports(nodes())),
            listed(hosts)
        ),
        format!(
            "Install Ringslot's package on each new host, and copy the folder hosts/HOST there. /var/lib/ringslot has to be empty.\n\
             In that folder, run as root, on all new hosts at about the same time:\n{}",
            steps::start("*", nodes())
        ),
    ]
}

/// Takes hosts out of the files that name nodes of an instance. Returns the steps for their installed copies.
fn repoint(instance: &Instance, leaving: &[Host], files: &mut Directory) -> Outcome<Vec<String>> {
    let (mut steps, seeds) = (Vec::new(), instance.seeds());
    let is_gone = |address: Endpoint| leaving.contains(&address.host);
    if !instance.has_one_address() && services::url_address(instance, files).is_ok_and(is_gone) {
        let path = services::url_file(instance);
        files.put(&path, services::url_at(instance, files, &instance.nodes[0].place())?);
        steps.push(format!("Give the applications the new URL in {path}, or the seeds {seeds}."));
    }
    let path = services::backup_file(instance);
    let text = files.text(&path).unwrap_or_default().to_owned();
    let from = services::backup_option(&text, "--from");
    if let Some(from) = from.filter(|from| from.split(',').filter_map(|seed| seed.parse().ok()).any(is_gone))
    {
        files.put(path, text.replace(from, &seeds));
        // The installed file has the keys of the remote, so no copy may replace it.
        steps.push(format!(
            "Write `--from {seeds}` into /etc/default/{} on the host that takes the backups.\nIf that host leaves, set the backups up on another one.",
            instance.own(services::BACKUP)
        ));
    }
    if instance.nodes[0].conf.value("standby-user").is_some() {
        steps.push(format!(
            "If /etc/default/{} names a host that leaves, write {seeds} there, and restart that service.",
            instance.own(super::standby::MIRROR)
        ));
    }
    Ok(steps)
}
