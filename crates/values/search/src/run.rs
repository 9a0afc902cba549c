//! A request at work on the indexes of some slices, one after the other, in steps between which they may change in any way.
//!
//! ```text
//!     candidates: bitmaps for the clauses --> shortcut: only the few that can win --> walk by number: check, read, keep --> Part
//! ```
//!
//! 1. For a document that has not changed since the run began, all that the run has read of the index is true.
//! 2. A document that has changed is a candidate, and its record decides. So it is with one whose key or field may have expired.
//! 3. The walk passes each number once, and a key keeps its number. So a document that matches all the time is found once.
//! 4. What is returned of a document is read in a step in which it has matched: while it is ranked, or else in a later round (`load.rs`).
//! 5. A shortcut holds as long as the documents that it has chosen stay as they are. Otherwise the walk begins again with all.
//! 6. The best rows of the finished indexes bound the search in the next one: a document that ranks behind them is only counted.

mod candidates;
mod excerpt;
mod leaves;
mod load;
mod matcher;
mod proximity;
mod range;
mod reading;
mod score;
mod shortcut;
mod sink;

pub(crate) use score::Scorer;
pub use score::Statistics;

use crate::content::Documents;
use crate::error::{Error, Result};
use crate::index::Index;
use crate::part::{Part, Round};
use crate::request::{Deferred, Request};
use candidates::{Candidates, Found};
use load::Load;
use matcher::Matcher;
use roaring::RoaringBitmap;
use score::Scoring;
use sink::{Sink, Unread};
use std::cell::Cell;
use std::sync::Arc;

/// The work of beginning with an index, for each clause.
const CLAUSE_COST: usize = 6;
/// A run reads its rows while it ranks them, as long as they have at most so many bytes for each unit of its budget.
pub(crate) const ALLOWANCE: usize = 7;
/// The runs of a node share so many allowances, however many cores it has.
const ALLOWANCES: usize = 4;
/// A run reads no rows while it ranks if the request skips more than so many.
const FEW_SKIPPED: usize = 100;

/// A request at work on the indexes of some slices.
pub struct Run {
    request: Arc<Request>,
    round: Arc<Round>,
    scoring: Scoring,
    load: Load,
    /// The result of the finished indexes, and how many they are.
    finished: Sink,
    finished_count: usize,
    /// The rows and groups of the last finished index that are not yet in `finished`.
    unmerged: Part,
    progress: Option<Progress>,
}

/// What a step of a run reads.
pub struct Corpus<'a> {
    /// Returns the index of a slice.
    pub index_of: &'a dyn Fn(u8) -> &'a Index,
    /// How many slices the node has. Other runs search those that this one does not.
    pub slices: u8,
    /// The values of the keys.
    pub documents: &'a dyn Documents,
    /// The time, in unix milliseconds.
    pub now_ms: u64,
    /// Returns whether the node has room for a large row of so many bytes.
    pub has_room: &'a dyn Fn(usize) -> bool,
}

/// How far a run is with one index.
struct Progress {
    /// The index that this is about, and its version at the beginning.
    identity: Arc<()>,
    began_at: u64,
    candidates: Candidates,
    walk: Option<Walk>,
}

struct Walk {
    found: Found,
    /// The version up to which changed documents are among those found.
    seen: u64,
    /// What a shortcut has chosen.
    chosen: Option<Chosen>,
    next: u32,
    sink: Sink,
}

/// The only documents that can be in the result.
struct Chosen {
    numbers: RoaringBitmap,
    /// The number of all matches, if the reply has it.
    total: Option<u64>,
    /// The version of the index when they were chosen.
    version: u64,
}

impl Corpus<'_> {
    /// Returns how many runs the node has for a round, if each searches so many indexes.
    fn runs(&self, indexes: usize) -> usize {
        usize::from(self.slices).div_ceil(indexes.max(1))
    }
}

impl Run {
    /// Begins. A request that needs statistics has to get the sum of all indexes.
    pub fn new(request: Arc<Request>, statistics: Option<&Statistics>, round: Arc<Round>) -> Run {
        let scoring = Scoring::new(&request, statistics);
        let (load, finished, unmerged) = Default::default();
        Run { request, round, scoring, load, finished, finished_count: 0, unmerged, progress: None }
    }

