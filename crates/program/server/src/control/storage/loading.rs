//! Loads an RDB file on all cores: the data of a primary, or a snapshot of this node.
//!
//! ```text
//!     file --blocks--> Loader: where does each entry end, and which core has its key? --parts--> cores
//!                        ^------------------------- loaded -------------------------------------'
//! ```
//!
//! From [`Loading::begin`] to [`Loading::end`], the cores let no client read or write keys. At most one load is under
//! way.

use crate::control::hub::cores::Cores;
use crate::control::hub::env::Env;
use crate::control::snapshot::spool::BLOCK;
use apply::applier::{Applier, Rules};
use apply::imports::OpenImports;
use apply::load::{Facts, Loader};
use canary::{Bug, is_planted};
use commands::problems::{HIDDEN, REDACTED};
use config::Config;
use config::Id;
use futures_lite::future::try_zip;
use node::LoadError;
use node::{FromControl, KeysHere, Loaded, MAX_STRING};
use rdb::dump::{COMMON_VERSION, seal};
use rdb::file::{Inspector, LeftOut, Unreadable, write_function};
use runtime::control::DataFile;
use state::replication::LoadFacts;
use state::searches::Catalog;
use std::cell::{Cell, RefCell};
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// With `key-load-delay`: the bytes that are read at a time, and the time between two looks at the directive.
const DELAYED_BLOCK: usize = 16 << 10;
const DELAY_STEP: Duration = Duration::from_millis(5);

/// The load that is under way.
#[derive(Default)]
pub struct Load {
    /// When it began, unix milliseconds.
    started_ms: u64,
    /// How many bytes there are to load.
    total: u64,
    /// How many bytes were loaded from files that are complete.
    pub done: u64,
    /// How many keys of the last complete file had expired.
    expired: u64,
    /// Gives the file to the cores.
    pub loader: Option<Loader>,
    /// Gives the commands of an AOF to the cores.
    pub applier: Option<Applier>,
    /// The atomic slot migrations that the AOF has begun and not ended.
    pub imports: OpenImports,
    /// Why the load cannot go on.
    error: Option<String>,
}

/// Loads files into the cores, for storage and for replication.
pub struct Loading {
    pub(super) env: Rc<Env>,
    pub(super) cores: Rc<Cores>,
    pub(super) load: RefCell<Option<Load>>,
    /// How many keys the last file had that was loaded, and how many of them had expired and are removed by this node.
    counted_keys: Cell<(u64, u64)>,
    has_whole_data: Cell<bool>,
    /// How many loads are over, of whose end some core may not know yet.
    ending: Rc<Cell<usize>>,
    /// Whether a load has left something out, until that is asked.
    pub(super) has_skipped: Cell<bool>,
}

impl Loading {
    pub fn new(env: &Rc<Env>, cores: &Rc<Cores>) -> Loading {
        let (load, counted_keys, ending) = Default::default();
        Loading {
            env: Rc::clone(env),
            cores: Rc::clone(cores),
            load,
            counted_keys,
            ending,
            has_whole_data: true.into(),
            has_skipped: false.into(),
        }
    }

    /// Returns whether a load is under way.
    pub fn is_under_way(&self) -> bool {
        self.load.borrow().is_some()
    }

    /// Returns whether a load is over, and some core may not know that yet.
    pub fn is_ending(&self) -> bool {
        self.ending.get() > 0
    }

    /// Returns whether this node has a complete data set, of any age. That is false until its stored keys, or a primary's, are
    /// loaded.
    pub fn has_whole_data(&self) -> bool {
        self.has_whole_data.get()
    }

    pub fn set_whole_data(&self, is_whole: bool) {
        self.has_whole_data.set(is_whole);
    }

    /// Returns whether a load has left something out since the last call.
    pub fn take_skipped(&self) -> bool {
        self.has_skipped.take()
    }

    /// Returns how many keys the last file had, and how many of them this node has removed because they had expired.
    pub fn counted_keys(&self) -> (u64, u64) {
        self.counted_keys.get()
    }

    /// Counts the expired keys of the snapshot that was just loaded.
    pub(super) fn count_expired_keys(&self) {
        self.counted_keys.update(|(loaded, _)| (loaded, self.with_load(|load| load.expired)));
    }

