//! A replica applies its primary's stream, in windows (rule R10).
//!
//! ```text
//!     stream: SET a 1 | SET b 2 | MULTI, SET a 3, EXEC | LMOVE a b | SET a 4 | LMOVE b a | .. | FLUSHALL | SET c 6
//!     window  |------------ a lane for each slice -----| |--- one core has all keys ---------| |- alone -| |-- ..
//! ```
//!
//! 1. Readers see the stream up to the end of a command or transaction, and nothing behind it. The lanes of a window run side by side,
//!    as one entry of the node's order. MSET, DEL and the like are divided among them. From any other command with keys of several
//!    slices on, one core has all keys for a while, and runs all that comes: to bring cores together costs more than many commands.
//!    A command for all cores is a window by itself. A published message comes after the writes before it: its readers find them made.
//! 2. MULTI .. EXEC is one unit: nobody sees half of it.
//! 3. [`Applier::processed`] moves only at the end of a window. What a cut link leaves of a command, or of a
//!    transaction without its EXEC, is dropped, and asked for again from there.
//! 4. At a command that this node does not have, or that fails, the applier stops for good ([`Applier::stop`]), unless its
//!    rules let it skip such commands. An unknown command ends its window. After one that fails, its core runs no further
//!    command and the window does not count as processed, although other cores have done their parts.
//! 5. The link of an atomic slot migration is applied in the same way ([`Applier::of_import`]). It may only write to its slots,
//!    and load functions.
//! 6. One window runs at a time (`schedule.rs`). Meanwhile the next one is parsed and put together (`window.rs`).
//!
//! Not here: the link, its offsets in the primary's count, and acknowledgements (the shell's hub).

mod deletions;
mod excerpt;
mod marks;
mod schedule;
mod window;

use self::deletions::Deletions;
use self::excerpt::{Excerpt, Source};
use self::marks::Marks;
use self::schedule::Schedule;
use self::window::{Closed, Part, Window};
use acl::{Name, Renames};
pub use commands::problems::{Problem, Problems};
use commands::table::{Flags, ScriptCall, Trait};
use commands::{Command, Product, Run, Table};
use node::{Errand, Ran};
use resp::{Args, Limits, OwnedBatch, Partial, ProtocolError, State};
use slot::{Homes, SlotSet};
use state::clients::StreamErrors;
use state::facts::ActiveCores;
use std::collections::VecDeque;
use std::sync::Arc;

/// Commands parsed at once.
const CHUNK: usize = 1024;
/// Bytes of the stream in a window, about: some milliseconds of work for a core.
const WINDOW: usize = 1 << 20;
/// The same for an import, beside which the cores serve their clients.
const IMPORT_WINDOW: usize = 256 << 10;
/// Bytes of a transaction that are kept to be applied as one. The stream ends at a longer one: an errand has less than 4 GB.
const UNIT: usize = 3 << 30;
/// Bytes of a command such as RESTORE from which on it may take steps. A lane runs everything at once.
const IN_STEPS: usize = 64 << 10;

/// Something for the caller to do.
#[derive(Debug)]
pub enum Step {
    /// Have a core run this, and hand what comes of it to [`Applier::handle_ran`].
    Run(u8, Errand),
    /// The primary asks how far we are: up to here.
    Acknowledge(u64),
    /// This CLUSTER SYNCSLOTS has come; `None` if it is no step of Valkey. Outside of a transaction, all before it is applied.
    Import(Option<migration::Step>),
    /// The primary has run this CLUSTER SETSLOT, which Valkey tells its replicas.
    SetSlot(OwnedBatch),
}

/// What the applier has to know of the node.
#[derive(Clone, Copy, Debug)]
pub struct Rules {
    /// How many cores the node has.
    pub cores: u8,
    /// How many databases it has.
    pub databases: u16,
    /// Whether commands that cannot be applied are left out.
    pub skips: bool,
}

/// A transaction that is being received.
#[derive(Debug, Default)]
struct Unit {
    commands: OwnedBatch,
    /// The source and the place of each command.
    places: Vec<(Source, Place)>,
}

