//! Reading what is good in a file that may be damaged.
//!
//! ```text
//!     file --> damaged ranges, frames whose heads are right --> entries, damaged runs
//! ```
//!
//! 1. A frame whose head is right ends where the head says. After a head that is wrong, the next right one is looked for.
//! 2. Each entry comes from frames with right checksums. Damage within such a frame costs the rest of a run.
//! 3. If a frame is missing, all values that go on in later frames are given up. The rest of such a value is not taken for
//!    keys, because it does not lie in the slot that its frame names.

use crate::frame::{Frame, Split};
use crate::v1::{ArchivedContents, ArchivedEnd};
use crate::{Corrupt, EntryReader, Facts, MAGIC, START, VERSION, WITH_EXTENSIONS};
use rdb::Limits;
use rdb::file::Entry;
use std::ops::Range;

/// Something in a file.
pub enum Salvaged<'a> {
    /// What the file tells about itself.
    Facts(Facts),
    /// A key with its value.
    Entry(Entry<'a>),
    /// A range of the file of which something cannot be read.
    Damage(Range<u64>, Corrupt),
    /// The end of the file, which tells how many keys were written.
    End {
        /// The number of keys.
        keys: u64,
    },
}

/// Reads a file that may be damaged.
pub struct Salvager {
    limits: Limits,
    bytes: Vec<u8>,
    /// How many of the `bytes` are read.
    at: usize,
    /// The offset of the first of the `bytes` in the file.
    offset: u64,
    is_begun: bool,
    /// Whether all bytes of the file have come.
    is_fed: bool,
    is_at_end: bool,
    /// Where damage begins whose end is not found yet.
    damage: Option<(u64, Corrupt)>,
    entries: EntryReader,
    /// Where the frame lies that `entries` reads.
    frame: Range<u64>,
}

impl Salvager {
    /// Returns a reader at the beginning of a file, which has to begin with [`MAGIC`].
    pub fn new(limits: Limits) -> Salvager {
        Salvager {
            limits,
            bytes: Vec::new(),
            at: 0,
            offset: 0,
            is_begun: false,
            is_fed: false,
            is_at_end: false,
            damage: None,
            entries: EntryReader::new(0, 1),
            frame: 0..0,
        }
    }

    /// Adds the next bytes of the file, or none at its end.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.offset += self.at as u64;
        self.bytes.drain(..self.at);
        self.at = 0;
        self.bytes.extend_from_slice(bytes);
        self.is_fed = bytes.is_empty();
    }

    /// Returns the next piece, or `None` if more bytes are needed or the file is at its end. A file without a
    /// [`Salvaged::End`] is not complete.
    pub fn next_piece(&mut self) -> Option<Salvaged<'_>> {
        loop {
            let mut budget = usize::MAX;
            match self.entries.find(&self.limits, &mut budget) {
                Ok(true) => return Some(Salvaged::Entry(self.entries.found().into_entry())),
                Ok(false) => (),
                Err(reason) => {
                    self.entries.pass_over_damage();
                    return Some(Salvaged::Damage(self.frame.clone(), reason));
                }
            }
            if self.is_at_end || !self.is_begun && !self.begin() {
                return None;
            }
            match Frame::split(&self.bytes[self.at..]) {
                Ok(Split::Whole(..)) => {
                    if let Some(damage) = self.end_damage() {
                        return Some(damage);
                    }
                    if let Some(found) = self.take_frame() {
                        return Some(found);
                    }
                }
                Ok(Split::Cut { .. }) if !self.is_fed => return None,
                Ok(Split::Cut { has_head }) => {
                    let is_empty = self.at == self.bytes.len();
                    if !is_empty {
                        self.begin_damage(Corrupt::Truncated);
                    }
                    if is_empty || has_head {
                        self.at = self.bytes.len();
                        return self.end_damage();
                    }
                    self.at += 1;
                }
                Err(reason) => {
                    self.begin_damage(reason);
                    self.at += 1;
                }
            }
        }
    }

    /// Passes over the magic and the version. Returns whether they are there.
    fn begin(&mut self) -> bool {
        let Some(version) = self.bytes.get(MAGIC.len()..START) else { return false };
        let version = u32::from_le_bytes(version.try_into().expect("it has four bytes"));
        if !(VERSION..=WITH_EXTENSIONS).contains(&version) {
            self.begin_damage(Corrupt::Version(version));
        }
        (self.at, self.is_begun) = (START, true);
        true
    }

    /// Notes that the file is damaged from here on.
    fn begin_damage(&mut self, reason: Corrupt) {
        if self.damage.is_none() {
            self.damage = Some((self.offset + self.at as u64, reason));
            self.entries.give_up_open_values();
        }
    }

    /// Returns the damage that ends here, if there is any.
    fn end_damage(&mut self) -> Option<Salvaged<'static>> {
        let (from, reason) = self.damage.take()?;
        Some(Salvaged::Damage(from..self.offset + self.at as u64, reason))
    }

    /// Takes the whole frame that begins here. Its entries are read later.
    fn take_frame(&mut self) -> Option<Salvaged<'static>> {
        let Ok(Split::Whole(frame, _)) = Frame::split(&self.bytes[self.at..]) else { return None };
        let start = self.offset + self.at as u64;
        self.frame = start..start + frame.bytes().len() as u64;
        self.at += frame.bytes().len();
        let found = match frame.contents() {
            ArchivedContents::Entries => {
                self.entries.feed(frame.bytes().to_vec());
                return None;
            }
            ArchivedContents::Facts => Facts::read(&frame).map(Salvaged::Facts),
            ArchivedContents::End => frame
                .open::<ArchivedEnd>(ArchivedContents::End)
                .map(|end| Salvaged::End { keys: end.keys.to_native() }),
        };
        self.is_at_end = frame.contents() == ArchivedContents::End;
        Some(found.unwrap_or_else(|reason| Salvaged::Damage(self.frame.clone(), reason)))
    }
}
