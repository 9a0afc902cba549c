//! This core's part in the node's order: what it does at which place.
//!
//! ```text
//!     shell:  what came is taken --> now = last number --> shares taken from the rings --> catch_up(now) --> commands run
//! ```
//!
//! 1. Before a core runs a command, it has done its shares of all entries that had a place when the command came: whoever
//!    sent it may have seen what they did.
//! 2. Shares are done in the order of their places, each whole, but for commands whose slot is lent or whose key is busy.
//!    These are done when that is over, before any later command on the slot, and alone are late. The log waits for them, if their
//!    client's write may stand behind them (`replication::merge`).
//! 3. What stands in the order is not held back by pauses, held writes or a long log: the owner has asked before. A
//!    command that this core refuses for itself (moved, out of memory, read only) takes no other with it.
//! 4. A core that a script or a tour has closed still delivers pushes, which touch no key. Its clients go on with other cores,
//!    so later replies and messages would pass these pushes.
//! 5. Nothing in the order waits for room for its reply. Reads at the end of a pipeline are put off instead: the core of their client
//!    drops the replies from the first such read on, and runs these commands again.

pub(crate) mod divide;
pub mod lanes;
pub(crate) mod prefetch;
pub mod share;

use crate::core::Core;
use crate::core::plan::{Detour, Plan};
use crate::large_values::prepare::Locked;
use crate::loans::Taker;
use crate::message::Message;
use crate::message::divided::{Commands, Piece};
use crate::message::tour::CalledOff;
use crate::order::share::{Posted, Share, Task};
use crate::waits::Wait;
use crate::waits::locks::{Admits, Delayed, Waiter};
use commands::joined::join;
use commands::{Later, Run};
use cross_core::order::Place;
use engine::Found;
use engine::{Caller, How, KeysAre, Outcome, Request};
use resp::{Args, Mark, OwnedBatch, Reply};
use state::clients::Session;
use std::collections::{HashMap, VecDeque};

/// Why a command is late.
enum Late {
    /// A slot of its keys is held, or the core is closed.
    Slots,
    /// This key is busy in this database.
    Busy(u16, Vec<u8>),
    /// There is no room for its reply (rule 5).
    Room,
}

/// Shares that wait for their places.
#[derive(Default)]
pub(crate) struct Order {
    /// With their places, as far as they have any.
    waiting: VecDeque<(Option<Place>, Share)>,
    /// How many of these are pushes.
    posts: usize,
    /// Shares with commands that are late, and how many these are.
    kept: HashMap<u64, (Box<Commands>, usize)>,
    last_kept: u64,
    pub windows: lanes::Windows,
    /// The session in whose name commands of other cores run.
    guest: Option<Box<Session>>,
    /// A tour has visited this core, which opens with the next turn. Whoever waited for that comes after the shares that
    /// stood in the order before.
    pub is_visited: bool,
    pub admits: Admits,
    /// The last number when the overdue waiters were marked. They need not wait for later entries.
    overdue_since: u64,
    /// For a planted bug: whether the next look at the order is the first of its turn, and is not heeded.
    pub listens_first: bool,
}

impl Order {
    /// Whether commands of shares wait although their place has passed.
    pub fn has_late_commands(&self) -> bool {
        !self.kept.is_empty() || self.windows.has_late()
    }

    /// Returns a number under which a share can be kept.
    fn next_kept(&mut self) -> u64 {
        self.last_kept += 1;
        self.last_kept
    }

    /// Whether the next share stands behind everything that the overdue waiters may have seen.
    fn is_past_overdue(&self) -> bool {
        self.waiting.front().is_some_and(|(place, _)| *place > Some(Place::behind(self.overdue_since)))
    }

    /// Takes the first pushes up to the place `end` out of the sorted shares, with their place and their sender (rule 4). If this
    /// `core` has sent them, their number is still sealed at its place.
    #[inline]
    fn take_post(&mut self, core: u8, end: Place) -> Option<(Place, u8, Posted)> {
        let left = self.posts.checked_sub(1)?;
        // The search begins at the back, because other shares pile up in front while the core is closed.
        let posts = self.waiting.iter_mut().enumerate().filter(|(_, it)| matches!(it.1.task, Task::Push(..)));
        let (at, (place, share)) = posts.rev().nth(left)?;
        let place = place.filter(|&place| place <= end)?;
        let Task::Push(from, pushes) = std::mem::replace(&mut share.task, Task::Seal) else {
            unreachable!("the share was chosen for its pushes")
        };
        if from != core {
            self.waiting.remove(at);
        }
        self.posts = left;
        Some((place, from, pushes))
    }

