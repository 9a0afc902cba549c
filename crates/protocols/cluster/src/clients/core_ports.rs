//! The ports of a node's cores (`cluster-core-ports`), and how nodes tell them to each other.
//!
//! ```text
//!     sender     before its first heartbeat on a link, and at each change --MODULE message--> the link remembers the ports
//!     receiver   that message, and each heartbeat ------------------------------------------> the node has those of the link
//!
//!     message    version 1, the first port in two bytes, the number of cores, and 1 for TLS or 0
//! ```
//!
//! In version 1, the cores take turns in ranges of 128 slots: slot `s` is at the port `first + s / 128 % cores`.
//!
//! 1. Ports belong to a process, and so do links. A node that restarts without core ports, or as another server, says nothing
//!    on its new links, and so has none. For the same reason nodes.conf and gossip do not have them.
//! 2. A node that is gone keeps its ports until it tells others. Clients have them from CLUSTER SLOTS, and some crash at a
//!    redirection to an address that was not listed there.
//! 3. A message that we do not understand means that the node has no ports.
//!
//! A ping extension would be simpler, but Valkey logs a warning for each one that it does not know. Not here: the replies to
//! CLUSTER SLOTS and CLUSTER SHARDS (`state::clients::core_ports`).

use crate::machine::Cluster;
use crate::membership::nodes::NodeKey;
use crate::wire::protocols::ModuleMessage;
use crate::{ClientKind, LinkId};
use slot::Slot;

/// The version of the messages. Another division of slots among cores needs another version.
const VERSION: u8 = 1;

/// The ports of single cores: consecutive numbers, in the order of the cores. The default has no ports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CorePorts {
    first: u16,
    cores: u8,
    have_tls: bool,
}

impl CorePorts {
    /// Makes the ports of `cores` cores. The first core has the port `first`. There are none if one of them would be 0 or
    /// above 65535.
    pub fn new(first: u16, cores: u8) -> CorePorts {
        let last = cores.checked_sub(1).and_then(|last_core| first.checked_add(last_core.into()));
        match first != 0 && last.is_some() {
            true => CorePorts { first, cores, have_tls: false },
            false => CorePorts::default(),
        }
    }

    /// Returns the same ports, with or without TLS.
    pub fn with_tls(self, have_tls: bool) -> CorePorts {
        CorePorts { have_tls: have_tls && !self.is_empty(), ..self }
    }

    /// Returns the ports that clients use: they begin with `first`, or are unchanged if that is 0.
    pub fn announced_from(self, first: u16) -> CorePorts {
        CorePorts::new(if first == 0 { self.first } else { first }, self.cores).with_tls(self.have_tls)
    }

    /// Whether the cores have no ports of their own.
    pub fn is_empty(self) -> bool {
        self.cores == 0
    }

    /// Whether clients of these ports come by TLS.
    pub fn have_tls(self) -> bool {
        self.have_tls
    }

    /// Returns the port of a core, or `None` if cores have no ports of their own.
    pub fn of(self, core: u8) -> Option<u16> {
        (core < self.cores).then(|| self.first + u16::from(core))
    }

    /// Returns the port of the core that has a slot, or `None` if there are no ports for this kind of client.
    pub fn of_slot(self, slot: Slot, client: ClientKind) -> Option<u16> {
        let fits = !self.is_empty() && self.have_tls == client.is_tls;
        fits.then(|| self.first + u16::from(slot::home_of(slot, self.cores)))
    }

    /// Returns the core that listens at this address, which is written as `ip:port`, or `None` if the port is another one.
    pub fn core_at(self, address: &str) -> Option<u8> {
        let port: u16 = address.rsplit(':').next()?.parse().ok()?;
        u8::try_from(port.checked_sub(self.first)?).ok().filter(|&core| core < self.cores)
    }

    pub(crate) fn encode(self) -> Vec<u8> {
        let [high, low] = self.first.to_be_bytes();
        vec![VERSION, high, low, self.cores, self.have_tls.into()]
    }

    pub(crate) fn decode(bytes: &[u8]) -> CorePorts {
        match *bytes {
            [VERSION, high, low, cores, tls @ (0 | 1)] => {
                CorePorts::new(u16::from_be_bytes([high, low]), cores).with_tls(tls == 1)
            }
            _ => CorePorts::default(),
        }
    }
}

impl Cluster {
    /// Sends our ports on a link, unless the other end has them. A node that has never had any sends nothing.
    pub(crate) fn tell_core_ports(&mut self, link: LinkId) {
        let ports = self.settings.core_ports;
        let Some(found) = self.links.get_mut(link) else { return };
        if found.up && !self.is_silent && std::mem::replace(&mut found.core_ports_told, ports) != ports {
            self.send_module([link], ModuleMessage::CorePorts(ports), false);
        }
    }

    /// Tells all nodes of our ports if these have changed.
    pub(crate) fn tell_all_core_ports(&mut self) {
        let links: Vec<LinkId> =
            self.others().flat_map(|(_, node)| node.outbound.into_iter().chain(node.inbound)).collect();
        links.into_iter().for_each(|link| self.tell_core_ports(link));
    }

    /// Handles the message with the ports of the node at the other end of a link. That node may still be unknown.
    pub(crate) fn receive_core_ports(&mut self, link: LinkId, sender: Option<NodeKey>, ports: CorePorts) {
        let Some(found) = self.links.get_mut(link) else { return };
        found.core_ports_heard = ports;
        sender.into_iter().for_each(|sender| self.learn_core_ports(sender, link));
    }

    /// Gives a node that has spoken on a link the ports that it has told there (rule 1).
    pub(crate) fn learn_core_ports(&mut self, key: NodeKey, link: LinkId) {
        if let Some(ports) = self.links.get(link).map(|link| link.core_ports_heard) {
            self.set_core_ports(key, ports);
        }
    }

    fn set_core_ports(&mut self, key: NodeKey, ports: CorePorts) {
        if let Some(node) = self.nodes.get_mut(key).filter(|node| node.core_ports != ports) {
            node.core_ports = ports;
            self.todo.routing = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first version of the message, as nodes of that version send it: three cores with TLS, from port 18000 on.
    const STORED: &[u8] = b"\x01\x46\x50\x03\x01";

    #[test]
    fn a_stored_message_is_read_and_written_back() {
        let ports = CorePorts::decode(STORED);
        assert_eq!(ports.encode(), STORED);
        let [unencrypted, _, tls, _] = ClientKind::ALL;
        for slot in Slot::all() {
            assert_eq!(
                ports.of_slot(slot, tls),
                Some(18000 + slot.get() / 128 % 3),
                "that needs a new version"
            );
            assert_eq!(ports.of_slot(slot, unencrypted), None);
        }
    }

    #[test]
    fn other_bytes_name_no_ports() {
        for (bytes, what) in [
            (&b""[..], "nothing"),
            (&STORED[..4], "too short"),
            (b"\x01\x46\x50\x03\x01\x00", "too long"),
            (b"\x02\x46\x50\x03\x01", "another version"),
            (b"\x01\x00\x00\x03\x01", "port 0"),
            (b"\x01\x46\x50\x00\x01", "no cores"),
            (b"\x01\xff\xfe\x03\x01", "a port above 65535"),
            (b"\x01\x46\x50\x03\x02", "another kind"),
        ] {
            assert_eq!(CorePorts::decode(bytes), CorePorts::default(), "{what}");
        }
        assert_eq!(CorePorts::decode(b"\x01\xff\xfd\x03\x00").of(2), Some(65535));
    }
}
