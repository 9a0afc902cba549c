//! The commands that an entry of the order has for one core, and their replies. `order/divide.rs` makes them.

use cluster::Family;
use commands::{Command, Table};
use engine::{Found, How};
use keyspace::Place;
use replication::log::Sealed;
use replication::sync::Shown;
use resp::{Mark, OwnedBatch, Protocol, Reply};
use slot::Slot;
use state::clients::Session;
use state::clients::pops::Pops;
use state::flow::budget::Holding;
use state::pushes::tracking::Tracker;
use std::ops::Range;
use std::sync::Arc;

/// Commands of some connections of one core for another, or for itself.
#[derive(Default)]
pub struct Commands {
    /// The core of the connections.
    pub owner: u8,
    /// The number of the entry at its owner.
    pub entry: u32,
    /// The commands, connection after connection.
    pub batch: OwnedBatch,
    /// The look-up of each command, done by the owner.
    pub pieces: Vec<Piece>,
    /// The clients of the commands, in order.
    pub sections: Vec<Section>,
    /// The clients that track keys, by their numbers as members, ascending.
    pub trackers: Vec<(u32, Arc<Tracker>)>,
    /// The first command whose key has not been brought into the cache.
    pub prefetched: usize,
    /// Whether the core seals a part of the entry's number.
    pub seals: bool,
    /// That part, unless it has gone ahead because a command is late.
    pub part: Option<Sealed>,
    /// The replies, in order.
    pub reply: Reply,
    /// Where each of them ends.
    pub ends: Vec<Mark>,
    /// The memory of the replies, if they are long.
    pub holding: Holding,
    /// For each client whose last reads had no room: its number as a member, and the tag of the first of them. They have no replies.
    pub put_off: Vec<(u32, u32)>,
    /// Replies of commands that had to wait for their slot or key, by their index. In `reply` they have no bytes.
    pub late: Vec<(usize, Reply)>,
    /// Commands that were done key by key, and the commands behind all others that they became.
    pub splits: Vec<(usize, Range<usize>)>,
    /// Commands that took long, by their index, and the ids of their entries in the slow log.
    pub slow: Vec<(usize, i64)>,
    /// What the replies show, by the numbers of their clients as members (sync commit).
    pub shown: Vec<(u32, Shown)>,
    /// What they have popped, by the same numbers.
    pub pops: Pops,
    /// No change that these commands made or saw has a higher log number.
    pub highest: u64,
}

impl Commands {
    /// Forgets everything but its memory.
    pub fn clear(&mut self) {
        self.batch.clear_for_reuse();
        self.reply.clear();
        self.pieces.clear();
        self.ends.clear();
        self.sections.clear();
        self.trackers.clear();
        self.late.clear();
        self.put_off.clear();
        self.holding = Holding::default();
        self.splits.clear();
        self.slow.clear();
        self.pops.truncate(0);
        self.part.iter_mut().for_each(Sealed::clear);
        (self.seals, self.highest, self.prefetched) = (false, 0, 0);
    }

    /// Bytes of its memory, about.
    pub fn memory(&self) -> usize {
        let (pieces, ends) = (self.pieces.capacity(), self.ends.capacity());
        let log = self.part.as_ref().map_or(0, Sealed::memory);
        self.batch.memory()
            + self.reply.capacity()
            + log
            + pieces * size_of::<Piece>()
            + ends * size_of::<Mark>()
    }

    /// Returns an upper bound for the bytes of its commands, and for those of their replies.
    pub fn size_bound(&self) -> usize {
        let requests = if self.batch.is_empty() { 0 } else { self.batch.args(0).sent_len_bound() };
        requests.max(self.reply.len() + self.late.iter().map(|(_, reply)| reply.len()).sum::<usize>())
    }

    /// Returns the section that has a command.
    pub fn section_of(&self, command: usize) -> Section {
        let split = self.splits.iter().find(|(_, parts)| parts.contains(&command));
        let command = split.map_or(command, |(whole, _)| *whole);
        self.sections[self.sections.partition_point(|section| section.first <= command) - 1]
    }

    /// Puts a session into the state of the client that has sent a section.
    #[inline]
    pub fn apply(&self, section: &Section, session: &mut Session) {
        section.apply(session);
        let at = self.trackers.binary_search_by_key(&section.member, |(member, _)| *member);
        session.tracker = at.ok().map(|at| Arc::clone(&self.trackers[at].1));
        session.id = session.tracker.as_ref().map_or(0, |tracker| tracker.id());
    }

