//! What the files of a directory say: its instances, and their nodes.
//!
//! | | the first instance | the instance NAME |
//! |---|---|---|
//! | in `hosts/HOST` | `ringslot.conf`, or `PORT.conf` for several nodes | `NAME.conf` |
//! | passwords | `secrets` | `secrets/NAME` |
//! | services | `ringslot-backup`, `ringslot-mirror` | the same, with `-NAME` |
//!
//! `removed/HOST` has the files of a host that was removed. By them, `apply` knows which nodes may leave.

use super::Outcome;
use super::conf::Conf;
use super::directory::Directory;
use crate::init::host::{Host, USUAL_PORT};
use crate::init::instance_name;
use crate::init::layout::check_hosts;
use std::collections::BTreeSet;

const ONLY_NODE: &str = "ringslot";

pub struct SetUp {
    /// The first instance, and then the others.
    pub instances: Vec<Instance>,
}

/// A cluster, or a node without one.
#[derive(Clone)]
pub struct Instance {
    /// The first instance has no name.
    pub name: Option<String>,
    /// The nodes, of which there is at least one.
    pub nodes: Vec<Node>,
    pub removed: Vec<Node>,
}

#[derive(Clone)]
pub struct Node {
    pub host: Host,
    /// The name of its file, without `.conf`.
    pub stem: String,
    pub conf: Conf,
}

impl SetUp {
    pub fn read(files: &Directory) -> Outcome<SetUp> {
        if !files.has("secrets/admin.password") {
            return Err("The file secrets/admin.password is missing. If you keep the folder secrets elsewhere, bring it back for this command.".into());
        }
        let is_own = |(path, _): (String, _)| Some(Some(path.strip_suffix("/admin.password")?.to_owned()));
        let mut instances = Vec::new();
        for name in [None].into_iter().chain(files.below("secrets").into_iter().filter_map(is_own)) {
            let (nodes, removed) =
                (nodes(files, "hosts", name.as_deref())?, nodes(files, "removed", name.as_deref())?);
            if nodes.is_empty() && name.is_none() {
                return Err("The folder hosts has no file of a node.".into());
            }
            let is_back = |old: &Node| nodes.iter().any(|node| node.place() == old.place());
            let removed = removed.into_iter().filter(|old| !is_back(old)).collect();
            instances.extend((!nodes.is_empty()).then_some(Instance { name, nodes, removed }));
        }
        let set_up = SetUp { instances };
        check_hosts(&set_up.hosts())?;
        set_up.instances.iter().try_for_each(Instance::check)?;
        set_up.check_complete(files)?;
        Ok(set_up)
    }

    /// Fails if a host has the file of an instance whose passwords are missing. A change would pass over that instance.
    fn check_complete(&self, files: &Directory) -> Result<(), String> {
        for (path, bytes) in files.below("hosts") {
            let Some((_, stem)) = path.strip_suffix(".conf").and_then(|it| it.split_once('/')) else {
                continue;
            };
            // A file that a node includes has no port, and an old copy of a node's file has the port of that node.
            let port = Conf::of(&String::from_utf8_lossy(&bytes)).port();
            let is_other = port.is_some_and(|port| self.nodes().all(|node| node.port() != port));
            if is_other && instance_name(stem).is_ok() {
                return Err(format!(
                    "hosts/{path} is a node of another instance, and secrets/{stem}/admin.password is missing. \
                     Bring that folder back for this command, or move the files of that instance away."
                ));
            }
        }
        Ok(())
    }

    pub fn first(&self) -> &Instance {
        &self.instances[0]
    }

    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.instances.iter().flat_map(|instance| &instance.nodes)
    }

    pub fn nodes_on(&self, host: &Host) -> impl Iterator<Item = &Node> {
        self.nodes().filter(move |node| node.host == *host)
    }

    pub fn hosts(&self) -> Vec<Host> {
        Vec::from_iter(self.nodes().map(|node| node.host.clone()).collect::<BTreeSet<_>>())
    }

    /// Fails if one of these is no host of the set-up.
    pub fn check_known<'h>(&self, hosts: impl IntoIterator<Item = &'h Host>) -> Result<(), String> {
        let known = self.hosts();
        match hosts.into_iter().find(|host| !known.contains(host)) {
            Some(host) => Err(format!("{host} is no host of this set-up, which has {}.", listed(&known))),
            None => Ok(()),
        }
    }
}

