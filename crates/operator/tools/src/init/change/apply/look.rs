//! Asks the nodes of an instance what they are, and matches the members of their cluster with the files.

use super::plan::{Cluster, Member};
use super::settings;
use crate::client::{Access, Address, Client, Login, info_field};
use crate::init::change::Outcome;
use crate::init::change::set_up::{self, Instance, Node};
use crate::transport::TlsOptions;
use cluster::{ListedNode, NodeFlags};
use resp::Response;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const ANSWER_WITHIN: Duration = Duration::from_secs(10);

/// An instance at one moment.
pub struct Look<'a> {
    pub instance: &'a Instance,
    pub running: Vec<Running<'a>>,
    /// The nodes of the files that neither answer nor are members, each with the error.
    pub absent: Vec<(&'a Node, String)>,
    members: Vec<Member>,
    /// Whether a node that the cluster has forgotten is still a voter.
    has_gone_voter: bool,
}

/// A node that answers.
pub struct Running<'a> {
    pub node: &'a Node,
    pub client: Client,
    /// The id is empty without a cluster.
    pub id: String,
    pub is_leaving: bool,
    pub info: String,
    /// The directives that `apply` looks at. A node of an older release lacks some.
    pub directives: BTreeMap<String, String>,
    /// The reply to CLUSTER NODES.
    listing: String,
    pub cluster_info: String,
}

pub fn access(instance: &Instance) -> Access {
    let node = &instance.nodes[0];
    let mut tls = TlsOptions { tls: instance.has_tls(), ..TlsOptions::default() };
    tls.cacert = tls.tls.then(|| "ca.crt".into());
    if tls.tls && node.conf.value("tls-auth-clients").is_none_or(|value| value == "yes") {
        let of_host = |name| Some(format!("hosts/{}/{name}", node.host).into());
        (tls.cert, tls.key) = (of_host("node.crt"), of_host("node.key"));
    }
    Access::of("admin", format!("{}/admin.password", instance.secrets()).into(), tls)
}

impl<'a> Look<'a> {
    /// Fails if no node of the first instance answers, or if the cluster has a running node that the directory does not know.
    /// It also fails if only removed hosts can have the cluster.
    pub fn take(instance: &'a Instance) -> Outcome<Look<'a>> {
        let login = access(instance).login()?;
        let mut look = Look {
            instance,
            running: Vec::new(),
            absent: Vec::new(),
            members: Vec::new(),
            has_gone_voter: false,
        };
        for node in &instance.nodes {
            match Running::ask(node, false, &login) {
                Ok(running) => look.running.push(running),
                Err(why) => look.absent.push((node, why.to_string())),
            }
        }
        look.check_founded()?;
        if look.running.is_empty() && instance.name.is_none() {
            let reasons: Vec<&str> = look.absent.iter().map(|(_, why)| why.as_str()).collect();
            return Err(format!("{}\nNo node answers.", reasons.join("\n")).into());
        }
        // A node that has just started knows only itself.
        let size = |node: &&Running<'_>| (node.knows_slots(), node.listing.lines().count());
        let Some((listing, info)) =
            look.running.iter().max_by_key(size).map(|it| (it.listing.clone(), it.cluster_info.clone()))
        else {
            return Ok(look);
        };
        let listed =
            ListedNode::parse_all(&listing).ok_or("A node describes its cluster in an unknown way.")?;
        for one in listed.iter().filter(|it| !it.flags.has(NodeFlags::HANDSHAKE)) {
            look.add_member(one, &login)?;
        }
        let strangers = look
            .running
            .iter()
            .filter(|it| instance.is_cluster() && !listed.iter().any(|one| one.id == it.id));
        let strangers: Vec<Member> = strangers.map(Running::member).collect();
        look.members.extend(strangers);
        let mut voters = info
            .lines()
            .filter_map(|line| line.strip_prefix("cluster_voter")?.split_once(":id=")?.1.split(',').next());
        look.has_gone_voter = voters.any(|id| !listed.iter().any(|one| one.id == id.trim()));
        look.check_shards()?;
        Ok(look)
    }

    /// Fails if the cluster may be on removed hosts alone. No `cluster-join` names these, so new nodes would found an empty cluster.
    fn check_founded(&self) -> Result<(), String> {
        if self.instance.removed.is_empty() || self.running.iter().any(Running::knows_slots) {
            return Ok(());
        }
        let reasons: String = self.absent.iter().map(|(_, why)| format!("{why}\n")).collect();
        let removed: BTreeSet<_> = self.instance.removed.iter().map(|node| &node.host).collect();
        Err(format!(
            "{reasons}No running member of {} is among the hosts. Start no new node: new nodes alone would found an empty cluster.\n\
             If its data is on removed hosts ({}), take one of them back with `ringslot init add-host HOST`, and leave its nodes running.\n\
             Remove it again when this command has nothing left to do. If these hosts have left for good, delete their folders in `removed`.",
            self.instance.title(),
            set_up::listed(removed)
        ))
    }

    /// Fails if the cluster has more shards than the files, unless `remove-shard` has lowered their number.
    fn check_shards(&self) -> Result<(), String> {
        let (found, wanted) = (self.members.iter().filter(|it| it.slots > 0).count(), self.instance.shards());
        let is_member = |node: &&Node| self.members.iter().any(|it| it.place == node.place());
        let had_more = |node: &Node| node.conf.number("cluster-shards") > Some(wanted);
        match found <= wanted || self.instance.removed.iter().filter(is_member).any(had_more) {
            true => Ok(()),
            false => Err(format!(
                "The cluster has {found} shards, and the files say cluster-shards {wanted}. Correct the files."
            )),
        }
    }

    fn add_member(&mut self, listed: &ListedNode<'_>, login: &Login) -> Outcome<()> {
        let is_at = |node: &&Node| {
            let names = [Some(node.host.to_string()), node.conf.value("cluster-announce-ip")];
            node.port() == listed.port
                && names
                    .iter()
                    .flatten()
                    .any(|name| name == listed.ip || Some(name.as_str()) == listed.hostname)
        };
        let is_down = !listed.is_linked || listed.flags.has(NodeFlags::FAIL);
        let silent = |node: &Node, is_leaving, why: String| Member {
            id: listed.id.into(),
            place: node.place(),
            host: node.host.to_string(),
            is_leaving,
            is_witness: node.is_witness(),
            silence: Some(why),
            is_down,
            ..Member::default()
        };
        let mut member = if let Some(running) = self.running.iter().find(|it| it.id == listed.id) {
            running.member()
        } else if let Some(at) = self.absent.iter().position(|(node, _)| is_at(node)) {
            let (node, why) = self.absent.remove(at);
            silent(node, false, why)
        } else if let Some(node) = self.instance.removed.iter().find(is_at) {
            // The address of a host that has left may be somebody else's by now, who must not get the password.
            match if is_down { Err("it is down".into()) } else { Running::ask(node, true, login) } {
                Ok(running) => {
                    self.running.push(running);
                    self.running[self.running.len() - 1].member()
                }
                Err(why) => silent(node, true, why.to_string()),
            }
        } else if is_down {
            // This is the former id of a node that has lost its disk, which the cluster forgets by itself.
            return Ok(());
        } else {
            return Err(format!(
                "The cluster has the node {}:{}, and this directory has no file for it. Use the directory in which its host was added, \
                 or copy its /etc/ringslot into the folder hosts.",
                listed.hostname.unwrap_or(listed.ip),
                listed.port
            )
            .into());
        };
        member.primary = listed.primary.map(String::from);
        member.slots = listed.slots.iter().map(|range| range.slots().count()).sum();
        self.members.push(member);
        Ok(())
    }

    pub fn cluster(&self) -> Cluster<'_> {
        Cluster {
            members: &self.members,
            shards: self.instance.shards(),
            replicas: self.instance.replicas(),
            has_absent: !self.absent.is_empty(),
            is_configured: self.running.iter().all(|it| settings::wanted(self.instance, it).is_empty()),
            has_gone_voter: self.has_gone_voter,
        }
    }

