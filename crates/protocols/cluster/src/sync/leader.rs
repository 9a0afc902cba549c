//! What a leader decides: which copies it awaits, and what the next record is (rules 6 to 8).
//!
//! ```text
//!     behind --near--> awaited --has all--> proposed --stored--> member --lags, leaves--> proposed without it --stored--> behind
//! ```
//!
//! Every member of every record that the leader has proposed in its term is awaited, until a change without it has succeeded.
//!
//! A member that stops or has crashed may be needed at the next start, so it is dropped at once only if that helps clients
//! ([`Leader::review_stops`]). Otherwise it stays for as long as one that is silent.
//!
//! A leader whose disk is sick has to take in the replica that will succeed it. So nodes.conf counts some ballots as drawn in advance.

use super::message::{Message, Standing};
use super::record::{MAX_MEMBERS, MAX_VOTERS, Record, Stage};
use super::{Member, Progress, SyncReport};
use crate::NodeId;
use canary::{Bug, is_planted};
use std::collections::{BTreeMap, BTreeSet};

/// For how many ticks a request to be dropped counts. The member repeats it at each tick.
const LEAVE_TICKS: u64 = 10;
/// For how many ticks a shorter list of voters must be wanted while slots have no owner. During a failover, a shard may seem to
/// have no primary.
const SHRINK_TICKS: u64 = 10;
/// How many ballots a leader saves in advance.
pub(super) const SPARE_BALLOTS: u64 = 100;

#[derive(Debug)]
pub(crate) struct Leader {
    /// The number of the term.
    pub term: u64,
    /// The record of the last change that has succeeded.
    pub settled: Record,
    pub own: Member,
    /// The version of the first orders of this term, or of those after the last drop. Older reports list other copies.
    since: u64,
    /// In the order in which they came.
    awaited: Vec<Awaited>,
    /// The nodes that want to be dropped, each with the ticks for which that still counts.
    leaving: BTreeMap<NodeId, u64>,
    /// The nodes that have said that they stop or have crashed, and whether members among them are.
    stopping: BTreeSet<NodeId>,
    drops_stopping: bool,
    wanted_voters: BTreeSet<NodeId>,
    shrinks_in: u64,
    /// The highest number of a ballot that no restart would draw again; 0 until the term is saved.
    saved_number: u64,
}

#[derive(Debug)]
struct Awaited {
    member: Member,
    /// The version of the first orders that have this copy.
    since: u64,
    progress: Progress,
    /// Whether its node has come back with another copy.
    is_replaced: bool,
}

impl Awaited {
    fn is_missing(&self) -> bool {
        self.is_replaced || self.progress == Progress::Lagging
    }
}

/// A primary with slots, which could be a voter.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Primary {
    pub id: NodeId,
    /// Whether the node can be reached, and knows sync commit.
    pub answers: bool,
}

impl Leader {
    /// Begins a term with the record of its first change. `version` is that of the next orders.
    pub fn new(settled: Record, own: Member, version: u64) -> Leader {
        let awaited =
            |&member| Awaited { member, since: version, progress: Progress::Near, is_replaced: false };
        Leader {
            term: settled.ballot.number,
            own,
            since: version,
            awaited: settled.members.iter().filter(|&&member| member != own).map(awaited).collect(),
            leaving: BTreeMap::new(),
            stopping: BTreeSet::new(),
            drops_stopping: false,
            wanted_voters: BTreeSet::new(),
            shrinks_in: SHRINK_TICKS,
            saved_number: 0,
            settled,
        }
    }

    pub fn awaited(&self) -> Vec<Member> {
        self.awaited.iter().map(|copy| copy.member).collect()
    }

    /// Returns the nodes of the awaited copies that do not follow.
    pub fn missing(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.awaited.iter().filter(|copy| copy.is_missing()).map(|copy| copy.member.node)
    }

    /// Returns how many replicas are members, and follow.
    pub fn following(&self) -> usize {
        self.awaited
            .iter()
            .filter(|copy| !copy.is_missing() && self.settled.members.contains(&copy.member))
            .count()
    }

