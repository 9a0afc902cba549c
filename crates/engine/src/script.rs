//! Runs scripts: gives each wish of a script to the engine, and the engine's reply to the script.
//!
//! ```text
//!     EVAL --> Scripting::begin --> resume --Wish::Command--> is it admitted? are its keys here? -------> Engine::run
//!                                      ^------------------------------ its reply -----------------------------'
//! ```
//!
//! 1. A script runs for a short while ([`SLICE`]). If it has not ended then, [`Later::Script`] tells the caller, who calls
//!    again with the same command, and lets no other command run on this core until the script has ended.
//! 2. Keys that the caller did not name may be on other cores. Before the script touches one of those, what it has changed
//!    is undone (`undo.rs`), and it begins again when all keys of the node are here. Scripts of which this is known begin
//!    in this way (`reaching.rs`).
//! 3. What a script changes is one unit of the log. When that has grown to `script-memory-limit`, further writes are refused.
//! 4. All commands of a script run at the time at which it began, so no key expires between two of them. Above
//!    `busy-reply-threshold` TIME alone shows the clock, so that a loop which waits for it ends.
//! 5. A script with borrowed slots ends in one call. If it takes long, or needs more than its named keys, it is undone, too.
//! 6. A confined script (`confined.rs`) is never undone. It ends in one call where its caller cannot wait.
//! 7. In a transaction that is tried (`transaction.rs`), every script adds to the transaction's record of changes, and ends in one call.

use super::admission::{Caller, KeysAre, Request, ScriptRights, Shut};
use super::confined::is_confined;
use super::reaching::{Reaching, Why};
use super::undo::Undo;
use super::{after_command, begin_command, Engine, Found, How};
use canary::{is_planted, Bug};
use commands::error::Way;
use commands::facts::SlowScript;
use commands::patch::Call;
use commands::rights::{log_denial, permit};
use commands::scripting::count_keys;
use commands::table::{Categories, Flags, ScriptCall, Trait};
use commands::{
    script_name, Command, CommandError, Gathered, Later, Now, ReplyMode, Run, ScriptStop, Session, Table,
    Told,
};
use config::{Announcement, Config};
use keyspace::ExpiredKey;
use resp::{Args, OwnedBatch, Protocol, Reply};
use script::{Answer, LogLevel, Scripting, Sha, Wish};
use slot::Slot;
use std::collections::BTreeMap;

/// The work after which the core looks after others, and a script counts as long. A command is 1, and takes a microsecond.
const SLICE: u64 = 2_000;
/// The time after which the core looks after others in any case. One command or instruction may take very long.
const SLICE_NS: u64 = 10_000_000;
/// The work between two pauses of a script.
const PAUSE: u64 = 100;
/// Lines for the log that a script writes before they are taken.
const LINES: usize = 100;
/// The largest buffer for replies of commands that is kept for the next script.
const KEPT_REPLY: usize = 64 << 10;

/// The scripts of a core.
#[derive(Default)]
pub struct Scripts {
    scripting: Option<Box<Scripting>>,
    /// The server that the constants of that state name.
    announced: Announcement,
    /// The flushes of which this core knows.
    flushes: u64,
    /// The version of the libraries that are compiled here.
    pub(crate) libraries: Option<u64>,
    /// The scripts and functions that begin with all keys of the node.
    reaching: Reaching,
    /// Whether each script that has begun here is confined.
    confined: BTreeMap<Sha, bool>,
    running: Option<Box<Running>>,
    /// Whether the script that runs may have to begin again, and the keys that it has found expired.
    can_be_undone: bool,
    expired: Vec<ExpiredKey>,
    /// The transaction that is being tried.
    trial: Option<Trial>,
    /// The parts of the last script, for the next one.
    spare: Option<Box<Running>>,
    /// Lines that scripts have written to the log.
    pub lines: Vec<(LogLevel, Vec<u8>)>,
    /// Whether a script has emptied or exchanged databases. Clients that wait for keys have to look again.
    pub has_changed_databases: bool,
    /// Whether nothing on this core is locked or busy, so that a script may use all of its keys.
    pub core_is_free: bool,
    /// Whether commands run with slots that are locked for them, and go back to their homes before the turn ends.
    pub has_loan: bool,
    /// The busy keys of this core. A script that changes one of them, and has not named it, has to wait for it.
    pub busy: Vec<BusyKey>,
    /// What TIME answers, while a script runs that is above `busy-reply-threshold`.
    pub clock: Option<Now>,
}

/// A transaction that may have to begin again.
struct Trial {
    /// What it has changed. A script has this while it runs.
    undo: Option<Undo>,
    /// What earlier commands had told clients and other nodes.
    told: Told,
}

