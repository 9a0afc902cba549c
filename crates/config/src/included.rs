//! The included files as the node has read them, so that CONFIG REWRITE can tell what the next start will make of its text.
//!
//! CONFIG REWRITE changes no included file. It copies no user and no secret from one, because the copy would outlast an edit.

use crate::{Config, Id, LoadError, Loader, Sources};
use acl::Catalog;
use std::collections::BTreeMap;

/// The text of each included file that has any, by the name in its `include` line.
#[derive(Clone, Debug, Default)]
pub(crate) struct Included {
    texts: BTreeMap<Vec<u8>, Vec<u8>>,
    catalog: Option<&'static Catalog>,
    /// The directives to which [`Sources::defaults`] gives another value. A file has to name them even with their usual default.
    pub other_defaults: Vec<Id>,
    /// The directives that the command line has set, with their arguments.
    pub options: BTreeMap<Id, Vec<Vec<u8>>>,
}

impl PartialEq for Included {
    fn eq(&self, other: &Included) -> bool {
        self.texts == other.texts
    }
}

impl Included {
    pub fn add(&mut self, name: &[u8], text: &[u8], catalog: &'static Catalog) {
        if !text.is_empty() {
            self.texts.insert(name.to_vec(), text.to_vec());
            self.catalog = Some(catalog);
        }
    }

    pub fn has_other_default(&self, id: Id) -> bool {
        self.other_defaults.contains(&id)
    }

    pub fn is_empty(&self) -> bool {
        self.texts.is_empty()
    }

    /// Returns the configuration with which a node would start from this text. Fails if it would not start.
    pub fn start_from(&self, text: &[u8]) -> Result<Config, LoadError> {
        self.read(text)?.finish().map(|(config, _)| config)
    }

    /// Reads a text, without looking at the combination of its lines.
    pub fn read(&self, text: &[u8]) -> Result<Loader, LoadError> {
        let mut loader = Loader::default();
        loader.load(text, &mut &*self)?;
        Ok(loader)
    }
}

impl Sources for &Included {
    /// A file that the node has not read counts as empty.
    fn read_file(&mut self, name: &[u8]) -> Result<Vec<u8>, String> {
        Ok(self.texts.get(name).cloned().unwrap_or_default())
    }

    fn read_stdin(&mut self) -> Result<Vec<u8>, String> {
        Ok(Vec::new())
    }

    fn catalog(&self) -> &'static Catalog {
        static NONE: Catalog = Catalog::empty();
        self.catalog.unwrap_or(&NONE)
    }
}
