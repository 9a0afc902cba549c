//! Pipelines whose keys are on several cores: each core gets its commands, all at once.
//!
//! ```text
//!     GET a (0)  SET b (1)  GET c (0)  GET d (2)     core 0 keeps a, c; core 1 gets b; core 2 gets d
//!     <---------- replies, put together in the order of the commands ----------
//! ```
//!
//! All pipelines that a core divides in a turn are one entry of the node's order, so a turn costs one entry and at most one
//! share for each other core, whatever the number of connections and commands.
//!
//! 1. Commands are divided that end at once (`Command::ends_at_once`), are admitted here, and have one key or can be done
//!    by each core for its own keys (`Command::joined`): MGET shows one moment, and MSET is seen whole. Those behind the
//!    first other one follow when these have been answered.
//! 2. A connection waits only for the cores that have commands of its own.
//! 3. Shares come back to their owner, which joins their parts of the log, and uses their memory again.
//! 4. Cores do their shares side by side, so nothing is divided whose order a listener could tell (rule R14). A command whose
//!    events a subscriber may hear is not divided. A write of a key that a cache has is the last command that is: the cache
//!    is told before the rest runs. Monitors get their lines from this core, in the order of the commands.
//! 5. A confined script with one key is divided like any command. No other script is: it may have to begin again, when later
//!    commands have run on other cores (rule R8).
//! 6. Where replies are bounded, only the reads behind the last write can be put off for room (`mod.rs`). So a write is divided together
//!    with only a few earlier commands that may have long replies, by the size of the node's largest collection. For a client whose
//!    replies were long lately, that is none.
//! 7. The log waits for a late write. So none is divided whose slot has a huge value that a snapshot may have yet to read.

use crate::clients::scratch::Scratch;
use crate::connection::{Connection, Whereabouts};
use crate::core::Core;
use crate::core::plan::{Detour, Plan};
use crate::large_values::huge_slots;
use crate::message::divided::{Commands, Piece, Section};
use crate::order::prefetch;
use crate::order::share::{Member, Share, Task};
use crate::waits::{Event, Queue};
use commands::joined::join;
use commands::table::Joined;
use commands::{Command, Row};
use cross_core::order::{Order, Stamp};
use engine::Found;
use engine::{KeysAre, Request};
use replication::CoreLog;
use replication::log::Sealed;
use resp::{Args, Mark, OwnedBatch, Reply};
use slot::Slot;
use smallvec::SmallVec;
use state::clients::{ReplyMode, Session};
use std::ops::Range;
use std::sync::Arc;

/// Bytes of shares that a core keeps for its next entries. Each core gets its own share again, which may still be in its
/// cache.
const SPARE_BYTES: usize = 2 << 20;
/// Entries of one turn: for so many shares there is room where a core is not crowded.
const ENTRIES_A_TURN: usize = 128;
/// Bytes of commands that one entry has at most, about: what is larger travels.
const ENTRY_BYTES: usize = 8 << 20;

/// Where the reply of a command comes from.
#[derive(Clone, Copy)]
enum Source {
    /// The reply of one core.
    Core(u8),
    /// The replies of several cores, joined. The two numbers are the range of [`Entry::key_cores`] that has the cores
    /// of the command's keys.
    Joined(Joined, u32, u32),
}

/// What the clients that listen allow for a command that could be divided.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Allowed {
    /// Nobody can tell when it runs.
    Anywhere,
    /// No later command may run beside it.
    AsLast,
    /// No other command may run beside it.
    Not,
}

/// An entry whose shares are being put together, or are out.
#[derive(Default)]
struct Entry {
    /// By core: those that have come back, or, before the entry is made, those to be sent.
    shares: Vec<Option<Box<Commands>>>,
    /// The cores that have commands of the entry, one bit each. The shares of the others are spares.
    cores: u64,
    members: Vec<Member>,
    /// Of each command.
    sources: Vec<Source>,
    /// The core of each key of joined commands.
    key_cores: Vec<u8>,
    /// Bytes of its commands.
    bytes: usize,
    /// Members that are not answered.
    left: usize,
    /// Shares that are out.
    out: usize,
    /// Whether shares are out, and one of the commands is a write.
    writes: bool,
    /// How many parts of the log have not come, and those that have come ahead of their shares.
    missing_parts: usize,
    parts_ahead: Vec<Sealed>,
    /// Bytes of the shares that are spares.
    spare_bytes: usize,
}

