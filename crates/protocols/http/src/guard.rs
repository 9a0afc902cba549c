//! Keeps out the requests that a web page from elsewhere has a browser send.
//!
//! 1. A page of another origin cannot read a response, because none has a header of CORS. Its requests are refused all the
//!    same, so that it cannot make the node work, or measure the time that an answer takes. It may only link to the port.
//! 2. A page whose DNS name now leads to this machine has the same origin. Its name is in the Host header, so only known names
//!    pass. An IP address cannot be pointed elsewhere, and browsers do not ask DNS for `localhost`.

use crate::{Request, Response, Status};
use std::net::{Ipv4Addr, Ipv6Addr};

/// Checks a request. Each of `names` is a host name, `*.` with a domain, or `*`. Fails with the refusal.
pub fn guard<'a>(request: &Request, mut names: impl Iterator<Item = &'a [u8]>) -> Result<(), Response> {
    let refused = |why| Err(Response::text(Status::Forbidden, why));
    // Only HTTP/1.0 may lack the header, and no browser speaks that.
    if let Some(host) = request.header("host").map(without_port)
        && !is_fixed(host)
        && !names.any(|pattern| matches(pattern, host))
    {
        return refused("This host name is unknown. Use an IP address, or add the name to admin-hosts.");
    }
    match is_from_elsewhere(request) {
        true => refused("Pages of other sites may not use this port."),
        false => Ok(()),
    }
}

fn without_port(host: &str) -> &str {
    let split = host.rsplit_once(':').filter(|(_, port)| port.bytes().all(|byte| byte.is_ascii_digit()));
    split.map_or(host, |(name, _)| name)
}

/// Whether no DNS server decides where this host is.
fn is_fixed(host: &str) -> bool {
    match host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        Some(address) => address.parse::<Ipv6Addr>().is_ok(),
        None => host.parse::<Ipv4Addr>().is_ok() || host.eq_ignore_ascii_case("localhost"),
    }
}

fn matches(pattern: &[u8], host: &str) -> bool {
    let host = host.strip_suffix('.').unwrap_or(host).as_bytes();
    let pattern = pattern.strip_suffix(b".").unwrap_or(pattern);
    match pattern.strip_prefix(b"*") {
        Some(end) => host.len().checked_sub(end.len()).is_some_and(|at| host[at..].eq_ignore_ascii_case(end)),
        None => host.eq_ignore_ascii_case(pattern),
    }
}

fn is_from_elsewhere(request: &Request) -> bool {
    // Browsers send this header only by HTTPS and to the loopback address.
    match (request.header("sec-fetch-site"), request.header("origin")) {
        (Some("same-origin" | "none"), _) | (None, None) => false,
        (Some(_), _) => request.header("sec-fetch-dest") != Some("document"),
        (None, Some(origin)) => {
            let hosts = origin.split_once("://").map(|(_, host)| host).zip(request.header("host"));
            !hosts.is_some_and(|(of_page, asked)| of_page.eq_ignore_ascii_case(asked))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::tests::get;

    fn passes(headers: &[&str], names: &[&str]) -> bool {
        guard(&get(headers), names.iter().map(|name| name.as_bytes())).is_ok()
    }

    #[test]
    fn only_addresses_and_known_names_pass() {
        let names = ["node.example", "*.svc.example"];
        for host in
            ["10.1.2.3:9121", "[::1]:9121", "[::1]", "LocalHost:1", "Node.example.:80", "a.b.svc.example"]
        {
            assert!(passes(&[&format!("Host: {host}")], &names), "{host}");
        }
        for host in [
            "",
            "other.example",
            "127.0.0.1.other.example",
            "localhost.other.example",
            "localhost:80@other.example",
            "[::1].other.example",
            "node.example.other.example",
            "a.node.example",
            "svc.example",
            "othersvc.example",
        ] {
            assert!(!passes(&[&format!("Host: {host}")], &names), "{host}");
            assert!(passes(&[&format!("Host: {host}")], &["*"]), "{host}");
        }
    }

    #[test]
    fn other_sites_may_only_link_to_the_port() {
        let with = |headers: &[&str]| passes(&[&["Host: localhost:1"], headers].concat(), &[]);
        assert!(with(&[]));
        assert!(with(&["Origin: http://localhost:1"]));
        assert!(with(&["Sec-Fetch-Site: same-origin", "Origin: https://proxy.example"]));
        assert!(with(&["Sec-Fetch-Site: cross-site", "Sec-Fetch-Dest: document"]));
        assert!(!with(&["Sec-Fetch-Site: cross-site", "Sec-Fetch-Dest: iframe"]));
        assert!(!with(&["Sec-Fetch-Site: same-site", "Sec-Fetch-Dest: script"]));
        assert!(!with(&["Origin: http://localhost:2"]));
        assert!(!with(&["Origin: null"]));
    }
}
