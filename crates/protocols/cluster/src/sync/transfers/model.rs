//! An exhaustive model of the hand-over with sync commit: one slot moves among three shards.
//!
//! A shard is what the other rules make of it. It has a record, which changes in two steps, and a copy of the slot's keys, of which
//! a failover keeps what is committed. A failover may or may not complete a change that was proposed, and leaves a deposed
//! leader behind, which hears messages and whose changes fail. A message that was sent may come at any time, and often.
//!
//! The leader of one end may also fence the record of the other one (`recovery.rs`), which is a failover without a message. ACCEPT-LOSS
//! is not in the model.
//!
//! In no state may a shard serve an old copy. From each state, the cluster can get to one in which the slot is served and no record
//! has a gift or a receipt. Each [`Flaw`] breaks the first of these promises.

use std::collections::hash_map::{Entry, HashMap};

const SHARDS: usize = 3;
const JOBS: usize = 2;
const FAILOVERS: u8 = 2;

/// A rule of `transfers.rs` that is left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flaw {
    AsksUncommitted,
    GrantsBeforeChange,
    TakesBackUnasked,
    RefusesWithoutChange,
    RefusesOpenImport,
    KeepsNoReceipt,
    ClosesWithoutChange,
    DeletesBeforeAnswer,
    DeletesUndecided,
    TakesBackUnfenced,
    TakesBackDespiteReceipt,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Record {
    has_slot: bool,
    gift: Option<usize>,
    receipts: [bool; JOBS],
}

