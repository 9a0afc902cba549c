//! The elements that a client has popped, for as long as the replies have not left the node.
//!
//! Replies wait for the AOF or for sync commit, and a client can go meanwhile. Its elements are then put back (`data/put_back.rs`).
//!
//! 1. Pops stay with their replies: whoever moves replies moves the pops, and whoever sends replies forgets the pops first.
//! 2. A pop is in one place. A copy of a session has none.
//! 3. The buffers are used again, so a pop allocates nothing.

use datatypes::list::End;
use datatypes::listpack::Item;
use resp::OwnedBatch;
use std::ops::Range;
use std::sync::atomic::{AtomicU32, Ordering};

/// Buffers of more bytes are not used again.
const KEPT_BYTES: usize = 16 * 1024;
/// Databases whose numbers differ by a multiple of this share their count of flushes.
const COUNTED_DATABASES: usize = 32;
const LENGTH: usize = size_of::<usize>();

/// Where elements were taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// This end of a list.
    List(End),
    /// A sorted set.
    SortedSet,
    /// A set.
    Set,
}

/// What a put-back has to know of its pop, beside the key and the elements.
#[derive(Clone, Copy, Debug)]
pub struct Pop {
    /// Where the elements were taken.
    pub source: Source,
    /// The database of the key.
    pub db: u16,
    /// The expiry that the key had, unix milliseconds.
    pub expiry: Option<u64>,
    /// [`Flushes::of`] the database at the time.
    pub flushes: u32,
    /// A later pop of the key has a higher number.
    pub number: u64,
}

#[derive(Debug)]
struct Kept {
    pop: Pop,
    /// Which of several clients has popped.
    client: u32,
    /// The key and the elements, each behind its length. A member of a sorted set is followed by its score.
    words: Range<usize>,
}

#[derive(Debug, Default)]
struct Buffers {
    kept: Vec<Kept>,
    words: Vec<u8>,
}

/// Pops in the order in which they ran.
#[derive(Debug, Default)]
pub struct Pops(Option<Box<Buffers>>);

/// Rule 2.
impl Clone for Pops {
    fn clone(&self) -> Pops {
        Pops::default()
    }
}

/// The commands that put the pops of one database back.
#[derive(Debug)]
pub struct PutBacks {
    /// The database.
    pub db: u16,
    /// LPUSH, RPUSH, ZADD or SADD.
    pub commands: OwnedBatch,
    /// The pop of each command.
    pub pops: Vec<Pop>,
}

impl Pops {
    /// Returns how many pops there are.
    #[inline]
    pub fn len(&self) -> usize {
        self.0.as_ref().map_or(0, |buffers| buffers.kept.len())
    }

    /// Returns whether there is none.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the bytes that the pops take.
    #[inline]
    pub fn memory(&self) -> usize {
        self.0.as_ref().map_or(0, |buffers| buffers.words.len() + size_of_val(&buffers.kept[..]))
    }

    /// Begins a pop from a key. Its elements follow.
    pub fn begin(&mut self, pop: Pop, key: &[u8]) {
        let Buffers { kept, words } = &mut **self.0.get_or_insert_default();
        kept.push(Kept { pop, client: 0, words: words.len()..words.len() });
        self.add_word(key);
    }

    /// Adds an element to the last pop, if that `is_kept`.
    #[inline]
    pub fn add(&mut self, is_kept: bool, element: Item<'_>) {
        if is_kept {
            element.with_bytes(|bytes| self.add_word(bytes));
        }
    }

    /// Does the same as [`Pops::add`] for a member of a sorted set.
    #[inline]
    pub fn add_scored(&mut self, is_kept: bool, member: Item<'_>, score: f64) {
        if is_kept {
            self.add(true, member);
            self.add_word(&score.to_ne_bytes());
        }
    }

    fn add_word(&mut self, word: &[u8]) {
        let Buffers { kept, words } = self.0.as_deref_mut().expect("a pop has begun");
        words.extend_from_slice(&word.len().to_ne_bytes());
        words.extend_from_slice(word);
        kept.last_mut().expect("a pop has begun").words.end = words.len();
    }

    /// Forgets all but the first so many pops.
    #[inline]
    pub fn truncate(&mut self, len: usize) {
        let Some(buffers) = self.0.as_mut().filter(|buffers| len < buffers.kept.len()) else { return };
        buffers.words.truncate(buffers.kept[len].words.start);
        buffers.kept.truncate(len);
        if len == 0 && buffers.words.capacity() + buffers.kept.capacity() * size_of::<Kept>() > KEPT_BYTES {
            self.0 = None;
        }
    }

