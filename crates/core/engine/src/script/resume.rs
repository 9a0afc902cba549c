//! One step of a script: resumes Lua again and again, and answers what the script asks for.

use super::call::{Stop, permission};
use super::{MOST_LINES, Mode, ScriptStop, Why};
use crate::Engine;
use commands::{Gathered, Now};
use resp::{Args, OwnedBatch, Protocol, Reply};
use script::{Answer, Scripting, Wish};
use state::clients::Session;

/// The work of one step. A command counts as 1, and takes about a microsecond.
pub(super) const STEP_WORK: u64 = 2_000;
/// The time after which a step ends whatever its work is. One command or instruction may take very long.
const STEP_NS: u64 = 10_000_000;
/// A script is long when it has used up so many steps. A thread that loses its processor uses up one, however long it waits.
const LONG_STEPS: u32 = 4;
/// The work that Lua does between two of its pauses.
const PAUSE_WORK: u64 = 100;

/// What the script gets when it is resumed.
#[derive(Debug)]
pub(super) enum Next {
    Go,
    Reply,
    Refused(Vec<u8>),
    Permission(Option<bool>),
    Clock,
    Sequence(u64),
    /// The script waits for a tour or the control plane to answer this command. The flag says whether the core has asked.
    Gathering(OwnedBatch, bool),
    /// The reply of this command, from what its tour has gathered.
    Gathered(OwnedBatch, Box<Gathered>),
    /// This reply of the control plane to this command.
    Told(OwnedBatch, Box<Reply>),
}

impl Engine {
    /// Whether a script is suspended that has run for about eight milliseconds or more, and leaves the keys of other cores to them.
    pub fn has_long_script(&self) -> bool {
        let running = self.scripts.running.as_ref();
        running.is_some_and(|running| running.full_steps >= LONG_STEPS && running.mode != Mode::AllKeys)
    }

    /// Returns how many steps of all scripts have used up their work or time.
    #[inline]
    pub fn script_steps(&self) -> u64 {
        self.scripts.full_steps
    }

    /// Whether the script waits for a tour or for the control plane. It cannot be killed meanwhile.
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

    /// Gives the script the reply of the control plane.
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

    /// Kills the suspended script if a client has asked for that. The script's next step writes the error.
    pub fn kill_script_if_asked(&mut self) {
        if self.script_waits() || !std::mem::take(&mut self.facts.kills_script) {
            return;
        }
        let Some(running) = &mut self.scripts.running else { return };
        running.next = Next::Go;
        let keeps_state = running.keeps_state;
        end_at_once(self.scripts.lua(keeps_state).as_mut().expect("it runs the script"));
    }

    /// Runs one step of the script that the client's command `call` has begun. Returns why it has stopped, unless it has ended.
    pub(super) fn resume_script(
        &mut self,
        client: &Session,
        call: Args<'_>,
        clock: Option<Now>,
    ) -> Option<ScriptStop> {
        let mut running = self.scripts.running.take().expect("it has begun");
        let mut lua = self.scripts.lua(running.keeps_state).take().expect("it has begun the script");
        let scripting = &mut *lua;
        let runs_to_end = running.mode == Mode::Confined { may_be_suspended: false };
        let now = std::mem::replace(&mut self.now, running.began);
        let (until, begun) = (running.work + STEP_WORK, self.stopwatch.begun());
        let mut stop = loop {
            if !scripting.is_running() {
                break None;
            }
            let answer = match &mut running.next {
                Next::Gathering(..) => break Some(ScriptStop::Suspended),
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
                Next::Clock => Answer::Clock(self.stopwatch.age().as_secs_f64()),
                Next::Sequence(state) => Answer::Sequence(*state),
                Next::Reply => Answer::Reply(&running.reply),
                Next::Refused(text) => Answer::Refused(text),
                Next::Permission(permission) => Answer::Permission(*permission),
            };
            let wish = scripting.resume(answer);
            running.next = match wish {
                Wish::Ended => break None,
                Wish::Pause => {
                    running.work += PAUSE_WORK;
                    self.stopwatch.begin();
                    Next::Go
                }
                Wish::Clock => {
                    running.work += 1;
                    Next::Clock
                }
                Wish::Log { level, text } => {
                    self.scripts.leftovers.lines.push((level, text.to_vec()));
                    Next::Go
                }
                Wish::Sequence => {
                    let taken = self.scripts.leftovers.take_sequence(&self.facts.node.scripts.leftovers);
                    taken.map_or(Next::Go, Next::Sequence)
                }
                Wish::Replicate(replicate) => {
                    // The AOF and the replicas get one stream.
                    let is_possible = replicate.to_file == replicate.to_replicas || !self.config.appendonly();
                    if is_possible {
                        self.log.set_muted(!replicate.to_replicas);
                    }
                    Next::Permission(Some(is_possible))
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
                    match self.call_from_script(&mut running, (client, call), args, protocol, clock) {
                        Ok(()) => Next::Reply,
                        Err(Stop::Refused(text)) => Next::Refused(text),
                        Err(Stop::Gathers) => {
                            // The script's own INFO shows its changes.
                            self.keyspace.hide_changes_from_tally(false);
                            let mut command = OwnedBatch::new();
                            command.push(args);
                            Next::Gathering(command, false)
                        }
                        Err(Stop::AwaitsSnapshot) => {
                            self.roll_script_back(scripting, &mut running);
                            break Some(ScriptStop::NeedsAllKeys);
                        }
                        Err(Stop::NeedsAllKeys(why)) => {
                            self.begin_again_with_all_keys(scripting, &mut running, why);
                            break Some(ScriptStop::NeedsAllKeys);
                        }
                    }
                }
            };
            let is_used_up = running.work >= until || self.stopwatch.read_since(begun) >= STEP_NS;
            if !runs_to_end && (is_used_up || self.scripts.leftovers.lines.len() >= MOST_LINES) {
                running.full_steps = running.full_steps.saturating_add(is_used_up.into());
                self.scripts.full_steps += u64::from(is_used_up);
                break Some(ScriptStop::Suspended);
            }
        };
        if running.mode.has_only_one_step() && matches!(stop, Some(ScriptStop::Suspended)) {
            self.begin_again_with_all_keys(scripting, &mut running, Why::TakesLong);
            stop = Some(ScriptStop::NeedsAllKeys);
        }
        *self.scripts.lua(running.keeps_state) = Some(lua);
        self.now = now;
        running.was_suspended |= stop.is_some();
        match stop {
            Some(ScriptStop::NeedsAllKeys) => self.scripts.spare = Some(running),
            _ => self.scripts.running = Some(running),
        }
        stop
    }
}

/// Ends the script that runs. Where it catches the error, it fails again at its next instruction.
pub(super) fn end_at_once(scripting: &mut Scripting) {
    while !matches!(scripting.resume(Answer::Kill), Wish::Ended) {}
}
