//! Recognizes a change that a client sends to every address of the cluster, and so to the port of each core of this node.
//!
//! ```text
//!     FUNCTION LOAD x at core 0     the library is new                    loads it; remembered: core 0
//!     FUNCTION LOAD x at core 1     it is there, core 1 has not asked     succeeds; remembered: cores 0 and 1
//!     FUNCTION LOAD x at core 0     it is there, core 0 has asked         fails, as on a node without such ports
//! ```
//!
//! 1. A command is a repeat only while the node is in the state that the command asks for. So its success is never a lie.
//! 2. A change is remembered before it is made, because the same command may run on another core at the same time.

use super::Session;
use resp::Args;
use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// How many changes are remembered. A client may send a pipeline of them to one port before it turns to the next.
const REMEMBERED: usize = 1024;

/// The last changes that came by the ports of cores: the digest of each command, and its cores as bits.
#[derive(Debug, Default)]
pub struct Repeats(Mutex<VecDeque<(u64, u64)>>);

/// One run of a command that may repeat a change.
#[derive(Debug)]
pub struct Attempt<'a> {
    repeats: &'a Repeats,
    /// The digest of the command and the bit of its core, if it has come by the port of a core.
    sent: Option<(u64, u64)>,
    /// Whether the command has found the change still to be made, or was taken for a repeat.
    is_entitled: bool,
}

impl Repeats {
    /// Begins a command of a client.
    pub fn attempt(&self, session: &Session, args: Args<'_>) -> Attempt<'_> {
        let sent = session.only_core().map(|core| {
            let mut digest = DefaultHasher::new();
            args.iter().for_each(|argument| argument.hash(&mut digest));
            (digest.finish(), 1 << core)
        });
        Attempt { repeats: self, sent, is_entitled: false }
    }

    fn changes(&self) -> MutexGuard<'_, VecDeque<(u64, u64)>> {
        // Nobody panics while holding this lock.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Attempt<'_> {
    /// Returns whether the command has to succeed although its change `is_made`. A command that loses a race against another
    /// core asks again.
    pub fn is_repeat(&mut self, is_made: bool) -> bool {
        let Some((digest, core)) = self.sent else { return false };
        let mut changes = self.repeats.changes();
        if !is_made {
            changes.retain(|(other, _)| *other != digest);
            changes.push_front((digest, core));
            changes.truncate(REMEMBERED);
            self.is_entitled = true;
        } else if let Some((_, cores)) = changes.iter_mut().find(|(other, _)| *other == digest) {
            self.is_entitled |= *cores & core == 0;
            *cores |= core;
        }
        is_made && self.is_entitled
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use resp::OwnedBatch;

    fn attempt<'a>(repeats: &'a Repeats, core_of_port: Option<u8>, name: &str) -> Attempt<'a> {
        let session = Session { core_of_port, ..Session::nobody() };
        repeats.attempt(&session, OwnedBatch::of(&["FUNCTION", "DELETE", name]).args(0))
    }

    #[test]
    fn each_other_core_may_repeat_a_change_once() {
        let repeats = Repeats::default();
        let is_repeat =
            |core: Option<u8>, name: &str, is_made: bool| attempt(&repeats, core, name).is_repeat(is_made);
        for _round in 0..2 {
            assert!(!is_repeat(Some(1), "a", false));
            assert!(!is_repeat(Some(1), "a", true) && !is_repeat(None, "a", true));
            assert!(!is_repeat(Some(0), "b", true));
            assert!(is_repeat(Some(0), "a", true) && is_repeat(Some(63), "a", true));
            assert!(!is_repeat(Some(0), "a", true));
        }
    }

    #[test]
    fn the_loser_of_a_race_has_repeated_the_change() {
        let repeats = Repeats::default();
        let (mut winner, mut loser) = (attempt(&repeats, Some(0), "a"), attempt(&repeats, Some(1), "a"));
        assert!(!winner.is_repeat(false) && !loser.is_repeat(false));
        assert!(loser.is_repeat(true));
    }

    #[test]
    fn old_changes_are_forgotten() {
        let repeats = Repeats::default();
        for name in 0..=REMEMBERED {
            attempt(&repeats, Some(0), &name.to_string()).is_repeat(false);
        }
        assert!(
            !attempt(&repeats, Some(1), "0").is_repeat(true)
                && attempt(&repeats, Some(1), "1").is_repeat(true)
        );
    }
}
