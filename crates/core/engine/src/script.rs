//! Runs scripts and functions, from the command that calls one to its reply.
//!
//! ```text
//!     EVAL --> begin.rs: load it, choose its mode --> resume.rs: run Lua for a step --> the result is the reply
//!                                                          ^--> call.rs: a command of the script
//! ```
//!
//! 1. A script runs in steps of about two milliseconds. Between two steps it is *suspended*: the caller gets
//!    [`ScriptStop::Suspended`], runs the same command again later, and lets no other command use this core's keys meanwhile.
//! 2. Keys that the client did not name may be on other cores. Before the script touches one of those, it is rolled back
//!    (`rollback.rs`), and begins again when all keys of the node are here. The core remembers such scripts (`reaching.rs`).
//! 3. What a script changes is one unit of the log. When that has grown to `script-memory-limit`, further writes are refused.
//! 4. All commands of a script run at the time at which it began, so no key expires between two of them. Above
//!    `busy-reply-threshold` TIME alone shows the clock, so that a loop which waits for it ends.
//! 5. The script's [`Mode`] says which keys it may use, and whether it may be suspended or rolled back.
//! 6. A script that comes to a huge value which a snapshot has to read first is rolled back, too (`huge.rs`).
//! 7. A function whose library may keep state is never rolled back. It begins with all keys of the node (`stateful.rs`).
//! 8. A run that is rolled back leaves no line in the log file, and no setting for later scripts (`leftovers.rs`).

mod begin;
mod call;
mod huge;
mod leftovers;
mod lua;
mod mode;
mod reaching;
mod resume;
mod rollback;
mod stateful;
mod suspect;
mod undo;

use crate::admission::ScriptRights;
use crate::{Engine, Found, How, Outcome, after_command, begin_command};
use begin::Begun;
pub(crate) use call::is_callable;
use commands::{Now, Told};
use config::Announcement;
use leftovers::Pending;
pub(crate) use leftovers::{Lines, MOST_LINES};
use mode::Mode;
pub(crate) use mode::UNKNOWN_CORE;
pub use mode::{BusyKey, CoreState, Scope};
use reaching::{Reaching, Why};
use resp::{Args, Protocol, Reply};
use resume::{Next, STEP_WORK};
use rollback::Rollback;
use script::{Scripting, Sha};
use slot::Slot;
use state::clients::{ReplyMode, Session};
use state::facts::SlowScript;
pub(crate) use stateful::{KEEPER, Stateful};
use std::collections::BTreeMap;
use undo::Undo;

/// The largest buffer for replies of commands that is kept for the next script.
const KEPT_REPLY: usize = 64 << 10;

/// Why a script has stopped before its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScriptStop {
    /// The script goes on when its command runs again. Nothing else may use the keys of its core meanwhile.
    Suspended,
    /// The script needs all keys of the node, and has changed nothing.
    NeedsAllKeys,
}

/// The scripts of a core.
#[derive(Default)]
pub(crate) struct Scripts {
    /// The Lua state, which is made for the core's first script.
    scripting: Option<Box<Scripting>>,
    /// The server that the constants of the Lua state name.
    announced: Announcement,
    /// How often the node's scripts had been flushed when this core last looked.
    flushes: u64,
    /// The version of the libraries that are compiled here.
    pub(crate) libraries: Option<u64>,
    /// The node's Lua state for libraries that may keep state, while it is on this core.
    pub(crate) stateful: Stateful,
    /// The scripts and functions that begin with all keys of the node.
    reaching: Reaching,
    suspect: suspect::Suspect,
    /// Whether each script that has begun here is confined.
    confined: BTreeMap<Sha, bool>,
    running: Option<Box<Running>>,
    /// How many steps of all scripts have used up their work or time.
    full_steps: u64,
    pub(crate) rollback: Rollback,
    /// The last script, whose buffers the next one reuses.
    spare: Option<Box<Running>>,
    pub(crate) leftovers: Pending,
    /// Whether a script has emptied or exchanged databases.
    pub(crate) has_changed_databases: bool,
}

impl Scripts {
    /// Notes that the core has compiled another version of the libraries. What it has learned about functions may be wrong for these.
    pub fn note_libraries(&mut self, version: u64) {
        self.libraries = Some(version);
        self.reaching.clear();
    }

    /// Returns the Lua state for a function whose library may keep state, or the one for all other scripts.
    fn lua(&mut self, keeps_state: bool) -> &mut Option<Box<Scripting>> {
        match keeps_state {
            true => &mut self.stateful.scripting,
            false => &mut self.scripting,
        }
    }
}

/// A script that has begun and not ended.
struct Running {
    /// The session in which the script's commands run.
    session: Session,
    /// The reply of the script's last command.
    reply: Reply,
    next: Next,
    /// The script's SHA-1, or `None` for a function.
    sha: Option<Sha>,
    /// Whether it is a function whose library may keep state.
    keeps_state: bool,
    /// The first argument of the call.
    name: Vec<u8>,
    /// The slots of the keys that the caller has named.
    slots: Vec<Slot>,
    rights: ScriptRights,
    /// Whether ASKING came before the call, so that the script may use slots that are being imported.
    asks: bool,
    mode: Mode,
    /// The keys of this core that were busy when the script began.
    busy: Vec<BusyKey>,
    undo: Option<Undo>,
    /// Whether the script has all slices, and keeps its undo record in order to wait for a snapshot.
    records_for_snapshot: bool,
    /// How much the script has done, in the unit of [`STEP_WORK`].
    work: u64,
    /// How many steps have ended because their work or time was used up.
    full_steps: u32,
    was_suspended: bool,
    /// What commands before the script had told clients and other nodes.
    told: Told,
    began: Now,
}

