//! A request at work on one index, in steps between which the index may change in any way.
//!
//! ```text
//!     candidates: bitmaps for the clauses --> shortcut: only the few that can win --> walk by number: check, read, keep --> Part
//! ```
//!
//! 1. For a document that has not changed since the run began, all that the run has read of the index is true.
//! 2. A document that has changed is a candidate, and its record decides. So it is with one whose key or field may have expired.
//! 3. The walk passes each number once, and a key keeps its number. So a document that matches all the time is found once.
//! 4. What is returned of a document is read in the step in which it has matched.
//! 5. A shortcut holds as long as the documents that it has chosen stay as they are. Otherwise the walk begins again with all.

mod candidates;
mod leaves;
mod matcher;
mod proximity;
mod reading;
mod score;
mod shortcut;
mod sink;

pub(crate) use score::Scorer;
pub use score::Statistics;

use crate::answer::Part;
use crate::content::Documents;
use crate::error::{Error, Result};
use crate::index::Index;
use crate::request::Request;
use candidates::{Candidates, Found};
use matcher::Matcher;
use roaring::RoaringBitmap;
use score::Scoring;
use sink::Sink;
use std::cell::Cell;
use std::sync::Arc;

/// A request at work on one index.
pub struct Run {
    request: Arc<Request>,
    statistics: Option<Arc<Statistics>>,
    progress: Option<Progress>,
}

struct Progress {
    /// The index that this is about, and its version at the beginning.
    identity: Arc<()>,
    began_at: u64,
    scoring: Scoring,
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

impl Run {
    /// Begins. Without statistics, scores come from those of the one index.
    pub fn new(request: Arc<Request>, statistics: Option<Arc<Statistics>>) -> Run {
        Run { request, statistics, progress: None }
    }

    /// Does a step, and returns the part if it was the last. With another index than before, the run begins again. Fails beyond a
    /// limit, and if the index has another definition than the request.
    pub fn step(
        &mut self,
        index: &Index,
        documents: &dyn Documents,
        now_ms: u64,
        budget: usize,
    ) -> Result<Option<Part>> {
        let (request, budget) = (&*self.request, budget.max(1));
        self.progress.take_if(|progress| !Arc::ptr_eq(&progress.identity, &index.identity));
        if self.progress.is_none()
            && !Arc::ptr_eq(&request.definition, index.definition())
            && request.definition != *index.definition()
        {
            return Err(Error::new("The index was changed during the query"));
        }
        let progress = self.progress.get_or_insert_with(|| Progress {
            identity: index.identity.clone(),
            began_at: index.table.version(),
            scoring: Scoring::new(request, self.statistics.as_deref(), index),
            candidates: Candidates::new(request, index),
            walk: None,
        });
        let mut work = 0;
        let found = match progress.walk {
            Some(_) => None,
            None => match progress.candidates.step(request, index, &mut work, budget) {
                None => return Ok(None),
                found => found,
            },
        };
        let matcher = Matcher {
            request,
            index,
            documents,
            now_ms,
            shows_all: documents.shows_all(index.slots()),
            began_at: progress.began_at,
            known: progress.candidates.known(),
            scoring: &progress.scoring,
            work: Cell::new(work),
        };
        if let Some(found) = found {
            progress.walk = Some(Walk::begin(found, &matcher, budget));
        }
        let part = progress.walk.as_mut().expect("the candidates are found").step(&matcher, budget)?;
        if part.is_some() {
            self.progress = None;
        }
        Ok(part)
    }
}

impl Walk {
    fn begin(found: Found, matcher: &Matcher<'_>, budget: usize) -> Walk {
        let mut walk =
            Walk { found, seen: matcher.began_at, chosen: None, next: 0, sink: Sink::new(matcher.request) };
        walk.add_changed(matcher);
        walk.chosen = shortcut::choose(&mut walk.found, matcher, budget);
        if walk.chosen.is_some() {
            // The sooner they are read, the less can happen to them.
            matcher.work.set(0);
        }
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

    fn step(&mut self, matcher: &Matcher<'_>, budget: usize) -> Result<Option<Part>> {
        if self.chosen.is_none() {
            self.add_changed(matcher);
        }
        let numbers = self.chosen.as_ref().map_or(&self.found.numbers, |chosen| &chosen.numbers);
        let mut is_done = true;
        for (nth, number) in numbers.range(self.next..).enumerate() {
            if nth > 0 && matcher.work.get() >= budget {
                (self.next, is_done) = (number, false);
                break;
            }
            let subject = matcher.accept(number, self.found.is_exact);
            let is_kept = subject.as_ref().map(|subject| self.sink.offer(matcher, subject)).transpose()?;
            let is_as_chosen = |chosen: &Chosen| {
                is_kept == Some(true) && subject.is_some_and(|it| it.version <= chosen.version)
            };
            if !self.chosen.as_ref().is_none_or(is_as_chosen) {
                (self.chosen, self.next, self.sink) = (None, 0, Sink::new(matcher.request));
                return Ok(None);
            }
        }
        self.sink.end_step(matcher)?;
        let total = self.chosen.as_ref().and_then(|chosen| chosen.total);
        Ok(is_done.then(|| std::mem::take(&mut self.sink).into_part(total)))
    }
}