impl Entry {
    /// Returns the share of a core, to which commands are about to be added.
    fn use_share(&mut self, core: u8) -> &mut Commands {
        let share = &mut self.shares[usize::from(core)];
        if self.cores & 1 << core == 0 {
            self.cores |= 1 << core;
            self.spare_bytes -= share.as_ref().map_or(0, |spare| spare.memory());
        }
        share.get_or_insert_default()
    }

    /// Counts a part of the log that has come. With the last one, the entry's number is sealed.
    fn count_part(&mut self, number: u64, log: &mut CoreLog) {
        self.missing_parts -= 1;
        if self.missing_parts == 0 {
            let parts = self
                .used_shares()
                .filter(|(_, share)| share.seals)
                .filter_map(|(_, share)| share.part.as_ref());
            log.seal_joined(number, parts.chain(&self.parts_ahead));
            self.parts_ahead.clear();
        }
    }

    /// Returns the shares with commands that are not out, each with its core.
    fn used_shares(&self) -> impl Iterator<Item = (u8, &Commands)> + Clone {
        slot::ones(self.cores).filter_map(|core| Some((core, self.shares[usize::from(core)].as_deref()?)))
    }
}

/// The entries that this core has made.
#[derive(Default)]
pub(crate) struct Entries {
    entries: Vec<Entry>,
    free: Vec<u32>,
    /// Bytes of the shares of all free entries.
    spare_bytes: usize,
    /// Whether a pipeline was divided since the last tick.
    has_divided: bool,
    /// The one to which this turn's pipelines are added.
    current: Option<u32>,
    /// Entries that have no place yet, and whether they write.
    new: Vec<(Arc<Stamp>, bool)>,
    /// Their shares for other cores.
    outgoing: Vec<(u8, Share)>,
    /// Cores whose rings are nearly full, one bit each: their commands travel.
    pub crowded: u64,
    /// Whether slices are about to move. No entry is planned meanwhile.
    is_held: bool,
}

impl Entries {
    /// Whether an entry for several cores has to wait for a later turn.
    pub fn must_wait(&self) -> bool {
        self.crowded != 0 || self.is_held || self.new.len() >= ENTRIES_A_TURN
    }

    /// Sets whether new entries wait for slices to move.
    pub fn hold(&mut self, is_held: bool) {
        self.is_held = is_held;
    }

    /// Whether commands are divided and not answered, among which there may be a write.
    pub fn may_write(&self) -> bool {
        self.current.is_some() || self.entries.iter().any(|entry| entry.writes)
    }

    /// Frees the spare shares if no pipeline was divided since the last tick. With many cores they add up to much memory.
    pub fn handle_tick(&mut self) {
        if !std::mem::take(&mut self.has_divided) {
            self.drop_oldest_spares(0);
        }
    }

    /// Keeps the shares of free entries within so many bytes. The entries that were freed last are used next, so they keep
    /// theirs.
    fn drop_oldest_spares(&mut self, kept_bytes: usize) {
        for &number in &self.free {
            if self.spare_bytes <= kept_bytes {
                return;
            }
            let entry = &mut self.entries[number as usize];
            self.spare_bytes -= std::mem::take(&mut entry.spare_bytes);
            entry.shares.fill_with(|| None);
        }
    }

    /// Whether no share is out.
    pub fn is_empty(&self) -> bool {
        self.entries.len() == self.free.len() && self.new.is_empty()
    }
}