    /// Returns how much of the data is loaded.
    pub fn facts(&self) -> LoadFacts {
        self.with_load(|load| {
            let loaded = load.done + load.loader.as_ref().map_or(0, Loader::loaded);
            LoadFacts { started_ms: load.started_ms, total: load.total, loaded }
        })
    }

    /// Begins the load of this number of stored bytes, for which the cores wait from their start.
    pub fn expect_stored(&self, total: u64) {
        self.set_whole_data(false);
        self.load.replace(Some(Load { started_ms: runtime::clock::unix_ms(), total, ..Load::default() }));
    }

    /// Shuts clients out, because this number of bytes will be loaded. Returns when all cores know it.
    pub async fn begin(&self, total: u64) {
        self.load.replace(Some(Load { started_ms: runtime::clock::unix_ms(), total, ..Load::default() }));
        self.cores.applied(self.cores.tell()).await;
    }

    /// Lets clients in again, as soon as no core refuses them any more.
    pub fn end(&self) {
        self.load.take();
        self.ending.update(|loads| loads + 1);
        let (cores, ending, version) = (Rc::clone(&self.cores), Rc::clone(&self.ending), self.cores.tell());
        self.env.cx.spawn_kept(async move {
            cores.applied(version).await;
            ending.update(|loads| loads - 1);
            cores.tell();
        });
        self.env.changed.notify();
    }

    /// Returns the rules by which a stream or an AOF is applied.
    pub fn replay_rules(&self) -> Rules {
        let config = self.env.config();
        Rules {
            cores: self.env.outbox.cores(),
            databases: config.usable_databases(),
            skips: config.skips_replay_errors() || is_planted(Bug::SkipsCommands),
        }
    }

    /// Returns the inspector that looks at RDB files before they are loaded.
    pub fn inspector(&self) -> Inspector {
        let inspector = Inspector::new(MAX_STRING, self.env.config().usable_databases().into());
        match self.env.config().skips_unknown_types() {
            true => inspector.leave_out(),
            false => inspector,
        }
    }

    /// Loads a complete file on all cores. Returns what it says about itself. Fails if it cannot be read or stored.
    pub(super) async fn load_file(&self, file: DataFile, keys_here: KeysHere) -> Result<Facts, String> {
        let file = Arc::new(file);
        if self.env.config().skips_unknown_types() {
            let (left_out, _) = self.inspect(&file).await?;
            return self.load_inspected(file, keys_here, left_out).await;
        }
        let loaded = self.load_inspected(Arc::clone(&file), keys_here, None).await;
        match loaded {
            Ok(facts) => Ok(facts),
            Err(error) => match self.inspect(&file).await? {
                (_, Some(why @ (Unreadable::Key { .. } | Unreadable::Module(_)))) => {
                    Err(explain(&why, &self.env.config()))
                }
                _ => Err(error),
            },
        }
    }

    /// Looks for what cannot be read here. Returns what is to be left out, if anything may be, and why an RDB file
    /// cannot be loaded.
    async fn inspect(&self, file: &Arc<DataFile>) -> Result<(Option<LeftOut>, Option<Unreadable>), String> {
        let (file, mut inspector) = (Arc::clone(file), self.inspector());
        let inspect = move || {
            let (mut at, mut why) = (0, None);
            while at < file.length() && why.is_none() {
                let block = file.read_at(at, BLOCK)?;
                at += block.len() as u64;
                why = inspector.inspect(&block).err();
            }
            Ok((inspector.left_out().cloned(), why))
        };
        self.env.cx.spawn_io(inspect).await.map_err(unreadable)
    }

