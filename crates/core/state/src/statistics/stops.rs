//! How often and for how long all active cores have stood still for one command, and for which.
//!
//! ```text
//!     the core that has closed the others --StopCause, from, until--> Stops --> INFO stops
//! ```
//!
//! 1. The node has one table, and not one for each core. Stops follow each other, so cores seldom meet at its lock.
//! 2. A stop begins while the last cores of the one before are still closed. Such a moment counts once, for the stop that ends first.
//! 3. The table has [`MOST_CAUSES`] rows. The sums also have the stops of causes that have left it.
//!
//! Not here: when a stop begins and ends (`node::tours::stops`).

use std::sync::{Mutex, MutexGuard, PoisonError};

/// The most causes that are listed. An application can make a new script for each call.
const MOST_CAUSES: usize = 32;
/// So many causes with the longest times never give their rows to a new one.
const KEPT_CAUSES: usize = 8;
/// The most bytes of a name.
const LONGEST_NAME: usize = 64;
/// For so many seconds a stop is recent.
const RECENT_S: u64 = 10;

/// What kind of work has stopped the cores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopKind {
    /// EVAL or EVALSHA. The name is the SHA-1.
    Script,
    /// FCALL.
    Function,
    /// EXEC. The name is that of the queued command or script that needs all keys.
    Transaction,
    /// Any other command of a client.
    Command,
    /// Work of the node itself, such as the start of a snapshot.
    Internal,
}

impl StopKind {
    /// Returns the name in INFO.
    pub fn name(self) -> &'static str {
        match self {
            StopKind::Script => "script",
            StopKind::Function => "function",
            StopKind::Transaction => "transaction",
            StopKind::Command => "command",
            StopKind::Internal => "internal",
        }
    }
}

/// What has stopped the cores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StopCause {
    /// The kind of work.
    pub kind: StopKind,
    /// Padded with zeros.
    name: [u8; LONGEST_NAME],
}

impl StopCause {
    /// Makes a cause. A long name is cut, and a byte that could have a meaning in INFO or in a terminal becomes `_`.
    pub fn new(kind: StopKind, name: &[u8]) -> StopCause {
        let mut cause = StopCause { kind, name: [0; LONGEST_NAME] };
        for (to, &byte) in cause.name.iter_mut().zip(name) {
            *to = if byte.is_ascii_alphanumeric() || b"-.|".contains(&byte) { byte } else { b'_' };
        }
        cause
    }

    /// Returns the name.
    pub fn name(&self) -> &str {
        str::from_utf8(&self.name).expect("it is ASCII").trim_end_matches('\0')
    }
}

/// Some stops, added up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StopSum {
    /// How many they are.
    pub count: u64,
    /// Their time in nanoseconds.
    pub ns: u64,
    /// The time of the longest.
    pub longest_ns: u64,
}

impl StopSum {
    fn plus(self, other: StopSum) -> StopSum {
        StopSum {
            count: self.count + other.count,
            ns: self.ns.saturating_add(other.ns),
            longest_ns: self.longest_ns.max(other.longest_ns),
        }
    }
}

/// The stops of one cause, or of all.
#[derive(Clone, Copy, Debug, Default)]
pub struct StopTally {
    /// Since the start or CONFIG RESETSTAT.
    pub total: StopSum,
    /// A ring of unix seconds, each with the stops that have ended in it.
    seconds: [(u64, StopSum); RECENT_S as usize],
}

impl StopTally {
    /// Returns the stops that have ended in the last ten seconds.
    pub fn recent(&self, now_ms: u64) -> StopSum {
        let is_recent = |second: u64| (now_ms / 1000).checked_sub(second).is_some_and(|age| age < RECENT_S);
        let sums = self.seconds.iter().filter(|(second, _)| is_recent(*second));
        sums.fold(StopSum::default(), |all, (_, sum)| all.plus(*sum))
    }

    /// Returns which percentage so many nanoseconds are of the time that [`StopTally::recent`] covers. A stop counts when it ends, so
    /// it can be longer than that time.
    pub fn percent_of_recent(ns: u64, now_ms: u64) -> f64 {
        let covered_ms = (RECENT_S - 1) * 1000 + now_ms % 1000;
        (100.0 * ns as f64 / (covered_ms as f64 * 1e6)).min(100.0)
    }

    fn add(&mut self, stop: StopSum, now_ms: u64) {
        self.total = self.total.plus(stop);
        let now_s = now_ms / 1000;
        let (second, sum) = &mut self.seconds[(now_s % RECENT_S) as usize];
        *sum = if *second == now_s { sum.plus(stop) } else { stop };
        *second = now_s;
    }
}

/// The stops of a node.
#[derive(Clone, Debug, Default)]
pub struct StopTable {
    /// All stops.
    pub all: StopTally,
    /// The worst causes and the latest ones, beginning with the longest time.
    pub causes: Vec<(StopCause, StopTally)>,
    /// Up to this reading of the stopwatch, time has been counted (rule 2).
    counted_until_ns: u64,
}

