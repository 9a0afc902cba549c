//! DEBUG OBJECT, LISTPACK and HTSTATS-KEY: how one value is stored.
//!
//! `serializedlength` is the length in which Redis 7.2 would write the value, without type and footer. Values
//! are never shared, so `refcount` is 1. LISTPACK replies with what Redis prints on its standard output. The
//! tables here have no chains as Redis's have, so HTSTATS-KEY shows only the number of elements and the size.

use config::Config;
use datatypes::hash::HashRef;
use datatypes::list::ListRef;
use datatypes::listpack::{Item, Listpack};
use datatypes::set::SetRef;
use datatypes::sorted_set::SortedSetRef;
use keyspace::{AccessClock, Entry, ValueRef};
use rdb::Encoder;
use std::fmt::Write;

/// The version of RDB that Redis 7.2 writes.
const REDIS_7_2: u16 = 11;
/// Bytes that are serialized at once to be counted.
const STEP: usize = 64 * 1024;
/// How many bytes of an element LISTPACK shows at most.
const SHOWN: usize = 64;

/// Returns the reply of DEBUG OBJECT.
pub(super) fn line(entry: Entry<'_>, config: &Config, now_ms: u64) -> String {
    let lru = entry.clock().get();
    let idle = AccessClock::lru(now_ms).get().wrapping_sub(lru) & 0xFF_FFFF;
    let mut line = format!(
        "Value at:{:p} refcount:1 encoding:{} serializedlength:{} lru:{lru} lru_seconds_idle:{idle}",
        entry.key().as_ptr(),
        crate::data::keys::encoding_name(entry.value()),
        serialized_length(entry),
    );
    if let ValueRef::List(ListRef::Large(list)) = entry.value() {
        let (nodes, bytes) = (list.node_count(), list.node_bytes());
        let (listpack_size, compressed) =
            (config.list_max_listpack_size(), u8::from(config.list_compress_depth() > 0));
        let average = list.len() as f64 / nodes as f64;
        let _ = write!(
            line,
            " ql_nodes:{nodes} ql_avg_node:{average:.2} ql_listpack_max:{listpack_size} ql_compressed:{compressed} \
             ql_uncompressed_size:{bytes}"
        );
    }
    line
}

fn serialized_length(entry: Entry<'_>) -> usize {
    let value = crate::framework::dump::value::to_write(entry.value());
    let (mut encoder, mut bytes, mut length) = (Encoder::new(REDIS_7_2), Vec::new(), 0);
    loop {
        let done = encoder.step(value, STEP, &mut bytes);
        length += bytes.len();
        bytes.clear();
        if done {
            return length;
        }
    }
}

/// Returns the reply of DEBUG LISTPACK, or `None` if the value is not a listpack.
pub(super) fn listpack(value: ValueRef<'_>) -> Option<String> {
    let bytes = match value {
        ValueRef::List(ListRef::Listpack(bytes))
        | ValueRef::Set(SetRef::Listpack(bytes))
        | ValueRef::SortedSet(SortedSetRef::Listpack(bytes))
        | ValueRef::Hash(HashRef::Listpack(bytes) | HashRef::ListpackEx(bytes)) => bytes,
        _ => return None,
    };
    let listpack = Listpack::new(bytes);
    let mut text = format!("bytes: {}, elements: {}\n", bytes.len(), listpack.len());
    for (index, item) in listpack.iter().enumerate() {
        let _ = match item {
            Item::Int(number) => writeln!(text, "{index}: integer {number}"),
            Item::Str(bytes) => {
                let shown = &bytes[..bytes.len().min(SHOWN)];
                writeln!(text, "{index}: string of {} bytes \"{}\"", bytes.len(), shown.escape_ascii())
            }
        };
    }
    Some(text)
}

/// Returns the reply of DEBUG HTSTATS-KEY, or `None` if the value is not stored in a hash table.
pub(super) fn table(value: ValueRef<'_>) -> Option<String> {
    let (elements, bytes) = match value {
        ValueRef::Set(set @ SetRef::Large(large)) => (set.len(), large.memory()),
        ValueRef::Hash(hash @ HashRef::Large(large)) => (hash.len(), large.memory()),
        ValueRef::SortedSet(set @ SortedSetRef::Large(large)) => (set.len(), large.memory()),
        ValueRef::Set(set @ SetRef::Flat(bytes)) => (set.len(), bytes.len()),
        ValueRef::Hash(hash @ (HashRef::Flat(bytes) | HashRef::FlatEx(bytes))) => (hash.len(), bytes.len()),
        ValueRef::SortedSet(set @ SortedSetRef::Flat(bytes)) => (set.len(), bytes.len()),
        _ => return None,
    };
    Some(format!("Hash table 0 stats (main hash table):\n number of elements: {elements}\n bytes: {bytes}\n"))
}
