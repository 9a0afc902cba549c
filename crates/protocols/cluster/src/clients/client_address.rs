//! Addresses that a node announces only to clients (`cluster-announce-client-ipv4`, `-ipv6`). With network address
//! translation, clients outside reach a node by another address than the other nodes do. Valkey has these directives
//! since 8.1. Nodes tell each other the addresses with ping extensions 4 and 5.

use crate::wire::text;
use std::net::{Ipv4Addr, Ipv6Addr};

/// The kind of address by which a client has come. A node may announce a different address to each kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Family {
    /// IPv4, or a unix socket.
    #[default]
    Ipv4,
    /// IPv6.
    Ipv6,
}

impl Family {
    /// Returns the kind of a client's address, which is written as `1.2.3.4:5` or `[::1]:5`.
    pub fn of(peer: &str) -> Family {
        match peer.starts_with('[') {
            true => Family::Ipv6,
            false => Family::Ipv4,
        }
    }
}

/// How a client is connected. Redirections and CLUSTER SLOTS give it the addresses and ports of the same kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClientKind {
    /// The kind of its address.
    pub family: Family,
    /// Whether it has come by TLS.
    pub is_tls: bool,
}

impl ClientKind {
    /// All kinds.
    pub const ALL: [ClientKind; 4] = [
        ClientKind { family: Family::Ipv4, is_tls: false },
        ClientKind { family: Family::Ipv6, is_tls: false },
        ClientKind { family: Family::Ipv4, is_tls: true },
        ClientKind { family: Family::Ipv6, is_tls: true },
    ];

    /// Returns the one of a node's two ports that is for this kind. As in Redis, that is 0 if the node has no such port.
    pub fn port(self, unencrypted: u16, tls: u16) -> u16 {
        match self.is_tls {
            true => tls,
            false => unencrypted,
        }
    }
}

/// The addresses that a node announces to clients. A text is empty if the node announces none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientAddresses {
    /// The address for clients that come by IPv4.
    pub ipv4: String,
    /// The address for clients that come by IPv6.
    pub ipv6: String,
}

impl ClientAddresses {
    /// Sets the address for one kind of client. Ignores a text that is not an address of that kind.
    pub fn set(&mut self, family: Family, address: &[u8]) {
        let accepted = text::accept(address, text::is_address).unwrap_or_default();
        match family {
            Family::Ipv4 if accepted.parse::<Ipv4Addr>().is_ok() => self.ipv4 = accepted,
            Family::Ipv6 if accepted.parse::<Ipv6Addr>().is_ok() => self.ipv6 = accepted,
            _ => {}
        }
    }

    /// Returns the address for this kind of client: the announced one, or else `ip`, which the other nodes use.
    pub fn address<'a>(&'a self, family: Family, ip: &'a str) -> &'a str {
        let announced = match family {
            Family::Ipv4 => &self.ipv4,
            Family::Ipv6 => &self.ipv6,
        };
        if announced.is_empty() { ip } else { announced }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_client_gets_its_address_or_the_common_one() {
        let mut addresses = ClientAddresses::default();
        assert_eq!(addresses.address(Family::of("1.2.3.4:5"), "10.0.0.1"), "10.0.0.1");
        addresses.set(Family::Ipv4, b"192.0.2.1");
        addresses.set(Family::Ipv4, b"2001:db8::1");
        addresses.set(Family::Ipv6, b"2001:db8::1");
        addresses.set(Family::Ipv6, b"no address");
        assert_eq!(addresses.address(Family::of("1.2.3.4:5"), "10.0.0.1"), "192.0.2.1");
        assert_eq!(addresses.address(Family::of("[::1]:5"), "10.0.0.1"), "2001:db8::1");
    }
}
