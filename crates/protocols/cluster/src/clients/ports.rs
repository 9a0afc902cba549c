//! The two client ports of a node, one for unencrypted connections and one for TLS, and which of them is used for what.
//!
//! ```text
//!                        `port` on the bus   `other_port` on the bus
//!     tls-cluster no     unencrypted         TLS
//!     tls-cluster yes    TLS                 unencrypted
//! ```
//!
//! The node table and nodes.conf have both ports under their own names, whatever `tls-cluster` says.

use crate::NodeId;
use crate::Settings;
use crate::machine::Cluster;
use crate::membership::nodes::Node;

impl Settings {
    /// Turns the unencrypted port and the TLS port into `port` and `other_port` of a message.
    pub(crate) fn ports_for_bus(&self, unencrypted: u16, tls: u16) -> (u16, u16) {
        match self.tls_cluster {
            true => (tls, unencrypted),
            false => (unencrypted, tls),
        }
    }

    /// Turns `port` and `other_port` of a message into the unencrypted port and the TLS port.
    pub(crate) fn ports_from_bus(&self, port: u16, other_port: u16) -> (u16, u16) {
        self.ports_for_bus(port, other_port)
    }

    /// Returns the port at which a replica connects to `node`.
    pub(crate) fn replication_port(&self, node: &Node) -> u16 {
        match self.tls_replication {
            true => node.tls_port,
            false => node.port,
        }
    }

    /// Returns whether this node uses TLS for the commands that it sends to the client ports of other nodes (`AskFailover` and
    /// `AskNodes`). They log in with `masterauth`, so either `tls-cluster` or `tls-replication` turns TLS on.
    pub fn asks_by_tls(&self) -> bool {
        self.tls_cluster || self.tls_replication
    }

    /// Returns the port of `node` to which these commands are sent.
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
