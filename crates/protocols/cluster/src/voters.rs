//! The voters of a cluster with fewer than three shards: its primaries, its replicas and its witnesses.
//!
//! ```text
//!     draft -----> primaries and list --> list --> list and next list --> list --> ending -------------> draft, next name
//!     the primaries vote, as in Redis                                              list and primaries
//! ```
//!
//! The list is in a record like that of sync commit, and changes by the same two rounds of Paxos. There is one for the whole cluster.
//! Failures, elections and the state of the cluster count its majorities (`membership/electorate.rs`). The numbers are those of
//! `docs/internals/design/0025-voters-of-small-clusters.md`.
//!
//! 1. Between two ways of counting there is a record that needs both. A majority has stored it before the next one is proposed.
//! 2. A node counts by the newest record that it has seen. A voter tells its own to a candidate, ahead of the vote.
//! 3. A dead voter stays until an operator forgets it, or a new node takes its place (`choice.rs`).
//! 4. A record with a higher name ends all earlier ones. So an operator can go on without a majority.
//!
//! A cluster without a record keeps the rules of Redis, and its nodes only answer.

mod choice;
mod message;
mod peers;
mod stored;

pub(crate) use message::Message;

use crate::membership::electorate::Electorate;
use crate::membership::nodes::{Node, NodeKey};
use crate::step::{Action, Step, View};
use crate::sync::{self, Ballot, Proposer, Record, Stage, Votes};
use crate::wire::protocols::ModuleMessage;
use crate::{LogLevel, NodeId};
use canary::{Bug, is_planted};
use choice::Choice;
use peers::Peers;
use std::collections::BTreeSet;

/// The ticks after which a question without an answer is repeated.
const REPEAT: u64 = 2;

/// Orders records: the name, and the ballot.
type Stamp = (u64, Ballot);

fn stamp_of(record: &Record) -> Stamp {
    (record.name, record.ballot)
}

/// This node's part in keeping the list of voters.
#[derive(Debug, Default)]
pub(crate) struct Voters {
    proposer: Option<Proposer>,
    votes: Votes,
    peers: Peers,
    choice: Choice,
    /// The last record that a majority has stored for this node.
    settled: Option<Stamp>,
    /// The tick before which no change begins.
    next_try: u64,
}

impl Voters {
    fn known(&self) -> Option<&Record> {
        self.proposer.as_ref().map(|proposer| &proposer.known)
    }

    /// Returns whether a list counts.
    pub fn is_in_force(&self) -> bool {
        self.known().is_some_and(|record| record.stage != Stage::Draft)
    }

    /// Rule 2: returns whose majorities count.
    pub fn electorate(&self) -> Electorate {
        let Some(record) = self.known().filter(|_| self.is_in_force()) else { return Electorate::default() };
        let lists = [&record.voters, &record.next_voters].into_iter().filter(|list| !list.is_empty());
        Electorate { lists: lists.cloned().collect(), omits_primaries: record.stage == Stage::Voters }
    }

    /// Notes that the cluster is to have a list whenever it is small, unless the directive says no.
    pub fn begin(&mut self, cx: &mut Step<'_>) {
        if self.proposer.is_none() && cx.settings.replicas_vote != Some(false) {
            self.draft(cx);
        }
    }

    /// Rule 4.
    pub fn end_by_force(&mut self, cx: &mut Step<'_>) {
        if self.is_in_force() {
            cx.log(
                LogLevel::Warning,
                "Ending the list of voters without their majority (user request).".to_owned(),
            );
            self.draft(cx);
        }
    }

    /// Forgets all, for CLUSTER RESET. The record must not reach another cluster.
    pub fn reset(&mut self, cx: &mut Step<'_>) {
        *self = Voters::default();
        cx.act(Action::SetElectorate(Electorate::default()));
    }