impl Core {
    /// The cores that the commands from the `from`-th on concern, one bit each, and up to which of them they may be divided.
    fn homes_of(
        &self,
        connection: &Connection,
        bytes: &[u8],
        scratch: &Scratch,
        from: usize,
    ) -> (u64, usize) {
        let session = &connection.session;
        let is_ordinary = session.stream.is_none()
            && session.transaction.is_none()
            && session.reply_mode == ReplyMode::On
            && !session.asking
            && !session.caching
            && session.reply_room == 0
            // A monitor gets the line of each of its own commands behind the reply.
            && session.monitor.is_none()
            // While a script runs, lines for monitors wait for its end.
            && !(self.engine.effects().is_monitored() && self.engine.has_script());
        if !is_ordinary || self.roles.holds.await_entries() {
            return (0, from);
        }
        let is_calm = self.is_calm();
        let has_listeners = self.engine.effects().is_listening() || session.tracker.is_some();
        let (mut homes, mut last_script) = (0, None);
        let huge_slots = Some(&self.engine.facts().node.huge_slots).filter(|slots| slots.has(None));
        let is_bounded = self.engine.reply_room().is_bounded();
        let (most_long, mut long) = (self.flow.unchecked_commands(&connection.flow), 0);
        for (i, found) in scratch.found.iter().enumerate().skip(from) {
            let (Some((index, row)), Some((at, place))) = (found.row, found.first) else { return (homes, i) };
            let (args, slot) = (scratch.batch.args(bytes, i), place.slot);
            if is_bounded {
                if long > most_long && (!row.can_repeat() || self.engine.effects().is_monitored()) {
                    return (homes, i);
                }
                // Short replies add up, too, when many clients find little room.
                long += usize::from(row.may_reply_long(args) || row.can_repeat() && self.flow.is_tight());
            }
            let is_single = row.has_always_one_key() || row.is_single_key(args);
            let can_be_divided = at <= usize::from(u16::MAX)
                && (row.ends_at_once()
                    || is_single && self.may_divide_script(session, (index, row), args, &mut last_script))
                && (is_single || row.joined.is_some() && row.has_whole_groups(args))
                && !huge_slots.is_some_and(|slots| huge_slots::may_change(slots, row, args))
                && (self.engine.serves(row, args, slot) || self.may_divide_in_cluster(row, args, slot));
            let request = Request::of_client((index, row), args, Some(slot), KeysAre::NotSought);
            let waits_here = || {
                let plan = self.look_closely(session, args, found);
                !matches!(plan, Plan::Run | Plan::Detour(Detour::Travel(_) | Detour::Lock))
            };
            if !can_be_divided || !is_calm && waits_here() || self.engine.admit(session, request).is_err() {
                return (homes, i);
            }
            let allowed = match has_listeners {
                true => self.allowed_by_listeners(session, row, args, is_single),
                false => Allowed::Anywhere,
            };
            if allowed == Allowed::Not {
                return (homes, i);
            }
            homes |= 1 << self.homes.of(slot);
            if allowed == Allowed::AsLast {
                return (homes, i + 1);
            }
            if !is_single {
                let _ = row.for_each_key(args, |at| homes |= 1 << self.home_of_key(args.get(at)));
            }
        }
        (homes, scratch.found.len())
    }

    /// Whether a command calls a script that may run in a share. `last` is the command's index and the script of the last one
    /// that may.
    fn may_divide_script<'a>(
        &self,
        session: &Session,
        (index, row): Row,
        args: Args<'a>,
        last: &mut Option<(u16, &'a [u8])>,
    ) -> bool {
        let script = Some((index, args.get(1)));
        // The core of a share knows neither the client's rights nor its cache, and shows no commands.
        let may = *last == script
            || session.user == self.engine.settings().free_user
                && session.tracker.is_none()
                && !self.engine.effects().is_monitored()
                // One that only reads passes a hold of writes, and the hold would wait for its entry.
                && !self.engine.gates().hold_writes()
                && self.engine.calls_confined(row, args);
        if may {
            *last = script;
        }
        may
    }

    /// Returns how far subscribers and caches let a command be divided.
    fn allowed_by_listeners(
        &self,
        session: &Session,
        row: &Command,
        args: Args<'_>,
        is_single: bool,
    ) -> Allowed {
        let (effects, node) = (self.engine.effects(), &self.engine.facts().node);
        if effects.may_be_heard(node, session.db, row, args) {
            return Allowed::Not;
        }
        if !row.may_write() {
            return Allowed::Anywhere;
        }
        // A cache hears of its own write directly behind the reply. And shares leave a core before its invalidations do.
        if session.tracker.is_some() || self.pushes.has_invalidation_by(session.id) {
            return Allowed::Not;
        }
        let mut is_cached = false;
        if effects.is_tracked() {
            let _ =
                row.for_each_key(args, |at| is_cached = is_cached || node.audience.caches.has(args.get(at)));
        }
        match (is_cached, is_single) {
            (false, _) => Allowed::Anywhere,
            (true, true) => Allowed::AsLast,
            (true, false) => Allowed::Not,
        }
    }

