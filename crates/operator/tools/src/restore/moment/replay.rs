//! Loads the base of an AOF, and runs its commands up to a place.
//!
//! 1. No key expires meanwhile, as on a replica. The AOF has a deletion for each key that has, and every TTL as a point in time.
//! 2. Libraries and indexes have an engine of their own, without keys. So no index is built.
//! 3. A command that fails ends the replay: the keys would be no state that the node has had.

use super::files::{Opened, Stored};
use super::memory::Budget;
use super::plan::Choice;
use crate::key_reader::{Found, KeyReader, Stop, Visit, reading_limits};
use crate::offline::{self, Splitter};
use crate::progress::Progress;
use crate::terminal::quoted;
use aof::times::{Note, NoteReader};
use aof::{Piece, Reader};
use commands::dump::value;
use commands::problems::Problem;
use commands::table::Trait;
use commands::{Now, Run};
use engine::{Engine, How, Input};
use indicatif::ProgressBar;
use keyspace::AccessClock;
use rdb::file::{Entry, Usage};
use resp::{Args, OwnedBatch, Reply};
use slot::SlotSet;
use state::clients::Session;
use state::searches::Catalog;
use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The time between two looks at the memory. A short command such as COPY can take much of it, so the bytes of the file are no measure.
const BETWEEN_LOOKS: Duration = Duration::from_millis(2);

/// The data of a node at a place of its files.
pub struct Keys {
    keys: Engine,
    definitions: Engine,
    session: Session,
    reply: Reply,
    budget: Budget,
    looked_at: Instant,
}

/// Returns a configuration with room for whatever a node has accepted.
fn configuration(is_cluster: bool) -> Result<Arc<config::Config>, config::LoadError> {
    let most = u16::MAX;
    let text = format!(
        "databases {most}\ncluster-databases {most}\ncluster-enabled {}\nproto-max-bulk-len 4gb\n",
        if is_cluster { "yes" } else { "no" }
    );
    offline::configuration(&text).map(Arc::new)
}

impl Keys {
    /// Returns the data at the place of a choice. Fails with a text that names the file.
    pub fn replay(
        aof: &Opened,
        choice: &Choice,
        budget: Budget,
        progress: &Progress,
    ) -> Result<Keys, Box<dyn Error>> {
        let config = configuration(choice.is_cluster)?;
        let (keys, definitions) = (offline::engine(Arc::clone(&config)), offline::engine(config));
        let mut keys = Keys {
            keys,
            definitions,
            session: offline::session(),
            reply: Reply::default(),
            budget,
            looked_at: Instant::now(),
        };
        let whole =
            aof.base.iter().chain(aof.increments[..choice.place.increment].iter().map(|(_, file)| file));
        let files: Vec<(&Stored, u64)> = whole
            .map(|file| (file, file.length))
            .chain([(&aof.increments[choice.place.increment].1, choice.place.at)])
            .collect();
        let bar = progress.bytes("Replaying the AOF", Some(files.iter().map(|(_, end)| end).sum()));
        let result = files.iter().try_for_each(|&(file, end)| {
            let result = keys.load(file, end, &bar);
            budget.check()?;
            result.map_err(|why| format!("{}: {why}", file.path.display()))
        });
        bar.finish_and_clear();
        result?;
        Ok(keys)
    }

    /// Loads what a file has before `end`.
    fn load(&mut self, file: &Stored, end: u64, bar: &ProgressBar) -> Result<(), Box<dyn Error>> {
        let (mut reader, mut snapshot) = (Reader::new().with_comments(), KeyReader::new().with_imports());
        let (mut notes, mut splitter, mut units) = (NoteReader::default(), Splitter::default(), Vec::new());
        self.session.db = 0;
        // The end may be within a frame, which is given out only as a whole.
        file.read_while(bar, |block| {
            reader.feed(block);
            while reader.position() < end {
                match reader.next_piece() {
                    None => break,
                    Some(Piece::Rdb { bytes, .. }) => snapshot
                        .handle_bytes(bytes, &mut |found| self.store(found))
                        .map_err(|stop| match stop {
                            Stop::Damaged(why) => why.to_string().into(),
                            Stop::Failed(error) => error,
                        })?,
                    Some(Piece::Commands { bytes, .. }) => {
                        bytes.clone_into(&mut units);
                        splitter.each(&units, reader.piece_offset(), |at, args| {
                            if at >= end {
                                return Ok(());
                            }
                            self.run(at, args)?;
                            if self.looked_at.elapsed() < BETWEEN_LOOKS {
                                Ok(())
                            } else {
                                self.look_at_memory()
                            }
                        })?;
                    }
                    Some(Piece::Comment(line)) => {
                        if let Some(Note::Time { second, .. }) = notes.read(line)? {
                            self.keys.set_now(Now { unix_us: second.saturating_mul(1_000_000) });
                        }
                    }
                    Some(Piece::History { .. }) => {}
                }
            }
            self.look_at_memory()?;
            Ok(reader.position() < end)
        })?;
        if reader.position() >= end && end < file.length && !reader.is_damaged() {
            return Ok(());
        }
        let survey = reader.finish();
        survey.usable_length(aof::TornTail::NotLast)?;
        match survey.length {
            0 if file.path.extension().is_some_and(|it| it == "rdb") => Err("the file is empty".into()),
            _ => Ok(()),
        }
    }