    /// Takes the progress of the replicas, and awaits those that are near. Slow ones are enough while fewer than `min` follow.
    /// `version` is that of the next orders.
    pub fn handle_report(&mut self, report: &SyncReport, min: usize, version: u64) {
        if report.version < self.since {
            return;
        }
        for &(member, progress) in report.replicas.iter().filter(|(member, _)| member.node != self.own.node) {
            if let Some(copy) = self.awaited.iter_mut().find(|copy| copy.member == member) {
                if report.version >= copy.since {
                    copy.progress = progress;
                }
                continue;
            }
            self.awaited.iter_mut().for_each(|copy| copy.is_replaced |= copy.member.node == member.node);
            let present = self.awaited.iter().filter(|copy| !copy.is_missing()).count();
            let is_near = progress == Progress::Near || is_planted(Bug::JoinsBehind);
            if (is_near || progress == Progress::Slow && present < min)
                && present + 1 < MAX_MEMBERS
                && self.awaited.len() < 2 * MAX_MEMBERS
                && !self.leaving.contains_key(&member.node)
                && !self.stopping.contains(&member.node)
            {
                self.awaited.push(Awaited {
                    member,
                    since: version,
                    progress: Progress::Near,
                    is_replaced: false,
                });
            }
        }
        if is_planted(Bug::DropsMemberEarly) {
            self.awaited.retain(|copy| !copy.is_missing());
        }
    }

    /// Notes that a node wants to be dropped.
    pub fn handle_leave(&mut self, node: NodeId) {
        self.leaving.insert(node, LEAVE_TICKS);
    }

    /// Takes the nodes that stop. Members among them are dropped if they hold anybody up, and the voters that stay are a majority.
    /// Without one, the shard could not go on anyway.
    pub fn review_stops(
        &mut self,
        stopping: BTreeSet<NodeId>,
        hold_up: bool,
        answers: impl Fn(&NodeId) -> bool,
    ) {
        let staying =
            || self.settled.all_voters().filter(|voter| answers(voter) && !stopping.contains(voter));
        self.drops_stopping =
            hold_up && !stopping.is_empty() && self.settled.has_majorities(&staying().collect());
        self.stopping = stopping;
    }

    /// Lets a tick pass, and chooses the voters among the cluster's primaries. `is_covered` says whether these have all slots.
    pub fn handle_tick(&mut self, primaries: &[Primary], is_covered: bool) {
        self.leaving.values_mut().for_each(|ticks| *ticks -= 1);
        self.leaving.retain(|_, ticks| *ticks > 0);
        let wanted = choose_voters(self.settled.name, &self.settled.voters, primaries);
        let shrinks = wanted.len() < self.settled.voters.len();
        self.shrinks_in = if shrinks { self.shrinks_in.saturating_sub(1) } else { SHRINK_TICKS };
        // A list without a majority that answers would stop all changes.
        let answering =
            primaries.iter().filter(|primary| primary.answers && wanted.contains(&primary.id)).count();
        let is_fit = 2 * answering > wanted.len() && (!shrinks || is_covered || self.shrinks_in == 0);
        self.wanted_voters = if is_fit { wanted } else { BTreeSet::new() };
    }

    /// Returns whether the record should change. The set keeps at least `min` replicas.
    pub fn wants_change(&self, min: usize) -> bool {
        let next = self.next_record(&self.settled, min);
        let must_end_wait = |copy: &Awaited| self.is_gone(copy) && !next.members.contains(&copy.member);
        next != self.settled || self.awaited.iter().any(must_end_wait)
    }

    /// Derives the next record from the newest one, which this leader has made.
    pub fn next_record(&self, newest: &Record, min: usize) -> Record {
        let is_member = |copy: &&Awaited| self.settled.members.contains(&copy.member);
        let has_all = |copy: &&Awaited| copy.progress == Progress::InSync || is_planted(Bug::JoinsBehind);
        let staying =
            self.awaited.iter().filter(|copy| !self.is_gone(copy) && (is_member(copy) || has_all(copy)));
        let staying = staying.take(MAX_MEMBERS - 1).map(|copy| copy.member);
        // A copy that may come back is worth more than one that cannot.
        let mut gone: Vec<&Awaited> =
            self.awaited.iter().filter(is_member).filter(|copy| self.is_gone(copy)).collect();
        gone.sort_by_key(|copy| (copy.is_replaced, copy.is_missing()));
        let members = keep_minimum(self.own, staying, gone.iter().map(|copy| copy.member), min);
        let mut next = Record { members, ..newest.clone() };
        if newest.next_voters.is_empty() {
            if self.wanted_voters != newest.voters {
                next.next_voters = self.wanted_voters.clone();
            }
        } else if newest.ballot == self.settled.ballot {
            next.voters = std::mem::take(&mut next.next_voters);
        }
        next
    }

    /// Notes that nodes.conf has the term and the last change.
    pub fn note_saved(&mut self) {
        self.saved_number = self.settled.ballot.number.saturating_add(SPARE_BALLOTS);
    }

