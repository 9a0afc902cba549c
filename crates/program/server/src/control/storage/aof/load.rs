//! Loads the AOF: its base, and then the commands of its increments.
//!
//! ```text
//!     base.rdb --> loading.rs     incr.aof --> aof::Reader --whole units--> Applier --errands--> cores
//! ```
//!
//! Files of Redis and Valkey are loaded as they are. A torn tail, which a crash leaves of the last append, is saved
//! and cut off before anything is appended. Damage anywhere else stops the node, and so does a command that it cannot apply.

use super::files::aof_directory;
use crate::control::storage::{Loading, places::path};
use aof::{Manifest, Piece, Reader, Survey, TornTail};
use apply::applier::{Applier, Problem, Step};
use apply::load::{Facts, Loader};
use config::Id;
use node::{KeysHere, Ran};
use replication::Product;
use runtime::control::DataFile;
use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;

/// Bytes of commands that may wait to be applied. While there are more, the file is not read.
const BEHIND: usize = 16 << 20;

/// The end of an AOF that was loaded.
pub struct LoadedAof {
    pub manifest: Manifest,
    /// What the last file of commands is, and the length to which it has to be cut.
    pub last: Option<(Survey, u64)>,
    /// The history of the data, as the files tell it.
    pub facts: Facts,
}

/// Translates offsets of the applier, which gets commands alone, to those of the file.
#[derive(Default)]
struct Positions {
    /// How many bytes the applier has got.
    given: u64,
    /// Where each piece begins that may not be applied yet: for the applier, and in the file.
    pieces: VecDeque<(u64, u64)>,
}

impl Positions {
    fn add(&mut self, in_file: u64, length: usize) {
        self.pieces.push_back((self.given, in_file));
        self.given += length as u64;
    }

    fn forget_before(&mut self, processed: u64) {
        while self.pieces.get(1).is_some_and(|&(next, _)| next <= processed) {
            self.pieces.pop_front();
        }
    }

    /// Returns a problem with its offset in the file.
    fn locate(&self, problem: &Problem) -> Problem {
        let piece = self.pieces.iter().rfind(|(given, _)| *given <= problem.offset);
        let offset = piece.map_or(0, |(given, in_file)| in_file + problem.offset - given);
        Problem { offset, ..problem.clone() }
    }
}

impl Loading {
    /// Loads all files of an AOF. Fails with a text for the operator, which names the file.
    pub(in super::super) async fn load_aof(
        &self,
        manifest: Manifest,
        mut keys_here: KeysHere,
    ) -> Result<LoadedAof, String> {
        let config = self.env.config();
        let directory = aof_directory(&config);
        let names: Vec<Vec<u8>> = manifest.files().map(|file| file.name.clone()).collect();
        let (mut facts, mut last) = (Facts::default(), None);
        for (at, name) in names.iter().enumerate() {
            let file_path = directory.join(path(name));
            let failed = |why: String| format!("{}: {why}", file_path.display());
            let file = self.open(file_path.clone()).await.map_err(failed)?;
            if name.ends_with(b".rdb") {
                facts = self.load_file(file, std::mem::take(&mut keys_here)).await.map_err(failed)?;
                continue;
            }
            let tail = match at + 1 == names.len() {
                false => TornTail::NotLast,
                true if config.yes(Id::AofLoadTruncated) => TornTail::Cut,
                true => TornTail::Refuse,
            };
            let survey = self.load_commands(file, std::mem::take(&mut keys_here), &mut facts).await;
            let survey = survey.map_err(failed)?;
            let length = survey.usable_length(tail).map_err(|refusal| failed(refusal.to_string()))?;
            if length < survey.length {
                tracing::warn!(
                    "{} ends with {} bytes of an append that a crash has interrupted, from offset {length} on. They are cut \
                     off.",
                    file_path.display(),
                    survey.length - length
                );
            }
            facts.is_repaired |= survey.has_blanks;
            last = Some((survey, length));
        }
        if keys_here == KeysHere::Go {
            self.cores.run_everywhere(&[b"FLUSHALL"]).await;
        }
        Ok(LoadedAof { manifest, last, facts })
    }

    /// Opens a file on another thread.
    pub(in super::super) async fn open(&self, path: PathBuf) -> Result<DataFile, String> {
        self.env.cx.spawn_io(move || DataFile::open(&path)).await.map_err(|error| error.to_string())
    }

