//! The commands and categories that rules can name.

/// A command or a subcommand.
#[derive(Clone, Copy, Debug)]
pub struct Entry {
    /// The name in lower case; `container|sub` for a subcommand.
    pub name: &'static str,
    /// The bits of its categories.
    pub categories: u32,
    /// How many subcommands follow it in the catalog.
    pub subcommands: usize,
}

/// All commands of a server, each followed by its subcommands. A [`Call`](crate::Call) names its command by the index.
#[derive(Debug)]
pub struct Catalog {
    entries: Vec<Entry>,
    categories: Vec<(&'static str, u32)>,
    /// Pairs of indexes: a rule that allows or forbids the first command does the same to the second.
    companions: Vec<(usize, usize)>,
}

impl Catalog {
    /// How many entries a catalog may have.
    pub const MOST: usize = 1024;

    /// A catalog without commands and categories. Only `+@all` and `-@all` can be said of it.
    pub const fn empty() -> Catalog {
        Catalog { entries: Vec::new(), categories: Vec::new(), companions: Vec::new() }
    }

    /// Makes a catalog. Each category has its name and its bit.
    pub fn new(entries: Vec<Entry>, categories: Vec<(&'static str, u32)>) -> Catalog {
        assert!(entries.len() <= Catalog::MOST, "a selector has a bit for each command");
        Catalog { entries, categories, companions: Vec::new() }
    }

    /// Lets each rule that allows or forbids one command do the same to others. All of them have to be in the catalog.
    pub fn with_companions(mut self, leader: &str, others: &[&str]) -> Catalog {
        let index = |name: &str| self.find(name.as_bytes()).expect("the catalog has the command");
        let pairs: Vec<_> = others.iter().map(|other| (index(leader), index(other))).collect();
        self.companions.extend(pairs);
        self
    }

    /// Returns the index of the command or subcommand with this name, in any case of letters.
    pub fn find(&self, name: &[u8]) -> Option<usize> {
        self.entries.iter().position(|entry| name.eq_ignore_ascii_case(entry.name.as_bytes()))
    }

    pub(crate) fn entry(&self, index: usize) -> &Entry {
        &self.entries[index]
    }

    /// Returns the indexes of a command, of its subcommands, and of their companions.
    pub(crate) fn family(&self, index: usize) -> impl Iterator<Item = usize> + '_ {
        let own = index..index + 1 + self.entries[index].subcommands;
        let companions = self.companions.iter();
        own.clone()
            .chain(companions.filter_map(move |(leader, other)| own.contains(leader).then_some(*other)))
    }

    /// Returns the indexes of the entries in the category with this name, or `None` if there is no such category.
    pub(crate) fn members(&self, category: &[u8]) -> Option<impl Iterator<Item = usize> + use<'_>> {
        let &(_, bit) =
            self.categories.iter().find(|(name, _)| category.eq_ignore_ascii_case(name.as_bytes()))?;
        Some((0..self.entries.len()).filter(move |&index| self.entries[index].categories & bit != 0))
    }

    /// Returns the names of the commands in a category, or `None` if there is no such category.
    pub fn names_in(&self, category: &[u8]) -> Option<Vec<&'static str>> {
        Some(self.members(category)?.map(|index| self.entries[index].name).collect())
    }
}
