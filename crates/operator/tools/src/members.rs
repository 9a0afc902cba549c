//! The primaries of a cluster, by CLUSTER NODES.
//!
//! CLUSTER SLOTS and CLUSTER SHARDS do not tell which slots are moving, and list a node of Ringslot several times if its cores have
//! ports of their own.

use crate::client::{Address, Client, Login};
use cluster::{ListedNode, NodeFlags};
use resp::Response;
use slot::{Slot, SlotRange, SlotSet};
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::time::{Duration, Instant};

/// How long to ask again while the nodes do not agree, as when a slot or a role has just changed hands.
pub const AGREE_WITHIN: Duration = Duration::from_secs(3);
pub const PAUSE: Duration = Duration::from_millis(100);

/// A primary with slots, or one to which slots move.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Primary {
    pub id: String,
    pub address: Address,
    pub slots: SlotSet,
    /// The slots that are leaving for another node, by the id of that node. Only the node itself tells this.
    pub leaving: BTreeMap<Slot, String>,
    /// The slots that are arriving. Only the node itself tells this.
    pub arriving: Vec<Slot>,
    /// The id and the address of each replica.
    pub replicas: Vec<(String, Address)>,
    is_myself: bool,
    has_failed: bool,
}

impl Primary {
    /// Returns a node that is in no cluster.
    pub fn alone(address: Address) -> Primary {
        Primary {
            id: String::new(),
            address,
            slots: Slot::all().collect(),
            leaving: BTreeMap::new(),
            arriving: Vec::new(),
            replicas: Vec::new(),
            is_myself: true,
            has_failed: false,
        }
    }

    /// Returns the ids of the node and of its replicas.
    pub fn members(&self) -> impl Iterator<Item = &str> {
        std::iter::once(self.id.as_str()).chain(self.replicas.iter().map(|(id, _)| id.as_str()))
    }

    /// Returns whether the node has to be asked. A failed node without slots has been replaced, and has nothing that is needed.
    pub fn is_needed(&self) -> bool {
        !self.has_failed || !self.slots.is_empty()
    }

    /// Returns whether the node may have keys.
    pub fn has_or_gets_slots(&self) -> bool {
        !self.slots.is_empty() || !self.arriving.is_empty()
    }
}

/// Returns a connection to the first of these nodes that answers.
pub fn connect_any(addresses: &[Address], login: &Login) -> Result<Client, Box<dyn Error>> {
    login.names().add_seeds(addresses);
    let mut failed = Vec::new();
    for address in addresses {
        match Client::connect(address, login) {
            Ok(client) => return Ok(client),
            Err(error) => failed.push(error.to_string()),
        }
    }
    Err(failed.join("\n").into())
}

/// Returns the primaries of a cluster as a node sees them, or `None` if the node is not in cluster mode.
pub fn primaries(client: &mut Client) -> Result<Option<Vec<Primary>>, Box<dyn Error>> {
    let text = match client.try_call(&["CLUSTER", "NODES"])? {
        Response::Text(text) => String::from_utf8_lossy(&text).into_owned(),
        Response::Error(error) if error.contains("cluster support disabled") => return Ok(None),
        other => return Err(format!("{} answers CLUSTER NODES with {other:?}", client.address()).into()),
    };
    let text = by_whole_nodes(client, text)?;
    let all = ListedNode::parse_all(&text);
    let all = all.ok_or_else(|| format!("{} describes its cluster in an unknown way", client.address()))?;
    all.iter().for_each(|node| client.names().add_listed(address(node, client.address()), node.hostname));
    let with_replicas = |primary: Primary| {
        let replicas = all.iter().filter(|node| node.primary == Some(primary.id.as_str()));
        let replicas = replicas.map(|node| (node.id.to_owned(), address(node, client.address()))).collect();
        Primary { replicas, ..primary }
    };
    Ok(Some(all.iter().filter_map(|node| primary(node, client.address())).map(with_replicas).collect()))
}

/// Returns a reply to CLUSTER NODES with one line for each node. The port of a core lists cores, until the client names itself.
fn by_whole_nodes(client: &mut Client, text: String) -> Result<String, Box<dyn Error>> {
    let mut ids = BTreeSet::new();
    if text.lines().filter_map(ListedNode::parse).all(|node| ids.insert(node.id.to_owned())) {
        return Ok(text);
    }
    client.call(&["CLIENT", "SETINFO", "LIB-NAME", "ringslot"])?;
    client.text(&["CLUSTER", "NODES"])
}

/// Returns what a primary says about itself in a reply to CLUSTER NODES, or `None` if the node is no primary.
pub fn own(text: &str, asked: &Address) -> Option<Primary> {
    primary(
        &text.lines().filter_map(ListedNode::parse).find(|node| node.flags.has(NodeFlags::MYSELF))?,
        asked,
    )
}

