//! Chooses for each slot the node whose files have it at the moment. There is no I/O here.
//!
//! 1. The claim with the best proof wins, and among those the one with the highest epoch, as in the cluster itself.
//! 2. If a successor has taken over a primary's history, the writes that it lacked were lost. They are not restored.
//! 3. A slot that moved key by key needs both of its nodes.

use super::files::Node;
use super::timeline::{Branch, Claim, Flush, Place, Proof, Timeline};
use super::when;
use slot::SlotSet;
use std::cmp::Reverse;

/// What is taken from the files of a node.
#[derive(Clone, Debug)]
pub struct Choice {
    pub node: usize,
    pub place: Place,
    pub proof: Proof,
    pub is_cluster: bool,
    /// The slots that the node owned, and those of which it had some keys by rule 3.
    pub slots: SlotSet,
    pub importing: SlotSet,
    /// Whether a flush follows at the place, and the database of a FLUSHDB.
    pub flush: Option<Option<u16>>,
}

#[derive(Debug)]
pub struct Plan {
    pub choices: Vec<Choice>,
    /// The slots that no file covers.
    pub missing: SlotSet,
}

/// Why the files tell more than one state for the moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Doubt {
    /// The clock of this node has shown the moment twice.
    Repeated(usize),
    /// Both nodes have served the same slots, and neither has replaced the other.
    TwoPrimaries(usize, usize),
}

impl Doubt {
    pub fn text(self, nodes: &[Node], moment: u64) -> String {
        let (name, moment) = (|node: usize| nodes[node].directory().display(), when::show(moment));
        match self {
            Doubt::Repeated(node) => format!(
                "The clock of {} was set back, and has shown {moment} twice. Choose another second, or use the files of a replica alone.",
                name(node)
            ),
            Doubt::TwoPrimaries(one, other) => {
                format!(
                    "Both {} and {} were primaries of the same keys at {moment}. Name only one of them.",
                    name(one),
                    name(other)
                )
            }
        }
    }
}

/// Returns the plan for the moment of the timelines.
pub fn at(timelines: &[Timeline]) -> Result<Plan, Doubt> {
    if let Some(node) = timelines.iter().position(|timeline| timeline.is_repeated) {
        return Err(Doubt::Repeated(node));
    }
    let claims: Vec<(usize, Claim)> =
        all_claims(timelines).flat_map(|claim| surviving(claim, timelines)).collect();
    refuse_rivals(&claims)?;
    Ok(assign(claims, None))
}

/// Fails if two nodes have served the same slots, and no epoch decides between them.
fn refuse_rivals(claims: &[(usize, Claim)]) -> Result<(), Doubt> {
    let served = || claims.iter().filter(|(_, claim)| claim.proof == Proof::Served);
    for ((one, first), (other, second)) in served().flat_map(|one| served().map(move |other| (one, other))) {
        let (a, b) = (&first.standing, &second.standing);
        let are_rivals = a.epoch == b.epoch || a.epoch.is_some() != b.epoch.is_some();
        if are_rivals && first.history.0 != second.history.0 && a.slots.intersects(&b.slots) {
            return Err(Doubt::TwoPrimaries(*one, *other));
        }
    }
    Ok(())
}

/// Returns the plan for the places just before a flush. Each node takes its nearest flush of the same kind. The slots of a shard without one
/// are neither restored nor missing.
pub fn before_flush(timelines: &[Timeline], meant: &Flush) -> Result<Plan, Doubt> {
    refuse_rivals(&all_claims(timelines).collect::<Vec<_>>())?;
    let claim = |(node, timeline): (usize, &Timeline)| {
        let alike = timeline.flushes.iter().filter(|flush| flush.db == meant.db && flush.is_timed());
        let flush = alike.min_by_key(|flush| flush.second.abs_diff(meant.second))?;
        let proof = if flush.is_of_replica() { Proof::Followed } else { Proof::Served };
        Some((
            node,
            Claim {
                proof,
                place: flush.place,
                standing: flush.standing.as_deref()?.clone(),
                history: Default::default(),
            },
        ))
    };
    let mut plan = assign(timelines.iter().enumerate().filter_map(claim).collect(), Some(meant.db));
    all_claims(timelines).for_each(|(_, claim)| plan.missing.difference_with(&claim.standing.slots));
    Ok(plan)
}

/// Returns the choice of all keys that the only node had before a flush without a time.
pub fn before_untimed(flush: &Flush, is_cluster: bool) -> Choice {
    Choice {
        node: 0,
        place: flush.place,
        proof: Proof::Served,
        is_cluster,
        slots: SlotSet::full(),
        importing: SlotSet::new(),
        flush: Some(flush.db),
    }
}

fn all_claims(timelines: &[Timeline]) -> impl Iterator<Item = (usize, Claim)> {
    timelines
        .iter()
        .enumerate()
        .flat_map(|(node, it)| it.claims.iter().map(move |claim| (node, claim.clone())))
}

/// Rule 2: returns what is left of a claim. A successor from before the moment voids it. A later one with less data takes its place.
fn surviving((node, claim): (usize, Claim), timelines: &[Timeline]) -> Option<(usize, Claim)> {
    let succeeds = |branch: &Branch| {
        let standing = branch.standing.as_deref().filter(|_| branch.from.0 == claim.history.0);
        standing
            .is_some_and(|it| it.epoch > claim.standing.epoch && it.slots.intersects(&claim.standing.slots))
    };
    let branches = timelines
        .iter()
        .enumerate()
        .flat_map(|(node, it)| it.branches.iter().map(move |branch| (node, branch)));
    let successor = branches.filter(|(_, branch)| claim.proof == Proof::Served && succeeds(branch));
    match successor.min_by_key(|(_, branch)| branch.second) {
        Some((node, branch)) if branch.second < timelines[node].moment => None,
        Some((node, branch)) if branch.from.1 < claim.history.1 => {
            Some((node, Claim { place: branch.place, ..claim }))
        }
        _ => Some((node, claim)),
    }
}

