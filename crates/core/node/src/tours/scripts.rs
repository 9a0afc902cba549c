//! Scripts that take longer than a moment.
//!
//! ```text
//!     EVAL runs for 2 ms and has not ended --> it has this core: all others wait --> 2 ms more at the end of each turn
//!     after `busy-reply-threshold`         --> others are answered with BUSY, but for SCRIPT KILL and the like
//! ```
//!
//! 1. While a script has the core nothing else touches its keys. Shares of the node's order wait; once others are answered
//!    with BUSY, so are the commands of shares, and tours and loans are called off.
//!    Other cores then answer commands without keys with BUSY, so that health checks see it, and go on serving their keys.
//! 2. A script that names keys of several cores borrows their slots (`loans/lend.rs`). If it takes long with them, or if any script
//!    needs keys of other cores that it has not named, it begins again when all keys of the node are here (`tours/all_keys.rs`).
//! 3. A script that calls INFO or the like waits for a tour. That tour locks nothing, so it waits for nobody.
//! 4. A script that calls CLUSTER INFO, WAIT or the like waits for the control plane, whose reply waits for no core and no replica.
//! 5. Parked cores wake between two scripts. They wait for a script that holds all slices, because all commands do so anyway.

use crate::control::ControlRequest;
use crate::core::Core;
use crate::core::plan::Plan;
use crate::core::step::Holding;
use crate::ids::ConnId;
use crate::message::Message;
use crate::message::batch::{Batch, Running, Work};
use crate::message::errand::Errand;
use crate::message::tour::{Purpose, Tour};
use crate::table;
use crate::waits::locks::Holder;
use crate::waits::{Event, Queue, Wait};
use cluster::LogLevel;
use commands::{Command, Run};
use engine::{CoreState, Scope, ScriptStop};
use resp::{OwnedBatch, Protocol};
use state::clients::Session;

/// For how long a script can make parked cores wait to wake. SCRIPT KILL and other tours wait meanwhile.
const EXCUSED_MS: u64 = 2_000;

impl Core {
    /// Returns how many steps of scripts have ended before their script, and whether commands wait for a suspended script. The
    /// commands of long scripts are too few to measure the load by them.
    #[inline]
    pub fn load_of_scripts(&self) -> (u64, bool) {
        (self.engine.script_steps(), self.engine.has_script() && self.locks.is_core_awaited())
    }

    /// Returns what a script that begins or is resumed has to know about this core.
    pub(crate) fn state_for_script(&self, holding: Holding<'_>) -> CoreState {
        let is_free = self.busy.is_empty() && !self.locks.has_taken_slots() && !self.tours.has_lent_keys();
        let scope = match holding {
            Holding::Slots(_) => Scope::Loan,
            _ if is_free => Scope::Core,
            _ => Scope::NamedSlots,
        };
        let clock = self.engine.gates().busy_script.map(|_| self.engine.now());
        CoreState { scope, busy: self.busy.all(), clock }
    }

    /// A batch's next command runs a script, which has stopped before its end.
    pub(crate) fn script_has_stopped(&mut self, batch: &mut Batch, why: ScriptStop) {
        match why {
            ScriptStop::Suspended => {
                if !self.locks.exclusive() {
                    self.locks.take_core();
                }
                batch.work = Some(Box::new(Work::Script));
            }
            ScriptStop::NeedsAllKeys => self.need_all_keys(batch),
        }
    }

    /// Whether a batch's next command is a script for which it is of no use to borrow slots.
    pub(crate) fn script_needs_all_keys(&self, batch: &Batch) -> bool {
        let args = batch.commands.args(batch.next);
        let Some((_, &Command { run: Run::Script(call), .. })) = table().find(args) else { return false };
        batch.atomic || self.engine.reaches_further(call, args)
    }

    /// A batch's next command is to run when all keys of the node are here.
    pub(crate) fn need_all_keys(&mut self, batch: &mut Batch) {
        batch.transaction = Some(Box::new(Running::of_script(batch.next + 1)));
        batch.session.in_exec = true;
    }

    /// The script of a batch's next command has this core until it ends.
    pub(crate) fn keep_script(&mut self, batch: Box<Batch>) {
        let args = batch.commands.args(batch.next);
        self.engine.show_suspended_script(&batch.session, args);
        self.park(batch, Wait::In(Queue::Script));
    }

    /// Lets the script that has this core run for a while. Whether there is one.
    pub(crate) fn go_on_with_script(&mut self) -> bool {
        let Some(mut batch) = self.parked.pop(Queue::Script) else { return false };
        if let Some((command, protocol)) = self.engine.poll_question_of_script() {
            match table().find(command.args(0)).map(|(_, row)| row.run) {
                Some(Run::EveryCore(_)) => self.start_tour_of_script(command),
                _ => self.ask_control_for_script(&batch, command, protocol),
            }
        }
        self.engine.kill_script_if_asked();
        self.look_at_time_of_script();
        self.excuse_script();
        batch.work = None;
        let found = self.engine.find(batch.commands.args(batch.next));
        self.carry_out_next(&mut batch, &found, Plan::Run, Holding::Nothing);
        if batch.work.is_some() {
            self.keep_script(batch);
            return true;
        }
        // A script that is not answered begins again with all keys.
        self.departures.push_back(batch);
        self.open_after_script();
        true
    }

