//! A key as the browser lists it, and what the browser knows of each type.

use super::names;
use crate::nodes::Node;
use crate::replies::{array, bytes, number};
use crate::text::printable;
use resp::Response;
use serde::Serialize;

/// A type whose values the console can show.
pub struct Kind {
    /// The name, as TYPE has it.
    name: &'static str,
    /// What the length counts.
    unit: &'static str,
    /// The command by which clients read the value, and its arguments behind the key. The user needs the right to it.
    pub reader: (&'static str, &'static [&'static str]),
    /// The titles of the cells of a row. A type without any has one text. Further cells are pairs of a field and its value.
    pub columns: &'static [&'static str],
}

/// A new type needs a line here, and rows in BROWSE VALUE. A type without a line is listed, and its value is not shown.
const KINDS: &[Kind] = &[
    Kind { name: "string", unit: "byte", reader: ("GET", &[]), columns: &[] },
    Kind { name: "list", unit: "element", reader: ("LRANGE", &["0", "-1"]), columns: &["Element"] },
    Kind { name: "set", unit: "member", reader: ("SMEMBERS", &[]), columns: &["Member"] },
    Kind { name: "zset", unit: "member", reader: ("ZRANGE", &["0", "-1"]), columns: &["Member", "Score"] },
    Kind { name: "hash", unit: "field", reader: ("HGETALL", &[]), columns: &["Field", "Value"] },
    Kind { name: "stream", unit: "entry", reader: ("XRANGE", &["-", "+"]), columns: &["ID", "Fields"] },
    Kind {
        name: "array",
        unit: "element",
        reader: ("ARSCAN", &["0", "18446744073709551614"]),
        columns: &["Index", "Element"],
    },
    Kind { name: "ReJSON-RL", unit: "byte", reader: ("JSON.GET", &[]), columns: &[] },
    Kind { name: "MBbloom--", unit: "item", reader: ("BF.INFO", &[]), columns: &[] },
    Kind { name: "MBbloomCF", unit: "item", reader: ("CF.INFO", &[]), columns: &[] },
    Kind { name: "CMSk-TYPE", unit: "item", reader: ("CMS.INFO", &[]), columns: &[] },
    Kind { name: "TopK-TYPE", unit: "item", reader: ("TOPK.INFO", &[]), columns: &[] },
    Kind { name: "TDIS-TYPE", unit: "item", reader: ("TDIGEST.INFO", &[]), columns: &[] },
    Kind { name: "TSDB-TYPE", unit: "sample", reader: ("TS.RANGE", &["-", "+"]), columns: &[] },
    Kind { name: "vectorset", unit: "element", reader: ("VINFO", &[]), columns: &[] },
];

/// A key without its value.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Key {
    pub name: String,
    /// The bytes of the name in hexadecimal digits, by which the page asks for the value. A name that is cut has none.
    id: Option<String>,
    name_bytes: u64,
    db: u64,
    node: String,
    /// The type.
    kind: String,
    /// `None` if the key does not expire.
    ttl_ms: Option<u64>,
    memory: u64,
    length: u64,
    unit: Option<&'static str>,
}

impl Key {
    /// Reads a key in a reply of BROWSE. Returns the bytes of the name that the reply has, too.
    pub fn read<'a>(node: &Node, db: u64, row: &'a Response) -> Option<(&'a [u8], Key)> {
        let [name, name_bytes, kind, ttl_ms, memory, length, ..] = array(row)? else { return None };
        let (name, name_bytes) = (bytes(name)?, number(name_bytes)?);
        let mut key = Key {
            name: printable(name),
            id: names::id(name).filter(|_| name.len() as u64 == name_bytes),
            name_bytes,
            db,
            node: node.address.clone(),
            kind: printable(bytes(kind)?),
            ttl_ms: number(ttl_ms),
            memory: number(memory)?,
            length: number(length)?,
            unit: None,
        };
        key.unit = key.kind().map(|kind| kind.unit);
        Some((name, key))
    }

    pub fn is_cut(&self) -> bool {
        self.id.is_none()
    }

    /// Returns the type, if the console knows it.
    pub fn kind(&self) -> Option<&'static Kind> {
        KINDS.iter().find(|kind| kind.name == self.kind)
    }
}
