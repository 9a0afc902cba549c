//! Writing the beginning and the end of a file, and the checksum of everything.

use super::{FIELD_EXPIRY, SlotImport, opcode};
use crate::FIRST_VALKEY_VERSION;
use crate::crc64::Checksum;
use crate::write::{self, Writer};

/// Facts about the file that stand at its beginning.
#[derive(Clone, Copy, Debug)]
pub struct Origin<'a> {
    /// The version of Redis that the writer is compatible with.
    pub redis_version: &'a str,
    /// When the file was made, in unix seconds.
    pub created_s: u64,
    /// How many bytes of memory are in use.
    pub used_memory: u64,
    /// The place in the replication stream whose state this is: database, id of the history, offset.
    pub replication: Option<(u16, &'a str, u64)>,
    /// Whether commands follow in an append-only file.
    pub is_aof_base: bool,
}

/// Returns the magic and the version with which a file of this version begins.
pub fn header(version: u16) -> String {
    match version {
        FIRST_VALKEY_VERSION.. => format!("VALKEY{version:03}"),
        _ => format!("REDIS{version:04}"),
    }
}

/// Appends a library of functions, as it stands in files and in payloads of FUNCTION DUMP.
pub fn write_function(code: &[u8], into: &mut Vec<u8>) {
    into.push(opcode::FUNCTION);
    Writer::new().string(code, into);
}

/// The name of a fact whose value is a command that defines an index. Other servers pass over it.
pub const INDEX_FACT: &str = "ringslot-index-1";

/// Writes the bytes before and after the parts.
pub struct FileWriter {
    version: u16,
    checksum: Checksum,
    has_checksum: bool,
}

impl FileWriter {
    /// Returns a writer for readers of this version, which is at least 10.
    pub fn new(version: u16) -> FileWriter {
        FileWriter { version, checksum: Checksum::new(), has_checksum: true }
    }

    /// Leaves the checksum out: readers take zeros for none.
    pub fn without_checksum(mut self) -> FileWriter {
        self.has_checksum = false;
        self
    }

    /// Appends the bytes before the first part.
    pub fn begin(&mut self, origin: &Origin<'_>, into: &mut Vec<u8>) {
        let start = into.len();
        into.extend_from_slice(header(self.version).as_bytes());
        let mut writer = Writer::new();
        let mut aux = |name: &str, value: &str| {
            into.push(opcode::AUX);
            writer.string(name.as_bytes(), into);
            writer.string(value.as_bytes(), into);
        };
        aux("redis-ver", origin.redis_version);
        aux("redis-bits", "64");
        aux("ctime", &origin.created_s.to_string());
        aux("used-mem", &origin.used_memory.to_string());
        if let Some((database, id, offset)) = origin.replication {
            aux("repl-stream-db", &database.to_string());
            aux("repl-id", id);
            aux("repl-offset", &offset.to_string());
        }
        aux("aof-base", if origin.is_aof_base { "1" } else { "0" });
        self.checksum.update(&into[start..]);
    }

    /// Appends the imports of slots that are under way, if readers of this version know them. They stand before the first part.
    pub fn imports(&mut self, imports: &[SlotImport], into: &mut Vec<u8>) {
        let start = into.len();
        match self.version {
            FIRST_VALKEY_VERSION.. => imports.iter().for_each(|import| import.write(into)),
            FIELD_EXPIRY.. => imports.iter().for_each(|import| import.write_as_fact(into)),
            _ => {}
        }
        self.checksum.update(&into[start..]);
    }

    /// Appends a command that defines an index.
    pub fn index(&mut self, command: &[u8], into: &mut Vec<u8>) {
        self.fact(INDEX_FACT.as_bytes(), command, into);
    }

    /// Appends the fact that the file has only those keys of a damaged one that could be read. It stands before the first part.
    pub fn repaired(&mut self, into: &mut Vec<u8>) {
        self.fact(b"repaired", b"1", into);
    }

    fn fact(&mut self, name: &[u8], value: &[u8], into: &mut Vec<u8>) {
        let (start, mut writer) = (into.len(), Writer::new());
        into.push(opcode::AUX);
        writer.string(name, into);
        writer.string(value, into);
        self.checksum.update(&into[start..]);
    }

    /// Appends libraries of functions, given as their codes. They stand before the first part.
    pub fn functions<'a>(&mut self, codes: impl Iterator<Item = &'a [u8]>, into: &mut Vec<u8>) {
        let start = into.len();
        codes.for_each(|code| write_function(code, into));
        self.checksum.update(&into[start..]);
    }

    /// Adds a part, or some of its bytes, to the checksum. Call this in the order in which the bytes are sent.
    pub fn part(&mut self, bytes: &[u8]) {
        if self.has_checksum {
            self.checksum.update(bytes);
        }
    }

    /// Appends the bytes after the last part.
    pub fn end(mut self, into: &mut Vec<u8>) {
        into.push(opcode::END);
        self.checksum.update(&[opcode::END]);
        let checksum = if self.has_checksum { self.checksum.finish() } else { 0 };
        write::milliseconds(checksum as i64, into);
    }
}