    /// Whether the cluster cannot refuse one part of this command and let another run. It could if the keys of a write are
    /// in several slots, or in one that is moving. `first` is the slot of the first key.
    fn may_divide_in_cluster(&self, row: &Command, args: Args<'_>, first: Slot) -> bool {
        if !row.is_write() {
            return true;
        }
        let mut is_one_slot = true;
        row.for_each_slot(args, |slot| is_one_slot &= slot == first);
        is_one_slot && self.engine.is_stable(first)
    }

    fn home_of_key(&self, key: &[u8]) -> u8 {
        self.homes.of(slot::slot_of(key))
    }

    /// Divides a connection's commands from the `from`-th on among the cores of their keys. If that is of no use, since they
    /// are all for one core or cannot be divided, it tells from which one on it may be.
    pub(crate) fn divide(
        &mut self,
        connection: &mut Connection,
        bytes: &[u8],
        scratch: &Scratch,
        from: usize,
    ) -> Option<usize> {
        if let [Found { row: Some((_, row)), .. }] = scratch.found[from..]
            && row.has_always_one_key()
        {
            return Some(from + 1);
        }
        let (homes, until) = self.homes_of(connection, bytes, scratch, from);
        if homes.count_ones() < 2 || homes & self.entries.crowded != 0 || self.entries.is_held {
            return Some(until + 1);
        }
        let frames = &scratch.batch.commands()[from..until];
        let size = (frames[frames.len() - 1].end - frames[0].start) as usize;
        let full = self.entries.current.map_or(0, |number| self.entries.entries[number as usize].bytes);
        if full + size > ENTRY_BYTES {
            return Some(until + 1);
        }
        let number = self.current_entry();
        let mut entry = std::mem::take(&mut self.entries.entries[number as usize]);
        entry.bytes += size;
        let (member, first) = (entry.members.len() as u32, entry.sources.len());
        let shares = homes.count_ones() as usize;
        for home in slot::ones(homes) {
            let share = entry.use_share(home);
            (share.owner, share.entry) = (self.id, number);
            prefetch::room_for_commands(share, frames.len().div_ceil(shares), size / shares);
            share.sections.push(Section::new(member, share.pieces.len(), &connection.session));
            share
                .trackers
                .extend(connection.session.tracker.iter().map(|tracker| (member, Arc::clone(tracker))));
        }
        if self.engine.effects().is_monitored() {
            self.show_divided(&connection.session, bytes, scratch, from..until);
        }
        let only_reads_from = self.only_reads_from(&scratch.found[..until]);
        // A read in front of a write may be late, too. The write must not reach a replica before what that read has seen.
        let is_write = |found: &Found| found.row.is_some_and(|(_, row)| row.may_write());
        let logged_until = scratch.found[..until].iter().rposition(is_write).map_or(0, |at| at + 1);
        for (i, found) in scratch.found[..until].iter().enumerate().skip(from) {
            let (Some((index, row)), Some((at, place))) = (found.row, found.first) else {
                unreachable!("it has a key")
            };
            let args = || scratch.batch.args(bytes, i);
            if i < only_reads_from && self.has_memory_limit() && row.makes_long_reply_once() {
                connection.session.has_popped = true;
                // A share does not tell what each of its commands frees.
                if row.only_removes() {
                    connection.session.freed = usize::MAX;
                }
            }
            if !row.has_always_one_key() && !row.is_single_key(args()) {
                self.join(&mut entry, args(), found, i >= only_reads_from, i < logged_until);
                continue;
            }
            let home = self.homes.of(place.slot);
            let share = entry.shares[usize::from(home)].as_mut().expect("just made");
            share.batch.push(args());
            let tag = entry.sources.len() as u32 + 1;
            share.pieces.push(Piece::new(index, at, place, tag, false).with_put_off(i >= only_reads_from));
            share.seals |= i < logged_until;
            entry.sources.push(Source::Core(home));
        }
        let rest = (until < scratch.found.len()).then(|| scratch.batch.to_owned(bytes, until));
        let commands = first..entry.sources.len();
        entry.members.push(Member {
            conn: connection.id,
            commands,
            missing: homes,
            rest,
            shown: Default::default(),
        });
        self.entries.entries[number as usize] = entry;
        connection.whereabouts = Whereabouts::Away;
        connection.flow.departed = match scratch.batch.args(bytes, from).sent_len_bound() {
            // Big values are not among the bytes.
            usize::MAX => (from..scratch.found.len()).map(|i| scratch.batch.args(bytes, i).sent_len()).sum(),
            _ => size,
        };
        connection.session.last_command =
            scratch.found[until - 1].row.map_or(commands::Table::NO_COMMAND, |(index, _)| index);
        None
    }

