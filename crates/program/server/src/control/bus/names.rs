//! Finds the addresses of the names in `cluster-join` and CLUSTER MEET.
//!
//! Debian's /etc/hosts gives a host's own name a loopback address. Two nodes of a host that met there would tell that address to
//! tools and nodes on other hosts. So the node's own name stands for the address from which it reaches the other hosts.

use crate::messages::ToBus;
use config::Config;
use runtime::mailbox::Sender;
use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::sync::Arc;

/// Finds the addresses of a name, and tells the driver.
pub async fn resolve(events: Sender<ToBus>, config: Arc<Config>, name: String) {
    let mut addresses = look_up(&name).await;
    let is_own = name != "localhost" && config.cluster_announce_hostname() == Some(name.as_bytes());
    let listens_everywhere = config.bind().iter().any(|it| matches!(&it[..], b"*" | b"0.0.0.0"));
    if is_own
        && listens_everywhere
        && config.cluster_announce_ip().is_none()
        && addresses.iter().any(IpAddr::is_loopback)
    {
        addresses = outer_addresses(&config, &name).await.unwrap_or(addresses);
    }
    let _ = events.push(ToBus::Resolved(name, addresses)).await;
}

async fn look_up(name: &str) -> Vec<IpAddr> {
    let found = runtime::control::resolve(name).await;
    found.inspect_err(|error| tracing::debug!("{name} has no address: {error}")).unwrap_or_default()
}

/// Returns the address from which this host reaches the other hosts of `cluster-join`, or no address while it has no route to any.
/// Returns `None` if all nodes are on this host.
async fn outer_addresses(config: &Config, own: &str) -> Option<Vec<IpAddr>> {
    let others: BTreeSet<&str> =
        config.cluster_join().map(|(host, _)| host).filter(|host| *host != own).collect();
    let mut is_local = true;
    for host in others {
        let found = look_up(host).await;
        if let Some(source) = found.iter().filter(|ip| !ip.is_loopback()).find_map(|ip| source_for(*ip).ok())
        {
            return Some(vec![source]);
        }
        is_local &= found.iter().any(IpAddr::is_loopback);
    }
    (!is_local).then(Vec::new)
}

/// Asks the kernel for the source address of its route to a host. No packet is sent.
fn source_for(host: IpAddr) -> io::Result<IpAddr> {
    let any: IpAddr =
        if host.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect((host, 1))?;
    Ok(socket.local_addr()?.ip())
}