    /// Keeps the session for the next share. A client that ends must not go on tracking in it.
    fn keep_guest(&mut self, mut guest: Box<Session>) {
        guest.tracker = None;
        self.guest = Some(guest);
    }

    /// Whether nothing waits.
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty() && !self.has_late_commands()
    }
}

impl Core {
    /// A share of an entry has come. [`Core::catch_up`] does it at its place.
    pub fn handle_share(&mut self, share: Share) {
        self.review_slow_script();
        if let Task::Commands(commands) = &share.task {
            prefetch::commands(commands);
        }
        self.order.posts += usize::from(matches!(share.task, Task::Push(..)));
        self.order.waiting.push_back((None, share));
    }

    /// Whether the core wants another turn: shares wait that may be done as soon as the last number is known, or it opens.
    pub fn has_shares(&self) -> bool {
        !self.order.waiting.is_empty() && (self.does_shares() || self.order.posts > 0)
            || self.loans.has_collected()
            || self.order.is_visited
            || self.order.admits != Admits::All
    }

    /// Whether shares are done when it is their turn. While a script takes long, commands are refused at their places.
    fn does_shares(&self) -> bool {
        !self.locks.is_shut() || self.engine.gates().busy_script.is_some()
    }

    /// Does this core's shares of all entries up to this number, which was the last one before the rings were looked at.
    pub fn catch_up(&mut self, now: u64) {
        let end = Place::behind(now);
        let has_opened = self.order.admits != Admits::All;
        if self.order.waiting.is_empty() && !has_opened {
            return;
        }
        if canary::is_planted(canary::Bug::ListensFirst) && std::mem::take(&mut self.order.listens_first) {
            return;
        }
        for (place, share) in &mut self.order.waiting {
            if place.is_none() {
                *place = share.stamp.place();
            }
        }
        if has_opened {
            if self.locks.mark_overdue() {
                self.order.overdue_since = now;
            }
            // Commands of earlier shares may have waited for the core.
            self.run_ready();
        }
        // Shares without a place come last: they are behind everything that has a number already.
        self.order.waiting.make_contiguous().sort_by_key(|(place, _)| (place.is_none(), *place));
        while self.does_shares() {
            if self.order.admits == Admits::Nobody && self.order.is_past_overdue() {
                // Tours that follow each other without a gap would keep them waiting for ever.
                self.order.admits = Admits::Overdue;
                self.run_ready();
                continue;
            }
            let is_due = |(place, _): &mut (Option<Place>, Share)| place.is_some_and(|place| place <= end);
            let Some((Some(place), share)) = self.order.waiting.pop_front_if(is_due) else { break };
            self.do_share(place, share.task);
            self.run_ready();
        }
        while let Some((place, from, pushes)) = self.order.take_post(self.id, end) {
            self.deliver_post(place, from, &pushes.0);
        }
        if has_opened {
            self.order.admits = Admits::All;
            self.run_ready();
        }
    }

    /// Brings the next keys of a share into the cache, and those of the shares behind it if they are few.
    fn prefetch_keys(&mut self, commands: &mut Commands) {
        let behind = self.order.waiting.iter_mut().map_while(|(_, share)| match &mut share.task {
            Task::Commands(commands) => Some(&mut **commands),
            _ => None,
        });
        prefetch::keys(&self.engine.keyspace, std::iter::once(commands).chain(behind));
    }