    /// Rule 6: returns from which of these commands on all can be put off.
    fn only_reads_from(&self, commands: &[Found]) -> usize {
        // Monitors would see the commands twice.
        if !self.engine.reply_room().is_bounded() || self.engine.effects().is_monitored() {
            return commands.len();
        }
        commands
            .iter()
            .rposition(|found| !found.row.is_some_and(|(_, row)| row.can_repeat()))
            .map_or(0, |at| at + 1)
    }

    /// Shows commands that are divided to the clients that monitor.
    #[cold]
    fn show_divided(&mut self, session: &Session, bytes: &[u8], scratch: &Scratch, commands: Range<usize>) {
        for i in commands {
            if scratch.found[i].row.is_some_and(|(_, row)| commands::monitor::is_shown(row)) {
                self.engine.show(session.db, session, scratch.batch.args(bytes, i));
            }
        }
        self.pass_on(session.id);
    }

    /// Gives each core its keys of one command. If it `is_logged`, these cores seal a part of the entry.
    fn join(
        &mut self,
        entry: &mut Entry,
        args: Args<'_>,
        found: &Found,
        may_be_put_off: bool,
        is_logged: bool,
    ) {
        let (Some((index, row)), tag) = (found.row, entry.sources.len() as u32 + 1) else {
            unreachable!("it was planned")
        };
        let (first, step) = (usize::from(row.key_range().first), usize::from(row.key_range().step));
        let from = entry.key_cores.len();
        entry.key_cores.extend((first..args.len()).step_by(step).map(|at| self.home_of_key(args.get(at))));
        let homes = entry.key_cores[from..].iter().fold(0_u64, |homes, home| homes | 1 << home);
        let mut is_counted = false;
        for home in slot::ones(homes) {
            let share = entry.shares[usize::from(home)].as_mut().expect("made for this connection");
            let keys = entry.key_cores[from..].iter().enumerate().filter(|(_, core)| **core == home);
            let groups = keys.clone().flat_map(|(key, _)| (first + key * step..).take(step));
            share.batch.push_some(args, (0..first).chain(groups));
            let key = keys.map(|(key, _)| first + key * step).next().expect("it has one there");
            let place = self.engine.keyspace.locate(args.get(key));
            share.pieces.push(Piece::new(index, first, place, tag, is_counted).with_put_off(may_be_put_off));
            share.seals |= is_logged;
            is_counted = true;
        }
        entry.sources.push(match (homes.count_ones(), row.joined) {
            (1, _) => Source::Core(homes.trailing_zeros() as u8),
            (_, Some(how)) => Source::Joined(how, from as u32, entry.key_cores.len() as u32),
            _ => unreachable!("it can be joined"),
        });
    }

    /// The entry to which pipelines of this turn are added.
    fn current_entry(&mut self) -> u32 {
        let cores = usize::from(self.cores);
        let Entries { entries, free, current, spare_bytes, .. } = &mut self.entries;
        *current.get_or_insert_with(|| {
            let number = free.pop().unwrap_or_else(|| {
                entries.push(Entry { shares: (0..cores).map(|_| None).collect(), ..Entry::default() });
                (entries.len() - 1) as u32
            });
            *spare_bytes -= entries[number as usize].spare_bytes;
            number
        })
    }

    /// Makes an entry of the order, of shares for some cores. It has a number of its own.
    pub(crate) fn make_entry(&mut self, shares: impl Iterator<Item = (u8, Task)>) {
        let stamp = Arc::new(Stamp::default());
        shares.for_each(|(core, task)| self.give_share(core, Share { stamp: Arc::clone(&stamp), task }));
        self.add_entry(stamp, true);
    }

