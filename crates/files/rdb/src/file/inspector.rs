//! Checking whether a file can be read at all, before any data is given up for it.
//!
//! An inspector gets a file as it comes. It checks the version, the type of each value, the databases and the checksum.
//! It decodes no value, so it costs little in comparison with writing the file to a disk.

use super::{FileReader, LeftOut, Piece};
use crate::dump::NEWEST_VERSION;
use crate::family::NEWEST_VALKEY_VERSION;
use crate::{Corrupt, Lack, ModuleId};

/// Why a file cannot be read here. Displayed, it is a text for the operator.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    /// A newer server has written the file.
    #[error(
        "its RDB version is {0}, and this server reads up to {NEWEST_VERSION}, and {NEWEST_VALKEY_VERSION} of Valkey"
    )]
    Version(u16),
    /// This server cannot read the value of a key.
    #[error("the key '{key}' in database {database} {what}")]
    Key {
        /// The database of the key.
        database: u64,
        /// The name of the key, as far as it is text.
        key: String,
        /// The reason.
        what: String,
    },
    /// The file has data of a module that belongs to no key.
    #[error("it has data of a module with the type '{0}', which this server does not have")]
    Module(ModuleId),
    /// The file is compressed as a whole, as Valkey 9.2 can do.
    #[error("the whole file is compressed: let the server write it with 'rdbcompression yes'")]
    Compressed,
    /// The file has something else that belongs to no key.
    #[error("it has data of a type ({0}) that this server does not know")]
    Opcode(u8),
    /// The file has keys in a database that does not exist here. The numbers are the database and how many there are.
    #[error(
        "it has keys in database {0}, and there are only {1} databases here (see 'databases' and 'cluster-databases')"
    )]
    Database(u64, u64),
    /// The file does not begin as an RDB file does.
    #[error("it does not begin like an RDB file of Redis")]
    NoRdb,
    /// The file is damaged.
    #[error("it is damaged: {0}")]
    Damaged(Corrupt),
    /// The end of the file is missing.
    #[error("it ends too early")]
    Incomplete,
}

/// The length of the mark that ends a diskless transfer. `redis-cli --rdb -` cannot cut a pipe, so its output ends with the mark.
pub const END_MARK: usize = 40;

/// Returns whether the bytes after a file are the end mark of its transfer, or the beginning of one.
pub fn may_be_end_mark(bytes: &[u8]) -> bool {
    bytes.len() <= END_MARK && bytes.iter().all(u8::is_ascii_hexdigit)
}

/// Checks a file piece by piece.
pub struct Inspector {
    reader: FileReader,
    databases: u64,
    keys: u64,
    is_complete: bool,
}

impl Inspector {
    /// Returns an inspector for a server with this many databases, which refuses strings longer than `max_string`.
    pub fn new(max_string: usize, databases: u64) -> Inspector {
        Inspector { reader: FileReader::new(max_string), databases, keys: 0, is_complete: false }
    }

    /// Lets the inspector accept a file with values that this server does not have. They will be
    /// [left out](FileReader::leave_out).
    pub fn leave_out(self) -> Inspector {
        Inspector { reader: self.reader.inspect_leaving_out(), ..self }
    }

    /// Returns what will be left out, if the inspector accepts that.
    pub fn left_out(&self) -> Option<&LeftOut> {
        self.reader.left_out()
    }

    /// Checks the next bytes. After an error, further bytes tell nothing more.
    pub fn inspect(&mut self, bytes: &[u8]) -> Result<(), Unreadable> {
        self.reader.feed(bytes);
        loop {
            match self.reader.next_piece() {
                Ok(Some(Piece::Entry { database, .. })) if database >= self.databases => {
                    return Err(Unreadable::Database(database, self.databases));
                }
                Ok(Some(Piece::Entry { .. })) => self.keys += 1,
                Ok(Some(Piece::End)) => self.is_complete = true,
                Ok(Some(Piece::More { .. } | Piece::Aux { .. } | Piece::Function(_))) => {}
                Ok(None) => return Ok(()),
                Err(reason) => return Err(self.explain(reason)),
            }
        }
    }

    /// Returns how many keys the file has, without those that will be left out. Fails if the end of the file has not come.
    pub fn keys(&self) -> Result<u64, Unreadable> {
        let keys = self.keys - self.reader.left_out_later();
        self.is_complete.then_some(keys).ok_or(Unreadable::Incomplete)
    }

