//! Decides when an RDB file is saved, and whether clients may write after a save has failed. Times are unix milliseconds.

use config::SavePoint;
use std::path::PathBuf;

/// The pause before a save point begins another snapshot after one that failed, milliseconds.
const RETRY_MS: u64 = 5000;

/// The state of saves. `C` is a client that waits for one.
pub struct Saves<C> {
    /// Whether a snapshot has to be written as soon as nothing is in its way.
    pub is_wanted: bool,
    /// When the snapshot began that is being written.
    pub started_ms: Option<u64>,
    /// The clients that wait for the next snapshot, and for the one that is being written.
    waiting: Vec<C>,
    served: Vec<C>,
    /// The last snapshot that was written, when it was complete, and how long it took.
    pub last: PathBuf,
    pub saved_ms: u64,
    pub last_save_s: Option<u64>,
    /// How many changes of all cores it has.
    pub changes_saved: u64,
    /// When the last snapshot began, and whether it failed.
    tried_ms: u64,
    pub has_failed: bool,
    /// How many snapshots have failed since the last one that was written.
    pub failures: u64,
    /// Whether a snapshot was cancelled since the last one that was written.
    pub is_cancelled: bool,
    /// Whether the snapshot that is wanted, and the one that is being written, has no caller who would learn of its failure.
    is_unwatched: (bool, bool),
    /// Whether such a snapshot has failed since the last one that was written. Then clients may not write, as in Redis.
    pub refuses_writes: bool,
}

impl<C> Saves<C> {
    pub fn new(now_ms: u64) -> Saves<C> {
        Saves {
            is_wanted: false,
            started_ms: None,
            waiting: Vec::new(),
            served: Vec::new(),
            last: PathBuf::new(),
            saved_ms: now_ms,
            last_save_s: None,
            changes_saved: 0,
            tried_ms: 0,
            has_failed: false,
            failures: 0,
            is_cancelled: false,
            is_unwatched: (false, false),
            refuses_writes: false,
        }
    }

    /// Begins as after a snapshot that has failed, if it is known that the next one would.
    pub fn having_failed(self, has_failed: bool) -> Saves<C> {
        Saves { has_failed, refuses_writes: has_failed, ..self }
    }

    /// Returns whether a snapshot is being written, or waits to be.
    pub fn is_busy(&self) -> bool {
        self.is_wanted || self.started_ms.is_some()
    }

