//! What a file, or the payload of a full synchronisation, tells about itself.

use crate::file_reader::{FileReader, Piece};
use crate::imports::OpenImports;
use rdb::file::SlotImport;

/// Facts that a payload states about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Facts {
    /// Whether the payload has the native format, which only Ringslot reads.
    pub is_native: bool,
    /// Whether a repair has left something out, so that the data is no state of any history.
    pub is_repaired: bool,
    /// The version of the server that made it; empty if it does not say.
    pub version: String,
    /// The database in which the stream goes on.
    pub stream_db: u16,
    /// The history that the keys are a state of.
    pub replication_id: Option<String>,
    /// Up to which offset of it.
    pub offset: Option<u64>,
    /// The codes of libraries of functions.
    pub functions: Vec<Vec<u8>>,
    /// The commands that define indexes, each an array of RESP.
    pub indexes: Vec<Vec<u8>>,
    /// The atomic slot migrations to the server that were under way.
    pub imports: OpenImports,
}

impl Facts {
    /// Reads the facts at the beginning of a file, but not the functions of an RDB file. `next_block` returns the next bytes
    /// of the file, and none at the end. Fails if `next_block` does. Bytes that are no such file have no facts.
    pub fn read<E>(mut next_block: impl FnMut() -> Result<Vec<u8>, E>) -> Result<Facts, E> {
        let (mut reader, mut facts) = (FileReader::new(None), Facts::default());
        loop {
            let block = next_block()?;
            if block.is_empty() {
                return Ok(facts);
            }
            reader.feed(&block);
            loop {
                match reader.next_piece() {
                    Ok(Some(Piece::Rdb(rdb::file::Piece::Aux { name, value }))) => facts.note(&name, &value),
                    Ok(Some(Piece::Native(native_snapshot::Piece::Facts(native)))) => {
                        return Ok(native.into());
                    }
                    Ok(None) => break,
                    Ok(Some(_)) | Err(_) => return Ok(facts),
                }
            }
        }
    }

    /// Returns whether the file names a version of Redis before 8, as the RDB files of Ringslot do, too.
    pub fn is_before_redis_8(&self) -> bool {
        self.version
            .split('.')
            .next()
            .and_then(|major| major.parse::<u32>().ok())
            .is_some_and(|major| major < 8)
    }

    /// Adds a fact of an RDB file. An unknown one, or one that makes no sense, is passed over, as in Redis.
    pub(crate) fn note(&mut self, name: &[u8], value: &[u8]) {
        if let Some(import) = SlotImport::of_fact(name, value) {
            return self.imports.note_stored(import);
        }
        if name == rdb::file::INDEX_FACT.as_bytes() {
            return self.indexes.push(value.to_vec());
        }
        let value = String::from_utf8_lossy(value);
        match name {
            b"redis-ver" | b"valkey-ver" => self.version = value.into_owned(),
            b"cluster-asm-task" if !value.is_empty() => self.imports.note(None),
            b"repaired" => self.is_repaired = true,
            b"repl-stream-db" => self.stream_db = value.parse().unwrap_or(0),
            b"repl-id" => self.replication_id = Some(value.into_owned()),
            b"repl-offset" => self.offset = value.parse().ok(),
            _ => (),
        }
    }
}

impl From<native_snapshot::Facts> for Facts {
    fn from(native: native_snapshot::Facts) -> Facts {
        let place = native.replication;
        Facts {
            is_native: true,
            is_repaired: false,
            version: String::new(),
            stream_db: place.as_ref().and_then(|place| u16::try_from(place.database).ok()).unwrap_or(0),
            offset: place.as_ref().map(|place| place.offset),
            replication_id: place.map(|place| place.id),
            functions: native.functions,
            indexes: native.indexes,
            imports: OpenImports::default(),
        }
    }
}
