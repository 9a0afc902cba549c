//! Finds the frames that are whole in bytes that are not.
//!
//! Any `#RS:` may begin a frame, also inside of a value, and may claim any length. To compute each checksum apart would
//! take time that grows with the square of the size. So one checksum runs over all bytes. Checksums are linear: if C is
//! the running checksum where a body begins, then the value that it must have where the body ends follows from C and
//! the line of the frame.
//!
//! ```text
//!     ...damage... #RS:...| body                  | ...
//!                         C --- over the body --> C' = expected ^ shift(C ^ checksum of the line, length)
//! ```
//!
//! Frames that lie inside of another whole frame are part of a value, and do not count. If the frame around them is
//! damaged, they can count: then a torn tail may be taken for a hole, and never a hole for a torn tail.

use crate::Intact;
use crate::frames::{FRAME_LINE, Frame};
use memchr::memmem;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// How each line begins that is looked for.
const MARK: &[u8] = b"#RS:";

/// A frame whose end has not come. The order is that of the ends.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    end: u64,
    start: u64,
    /// The running checksum at the end, if the frame is whole.
    expected: u32,
    synced: u64,
    offset: u64,
}

/// Looks for frames.
#[derive(Debug)]
pub(crate) struct Search {
    /// Bytes that may be the beginning of a line.
    kept: Vec<u8>,
    /// The offset in the file up to which the checksum has come.
    at: u64,
    checksum: u32,
    candidates: BinaryHeap<Reverse<Candidate>>,
    found: Vec<Intact>,
}

impl Search {
    /// Begins at this offset of the file.
    pub fn new(at: u64) -> Search {
        Search { kept: Vec::new(), at, checksum: 0, candidates: BinaryHeap::new(), found: Vec::new() }
    }

    /// Looks through the next bytes.
    pub fn feed(&mut self, bytes: &[u8]) {
        let mut kept = std::mem::take(&mut self.kept);
        kept.extend_from_slice(bytes);
        let mut rest = &kept[..];
        while let Some(start) = memmem::find(rest, MARK) {
            let Some(line) = rest.get(start..start + FRAME_LINE) else {
                self.pass(&rest[..start]);
                self.kept = rest[start..].to_vec();
                return;
            };
            // No other line begins inside of a line that is one.
            let frame = Frame::parse(line);
            let (passed, after) = rest.split_at(start + if frame.is_some() { FRAME_LINE } else { 1 });
            self.pass(passed);
            if let Some(frame) = frame {
                self.note(&frame);
            }
            rest = after;
        }
        let (passed, may_begin) = rest.split_at(rest.len().saturating_sub(MARK.len() - 1));
        self.pass(passed);
        self.kept = may_begin.to_vec();
    }

    /// Ends the search at the end of the file, and returns the whole frames in their order.
    pub fn finish(mut self) -> Vec<Intact> {
        let kept = std::mem::take(&mut self.kept);
        self.pass(&kept);
        self.resolve();
        self.found
    }

    /// Takes the line of a frame that ends here as a candidate.
    fn note(&mut self, frame: &Frame) {
        self.candidates.push(Reverse(Candidate {
            end: self.at + u64::from(frame.length),
            start: self.at - FRAME_LINE as u64,
            expected: frame.checksum ^ shift(self.checksum ^ frame.of_line, frame.length),
            synced: frame.synced,
            offset: frame.offset,
        }));
    }

