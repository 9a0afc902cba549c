//! A catalog as the ledger of a cluster has it: things with a kind, a name and words.

use super::Catalog;
use cluster::{NodeId, RoutingMap};
use search::Definition;
use std::collections::BTreeMap;
use std::sync::Arc;

/// What a thing is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// Its words are the arguments of FT.CREATE.
    Index,
    /// Its only word is the name of the index.
    Alias,
}

impl Kind {
    /// Returns the name of the kind in the ledger.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Index => "index",
            Kind::Alias => "alias",
        }
    }
}

/// The kind and the name of a thing.
pub type Thing = (Kind, Vec<u8>);

/// What a thing is at one moment. Its words may be many, so they are made only for the ledger, and not on a core.
#[derive(Debug)]
pub enum Meaning {
    /// The definition of an index.
    Index(Arc<Definition>),
    /// The name of the index that an alias stands for.
    Alias(Vec<u8>),
}

impl Meaning {
    /// Returns the words in the ledger.
    pub fn into_words(self) -> Vec<Vec<u8>> {
        match self {
            Meaning::Index(definition) => definition.arguments(),
            Meaning::Alias(index) => vec![index],
        }
    }
}

/// What clients have changed.
#[derive(Debug, Default)]
pub struct Changes {
    /// Rises with each of their commands.
    pub version: u64,
    /// The other nodes that had slots at the last one.
    pub owners: Vec<NodeId>,
    /// The slots whose keys they have flushed.
    pub flushed: slot::SlotSet,
    /// The meaning of each changed thing, or `None` if it is removed.
    pub things: BTreeMap<Thing, Option<Meaning>>,
}

impl Changes {
    /// Begins the next version, in the cluster with this map.
    pub(super) fn note_command(&mut self, routing: &RoutingMap) {
        self.version += 1;
        self.owners = routing.nodes.iter().filter(|node| !node.is_myself).map(|node| node.id).collect();
    }

    /// Notes a command that has made one catalog of the other.
    pub(super) fn note(&mut self, before: &Catalog, after: &Catalog, routing: &RoutingMap) {
        self.note_command(routing);
        let differs = |(kind, name): &Thing| match kind {
            Kind::Index => {
                !before.named(name).zip(after.named(name)).is_some_and(|(old, new)| old.is_same(new))
            }
            Kind::Alias => before.aliases().get(name) != after.aliases().get(name),
        };
        for thing in before.things().chain(after.things()).filter(differs) {
            let meaning = after.meaning_of(&thing);
            self.things.insert(thing, meaning);
        }
    }
}

impl Catalog {
    /// Returns all indexes, and then all aliases.
    pub fn things(&self) -> impl Iterator<Item = Thing> + '_ {
        let indexes = self.indexes().map(|index| (Kind::Index, index.definition.name().to_vec()));
        indexes.chain(self.aliases().keys().map(|alias| (Kind::Alias, alias.clone())))
    }

    /// Returns the words of a thing, if the catalog has it.
    pub fn words_of(&self, thing: &Thing) -> Option<Vec<Vec<u8>>> {
        self.meaning_of(thing).map(Meaning::into_words)
    }

    fn meaning_of(&self, (kind, name): &Thing) -> Option<Meaning> {
        match kind {
            Kind::Index => self.named(name).map(|index| Meaning::Index(Arc::clone(&index.definition))),
            Kind::Alias => self.aliases().get(name).cloned().map(Meaning::Alias),
        }
    }

    /// Returns the command of a stream that gives a thing these words, unless it has them. An alias waits for its index. Fails if
    /// this version cannot read the words.
    pub fn command_for(
        &self,
        thing: &Thing,
        words: Option<&[Vec<u8>]>,
    ) -> Result<Option<Vec<Vec<u8>>>, String> {
        let (kind, name) = (thing.0, thing.1.clone());
        Ok(match (kind, words) {
            _ if self.words_of(thing).as_deref() == words => None,
            (Kind::Index, None) => Some(vec![b"FT.DROPINDEX".into(), name]),
            (Kind::Alias, None) => Some(vec![b"FT.ALIASDEL".into(), name]),
            (Kind::Index, Some(words)) => {
                let wanted =
                    Definition::parse(words.iter().map(Vec::as_slice)).map_err(|it| it.text().to_owned())?;
                if wanted.name() != name {
                    return Err("it has two names".to_owned());
                }
                let old = self.named(&name).map(|index| &*index.definition);
                // The cores, the AOF and the replicas get only the synonyms that are new.
                match old.and_then(|old| wanted.update_from(old)) {
                    Some(update) => Some([vec![b"FT.SYNUPDATE".into()], update].concat()),
                    None => (old != Some(&wanted)).then(|| [&[b"FT.CREATE".into()], words].concat()),
                }
            }
            (Kind::Alias, Some([index])) => {
                self.named(index).map(|_| vec![b"FT.ALIASUPDATE".into(), name, index.clone()])
            }
            (Kind::Alias, Some(_)) => return Err("it does not name one index".to_owned()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_node_gets_a_new_group_of_synonyms_alone() {
        let split = |line: &str| Vec::from_iter(line.split(' ').map(Vec::from));
        let mut catalog = Catalog::default();
        let old = split("i SYNONYMS g 2 a b SCHEMA t TEXT");
        catalog.put(Definition::parse(old.iter().map(Vec::as_slice)).expect("a definition"), true);
        let command = |line| catalog.command_for(&(Kind::Index, b"i".into()), Some(&split(line)));
        let update = split("FT.SYNUPDATE i g SKIPINITIALSCAN c");
        assert_eq!(command("i SYNONYMS g 3 a b c SCHEMA t TEXT"), Ok(Some(update)));
        assert_eq!(command("i SYNONYMS g 2 b a SCHEMA t TEXT"), Ok(None));
        for other in ["i SYNONYMS g 2 a c SCHEMA t TEXT", "i SYNONYMS g 3 a b c SCHEMA u TEXT"] {
            assert_eq!(command(other), Ok(Some(split(&format!("FT.CREATE {other}")))));
        }
    }
}