impl Engine {
    /// Whether a script has begun and not ended.
    pub fn has_script(&self) -> bool {
        self.scripts.running.is_some()
    }

    /// Runs a command that calls a script, or resumes the suspended script.
    pub(crate) fn run_script(
        &mut self,
        session: &mut Session,
        reply: &mut Reply,
        args: Args<'_>,
        found: &Found,
        how: How,
        core: &CoreState,
    ) -> Outcome {
        let (index, row) = found.row.expect("a planned command has a row");
        let (mark, mode) = (reply.mark(), begin_command(session));
        session.last_command = index;
        let begun_at = self.stopwatch.begun();
        let begun = match self.scripts.running.is_some() {
            true => Ok(Begun::Script),
            false => {
                let mut scripting = self.scripting();
                let begun = self.begin_script(&mut scripting, (session, reply), args, row, how, core);
                self.scripts.scripting = Some(scripting);
                if self.effects.is_monitored() && !how.is_shown && !matches!(begun, Ok(Begun::NeedsAllKeys)) {
                    // MONITOR shows the call before the commands of the script.
                    self.show(session.db, session, args);
                }
                begun
            }
        };
        let is_part = std::mem::replace(&mut self.samples.in_whole, true);
        let stop = match &begun {
            Ok(Begun::Script) => self.resume_script(session, args, core.clock),
            Ok(Begun::NeedsAllKeys) => Some(ScriptStop::NeedsAllKeys),
            _ => None,
        };
        self.samples.in_whole = is_part;
        self.stopwatch.go_back(begun_at);
        if let Some(stop) = stop {
            session.spent_ns += self.stopwatch.lap();
            session.reply_mode = mode;
            return Outcome::Script(stop);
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
        Outcome::Answered
    }

    /// Shows the suspended script to SCRIPT KILL and FUNCTION STATS. `args` is the command that has called it.
    pub fn show_suspended_script(&mut self, session: &Session, args: Args<'_>) {
        self.facts.slow_script = self.scripts.running.as_ref().map(|running| SlowScript {
            name: running.sha.map_or_else(|| args.get(1).to_vec(), |sha| sha.to_hex().to_vec()),
            is_function: running.sha.is_none(),
            command: args.iter().map(<[u8]>::to_vec).collect(),
            since_ms: running.began.unix_ms(),
            has_written: running.rights.has_written,
            is_from_primary: session.stream.is_some(),
        });
    }

    /// Ends what other commands have seen of a script that was suspended on this core, BUSY included.
    pub fn forget_suspended_script(&mut self) {
        self.facts.slow_script = None;
        if self.gates.busy_script.take().is_some() {
            self.facts.node.scripts.clear_stuck(self.keyspace.setup().core);
        }
    }

    /// Has commands refused with BUSY, because a script or a function has had this core's keys for too long.
    pub fn begin_busy_replies(&mut self, is_function: bool) {
        self.gates.busy_script = Some(is_function);
    }

    /// Ends the BUSY replies for a script of another core.
    pub fn end_busy_replies(&mut self) {
        self.gates.busy_script = None;
    }

    /// Returns whether a script has emptied or exchanged databases since the last call. Blocked clients then have to look again.
    pub fn take_changed_databases(&mut self) -> bool {
        std::mem::take(&mut self.scripts.has_changed_databases)
    }

    /// Writes the result of the script that has ended. Returns whether it has succeeded.
    fn end_script(&mut self, reply: &mut Reply, session: &Session) -> bool {
        let mut running = self.scripts.running.take().expect("it has run");
        self.log.set_muted(false);
        self.keyspace.hide_changes_from_tally(false);
        if !session.in_exec {
            self.log.end_transaction();
        }
        let copied = self.commit_script(&mut running);
        let name = || name_of(running.sha, &running.name);
        match copied {
            _ if running.work >= STEP_WORK => self.scripts.reaching.note_long(&name()),
            0 if running.was_suspended => {}
            0 => self.scripts.reaching.note_short(name),
            copied => self.scripts.reaching.remember(name(), Why::LargeValues, copied),
        }
        running.reply.clear();
        if running.reply.capacity() > KEPT_REPLY {
            running.reply = Reply::default();
        }
        let mark = reply.mark();
        let mut scripting = self.scripts.lua(running.keeps_state).take().expect("it has run the script");
        self.scripts.leftovers.end(running.sha.is_none(), &scripting);
        if !self.scripts.rollback.has_trial() {
            self.scripts.leftovers.commit(&self.facts.node.scripts.leftovers);
        }
        let was_counted = scripting.write_result(reply);
        *self.scripts.lua(running.keeps_state) = Some(scripting);
        self.scripts.spare = Some(running);
        let failed = reply.is_error_at(mark);
        if failed && !was_counted {
            self.count_error(reply, mark);
        }
        !failed
    }
}

/// Returns the name under which a script is remembered: its SHA-1, or the function's name in lower case.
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
            keeps_state: false,
            name: Vec::new(),
            slots: Vec::new(),
            rights: ScriptRights::default(),
            asks: false,
            mode: Mode::AllKeys,
            busy: Vec::new(),
            undo: None,
            records_for_snapshot: false,
            work: 0,
            full_steps: 0,
            was_suspended: false,
            told: Told::default(),
            began: Now { unix_us: 0 },
        }
    }
}
