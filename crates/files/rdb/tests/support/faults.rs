//! Right payloads and files, and faults to put into them.

use super::support::{bytes, newer};
use proptest::prelude::*;
use rdb::dump::COMMON_VERSION;
use rdb::read::Reader;
use rdb::{kind, write};
use std::sync::OnceLock;

/// Longer payloads would take time without showing more.
const LONGEST: usize = 2500;

/// Returns right payloads without their footers, with the version that the footer needs.
pub fn originals() -> &'static [(u16, Vec<u8>)] {
    static ORIGINALS: OnceLock<Vec<(u16, Vec<u8>)>> = OnceLock::new();
    ORIGINALS.get_or_init(|| {
        let kept = kept("dump_payload").map(|(_, seed)| seed);
        let recorded = include_str!("../data/redis_7_0.txt").lines().map(|line| {
            let payload = bytes(line.split(' ').next_back().expect("a line has words"));
            payload[..payload.len() - 10].to_vec()
        });
        let mut all: Vec<Vec<u8>> = recorded.chain(kept).collect();
        let simple: Vec<Vec<u8>> = all.iter().filter_map(|body| uncompressed(body)).collect();
        all.extend(simple);
        all.retain(|body| !body.is_empty() && body.len() <= LONGEST);
        assert!(all.len() > 80);
        let lacking = newer::lacking().into_iter().map(|(version, body, _)| (version, body));
        let newer: Vec<_> = newer::values().into_iter().chain(lacking).collect();
        // There are fewer of them, so each comes several times.
        let newer = std::iter::repeat_n(newer, 5).flatten();
        all.into_iter().map(|body| (COMMON_VERSION, body)).chain(newer).collect()
    })
}

/// Returns the kept inputs of a fuzz target.
pub fn kept(target: &str) -> impl Iterator<Item = (String, Vec<u8>)> + use<> {
    let folder = format!("{}/../../../tests/fuzz/seeds/{target}", env!("CARGO_MANIFEST_DIR"));
    let entries = std::fs::read_dir(folder).expect("the target has seeds");
    entries.map(|entry| {
        let path = entry.expect("the folder can be listed").path();
        (path.display().to_string(), std::fs::read(&path).expect("a seed can be read"))
    })
}

/// Returns right files.
pub fn files() -> &'static [Vec<u8>] {
    static FILES: OnceLock<Vec<Vec<u8>>> = OnceLock::new();
    FILES.get_or_init(|| kept("rdb_file").map(|(_, seed)| seed).chain(newer::files()).collect())
}

/// Returns a value that is one blob, with the blob uncompressed, so that a wrong byte changes the blob and not its
/// compression.
fn uncompressed(body: &[u8]) -> Option<Vec<u8>> {
    let (&kind, rest) = body.split_first()?;
    let front = match kind {
        kind::HASH_ZIPMAP..=kind::HASH_ZIPLIST | kind::HASH_LISTPACK | kind::SORTED_SET_LISTPACK => 0,
        kind::LIST_LISTPACKS if rest.starts_with(&[1, 2]) => 2,
        _ => return None,
    };
    let blob = Reader::new(&rest[front..], 1 << 20).string().ok()?;
    let mut into = body[..1 + front].to_vec();
    write::length(blob.len() as u64, &mut into);
    into.extend_from_slice(&blob);
    Some(into)
}

/// One wrong thing in a payload.
#[derive(Clone, Debug)]
pub enum Fault {
    Bit(prop::sample::Index, u8),
    Byte(prop::sample::Index, u8),
    Cut(prop::sample::Index, usize),
    Insert(prop::sample::Index, Vec<u8>),
    Repeat(prop::sample::Index, usize),
    Kind(u8),
}

/// Returns any fault.
pub fn fault() -> impl Strategy<Value = Fault> {
    let at = any::<prop::sample::Index>;
    let telling = prop::sample::select(vec![
        0, 1, 2, 0x0a, 0x3f, 0x40, 0x7f, 0x80, 0x81, 0xc0, 0xc3, 0xf0, 0xf4, 0xfe, 0xff,
    ]);
    prop_oneof![
        3 => (at(), 0..8u8).prop_map(|(at, bit)| Fault::Bit(at, bit)),
        3 => (at(), any::<u8>()).prop_map(|(at, byte)| Fault::Byte(at, byte)),
        3 => (at(), telling).prop_map(|(at, byte)| Fault::Byte(at, byte)),
        1 => (at(), 1..20usize).prop_map(|(at, count)| Fault::Cut(at, count)),
        1 => (at(), prop::collection::vec(any::<u8>(), 1..10)).prop_map(|(at, bytes)| Fault::Insert(at, bytes)),
        1 => (at(), 1..40usize).prop_map(|(at, count)| Fault::Repeat(at, count)),
        1 => (0..38u8).prop_map(Fault::Kind),
    ]
}

impl Fault {
    /// Puts the fault into a payload.
    pub fn apply(&self, body: &mut Vec<u8>) {
        if body.is_empty() {
            return;
        }
        match self {
            Fault::Bit(at, bit) => *at.get_mut(body) ^= 1 << bit,
            Fault::Byte(at, byte) => *at.get_mut(body) = *byte,
            Fault::Cut(at, count) => {
                let from = at.index(body.len());
                body.drain(from..(from + count).min(body.len()));
            }
            Fault::Insert(at, bytes) => {
                let from = at.index(body.len());
                body.splice(from..from, bytes.iter().copied());
            }
            Fault::Repeat(at, count) => {
                let from = at.index(body.len());
                let piece = body[from..(from + count).min(body.len())].to_vec();
                body.splice(from..from, piece);
            }
            Fault::Kind(kind) => body[0] = *kind,
        }
    }
}
