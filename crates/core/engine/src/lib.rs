//! The engine runs a command on the keys that are here, and keeps what it changed.
//!
//! ```text
//!     client, arguments --> a snapshot gets what will change --> handler --> reply
//!                                                                  '--> effects --> log
//! ```
//!
//! The engine knows nothing of connections, locks and other cores. The caller of [`Engine::run`] has asked [`Engine::admit`]
//! and has the command's keys here. Batches of clients, shares of the node's order and a primary's stream all end here.

mod accessors;
mod admission;
mod alone;
mod confined;
mod exports;
mod functions;
mod indexing;
mod lend;
mod long_replies;
mod publishing;
mod pushes;
mod put_back;
mod removal;
mod renames;
mod samples;
mod script;
mod settings;
mod shown;
mod sizes;
mod snapshot;
mod stopwatch;
mod transaction;
mod visit;

pub use accessors::Requests;
pub use admission::{
    BusLoad, Caller, Gates, HeldWrites, IndexGate, KeysAre, Loading, Pause, PlainGate, Request, ScriptRights,
    Shut, SyncGate,
};
use commands::later::Restored;
use commands::table::{Flags, Trait};
use commands::{Command, Effects, Exec, Later, Now, Removal, Run, Table};
use config::Config;
pub use confined::is_confined;
use keyspace::{Access, Expired, ExpiredKey, Keyspace, Pin, Place, Touch, View};
pub use lend::{LentCore, Slice};
pub use long_replies::ReplyRoom;
pub use publishing::PublishingScripts;
pub use quanta::Clock;
use replication::CoreLog;
use replication::sync::Changed;
use resp::{Args, OwnedBatch, Reply};
use samples::Samples;
pub use script::{BusyKey, CoreState, Scope, ScriptStop};
use script::{Scripts, UNKNOWN_CORE};
pub use settings::Settings;
use slot::{Slot, SlotSet};
pub use snapshot::{
    SNAPSHOT_AHEAD, SnapshotFormat, SnapshotPart, SnapshotState, SnapshotTally, SnapshotWork, Snapshots,
};
use state::clients::pops::Pop;
use state::clients::{ReplyMode, Session, Transaction};
use state::error::CommandError;
use state::facts::CoreFacts;
use state::pushes::subscribers::Audience;
use state::statistics::CommandCounters;
use std::sync::Arc;
pub use stopwatch::{Begun, Stopwatch};
pub use visit::{DatabaseChanges, VisitedCore};

/// Different first words of errors that are counted.
const ERROR_CODES: usize = 128;

/// The result of looking a command up.
#[derive(Clone, Copy)]
pub struct Found {
    /// The command's row and the row's index, unless the command's name or arity is wrong.
    pub row: Option<(u16, &'static Command)>,
    /// Where its first key is.
    pub first: Option<(usize, Place)>,
}

impl std::fmt::Debug for Found {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Found").field(&self.row.map(|(_, row)| row.name)).field(&self.slot()).finish()
    }
}

impl Found {
    /// Returns the slot of the first key.
    #[inline]
    pub fn slot(&self) -> Option<Slot> {
        self.first.map(|(_, place)| place.slot)
    }
}

/// How a command is run.
#[derive(Clone, Copy, Debug, Default)]
pub struct How {
    /// The command may not take several steps: between two of them, other clients would see half of a change.
    pub at_once: bool,
    /// Another core counts it: this one does a part of it.
    pub is_counted: bool,
    /// The command is measured together with the one behind it: see [`Engine::goes_with`].
    pub goes_with_next: bool,
    /// Clients that monitor have seen the command: it was tried before.
    pub is_shown: bool,
    /// A read may wait for room for its reply ([`Later::Room`]).
    pub may_wait_for_room: bool,
}

/// What a command gets beside its arguments.
pub enum Input {
    /// Most commands need nothing else.
    None,
    /// RESTORE gets the value of a payload that was read in steps.
    Restored(Box<Restored>),
    /// A command that puts elements back gets their pop.
    PutBack(Box<Pop>),
    /// A script, or a transaction that is tried, gets the state of its core.
    Script(CoreState),
}

