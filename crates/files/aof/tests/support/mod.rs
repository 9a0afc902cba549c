//! What the tests of files share: reading a file as the server does, and mistakes in files.

#![allow(dead_code)]

use aof::{Check, Damage, Found, Piece, Read, Reader, Repair, Survey};

/// Everything that a reader tells about a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Told {
    /// The RDB file at the start.
    pub rdb: Vec<u8>,
    /// Where the commands begin after it.
    pub rdb_end: Option<u64>,
    /// All commands.
    pub commands: Vec<u8>,
    /// The offsets that were told.
    pub offsets: Vec<u64>,
    /// The histories that were named, with their offsets.
    pub histories: Vec<(String, u64)>,
}

/// Reads a file in pieces of this size.
pub fn read(file: &[u8], size: usize) -> (Told, Survey) {
    let (mut told, mut reader) = (Told::default(), Reader::new());
    for piece in file.chunks(size) {
        reader.feed(piece);
        while let Some(piece) = reader.next_piece() {
            match piece {
                Piece::Rdb { bytes, end } => {
                    told.rdb.extend_from_slice(bytes);
                    told.rdb_end = end;
                }
                Piece::Commands { bytes, offset } => {
                    assert_whole(bytes);
                    told.commands.extend_from_slice(bytes);
                    told.offsets.extend(offset);
                }
                Piece::Comment(_) => unreachable!("the reader gives out no comments"),
                Piece::History { id, offset } => told.histories.push((id.to_string(), offset)),
            }
        }
    }
    (told, reader.finish())
}

/// Checks that the applier of commands reads these bytes to their end, and that no transaction is open.
fn assert_whole(bytes: &[u8]) {
    let (mut partial, mut batch) = (resp::Partial::default(), resp::Batch::new());
    let limits = resp::Limits { max_bulk: usize::MAX / 2, max_query: usize::MAX, ..resp::Limits::default() };
    let progress = resp::parse(bytes, &mut partial, &limits, usize::MAX, &mut batch).expect("commands");
    assert_eq!((progress.consumed, progress.state), (bytes.len(), resp::State::Complete));
    let mut is_transaction = false;
    for i in 0..batch.len() {
        let name = batch.args(bytes, i).get(0).to_ascii_lowercase();
        assert!(name != b"multi" || !is_transaction);
        is_transaction = name == b"multi" || (is_transaction && name != b"exec");
    }
    assert!(!is_transaction, "half of a transaction was given out");
}

/// Keeps of a damaged RDB file only that it is refused. The text of the refusal depends on the pieces: they decide which
/// of several mistakes is found first, and from where on frames are counted.
fn without_details_of_rdb(mut survey: Survey) -> Survey {
    if let Some(damage @ Damage { found: Found::Rdb(_) | Found::RdbEnd, .. }) = &mut survey.damage {
        assert!(!damage.is_torn, "a damaged RDB file is never cut");
        (damage.found, damage.after) = (Found::RdbEnd, Vec::new());
    }
    survey
}

/// Reads a file that may have any bytes, in several ways, and tries the repairs.
pub fn check(file: &[u8]) {
    let read_in = |size: usize| {
        let (mut told, survey) = read(file, size);
        if survey.rdb == 0 {
            // How much of a damaged RDB file is given out does not matter.
            told.rdb.clear();
        }
        (told, without_details_of_rdb(survey))
    };
    let whole = read_in(file.len().max(1));
    for size in [1, 61, 4096] {
        assert_eq!(read_in(size), whole, "in pieces of {size} bytes");
    }
    let (_, survey) = whole;
    assert_eq!(survey.length, file.len() as u64);
    let mut check = Check::file(b"");
    while let Some(Read { offset, .. }) = check.poll_read() {
        let rest = &file[offset as usize..];
        check.handle_bytes(&rest[..rest.len().min(1000)]);
    }
    let report = check.finish().remove(0);
    assert_eq!(report.survey.clone().map(without_details_of_rdb).as_ref(), Some(&survey));
    for repair in report.repairs() {
        let mut repaired = file.to_vec();
        let mut commands = survey.commands;
        match repair {
            Repair::Cut { length, .. } => repaired.truncate(length as usize),
            Repair::Blank { ranges, .. } => {
                for range in ranges {
                    let range = range.start as usize..range.end as usize;
                    repaired.splice(range.clone(), aof::blank(range.len()));
                }
                commands += report.after.iter().map(|valid| valid.commands).sum::<u64>();
            }
        }
        let (_, survey) = read(&repaired, 4096);
        assert_eq!((survey.damage, survey.commands), (None, commands));
    }
}
