//! Rules that the readers of files must follow for any input, for the tests here and the fuzz target `rdb_file`.

use super::{contents, limits};
use rdb::Corrupt;
use rdb::file::{EntryReader, FileReader, Piece, Usage, write_family};

/// Everything that a file tells about a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Key {
    pub database: u64,
    pub name: Vec<u8>,
    pub expiry: Option<u64>,
    pub usage: Usage,
    pub contents: (usize, Vec<u8>),
}

/// The contents of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct File {
    pub aux: Vec<(Vec<u8>, Vec<u8>)>,
    pub functions: Vec<Vec<u8>>,
    pub keys: Vec<Key>,
}

/// Reads a file that comes in pieces. Each entry gets a reader of its own, which must need exactly the bytes of that
/// entry. `budget` is that of a step of decoding.
pub fn read<'a>(pieces: impl Iterator<Item = &'a [u8]>, budget: usize) -> Result<File, Corrupt> {
    let (mut file, mut reader) = (File::default(), FileReader::new(limits().string_bytes));
    let (mut entry, mut current) = (EntryReader::new(), 0);
    for piece in pieces {
        reader.feed(piece);
        while let Some(piece) = reader.next_piece()? {
            match piece {
                Piece::Aux { name, value } => file.aux.push((name.into_owned(), value.into_owned())),
                Piece::Function(source) => file.functions.push(source.into_owned()),
                Piece::Entry { database, family, key, bytes, is_whole } => {
                    (entry, current) = (EntryReader::new(), database);
                    let mut part = Vec::new();
                    write_family(family, &mut part);
                    part.extend_from_slice(bytes);
                    let found = decode(&mut entry, &part, is_whole, budget)?;
                    assert!(found.iter().all(|found| found.name == *key));
                    file.keys.extend(found.map(|found| Key { database, ..found }));
                }
                Piece::More { bytes, is_last } => {
                    let found = decode(&mut entry, bytes, is_last, budget)?;
                    file.keys.extend(found.map(|found| Key { database: current, ..found }));
                }
                Piece::End => return Ok(file),
            }
        }
    }
    Err(Corrupt::Truncated)
}

/// Decodes more of an entry.
fn decode(
    reader: &mut EntryReader,
    bytes: &[u8],
    is_last: bool,
    budget: usize,
) -> Result<Option<Key>, Corrupt> {
    reader.feed(bytes.to_vec());
    let mut found = None;
    loop {
        let mut left = budget;
        if let Some(entry) = reader.next_entry(&limits(), &mut left)? {
            assert!(found.is_none(), "two keys in one entry");
            found = Some(Key {
                database: entry.database,
                name: entry.key.to_vec(),
                expiry: entry.expiry,
                usage: entry.usage,
                contents: contents(entry.value.as_ref()),
            });
        } else if left > 0 {
            break;
        }
    }
    // An empty collection gives no key.
    assert_eq!(reader.is_between_entries(), is_last, "the end of an entry is elsewhere");
    Ok(found)
}

/// Checks bytes as a file. It must be refused, or read as the same in whatever pieces it comes. If there are several
/// reasons to refuse it, the pieces decide which one is found first.
pub fn check(bytes: &[u8]) {
    let whole = read(std::iter::once(bytes), usize::MAX).ok();
    for size in [1, 7, 64, 1000] {
        if bytes.len() / size < 10_000 {
            assert_eq!(read(bytes.chunks(size), size).ok(), whole, "in pieces of {size} bytes");
        }
    }
}