    /// As [`Loading::load_file`], for a file that an inspector has read. `left_out` is what the inspector has left out, if it
    /// may leave out anything.
    pub async fn load_inspected(
        &self,
        file: Arc<DataFile>,
        keys_here: KeysHere,
        left_out: Option<LeftOut>,
    ) -> Result<Facts, String> {
        let mut loader = Loader::new(self.env.new_number(), self.env.outbox.cores(), keys_here);
        if let Some(left_out) = left_out {
            if !left_out.is_empty() {
                self.has_skipped.set(true);
                let text = match self.env.config().hides_user_data() && left_out.keys() > 0 {
                    true => format!("{} {HIDDEN}", left_out.clone().with_keys_named(REDACTED)),
                    false => left_out.to_string(),
                };
                tracing::warn!("The file has data that this server does not know: {text}");
            }
            loader = loader.leave_out(left_out);
        }
        self.with_load(|load| (load.loader, load.error) = (Some(loader), None));
        let length = file.length();
        let mut at = 0;
        let mut block = self.read_block(&file, at).await?;
        while at < length {
            at += block.len() as u64;
            let load = async {
                self.load_block(&block)?;
                self.env.until(|| !self.loader_is(Loader::is_full)).await;
                Ok(())
            };
            // The next block is read meanwhile. It has to begin first, because a block is loaded without a pause.
            (block, ()) = try_zip(self.read_block(&file, at), load).await?;
        }
        if self.loader_is(|loader| !loader.is_read()) {
            return Err("it ends too early".to_owned());
        }
        let facts = self.finish_file(keys_here).await?;
        self.with_load(|load| load.done += length);
        Ok(facts)
    }

    /// Waits until all of a file is loaded. Returns what it says about itself.
    pub(super) async fn finish_file(&self, keys_here: KeysHere) -> Result<Facts, String> {
        self.env
            .until(|| {
                !self.loader_is(|loader| !loader.is_over()) || self.with_load(|load| load.error.is_some())
            })
            .await;
        self.load_block(&[])?;
        let loader = self.with_load(|load| load.loader.take());
        let Some(loader) = loader else { return Ok(Facts::default()) };
        self.counted_keys.set((loader.keys(), 0));
        self.with_load(|load| load.expired = loader.expired());
        self.load_functions(&loader.facts().functions, keys_here).await?;
        self.load_indexes(&loader.facts().indexes, keys_here).await?;
        Ok(loader.facts().clone())
    }

    /// Replaces all libraries of functions by these. Where keys of the load come to those that are here, so do functions.
    async fn load_functions(&self, codes: &[Vec<u8>], keys_here: KeysHere) -> Result<(), String> {
        let (here, _) = self.env.node.functions.all();
        if codes.is_empty() && here.is_empty() {
            return Ok(());
        }
        // The cores take a load as they take a primary's stream, whose libraries always replace theirs.
        let is_in_file = |code: &[u8]| codes.iter().any(|other| other == code);
        if let Some(twice) =
            here.iter().find(|library| keys_here == KeysHere::Stay && is_in_file(&library.code))
        {
            return Err(format!("the library '{}' is there already", twice.name));
        }
        let policy: &[u8] = match keys_here {
            KeysHere::None | KeysHere::Go => b"FLUSH",
            KeysHere::Stay => b"APPEND",
            KeysHere::Yield => b"REPLACE",
        };
        let mut functions = Vec::new();
        codes.iter().for_each(|code| write_function(code, &mut functions));
        seal(COMMON_VERSION, 0, &mut functions);
        let error = self.cores.run_everywhere(&[b"FUNCTION", b"RESTORE", &functions, policy]).await;
        error.map_or(Ok(()), Err)
    }

    /// Replaces all indexes by those of these commands. Where keys of the load come to those that are here, so do indexes.
    async fn load_indexes(&self, stored: &[Vec<u8>], keys_here: KeysHere) -> Result<(), String> {
        let stored: Option<Vec<_>> = stored.iter().map(|bytes| Catalog::read_command(bytes)).collect();
        let stored = stored.ok_or("the definition of an index is damaged")?;
        let removals = match keys_here {
            KeysHere::None | KeysHere::Go => self.env.node.definitions.catalog().removals(&stored),
            KeysHere::Stay | KeysHere::Yield => Vec::new(),
        };
        for command in removals.iter().chain(&stored) {
            if let Some(error) =
                self.cores.run_everywhere(&command.iter().map(Vec::as_slice).collect::<Vec<_>>()).await
            {
                return Err(format!("the index '{}' cannot be made: {error}", command[1].escape_ascii()));
            }
        }
        Ok(())
    }

