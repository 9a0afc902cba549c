//! EXEC: runs the commands of a transaction in one go.
//!
//! All slots that its commands need are here, and so are those of the watched keys.
//!
//! A script may find that it needs keys of other cores. So a transaction with scripts is *tried*, if it names one slot and all its
//! commands can be undone. If the trial fails, EXEC is planned again, and gets all keys of the node.

use super::{CoreState, Engine, Found, How, KeysAre, Outcome, Request, Shut, after_command, begin_command};
use commands::Queued;
use commands::{Later, Run};
use resp::{Args, Reply};
use slot::Slot;
use state::clients::{ReplyMode, Session, Transaction};
use state::error::CommandError;

/// Bytes of MULTI as clients send it.
const MULTI: usize = 15;

impl Engine {
    /// Runs the transaction of a session, which has one. Nothing runs if a watched key has changed.
    pub(crate) fn run_transaction(
        &mut self,
        session: &mut Session,
        reply: &mut Reply,
        args: Args<'_>,
        exec: &Found,
        how: How,
        core: &CoreState,
    ) -> Outcome {
        let (index, row) = exec.row.expect("a planned command has a row");
        let begun = self.stopwatch.begun();
        let (mark, mode) = (reply.mark(), begin_command(session));
        let (transaction, watched) = session.end_transaction();
        let mut transaction = transaction.expect("EXEC without MULTI is refused");
        let now_ms = self.now.unix_ms();
        // CLIENT REPLY SKIP holds for EXEC as a whole, not for its first command.
        let is_skipped = session.reply_mode == ReplyMode::Skip;
        if is_skipped {
            session.reply_mode = ReplyMode::Off;
        }
        let (mut slot, flags) = (None, (session.asking, session.caching));
        if watched.as_ref().is_some_and(|watched| watched.have_changed(&self.keyspace, now_ms)) {
            reply.null_array();
        } else {
            let is_trial = transaction.may_be_tried(watched.as_deref());
            // Monitors would see the commands twice.
            let may_repeat =
                self.reply_room.is_bounded() && how.may_wait_for_room && !self.effects.is_monitored();
            if may_repeat && transaction.only_reads() {
                self.begin_whole_reply(session, reply, how);
            }
            reply.array(transaction.len());
            let is_hopeless = is_trial && self.has_reaching_script(&transaction, session.db);
            let has_run = !is_hopeless
                && self.run_queued(session, reply, (&transaction, is_trial), index, &mut slot, core);
            let again = match self.end_whole_reply(session, (reply, mark)) {
                Some(Ok(bytes)) => Some(Outcome::Later(Box::new(Later::Room(bytes)))),
                Some(Err(error)) => {
                    self.write_error(reply, &CommandError::exec_refused(&error));
                    None
                }
                None if has_run => None,
                None => {
                    transaction.give_up_trying();
                    Some(Outcome::PlanAgain)
                }
            };
            session.shown_keys = None;
            if let Some(outcome) = again {
                reply.truncate(mark);
                (session.transaction, session.watched) = (Some(transaction), watched);
                (session.reply_mode, (session.asking, session.caching)) = (mode, flags);
                return outcome;
            }
        }
        if is_skipped && session.reply_mode == ReplyMode::Off {
            session.reply_mode = ReplyMode::Skip;
        }
        session.last_command = index;
        self.stopwatch.go_back(begun);
        self.count(session, args, (index, row), true);
        if let Some(slot) = slot.filter(|_| self.settings.counts_slots) {
            let queued = (0..transaction.len()).map(|at| transaction.args(at).sent_len());
            let input = MULTI + args.sent_len() + queued.sum::<usize>();
            self.count_whole_for_slot(session, slot, input, reply.len_since(mark));
        }
        after_command(session, reply, mark, mode, row);
        let is_of_replica = self.facts.role().follows() && !self.gates.read_only && session.stream.is_none();
        self.last_transaction = is_of_replica.then_some(transaction);
        Outcome::Answered
    }

    fn has_reaching_script(&self, transaction: &Transaction, db: u16) -> bool {
        let mut reaches = false;
        transaction.for_each(db, |_, row, args| {
            reaches |= matches!(row.run, Run::Script(call) if self.reaches_further(call, args));
        });
        reaches
    }

    /// Runs the commands of a transaction, and notes the first `slot`. Returns `false` if it was a trial that has been undone.
    fn run_queued(
        &mut self,
        session: &mut Session,
        reply: &mut Reply,
        (transaction, is_trial): (&Transaction, bool),
        exec: u16,
        slot: &mut Option<Slot>,
        core: &CoreState,
    ) -> bool {
        (session.in_exec, self.samples.in_whole) = (true, true);
        let (pops_before, mut has_other_write) = (session.pops.len(), false);
        session.keeps_pops_in_exec = true;
        self.log.begin_transaction();
        if is_trial {
            self.begin_trial();
        }
        let lasts = (0..transaction.len()).all(|at| {
            let args = transaction.args(at);
            let found = self.find(args);
            *slot = slot.or(found.slot());
            // ACL LOG shows the client at EXEC, whichever command has run before.
            session.last_command = exec;
            let queued = found.row.expect("it was queued");
            let request = Request::of_client(queued, args, found.slot(), KeysAre::Here);
            // The client may have lost a right since it queued the command.
            if let Err(Shut::Refused(error)) = self.admit(session, request) {
                self.refuse(session, reply, found.row, &error);
                return true;
            }
            let how = How { at_once: true, ..How::default() };
            let (mark, before) = (reply.mark(), reply.held());
            let (pops, changes) = (session.pops.len(), self.facts.totals.dirty);
            let has_run = (!is_trial || self.keep_for_trial(session, queued.1, args))
                && self.dispatch(session, reply, args, &found, how, core).is_answered();
            has_other_write |= self.facts.totals.dirty != changes && session.pops.len() == pops;
            if self.has_overrun(session, (reply, before), args) {
                reply.truncate(mark);
            }
            has_run
        });
        assert!(lasts || is_trial, "nothing waits in a transaction");
        if is_trial {
            self.end_trial(lasts);
        }
        self.log.end_transaction();
        session.keeps_pops_in_exec = false;
        if has_other_write || !lasts {
            // A put-back would undo a part of the transaction.
            session.pops.truncate(pops_before);
        }
        (session.in_exec, self.samples.in_whole) = (false, false);
        lasts
    }
}