/// A command's place among the cores.
#[derive(Clone, Copy, Debug)]
enum Place {
    /// All keys of the command are in these slices, one bit each.
    Slices(u64),
    /// The command has keys of several slices, and each can do its part. A key has so many arguments, itself included.
    Parts(u8),
    /// The command concerns all cores.
    Everywhere,
    /// The command is a message: any core can run it, once the writes before it are made.
    After,
    /// The command means nothing to the cores, or cannot be applied.
    Nowhere,
}

/// Whether a command was taken into the window.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Taken {
    Yes,
    /// The window ends behind the command.
    AsLast,
    /// The command has to begin the next window.
    No,
}

/// Applies a stream to the cores of a node.
pub struct Applier {
    rules: Rules,
    renames: Arc<Renames>,
    /// Whether clients may read meanwhile. If not, nobody can see half of a transaction, and more of them run side by side.
    has_readers: bool,
    /// Whether the stream has had a command with further keys. Until then, no errand is searched for one.
    has_further: bool,
    /// The slots of an import.
    imported: Option<Arc<SlotSet>>,
    /// The server that has written the stream. That of an import is Valkey, unless it says otherwise.
    product: Product,
    deletions: Deletions,
    limits: Limits,
    /// Received and not wholly in windows; the chunk begins at `front`.
    buffer: Vec<u8>,
    front: usize,
    partial: Partial,
    /// A long argument that is received apart, and how long it will be with its line end.
    big: Option<(Vec<u8>, usize)>,
    /// Bytes of the command that comes next after the chunk that were received apart; those of the chunk's first.
    apart: u64,
    chunk_apart: u64,
    chunk: resp::Batch,
    marks: Marks,
    /// The next command of the chunk, and how long the chunk is.
    next: usize,
    chunk_end: usize,
    /// The stream's offset at the front.
    base: u64,
    /// The stream's database.
    db: u16,
    /// Where the command begins that is being taken.
    offset: u64,
    /// The last transaction, and whether it is still being received.
    unit: Unit,
    is_in_unit: bool,
    /// The slice of each slot.
    slices: Homes,
    /// Where the slices are, and how often they had moved when the window got its table.
    active_cores: Arc<ActiveCores>,
    moves: u64,
    /// The window that is being put together, its bytes of the stream, and where it ends so far.
    window: Window,
    window_bytes: usize,
    window_end: Source,
    /// How many bytes of the chunk it may still take.
    window_left: usize,
    schedule: Schedule,
    next_ticket: u64,
    /// What is wrong with the bytes behind the chunk.
    malformed: Option<ProtocolError>,
    problems: Problems,
    /// The first command at which the stream ends.
    stop: Option<Problem>,
}

impl Applier {
    /// Returns an applier for a stream that goes on at `offset`, in `db`.
    pub fn new(rules: Rules, offset: u64, db: u16) -> Applier {
        Applier::with_readers(rules, offset, db, true)
    }

    fn with_readers(rules: Rules, offset: u64, db: u16, has_readers: bool) -> Applier {
        Applier {
            rules,
            renames: Arc::default(),
            has_readers,
            has_further: false,
            imported: None,
            product: Product::Ringslot,
            deletions: Deletions::default(),
            limits: Limits { max_bulk: usize::MAX / 2, max_query: usize::MAX, ..Limits::default() },
            buffer: Vec::new(),
            front: 0,
            partial: Partial::default(),
            big: None,
            apart: 0,
            chunk_apart: 0,
            chunk: resp::Batch::new(),
            marks: Marks::new(),
            next: 0,
            chunk_end: 0,
            base: offset,
            db,
            offset,
            unit: Unit::default(),
            is_in_unit: false,
            slices: Homes::new(rules.cores),
            active_cores: Arc::default(),
            moves: 0,
            window: Window::new(Homes::new(rules.cores), rules.cores, has_readers),
            window_bytes: 0,
            window_left: 0,
            window_end: Source { db, offset },
            schedule: Schedule::new(Source { db, offset }),
            next_ticket: 0,
            malformed: None,
            problems: Problems::default(),
            stop: None,
        }
    }

    /// Returns an applier for commands that a node has stored, from the beginning of a file on. No client reads meanwhile.
    pub fn of_stored(rules: Rules) -> Applier {
        Applier::with_readers(rules, 0, 0, false)
    }

