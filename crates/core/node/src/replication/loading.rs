//! This core's keys of a full synchronisation or of a file, decoded and stored in steps at the end of turns.
//!
//! 1. Parts of one load are the bytes of entries, one after the other; an entry may go on in the next part. Parts in the
//!    native format are whole frames, which may also have keys of other cores.
//! 2. Keys keep their expiry and stay when it has passed: the primary says when they go.
//! 3. While a slot is lent or locked nothing is stored: its table may be elsewhere. Clients are shut out before a load
//!    begins, so this ends.
//! 4. A step reads [`STEP`] bytes, which takes some 0.5 ms. One element that is longer is stored at once.
//! 5. A key may come twice with the same value: snapshots of version 0.6 can have a huge value twice.
//! 6. All cores wake for a load. Each stores keys only while it holds its own slice and no other.

use crate::control::ToReplication;
use crate::message::load::{KeysHere, LoadError, LoadFormat, LoadPart, LoadState, Loaded};
use crate::outbox::Outbox;
use commands::dump::value;
use config::MaxmemoryPolicy;
use engine::Engine;
use keyspace::{Bulk, Form, NewValue, Place};
pub use rdb::MAX_STRING;
use rdb::file::{Content, Usage};
use rdb::{Corrupt, Limits};
use std::collections::VecDeque;

/// Bytes of entries that are read in a step, about.
const STEP: usize = 128 << 10;

/// A load that is going on.
struct Loading {
    reader: Reader,
    /// Whether all went well so far.
    result: Result<(), LoadError>,
    /// The part that is being read, without its bytes.
    current: Option<Loaded>,
    parts: VecDeque<LoadPart>,
    keys_here: KeysHere,
}

/// Reads the entries of a load.
enum Reader {
    Rdb(rdb::file::EntryReader),
    Native(Box<native_snapshot::EntryReader>),
}

/// The load of a core, if it has one.
#[derive(Default)]
pub(crate) struct Loader {
    loading: Option<Box<Loading>>,
}

impl Loader {
    /// Returns whether a load is going on.
    #[inline]
    pub fn is_active(&self) -> bool {
        self.loading.is_some()
    }

    /// Takes more entries.
    pub fn handle_part(&mut self, part: LoadPart, engine: &Engine, outbox: &mut Outbox) {
        let LoadPart { load, state, .. } = part;
        if state == LoadState::Abandoned {
            self.loading = None;
            return outbox.tell(ToReplication::Loaded(Loaded {
                load,
                bytes: 0,
                expired: 0,
                state,
                result: Ok(()),
            }));
        }
        let keyspace::Setup { core, cores, .. } = engine.keyspace.setup();
        let loading = self.loading.get_or_insert_with(|| {
            Box::new(Loading {
                reader: match part.format {
                    LoadFormat::Rdb => Reader::Rdb(rdb::file::EntryReader::new()),
                    LoadFormat::Native => {
                        Reader::Native(Box::new(native_snapshot::EntryReader::new(core, cores)))
                    }
                },
                result: Ok(()),
                current: None,
                parts: VecDeque::new(),
                keys_here: part.keys_here,
            })
        });
        loading.parts.push_back(part);
    }

    /// Stores some of what has come. Returns whether there is more to do now. The caller sees to rules 3 and 6.
    pub fn store_some(&mut self, engine: &mut Engine, outbox: &mut Outbox) -> bool {
        let Some(mut loading) = self.loading.take() else { return false };
        let mut budget = engine.facts().node.scale.of(STEP);
        while budget > 0 {
            if loading.result.is_ok() {
                loading.result = loading.store_entries(&mut budget, engine);
                if budget == 0 {
                    break;
                }
            }
            if let Some(part) = loading.current.take() {
                if part.state == LoadState::Complete
                    && loading.result.is_ok()
                    && !loading.reader.is_between_entries()
                {
                    loading.result = Err(LoadError::Corrupt(Corrupt::Truncated));
                }
                outbox.tell(ToReplication::Loaded(Loaded { result: loading.result.clone(), ..part }));
                if part.state == LoadState::Complete {
                    return false;
                }
            }
            let Some(LoadPart { load, bytes, state, keys_here, .. }) = loading.parts.pop_front() else {
                self.loading = Some(loading);
                return false;
            };
            loading.current = Some(Loaded { load, bytes: bytes.len(), expired: 0, state, result: Ok(()) });
            engine.snapshot_work().break_off();
            if keys_here == KeysHere::Go {
                engine.keyspace.flush_all();
                engine.reset_hot_keys();
            }
            loading.reader.feed(bytes);
        }
        self.loading = Some(loading);
        true
    }
}