    fn do_share(&mut self, place: Place, task: Task) {
        match task {
            Task::Commands(commands) => self.run_commands(place, commands),
            Task::Lanes(lanes) => self.run_lanes(*lanes),
            Task::Lend(loan) => self.lend(loan),
            Task::Close(closing) => match self.engine.gates().busy_script {
                Some(is_function) => {
                    self.answer_closing(closing, Some(CalledOff::BusyScript(is_function)), None)
                }
                None => self.locks.request_core(closing),
            },
            Task::Seal => self.engine.log.seal_entry(place.number()),
            Task::Push(from, pushes) => {
                self.order.posts -= 1;
                if from == self.id {
                    self.engine.log.seal_entry(place.number());
                }
                self.deliver_post(place, from, &pushes.0)
            }
        }
    }

    fn run_commands(&mut self, place: Place, mut commands: Box<Commands>) {
        let mut guest = self.order.guest.take().unwrap_or_else(|| Box::new(Session::nobody()));
        self.calm = self.is_calm();
        if commands.owner != self.id {
            self.engine.totals_mut().commands_from_cores += commands.batch.len() as u64;
        }
        let (share, mut late) = (self.order.next_kept(), 0);
        self.engine.stopwatch.begin();
        self.engine.take_slow_entry();
        let (count, mut next) = (commands.batch.len(), 0);
        let mut behind = commands.pieces.first().map(Piece::found);
        // The length of the replies from which on the reads of the present client are put off.
        let mut puts_off_from = usize::MAX;
        // A script may also publish, or run a library that another core has just loaded.
        let mut shows_only_keys = true;
        for i in 0..count {
            if let Some(section) = commands.sections.get(next).filter(|section| section.first == i) {
                commands.apply(section, &mut guest);
                commands.reply.set_protocol(guest.protocol);
                next += 1;
                puts_off_from = self.claim_share(&mut commands);
            }
            if i == commands.prefetched {
                self.prefetch_keys(&mut commands);
                prefetch::room_for_replies(&commands);
            }
            let Commands { batch, pieces, sections, reply, .. } = &mut *commands;
            let piece = &pieces[i];
            let found =
                std::mem::replace(&mut behind, pieces.get(i + 1).map(Piece::found)).expect("it has a piece");
            shows_only_keys &= found.row.is_some_and(|(_, row)| matches!(row.run, Run::Keys(_)));
            // Another client's command is measured apart.
            let is_last = sections.get(next).map_or(count, |section| section.first) == i + 1;
            let goes_with_next = !is_last && self.engine.goes_with(&found, behind.as_ref());
            let how = How { goes_with_next, may_wait_for_room: piece.may_be_put_off, ..piece.how() };
            let result = match reply.copied() >= puts_off_from && piece.may_be_put_off {
                true => Err(Late::Room),
                false => self.run_numbered(&mut guest, reply, batch.args(i), (piece, &found), how, false),
            };
            if let Err(Late::Room) = result {
                self.engine.measure_unread();
                let first = (sections[next - 1].member, piece.tag);
                commands.put_off.extend((std::mem::take(&mut puts_off_from) != 0).then_some(first));
            } else if let Err(why) = result {
                // At once: a later command on the same key has to wait behind it.
                let parts = self.delay(&mut commands, &mut guest, Delayed { share, command: i }, why, false);
                late += parts;
                if commands.seals {
                    self.engine.log.delay(parts as u32);
                }
            }
            if let Some(entry) = self.engine.take_slow_entry() {
                commands.slow.push((i, entry));
            }
            if !guest.shown.is_nothing() || !guest.pops.is_empty() {
                commands.keep_shown(commands.sections[next - 1].member, &mut guest);
            }
            commands.ends.push(commands.reply.mark());
        }
        self.claim_share(&mut commands);
        self.engine.log.set_tag(0);
        self.order.keep_guest(guest);
        match commands.seals {
            true => {
                let last = self.engine.log.seal_part(place.number(), commands.part.get_or_insert_default());
                // The replies need not wait for the entries that other cores have made meanwhile.
                for (_, shown) in commands.shown.iter_mut().filter(|_| shows_only_keys) {
                    shown.number = shown.number.min(last);
                }
            }
            // Reads may have removed expired keys.
            false => self.engine.log.drop_tags(),
        }
        if late == 0 {
            return self.answer_share(commands);
        }
        // The part tells the log that commands are late, and has changes that other clients wait for.
        if let Some(part) = commands.part.take().filter(|_| commands.seals) {
            match commands.owner == self.id {
                true => self.part_has_come(commands.entry, part),
                false => self.outbox.send(commands.owner, Message::Part(Box::new((commands.entry, part)))),
            }
        }
        self.order.kept.insert(share, (commands, late));
    }