/// A key whose value is being read in steps, or is on its way to another node.
#[derive(Clone, Debug)]
pub struct BusyKey {
    /// Its database.
    pub db: u16,
    /// Its name.
    pub key: Vec<u8>,
    /// Whether reads wait for it, as writes do.
    pub reads_wait: bool,
}

impl BusyKey {
    /// Whether a command waits for the key, of a client with this database.
    fn stops(&self, db: u16, row: &Command, args: Args<'_>) -> bool {
        let mut is_named = false;
        let _ = row.for_each_key(args, |at| is_named |= args.get(at) == self.key);
        is_named
            && (self.reads_wait || row.is_write())
            && (self.db == db || row.has(Trait::ReachesOtherDatabases))
    }
}

/// What the script gets when it goes on.
#[derive(Debug)]
enum Next {
    Go,
    Reply,
    Refused(Vec<u8>),
    Permission(Option<bool>),
    /// Nothing yet: a tour or the cluster's thread gives the reply of this command. Whether the caller has asked for it.
    Gathering(OwnedBatch, bool),
    /// The reply of this command, from what its tour has gathered.
    Gathered(OwnedBatch, Box<Gathered>),
    /// This reply of the cluster's thread to this command.
    Told(OwnedBatch, Box<Reply>),
}

/// A script that has begun and not ended.
struct Running {
    /// In whose name its commands run.
    session: Session,
    reply: Reply,
    next: Next,
    /// The script; none if it is a function.
    sha: Option<Sha>,
    /// The first argument of the call.
    name: Vec<u8>,
    /// The slots of the keys that the caller has named.
    slots: Vec<Slot>,
    rights: ScriptRights,
    /// Whether it may use keys of slots that are being imported: ASKING came before it.
    asks: bool,
    is_confined: bool,
    undo: Option<Undo>,
    /// How much it has done: see [`SLICE`].
    work: u64,
    /// Whether it has needed more than one call.
    has_stopped: bool,
    /// What commands before the script had told clients and other nodes.
    told: Told,
    began: Now,
}

/// What a call has begun.
enum Begun {
    /// The script is ready to run.
    Script,
    /// The script will need all keys of the node.
    NeedsAllKeys,
    /// Nothing: the call is answered.
    Nothing,
}

/// Why a command of a script does not run.
enum Stop {
    /// The script is told.
    Refused(Vec<u8>),
    /// The script needs all keys of the node.
    Elsewhere(Why),
    /// The command needs the counters of all cores, or the state of the cluster.
    Gathers,
}

impl Scripts {
    /// A key that has expired stays expired if the script that met it is undone.
    pub(crate) fn note_expired(&mut self, gone: &ExpiredKey) {
        if self.can_be_undone {
            self.expired.push(gone.clone());
        }
    }
}

impl Engine {
    /// Whether a script has begun and not ended.
    pub fn has_script(&self) -> bool {
        self.scripts.running.is_some()
    }

    /// Runs a command that calls a script, or goes on with it. Whether it is answered, as [`Engine::run`].
    pub(crate) fn run_script(
        &mut self,
        session: &mut Session,
        reply: &mut Reply,
        args: Args<'_>,
        found: &Found,
        call: ScriptCall,
        how: How,
    ) -> bool {
        let (index, row) = found.row.expect("a planned command has a row");
        let (mark, mode) = (reply.mark(), begin_command(session));
        session.last_command = index;
        let begun_at = self.stopwatch.begun();
        let mut scripting = self.scripting();
        let begun = match self.scripts.running.is_some() {
            true => Ok(Begun::Script),
            false => {
                let begun = self.begin_script(&mut scripting, session, args, row, call, reply);
                if self.effects.is_monitored() && !how.is_shown && !matches!(begun, Ok(Begun::NeedsAllKeys)) {
                    // Before the commands of the script.
                    self.show(session.db, session, args);
                }
                begun
            }
        };
        let is_part = std::mem::replace(&mut self.samples.in_whole, true);
        let stop = match &begun {
            Ok(Begun::Script) => self.go_on_with_script(&mut scripting, session, args, how),
            Ok(Begun::NeedsAllKeys) => Some(ScriptStop::NeedsAllKeys),
            _ => None,
        };
        self.samples.in_whole = is_part;
        self.scripts.scripting = Some(scripting);
        self.stopwatch.go_back(begun_at);
        if let Some(stop) = stop {
            session.spent_ns += self.stopwatch.lap();
            self.later = Some(Later::Script(stop));
            session.reply_mode = mode;
            return false;
        }
        let mut succeeded = begun.is_ok();
        match &begun {
            Ok(Begun::Script) => succeeded = self.end_script(reply, session),
            Ok(_) => {}
            Err(error) => {
                reply.truncate(mark);
                self.write_error(reply, error);
                session.note_error(error);
            }
        }
        self.count(session, args, (index, row), succeeded);
        self.look_at_sizes(session, row, args, (reply, mark));
        let has_run = self.settings.counts_slots && matches!(begun, Ok(Begun::Script));
        if let Some(slot) =
            self.scripts.spare.as_ref().and_then(|script| script.rights.slot).filter(|_| has_run)
        {
            self.count_whole_for_slot(session, slot, args.sent_len(), reply.len_since(mark));
        }
        after_command(session, reply, mark, mode, row);
        true
    }

