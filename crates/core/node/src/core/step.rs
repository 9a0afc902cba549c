//! One command on this core: it is planned, and [`Core::carry_out`] does what the plan says.
//!
//! ```text
//!     a connection's input (`input.rs`) --.                            .--> answered
//!     a share of the order (`order`) ------+--> plan --> carry_out ---+---> ran, and waits or takes steps
//!     a batch: `Core::step` --------------'                            '--> a detour: the caller takes it
//! ```

use super::Core;
use crate::core::plan::{Detour, Plan, Planner};
use crate::large_values::prepare::Locked;
use crate::message::batch::{Batch, Work};
use crate::table;
use commands::Queued;
use commands::{Command, Later, Run};
use engine::{Found, How, Input, KeysAre, Outcome, Request, after_command, begin_command};
use resp::{Args, Reply};
use slot::Slot;
use state::clients::{Session, Transaction};
use state::error::CommandError;

/// Bytes of a transaction beyond which nothing more is queued, whatever `client-query-buffer-limit` says.
const MOST_QUEUED: usize = 512 << 20;
/// The reply of a write has data, and is no mere status or count, if it is longer than this.
const NO_DATA: usize = 64;

/// What has become of a batch's next command.
#[derive(Debug)]
pub(crate) enum Step {
    /// The command is answered, with its result or an error.
    Answered,
    /// The command has run without an answer: it waits for a key, takes steps, or runs a long script.
    Unanswered,
    /// The command has not run.
    Detour(Detour),
}

/// What is locked for the commands of a batch.
#[derive(Clone, Copy)]
pub(crate) enum Holding<'a> {
    /// Nothing.
    Nothing,
    /// The slots of a loan, with their homes.
    Slots(&'a [(u8, Slot)]),
    /// All keys of the node.
    AllKeys,
}

impl Core {
    /// Plans a command for which nothing is locked. `is_calm` is what [`Core::is_calm`] says, or false.
    #[inline(always)]
    pub(crate) fn plan(&mut self, session: &Session, args: Args<'_>, found: &Found, is_calm: bool) -> Plan {
        match found.row {
            // Most commands need no look at locks.
            Some((index, row))
                if is_calm && session.transaction.is_none() && self.runs_here(row, args, found) =>
            {
                debug_assert!(self.is_calm());
                let request = Request::of_client((index, row), args, found.slot(), KeysAre::Here);
                Plan::Run.if_admitted(&self.engine, session, request)
            }
            _ => self.plan_slowly(session, args, found),
        }
    }

    #[inline(never)]
    fn plan_slowly(&mut self, session: &Session, args: Args<'_>, found: &Found) -> Plan {
        let plan = self.look_closely(session, args, found);
        match (found.row, &plan) {
            // A value that the command would change and that the snapshot lacks is written first. If it is huge, the
            // command waits.
            (Some((_, row)), Plan::Run | Plan::Detour(Detour::Reach))
                if self.engine.snapshots.is_open()
                    && self.preparation().prepare_request(session, row, args, Locked::Nothing) =>
            {
                self.look_closely(session, args, found)
            }
            _ => plan,
        }
    }

    /// Whether nothing is locked, busy or still to be written: that is how most commands find a core. While one connection's
    /// commands run here, only a client served by [`Core::wake_waiters`] can change it.
    pub(crate) fn is_calm(&self) -> bool {
        self.locks.are_free()
            && !self.parking.is_changing()
            && self.busy.is_calm()
            && !self.engine.snapshots.is_open()
    }

    /// Whether a command plainly needs no other core.
    #[inline(always)]
    fn runs_here(&self, row: &Command, args: Args<'_>, found: &Found) -> bool {
        match (row.run, found.slot()) {
            (Run::Here(_), _) => true,
            (Run::Keys(_) | Run::Script(_), Some(slot)) => {
                self.homes.are_all_at(self.id)
                    || row.reach.is_none()
                        && row.is_single_key(args)
                        && self.homes.of(slot) == self.id
                        && row.further.is_none()
            }
            _ => false,
        }
    }

