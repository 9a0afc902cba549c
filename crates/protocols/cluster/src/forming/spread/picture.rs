//! The layout of the cluster as the planner takes it, with the names that belong to its numbers.

use super::plan::{Ground, HOST, Member, Risk, Shards};
use crate::fnv;
use crate::forming::Place;
use crate::membership::nodes::NodeKey;
use crate::membership::reports::Reports;
use crate::step::View;
use std::collections::BTreeMap;

/// The shards and where their nodes run.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Picture {
    /// The members, in the order of their names. So all nodes give them the same indexes.
    pub keys: Vec<NodeKey>,
    pub ground: Ground,
    pub shards: Shards,
    /// A number that is equal on nodes that have the same picture.
    pub digest: u64,
}

/// Returns how many replicas this node's shard has to keep at every moment.
pub(super) fn own_floor(cx: &View<'_>) -> u16 {
    let settings = cx.settings;
    let in_sync = if settings.sync_commit || cx.facts.has_record { settings.min_sync_replicas } else { 0 };
    let floor = u16::try_from(in_sync.max(settings.min_replicas_to_write)).ok();
    floor.filter(|_| settings.allow_replica_migration).unwrap_or(u16::MAX)
}

fn place_of(cx: &View<'_>, reports: &Reports, key: NodeKey) -> Place {
    match reports.last_of(key) {
        _ if key == cx.myself => Place::new(&cx.settings.zone, &cx.settings.machine),
        Some(report) => report.place.clone(),
        None => Place::new(&cx.nodes[key].zone, ""),
    }
}

impl Picture {
    pub fn new(cx: &View<'_>, reports: &Reports) -> Picture {
        let primary_of = |key: NodeKey| {
            Some(cx.nodes[key].replica_of().unwrap_or(key)).filter(|&it| cx.nodes[it].owns_slots())
        };
        let mut keys: Vec<NodeKey> =
            cx.nodes.iter().map(|(key, _)| key).filter(|&key| primary_of(key).is_some()).collect();
        keys.sort_by_key(|&key| cx.nodes[key].id);
        let (mut firsts, mut by_primary) = (BTreeMap::new(), BTreeMap::new());
        let mut members = Vec::new();
        for (index, &key) in keys.iter().enumerate() {
            let Place { zone, machine } = place_of(cx, reports, key);
            // Nodes without a zone are in one together. Nothing is known of a host without a name.
            let host =
                if machine.is_empty() { index } else { *firsts.entry((true, machine)).or_insert(index) };
            let places = [host, *firsts.entry((false, zone)).or_insert(index)];
            members.push(Member { places, may_lead: !cx.nodes[key].no_failover });
            let shard: &mut Vec<usize> =
                by_primary.entry(primary_of(key).map(|it| cx.nodes[it].id)).or_default();
            shard.insert(if cx.nodes[key].owns_slots() { 0 } else { shard.len() }, index);
        }
        let floors = keys.iter().filter_map(|&key| reports.last_of(key)).map(|report| report.floor);
        let ground = Ground {
            members,
            primaries_vote: !cx.nodes.electorate().omits_primaries,
            wanted: usize::from(cx.settings.replicas).max(1),
            floor: floors.fold(own_floor(cx), u16::max).into(),
        };
        let mut shards: Shards = by_primary.into_values().collect();
        // A failover leaves this order as it is.
        shards.sort_by_key(|shard| shard.iter().min().copied());
        let names =
            keys.iter().flat_map(|&key| cx.nodes[key].id.as_bytes().iter().map(|&byte| usize::from(byte)));
        let digest = fnv::hash(names.chain(numbers(&ground, &shards)).map(|number| number as u64));
        Picture { keys, ground, shards, digest }
    }

    /// Returns a risk in words.
    pub fn describe(&self, cx: &View<'_>, reports: &Reports, risk: Risk) -> String {
        let key = self.keys[risk.member];
        let node = &cx.nodes[key];
        let name = [&node.hostname, &node.ip].into_iter().find(|name| !name.is_empty());
        let name =
            format!("{} port {}", name.map_or("this node", String::as_str), node.port.max(node.tls_port));
        let place = match place_of(cx, reports, key).zone {
            _ if risk.kind == HOST => format!("the host of {name}"),
            zone if zone.is_empty() => "the group of nodes without a zone".to_owned(),
            zone => format!("zone {}", zone.escape_debug()),
        };
        match risk.voters {
            Some(voters) => format!("{place} has {voters} of {} voters", self.shards.len()),
            None if risk.kind == HOST => format!("{place} has all nodes of its shard"),
            None => format!("{place} has all nodes of the shard of {name}"),
        }
    }
}

fn numbers<'a>(ground: &'a Ground, shards: &'a Shards) -> impl Iterator<Item = usize> + 'a {
    let members = ground.members.iter().flat_map(|it| [it.places[0], it.places[1], it.may_lead.into()]);
    let shards = shards.iter().flat_map(|shard| shard.iter().copied().chain([usize::MAX]));
    [ground.primaries_vote.into(), ground.wanted, ground.floor].into_iter().chain(members).chain(shards)
}
