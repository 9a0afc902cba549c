//! Events that took long: the samples of the latency monitor, for all cores and the control plane.
//!
//! An event is kept if it took at least `latency-monitor-threshold` milliseconds. Of each second there is one sample, the
//! longest, and of each kind of event the newest [`SAMPLES`] samples. Whoever measures an event takes the lock only if the
//! event is to be kept.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Samples that are kept of each kind of event.
const SAMPLES: usize = 160;

/// What can take long. The names are those of Redis.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LatencyEvent {
    /// A command that may take long, such as KEYS.
    Command,
    /// A command that never should.
    FastCommand,
    /// The removal of keys whose time has come.
    ExpireCycle,
    /// The removal of keys for want of memory.
    EvictionCycle,
    /// Defragmentation.
    DefragmentCycle,
    /// Writing to the journal.
    JournalWrite,
    /// Bringing the journal to the disk while replies wait for that (`appendfsync always`).
    JournalSync,
}

impl LatencyEvent {
    const ALL: [LatencyEvent; 7] = [
        LatencyEvent::Command,
        LatencyEvent::FastCommand,
        LatencyEvent::ExpireCycle,
        LatencyEvent::EvictionCycle,
        LatencyEvent::DefragmentCycle,
        LatencyEvent::JournalWrite,
        LatencyEvent::JournalSync,
    ];

    /// Returns the name in the replies of LATENCY.
    pub fn name(self) -> &'static str {
        match self {
            LatencyEvent::Command => "command",
            LatencyEvent::FastCommand => "fast-command",
            LatencyEvent::ExpireCycle => "expire-cycle",
            LatencyEvent::EvictionCycle => "eviction-cycle",
            LatencyEvent::DefragmentCycle => "active-defrag-cycle",
            LatencyEvent::JournalWrite => "aof-write",
            LatencyEvent::JournalSync => "aof-fsync-always",
        }
    }

    /// Returns the event of this name, if there is one.
    pub fn find(name: &[u8], is_same: impl Fn(&[u8], &[u8]) -> bool) -> Option<LatencyEvent> {
        LatencyEvent::ALL.into_iter().find(|event| is_same(event.name().as_bytes(), name))
    }
}

/// The longest event of a second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sample {
    /// When the event ended, in unix seconds.
    pub at_s: u64,
    /// How long the event took, in milliseconds.
    pub ms: u64,
}

/// The samples of one kind of event. There is at least one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Series {
    /// The newest sample is the last.
    pub samples: VecDeque<Sample>,
    /// The longest event since the last LATENCY RESET, in milliseconds.
    pub longest_ms: u64,
}

/// The events of a node that took long.
#[derive(Debug, Default)]
pub struct LatencyEvents(Mutex<BTreeMap<LatencyEvent, Series>>);

impl LatencyEvents {
    /// Nobody panics while holding this lock, so what it guards is whole.
    fn series(&self) -> MutexGuard<'_, BTreeMap<LatencyEvent, Series>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Keeps an event that ended at `now_s`, in unix seconds, if it took at least `threshold_ms`. With a threshold of 0 no
    /// event is kept.
    pub fn note(&self, event: LatencyEvent, now_s: u64, took_us: u64, threshold_ms: u64) {
        let ms = took_us / 1000;
        if threshold_ms == 0 || ms < threshold_ms {
            return;
        }
        let mut all = self.series();
        let series = all.entry(event).or_default();
        series.longest_ms = series.longest_ms.max(ms);
        match series.samples.back_mut().filter(|last| last.at_s == now_s) {
            Some(last) => last.ms = last.ms.max(ms),
            None => series.samples.push_back(Sample { at_s: now_s, ms }),
        }
        if series.samples.len() > SAMPLES {
            series.samples.pop_front();
        }
    }

    /// Returns the samples of an event, if there are any.
    pub fn of(&self, event: LatencyEvent) -> Option<Series> {
        self.series().get(&event).cloned()
    }

    /// Returns the samples of all events that have some.
    pub fn all(&self) -> BTreeMap<LatencyEvent, Series> {
        self.series().clone()
    }

    /// Forgets the samples of an event. Returns whether there were any.
    pub fn forget(&self, event: LatencyEvent) -> bool {
        self.series().remove(&event).is_some()
    }

    /// Forgets all samples. Returns how many kinds of events had some.
    pub fn forget_all(&self) -> usize {
        std::mem::take(&mut *self.series()).len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn samples(events: &LatencyEvents) -> Vec<(u64, u64)> {
        let series = events.of(LatencyEvent::Command).unwrap_or_default();
        series.samples.iter().map(|sample| (sample.at_s, sample.ms)).collect()
    }

    #[test]
    fn each_second_keeps_its_longest_event() {
        let events = LatencyEvents::default();
        for (now_s, ms) in [(1, 99), (1, 100), (1, 300), (1, 200), (3, 150)] {
            events.note(LatencyEvent::Command, now_s, ms * 1000 + 999, 100);
        }
        events.note(LatencyEvent::Command, 4, 1_000_000, 0);
        assert_eq!(samples(&events), [(1, 300), (3, 150)]);
        assert_eq!(events.of(LatencyEvent::Command).map(|series| series.longest_ms), Some(300));
        assert_eq!(events.of(LatencyEvent::ExpireCycle), None);
    }

    #[test]
    fn old_samples_go() {
        let events = LatencyEvents::default();
        (0..200).for_each(|now_s| events.note(LatencyEvent::Command, now_s, (1000 - now_s) * 1000, 1));
        let kept = samples(&events);
        assert_eq!((kept.len(), kept[0]), (160, (40, 960)));
        assert_eq!(events.of(LatencyEvent::Command).map(|series| series.longest_ms), Some(1000));
    }
}
