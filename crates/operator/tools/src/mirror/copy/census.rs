//! Finds the keys that the target has and a snapshot has not, with little memory.
//!
//! The names of the target's keys and the hashes of the snapshot's keys go to temporary files, divided by their hashes. One pair of
//! files is compared at a time. An empty target needs no file.

use crate::mirror::changes::Room;
use crate::mirror::fault::Step;
use crate::mirror::key::Key;
use std::collections::btree_map::{BTreeMap, Entry};
use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Seek, Write};

/// With so many parts, the hashes of one take an eighth of a byte for each key of the snapshot.
const PARTS: u64 = 64;

#[derive(Default)]
pub struct Census {
    hasher: RandomState,
    parts: BTreeMap<u64, Part>,
}

struct Part {
    /// For each key of the target: its database, the length of its name, and the name.
    of_target: BufWriter<File>,
    of_snapshot: BufWriter<File>,
}

impl Census {
    /// Notes a key of the target. All of these come before the keys of the snapshot.
    pub fn add_of_target(&mut self, key: &Key, room: &Room) -> io::Result<()> {
        let part = match self.parts.entry(self.hash(key.database, &key.name) % PARTS) {
            Entry::Occupied(part) => part.into_mut(),
            Entry::Vacant(free) => free.insert(Part {
                of_target: BufWriter::new(room.file()?),
                of_snapshot: BufWriter::new(room.file()?),
            }),
        };
        part.of_target
            .write_all([key.database, key.name.len() as u64].map(u64::to_le_bytes).as_flattened())?;
        part.of_target.write_all(&key.name)
    }

    pub fn add_of_snapshot(&mut self, database: u64, name: &[u8]) -> io::Result<()> {
        let hash = self.hash(database, name);
        self.parts
            .get_mut(&(hash % PARTS))
            .map_or(Ok(()), |part| part.of_snapshot.write_all(&hash.to_le_bytes()))
    }

    /// Calls `each` with the keys of the next part that only the target has. Returns whether all parts are done.
    pub fn step(&mut self, mut each: impl FnMut(Key) -> Step) -> Step<bool> {
        let Some((_, part)) = self.parts.pop_first() else { return Ok(true) };
        let (mut of_snapshot, mut of_target) = (reread(part.of_snapshot)?, reread(part.of_target)?);
        let mut hashes = Vec::new();
        while !of_snapshot.fill_buf()?.is_empty() {
            hashes.push(read_number(&mut of_snapshot)?);
        }
        hashes.sort_unstable();
        while !of_target.fill_buf()?.is_empty() {
            let database = read_number(&mut of_target)?;
            let mut name = vec![0; read_number(&mut of_target)? as usize];
            of_target.read_exact(&mut name)?;
            if hashes.binary_search(&self.hash(database, &name)).is_err() {
                each(Key { database, name })?;
            }
        }
        Ok(false)
    }

    fn hash(&self, database: u64, name: &[u8]) -> u64 {
        self.hasher.hash_one((database, name))
    }
}

fn reread(writer: BufWriter<File>) -> io::Result<BufReader<File>> {
    let mut file = writer.into_inner()?;
    file.rewind()?;
    Ok(BufReader::new(file))
}

fn read_number(file: &mut impl Read) -> io::Result<u64> {
    let mut bytes = [0; 8];
    file.read_exact(&mut bytes)?;
    Ok(u64::from_le_bytes(bytes))
}
