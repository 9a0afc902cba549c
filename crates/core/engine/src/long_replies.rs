//! Keeps the replies of reads within the room that `maxmemory` and `client-output-buffer-limit` leave, while they are made.
//!
//! ```text
//!     a read --its reply fits the first try--> answered
//!            --it is cut, and measured--+--> above the client's limit: the client is closed
//!                                       +--> far longer than its values, and than all room: an error
//!                                       '--> it waits until so many bytes are reserved, and runs again
//! ```
//!
//! 1. A read that cannot wait, as beside a write in a transaction, has all the room of the node, whatever other clients take. If that is
//!    too much together, the gate `overdrawn` holds the next such commands back before they begin.
//! 2. Beyond that room, a transaction may show each of its keys once. Further reads get an error. The reply of a write is never cut,
//!    so its client is closed instead.
//! 3. A read that takes steps reserves as much as its value takes before it begins.
//! 4. A transaction that only reads is tried, measured and repeated as a whole.
//!
//! Not here: waiting and reserving (`node`).

use crate::{Engine, Found, How, Outcome};
use commands::table::Categories;
use commands::{Command, Later, Run};
use resp::{Args, Mark, Reply};
use state::clients::Session;
use state::error::CommandError;
use state::flow::budget::{Balance, Overdrawn, SMALL, Use};

/// A reply that shows each of its values once is at most so many times as long as they are in memory.
const EXPANSION: usize = 16;
/// The same for the further replies of a transaction that shows a key in parts.
const EXPANSION_IN_PARTS: usize = 4;
/// Short replies add up. So behind this many bytes of a transaction's replies, only those up to [`TINY`] bytes count as short.
const MANY: usize = 1 << 20;
const TINY: usize = 256;
/// Unread replies pile up if those of all clients have more bytes.
const PILE: i64 = 8 << 20;

/// Returns whether a reply of so many `bytes` is long, behind so many bytes `before` it in a transaction.
#[inline]
pub(crate) fn is_long_part(before: usize, bytes: usize) -> bool {
    bytes > if before > MANY { TINY } else { SMALL }
}

/// How long the replies of one core may get.
#[derive(Debug, Default)]
pub struct ReplyRoom {
    /// Whether the configuration has a limit.
    is_bounded: bool,
    /// The bytes that a reply may take without a reservation.
    first_try: usize,
    /// The bytes up to which a reply is short.
    short: usize,
    /// The bytes up to which one reply may repeat values.
    most: usize,
    /// Rule 4: the try of the transaction that runs.
    whole: Option<WholeTry>,
}

/// The try of a transaction that only reads.
#[derive(Clone, Copy, Debug)]
struct WholeTry {
    /// The length of the buffer at its beginning, and the length up to which the buffer may grow.
    from: usize,
    until: usize,
    /// The bytes of the replies that were cut.
    missing: usize,
}

impl ReplyRoom {
    /// Returns whether `maxmemory` or `client-output-buffer-limit` bounds replies.
    #[inline]
    pub fn is_bounded(&self) -> bool {
        self.is_bounded
    }

    /// Returns how many bytes a reply may take without a reservation.
    #[inline]
    pub fn first_try(&self) -> usize {
        self.first_try
    }

    /// Returns up to how many bytes a reply is short.
    #[inline]
    pub fn short(&self) -> usize {
        self.short
    }

    /// Rule 4: returns whether a transaction that only reads is being tried.
    pub(crate) fn is_trying_whole(&self) -> bool {
        self.whole.is_some()
    }
}

/// What becomes of a command whose reply was cut.
enum Verdict {
    Waits,
    RunsAgain,
    IsRefused,
}

impl Engine {
    /// Returns how long replies may get.
    #[inline]
    pub fn reply_room(&self) -> &ReplyRoom {
        &self.reply_room
    }

    /// Takes the node's buffer budget into account. Returns its figures, if it bounds replies.
    #[inline]
    pub fn review_reply_room(&mut self) -> Option<Balance> {
        let is_bounded = self.settings.maxmemory != 0 || self.settings.output_limits.normal.hard_bytes != 0;
        (self.reply_room.is_bounded, self.gates.overdrawn) = (is_bounded, Overdrawn::No);
        if !is_bounded {
            return None;
        }
        let (budget, short) = (&self.facts.node.budget, self.facts.node.scale.of(SMALL));
        budget.handle_replaced(self.keyspace.take_orphaned());
        if self.keyspace.has_compression() {
            self.keyspace.set_replies_pile_up(budget.held(Use::Replies) + budget.held(Use::Shared) > PILE);
        }
        let balance = budget.balance();
        self.reply_room.first_try = balance.longest_reply(self.free_memory.active_cores).max(short);
        (self.reply_room.short, self.reply_room.most) = (short, balance.most() as usize);
        self.gates.overdrawn = balance.overdrawn();
        Some(balance)
    }