    /// Keeps a change of the active cores from being called off for the suspended script (rule 5).
    fn excuse_script(&mut self) {
        let now_ms = self.now().unix_ms();
        let is_young =
            self.facts().slow_script.as_ref().is_some_and(|it| now_ms.abs_diff(it.since_ms) < EXCUSED_MS);
        if is_young && self.homes.are_all_at(self.id) && self.engine.gates().busy_script.is_none() {
            self.coordinator.iter_mut().for_each(|coordinator| coordinator.renew_patience(now_ms));
        }
    }

    /// Lets other commands run, after the suspended script has ended or was rolled back.
    fn open_after_script(&mut self) {
        self.engine.forget_suspended_script();
        // Otherwise the core was taken for a transaction around the script.
        if self.locks.has_core(Holder::Script) {
            self.reopen_here();
        }
        if self.cores == 1 {
            // A tour that has waited comes before the next script, as it does where there are several cores.
            self.catch_up(0);
        }
        self.run_ready();
    }

    /// Sends a command of a batch's script to the control plane. The reply comes under the name of an errand.
    fn ask_control_for_script(&mut self, batch: &Batch, command: OwnedBatch, protocol: Protocol) {
        let session = Session { protocol, transaction: None, in_exec: true, ..batch.session.clone() };
        let conn = ConnId::of_errand(0);
        let routing = self.engine.facts().routing.clone();
        self.outbox.tell(Box::new(ControlRequest {
            core: self.id,
            conn,
            session,
            command,
            routing,
            highest: batch.highest,
        }));
    }

    fn start_tour_of_script(&mut self, commands: OwnedBatch) {
        let mut batch = Errand { commands, ..Errand::default() }.into_batch(self.id);
        let mut running = Running::of_errand(1);
        running.has_all_keys = true;
        batch.transaction = Some(Box::new(running));
        let tour = Tour::new(self.names.draw(), Purpose::Script, self.homes.all_cores(), false, batch);
        self.send_tour(0, tour);
    }

    /// Returns for how long the suspended script has run, if that is beyond `busy-reply-threshold`. A threshold of 0 is never reached.
    fn overdue_script_ms(&self) -> Option<u64> {
        let ms =
            self.engine.now().unix_ms().saturating_sub(self.engine.facts().slow_script.as_ref()?.since_ms);
        (1..=ms).contains(&self.engine.config().busy_reply_threshold()).then_some(ms)
    }

    /// Begins to answer other clients with BUSY once the script is overdue.
    fn look_at_time_of_script(&mut self) {
        let ms = self.overdue_script_ms().filter(|_| self.engine.gates().busy_script.is_none());
        let (Some(ms), Some(script)) = (ms, &self.engine.facts().slow_script) else { return };
        let (kill, name) = (if script.is_function { "FUNCTION KILL" } else { "SCRIPT KILL" }, &script.name);
        let text = format!(
            "Slow script detected: still in execution after {ms} milliseconds. You can try killing the script using the \
             {kill} command. Script name is: {}.",
            String::from_utf8_lossy(name)
        );
        let is_function = script.is_function;
        self.outbox.log(LogLevel::Warning, text);
        self.engine.facts().node.scripts.set_stuck(self.id, is_function);
        if self.engine.has_borrowed_keys() {
            for core in slot::ones(self.homes.holders() & !(1 << self.id)) {
                self.outbox.send(core, Message::SlowScript(is_function));
            }
        }
        self.refuse_because_of_script(is_function);
    }

    /// The script that has the keys of this core, too, takes long.
    pub(crate) fn hears_of_slow_script(&mut self, is_function: bool) {
        if self.tours.has_lent_keys() {
            self.refuse_because_of_script(is_function);
        }
    }

    /// Ends the refusals for a script that has the keys of this core, and has ended. Its caller may have the reply before the keys
    /// are back, and commands wait for these.
    #[inline]
    pub(crate) fn review_slow_script(&mut self) {
        if self.engine.gates().busy_script.is_some()
            && self.tours.has_lent_keys()
            && self.engine.facts().node.scripts.stuck().is_none()
        {
            self.engine.end_busy_replies();
        }
    }

    /// Commands are answered with BUSY from here on, also those that wait.
    fn refuse_because_of_script(&mut self, is_function: bool) {
        self.engine.begin_busy_replies(is_function);
        self.wake(Event::ScriptIsStuck);
        self.run_ready();
    }

    /// Writes to the log what scripts have said.
    pub(crate) fn log_of_scripts(&mut self) {
        for (level, text) in self.engine.take_script_lines() {
            let level = match level {
                script::LogLevel::Debug => LogLevel::Debug,
                script::LogLevel::Verbose => LogLevel::Verbose,
                script::LogLevel::Notice => LogLevel::Notice,
                script::LogLevel::Warning => LogLevel::Warning,
            };
            self.outbox.log(level, String::from_utf8_lossy(&text).into_owned());
        }
    }
}
