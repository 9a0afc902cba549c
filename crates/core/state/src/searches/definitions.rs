//! The definitions of a node's indexes, with their aliases.
//!
//! They change only while a tour has closed all cores, and each core follows them at its visit. So a change has one place among
//! all writes, and no core lends a slot to one that observes other prefixes.

use super::things::Changes;
use cluster::RoutingMap;
use search::Definition;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

/// An index of the node.
#[derive(Clone, Debug)]
pub struct Defined {
    /// A number that no other index of this process has had.
    pub id: u64,
    /// The id that the index had before it gained fields, or its own.
    pub origin: u64,
    /// What FT.CREATE, FT.ALTER and FT.SYNUPDATE have said. New synonyms leave the id as it is.
    pub definition: Arc<Definition>,
    /// [`Defined::fingerprint`], once a query has needed it.
    fingerprint: Arc<OnceLock<u64>>,
    /// Whether the keys that were there before it are indexed, too.
    pub scans: bool,
}

impl Defined {
    /// Returns whether this is the same index, with the same synonyms.
    pub fn is_same(&self, other: &Defined) -> bool {
        self.id == other.id && Arc::ptr_eq(&self.definition, &other.definition)
    }

    /// Returns a number that is equal on nodes with this definition.
    pub fn fingerprint(&self) -> u64 {
        *self.fingerprint.get_or_init(|| {
            let mut command = Vec::new();
            resp::write_command(&mut command, self.definition.compared_arguments());
            xxhash_rust::xxh3::xxh3_64(&command)
        })
    }
}

/// All definitions at one moment.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    indexes: BTreeMap<Vec<u8>, Defined>,
    /// The name of the index for each alias.
    aliases: BTreeMap<Vec<u8>, Vec<u8>>,
    last_id: u64,
}

impl Catalog {
    /// Returns the indexes, by name.
    pub fn indexes(&self) -> impl ExactSizeIterator<Item = &Defined> {
        self.indexes.values()
    }

    /// Returns the index of this name. An alias is none.
    pub fn named(&self, name: &[u8]) -> Option<&Defined> {
        self.indexes.get(name)
    }

    /// Returns the index of this name or alias.
    pub fn find(&self, name: &[u8]) -> Option<&Defined> {
        self.named(name).or_else(|| self.named(self.aliases.get(name)?))
    }

    /// Returns the name of the index for each alias.
    pub fn aliases(&self) -> &BTreeMap<Vec<u8>, Vec<u8>> {
        &self.aliases
    }

    /// Adds an index, or gives one another definition. An equal definition changes nothing.
    pub fn put(&mut self, definition: Definition, scans: bool) {
        if self.named(definition.name()).is_none_or(|old| *old.definition != definition) {
            let (name, fingerprint) = (definition.name().to_vec(), Arc::default());
            if let Some(old) =
                self.indexes.get_mut(&name).filter(|old| definition.indexes_like(&old.definition))
            {
                (old.definition, old.fingerprint) = (Arc::new(definition), fingerprint);
                return;
            }
            self.last_id += 1;
            let id = self.last_id;
            let origin = self
                .named(&name)
                .filter(|old| definition.extends(&old.definition))
                .map_or(id, |old| old.origin);
            self.indexes
                .insert(name, Defined { id, origin, definition: Arc::new(definition), fingerprint, scans });
        }
    }

    /// Removes an index with its aliases.
    pub fn remove(&mut self, name: &[u8]) {
        self.indexes.remove(name);
        self.aliases.retain(|_, of| of != name);
    }

    /// Removes all indexes and aliases. Ids are not used again.
    pub fn clear(&mut self) {
        *self = Catalog { last_id: self.last_id, ..Catalog::default() };
    }

    /// Lets an alias stand for the index of this name, or for none.
    pub fn set_alias(&mut self, alias: &[u8], name: Option<&[u8]>) {
        match name {
            Some(name) => self.aliases.insert(alias.to_vec(), name.to_vec()),
            None => self.aliases.remove(alias),
        };
    }