    /// Runs a command that can repeat.
    pub(crate) fn run_read(
        &mut self,
        session: &mut Session,
        reply: &mut Reply,
        args: Args<'_>,
        found: &Found,
        how: How,
    ) -> Outcome {
        let Some((_, row @ &Command { run: Run::Keys(handler), .. })) = found.row else {
            unreachable!("it has keys")
        };
        let has_reserved = session.reply_room > SMALL;
        let mut room = self.room_for(session, reply, how);
        loop {
            let outcome = self.run_as(session, reply, args, found, how, |cx, reply| {
                let mark = reply.mark();
                reply.cut_after(room);
                let result = handler(cx, args, reply);
                if let Some(bytes) = reply.end_cut(mark).filter(|_| result.is_ok()) {
                    *cx.later = Some(Later::Room(bytes));
                }
                result
            });
            let Outcome::Later(later) = &outcome else { return outcome };
            let bytes = match **later {
                Later::Room(bytes) => bytes,
                Later::Steps(_) if how.may_wait_for_room && !has_reserved && self.settings.maxmemory != 0 => {
                    return Outcome::Later(Box::new(Later::Room(
                        self.memory_of_keys(session.db, row, args).max(1),
                    )));
                }
                _ => return outcome,
            };
            if let Some(whole) = &mut self.reply_room.whole {
                whole.missing += bytes;
                self.note_shown_key(session, args, bytes.min(self.longest_without_repeats(session.db, args)));
                return Outcome::Answered;
            }
            match self.judge(session, reply, args, how, bytes) {
                Verdict::Waits => return outcome,
                Verdict::RunsAgain => room = usize::MAX,
                Verdict::IsRefused => {
                    return self.run_as(session, reply, args, found, how, |_, _| {
                        Err(CommandError::reply_too_long())
                    });
                }
            }
        }
    }

    /// Rule 4: lets the reads of a transaction share one try.
    pub(crate) fn begin_whole_reply(&mut self, session: &mut Session, reply: &mut Reply, how: How) {
        let (from, room) = (reply.copied(), self.room_for(session, reply, how));
        self.reply_room.whole = Some(WholeTry { from, until: from.saturating_add(room), missing: 0 });
    }

    /// Ends that try. If a reply was cut, this removes all since `mark`. It returns then for how many bytes the transaction has to
    /// wait, or the error that answers it.
    pub(crate) fn end_whole_reply(
        &mut self,
        session: &mut Session,
        (reply, mark): (&mut Reply, Mark),
    ) -> Option<Result<usize, CommandError>> {
        let whole = self.reply_room.whole.take().filter(|whole| whole.missing > 0)?;
        let bytes = reply.copied() - whole.from + whole.missing;
        reply.discard_from(mark);
        let is_refused = self.exceeds_limit(session, reply, bytes) || bytes > self.most_for(session);
        Some(if is_refused { Err(CommandError::reply_too_long()) } else { Ok(bytes) })
    }

    /// Rule 2: looks at the replies of a transaction, which [held](Reply::held) so many bytes `before` the command with these `args`.
    /// Returns whether they are to be dropped, because the client is closed.
    #[inline]
    pub fn has_overrun(
        &self,
        session: &mut Session,
        (reply, before): (&Reply, usize),
        args: Args<'_>,
    ) -> bool {
        let bytes = reply.held().saturating_sub(before);
        if self.reply_room.is_bounded && is_long_part(before, bytes) && session.stream.is_none() {
            self.note_shown_key(session, args, bytes);
            let is_full = before >= self.most_for(session) && self.reply_room.whole.is_none();
            if is_full || self.hard_limit(session).is_some_and(|limit| reply.copied() >= limit) {
                (session.has_overrun, session.close) = (true, true);
            }
        }
        session.has_overrun
    }

    /// Rule 2: gives a transaction room for the keys of a command with a reply of so many `bytes`, unless it has shown them before.
    #[cold]
    fn note_shown_key(&self, session: &mut Session, args: Args<'_>, bytes: usize) {
        let (db, Found { row: Some((_, row)), first }) = (session.db, self.find(args)) else { return };
        // A script without keys, or the patterns of SORT, may show any key.
        let shows_any = row.reach.is_some() || first.is_none() && matches!(row.run, Run::Script(_));
        let shown = session.shown_keys.get_or_insert_default();
        if shows_any || first.is_some() {
            let hash = first.filter(|_| !shows_any).map_or(0, |(_, place)| place.hash ^ u64::from(db));
            if shown.keys.insert(hash) {
                let of_keys = || EXPANSION_IN_PARTS * self.memory_of_keys(db, row, args);
                shown.bytes += bytes + if shows_any { self.settings.maxmemory as usize } else { of_keys() };
            }
        }
    }