    fn give_share(&mut self, core: u8, share: Share) {
        match core == self.id {
            true => self.handle_share(share),
            false => self.entries.outgoing.push((core, share)),
        }
    }

    fn add_entry(&mut self, stamp: Arc<Stamp>, writes: bool) {
        self.engine.totals_mut().entries += 1;
        self.entries.new.push((stamp, writes));
    }

    /// Tells which cores, one bit each, have nearly no room for shares.
    pub fn set_crowded(&mut self, cores: u64) {
        self.entries.crowded = cores;
        if cores == 0 && self.parked.has(Queue::Room) && !self.entries.is_held {
            self.wake(Event::RoomInOrder);
            self.run_ready();
        }
    }

    /// Whether the order, or a change of the active cores, has work left for this core at the end of a turn. Nothing else would wake the core for it.
    pub fn is_due_in_order(&self) -> bool {
        self.has_shares()
            || self.entries.current.is_some()
            || !self.entries.new.is_empty()
            || self.is_parking_due()
    }

    /// The next share for another core. All of them must be published before [`Core::enter`] is called.
    pub fn poll_share(&mut self) -> Option<(u8, Share)> {
        self.borrow_collected();
        if let Some(number) = self.entries.current.take() {
            self.send_entry(number);
        }
        self.entries.outgoing.pop()
    }

    fn send_entry(&mut self, number: u32) {
        self.entries.has_divided = true;
        let mut entry = std::mem::take(&mut self.entries.entries[number as usize]);
        let writes = entry.used_shares().any(|(_, share)| share.seals);
        if writes {
            // The owner has a part of each number, too: what its own commands did before belongs there.
            let own = entry.use_share(self.id);
            (own.owner, own.entry, own.seals) = (self.id, number, true);
        }
        (entry.left, entry.writes) = (entry.members.len(), writes);
        let stamp = Arc::new(Stamp::default());
        for core in slot::ones(entry.cores) {
            let share = entry.shares[usize::from(core)].take().expect("it is in use");
            (entry.out, entry.missing_parts) =
                (entry.out + 1, entry.missing_parts + usize::from(share.seals));
            self.give_share(core, Share { stamp: Arc::clone(&stamp), task: Task::Commands(share) });
        }
        self.entries.entries[number as usize] = entry;
        self.add_entry(stamp, writes);
    }

    /// Gives all new entries their places. The last number that they have or are behind, up to which
    /// [`Core::catch_up`] is to be called; none if there are no new ones.
    pub fn enter(&mut self, order: &Order) -> Option<u64> {
        let mut last = None;
        let mut new = std::mem::take(&mut self.entries.new);
        for (stamp, writes) in new.drain(..) {
            let place = stamp.enter(order, writes, |lost| self.give_up_number(lost));
            last = last.max(Some(place.number()));
        }
        self.entries.new = new;
        last
    }

    /// Seals nothing under a number that was drawn in vain: readers of the log wait for each number.
    pub fn give_up_number(&mut self, lost: u64) {
        let stamp = Arc::new(Stamp::at(cross_core::order::Place::of(lost)));
        self.handle_share(Share { stamp, task: Task::Seal });
    }

    /// The part of the log has come of a share that has late commands.
    pub(crate) fn part_has_come(&mut self, entry: u32, part: Sealed) {
        let (entry, number) = (&mut self.entries.entries[entry as usize], part.number);
        entry.parts_ahead.push(part);
        entry.count_part(number, &mut self.engine.log);
    }

