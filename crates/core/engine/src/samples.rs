//! Commands that are looked at more closely: a sample of all for HOTKEYS, and each for CLUSTER SLOT-STATS.
//!
//! ```text
//!     ..  GET a  GET b  SET c 1  ..  GET a  ..        of every 100 commands one, by chance
//!         ^                          ^------ the next is drawn when one was looked at
//!         its keys are counted
//! ```
//!
//! All other commands pay for one number that is counted down. With `cluster-slot-stats-enabled` it stays at 1, so each
//! command is looked at.
//!
//! 1. A command counts for the slot of its first key. Its time is what INFO commandstats adds up.
//! 2. A transaction counts as a whole, when EXEC has run, and so does a script. What replicas get counts command by command.

use super::{Engine, Found};
use commands::Run;
use commands::table::Trait;
use resp::{Args, Mark, Reply};
use slot::Slot;
use state::clients::{ReplyMode, Session};
use state::statistics::HotKeyRules;

/// Which commands are looked at.
#[derive(Debug)]
pub(crate) struct Samples {
    /// Commands until one is looked at.
    left: u32,
    /// Commands until the keys of one are counted, of those that are looked at.
    until_keys: u32,
    /// The time of the last command, in nanoseconds, if slots are counted.
    pub took_ns: u64,
    /// Whether the commands that run belong to a script or a transaction, which counts as a whole.
    pub in_whole: bool,
    random: fastrand::Rng,
}

impl Samples {
    /// Draws samples from this seed.
    pub fn new(seed: u64) -> Samples {
        Samples {
            left: 1,
            until_keys: 1,
            took_ns: 0,
            in_whole: false,
            random: fastrand::Rng::with_seed(seed),
        }
    }

    /// Whether the command that has just run is to be looked at.
    #[inline(always)]
    pub fn is_due(&mut self) -> bool {
        self.left -= 1;
        self.left == 0
    }

    /// Has the next command looked at, because the configuration has changed.
    pub fn begin_anew(&mut self) {
        (self.left, self.until_keys) = (1, 1);
    }

    /// Draws after how many commands the next one is counted, if `percentage` of 100 are.
    fn draw(&mut self, percentage: u64) -> u32 {
        if percentage >= 100 {
            return 1;
        }
        // The number of trials until the first success.
        let chance = 1.0 - self.random.f64();
        let trials = chance.ln() / (1.0 - percentage as f64 / 100.0).ln();
        trials as u32 + 1
    }
}

impl Engine {
    /// Looks at a command that has just run. Its reply begins at `mark`.
    #[cold]
    #[inline(never)]
    pub(crate) fn look_at(
        &mut self,
        session: &Session,
        args: Args<'_>,
        found: &Found,
        (reply, mark, mode): (&Reply, Mark, ReplyMode),
    ) {
        if self.settings.counts_slots {
            let is_sent =
                session.stream.is_none() && (mode, session.reply_mode) == (ReplyMode::On, ReplyMode::On);
            let output = if is_sent { reply.len_since(mark) as u64 } else { 0 };
            self.count_for_slot(args, found, output);
        }
        self.samples.until_keys -= 1;
        if self.samples.until_keys == 0 {
            let rules = HotKeyRules::of(&self.config);
            self.samples.until_keys = match rules.top {
                0 => u32::MAX,
                _ => self.samples.draw(rules.percentage),
            };
            self.facts.hot_keys.turn(rules, self.now.unix_us);
            self.count_keys(session, args, found);
        }
        self.samples.left = match self.settings.counts_slots {
            true => 1,
            false => std::mem::replace(&mut self.samples.until_keys, 1),
        };
    }

    /// Counts the keys of a command for HOTKEYS.
    fn count_keys(&mut self, session: &Session, args: Args<'_>, found: &Found) {
        let Some((_, row)) = found.row else { return };
        if session.stream.is_some() || !matches!(row.run, Run::Keys(_)) || row.has(Trait::Inspects) {
            return;
        }
        let (hot_keys, keyspace) = (&mut self.facts.hot_keys, &self.keyspace);
        let _ = row.for_each_key(args, |at| {
            let place = match found.first {
                Some((first, place)) if first == at => place,
                _ => keyspace.locate(args.get(at)),
            };
            hot_keys.add(session.db, place.hash, args.get(at));
        });
    }

    /// Counts what a command has used, for the slot of its first key.
    fn count_for_slot(&mut self, args: Args<'_>, found: &Found, output: u64) {
        let ns = std::mem::take(&mut self.samples.took_ns);
        let Some((_, place)) = found.first else { return };
        let replicas = self.facts.replication.replicas.len() as u64;
        let logged = match self.effects.logged.len() as u64 {
            0 if self.effects.dirty == 0 => 0,
            0 => args.sent_len() as u64,
            logged => logged,
        };
        let used = self.facts.slot_uses.of_mut(place.slot);
        used.output += logged * replicas;
        if !self.samples.in_whole {
            used.ns += ns;
            used.input += args.sent_len() as u64;
            used.output += output;
        }
    }

    /// Counts a script or a transaction as a whole for a slot. `input` are the bytes of its commands.
    pub(crate) fn count_whole_for_slot(
        &mut self,
        session: &Session,
        slot: Slot,
        input: usize,
        output: usize,
    ) {
        let ns = std::mem::take(&mut self.samples.took_ns);
        if !self.samples.in_whole {
            let used = self.facts.slot_uses.of_mut(slot);
            used.ns += ns;
            used.input += input as u64;
            used.output += if session.stream.is_none() { output as u64 } else { 0 };
        }
    }

    /// Counts a command for its slot that was answered without its handler. Its reply begins at `mark`.
    pub fn count_answer_for_slot(&mut self, args: Args<'_>, reply: &Reply, mark: Mark) {
        if self.settings.counts_slots {
            let found = self.find(args);
            self.count_for_slot(args, &found, reply.len_since(mark) as u64);
        }
    }
}