/// What has become of a command that has run.
#[derive(Debug)]
pub enum Outcome {
    /// The command is answered, with its result or an error.
    Answered,
    /// The command waits for a key or for room, or has to be done in steps.
    Later(Box<Later>),
    /// The command calls a script, which has stopped before its end.
    Script(ScriptStop),
    /// The command is the EXEC of a trial that was rolled back. It has to be planned again.
    PlanAgain,
}

impl Outcome {
    /// Whether the command is answered.
    #[inline]
    pub fn is_answered(&self) -> bool {
        matches!(self, Outcome::Answered)
    }
}

/// The name under which a key is kept busy. It must be given back.
#[derive(Debug, PartialEq, Eq)]
#[must_use = "a key stays busy until it is released"]
pub struct Hold(pub u64);

/// A value that is being read in steps. Its key is busy meanwhile.
#[derive(Debug)]
#[must_use = "a key stays busy until its reading has ended"]
pub struct Reading {
    /// Finds the value again, wherever its slot has been meanwhile.
    pub pin: Pin,
    /// Keeps writers of the key waiting.
    pub hold: Hold,
}

/// Keys, and all that commands on them need.
///
/// The public parts have interfaces of their own. The node reads and changes all others through methods (`accessors.rs`).
pub struct Engine {
    /// The time of the turn.
    now: Now,
    /// The configuration.
    config: Arc<Config>,
    /// Settings that nearly every command needs, read from the configuration once a version.
    settings: Settings,
    /// The keys of this core's slots, and of those that it has borrowed.
    pub keyspace: Keyspace,
    /// Facts about the core and the node, with the core's counters.
    facts: CoreFacts,
    /// Measures how long commands take.
    pub stopwatch: Stopwatch,
    /// How long replies may get.
    reply_room: ReplyRoom,
    /// What the keys leave of `maxmemory`.
    free_memory: admission::FreeMemory,
    /// Which commands are looked at more closely.
    samples: Samples,
    /// The id of the last entry in the slow log whose client this core does not know.
    slow_entry: Option<i64>,
    /// The changes that commands made, for replicas.
    pub log: CoreLog,
    /// Gates that may be shut for a command, whatever its keys.
    gates: Gates,
    /// In a cluster: the slots that are served without a closer look.
    served: Option<Box<SlotSet>>,
    /// A source of randomness.
    random: fastrand::Rng,
    /// The changes of the command that is running.
    effects: Effects,
    /// Who listens to what.
    audience: Arc<Audience>,
    /// What this core writes of a snapshot.
    pub snapshots: Snapshots,
    /// The slots that move atomically to other nodes.
    exports: exports::Exports,
    /// The other cores whose keys are here, all of them.
    guests: Vec<LentCore>,
    /// Scripts, and the one that runs.
    scripts: Scripts,
    /// The transaction that a client of a writable replica has just run, until the core has noted its keys.
    last_transaction: Option<Box<Transaction>>,
    /// Whether all keys of a database were deleted in this turn, and whether those of all databases were.
    flushed: Option<bool>,
    /// The elements that were put back into lists last.
    returned: commands::ReturnedElements,
}

impl Engine {
    /// An engine with these keys.
    pub fn new(config: Arc<Config>, mut keyspace: Keyspace, facts: CoreFacts, seed: u64, now: Now) -> Engine {
        let mut effects = Effects::default();
        effects.attend(config.notify_keyspace_events(), 0, &mut keyspace);
        settings::follow_policy(&mut keyspace, &config, &config, now.unix_ms());
        Engine {
            now,
            settings: Settings::of(&config, keyspace.setup().hash_seed),
            config,
            keyspace,
            audience: Arc::clone(&facts.node.audience),
            served: facts.routing.as_deref().map(|map| Box::new(map.served())),
            facts,
            // The stopwatch stands still until the shell gives the core a clock.
            stopwatch: Stopwatch::new(quanta::Clock::mock().0),
            reply_room: ReplyRoom::default(),
            free_memory: Default::default(),
            samples: Samples::new(!seed),
            slow_entry: None,
            log: CoreLog::default(),
            gates: Gates::OPEN,
            random: fastrand::Rng::with_seed(seed),
            effects,
            snapshots: Snapshots::default(),
            exports: exports::Exports::default(),
            guests: Vec::new(),
            scripts: Scripts::default(),
            last_transaction: None,
            flushed: None,
            returned: Default::default(),
        }
    }

