//! The pace of one connection: whether its commands run, whether it is read, and whether it is closed. Pure: sizes and progress
//! go in, and a verdict comes out.
//!
//! ```text
//!     many replies are unsent ---> its commands wait --many of these are read--> reading stops     (back-pressure)
//!     the client takes nothing for 100 ms ---> it may have half as much again; once it reads, the usual amount
//! ```
//!
//! 1. A client that reads while it writes costs the node a megabyte. One that sends a whole pipeline before it reads would wait for
//!    the node while the node waits for it. So its replies may heap up, until it has sent everything.
//! 2. While the buffer budget is tight, only such a client gets more: for its replies or for its commands, whichever are shorter.
//! 3. A client that waits for the node gets no more, because that wait ends by itself.

use crate::TICK_MS;
use cluster::LogLevel;
use config::OutputLimit;

/// How many bytes are read ahead of commands that cannot run.
pub const INPUT_KEPT: usize = 64 << 10;
/// Unsent replies above which a connection's commands wait, bytes.
pub const REPLIES_KEPT: usize = 1 << 20;
/// How long a client takes nothing before it gets more. One that reads slowly takes a sixteenth of its socket's buffer at a time,
/// and nothing in between.
const STILL_US: u64 = 100_000;
/// How long a client may read nothing when it can get no more, or has closed its sending side.
const PATIENCE_US: u64 = 10_000_000;

/// Bytes that have passed on a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Moved {
    /// From the client.
    pub received: u64,
    /// To the client, which has taken them.
    pub taken: u64,
}

/// What the commands of a connection wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// For the client to read its replies.
    Reader,
    /// For a key, which may never come.
    Key,
    /// For the node's disk, its replicas or the like.
    Node,
    /// For anything else, or for nothing.
    Other,
}

/// A client that back-pressure has stopped.
#[derive(Clone, Copy, Debug)]
pub struct Stopped {
    pub obstacle: Obstacle,
    /// The bytes of its unsent replies, and the most that it may have.
    pub unsent: usize,
    pub most_unsent: usize,
    /// The bytes of its commands that are not parsed.
    pub read_ahead: usize,
    pub is_half_closed: bool,
    /// Whether the buffer budget is tight.
    pub is_tight: bool,
}

/// What the core has to do with a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub enum Verdict {
    /// Nothing.
    Wait,
    /// Let its commands run.
    Run,
    /// Close it.
    Close(Cause),
}

/// Why flow control closes a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// `client-query-buffer-limit`.
    QueryLimit,
    /// `client-output-buffer-limit`.
    OutputLimit,
    /// The client has all the replies that it can get, and reads none.
    ReadsNothing,
    /// The connection is kept only for replies that nobody reads.
    HasLeft,
    /// Other clients need its part of the buffer budget.
    Budget,
}

impl Cause {
    /// Returns the line for the log.
    pub fn line(self) -> (LogLevel, &'static str) {
        let warning = match self {
            Cause::QueryLimit => "Closing client that reached max query buffer length",
            Cause::OutputLimit => "Closing client for overcoming of output buffer limits",
            Cause::ReadsNothing => "Closing client that sends commands and reads no replies",
            Cause::Budget => "Closing client whose buffers take memory that maxmemory does not leave",
            Cause::HasLeft => {
                return (LogLevel::Verbose, "Closing client that has closed and reads no replies");
            }
        };
        (LogLevel::Warning, warning)
    }
}

/// The pace of a connection.
#[derive(Debug)]
pub struct Pace {
    /// Its commands wait while so many bytes of replies are unsent.
    most_unsent: usize,
    /// Reading stops while more bytes than these cannot run.
    most_read_ahead: usize,
    /// Whether `most_unsent` is more than usual (rule 1).
    has_reply_backlog: bool,
    is_paused: bool,
    /// The shell's last answer about the client's progress.
    moved: Option<Moved>,
    /// When the client was last known to take replies, unix microseconds.
    taken_us: u64,
    /// For how many ticks it has held memory without any progress. A core that is held up has no ticks, and so blames no client.
    still_ticks: u32,
    /// Since when its replies are above the soft limit, unix milliseconds.
    above_soft_since_ms: Option<u64>,
}