    /// Returns an applier for the link of an import of these slots, whose keys no client sees. A document or a sketch comes as one
    /// argument, so the limit of clients does not hold. Its errands have tickets above `first_ticket`.
    pub fn of_import(rules: Rules, slots: Arc<SlotSet>, first_ticket: u64) -> Applier {
        let limits = Limits { max_bulk: UNIT, max_query: UNIT, ..Limits::default() };
        let stored = Applier::of_stored(rules).with_product(Product::Valkey);
        Applier { imported: Some(slots), limits, next_ticket: first_ticket, ..stored }
    }

    /// Sets whether later commands that cannot be applied are left out.
    pub fn set_skips(&mut self, skips: bool) {
        self.rules.skips = skips;
    }

    /// The offset up to which everything is applied.
    pub fn processed(&self) -> u64 {
        self.schedule.applied().offset
    }

    /// The database in which the stream goes on after what is processed.
    pub fn db(&self) -> u16 {
        self.schedule.applied().db
    }

    /// Bytes that were received and are in no window yet, about.
    pub fn buffered(&self) -> usize {
        self.buffer.len() - self.front + self.big.as_ref().map_or(0, |(big, _)| big.len())
    }

    /// Gives back the memory that a large command or a delay has left unused.
    pub fn shrink(&mut self) {
        self.buffer.shrink_to(2 * self.buffer.len().max(WINDOW));
        self.window.shrink();
    }

    /// Whether all that was received is applied, but a command or transaction cut short, and what follows a stop.
    pub fn is_idle(&self) -> bool {
        self.schedule.is_idle()
    }

    /// Returns the commands that could not be applied since the start.
    pub fn problems(&self) -> &Problems {
        &self.problems
    }

    /// Returns the command at which the applier has stopped, once no errand is out. It takes no more bytes then.
    pub fn stop(&self) -> Option<&Problem> {
        self.stop.as_ref().filter(|_| !self.schedule.is_running())
    }

    /// Bytes of the stream have come.
    pub fn handle_bytes(&mut self, mut bytes: &[u8]) -> Result<(), ProtocolError> {
        while !bytes.is_empty() && self.stop.is_none() {
            match &mut self.big {
                None => {
                    self.buffer.extend_from_slice(bytes);
                    bytes = &[];
                }
                Some((big, whole)) => {
                    let taken = bytes.len().min(*whole - big.len());
                    big.extend_from_slice(&bytes[..taken]);
                    bytes = &bytes[taken..];
                    if big.len() == *whole {
                        self.apart += *whole as u64;
                        let (big, _) = self.big.take().expect("just seen");
                        self.partial.big_received(big);
                    }
                }
            }
            self.advance()?;
        }
        Ok(())
    }

    /// An errand has ended.
    pub fn handle_ran(&mut self, ran: Ran) -> Result<(), ProtocolError> {
        let Some(offsets) = self.schedule.handle_ran(ran.ticket) else { return Ok(()) };
        self.note_errors(&ran.errors, &offsets);
        self.window.reuse(ran.commands);
        self.advance()
    }

    /// Notes the failures among commands that begin at these offsets.
    fn note_errors(&mut self, errors: &StreamErrors, offsets: &[u64]) {
        self.problems.failed += errors.count;
        let Some(error) = &errors.first else { return };
        let (index, name) = errors.command.unwrap_or_default();
        self.note_problem(
            Problem::of_error(offsets[index], name, errors.key.as_deref(), error),
            errors.stops,
        );
        if errors.stops {
            self.close_window();
            self.schedule.abandon();
        }
    }

    /// Notes a command that was not applied, and whether the stream ends there.
    fn note_problem(&mut self, problem: Problem, stops: bool) {
        if stops && self.stop.as_ref().is_none_or(|stop| problem.offset < stop.offset) {
            self.stop = Some(problem.clone());
        }
        // The parser may have found a later problem while this command was running.
        if self.problems.first.as_ref().is_none_or(|first| problem.offset < first.offset) {
            self.problems.first = Some(problem);
        }
    }

    /// Lets the stream have the names of `rename-command`, too: Redis writes a command as its client has named it.
    pub fn with_renames(self, renames: &Arc<Renames>) -> Applier {
        Applier { renames: Arc::clone(renames), ..self }
    }

    /// Sets which server has written the stream. A write that has another effect here then fails.
    pub fn with_product(self, product: Product) -> Applier {
        Applier { product, ..self }
    }