/// Returns the nodes of an instance in the folders of hosts below `top`.
fn nodes(files: &Directory, top: &str, name: Option<&str>) -> Outcome<Vec<Node>> {
    let mut nodes = Vec::new();
    for (path, _) in files.below(top) {
        let Some((folder, stem)) = path.strip_suffix(".conf").and_then(|it| it.split_once('/')) else {
            continue;
        };
        if !name.map_or(stem == ONLY_NODE || stem.parse::<u16>().is_ok(), |name| stem == name) {
            continue;
        }
        let host = folder.parse::<Host>().ok().filter(|host| host.to_string() == folder);
        let host = host.ok_or_else(|| format!("{top}/{folder} is not named after a host. Move it away."))?;
        nodes.push(Node { host, stem: stem.into(), conf: Conf::of(files.text(&format!("{top}/{path}"))?) });
    }
    // A copy of /etc/ringslot also has the package's own ringslot.conf, which a host with several nodes does not use.
    let several: Vec<Host> =
        nodes.iter().filter(|it| it.stem != ONLY_NODE).map(|it| it.host.clone()).collect();
    nodes.retain(|node| node.stem != ONLY_NODE || !several.contains(&node.host));
    nodes.sort_by_key(|node| (node.host.clone(), node.port()));
    Ok(nodes)
}

impl Instance {
    /// Fails if a file is wrong, or if the files contradict each other.
    fn check(&self) -> Result<(), String> {
        let (first, mut announced) = (&self.nodes[0], BTreeSet::new());
        for node in &self.nodes {
            node.conf.verify().map_err(|why| format!("A node would refuse {}: {why}", node.path()))?;
            let differs = |name: &&str| node.conf.value(name) != first.conf.value(name);
            if let Some(name) =
                ["cluster-enabled", "cluster-shards", "cluster-replicas"].into_iter().find(differs)
            {
                return Err(format!(
                    "{} and {} differ in {name}. Give them the same value.",
                    first.path(),
                    node.path()
                ));
            }
            let address =
                node.conf.value("cluster-announce-hostname").or(node.conf.value("cluster-announce-ip"));
            if address.is_some_and(|address| !address.is_empty() && !announced.insert((address, node.port())))
            {
                return Err(format!(
                    "{} announces the address of another node. Correct it, or move it away.",
                    node.path()
                ));
            }
        }
        Ok(())
    }

    /// Returns the words for the instance in a sentence.
    pub fn title(&self) -> String {
        self.name.as_ref().map_or("the first instance".into(), |name| format!("the instance {name}"))
    }

    /// Returns the folder with its passwords.
    pub fn secrets(&self) -> String {
        self.name.as_ref().map_or("secrets".into(), |name| format!("secrets/{name}"))
    }

    /// Returns the name of something that each instance has, such as a service.
    pub fn own(&self, name: &str) -> String {
        self.name.as_ref().map_or(name.into(), |own| format!("{name}-{own}"))
    }

    pub fn is_cluster(&self) -> bool {
        self.nodes[0].conf.is_on("cluster-enabled")
    }

    pub fn has_tls(&self) -> bool {
        self.nodes[0].conf.tls_port().is_some()
    }

    /// Returns whether a node has its plain port on.
    pub fn has_one_address(&self) -> bool {
        self.nodes.iter().any(|node| node.conf.plain_port().is_some())
    }

    pub fn shards(&self) -> usize {
        self.nodes[0].conf.number("cluster-shards").unwrap_or(1).max(1)
    }

    pub fn replicas(&self) -> usize {
        self.nodes[0].conf.number("cluster-replicas").unwrap_or(1)
    }

    pub fn with_data(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|node| !node.is_witness())
    }

    /// Returns the addresses of nodes on up to three hosts, as the tools take them.
    pub fn seeds(&self) -> String {
        let firsts = self.nodes.chunk_by(|a, b| a.host == b.host).map(|of_host| of_host[0].place());
        firsts.take(3).collect::<Vec<_>>().join(",")
    }
}

impl Node {
    pub fn port(&self) -> u16 {
        self.conf.port().unwrap_or(USUAL_PORT)
    }

    /// Returns the address of its ordinary port.
    pub fn place(&self) -> String {
        self.host.at(self.port())
    }

    /// Returns its plain port, also while that is off.
    pub fn plain_port(&self) -> Option<u16> {
        self.conf.with_plain_port(true).plain_port()
    }

    pub fn is_witness(&self) -> bool {
        self.conf.is_on("cluster-witness")
    }

    pub fn path(&self) -> String {
        format!("hosts/{}/{}.conf", self.host, self.stem)
    }

    pub fn unit(&self) -> String {
        if self.stem == ONLY_NODE { ONLY_NODE.into() } else { format!("ringslot@{}", self.stem) }
    }

    /// Puts the node's file into a directory, unless it has these lines already.
    pub fn save(&self, files: &mut Directory) -> Result<(), String> {
        self.save_below("", files)
    }

    /// Does the same for a set-up in a folder, whose name ends with a slash.
    pub fn save_below(&self, folder: &str, files: &mut Directory) -> Result<(), String> {
        let path = format!("{folder}{}", self.path());
        self.conf.verify().map_err(|why| format!("A node would refuse the new {path}: {why}"))?;
        if files.text(&path).map(Conf::of).ok().as_ref() != Some(&self.conf) {
            files.put(path, self.conf.to_string());
        }
        Ok(())
    }
}

/// Returns things with commas between them.
pub fn listed(things: impl IntoIterator<Item = impl ToString>) -> String {
    things.into_iter().map(|thing| thing.to_string()).collect::<Vec<_>>().join(", ")
}
