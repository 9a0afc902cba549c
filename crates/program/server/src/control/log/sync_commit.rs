//! The commit point of a leader in sync commit: feeds [`InSync`] with the stream, and shows the cores what it confirms.
//!
//! With `appendfsync always`, the stream grows when the leader's AOF begins a batch. So all members fsync the same changes at the
//! same time, and one group commit serves the whole shard:
//!
//! ```text
//!     leader    | merge, send | fsync ........ |  confirmed | clients write again | merge, send | fsync ........ |
//!     replica          | apply | fsync ........ | ack                                    | apply | fsync ........ |
//! ```

use super::Log;
use cluster::Member;
use replication::PING;
use replication::sync::{Confirmed, InSync, Timing};
use runtime::clock::boot_us;
use std::time::Duration;

/// How long the stream waits for the leader's next batch. The replicas of a leader whose disk hangs have to get all changes.
const NEXT_BATCH_LATEST: Duration = Duration::from_millis(20);

impl Log {
    /// Returns whether this node leads, and its term has begun.
    pub fn is_leading(&self) -> bool {
        self.in_sync.borrow().as_ref().is_some_and(InSync::has_begun)
    }

    /// Prepares a term. It confirms nothing before [`Log::begin_term`].
    pub fn open_term(&self) {
        self.in_sync.replace(Some(InSync::new(self.timing())));
    }

    /// Begins the term. No change that was made before the cores knew of it has a higher log number than `first`.
    pub fn begin_term(&self, first: u64) {
        self.change_copies(|copies| copies.begin(first, self.stream().position()));
        self.ping_if_wanted();
    }

    /// Ends the term, and with it the lease.
    pub fn end_term(&self) {
        if self.in_sync.take().is_some() {
            self.terms_ended.update(|ended| ended + 1);
            self.release.show_confirmed(Confirmed { lease_until_us: 0, ..self.env.lines.confirmed() });
            self.env.changed.notify();
        }
    }

    /// Looks at the copies of the term, if there is one.
    pub fn copies<R>(&self, look: impl FnOnce(&InSync<Member>) -> R) -> Option<R> {
        self.in_sync.borrow().as_ref().map(look)
    }

    /// Changes the copies of the term, if there is one, and shows the cores what is confirmed then.
    pub fn change_copies<R>(&self, change: impl FnOnce(&mut InSync<Member>) -> R) -> Option<R> {
        let result = self.in_sync.borrow_mut().as_mut().map(change)?;
        self.show_confirmed();
        Some(result)
    }

    /// Shows the cores what is confirmed, if that has changed.
    pub fn show_confirmed(&self) {
        let mut in_sync = self.in_sync.borrow_mut();
        let Some(copies) = in_sync.as_mut() else { return };
        let (own, before) =
            (self.storage.get().held().map_or(u64::MAX, |held| held.number), copies.confirmed());
        let confirmed = copies.poll_confirmed(own, self.env.lines.last_round());
        if confirmed != before {
            if confirmed.number != before.number {
                self.held_when_confirmed.set(self.env.lines.held_replies());
            }
            self.release.show_confirmed(confirmed);
            self.env.changed.notify();
        }
    }

    /// Waits for as long as a leader's AOF fsyncs one batch after the other. Its writer merges the log before each.
    pub(super) async fn leave_merge_to_writer(&self) {
        while self.is_writer_busy.get()
            && self.is_leading()
            && self.storage.get().always_fsyncs()
            && self.stream().has_passed(self.awaited.get())
        {
            let before = self.merged_by_others.get();
            self.env.cx.timeout(NEXT_BATCH_LATEST, self.resume.changed()).await;
            if self.merged_by_others.get() == before {
                return;
            }
        }
    }

    /// Waits until this log number is confirmed, for `longest` at most. Returns how many replies the cores had held back by then.
    pub async fn await_confirmed(&self, number: u64, longest: Duration) -> u64 {
        let is_confirmed = || self.copies(|copies| copies.confirmed().number >= number) != Some(false);
        match is_confirmed() || self.env.cx.timeout(longest, self.env.until(is_confirmed)).await.is_some() {
            true => self.held_when_confirmed.get(),
            false => self.env.lines.held_replies(),
        }
    }

    /// Appends a ping if the lease or a round trip needs one, and the stream may grow. Returns whether it did.
    pub fn ping_if_wanted(&self) -> bool {
        let wants = self.copies(|copies| copies.wants_ping(self.env.lines.last_round(), boot_us()));
        let pings = wants == Some(true) && !self.is_held();
        if pings {
            self.append_unstored(PING);
            self.replication.get().send_stream();
        }
        pings
    }

    /// Begins the round trip that a core has asked for. Changes that wait serve for that as well as a ping.
    pub fn handle_round_asked(&self) {
        self.env.lines.note_told_of_round();
        self.merge_waiting();
        self.ping_if_wanted();
        self.show_confirmed();
    }

    /// Waits until this log number is committed, and a round trip that begins now has shown that this node still leads. Returns
    /// `false` if it does not lead, or no longer in this term.
    pub async fn confirm(&self, number: u64) -> bool {
        let (ended, round) = (self.terms_ended.get(), self.env.lines.ask_round());
        self.handle_round_asked();
        let is_confirmed = || {
            let confirmed = self.copies(InSync::confirmed).filter(|_| self.terms_ended.get() == ended)?;
            Some(confirmed.number >= number && confirmed.round >= round)
        };
        self.env.until(|| is_confirmed() != Some(false)).await;
        is_confirmed() == Some(true)
    }

    /// Notes the end of the stream. Has to be called whenever the stream has grown, before the writers of the replicas run.
    pub(super) fn mark_end(&self) {
        let asked = || self.env.lines.last_round();
        self.change_copies(|copies| copies.handle_stream(self.stream().position(), asked(), boot_us()));
    }

    pub(super) fn timing(&self) -> Timing {
        let config = self.env.config();
        Timing {
            lease_us: config.sync_commit_lease_ms().saturating_mul(1_000),
            timeout_us: config.cluster_node_timeout().saturating_mul(1_000),
        }
    }
}