    /// Claims the replies of a share. Returns up to which length they may grow for the next client.
    #[inline]
    fn claim_share(&mut self, commands: &mut Commands) -> usize {
        let bytes = commands.reply.copied();
        if !self.engine.reply_room().is_bounded() {
            return usize::MAX;
        }
        self.flow.count_travelling(&mut commands.holding, (&commands.reply, 0), &mut self.engine);
        bytes + self.flow.replies_kept().min(self.engine.reply_room().first_try())
    }

    /// Runs or refuses a command of a share, or tells for what it has to wait. If it `has_slots`, no lock concerns it.
    #[inline(always)]
    fn run_numbered(
        &mut self,
        session: &mut Session,
        reply: &mut Reply,
        args: Args<'_>,
        (piece, found): (&Piece, &Found),
        how: How,
        has_slots: bool,
    ) -> Result<(), Late> {
        let ((index, row), slot) = (found.row.expect("a piece has a row"), Some(piece.place().slot));
        let request =
            Request { row, index, args, slot, caller: Caller::Share, keys: KeysAre::Here, has_locks: false };
        let plan = match self.calm {
            true => Plan::Run.if_admitted(&self.engine, session, request),
            false => self.plan_numbered(session, request, has_slots),
        };
        if matches!(plan, Plan::Run) {
            self.engine.log.set_tag(piece.tag);
        }
        match self.carry_out(plan, (session, reply), args, found, how) {
            Ok(Outcome::Answered) => Ok(()),
            Ok(Outcome::Later(later)) if matches!(*later, Later::Room(_)) => Err(Late::Room),
            Ok(_) => unreachable!("it ends at once"),
            Err(Detour::Wait(Wait::BusyKey(db, key))) => Err(Late::Busy(db, key)),
            Err(_) => Err(Late::Slots),
        }
    }

    /// Plans a command that stands in the order, on a core that is not calm.
    #[cold]
    fn plan_numbered(&mut self, session: &Session, request: Request<'_>, has_slots: bool) -> Plan {
        self.engine.measure_unread();
        let Request { row, args, .. } = request;
        if self.engine.gates().busy_script.is_some() && row.joined.is_some() && row.is_write() {
            // One core must not refuse its part of a write that others do.
            return Plan::wait(Wait::Core);
        }
        let plan = |core: &Core| core.planner(has_slots).plan_command(session, request);
        match plan(self) {
            Plan::Run
                if self.engine.snapshots.is_open()
                    && self.preparation().prepare_request(session, row, args, Locked::Nothing) =>
            {
                plan(self)
            }
            plan => plan,
        }
    }

    /// Puts a command that could not run where it waits. How many commands of the share wait for that.
    #[cold]
    fn delay(
        &mut self,
        commands: &mut Commands,
        guest: &mut Session,
        delayed: Delayed,
        why: Late,
        has_slots: bool,
    ) -> usize {
        let args = commands.batch.args(delayed.command);
        if let Late::Busy(db, key) = why {
            let row = commands.pieces[delayed.command].row();
            if row.joined.is_some() && !row.is_single_key(args) {
                return self.split(commands, guest, delayed, has_slots);
            }
            self.busy.wait(db, &key, Waiter::Command(delayed));
            return 1;
        }
        if self.locks.is_shut() {
            self.locks.wait_for_core(Waiter::Command(delayed));
            return 1;
        }
        let row = commands.pieces[delayed.command].row();
        let mut slots = Vec::new();
        row.for_each_slot(args, |slot| slots.push(slot));
        slots.sort_unstable();
        slots.dedup();
        let taker = self.names.draw();
        let has_all = self.locks.take(taker, slots.iter().copied());
        self.loans.add_taker(taker, Taker::Command(delayed, slots));
        assert!(!has_all, "one of them is held");
        1
    }

