//! What a file tells about itself, in memory.

use crate::frame::{self, Frame};
use crate::{Corrupt, v1};

/// What a file tells about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Facts {
    /// When the snapshot was made, in unix milliseconds.
    pub created_ms: u64,
    /// The number of databases of the node that made it.
    pub databases: u32,
    /// The place in the replication stream whose state this is.
    pub replication: Option<Replication>,
    /// The codes of libraries of functions.
    pub functions: Vec<Vec<u8>>,
    /// The commands that define indexes, each an array of RESP.
    pub indexes: Vec<Vec<u8>>,
}

/// A place in the replication stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replication {
    /// The id of the history.
    pub id: String,
    /// The offset in this history.
    pub offset: u64,
    /// The database in which the stream goes on.
    pub database: u32,
}

impl Facts {
    /// Appends the facts as a frame.
    pub(crate) fn write(&self, into: &mut Vec<u8>) {
        let replication = self.replication.as_ref().map(|place| v1::Replication {
            id: place.id.clone(),
            offset: place.offset,
            database: place.database,
        });
        let facts = v1::Facts {
            created_ms: self.created_ms,
            databases: self.databases,
            replication,
            functions: [&self.functions[..], &self.indexes].concat(),
        };
        frame::write(v1::Contents::Facts, &[], 0, &facts, into);
    }

    /// Reads the facts from a frame.
    pub(crate) fn read(frame: &Frame<'_>) -> Result<Facts, Corrupt> {
        let facts = frame.open::<v1::ArchivedFacts>(v1::ArchivedContents::Facts)?;
        let (indexes, functions) =
            facts.functions.iter().map(|code| code.to_vec()).partition(|code| code.starts_with(b"*"));
        Ok(Facts {
            created_ms: facts.created_ms.to_native(),
            databases: facts.databases.to_native(),
            replication: facts.replication.as_ref().map(|place| Replication {
                id: place.id.as_str().to_owned(),
                offset: place.offset.to_native(),
                database: place.database.to_native(),
            }),
            functions,
            indexes,
        })
    }
}
