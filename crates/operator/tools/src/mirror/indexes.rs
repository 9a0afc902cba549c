//! Reads the search indexes of a server, as arguments of FT.CREATE.
//!
//! No server returns the command that made an index, so `indexes/definition.rs` derives it from FT.INFO. What FT.INFO does not
//! tell is lost: SKIPINITIALSCAN everywhere, and PHONETIC, TEMPORARY, EF_RUNTIME and EPSILON at Redis.

mod definition;
mod field;
mod settings;
#[cfg(test)]
mod tests;

use crate::terminal::quoted;
use resp::Response;
use settings::texts;
use std::collections::{BTreeMap, BTreeSet};

/// Terms by their groups.
pub type Synonyms = BTreeMap<Vec<u8>, BTreeSet<Vec<u8>>>;

/// An index of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Index {
    /// The arguments of FT.CREATE behind the name, in a fixed order and without defaults.
    pub arguments: Vec<Vec<u8>>,
    /// The aliases, or `None` if the server cannot list them.
    pub aliases: Option<BTreeSet<Vec<u8>>>,
    /// The terms of each group of synonyms.
    pub synonyms: Synonyms,
}

impl Index {
    /// Returns whether this index has every synonym of another one. No command takes a synonym away.
    pub fn has_synonyms_of(&self, other: &Index) -> bool {
        other
            .synonyms
            .iter()
            .all(|(group, terms)| self.synonyms.get(group).is_some_and(|own| terms.is_subset(own)))
    }

    /// Returns whether the arguments are equal, apart from those that Redis or valkey-search hide, add or reorder. A copy at such
    /// a server has to be judged by this. A copy at Ringslot has equal arguments.
    pub fn resembles(&self, other: &Index) -> bool {
        told_by_all(&self.arguments) == told_by_all(&other.arguments)
    }
}

/// Returns the options of the index and then its fields, sorted, each with the arguments that all servers tell as they got them.
fn told_by_all(arguments: &[Vec<u8>]) -> Vec<Vec<&[u8]>> {
    let arguments: Vec<&[u8]> = arguments.iter().map(Vec::as_slice).collect();
    let (mut rest, mut parts, mut part) = (&arguments[..], Vec::new(), Vec::new());
    while !rest.is_empty() {
        let (kept, skipped) = match rest {
            [_, b"AS", _, _, ..] => {
                parts.push(std::mem::take(&mut part));
                (4, 0)
            }
            [b"HNSW", _count, ..] => (1, 1),
            [b"EF_RUNTIME" | b"EPSILON", _, ..] | [b"SEPARATOR", b",", ..] => (0, 2),
            [b"NOHL" | b"SORTABLE" | b"UNF" | b"WITHSUFFIXTRIE", ..] => (0, 1),
            _ => (1, 0),
        };
        part.extend_from_slice(&rest[..kept]);
        rest = &rest[kept + skipped..];
    }
    parts.push(part);
    parts[1..].sort();
    parts
}

/// Returns the indexes of the server that `call` asks in RESP2, by name. A server without search has none.
///
/// Fails with the text of an error reply, or with the index whose definition cannot be expressed and the reason.
pub fn read(call: &mut dyn FnMut(&[&[u8]]) -> Response) -> Result<BTreeMap<Vec<u8>, Index>, String> {
    let names = match call(&[b"FT._LIST"]) {
        Response::Error(error) if is_unknown_command(&error) => Vec::new(),
        Response::Error(error) => return Err(error),
        names => texts(&names).ok_or("the reply to FT._LIST is no list of names")?,
    };
    let mut indexes = BTreeMap::new();
    for name in names {
        let refusal = |reason: &str| format!("the index {} cannot be copied: {reason}", quoted(&name));
        let arguments = match call(&[b"FT.INFO", &name]) {
            Response::Error(error) if is_unknown_index(&error) => continue,
            Response::Error(error) => return Err(error),
            info => definition::arguments(&info).map_err(|reason| refusal(&reason))?,
        };
        let aliases = match call(&[b"FT.ALIASLIST", &name]) {
            Response::Error(error) if is_unknown_command(&error) => None,
            Response::Error(error) if is_unknown_index(&error) => continue,
            Response::Error(error) => return Err(error),
            list => {
                Some(texts(&list).ok_or_else(|| refusal("the reply to FT.ALIASLIST is no list of names"))?)
            }
        };
        let synonyms = match call(&[b"FT.SYNDUMP", &name]) {
            Response::Error(error) if is_unknown_command(&error) => Synonyms::new(),
            Response::Error(error) if is_unknown_index(&error) => continue,
            Response::Error(error) => return Err(error),
            dump => read_synonyms(&dump).ok_or_else(|| refusal("the reply to FT.SYNDUMP cannot be read"))?,
        };
        indexes.insert(name, Index { arguments, aliases: aliases.map(BTreeSet::from_iter), synonyms });
    }
    Ok(indexes)
}

/// Reads the reply of FT.SYNDUMP, in which each term is followed by its groups.
fn read_synonyms(dump: &Response) -> Option<Synonyms> {
    let Response::Array(items) = dump else { return None };
    let mut synonyms = Synonyms::new();
    for pair in items.chunks(2) {
        let [Response::Text(term), groups] = pair else { return None };
        for group in texts(groups)? {
            synonyms.entry(group).or_default().insert(term.clone());
        }
    }
    Some(synonyms)
}

fn is_unknown_command(error: &str) -> bool {
    error.to_ascii_lowercase().starts_with("err unknown command")
}

fn is_unknown_index(error: &str) -> bool {
    let error = error.to_ascii_lowercase();
    ["unknown index name", "no such index", "index not found"].iter().any(|words| error.contains(words))
        || error.contains("index with name") && error.contains("not found")
}