/// What a leader wants of its next change, for one job.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Wish {
    Give,
    Take,
    Answer,
    Close,
    TakeBack,
    Forget,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Shard {
    record: Record,
    wishes: [Option<Wish>; JOBS],
    /// The record of the change that is under way, and the wishes in it.
    proposal: Option<(Record, [Option<Wish>; JOBS])>,
    /// Whether the leader's copy has the last write, and whether the committed copy has.
    is_current: bool,
    is_committed: bool,
    deposed: Option<Record>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Job {
    source: usize,
    target: usize,
    /// Whether the source's leader holds the slot for this job.
    is_held: bool,
    /// Whether the target's leader has the import, and may still take the slot.
    is_open: bool,
    // The messages that were ever sent.
    asked: bool,
    granted: bool,
    given: bool,
    taken: bool,
    refused: bool,
    closed: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct State {
    shards: [Shard; SHARDS],
    jobs: [Option<Job>; JOBS],
    failovers: u8,
}

impl State {
    fn serves(&self, at: usize) -> bool {
        let is_held = self.jobs.iter().flatten().any(|job| job.source == at && job.is_held);
        self.shards[at].record.has_slot && !is_held
    }

    fn is_quiet(&self) -> bool {
        let is_done = |shard: &Shard| shard.record.gift.is_none() && shard.record.receipts == [false; JOBS];
        (0..SHARDS).any(|at| self.serves(at)) && self.shards.iter().all(is_done)
    }

    fn job(&mut self, number: usize) -> &mut Job {
        self.jobs[number].as_mut().expect("the job has begun")
    }

    fn set_keys(&mut self, at: usize, are_current: bool) {
        (self.shards[at].is_current, self.shards[at].is_committed) = (are_current, are_current);
    }

    fn propose(&mut self, at: usize, flaw: Option<Flaw>) {
        let Shard { mut record, wishes, .. } = self.shards[at];
        for (job, wish) in wishes.into_iter().enumerate() {
            match wish {
                Some(Wish::Give) => (record.has_slot, record.gift) = (false, Some(job)),
                Some(Wish::Take) => {
                    (record.has_slot, record.receipts[job]) = (true, flaw != Some(Flaw::KeepsNoReceipt))
                }
                Some(Wish::Close) if record.gift == Some(job) => record.gift = None,
                Some(Wish::TakeBack) if record.gift == Some(job) => {
                    (record.has_slot, record.gift) = (true, None)
                }
                Some(Wish::Forget) => record.receipts[job] = false,
                _ => {}
            }
        }
        self.shards[at].proposal = Some((record, wishes));
    }

    fn succeed(&mut self, at: usize, flaw: Option<Flaw>) {
        let (record, wishes) = self.shards[at].proposal.take().expect("a change is under way");
        let before = std::mem::replace(&mut self.shards[at].record, record);
        for (number, wish) in
            wishes.into_iter().enumerate().filter_map(|(number, wish)| Some((number, wish?)))
        {
            self.shards[at].wishes[number] = None;
            let job = self.job(number);
            match wish {
                Wish::Give => (job.granted, job.given, job.is_held) = (true, true, false),
                Wish::Take => job.is_open = false,
                Wish::Answer if flaw == Some(Flaw::KeepsNoReceipt) => job.refused |= !record.has_slot,
                Wish::Answer => job.refused |= !record.receipts[number],
                Wish::Close => job.closed = true,
                Wish::TakeBack | Wish::Forget => {}
            }
            let is_closed = wish == Wish::Close && before.gift == Some(number);
            if is_closed || wish == Wish::Give && flaw == Some(Flaw::DeletesBeforeAnswer) {
                self.set_keys(at, false);
            }
        }
    }

    fn fail_over(&mut self, at: usize, record: Record, flaw: Option<Flaw>) {
        let Shard { record: before, is_committed, wishes, .. } = self.shards[at];
        let is_deleted = flaw == Some(Flaw::DeletesUndecided) && wishes.contains(&Some(Wish::Take));
        self.shards[at] = Shard { record, deposed: Some(before), ..Shard::default() };
        self.set_keys(at, is_committed && !is_deleted && (record.has_slot || record.gift.is_some()));
        self.failovers += 1;
        for (number, job) in self.jobs.iter_mut().enumerate() {
            let Some(job) = job else { continue };
            job.is_held &= job.source != at;
            job.is_open &= job.target != at;
            job.given |= record.gift == Some(number);
        }
    }
}

/// The states that follow one state.
struct Steps {
    from: State,
    flaw: Option<Flaw>,
    next: Vec<State>,
}

impl Steps {
    fn when(&mut self, is_possible: bool, step: impl FnOnce(&mut State)) {
        if is_possible {
            let mut state = self.from;
            step(&mut state);
            self.next.push(state);
        }
    }

    fn wish(&mut self, is_possible: bool, at: usize, job: usize, wish: Wish) {
        let is_free = self.from.shards[at].wishes[job].is_none();
        self.when(is_possible && is_free, |state| state.shards[at].wishes[job] = Some(wish));
    }

    fn of_shard(&mut self, at: usize) {
        let (from, shard, flaw) = (self.from, self.from.shards[at], self.flaw);
        // A write makes all other copies old.
        self.when(from.serves(at), |state| (0..SHARDS).for_each(|other| state.set_keys(other, other == at)));
        self.when(true, |state| state.shards[at].is_committed = shard.is_current);
        self.when(shard.proposal.is_none() && shard.wishes != [None; JOBS], |state| state.propose(at, flaw));
        self.when(shard.proposal.is_some(), |state| state.succeed(at, flaw));
        for record in [shard.record].into_iter().chain(shard.proposal.map(|(record, _)| record)) {
            self.when(from.failovers < FAILOVERS, |state| state.fail_over(at, record, flaw));
        }
        // A job begins, and comes as far as its pause.
        let Some(number) = from.jobs.iter().position(Option::is_none) else { return };
        for target in (0..SHARDS).filter(|&target| target != at) {
            let is_importing = from.jobs.iter().flatten().any(|job| job.target == target && job.is_open);
            self.when(
                from.serves(at) && from.shards[target].record.gift.is_none() && !is_importing,
                |state| {
                    state.jobs[number] =
                        Some(Job { source: at, target, is_held: true, is_open: true, ..Job::default() });
                    state.shards[target].is_current = shard.is_current;
                },
            );
        }
    }

    fn of_source(&mut self, number: usize, job: Job) {
        let (source, flaw) = (self.from.shards[job.source], self.flaw);
        let (is_giving, has_gift) =
            (source.wishes[number] == Some(Wish::Give), source.record.gift == Some(number));
        self.when(job.is_held && !is_giving, |state| state.job(number).is_held = false);
        self.wish(job.is_held && job.asked, job.source, number, Wish::Give);
        self.when(is_giving && flaw == Some(Flaw::GrantsBeforeChange), |state| {
            state.job(number).granted = true
        });
        self.wish(job.taken, job.source, number, Wish::Close);
        let is_refused = job.refused || flaw == Some(Flaw::TakesBackUnasked);
        self.wish(has_gift && is_refused, job.source, number, Wish::TakeBack);
        let was_unaware = source.deposed.is_some_and(|record| record.gift != Some(number));
        let closes = job.taken && was_unaware && flaw == Some(Flaw::ClosesWithoutChange);
        self.when(closes, |state| state.job(number).closed = true);
    }

    /// The source reads the target's record while no member answers. The fence may complete a change that was proposed.
    fn of_fence(&mut self, number: usize, job: Job) {
        let (from, flaw) = (self.from, self.flaw);
        let (source, target) = (from.shards[job.source], from.shards[job.target]);
        let may_fence = source.record.gift == Some(number) && source.wishes[number].is_none();
        for record in [target.record].into_iter().chain(target.proposal.map(|(record, _)| record)) {
            self.when(may_fence && from.failovers < FAILOVERS, |state| {
                if flaw != Some(Flaw::TakesBackUnfenced) {
                    state.fail_over(job.target, record, flaw);
                }
                if !record.receipts[number] || flaw == Some(Flaw::TakesBackDespiteReceipt) {
                    state.shards[job.source].wishes[number] = Some(Wish::TakeBack);
                }
            });
        }
    }

    fn of_target(&mut self, number: usize, job: Job) {
        let (target, flaw) = (self.from.shards[job.target], self.flaw);
        let is_secured = target.is_committed == target.is_current || flaw == Some(Flaw::AsksUncommitted);
        self.when(job.is_open && is_secured, |state| state.job(number).asked = true);
        self.wish(job.is_open && job.granted, job.target, number, Wish::Take);
        self.when(job.is_open && target.wishes[number] != Some(Wish::Take), |state| {
            state.job(number).is_open = false;
            state.set_keys(job.target, false);
        });
        let has_receipt = target.record.receipts[number];
        self.when(has_receipt, |state| state.job(number).taken = true);
        let is_over = !job.is_open || flaw == Some(Flaw::RefusesOpenImport);
        self.wish(job.given && is_over && !has_receipt, job.target, number, Wish::Answer);
        self.wish(job.closed && has_receipt, job.target, number, Wish::Forget);
        let was_unaware = target.deposed.is_some_and(|record| !record.receipts[number]);
        let refuses = job.given && was_unaware && flaw == Some(Flaw::RefusesWithoutChange);
        self.when(refuses, |state| state.job(number).refused = true);
    }
}

/// Visits all states. Returns for each whether it is quiet, and the states that lead to it; or `None` if an old copy is served.
fn explore(flaw: Option<Flaw>) -> Option<Vec<(bool, Vec<usize>)>> {
    let mut first = State::default();
    first.shards[0].record.has_slot = true;
    first.set_keys(0, true);
    let (mut states, mut numbers, mut graph) =
        (vec![first], HashMap::from([(first, 0)]), vec![(true, Vec::new())]);
    let mut at = 0;
    while let Some(&from) = states.get(at) {
        if (0..SHARDS).any(|shard| from.serves(shard) && !from.shards[shard].is_current) {
            return None;
        }
        let mut steps = Steps { from, flaw, next: Vec::new() };
        (0..SHARDS).for_each(|shard| steps.of_shard(shard));
        for (number, job) in from.jobs.into_iter().flatten().enumerate() {
            steps.of_source(number, job);
            steps.of_fence(number, job);
            steps.of_target(number, job);
        }
        for mut state in steps.next.into_iter().filter(|state| *state != from) {
            // A deposed leader does nothing without a change, so it counts only where that rule is left out.
            if !matches!(flaw, Some(Flaw::RefusesWithoutChange | Flaw::ClosesWithoutChange)) {
                state.shards.iter_mut().for_each(|shard| shard.deposed = None);
            }
            let number = match numbers.entry(state) {
                Entry::Occupied(entry) => *entry.get(),
                Entry::Vacant(entry) => {
                    states.push(state);
                    graph.push((state.is_quiet(), Vec::new()));
                    *entry.insert(states.len() - 1)
                }
            };
            if state.failovers == from.failovers {
                graph[number].1.push(at);
            }
        }
        at += 1;
    }
    Some(graph)
}

#[test]
fn no_old_copy_is_served_and_each_hand_over_can_end() {
    let mut graph = explore(None).expect("no old copy is served");
    let mut ends: Vec<usize> = (0..graph.len()).filter(|&at| graph[at].0).collect();
    while let Some(at) = ends.pop() {
        for before in std::mem::take(&mut graph[at].1) {
            if !std::mem::replace(&mut graph[before].0, true) {
                ends.push(before);
            }
        }
    }
    assert!(graph.iter().all(|(can_end, _)| *can_end));
}

#[test]
fn each_rule_is_needed() {
    use Flaw::*;
    for flaw in [
        AsksUncommitted,
        GrantsBeforeChange,
        TakesBackUnasked,
        RefusesWithoutChange,
        RefusesOpenImport,
        KeepsNoReceipt,
        ClosesWithoutChange,
        DeletesBeforeAnswer,
        DeletesUndecided,
        TakesBackUnfenced,
        TakesBackDespiteReceipt,
    ] {
        assert!(explore(Some(flaw)).is_none(), "{flaw:?}");
    }
}
