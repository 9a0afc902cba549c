//! The archived types of version 1. They are what stands on the disks of users and must never change: not their fields,
//! nor the order of fields and variants, nor their meaning. The test `sample.rs` compares them with a stored file.
//!
//! Version 2 has the same types, and one more [`Kind`] at the end. Only a file that has this kind says version 2.
//!
//! The keys and values of a frame are stored in columns: all kinds, all counts, all numbers and all texts. A key with
//! its value takes the next items of each column, in the order that [`Kind`] tells:
//!
//! ```text
//!     kinds     String         Expiry  Set
//!     counts    3     5                4     2  2                lengths of texts
//!     numbers                  time          2                   the set has two members
//!     texts     "key" "value"          "tags" "ab" "cd"
//! ```
//!
//! So writing is a few copies, and reading needs no memory for each key. An archived list of keys and values takes
//! ten times as long to write, because each text is archived by itself.
//!
//! 1. A text takes a count, which is its length, and its bytes. If the count is [`LONG`], the length is the next
//!    number.
//! 2. A *run* is a part of the columns whose keys lie in the same database and slot. Its keys can be passed over
//!    without reading them.
//! 3. Only a value of several elements can go on in another frame, between two elements. It goes on at the beginning
//!    of the next frame of the same writer.

use rkyv::{Archive, Deserialize, Serialize};

/// The count before a text whose length does not fit into a count.
pub const LONG: u32 = u32::MAX;
/// The number that stands for "not known" or "never".
pub const NONE: u64 = u64::MAX;

/// What stands before the contents of a frame.
#[derive(Archive, Serialize, Deserialize)]
pub struct Head {
    /// The type of the contents.
    pub contents: Contents,
    /// The number of slots that follow, each in two bytes. They are in order.
    pub slots: u16,
    /// The number of keys that begin in this frame.
    pub keys: u32,
    /// The length of the contents in bytes.
    pub length: u64,
    /// The CRC-32C of the contents.
    pub checksum: u32,
}

/// The type of a frame's contents.
#[derive(Archive, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[rkyv(derive(Clone, Copy, Debug, PartialEq, Eq))]
#[repr(u8)]
pub enum Contents {
    /// [`Facts`].
    Facts,
    /// [`Entries`].
    Entries,
    /// [`End`].
    End,
}

/// What a file tells about itself.
#[derive(Archive, Serialize, Deserialize)]
pub struct Facts {
    /// When the snapshot was made, in unix milliseconds.
    pub created_ms: u64,
    /// The number of databases of the node.
    pub databases: u32,
    /// The place in the replication stream whose state this is.
    pub replication: Option<Replication>,
    /// The codes of libraries of functions, which begin with `#`. Since version 3 also the commands that define indexes, which
    /// begin with `*`.
    pub functions: Vec<Vec<u8>>,
}

/// A place in the replication stream.
#[derive(Archive, Serialize, Deserialize)]
pub struct Replication {
    /// The id of the history.
    pub id: String,
    /// The offset in this history.
    pub offset: u64,
    /// The database in which the stream goes on.
    pub database: u32,
}

/// The end of a file.
#[derive(Archive, Serialize, Deserialize)]
pub struct End {
    /// The number of frames before this one.
    pub frames: u64,
    /// The number of keys in them.
    pub keys: u64,
}

/// Keys with their values.
#[derive(Archive, Serialize, Deserialize, Default)]
pub struct Entries {
    /// The number of the writer, which no other writer of the file has.
    pub writer: u32,
    /// The runs that the columns consist of.
    pub runs: Vec<Run>,
    /// What comes next.
    pub kinds: Vec<Kind>,
    /// Lengths of texts.
    pub counts: Vec<u32>,
    /// Times, scores, ids and counts of elements.
    pub numbers: Vec<u64>,
    /// Keys, strings, elements and compact collections.
    pub texts: Vec<u8>,
}