    /// Returns the bytes of the rows and groups that the run holds.
    pub fn memory(&self) -> usize {
        let walk = self.progress.as_ref().and_then(|progress| progress.walk.as_ref());
        let of_walk = walk.map_or(0, |walk| walk.sink.memory() + walk.found.numbers.serialized_size());
        self.load.memory() + self.finished.memory() + self.unmerged.memory() + of_walk
    }

    /// Does a step with the slices that are `left`, one bit each, from the lowest on, and clears the bits of those that it finishes.
    /// A slice that has another index than in the step before begins again. Fails beyond a limit, and if an index has another
    /// definition than the request.
    pub fn step(&mut self, corpus: &Corpus<'_>, left: &mut u64, budget: usize) -> Result<()> {
        let (budget, mut work) = (budget.max(1), 0);
        let indexes = self.finished_count + left.count_ones() as usize;
        let (keep, allowance) = (self.keep(), self.allowance(corpus.runs(indexes), budget));
        self.finished.take_some(&self.request, keep, &mut self.unmerged, &mut work, budget)?;
        for slice in slot::ones(*left) {
            if work >= budget || !self.step_in(corpus, slice, indexes, &mut work, budget)? {
                break;
            }
            *left &= !(1 << slice);
            (self.progress, self.finished_count) = (None, self.finished_count + 1);
            self.finished.take_some(&self.request, keep, &mut self.unmerged, &mut work, budget)?;
        }
        let read = |Unread { slice, number }| {
            let matcher = Matcher::new(&self.request, &self.scoring, corpus, slice);
            matcher.subject(number).map(|subject| matcher.read_returned(&subject)).transpose()
        };
        let begun =
            self.progress.as_mut().and_then(|progress| progress.walk.as_mut()).map(|walk| &mut walk.sink);
        begun
            .into_iter()
            .chain([&mut self.finished])
            .try_for_each(|sink| sink.end_step(&self.request, allowance, read))
    }

    /// Has the next step begin again with the index that is not finished.
    pub fn restart_index(&mut self) {
        self.progress = None;
        self.load.restart_index();
    }

    /// Returns the result of the finished indexes.
    pub fn into_parts(self) -> impl Iterator<Item = Part> {
        let first = match *self.round {
            Round::Load(_) => self.load.into_part(),
            _ => self.finished.into_part(),
        };
        let parts = [Some(first), Some(self.unmerged).filter(|part| !part.is_empty())].into_iter().flatten();
        parts.map(move |part| part.of_round(&self.round))
    }

    /// Returns all that a run holds which has failed, for [`Part::free_some`].
    pub fn abandon(mut self) -> Vec<Part> {
        let begun = self.progress.take().and_then(|progress| progress.walk);
        self.into_parts().chain(begun.map(|walk| walk.sink.into_part())).collect()
    }

    /// Returns how many rows are kept.
    fn keep(&self) -> usize {
        match *self.round {
            Round::Rank { keep, .. } if self.request.grouping().is_none() => keep.min(self.request.plan.keep),
            Round::Around { keep, .. } if self.request.grouping().is_none() => keep,
            _ => self.request.plan.keep,
        }
    }

    fn allowance(&self, runs: usize, budget: usize) -> usize {
        match *self.round {
            Round::Whole | Round::Around { .. } | Round::Load(_) => usize::MAX,
            Round::Rank { .. } if self.request.plan.deferred == Deferred::Nothing => usize::MAX,
            Round::Rank { after: None, .. } if self.request.page().0 > FEW_SKIPPED => 0,
            Round::Rank { .. } => (ALLOWANCES * ALLOWANCE).saturating_mul(budget) / runs.max(ALLOWANCES),
        }
    }

