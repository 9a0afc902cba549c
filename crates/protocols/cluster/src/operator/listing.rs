//! Reads the reply to CLUSTER NODES, as Ringslot, Redis and Valkey write it.
//!
//! ```text
//!     id ip:port@bus-port[,hostname] flags primary ping pong config-epoch link slot first-last [slot->-id] [slot-<-id]
//! ```
//!
//! Unknown flags are ignored. Not here: writing the reply (`views.rs`), and nodes.conf, which is read strictly.

use crate::NodeFlags;
use slot::{Slot, SlotRange};

/// A line of CLUSTER NODES.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedNode<'a> {
    /// The node's name.
    pub id: &'a str,
    /// The node's address. It is empty until the node has met another one.
    pub ip: &'a str,
    /// The node's `cluster-announce-hostname`.
    pub hostname: Option<&'a str>,
    /// The client port.
    pub port: u16,
    /// The node's role and health.
    pub flags: NodeFlags,
    /// The name of the node's primary.
    pub primary: Option<&'a str>,
    /// The config epoch of the node, or of its primary.
    pub config_epoch: u64,
    /// Whether the node that was asked has a bus link to this one.
    pub is_linked: bool,
    /// The node's slots.
    pub slots: Vec<SlotRange>,
    /// The slots that leave, with the names of their targets. A node tells these only about itself.
    pub migrating: Vec<(Slot, &'a str)>,
    /// The slots that arrive, with the names of their sources. A node tells these only about itself.
    pub importing: Vec<(Slot, &'a str)>,
}

impl<'a> ListedNode<'a> {
    /// Reads all lines of a reply. Returns `None` if one of them describes no node.
    pub fn parse_all(reply: &'a str) -> Option<Vec<ListedNode<'a>>> {
        reply.lines().map(ListedNode::parse).collect()
    }

    /// Reads a line. Returns `None` if the line describes no node.
    pub fn parse(line: &'a str) -> Option<ListedNode<'a>> {
        let fields: Vec<&str> = line.split_ascii_whitespace().collect();
        let [id, address, flags, primary, _ping, _pong, config_epoch, link, ref slots @ ..] = fields[..]
        else {
            return None;
        };
        let (ip, port) = address.split('@').next()?.rsplit_once(':')?;
        let add = |all: NodeFlags, (flag, name): &(NodeFlags, &str)| {
            all.with_if(flags.split(',').any(|one| one == *name), *flag)
        };
        let mut node = ListedNode {
            id,
            ip,
            hostname: address.split(',').nth(1).filter(|name| !name.is_empty() && !name.contains('=')),
            port: port.parse().ok()?,
            flags: NodeFlags::NAMES.iter().fold(NodeFlags::default(), add),
            primary: (primary != "-").then_some(primary),
            config_epoch: config_epoch.parse().ok()?,
            is_linked: link == "connected",
            slots: Vec::new(),
            migrating: Vec::new(),
            importing: Vec::new(),
        };
        let slot = |text: &str| Slot::new(text.parse().ok()?);
        for field in slots {
            match field.strip_prefix('[').and_then(|open| open.strip_suffix(']')) {
                None => node.slots.push(field.parse().ok()?),
                Some(open) => match (open.split_once("->-"), open.split_once("-<-")) {
                    (Some((number, target)), _) => node.migrating.push((slot(number)?, target)),
                    (None, Some((number, source))) => node.importing.push((slot(number)?, source)),
                    (None, None) => return None,
                },
            }
        }
        Some(node)
    }

    /// Returns how many slots the node has.
    pub fn slot_count(&self) -> usize {
        self.slots.iter().map(|range| range.len()).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_read_or_refused() {
        let own =
            ListedNode::parse("a :7000@17000 myself,master,new - 0 0 3 connected 0-5 7 [7->-b] [9-<-c]");
        let own = own.expect("a node");
        assert_eq!((own.ip, own.port, own.primary, own.config_epoch), ("", 7000, None, 3));
        assert_eq!((own.flags.names().as_str(), own.slot_count(), own.is_linked), ("myself,master", 7, true));
        let slot = |number| Slot::new(number).expect("a slot");
        assert_eq!((own.migrating, own.importing), (vec![(slot(7), "b")], vec![(slot(9), "c")]));
        let other =
            ListedNode::parse("b ::1:7001@17001,host slave,fail? a 0 0 1 disconnected").expect("a node");
        assert_eq!((other.ip, other.port, other.primary, other.is_linked), ("::1", 7001, Some("a"), false));
        assert!(other.flags.has(NodeFlags::PFAIL) && !other.flags.has(NodeFlags::FAIL));
        for slots in ["0-99999", "5-3", "[7]", "[x->-b]"] {
            assert_eq!(ListedNode::parse(&format!("a :1@2 master - 0 0 1 connected {slots}")), None);
        }
        assert_eq!(ListedNode::parse_all("what\n"), None);
    }
}
