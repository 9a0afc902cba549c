//! The folder of a new host: a copy of another host's folder, with its own address and certificate.

use super::Outcome;
use super::directory::Directory;
use super::set_up::{Node, SetUp, listed};
use crate::init::certificates::{self, Authority};
use crate::init::host::Host;
use std::collections::BTreeSet;

/// The directives that may name the node's own host.
const ADDRESSES: [&str; 9] = [
    "bind",
    "bind-source-addr",
    "admin-bind",
    "admin-hosts",
    "cluster-announce-ip",
    "cluster-announce-hostname",
    "cluster-announce-client-ipv4",
    "cluster-announce-client-ipv6",
    "replica-announce-ip",
];
const OF_TLS: [&str; 3] = ["ca.crt", "node.crt", "node.key"];

/// The option for set-ups whose CA is not that of `init`.
#[derive(Debug, clap::Args)]
pub struct CertificateOptions {
    /// Issue no certificates: you put node.crt and node.key of your own CA into each new folder
    #[arg(long)]
    own_certificates: bool,
}

/// Writes the files of new hosts, except those of their nodes.
pub struct Copier<'a> {
    set_up: &'a SetUp,
    authority: Option<Authority>,
    /// What each certificate names besides its host.
    names: BTreeSet<Host>,
}

impl<'a> Copier<'a> {
    pub fn new(
        options: &CertificateOptions,
        set_up: &'a SetUp,
        files: &Directory,
        balancer: Option<&Host>,
    ) -> Outcome<Copier<'a>> {
        let load = || {
            Authority::load(
                files.text("ca.crt")?,
                files.text("secrets/ca.key")?,
                chrono::Utc::now().date_naive(),
            )
        };
        let authority = (set_up.first().has_tls() && !options.own_certificates).then(load).transpose();
        let authority = authority.map_err(|why| {
            format!("cannot issue certificates with ca.crt and secrets/ca.key: {why}\nIf they come from your own CA, add --own-certificates.")
        })?;
        // A name that all hosts have is one by which clients reach any of them.
        let of_host = |host: &Host| certificates::names(files.bytes(&format!("hosts/{host}/node.crt"))?);
        let all: Vec<BTreeSet<Host>> = set_up.hosts().iter().filter_map(of_host).collect();
        let is_shared = |name: &&Host| all.len() > 1 && all.iter().all(|names| names.contains(name));
        let names = all.iter().flatten().filter(is_shared).chain(balancer).cloned().collect();
        Ok(Copier { set_up, authority, names })
    }

    /// Fills the folder `to` for a new host. Files that the operator has added to the host `like` come along.
    pub fn copy(&self, like: &Host, new: &Host, to: &str, files: &mut Directory) -> Outcome<()> {
        if !files.below(to).is_empty() {
            return Err(format!("{to} exists. Move it away.").into());
        }
        let of_nodes: Vec<String> =
            self.set_up.nodes_on(like).map(|node| format!("{}.conf", node.stem)).collect();
        for (name, bytes) in files.below(&format!("hosts/{like}")) {
            // `install -b` leaves the former file with a tilde.
            if !OF_TLS.contains(&name.as_str()) && !of_nodes.contains(&name) && !name.ends_with('~') {
                files.put(format!("{to}/{name}"), bytes);
            }
        }
        if self.set_up.first().has_tls() {
            files.put(format!("{to}/ca.crt"), files.text("ca.crt")?.to_owned());
        }
        if let Some(authority) = &self.authority {
            let own = authority.issue(new, self.names.iter())?;
            files.put(format!("{to}/node.crt"), own.certificate);
            files.put(format!("{to}/node.key"), own.key);
        }
        Ok(())
    }

    /// Returns the steps that complete the new folders.
    pub fn steps(&self) -> Vec<String> {
        let mut steps = Vec::new();
        if self.set_up.first().has_tls() && self.authority.is_none() {
            let others: String = self.names.iter().map(|name| format!(", and {name}")).collect();
            steps.push(format!(
                "Put node.crt and node.key into each new folder. The certificate has to be valid for servers and clients, and to name its host{others}."
            ));
        }
        let individual = individual(self.set_up);
        if !individual.is_empty() {
            steps.push(format!(
                "These directives differ between your hosts, so check them in the new files: {}.",
                listed(individual)
            ));
        }
        steps
    }
}

/// Returns the same node on another host.
pub fn moved(node: &Node, host: &Host) -> Node {
    let mut new = Node { host: host.clone(), ..node.clone() };
    new.conf.retitle(&node.place(), &new.place());
    new.conf.edit(|name, values| {
        for value in values.iter_mut().filter(|_| ADDRESSES.contains(&name)) {
            // A minus sign makes an address of `bind` optional.
            let (sign, address) = value.split_at(usize::from(value.starts_with('-')));
            if address.parse().as_ref() == Ok(&node.host) {
                *value = format!("{sign}{host}");
            }
        }
    });
    new
}

/// Returns the directives in which nodes of the same kind differ by more than their hosts, such as `availability-zone`.
fn individual(set_up: &SetUp) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for node in set_up.nodes().filter(|node| !node.is_witness()) {
        let Some(first) = set_up.nodes().find(|it| it.stem == node.stem && !it.is_witness()) else {
            continue;
        };
        let lines = |node: &Node| moved(node, &first.host).conf.directives().collect::<BTreeSet<_>>();
        found.extend(lines(node).symmetric_difference(&lines(first)).map(|words| words[0].clone()));
    }
    found.remove("cluster-join");
    found
}