    /// Prepares the received bytes from the offset `first` on for the AOF and further replicas (`deletions.rs`). A replica calls
    /// this before it passes any of them on.
    pub fn mark_deletions(&mut self, received: &mut VecDeque<u8>, first: u64) {
        self.deletions.mark(received, first);
    }

    /// Has the commands go to the cores that hold their slices at the time. Otherwise all cores count as active.
    pub fn with_active_cores(self, active_cores: &Arc<ActiveCores>) -> Applier {
        Applier { active_cores: Arc::clone(active_cores), ..self }
    }

    /// Returns the next thing to do. When there is none left, the call puts the next window together. So the caller should send each
    /// errand before it calls again.
    pub fn poll_step(&mut self) -> Option<Step> {
        let step = self.schedule.poll_step();
        if step.is_none() && self.schedule.windows() == 1 && self.collect() {
            self.close_window();
        }
        step
    }

    /// Begins the next windows, as long as none is running. Fails when all commands in front of malformed bytes are applied.
    fn advance(&mut self) -> Result<(), ProtocolError> {
        self.schedule.advance();
        while !self.schedule.is_running() {
            self.collect();
            if self.window_bytes == 0 {
                return self.malformed.filter(|_| self.stop.is_none()).map_or(Ok(()), Err);
            }
            self.close_window();
            self.schedule.advance();
        }
        Ok(())
    }

    /// Parses the next commands. Whether there are any.
    fn parse(&mut self) -> bool {
        self.front += self.chunk_end;
        self.base += std::mem::take(&mut self.chunk_end) as u64;
        if self.front > self.buffer.len() / 2 {
            self.buffer.drain(..std::mem::take(&mut self.front));
        }
        self.next = 0;
        self.chunk.clear();
        self.marks.clear();
        if self.big.is_some() || self.malformed.is_some() {
            return false;
        }
        let rest = &self.buffer[self.front..];
        let parsed = resp::parse(rest, &mut self.partial, &self.limits, CHUNK, &mut self.chunk);
        self.malformed = parsed.as_ref().err().copied();
        self.chunk_end = parsed.as_ref().map_or(0, |progress| progress.consumed);
        if !self.chunk.is_empty() {
            self.chunk_apart = std::mem::take(&mut self.apart);
        }
        if let Ok(State::Big { len, already }) = parsed.map(|progress| progress.state) {
            let from = self.buffer.len() - already;
            let mut big = Vec::with_capacity((len + 2).min(WINDOW));
            big.extend_from_slice(&self.buffer[from..]);
            self.buffer.truncate(from);
            self.big = Some((big, len + 2));
        }
        !self.chunk.is_empty()
    }

    /// Takes commands into the window. Returns whether the window has to end, and `false` if no command is left.
    fn collect(&mut self) -> bool {
        let (moves, cores) = (self.active_cores.changes(), self.rules.cores);
        if moves != self.moves && self.window.is_empty() {
            (self.moves, self.window) =
                (moves, Window::new(self.active_cores.homes(cores), cores, self.has_readers));
            self.marks.clear();
        }
        while self.stop.is_none() && (self.next < self.chunk.len() || self.parse()) {
            let (chunk, buffer) = (std::mem::take(&mut self.chunk), std::mem::take(&mut self.buffer));
            let has_to_end = self.collect_from(&chunk, &buffer[self.front..]);
            (self.chunk, self.buffer) = (chunk, buffer);
            if has_to_end {
                return true;
            }
        }
        false
    }

    /// Does the same as [`Applier::collect`] with the rest of a chunk, which was parsed from these bytes.
    fn collect_from(&mut self, chunk: &resp::Batch, bytes: &[u8]) -> bool {
        let most = if self.imported.is_some() { IMPORT_WINDOW } else { WINDOW };
        loop {
            self.take_marked(chunk, bytes, most);
            if self.window_bytes >= most || self.window.is_full() {
                return true;
            }
            let Some(&frame) = chunk.commands().get(self.next) else { return false };
            self.offset = self.base + u64::from(frame.start);
            self.window_left =
                (bytes.len() - frame.start as usize).min(most.saturating_sub(self.window_bytes));
            let args = chunk.args(bytes, self.next);
            let taken = match Table::standard().find(args) {
                Some((_, row @ Command { run: Run::Keys(_), .. })) => self.take_command(Some(row), args),
                _ => self.take_without_keys(args),
            };
            if taken == Taken::No || self.stop.is_some() {
                return true;
            }
            self.next += 1;
            // Only the first command of a chunk can have had parts that were received apart.
            let apart = std::mem::take(&mut self.chunk_apart);
            self.base += apart;
            self.window_bytes += (frame.end - frame.start) as usize + apart as usize;
            if !self.is_in_unit {
                self.window_end = Source { db: self.db, offset: self.base + u64::from(frame.end) };
            }
            if taken == Taken::AsLast {
                return true;
            }
        }
    }