    /// Whether the script waits for a tour or for the cluster's thread. It cannot be killed meanwhile.
    pub fn script_waits(&self) -> bool {
        self.scripts.running.as_ref().is_some_and(|running| matches!(running.next, Next::Gathering(..)))
    }

    /// Returns, once, the command for whose reply the script waits, and the protocol of that reply. If the command makes a
    /// tour, this core has all keys of the node.
    pub fn poll_question_of_script(&mut self) -> Option<(OwnedBatch, Protocol)> {
        let running = self.scripts.running.as_mut()?;
        let Next::Gathering(command, has_begun) = &mut running.next else { return None };
        (!std::mem::replace(has_begun, true)).then(|| (command.clone(), running.session.protocol))
    }

    /// Gives the script the reply of the cluster's thread.
    pub fn handle_reply_to_script(&mut self, reply: Reply) {
        let running = self.scripts.running.as_mut().expect("the script waits for the reply");
        if let Next::Gathering(command, _) = std::mem::replace(&mut running.next, Next::Go) {
            running.next = Next::Told(command, Box::new(reply));
        }
    }

    /// Gives the script what its tour has gathered.
    pub fn handle_tour_of_script(&mut self, gathered: Gathered) {
        let running = self.scripts.running.as_mut().expect("the script waits for its tour");
        if let Next::Gathering(command, _) = std::mem::replace(&mut running.next, Next::Go) {
            running.next = Next::Gathered(command, Box::new(gathered));
        }
    }

    /// The script that runs is to be killed.
    pub fn kill_script(&mut self) {
        let Some(mut scripting) = self.scripts.scripting.take() else { return };
        if let Some(running) = &mut self.scripts.running {
            end_at_once(&mut scripting);
            running.next = Next::Go;
        }
        self.scripts.scripting = Some(scripting);
    }

    /// What others are told of the script that runs.
    pub fn slow_script(&self, session: &Session, args: Args<'_>) -> Option<SlowScript> {
        let running = self.scripts.running.as_ref()?;
        Some(SlowScript {
            name: running.sha.map_or_else(|| args.get(1).to_vec(), |sha| sha.to_hex().to_vec()),
            is_function: running.sha.is_none(),
            command: args.iter().map(<[u8]>::to_vec).collect(),
            since_ms: running.began.unix_ms(),
            has_written: running.rights.has_written,
            is_from_primary: session.stream.is_some(),
        })
    }

    /// Forgets the scripts of this core if SCRIPT FLUSH has come since, and gives their memory back. One that runs goes on.
    pub fn forget_flushed_scripts(&mut self) {
        let flushes = self.facts.node.scripts.flushes();
        if self.scripts.flushes == flushes || self.has_script() {
            return;
        }
        self.scripts.flushes = flushes;
        self.scripts.reaching.clear();
        self.scripts.confined.clear();
        // Functions keep what they remember.
        let functions = self.scripts.scripting.take_if(|scripting| scripting.libraries().next().is_some());
        self.scripts.scripting = functions.map(|mut scripting| {
            scripting.forget_all();
            scripting
        });
        if self.scripts.scripting.is_none() {
            self.scripts.libraries = None;
        }
    }

    /// Brings the memory of Lua up to date in the core's counters. Scripts and functions share it, and it counts for functions
    /// unless there are scripts.
    pub fn measure_scripts(&mut self) {
        self.forget_flushed_scripts();
        let totals = &mut self.facts.totals;
        (totals.script_memory, totals.function_memory) = match &self.scripts.scripting {
            None => (0, 0),
            Some(scripting) if scripting.is_empty() => (0, scripting.memory() as u64),
            Some(scripting) => (scripting.memory() as u64, 0),
        };
    }

    fn scripting(&mut self) -> Box<Scripting> {
        self.forget_flushed_scripts();
        let (memory_limit, announced) = (self.config.script_memory_limit(), self.config.announce_server());
        if self.scripts.announced != announced && !self.has_script() {
            // Scripts and libraries are compiled again when they are needed.
            (self.scripts.scripting, self.scripts.libraries, self.scripts.announced) =
                (None, None, announced);
        }
        let mut scripting = self.scripts.scripting.take().unwrap_or_else(|| {
            let server = script::Server {
                name: announced.name(),
                redis_version: announced.redis_version().0,
                // Both servers had the same versions up to the default.
                valkey_version: announced.valkey_version().unwrap_or(Announcement::Default.redis_version()).0,
            };
            let mut scripting = Box::new(Scripting::new(script::Setup { memory_limit, server }));
            // Otherwise all cores would draw the same numbers, and draw them again after SCRIPT FLUSH.
            scripting.seed_random(self.random.bits());
            scripting
        });
        scripting.set_memory_limit(memory_limit);
        scripting
    }

