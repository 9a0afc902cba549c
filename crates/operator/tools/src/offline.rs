//! Runs the commands of an AOF without a node: on an engine that has no clients, no log and no other cores.

use commands::{Now, Table};
use config::Config;
use engine::Engine;
use keyspace::Keyspace;
use resp::{Args, Limits, Partial};
use state::clients::{ReplyMode, Session};
use state::facts::CoreFacts;
use state::statistics::Totals;
use std::error::Error;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

/// Commands that are parsed at once.
const CHUNK: usize = 1024;

/// Reads the text of a configuration file that includes no others.
pub fn configuration(text: &str) -> Result<Config, config::LoadError> {
    struct Text<'a>(&'a str);
    impl config::Sources for Text<'_> {
        fn read_file(&mut self, _: &[u8]) -> Result<Vec<u8>, String> {
            Err("there are no other files".into())
        }
        fn read_stdin(&mut self) -> Result<Vec<u8>, String> {
            Ok(self.0.into())
        }
        fn catalog(&self) -> &'static acl::Catalog {
            commands::acl_catalog()
        }
    }
    config::from_command_line(&["-"], &mut Text(text)).map(|loaded| loaded.config)
}

/// Returns an engine without keys.
pub fn engine(config: Arc<Config>) -> Engine {
    let (databases, hash_seed) = (config.usable_databases(), RandomState::new().hash_one(0));
    let keyspace = Keyspace::new(keyspace::Setup { core: 0, cores: 1, databases, hash_seed });
    let totals =
        Totals { by_command: vec![Default::default(); Table::standard().len()], ..Totals::default() };
    Engine::new(config, keyspace, CoreFacts { totals, ..CoreFacts::default() }, 1, Now { unix_us: 0 })
}

/// Returns the session of a stream. No key expires for it, and it keeps the first error in place of a reply.
pub fn session() -> Session {
    Session { reply_mode: ReplyMode::Off, stream: Some(Box::default()), ..Session::nobody() }
}

/// Returns the number in a SELECT, and `None` for another command.
pub fn selected(args: Args<'_>) -> Option<i64> {
    let is_select = args.len() == 2 && args.get(0).eq_ignore_ascii_case(b"select");
    is_select.then(|| resp::parse_integer(args.get(1)).unwrap_or(-1))
}

/// Cuts whole units into their commands.
#[derive(Default)]
pub struct Splitter(resp::Batch);

impl Splitter {
    /// Shows each command to `visit`, with its offset in the file. The units begin at `offset`.
    pub fn each(
        &mut self,
        units: &[u8],
        offset: u64,
        mut visit: impl FnMut(u64, Args<'_>) -> Result<(), Box<dyn Error>>,
    ) -> Result<(), Box<dyn Error>> {
        let limits = Limits { max_bulk: usize::MAX / 2, max_query: usize::MAX, ..Limits::default() };
        let (mut rest, mut partial, chunk) = (units, Partial::default(), &mut self.0);
        while !rest.is_empty() {
            chunk.clear();
            let consumed = resp::parse(rest, &mut partial, &limits, CHUNK, chunk)?.consumed;
            if consumed == 0 {
                return Err("a command cannot be read".into());
            }
            let offset = offset + (units.len() - rest.len()) as u64;
            for (index, frame) in chunk.commands().iter().enumerate() {
                visit(offset + u64::from(frame.start), chunk.args(rest, index))?;
            }
            rest = &rest[consumed..];
        }
        Ok(())
    }
}
