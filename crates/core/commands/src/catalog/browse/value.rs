//! BROWSE VALUE: the beginning of a value of any type, as rows of cells.
//!
//! A cell is the first bytes of an element, and the bytes of the whole element. No more than that is copied, so the work does not
//! depend on the size of the value.

use super::{Outcome, Reading, database, index_of, write_key};
use crate::framework::Exec;
use datatypes::extension::ExtensionRef;
use datatypes::listpack::Item;
use datatypes::sorted_set::format_score;
use datatypes::stream::StreamId;
use keyspace::ValueRef;
use rdb::module::{compact_text, kind_of};
use resp::{Args, Reply};

const MOST_ROWS: usize = 100;
/// The most bytes of a string, and of an element of a collection.
const LONGEST_STRING: usize = 16 << 10;
const LONGEST_ELEMENT: usize = 1 << 10;
/// The most fields of a hash that are looked at. Millions of them may have expired at once.
const MOST_FIELDS: usize = 10 * MOST_ROWS;
/// The most fields of an entry of a stream.
const MOST_PAIRS: usize = 10;

/// BROWSE VALUE db key: the key as BROWSE KEYS has it, and the rows. Null if there is no such key. The rows are null if the user
/// may not run the command that reads the type.
pub(super) fn browse_value(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Outcome {
    let (db, key, now_ms) = (database(args, cx.config)?, cx.key(args, 3), cx.now.unix_ms());
    let keys = cx.keys.in_db(db);
    let Some(entry) = keys.peek(&key) else {
        reply.null();
        return Ok(());
    };
    reply.array(2);
    write_key(entry, now_ms, reply);
    let reading = Reading { command: index_of(reader(entry.value())), db, key: entry.key() };
    if cx.config.users().get(cx.session.user).is_none_or(|user| user.check(&reading).is_err()) {
        reply.null();
        return Ok(());
    }
    let rows = rows(entry.value(), now_ms);
    reply.array(rows.len());
    for row in rows {
        reply.array(2 * row.len());
        for Cell { first, length } in row {
            reply.bulk(&first);
            reply.integer(length as i64);
        }
    }
    Ok(())
}

/// Returns the command by which clients read a whole value.
fn reader(value: ValueRef<'_>) -> &'static str {
    match value {
        ValueRef::Str(_) => "get",
        ValueRef::List(_) => "lrange",
        ValueRef::Set(_) => "smembers",
        ValueRef::SortedSet(_) => "zrange",
        ValueRef::Hash(_) => "hgetall",
        ValueRef::Stream(_) => "xrange",
        ValueRef::Extension(value) => kind_of(value).read_by,
    }
}

/// Returns the bytes of a string or a document, or the elements of a collection or a sketch.
pub(super) fn length(value: ValueRef<'_>) -> u64 {
    match value {
        ValueRef::Str(string) => string.bytes().len() as u64,
        ValueRef::List(list) => list.len() as u64,
        ValueRef::Set(set) => set.len() as u64,
        ValueRef::SortedSet(set) => set.len() as u64,
        ValueRef::Hash(hash) => hash.len() as u64,
        ValueRef::Stream(stream) => stream.get().len(),
        ValueRef::Extension(ExtensionRef::Compact(form, bytes)) => compact_text(form, bytes).len() as u64,
        ValueRef::Extension(ExtensionRef::Large(boxed)) => boxed.size(),
    }
}

fn rows(value: ValueRef<'_>, now_ms: u64) -> Vec<Vec<Cell>> {
    match value {
        ValueRef::Str(string) => vec![vec![Cell::cut(string.bytes(), LONGEST_STRING)]],
        ValueRef::List(list) => first_rows(list.iter().map(|element| vec![Cell::of(element.item())])),
        ValueRef::Set(set) => first_rows(set.iter().map(|member| vec![Cell::of(member)])),
        ValueRef::SortedSet(set) => {
            first_rows(set.iter().map(|(member, score)| {
                vec![Cell::of(member), Cell::written(|text| format_score(score, text))]
            }))
        }
        ValueRef::Hash(hash) => {
            let stored = hash.entries().take(MOST_FIELDS);
            let live = stored.filter(|entry| entry.expiry.is_none_or(|at| at >= now_ms));
            first_rows(live.map(|entry| vec![Cell::of(entry.field), Cell::of(entry.value)]))
        }
        ValueRef::Extension(ExtensionRef::Compact(form, bytes)) => {
            vec![vec![Cell::cut(compact_text(form, bytes), LONGEST_STRING)]]
        }
        ValueRef::Extension(ExtensionRef::Large(boxed)) => {
            if let Some(array) = boxed.downcast() {
                return rows_of_array(array);
            }
            let mut cell = Cell::cut(&boxed.preview(LONGEST_STRING), LONGEST_STRING);
            if cell.length >= LONGEST_STRING {
                cell.length = cell.length.max(boxed.size() as usize);
            }
            vec![vec![cell]]
        }
        // The newest entries come first. A row has the id, the number of fields, and the first fields with their values.
        ValueRef::Stream(stream) => {
            first_rows(stream.get().range_reversed(StreamId::MIN, StreamId::MAX).map(|entry| {
                let head = [
                    Cell::written(|text| entry.id().write_to(text)),
                    Cell::of(Item::Int(entry.pairs() as i64)),
                ];
                let pairs = entry.fields().take(MOST_PAIRS).flat_map(|(field, value)| [field, value]);
                head.into_iter().chain(pairs.map(Cell::of)).collect()
            }))
        }
    }
}

fn rows_of_array(array: &arrays::Array) -> Vec<Vec<Cell>> {
    let mut rows = Vec::new();
    array.scan(0, arrays::LAST_INDEX, |index, element| {
        rows.push(vec![Cell::cut(index.to_string().as_bytes(), LONGEST_ELEMENT), Cell::of(element)]);
        rows.len() < MOST_ROWS
    });
    rows
}

fn first_rows(rows: impl Iterator<Item = Vec<Cell>>) -> Vec<Vec<Cell>> {
    rows.take(MOST_ROWS).collect()
}

/// The first bytes of an element, and how many it has.
struct Cell {
    first: Vec<u8>,
    length: usize,
}

impl Cell {
    fn cut(bytes: &[u8], longest: usize) -> Cell {
        Cell { first: bytes[..bytes.len().min(longest)].to_vec(), length: bytes.len() }
    }

    fn of(item: Item<'_>) -> Cell {
        item.with_bytes(|bytes| Cell::cut(bytes, LONGEST_ELEMENT))
    }

    fn written(write: impl FnOnce(&mut Vec<u8>)) -> Cell {
        let mut first = Vec::new();
        write(&mut first);
        Cell { length: first.len(), first }
    }
}
