//! Reading the entries of frames, in steps.
//!
//! ```text
//!     waiting parts --> frame --> columns --> run --> entry
//!                                                \--> value of several elements --> rest in the next frame --> entry
//! ```

use crate::Corrupt;
use crate::columns::{Columns, Input, Location};
use crate::decode::{self, Decoder};
use crate::frame::{Frame, Split};
use crate::v1::ArchivedKind;
use rdb::file::{Content, Entry, Usage};
use rdb::{Limits, Value};
use slot::Slot;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

/// How many bytes of the budget an entry costs in addition to its value, for storing the key.
const ENTRY_COST: usize = 64;
/// Checking a frame costs its length divided by this.
const CHECK_SHARE: usize = 16;

/// A key with its value. A string is borrowed from the frame.
pub struct EntryRef<'a> {
    /// The database of the key.
    pub database: u64,
    /// The slot of the key, so that the caller need not compute it again.
    pub slot: Slot,
    /// The name of the key.
    pub key: &'a [u8],
    /// When the key expires, in unix milliseconds.
    pub expiry: Option<u64>,
    /// How the key was used.
    pub usage: Usage,
    /// The value of the key.
    pub value: Content<'a>,
}

impl<'a> EntryRef<'a> {
    /// Returns the entry with a value of its own.
    pub(crate) fn into_entry(self) -> Entry<'a> {
        let EntryRef { database, key, expiry, usage, value, .. } = self;
        let value = match value {
            Content::String(text) => Value::String(text.to_vec()),
            Content::Value(value) => value,
        };
        Entry { database, key, expiry, usage, value }
    }
}

/// Reads the entries of one core.
pub struct EntryReader {
    core: u8,
    cores: u8,
    /// Frames that are not begun.
    waiting: VecDeque<Vec<u8>>,
    /// The frames that are being read, and how many of their bytes belong to frames that are begun.
    part: Vec<u8>,
    begun: usize,
    /// The start of the current frame in `part`, its writer and its columns.
    frame: usize,
    writer: u32,
    columns: Columns,
    /// Where the keys of the current run lie.
    location: Location,
    /// The value that the writer of the current frame has not completed yet.
    open: Option<Open>,
    /// The same of other writers.
    others: BTreeMap<u32, Open>,
    found: Found,
    scratch: Vec<u8>,
}

/// The facts about a key.
#[derive(Clone, Copy)]
struct Head {
    expiry: Option<u64>,
    usage: Usage,
}

impl Default for Head {
    fn default() -> Head {
        Head { expiry: None, usage: Usage::Unknown }
    }
}

/// An entry whose value is not complete.
struct Open {
    head: Head,
    location: Location,
    key: Vec<u8>,
    decoder: Decoder,
}

/// The last entry that was completed. It stays in the reader, because moving it takes longer than reading a small
/// string.
struct Found {
    head: Head,
    key: Key,
    /// Where a string lies in the current frame.
    text: Range<usize>,
    /// Any other value.
    value: Option<Value>,
}

/// The key of an entry.
enum Key {
    /// The key lies here in the current frame.
    InFrame(Range<usize>),
    /// The key came in this or an earlier frame.
    Kept(Vec<u8>),
}

impl EntryReader {
    /// Returns a reader for one of the cores of a node. It passes over keys whose slots have another home.
    pub fn new(core: u8, cores: u8) -> EntryReader {
        EntryReader {
            core,
            cores,
            waiting: VecDeque::new(),
            part: Vec::new(),
            begun: 0,
            frame: 0,
            writer: 0,
            columns: Columns::default(),
            location: Location { database: 0, slot: Slot::MIN },
            open: None,
            others: BTreeMap::new(),
            found: Found { head: Head::default(), key: Key::InFrame(0..0), text: 0..0, value: None },
            scratch: Vec::new(),
        }
    }

    /// Adds any number of whole frames.
    pub fn feed(&mut self, frames: Vec<u8>) {
        self.waiting.push_back(frames);
    }

    /// Returns whether all frames have been read and the last entry is complete.
    pub fn is_between_entries(&self) -> bool {
        let is_read = self.columns.is_at_end() && !self.columns.has_runs() && self.begun == self.part.len();
        is_read && self.waiting.is_empty() && self.open.is_none() && self.others.is_empty()
    }