    /// Takes the next commands and transactions of a chunk as long as they have marks, and the window has less than `most` bytes.
    fn take_marked(&mut self, chunk: &resp::Batch, bytes: &[u8], most: usize) {
        let Applier { window, marks, slices, next, db, base, .. } = self;
        let is_usual = !self.is_in_unit && self.imported.is_none() && self.chunk_apart == 0;
        let Some(first) = chunk.commands().get(*next).filter(|_| is_usual && *db < self.rules.databases)
        else {
            return;
        };
        let limit = bytes.len().min(first.start as usize + most.saturating_sub(self.window_bytes));
        let marks = marks.of(chunk, bytes, (!window.has_one_core()).then_some(slices));
        let end = window.push_marked(Source { db: *db, offset: *base }, (chunk, bytes), marks, *next, limit);
        if let Some(last) = chunk.commands()[*next..end].last() {
            self.next = end;
            self.window_bytes += (last.end - first.start) as usize;
            self.window_end = Source { db: self.db, offset: self.base + u64::from(last.end) };
        }
    }

    /// Takes a command that the table does not know as one on keys. It may frame others, or have another name.
    fn take_without_keys(&mut self, args: Args<'_>) -> Taken {
        // Ringslot writes the original names.
        if let Name::Of(original) = self.renames.meaning(args.get(0))
            && Table::standard().find_name(args.get(0)).is_none()
        {
            let mut command = OwnedBatch::new();
            command.push_as(original.as_bytes(), args);
            return self.take_named(command.args(0));
        }
        self.take_named(args)
    }

    fn take_named(&mut self, args: Args<'_>) -> Taken {
        let is = |name: &[u8]| args.get(0).eq_ignore_ascii_case(name);
        match self.is_in_unit {
            _ if !self.has_readers && (is(b"multi") || is(b"exec")) => {}
            true if is(b"exec") => return self.take_unit(),
            false if is(b"multi") => self.is_in_unit = true,
            false if !self.window.is_empty() && (is(b"replconf") || migration::Step::is_one(args)) => {
                return Taken::No;
            }
            false if is(b"replconf") => {
                if args.try_get(1).is_some_and(|word| word.eq_ignore_ascii_case(b"getack")) {
                    self.schedule.push_step(Step::Acknowledge(self.window_end.offset));
                }
            }
            _ if is(b"select") => {
                // No node has the highest database. So nothing runs in one that was not meant.
                let db = args.try_get(1).and_then(resp::parse_integer).and_then(|db| u16::try_from(db).ok());
                self.db = db.unwrap_or(u16::MAX);
            }
            _ if migration::Step::is_one(args) => {
                let step = migration::Step::parse(args).ok();
                if self.imported.is_some() && step == Some(migration::Step::of_ringslot()) {
                    self.product = Product::Ringslot;
                }
                self.schedule.push_step(Step::Import(step));
            }
            _ => return self.take_command(Table::standard().find(args).map(|(_, row)| row), args),
        }
        Taken::Yes
    }

    /// Takes a command with this row into the window, or into the transaction that is being received.
    #[inline(always)]
    fn take_command(&mut self, row: Option<&Command>, args: Args<'_>) -> Taken {
        let (place, source) = (self.place(row, args), self.source());
        if self.is_in_unit {
            self.push_to_unit(source, place, args);
            return Taken::Yes;
        }
        let takes_long = row.is_some_and(Command::takes_steps) && args.sent_len() >= IN_STEPS;
        let is_apart = matches!(place, Place::Everywhere)
            || takes_long && self.has_readers && !self.window.has_one_lane();
        if is_apart && !self.window.is_empty() || self.needs_all_keys(place) && !self.window.take_all_keys() {
            return Taken::No;
        }
        self.push(source, place, args);
        if is_apart { Taken::AsLast } else { Taken::Yes }
    }

