//! Search: indexes over hashes and JSON documents, and the queries of FT.SEARCH and FT.AGGREGATE.
//!
//! Arguments always begin behind the name of the command, with the name of the index: pass `args.from(1)`.
#![allow(unused_variables)]

use datatypes::extension::ExtensionRef;
use datatypes::hash::HashRef;
use resp::Reply;
use slot::Slot;
use std::sync::Arc;

/// The budget for which a step takes about a millisecond.
pub const STEP: usize = 20_000;

/// Why a command is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error(String);

impl Error {
    /// Returns the whole text of the error reply, without the dash.
    pub fn text(&self) -> &str {
        &self.0
    }
}

fn not_built<T>() -> Result<T, Error> {
    Err(Error("ERR search is not built".into()))
}

/// The type of the keys of an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// Hashes.
    Hash,
    /// JSON documents.
    Json,
}

/// What FT.CREATE says.
#[derive(Clone, Debug, PartialEq)]
pub struct Definition {
    name: Vec<u8>,
    prefixes: Vec<Vec<u8>>,
    source: Source,
}

impl Definition {
    /// Parses the arguments of FT.CREATE.
    pub fn parse<'a>(args: impl IntoIterator<Item = &'a [u8]>) -> Result<Definition, Error> {
        not_built()
    }
    /// Returns arguments that parse to an equal definition.
    pub fn arguments(&self) -> Vec<Vec<u8>> {
        Vec::new()
    }
    /// Returns the definition after FT.ALTER with these arguments. It needs a new index.
    pub fn altered<'a>(&self, args: impl IntoIterator<Item = &'a [u8]>) -> Result<Definition, Error> {
        not_built()
    }
    /// Returns the name of the index.
    pub fn name(&self) -> &[u8] {
        &self.name
    }
    /// Returns the prefixes: at least one, which may be empty.
    pub fn prefixes(&self) -> &[Vec<u8>] {
        &self.prefixes
    }
    /// Returns the type of the keys.
    pub fn source(&self) -> Source {
        self.source
    }
    /// Returns whether the key has one of the prefixes.
    pub fn covers(&self, key: &[u8]) -> bool {
        self.prefixes.iter().any(|prefix| key.starts_with(prefix))
    }
    /// Returns whether SKIPINITIALSCAN was given.
    pub fn skips_initial_scan(&self) -> bool {
        false
    }
}

/// The value of a key.
#[derive(Clone, Copy)]
pub enum Content<'a> {
    /// A hash, and the time at which its fields are read.
    Hash(HashRef<'a>, u64),
    /// A value of a further type. One that is no JSON document is not indexed.
    Json(ExtensionRef<'a>),
}

/// The keys behind an index.
pub trait Documents {
    /// Returns the value of a key, or `None` if the key is missing or has expired.
    fn content(&self, key: &[u8]) -> Option<Content<'_>>;
    /// Returns whether queries show the documents of this slot.
    fn is_visible(&self, slot: Slot) -> bool;
    /// Returns whether every slot that has keys is visible. Matches are then counted without a look at each.
    fn shows_all(&self) -> bool;
}

/// The documents of one definition on one core.
pub struct Index(Arc<Definition>);

impl Index {
    /// Returns an empty index. The seed is for hash tables and graphs.
    pub fn new(definition: Arc<Definition>, seed: u64) -> Index {
        Index(definition)
    }
    /// Returns the definition.
    pub fn definition(&self) -> &Arc<Definition> {
        &self.0
    }
    /// Indexes the present value of a key, or removes the key if the value does not belong here. Returns the work done, in units of [`STEP`]'s budget.
    pub fn update(&mut self, key: &[u8], slot: Slot, content: Content<'_>, due_ms: Option<u64>) -> usize {
        0
    }
    /// Removes a key, if it is there.
    pub fn remove(&mut self, key: &[u8]) {}
    /// Hides the documents of a slot at once. Steps remove them.
    pub fn remove_slot(&mut self, slot: Slot) {}
    /// Returns the bytes that the index takes.
    pub fn memory(&self) -> usize {
        0
    }
    /// Returns the part of [`Index::memory`] that belongs to removed documents, and that steps will free.
    pub fn memory_to_be_freed(&self) -> usize {
        0
    }
    /// Returns whether [`Index::step`] has something to do.
    pub fn has_work(&self) -> bool {
        false
    }
    /// Cleans, compacts and links vectors.
    pub fn step(&mut self, budget: usize) {}
    /// Frees about `steps` pieces. Returns whether nothing large is left. The index is of no other use afterwards.
    pub fn dismantle(&mut self, steps: usize) -> bool {
        true
    }
    /// Passes up to `most` keys to `f`, from `cursor` on, which is 0 at first. Returns the next cursor, or `None` at the end.
    pub fn keys(&self, cursor: u32, most: usize, f: &mut dyn FnMut(&[u8])) -> Option<u32> {
        None
    }
    /// Returns the figures for FT.INFO.
    pub fn figures(&self) -> Figures {
        Figures::default()
    }
    /// Returns what the scores of a request need to know of this index.
    pub fn statistics(&self, request: &Request) -> Statistics {
        Statistics::default()
    }
}

/// The figures of FT.INFO.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Figures {
    /// The number of documents.
    pub documents: u64,
    /// The bytes of memory.
    pub memory: u64,
}