    /// Returns the save point that asks for a snapshot, if there is one.
    pub fn due<'p>(&self, points: &'p [SavePoint], changes: u64, now_ms: u64) -> Option<&'p SavePoint> {
        if self.is_busy() || self.has_failed && now_ms < self.tried_ms + RETRY_MS {
            return None;
        }
        let unsaved = changes.saturating_sub(self.changes_saved);
        let passed_s = now_ms.saturating_sub(self.saved_ms) / 1000;
        let mut reached = points.iter().filter(|point| unsaved >= point.changes.into()).peekable();
        match reached.peek() {
            // The failure stops writes, so there would never be enough changes.
            None if self.refuses_writes => points.first(),
            _ => reached.find(|point| passed_s > point.seconds),
        }
    }

    /// Notes that the snapshot begins that is wanted.
    pub fn handle_begun(&mut self, now_ms: u64) {
        (self.is_wanted, self.started_ms, self.tried_ms) = (false, Some(now_ms), now_ms);
        self.served.append(&mut self.waiting);
        self.is_unwatched = (false, self.is_unwatched.0 || self.is_unwatched.1);
    }

    /// Notes that the snapshot has to begin again. Its clients go on waiting.
    pub fn handle_broken(&mut self) {
        (self.is_wanted, self.started_ms) = (true, None);
    }

    /// Notes that this file is complete, and has so many changes. Returns the clients that waited for it.
    pub fn handle_saved(&mut self, path: PathBuf, changes: u64, now_ms: u64) -> Vec<C> {
        (self.last, self.saved_ms, self.changes_saved) = (path, now_ms, changes);
        self.last_save_s = self.started_ms.map(|started_ms| now_ms.saturating_sub(started_ms) / 1000);
        (self.has_failed, self.refuses_writes, self.is_cancelled) = (false, false, false);
        self.failures = 0;
        self.end()
    }

    /// Notes that the file could not be written. Returns the clients that waited for it.
    pub fn handle_failure(&mut self) -> Vec<C> {
        (self.has_failed, self.failures) = (true, self.failures + 1);
        self.refuses_writes |= self.is_unwatched.1;
        self.end()
    }

    /// Wants a snapshot for a caller who learns whether it fails.
    pub fn want(&mut self, client: Option<C>) {
        self.is_wanted = true;
        self.waiting.extend(client);
    }

    /// Wants a snapshot after whose failure clients may not write.
    pub fn want_unwatched(&mut self) {
        (self.is_wanted, self.is_unwatched.0) = (true, true);
    }

    /// Gives up the snapshot that is being written, or that is wanted. Returns all clients that waited.
    pub fn cancel(&mut self) -> Vec<C> {
        (self.is_wanted, self.is_unwatched.0, self.is_cancelled) = (false, false, true);
        self.served.append(&mut self.waiting);
        self.end()
    }

    fn end(&mut self) -> Vec<C> {
        (self.started_ms, self.is_unwatched.1) = (None, false);
        std::mem::take(&mut self.served)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const POINTS: [SavePoint; 2] =
        [SavePoint { seconds: 3600, changes: 1 }, SavePoint { seconds: 60, changes: 100 }];

    fn due_s(saves: &Saves<char>, changes: u64, now_s: u64) -> Option<u64> {
        saves.due(&POINTS, changes, now_s * 1000).map(|point| point.seconds)
    }

    #[test]
    fn a_save_point_needs_its_time_and_its_changes_since_the_last_save() {
        let mut saves = Saves::new(0);
        assert_eq!([(100, 60), (99, 61), (0, 9999)].map(|(changes, s)| due_s(&saves, changes, s)), [None; 3]);
        assert_eq!((due_s(&saves, 100, 61), due_s(&saves, 1, 3601)), (Some(60), Some(3600)));
        saves.want_unwatched();
        saves.handle_begun(61_000);
        assert_eq!(due_s(&saves, 100, 62), None);
        saves.handle_saved(PathBuf::new(), 100, 70_000);
        assert_eq!(
            [(199, 131), (200, 130), (200, 131)].map(|(n, s)| due_s(&saves, n, s)),
            [None, None, Some(60)]
        );
    }

    #[test]
    fn a_failed_background_save_refuses_writes_and_is_repeated_without_changes() {
        let mut saves = Saves::new(0);
        saves.want_unwatched();
        saves.handle_begun(10_000);
        saves.handle_failure();
        assert!(saves.refuses_writes);
        assert_eq!((due_s(&saves, 0, 14), due_s(&saves, 0, 15)), (None, Some(3600)));
        saves.want(None);
        saves.handle_begun(15_000);
        saves.handle_saved(PathBuf::new(), 0, 16_000);
        assert!(!saves.refuses_writes && due_s(&saves, 0, 30).is_none());
    }

    #[test]
    fn a_failed_save_tells_its_client_and_refuses_no_writes() {
        let mut saves = Saves::new(0);
        saves.want(Some('a'));
        saves.handle_begun(0);
        saves.want_unwatched();
        assert_eq!(saves.handle_failure(), ['a']);
        assert!(saves.has_failed && !saves.refuses_writes);
    }

    #[test]
    fn a_client_waits_for_a_snapshot_that_begins_after_its_command() {
        let mut saves = Saves::new(0);
        saves.want(Some('a'));
        saves.handle_begun(0);
        saves.want(Some('b'));
        assert_eq!(saves.handle_saved(PathBuf::new(), 0, 0), ['a']);
        saves.handle_begun(0);
        saves.handle_broken();
        saves.want(Some('c'));
        assert_eq!(saves.cancel(), ['b', 'c']);
        assert!(!saves.is_busy() && !saves.has_failed);
    }
}