    /// Frees what was deleted. Fails if the budget is used up.
    fn look_at_memory(&mut self) -> Result<(), Box<dyn Error>> {
        while self.keys.keyspace.background(usize::MAX) {}
        self.looked_at = Instant::now();
        Ok(self.budget.check()?)
    }

    /// Takes something of a snapshot.
    fn store(&mut self, found: Found<'_>) -> Result<(), Box<dyn Error>> {
        match found {
            Found::Key(Entry { database, key, expiry, value, .. }) => {
                let (keyspace, mut bytes) = (&mut self.keys.keyspace, Vec::new());
                let db = u16::try_from(database)
                    .ok()
                    .filter(|&db| db < u16::MAX)
                    .ok_or("a database is out of range")?;
                let value = value::to_store(value).into_new(&mut bytes);
                keyspace.insert(db, keyspace.locate(key), key, value, expiry, AccessClock::new(0));
                Ok(())
            }
            Found::Library(code) => self.run(0, OwnedBatch::of(&[&b"FUNCTION"[..], b"LOAD", code]).args(0)),
            Found::Index(stored) => {
                let words = Catalog::read_command(stored).ok_or("the definition of an index is damaged")?;
                self.run(0, OwnedBatch::of(&words).args(0))
            }
            Found::DamagedKey { key, reason, .. } => {
                Err(format!("the key {} is damaged: {reason}", quoted(key)).into())
            }
            Found::Fact { .. } | Found::End => Ok(()),
        }
    }

    /// Runs the command that stands at this offset.
    fn run(&mut self, offset: u64, args: Args<'_>) -> Result<(), Box<dyn Error>> {
        let Keys { keys, definitions, session, reply, .. } = self;
        if let Some(db) = offline::selected(args) {
            session.db =
                u16::try_from(db).ok().filter(|&db| db < u16::MAX).ok_or("a database is out of range")?;
            return Ok(());
        }
        let (found, how) = (keys.find(args), How { at_once: true, ..How::default() });
        let (_, row) = found.row.ok_or_else(|| Problem::unknown(offset, args).to_string())?;
        match row.run {
            Run::Keys(_) => drop(keys.run(session, reply, args, &found, how, Input::None)),
            Run::EveryCore(_) if row.is_write() => {
                if !row.has(Trait::DefinesIndex) {
                    keys.visit_alone(session, reply, args, &found);
                }
                definitions.visit_alone(session, reply, args, &found);
            }
            // FUNCTION LOAD, RESTORE, DELETE and FLUSH
            Run::Script(_) | Run::Here(_) if row.is_write() => {
                drop(definitions.run(session, reply, args, &found, how, Input::None))
            }
            Run::Script(_) => return Err(Problem::unknown(offset, args).to_string().into()),
            // MULTI and EXEC, messages, pings, and the steps of a slot migration change no keys.
            _ => {}
        }
        reply.clear();
        match session.stream.as_mut().and_then(|errors| errors.first.take()) {
            Some(error) => {
                Err(Problem::of_error(offset, row.name, row.first_key(args).map(|at| args.get(at)), &error)
                    .to_string()
                    .into())
            }
            None => Ok(()),
        }
    }

    /// Returns the database and the name of each key in these slots.
    pub fn names(&self, slots: &SlotSet) -> impl Iterator<Item = (u16, Vec<u8>)> + use<'_> {
        let (keyspace, slots) = (&self.keys.keyspace, slots.iter().collect::<Vec<_>>());
        let places = keyspace
            .databases_with_keys()
            .into_iter()
            .flat_map(move |db| slots.clone().into_iter().map(move |slot| (db, slot)));
        places.flat_map(move |(db, slot)| {
            keyspace.keys_in_slot(db, slot, usize::MAX).into_iter().map(move |key| (db, key))
        })
    }

    /// Returns the memory that one of the [`Keys::names`] takes.
    pub fn size(&self, db: u16, key: &[u8]) -> u64 {
        let keyspace = &self.keys.keyspace;
        keyspace.find(db, keyspace.locate(key), key).expect("the key was listed").uncompressed_memory() as u64
    }

    /// Shows one of the [`Keys::names`].
    pub fn show(&self, db: u16, key: &[u8], visit: &mut Visit<'_>) -> Result<(), Box<dyn Error>> {
        let keyspace = &self.keys.keyspace;
        let stored = keyspace.find(db, keyspace.locate(key), key).expect("the key was listed");
        let (database, mut payload) = (db.into(), Vec::new());
        rdb::dump(value::to_write(stored.value()), &mut payload);
        let copy = rdb::restore(&payload, &reading_limits());
        drop(payload);
        visit(match copy {
            Ok(value) => {
                Found::Key(Entry { database, key, expiry: stored.expiry(), usage: Usage::Unknown, value })
            }
            Err(reason) => Found::DamagedKey { database, key, reason },
        })
    }

    pub fn show_libraries(&self, visit: &mut Visit<'_>) -> Result<(), Box<dyn Error>> {
        let (libraries, _) = self.definitions.facts().node.functions.all();
        libraries.iter().try_for_each(|library| visit(Found::Library(&library.code)))
    }

    pub fn show_indexes(&self, visit: &mut Visit<'_>) -> Result<(), Box<dyn Error>> {
        let commands = self.definitions.facts().node.definitions.catalog().commands();
        commands.iter().try_for_each(|command| visit(Found::Index(command)))
    }
}
