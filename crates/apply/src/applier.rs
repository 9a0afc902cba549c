//! A replica applies its primary's stream, in windows (rule R10).
//!
//! ```text
//!     stream: SET a 1 | SET b 2 | MULTI, SET a 3, EXEC | LMOVE a b | SET a 4 | LMOVE b a | .. | FLUSHALL | SET c 6
//!     window  |--------- one errand a core -----------| |--- one core has all keys ---------| |- alone -| |-- ..
//! ```
//!
//! 1. What lies in slots of one core goes there in one errand, in order; the errands of a window run side by side. From a
//!    command with slots of several cores on, one core has all keys for a while, and runs all that comes: to bring cores
//!    together costs more than many commands. A command for all cores is a window by itself. So every slot sees its commands
//!    in the order of the stream, and readers may see the slots of one window in another.
//!    A published message comes after the writes before it: its readers find them made.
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
mod schedule;
mod window;

use self::deletions::Deletions;
use self::schedule::Schedule;
use self::window::{Lane, Source, Window};
use acl::{Name, Renames};
use commands::facts::ActiveCores;
pub use commands::problems::{Problem, Problems};
use commands::table::{Flags, ScriptCall, Trait};
use commands::{Command, Product, Run, Table};
use node::{Errand, Ran};
use resp::{Args, Limits, OwnedBatch, Partial, ProtocolError, State};
use slot::{Homes, SlotSet};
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
    /// The source of each command, and whether the command publishes a message.
    sources: Vec<(Source, bool)>,
    /// The slices of its keys, one bit each. Their cores may change before the transaction is whole.
    slices: u64,
    /// One of its commands concerns all cores.
    everywhere: bool,
}

/// A command's place among the cores.
enum Place {
    /// All keys of the command are in these slices, one bit each.
    Slices(u64),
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
    /// The next command of the chunk, and how long the chunk is.
    next: usize,
    chunk_end: usize,
    /// The stream's offset at the front.
    base: u64,
    /// The stream's database.
    db: u16,
    /// Where the command begins that is being taken.
    offset: u64,
    /// The transaction that is being received.
    unit: Option<Unit>,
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
        Applier {
            rules,
            renames: Arc::default(),
            has_readers: true,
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
            next: 0,
            chunk_end: 0,
            base: offset,
            db,
            offset,
            unit: None,
            slices: Homes::new(rules.cores),
            active_cores: Arc::default(),
            moves: 0,
            window: Window::new(Homes::new(rules.cores), rules.cores),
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
        Applier { has_readers: false, ..Applier::new(rules, 0, 0) }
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
        self.problems.failed += ran.errors.count;
        if let Some(error) = &ran.errors.first {
            let (index, name) = ran.errors.command.unwrap_or_default();
            let problem = Problem::of_error(offsets[index], name, ran.errors.key.as_deref(), error);
            self.note_problem(problem, ran.errors.stops);
            if ran.errors.stops {
                self.close_window();
                self.schedule.abandon();
            }
        }
        self.advance()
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
        if step.is_none() && self.schedule.windows() == 1 && self.gather() {
            self.close_window();
        }
        step
    }