impl Default for Pace {
    fn default() -> Pace {
        Pace {
            most_unsent: REPLIES_KEPT,
            most_read_ahead: INPUT_KEPT,
            has_reply_backlog: false,
            is_paused: false,
            moved: None,
            taken_us: 0,
            still_ticks: 0,
            above_soft_since_ms: None,
        }
    }
}

impl Pace {
    /// Returns whether commands may run while so many bytes are unsent.
    #[inline]
    pub fn may_run(&self, unsent: usize) -> bool {
        unsent < self.most_unsent
    }

    /// Returns whether reading has stopped.
    #[inline]
    pub fn is_paused(&self) -> bool {
        self.is_paused
    }

    /// Returns whether replies have heaped up by rule 1.
    pub fn has_reply_backlog(&self) -> bool {
        self.has_reply_backlog
    }

    /// Returns the same for commands.
    pub fn has_input_backlog(&self) -> bool {
        self.most_read_ahead > INPUT_KEPT
    }

    /// Sets how many bytes of replies are usual at present.
    #[inline]
    pub fn set_usual(&mut self, unsent: usize) {
        if !self.has_reply_backlog {
            self.most_unsent = unsent;
        }
    }

    /// Takes back what the client has got beyond the `usual` replies.
    pub fn reset(&mut self, usual: usize) {
        (self.most_unsent, self.most_read_ahead, self.has_reply_backlog) = (usual, INPUT_KEPT, false);
    }

    /// Decides whether reading stops, while so many bytes cannot run. Returns the decision if it has changed.
    #[inline]
    pub fn review_reading(&mut self, waiting: usize) -> Option<bool> {
        let pauses = waiting > self.most_read_ahead;
        (std::mem::replace(&mut self.is_paused, pauses) != pauses).then_some(pauses)
    }

    /// Returns whether so many unsent bytes are above the hard limit, or have been above the soft limit for too long.
    #[inline]
    pub fn exceeds(&mut self, limit: OutputLimit, unsent: usize, now_ms: u64) -> bool {
        let is_above = |bytes: u64| bytes != 0 && unsent as u64 >= bytes;
        self.above_soft_since_ms =
            self.above_soft_since_ms.or(Some(now_ms)).filter(|_| is_above(limit.soft_bytes));
        let is_too_long =
            |since_ms: u64| now_ms.saturating_sub(since_ms) > u64::from(limit.soft_seconds) * 1000;
        is_above(limit.hard_bytes) || self.above_soft_since_ms.is_some_and(is_too_long)
    }

    /// Notes that a tick has found the client's replies waiting for the AOF or for sync commit. The client is not slow, then.
    pub fn handle_held(&mut self, now_us: u64) {
        (self.taken_us, self.still_ticks) = (now_us + TICK_MS * 1000, 0);
    }

    /// Lets the client's patience begin with the next answer of the shell.
    pub fn forget_progress(&mut self) {
        self.moved = None;
    }

    /// Counts a tick, if the client holds memory that only it can give back.
    pub fn handle_tick(&mut self, is_up_to_client: bool) {
        self.still_ticks = if is_up_to_client { self.still_ticks.saturating_add(1) } else { 0 };
    }

    /// Returns for how many ticks the client has held such memory without any progress.
    pub fn still_ticks(&self) -> u32 {
        self.still_ticks
    }

    /// Takes the shell's answer about the client's progress, and returns whether there was any. For a subscriber, only what it
    /// takes ends its standstill: it may send PING from time to time, and read nothing.
    pub fn handle_moved(&mut self, moved: Moved, is_subscriber: bool, usual: usize, now_us: u64) -> bool {
        let before = self.moved.replace(moved);
        let has_taken = before.is_none_or(|before| before.taken != moved.taken);
        if has_taken {
            self.taken_us = self.taken_us.max(now_us);
            self.reset(usual);
        }
        if has_taken || before != self.moved && !is_subscriber {
            self.still_ticks = 0;
        }
        before != self.moved
    }