    /// Returns whether a message is safe to send although nodes.conf lacks the latest changes. A hand-over of slots is not.
    pub fn needs_no_save(&self, message: &Message) -> bool {
        let (Message::Store(record) | Message::Tell(record, Standing::Leader(_))) = message else {
            return false;
        };
        let is_about_nodes = record.stage == Stage::On && record.holdings == self.settled.holdings;
        record.name == self.settled.name && is_about_nodes && record.ballot.number <= self.saved_number
    }

    /// Notes that a change has succeeded. `version` is that of the next orders.
    pub fn settle(&mut self, record: Record, version: u64) {
        let mut awaited = std::mem::take(&mut self.awaited);
        let before = awaited.len();
        awaited.retain(|copy| record.members.contains(&copy.member) || !self.is_gone(copy));
        if awaited.len() < before {
            self.since = version;
        }
        (self.awaited, self.settled) = (awaited, record);
    }

    fn is_gone(&self, copy: &Awaited) -> bool {
        let is_kept = !self.drops_stopping && self.settled.members.contains(&copy.member);
        let stops = self.stopping.contains(&copy.member.node) && !is_kept;
        copy.is_missing() || self.leaving.contains_key(&copy.member.node) || stops
    }
}

/// Returns a set with the leader's copy, the replicas that stay, and so many that are gone that it has `min` replicas.
pub(crate) fn keep_minimum(
    own: Member,
    staying: impl Iterator<Item = Member>,
    gone: impl Iterator<Item = Member>,
    min: usize,
) -> BTreeSet<Member> {
    let mut members: BTreeSet<Member> = staying.chain([own]).collect();
    members.extend(gone.take((min + 1).min(MAX_MEMBERS).saturating_sub(members.len())));
    members
}

/// Chooses the voters of the record with this name. Those that are `listed` stay if they can. The others are taken in an
/// order that depends on the name, so that the shards of a large cluster have different voters.
pub(crate) fn choose_voters(name: u64, listed: &BTreeSet<NodeId>, primaries: &[Primary]) -> BTreeSet<NodeId> {
    let mut able: Vec<&Primary> =
        primaries.iter().filter(|node| node.answers || listed.contains(&node.id)).collect();
    let mixed = |id: &NodeId| {
        id.as_bytes().iter().fold(name, |hash, &byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3))
    };
    able.sort_by_cached_key(|node| (!node.answers, !listed.contains(&node.id), mixed(&node.id)));
    able.iter().take(MAX_VOTERS).map(|node| node.id).collect()
}

#[cfg(test)]
mod tests {
    use super::super::record::samples::*;
    use super::*;

    /// Returns the leader a, whose first orders have the version 1.
    fn leader(letters: &str) -> Leader {
        Leader::new(record(ballot(1, 'a'), letters), member('a'), 1)
    }

    fn report(leader: &mut Leader, version: u64, replicas: &[(Member, Progress)]) {
        leader.handle_report(
            &SyncReport { version, replicas: replicas.to_vec(), ..SyncReport::default() },
            1,
            version + 1,
        );
    }

    fn change(leader: &mut Leader, min: usize) -> Record {
        assert!(leader.wants_change(min));
        let next = leader.next_record(&leader.settled, min);
        leader.settle(Record { ballot: ballot(next.ballot.number + 1, 'a'), ..next }, 3);
        leader.settled.clone()
    }

    #[test]
    fn a_slow_replica_joins_only_if_clients_are_refused_without_it() {
        let (mut leader, b, c) = (leader("ab"), member('b'), member('c'));
        report(&mut leader, 1, &[(b, Progress::InSync), (c, Progress::Slow)]);
        assert_eq!(leader.awaited(), [b]);
        report(&mut leader, 1, &[(b, Progress::Lagging), (c, Progress::Slow)]);
        assert_eq!(leader.awaited(), [b, c]);
    }

    fn primaries(answering: &str, silent: &str) -> Vec<Primary> {
        let primary = |letter| Primary { id: node(letter), answers: answering.contains(letter) };
        answering.chars().chain(silent.chars()).map(primary).collect()
    }

    #[test]
    fn a_replica_is_awaited_before_it_is_proposed() {
        let (mut leader, b) = (leader("a"), member('b'));
        report(&mut leader, 0, &[(b, Progress::Near)]);
        report(&mut leader, 1, &[(b, Progress::Behind)]);
        assert_eq!(leader.awaited(), []);
        report(&mut leader, 1, &[(b, Progress::Near)]);
        report(&mut leader, 1, &[(b, Progress::InSync)]);
        assert_eq!(leader.awaited(), [b]);
        assert!(!leader.wants_change(0), "that report is older than the wait");
        report(&mut leader, 2, &[(b, Progress::InSync)]);
        assert_eq!(change(&mut leader, 0).members, members("ab"));
        assert!(!leader.wants_change(0));
    }

