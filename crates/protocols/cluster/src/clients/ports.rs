//! The two client ports of a node, one for unencrypted connections and one for TLS, and which of them is used for what.
//!
//! ```text
//!                        `port` on the bus   `other_port` on the bus
//!     tls-cluster no     unencrypted               TLS
//!     tls-cluster yes    TLS                 unencrypted
//! ```
//!
//! The node table and nodes.conf have both ports under their own names, whatever `tls-cluster` says.

use crate::NodeId;
use crate::Settings;
use crate::machine::Cluster;
use crate::membership::nodes::Node;

impl Settings {
    /// Turns the plain port and the TLS port into `port` and `other_port` of a message.
    pub(crate) fn ports_for_bus(&self, unencrypted: u16, tls: u16) -> (u16, u16) {
        match self.tls_cluster {
            true => (tls, unencrypted),
            false => (unencrypted, tls),
        }
    }

    /// Turns `port` and `other_port` of a message into the plain port and the TLS port.
    pub(crate) fn ports_from_bus(&self, port: u16, other_port: u16) -> (u16, u16) {
        self.ports_for_bus(port, other_port)
    }

    /// Returns the port at which a replica connects to this node.
    pub(crate) fn replication_port(&self, node: &Node) -> u16 {
        match self.tls_replication {
            true => node.tls_port,
            false => node.port,
        }
    }

    /// Returns whether `AskFailover` and `AskNodes` go by TLS. They carry the password of replication, so each of the two
    /// directives turns that on.
    pub fn asks_by_tls(&self) -> bool {
        self.tls_cluster || self.tls_replication
    }

    /// Returns the port at which this node gets `AskFailover` and `AskNodes`.
    pub(crate) fn asking_port(&self, node: &Node) -> u16 {
        match self.asks_by_tls() {
            true => node.tls_port,
            false => node.port,
        }
    }
}

impl Cluster {
    /// Returns the address and the port at which this node would replicate a node, if it knows that node.
    pub fn replication_address(&self, id: NodeId) -> Option<(String, u16)> {
        let node = self.nodes.get(self.find_id(Some(id))?)?;
        Some((node.ip.clone(), self.settings.replication_port(node)))
    }
}
