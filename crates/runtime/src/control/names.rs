//! Resolves host names by the system's resolver.
//!
//! A lookup may block for many seconds. So each has a thread of its own, and no file waits behind it.

use crate::mailbox::{mailbox, Notify};
use std::io;
use std::net::{IpAddr, ToSocketAddrs};

/// Returns the IPv4 addresses of a name, or its IPv6 addresses if it has no others. The caller bounds how many lookups are under way.
pub async fn resolve(name: &str) -> io::Result<Vec<IpAddr>> {
    if let Some(here) = crate::simulated::here() {
        here.some_while().await;
        return Ok(here.resolve(name));
    }
    let (name, (sender, mut found)) = (name.to_owned(), mailbox(1, Notify::Task));
    std::thread::Builder::new().name("resolve".to_owned()).spawn(move || {
        let _ = sender.try_push((name.as_str(), 0).to_socket_addrs());
    })?;
    let found =
        found.recv().await.ok_or_else(|| io::Error::other("the lookup has ended without an answer"))??;
    let mut ips: Vec<IpAddr> = found.map(|address| address.ip()).collect();
    if ips.iter().any(IpAddr::is_ipv4) {
        ips.retain(IpAddr::is_ipv4);
    }
    Ok(ips)
}