    /// Returns the buffers for another holder, unless they have pops.
    pub fn take_spare(&mut self) -> Pops {
        if self.is_empty() {
            return std::mem::take(self);
        }
        Pops::default()
    }

    /// Moves later pops behind these.
    #[inline]
    pub fn append(&mut self, later: &mut Pops) {
        match self.0.is_none() || self.is_empty() && !later.is_empty() {
            true => std::mem::swap(self, later),
            false => self.append_as(0, later),
        }
    }

    /// Moves the pops of a client among those of several.
    pub fn append_as(&mut self, client: u32, later: &mut Pops) {
        self.copy_from(later, 0, client);
        later.truncate(0);
    }

    /// Copies the pops of a client from those of several, which the caller has to forget.
    #[inline]
    pub fn append_of(&mut self, client: u32, all: &Pops) {
        if !all.is_empty() {
            self.copy_from(all, client, 0);
        }
    }

    fn copy_from(&mut self, other: &Pops, of: u32, client: u32) {
        let Some(other) = &other.0 else { return };
        for one in other.kept.iter().filter(|one| one.client == of) {
            let Buffers { kept, words } = &mut **self.0.get_or_insert_default();
            kept.push(Kept { pop: one.pop, client, words: words.len()..words.len() + one.words.len() });
            words.extend_from_slice(&other.words[one.words.clone()]);
        }
    }

    /// Returns the commands that put all pops back, the last one first.
    pub fn into_put_backs(self) -> Vec<PutBacks> {
        let (Buffers { kept, words }, mut all) = (*self.0.unwrap_or_default(), Vec::<PutBacks>::new());
        for Kept { pop, words: range, .. } in kept.into_iter().rev() {
            let at = all.iter().position(|it| it.db == pop.db).unwrap_or_else(|| {
                all.push(PutBacks { db: pop.db, commands: OwnedBatch::new(), pops: Vec::new() });
                all.len() - 1
            });
            all[at].commands.push(command_of(pop.source, &words[range]).args(0));
            all[at].pops.push(pop);
        }
        all
    }
}

/// Returns the command that adds the elements of a pop to their key again.
fn command_of(source: Source, mut bytes: &[u8]) -> OwnedBatch {
    let mut words = std::iter::from_fn(|| {
        let (length, rest) = bytes.split_first_chunk::<LENGTH>()?;
        let (word, rest) = rest.split_at(usize::from_ne_bytes(*length));
        bytes = rest;
        Some(word)
    });
    let key = words.next().expect("a pop has a key");
    let elements: Vec<&[u8]> = words.collect();
    let score = |pair: &[&[u8]]| f64::from_ne_bytes(pair[1].try_into().expect("it is a score"));
    let pairs = elements.chunks(2).filter(|_| source == Source::SortedSet);
    let scores: Vec<String> = pairs.map(|pair| format!("{:e}", score(pair))).collect();
    let mut command: Vec<&[u8]> = match source {
        Source::List(End::Front) => vec![b"LPUSH", key],
        Source::List(End::Back) => vec![b"RPUSH", key],
        Source::Set => vec![b"SADD", key],
        // A member that has been added again keeps its new score.
        Source::SortedSet => vec![b"ZADD", key, b"NX"],
    };
    if source == Source::SortedSet {
        command.extend(scores.iter().zip(elements.chunks(2)).flat_map(|(it, pair)| [it.as_bytes(), pair[0]]));
    } else {
        command.extend(elements.iter().rev());
    }
    OwnedBatch::of(&command)
}

/// Counts how often the databases of a node have lost all their keys at once. No element goes back after that.
#[derive(Debug, Default)]
pub struct Flushes([AtomicU32; COUNTED_DATABASES]);

impl Flushes {
    /// Returns the count of a database.
    pub fn of(&self, db: u16) -> u32 {
        self.0[usize::from(db) % COUNTED_DATABASES].load(Ordering::Acquire)
    }

    /// Notes that a database is emptied, or gets other keys.
    pub fn note(&self, db: u16) {
        self.0[usize::from(db) % COUNTED_DATABASES].fetch_add(1, Ordering::Release);
    }

    /// Notes the same of all databases.
    pub fn note_all(&self) {
        (0..COUNTED_DATABASES as u16).for_each(|db| self.note(db));
    }
}
