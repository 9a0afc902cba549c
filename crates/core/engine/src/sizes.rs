//! How large commands and their replies are, for COMMANDLOG and for the gate `overdrawn`.
//!
//! Nothing is measured while both the buffer that has a command and the buffer that has its reply are below the thresholds. That
//! is one comparison for each command. The commands of a share are measured by the core of their connection, which alone knows
//! the client and has all parts of a reply.

use super::Engine;
use super::long_replies::is_of_share;
use commands::Command;
use commands::table::Flags;
use resp::{Args, Mark, Reply};
use state::clients::{ReplyMode, Session};
use state::statistics::command_log::LogKind;

impl Engine {
    /// Keeps a command that has just run if it is large, or its reply is. The reply begins at `mark`.
    #[inline]
    pub fn look_at_sizes(
        &self,
        session: &Session,
        row: &Command,
        args: Args<'_>,
        (reply, mark): (&Reply, Mark),
    ) {
        if args.sent_len_bound().max(reply.len()) >= self.settings.large_from {
            self.measure(session, row, args, (reply, mark));
        }
        if self.reply_room.is_bounded() && reply.len() > self.reply_room.short() {
            self.note_long_reply(session, row, args, (reply, mark));
        }
    }

    #[cold]
    #[inline(never)]
    fn measure(&self, session: &Session, row: &Command, args: Args<'_>, (reply, mark): (&Reply, Mark)) {
        if is_of_share(session) || row.flags.has(Flags::SKIP_SLOWLOG) || self.facts.replication.loading {
            return;
        }
        // A command that a script calls has not come over the network.
        let request = if session.in_script { 0 } else { args.sent_len() };
        let is_sent = session.stream.is_none() && session.reply_mode == ReplyMode::On;
        self.note_sizes(session, args, request, if is_sent { reply.len_since(mark) } else { 0 });
    }

    /// Keeps a command in the logs whose thresholds the bytes of its request and of its reply reach.
    pub fn note_sizes(&self, session: &Session, args: Args<'_>, request: usize, reply: usize) {
        for size in [(LogKind::LargeRequest, request as u64), (LogKind::LargeReply, reply as u64)] {
            self.facts.node.command_logs.note(size, session, args, &self.config, self.now.unix_ms());
        }
    }
}
