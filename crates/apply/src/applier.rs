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
//!
//! Not here: the link, its offsets in the primary's count, and acknowledgements (the shell's hub).

use acl::{Name, Renames};
pub use commands::problems::{Problem, Problems};
use commands::table::{Flags, ScriptCall, Trait};
use commands::{Command, Run, Table};
use node::{Errand, Ran};
use resp::{Args, Limits, OwnedBatch, Partial, ProtocolError, State};
use slot::SlotSet;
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

/// Commands that one core runs with all keys of the node, about. The others wait for less than a millisecond.
const ALONE: usize = 256;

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

/// Where the next commands go, while a window is put together.
#[derive(Debug, Default)]
struct Lane {
    commands: OwnedBatch,
    /// Where each command begins in the stream.
    offsets: Vec<u64>,
    /// The database of the first and that of the last command.
    first_db: u16,
    db: u16,
    /// Whether there are transactions among the commands.
    atomic: bool,
}

impl Lane {
    fn push(&mut self, Source { db, offset }: Source, args: Args<'_>) {
        if self.commands.is_empty() {
            (self.first_db, self.db) = (db, db);
        }
        if self.db != db {
            self.db = db;
            self.commands.push(OwnedBatch::of(&[b"SELECT", db.to_string().as_bytes()]).args(0));
        }
        self.commands.push(args);
        self.offsets.resize(self.commands.len(), offset);
    }
}

/// Where a command stands in the stream, and the database in which it runs.
#[derive(Clone, Copy, Debug)]
struct Source {
    db: u16,
    offset: u64,
}

/// A transaction that is being received.
#[derive(Debug, Default)]
struct Unit {
    commands: OwnedBatch,
    sources: Vec<Source>,
    /// The core that has all of its keys, if it has any.
    core: Option<u8>,
    /// Several cores have keys of the transaction.
    several: bool,
    /// One of its commands concerns all cores.
    everywhere: bool,
}

/// A command's place among the cores.
enum Place {
    /// All its keys are here.
    Core(u8),
    /// Its keys are on several cores.
    Several,
    /// The command concerns all cores.
    Everywhere,
    /// The command is a message: any core can run it, once the writes before it are made.
    After,
    /// The command means nothing to the cores, or cannot be applied.
    Nowhere,
}

