//! The replicas that their primary has stopped, by their names. Times are milliseconds of a monotonic clock.
//!
//! A stopped replica asks for data each second, and is refused. After a pause it gets a full sync, which succeeds if the data has
//! nothing left that it lacks. Each stop doubles the pause, because a snapshot costs the primary work.

use super::Lack;
use std::collections::BTreeMap;

const FIRST_PAUSE_MS: u64 = 1_000;
const LONGEST_PAUSE_MS: u64 = 256_000;
/// A replica that has been silent for so long is gone, and is not shown. Its pause is kept for longer.
const SHOWN_MS: u64 = 15_000;
const KEPT_MS: u64 = 600_000;
/// How many replicas are kept. Clients choose the names.
const MOST: usize = 256;

/// What a replica gets that asks for data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// What it asks for.
    Free,
    /// Nothing, until its pause is over.
    Refused(Lack),
    /// A full sync.
    FullSync,
}

#[derive(Debug)]
struct Stop {
    /// What the replica lacks, and an offset that it has not reached. `None` once it has got a whole snapshot.
    cause: Option<(Lack, u64)>,
    since_ms: u64,
    pause_ms: u64,
    heard_ms: u64,
}

/// See the top of this file.
#[derive(Debug, Default)]
pub struct Stops(BTreeMap<String, Stop>);

impl Stops {
    /// Returns the stopped replicas that are still there, with what they lack.
    pub fn shown(&self, now_ms: u64) -> impl Iterator<Item = (&str, Lack)> {
        let present = self.0.iter().filter(move |(_, stop)| now_ms < stop.heard_ms + SHOWN_MS);
        present.filter_map(|(name, stop)| Some((name.as_str(), stop.cause?.0)))
    }

    /// Returns an offset that no stopped replica has reached; 0 if there is no such replica.
    pub fn offset(&self) -> u64 {
        self.0.values().filter_map(|stop| Some(stop.cause?.1)).max().unwrap_or(0)
    }

    /// Returns what a replica gets if it asks now.
    pub fn admission(&self, name: &str, now_ms: u64) -> Admission {
        match self.0.get(name) {
            Some(&Stop { cause: Some((lack, _)), since_ms, pause_ms, .. })
                if now_ms < since_ms + pause_ms =>
            {
                Admission::Refused(lack)
            }
            Some(Stop { cause: Some(_), .. }) => Admission::FullSync,
            _ => Admission::Free,
        }
    }

    /// Stops a replica before this offset. Returns its pause.
    pub fn handle_lack(&mut self, name: String, lack: Lack, offset: u64, now_ms: u64) -> u64 {
        let pause_ms =
            self.0.remove(&name).map_or(FIRST_PAUSE_MS, |stop| LONGEST_PAUSE_MS.min(2 * stop.pause_ms));
        if self.0.len() >= MOST {
            let oldest_ms = self.0.values().map(|stop| stop.heard_ms).min();
            self.0.retain(|_, stop| Some(stop.heard_ms) != oldest_ms);
        }
        self.0
            .insert(name, Stop { cause: Some((lack, offset)), since_ms: now_ms, pause_ms, heard_ms: now_ms });
        pause_ms
    }

    /// Notes that a replica asks for data, or is connected.
    pub fn handle_presence(&mut self, name: &str, now_ms: u64) {
        if let Some(stop) = self.0.get_mut(name).filter(|stop| stop.cause.is_some()) {
            stop.heard_ms = now_ms;
        }
    }

    /// Notes that a replica has been sent a whole snapshot.
    pub fn handle_synced(&mut self, name: &str) {
        self.0.get_mut(name).into_iter().for_each(|stop| stop.cause = None);
    }

    /// Forgets the replicas that have been gone, or have followed, for long.
    pub fn tick(&mut self, now_ms: u64) {
        self.0.retain(|_, stop| now_ms < stop.heard_ms + KEPT_MS);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LACK: Lack = Lack::FieldExpiry;

    #[test]
    fn a_stopped_replica_gets_a_full_sync_after_a_pause_that_grows() {
        let mut stops = Stops::default();
        assert_eq!(stops.handle_lack("a".into(), LACK, 70, 0), 1_000);
        let admissions =
            [("a", 999), ("a", 1_000), ("b", 0)].map(|(name, now_ms)| stops.admission(name, now_ms));
        assert_eq!(admissions, [Admission::Refused(LACK), Admission::FullSync, Admission::Free]);
        assert_eq!((stops.offset(), stops.shown(0).count()), (70, 1));
        stops.handle_synced("a");
        assert_eq!(
            (stops.admission("a", 0), stops.offset(), stops.shown(0).count()),
            (Admission::Free, 0, 0)
        );
        let pauses = Vec::from_iter((0..10).map(|_| stops.handle_lack("a".into(), LACK, 90, 0)));
        assert_eq!((pauses[0], pauses[9]), (2_000, LONGEST_PAUSE_MS));
    }

    #[test]
    fn replicas_that_are_gone_are_forgotten() {
        let mut stops = Stops::default();
        for number in 0..1_000 {
            stops.handle_lack(number.to_string(), LACK, 1, number);
        }
        assert_eq!(stops.shown(1_000).count(), MOST);
        stops.handle_presence("999", 20_000);
        assert_eq!(Vec::from_iter(stops.shown(20_000)), [("999", LACK)]);
        stops.tick(20_000 + KEPT_MS);
        assert_eq!(stops.offset(), 0);
    }
}