    /// Finds the script of a call and prepares it. Whether there is something to run.
    fn begin_script(
        &mut self,
        scripting: &mut Scripting,
        session: &mut Session,
        args: Args<'_>,
        row: &Command,
        call: ScriptCall,
        reply: &mut Reply,
    ) -> Result<Begun, CommandError> {
        let load = |scripting: &mut Scripting, body: &[u8]| {
            scripting.load(body).map_err(|error| CommandError::Bytes([b"ERR ", &*error.text()].concat()))
        };
        let (sha, flags) = match call {
            ScriptCall::ListLibraries => {
                return self.list_libraries(scripting, args, reply).map(|()| Begun::Nothing)
            }
            ScriptCall::LoadLibrary | ScriptCall::RestoreLibraries => {
                match call {
                    ScriptCall::LoadLibrary => {
                        self.load_library(scripting, session, args, reply)?;
                        // A replica may have got the library with a snapshot.
                        self.effects.log(&[b"FUNCTION", b"LOAD", b"REPLACE", args.get(args.len() - 1)]);
                    }
                    _ => self.restore_libraries(scripting, session, args, reply)?,
                }
                self.effects.dirty += 1;
                self.log_effects(session.db, args);
                return Ok(Begun::Nothing);
            }
            ScriptCall::Load => {
                let sha = load(scripting, args.get(2))?;
                self.facts.node.scripts.add(sha.to_hex(), args.get(2), true);
                reply.bulk(&sha.to_hex());
                return Ok(Begun::Nothing);
            }
            ScriptCall::Text => {
                count_keys(args)?;
                let before = scripting.len();
                let sha = load(scripting, args.get(1))?;
                if scripting.len() != before {
                    self.facts.node.scripts.add(sha.to_hex(), args.get(1), false);
                }
                (Some(sha), scripting.facts(&sha).expect("just loaded").flags)
            }
            ScriptCall::Sha => {
                count_keys(args)?;
                let name = script_name(args.get(1)).ok_or_else(CommandError::no_script)?;
                let sha = Sha::parse(&name).expect("it has 40 digits");
                if scripting.facts(&sha).is_none() {
                    let body = self.facts.node.scripts.get(&name).ok_or_else(CommandError::no_script)?;
                    load(scripting, &body)?;
                }
                (Some(sha), scripting.facts(&sha).expect("just loaded").flags)
            }
            ScriptCall::Function => {
                self.bring_libraries(scripting)?;
                let facts = scripting.function(args.get(1)).ok_or_else(CommandError::no_function)?;
                (None, Some(facts.flags))
            }
        };
        let keys = count_keys(args).map_err(|error| match error {
            CommandError::NotInteger if sha.is_none() => CommandError::bad_number_of_keys(),
            error => error,
        })?;
        let is_read_only = !row.flags.has(Flags::MAY_REPLICATE);
        self.may_run_script(flags, is_read_only, session)?;
        let is_confined = sha.filter(|_| self.scripts.trial.is_none()).is_some_and(|sha| {
            let of_text = || is_confined(&scripting.facts(&sha).expect("just loaded").body);
            *self.scripts.confined.entry(sha).or_insert_with(of_text) && self.settings.renames.is_none()
        });
        let may_begin_again = !is_confined && !self.has_all_keys();
        if may_begin_again && self.scripts.reaching.has(|| name_of(sha, args.get(1))) {
            return Ok(Begun::NeedsAllKeys);
        }
        let mut running = self.scripts.spare.take().unwrap_or_else(|| Box::new(Running::new()));
        running.slots.clear();
        let named = args.from(3);
        (0..keys).for_each(|at| running.slots.push(slot::slot_of(named.get(at))));
        let Session { db, stream, readonly, asking, id, authenticated, is_local, tracker, caching, .. } =
            session;
        running.session.tracker.clone_from(tracker);
        (running.session.caching, running.session.is_plain) = (*caching, session.is_plain);
        (running.session.db, running.session.is_import_source) = (*db, session.is_import_source);
        running.session.stream = stream.as_ref().map(|_| Box::default());
        (running.session.readonly, running.asks) = (*readonly, *asking);
        (running.session.id, running.session.authenticated) = (*id, *authenticated);
        (running.session.user, running.session.is_local) = (session.user, *is_local);
        running.next = Next::Go;
        running.sha = sha;
        running.name.clear();
        running.name.extend_from_slice(args.get(1));
        running.rights = ScriptRights::new(flags, is_read_only, running.slots.first().copied(), session);
        running.began = self.now;
        running.is_confined = is_confined;
        (running.undo, running.told) = match &mut self.scripts.trial {
            Some(trial) => (trial.undo.take(), trial.told),
            None => (self.new_undo(may_begin_again), self.effects.told()),
        };
        (running.work, running.has_stopped) = (0, false);
        let (keys, values) = ((0..keys).map(|at| named.get(at)), named.from(keys).iter());
        match sha {
            Some(sha) => scripting.begin(&sha, keys, values, session.protocol),
            None => scripting.begin_function(args.get(1), keys, values, session.protocol),
        }
        self.scripts.running = Some(running);
        if !session.in_exec {
            self.log.begin_transaction();
        }
        Ok(Begun::Script)
    }

