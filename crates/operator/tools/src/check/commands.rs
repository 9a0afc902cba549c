//! Looks for commands of an append-only file that a node of this version cannot apply.
//!
//! Each command is run on empty databases, so the check needs no memory for the data. That finds unknown commands and
//! options, and damaged payloads. A command that fails only because of the data is found when a node starts.

use crate::offline::{self, Splitter};
use aof::{Piece, Reader};
use commands::Run;
use commands::problems::Problem;
use engine::{Engine, How, Input};
use indicatif::ProgressBar;
use resp::{Args, Reply};
use state::clients::Session;
use std::error::Error;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;

/// Bytes that are read at once.
const PIECE: usize = 1 << 20;
/// Steps of freeing after each piece: more than its commands can leave.
const FREE_STEPS: usize = usize::MAX;
/// Parts of the errors that depend on the keys of a node, or on its number of databases.
const DEPENDS: [&str; 6] = [
    "no such key",
    "NOGROUP",
    "exist",
    "DB index is out of range",
    "objects are the same",
    "created at the root",
];

/// What a file needs of the node that loads it.
#[derive(Default)]
pub struct Commands {
    /// How many commands cannot be applied, and the first one.
    pub refused: Option<(u64, Problem)>,
    /// The highest database that is selected.
    highest_db: i64,
}

/// Runs single commands on empty databases.
struct Trial {
    engine: Engine,
    reply: Reply,
}

impl Trial {
    fn new() -> Trial {
        let engine = offline::engine(Arc::default());
        Trial { engine, reply: Reply::new(resp::Protocol::Resp2) }
    }

    /// Returns why a node would not apply the command that stands at this offset.
    fn try_command(&mut self, session: &mut Session, args: Args<'_>, offset: u64) -> Option<Problem> {
        let found = self.engine.find(args);
        let Some((_, row)) = found.row else {
            return Some(Problem::unknown(offset, args));
        };
        let how = How { at_once: true, ..How::default() };
        let error = match row.run {
            Run::Keys(_) if row.is_write() => {
                self.engine.run(session, &mut self.reply, args, &found, how, Input::None);
                let keyspace = &mut self.engine.keyspace;
                let _ = row.for_each_key(args, |at| {
                    keyspace.remove(0, keyspace.locate(args.get(at)), args.get(at));
                });
                std::mem::take(session.stream.as_deref_mut()?).first?.to_string()
            }
            Run::EveryCore(tour) => {
                self.engine.with_exec(session, &found, how, |cx| (tour.check)(cx, args)).err()?.to_string()
            }
            _ => return None,
        };
        let key = row.first_key(args).and_then(|at| args.try_get(at));
        (!DEPENDS.iter().any(|part| error.contains(part)))
            .then(|| Problem::failed(offset, row.name, key, &error))
    }
}

impl Commands {
    /// Reads the valid commands of a file.
    pub fn read(path: &Path, bar: &ProgressBar) -> Result<Commands, Box<dyn Error>> {
        let (mut commands, mut trial) = (Commands::default(), Trial::new());
        let (mut file, mut reader, mut block) = (File::open(path)?, Reader::new(), vec![0; PIECE]);
        let mut units = Vec::new();
        while !reader.is_damaged() {
            let length = file.read(&mut block)?;
            if length == 0 {
                break;
            }
            reader.feed(&block[..length]);
            while let Some(piece) = reader.next_piece() {
                let Piece::Commands { bytes, .. } = piece else { continue };
                bytes.clone_into(&mut units);
                commands.try_units(&mut trial, &units, reader.piece_offset())?;
            }
            trial.engine.keyspace.background(FREE_STEPS);
            bar.inc(length as u64);
        }
        Ok(commands)
    }

    /// Tries whole commands, which begin at this offset of the file.
    fn try_units(&mut self, trial: &mut Trial, units: &[u8], offset: u64) -> Result<(), Box<dyn Error>> {
        let mut session = offline::session();
        Splitter::default().each(units, offset, |offset, args| {
            self.highest_db = self.highest_db.max(offline::selected(args).unwrap_or(0));
            if let Some(problem) = trial.try_command(&mut session, args, offset) {
                self.refused.get_or_insert((0, problem)).0 += 1;
            }
            Ok(())
        })
    }

    /// Describes to the operator what a node needs to load the file.
    pub fn describe(&self, lines: &mut Vec<String>) {
        if self.highest_db >= config::Config::default().databases().into() {
            let db = self.highest_db;
            lines.push(format!("it selects database {db}: a node needs more 'databases' than by default"));
        }
        if let Some((count, first)) = &self.refused {
            lines.push(format!("CANNOT BE LOADED: {first}"));
            lines.push(format!("commands that a node cannot apply: {count}"));
            lines.push(
                "the server that has written the file can rewrite it (BGREWRITEAOF). With 'replay-errors skip', a node leaves \
                 these commands out"
                    .to_owned(),
            );
        }
    }
}
