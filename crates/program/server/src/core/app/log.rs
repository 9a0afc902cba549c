//! A core's side of the log: its changes leave, and its replies wait for the commit point.

use super::send::send;
use super::{App, shell};
use node::Replies;
use relay::frames::{self, Kind};
use runtime::data::Io;
use runtime::thread::Awake;

impl App {
    /// Hands over what the core changed, as far as there is room; what it keeps it counts.
    pub(super) fn push_log(&mut self) {
        if let Some(first) = self.core.poll_sealed() {
            let App { core, desk, log, bell, state, .. } = self;
            let (id, mut rest) = (core.id(), std::iter::from_fn(|| core.poll_sealed()));
            let for_hub = desk.hand_in(first, &mut rest, state.load.desk_bytes());
            let left = for_hub.and_then(|first| log.push(std::iter::once(first).chain(rest), id, bell));
            left.into_iter().for_each(|sealed| core.unpoll_sealed(sealed));
        }
        if self.state.held_replies.count() > 0 || !self.state.unconfirmed.is_empty() {
            // The next fsync may wait for these replies, and has to find their changes.
            self.lines.tell_of_held_replies();
        }
    }

    /// At a tick: decides how much this core does at the desk until the next one.
    pub(super) fn review_desk_work(&mut self, now_us: u64, awake: Awake) {
        let App { core, desk, processors, state, .. } = self;
        let (is_first, awake_us) = (core.id() == 0, awake.ran_us + awake.waited_us);
        let free = || processors.as_mut().map_or(0.0, |processors| processors.since_last_call(now_us));
        state.load.handle_tick(now_us, awake_us, is_first && core.active_cores() == 1, free);
        if is_first {
            desk.offer_fsyncs(state.load.takes_fsyncs());
        }
    }

    /// Writes what the desk has merged, and sends it to the replicas in the next turn. So they get it right behind the replies, also
    /// if that turn has more to write.
    pub(super) fn work_at_desk(&mut self, io: &mut dyn Io) {
        // A stand-in could not finish a hand-over. Its end brings another turn.
        if self.core.relocation().detaching() > 0
            || !self.state.leaving.is_empty()
            || self.state.relays.awaits_sockets()
        {
            return;
        }
        let call = self.desk.begin_write(io.core());
        let follows_write = std::mem::replace(&mut self.state.has_written, call.is_some());
        if follows_write || call.is_none() {
            io.submit();
            self.desk.feed_replicas();
        }
        call.into_iter().for_each(|call| io.call(call));
    }

    /// Sends replies. With an AOF, each waits until everything that it shows is in the file, or with `appendfsync
    /// always` on the disk (rule R9). With sync commit, it first waits for the replicas.
    pub(super) fn send_replies(&mut self, io: &mut dyn Io) {
        if self.state.held_replies.count() > 0 {
            self.send_committed_replies(io);
        }
        let (before, last) =
            (self.state.held_replies.count(), self.lines.replies_wait().then(|| self.order.now()));
        let (mut moment, mut count, unconfirmed) = (None, 0, self.state.unconfirmed.count_replies());
        while let Some(replies) = self.core.poll_replies() {
            count += 1;
            match last {
                _ if replies.shown.needs_sync_commit() => self.confirm(io, replies, &mut moment),
                Some(last) => {
                    // A core becomes a replica a moment before its replies stop waiting, and they show nothing from then on.
                    let knows_shown = self.core.notes_shown() || self.core.is_replica();
                    let number = if knows_shown { replies.shown.number.min(last) } else { last };
                    self.pass_on(io, replies, number)
                }
                None => self.send_unless_lost(io, replies),
            }
        }
        if !self.state.unconfirmed.is_empty() {
            self.lines.add_held_replies(self.state.unconfirmed.count_replies().saturating_sub(unconfirmed));
            self.send_confirmed(io);
        }
        let new = self.state.held_replies.count() - before;
        self.state.load.note_replies(count, new);
        if new > 0 {
            self.send_committed_replies(io);
            self.lines.add_held_replies(self.state.held_replies.count().min(new));
        }
    }

    /// Sends replies that show the changes up to this number, or holds them until the AOF has these.
    pub(super) fn pass_on(&mut self, io: &mut dyn Io, replies: Replies, number: u64) {
        match self.lines.replies_wait() && self.lines.committed() < number {
            true => self.hold_for_aof(number, replies),
            false => self.send_unless_lost(io, replies),
        }
    }

    /// Sends replies that need not wait. After the disk has failed, none waits any more. But the reply to a write from before that may
    /// be late, as behind WAITAOF or behind unread replies, and is given up like those that were held.
    #[inline]
    fn send_unless_lost(&mut self, io: &mut dyn Io, replies: Replies) {
        let is_uncommitted = || self.lines.committed() < replies.shown.number.min(self.order.now());
        match replies.shown.has_write && self.lines.is_given_up() && is_uncommitted() {
            true => self.core.handle_closed(replies.conn),
            false => self.send_now(io, replies),
        }
    }

    /// Tells the core whose replies wait.
    pub(super) fn tell_of_held_replies(&mut self) {
        let held = self.state.held_replies.iter().chain(self.state.unconfirmed.replies());
        self.core.set_held_replies(held.map(|replies| replies.conn));
    }

    fn hold_for_aof(&mut self, number: u64, replies: Replies) {
        let held = &mut self.state.held_replies;
        held.hold(held.awaited().map_or(number, |last| last.max(number)), replies);
    }

    #[inline]
    fn send_now(&mut self, io: &mut dyn Io, replies: Replies) {
        let Replies { conn, mut segments, is_awaited, has_pops, is_relayed, begins_relay, .. } = replies;
        if has_pops && !self.core.release_pops(conn) {
            return self.do_outputs(io);
        }
        if is_relayed {
            if begins_relay {
                io.set_keepalive(shell(conn), commands::carried::link_keepalive_s(self.core.config()));
            }
            segments.prepend(&frames::header(Kind::Replies, segments.len()));
        }
        send(io, &mut self.state.links, shell(conn), segments, is_awaited);
    }

    /// If the disk has failed, nobody knows whether the writes behind the other replies are there. Their clients lose the
    /// connection, as they would if the node had crashed.
    #[cold]
    fn send_committed_replies(&mut self, io: &mut dyn Io) {
        while let Some(next) = self.state.held_replies.next_awaited() {
            let committed = self.lines.await_commit(io.core(), next);
            let Some(replies) = self.state.held_replies.poll_committed(committed) else { break };
            self.send_now(io, replies);
        }
        if self.lines.is_given_up() {
            self.state.held_replies.give_up().for_each(|replies| self.core.handle_closed(replies.conn));
        }
    }
}
