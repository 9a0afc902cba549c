//! Reading a file, or the payload of a full synchronisation, in pieces of any size. Entries are not decoded.
//!
//! ```text
//!     header --> items --> key --> value, skipped as it comes ------.
//!                 ^  ^---- template of hashes, name by name --------|
//!                 |  '----------------------------------------------'
//!                 '--> end --> checksum
//! ```
//!
//! 1. A complete entry is returned as one piece. Otherwise the first piece has the key and as much of the value as has
//!    come, and more pieces follow.
//! 2. Only an item that is not complete is kept, and the templates. Everything else has been returned.
//! 3. An item that is not complete is read again when more has come. So the length of everything that is read at once has a
//!    limit, or is that of a single string.

use super::item::{self, Item};
use super::left_out::LeftOut;
use super::skip::Skip;
use super::templates::{Template, Templates};
use crate::crc64::Checksum;
use crate::read::Reader;
use crate::value::kind;
use crate::{Corrupt, Family, Lack};
use std::borrow::Cow;

const MAGIC: &[u8] = b"REDIS";
const MAGIC_OF_VALKEY: &[u8] = b"VALKEY";
/// The beginning of a file that Valkey 9.2 has compressed as a whole.
const MAGIC_OF_COMPRESSED: &[u8] = b"VCS";
/// The magic and the digits of the version.
const HEADER: usize = 9;
/// The first version with a checksum.
const CHECKSUM_SINCE: u16 = 5;
/// The most items that can stand before a key. There are fewer kinds of them.
const MOST_BEFORE_KEY: usize = 16;

/// A piece of a file.
#[derive(Debug, PartialEq, Eq)]
pub enum Piece<'a> {
    /// A fact about the file, with the name that Redis gives it, such as "repl-id".
    Aux {
        /// The name of the fact.
        name: Cow<'a, [u8]>,
        /// The value of the fact.
        value: Cow<'a, [u8]>,
    },
    /// The source of a library of functions.
    Function(Cow<'a, [u8]>),
    /// An entry, or the beginning of one.
    Entry {
        /// The database of the key.
        database: u64,
        /// The product whose format the entry has.
        family: Family,
        /// The name of the key.
        key: Cow<'a, [u8]>,
        /// The entry as an [`EntryReader`](super::EntryReader) reads it, without the database.
        bytes: &'a [u8],
        /// Whether this is the whole entry.
        is_whole: bool,
    },
    /// More bytes of the last entry.
    More {
        /// The bytes.
        bytes: &'a [u8],
        /// Whether the entry is complete now.
        is_last: bool,
    },
    /// The end of the file. The checksum is right, or there is none.
    End,
}

enum State {
    Header,
    Items,
    /// In a value. It may be one that is left out.
    Value {
        skip: Skip,
        is_left_out: bool,
    },
    Template(Template),
    Checksum,
    Over,
}

/// How far a reader has come.
struct Progress {
    version: u16,
    family: Family,
    database: u64,
    state: State,
    templates: Templates,
    /// The beginning of a hash that refers to a template, with the names in place.
    resolved: Vec<u8>,
    /// How many entries have been begun.
    entries: u64,
    /// The key of the value that is being read, if the value may prove to be of a type that is not here.
    key: Vec<u8>,
    /// The key of a value that has caused an error by its type.
    refused_key: Option<Vec<u8>>,
    leaving_out: Option<LeavingOut>,
}

/// The state of leaving out what this server does not have.
struct LeavingOut {
    found: LeftOut,
    /// What the inspector has left out, if there was one.
    known: LeftOut,
    /// Whether this is the inspector. Then the beginning of an entry may have been returned before it is left out.
    is_inspection: bool,
    /// How many entries were left out after their beginning was returned.
    begun: u64,
}

/// Reads a file.
pub struct FileReader {
    bytes: Vec<u8>,
    /// How many of the `bytes` are read.
    at: usize,
    /// How many more bytes are needed at least before it makes sense to continue.
    missing: usize,
    max_string: usize,
    checksum: Checksum,
    progress: Progress,
}