impl Figures {
    /// Adds the figures of another index.
    pub fn add(&mut self, other: &Figures) {}
}

/// Writes the reply of FT.INFO. `progress` is the share of the keys that the first scan has seen, or `None` after it.
pub fn write_info(definition: &Definition, figures: &Figures, progress: Option<f64>, reply: &mut Reply) {}

/// How many documents have the terms of a request.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Statistics {}

impl Statistics {
    /// Adds the statistics of another index.
    pub fn add(&mut self, other: &Statistics) {}
}

/// What WITHCURSOR says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CursorOptions {
    /// The rows of a batch.
    pub count: usize,
    /// MAXIDLE.
    pub max_idle_ms: Option<u64>,
}

/// A parsed FT.SEARCH or FT.AGGREGATE.
#[derive(Debug)]
pub struct Request {}

impl Request {
    /// Parses the arguments of FT.SEARCH.
    pub fn search<'a>(
        definition: &Arc<Definition>,
        args: impl IntoIterator<Item = &'a [u8]>,
    ) -> Result<Request, Error> {
        not_built()
    }
    /// Parses the arguments of FT.AGGREGATE.
    pub fn aggregate<'a>(
        definition: &Arc<Definition>,
        args: impl IntoIterator<Item = &'a [u8]>,
    ) -> Result<Request, Error> {
        not_built()
    }
    /// Returns TIMEOUT, where 0 means none. The caller has the clock, and ends a run that takes too long.
    pub fn timeout_ms(&self) -> Option<u64> {
        None
    }
    /// Returns what WITHCURSOR says.
    pub fn cursor(&self) -> Option<CursorOptions> {
        None
    }
    /// Returns whether scores of text decide or are shown.
    pub fn needs_statistics(&self) -> bool {
        false
    }
    /// Makes the answer from the parts of all indexes.
    pub fn merge(&self, parts: Vec<Part>) -> Result<Answer, Error> {
        not_built()
    }
}

/// A request at work on one index.
pub struct Run {}

impl Run {
    /// Begins. Without statistics, scores come from those of the one index.
    pub fn new(request: Arc<Request>, statistics: Option<Arc<Statistics>>) -> Run {
        Run {}
    }
    /// Does a step, and returns the part if it was the last. Fails if the index has another definition than the request.
    pub fn step(
        &mut self,
        index: &Index,
        documents: &dyn Documents,
        now_ms: u64,
        budget: usize,
    ) -> Result<Option<Part>, Error> {
        not_built()
    }
}

/// What one index adds to an answer.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Part {}

impl Part {
    /// Appends the part as bytes, for another node.
    pub fn encode(&self, into: &mut Vec<u8>) {}
    /// Reads what [`Part::encode`] wrote.
    pub fn decode(bytes: &[u8]) -> Option<Part> {
        None
    }
}

impl Statistics {
    /// Appends the statistics as bytes, for another node.
    pub fn encode(&self, into: &mut Vec<u8>) {}
    /// Reads what [`Statistics::encode`] wrote.
    pub fn decode(bytes: &[u8]) -> Option<Statistics> {
        None
    }
}

impl Figures {
    /// Appends the figures as bytes, for another node.
    pub fn encode(&self, into: &mut Vec<u8>) {}
    /// Reads what [`Figures::encode`] wrote.
    pub fn decode(bytes: &[u8]) -> Option<Figures> {
        None
    }
}

/// The answer to a request.
#[derive(Debug)]
pub struct Answer {}

impl Answer {
    /// Writes the whole reply.
    pub fn write(&self, reply: &mut Reply) {}
    /// Writes the next `count` rows as a reply of their own, and frees them. The caller writes the array of two around it, and the cursor's number.
    pub fn write_batch(&mut self, count: usize, reply: &mut Reply) {}
    /// Returns how many rows no batch has taken.
    pub fn rows_left(&self) -> usize {
        0
    }
    /// Returns the bytes that these rows take.
    pub fn memory(&self) -> usize {
        0
    }
}