    /// A share of this core's has come back from a core, with the replies.
    pub(crate) fn share_answered(&mut self, core: u8, mut commands: Box<Commands>) {
        prefetch::replies(&commands);
        let number = commands.entry;
        let mut entry = std::mem::take(&mut self.entries.entries[number as usize]);
        for (command, slow_entry) in std::mem::take(&mut commands.slow) {
            let Member { conn, .. } = entry.members[commands.section_of(command).member as usize];
            if let Some(connection) = self.connections.get(&conn) {
                self.engine.facts().node.command_logs.set_slow_client(
                    slow_entry,
                    &connection.session,
                    self.engine.config(),
                );
            }
        }
        commands.shown.drain(..).for_each(|(member, shown)| entry.members[member as usize].shown.add(shown));
        let sealed = commands.part.as_ref().filter(|_| commands.seals).map(|part| part.number);
        entry.shares[usize::from(core)] = Some(commands);
        sealed.into_iter().for_each(|sealed| entry.count_part(sealed, &mut self.engine.log));
        entry.out -= 1;
        for at in 0..entry.members.len() {
            let member = &mut entry.members[at];
            if member.missing & (1 << core) != 0 {
                member.missing &= !(1 << core);
                if member.missing == 0 {
                    entry.left -= 1;
                    self.answer_member(&mut entry, at);
                }
            }
        }
        if entry.left == 0 && entry.out == 0 {
            for core in slot::ones(std::mem::take(&mut entry.cores)) {
                let share = entry.shares[usize::from(core)].as_mut().expect("no share is out");
                for big in share.batch.take_bigs() {
                    self.engine.keyspace.discard_buffer(big);
                }
                share.clear();
                entry.spare_bytes += share.memory();
            }
            self.entries.spare_bytes += entry.spare_bytes;
            entry.members.clear();
            entry.sources.clear();
            entry.key_cores.clear();
            (entry.bytes, entry.writes) = (0, false);
            self.entries.free.push(number);
        }
        self.entries.entries[number as usize] = entry;
        self.entries.drop_oldest_spares(SPARE_BYTES);
    }

    /// Puts the replies of a connection together, and lets it go on.
    fn answer_member(&mut self, entry: &mut Entry, at: usize) {
        let Member { conn, ref commands, shown, .. } = entry.members[at];
        let member_commands = commands.clone();
        let rest = entry.members[at].rest.take();
        // As long as the client's commands are under way, its cache is told in front of their replies, too.
        self.deliver_here();
        let Some(mut connection) = self.connections.remove(&conn) else { return };
        self.pushes.note_answered(connection.session.id);
        connection.session.shown.add(shown);
        entry.used_shares().for_each(|(_, share)| connection.session.pops.append_of(at as u32, &share.pops));
        connection.whereabouts = Whereabouts::Ready;
        if connection.out.is_empty() {
            connection.out.reuse(self.spare.take(connection.last_sent));
        }
        let mut replies = Replies { entry, member: at as u32, next: [usize::MAX; 64] };
        let bound =
            entry.used_shares().fold(0_usize, |sum, (_, share)| sum.saturating_add(share.size_bound()));
        let may_be_large = bound >= self.engine.settings().large_from;
        let put_off = entry
            .used_shares()
            .flat_map(|(_, share)| &share.put_off)
            .filter(|(member, _)| *member == at as u32);
        let answered = put_off.map(|(_, tag)| *tag as usize - 1).min().unwrap_or(member_commands.end);
        for source in &entry.sources[member_commands.start..answered] {
            let mark = connection.out.mark();
            match *source {
                Source::Core(core) => {
                    let (reply, range) = replies.next(core);
                    connection.out.append_part(reply, range.start, range.end);
                }
                Source::Joined(how, from, to) => {
                    replies.join(how, &entry.key_cores[from as usize..to as usize], &mut connection.out)
                }
            }
            if may_be_large {
                self.note_sizes(&replies, *source, &connection.session, connection.out.len_since(mark));
            }
        }
        let highest = entry.used_shares().map(|(_, share)| share.highest).max();
        connection.highest = connection.highest.max(highest.unwrap_or(0));
        // The client may have been killed while a command waited for a busy key.
        if answered < member_commands.end && connection.is_listed() {
            let mut commands = replies.take_commands(&entry.sources[answered..member_commands.end]);
            rest.iter().for_each(|rest| (0..rest.len()).for_each(|at| commands.push(rest.args(at))));
            // With room of its own, however little, the first of them is not divided again.
            connection.session.reply_room = 1;
            self.defer(&mut connection, commands, 0);
        } else if let Some(rest) = rest.filter(|_| connection.is_listed()) {
            if connection.session.gets_pushes() {
                self.push_unsent(&mut connection);
            }
            match self.engine.reply_room().is_bounded() && !connection.has_read_enough() {
                true => self.defer(&mut connection, rest, 0),
                false => self.execute_owned(&mut connection, rest),
            }
        }
        self.note_replies(&mut connection);
        if !connection.input.is_empty() {
            self.agenda.make_runnable(&mut connection);
        }
        self.put_back(connection);
    }

