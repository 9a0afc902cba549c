//! Tells configuration files from data files, and finds the risks of a valid configuration.
//!
//! Not here: loading the file. `server` does that, with the code by which a node starts.

use config::{Config, Id, Value};
use std::fs::File;
use std::io::Read;
use std::net::IpAddr;
use std::path::Path;

/// The first directive is looked for in so many bytes.
const BEGINNING: u64 = 64 << 10;

/// Returns whether a path has the ending `.conf`, or is a file that begins with a directive.
pub(super) fn is_at(path: &Path) -> bool {
    if !path.is_file() {
        return false;
    }
    let mut text = Vec::new();
    // The check itself tells why a file cannot be read.
    let _ = File::open(path).and_then(|file| file.take(BEGINNING).read_to_end(&mut text));
    let mut lines = config::lines::split(&text).map(<[u8]>::trim_ascii);
    let first = lines.find(|line| !line.is_empty() && !line.starts_with(b"#"));
    let name = first.and_then(|line| line.split(u8::is_ascii_whitespace).next()).unwrap_or_default();
    path.extension().is_some_and(|ending| ending == "conf")
        || Id::find(name).is_some()
        || matches!(name, b"include" | b"user" | b"loadmodule")
}

/// Returns what is likely to go wrong in production, each with its remedy. The other nodes are taken to have the same users.
pub fn risks(config: &Config) -> Vec<&'static str> {
    let has_tcp = config.port() != 0 || config.tls_port() != 0;
    let is_reachable = has_tcp && !config.bind().iter().all(|address| is_local(address));
    let (is_cluster, is_open) = (config.cluster_enabled(), !config.users().need_login());
    let admits_nodes = config.masterauth().map_or(is_open, |password| {
        config.users().log_in(config.masteruser().unwrap_or(acl::DEFAULT), password).is_some()
    });
    // A node that may evict any key has no data that must outlast a crash.
    let is_cache =
        config.value(Id::MaxmemoryPolicy).show(Id::MaxmemoryPolicy.directive()).starts_with(b"allkeys");
    let risks = [
        (
            is_reachable && config.is_protected(),
            "Protected mode refuses the clients and replicas of other machines, because the user default has no password. Set requirepass.",
        ),
        (
            is_reachable && is_open && !config.protected_mode(),
            "Clients of other machines need no password. Set requirepass, or define users and turn default off.",
        ),
        (
            is_reachable && is_cluster && !config.has_private_bus(),
            "Whoever reaches the cluster bus can join the cluster. Set cluster-secret.",
        ),
        (
            is_cluster && !admits_nodes,
            "Nodes with these users cannot log in at each other, so replication fails. Set masterauth to the password of masteruser.",
        ),
        (
            config.tls_cluster() && !config.tls_replication(),
            "tls-cluster does not encrypt replication. Set tls-replication yes.",
        ),
        (
            *config.value(Id::Maxmemory) == Value::Number(0) && !config.cluster_witness(),
            "The node has no memory limit, and can grow until the kernel kills it. Set maxmemory.",
        ),
        (
            !config.appendonly() && !config.cluster_witness() && !is_cache,
            "A crash loses the writes since the last snapshot. Unless the node is a cache, set appendonly yes.",
        ),
    ];
    risks.into_iter().filter_map(|(holds, text)| holds.then_some(text)).collect()
}

/// Returns whether other machines cannot reach this address of `bind`.
fn is_local(address: &[u8]) -> bool {
    let address = String::from_utf8_lossy(address.strip_prefix(b"-").unwrap_or(address));
    matches!(&*address, "" | "localhost") || address.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}
