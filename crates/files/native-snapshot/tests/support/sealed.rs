//! Files with wrong contents and right checksums, for the tests here and the fuzz target `native_snapshot`.

use super::read;
use std::ops::Range;

/// The magic and the version.
const START: usize = 12;
/// The length of `v1::Head`, and where it has the number of slots, the length and the checksum of the contents.
const HEAD: usize = 19;
const SLOTS: usize = 1;
const LENGTH: usize = 7;
const CHECKSUM: usize = 15;

/// Returns where the contents of each frame lie, as far as frames can be found.
pub fn contents(file: &[u8]) -> impl Iterator<Item = Range<usize>> + use<'_> {
    let mut at = START;
    std::iter::from_fn(move || {
        let head = file.get(at..at + HEAD)?;
        let slots = usize::from(u16::from_le_bytes([head[SLOTS], head[SLOTS + 1]]));
        let length = u64::from_le_bytes(head[LENGTH..LENGTH + 8].try_into().expect("eight bytes"));
        let start = at + HEAD + 2 * slots + 4;
        at = start.checked_add(usize::try_from(length).ok()?).filter(|&end| end <= file.len())?;
        Some(start..at)
    })
}

/// Corrects the checksums of all frames that can be found.
pub fn seal(file: &mut [u8]) {
    let mut start = START;
    let frames: Vec<Range<usize>> = contents(file).collect();
    for contents in frames {
        let checksum = crc32c::crc32c(&file[contents.clone()]);
        file[start + CHECKSUM..start + HEAD].copy_from_slice(&checksum.to_le_bytes());
        let front = contents.start - 4;
        let checksum = crc32c::crc32c(&file[start..front]);
        file[front..contents.start].copy_from_slice(&checksum.to_le_bytes());
        start = contents.end;
    }
}

/// Checks that a file is refused, or read as the same in whatever pieces and steps, and on however many cores. If
/// there are several reasons to refuse it, these decide which one is found first. Returns whether it is read.
pub fn check(file: &[u8]) -> bool {
    let whole = read(file, usize::MAX, 1, usize::MAX).ok();
    for (size, cores, budget) in [(1000, 1, 1), (100, 3, 100), (usize::MAX, 200, 1)] {
        assert!(
            read(file, size, cores, budget).ok() == whole,
            "{size} bytes, {cores} cores, steps of {budget}"
        );
    }
    whole.is_some()
}
