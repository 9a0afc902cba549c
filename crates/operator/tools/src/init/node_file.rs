//! The configuration file of a node. docs/manual/production.md shows one, and a test compares the two.

use super::INSTALLED;
use super::host::Host;
use super::layout::{Layout, Node};
use super::secrets::{Secrets, User};

/// Returns the text of a node's file.
pub fn text(layout: &Layout<'_>, node: &Node<'_>, secrets: &Secrets) -> String {
    let title =
        format!("# The node at {}, from `ringslot init`. Keep this file secret.\n", node.host.at(node.port));
    let mut sections = vec![title, ports(layout, node)];
    sections.extend(layout.options.tls.then(|| tls(layout)));
    sections.push(users(secrets));
    if layout.is_cluster() {
        sections.extend([between_nodes(layout, secrets), cluster(layout, node)]);
    }
    let data = if layout.options.is_cache { cache(layout, node) } else { data(layout, node) };
    sections.extend([data, console(node)]);
    sections.join("\n")
}

/// Fails if a node would refuse this text, because an option is beyond the bounds of its directive.
pub fn verify(text: &str) -> Result<(), config::LoadError> {
    crate::offline::configuration(text).map(drop)
}

/// Returns the addresses to listen on. On its own host, a name often stands for a loopback address.
fn bind(host: &Host) -> String {
    match host {
        Host::Ip(ip) => ip.to_string(),
        Host::Name(_) => "* -::*".into(),
    }
}

fn ports(layout: &Layout<'_>, node: &Node<'_>) -> String {
    let (closed, kind) = if layout.options.tls { ("port 0\n", "tls-") } else { ("", "") };
    let mut text = format!("bind {}\n{closed}{kind}port {}\n", bind(node.host), node.port);
    if layout.options.one_address.is_some() {
        text +=
            "# The load balancer connects here. At this port, each node looks like a standalone primary.\n";
        text += &format!("{kind}plain-port {}\n", layout.options.plain_port);
    }
    text
}

fn tls(layout: &Layout<'_>) -> String {
    let links = if layout.is_cluster() { "tls-cluster yes\ntls-replication yes\n" } else { "" };
    format!(
        "# All connections are encrypted. Clients need ca.crt and a password, but no certificate.\n\
         tls-cert-file {INSTALLED}/node.crt\n\
         tls-key-file {INSTALLED}/node.key\n\
         tls-ca-cert-file {INSTALLED}/ca.crt\n\
         tls-auth-clients no\n\
         {links}"
    )
}

fn users(secrets: &Secrets) -> String {
    let lines = User::OF_CLIENTS.map(|user| secrets.line(user)).join("\n");
    format!(
        "# Each client has to log in. These are the hashes of the passwords.\nuser default off\n{lines}\n"
    )
}

fn between_nodes(layout: &Layout<'_>, secrets: &Secrets) -> String {
    let relay = if layout.options.one_address.is_some() { " +relay" } else { "" };
    format!(
        "# Nodes log in at each other, and the secret keeps strangers off the cluster bus.\n\
         {}{relay}\n\
         masteruser {}\n\
         masterauth {}\n\
         cluster-secret {}\n",
        secrets.line(User::Node),
        User::Node.name(),
        secrets.password(User::Node),
        secrets.of_bus
    )
}

fn cluster(layout: &Layout<'_>, node: &Node<'_>) -> String {
    let places: Vec<String> = layout.nodes.iter().map(|node| node.host.at(node.port)).collect();
    let announced = match node.host {
        Host::Ip(ip) => format!("cluster-announce-ip {ip}"),
        Host::Name(name) => format!("cluster-announce-hostname {name}"),
    };
    let mut text = format!(
        "# The nodes find each other, and choose their roles. A node that is silent for 5 seconds has failed.\n\
         cluster-enabled yes\n\
         cluster-join {}\n\
         cluster-shards {}\n\
         cluster-replicas {}\n\
         cluster-node-timeout 5000\n\
         {announced}\n",
        places.join(" "),
        layout.options.shards,
        layout.replicas
    );
    if matches!(node.host, Host::Name(_)) {
        text += "cluster-preferred-endpoint-type hostname\n";
    }
    if node.is_witness {
        text += "# This node votes, and has no data.\ncluster-witness yes\n";
    }
    text += "# After a restart of all nodes, a replica takes over if its primary stays away.\n\
             cluster-replica-validity-factor 0\n\
             # ACL SETUSER and CONFIG SET on one node reach all nodes, and win against unedited lines.\n\
             acl-cluster yes\n\
             config-cluster yes\n";
    if !layout.options.no_sync_commit {
        text += "# A write waits for the replicas, so a failover loses none that was acknowledged.\n\
                 sync-commit yes\n\
                 # A successor waits for the lease of the old primary, so a short one keeps a failover below a second.\n\
                 sync-commit-lease 500\n";
        // With one replica, this line would stop the shard whenever a node restarts.
        if layout.replicas > 1 {
            text += "# Each acknowledged write is on two nodes or more.\nmin-sync-replicas 1\n";
        }
    }
    text
}

fn data(layout: &Layout<'_>, node: &Node<'_>) -> String {
    let cores = if node.is_witness { Some(1) } else { layout.options.cores };
    let fsync = match layout.options.no_sync_commit {
        true => "",
        false => {
            "# A write waits for the disk, so a power loss loses none that was acknowledged.\nappendfsync always\n"
        }
    };
    format!(
        "# The AOF keeps the data through a restart.\n\
         appendonly yes\n\
         {fsync}\
         # `ringslot restore --at` can go back to any second of the last day. So long, deleted data stays on the disk.\n\
         aof-timestamp-enabled yes\n\
         aof-keep-hours 24\n\
         # At the limit, writes are refused. For a cache, choose the policy allkeys-adaptive.\n\
         maxmemory {}\n\
         maxmemory-policy noeviction\n\
         {}{}",
        layout.maxmemory(),
        if layout.options.compress {
            "# Values that are seldom used are compressed.\nvalue-compression yes\n"
        } else {
            ""
        },
        cores.map(|cores| format!("cores {cores}\n")).unwrap_or_default()
    )
}

/// Returns what a cache has in place of [`data`].
fn cache(layout: &Layout<'_>, node: &Node<'_>) -> String {
    let mut text = format!(
        "# A cache keeps nothing on the disk, and evicts keys at its limit.\n\
         appendonly no\n\
         save \"\"\n\
         maxmemory {}\n\
         maxmemory-policy allkeys-adaptive\n\
         # It holds more keys with compression, which gets a tenth of a busy core's time.\n\
         value-compression yes\n",
        layout.maxmemory()
    );
    if layout.is_cluster() {
        text += "# If all copies are lost, the cache begins empty, and waits for no operator.\ncluster-replace-lost-shards yes\n";
    }
    text.extend(
        node.is_witness.then_some(1).or(layout.options.cores).map(|cores| format!("cores {cores}\n")),
    );
    text
}

fn console(node: &Node<'_>) -> String {
    let mut text = format!(
        "# The console, the metrics and the health checks.\nadmin-port {}\nadmin-bind {}\n",
        node.admin_port,
        bind(node.host)
    );
    if let Host::Name(name) = node.host {
        text += &format!("admin-hosts {name}\n");
    }
    text
}