impl StopTable {
    fn add_to_cause(&mut self, cause: StopCause, stop: StopSum, now_ms: u64) {
        let mut at = self.causes.iter().position(|(listed, _)| *listed == cause).unwrap_or_else(|| {
            self.make_room(now_ms);
            self.causes.push((cause, StopTally::default()));
            self.causes.len() - 1
        });
        self.causes[at].1.add(stop, now_ms);
        while at > 0 && self.causes[at - 1].1.total.ns < self.causes[at].1.total.ns {
            self.causes.swap(at - 1, at);
            at -= 1;
        }
    }

    /// Drops the cause with the least recent time. By total time, two new causes would push each other out, and old ones would stay.
    fn make_room(&mut self, now_ms: u64) {
        if self.causes.len() == MOST_CAUSES {
            let least =
                (KEPT_CAUSES..MOST_CAUSES).rev().min_by_key(|&at| self.causes[at].1.recent(now_ms).ns);
            self.causes.remove(least.expect("not all are kept"));
        }
    }
}

/// The [`StopTable`] that the cores of a node share.
#[derive(Debug, Default)]
pub struct Stops(Mutex<StopTable>);

impl Stops {
    /// Counts a stop between two readings of the node's stopwatch. Without a cause nothing has run, and only the time counts.
    pub fn count(&self, cause: Option<StopCause>, from_ns: u64, until_ns: u64, now_ms: u64) {
        let mut table = self.lock();
        let ns = until_ns.saturating_sub(from_ns.max(table.counted_until_ns));
        table.counted_until_ns = table.counted_until_ns.max(until_ns);
        let stop = StopSum { count: cause.is_some().into(), ns, longest_ns: ns };
        table.all.add(stop, now_ms);
        if let Some(cause) = cause {
            table.add_to_cause(cause, stop, now_ms);
        }
    }

    /// Returns a copy of the table.
    pub fn table(&self) -> StopTable {
        self.lock().clone()
    }

    /// Forgets all stops (CONFIG RESETSTAT).
    pub fn reset(&self) {
        *self.lock() = StopTable::default();
    }

    fn lock(&self) -> MutexGuard<'_, StopTable> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Counts a stop of a script behind all earlier ones.
    fn count(stops: &Stops, name: &str, ns: u64, now_s: u64) {
        let from_ns = stops.table().counted_until_ns;
        let cause = StopCause::new(StopKind::Script, name.as_bytes());
        stops.count(Some(cause), from_ns, from_ns + ns, now_s * 1000);
    }

    #[test]
    fn a_name_is_short_and_simple() {
        let name = |name: &[u8]| StopCause::new(StopKind::Function, name).name().to_owned();
        assert_eq!(name(b"cluster|flushslot"), "cluster|flushslot");
        assert_eq!(name(b"a\r\nb:c,d=\"<\x1b\xff\0"), "a__b_c_d______");
        assert_eq!(name(&[b'x'; 1000]), "x".repeat(LONGEST_NAME));
    }

    #[test]
    fn stops_that_overlap_count_each_moment_once() {
        let (stops, cause) = (Stops::default(), Some(StopCause::new(StopKind::Command, b"keys")));
        for (cause, from_ns, until_ns) in [(cause, 10, 30), (cause, 20, 45), (cause, 25, 40), (None, 50, 51)]
        {
            stops.count(cause, from_ns, until_ns, 0);
        }
        let table = stops.table();
        assert_eq!(table.all.total, StopSum { count: 3, ns: 36, longest_ns: 20 });
        assert_eq!(table.causes[0].1.total, StopSum { count: 3, ns: 35, longest_ns: 20 });
    }

    #[test]
    fn a_stop_is_recent_for_ten_seconds() {
        let stops = Stops::default();
        [(1, 100), (2, 105), (4, 105), (8, 110)].into_iter().for_each(|(ns, s)| count(&stops, "a", ns, s));
        let recent = |now_s: u64| stops.table().all.recent(now_s * 1000).ns;
        assert_eq!([110, 114, 115, 120].map(recent), [14, 14, 8, 0]);
        assert_eq!(recent(50), 0, "the clock was set back");
        assert_eq!([950_000_000, u64::MAX].map(|ns| StopTally::percent_of_recent(ns, 500)), [10.0, 100.0]);
    }

    #[test]
    fn a_flood_of_scripts_leaves_the_worst_cause_and_lets_new_ones_in() {
        let stops = Stops::default();
        count(&stops, "worst", 1_000_000, 0);
        (0..100).for_each(|number| count(&stops, &format!("old{number}"), 1000, 0));
        for number in 0..100 {
            ["a", "b"].into_iter().for_each(|name| count(&stops, name, 20, 60));
            count(&stops, &format!("once{number}"), 10, 60);
        }
        let table = stops.table();
        let first: Vec<_> =
            table.causes[..3].iter().map(|(it, tally)| (it.name(), tally.total.count)).collect();
        assert_eq!(first, [("worst", 1), ("a", 100), ("b", 100)]);
        assert_eq!((table.causes.len(), table.all.total.count), (MOST_CAUSES, 401));
    }
}
