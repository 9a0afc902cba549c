//! Founding: new nodes agree on one layout, by a commit in two phases.
//!
//! ```text
//!     founder   offer(ballot, part) -->                  all have promised: stores `founded`, takes its part --> founded(ballot)
//!     others                        store the promise -->                                                       take their parts
//! ```
//!
//! 1. The founder is the node with the smallest name. It needs the promises of all nodes that answer it, and of at least as many
//!    as `cluster-shards` and `cluster-replicas` ask for.
//! 2. A node has one promise at a time, and keeps it over restarts. It is free again only when the founder calls the ballot void,
//!    or an operator forgets the founder.
//! 3. A ballot is void when it is neither the founder's offer nor founded. An offer is not stored and never made twice, so a void
//!    ballot stays void.

use super::Forming;
use super::layout::{Candidate, lay_out};
use super::status::{Part, Promise, Stage, Status};
use crate::membership::nodes::NodeKey;
use crate::step::{Action, Step, View};
use crate::{LogLevel, NodeId};
use std::collections::BTreeMap;

/// The layout that this node offers the others.
#[derive(Debug)]
pub(super) struct Offer {
    ballot: u64,
    parts: BTreeMap<NodeId, Part>,
}

impl Forming {
    /// Founds the cluster if it is this node's turn and all have promised. Returns what it waits for.
    pub(super) fn found(&mut self, cx: &mut Step<'_>) -> Option<String> {
        let parts = match self.plan_layout(cx) {
            Ok(parts) => parts,
            Err(waits_for) => {
                self.offer = None;
                return Some(waits_for);
            }
        };
        let kept = self.offer.take().filter(|offer| offer.parts == parts);
        let offer = kept.unwrap_or_else(|| Offer { ballot: cx.rng.next().max(1), parts });
        let (myself, heard) = (cx.my_id(), &self.heard);
        let has_promised =
            |id: &NodeId| heard.get(id).is_some_and(|status| status.promised == Some((myself, offer.ballot)));
        if let Some(missing) = offer.parts.keys().find(|&id| *id != myself && !has_promised(id)) {
            let waits_for = format!("node {missing} to accept its part");
            self.offer = Some(offer);
            return Some(waits_for);
        }
        self.take_part(cx, offer.ballot, offer.parts[&myself]);
        None
    }

    /// Returns whom this node waits for if it has promised a part.
    pub(super) fn await_decision(&mut self, cx: &mut Step<'_>) -> Option<String> {
        let founder = self.promise?.founder;
        if cx.nodes.find(&founder).is_none() {
            self.drop_promise(cx);
            return None;
        }
        Some(format!("the decision of node {founder}, which founds the cluster"))
    }

    /// Acts on what a status says about ballots.
    pub(super) fn take_decision(&mut self, cx: &mut Step<'_>, sender: NodeKey, status: &Status) {
        if !self.is_waiting(cx) {
            return;
        }
        let founder = cx.nodes[sender].id;
        match (self.promise, status.offer) {
            (Some(promise), _) if promise.ballot == status.founded => {
                self.take_part(cx, promise.ballot, promise.part)
            }
            (Some(promise), _) if (promise.founder, promise.ballot) == (founder, status.void) => {
                self.drop_promise(cx)
            }
            (None, Some((_, Part::Replica(primary)))) if cx.nodes.find(&primary).is_none() => {}
            (None, Some((ballot, part))) if self.stage == Stage::Founding && self.offer.is_none() => {
                self.promise = Some(Promise { founder, ballot, part });
                cx.todo.save_first();
            }
            _ => {}
        }
    }

    /// Returns the ballot and the part that this node offers another.
    pub(super) fn offer_for(&self, cx: &View<'_>, key: NodeKey) -> Option<(u64, Part)> {
        let offer = self.offer.as_ref()?;
        Some((offer.ballot, *offer.parts.get(&cx.nodes[key].id)?))
    }

    /// Returns the ballot of ours to which a node has given its promise, if it is void (rule 3); or else 0.
    pub(super) fn void_ballot_of(&self, cx: &View<'_>, key: NodeKey) -> u64 {
        let is_offered = |ballot| self.offer.as_ref().is_some_and(|offer| offer.ballot == ballot);
        match self.status_of(cx, key).and_then(|status| status.promised) {
            Some((founder, ballot))
                if founder == cx.my_id() && ballot != self.founded && !is_offered(ballot) =>
            {
                ballot
            }
            _ => 0,
        }
    }

    /// Returns the parts of all nodes that answer if this node is the founder (rule 1), or else what it waits for.
    fn plan_layout(&self, cx: &View<'_>) -> Result<BTreeMap<NodeId, Part>, String> {
        let (shards, replicas) = (cx.settings.shards, cx.settings.replicas);
        if shards == 0 {
            return Err("a cluster at the addresses of cluster-join".to_owned());
        }
        let mut candidates =
            vec![Candidate { id: cx.my_id(), place: self.my_place(cx), ip: cx.me().ip.clone() }];
        let mut spares = Vec::new();
        for (key, node) in cx.others() {
            let (id, ip) = (node.id, node.ip.clone());
            let status = self
                .status_of(cx, key)
                .map(|status| (status, status.stage, (status.shards, status.replicas)));
            match status {
                _ if !cx.answers(key) || node.is_witness => {}
                None | Some((_, Stage::Settled, _)) => {
                    return Err(format!("node {id} at {ip}, which has neither a cluster nor cluster-join"));
                }
                Some((_, Stage::Waiting | Stage::Joining, _)) => {
                    return Err(format!("node {id} at {ip} to be ready"));
                }
                Some((_, _, (0, _))) => spares.push(id),
                Some((status, _, numbers)) if numbers == (shards, replicas) => {
                    candidates.push(Candidate { id, place: status.place.clone(), ip })
                }
                Some(_) => {
                    return Err(format!(
                        "node {id} at {ip} to get the same cluster-shards and cluster-replicas"
                    ));
                }
            }
        }
        let wanted = usize::from(shards) * (1 + usize::from(replicas));
        if candidates.len() < wanted {
            return Err(format!("more nodes, having found {} of {wanted}", candidates.len()));
        }
        candidates.sort_by_key(|candidate| candidate.id);
        if candidates[0].id != cx.my_id() {
            return Err(format!("node {} to found the cluster", candidates[0].id));
        }
        spares.extend(candidates.drain(wanted..).map(|candidate| candidate.id));
        let mut parts = lay_out(candidates, usize::from(shards));
        parts.extend(spares.into_iter().map(|id| (id, Part::Spare)));
        Ok(parts)
    }

    fn drop_promise(&mut self, cx: &mut Step<'_>) {
        self.promise = None;
        cx.todo.save_first();
    }

    fn take_part(&mut self, cx: &mut Step<'_>, ballot: u64, part: Part) {
        (self.founded, self.promise, self.offer) = (ballot, None, None);
        self.stage = Stage::Waiting;
        cx.todo.save_first();
        cx.act(Action::LetReplicasVote);
        match part {
            Part::Primary(range) => {
                cx.log(
                    LogLevel::Notice,
                    format!("The cluster is founded. This node serves the slots {range}"),
                );
                cx.act(Action::Found(range));
            }
            Part::Replica(id) => {
                if let Ok(primary) = cx.may_replicate(id.as_bytes()) {
                    cx.log(
                        LogLevel::Notice,
                        format!("The cluster is founded. This node is a replica of {id}"),
                    );
                    cx.act(Action::Replicate(primary));
                }
            }
            Part::Spare => {}
        }
        cx.todo.announce = true;
    }
}