    /// Loads a file of commands, which may begin with a whole RDB file.
    async fn load_commands(
        &self,
        file: DataFile,
        keys_here: KeysHere,
        facts: &mut Facts,
    ) -> Result<Survey, String> {
        if keys_here == KeysHere::Go {
            self.cores.run_everywhere(&[b"FLUSHALL"]).await;
        }
        let (length, file) = (file.length(), Arc::new(file));
        let mut reader = Reader::new();
        let applier = Applier::of_stored(self.replay_rules()).with_renames(self.env.config().renames());
        self.with_load(|load| load.applier = Some(applier.with_active_cores(&self.env.node.active_cores)));
        self.with_load(|load| load.imports = std::mem::take(&mut facts.imports));
        let (mut at, mut positions, mut first_skipped) = (0, Positions::default(), None);
        while at < length {
            let block = self.read_block(&file, at).await?;
            at += block.len() as u64;
            reader.feed(&block);
            while let Some(piece) = reader.next_piece() {
                match piece {
                    Piece::Commands { bytes, offset } => {
                        // Only the commands of Ringslot have offsets.
                        if positions.given == 0 && offset.is_none() && facts.is_before_redis_8() {
                            let of_redis = |applier: Applier| applier.with_product(Product::RedisBefore8);
                            self.with_load(|load| load.applier = load.applier.take().map(of_redis));
                        }
                        let length = bytes.len();
                        self.apply_stored(bytes)?;
                        positions.add(reader.piece_offset(), length);
                        facts.offset = offset.or(facts.offset);
                    }
                    Piece::History { id, offset } => {
                        (facts.replication_id, facts.offset) = (Some(id.to_string()), Some(offset));
                    }
                    Piece::Comment(_) => {}
                    Piece::Rdb { bytes, end } => {
                        let is_first = self.with_load(|load| load.loader.is_none());
                        if is_first {
                            let loader =
                                Loader::new(self.env.new_number(), self.env.outbox.cores(), KeysHere::None);
                            self.with_load(|load| load.loader = Some(loader));
                        }
                        self.load_block(bytes)?;
                        if end.is_some() {
                            *facts = self.finish_file(KeysHere::None).await?;
                            self.with_load(|load| load.imports = std::mem::take(&mut facts.imports));
                        }
                    }
                }
            }
            let is_behind = |applier: &Applier| {
                applier.buffered() >= self.env.node.scale.of(BEHIND) && !applier.is_idle()
            };
            self.env.until(|| !self.loader_is(Loader::is_full) && !self.applier_is(is_behind)).await;
            self.look_for_problems(&mut positions, &mut first_skipped)?;
        }
        self.env.until(|| !self.applier_is(|applier| !applier.is_idle())).await;
        self.look_for_problems(&mut positions, &mut first_skipped)?;
        let applier = self.with_load(|load| {
            load.done += length;
            facts.imports = std::mem::take(&mut load.imports);
            load.applier.take()
        });
        // A replica goes on in this database. After a file without commands, that is the one of the file before.
        facts.stream_db =
            applier.as_ref().filter(|_| positions.given > 0).map_or(facts.stream_db, Applier::db);
        if let Some((problems, first)) = applier.as_ref().map(Applier::problems).zip(first_skipped) {
            self.has_skipped.set(true);
            let first = first.shown(&self.env.config());
            tracing::warn!(
                "replay-errors is skip, so {} commands of {} are left out. The first: {first}",
                problems.failed + problems.unknown,
                file.path().display()
            );
        }
        Ok(reader.finish())
    }

    /// Fails if the applier has stopped at a command. Otherwise keeps the first one that it has skipped.
    fn look_for_problems(
        &self,
        positions: &mut Positions,
        first_skipped: &mut Option<Problem>,
    ) -> Result<(), String> {
        let load = self.load.borrow();
        let Some(applier) = load.as_ref().and_then(|load| load.applier.as_ref()) else { return Ok(()) };
        if let Some(problem) = applier.stop() {
            return Err(format!(
                "{}. If a database is missing, raise 'databases', or in a cluster 'cluster-databases'. Otherwise start the server \
                 that has written the AOF, and let it rewrite the AOF (BGREWRITEAOF). Or set 'replay-errors skip', which leaves such commands out",
                positions.locate(problem).shown(&self.env.config())
            ));
        }
        if first_skipped.is_none() {
            *first_skipped = applier.problems().first.as_ref().map(|problem| positions.locate(problem));
        }
        positions.forget_before(applier.processed());
        Ok(())
    }

    /// Returns whether the commands of an AOF are being applied.
    pub fn replays(&self) -> bool {
        self.applier_is(|_| true)
    }

    /// Handles the message that a core has run commands of the AOF.
    pub fn handle_ran(&self, ran: Ran) {
        // These commands were parsed before, so nothing can be wrong with the rest.
        self.with_load(|load| load.applier.as_mut().map(|applier| applier.handle_ran(ran)));
        self.run_stored();
        self.env.changed.notify();
    }

    fn applier_is(&self, is: impl FnOnce(&Applier) -> bool) -> bool {
        self.with_load(|load| load.applier.as_ref().is_some_and(is))
    }

    /// Gives whole units to the cores.
    fn apply_stored(&self, bytes: &[u8]) -> Result<(), String> {
        let result = self.with_load(|load| load.applier.as_mut().map(|applier| applier.handle_bytes(bytes)));
        if let Some(Err(error)) = result {
            return Err(format!("its commands are wrong: {error}"));
        }
        self.run_stored();
        Ok(())
    }

    /// Sends the cores what the applier of the AOF has ready.
    fn run_stored(&self) {
        while let Some(step) = self.with_load(|load| load.applier.as_mut()?.poll_step()) {
            match step {
                Step::Run(core, errand) => self.env.outbox.send_errand(core, Box::new(errand)),
                Step::Import(import) => self.with_load(|load| load.imports.note(import.as_ref())),
                Step::Acknowledge(_) | Step::SetSlot(_) => {}
            }
        }
    }
}