    /// Returns how long the replies of a client's request may get, unless they can wait.
    #[inline]
    fn most_for(&self, session: &Session) -> usize {
        self.reply_room.most.saturating_add(session.shown_keys.as_ref().map_or(0, |shown| shown.bytes))
    }

    /// Returns by how many bytes a command may make its reply grow in this try.
    #[inline]
    fn room_for(&self, session: &mut Session, reply: &mut Reply, how: How) -> usize {
        if let Some(WholeTry { until, missing, .. }) = self.reply_room.whole {
            return if missing == 0 { until.saturating_sub(reply.copied()) } else { 0 };
        }
        // Nobody gets the replies to the primary's stream, and the admin port has bounds of its own.
        if session.stream.is_some() || session.is_inquiry {
            return usize::MAX;
        }
        let room = if !how.may_wait_for_room {
            self.most_for(session).saturating_sub(reply.held()).max(if session.in_exec {
                TINY
            } else {
                SMALL
            })
        } else if session.reply_room > 0 {
            // A buffer that grows by itself would take up to twice what is reserved.
            reply.try_grow_to(reply.copied() + session.reply_room);
            self.reply_room.first_try.max(std::mem::take(&mut session.reply_room))
        } else {
            self.reply_room.first_try
        };
        match self.hard_limit(session) {
            Some(limit) if !is_of_share(session) => room.min(limit.saturating_sub(reply.copied())),
            Some(limit) if how.may_wait_for_room => room.min(limit),
            _ => room,
        }
    }

    /// Returns the bytes of replies at which a client is closed. A script's commands reply to the script.
    #[inline]
    fn hard_limit(&self, session: &Session) -> Option<usize> {
        let limit = self.settings.output_limit_of(session).hard_bytes as usize;
        (limit != 0 && !session.in_script).then_some(limit)
    }

    /// Returns whether so many more `bytes` of replies reach the client's limit, and has the client closed then.
    fn exceeds_limit(&self, session: &mut Session, reply: &Reply, bytes: usize) -> bool {
        let limit = self.hard_limit(session).filter(|_| !is_of_share(session));
        let exceeds = limit.is_some_and(|limit| reply.copied() + bytes >= limit);
        if exceeds {
            (session.has_overrun, session.close) = (true, true);
        }
        exceeds
    }

    /// Decides about a read whose reply has so many `bytes`, and would come behind `reply`.
    #[cold]
    fn judge(&self, session: &mut Session, reply: &Reply, args: Args<'_>, how: How, bytes: usize) -> Verdict {
        if is_of_share(session) && how.may_wait_for_room {
            // The core of the client runs the command again, and decides then.
            return Verdict::Waits;
        }
        if self.exceeds_limit(session, reply, bytes)
            || bytes > self.reply_room.most && bytes > self.longest_without_repeats(session.db, args)
        {
            return Verdict::IsRefused;
        }
        if how.may_wait_for_room {
            return Verdict::Waits;
        }
        // The replies of a script's commands go to the script.
        if session.in_exec && !session.in_script {
            self.note_shown_key(session, args, bytes);
            if reply.held() + bytes > self.most_for(session) {
                return Verdict::IsRefused;
            }
        }
        Verdict::RunsAgain
    }

    /// Returns how long the reply of a command can be if it shows each value once.
    fn longest_without_repeats(&self, db: u16, args: Args<'_>) -> usize {
        let Some((_, row)) = self.find(args).row else { return 0 };
        // The entries of a stream share the names of their fields, and no command repeats an entry.
        if row.categories.has(Categories::STREAM) && row.is_single_key(args) {
            return usize::MAX;
        }
        // The patterns of SORT may name any key.
        let reached = row.reach.map_or(0, |_| self.settings.maxmemory as usize);
        self.memory_of_keys(db, row, args).saturating_mul(EXPANSION).max(reached)
    }

    /// Returns how many bytes the different keys of a command take without compression.
    #[cold]
    pub(crate) fn memory_of_keys(&self, db: u16, row: &Command, args: Args<'_>) -> usize {
        let mut keys = Vec::new();
        let _ = row.for_each_key(args, |at| keys.push(args.get(at)));
        keys.sort_unstable();
        keys.dedup();
        let find = |key| self.keyspace.find(db, self.keyspace.locate(key), key);
        keys.into_iter().filter_map(find).map(|entry| entry.uncompressed_memory()).sum()
    }
}

/// Returns whether a command runs in a share of the node's order, whose replies belong to several clients.
pub(crate) fn is_of_share(session: &Session) -> bool {
    session.peer.is_empty() && !session.in_script && session.stream.is_none()
}
