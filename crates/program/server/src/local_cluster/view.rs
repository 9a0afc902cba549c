//! Parses how the nodes describe the cluster, and makes messages for the user of it.
//!
//! The name of a node is its port, because all nodes are on this machine. Everything here is a pure function of the
//! replies to CLUSTER NODES and CLUSTER INFO.

use cluster::{ListedNode, NodeFlags};
use std::collections::{BTreeMap, BTreeSet};

/// How many hash slots a cluster has.
pub const SLOTS: usize = 16_384;

/// The role of a node in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// The node is a primary with this number of slots.
    Primary { slots: usize },
    /// The node follows the primary on that port.
    Replica { of: u16 },
}

/// The role of each node, by port.
pub type Roles = BTreeMap<u16, Role>;

/// The cluster as one node sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct View {
    /// The id and the role of the node that was asked.
    pub id: String,
    pub role: Role,
    pub config_epoch: u64,
    /// The roles of all nodes that the node knows, including its own.
    pub roles: Roles,
    /// Whether the node says `cluster_state:ok`.
    pub ok: bool,
}

impl View {
    /// Parses the replies to CLUSTER INFO and CLUSTER NODES. Returns `None` if something is missing there.
    pub fn parse(info: &str, nodes: &str) -> Option<View> {
        let lines = ListedNode::parse_all(nodes)?;
        let ports: BTreeMap<&str, u16> = lines.iter().map(|line| (line.id, line.port)).collect();
        let role = |line: &ListedNode<'_>| match line.flags.has(NodeFlags::SLAVE) {
            true => Role::Replica { of: line.primary.and_then(|id| ports.get(id)).copied().unwrap_or(0) },
            false => Role::Primary { slots: line.slot_count() },
        };
        let me = lines.iter().find(|line| line.flags.has(NodeFlags::MYSELF))?;
        Some(View {
            id: me.id.to_owned(),
            role: role(me),
            config_epoch: me.config_epoch,
            roles: lines
                .iter()
                .filter(|line| !line.flags.has(NodeFlags::HANDSHAKE))
                .map(|line| (line.port, role(line)))
                .collect(),
            ok: info.lines().find_map(|line| line.strip_prefix("cluster_state:"))? == "ok",
        })
    }

    /// Returns how many slots have an owner.
    pub fn assigned(&self) -> usize {
        assigned(&self.roles)
    }
}

/// Returns how many slots these nodes serve together.
pub fn assigned(roles: &Roles) -> usize {
    roles.values().map(|role| if let Role::Primary { slots } = role { *slots } else { 0 }).sum()
}

/// Divides all slots between this number of primaries as evenly as possible. Returns the first and the last slot of
/// each.
pub fn shares(primaries: usize) -> Vec<(usize, usize)> {
    (0..primaries).map(|node| (node * SLOTS / primaries, (node + 1) * SLOTS / primaries - 1)).collect()
}

/// Chooses a primary for each node without slots, so that every primary has up to `wanted` replicas. The next replica
/// always goes to the primary with the fewest. Returns pairs of replica and primary.
pub fn new_replicas(roles: &Roles, wanted: usize) -> Vec<(u16, u16)> {
    let mut replicas: BTreeMap<u16, usize> = roles
        .iter()
        .filter(|(_, role)| matches!(role, Role::Primary { slots: 1.. }))
        .map(|(&port, _)| (port, replicas_of(roles, port).count()))
        .collect();
    let free = roles.iter().filter(|(_, role)| **role == Role::Primary { slots: 0 }).map(|(&port, _)| port);
    free.map_while(|port| {
        let (&primary, count) = replicas.iter_mut().min_by_key(|(_, count)| **count)?;
        (*count < wanted).then(|| {
            *count += 1;
            (port, primary)
        })
    })
    .collect()
}

fn replicas_of(roles: &Roles, primary: u16) -> impl Iterator<Item = u16> + '_ {
    roles.iter().filter(move |(_, role)| **role == Role::Replica { of: primary }).map(|(&port, _)| port)
}

/// Returns the text that describes a role.
pub fn describe(role: Role) -> String {
    match role {
        Role::Primary { slots: 0 } => "primary without slots".into(),
        Role::Primary { slots } => format!("primary, {slots} slots"),
        Role::Replica { of } => format!("replica of {of}"),
    }
}

/// Returns a sentence for each node whose role has changed in a way that users want to know.
pub fn changes(before: &Roles, after: &Roles) -> Vec<String> {
    let changed = after.iter().filter(|(port, role)| before.get(port) != Some(role));
    changed
        .filter_map(|(port, &role)| match (before.get(port), role) {
            (Some(Role::Replica { of }), Role::Primary { slots: 1.. }) => {
                Some(format!("{port} has taken over from {of} and is the primary"))
            }
            (_, Role::Replica { of }) => Some(format!("{port} is a replica of {of}")),
            // A change of slots alone comes from moving slots, not from a failure, and may come thousands of times.
            _ => None,
        })
        .collect()
}