    /// Lets the script of a client's command `call` run for a while. Why it has stopped, if it has not ended.
    fn go_on_with_script(
        &mut self,
        scripting: &mut Scripting,
        client: &Session,
        call: Args<'_>,
        how: How,
    ) -> Option<ScriptStop> {
        let mut running = self.scripts.running.take().expect("it has begun");
        let is_whole = running.is_confined && (how.at_once || self.scripts.has_loan);
        let now = std::mem::replace(&mut self.now, running.began);
        let (until, begun) = (running.work + SLICE, self.stopwatch.begun());
        let mut stop = loop {
            if !scripting.is_running() {
                break None;
            }
            let answer = match &mut running.next {
                Next::Gathering(..) => break Some(ScriptStop::TakesLong),
                Next::Gathered(command, gathered) => {
                    let (args, gathered) = (command.args(0), std::mem::take(&mut **gathered));
                    self.stopwatch.begin();
                    self.finish_tour(
                        &mut running.session,
                        &mut running.reply,
                        args,
                        &self.find(args),
                        gathered,
                    );
                    Answer::Reply(&running.reply)
                }
                Next::Told(command, told) => {
                    self.stopwatch.begin();
                    self.pass_on_reply(&mut running.session, &mut running.reply, command.args(0), told);
                    Answer::Reply(&running.reply)
                }
                Next::Go => Answer::Go,
                Next::Reply => Answer::Reply(&running.reply),
                Next::Refused(text) => Answer::Refused(text),
                Next::Permission(permission) => Answer::Permission(*permission),
            };
            let wish = scripting.resume(answer);
            running.next = match wish {
                Wish::Ended => break None,
                Wish::Pause => {
                    running.work += PAUSE;
                    self.stopwatch.begin();
                    Next::Go
                }
                Wish::Log { level, text } => {
                    self.scripts.lines.push((level, text.to_vec()));
                    Next::Go
                }
                Wish::Replicate(replicate) => {
                    self.log.set_muted(!replicate.to_replicas);
                    Next::Go
                }
                Wish::Permission(args) => {
                    let translated = self.translate([args].into_iter());
                    let args = translated.as_ref().map_or(args, |command| command.args(0));
                    Next::Permission(permission(&self.config, &running.session, args))
                }
                Wish::Command { args, protocol } => {
                    running.work += 1;
                    let translated = self.translate([args].into_iter());
                    let args = translated.as_ref().map_or(args, |command| command.args(0));
                    match self.call_from_script(&mut running, (client, call), args, protocol) {
                        Ok(()) => Next::Reply,
                        Err(Stop::Refused(text)) => Next::Refused(text),
                        Err(Stop::Gathers) => {
                            let mut command = OwnedBatch::new();
                            command.push(args);
                            Next::Gathering(command, false)
                        }
                        Err(Stop::Elsewhere(why)) => {
                            self.begin_again_with_all_keys(scripting, &mut running, why);
                            break Some(ScriptStop::NeedsAllKeys);
                        }
                    }
                }
            };
            let is_late = self.stopwatch.read_since(begun) >= SLICE_NS;
            if !is_whole && (running.work >= until || is_late || self.scripts.lines.len() >= LINES) {
                break Some(ScriptStop::TakesLong);
            }
        };
        if self.must_end_in_one_call() && matches!(stop, Some(ScriptStop::TakesLong)) {
            // The homes of the slots could not tell that a script has them: their clients would get no BUSY.
            self.begin_again_with_all_keys(scripting, &mut running, Why::TakesLong);
            stop = Some(ScriptStop::NeedsAllKeys);
        }
        self.now = now;
        running.has_stopped |= stop.is_some();
        match stop {
            Some(ScriptStop::NeedsAllKeys) => self.scripts.spare = Some(running),
            _ => self.scripts.running = Some(running),
        }
        stop
    }