impl FileReader {
    /// Returns a reader that refuses strings longer than `max_string`.
    pub fn new(max_string: usize) -> FileReader {
        FileReader {
            bytes: Vec::new(),
            at: 0,
            missing: 0,
            max_string,
            checksum: Checksum::new(),
            progress: Progress {
                version: 0,
                family: Family::Redis,
                database: 0,
                state: State::Header,
                templates: Templates::default(),
                resolved: Vec::new(),
                entries: 0,
                key: Vec::new(),
                refused_key: None,
                leaving_out: None,
            },
        }
    }

    /// Lets the reader leave out what this server does not have, rather than fail. `known` is what an
    /// [`Inspector`](super::Inspector) has left out of the same file.
    pub fn leave_out(mut self, known: LeftOut) -> FileReader {
        self.progress.leaving_out =
            Some(LeavingOut { found: LeftOut::default(), known, is_inspection: false, begun: 0 });
        self
    }

    /// Lets the reader leave out what this server does not have, for an inspector, which does not use the entries.
    pub(super) fn inspect_leaving_out(mut self) -> FileReader {
        let (found, known) = (LeftOut::default(), LeftOut::default());
        self.progress.leaving_out = Some(LeavingOut { found, known, is_inspection: true, begun: 0 });
        self
    }

    /// Returns what was left out so far, if the reader leaves out anything.
    pub fn left_out(&self) -> Option<&LeftOut> {
        self.progress.leaving_out.as_ref().map(|leaving_out| &leaving_out.found)
    }

    /// Returns how many entries were left out after their beginning was returned.
    pub(super) fn left_out_later(&self) -> u64 {
        self.progress.leaving_out.as_ref().map_or(0, |leaving_out| leaving_out.begun)
    }

    /// Adds the next bytes. Earlier bytes that were not returned in pieces are kept.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.checksum.update(&self.bytes[..self.at]);
        self.bytes.drain(..self.at);
        self.at = 0;
        self.bytes.extend_from_slice(bytes);
        self.missing = self.missing.saturating_sub(bytes.len());
    }

    /// Returns the database and name of the key whose value has a type that is not here, if that was the last error.
    pub fn refused_key(&self) -> Option<(u64, &[u8])> {
        self.progress.refused_key.as_deref().map(|key| (self.progress.database, key))
    }

    /// Returns how many bytes were fed and not read.
    pub fn unread(&self) -> usize {
        self.bytes.len() - self.at
    }

    /// Returns the bytes that were fed and not read.
    pub(super) fn unread_bytes(&self) -> &[u8] {
        &self.bytes[self.at..]
    }

    /// Returns the next piece, or `None` if more bytes are needed or the file has ended. After an error the reader must
    /// not be used again.
    pub fn next_piece(&mut self) -> Result<Option<Piece<'_>>, Corrupt> {
        let FileReader { bytes, at, missing, max_string, checksum, progress } = self;
        while *missing == 0 {
            let mut input = Reader::new(&bytes[*at..], *max_string);
            let found = match progress.read(&mut input) {
                Err(Corrupt::Truncated) => {
                    *missing = input.missing();
                    break;
                }
                found => found?,
            };
            if let Found::Checksum(expected) = found {
                checksum.update(&bytes[..*at]);
                if expected != 0 && expected != std::mem::take(checksum).finish() {
                    return Err(Corrupt::Checksum);
                }
            }
            *at += input.position();
            match found {
                Found::Hint => (),
                Found::Piece(piece) => return Ok(Some(piece)),
                Found::Resolved { key, is_whole } => {
                    return Ok(Some(Piece::Entry {
                        database: progress.database,
                        family: progress.family,
                        key,
                        bytes: &progress.resolved,
                        is_whole,
                    }));
                }
                Found::Checksum(_) => return Ok(Some(Piece::End)),
                Found::Nothing => break,
            }
        }
        Ok(None)
    }
}

/// The result of reading one item.
enum Found<'a> {
    /// An item that the caller need not know.
    Hint,
    Piece(Piece<'a>),
    /// An entry whose beginning is in `Progress::resolved`.
    Resolved {
        key: Cow<'a, [u8]>,
        is_whole: bool,
    },
    Checksum(u64),
    /// The file has ended.
    Nothing,
}