    /// Keeps the command whose reply of so many bytes was taken last, if it is large enough for COMMANDLOG.
    #[cold]
    fn note_sizes(&self, replies: &Replies<'_>, source: Source, session: &Session, reply: usize) {
        let keys = match source {
            Source::Core(core) => {
                let (args, _) = replies.last(core);
                return self.engine.note_sizes(session, args, args.sent_len(), reply);
            }
            Source::Joined(_, from, to) => &replies.entry.key_cores[from as usize..to as usize],
        };
        let cores = (0..self.cores).filter(|core| keys.contains(core));
        let parts: usize = cores.map(|core| replies.last(core).0.sent_len()).sum();
        if parts.max(reply) >= self.engine.settings().large_from {
            let whole = replies.whole(keys);
            self.engine.note_sizes(session, whole.args(0), whole.args(0).sent_len(), reply);
        }
    }
}

/// The replies of one member, taken share by share.
struct Replies<'a> {
    entry: &'a Entry,
    member: u32,
    /// The connection's next command in each share. Its commands in one share are in a row.
    next: [usize; 64],
}

impl<'a> Replies<'a> {
    /// The reply to its next command on a core.
    #[inline(always)]
    fn next(&mut self, core: u8) -> (&'a Reply, Range<Mark>) {
        let share = self.entry.shares[usize::from(core)].as_ref().expect("all of them are here");
        let next = &mut self.next[usize::from(core)];
        if *next == usize::MAX {
            let section = share.sections.partition_point(|section| section.member < self.member);
            *next = share.sections[section].first;
        }
        *next += 1;
        if share.late.is_empty() {
            return (&share.reply, share.reply_of(*next - 1));
        }
        match share.late.iter().find(|(command, _)| *command == *next - 1) {
            Some((_, late)) => (late, Mark::default()..late.mark()),
            None => (&share.reply, share.reply_of(*next - 1)),
        }
    }

    /// Returns the command on a core whose reply was taken last, with its row.
    fn last(&self, core: u8) -> (Args<'a>, &'static Command) {
        let share = self.entry.shares[usize::from(core)].as_ref().expect("all of them are here");
        let command = self.next[usize::from(core)] - 1;
        (share.batch.args(command), share.pieces[command].row())
    }

    /// Puts the command together again whose replies were joined last. `keys` are the cores of its keys.
    fn whole(&self, keys: &[u8]) -> OwnedBatch {
        let (part, row) = self.last(keys[0]);
        let (first, step) = (usize::from(row.key_range().first), usize::from(row.key_range().step));
        let mut words: Vec<&[u8]> = part.iter().take(first).collect();
        let mut next = [first; 64];
        for &core in keys {
            let at = &mut next[usize::from(core)];
            words.extend(self.last(core).0.from(*at).iter().take(step));
            *at += step;
        }
        OwnedBatch::of(&words)
    }

    /// Returns the next commands instead of their replies.
    #[cold]
    fn take_commands(&mut self, sources: &[Source]) -> OwnedBatch {
        let (entry, mut commands) = (self.entry, OwnedBatch::new());
        for source in sources {
            match *source {
                Source::Core(core) => {
                    self.next(core);
                    commands.push(self.last(core).0);
                }
                Source::Joined(_, from, to) => {
                    let keys = &entry.key_cores[from as usize..to as usize];
                    slot::ones(keys.iter().fold(0, |cores, core| cores | 1 << core))
                        .for_each(|core| _ = self.next(core));
                    commands.push(self.whole(keys).args(0));
                }
            }
        }
        commands
    }

    /// Makes one reply of those to the parts of a command. `keys` are the cores of its keys.
    fn join(&mut self, how: Joined, keys: &[u8], out: &mut Reply) {
        let mut cores: SmallVec<u8, 8> = SmallVec::new();
        let mut parts: SmallVec<(&Reply, Range<Mark>), 8> = SmallVec::new();
        let mut part_of = [0_u8; 64];
        for &core in keys {
            if !cores.contains(&core) {
                part_of[usize::from(core)] = cores.len() as u8;
                cores.push(core);
                parts.push(self.next(core));
            }
        }
        join(how, &parts, keys.iter().map(|core| part_of[usize::from(*core)].into()), out);
    }
}