    /// A new configuration is in force.
    pub fn set_config(&mut self, config: Arc<Config>) {
        let settings = Settings::of(&config, self.keyspace.setup().hash_seed);
        let old = std::mem::replace(&mut self.settings, settings);
        // DEBUG sets this limit; it is not in the configuration.
        self.settings.types.list.unpacked_from = old.types.list.unpacked_from;
        self.effects.attend(config.notify_keyspace_events(), self.effects.attention(), &mut self.keyspace);
        settings::follow_policy(&mut self.keyspace, &self.config, &config, self.now.unix_ms());
        self.config = config;
        self.samples.begin_anew();
    }

    /// A new routing map is in force.
    pub fn set_routing(&mut self, map: Arc<cluster::RoutingMap>) {
        self.served = Some(Box::new(map.served()));
        if let Some(old) = self.facts.routing.replace(Arc::clone(&map)) {
            self.facts.slot_uses.follow(&old, &map);
        }
    }

    /// Whether a slot is at home on this core.
    pub fn is_home(&self, slot: Slot) -> bool {
        self.keyspace.holds(slot)
    }

    /// Returns the keys that a command will need in a database although it does not name them ([`commands::further`]).
    #[inline]
    pub fn further_keys(&self, db: u16, row: &Command, args: Args<'_>) -> Vec<Vec<u8>> {
        let (keyspace, now_ms, config) = (&self.keyspace, self.now.unix_ms(), &*self.config);
        row.further_keys(commands::further::Outlook { keyspace, db, now_ms, config }, args)
    }

    /// Looks a command up and finds where its first key is.
    pub fn find(&self, args: Args<'_>) -> Found {
        let row = Table::standard().find(args);
        let first =
            row.and_then(|(_, row)| row.first_key(args)).map(|at| (at, self.keyspace.locate(args.get(at))));
        Found { row, first }
    }

    /// Runs a command that is admitted, and whose keys are here.
    #[inline(always)]
    pub fn run(
        &mut self,
        session: &mut Session,
        reply: &mut Reply,
        args: Args<'_>,
        found: &Found,
        how: How,
        input: Input,
    ) -> Outcome {
        match input {
            Input::None => self.dispatch(session, reply, args, found, how, &UNKNOWN_CORE),
            Input::Script(core) => self.dispatch(session, reply, args, found, how, &core),
            Input::Restored(restored) => self.run_restore(session, reply, args, found, how, *restored),
            Input::PutBack(pop) => self.run_put_back(session, reply, args, found, how, *pop),
        }
    }

    /// Runs a command's handler, script or transaction.
    fn dispatch(
        &mut self,
        session: &mut Session,
        reply: &mut Reply,
        args: Args<'_>,
        found: &Found,
        how: How,
        core: &CoreState,
    ) -> Outcome {
        self.look_at_audience();
        let (_, row) = found.row.expect("a planned command has a row");
        match row.run {
            Run::Keys(_) if self.reply_room.is_bounded() && row.can_repeat() => {
                self.run_read(session, reply, args, found, how)
            }
            Run::Keys(handler)
            | Run::Here(handler)
            | Run::Shard(handler)
            | Run::Slot(_, handler)
            | Run::Origin(handler) => {
                self.run_as(session, reply, args, found, how, |cx, reply| handler(cx, args, reply))
            }
            Run::Script(_) => {
                self.note_begun(session, row);
                let (shown_before, changes) = (session.shown.number, self.facts.totals.dirty);
                let outcome = self.run_script(session, reply, args, found, how, core);
                session.shown.has_write |= self.notes_shown() && self.facts.totals.dirty != changes;
                match outcome {
                    Outcome::Answered => self.note_any_shown(session, row),
                    // The script may be undone and then refused.
                    _ => session.shown.number = shown_before,
                }
                outcome
            }
            Run::Transaction(_) => {
                self.note_shown_by_exec(session);
                let outcome = self.run_transaction(session, reply, args, found, how, core);
                if outcome.is_answered() && self.effects.is_monitored() {
                    self.show(session.db, session, args);
                }
                outcome
            }
            _ => unreachable!("{} does not run on one core", row.name),
        }
    }