    /// Does a command key by key, so that only the busy ones are late: later commands may need the others. How many of the
    /// parts wait.
    fn split(
        &mut self,
        commands: &mut Commands,
        guest: &mut Session,
        whole: Delayed,
        has_slots: bool,
    ) -> usize {
        let mut command = OwnedBatch::new();
        command.push(commands.batch.args(whole.command));
        let (args, piece, from) = (command.args(0), commands.pieces[whole.command], commands.batch.len());
        let row = piece.row();
        let (first, step) = (usize::from(row.key_range().first), usize::from(row.key_range().step));
        for at in (first..args.len()).step_by(step) {
            commands.batch.push_some(args, (0..first).chain(at..at + step));
            let place = self.engine.keyspace.locate(args.get(at));
            commands.pieces.push(piece.part(place, at > first));
        }
        let parts = from..commands.batch.len();
        commands.splits.push((whole.command, parts.clone()));
        let mut late = 0;
        for part in parts {
            let mut reply = Reply::new(guest.protocol);
            let (args, piece) = (commands.batch.args(part), commands.pieces[part]);
            match self.run_numbered(guest, &mut reply, args, (&piece, &piece.found()), piece.how(), has_slots)
            {
                Ok(()) => commands.late.push((part, reply)),
                Err(why) => {
                    late += self.delay(commands, guest, Delayed { command: part, ..whole }, why, has_slots)
                }
            }
        }
        late
    }

    /// Runs a command of a kept share, whose turn has come. If it `has_slots`, no lock concerns it.
    pub(crate) fn run_delayed(&mut self, delayed: Delayed, has_slots: bool) {
        if self.order.windows.keeps(delayed.share) {
            return self.resume_lane(delayed.share);
        }
        let (mut commands, mut missing) =
            self.order.kept.remove(&delayed.share).expect("it is kept for this");
        let mut guest = self.order.guest.take().unwrap_or_else(|| Box::new(Session::nobody()));
        commands.apply(&commands.section_of(delayed.command), &mut guest);
        let mut reply = Reply::new(guest.protocol);
        self.calm = false;
        // A late command's changes are logged where it runs, and not among the commands of its entry.
        commands.pieces[delayed.command].tag = 0;
        let (args, piece) = (commands.batch.args(delayed.command), commands.pieces[delayed.command]);
        self.engine.stopwatch.begin();
        self.engine.take_slow_entry();
        let result =
            self.run_numbered(&mut guest, &mut reply, args, (&piece, &piece.found()), piece.how(), has_slots);
        commands.slow.extend(self.engine.take_slow_entry().map(|entry| (delayed.command, entry)));
        missing -= 1;
        let is_awaited = commands.seals;
        match result {
            Err(why) => {
                let parts = self.delay(&mut commands, &mut guest, delayed, why, has_slots);
                missing += parts;
                match parts.checked_sub(1) {
                    Some(more) if is_awaited => self.engine.log.delay(more as u32),
                    None if is_awaited => self.engine.log.complete(),
                    _ => {}
                }
            }
            Ok(()) => {
                commands.late.push((delayed.command, reply));
                if is_awaited {
                    self.engine.log.complete();
                }
            }
        }
        if !guest.shown.is_nothing() || !guest.pops.is_empty() {
            commands.keep_shown(commands.section_of(delayed.command).member, &mut guest);
        }
        self.order.keep_guest(guest);
        match missing {
            0 => self.answer_share(commands),
            _ => drop(self.order.kept.insert(delayed.share, (commands, missing))),
        }
    }

    /// All commands of a share have been answered.
    fn answer_share(&mut self, mut commands: Box<Commands>) {
        for (whole, parts) in std::mem::take(&mut commands.splits) {
            let Some(how) = commands.pieces[whole].row().joined else {
                unreachable!("only such commands are split")
            };
            let reply_of =
                |part| commands.late.iter().find(|(late, _)| *late == part).map(|(_, reply)| reply);
            let replies: Vec<_> =
                parts.filter_map(reply_of).map(|r| (r, Mark::default()..r.mark())).collect();
            let mut reply = Reply::new(replies[0].0.protocol());
            join(how, &replies, 0..replies.len(), &mut reply);
            commands.late.push((whole, reply));
        }
        match commands.owner {
            owner if owner == self.id => self.share_answered(self.id, commands),
            owner => self.outbox.send(owner, Message::Answered(commands)),
        }
    }
}