    /// Returns whether other bytes than an [end mark](END_MARK) have come after the end of the file.
    pub fn has_surplus(&self) -> bool {
        self.is_complete && !may_be_end_mark(self.reader.unread_bytes())
    }

    fn explain(&self, reason: Corrupt) -> Unreadable {
        match (reason, self.reader.refused_key()) {
            (Corrupt::Version(version), _) => Unreadable::Version(version),
            (Corrupt::Type(of), Some((database, key))) => Unreadable::Key {
                database,
                key: String::from_utf8_lossy(key).into_owned(),
                what: format!("has a type ({of}) that this server does not know"),
            },
            (Corrupt::Lacking(lack), Some((database, key))) => Unreadable::Key {
                database,
                key: String::from_utf8_lossy(key).into_owned(),
                what: lack.to_string(),
            },
            (Corrupt::Lacking(Lack::Module(id)), None) => Unreadable::Module(id),
            (Corrupt::Compressed, _) => Unreadable::Compressed,
            (Corrupt::Type(of), None) => Unreadable::Opcode(of),
            (Corrupt::Magic, _) => Unreadable::NoRdb,
            (reason, _) => Unreadable::Damaged(reason),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the result for a file, and checks that it does not depend on the pieces in which the file comes.
    fn inspect(file: &[u8]) -> Result<u64, Unreadable> {
        let in_pieces = |size: usize| {
            let mut inspector = Inspector::new(1 << 20, 16);
            file.chunks(size).try_for_each(|piece| inspector.inspect(piece))?;
            inspector.keys()
        };
        let whole = in_pieces(file.len());
        assert_eq!(in_pieces(1), whole);
        whole
    }

    /// Returns a file without a checksum.
    fn file(version: &str, body: &[u8]) -> Vec<u8> {
        [b"REDIS".as_slice(), version.as_bytes(), body, b"\xff", &[0; 8]].concat()
    }

    #[test]
    fn keys_are_counted() {
        assert_eq!(inspect(&file("0010", b"")), Ok(0));
        assert_eq!(inspect(&file("0010", b"\xfe\x00\x00\x01k\x01v\x00\x01l\x01v")), Ok(2));
    }

    #[test]
    fn what_cannot_be_read_is_named() {
        let says = |file: &[u8]| inspect(file).unwrap_err().to_string();
        assert_eq!(
            says(&file("0019", b"")),
            "its RDB version is 19, and this server reads up to 17, and 81 of Valkey"
        );
        let module = says(&file("0010", b"\xfe\x00\x07\x01k\x81\xb5\xeb\x2d\xff\xfa\xdd\x6c\x01\x00"));
        assert_eq!(
            module,
            "the key 'k' in database 0 needs a module with the type 'test__rdb', which this server does not have"
        );
        let unknown = says(&file("0010", b"\xfe\x03\x08\x01k\x01v"));
        assert_eq!(unknown, "the key 'k' in database 3 has a type (8) that this server does not know");
        let preview = file("0010", b"\xf7\x01\x00\x00");
        assert_eq!(inspect(&preview), Err(Unreadable::Module(ModuleId(1))));
        let module_data = file("0010", b"\xf7\x01\x02\x02\x02\x07\x00");
        assert_eq!(inspect(&module_data), Err(Unreadable::Module(ModuleId(1))));
        assert_eq!(inspect(&file("0010", b"\xf7\x01\x02\x02\x00")), Ok(0), "the module has saved nothing");
        assert_eq!(inspect(&file("0010", b"\xf0\x01")), Err(Unreadable::Opcode(240)));
        let importing = b"VALKEY080\xf3\x01n\x02\x4c\xe4\x4c\xe5\x0a\x0b";
        assert_eq!(Inspector::new(1 << 20, 1).inspect(importing), Ok(()));
        assert_eq!(inspect(b"VALKEY080\xf3\x01n\x01\x0b\x0a"), Err(Unreadable::Damaged(Corrupt::Stray)));
        assert_eq!(inspect(&file("0010", b"\xfe\x10\x00\x01k\x01v")), Err(Unreadable::Database(16, 16)));
        let whole = file("0010", b"\xfe\x00\x00\x01k\x01v");
        assert_eq!(inspect(&whole[..whole.len() - 1]), Err(Unreadable::Incomplete));
        let wrong_sum = [&whole[..whole.len() - 1], b"x"].concat();
        assert_eq!(inspect(&wrong_sum), Err(Unreadable::Damaged(Corrupt::Checksum)));
    }
}