    /// Undoes what a script has done, so that it can begin again.
    fn begin_again_with_all_keys(&mut self, scripting: &mut Scripting, running: &mut Running, why: Why) {
        end_at_once(scripting);
        // Nobody gets this result.
        scripting.write_result(&mut Reply::new(Protocol::Resp2));
        let copied = running.undo.as_ref().map_or(0, Undo::copied);
        self.take_back(running.undo.take(), running.told);
        if self.scripts.busy.is_empty() {
            let (reaching, name) = (&mut self.scripts.reaching, name_of(running.sha, &running.name));
            match why == Why::TakesLong || self.scripts.has_loan && why != Why::LargeValues {
                true => reaching.remember_for_loans(name, why, copied),
                false => reaching.remember(name, why, copied),
            }
        }
    }

    fn must_end_in_one_call(&self) -> bool {
        self.scripts.has_loan || self.scripts.trial.is_some()
    }

    /// Begins a record of changes, if one `is_needed`.
    fn new_undo(&mut self, is_needed: bool) -> Option<Undo> {
        self.scripts.can_be_undone = is_needed;
        self.scripts.expired.clear();
        is_needed.then(|| Undo::new(self.scripts.reaching.allowance(self.now.unix_ms())))
    }

    /// Undoes the changes of the log's transaction, and what they have told since `told`.
    fn take_back(&mut self, undo: Option<Undo>, told: Told) {
        self.log.drop_transaction();
        self.log.set_muted(false);
        undo.into_iter().for_each(|undo| undo.undo(&mut self.keyspace, &self.settings.types));
        self.effects.take_back(told, &mut self.keyspace);
        self.scripts.can_be_undone = false;
        for gone in std::mem::take(&mut self.scripts.expired) {
            self.log_removed(&gone);
        }
    }

    /// Has all changes from here on kept, so that they can be undone.
    pub(crate) fn begin_trial(&mut self) {
        self.scripts.trial = Some(Trial { undo: self.new_undo(true), told: self.effects.told() });
    }

    /// Keeps what a command of a trial may change, unless it is a script. Returns `false` if that is not worth it.
    pub(crate) fn keep_for_trial(&mut self, session: &Session, row: &Command, args: Args<'_>) -> bool {
        let undo = self.scripts.trial.as_mut().and_then(|trial| trial.undo.as_mut());
        let call = Call {
            args,
            now_ms: self.now.unix_ms(),
            is_copy: session.stream.is_some(),
            limits: &self.settings.types,
        };
        undo.filter(|_| {
            matches!(row.run, Run::Keys(_)) && may_change(row) && !is_planted(Bug::TrialKeepsChanges)
        })
        .is_none_or(|undo| undo.keep(&mut self.keyspace, session.db, row, &call).is_ok())
    }

    /// Lets the changes of a trial last, or undoes them.
    pub(crate) fn end_trial(&mut self, lasts: bool) {
        // A script that begins again has undone everything.
        let Some(Trial { undo: Some(undo), told }) = self.scripts.trial.take() else { return };
        if !lasts {
            return self.take_back(Some(undo), told);
        }
        self.scripts.can_be_undone = false;
        if let (copied @ 1.., Some(last)) = (undo.commit(&mut self.keyspace), &self.scripts.spare) {
            self.scripts.reaching.remember(name_of(last.sha, &last.name), Why::LargeValues, copied);
        }
    }

    /// Writes the result of the script that has ended. Whether it has succeeded.
    fn end_script(&mut self, reply: &mut Reply, session: &Session) -> bool {
        let mut running = self.scripts.running.take().expect("it has run");
        self.log.set_muted(false);
        if !session.in_exec {
            self.log.end_transaction();
        }
        let name = || name_of(running.sha, &running.name);
        if let Some(trial) = &mut self.scripts.trial {
            trial.undo = running.undo.take();
        }
        match running.undo.take().map_or(0, |undo| undo.commit(&mut self.keyspace)) {
            _ if running.work >= SLICE => self.scripts.reaching.note_long(&name()),
            0 if running.has_stopped => {}
            0 => self.scripts.reaching.note_short(name),
            copied => self.scripts.reaching.remember(name(), Why::LargeValues, copied),
        }
        running.reply.clear();
        if running.reply.capacity() > KEPT_REPLY {
            running.reply = Reply::default();
        }
        self.scripts.can_be_undone = self.scripts.trial.is_some();
        self.scripts.spare = Some(running);
        let mark = reply.mark();
        let scripting = self.scripts.scripting.as_mut().expect("it has run the script");
        let was_counted = scripting.write_result(reply);
        let failed = reply.is_error_at(mark);
        if failed && !was_counted {
            self.count_error(reply, mark);
        }
        !failed
    }

