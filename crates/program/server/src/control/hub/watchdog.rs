//! Decides which background jobs are stalled. Pure: it gets the time, and a mark of each job that changes with any progress.
//!
//! A stalled job is only reported. Its cause may be outside of the node, as a slow disk or replica is, and may end.

use state::statistics::JobKind;
use std::collections::BTreeMap;

/// A job is stalled after so many milliseconds without progress.
const PATIENCE_MS: u64 = 10_000;
/// The log repeats it after so many milliseconds.
const REPEAT_MS: u64 = 60_000;
/// A longer time between two looks does not count: the whole process has stood still.
const LONGEST_GAP_MS: u64 = 1_000;

/// A job that runs.
#[derive(Clone, Copy, Debug)]
pub struct Sighting {
    pub kind: JobKind,
    /// Tells the jobs of one kind apart.
    pub id: u64,
    /// Changes whenever the job gets on.
    pub mark: [u64; 3],
}

/// Something for the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum News {
    /// A job of this kind has made no progress for so many seconds.
    Stalled(JobKind, u64),
    /// No job of this kind is stalled any more.
    Over(JobKind),
}

/// Remembers for how long each job has stood still.
#[derive(Debug, Default)]
pub struct Watchdog {
    /// The last mark of each job, and its age in milliseconds.
    jobs: BTreeMap<(JobKind, u64), ([u64; 3], u64)>,
    /// The kinds that are stalled, each with the age of its oldest mark, and with that age when the log was told.
    stalled: BTreeMap<JobKind, (u64, u64)>,
    looked_ms: u64,
}

impl Watchdog {
    /// Returns the kinds of the stalled jobs, each with the seconds since its last progress.
    pub fn stalled(&self) -> Vec<(JobKind, u64)> {
        self.stalled.iter().map(|(&kind, &(still_ms, _))| (kind, still_ms / 1000)).collect()
    }

    /// Takes all jobs that run at this time of a monotonic clock. Returns what the log has to say.
    pub fn handle_jobs(&mut self, now_ms: u64, jobs: impl IntoIterator<Item = Sighting>) -> Vec<News> {
        let passed_ms =
            now_ms.saturating_sub(std::mem::replace(&mut self.looked_ms, now_ms)).min(LONGEST_GAP_MS);
        let (known, mut before) = (std::mem::take(&mut self.jobs), std::mem::take(&mut self.stalled));
        for Sighting { kind, id, mark } in jobs {
            let same = known.get(&(kind, id)).filter(|(last, _)| *last == mark);
            let still_ms = same.map_or(0, |(_, still_ms)| still_ms + passed_ms);
            self.jobs.insert((kind, id), (mark, still_ms));
            if still_ms >= PATIENCE_MS {
                let (longest_ms, _) = self.stalled.entry(kind).or_default();
                *longest_ms = still_ms.max(*longest_ms);
            }
        }
        let mut news = Vec::new();
        for (&kind, (still_ms, told_ms)) in &mut self.stalled {
            *told_ms = match before.remove(&kind) {
                Some((_, told_ms)) if *still_ms < told_ms + REPEAT_MS => told_ms,
                _ => {
                    news.push(News::Stalled(kind, *still_ms / 1000));
                    *still_ms
                }
            };
        }
        news.extend(before.into_keys().map(News::Over));
        news
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use JobKind::{Expiry, Save};

    fn job(kind: JobKind, id: u64, mark: u64) -> Sighting {
        Sighting { kind, id, mark: [mark, 0, 0] }
    }

    #[test]
    fn a_job_without_progress_is_told_each_minute_until_it_goes_on() {
        let mut watchdog = Watchdog::default();
        let mut told = Vec::new();
        for second in 0..=100 {
            let jobs = [job(Save, 1, second.max(90)), job(Expiry, 0, second)];
            told.extend(watchdog.handle_jobs(second * 1000, jobs).into_iter().map(|news| (second, news)));
            assert_eq!(
                watchdog.stalled(),
                Vec::from_iter((10..=90).contains(&second).then_some((Save, second)))
            );
        }
        assert_eq!(
            told,
            [(10, News::Stalled(Save, 10)), (70, News::Stalled(Save, 70)), (91, News::Over(Save))]
        );
    }

    #[test]
    fn one_stalled_job_is_not_hidden_by_others_of_its_kind() {
        let mut watchdog = Watchdog::default();
        for second in 0..=10 {
            watchdog.handle_jobs(second * 1000, [job(Expiry, 0, 7), job(Expiry, 1, second)]);
        }
        assert_eq!(watchdog.stalled(), [(Expiry, 10)]);
        assert_eq!(watchdog.handle_jobs(11_000, []), [News::Over(Expiry)]);
    }

    #[test]
    fn a_process_that_was_suspended_has_no_stalled_job() {
        let mut watchdog = Watchdog::default();
        for now_ms in [0, 3_600_000] {
            assert_eq!(watchdog.handle_jobs(now_ms, [job(Save, 1, 7)]), []);
        }
    }
}