    /// Returns whether a command can only run with the keys of several lanes together.
    #[inline]
    fn needs_all_keys(&self, place: Place) -> bool {
        matches!(place, Place::Slices(slices) if self.window.lane_of(slices).is_none())
    }

    /// Gives a command to the window, which has a lane for it.
    #[inline(always)]
    fn push(&mut self, source: Source, place: Place, args: Args<'_>) {
        let Applier { window, slices, window_left, .. } = self;
        match place {
            Place::Nowhere => {}
            Place::After => window.push_message(source, args),
            Place::Parts(step) if !window.has_one_lane() => {
                for at in (1..args.len()).step_by(step.into()) {
                    let lane = slices.of(slot::slot_of(args.get(at)));
                    window.push_part(lane, source, args, at..at + usize::from(step));
                }
            }
            Place::Slices(slices) => {
                window.push(window.lane_of(slices).expect("it has been asked"), source, args, *window_left)
            }
            Place::Parts(_) | Place::Everywhere => window.push(0, source, args, *window_left),
        }
    }

    fn push_to_unit(&mut self, source: Source, place: Place, args: Args<'_>) {
        if self.unit.commands.memory() > UNIT {
            self.note_problem(Problem::too_long(self.window_end.offset), true);
        } else if !matches!(place, Place::Nowhere) {
            self.unit.commands.push(args);
            self.unit.places.push((source, place));
        }
    }

    /// Takes the transaction that has been received into the window.
    fn take_unit(&mut self) -> Taken {
        let places = || self.unit.places.iter().map(|(_, place)| *place);
        let is_everywhere = places().any(|place| matches!(place, Place::Everywhere));
        let needs_all_keys = is_everywhere || places().any(|place| self.needs_all_keys(place));
        if is_everywhere && !self.window.is_empty() || needs_all_keys && !self.window.take_all_keys() {
            return Taken::No;
        }
        self.window.note_transaction();
        let mut unit = std::mem::take(&mut self.unit);
        for (at, &(source, place)) in unit.places.iter().enumerate() {
            self.push(source, place, unit.commands.args(at));
        }
        if unit.commands.memory() <= IN_STEPS {
            unit.commands.clear_for_reuse();
            unit.places.clear();
            self.unit = unit;
        }
        self.is_in_unit = false;
        if is_everywhere { Taken::AsLast } else { Taken::Yes }
    }

    /// Returns the source of the command that is being taken. In a database that this node lacks, only messages get so far.
    fn source(&self) -> Source {
        Source { db: if self.db < self.rules.databases { self.db } else { 0 }, offset: self.offset }
    }

    /// Where a command goes. What has no meaning here and what cannot be applied are dealt with.
    #[inline(always)]
    fn place(&mut self, row: Option<&Command>, args: Args<'_>) -> Place {
        let Some(row) = row else {
            self.problems.unknown += 1;
            self.note_problem(Problem::unknown(self.offset, args), !self.rules.skips);
            return Place::Nowhere;
        };
        if self.product.keeps_emptied_documents() && self.has_readers {
            self.deletions.note(row.name, self.offset);
        }
        self.has_further |= row.further.is_some();
        let place = match &self.imported {
            Some(slots) => self.place_in_import(slots, row, args),
            None => Some(self.place_of(row, args)),
        };
        let Some(place) = place else {
            self.note_problem(Problem::outside_of_import(self.offset, row.name), true);
            return Place::Nowhere;
        };
        if matches!(place, Place::Nowhere) && row.has(Trait::SetsSlot) {
            let mut command = OwnedBatch::new();
            command.push(args);
            self.schedule.push_step(Step::SetSlot(command));
        }
        if self.db >= self.rules.databases && !matches!(place, Place::After | Place::Nowhere) {
            self.problems.failed += 1;
            let problem = Problem::in_database(self.offset, row.name, self.db, self.rules.databases);
            self.note_problem(problem, !self.rules.skips);
            return Place::Nowhere;
        }
        place
    }

