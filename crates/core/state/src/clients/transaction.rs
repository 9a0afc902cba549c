//! What a session keeps of a transaction: the commands that it has queued, and the keys that it watches.
//!
//! Not here: the commands MULTI, EXEC and WATCH, and all that needs the row of a queued command (`commands::Queued`).

use crate::clients::Session;
use crate::flags::Flags;
use datatypes::footprint::allocated;
use keyspace::{Key, Keyspace, Mark};
use resp::{Args, OwnedBatch};
use slot::Slot;
use std::collections::BTreeSet;

/// The bytes that a watched key takes beside the two copies of its name, about.
const WATCHED_BYTES: usize = 192;

/// What the commands of a transaction need.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Slots {
    /// No key.
    #[default]
    None,
    /// Keys of one slot.
    One(Slot),
    /// Keys of several slots.
    Several,
}

/// Where the commands of a transaction run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunsAt {
    /// Where their keys are, one after the other in one go.
    Keys,
    /// All of them where the cluster's state is, in one turn: no node hears of a state in between.
    Cluster,
    /// In several places, one after the other.
    Several,
}

/// The keys for which a transaction has made long replies. It may show each of them once, beyond the buffer budget.
#[derive(Clone, Debug, Default)]
pub struct ShownKeys {
    /// Their hashes.
    pub keys: BTreeSet<u64>,
    /// The bytes that it may take to show them.
    pub bytes: usize,
}

/// The commands that a client has sent since MULTI.
#[derive(Clone, Debug, Default)]
pub struct Transaction {
    /// The queued commands.
    pub commands: OwnedBatch,
    /// Bytes of the queued arguments.
    pub bytes: usize,
    /// Whether a command was refused. EXEC will then do nothing.
    pub has_failed: bool,
    /// The slots of their keys.
    pub slots: Slots,
    /// Flags that any of the commands has.
    pub any: Flags,
    /// Flags that at least one of the commands lacks.
    pub lacking: Flags,
    /// How many commands do not run where keys are.
    pub elsewhere: usize,
    /// How many of those run where the cluster's state is.
    pub on_cluster: usize,
    /// Whether a command needs all keys of the node.
    pub needs_all_keys: bool,
    /// Whether a command needs keys that values name (SORT's patterns).
    pub reaches: bool,
    /// How many commands are scripts that may find that they need all keys.
    pub open_scripts: usize,
    /// Whether a command could not be undone then.
    pub is_final: bool,
    /// How many databases the node has.
    pub databases: u16,
    /// The database of the last SELECT.
    pub selected: Option<u16>,
    /// Whether a command may send messages to those who subscribe, or counts them.
    pub publishes: bool,
}

impl Transaction {
    /// How many commands are queued.
    pub fn len(&self) -> usize {
        self.commands.len()
    }

    /// Whether no command is queued.
    pub fn is_empty(&self) -> bool {
        self.commands.is_empty()
    }

    /// Returns how many bytes of memory the queue uses, about.
    pub fn memory(&self) -> usize {
        self.bytes
    }