/// Returns the slots of a cluster node, or those of its primary if it is a replica.
pub fn slots_of_shard(client: &mut Client) -> Result<SlotSet, Box<dyn Error>> {
    let text = client.text(&["CLUSTER", "NODES"])?;
    let text = by_whole_nodes(client, text)?;
    let nodes: Vec<ListedNode<'_>> = text.lines().filter_map(ListedNode::parse).collect();
    let its_primary =
        nodes.iter().find(|node| node.flags.has(NodeFlags::MYSELF)).and_then(|node| node.primary);
    let mut primaries = nodes.iter().filter_map(|node| primary(node, client.address()));
    let shard = primaries.find(|one| one.is_myself || Some(one.id.as_str()) == its_primary);
    Ok(shard.map(|primary| primary.slots).unwrap_or_default())
}

/// Returns what all primaries say about themselves, or `None` if the node is not in cluster mode. Fails if a primary does not
/// answer, if one says that it is a replica, or if a slot has no owner.
pub fn ask_all(seed: &mut Client, login: &Login) -> Result<Option<Vec<Primary>>, Box<dyn Error>> {
    let began = Instant::now();
    loop {
        let Some(known) = primaries(seed)? else { return Ok(None) };
        let mut all = Vec::new();
        for primary in known.into_iter().filter(Primary::is_needed) {
            let mut client = Client::connect(&primary.address, login)?;
            let seen = primaries(&mut client)?.unwrap_or_default();
            let own = seen.into_iter().find(|one| one.is_myself);
            all.push(own.ok_or_else(|| format!("{} is not a primary any more", primary.address))?);
        }
        let missing = missing(&all);
        if missing.is_empty() {
            return Ok(Some(all));
        }
        // The nodes are asked one after the other, and a slot may have moved meanwhile.
        if began.elapsed() > AGREE_WITHIN {
            return Err(format!("No node serves the slots {}.", ranges(&missing)).into());
        }
        std::thread::sleep(PAUSE);
    }
}

/// Returns the slots that no primary has.
pub fn missing(primaries: &[Primary]) -> SlotSet {
    let mut missing: SlotSet = Slot::all().collect();
    primaries.iter().for_each(|primary| missing.difference_with(&primary.slots));
    missing
}

/// Returns a set of slots as text, like `0-5460 7000`.
pub fn ranges(slots: &SlotSet) -> String {
    let ranges = slots.ranges().map(|(first, last)| SlotRange { first, last }.to_string());
    ranges.collect::<Vec<_>>().join(" ")
}

/// Reads what [`ranges`] has written.
pub fn read_ranges(text: &str) -> SlotSet {
    text.split(' ').filter_map(|range| range.parse().ok()).flat_map(SlotRange::slots).collect()
}

/// Returns the primary that a line of CLUSTER NODES describes, or `None` for a node that is no primary, or that has no address.
fn primary(node: &ListedNode<'_>, asked: &Address) -> Option<Primary> {
    if !node.flags.has(NodeFlags::MASTER) || node.flags.any(NodeFlags::HANDSHAKE.with(NodeFlags::NOADDR)) {
        return None;
    }
    Some(Primary {
        id: node.id.to_owned(),
        address: address(node, asked),
        slots: node.slots.iter().flat_map(|range| range.slots()).collect(),
        leaving: node.migrating.iter().map(|&(slot, target)| (slot, target.to_owned())).collect(),
        arriving: node.importing.iter().map(|&(slot, _)| slot).collect(),
        replicas: Vec::new(),
        is_myself: node.flags.has(NodeFlags::MYSELF),
        has_failed: node.flags.has(NodeFlags::FAIL),
    })
}

fn address(node: &ListedNode<'_>, asked: &Address) -> Address {
    // A node that has met no other does not know its own address.
    let host = if node.ip.is_empty() { &asked.host } else { node.ip };
    Address { host: host.to_owned(), port: node.port }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn primaries_are_found_among_the_nodes() {
        let asked = Address { host: "10.0.0.1".into(), port: 7000 };
        let read = |line: &str| ListedNode::parse(line).map(|node| primary(&node, &asked));
        let own = read("a :7000@17000 myself,master - 0 0 1 connected 0-5 7 [7->-b] [9-<-b]");
        let own = own.flatten().expect("a primary");
        assert_eq!((own.address.to_string(), ranges(&own.slots)), ("10.0.0.1:7000".into(), "0-5 7".into()));
        assert_eq!(own.leaving.values().collect::<Vec<_>>(), ["b"]);
        assert_eq!(own.arriving, [Slot::new(9).expect("a slot")]);
        assert_eq!(missing(&[own]).len(), 16_384 - 7);
        assert_eq!(read("b 10.0.0.2:7000@17000,host slave a 0 0 1 connected"), Some(None));
        assert_eq!(read("b 10.0.0.2:7000@17000 master - 0 0 1 connected 0-99999"), None);
        assert_eq!(read("what"), None);
    }
}