    /// Tells the record to nodes that lack it, and takes the next step of a change. Called at each tick.
    pub fn tick(&mut self, cx: &mut Step<'_>) {
        // Nodes with these directives are meant to fail over, whoever has given them their slots.
        let is_one_address = cx.settings.has_plain_port && cx.settings.shards > 0;
        if cx.settings.replicas_vote.unwrap_or(is_one_address) && cx.is_placed(cx.myself) {
            self.begin(cx);
        }
        if self.proposer.is_none() && !cx.settings.is_witness {
            return;
        }
        for key in self.peers.take_due(cx, self.known().map(stamp_of)) {
            self.tell(cx, key, true);
        }
        self.choice.tick(cx, &self.peers);
        if cx.ticks.is_multiple_of(REPEAT) {
            self.ask(cx);
        }
        self.review(cx);
    }

    /// Returns whether a candidate counts other votes than the list's, and so cannot replace a failed primary.
    pub fn cannot_win(&self, candidate: &Node) -> bool {
        self.electorate().omits_primaries && !candidate.is_listed && !self.peers.has_heard(candidate.id)
    }

    /// Rule 2. The vote follows on the same link.
    pub fn brief_candidate(&self, cx: &mut Step<'_>, candidate: NodeKey) {
        if self.proposer.is_some() {
            self.tell(cx, candidate, false);
        }
    }

    /// Handles a message of another node.
    pub fn receive(&mut self, cx: &mut Step<'_>, sender: NodeKey, message: Message) {
        match message {
            Message::Here { asks, record, .. } => {
                self.peers.note_heard(cx.nodes[sender].id, record.as_ref().map(stamp_of), asks);
                record.into_iter().for_each(|record| self.learn(cx, record));
                if asks {
                    self.tell(cx, sender, false);
                }
            }
            Message::Round(message) => self.handle_round(cx, cx.nodes[sender].id, message),
        }
    }

    fn tell(&self, cx: &mut Step<'_>, to: NodeKey, asks: bool) {
        let here = Message::Here { is_witness: cx.settings.is_witness, asks, record: self.known().cloned() };
        cx.send(to, ModuleMessage::Voters(here), true);
    }

    /// Sends a message when all that this node has noted so far is on disk. Its own answers count at once: no change succeeds without
    /// another node, which is asked after the save.
    fn send(&mut self, cx: &mut Step<'_>, to: NodeId, message: sync::Message) {
        match cx.nodes.find(&to) {
            Some(key) if key == cx.myself => self.handle_round(cx, to, message),
            Some(key) => cx.send(key, ModuleMessage::Voters(Message::Round(message)), true),
            None => {}
        }
    }

    /// Makes a record with the next name, under which the primaries vote.
    fn draft(&mut self, cx: &mut Step<'_>) {
        let draft = Record {
            name: self.known().map_or(1, |record| record.name.saturating_add(1)),
            shard: cx.me().shard,
            ballot: Ballot { number: 0, node: cx.my_id() },
            stage: Stage::Draft,
            members: BTreeSet::new(),
            voters: [cx.my_id()].into(),
            next_voters: BTreeSet::new(),
            holdings: Default::default(),
        };
        self.learn(cx, draft);
    }

    fn learn(&mut self, cx: &mut Step<'_>, record: Record) {
        let is_of_voters = matches!(record.stage, Stage::Draft | Stage::Voters | Stage::Ending);
        if !is_of_voters || self.known().is_some_and(|known| stamp_of(known) >= stamp_of(&record)) {
            return;
        }
        let before = self.electorate();
        match &mut self.proposer {
            Some(proposer) if proposer.known.name == record.name => _ = proposer.learn(record),
            _ => (self.proposer, self.votes) = (Some(Proposer::new(record, 0)), Votes::default()),
        }
        cx.todo.save_first();
        let electorate = self.electorate();
        match &electorate.lists[..] {
            _ if electorate == before => {}
            [] => cx.log(LogLevel::Notice, "The voters are the primaries with slots".to_owned()),
            [list] if electorate.omits_primaries => {
                let names: Vec<&str> = list.iter().map(NodeId::as_str).collect();
                cx.log(LogLevel::Notice, format!("The voters are {}", names.join(" ")));
            }
            _ => {}
        }
        cx.act(Action::SetElectorate(electorate));
    }

