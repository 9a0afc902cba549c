//! Writes libraries of functions to all nodes, and the definitions of indexes to one, which shares them.
//!
//! Each file of a cluster has the same definitions. A name that is taken in the target is no loss if its definition is equal.
//! A filter chooses keys, so with one the target keeps all its definitions, and gets only those that it lacks.

use super::outcome::Outcome;
use super::payloads::Existing;
use super::writer::Target;
use crate::client::Client;
use crate::key_reader::library_name;
use crate::members::Primary;
use crate::mirror::indexes;
use crate::preview::Fate;
use crate::terminal::printable;
use resp::Response;
use state::searches::Catalog;
use std::collections::BTreeMap;
use std::error::Error;

const LIBRARY: &str = "library";
/// Why a definition is not restored if its name is taken.
const TAKEN: &str =
    "the target has another definition of that name. --replace overwrites it, and --merge keeps it";

pub struct Definitions {
    nodes: Vec<(Primary, Client)>,
    existing: Existing,
    /// Whether the user wants the target's definitions to stay.
    merges: bool,
    takes_indexes: bool,
    is_dry: bool,
    /// What was written last, by kind and name.
    written: BTreeMap<(&'static str, Vec<u8>), Vec<u8>>,
}

impl Definitions {
    pub fn new(nodes: Vec<(Primary, Client)>, target: &Target, merges: bool) -> Definitions {
        let is_filtered = target.filter.is_active();
        Definitions {
            nodes,
            existing: if is_filtered { Existing::Kept } else { target.existing },
            merges: merges || is_filtered,
            takes_indexes: target.filter.takes_indexes(),
            is_dry: target.is_dry,
            written: BTreeMap::new(),
        }
    }

    /// Returns how many libraries the files have had.
    pub fn libraries(&self) -> usize {
        self.written.keys().filter(|(kind, _)| *kind == LIBRARY).count()
    }

    /// Loads a library.
    pub fn load(&mut self, code: &[u8], outcome: &mut Outcome) -> Result<(), Box<dyn Error>> {
        let name = library_name(code);
        if !self.is_due(LIBRARY, name, code) {
            return Ok(());
        }
        if self.is_dry {
            let found = self.nodes[0].1.try_call(&[&b"FUNCTION"[..], b"LIST", b"LIBRARYNAME", name])?;
            self.foresee((LIBRARY, name), has_text(&found, name), outcome);
            return Ok(());
        }
        let mut command = vec![&b"FUNCTION"[..], b"LOAD"];
        command.extend((self.existing == Existing::Replaced).then_some(&b"REPLACE"[..]));
        command.push(code);
        for at in 0..self.nodes.len() {
            let client = &mut self.nodes[at].1;
            let Response::Error(error) = client.try_call(&command)? else { continue };
            // "Function f already exists" means that another library has one of its functions.
            let is_taken = error.contains("Library ") && error.contains("already exists");
            if !is_taken || !has_text(&client.try_call(&["FUNCTION", "LIST", "WITHCODE"])?, code) {
                self.note_refusal(at, (LIBRARY, name), is_taken, &error, outcome);
            }
        }
        Ok(())
    }