    /// Plans a command for which nothing is locked, and changes nothing.
    pub(crate) fn look_closely(&self, session: &Session, args: Args<'_>, found: &Found) -> Plan {
        plan_with(&self.planner(false), session, args, found)
    }

    /// Plans a command for which all keys of the node are here.
    pub(crate) fn plan_with_all_keys(&self, session: &Session, args: Args<'_>, found: &Found) -> Plan {
        plan_with(&Planner { has_all_keys: true, ..self.planner(true) }, session, args, found)
    }

    pub(crate) fn planner(&self, all_held: bool) -> Planner<'_> {
        let Core { engine, homes, locks, busy, .. } = self;
        Planner {
            engine,
            homes,
            locks,
            busy,
            all_held,
            has_all_keys: false,
            claimed: self.blocked.served_slot(),
            slices_move: self.parking.is_changing(),
        }
    }

    /// Does what the plan for a command says, as far as that can be done here and now. Returns the detour of a command
    /// that has not run.
    #[inline(always)]
    pub(crate) fn carry_out(
        &mut self,
        plan: Plan,
        (session, reply): (&mut Session, &mut Reply),
        args: Args<'_>,
        found: &Found,
        how: How,
    ) -> Result<Outcome, Detour> {
        if !matches!(plan, Plan::Run) {
            self.engine.measure_unread();
        }
        match plan {
            Plan::Run => return Ok(self.execute(session, reply, args, found, how)),
            Plan::Queue => self.queue(session, reply, args, found),
            Plan::Refuse(error) => self.engine.refuse(session, reply, found.row, &error),
            Plan::HangUp => {
                reply.clear();
                session.close = true;
            }
            Plan::Detour(detour) => return Err(detour),
        }
        Ok(Outcome::Answered)
    }

    /// Plans the next command of a batch, and carries the plan out.
    pub(crate) fn step(&mut self, batch: &mut Batch, holding: Holding<'_>) -> Step {
        let Batch { origin, commands, session, next, found, reach, .. } = &mut *batch;
        let args = commands.args(*next);
        let found = found.take().filter(|_| *next == 0).unwrap_or_else(|| self.engine.find(args));
        let plan = match holding {
            Holding::Nothing => self.plan(session, args, &found, self.is_calm()),
            Holding::Slots(_) => plan_with(&self.planner(true), session, args, &found),
            Holding::AllKeys => self.plan_with_all_keys(session, args, &found),
        };
        let is_of_origin = found.row.is_some_and(|(_, row)| matches!(row.run, Run::Origin(_)));
        let plan = match plan {
            Plan::Detour(Detour::Home) if is_of_origin && *origin == self.id => Plan::Run,
            Plan::Detour(Detour::Reach) => {
                let has_all = match holding {
                    Holding::Nothing => {
                        reach.is_none() && self.reaches_all(session, args, &found, &[], reach)
                    }
                    Holding::Slots(held) => self.reaches_all(session, args, &found, held, reach),
                    Holding::AllKeys => true,
                };
                match has_all {
                    true => Plan::Run,
                    false => Plan::Detour(Detour::Lock),
                }
            }
            plan => plan,
        };
        if matches!(plan, Plan::Detour(Detour::AllKeys)) {
            self.need_all_keys(batch);
        }
        self.carry_out_next(batch, &found, plan, holding)
    }

    /// Runs a command for which nothing is locked. The caller has begun the stopwatch, or another command has just ended.
    pub(crate) fn execute(
        &mut self,
        session: &mut Session,
        reply: &mut Reply,
        args: Args<'_>,
        found: &Found,
        how: How,
    ) -> Outcome {
        if needs_core_state(session, found) {
            let input = Input::Script(self.state_for_script(Holding::Nothing));
            return self.execute_with(session, reply, args, found, how, input);
        }
        self.execute_with(session, reply, args, found, how, Input::None)
    }

    /// Runs a command, and serves the clients that have waited for what it changed.
    #[inline(always)]
    fn execute_with(
        &mut self,
        session: &mut Session,
        reply: &mut Reply,
        args: Args<'_>,
        found: &Found,
        how: How,
        input: Input,
    ) -> Outcome {
        let is_script = matches!(input, Input::Script(_));
        let (changes, before, used) = (self.changes(), reply.len(), self.engine.keyspace.used_memory());
        let outcome = self.engine.run(session, reply, args, found, how, input);
        if self.changes() != changes && (reply.len() > before + NO_DATA || session.in_exec) {
            let freed = (used - self.engine.keyspace.used_memory()).max(0) as usize;
            (session.has_popped, session.freed) = (true, session.freed.saturating_add(freed));
        }
        if is_script {
            self.log_of_scripts();
        }
        // A command without an answer has news, too. One that waits may have missed its key or made a consumer, and a script
        // that begins again elsewhere has told caches of changes that were undone.
        self.pass_on(session.id);
        if !outcome.is_answered() {
            return outcome;
        }
        if self.roles.takes_own_keys && session.stream.is_none() {
            self.roles.own_keys.note(
                session.db,
                found,
                args,
                &mut self.engine,
                &self.homes,
                &mut self.outbox,
            );
        }
        let has_changed_databases = is_script && self.engine.take_changed_databases();
        if has_changed_databases {
            self.waiters.follow_replacements(self.engine.keyspace.replacements());
        }
        // A blocked reader of a replica must not see half of a transaction. It is served when the errand has run.
        let is_midway = || how.at_once && session.stream.is_some();
        if has_changed_databases || self.engine.keyspace.has_touched() && !is_midway() {
            self.wake_waiters();
        }
        outcome
    }

    /// Keeps a command for the transaction's EXEC.
    fn queue(&mut self, session: &mut Session, reply: &mut Reply, args: Args<'_>, found: &Found) {
        let (_, row) = found.row.expect("a planned command has a row");
        let transaction = session.transaction.as_mut().expect("it is in one");
        if transaction.memory() > self.engine.settings().limits.max_query.min(MOST_QUEUED) {
            **transaction = Transaction::default();
            return self.engine.refuse(session, reply, found.row, &CommandError::transaction_too_long());
        }
        let (mark, mode) = (reply.mark(), begin_command(session));
        let transaction = session.transaction.as_mut().expect("just seen");
        transaction.push(row, args, found.slot(), self.engine.calls_confined(row, args));
        transaction.publishes |=
            self.cores > 1 && self.publishers.may_publish(row, args, &self.engine.facts().node);
        reply.simple("QUEUED");
        after_command(session, reply, mark, mode, row);
    }

    /// Carries out a plan for the next command of a batch. If the command is answered, the one behind it is next. If it has run
    /// without an answer, the batch knows why.
    pub(crate) fn carry_out_next(
        &mut self,
        batch: &mut Batch,
        found: &Found,
        plan: Plan,
        holding: Holding<'_>,
    ) -> Step {
        let Batch { commands, session, reply, next, .. } = &mut *batch;
        let result = match plan {
            Plan::Run => Ok(self.run_next(batch, found, holding)),
            plan => self.carry_out(plan, (session, reply), commands.args(*next), found, How::default()),
        };
        result.map_or_else(Step::Detour, |outcome| self.note_outcome(batch, outcome))
    }

    /// Runs the next command of a batch, with the result of its earlier steps and at the time of its transaction.
    fn run_next(&mut self, batch: &mut Batch, found: &Found, holding: Holding<'_>) -> Outcome {
        let at_once = batch.atomic || batch.session.in_exec;
        let may_wait_for_room = batch.may_defer();
        let mut how = How { at_once, is_shown: batch.wait.is_some(), may_wait_for_room, ..How::default() };
        let mut input = match needs_core_state(&batch.session, found) {
            true => Input::Script(self.state_for_script(holding)),
            false => match &batch.session.puts_back {
                Some(pops) => Input::PutBack(Box::new(pops[batch.next])),
                None => Input::None,
            },
        };
        match batch.work.take().map(|work| *work) {
            Some(Work::Restored(restored)) => input = Input::Restored(Box::new(restored)),
            Some(Work::AtOnce) => how.at_once = true,
            Some(work) => unreachable!("its command {work:?}: it does not run"),
            None => {}
        }
        let now = self.engine.now();
        if let Some(running) = batch.transaction.as_mut().filter(|running| running.has_all_keys) {
            self.engine.set_now(*running.now.get_or_insert(now));
        }
        self.engine.begin_measuring();
        self.engine.totals_mut().commands_from_cores += u64::from(batch.origin != self.id);
        let Batch { commands, session, reply, next, .. } = batch;
        let outcome = self.execute_with(session, reply, commands.args(*next), found, how, input);
        self.engine.set_now(now);
        outcome
    }

    /// Answers the next command of a batch with an error, without running it.
    pub(crate) fn refuse_next(&mut self, batch: &mut Batch, error: CommandError) {
        let found = self.engine.find(batch.commands.args(batch.next));
        self.carry_out_next(batch, &found, Plan::Refuse(error), Holding::Nothing);
    }

    /// The batch's next command has been answered: it waits no more, and the one behind it is next.
    fn command_ended(&mut self, batch: &mut Batch) {
        batch.pass_command();
        // A command that was refused after its last step has left its work.
        (batch.reach, batch.work) = (None, None);
        if let Some(wait) = batch.wait.take() {
            self.tickets().leave_queues(batch.conn, &wait);
        }
        self.flow.count_batch(batch, &mut self.engine);
    }

    /// Notes in a batch what has become of its next command, which has just run.
    pub(crate) fn note_outcome(&mut self, batch: &mut Batch, outcome: Outcome) -> Step {
        match outcome {
            Outcome::Answered => {
                self.command_ended(batch);
                return Step::Answered;
            }
            Outcome::Later(later) => match *later {
                Later::Key(wait) => self.tickets().take_tickets(batch, wait),
                Later::Steps(steps) => batch.work = Some(Box::new(Work::Begin(steps))),
                Later::Room(bytes) => batch.flow.defers = Some(bytes),
            },
            Outcome::Script(why) => self.script_has_stopped(batch, why),
            Outcome::PlanAgain => {}
        }
        Step::Unanswered
    }

    /// Answers a batch's next command in place of its handler; `write` says whether it has succeeded.
    pub(crate) fn answer(&mut self, batch: &mut Batch, write: impl FnOnce(&mut Core, &mut Reply) -> bool) {
        let Batch { commands, session, reply, next, .. } = batch;
        let (index, row) = table().find(commands.args(*next)).expect("it was planned");
        self.engine.begin_measuring();
        if self.engine.effects().is_monitored() && commands::monitor::is_shown(row) {
            self.engine.show(session.db, session, commands.args(*next));
        }
        let (mark, mode) = (reply.mark(), begin_command(session));
        let succeeded = write(self, reply);
        if succeeded {
            self.engine.note_any_shown(session, row);
        }
        self.engine.count(session, commands.args(*next), (index, row), succeeded);
        self.engine.look_at_sizes(session, row, commands.args(*next), (reply, mark));
        self.engine.count_answer_for_slot(commands.args(*next), reply, mark);
        self.pass_on(session.id);
        after_command(session, reply, mark, mode, row);
        batch.pass_command();
    }
}

fn plan_with(planner: &Planner<'_>, session: &Session, args: Args<'_>, found: &Found) -> Plan {
    match found.row {
        None if is_http(args.get(0)) => Plan::HangUp,
        None => Plan::Refuse(table().why_not(args)),
        Some(row) => planner.plan(row, session, args, found.slot()),
    }
}

/// Whether a command calls a script, or is the EXEC of a transaction that is tried.
#[inline(always)]
fn needs_core_state(session: &Session, found: &Found) -> bool {
    found.row.is_some_and(|(_, row)| match row.run {
        Run::Transaction(_) => session.transaction.as_ref().is_some_and(|queued| queued.may_be_tried(None)),
        run => matches!(run, Run::Script(_)),
    })
}

/// The first words of a request that a browser was tricked into (cross-protocol scripting).
#[cold]
fn is_http(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(b"post") || name.eq_ignore_ascii_case(b"host:")
}
