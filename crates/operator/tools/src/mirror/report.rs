//! What the mirror tells its operator. A thread prints the progress, so that the lag grows on the screen while a node is silent.

use crate::client::Address;
use crate::terminal::{say, warn};
use indicatif::{HumanBytes, HumanCount};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const BLIND_SPOTS: &str = "Without PSYNC, the mirror uses SCAN, DUMP and keyspace events. Events do not show FLUSHALL, FLUSHDB, \
    SWAPDB, reads and acknowledgements of consumer groups, and some writes of modules, and transactions arrive key by key. The last \
    comparison mends that: stop the writers, and then press Ctrl-C.";

/// A state of this age shows that the follower is waiting for a reply.
const STALLED_AFTER: Duration = Duration::from_secs(5);

/// The state of the work.
#[derive(Clone, Default)]
pub struct Progress {
    /// What the mirror is waiting for.
    pub obstacle: Option<String>,
    /// How many slots have to be copied or compared as a whole.
    pub slots_left: usize,
    /// How many keys this copy has handled, and how many the source has.
    pub keys: (u64, u64),
    pub writes: u64,
    pub due_keys: usize,
    pub spooled_bytes: u64,
    pub caught_up_to: Option<Instant>,
}

pub struct Report {
    progress: Arc<Mutex<Option<(Instant, Progress)>>>,
    has_told_blind_spots: bool,
}

impl Report {
    pub fn start(interval: Duration) -> Report {
        let progress = Arc::new(Mutex::new(None::<(Instant, Progress)>));
        let (shown, mut writes) = (Arc::clone(&progress), 0);
        std::thread::spawn(move || {
            loop {
                std::thread::sleep(interval);
                let latest = shown.lock().expect("nothing panics with the lock").clone();
                if let Some((at, mut latest)) = latest {
                    if at.elapsed() > STALLED_AFTER {
                        latest.obstacle.get_or_insert_with(|| "a node is slow to answer".into());
                    }
                    let since_last = latest.writes - std::mem::replace(&mut writes, latest.writes);
                    say(latest.line(since_last / interval.as_secs()));
                }
            }
        });
        Report { progress, has_told_blind_spots: false }
    }

    pub fn show(&self, progress: Progress) {
        *self.progress.lock().expect("nothing panics with the lock") = Some((Instant::now(), progress));
    }

    pub fn note(&self, text: &str) {
        warn(text);
    }

    /// Tells that a node is followed by events, and what that misses. `classes` is its `notify-keyspace-events`.
    pub fn note_events(&mut self, node: &Address, refusal: Option<&str>, classes: Option<&str>) {
        if let Some(refusal) = refusal {
            self.note(&format!("{node} refuses PSYNC: {}", refusal.trim_start_matches('-')));
        }
        if !std::mem::replace(&mut self.has_told_blind_spots, true) {
            self.note(BLIND_SPOTS);
        }
        let finding = match classes {
            Some(classes) if has_all_events(classes) => return,
            Some(_) => "does not send the mirror all keyspace events",
            None => "does not tell whether it sends keyspace events",
        };
        self.note(&format!(
            "{node} {finding}. Set notify-keyspace-events to EA there, and allow PSUBSCRIBE. Otherwise changes arrive only with \
             the last comparison."
        ));
    }
}

/// Returns whether a value of `notify-keyspace-events` lets the mirror hear of all kinds of writes.
pub fn has_all_events(classes: &str) -> bool {
    classes.contains('A') && classes.contains(['E', 'K'])
}

impl Progress {
    fn line(&self, writes_per_second: u64) -> String {
        let (handled, all) = (HumanCount(self.keys.0), HumanCount(self.keys.1));
        let mut parts = vec![match &self.obstacle {
            Some(obstacle) => format!("waiting: {obstacle}"),
            None if self.slots_left > 0 => {
                format!("copying: {handled} of {all} keys, {} slots left", self.slots_left)
            }
            None => format!("following: {all} keys, {} writes a second", HumanCount(writes_per_second)),
        }];
        parts.extend(self.caught_up_to.map(|time| format!("lag {:.1} s", time.elapsed().as_secs_f64())));
        parts.extend(
            (self.due_keys > 0).then(|| format!("{} keys to copy again", HumanCount(self.due_keys as u64))),
        );
        parts.extend(
            (self.spooled_bytes > 1 << 20).then(|| format!("{} spooled", HumanBytes(self.spooled_bytes))),
        );
        parts.join(", ")
    }
}