    /// Begins a change if one is wanted, and it is this node's turn. Rivals would only refuse each other's ballots.
    fn review(&mut self, cx: &mut Step<'_>) {
        let is_in_force = self.is_in_force();
        let able = cx.nodes.iter().filter(|&(key, node)| {
            (key == cx.myself || cx.answers(key))
                && if is_in_force { node.is_listed } else { node.owns_slots() }
        });
        let first = able.min_by_key(|(_, node)| (!node.owns_slots(), node.id));
        let is_first = first.is_some_and(|(key, _)| key == cx.myself);
        let is_wanted = is_first && self.next_record(cx).is_some();
        let Some(proposer) = &mut self.proposer else { return };
        if !is_first {
            proposer.give_up();
        } else if is_wanted && !proposer.is_changing() && cx.ticks >= self.next_try {
            proposer.begin(cx.my_id());
            self.next_try = cx.ticks + 1;
            cx.todo.save_first();
            self.ask(cx);
        }
    }

    /// Rule 1: derives the next record from the newest one. Returns `None` if that may stay.
    fn next_record(&self, cx: &View<'_>) -> Option<Record> {
        let known = self.known()?;
        let is_between = known.stage == Stage::Ending || !known.next_voters.is_empty();
        if is_between && self.settled != Some(stamp_of(known)) {
            return Some(known.clone());
        }
        // A broken node may have told a record that nothing can follow, such as an ending one with the highest name.
        let next = |stage, voters: &BTreeSet<NodeId>, next_voters| {
            Some(Record { stage, voters: voters.clone(), next_voters, ..known.clone() })
                .filter(Record::is_whole)
        };
        if is_between {
            return next(Stage::Voters, &known.next_voters, BTreeSet::new());
        }
        let listed = (known.stage == Stage::Voters).then_some(&known.voters);
        match (listed, self.choice.wanted(cx, &self.peers, listed)?) {
            (listed, wanted) if listed == wanted.as_ref() => None,
            (Some(_), Some(wanted)) if is_planted(Bug::ListChangesAtOnce) => {
                next(Stage::Voters, &wanted, BTreeSet::new())
            }
            (Some(listed), Some(wanted)) => next(Stage::Voters, listed, wanted),
            (None, wanted) => next(Stage::Voters, &primaries(cx), wanted?),
            (Some(listed), None) => next(Stage::Ending, listed, BTreeSet::new()),
        }
    }

    /// Returns the proposer. The voters of a draft are the primaries of the moment.
    fn proposer(&mut self, cx: &View<'_>) -> Option<&mut Proposer> {
        let proposer = self.proposer.as_mut().filter(|proposer| proposer.is_changing())?;
        if proposer.known.stage == Stage::Draft {
            proposer.known.voters =
                Some(primaries(cx)).filter(|ids| (1..choice::SHARDS).contains(&ids.len()))?;
        }
        Some(proposer)
    }

    /// Sends the question of this round to the voters that have not answered. This node is the last: its answer may end the round.
    fn ask(&mut self, cx: &mut Step<'_>) {
        let Some((question, mut voters)) = self.proposer(cx).and_then(|proposer| proposer.question()) else {
            return;
        };
        voters.sort_by_key(|&voter| voter == cx.my_id());
        voters.into_iter().for_each(|voter| self.send(cx, voter, question.clone()));
    }

    fn handle_round(&mut self, cx: &mut Step<'_>, from: NodeId, message: sync::Message) {
        use sync::Message::{Ask, Promise, Refused, Store, Stored};
        if let Store(record) | Promise { record: Some(record), .. } = &message {
            self.learn(cx, record.clone());
        }
        let Some(own_name) = self.known().map(|record| record.name) else { return };
        match message {
            Ask { name, ballot } if name == own_name => self.answer(cx, from, ballot, None),
            Store(record)
                if record.name == own_name && matches!(record.stage, Stage::Voters | Stage::Ending) =>
            {
                self.answer(cx, from, record.ballot, Some(record))
            }
            Promise { name, ballot, .. } if name == own_name => {
                let is_over = self.proposer(cx).is_some_and(|proposer| proposer.handle_promise(from, ballot));
                if is_over {
                    self.propose(cx);
                }
            }
            Stored { name, ballot } if name == own_name => {
                let stored = self.proposer.as_mut().and_then(|proposer| proposer.handle_stored(from, ballot));
                stored.into_iter().for_each(|record| self.settle(cx, &record));
            }
            Refused { name, promised } if name == own_name => {
                let is_lost =
                    self.proposer.as_mut().is_some_and(|proposer| proposer.handle_refused(promised));
                if is_lost {
                    self.next_try = cx.ticks + 1 + cx.rng.below(REPEAT as usize) as u64;
                }
            }
            _ => {}
        }
    }

