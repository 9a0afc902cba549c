//! Writing what stands in a file before, between and after the parts of the cores.

use node::SnapshotFormat;
use rdb::file::Origin;

/// Writes a file of either format.
pub enum FileWriter {
    /// An RDB file.
    Rdb(rdb::file::FileWriter),
    /// A native file.
    Native(native_snapshot::FileWriter),
}

impl FileWriter {
    /// Returns a writer for a file whose head says this format.
    pub fn new(format: SnapshotFormat) -> FileWriter {
        match format {
            SnapshotFormat::Rdb(version) => FileWriter::Rdb(rdb::file::FileWriter::new(version)),
            SnapshotFormat::Native => FileWriter::Native(native_snapshot::FileWriter::new()),
            SnapshotFormat::Commands => unreachable!("commands are no file"),
        }
    }

    /// Leaves the checksum at the end of an RDB file out. Each frame of a native file has its own in any case.
    pub fn without_checksum(self) -> FileWriter {
        match self {
            FileWriter::Rdb(writer) => FileWriter::Rdb(writer.without_checksum()),
            FileWriter::Native(writer) => FileWriter::Native(writer),
        }
    }

    /// Appends the bytes before the first part, with the codes of all libraries of functions and the commands that define
    /// the indexes. `databases` is how many the node has.
    pub fn begin<'a>(
        &mut self,
        origin: &Origin<'_>,
        databases: u32,
        functions: impl Iterator<Item = &'a [u8]>,
        indexes: Vec<Vec<u8>>,
        into: &mut Vec<u8>,
    ) {
        match self {
            FileWriter::Rdb(writer) => {
                writer.begin(origin, into);
                indexes.iter().for_each(|command| writer.index(command, into));
                writer.functions(functions, into);
            }
            FileWriter::Native(writer) => {
                let replication = origin.replication.map(|(db, id, offset)| native_snapshot::Replication {
                    id: id.to_owned(),
                    offset,
                    database: db.into(),
                });
                let facts = native_snapshot::Facts {
                    created_ms: origin.created_s * 1000,
                    databases,
                    replication,
                    functions: functions.map(<[u8]>::to_vec).collect(),
                    indexes,
                };
                writer.begin(&facts, into);
            }
        }
    }

    /// Notes a part, which the caller writes to the file unchanged.
    pub fn part(&mut self, bytes: &[u8]) {
        match self {
            FileWriter::Rdb(writer) => writer.part(bytes),
            FileWriter::Native(writer) => writer.part(bytes).expect("cores write whole frames"),
        }
    }

    /// Returns the bytes that have to replace the first ones of the file if it has such values.
    pub fn start_for(&self, newer: rdb::Newer) -> Option<Vec<u8>> {
        match self {
            FileWriter::Rdb(_) => None,
            FileWriter::Native(writer) => writer.start_for(newer),
        }
    }

    /// Appends the bytes after the last part.
    pub fn end(self, into: &mut Vec<u8>) {
        match self {
            FileWriter::Rdb(writer) => writer.end(into),
            FileWriter::Native(writer) => writer.end(into),
        }
    }
}