    /// Gives a block of the file to the cores. Fails if this block or an earlier one could not be loaded.
    pub(super) fn load_block(&self, block: &[u8]) -> Result<(), String> {
        let error = self.with_load(|load| {
            if let Some(loader) = &mut load.loader {
                if !block.is_empty()
                    && let Err(error) = loader.handle_bytes(block)
                {
                    let error = describe(&error, &self.env.config());
                    load.error = Some(format!("{error}, at offset {} or before", loader.position()));
                }
                self.send_parts(loader);
            }
            load.error.take()
        });
        error.map_or(Ok(()), Err)
    }

    /// Sends the cores the parts that the loader has ready.
    fn send_parts(&self, loader: &mut Loader) {
        while let Some((core, part)) = loader.poll_part() {
            self.env.outbox.send(core, FromControl::Load(Box::new(part)));
        }
    }

    /// Handles the message that a core has loaded a part.
    pub fn handle_loaded(&self, loaded: Loaded) {
        self.with_load(|load| {
            if let Some(loader) = &mut load.loader {
                if let Err(error) = loader.handle_loaded(loaded) {
                    load.error = Some(describe(&error, &self.env.config()));
                }
                self.send_parts(loader);
            }
        });
    }

    /// Gives up the file that is being loaded. Returns when the cores have done what was on its way.
    pub async fn abandon_file(&self) {
        self.with_load(|load| {
            if let Some(loader) = &mut load.loader {
                loader.abandon();
                self.send_parts(loader);
            }
        });
        self.env.until(|| !self.loader_is(|loader| !loader.is_over())).await;
        self.with_load(|load| load.loader = None);
    }

    /// Waits until no load is under way.
    pub async fn wait_for_end(&self) {
        self.env.until(|| !self.is_under_way()).await;
    }

    /// Returns whether there is a loader of which this is true.
    pub(super) fn loader_is(&self, is: impl FnOnce(&Loader) -> bool) -> bool {
        self.with_load(|load| load.loader.as_ref().is_some_and(is))
    }

    /// Calls `change` with the load that is under way, and returns the result. Without a load, returns the default.
    pub(super) fn with_load<R: Default>(&self, change: impl FnOnce(&mut Load) -> R) -> R {
        self.load.borrow_mut().as_mut().map(change).unwrap_or_default()
    }

    /// Reads the next bytes of a file, from the position `at` on.
    pub(super) async fn read_block(&self, file: &Arc<DataFile>, at: u64) -> Result<Vec<u8>, String> {
        let (file, length) = (Arc::clone(file), self.await_next_block().await);
        self.env.cx.spawn_io(move || file.read_at(at, length)).await.map_err(unreadable)
    }

    /// Waits until `key-load-delay` has passed for each key so far and for the next one. Returns how many bytes to read then.
    async fn await_next_block(&self) -> usize {
        // Tests slow a load down by this directive, and let it go on by CONFIG SET.
        while let delay_us @ 1.. = self.env.config().number(Id::KeyLoadDelay) {
            let due_ms = self.with_load(|load| {
                let keys = load.loader.as_ref().map_or(0, Loader::keys);
                load.started_ms + (keys + 1).saturating_mul(delay_us as u64) / 1000
            });
            if due_ms <= runtime::clock::unix_ms() {
                return DELAYED_BLOCK;
            }
            self.env.cx.sleep(DELAY_STEP).await;
        }
        BLOCK
    }
}

/// Says why a file cannot be loaded, and the way out if there is one.
pub fn explain(why: &Unreadable, config: &Config) -> String {
    match why {
        Unreadable::Key { .. } | Unreadable::Module(_) => {
            format!("{}. With 'rdb-unknown-types skip', everything else is loaded", shown(why, config))
        }
        _ => why.to_string(),
    }
}

fn describe(error: &LoadError, config: &Config) -> String {
    match error {
        LoadError::Value(why) => shown(why, config),
        _ => error.to_string(),
    }
}

/// Returns a reason as the log may have it.
fn shown(why: &Unreadable, config: &Config) -> String {
    match why {
        Unreadable::Key { database, what, .. } if config.hides_user_data() => {
            format!(
                "{} {HIDDEN}",
                Unreadable::Key { database: *database, key: REDACTED.into(), what: what.clone() }
            )
        }
        _ => why.to_string(),
    }
}

fn unreadable(error: io::Error) -> String {
    format!("the file cannot be read: {error}")
}
