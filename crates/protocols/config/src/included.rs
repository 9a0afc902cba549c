//! The included files and the command line as the node has read them, so that CONFIG REWRITE can tell what the next start will make of its text.
//!
//! CONFIG REWRITE changes no included file. It copies no user and no secret from one, because the copy would outlast an edit.

use crate::{Config, Id, LoadError, Loader, Sources, arguments, lines};
use acl::Catalog;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The text of each included file that has any, by the name in its `include` line.
#[derive(Clone, Debug, Default)]
pub(crate) struct Included {
    texts: BTreeMap<Vec<u8>, Vec<u8>>,
    pub catalog: Option<&'static Catalog>,
    /// The directives to which [`Sources::defaults`] gives another value. A file has to name them even with their usual default.
    pub other_defaults: Vec<Id>,
    /// The directives that the command line has set, with their arguments.
    pub options: BTreeMap<Id, Vec<Vec<u8>>>,
    /// The directives that the other lines have set, each with its value as the only word.
    pub lines: BTreeMap<Id, Vec<Vec<u8>>>,
    /// What was read behind the configuration file.
    pub tail: Tail,
    /// What [`Sources::files`] has told.
    pub files: Option<Vec<(PathBuf, u64)>>,
}

/// Standard input, and the options as lines.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tail {
    pub stdin: Option<Vec<u8>>,
    pub options: Vec<u8>,
}

impl Config {
    /// Returns the directives that the command line has set, with their arguments.
    pub fn options(&self) -> impl Iterator<Item = (Id, &[Vec<u8>])> {
        self.included.options.iter().map(|(id, words)| (*id, &words[..]))
    }

    /// Returns the directives that files and standard input have set, each with the value that they give it.
    pub fn lines(&self) -> impl Iterator<Item = (Id, &[Vec<u8>])> {
        self.included.lines.iter().map(|(id, words)| (*id, &words[..]))
    }

    /// Returns when the files were last changed, in unix milliseconds, or 0 without files. Standard input has no such time.
    pub fn files_changed_ms(&self) -> Option<u64> {
        let files = self.included.files.as_ref().filter(|_| self.included.tail.stdin.is_none())?;
        Some(files.iter().map(|(_, changed_ms)| *changed_ms).max().unwrap_or(0))
    }

    /// Returns the files that the start has read, each with the time of its last change.
    pub fn files(&self) -> &[(PathBuf, u64)] {
        self.included.files.as_deref().unwrap_or_default()
    }

    /// Returns whether the command line has a user or `requirepass`.
    pub fn has_users_in_options(&self) -> bool {
        let is_user =
            |words: Vec<Vec<u8>>| words.first().is_some_and(|name| name.eq_ignore_ascii_case(b"user"));
        self.included.options.contains_key(&Id::Requirepass)
            || lines::split(&self.included.tail.options).filter_map(arguments::split).any(is_user)
    }

    /// Returns the configuration of a start with the same command line and included files, if the configuration file has this text.
    pub fn at_next_start(&self, text: &[u8]) -> Result<Config, LoadError> {
        let mut loader = Loader::default();
        loader.load_with_tail(text.to_vec(), self.included.tail.clone(), &mut &*self.included)?;
        loader.finish().map(|(config, _)| config)
    }
}

impl PartialEq for Included {
    fn eq(&self, other: &Included) -> bool {
        self.texts == other.texts
    }
}

impl Included {
    pub fn add(&mut self, name: &[u8], text: &[u8]) {
        if !text.is_empty() {
            self.texts.insert(name.to_vec(), text.to_vec());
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