    /// Begins the next windows, as long as none is running. Fails when all commands in front of malformed bytes are applied.
    fn advance(&mut self) -> Result<(), ProtocolError> {
        self.schedule.advance();
        while !self.schedule.is_running() {
            self.gather();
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
    fn gather(&mut self) -> bool {
        let (moves, cores) = (self.active_cores.changes(), self.rules.cores);
        if moves != self.moves && self.window.is_empty() {
            (self.moves, self.window) = (moves, Window::new(self.active_cores.homes(cores), cores));
        }
        while self.stop.is_none() && (self.next < self.chunk.len() || self.parse()) {
            let (chunk, buffer) = (std::mem::take(&mut self.chunk), std::mem::take(&mut self.buffer));
            let has_to_end = self.gather_from(&chunk, &buffer[self.front..]);
            (self.chunk, self.buffer) = (chunk, buffer);
            if has_to_end {
                return true;
            }
        }
        false
    }

    /// Does the same as [`Applier::gather`] with the rest of a chunk, which was parsed from these bytes.
    fn gather_from(&mut self, chunk: &resp::Batch, bytes: &[u8]) -> bool {
        let most = if self.imported.is_some() { IMPORT_WINDOW } else { WINDOW };
        while let Some(&frame) = chunk.commands().get(self.next) {
            self.offset = self.base + u64::from(frame.start);
            self.window_left =
                (bytes.len() - frame.start as usize).min(most.saturating_sub(self.window_bytes));
            let args = chunk.args(bytes, self.next);
            let taken = match self.renames.meaning(args.get(0)) {
                // Ringslot writes the original names.
                Name::Of(original) if Table::standard().find_name(args.get(0)).is_none() => {
                    let mut command = OwnedBatch::new();
                    command.push_as(original.as_bytes(), args);
                    self.take(command.args(0))
                }
                _ => self.take(args),
            };
            if taken == Taken::No || self.stop.is_some() {
                return true;
            }
            self.next += 1;
            // Only the first command of a chunk can have had parts that were received apart.
            let apart = std::mem::take(&mut self.chunk_apart);
            self.base += apart;
            self.window_bytes += (frame.end - frame.start) as usize + apart as usize;
            if self.unit.is_none() {
                self.window_end = Source { db: self.db, offset: self.base + u64::from(frame.end) };
            }
            if taken == Taken::AsLast || self.window_bytes >= most || self.window.is_full(self.has_readers) {
                return true;
            }
        }
        false
    }

    /// Takes a command into the window, or into the transaction that is being received.
    fn take(&mut self, args: Args<'_>) -> Taken {
        let is = |name: &[u8]| args.get(0).eq_ignore_ascii_case(name);
        if !self.has_readers && (is(b"multi") || is(b"exec")) {
            return Taken::Yes;
        }
        match &mut self.unit {
            Some(_) if is(b"exec") => {
                let unit = self.unit.take().expect("just seen");
                let taken = self.take_unit(&unit);
                self.unit = (taken == Taken::No).then_some(unit);
                return taken;
            }
            Some(unit) if unit.commands.memory() > UNIT => {
                self.note_problem(Problem::too_long(self.window_end.offset), true)
            }
            Some(_) => self.push_to_unit(args),
            None if is(b"multi") => self.unit = Some(Unit::default()),
            None if !self.window.is_empty() && (is(b"replconf") || migration::Step::is_one(args)) => {
                return Taken::No;
            }
            None if is(b"replconf") => {
                if args.try_get(1).is_some_and(|word| word.eq_ignore_ascii_case(b"getack")) {
                    self.schedule.push_step(Step::Acknowledge(self.window_end.offset));
                }
            }
            None => return self.take_plain(args),
        }
        Taken::Yes
    }

    fn take_plain(&mut self, args: Args<'_>) -> Taken {
        let (place, source) = (self.place(args), self.source());
        match place {
            Place::Nowhere => {}
            Place::After => self.window.push_message(source, args),
            Place::Slices(slices) => {
                let core = self.window.core_of(slices);
                if core.is_none() && !self.has_readers && self.divide(args) {
                    return Taken::Yes;
                }
                let Some(core) = core.or_else(|| self.window.take_all_keys()) else { return Taken::No };
                self.window.make_room(core, args, self.window_left);
                self.window.push(core, source, args);
            }
            Place::Everywhere if !self.window.is_empty() => return Taken::No,
            Place::Everywhere => {
                self.window.push(0, source, args);
                return Taken::AsLast;
            }
        }
        Taken::Yes
    }

    fn push_to_unit(&mut self, args: Args<'_>) {
        let (place, source) = (self.place(args), self.source());
        let unit = self.unit.as_mut().expect("it is being received");
        match place {
            Place::Nowhere => return,
            Place::After => {}
            Place::Slices(slices) => unit.slices |= slices,
            Place::Everywhere => unit.everywhere = true,
        }
        unit.commands.push(args);
        unit.sources.push((source, matches!(place, Place::After)));
    }

    /// Takes a whole transaction into the window.
    fn take_unit(&mut self, unit: &Unit) -> Taken {
        let window = &mut self.window;
        let mut core = 0;
        if unit.everywhere || unit.slices != 0 {
            let runner = match unit.everywhere {
                true => window.is_empty().then_some(0),
                false => window.core_of(unit.slices).or_else(|| window.take_all_keys()),
            };
            let Some(runner) = runner else { return Taken::No };
            core = runner;
            window.begin_transaction(core);
        }
        for (at, &(source, is_message)) in unit.sources.iter().enumerate() {
            match is_message {
                true => window.push_message(source, unit.commands.args(at)),
                false => window.push(core, source, unit.commands.args(at)),
            }
        }
        match unit.everywhere {
            true => Taken::AsLast,
            false => Taken::Yes,
        }
    }

    /// Gives each core the keys that it has of a command on several cores. Returns `false` if the command cannot be divided.
    fn divide(&mut self, args: Args<'_>) -> bool {
        let row = Table::standard().find(args).filter(|(_, row)| row.is_write() && row.joined.is_some());
        let Some(step) = row.map(|(_, row)| usize::from(row.key_range().step)) else { return false };
        for at in (1..args.len()).step_by(step) {
            let core = self.window.homes().of(slot::slot_of(args.get(at)));
            let mut words = vec![args.get(0), args.get(at)];
            words.extend(args.try_get(at + 1).filter(|_| step == 2));
            let source = self.source();
            self.window.push(core, source, OwnedBatch::of(&words).args(0));
        }
        true
    }

    /// Returns the source of the command that is being taken. In a database that this node lacks, only messages get so far.
    fn source(&self) -> Source {
        Source { db: if self.db < self.rules.databases { self.db } else { 0 }, offset: self.offset }
    }

    /// Where a command goes. SELECT, what has no meaning here and what cannot be applied are dealt with.
    fn place(&mut self, args: Args<'_>) -> Place {
        if args.get(0).eq_ignore_ascii_case(b"select") {
            // No node has the highest database. So nothing runs in one that was not meant.
            let db = args.try_get(1).and_then(resp::parse_integer).and_then(|db| u16::try_from(db).ok());
            self.db = db.unwrap_or(u16::MAX);
            return Place::Nowhere;
        }
        if migration::Step::is_one(args) {
            let step = migration::Step::parse(args).ok();
            if self.imported.is_some() && step == Some(migration::Step::of_ringslot()) {
                self.product = Product::Ringslot;
            }
            self.schedule.push_step(Step::Import(step));
            return Place::Nowhere;
        }
        let Some((_, row)) = Table::standard().find(args) else {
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
            None if row.name == "echo" && commands::hand_over::is_note(args.get(1)) => Some(Place::After),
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

    fn place_of(&self, row: &Command, args: Args<'_>) -> Place {
        let any_slice = Place::Slices(u64::MAX >> (64 - self.rules.cores));
        match row.run {
            // One core runs everything, so the slots need not be computed.
            Run::Keys(_) if self.window.homes().are_all_at(0) => return any_slice,
            // The command uses keys that other errands of the same window may be about to change.
            Run::Keys(_) if row.reach.is_some() || row.further.is_some() => return any_slice,
            Run::Keys(_) => {}
            Run::EveryCore(_) | Run::Script(_) => return Place::Everywhere,
            // FUNCTION DELETE
            Run::Here(_) if row.is_write() => return Place::Everywhere,
            // PUBLISH, SPUBLISH
            Run::Here(_) | Run::Shard(_) if row.flags.has(Flags::MAY_REPLICATE) => return Place::After,
            _ => return Place::Nowhere,
        }
        let mut slices = 0;
        let _ = row.for_each_key(args, |at| slices |= 1 << self.slices.of(slot::slot_of(args.get(at))));
        Place::Slices(slices.max(1))
    }

    /// Ends the window, and plans its errands.
    fn close_window(&mut self) {
        let Applier { window, schedule, next_ticket, rules, has_further, .. } = self;
        let (alone, is_import, product) = (window.is_alone(), self.imported.is_some(), self.product);
        let mut plan = |schedule: &mut Schedule, core, lane| {
            let Lane { commands, offsets, first_db: db, has_transactions, .. } = lane;
            *next_ticket += 1;
            let (ticket, stops_at_error) = (*next_ticket, !rules.skips);
            // An atomic errand locks the slots that it names, and cannot ask for further keys in its middle.
            let alone = alone || has_transactions && *has_further && needs_further_keys(&commands);
            // Nothing comes between the commands of an errand that has all keys, or of one on a node with one core.
            let atomic = has_transactions && !alone && rules.cores > 1;
            let errand = Errand { ticket, db, commands, atomic, alone, stops_at_error, is_import, product };
            schedule.push_errand(core, errand, offsets);
        };
        if let Some(messages) = window.close(|core, lane| plan(schedule, core, lane)) {
            schedule.push_barrier();
            plan(schedule, 0, messages);
        }
        schedule.end_window(self.window_end);
        self.window_bytes = 0;
    }
}

fn needs_further_keys(commands: &OwnedBatch) -> bool {
    let mut rows = (0..commands.len()).filter_map(|at| Table::standard().find(commands.args(at)));
    rows.any(|(_, row)| row.further.is_some())
}
