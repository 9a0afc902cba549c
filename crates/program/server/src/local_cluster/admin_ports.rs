//! Chooses the admin ports of the local cluster. The console is an extra: a port that is taken never stops a node.

use super::BUS_OFFSET;
use std::net::{Ipv4Addr, Ipv6Addr, TcpListener};

/// The distance from the first node's port to its admin port, unless the user names one.
const OFFSET: u16 = 1000;
/// How many taken ports are passed over.
const MOST_PASSED: usize = 100;

/// Returns admin ports for the nodes with these `ports`: the free ones from `first` on. There are none if `first` is 0, and
/// fewer than nodes if too many are taken.
pub fn choose(first: Option<u16>, ports: &[u16], is_free: impl Fn(u16) -> bool) -> Vec<u16> {
    let Some(first @ 1..) = first.or(ports.first().map(|port| port + OFFSET)) else { return Vec::new() };
    let is_ours = |port: u16| ports.iter().any(|&own| own == port || own + BUS_OFFSET == port);
    let candidates = (first..=u16::MAX).filter(|&port| !is_ours(port)).take(ports.len() + MOST_PASSED);
    candidates.filter(|&port| is_free(port)).take(ports.len()).collect()
}

/// Returns whether a node can listen on this admin port.
pub fn is_free(port: u16) -> bool {
    let by_ipv6 = TcpListener::bind((Ipv6Addr::LOCALHOST, port));
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok()
        && !by_ipv6.is_err_and(|error| error.kind() == std::io::ErrorKind::AddrInUse)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_that_are_taken_are_passed_over() {
        let ports = [7000, 7001, 7002];
        assert_eq!(choose(None, &ports, |port| port != 8001), [8000, 8002, 8003]);
        assert_eq!(choose(Some(6999), &ports, |_| true), [6999, 7003, 7004]);
        assert_eq!(choose(Some(17_001), &ports, |_| true), [17_003, 17_004, 17_005]);
        assert_eq!(choose(Some(65_535), &ports, |_| true), [65_535]);
        assert_eq!(choose(None, &ports, |_| false), [0; 0]);
        assert_eq!(choose(Some(0), &ports, |_| true), [0; 0]);
    }
}
