//! Resolves host names by the system's resolver.
//!
//! A lookup may block for many seconds. So each has a thread of its own, and no file waits behind it.

use crate::mailbox::{Notify, mailbox};
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// How many lookups may be under way in the process. A thread goes on when its caller has given up.
const MOST_LOOKUPS: usize = 1024;

static LOOKUPS: AtomicUsize = AtomicUsize::new(0);

/// Counts a lookup as long as it lives.
struct Counted;

impl Drop for Counted {
    fn drop(&mut self) {
        LOOKUPS.fetch_sub(1, Relaxed);
    }
}

/// Returns the IPv4 addresses of a name, or its IPv6 addresses if it has no others.
pub async fn resolve(name: &str) -> io::Result<Vec<IpAddr>> {
    let mut ips: Vec<IpAddr> = look_up(name, 0).await?.iter().map(SocketAddr::ip).collect();
    if ips.iter().any(IpAddr::is_ipv4) {
        ips.retain(IpAddr::is_ipv4);
    }
    Ok(ips)
}

/// Returns the addresses of a name, with this port, in the system's order. Fails if too many lookups are under way.
pub async fn look_up(name: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Some(here) = crate::simulated::here() {
        here.some_while().await;
        return Ok(here.resolve(name).into_iter().map(|ip| SocketAddr::new(ip, port)).collect());
    }
    let (others, counted) = (LOOKUPS.fetch_add(1, Relaxed), Counted);
    if others >= MOST_LOOKUPS {
        return Err(io::Error::other("too many lookups wait for the name server"));
    }
    let (name, (sender, mut found)) = (name.to_owned(), mailbox(1, Notify::Task));
    std::thread::Builder::new().name("resolve".to_owned()).spawn(move || {
        let _ = sender.try_push((name.as_str(), port).to_socket_addrs().map(Vec::from_iter));
        drop(counted);
    })?;
    found.recv().await.ok_or_else(|| io::Error::other("the lookup has ended without an answer"))?
}