/// Applies a stream to the cores of a node.
pub struct Applier {
    rules: Rules,
    renames: Arc<Renames>,
    /// Whether clients may read meanwhile. If not, nobody can see half of a transaction, and more of them run side by side.
    has_readers: bool,
    /// The slots of an import.
    imported: Option<Arc<SlotSet>>,
    /// Whether the stream comes from Valkey. That of an import does, unless its source says otherwise.
    is_of_valkey: bool,
    limits: Limits,
    /// Received and not wholly in windows that are over; the chunk begins at `front`.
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
    lanes: Vec<Lane>,
    /// What one core runs with all keys, if this window is of that kind.
    alone: Option<Lane>,
    steps: VecDeque<Step>,
    next_ticket: u64,
    /// The errands that are out, each with its ticket and the offsets of its commands.
    running: Vec<(u64, Vec<u64>)>,
    /// Where the running window ends.
    window_end: u64,
    processed: u64,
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
            imported: None,
            is_of_valkey: false,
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
            lanes: (0..rules.cores).map(|_| Lane::default()).collect(),
            alone: None,
            steps: VecDeque::new(),
            next_ticket: 0,
            running: Vec::new(),
            window_end: offset,
            processed: offset,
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
        let stored = Applier::of_stored(rules).with_valkey(true);
        Applier { imported: Some(slots), limits, next_ticket: first_ticket, ..stored }
    }

    /// Sets whether later commands that cannot be applied are left out.
    pub fn set_skips(&mut self, skips: bool) {
        self.rules.skips = skips;
    }

    /// The offset up to which everything is applied.
    pub fn processed(&self) -> u64 {
        self.processed
    }

    /// The database in which the stream goes on after what is processed, once nothing is running.
    pub fn db(&self) -> u16 {
        self.db
    }

    /// Bytes that were received and are not applied.
    pub fn buffered(&self) -> usize {
        self.buffer.len() - self.front + self.big.as_ref().map_or(0, |(big, _)| big.len())
    }

    /// Whether all that was received is applied, but a command or transaction cut short, and what follows a stop.
    pub fn is_idle(&self) -> bool {
        self.running.is_empty()
            && self.steps.is_empty()
            && (self.next == self.chunk.len() || self.stop.is_some())
    }

    /// Returns the commands that could not be applied since the start.
    pub fn problems(&self) -> &Problems {
        &self.problems
    }

    /// Returns the command at which the applier has stopped, once no errand is out. It takes no more bytes then.
    pub fn stop(&self) -> Option<&Problem> {
        self.stop.as_ref().filter(|_| self.running.is_empty())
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
        let Some(at) = self.running.iter().position(|(ticket, _)| *ticket == ran.ticket) else {
            return Ok(());
        };
        let (_, offsets) = self.running.swap_remove(at);
        self.problems.failed += ran.errors.count;
        if let Some(error) = &ran.errors.first {
            let (index, name) = ran.errors.command.unwrap_or_default();
            self.note_problem(Problem::failed(offsets[index], name, &error.to_string()), ran.errors.stops);
            if ran.errors.stops {
                self.window_end = self.processed;
            }
        }
        self.advance()
    }

    /// Notes a command that was not applied, and whether the stream ends there.
    fn note_problem(&mut self, problem: Problem, stops: bool) {
        if stops && self.stop.as_ref().is_none_or(|stop| problem.offset < stop.offset) {
            self.stop = Some(problem.clone());
        }
        self.problems.first.get_or_insert(problem);
    }

    /// Lets the stream have the names of `rename-command`, too: Redis writes a command as its client has named it.
    pub fn with_renames(self, renames: &Arc<Renames>) -> Applier {
        Applier { renames: Arc::clone(renames), ..self }
    }

    /// Sets whether the stream comes from Valkey. A write that has another effect here then fails.
    pub fn with_valkey(self, is_of_valkey: bool) -> Applier {
        Applier { is_of_valkey, ..self }
    }

    /// Returns the next thing to do.
    pub fn poll_step(&mut self) -> Option<Step> {
        self.steps.pop_front()
    }

    /// Puts the next windows together, as long as none is running.
    fn advance(&mut self) -> Result<(), ProtocolError> {
        while self.running.is_empty() {
            self.processed = self.window_end;
            if self.stop.is_some() || self.next == self.chunk.len() && !self.parse()? {
                break;
            }
            self.gather();
        }
        Ok(())
    }

    /// Parses the next commands. Whether there are any.
    fn parse(&mut self) -> Result<bool, ProtocolError> {
        self.front += self.chunk_end;
        self.base += std::mem::take(&mut self.chunk_end) as u64;
        if self.front > self.buffer.len() / 2 {
            self.buffer.drain(..std::mem::take(&mut self.front));
        }
        self.next = 0;
        self.chunk.clear();
        if self.big.is_some() {
            return Ok(false);
        }
        let rest = &self.buffer[self.front..];
        let progress = resp::parse(rest, &mut self.partial, &self.limits, CHUNK, &mut self.chunk)?;
        self.chunk_end = progress.consumed;
        if !self.chunk.is_empty() {
            self.chunk_apart = std::mem::take(&mut self.apart);
        }
        if let State::Big { len, already } = progress.state {
            let from = self.buffer.len() - already;
            let mut big = Vec::with_capacity((len + 2).min(WINDOW));
            big.extend_from_slice(&self.buffer[from..]);
            self.buffer.truncate(from);
            self.big = Some((big, len + 2));
        }
        Ok(!self.chunk.is_empty())
    }

    /// Takes commands of the chunk into a window, until it is full or one must run alone.
    fn gather(&mut self) {
        let (mut bytes, most) = (0, if self.imported.is_some() { IMPORT_WINDOW } else { WINDOW });
        while self.next < self.chunk.len() && bytes < most && !self.has_enough_alone() {
            let frame = self.chunk.commands()[self.next];
            self.offset = self.base + u64::from(frame.start);
            let chunk = std::mem::take(&mut self.chunk);
            let buffer = std::mem::take(&mut self.buffer);
            let args = chunk.args(&buffer[self.front..], self.next);
            let goes_on = match self.renames.meaning(args.get(0)) {
                // Ringslot writes the original names.
                Name::Of(original) if Table::standard().find_name(args.get(0)).is_none() => {
                    let mut command = OwnedBatch::new();
                    command.push_as(original.as_bytes(), args);
                    self.take(command.args(0))
                }
                _ => self.take(args),
            };
            (self.chunk, self.buffer) = (chunk, buffer);
            if !goes_on || self.stop.is_some() {
                break;
            }
            bytes += (frame.end - frame.start) as usize;
            self.next += 1;
            // Only the first command of a chunk can have had parts that were received apart.
            self.base += std::mem::take(&mut self.chunk_apart);
            if self.unit.is_none() {
                self.window_end = self.base + u64::from(frame.end);
            }
            if !self.running.is_empty() {
                break;
            }
        }
        self.dispatch();
    }

    /// Takes a command into the window. False if it has to wait until this window is over.
    fn take(&mut self, args: Args<'_>) -> bool {
        let is = |name: &[u8]| args.get(0).eq_ignore_ascii_case(name);
        let is_gathering = self.is_gathering();
        if !self.has_readers && (is(b"multi") || is(b"exec")) {
            return true;
        }
        match &mut self.unit {
            Some(_) if is(b"exec") => {
                let unit = self.unit.take().expect("just seen");
                self.unit = self.take_unit(unit, is_gathering);
                return self.unit.is_none();
            }
            Some(unit) if unit.commands.memory() > UNIT => {
                self.note_problem(Problem::too_long(self.window_end), true)
            }
            Some(_) => self.push_to_unit(args),
            None if is(b"multi") => self.unit = Some(Unit::default()),
            None if is_gathering && (is(b"replconf") || migration::Step::is_one(args)) => return false,
            None if is(b"replconf") => {
                if args.try_get(1).is_some_and(|word| word.eq_ignore_ascii_case(b"getack")) {
                    self.steps.push_back(Step::Acknowledge(self.window_end));
                }
            }
            None => return self.take_plain(args, is_gathering),
        }
        true
    }

    fn take_plain(&mut self, args: Args<'_>, is_gathering: bool) -> bool {
        let (place, source) = (self.place(args), self.source());
        let is_several = matches!(place, Place::Several) && self.alone.is_none();
        if is_several && !self.has_readers && self.divide(args) {
            return true;
        }
        match (place, &mut self.alone) {
            (Place::Nowhere, _) => {}
            (Place::Core(_) | Place::Several | Place::After, Some(lane)) => lane.push(source, args),
            (Place::Core(core), None) => self.lanes[usize::from(core)].push(source, args),
            (Place::After, None) => match self.only_lane() {
                Some(core) => self.lanes[usize::from(core)].push(source, args),
                None => return false,
            },
            (Place::Several | Place::Everywhere, _) if is_gathering => return false,
            (Place::Several, None) => self.alone.insert(Lane::default()).push(source, args),
            (Place::Everywhere, _) => {
                let mut lane = Lane::default();
                lane.push(source, args);
                self.start(0, lane, false);
            }
        }
        true
    }

    fn push_to_unit(&mut self, args: Args<'_>) {
        let (place, source) = (self.place(args), self.source());
        let unit = self.unit.as_mut().expect("it is being received");
        match place {
            Place::Nowhere => return,
            Place::After => {}
            Place::Core(core) => unit.several |= unit.core.replace(core).is_some_and(|other| other != core),
            Place::Several => unit.several = true,
            Place::Everywhere => unit.everywhere = true,
        }
        unit.commands.push(args);
        unit.sources.push(source);
    }

    /// Takes a whole transaction into the window. The transaction comes back if it has to wait until this window is over.
    fn take_unit(&mut self, unit: Unit, is_gathering: bool) -> Option<Unit> {
        let core = match unit.core {
            _ if self.rules.cores == 1 => Some(0),
            _ if unit.several || unit.everywhere => None,
            Some(core) => Some(core),
            // The transaction has no keys, only messages.
            None => self.only_lane(),
        };
        let mut own = Lane::default();
        let lane = match (&mut self.alone, core) {
            _ if unit.commands.is_empty() => return None,
            (Some(lane), _) if !unit.everywhere => lane,
            (None, Some(core)) => &mut self.lanes[usize::from(core)],
            _ if is_gathering => return Some(unit),
            (None, None) if !unit.everywhere => self.alone.insert(Lane::default()),
            _ => &mut own,
        };
        // On a lone core nothing comes between the commands of an errand.
        lane.atomic = self.rules.cores > 1;
        unit.sources.iter().enumerate().for_each(|(at, &source)| lane.push(source, unit.commands.args(at)));
        if !own.commands.is_empty() {
            self.start(0, own, false);
        }
        None
    }

    /// Gives each core the keys that it has of a command on several cores. Returns `false` if the command cannot be divided.
    fn divide(&mut self, args: Args<'_>) -> bool {
        let row = Table::standard().find(args).filter(|(_, row)| row.is_write() && row.joined.is_some());
        let Some(step) = row.map(|(_, row)| usize::from(row.key_range().step)) else { return false };
        for at in (1..args.len()).step_by(step) {
            let core = slot::home_of(slot::slot_of(args.get(at)), self.rules.cores);
            let mut words = vec![args.get(0), args.get(at)];
            words.extend(args.try_get(at + 1).filter(|_| step == 2));
            let source = self.source();
            self.lanes[usize::from(core)].push(source, OwnedBatch::of(&words).args(0));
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
            self.is_of_valkey &= self.imported.is_none() || step != Some(migration::Step::of_ringslot());
            self.steps.push_back(Step::Import(step));
            return Place::Nowhere;
        }
        let Some((_, row)) = Table::standard().find(args) else {
            self.problems.unknown += 1;
            self.note_problem(Problem::unknown(self.offset, args), !self.rules.skips);
            return Place::Nowhere;
        };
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
            self.steps.push_back(Step::SetSlot(command));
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
        Some(Place::Core(slot::home_of(slot, self.rules.cores)))
    }

    fn place_of(&self, row: &Command, args: Args<'_>) -> Place {
        match row.run {
            // The command reads keys that other errands of the same window may be about to change.
            Run::Keys(_) if row.reach.is_some() => return Place::Several,
            Run::Keys(_) => {}
            Run::EveryCore(_) | Run::Script(_) => return Place::Everywhere,
            // FUNCTION DELETE
            Run::Here(_) if row.is_write() => return Place::Everywhere,
            // PUBLISH, SPUBLISH
            Run::Here(_) | Run::Shard(_) if row.flags.has(Flags::MAY_REPLICATE) => return Place::After,
            _ => return Place::Nowhere,
        }
        let (mut home, mut several) = (None, false);
        let _ = row.for_each_key(args, |at| {
            let core = slot::home_of(slot::slot_of(args.get(at)), self.rules.cores);
            several |= home.is_some_and(|home| home != core);
            home = Some(core);
        });
        match (home, several) {
            (_, true) => Place::Several,
            (Some(core), _) => Place::Core(core),
            (None, _) => Place::Core(0),
        }
    }

    /// Returns the core that runs all of the window so far, if one does.
    fn only_lane(&self) -> Option<u8> {
        let mut gathering =
            (0..self.rules.cores).filter(|&core| !self.lanes[usize::from(core)].commands.is_empty());
        let first = gathering.next().unwrap_or(0);
        gathering.next().is_none().then_some(first)
    }

    fn is_gathering(&self) -> bool {
        self.alone.is_some() || self.lanes.iter().any(|lane| !lane.commands.is_empty())
    }

    /// Whether one core has as much to run with all keys as others may wait for.
    fn has_enough_alone(&self) -> bool {
        let most = if self.has_readers { ALONE } else { CHUNK };
        self.alone.as_ref().is_some_and(|lane| lane.commands.len() >= most)
    }

    fn dispatch(&mut self) {
        if let Some(lane) = self.alone.take() {
            self.start(0, lane, true);
        }
        for core in 0..self.rules.cores {
            let lane = std::mem::take(&mut self.lanes[usize::from(core)]);
            if !lane.commands.is_empty() {
                self.start(core, lane, false);
            }
        }
    }

    fn start(&mut self, core: u8, lane: Lane, alone: bool) {
        self.next_ticket += 1;
        let Lane { commands, offsets, first_db: db, atomic, .. } = lane;
        self.running.push((self.next_ticket, offsets));
        let (ticket, stops_at_error) = (self.next_ticket, !self.rules.skips);
        // Nothing comes between the commands of an errand that has all keys.
        let (atomic, is_import) = (atomic && !alone, self.imported.is_some());
        let is_of_valkey = self.is_of_valkey;
        let errand = Errand { ticket, db, commands, atomic, alone, stops_at_error, is_import, is_of_valkey };
        self.steps.push_back(Step::Run(core, errand));
    }
}