    fn answer(&mut self, cx: &mut Step<'_>, from: NodeId, ballot: Ballot, proposed: Option<Record>) {
        let name = self.known().map(|record| record.name).filter(|_| ballot.node == from);
        let answer = name.and_then(|name| self.votes.vote(name, ballot, proposed));
        if self.votes.take_unsaved() {
            cx.todo.save_first();
        }
        answer.into_iter().for_each(|answer| self.send(cx, from, answer));
    }

    fn propose(&mut self, cx: &mut Step<'_>) {
        let next = self.next_record(cx);
        let Some(proposer) = &mut self.proposer else { return };
        let Some(next) = next else { return proposer.give_up() };
        proposer.propose(next);
        if let Some((sync::Message::Store(record), _)) = proposer.question() {
            self.learn(cx, record);
        }
        self.ask(cx);
    }

    /// Goes on after a change of this node has succeeded.
    fn settle(&mut self, cx: &mut Step<'_>, record: &Record) {
        (self.settled, self.next_try) = (Some(stamp_of(record)), 0);
        match record.stage {
            Stage::Ending => self.draft(cx),
            _ => self.review(cx),
        }
    }
}

fn primaries(cx: &View<'_>) -> BTreeSet<NodeId> {
    cx.nodes.iter().filter(|(_, node)| node.owns_slots()).map(|(_, node)| node.id).collect()
}

/// Returns the fields of CLUSTER INFO about voters and witnesses.
pub(crate) fn info_fields(cx: &View<'_>) -> Vec<(String, String)> {
    let lists = &cx.nodes.electorate().lists;
    // While the first list has the primaries alone, none of them can be outvoted.
    let has_begun = lists.first().is_some_and(|list| list.len() >= choice::FEWEST_VOTERS);
    let listed: BTreeSet<&NodeId> = lists.iter().flatten().filter(|_| has_begun).collect();
    let describe = |id: &NodeId| {
        let (role, state) = match cx.nodes.find(id).map(|key| &cx.nodes[key]) {
            None => ("unknown", "forgotten"),
            Some(node) if node.has_failed() || node.is_suspected() => (role_of(node), "down"),
            Some(node) => (role_of(node), "up"),
        };
        format!("id={id},role={role},state={state}")
    };
    let count = (!listed.is_empty()).then(|| ("cluster_voters".to_owned(), listed.len().to_string()));
    let each = listed.iter().enumerate().map(|(number, id)| (format!("cluster_voter{number}"), describe(id)));
    let witness = cx.settings.is_witness.then(|| ("cluster_is_witness".to_owned(), "1".to_owned()));
    count.into_iter().chain(each).chain(witness).collect()
}

fn role_of(node: &Node) -> &'static str {
    match () {
        () if node.is_witness => "witness",
        () if node.is_replica() => "replica",
        () => "primary",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Settings;
    use crate::step::fixture::{Fixture, id};

    #[test]
    fn an_ending_record_with_the_highest_name_is_followed_by_none_that_cannot_be_loaded() {
        let (mut cluster, mut voters) = (Fixture::new('a', Settings::default()), Voters::default());
        let text = format!("{}:{a}:5.{a}:ending::{a}::slots.", u64::MAX, a = id('a'));
        let ending = Record::parse(&text).expect("a record");
        let next = cluster.step(|cx| {
            voters.learn(cx, ending.clone());
            voters.settle(cx, &ending);
            voters.next_record(cx)
        });
        assert_eq!(next, None);
    }
}