    /// Whether a command calls a script that is known to be confined: see `confined.rs`. A core knows the scripts that it has run.
    pub fn calls_confined(&self, row: &Command, args: Args<'_>) -> bool {
        let Scripts { scripting, confined, flushes, .. } = &self.scripts;
        let sha = match row.run {
            Run::Script(ScriptCall::Text) => scripting.as_ref().and_then(|all| all.name_of(args.get(1))),
            Run::Script(ScriptCall::Sha) => Sha::parse(args.get(1)),
            _ => None,
        };
        sha.is_some_and(|sha| confined.get(&sha) == Some(&true))
            && *flushes == self.facts.node.scripts.flushes()
            && self.settings.renames.is_none()
    }

    /// Whether a script whose keys are on several cores is known to need all keys of the node, and not only their slots.
    pub fn reaches_further(&self, call: ScriptCall, args: Args<'_>) -> bool {
        let reaching = &self.scripts.reaching;
        match call {
            ScriptCall::Text => !reaching.may_borrow(|| name_of(Some(Sha::of(args.get(1))), b"")),
            ScriptCall::Sha | ScriptCall::Function => !reaching.may_borrow(|| name_of(None, args.get(1))),
            _ => false,
        }
    }

    /// Whether this core has all keys of the node, and may use each of them.
    fn has_all_keys(&self) -> bool {
        self.may_use_core() && self.guests.len() + 1 == usize::from(self.keyspace.setup().cores)
    }

    /// Whether a script may use all keys of this core. Borrowed slots are as they were at the place of their loan, so others
    /// must not be seen beside them.
    fn may_use_core(&self) -> bool {
        self.scripts.core_is_free && !self.scripts.has_loan
    }