    /// Keeps what the reply of a command shows and has popped, which has just run in this session.
    pub fn keep_shown(&mut self, member: u32, session: &mut Session) {
        if !session.pops.is_empty() {
            self.pops.append_as(member, &mut session.pops);
        }
        let shown = std::mem::take(&mut session.shown);
        match self.shown.last_mut() {
            Some((last, all)) if *last == member => all.add(shown),
            _ => self.shown.push((member, shown)),
        }
    }

    /// Where a reply lies in `reply`.
    pub fn reply_of(&self, command: usize) -> Range<Mark> {
        let start = command.checked_sub(1).map_or(Mark::default(), |before| self.ends[before]);
        start..self.ends[command]
    }
}

/// A command of a share, or this core's part of one: what its look-up found, in few words, since it travels between cores.
/// The key hash is the same on all of them.
#[derive(Clone, Copy)]
pub struct Piece {
    pub(crate) hash: u64,
    pub(crate) slot: Slot,
    pub(crate) row: u16,
    pub(crate) first_key: u16,
    /// Another core has a part of the same command, and counts it.
    pub is_counted: bool,
    /// The client has sent only reads from this command on, so that all of them can be done again later.
    pub may_be_put_off: bool,
    /// Where the command stands among all of the entry: the log has them in this order.
    pub tag: u32,
}

impl Piece {
    /// A command with this row, and its first key at this argument and place.
    pub fn new(row: u16, first_key: usize, place: Place, tag: u32, is_counted: bool) -> Piece {
        let Place { slot, hash } = place;
        Piece { hash, slot, row, first_key: first_key as u16, is_counted, may_be_put_off: false, tag }
    }

    /// Returns the same piece, which may be put off for room or not.
    #[inline]
    pub fn with_put_off(self, may_be_put_off: bool) -> Piece {
        Piece { may_be_put_off, ..self }
    }

    /// Returns the piece for one key of the command, whose place is given. Only one of a command's parts is counted.
    pub fn part(self, place: Place, is_counted: bool) -> Piece {
        let Place { slot, hash } = place;
        Piece { slot, hash, is_counted: self.is_counted || is_counted, ..self }
    }

    /// How the command runs. The owner of the entry has shown it to the clients that monitor.
    #[inline]
    pub fn how(&self) -> How {
        How { is_counted: self.is_counted, is_shown: true, at_once: true, ..How::default() }
    }

    /// The command's row.
    #[inline]
    pub fn row(&self) -> &'static Command {
        Table::standard().row_at(self.row)
    }

    /// Where its first key lives.
    #[inline]
    pub fn place(&self) -> Place {
        Place { slot: self.slot, hash: self.hash }
    }

    /// The result of looking the command up.
    #[inline]
    pub fn found(&self) -> Found {
        Found { row: Some((self.row, self.row())), first: Some((self.first_key.into(), self.place())) }
    }
}

/// Commands in a row that one connection sent, and what of its state they need.
#[derive(Clone, Copy, Debug)]
pub struct Section {
    /// The number of the connection among those of the entry.
    pub member: u32,
    /// The first of its commands.
    pub first: usize,
    pub(crate) db: u16,
    pub(crate) protocol: Protocol,
    pub(crate) readonly: bool,
    pub(crate) no_touch: bool,
    pub(crate) is_import_source: bool,
    pub(crate) family: Family,
    pub(crate) is_tls: bool,
    pub(crate) is_plain: bool,
    pub(crate) crosses_slots: bool,
}

impl Section {
    /// Commands of a client in this state.
    pub fn new(member: u32, first: usize, session: &Session) -> Section {
        let Session { db, protocol, readonly, no_touch, is_import_source, family, is_tls, is_plain, .. } =
            *session;
        Section {
            member,
            first,
            db,
            protocol,
            readonly,
            no_touch,
            is_import_source,
            family,
            is_tls,
            is_plain,
            crosses_slots: session.crosses_slots,
        }
    }

    /// The database that the client has selected.
    pub fn db(&self) -> u16 {
        self.db
    }

    /// Puts a session into the client's state.
    fn apply(&self, session: &mut Session) {
        session.db = self.db;
        session.protocol = self.protocol;
        session.readonly = self.readonly;
        session.no_touch = self.no_touch;
        session.is_import_source = self.is_import_source;
        session.family = self.family;
        session.is_tls = self.is_tls;
        session.is_plain = self.is_plain;
        session.crosses_slots = self.crosses_slots;
    }
}