    /// Runs a RESTORE whose payload has been read.
    #[cold]
    fn run_restore(
        &mut self,
        session: &mut Session,
        reply: &mut Reply,
        args: Args<'_>,
        found: &Found,
        how: How,
        restored: Restored,
    ) -> Outcome {
        self.look_at_audience();
        let Some(Run::Keys(handler)) = found.row.map(|(_, row)| row.run) else {
            unreachable!("RESTORE has a key")
        };
        self.run_as(session, reply, args, found, how, |cx, reply| {
            *cx.restored = Some(restored);
            handler(cx, args, reply)
        })
    }

    /// Does the same as [`Engine::run`] with another handler than the command's own.
    #[inline]
    pub fn run_as(
        &mut self,
        session: &mut Session,
        reply: &mut Reply,
        args: Args<'_>,
        found: &Found,
        how: How,
        handler: impl FnOnce(&mut Exec<'_>, &mut Reply) -> Result<(), CommandError>,
    ) -> Outcome {
        let (index, row) = found.row.expect("a planned command has a row");
        let (mark, mode) = (reply.mark(), begin_command(session));
        session.last_command = index;
        let db = session.db;
        if row.is_write() && self.has_snapshot() {
            let further = self.further_keys(db, row, args);
            self.snapshot_work().write_before(db, row, args, &further);
        }
        if self.keyspace.has_compression() && row.is_write() {
            self.keyspace
                .prepare_compression_for_write(args.sent_len(), admission::is_part_of_copy(session, args));
        }
        let mut later = None;
        let result = self.call_handler(session, found, how, &mut later, |cx| handler(cx, reply));
        if let Err(error) = &result {
            reply.truncate(mark);
            self.write_error(reply, error);
            session.note_error(error);
        }
        if let Some(later) = later
            && let Some(later) = self.put_off(later, session, reply, row, args)
        {
            // CLIENT REPLY SKIP holds until the command is answered.
            session.reply_mode = mode;
            return Outcome::Later(later);
        }
        match () {
            () if how.is_counted => self.counters(index).ns += self.stopwatch.lap(),
            () if how.goes_with_next => self.count_unread(index, result.is_ok()),
            () => self.count(session, args, (index, row), result.is_ok()),
        }
        self.look_at_sizes(session, row, args, (reply, mark));
        if self.samples.is_due() {
            self.look_at(session, args, found, (reply, mark, mode));
        }
        if self.effects.is_listening() {
            // Before the keys of this command are remembered.
            self.tell_events(session.id);
        }
        if session.tracker.is_some() && row.flags.has(Flags::READONLY) {
            self.remember_keys(session, row, args);
        }
        if self.effects.is_monitored() && !how.is_shown && commands::monitor::is_shown(row) {
            self.show(db, session, args);
        }
        if !self.effects.pushes.is_empty() && (session.in_script || session.in_exec) {
            self.effects.bound_pushes(self.facts.node.budget.balance().most() as usize);
        }
        // The AOF may lack a part of a change until a long script has ended, so BUSY must not wait for it.
        match self.notes_shown() && !matches!(result, Err(CommandError::BusyScript { .. })) {
            true => self.log_and_note_shown(session, db, args, found),
            false => self.log_effects(db, args),
        }
        self.keyspace.keep_pace_with_garbage();
        self.keyspace.compress_after_command();
        after_command(session, reply, mark, mode, row);
        Outcome::Answered
    }

    /// Handles a command that asks to be answered later, and is counted then. Returns `None` if it is answered at once instead.
    #[cold]
    fn put_off(
        &mut self,
        later: Later,
        session: &mut Session,
        reply: &mut Reply,
        row: &Command,
        args: Args<'_>,
    ) -> Option<Box<Later>> {
        // Other cores may write these keys before this core runs another command.
        self.log_expired();
        match later {
            // A primary's stream and a transaction wait for no key.
            Later::Key(_) if session.stream.is_some() || session.in_exec => {
                reply.null_array();
                return None;
            }
            // XREADGROUP has made its consumer.
            Later::Key(_) if !self.effects.logged.is_empty() => self.log_effects(session.db, args),
            Later::Key(_) => {}
            Later::Room(_) => self.log_effects(session.db, args),
            Later::Steps(_) => self.note_any_shown(session, row),
        }
        session.spent_ns += self.stopwatch.lap();
        Some(Box::new(later))
    }

    /// How keys are looked at now: nothing expires while writes are held back (rule R3), nor on a replica. Commands
    /// that write remove their expired keys all the same. The source of an import decides by itself when a key has expired.
    pub fn access(&self, session: &Session) -> Access {
        let imports = || self.settings.import_mode && !self.facts.replication.is_replica;
        match self.may_expire() {
            true => self.settings.access,
            false if session.is_import_source && imports() => {
                Access { expired: Expired::Show, ..self.settings.access }
            }
            false => Access { expired: Expired::Hide, ..self.settings.access },
        }
    }

    /// Whether this core may remove keys because their time has come.
    pub fn may_expire(&self) -> bool {
        let facts = &self.facts.replication;
        let is_held = self.gates.hold_writes() || self.awaits_term();
        !is_held && !facts.is_replica && !facts.loading && !self.settings.import_mode
    }

    /// Gives `run` what a handler gets.
    pub fn with_exec<R>(
        &mut self,
        session: &mut Session,
        found: &Found,
        how: How,
        run: impl FnOnce(&mut Exec<'_>) -> R,
    ) -> R {
        self.call_handler(session, found, how, &mut None, run)
    }

    /// Calls a handler, which may ask in `later` to be answered later.
    #[inline]
    fn call_handler<R>(
        &mut self,
        session: &mut Session,
        found: &Found,
        how: How,
        later: &mut Option<Later>,
        run: impl FnOnce(&mut Exec<'_>) -> R,
    ) -> R {
        let mut access = self.access(session);
        if session.stream.is_some() {
            // A key is there until the primary says that it is not.
            access.expired = Expired::Show;
        } else if access.expired == Expired::Hide && found.row.is_some_and(|(_, row)| row.is_write()) {
            // A write that runs, as on a replica that allows it, must not make a second key beside a hidden one.
            access.expired = Expired::Remove;
        }
        // TOUCH does in any case what it is for.
        if session.no_touch && found.row.is_none_or(|(_, row)| !row.has(Trait::Touches)) {
            access.touch = match access.touch {
                Touch::Lru => Touch::No,
                Touch::Lfu { .. } | Touch::Adaptive => Touch::NoLfu,
                other => other,
            };
        }
        let Engine { keyspace, random, config, settings, facts, effects, now, .. } = self;
        let mut exec = Exec {
            keys: View::new(keyspace, session.db, now.unix_ms(), access),
            session,
            config,
            limits: &settings.types,
            facts,
            effects,
            now: *now,
            random: &mut || random.u64(..),
            first_key: found.first,
            later,
            may_take_steps: !how.at_once,
            restored: &mut None,
        };
        run(&mut exec)
    }

    /// Turns what a command changed into its part of the log.
    pub fn log_effects(&mut self, db: u16, args: Args<'_>) {
        self.log_effects_in(Changed::AnySlot, db, args);
    }

    /// Does the same as [`Engine::log_effects`], for a command that has `changed` only these keys.
    fn log_effects_in(&mut self, changed: Changed, db: u16, args: Args<'_>) {
        if self.keyspace.has_expired() {
            self.log_expired();
        }
        let effects = &mut self.effects;
        if effects.dirty == 0 && effects.logged.is_empty() {
            return;
        }
        self.facts.totals.dirty += effects.dirty;
        if self.log_crossing(db, args) {
            return self.effects.clear();
        }
        let effects = &mut self.effects;
        self.log.append_in(changed, db, |bytes| match effects.logged.is_empty() {
            true => {
                commands::write_command(bytes, args.iter());
                1
            }
            false => {
                bytes.append(&mut effects.logged);
                effects.commands
            }
        });
        effects.clear();
    }

    /// Counts what a visit of a tour changed, and logs only the keys that expired here. The tour's first visit has
    /// logged the command for all cores.
    fn count_effects(&mut self) {
        if self.keyspace.has_expired() {
            self.log_expired();
        }
        self.facts.totals.dirty += self.effects.dirty;
        self.effects.clear();
    }

    /// Logs the removal of keys that a command found expired: before what the command changed.
    pub fn log_expired(&mut self) {
        for gone in self.keyspace.take_expired() {
            self.facts.totals.expired += 1;
            self.log_removed(&gone);
            self.scripts.rollback.note_expired(gone);
        }
    }

    fn log_removed(&mut self, gone: &ExpiredKey) {
        let removal = Removal::Expired.command(&self.config);
        // An expiry is no write of a script. A replica that kept the key would apply later writes to it.
        let was_muted = self.log.set_muted(false);
        self.log.append_in(self.log.change_of(&gone.key), gone.db, |bytes| {
            commands::write_command(bytes, &[removal, &gone.key]);
            1
        });
        self.log.set_muted(was_muted);
    }

    /// Answers with an error, and counts it.
    pub fn write_error(&mut self, reply: &mut Reply, error: &CommandError) {
        self.count_error_code(error.code());
        error.write(reply);
    }

    /// Counts the errors in a reply that the control plane has made.
    pub fn count_errors_in(&mut self, reply: &Reply) {
        reply.errors().for_each(|error| self.count_error(reply, error));
    }

    /// Counts a violation of the protocol that is answered with an error.
    pub fn count_protocol_error(&mut self, error: &resp::ProtocolError) {
        let mut reply = Reply::default();
        error.write(&mut reply);
        self.count_errors_in(&reply);
    }

    /// Counts an error that stands in a reply.
    fn count_error(&mut self, reply: &Reply, error: resp::Mark) {
        let text = reply.error_at(error);
        self.count_error_code(
            String::from_utf8_lossy(text.split(|&b| b == b' ').next().unwrap_or_default()).into(),
        );
    }

    fn count_error_code(&mut self, code: String) {
        let totals = &mut self.facts.totals;
        totals.error_replies += 1;
        if totals.errors_by_code.len() < ERROR_CODES || totals.errors_by_code.contains_key(&code) {
            *totals.errors_by_code.entry(code).or_default() += 1;
        }
    }

    /// Answers a command that is refused.
    pub fn refuse(
        &mut self,
        session: &mut Session,
        reply: &mut Reply,
        row: Option<(u16, &'static Command)>,
        error: &CommandError,
    ) {
        let (mark, mode) = (reply.mark(), begin_command(session));
        let watch = row.filter(|(_, row)| row.has(Trait::Watches) && session.transaction.is_none());
        if let Some((_, watch)) = watch.filter(|_| matches!(error, CommandError::BusyScript { .. })) {
            // A script has the keys, and may change them. After an error, a pipelined EXEC would run without its guard.
            session.watched.get_or_insert_default().give_up();
            session.spent_ns = 0;
            reply.ok();
            return after_command(session, reply, mark, mode, watch);
        }
        let is_exec = matches!(error, CommandError::WrongArity("exec"))
            || matches!((error, row), (CommandError::NoAuth, Some((_, row))) if row.has(Trait::EndsTransaction));
        match is_exec {
            true => self.write_error(reply, &CommandError::exec_refused(error)),
            false => self.write_error(reply, error),
        }
        session.note_error(error);
        self.note_shown_by_refusal(session, error);
        if let (CommandError::Denied(_), Some((index, _))) = (error, row) {
            if !session.in_exec {
                session.last_command = index;
            }
            commands::rights::log_denial(error, session, &self.facts.node, &self.config, self.now);
        }
        let arity = || match error {
            CommandError::WrongArity(name) => Table::standard().find_full_name(name.as_bytes()),
            _ => None,
        };
        // EXEC finds these errors itself in Redis, so they count as calls that have failed.
        let has_run = |(_, row): &(u16, &Command)| {
            row.has(Trait::EndsTransaction)
                && [CommandError::without_multi("EXEC"), CommandError::exec_aborted()].contains(error)
        };
        if let Some((index, _)) = row.filter(has_run) {
            self.count_call(index, false);
        } else if let Some((index, _)) = row.or_else(arity) {
            self.counters(index).rejected += 1;
        }
        session.spent_ns = 0;
        // A refused EXEC ends the transaction, as in Redis; without MULTI, watched keys stay watched.
        let ends = row.is_some_and(|(_, row)| row.has(Trait::EndsTransaction));
        if ends && self.effects.is_monitored() {
            self.show(session.db, session, OwnedBatch::of(&["exec"]).args(0));
        }
        if is_exec || ends && session.transaction.is_some() {
            session.end_transaction();
        } else if let Some(transaction) = &mut session.transaction {
            transaction.has_failed = true;
        }
        session.asking &= session.transaction.is_some();
        session.caching &=
            session.transaction.is_some() || row.is_some_and(|(_, row)| row.has(Trait::KeepsCaching));
        if mode != ReplyMode::On {
            silence(session, reply, mark, mode);
        }
    }

    /// The counters of one command.
    #[inline]
    pub fn counters(&mut self, index: u16) -> &mut CommandCounters {
        &mut self.facts.totals.by_command[usize::from(index)]
    }
}

/// Ends what holds for one command only, and takes replies back that CLIENT REPLY silenced.
#[inline]
pub fn after_command(
    session: &mut Session,
    reply: &mut Reply,
    mark: resp::Mark,
    mode: ReplyMode,
    row: &Command,
) {
    // A transaction counts as one command.
    if (session.asking || session.caching) && session.transaction.is_none() && !session.in_exec {
        session.asking &= row.has(Trait::Asks);
        session.caching &= row.has(Trait::KeepsCaching);
    }
    if reply.protocol() != session.protocol {
        reply.set_protocol(session.protocol);
    }
    if mode != ReplyMode::On || session.reply_mode != ReplyMode::On {
        let is_push = row.has(Trait::AnswersByPush) && !reply.is_error_at(mark);
        let mark = if is_push { reply.mark() } else { mark };
        silence(session, reply, mark, mode);
    }
}

/// CLIENT REPLY SKIP holds for the command that begins now. How replies were treated before.
pub fn begin_command(session: &mut Session) -> ReplyMode {
    let mode = session.reply_mode;
    if mode == ReplyMode::SkipNext {
        session.reply_mode = ReplyMode::Skip;
    }
    mode
}

/// Takes the reply of a command back if CLIENT REPLY says so.
pub fn silence(session: &mut Session, reply: &mut Reply, mark: resp::Mark, mode: ReplyMode) {
    match session.reply_mode {
        // CLIENT REPLY ON itself is answered.
        ReplyMode::On => {}
        ReplyMode::SkipNext if mode == ReplyMode::On => {}
        ReplyMode::Off | ReplyMode::SkipNext => reply.truncate(mark),
        ReplyMode::Skip => {
            reply.truncate(mark);
            session.reply_mode = ReplyMode::On;
        }
    }
}