    /// Lets a client go on that cannot do so by itself, or closes it.
    pub fn unblock(&mut self, client: Stopped, now_us: u64) -> Verdict {
        let Stopped { obstacle, unsent, most_unsent, read_ahead, is_half_closed, is_tight } = client;
        let still_us = now_us.saturating_sub(self.taken_us);
        let Moved { received, taken } = self.moved.unwrap_or_default();
        let are_replies_shorter = taken + (unsent as u64) < received.saturating_sub(read_ahead as u64);
        match obstacle {
            _ if still_us < STILL_US => {}
            _ if is_half_closed && still_us > PATIENCE_US => return Verdict::Close(Cause::HasLeft),
            Obstacle::Node => {}
            Obstacle::Reader if unsent >= most_unsent && still_us > PATIENCE_US => {
                return Verdict::Close(Cause::ReadsNothing);
            }
            Obstacle::Reader if unsent >= most_unsent => {}
            Obstacle::Reader if !is_tight || self.is_paused && are_replies_shorter => {
                (self.most_unsent, self.has_reply_backlog) = ((unsent + unsent / 2).min(most_unsent), true);
                return Verdict::Run;
            }
            _ if self.is_paused && (!is_tight || unsent > 0 || obstacle == Obstacle::Key) => {
                self.most_read_ahead = read_ahead + read_ahead / 2;
            }
            _ => {}
        }
        Verdict::Wait
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: usize = 1 << 20;
    const DEAF: Stopped = Stopped {
        obstacle: Obstacle::Reader,
        unsent: 2 * MB,
        most_unsent: 100 * MB,
        read_ahead: MB,
        is_half_closed: false,
        is_tight: false,
    };

    /// Returns the verdict on a client that has sent so many megabytes and stands still, and whether it may send more then.
    fn unblocked(client: Stopped, sent_mb: u64, still_us: u64) -> (Verdict, bool) {
        let mut pace = Pace::default();
        pace.review_reading(client.read_ahead);
        pace.handle_moved(Moved { received: sent_mb << 20, taken: 0 }, false, REPLIES_KEPT, 0);
        let verdict = pace.unblock(client, still_us);
        assert_eq!(pace.may_run(client.unsent), verdict == Verdict::Run || client.unsent == 0);
        (verdict, pace.review_reading(client.read_ahead) == Some(false))
    }

    #[test]
    fn replies_heap_up_for_a_client_that_takes_nothing_up_to_a_limit() {
        assert_eq!(
            [STILL_US - 1, STILL_US].map(|us| unblocked(DEAF, 1, us).0),
            [Verdict::Wait, Verdict::Run]
        );
        let full = |us| unblocked(Stopped { unsent: 100 * MB, ..DEAF }, 1, us);
        assert_eq!(full(PATIENCE_US), (Verdict::Wait, false));
        assert_eq!(full(PATIENCE_US + 1).0, Verdict::Close(Cause::ReadsNothing));
    }

    #[test]
    fn a_tight_budget_keeps_the_shorter_of_commands_and_replies_and_only_for_a_client_that_has_more_to_send()
    {
        let tight = Stopped { is_tight: true, ..DEAF };
        assert_eq!(unblocked(tight, 2, STILL_US), (Verdict::Wait, true));
        assert_eq!(unblocked(tight, 50, STILL_US), (Verdict::Run, false));
        assert_eq!(unblocked(Stopped { read_ahead: 100, ..tight }, 50, STILL_US), (Verdict::Wait, false));
    }

    #[test]
    fn a_client_that_waits_for_something_else_is_read_unless_that_ends_by_itself() {
        let reads_on =
            |obstacle, is_tight| unblocked(Stopped { obstacle, is_tight, unsent: 0, ..DEAF }, 1, STILL_US).1;
        let obstacles = [Obstacle::Key, Obstacle::Other, Obstacle::Node];
        assert_eq!(obstacles.map(|it| reads_on(it, false)), [true, true, false]);
        assert_eq!(obstacles.map(|it| reads_on(it, true)), [true, false, false]);
    }

    #[test]
    fn a_client_whose_replies_wait_for_the_disk_is_not_slow() {
        let mut pace = Pace::default();
        pace.handle_tick(true);
        pace.handle_held(PATIENCE_US);
        assert_eq!((pace.unblock(DEAF, PATIENCE_US + STILL_US), pace.still_ticks()), (Verdict::Wait, 0));
    }
}