impl Progress {
    fn read<'a>(&mut self, input: &mut Reader<'a>) -> Result<Found<'a>, Corrupt> {
        match &mut self.state {
            State::Header => {
                (self.family, self.version) = version(input.take(HEADER)?)?;
                self.state = State::Items;
            }
            State::Items => return self.item(input),
            State::Value { .. } => return self.value(input),
            State::Template(template) => {
                if template.read_name(input)? {
                    let State::Template(template) = std::mem::replace(&mut self.state, State::Items) else {
                        unreachable!("the state was just looked at")
                    };
                    self.templates.add(template)?;
                }
            }
            State::Checksum => {
                let checksum = u64::from_le_bytes(input.array()?);
                self.state = State::Over;
                return Ok(Found::Checksum(checksum));
            }
            State::Over => return Ok(Found::Nothing),
        }
        Ok(Found::Hint)
    }

    /// Reads more of a value.
    fn value<'a>(&mut self, input: &mut Reader<'a>) -> Result<Found<'a>, Corrupt> {
        let State::Value { skip, is_left_out } = &mut self.state else {
            unreachable!("the state was just looked at")
        };
        let is_last = skip.advance(input)?;
        let bytes = input.taken();
        if skip.has_expiring_members() && !*is_left_out {
            let lack = Lack::ExpiringMembers;
            match &mut self.leaving_out {
                Some(leaving_out) if leaving_out.is_inspection => {
                    leaving_out.found.add(self.entries - 1, self.database, &self.key, lack);
                    leaving_out.begun += 1;
                    *is_left_out = true;
                }
                _ => {
                    let key = std::mem::take(&mut self.key);
                    return Err(self.refuse(&key, lack));
                }
            }
        }
        let is_left_out = *is_left_out;
        if is_last {
            self.state = State::Items;
        } else if bytes.is_empty() {
            return Err(input.truncated(1));
        }
        Ok(if is_left_out { Found::Hint } else { Found::Piece(Piece::More { bytes, is_last }) })
    }

    fn item<'a>(&mut self, input: &mut Reader<'a>) -> Result<Found<'a>, Corrupt> {
        let (mut item, mut kind_at) = (item::read(input, self.family)?, 0);
        let is_entry = matches!(item, Item::Property(_) | Item::Metadata);
        let mut has_metadata = false;
        if is_entry {
            for _ in 0..MOST_BEFORE_KEY {
                has_metadata |= matches!(item, Item::Metadata);
                if !matches!(item, Item::Property(_) | Item::Metadata | Item::Hint) {
                    break;
                }
                kind_at = input.position();
                item = item::read(input, self.family)?;
            }
        }
        let piece = match item {
            Item::Key { kind, key } => return self.entry(kind, key, kind_at, has_metadata, input),
            _ if is_entry => return Err(Corrupt::Stray),
            Item::OfValkey => return Err(Corrupt::Type(super::opcode::OF_VALKEY)),
            Item::Aux { name, value } => Piece::Aux { name, value },
            Item::Function(source) => Piece::Function(source),
            Item::End if self.version < CHECKSUM_SINCE => {
                self.state = State::Over;
                Piece::End
            }
            Item::End => {
                self.state = State::Checksum;
                return Ok(Found::Hint);
            }
            Item::Database(database) => {
                self.database = database;
                return Ok(Found::Hint);
            }
            Item::Template { number, names } => {
                self.state = State::Template(Template::new(number, names)?);
                return Ok(Found::Hint);
            }
            Item::Module(id) => {
                let Some(leaving_out) = &mut self.leaving_out else {
                    return Err(Corrupt::Lacking(Lack::Module(id)));
                };
                leaving_out.found.add_module_data(id);
                self.state = State::Value { skip: Skip::module_values(), is_left_out: true };
                return Ok(Found::Hint);
            }
            Item::Hint | Item::Property(_) | Item::Metadata => return Ok(Found::Hint),
        };
        Ok(Found::Piece(piece))
    }

    /// Reads as much of an entry as is there, from behind its key. Its kind stands at `kind_at`.
    fn entry<'a>(
        &mut self,
        kind: u8,
        key: Cow<'a, [u8]>,
        kind_at: usize,
        has_metadata: bool,
        input: &mut Reader<'a>,
    ) -> Result<Found<'a>, Corrupt> {
        let value_at = input.position();
        let lack = Lack::of_value(kind, input)?;
        input.set_position(value_at);
        if let (Some(lack), None) = (lack, &self.leaving_out) {
            return Err(self.refuse(&key, lack));
        }

        // The values of a hash that refers to a template follow in other pieces, because the names were put before them.
        let refers = matches!(kind, kind::HASH_TEMPLATE_REFERENCE | kind::HASH_TEMPLATE_LISTPACK_REFERENCE);
        let (skip, is_whole) = if refers {
            let (before, key) = input.taken().split_at(kind_at);
            let values = self.templates.resolve(kind, before, &key[1..], input, &mut self.resolved)?;
            (Skip::strings(values), values == 0)
        } else {
            let skip = Skip::new(kind);
            if skip.is_err() {
                self.refused_key = Some(key.to_vec());
            }
            let mut skip = skip?;
            let is_whole = skip.advance(input)?;
            (skip, is_whole)
        };

        let lack = lack.or(skip.has_expiring_members().then_some(Lack::ExpiringMembers));
        let is_left_out = self.is_left_out(&key, lack, has_metadata)?;
        self.entries += 1;
        if !is_whole {
            self.key.clear();
            if kind == kind::SET_EXPIRING || kind == kind::SET_EXPIRING_LISTPACK {
                self.key.extend_from_slice(&key);
            }
            self.state = State::Value { skip, is_left_out };
        }
        Ok(match (is_left_out, refers) {
            (true, _) => Found::Hint,
            (false, true) => Found::Resolved { key, is_whole },
            (false, false) => Found::Piece(Piece::Entry {
                database: self.database,
                family: self.family,
                key,
                bytes: input.taken(),
                is_whole,
            }),
        })
    }

    /// Returns whether the next entry is left out, and notes it then. Fails if it should be, and the reader leaves out nothing.
    fn is_left_out(&mut self, key: &[u8], lack: Option<Lack>, has_metadata: bool) -> Result<bool, Corrupt> {
        let Some(leaving_out) = &mut self.leaving_out else {
            let lack = lack.or(has_metadata.then_some(Lack::Metadata));
            return lack.map_or(Ok(false), |lack| Err(self.refuse(key, lack)));
        };
        let is_known = leaving_out.known.has_expiring_set(self.entries);
        let lack = lack.or(is_known.then_some(Lack::ExpiringMembers));
        match lack {
            Some(lack) => leaving_out.found.add(self.entries, self.database, key, lack),
            None if has_metadata => leaving_out.found.add_metadata(),
            None => (),
        }
        Ok(lack.is_some())
    }

    /// Returns the error for a key whose value this server has no type for.
    fn refuse(&mut self, key: &[u8], lack: Lack) -> Corrupt {
        self.refused_key = Some(key.to_vec());
        Corrupt::Lacking(lack)
    }
}

/// Returns who has written a file with this header, and its version.
fn version(header: &[u8]) -> Result<(Family, u16), Corrupt> {
    if header.starts_with(MAGIC_OF_COMPRESSED) {
        return Err(Corrupt::Compressed);
    }
    let (family, digits) = match header.strip_prefix(MAGIC_OF_VALKEY) {
        Some(digits) => (Family::Valkey, digits),
        None => (Family::Redis, header.strip_prefix(MAGIC).ok_or(Corrupt::Magic)?),
    };
    let version = std::str::from_utf8(digits).ok().and_then(|digits| digits.parse().ok());
    match version.ok_or(Corrupt::Magic)? {
        known @ 1.. if Family::of_version(known) == Some(family) => Ok((family, known)),
        unknown => Err(Corrupt::Version(unknown)),
    }
}