    #[test]
    fn a_copy_that_lags_is_awaited_until_a_change_without_it_has_succeeded() {
        for letters in ["ab", "a"] {
            let (mut leader, b) = (leader(letters), member('b'));
            report(&mut leader, 1, &[(b, Progress::Near)]);
            report(&mut leader, 2, &[(b, Progress::Lagging)]);
            assert_eq!(leader.awaited(), [b]);
            assert_eq!(change(&mut leader, 0).members, members("a"));
            report(&mut leader, 2, &[(b, Progress::Near)]);
            assert_eq!(leader.awaited(), [], "that report is older than the drop");
        }
    }

    #[test]
    fn the_minimum_keeps_a_lost_copy_until_another_one_is_in() {
        let (mut leader, old, new) = (leader("ab"), member('b'), Member { copy: 2, ..member('b') });
        assert_eq!(leader.following(), 1);
        report(&mut leader, 1, &[(old, Progress::InSync), (new, Progress::Behind)]);
        assert!(leader.wants_change(0) && !leader.wants_change(1) && leader.following() == 0);
        report(&mut leader, 1, &[(old, Progress::Lagging), (new, Progress::Near)]);
        report(&mut leader, 2, &[(old, Progress::Lagging), (new, Progress::InSync)]);
        assert_eq!(change(&mut leader, 1).members, [member('a'), new].into());
        assert_eq!((leader.awaited(), leader.following()), (vec![new], 1));
    }

    #[test]
    fn a_member_that_leaves_is_not_awaited_again_for_a_while() {
        let (mut leader, b) = (leader("ab"), member('b'));
        leader.handle_leave(b.node);
        assert_eq!(change(&mut leader, 0).members, members("a"));
        for _ in 0..LEAVE_TICKS {
            report(&mut leader, 3, &[(b, Progress::Near)]);
            assert_eq!(leader.awaited(), []);
            leader.handle_tick(&[], false);
        }
        report(&mut leader, 3, &[(b, Progress::Near)]);
        assert_eq!(leader.awaited(), [b]);
    }

    #[test]
    fn a_member_that_stops_is_dropped_only_for_clients_that_a_majority_can_go_on_serving() {
        for (has_clients, stopping, is_dropped) in
            [(true, "bx", true), (false, "b", false), (true, "bxy", false), (true, "", false)]
        {
            let mut leader = leader("ab");
            leader.review_stops(nodes(stopping), has_clients, |_| true);
            assert_eq!(leader.wants_change(0), is_dropped, "{has_clients}, {stopping}");
        }
    }

    #[test]
    fn the_old_voters_leave_only_after_a_change_with_both_lists_has_succeeded() {
        let mut leader = leader("a");
        leader.handle_tick(&primaries("xyw", "v"), false);
        let both = Record { ballot: ballot(2, 'a'), ..leader.next_record(&leader.settled, 0) };
        assert_eq!((&both.voters, &both.next_voters), (&nodes("xyz"), &nodes("wxy")));
        assert_eq!(leader.next_record(&both, 0), both, "that change may have failed");
        leader.settle(both, 3);
        let last = change(&mut leader, 0);
        assert_eq!((last.voters, last.next_voters), (nodes("wxy"), nodes("")));
        assert!(!leader.wants_change(0));
    }

    #[test]
    fn a_list_shrinks_slowly_and_never_to_one_that_cannot_answer() {
        let mut leader = leader("a");
        (0..2 * SHRINK_TICKS).for_each(|_| leader.handle_tick(&primaries("x", "y"), false));
        assert!(!leader.wants_change(0));
        leader.handle_tick(&primaries("xy", "z"), false);
        for _ in 0..SHRINK_TICKS {
            assert!(!leader.wants_change(0));
            leader.handle_tick(&primaries("xy", ""), false);
        }
        assert_eq!(change(&mut leader, 0).next_voters, nodes("xy"));
    }

    #[test]
    fn a_primary_that_has_given_all_slots_away_is_taken_off_the_list_at_once() {
        let mut leader = leader("a");
        leader.handle_tick(&primaries("xy", ""), true);
        assert_eq!(change(&mut leader, 0).next_voters, nodes("xy"));
    }

    #[test]
    fn a_large_cluster_has_nine_voters_that_answer() {
        let all = primaries("bcdefghijklmxy", "z");
        let chosen = choose_voters(7, &nodes("xyz"), &all);
        assert!(
            chosen.len() == MAX_VOTERS && chosen.is_superset(&nodes("xy")) && !chosen.contains(&node('z'))
        );
        assert_eq!(choose_voters(7, &chosen, &all), chosen);
    }
}
