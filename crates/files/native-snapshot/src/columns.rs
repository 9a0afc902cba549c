//! Reading the columns of a frame from their front.
//!
//! The columns are checked and copied once for each frame, but for the texts: these stay where they are, and keys and
//! strings are borrowed from them.

use crate::Corrupt;
use crate::frame::Frame;
use crate::v1::{ArchivedContents, ArchivedEntries, ArchivedKind, ArchivedRun, LONG};
use slot::Slot;
use std::ops::Range;

/// The columns of a frame, and how far they are read. The memory is used again for the next frame.
#[derive(Default)]
pub(crate) struct Columns {
    /// The runs that are not begun, the next one last.
    runs: Vec<Run>,
    kinds: Vec<ArchivedKind>,
    counts: Vec<u32>,
    numbers: Vec<u64>,
    at: ColumnCursor,
    /// The end of the current run.
    end: ColumnCursor,
}

/// A run that this core is to read.
struct Run {
    location: Location,
    places: Range<ColumnCursor>,
}

/// Where the keys of a run lie.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Location {
    pub database: u32,
    pub slot: Slot,
}

/// A place in the columns. The texts are counted from the beginning of the frame's bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct ColumnCursor {
    kinds: usize,
    counts: usize,
    numbers: usize,
    texts: usize,
}

impl Columns {
    /// Checks a frame and takes its columns. Only runs of slots that are `wanted` will be read. Returns the number of
    /// the frame's writer.
    pub fn open(&mut self, frame: &Frame<'_>, wanted: impl Fn(Slot) -> bool) -> Result<u32, Corrupt> {
        let entries = frame.open::<ArchivedEntries>(ArchivedContents::Entries)?;
        // The texts are a part of the frame, so their address tells where.
        let texts = entries.texts.as_ptr().addr() - frame.bytes().as_ptr().addr();
        let columns = ColumnCursor {
            kinds: entries.kinds.len(),
            counts: entries.counts.len(),
            numbers: entries.numbers.len(),
            texts: texts + entries.texts.len(),
        };
        self.runs.clear();
        let mut start = ColumnCursor { texts, ..ColumnCursor::default() };
        for run in entries.runs.iter() {
            let end = ColumnCursor::of(run, texts)?;
            let slot = Slot::new(run.slot.to_native()).ok_or(Corrupt::Columns)?;
            // Otherwise the core that needs the run may not have got the frame.
            if !start.is_before(end) || !frame.has_slot(slot) {
                return Err(Corrupt::Columns);
            }
            if wanted(slot) {
                let location = Location { database: run.database.to_native(), slot };
                self.runs.push(Run { location, places: start..end });
            }
            start = end;
        }
        if start != columns {
            return Err(Corrupt::Columns);
        }
        self.runs.reverse();
        (self.at, self.end) = (columns, columns);
        self.kinds.clear();
        self.kinds.extend_from_slice(&entries.kinds);
        self.counts.clear();
        self.counts.extend(entries.counts.iter().map(|count| count.to_native()));
        self.numbers.clear();
        self.numbers.extend(entries.numbers.iter().map(|number| number.to_native()));
        Ok(entries.writer.to_native())
    }

    /// Goes to the next run. Returns where its keys lie, or `None` if there is no more.
    pub fn next_run(&mut self) -> Option<Location> {
        let Run { location, places } = self.runs.pop()?;
        (self.at, self.end) = (places.start, places.end);
        Some(location)
    }

    /// Passes over the rest of the current run.
    pub fn end_run(&mut self) {
        self.at = self.end;
    }

    /// Passes over the rest of the frame.
    pub fn end_frame(&mut self) {
        self.runs.clear();
        self.end_run();
    }

    /// Returns whether there is another run.
    pub fn has_runs(&self) -> bool {
        !self.runs.is_empty()
    }

    /// Returns whether the current run is read to its end.
    pub fn is_at_end(&self) -> bool {
        self.at == self.end
    }

    /// Returns the place in the texts. The difference of two places tells how much was read in between.
    pub fn in_texts(&self) -> usize {
        self.at.texts
    }

    /// Reads a kind.
    pub fn kind(&mut self) -> Result<ArchivedKind, Corrupt> {
        let at = self.at.kinds;
        if at == self.end.kinds {
            return Err(Corrupt::Columns);
        }
        self.at.kinds += 1;
        Ok(self.kinds[at])
    }

    /// Reads a number.
    pub fn number(&mut self) -> Result<u64, Corrupt> {
        let at = self.at.numbers;
        if at == self.end.numbers {
            return Err(Corrupt::Columns);
        }
        self.at.numbers += 1;
        Ok(self.numbers[at])
    }

    /// Reads a text. Returns where it lies in the bytes of the frame.
    pub fn text(&mut self) -> Result<Range<usize>, Corrupt> {
        let at = self.at.counts;
        if at == self.end.counts {
            return Err(Corrupt::Columns);
        }
        self.at.counts += 1;
        let length = match self.counts[at] {
            LONG => usize::try_from(self.number()?).map_err(|_| Corrupt::Columns)?,
            length => length as usize,
        };
        let start = self.at.texts;
        if length > self.end.texts - start {
            return Err(Corrupt::Columns);
        }
        self.at.texts += length;
        Ok(start..start + length)
    }
}

impl ColumnCursor {
    /// Returns the end of a run. `texts` is where the texts begin.
    fn of(run: &ArchivedRun, texts: usize) -> Result<ColumnCursor, Corrupt> {
        let end = &run.end;
        let in_texts = usize::try_from(end.texts.to_native()).ok();
        Ok(ColumnCursor {
            kinds: end.kinds.to_native() as usize,
            counts: end.counts.to_native() as usize,
            numbers: end.numbers.to_native() as usize,
            texts: in_texts.and_then(|at| at.checked_add(texts)).ok_or(Corrupt::Columns)?,
        })
    }

    /// Returns whether no column is further here than there.
    fn is_before(self, other: ColumnCursor) -> bool {
        self.kinds <= other.kinds
            && self.counts <= other.counts
            && self.numbers <= other.numbers
            && self.texts <= other.texts
    }
}

/// Columns together with their texts.
pub(crate) struct Input<'a> {
    /// The columns.
    pub columns: &'a mut Columns,
    /// The bytes of the frame.
    pub frame: &'a [u8],
}

impl<'a> Input<'a> {
    /// Reads a text.
    pub fn text(&mut self) -> Result<&'a [u8], Corrupt> {
        Ok(&self.frame[self.columns.text()?])
    }

    /// Reads a number.
    pub fn number(&mut self) -> Result<u64, Corrupt> {
        self.columns.number()
    }
}
