//! What a successor needs for the clients of plain ports, beside their sessions: the scripts, and how many subscribers will come.
//!
//! A primary that holds its writes for a failover puts notes into its stream. Each is an ECHO, which other servers pass over.
//!
//! ```text
//!     ringslot-1 loaded TEXT      ringslot-1 evaluated TEXT      ringslot-1 listeners CORE CORES COUNT STRAGGLERS
//! ```
//!
//! 1. The successor's writes wait until these subscribers have come, for [`WAIT_MS`] at most.
//! 2. A subscriber that comes later is refused. So none misses a message without losing its connection.
//! 3. Stragglers were still on their way to the former primary. They are handed on once only, because some never come.
//! 4. A subscriber that leaves on the way counts as come. The node that has lost it tells so.

use crate::facts::NodeFacts;
use crate::scripting::script_name;
use sha1::{Digest as _, Sha1};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, PoisonError};

const PREFIX: &[u8] = b"ringslot-1 ";
/// How long writes wait for subscribers, milliseconds.
pub const WAIT_MS: u64 = 2_000;
/// How long after a note a promotion may be its failover. The primary gives up after five seconds.
const FRESH_MS: u64 = 10_000;
/// The bytes of scripts that one core tells.
const MOST_SCRIPTS: usize = 16 << 20;

/// What the cores of a node share about the clients of plain ports.
#[derive(Debug, Default)]
pub struct HandOver {
    listeners: Mutex<Listeners>,
    /// The last hold whose notes have the subscribers that are still on their way here.
    last_hold: AtomicU64,
    relayed: AtomicUsize,
    connections: AtomicUsize,
}

#[derive(Debug, Default)]
struct Listeners {
    /// How many each core of the former primary has, and how many stragglers it has told.
    expected: Vec<(u64, u64)>,
    arrived: u64,
    told_ms: u64,
    /// Since when writes wait for them alone.
    since_ms: Option<u64>,
}

impl Listeners {
    /// Counts subscribers as come, if they are awaited. Returns whether they are.
    fn count(&mut self, count: u32, now_ms: u64) -> bool {
        let is_in_time = self.are_awaited(now_ms);
        self.arrived += if is_in_time { count.into() } else { 0 };
        is_in_time
    }

    fn are_awaited(&mut self, now_ms: u64) -> bool {
        let is_over = self.since_ms.is_some_and(|since_ms| now_ms.abs_diff(since_ms) >= WAIT_MS);
        let all = self.expected.iter().map(|(own, stragglers)| own + stragglers).sum();
        if is_over || now_ms.abs_diff(self.told_ms) > FRESH_MS || self.arrived >= all {
            *self = Listeners::default();
        }
        !self.expected.is_empty()
    }
}

impl HandOver {
    fn listeners(&self) -> MutexGuard<'_, Listeners> {
        self.listeners.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Rule 1: returns whether writes wait. The time counts once they wait for nothing else, which `is_held` says.
    pub fn awaits_listeners(&self, now_ms: u64, is_held: bool) -> bool {
        let mut listeners = self.listeners();
        listeners.since_ms = listeners.since_ms.or((!is_held).then_some(now_ms));
        listeners.are_awaited(now_ms)
    }

    /// Rule 2: counts a client that has subscribed again. Returns whether it is in time.
    pub fn admit_listener(&self, now_ms: u64) -> bool {
        self.listeners().count(1, now_ms)
    }

    /// Rule 4.
    pub fn note_absent(&self, count: u32, now_ms: u64) {
        self.listeners().count(count, now_ms);
    }

    /// Rule 3: returns how many subscribers are still on their way here, but only once for each `hold`.
    fn take_stragglers(&self, hold: u64, now_ms: u64) -> u64 {
        let mut listeners = self.listeners();
        match self.last_hold.swap(hold, Relaxed) != hold && listeners.are_awaited(now_ms) {
            true => {
                listeners.expected.iter().map(|(own, _)| own).sum::<u64>().saturating_sub(listeners.arrived)
            }
            false => 0,
        }
    }

    /// Forgets the subscribers, because another node has taken over.
    pub fn forget_listeners(&self) {
        *self.listeners() = Listeners::default();
    }

    /// Returns how many connections count for `maxclients`, if the node has a plain port.
    pub fn connections(&self) -> usize {
        self.connections.load(Relaxed)
    }

    /// Notes that one core has another number of them than before.
    pub fn count_connections(&self, before: usize, now: usize) {
        self.connections.fetch_add(now.wrapping_sub(before), Relaxed);
    }

    /// Returns how many clients this node relays.
    pub fn relayed(&self) -> usize {
        self.relayed.load(Relaxed)
    }