    pub fn place_of(&self, id: &str) -> String {
        self.members.iter().find(|member| member.id == id).map_or(id.into(), |member| member.place.clone())
    }
}

impl<'a> Running<'a> {
    fn ask(node: &'a Node, is_leaving: bool, login: &Login) -> Outcome<Running<'a>> {
        let address = Address { host: node.host.to_string(), port: node.port() };
        let mut client = Client::connect_within(&address, login, ANSWER_WITHIN)?;
        // The port of a core lists cores in place of nodes, until the client names itself.
        client.call(&["CLIENT", "SETINFO", "LIB-NAME", "ringslot"])?;
        let info = client.text(&["INFO", "memory", "replication"])?;
        let question = [&["CONFIG", "GET"][..], &settings::NAMES, &super::secrets::NAMES].concat();
        let directives = texts(client.call(&question)?)
            .as_chunks()
            .0
            .iter()
            .cloned()
            .map(|[name, value]| (name, value))
            .collect();
        let mut about_cluster = |what| {
            if node.conf.is_on("cluster-enabled") {
                client.text(&["CLUSTER", what])
            } else {
                Ok(String::new())
            }
        };
        let (id, listing, cluster_info) =
            (about_cluster("MYID")?, about_cluster("NODES")?, about_cluster("INFO")?);
        Ok(Running { node, client, id, is_leaving, info, directives, listing, cluster_info })
    }

    pub fn number(&self, field: &str) -> u64 {
        info_field(&self.info, field).parse().unwrap_or(0)
    }

    /// Returns whether the node is a member of a cluster that has been founded.
    fn knows_slots(&self) -> bool {
        self.listing.lines().filter_map(ListedNode::parse).any(|it| !it.slots.is_empty())
    }

    /// Returns whether the node runs Ringslot 0.9 or an older one.
    pub fn is_of_0_9(&self) -> bool {
        !self.directives.contains_key("standby-user")
    }

    /// Returns the node as a member without a role.
    fn member(&self) -> Member {
        let is_open = |name: &str| self.directives.get(name).is_some_and(|port| port != "0");
        let is_in_set = self.number("sync_commit_enabled") == 0 || self.number("sync_commit_is_member") == 1;
        Member {
            id: self.id.clone(),
            place: self.node.place(),
            host: self.node.host.to_string(),
            is_leaving: self.is_leaving,
            is_witness: self.node.is_witness(),
            is_in_sync: info_field(&self.info, "master_link_status") == "up" && is_in_set,
            has_plain_port: is_open("plain-port") || is_open("tls-plain-port"),
            wants_plain_port: self.node.conf.plain_port().is_some(),
            ..Member::default()
        }
    }
}

/// Returns the texts in an array.
pub fn texts(reply: Response) -> Vec<String> {
    let Response::Array(items) = reply else { return Vec::new() };
    let text = |item| match item {
        Response::Text(text) => String::from_utf8_lossy(&text).into(),
        _ => String::new(),
    };
    items.into_iter().map(text).collect()
}