    /// Returns a queued command.
    pub fn args(&self, at: usize) -> Args<'_> {
        self.commands.args(at)
    }

    /// Notes that a queued command has a key of this slot.
    pub fn add_slot(&mut self, slot: Slot) {
        self.slots = match self.slots {
            Slots::None => Slots::One(slot),
            Slots::One(one) if one == slot => self.slots,
            _ => Slots::Several,
        };
    }

    /// Returns the flags by which the gates decide about EXEC: it writes if any of the commands does, and runs without a
    /// primary only if all of them may.
    pub fn flags(&self, exec: Flags) -> Flags {
        let any = Flags::WRITE.or(Flags::MAY_REPLICATE).or(Flags::DENYOOM).or(Flags::READONLY);
        exec.without(self.lacking.only(Flags::STALE.or(Flags::LOADING))).or(self.any.only(any))
    }

    /// Whether all commands only read keys, without scripts, so that the transaction can run again.
    pub fn only_reads(&self) -> bool {
        !self.lacking.has(Flags::READONLY) && !self.any.has(Flags::NOSCRIPT.or(Flags::MAY_REPLICATE))
    }

    /// Whether the transaction needs all keys of the node, if its commands run in several places.
    pub fn needs_all_keys(&self, watched: Option<&Watched>) -> bool {
        self.needs_all_keys || self.reaches || self.slots != Slots::None || watched.is_some()
    }

    /// Returns where the commands run. `one_core`: the node has no other.
    pub fn runs_at(&self, watched: Option<&Watched>, one_core: bool) -> RunsAt {
        match () {
            () if self.elsewhere == 0 && (one_core || !self.reaches) => RunsAt::Keys,
            () if !one_core && self.may_be_tried(watched) => RunsAt::Keys,
            () if self.on_cluster == self.len() && watched.is_none() => RunsAt::Cluster,
            () => RunsAt::Several,
        }
    }

    /// Returns whether the transaction has scripts, and is tried with the one slot that it names. If a script needs more, all of it
    /// is undone.
    pub fn may_be_tried(&self, watched: Option<&Watched>) -> bool {
        self.open_scripts > 0 && !self.is_final && self.only_slot(watched).is_some()
    }

    /// Has the transaction run with all keys of the node.
    pub fn give_up_trying(&mut self) {
        self.is_final = true;
    }

    /// Returns the slot of all keys of the transaction and of those that the client watches, if it is one.
    pub fn only_slot(&self, watched: Option<&Watched>) -> Option<Slot> {
        let Slots::One(slot) = self.slots else { return None };
        let is_it = |key: &WatchedKey| key.place.slot == slot;
        watched.is_none_or(|watched| watched.keys.iter().all(is_it)).then_some(slot)
    }

    /// Takes the commands out.
    pub fn into_commands(self) -> OwnedBatch {
        self.commands
    }
}

/// A key that a client watches.
#[derive(Clone, Debug)]
pub struct WatchedKey {
    /// The key's database.
    pub db: u16,
    /// The key's name.
    pub key: Box<[u8]>,
    /// Where the key is.
    pub place: keyspace::Place,
}

/// The keys that a client watches since WATCH.
#[derive(Clone, Debug, Default)]
pub struct Watched {
    /// The state of the keyspace against which changes are found.
    pub mark: Mark,
    /// The keys, each once.
    pub keys: Vec<WatchedKey>,
    bytes: usize,
}

impl Watched {
    /// Adds a key, for which the keyspace has got a watcher.
    pub fn push(&mut self, key: WatchedKey) {
        self.bytes += WATCHED_BYTES + 2 * allocated(key.key.len());
        self.keys.push(key);
    }

    /// Returns about how many bytes the keys take, here and in the keyspace.
    pub fn memory(&self) -> usize {
        self.bytes
    }

    /// Whether one of the keys has changed. Their slots must be here: a change that another core makes is not seen before
    /// its slot is back.
    pub fn have_changed(&self, keyspace: &Keyspace, now_ms: u64) -> bool {
        let has_expired = |watched: &WatchedKey| {
            let key = Key { bytes: &watched.key, place: watched.place };
            keyspace.has_expired_since(watched.db, &key, now_ms, &self.mark)
        };
        self.mark.is_set() || self.keys.iter().any(has_expired)
    }

    /// Counts the keys as changed, so that EXEC does nothing.
    pub fn give_up(&self) {
        self.mark.set();
    }

    /// Whether a key was changed, as far as it is known.
    pub fn is_marked(&self) -> bool {
        self.mark.is_set()
    }
}

impl Session {
    /// Ends the transaction and forgets the watched keys.
    pub fn end_transaction(&mut self) -> (Option<Box<Transaction>>, Option<Box<Watched>>) {
        (self.transaction.take(), self.watched.take())
    }
}
