//! Finds the place where an RDB file is damaged.
//!
//! The reader tells of damage in the piece that it has got, and not where. So the file is read twice: in large pieces to find the two
//! that matter, and then these two byte by byte.

use crate::key_reader::LONGEST_STRING;
use rdb::file::{FileReader, LeftOut, Piece};
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

const PIECE: u64 = 64 << 10;

/// A damaged place.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DamageOffsets {
    /// The end of the last key that is whole, or of the facts before the keys.
    pub good_until: u64,
    /// The offset of the byte that cannot be right, or the length of the file if it ends too early.
    pub noticed_at: u64,
}

/// Finds the first damaged place of a file.
pub fn locate(path: &Path, known: &LeftOut) -> io::Result<DamageOffsets> {
    let about = follow(File::open(path)?, known, |_| false)?;
    let pieces = [about.good_until, about.noticed_at].map(|at| at.saturating_sub(1) / PIECE);
    let place = follow(File::open(path)?, known, |piece| pieces.contains(&piece))?;
    Ok(place)
}

/// Reads a file until it is damaged or ends. The place is exact to a piece, or to a byte in those pieces that are `fine`.
fn follow(mut file: impl Read, known: &LeftOut, fine: impl Fn(u64) -> bool) -> io::Result<DamageOffsets> {
    let mut reader = FileReader::new(LONGEST_STRING).leave_out(known.clone());
    let (mut place, mut buffer) = (DamageOffsets::default(), Vec::new());
    for number in 0.. {
        buffer.clear();
        if file.by_ref().take(PIECE).read_to_end(&mut buffer)? == 0 {
            break;
        }
        for step in buffer.chunks(if fine(number) { 1 } else { PIECE as usize }) {
            let end = place.noticed_at + step.len() as u64;
            reader.feed(step);
            loop {
                match reader.next_piece() {
                    Ok(Some(Piece::Entry { is_whole: false, .. } | Piece::More { is_last: false, .. })) => {}
                    Ok(Some(_)) => place.good_until = end,
                    Ok(None) => break,
                    Err(_) if step.len() == 1 => return Ok(place),
                    Err(_) => return Ok(DamageOffsets { noticed_at: end, ..place }),
                }
            }
            place.noticed_at = end;
        }
    }
    Ok(place)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[test]
    fn the_place_is_exact_also_in_a_long_file() {
        let path = std::env::temp_dir().join(format!("ringslot-damage-{}", std::process::id()));
        let mut text = b"REDIS0010\xfe\x00".to_vec();
        for length in [10, 60_000, 300_000, 5] {
            text.extend_from_slice(b"\x00\x01k\x80");
            text.extend_from_slice(&u32::to_be_bytes(length));
            text.resize(text.len() + length as usize, b'v');
        }
        let good_until = text.len() as u64;
        let locate = |rest: &[u8]| {
            let file = [&text[..], rest].concat();
            File::create(&path).and_then(|mut to| to.write_all(&file)).expect("a temporary file");
            locate(&path, &LeftOut::default()).expect("it can be read")
        };
        // A type that does not exist; a value that is cut short.
        assert_eq!(locate(b"\x63\x01k"), DamageOffsets { good_until, noticed_at: good_until + 2 });
        assert_eq!(locate(b"\x00\x01k\x05ab"), DamageOffsets { good_until, noticed_at: good_until + 6 });
        std::fs::remove_file(&path).expect("removed");
    }
}