    /// Notes that one core relays another number of clients than before.
    pub fn count_relayed(&self, before: usize, now: usize) {
        self.relayed.fetch_add(now.wrapping_sub(before), Relaxed);
    }
}

/// Returns the notes of a core with so many subscribers. Each script is in those of one core, for each number of a `hold`.
pub fn notes(
    node: &NodeFacts,
    hold: u64,
    (core, cores): (u8, u8),
    listeners: usize,
    now_ms: u64,
) -> Vec<Vec<u8>> {
    let scripts = node.scripts.take_untold(hold, MOST_SCRIPTS).into_iter();
    let scripts = scripts.map(|(body, is_loaded)| {
        let kind: &[u8] = if is_loaded { b"loaded " } else { b"evaluated " };
        [PREFIX, kind, &body].concat()
    });
    let counts =
        format!("listeners {core} {cores} {listeners} {}", node.hand_over.take_stragglers(hold, now_ms));
    scripts.chain([[PREFIX, counts.as_bytes()].concat()]).collect()
}

/// Returns whether the argument of an ECHO is a note.
pub fn is_note(text: &[u8]) -> bool {
    text.starts_with(PREFIX)
}

/// Takes a note of the primary. Any other text is passed over.
pub fn take_note(node: &NodeFacts, text: &[u8], now_ms: u64) {
    let mut words = text.strip_prefix(PREFIX).unwrap_or_default().splitn(2, |&byte| byte == b' ');
    match (words.next(), words.next()) {
        (Some(kind @ (b"loaded" | b"evaluated")), Some(body)) => {
            let digits: String = Sha1::digest(body).iter().map(|byte| format!("{byte:02x}")).collect();
            node.scripts.add(script_name(digits.as_bytes()).expect("40 digits"), body, kind == b"loaded");
        }
        (Some(b"listeners"), Some(numbers)) => {
            let numbers = numbers
                .split(|&byte| byte == b' ')
                .map(|word| u32::try_from(resp::parse_integer(word)?).ok());
            let Some(&[core, cores @ ..=64, count, stragglers]) =
                numbers.collect::<Option<Vec<u32>>>().as_deref()
            else {
                return;
            };
            let mut listeners = node.hand_over.listeners();
            listeners.expected.resize(cores as usize, (0, 0));
            listeners
                .expected
                .get_mut(core as usize)
                .into_iter()
                .for_each(|expected| *expected = (count.into(), stragglers.into()));
            (listeners.arrived, listeners.told_ms, listeners.since_ms) = (0, now_ms, None);
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn successor_of(primary: &NodeFacts) -> NodeFacts {
        let node = NodeFacts::default();
        let all = [notes(primary, 1, (0, 2), 1, 0), notes(primary, 1, (1, 2), 1, 0)].concat();
        all.iter().for_each(|note| take_note(&node, note, 0));
        node
    }

    #[test]
    fn the_notes_of_version_1_tell_each_script_once() {
        let (primary, name) = (NodeFacts::default(), *b"e0e1f9fabfc9d4800c877a703b823ac0578ff8db");
        primary.scripts.add(name, b"return 1", true);
        assert_eq!(
            notes(&primary, 7, (0, 2), 3, 0),
            [&b"ringslot-1 loaded return 1"[..], b"ringslot-1 listeners 0 2 3 0"]
        );
        assert_eq!(notes(&primary, 7, (1, 2), 0, 0), [b"ringslot-1 listeners 1 2 0 0"]);
        assert_eq!(successor_of(&primary).scripts.get(&name).as_deref(), Some(&b"return 1"[..]));
    }

    #[test]
    fn stragglers_are_handed_on_once() {
        let second = successor_of(&successor_of(&NodeFacts::default()));
        assert_eq!(second.hand_over.listeners().expected, [(1, 2), (1, 0)]);
        assert!(second.hand_over.admit_listener(0) && second.hand_over.admit_listener(0));
        assert_eq!(successor_of(&second).hand_over.listeners().expected, [(1, 0), (1, 0)]);
    }

    #[test]
    fn writes_wait_for_the_last_listener_or_the_end_of_the_time() {
        let node = successor_of(&NodeFacts::default()).hand_over;
        assert!(node.admit_listener(1) && node.awaits_listeners(1, false));
        assert!(node.admit_listener(2) && !node.awaits_listeners(2, false));
        assert!(!node.admit_listener(3));

        let node = successor_of(&NodeFacts::default()).hand_over;
        assert!(node.awaits_listeners(0, true) && node.awaits_listeners(WAIT_MS, false));
        assert!(!node.awaits_listeners(2 * WAIT_MS, false) && !node.admit_listener(2 * WAIT_MS));
        assert!(!successor_of(&NodeFacts::default()).hand_over.awaits_listeners(FRESH_MS + 1, false));
    }
}