    /// Returns `None` unless a command is PING, FUNCTION LOAD or DELETE, a message, or may change keys of one of these slots.
    fn place_in_import(&self, slots: &SlotSet, row: &Command, args: Args<'_>) -> Option<Place> {
        let propagates = row.flags.has(Flags::WRITE.or(Flags::MAY_REPLICATE));
        if propagates && row.flags.has(Flags::PUBSUB) {
            // The source still serves the subscribers.
            return Some(Place::Nowhere);
        }
        if !matches!(row.run, Run::Keys(_)) || !propagates {
            let names_library =
                matches!(row.run, Run::Script(ScriptCall::LoadLibrary)) || row.has(Trait::DeletesLibrary);
            return (names_library || row.has(Trait::ChecksHealth)).then(|| self.place_of(row, args));
        }
        let (mut first, mut is_crossed) = (None, false);
        let _ = row.for_each_key(args, |at| {
            let slot = slot::slot_of(args.get(at));
            is_crossed |= *first.get_or_insert(slot) != slot;
        });
        let slot = first.filter(|&slot| slots.contains(slot) && !is_crossed)?;
        Some(Place::Slices(1 << self.slices.of(slot)))
    }

    #[inline(always)]
    fn place_of(&self, row: &Command, args: Args<'_>) -> Place {
        let any_slice = Place::Slices(u64::MAX >> (64 - self.rules.cores));
        match row.run {
            // One core runs everything, so the slots need not be computed.
            Run::Keys(_) if self.window.has_one_lane() => return any_slice,
            // The command uses keys that other lanes of the same window may be about to change.
            Run::Keys(_) if row.reach.is_some() || row.further.is_some() => return any_slice,
            Run::Keys(_) => {}
            Run::EveryCore(_) | Run::Script(_) => return Place::Everywhere,
            // FUNCTION DELETE
            Run::Here(_) if row.is_write() => return Place::Everywhere,
            // PUBLISH, SPUBLISH
            Run::Here(_) | Run::Shard(_) if row.flags.has(Flags::MAY_REPLICATE) => return Place::After,
            _ if row.name == "echo" && state::plain::hand_over::is_note(args.get(1)) => return Place::After,
            _ => return Place::Nowhere,
        }
        let mut slices = 0_u64;
        row.for_each_slot(args, |slot| slices |= 1 << self.slices.of(slot));
        match slices.count_ones() > 1 && row.joined.is_some() && row.is_write() && row.has_whole_groups(args)
        {
            true => Place::Parts(row.key_range().step),
            false => Place::Slices(slices.max(1)),
        }
    }

    /// Ends the window, and plans its errands.
    fn close_window(&mut self) {
        let Closed { parts, messages, is_alone, has_transactions } = self.window.close();
        for Part { slice, excerpt: Excerpt { commands, offsets, first_db: db, .. }, lanes } in parts {
            // An atomic errand locks the slots that it names, and cannot ask for further keys in its middle.
            let may_need_further = has_transactions && self.has_further && lanes.is_empty();
            let alone = is_alone || may_need_further && needs_further_keys(&commands);
            // Nothing comes between the commands of an errand that has all keys.
            let atomic = has_transactions && !alone;
            let errand = Errand { db, commands, lanes, atomic, alone, ..Errand::default() };
            self.plan(self.window.holder_of(slice), errand, offsets);
        }
        if let Some(Excerpt { commands, offsets, first_db: db, .. }) = messages {
            self.schedule.push_barrier();
            self.plan(0, Errand { db, commands, ..Errand::default() }, offsets);
        }
        self.schedule.end_window(self.window_end);
        self.window_bytes = 0;
    }

    /// Plans an errand for a core, whose commands begin at these offsets.
    fn plan(&mut self, core: u8, errand: Errand, offsets: Vec<u64>) {
        self.next_ticket += 1;
        let (ticket, stops_at_error) = (self.next_ticket, !self.rules.skips);
        let (is_import, product) = (self.imported.is_some(), self.product);
        self.schedule.push_errand(
            core,
            Errand { ticket, stops_at_error, is_import, product, ..errand },
            offsets,
        );
    }
}

fn needs_further_keys(commands: &OwnedBatch) -> bool {
    let mut rows = (0..commands.len()).filter_map(|at| Table::standard().find(commands.args(at)));
    rows.any(|(_, row)| row.further.is_some())
}