    /// Runs a command of the script, whose reply is then in `running`.
    fn call_from_script(
        &mut self,
        running: &mut Running,
        (client, call): (&Session, Args<'_>),
        args: Args<'_>,
        protocol: Protocol,
    ) -> Result<(), Stop> {
        running.reply.clear();
        running.reply.set_protocol(protocol);
        running.session.protocol = protocol;
        let found = self.find(args);
        let Some((index, row)) = found.row else {
            let text: &[u8] = match Table::standard().find_name(args.get(0)) {
                Some(_) => b"Wrong number of args calling Redis command from script",
                None => b"Unknown Redis command called from script",
            };
            self.count_error_code("ERR".into());
            return Err(Stop::Refused(text.to_vec()));
        };
        let (slot, is_here) = (found.slot(), self.has_keys_for(running, call, row, args));
        if running.is_confined && !is_here {
            // Only a fault of `confined.rs` leads here. The script cannot begin again, and the keys may be another core's.
            self.count_error_code("ERR".into());
            return Err(Stop::Refused(
                b"The script calls a command or names a key that its text does not show".to_vec(),
            ));
        }
        let keys = if is_here { KeysAre::Here } else { KeysAre::NotSought };
        running.session.asking = running.asks;
        let request = Request { row, index, args, slot, caller: Caller::Script(&running.rights), keys };
        if let Err(shut) = self.admit(&running.session, request) {
            let Shut::Refused(error) = shut else { unreachable!("no gate lets a script wait") };
            log_denial(&error, client, &self.facts.node, &self.config, self.now);
            self.counters(index).rejected += 1;
            self.count_error_code(error.code());
            return Err(Stop::Refused([b"-", &*error.text()].concat()));
        }
        if !running.rights.crosses_slots && self.facts.routing.is_some() {
            running.rights.slot = running.rights.slot.or(slot);
        }
        match &mut running.undo {
            _ if commands::only_shows_cluster(row) => return Err(Stop::Gathers),
            _ if running.is_confined => Ok(()),
            _ if !is_here => Err(Why::OtherKeys),
            _ if self.has_all_keys() => Ok(()),
            _ if !may_change(row) => Ok(()),
            Some(undo) => {
                let (now_ms, is_copy) = (self.now.unix_ms(), running.session.stream.is_some());
                let call = Call { args, now_ms, is_copy, limits: &self.settings.types };
                undo.keep(&mut self.keyspace, running.session.db, row, &call)
            }
            None => Err(Why::OtherKeys),
        }
        .map_err(Stop::Elsewhere)?;
        if row.has(Trait::WaitsForReplicas) {
            // What the script writes leaves this node when it has ended, so no replica has it.
            running.reply.integer(0);
            return Ok(());
        }
        running.rights.has_written |= row.is_write();
        // The script itself has taken the time since the last command.
        self.stopwatch.begin();
        let Running { session, reply, .. } = running;
        let needs_counters = || {
            let is_alone = row.categories.has(Categories::KEYSPACE)
                || row.flags.has(Flags::NOSCRIPT)
                || row.asks.is_some();
            !is_alone && !commands::needs_no_counters(row, args)
        };
        match () {
            () if runs_here(row) => {
                let began = self.now;
                self.now = self.scripts.clock.filter(|_| row.has(Trait::TellsTime)).unwrap_or(began);
                let is_answered =
                    self.run(session, reply, args, &found, How { at_once: true, ..How::default() });
                self.now = began;
                debug_assert!(is_answered, "nothing waits in a script");
            }
            () if row.has(Trait::ReadsFacts) => self.read_facts(session, reply, args, &found),
            () if !needs_counters() => self.visit_alone(session, reply, args, &found),
            () if self.check_tour(session, reply, args, &found) => return Err(Stop::Gathers),
            () => {}
        }
        Ok(())
    }

    /// Whether this core has all that a command of the script needs. `call` is the client's command.
    fn has_keys_for(&self, running: &Running, call: Args<'_>, row: &Command, args: Args<'_>) -> bool {
        if running.is_confined {
            let ends_at_once = row.ends_at_once() || row.has(Trait::TellsTime);
            return ends_at_once && names_all_keys(call, running.slots.len(), row, args);
        }
        // The home of a borrowed slot has made sure only of the named keys that they are not busy.
        if self.scripts.has_loan && row.is_write() && !names_all_keys(call, running.slots.len(), row, args) {
            return false;
        }
        if self.has_all_keys() || row.has(Trait::WaitsForReplicas) {
            return true;
        }
        let mut is_here =
            runs_here(row) || row.has(Trait::ReadsFacts) || commands::needs_no_counters(row, args);
        let _ = row.for_each_key(args, |at| {
            let slot = slot::slot_of(args.get(at));
            is_here &= running.slots.contains(&slot) || self.is_home(slot) && self.may_use_core();
        });
        let is_busy = |busy: &BusyKey| busy.stops(running.session.db, row, args);
        is_here && row.reach.is_none() && !self.scripts.busy.iter().any(is_busy)
    }
}

/// Answers `redis.acl_check_cmd`: whether the client may run a command, or `None` if there is no such command.
fn permission(config: &Config, session: &Session, args: Args<'_>) -> Option<bool> {
    let row = Table::standard().find_named(args)?;
    let is_permitted = |args: Args<'_>| permit(config, session, row, args, Way::Script).is_ok();
    if row.1.takes(args.len()) {
        return Some(is_permitted(args));
    }
    // Redis 7.2 checks the command and the keys that are there. Keys can be sought only if the arity fits.
    let mut words: Vec<&[u8]> = args.iter().collect();
    words.resize(row.1.arity.unsigned_abs().into(), b"");
    Some(is_permitted(OwnedBatch::of(&words).args(0)))
}

/// Whether a command may change its keys. PFCOUNT may write its count, whose logging is undone with the script.
fn may_change(row: &Command) -> bool {
    row.is_write() || row.categories.has(Categories::HYPERLOGLOG)
}

/// Whether all keys of a command are among those that the call of a script names, which are so many.
fn names_all_keys(call: Args<'_>, named: usize, row: &Command, args: Args<'_>) -> bool {
    let mut has_all = true;
    let _ = row
        .for_each_key(args, |at| has_all &= call.from(3).iter().take(named).any(|key| key == args.get(at)));
    has_all
}

/// Whether the engine can run a command for a script.
pub(crate) fn is_callable(row: &Command) -> bool {
    runs_here(row)
        || matches!(row.run, Run::EveryCore(_))
        || row.has(Trait::ReadsFacts)
        || commands::only_shows_cluster(row)
        || row.has(Trait::WaitsForReplicas)
}

/// Whether a command needs only its keys.
fn runs_here(row: &Command) -> bool {
    matches!(row.run, Run::Keys(_) | Run::Here(_) | Run::Shard(_) | Run::Slot(..) | Run::Origin(_))
}

/// Ends the script that runs. Where it catches the error, it fails again at its next instruction.
fn end_at_once(scripting: &mut Scripting) {
    while !matches!(scripting.resume(Answer::Kill), Wish::Ended) {}
}

/// The name under which a script is remembered: its SHA-1, or that of the function.
fn name_of(sha: Option<Sha>, function: &[u8]) -> Vec<u8> {
    sha.map_or_else(|| function.to_ascii_lowercase(), |sha| sha.to_hex().to_vec())
}

impl Running {
    fn new() -> Running {
        Running {
            session: Session {
                in_exec: true,
                in_script: true,
                reply_mode: ReplyMode::On,
                ..Session::nobody()
            },
            reply: Reply::new(Protocol::Resp2),
            next: Next::Go,
            sha: None,
            name: Vec::new(),
            slots: Vec::new(),
            rights: ScriptRights::default(),
            asks: false,
            is_confined: false,
            undo: None,
            work: 0,
            has_stopped: false,
            told: Told::default(),
            began: Now { unix_us: 0 },
        }
    }
}