    /// Adds bytes to the checksum, and looks at it where a frame may end.
    fn pass(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            self.resolve();
            let next = self.candidates.peek().map_or(u64::MAX, |Reverse(candidate)| candidate.end);
            let length = usize::try_from(next - self.at).unwrap_or(usize::MAX).min(bytes.len());
            let (now, later) = bytes.split_at(length);
            self.checksum = crc32c::crc32c_append(self.checksum, now);
            self.at += length as u64;
            bytes = later;
        }
    }

    /// Decides on the candidates that end here.
    fn resolve(&mut self) {
        while let Some(Reverse(candidate)) = self.candidates.peek() {
            if candidate.end > self.at {
                break;
            }
            let Reverse(candidate) = self.candidates.pop().expect("it was just seen");
            if candidate.expected == self.checksum {
                self.add(&candidate);
            }
        }
    }

    fn add(&mut self, frame: &Candidate) {
        while self.found.last().is_some_and(|last| last.start >= frame.start) {
            self.found.pop();
        }
        match self.found.last_mut() {
            Some(last) if last.end == frame.start => {
                last.end = frame.end;
                last.frames += 1;
                last.synced = last.synced.max(frame.synced);
                last.offset = frame.offset;
            }
            Some(last) if last.end > frame.start => {}
            _ => self.found.push(Intact {
                start: frame.start,
                end: frame.end,
                frames: 1,
                synced: frame.synced,
                offset: frame.offset,
            }),
        }
    }
}

/// The polynomial of CRC-32C, with the highest power in the lowest bit.
const POLYNOMIAL: u32 = 0x82f6_3b78;

/// x^8, x^16, x^32 and so on: what one byte, two, four and so on do to a checksum.
const POWERS: [u32; 32] = {
    let mut powers = [1 << (31 - 8); 32];
    let mut i = 1;
    while i < powers.len() {
        powers[i] = multiply(powers[i - 1], powers[i - 1]);
        i += 1;
    }
    powers
};

/// Multiplies two polynomials, modulo that of the checksum.
const fn multiply(a: u32, mut b: u32) -> u32 {
    let (mut product, mut bit) = (0, 1 << 31);
    while bit != 0 {
        if a & bit != 0 {
            product ^= b;
        }
        b = b >> 1 ^ if b & 1 != 0 { POLYNOMIAL } else { 0 };
        bit >>= 1;
    }
    product
}

/// Returns what is left of a checksum after so many more bytes. crc32c's `crc32c_combine` does the same, and takes a
/// hundred times as long.
fn shift(checksum: u32, length: u32) -> u32 {
    let powers = POWERS.iter().enumerate().filter(|(i, _)| length >> i & 1 != 0);
    powers.fold(checksum, |checksum, (_, &power)| multiply(power, checksum))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frames::append;

    fn search(file: &[u8], piece: usize) -> Vec<Intact> {
        let mut search = Search::new(0);
        file.chunks(piece).for_each(|piece| search.feed(piece));
        search.finish()
    }

    #[test]
    fn shifting_is_what_combining_does() {
        for length in [0, 1, 2, 3, 255, 65_536, 123_456_789, u32::MAX] {
            let combined = crc32c::crc32c_combine(0x1234_5678, 0, length as usize);
            assert_eq!(shift(0x1234_5678, length), combined, "{length}");
        }
    }

    #[test]
    fn whole_frames_are_found_between_damaged_ones() {
        let mut file = b"#RS:1:abc, #RS:".to_vec();
        append(b"one", 1, 0, &mut file);
        append(b"", 1, 7, &mut file);
        let damaged = file.len();
        append(b"two", 2, 0, &mut file);
        append(b"three", 3, 0, &mut file);
        file[damaged + FRAME_LINE] ^= 1;
        let found = |start, end, frames, synced, offset| Intact { start, end, frames, synced, offset };
        let expected = [found(15, 136, 2, 7, 1), found(198, 262, 1, 0, 3)];
        for piece in [1, 2, 7, 60, 1000] {
            assert_eq!(search(&file, piece), expected, "in pieces of {piece} bytes");
        }
    }

    #[test]
    fn frames_in_a_value_do_not_count() {
        let mut value = Vec::new();
        append(b"one", 1, 0, &mut value);
        append(b"two", 2, 50, &mut value);
        let mut file = Vec::new();
        append(b"zero", 9, 0, &mut file);
        append(&value, 10, 3, &mut file);
        let all = Intact { start: 0, end: file.len() as u64, frames: 2, synced: 3, offset: 10 };
        assert_eq!(search(&file, 10), [all]);
        let whole = search(&file[5..], 10);
        assert_eq!((whole.len(), whole[0].frames, whole[0].synced), (1, 1, 3));
    }
}