    /// Returns the commands that make these definitions on a node without any, each as an array of RESP. Files store them.
    pub fn commands(&self) -> Vec<Vec<u8>> {
        let created =
            self.indexes().map(|index| [vec![b"FT.CREATE".to_vec()], index.definition.arguments()].concat());
        let aliased = self
            .aliases
            .iter()
            .map(|(alias, name)| vec![b"FT.ALIASUPDATE".to_vec(), alias.clone(), name.clone()]);
        let written = |command: Vec<Vec<u8>>| {
            let mut bytes = Vec::new();
            resp::write_command(&mut bytes, &command);
            bytes
        };
        created.chain(aliased).map(written).collect()
    }

    /// Reads one of these commands. Returns `None` for any other, since a file must not make a node run what it likes.
    pub fn read_command(mut bytes: &[u8]) -> Option<Vec<Vec<u8>>> {
        let resp::Response::Array(words) = resp::read_response(&mut bytes).ok()? else { return None };
        let text = |word| if let resp::Response::Text(text) = word { Some(text) } else { None };
        let words: Vec<Vec<u8>> = words.into_iter().map(text).collect::<Option<_>>()?;
        (words.len() >= 3 && matches!(&words[0][..], b"FT.CREATE" | b"FT.ALIASUPDATE")).then_some(words)
    }

    /// Returns whether an index with these arguments of FT.CREATE and these groups of synonyms has all that the `stored` arguments define.
    pub fn holds_stored<'a>(
        arguments: impl Iterator<Item = &'a [u8]>,
        groups: impl Iterator<Item = (&'a [u8], Vec<&'a [u8]>)>,
        stored: &[Vec<u8>],
    ) -> bool {
        let both =
            Definition::parse(stored.iter().map(Vec::as_slice)).ok().zip(Definition::parse(arguments).ok());
        both.is_some_and(|(stored, existing)| stored.is_part_of(existing, groups))
    }

    /// Returns the commands that remove what the `stored` commands of a file do not have.
    pub fn removals(&self, stored: &[Vec<Vec<u8>>]) -> Vec<Vec<Vec<u8>>> {
        let lacks =
            |command: &[u8], name: &[u8]| !stored.iter().any(|words| words[0] == command && words[1] == name);
        let aliases = self
            .aliases
            .keys()
            .filter(|alias| lacks(b"FT.ALIASUPDATE", alias))
            .map(|alias| (&b"FT.ALIASDEL"[..], alias));
        let indexes = self
            .indexes
            .keys()
            .filter(|name| lacks(b"FT.CREATE", name))
            .map(|name| (&b"FT.DROPINDEX"[..], name));
        aliases.chain(indexes).map(|(command, name)| vec![command.to_vec(), name.clone()]).collect()
    }
}

/// Keeps the catalog of a node, and in a cluster the changes of clients that the ledger lacks.
#[derive(Debug, Default)]
pub struct Definitions(Mutex<(Arc<Catalog>, Changes)>);

impl Definitions {
    fn lock(&self) -> MutexGuard<'_, (Arc<Catalog>, Changes)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the catalog.
    pub fn catalog(&self) -> Arc<Catalog> {
        Arc::clone(&self.lock().0)
    }

    /// Changes the catalog, and notes that for the ledger of the cluster in which it is `shared`. All cores have to be closed.
    pub fn change<T>(&self, shared: Option<&RoutingMap>, change: impl FnOnce(&mut Catalog) -> T) -> T {
        let (catalog, changes) = &mut *self.lock();
        let before = shared.map(|routing| (Arc::clone(catalog), routing));
        let result = change(Arc::make_mut(catalog));
        before.into_iter().for_each(|(before, routing)| changes.note(&before, catalog, routing));
        result
    }

    /// Notes for the ledger that a client has flushed the slots of this node.
    pub fn note_flush(&self, routing: &RoutingMap) {
        let (_, changes) = &mut *self.lock();
        changes.note_command(routing);
        changes.flushed.union_with(&routing.mine);
    }

    /// Returns the version of the last change that was noted.
    pub fn version(&self) -> u64 {
        self.lock().1.version
    }

    /// Returns the changes that were noted since the last call, with the catalog that has them.
    pub fn take_changes(&self) -> (Changes, Arc<Catalog>) {
        let (catalog, changes) = &mut *self.lock();
        let left = Changes { version: changes.version, ..Changes::default() };
        (std::mem::replace(changes, left), Arc::clone(catalog))
    }
}
