//! The view of one key with the beginning of its value, from BROWSE VALUE at the key's owner.

use super::key::Key;
use super::{BrowsingRights, Owners, explain, names};
use crate::nodes::Node;
use crate::replies::{Answer, Call, UNKNOWN_FORM, array, bytes, number, reply};
use crate::text::{printable_value, whole_characters};
use resp::Response;
use serde::Serialize;
use slot::slot_of;

/// The most rows, cells of a row and bytes of all cells that are taken from a reply.
const MOST_ROWS: usize = 100;
const MOST_CELLS: usize = 22;
const MOST_BYTES: usize = 256 << 10;

/// The key whose value a page asks for.
#[derive(Debug)]
pub struct Lookup {
    db: u64,
    name: Vec<u8>,
}

/// A key and the beginning of its value.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub struct Value {
    /// `None` if there is no such key.
    key: Option<Key>,
    columns: &'static [&'static str],
    rows: Vec<Vec<Cell>>,
    /// Why no rows are shown.
    note: Option<String>,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct Cell {
    text: String,
    /// Whether the text has escapes for bytes.
    has_escapes: bool,
    /// How many bytes follow those that are shown.
    left_out: u64,
}

impl Lookup {
    /// Reads the number of a database and the id of a key. Fails with a sentence.
    pub fn new(db: &str, id: &str) -> Result<Lookup, String> {
        let db = db.parse::<u32>().map_err(|_| "This is no number of a database.")?.into();
        Ok(Lookup { db, name: names::of_id(id).ok_or("The name of a key must be in hexadecimal digits.")? })
    }

    /// Returns the node to ask, with its question. Fails with a sentence.
    pub fn question<'a>(
        &self,
        owners: &Owners<'a>,
        rights: &impl BrowsingRights,
    ) -> Result<(&'a Node, Call), String> {
        let db = self.db.to_string();
        let question: [&[u8]; 4] = [b"BROWSE", b"VALUE", db.as_bytes(), &self.name];
        if !rights.may_run(self.db, &question) {
            return Err(
                "This user may not see the value. That needs the key and +browse|value (NOPERM).".into()
            );
        }
        let owner = owners.find(slot_of(&self.name).get()).1;
        let owner = owner.map_err(|gap| format!("There is no value from {}: {}.", gap.node, gap.reason))?;
        Ok((owner, question.map(<[u8]>::to_vec).to_vec()))
    }

    /// Reads the answer to the question. Fails with a sentence.
    pub fn read(&self, node: &Node, answer: &Answer, rights: &impl BrowsingRights) -> Result<Value, String> {
        let value =
            reply(answer, 0).and_then(|it| self.value(node, it, rights).ok_or_else(|| UNKNOWN_FORM.into()));
        value.map_err(|why| format!("There is no value from {}: {}.", node.address, explain(why)))
    }

    fn value(&self, node: &Node, reply: &Response, rights: &impl BrowsingRights) -> Option<Value> {
        let noting = |key, note: String| Some(Value { key, note: Some(note), ..Value::default() });
        if *reply == Response::Null {
            return noting(None, "There is no such key. It may have expired or been deleted.".into());
        }
        let [key, rows, ..] = array(reply)? else { return None };
        let (_, key) = Key::read(node, self.db, key)?;
        let Some(kind) = key.kind() else {
            return noting(Some(key), "The console cannot show values of this type.".into());
        };
        let (command, arguments) = kind.reader;
        let arguments = arguments.iter().map(|argument| argument.as_bytes());
        let reading: Vec<&[u8]> = [command.as_bytes(), &self.name].into_iter().chain(arguments).collect();
        if !rights.may_run(self.db, &reading) {
            return noting(Some(key), format!("This user may not run {command}, so the value is not shown."));
        }
        let (mut shown, mut room) = (Vec::new(), MOST_BYTES);
        for row in array(rows)?.iter().take(MOST_ROWS) {
            let cells = array(row)?.as_chunks::<2>().0.iter().take(MOST_CELLS);
            shown.push(cells.map(|cell| Cell::read(cell, &mut room)).collect::<Option<_>>()?);
            if room == 0 {
                break;
            }
        }
        Some(Value { key: Some(key), columns: kind.columns, rows: shown, note: None })
    }
}

impl Cell {
    /// Reads the first bytes of an element and its length, and takes the bytes off `room`.
    fn read(cell: &[Response], room: &mut usize) -> Option<Cell> {
        let first = bytes(&cell[0])?;
        let first = &first[..first.len().min(*room)];
        *room -= first.len();
        let length = number(&cell[1])?;
        let shown = if length > first.len() as u64 { whole_characters(first) } else { first };
        let (text, has_escapes) = printable_value(shown);
        Some(Cell { text, has_escapes, left_out: length.saturating_sub(shown.len() as u64) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Prefix, answering, words};

    fn read(kind: &str) -> Value {
        let cell = vec![Response::Text(b"<b>\n\xff".to_vec()), Response::Integer(9)];
        let reply = vec![words(&format!("k 1 {kind} -1 64 9")), Response::Array(vec![Response::Array(cell)])];
        let (lookup, nodes) = (Lookup::new("0", "6b").expect("a key"), answering(&["a master - 0-16383"]));
        lookup.read(&nodes[0], &Ok(vec![Response::Array(reply)]), &Prefix("")).expect("a value")
    }

    #[test]
    fn a_value_is_text_that_tells_what_it_leaves_out() {
        assert_eq!(
            read("string").rows,
            [[Cell { text: "<b>\n\\xff".into(), has_escapes: true, left_out: 4 }]]
        );
    }

    #[test]
    fn an_unknown_type_has_a_note_and_no_rows() {
        let value = read("graphdata");
        assert!(value.key.is_some() && value.rows.is_empty(), "{value:?}");
        assert_eq!(value.note.as_deref(), Some("The console cannot show values of this type."));
    }
}
