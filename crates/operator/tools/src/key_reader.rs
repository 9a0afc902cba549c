//! Reads the keys of an RDB file with their values, in pieces of any size.
//!
//! A value that is damaged costs only its own key, as long as its end can be found. Keys of slots that were still moving to
//! the writer of the file are left out: they belong to another node.

use rdb::file::{Entry, EntryReader, FileReader, LeftOut, Piece, SlotImport};
use rdb::{Corrupt, Family, Limits};
use slot::{Slot, SlotSet};
use std::error::Error;
use std::hash::{BuildHasher, RandomState};

/// The longest string that a server accepts.
pub const LONGEST_STRING: usize = rdb::MAX_STRING;

/// Something in the file.
pub enum Found<'a> {
    /// A fact about the file, such as "redis-ver".
    Fact { name: &'a [u8], value: &'a [u8] },
    /// The code of a library of functions.
    Library(&'a [u8]),
    /// A command that defines an index, as an array of RESP.
    Index(&'a [u8]),
    /// A key with its value.
    Key(Entry<'a>),
    /// A key whose value cannot be read.
    DamagedKey { database: u64, key: &'a [u8], reason: Corrupt },
    /// The end of the file, with the right checksum if it has one.
    End,
}

/// Why reading ends early.
pub enum Stop {
    /// The file is damaged, and what follows cannot be read.
    Damaged(Corrupt),
    /// The visitor has failed.
    Failed(Box<dyn Error>),
}

/// The function that gets what the file has.
pub type Visit<'a> = dyn FnMut(Found<'_>) -> Result<(), Box<dyn Error>> + 'a;

/// Returns the limits for reading values that are not served.
pub fn reading_limits() -> Limits {
    let seed = RandomState::new().hash_one(0);
    Limits { string_bytes: LONGEST_STRING, ..Limits::with_seed(seed) }
}

/// Returns the name in the first line of a library, which is like `#!lua name=mylib`.
pub fn library_name(code: &[u8]) -> &[u8] {
    let line = code.split(|&byte| byte == b'\n').next().unwrap_or_default();
    line.split(u8::is_ascii_whitespace).find_map(|word| word.strip_prefix(b"name=")).unwrap_or(line)
}

/// Reads a file.
pub struct KeyReader {
    file: FileReader,
    value: ValueReader,
    importing: Box<SlotSet>,
    shows_imports: bool,
}

/// Reads the value of one key after the other.
struct ValueReader {
    entry: EntryReader,
    limits: Limits,
    database: u64,
    key: Vec<u8>,
    /// Whether the rest of the value is of no use.
    is_done: bool,
}

impl KeyReader {
    /// Returns a reader for the beginning of a file.
    pub fn new() -> KeyReader {
        let value = ValueReader {
            entry: EntryReader::new(),
            limits: reading_limits(),
            database: 0,
            key: Vec::new(),
            is_done: true,
        };
        KeyReader {
            file: FileReader::new(LONGEST_STRING),
            value,
            importing: Box::new(SlotSet::new()),
            shows_imports: false,
        }
    }

    /// Lets the reader leave out what this server does not have. `known` is what an inspector has left out of the file.
    pub fn leave_out(self, known: LeftOut) -> KeyReader {
        KeyReader { file: self.file.leave_out(known), ..self }
    }

    /// Lets the reader show the keys of slots that were still moving, too.
    pub fn with_imports(self) -> KeyReader {
        KeyReader { shows_imports: true, ..self }
    }

    /// Returns what was left out so far.
    pub fn left_out(&self) -> Option<&LeftOut> {
        self.file.left_out()
    }

    /// Returns the database and the name of the key at which reading has failed, if they are known.
    pub fn refused_key(&self) -> Option<(u64, &[u8])> {
        self.file.refused_key()
    }

    /// Returns the slots that were still moving to the writer of the file.
    pub fn importing(&self) -> &SlotSet {
        &self.importing
    }

    /// Reads the next bytes. After an error the reader must not be used again.
    pub fn handle_bytes(&mut self, bytes: &[u8], visit: &mut Visit<'_>) -> Result<(), Stop> {
        let KeyReader { file, value, importing, shows_imports } = self;
        file.feed(bytes);
        while let Some(piece) = file.next_piece().map_err(Stop::Damaged)? {
            let visited = match piece {
                Piece::Aux { name, value } if *name == *rdb::file::INDEX_FACT.as_bytes() => {
                    visit(Found::Index(&value))
                }
                Piece::Aux { name, value } => {
                    let ranges = SlotImport::of_fact(&name, &value).map(|import| import.ranges);
                    for slot in ranges.into_iter().flatten().flatten().filter_map(Slot::new) {
                        importing.insert(slot);
                    }
                    visit(Found::Fact { name: &name, value: &value })
                }
                Piece::Entry { key, .. } if !*shows_imports && importing.contains(slot::slot_of(&key)) => {
                    Ok(())
                }
                Piece::Function(code) => visit(Found::Library(&code)),
                Piece::Entry { database, family, key, bytes, is_whole } => {
                    let head = value.begin(database, family, &key);
                    value.read([&head, bytes].concat(), is_whole, visit)
                }
                Piece::More { bytes, is_last } => value.read(bytes.to_vec(), is_last, visit),
                Piece::End => visit(Found::End),
            };
            visited.map_err(Stop::Failed)?;
        }
        Ok(())
    }
}

impl ValueReader {
    /// Prepares for the next key. Returns the bytes that stand before its entry.
    fn begin(&mut self, database: u64, family: Family, key: &[u8]) -> Vec<u8> {
        (self.entry, self.database, self.is_done) = (EntryReader::new(), database, false);
        self.key.clear();
        self.key.extend_from_slice(key);
        let mut head = Vec::new();
        rdb::file::write_family(family, &mut head);
        rdb::file::write_database(database, &mut head);
        head
    }

    fn read(&mut self, bytes: Vec<u8>, is_last: bool, visit: &mut Visit<'_>) -> Result<(), Box<dyn Error>> {
        if self.is_done {
            return Ok(());
        }
        self.entry.feed(bytes);
        let mut budget = usize::MAX;
        let reason = match self.entry.next_entry(&self.limits, &mut budget) {
            Ok(Some(entry)) => {
                self.is_done = true;
                return visit(Found::Key(entry));
            }
            Ok(None) => None,
            Err(reason) => Some(reason),
        };
        // An empty collection is no key.
        if reason.is_none() && (!is_last || self.entry.is_between_entries()) {
            return Ok(());
        }
        let reason = reason.unwrap_or(Corrupt::Truncated);
        self.is_done = true;
        visit(Found::DamagedKey { database: self.database, key: &self.key, reason })
    }
}