/// Keys of the same slot that stand together.
#[derive(Archive, Serialize, Deserialize, Clone, Copy)]
pub struct Run {
    /// The database of the keys.
    pub database: u32,
    /// The slot of the keys.
    pub slot: u16,
    /// The place in the columns where the run ends. The run begins at the end of the run before.
    pub end: ColumnOffsets,
}

/// A place in the columns: how many items of each column lie before it.
#[derive(Archive, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ColumnOffsets {
    /// Items of `kinds`.
    pub kinds: u32,
    /// Items of `counts`.
    pub counts: u32,
    /// Items of `numbers`.
    pub numbers: u32,
    /// Bytes of `texts`.
    pub texts: u64,
}

/// What comes next in the columns.
#[derive(Archive, Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[rkyv(derive(Clone, Copy, Debug, PartialEq, Eq))]
#[repr(u8)]
pub enum Kind {
    /// The next key expires at this unix time in milliseconds: a number.
    Expiry,
    /// The next key was used this many seconds ago: a number.
    Idle,
    /// The next key is used this often, by the logarithmic counter: a number.
    Frequency,

    /// A string: the texts key and value.
    String,
    /// A list in a listpack: the texts key and listpack.
    ListPack,
    /// A set in an intset: the texts key and intset.
    SetIntset,
    /// A set in a listpack: the texts key and listpack.
    SetPack,
    /// A sorted set in a listpack: the texts key and listpack.
    SortedSetPack,
    /// A hash in a listpack: the texts key and listpack.
    HashPack,
    /// A hash with expiry times in a listpack: the texts key and listpack.
    ExpiringHashPack,

    /// A long string: the text key, its length as a number, and then texts that make up the string.
    LongString,
    /// A list: the text key, the number of nodes, and then for each node [`Kind::Pack`] or [`Kind::Element`] and a
    /// text.
    List,
    /// A set: the text key, the number of members, and then a text for each.
    Set,
    /// A sorted set: the text key, the number of members, and then for each a text and the bits of its score. The
    /// highest comes first.
    SortedSet,
    /// A hash: the text key, the number of fields, and then the texts field and value for each.
    Hash,
    /// A hash with expiry times: like [`Kind::Hash`], with the unix time in milliseconds behind each field, or
    /// [`NONE`].
    ExpiringHash,
    /// A stream: the text key and the number of nodes. For each node its id and a listpack. Then the length, the last
    /// id, the first id, the highest deleted id, the number of entries ever added, and the number of groups. For each
    /// group its name, its last id, the number of entries read or [`NONE`], and the number of consumers. For each
    /// consumer its name, when it was seen, when it was active or [`NONE`], and the number of its pending entries.
    /// For each of these its id, the delivery time and the number of deliveries. An id is two numbers.
    Stream,

    /// A node of a list that is a listpack.
    Pack,
    /// A node of a list that is one element.
    Element,

    /// Since version 2: a stream that remembers its producers. It is a [`Kind::Stream`], and then the duration and the size
    /// of the window, and the number of producers. For each producer its name and the number of its messages, and for each
    /// of these a text and the id of its entry. Then how many messages were ever added, and how many were duplicates.
    StreamWithProducers,

    /// Since version 3: a value of a further type. The text key, and as a number the id that the type has in RDB. Then for each
    /// field its tag in RDB and a number: the integer, the bits of the floating-point number, or the length of the string, which
    /// texts follow that make up the string. Then the tag of the end.
    Extension,
}

impl ArchivedKind {
    /// Returns whether the whole value is the text behind the key.
    pub(crate) fn is_whole(self) -> bool {
        use ArchivedKind as Kind;
        matches!(
            self,
            Kind::String
                | Kind::ListPack
                | Kind::SetIntset
                | Kind::SetPack
                | Kind::SortedSetPack
                | Kind::HashPack
                | Kind::ExpiringHashPack
        )
    }
}
