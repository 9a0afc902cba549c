//! Hosts as the command line names them. They go into paths, configuration files and commands without quotes.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

/// The port at which clients expect Redis.
pub const USUAL_PORT: u16 = 6379;

/// An IP address, or a DNS name in lower case.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Host {
    Ip(IpAddr),
    Name(String),
}

/// A host with a port.
#[derive(Clone, Debug)]
pub struct Endpoint {
    pub host: Host,
    pub port: u16,
}

impl Host {
    /// Returns `host:port`, with brackets around an IPv6 address.
    pub fn at(&self, port: u16) -> String {
        match self {
            Host::Ip(IpAddr::V6(ip)) => format!("[{ip}]:{port}"),
            host => format!("{host}:{port}"),
        }
    }
}

impl FromStr for Host {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Host, Self::Err> {
        let is_label = |label: &str| {
            label.len() < 64
                && label.starts_with(|first: char| first.is_ascii_alphanumeric())
                && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
        };
        // Numbers alone are a mistyped IP address.
        let is_name = text.len() < 254 && text.split('.').all(is_label) && text.contains(char::is_alphabetic);
        let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
        match bare.parse::<IpAddr>() {
            Ok(ip) if ip.is_unspecified() => Err("name the address at which others reach the host"),
            Ok(ip) => Ok(Host::Ip(ip)),
            Err(_) if is_name => Ok(Host::Name(text.to_ascii_lowercase())),
            Err(_) => Err("a host is like 10.0.0.1 or cache1.example.com"),
        }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Host::Ip(ip) => ip.fmt(f),
            Host::Name(name) => name.fmt(f),
        }
    }
}

impl FromStr for Endpoint {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Endpoint, Self::Err> {
        text.parse().map(|host| Endpoint { host, port: USUAL_PORT }).or_else(|why| {
            let (host, port) = text.rsplit_once(':').ok_or(why)?;
            let port = port.parse().ok().filter(|&port| port != 0).ok_or("a port is from 1 to 65535")?;
            Ok(Endpoint { host: host.parse()?, port })
        })
    }
}