impl Loading {
    /// Stores entries until the budget is used up, or they are.
    fn store_entries(&mut self, budget: &mut usize, engine: &mut Engine) -> Result<(), LoadError> {
        let (settings, config) = (engine.settings(), engine.config());
        let limits = Limits {
            string_bytes: MAX_STRING,
            uncompressed_bytes: engine.keyspace.room_for_loading(),
            ..value::limits(&settings.types, config)
        };
        let keyspace::Setup { hash_seed, databases, .. } = engine.keyspace.setup();
        let (policy, now_ms) = (config.maxmemory_policy(), engine.now().unix_ms());
        let mut store =
            Store { keys: Bulk::new(&mut engine.keyspace), databases, policy, now_ms, expired: 0 };
        if matches!(self.keys_here, KeysHere::None | KeysHere::Go) {
            store.keys.ignore_repetitions(commands::debug::are_same);
        }
        match &mut self.reader {
            Reader::Rdb(reader) => loop {
                match reader.next_borrowed(&limits, budget) {
                    Ok(Some(rdb::file::EntryRef { database, key, expiry, usage, value })) => {
                        store.put(database, keyspace::locate_in(hash_seed, key), key, value, expiry, usage)?
                    }
                    Ok(None) => break,
                    Err(reason) => {
                        return Err(reader
                            .explain(reason)
                            .map_or(reason.into(), |why| LoadError::Value(why.into())));
                    }
                }
            },
            Reader::Native(reader) => {
                while let Some(entry) = reader.next_borrowed(&limits, budget)? {
                    let native_snapshot::EntryRef { database, slot, key, expiry, usage, value } = entry;
                    let place = Place { slot, hash: keyspace::hash(hash_seed, key) };
                    store.put(database, place, key, value, expiry, usage)?;
                }
            }
        }
        if let Some(part) = &mut self.current {
            part.expired += store.expired;
        }
        match store.keys.finish() > 0 && self.keys_here != KeysHere::Yield {
            true => Err(LoadError::Duplicate),
            false => Ok(()),
        }
    }
}

impl Reader {
    fn feed(&mut self, bytes: Vec<u8>) {
        match self {
            Reader::Rdb(reader) => reader.feed(bytes),
            Reader::Native(reader) => reader.feed(bytes),
        }
    }

    /// Returns whether everything has been read and the last entry is complete.
    fn is_between_entries(&self) -> bool {
        match self {
            Reader::Rdb(reader) => reader.is_between_entries(),
            Reader::Native(reader) => reader.is_between_entries(),
        }
    }
}

/// Where the entries of a load are stored.
struct Store<'a> {
    keys: Bulk<'a>,
    /// How many databases the node has.
    databases: u16,
    policy: MaxmemoryPolicy,
    now_ms: u64,
    /// How many of the stored keys have expired.
    expired: u64,
}

impl Store<'_> {
    /// Stores a key. Fails if the node does not have its database.
    #[inline]
    fn put(
        &mut self,
        database: u64,
        place: Place,
        key: &[u8],
        value: Content<'_>,
        expiry: Option<u64>,
        usage: Usage,
    ) -> Result<(), LoadError> {
        let db = u16::try_from(database).ok().filter(|&db| db < self.databases);
        let db = db.ok_or(LoadError::Database(database))?;
        let clock = value::clock(self.policy, self.keys.keyspace(), self.now_ms, usage);
        let mut bytes = Vec::new();
        let value = match value {
            Content::String(text) => NewValue::Copy(text, Form::Auto),
            Content::Value(value) => value::to_store(value).into_new(&mut bytes),
        };
        self.expired += u64::from(expiry.is_some_and(|expiry| expiry < self.now_ms));
        self.keys.insert(db, place, key, value, expiry, clock);
        Ok(())
    }
}