/// Returns a sentence that says what the loss of a node means for the cluster. `running` has the nodes that are left.
pub fn consequence(lost: u16, roles: &Roles, running: &BTreeSet<u16>) -> String {
    let slots = match roles.get(&lost) {
        Some(Role::Primary { slots: slots @ 1.. }) => slots,
        Some(Role::Replica { of }) => {
            return format!("The node was a replica of {of}, which goes on without it.");
        }
        _ => return "The node had no slots.".into(),
    };
    let replicas: Vec<String> =
        replicas_of(roles, lost).filter(|port| running.contains(port)).map(|port| port.to_string()).collect();
    match replicas.is_empty() {
        true => format!(
            "The node was the primary of {slots} slots and has no replica: the cluster serves nobody until it is back."
        ),
        false => format!(
            "The node was the primary of {slots} slots. A replica takes over: {}.",
            replicas.join(" or ")
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODES: &str = "\
aa 127.0.0.1:7000@17000 myself,master - 0 0 1 connected 0-5460 [5460->-bb]
bb 127.0.0.1:7001@17001,host master,fail - 1 2 2 disconnected 5461-16382 16383
cc 127.0.0.1:7002@17002 slave bb 0 1797563876551 2 connected
dd 127.0.0.1:7003@17003 handshake - 0 0 0 connected
";

    fn roles(text: &[(u16, Role)]) -> Roles {
        text.iter().copied().collect()
    }

    #[test]
    fn replies_of_a_node_are_understood() {
        let view = View::parse("cluster_state:fail\r\ncluster_size:2\r\n", NODES).expect("a view");
        assert_eq!(
            view.roles,
            roles(&[
                (7000, Role::Primary { slots: 5461 }),
                (7001, Role::Primary { slots: 10_923 }),
                (7002, Role::Replica { of: 7001 }),
            ])
        );
        assert_eq!(
            (view.id.as_str(), view.role, view.config_epoch),
            ("aa", Role::Primary { slots: 5461 }, 1)
        );
        assert_eq!((view.ok, view.assigned()), (false, SLOTS));
        let alone = View::parse("cluster_state:ok", "aa :7000@17000 myself,master - 0 0 0 connected\n");
        assert_eq!(alone.map(|view| view.roles), Some(roles(&[(7000, Role::Primary { slots: 0 })])));
        assert_eq!(View::parse("cluster_size:2", NODES), None);
        assert_eq!(View::parse("cluster_state:ok", "aa 127.0.0.1 myself"), None);
        assert_eq!(View::parse("cluster_state:ok", "aa :1@2 myself - 0 0 0 connected 5-3"), None);
    }

    #[test]
    fn shares_cover_every_slot_once() {
        for nodes in 1..=100 {
            let mut next = 0;
            for (first, last) in shares(nodes) {
                assert_eq!(first, next);
                assert!((SLOTS / nodes..=SLOTS / nodes + 1).contains(&(last + 1 - first)), "{nodes}");
                next = last + 1;
            }
            assert_eq!(next, SLOTS);
        }
    }

    #[test]
    fn replicas_are_spread_over_the_primaries() {
        let (full, empty) = (Role::Primary { slots: 8192 }, Role::Primary { slots: 0 });
        let new = roles(&[(1, full), (2, full), (3, empty), (4, empty), (5, empty), (6, empty)]);
        assert_eq!(new_replicas(&new, 2), [(3, 1), (4, 2), (5, 1), (6, 2)]);
        assert_eq!(new_replicas(&new, 1), [(3, 1), (4, 2)]);
        assert_eq!(new_replicas(&new, 0), []);
        let grown = roles(&[(1, full), (2, full), (3, Role::Replica { of: 1 }), (4, empty)]);
        assert_eq!(new_replicas(&grown, 1), [(4, 2)]);
    }

    #[test]
    fn a_failover_is_told_and_moving_slots_are_not() {
        let before = roles(&[(1, Role::Primary { slots: 9 }), (2, Role::Replica { of: 1 })]);
        let after = roles(&[(1, Role::Replica { of: 2 }), (2, Role::Primary { slots: 9 })]);
        assert_eq!(
            changes(&before, &after),
            ["1 is a replica of 2", "2 has taken over from 1 and is the primary"]
        );
        let moved = roles(&[(1, Role::Primary { slots: 8 }), (2, Role::Replica { of: 1 })]);
        assert_eq!(changes(&before, &moved), [""; 0]);
    }

    #[test]
    fn a_loss_is_told_with_what_follows_from_it() {
        let all = roles(&[
            (1, Role::Primary { slots: 9 }),
            (2, Role::Replica { of: 1 }),
            (3, Role::Primary { slots: 7 }),
        ]);
        assert!(consequence(1, &all, &[2, 3].into()).ends_with("takes over: 2."));
        assert!(consequence(1, &all, &[3].into()).contains("no replica"));
        assert!(consequence(3, &all, &[1, 2].into()).contains("no replica"));
        assert!(consequence(2, &all, &[1, 3].into()).contains("replica of 1"));
    }
}
