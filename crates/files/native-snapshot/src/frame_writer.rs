//! Collecting keys and values in columns, and writing these as a frame once they are enough.

use crate::frame;
use crate::v1::{ColumnOffsets, Contents, Entries, Kind, LONG, Run};
use slot::Slot;

/// A frame is written when its columns have so many bytes. Readers get one element more at most, so this bounds what a
/// core reads at once.
const FRAME: usize = 32 << 10;

/// The columns of the frame that comes next.
pub(crate) struct FrameWriter {
    entries: Entries,
    keys: u32,
    /// Bytes that all frames so far had in their columns.
    before: usize,
}

impl FrameWriter {
    pub fn new(writer: u32) -> FrameWriter {
        FrameWriter { entries: Entries { writer, ..Entries::default() }, keys: 0, before: 0 }
    }

    /// Begins a key in this database and slot.
    pub fn begin_key(&mut self, database: u16, slot: Slot) {
        self.keys += 1;
        let (database, slot) = (u32::from(database), slot.get());
        if self.entries.runs.last().is_none_or(|run| (run.database, run.slot) != (database, slot)) {
            self.end_run();
            self.entries.runs.push(Run { database, slot, end: ColumnOffsets::default() });
        }
    }

    pub fn kind(&mut self, kind: Kind) {
        self.entries.kinds.push(kind);
    }

    pub fn number(&mut self, number: u64) {
        self.entries.numbers.push(number);
    }

    pub fn text(&mut self, text: &[u8]) {
        match u32::try_from(text.len()) {
            Ok(length) if length != LONG => self.entries.counts.push(length),
            _ => {
                self.entries.counts.push(LONG);
                self.entries.numbers.push(text.len() as u64);
            }
        }
        self.entries.texts.extend_from_slice(text);
    }

    /// Returns how many bytes have been put into columns so far.
    pub fn written(&self) -> usize {
        self.before + self.size()
    }

    /// Writes the frame if it has enough.
    pub fn write_if_full(&mut self, into: &mut Vec<u8>) {
        if self.size() >= FRAME {
            self.write(into);
        }
    }

    /// Writes the frame if it has anything. A value that is not complete goes on in the next frame.
    pub fn write(&mut self, into: &mut Vec<u8>) {
        if self.size() == 0 {
            return;
        }
        self.end_run();
        self.before += self.size();
        let mut slots: Vec<Slot> = self.entries.runs.iter().filter_map(|run| Slot::new(run.slot)).collect();
        slots.sort_unstable();
        slots.dedup();
        frame::write(Contents::Entries, &slots, self.keys, &self.entries, into);

        let Entries { runs, kinds, counts, numbers, texts, .. } = &mut self.entries;
        runs.drain(..runs.len() - 1);
        kinds.clear();
        counts.clear();
        numbers.clear();
        // One long element must not take its memory for ever.
        texts.clear();
        texts.shrink_to(2 * FRAME);
        self.keys = 0;
    }

    /// Notes the end of the last run, or removes the run if it has nothing.
    fn end_run(&mut self) {
        let Entries { runs, kinds, counts, numbers, texts, .. } = &mut self.entries;
        let end = ColumnOffsets {
            kinds: kinds.len() as u32,
            counts: counts.len() as u32,
            numbers: numbers.len() as u32,
            texts: texts.len() as u64,
        };
        let start = runs.len().checked_sub(2).map_or(ColumnOffsets::default(), |before| runs[before].end);
        if start == end {
            runs.pop();
        } else if let Some(run) = runs.last_mut() {
            run.end = end;
        }
    }

    fn size(&self) -> usize {
        let Entries { kinds, counts, numbers, texts, .. } = &self.entries;
        kinds.len() + size_of_val(&counts[..]) + size_of_val(&numbers[..]) + texts.len()
    }
}
