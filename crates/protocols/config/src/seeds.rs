//! The entries of `cluster-join`: `host`, `host:port` or `host:port@bus-port`.

use std::net::{IpAddr, Ipv6Addr};

/// How many entries there may be.
pub(crate) const MOST: usize = 64;
/// The bus port is the client port plus this number, unless an entry names one.
const BUS_PORT_OFFSET: u16 = 10_000;

/// Returns the host of an entry, and its bus port if it has a port.
pub(crate) fn parse(entry: &[u8]) -> Option<(&str, Option<u16>)> {
    let entry = std::str::from_utf8(entry).ok()?;
    let (host, ports) = match entry.rsplit_once(':') {
        Some((host, ports)) if entry.parse::<IpAddr>().is_err() => (host, ports),
        _ => return (is_name(entry) || entry.parse::<IpAddr>().is_ok()).then_some((entry, None)),
    };
    let host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(host) => host.parse::<Ipv6Addr>().is_ok().then_some(host)?,
        None => is_name(host).then_some(host)?,
    };
    let port = |text: &str| text.parse::<u16>().ok().filter(|&port| port != 0);
    let bus_port = match ports.split_once('@') {
        Some((client, bus)) => port(client).and(port(bus))?,
        None => port(ports)?.checked_add(BUS_PORT_OFFSET)?,
    };
    Some((host, Some(bus_port)))
}

fn is_name(text: &str) -> bool {
    (1..256).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn an_entry_is_a_host_with_optional_ports() {
        for (entry, host, bus_port) in [
            ("nodes.cache.svc", "nodes.cache.svc", None),
            ("node_1:7000", "node_1", Some(17000)),
            ("10.0.0.1:60000@7001", "10.0.0.1", Some(7001)),
            ("fd00::1", "fd00::1", None),
            ("[fd00::1]:7000", "fd00::1", Some(17000)),
        ] {
            assert_eq!(parse(entry.as_bytes()), Some((host, bus_port)));
        }
        for wrong in
            ["", ":7000", "a:", "a:0", "a:60000", "a:7000@", "a@17000", "a,b", "a\r\n", "[a]:7000", "::1:x"]
        {
            assert_eq!(parse(wrong.as_bytes()), None, "{wrong}");
        }
    }
}