    /// Makes an index or an alias.
    pub fn define(&mut self, stored: &[u8], outcome: &mut Outcome) -> Result<(), Box<dyn Error>> {
        let words = Catalog::read_command(stored).ok_or("the definition of an index is damaged")?;
        let mut command: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
        let (is_index, replaces) = (command[0] == b"FT.CREATE", self.existing == Existing::Replaced);
        let (kind, name) = (if is_index { "index" } else { "alias" }, command[1]);
        if !self.takes_indexes {
            outcome.preview.note_definition(Fate::Filtered, format!("{kind} {}", printable(name)));
            return Ok(());
        }
        if !self.is_due(kind, name, stored) {
            return Ok(());
        }
        if self.is_dry {
            let found = self.nodes[0].1.try_call(&[b"FT.INFO", name])?;
            self.foresee((kind, name), !matches!(found, Response::Error(_)), outcome);
            return Ok(());
        }
        if !is_index && !replaces {
            command[0] = b"FT.ALIASADD";
        }
        let (_, client) = self.nodes.first_mut().ok_or("the target has no primary")?;
        if is_index && replaces {
            // If the name is an alias by now, FT.DROPINDEX would drop another index.
            client.try_call(&[b"FT.ALIASDEL", name])?;
            client.try_call(&[b"FT.DROPINDEX", name])?;
        }
        let is_like_valkey =
            |info: &str| info.contains("ringslot_version:") && info.contains("server_name:valkey");
        if matches!(client.try_call(&["INFO", "server"])?, Response::Text(info) if is_like_valkey(&String::from_utf8_lossy(&info)))
        {
            command = crate::tags::with_explicit_separators(&command);
        }
        if let Response::Error(error) = client.try_call(&command)? {
            let is_taken = error.contains("already exists");
            if !is_taken || !has_definition(client, is_index, &words) {
                self.note_refusal(0, (kind, name), is_taken, &error, outcome);
            }
        }
        Ok(())
    }

    /// Notes what a real run would do with a definition. `is_taken` tells that the target has one of that name.
    fn foresee(&self, (kind, name): (&str, &[u8]), is_taken: bool, outcome: &mut Outcome) {
        let fate = match self.existing {
            _ if !is_taken => Fate::Written,
            Existing::Replaced => Fate::Replaced,
            Existing::Kept => Fate::Kept,
        };
        outcome.preview.note_definition(fate, format!("{kind} {}", printable(name)));
    }

    /// Returns whether a definition is to be written. As with keys, the first one counts, or with `--replace` the last one.
    fn is_due(&mut self, kind: &'static str, name: &[u8], definition: &[u8]) -> bool {
        let before = self.written.insert((kind, name.to_vec()), definition.to_vec());
        before.is_none_or(|before| self.existing == Existing::Replaced && before != definition)
    }

    /// Notes a definition that a node has refused. `is_taken` tells that the node has another one of that name.
    fn note_refusal(
        &self,
        node: usize,
        (kind, name): (&str, &[u8]),
        is_taken: bool,
        error: &str,
        outcome: &mut Outcome,
    ) {
        if is_taken && self.merges {
            outcome.kept_definitions.insert(format!("{kind} {}", printable(name)));
            return;
        }
        let place = format!(" on {}", self.nodes[node].0.address);
        let why = if is_taken && self.existing == Existing::Kept { TAKEN } else { error };
        outcome.fail(&[kind.as_bytes(), b" ", name, place.as_bytes()].concat(), why);
    }
}

/// Returns whether a reply has this text somewhere.
fn has_text(reply: &Response, wanted: &[u8]) -> bool {
    match reply {
        Response::Array(items) => items.iter().any(|item| has_text(item, wanted)),
        Response::Text(text) => text == wanted,
        _ => false,
    }
}

/// Returns whether a node is known to have the index or the alias of this stored command.
fn has_definition(client: &mut Client, is_index: bool, words: &[Vec<u8>]) -> bool {
    let mut call =
        |args: &[&[u8]]| client.try_call(args).unwrap_or_else(|lost| Response::Error(lost.to_string()));
    let found = indexes::read(&mut call).unwrap_or_default();
    match is_index {
        true => found.get(&words[1]).is_some_and(|index| {
            let arguments = std::iter::once(&words[1]).chain(&index.arguments).map(Vec::as_slice);
            let groups = index.synonyms.iter();
            let groups = groups.map(|(group, terms)| (&group[..], terms.iter().map(Vec::as_slice).collect()));
            Catalog::holds_stored(arguments, groups, &words[1..])
        }),
        false => found
            .get(&words[2])
            .and_then(|index| index.aliases.as_ref())
            .is_some_and(|all| all.contains(&words[1])),
    }
}
