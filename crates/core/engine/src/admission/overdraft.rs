//! Which commands wait before they begin, while replies have overdrawn the buffer budget (`state::flow::budget`).
//!
//! 1. Only a command whose reply cannot wait for room is concerned: a script, a write, or a read in a transaction that writes. So is the
//!    read of a string, while replies keep many replaced strings alive.
//! 2. Such a command waits if its kind has made a long reply lately, and its keys are large enough for another one. So a blocking
//!    command on an empty key keeps its timeout, and the pop of a small job from a large queue is far smaller.

use super::{Caller, KeysAre, Request};
use crate::Engine;
use crate::long_replies::is_long_part;
use commands::{Command, Run};
use resp::{Args, Mark, Reply};
use state::clients::{RunsAt, Session};
use state::flow::budget::Overdrawn;

/// Returns the mark of a kind whose reply was far longer than its keys, as that of SORT with GET can be.
fn beyond_keys(kind: u64) -> u64 {
    !kind
}

impl Engine {
    /// Rule 1: returns whether a command may make a long reply that cannot wait for room. Reads cannot if they run `at_once`.
    fn may_overdraw(&self, row: &Command, at_once: bool) -> bool {
        row.makes_long_reply_once()
            || at_once && row.can_repeat()
            || row.shows_strings() && self.facts.node.budget.has_many_replaced()
    }

    /// Notes the kind of a command that has just run, if its reply is long. The reply begins at `mark`.
    #[inline(never)]
    pub(crate) fn note_long_reply(
        &self,
        session: &Session,
        row: &Command,
        args: Args<'_>,
        (reply, mark): (&Reply, Mark),
    ) {
        let (node, bytes) = (&self.facts.node, reply.len_since(mark));
        let is_long =
            bytes > self.reply_room.short() || session.in_exec && is_long_part(reply.len() - bytes, bytes);
        let is_sent = !session.in_script && session.stream.is_none();
        if is_long && is_sent && self.may_overdraw(row, session.in_exec && !self.reply_room.is_trying_whole())
        {
            let kind = self.kind_of(row, args);
            node.budget.long_kinds.add(kind, bytes);
            if row.reach.is_some()
                || row.can_repeat() && bytes / 2 > self.memory_of_keys(session.db, row, args)
            {
                node.budget.long_kinds.add(beyond_keys(kind), bytes);
            }
        }
    }

    /// Returns whether a request waits while replies have overdrawn their room.
    #[cold]
    pub(super) fn waits_for_room(&self, session: &Session, request: &Request<'_>) -> bool {
        let at_once = match (request.caller, &session.transaction) {
            // A reservation is a part of what has overdrawn the room, and ends only with its command.
            _ if session.reply_room > 0 || session.is_inquiry || session.stream.is_some() => return false,
            (Caller::Exec, Some(transaction)) => {
                !transaction.only_reads() || transaction.runs_at(None, false) != RunsAt::Keys
            }
            (Caller::Client, _) => false,
            _ => return false,
        };
        let longest = |kind| self.facts.node.budget.long_kinds.longest(kind);
        let suspect_kind = |row: &Command, args: Args<'_>| {
            self.may_overdraw(row, at_once).then(|| self.kind_of(row, args)).filter(|&kind| longest(kind) > 0)
        };
        let mut lately = 0_usize;
        request.for_each_command(session, |_, row, args| {
            lately = lately.saturating_add(suspect_kind(row, args).map_or(0, longest));
        });
        let goes_on = match self.gates.overdrawn {
            Overdrawn::All => self.reply_room.short(),
            _ => self.reply_room.short().max(self.facts.node.budget.balance().far_smaller()),
        };
        if lately <= goes_on {
            return false;
        }
        let mut bytes = 0_usize;
        request.for_each_command(session, |db, row, args| {
            let kind = suspect_kind(row, args);
            // All keys of a transaction count: one command may show what an earlier one makes of other keys.
            bytes = bytes.saturating_add(match (kind, row.run, request.keys) {
                (Some(kind), ..) if longest(beyond_keys(kind)) > 0 => longest(kind),
                (_, Run::Keys(_), KeysAre::Here) => self.memory_of_keys(db, row, args),
                // The gates are asked again when the keys are there.
                (_, Run::Keys(_), KeysAre::OnOtherCore | KeysAre::Locked) => 0,
                _ => kind.map_or(0, longest),
            });
        });
        bytes > goes_on
    }

    /// Returns the hash of a command's script or function, or else of its name.
    fn kind_of(&self, row: &Command, args: Args<'_>) -> u64 {
        let calls_script = matches!(row.run, Run::Script(_));
        let name = if calls_script && args.len() > 1 { args.get(1) } else { row.name.as_bytes() };
        self.keyspace.locate(name).hash
    }
}
