//! The work of a core in its indexes: jobs for queries, scans and tidying, a step in each turn. The rules are those of `searches.rs`.

use crate::message::searches::{Queued, SliceJobs, WaveId};
use crate::waits::locks::Locks;
use engine::Engine;
use state::error::CommandError;
use state::searches::{Answer, Job};
use std::collections::VecDeque;

/// The budget of a step, for about a millisecond.
pub(super) const STEP: usize = 20_000;
/// So many jobs end in a turn at most.
const JOBS: usize = 16;
/// A job or the building of indexes is worth all cores when it has taken this budget and has not ended.
const LONG: usize = 4 * STEP;

/// The jobs of a core.
#[derive(Default)]
pub(super) struct Jobs {
    queue: VecDeque<Queued>,
    answers: VecDeque<(WaveId, Answer)>,
    /// The budget that scans and tidying have taken since they last had nothing to do.
    building: usize,
    /// Whether a MIGRATE waits for jobs (rule 4).
    keys_wait: bool,
    /// Whether the core lends no slots for the sake of a step (rule 2).
    has_closed: bool,
}

impl Jobs {
    #[inline]
    pub fn is_idle(&self) -> bool {
        self.queue.is_empty() && !self.has_closed && !self.keys_wait
    }

    pub fn has_any(&self) -> bool {
        !self.queue.is_empty()
    }

    pub fn add(&mut self, wave: WaveId, job: Job) {
        self.queue.push_back(Queued { wave, job, spent: 0 });
    }

    pub fn give(&mut self, slices: u64) -> SliceJobs {
        let concerned = self.queue.iter_mut().filter(|queued| queued.job.left() & slices != 0);
        let given = concerned
            .map(|queued| Queued { job: queued.job.split_off(queued.job.left() & slices), ..*queued })
            .collect();
        self.queue.retain(|queued| queued.job.left() != 0);
        SliceJobs(given)
    }

    pub fn take(&mut self, SliceJobs(given): SliceJobs) {
        self.queue.extend(given);
    }

    /// Returns whether MIGRATE may delete keys. If not, it has to wait for [`Jobs::end_wait_of_keys`].
    pub fn lets_keys_leave(&mut self) -> bool {
        let is_free = !self.keeps_keys();
        self.keys_wait |= !is_free;
        is_free
    }

    /// Returns whether a MIGRATE has waited, and may go on.
    pub fn end_wait_of_keys(&mut self) -> bool {
        self.keys_wait && !self.keeps_keys() && std::mem::take(&mut self.keys_wait)
    }

    /// Returns whether work is under way that has become [`LONG`].
    #[inline]
    pub fn has_long_work(&self, engine: &Engine) -> bool {
        self.building >= LONG && engine.facts().indexes.is_building()
            || self.queue.iter().any(|queued| queued.spent >= LONG)
    }

    /// Ends the jobs whose time is over, and all of them if a script has the core for long.
    pub fn give_up(&mut self, engine: &Engine) {
        let busy = engine.gates().busy_script;
        let is_over = |queued: &Queued| busy.is_some() || queued.job.ask().is_over(engine.now().unix_ms());
        if !self.queue.iter().any(is_over) {
            return;
        }
        for mut queued in std::mem::take(&mut self.queue) {
            if is_over(&queued) {
                queued.job.fail(busy.map_or_else(CommandError::query_timeout, CommandError::busy_script));
            }
            self.put_back(queued, engine);
        }
    }

    /// Does a step, if the core is open. Returns whether there is more to do at once.
    pub fn step(&mut self, engine: &mut Engine, locks: &mut Locks) -> bool {
        let is_open = !locks.exclusive();
        let is_untidy = is_open && self.tidy(engine);
        let needs_slots = |jobs: &Jobs, engine: &Engine| {
            is_open && (jobs.has_any() || engine.facts().indexes.is_scanning())
        };
        if needs_slots(self, engine) {
            self.has_closed = true;
            if !locks.close() {
                return is_untidy;
            }
            self.step_with_slots(engine);
        }
        if std::mem::take(&mut self.has_closed) {
            locks.open();
        }
        if !engine.facts().indexes.is_building() {
            self.building = 0;
        }
        is_open && engine.facts().indexes.has_work() || needs_slots(self, engine)
    }

    /// Returns the next answer, with the wave that waits for it.
    pub fn poll_answer(&mut self) -> Option<(WaveId, Answer)> {
        self.answers.pop_front()
    }

    fn keeps_keys(&self) -> bool {
        self.queue.iter().any(|queued| queued.job.keeps_keys())
    }

    /// Indexes what has changed, and frees, compacts and links a little. Returns whether there is more of that.
    fn tidy(&mut self, engine: &mut Engine) -> bool {
        let budget = engine.facts().node.scale.of(STEP / 4);
        if engine.tidy_indexes(budget) {
            self.building += budget;
        }
        engine.facts().indexes.has_work()
    }

    /// Does a step of a scan, the short jobs and a step of a long one. All slots of the core have to be here.
    fn step_with_slots(&mut self, engine: &mut Engine) {
        let budget = engine.facts().node.scale.of(STEP);
        if engine.facts().indexes.is_scanning() {
            self.building += budget;
            engine.scan_for_indexes(budget);
        }
        for _ in 0..JOBS {
            let next = self.queue.iter().position(|queued| !self.keys_wait || queued.job.keeps_keys());
            let Some(mut queued) = next.and_then(|at| self.queue.remove(at)) else { break };
            engine.step_search_job(&mut queued.job, budget);
            queued.spent += budget;
            let goes_on = queued.job.left() != 0;
            self.put_back(queued, engine);
            if goes_on {
                break;
            }
        }
    }

    /// Queues a job for its next step, or takes its answer.
    fn put_back(&mut self, queued: Queued, engine: &Engine) {
        match queued.job.left() {
            0 => self.answers.push_back((queued.wave, queued.job.into_answer(engine.keyspace.setup().cores))),
            _ => self.queue.push_back(queued),
        }
    }
}
