//! Writes keys that were read from an RDB file as another one, for servers of a given version.

use crate::key_reader::Found;
use rdb::file::{EntryWriter, FileWriter, Origin};
use std::error::Error;
use std::fs::File;
use std::io::{BufWriter, Write};

/// How many bytes of a value are kept in memory before they are written.
const STEP: usize = 1 << 20;

/// What the old file says about itself.
#[derive(Default)]
struct Facts {
    redis_version: String,
    created_s: u64,
    used_memory: u64,
    replication_id: Option<String>,
    offset: u64,
    stream_database: u16,
    is_aof_base: bool,
}

/// Writes a file.
pub struct RdbWriter {
    file: BufWriter<File>,
    frame: FileWriter,
    entries: EntryWriter,
    /// The facts that have come, until they are written.
    facts: Option<Facts>,
    is_repaired: bool,
    buffer: Vec<u8>,
    keys: u64,
}

impl RdbWriter {
    /// Returns a writer for servers that read this version, which is 10 to 13, or 80 for Valkey 9.
    pub fn new(file: File, version: u16) -> RdbWriter {
        RdbWriter {
            file: BufWriter::new(file),
            frame: FileWriter::new(version),
            entries: EntryWriter::new(version),
            facts: Some(Facts::default()),
            is_repaired: false,
            buffer: Vec::new(),
            keys: 0,
        }
    }

    /// Lets the file say that it lacks keys. It names no history, in which a partial synchronisation would keep the gap.
    pub fn repaired(self) -> RdbWriter {
        RdbWriter { is_repaired: true, ..self }
    }

    /// Returns how many keys were written.
    pub fn keys(&self) -> u64 {
        self.keys
    }

    /// Writes what was found in the old file. Damaged keys and the end are passed over.
    pub fn write(&mut self, found: Found<'_>) -> Result<(), Box<dyn Error>> {
        match found {
            Found::Fact { name, value } => {
                if let Some(facts) = &mut self.facts {
                    facts.note(name, &String::from_utf8_lossy(value));
                }
            }
            Found::Index(command) => {
                self.begin();
                self.frame.index(command, &mut self.buffer);
            }
            Found::Library(code) => {
                self.begin();
                self.frame.functions(std::iter::once(code), &mut self.buffer);
                self.flush()?;
            }
            Found::Key(entry) => {
                self.begin();
                self.flush()?;
                let database = u16::try_from(entry.database)
                    .map_err(|_| format!("there is no database {}", entry.database))?;
                let value = entry.value.as_ref();
                let (key, expiry, usage) = (entry.key, entry.expiry, entry.usage);
                self.entries.begin(database, key, expiry, usage, value, &mut self.buffer);
                loop {
                    let is_complete = self.entries.step(value, STEP, &mut self.buffer);
                    self.frame.part(&self.buffer);
                    self.flush()?;
                    if is_complete {
                        break;
                    }
                }
                self.keys += 1;
            }
            Found::DamagedKey { .. } | Found::End => {}
        }
        Ok(())
    }

    /// Writes the end of the file, and brings the file to the disk.
    pub fn finish(mut self) -> Result<(), Box<dyn Error>> {
        self.begin();
        self.frame.end(&mut self.buffer);
        self.file.write_all(&self.buffer)?;
        self.file.into_inner()?.sync_all()?;
        Ok(())
    }

    /// Writes the beginning of the file, if it is not written. All facts have come.
    fn begin(&mut self) {
        let Some(facts) = self.facts.take() else { return };
        let replication = facts.replication_id.as_deref().map(|id| (facts.stream_database, id, facts.offset));
        let origin = Origin {
            redis_version: &facts.redis_version,
            created_s: facts.created_s,
            used_memory: facts.used_memory,
            replication: replication.filter(|_| !self.is_repaired),
            is_aof_base: facts.is_aof_base,
        };
        self.frame.begin(&origin, &mut self.buffer);
        if self.is_repaired {
            self.frame.repaired(&mut self.buffer);
        }
    }

    fn flush(&mut self) -> std::io::Result<()> {
        self.file.write_all(&self.buffer)?;
        self.buffer.clear();
        Ok(())
    }
}

impl Facts {
    fn note(&mut self, name: &[u8], value: &str) {
        match name {
            b"redis-ver" | b"valkey-ver" => self.redis_version = value.to_owned(),
            b"ctime" => self.created_s = value.parse().unwrap_or(0),
            b"used-mem" => self.used_memory = value.parse().unwrap_or(0),
            b"repl-id" => self.replication_id = Some(value.to_owned()),
            b"repl-offset" => self.offset = value.parse().unwrap_or(0),
            b"repl-stream-db" => self.stream_database = value.parse().unwrap_or(0),
            b"aof-base" => self.is_aof_base = value == "1",
            _ => {}
        }
    }
}