    /// Does a step with one of so many `indexes`, and adds its cost to `spent`. Returns whether the index is finished.
    fn step_in(
        &mut self,
        corpus: &Corpus<'_>,
        slice: u8,
        indexes: usize,
        spent: &mut usize,
        budget: usize,
    ) -> Result<bool> {
        let (request, index) = (&*self.request, (corpus.index_of)(slice));
        let (keep, allowance) = (self.keep(), self.allowance(corpus.runs(indexes), budget));
        self.progress.take_if(|progress| !Arc::ptr_eq(&progress.identity, &index.identity));
        if self.progress.is_none() {
            if !Arc::ptr_eq(&request.definition, index.definition())
                && !request.definition.indexes_like(index.definition())
            {
                return Err(Error::new("The index was changed during the query"));
            }
            if let Round::Load(keys) = &*self.round {
                return self.load.step(
                    keys,
                    &Matcher::new(request, &self.scoring, corpus, slice),
                    spent,
                    budget,
                );
            }
            *spent += CLAUSE_COST * request.query.nodes.len();
            // Most indexes lack a rare term. For a common one, the look would only add to the work.
            let is_rare = self.finished.total() < self.finished_count as u64;
            if index.table.shown() == 0
                || is_rare && !candidates::may_match(request, request.query.root, index)
            {
                return Ok(true);
            }
        }
        let progress = self.progress.get_or_insert_with(|| Progress {
            identity: index.identity.clone(),
            began_at: index.table.version(),
            candidates: Candidates::new(request, index),
            walk: None,
        });
        let mut work = 0;
        let found = match progress.walk {
            Some(_) => None,
            None => match progress.candidates.step(request, index, &mut work, budget) {
                None => return Ok(false),
                found => found,
            },
        };
        let matcher = Matcher {
            shows_all: corpus.documents.shows_all(index.slots()),
            began_at: progress.began_at,
            known: progress.candidates.known(),
            bound: self.finished.bound(keep),
            keep,
            after: self.round.after(),
            window: self.round.window(),
            allowance: allowance.saturating_sub(self.finished.memory()),
            indexes,
            work: Cell::new(work),
            ..Matcher::new(request, &self.scoring, corpus, slice)
        };
        if let Some(found) = found
            && progress.walk.insert(Walk::begin(found, &matcher, budget)).chosen.is_some()
        {
            // The sooner the chosen documents are read, the less can happen to them.
            *spent += matcher.work.take();
        }
        let walk = progress.walk.as_mut().expect("the candidates are found");
        let is_finished = walk.step(&matcher, budget)?;
        *spent += matcher.work.get();
        if is_finished {
            let total = walk.chosen.as_ref().and_then(|chosen| chosen.total);
            self.unmerged = self.finished.add(keep, std::mem::take(&mut walk.sink), total);
        }
        Ok(is_finished)
    }
}

impl Walk {
    fn begin(found: Found, matcher: &Matcher<'_>, budget: usize) -> Walk {
        let mut walk =
            Walk { found, seen: matcher.began_at, chosen: None, next: 0, sink: Sink::new(matcher.request) };
        walk.add_changed(matcher);
        walk.chosen = shortcut::choose(&mut walk.found, matcher, budget);
        walk
    }

    fn add_changed(&mut self, matcher: &Matcher<'_>) {
        let table = &matcher.index.table;
        if self.seen != table.version() {
            let changed = RoaringBitmap::from_sorted_iter(table.changed_since(self.seen, self.next));
            self.found.numbers |= changed.expect("the numbers are in order");
            self.seen = table.version();
        }
    }

    /// Returns whether the walk has ended.
    fn step(&mut self, matcher: &Matcher<'_>, budget: usize) -> Result<bool> {
        if self.chosen.is_none() {
            self.add_changed(matcher);
        }
        let numbers = self.chosen.as_ref().map_or(&self.found.numbers, |chosen| &chosen.numbers);
        for (nth, number) in numbers.range(self.next..).enumerate() {
            if nth > 0 && matcher.work.get() >= budget {
                self.next = number;
                return Ok(false);
            }
            let subject = matcher.accept(number, self.found.is_exact);
            let is_kept = subject.as_ref().map(|subject| self.sink.offer(matcher, subject)).transpose()?;
            let is_as_chosen = |chosen: &Chosen| {
                is_kept == Some(true) && subject.is_some_and(|it| it.version <= chosen.version)
            };
            if !self.chosen.as_ref().is_none_or(is_as_chosen) {
                (self.chosen, self.next, self.sink) = (None, 0, Sink::new(matcher.request));
                return Ok(false);
            }
        }
        Ok(true)
    }
}