/// Rules 1 and 3.
fn assign(mut claims: Vec<(usize, Claim)>, flush: Option<Option<u16>>) -> Plan {
    claims.sort_by_key(|(_, claim)| Reverse((claim.proof, claim.standing.epoch)));
    let (mut missing, mut moving, mut choices) = (SlotSet::full(), SlotSet::new(), Vec::new());
    for (node, Claim { proof, place, standing, .. }) in &claims {
        let mut slots = standing.slots.clone();
        slots.intersect_with(&missing);
        missing.difference_with(&slots);
        moving.extend(standing.migrating.iter().filter(|&slot| slots.contains(slot)));
        let (is_cluster, importing) = (standing.epoch.is_some(), SlotSet::new());
        choices.push(Choice {
            node: *node,
            place: *place,
            proof: *proof,
            is_cluster,
            slots,
            importing,
            flush,
        });
    }
    let mut taken = missing.clone();
    for (choice, (_, claim)) in choices.iter_mut().zip(&claims) {
        let importing = claim.standing.importing.iter();
        choice.importing =
            importing.filter(|&slot| !choice.slots.contains(slot) && taken.insert(slot)).collect();
        moving.difference_with(&choice.importing);
    }
    // A flush of one shard leaves the keys that had moved on.
    if flush.is_none() {
        choices.iter_mut().for_each(|choice| choice.slots.difference_with(&moving));
        missing.union_with(&moving);
    }
    choices.retain(|choice| !choice.slots.is_empty() || !choice.importing.is_empty());
    Plan { choices, missing }
}

#[cfg(test)]
mod tests {
    use super::super::timeline::tests::told;
    use super::*;
    use crate::members::ranges;

    /// Returns each choice as `node@place slots`, and the missing slots.
    fn shown(Plan { choices, missing }: Plan) -> String {
        let choice = |it: &Choice| {
            let importing = if it.importing.is_empty() {
                String::new()
            } else {
                format!(" and {}", ranges(&it.importing))
            };
            format!("{}@{} {}{importing}", it.node, it.place.at, ranges(&it.slots))
        };
        let missing = (!missing.is_empty()).then(|| format!("missing {}", ranges(&missing)));
        choices.iter().map(choice).chain(missing).collect::<Vec<_>>().join(", ")
    }

    fn plan(stories: &[&str]) -> Result<String, Doubt> {
        at(&stories.iter().map(|story| told(story)).collect::<Vec<_>>()).map(shown)
    }

    #[test]
    fn a_primary_goes_before_its_replica_and_a_new_owner_before_the_old() {
        let (replica, source) = ("a@0 9 replica:9:0-99 10", "a@0 9 primary:1:0-99 10");
        assert_eq!(plan(&[replica]).unwrap(), "0@3 0-99, missing 100-16383");
        assert_eq!(
            plan(&[replica, source, "b@0 9 primary:2:50-16383 10"]).unwrap(),
            "2@3 50-16383, 1@3 0-49"
        );
    }

    #[test]
    fn writes_that_a_failover_has_lost_are_left_out() {
        let old = "a@0 9 primary:1:0-16383 w5 w9 10 w12";
        let successor = |offset| {
            format!("a@0 9 replica:1:0-16383 w5 10 unlinked:1:0-16383 b@{offset} 11 primary:2:0-16383")
        };
        assert_eq!(plan(&[old, &successor(5)]).unwrap(), "1@6 0-16383");
        assert_eq!(plan(&[old, &successor(9)]).unwrap(), "0@5 0-16383");
        // The successor has served before the moment, and its files end there.
        assert_eq!(
            plan(&[old, "a@0 7 replica:1:0-16383 b@0 8 primary:2:0-16383 9"]).unwrap(),
            "missing 0-16383"
        );
    }

    #[test]
    fn a_standalone_replica_that_was_split_off_takes_nothing_from_its_primary() {
        let (old, split) =
            ("a@0 9 primary::0-16383 w9 10", "a@0 9 replica::0-16383 10 b@0 11 primary::0-16383");
        assert_eq!(plan(&[old, split]).unwrap(), "0@4 0-16383");
        assert_eq!(plan(&[old, old]).unwrap(), "0@4 0-16383");
        assert_eq!(plan(&[old, "b@0 9 primary::0-16383 10"]), Err(Doubt::TwoPrimaries(0, 1)));
        assert_eq!(plan(&[old, "b@0 9 replica::0-16383 10 9"]), Err(Doubt::Repeated(1)));
    }

    #[test]
    fn a_slot_that_moves_key_by_key_needs_both_nodes() {
        let (source, target) = ("a@0 9 primary:1:0-16383:7 10", "b@0 9 primary:2:::7 10");
        assert_eq!(plan(&[source, target]).unwrap(), "1@3  and 7, 0@3 0-16383");
        assert_eq!(plan(&[source]).unwrap(), "0@3 0-6 8-16383, missing 7");
    }

    #[test]
    fn only_shards_with_the_same_kind_of_flush_are_restored() {
        let timelines = [
            "a@0 9 primary:1:0-99 flush 10 flush5 flush",
            "b@0 9 replica:1:100-199 10 11 flush",
            "c@0 9 primary:1:200-299 10 flush5",
        ]
        .map(told);
        let plan = before_flush(&timelines, &timelines[0].flushes[2]).unwrap();
        assert_eq!(shown(plan), "0@6 0-99, 1@5 100-199, missing 300-16383");
    }
}
