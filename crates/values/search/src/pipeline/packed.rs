//! A row while it waits among many. One that has only a rank and a key takes about 60 bytes.

use super::{Presence, Row};
use std::cmp::Ordering;

/// A row that waits. Rows compare by their ranks.
#[derive(Debug)]
pub enum Packed {
    /// An unread row. `bytes` are its rank, which ends with its key, or the key alone if the row needs no rank any more.
    Thin {
        bytes: Box<[u8]>,
        key_len: u32,
        stamp: u64,
    },
    Full(Box<Row>),
}

impl Packed {
    pub fn new(row: Row) -> Packed {
        let bytes = if row.rank.is_empty() { &row.key } else { &row.rank };
        match row.presence {
            Presence::Unread(stamp)
                if row.values.is_empty() && row.fields.0.is_empty() && bytes.ends_with(&row.key) =>
            {
                Packed::Thin { bytes: bytes[..].into(), key_len: row.key.len() as u32, stamp }
            }
            _ => Packed::Full(Box::new(row)),
        }
    }

    /// Returns an unread row whose rank ends with a key of this length.
    pub fn thin(rank: &[u8], key_len: usize) -> Packed {
        Packed::Thin { bytes: rank.into(), key_len: key_len as u32, stamp: 0 }
    }

    #[inline]
    pub fn rank(&self) -> &[u8] {
        match self {
            Packed::Thin { bytes, .. } => bytes,
            Packed::Full(row) => &row.rank,
        }
    }

    pub fn key(&self) -> &[u8] {
        match self {
            Packed::Thin { bytes, key_len, .. } => &bytes[bytes.len() - *key_len as usize..],
            Packed::Full(row) => &row.key,
        }
    }

    pub fn presence(&self) -> Presence {
        match self {
            Packed::Thin { stamp, .. } => Presence::Unread(*stamp),
            Packed::Full(row) => row.presence,
        }
    }

    pub fn memory(&self) -> usize {
        size_of::<Packed>()
            + match self {
                Packed::Thin { bytes, .. } => bytes.len().next_multiple_of(16),
                Packed::Full(row) => row.memory(),
            }
    }

    pub fn unpack(self) -> Row {
        match self {
            Packed::Full(row) => *row,
            Packed::Thin { ref bytes, .. } => Row {
                rank: bytes.to_vec(),
                key: self.key().to_vec(),
                presence: self.presence(),
                ..Row::default()
            },
        }
    }

    /// Changes the row in place.
    pub fn change<T>(&mut self, change: impl FnOnce(&mut Row) -> T) -> T {
        if let Packed::Full(row) = self {
            return change(row);
        }
        let mut row = std::mem::replace(self, Packed::thin(&[], 0)).unpack();
        let result = change(&mut row);
        *self = Packed::new(row);
        result
    }
}

impl Ord for Packed {
    #[inline]
    fn cmp(&self, other: &Packed) -> Ordering {
        self.rank().cmp(other.rank())
    }
}

impl PartialOrd for Packed {
    #[inline]
    fn partial_cmp(&self, other: &Packed) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Packed {
    fn eq(&self, other: &Packed) -> bool {
        self.rank() == other.rank()
    }
}

impl Eq for Packed {}
