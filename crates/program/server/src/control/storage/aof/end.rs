//! Finds the replication offset up to which an AOF will be loaded, before it is loaded.
//!
//! A primary of a cluster compares this offset with those of its replicas. If it were too high, the primary would not make
//! way for a replica with more data, and would delete that data by a full synchronisation. If it were too low, the primary would
//! make way for a replica with less data, and lose its own.

use aof::frames::{ID_LINE, last_offset, last_synced};
use aof::{Piece, Reader};
use runtime::control::DataFile;
use std::io;

/// How many bytes are read at once. A frame has about a megabyte at most, unless one command or transaction is larger.
const TAIL: u64 = 4 << 20;

/// Returns the offset in front of the torn tail of an AOF's last file, or `None` if the file tells none. Reads what was
/// not safe on the disk, and little more. If a large frame is in the way, it reads the whole file.
pub fn loadable_offset(file: &DataFile) -> io::Result<Option<u64>> {
    let before = |end: u64| file.read_at(end.saturating_sub(TAIL), end.min(TAIL) as usize);
    if let Some(synced) = last_synced(&before(file.length())?)
        && let Some(offset) = offset_behind(file, synced)?.or(last_offset(&before(synced)?))
    {
        return Ok(Some(offset));
    }
    // A file of Redis has no offsets, and one of ours begins with one.
    match last_offset(&file.read_at(0, ID_LINE)?) {
        Some(_) => offset_behind(file, 0),
        None => Ok(None),
    }
}

/// Reads a file from the record at `start` on, up to its end or its first damage. Returns the last offset that it tells there.
fn offset_behind(file: &DataFile, start: u64) -> io::Result<Option<u64>> {
    let (mut reached, mut reader) = (None, Reader::new());
    for at in (start..file.length()).step_by(TAIL as usize) {
        reader.feed(&file.read_at(at, TAIL as usize)?);
        while let Some(piece) = reader.next_piece() {
            match piece {
                Piece::Commands { offset, .. } => reached = offset.or(reached),
                Piece::History { offset, .. } => reached = Some(offset),
                Piece::Rdb { .. } | Piece::Comment(_) => {}
            }
        }
    }
    Ok(reached)
}

#[cfg(test)]
mod tests {
    use super::*;
    use aof::frames::{FRAME_LINE, append, append_id};
    use replication::ReplicationId;

    #[test]
    fn whole_frames_behind_a_lost_one_do_not_count() {
        const BODY: &[u8] = b"*1\r\n$4\r\nPING\r\n";
        let start_of = |frame: usize| ID_LINE + frame * (FRAME_LINE + BODY.len());
        let mut whole = Vec::new();
        append_id(ReplicationId::NONE, 5, &mut whole);
        append(BODY, 10, start_of(0) as u64, &mut whole);
        [20, 30, 40].into_iter().for_each(|offset| append(BODY, offset, start_of(1) as u64, &mut whole));
        append(b"", 50, start_of(1) as u64, &mut whole);
        for (lost, offset) in [(0..0, 50), (1..2, 10), (2..3, 20), (3..4, 30)] {
            let mut bytes = whole.clone();
            bytes[start_of(lost.start)..start_of(lost.end)].fill(0);
            assert_eq!(offset_of("lost", &bytes), Some(offset), "without {lost:?}");
        }
    }

    #[test]
    fn a_frame_may_be_larger_than_what_is_read_at_once() {
        let value = "x".repeat(TAIL as usize);
        let large = format!("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n${}\r\n{value}\r\n", value.len());
        let mut bytes = Vec::new();
        append_id(ReplicationId::NONE, 5, &mut bytes);
        append(large.as_bytes(), 10, ID_LINE as u64, &mut bytes);
        let synced = bytes.len();
        assert_eq!(offset_of("large", &bytes), Some(10));
        assert_eq!(offset_of("large", &bytes[..synced - 1]), Some(5), "the frame is torn");
        bytes.resize(synced + 512, 0);
        append(b"", 20, synced as u64, &mut bytes);
        assert_eq!(offset_of("large", &bytes), Some(10), "the frame behind it is lost");
        assert_eq!(offset_of("large", large.as_bytes()), None, "a file of Redis");
    }

    fn offset_of(name: &str, bytes: &[u8]) -> Option<u64> {
        let path = std::env::temp_dir().join(format!("ringslot-journal-end-{name}-{}", std::process::id()));
        let mut file = DataFile::unnamed(&path).expect("a temporary file");
        file.append(bytes).expect("there is room");
        loadable_offset(&file).expect("it can be read")
    }
}