    /// Returns the next entry. Returns `None` if the budget is used up (it is then 0), or if more frames are needed. A
    /// step reads about `budget` bytes. Empty collections are skipped. After an error the reader must not be used
    /// again.
    pub fn next_entry(&mut self, limits: &Limits, budget: &mut usize) -> Result<Option<Entry<'_>>, Corrupt> {
        Ok(self.next_borrowed(limits, budget)?.map(EntryRef::into_entry))
    }

    /// Does the same as [`next_entry`](Self::next_entry) without memory of its own for each string.
    pub fn next_borrowed(
        &mut self,
        limits: &Limits,
        budget: &mut usize,
    ) -> Result<Option<EntryRef<'_>>, Corrupt> {
        Ok(if self.find(limits, budget)? { Some(self.found()) } else { None })
    }

    /// Returns the entry that [`find`](Self::find) has found.
    pub(crate) fn found(&mut self) -> EntryRef<'_> {
        let texts = &self.part[self.frame..];
        let Found { head: Head { expiry, usage }, key, text, value } = &mut self.found;
        let key = match key {
            Key::InFrame(range) => &texts[range.clone()],
            Key::Kept(key) => key,
        };
        let value = match value.take() {
            None => Content::String(&texts[text.clone()]),
            Some(value) => Content::Value(value),
        };
        let Location { database, slot } = self.location;
        EntryRef { database: database.into(), slot, key, expiry: *expiry, usage: *usage, value }
    }

    /// Goes on after an error of [`find`](Self::find), behind the run or the frame that has caused it.
    pub(crate) fn pass_over_damage(&mut self) {
        self.open = None;
        self.columns.end_run();
    }

    /// Gives up the values that are not complete, because a frame is missing.
    pub(crate) fn give_up_open_values(&mut self) {
        self.open = None;
        self.others.clear();
    }

    /// Reads until an entry is complete, which is then in `found`. Returns `false` if the budget is used up or more
    /// frames are needed.
    pub(crate) fn find(&mut self, limits: &Limits, budget: &mut usize) -> Result<bool, Corrupt> {
        while *budget > 0 {
            if self.columns.is_at_end() && !self.open.as_ref().is_some_and(|open| open.decoder.is_building())
            {
                if !self.next_run(budget)? {
                    return Ok(false);
                }
                continue;
            }
            let is_complete = match self.open {
                Some(_) => self.go_on(limits, budget),
                None => self.begin_entry(limits, budget),
            };
            match is_complete {
                Ok(true) => return Ok(true),
                Ok(false) => (),
                Err(Corrupt::Value(rdb::Corrupt::Empty)) => self.open = None,
                Err(reason) => return Err(reason),
            }
        }
        Ok(false)
    }

    /// Reads an entry up to its value, and the value if it is small. Returns whether the entry is complete.
    fn begin_entry(&mut self, limits: &Limits, budget: &mut usize) -> Result<bool, Corrupt> {
        let columns = &mut self.columns;
        let found = &mut self.found;
        found.head = Head::default();
        let kind = loop {
            match columns.kind()? {
                ArchivedKind::Expiry => found.head.expiry = Some(columns.number()?),
                ArchivedKind::Idle => found.head.usage = Usage::Idle(columns.number()?),
                ArchivedKind::Frequency => found.head.usage = Usage::Frequency(columns.number()? as u8),
                kind => break kind,
            }
        };
        let texts = &self.part[self.frame..];
        let key = columns.text()?;
        let name = &texts[key.clone()];
        if slot::slot_of(name) != self.location.slot {
            return Err(Corrupt::Slot);
        }
        *budget = budget.saturating_sub(name.len() + ENTRY_COST);
        if kind.is_whole() {
            let text = columns.text()?;
            *budget = budget.saturating_sub(text.len());
            if kind != ArchivedKind::String {
                found.value = Some(decode::compact(kind, &texts[text.clone()], limits, &mut self.scratch)?);
            }
            (found.key, found.text) = (Key::InFrame(key), text);
            return Ok(true);
        }
        let decoder = Decoder::new(kind, columns.number()?, limits)?;
        self.open = Some(Open { head: found.head, location: self.location, key: name.to_vec(), decoder });
        self.go_on(limits, budget)
    }

    /// Reads more of a value of several elements. Returns whether the entry is complete.
    #[inline(never)]
    fn go_on(&mut self, limits: &Limits, budget: &mut usize) -> Result<bool, Corrupt> {
        let Some(open) = self.open.as_mut().filter(|open| open.location == self.location) else {
            return Err(Corrupt::Columns);
        };
        let mut input = Input { columns: &mut self.columns, frame: &self.part[self.frame..] };
        let Some(value) = open.decoder.step(&mut input, limits, budget)? else { return Ok(false) };
        if let Some(Open { head, key, .. }) = self.open.take() {
            self.found = Found { head, key: Key::Kept(key), text: 0..0, value: Some(value) };
        }
        Ok(true)
    }

    /// Goes to the next run of this core, in this frame or a later one. Returns `false` if more frames are needed.
    #[inline(never)]
    fn next_run(&mut self, budget: &mut usize) -> Result<bool, Corrupt> {
        while *budget > 0 {
            if let Some(location) = self.columns.next_run() {
                self.location = location;
                return Ok(true);
            }
            if !self.next_frame(budget)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Begins the next frame. Returns whether there is one.
    fn next_frame(&mut self, budget: &mut usize) -> Result<bool, Corrupt> {
        while self.begun == self.part.len() {
            let next = self.waiting.pop_front();
            let is_read = next.is_none();
            // The memory of a part that is read goes in any case.
            (self.part, self.begun, self.frame) = (next.unwrap_or_default(), 0, 0);
            if is_read {
                return Ok(false);
            }
        }
        let Split::Whole(frame, _) = Frame::split(&self.part[self.begun..])? else {
            return Err(Corrupt::Truncated);
        };
        self.frame = self.begun;
        self.begun += frame.bytes().len();
        let (core, cores) = (self.core, self.cores);
        *budget = budget.saturating_sub(frame.bytes().len() / CHECK_SHARE);
        let writer = match self.columns.open(&frame, |slot| slot::home_of(slot, cores) == core) {
            Ok(writer) => writer,
            Err(reason) => {
                self.columns.end_frame();
                self.give_up_open_values();
                return Err(reason);
            }
        };
        if writer != self.writer {
            if let Some(open) = self.open.take() {
                self.others.insert(self.writer, open);
            }
            (self.writer, self.open) = (writer, self.others.remove(&writer));
        }
        Ok(true)
    }
}
