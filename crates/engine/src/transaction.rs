//! EXEC: runs the commands of a transaction in one go.
//!
//! All slots that its commands need are here, and so are those of the watched keys.

use super::{after_command, begin_command, Engine, Found, How, KeysAre, Request, Shut};
use commands::{ReplyMode, Session};
use resp::{Args, Reply};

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
    ) {
        let (index, row) = exec.row.expect("a planned command has a row");
        let begun = self.stopwatch.begun();
        let (mark, mode) = (reply.mark(), begin_command(session));
        let (transaction, watched) = session.end_transaction();
        let transaction = transaction.expect("EXEC without MULTI is refused");
        let now_ms = self.now.unix_ms();
        // CLIENT REPLY SKIP holds for EXEC as a whole, not for its first command.
        let is_skipped = session.reply_mode == ReplyMode::Skip;
        if is_skipped {
            session.reply_mode = ReplyMode::Off;
        }
        let mut slot = None;
        if watched.is_some_and(|watched| watched.have_changed(&self.keyspace, now_ms)) {
            reply.null_array();
        } else {
            reply.array(transaction.len());
            session.in_exec = true;
            self.samples.in_whole = true;
            self.log.begin_transaction();
            for at in 0..transaction.len() {
                let args = transaction.args(at);
                let found = self.find(args);
                slot = slot.or(found.slot());
                // ACL LOG shows the client at EXEC, whichever command has run before.
                session.last_command = index;
                let queued = found.row.expect("it was queued");
                let request = Request::of_client(queued, args, found.slot(), KeysAre::Here);
                // The client may have lost a right since it queued the command.
                if let Err(Shut::Refused(error)) = self.admit(session, request) {
                    self.refuse(session, reply, found.row, &error);
                    continue;
                }
                let is_answered =
                    self.run(session, reply, args, &found, How { at_once: true, ..How::default() });
                debug_assert!(is_answered, "nothing waits in a transaction");
            }
            self.log.end_transaction();
            session.in_exec = false;
            self.samples.in_whole = false;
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
        self.last_transaction = Some(transaction);
    }
}
