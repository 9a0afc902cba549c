//! `rename-command`: commands that clients know by another name, or by none.
//!
//! A name is translated where it enters the node. ACL rules, statistics, replicas and the AOF have the original name.

use crate::Catalog;

/// Why a command cannot be renamed.
#[allow(missing_docs, reason = "the text says it")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RenameError {
    #[error("No such command in rename-command")]
    NoSuchCommand,
    #[error("Target command name already exists")]
    NameIsTaken,
}

/// What a name means that a client has sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Name {
    /// What it means without renames.
    Ordinary,
    /// Nothing: its command has another name, or none.
    Hidden,
    /// The command with this original name.
    Of(&'static str),
}

/// The renamed commands of a node.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Renames {
    /// Each original name, with the new one in lower case. A command that is turned off has none.
    commands: Vec<(&'static str, Option<Vec<u8>>)>,
    /// The bits of all these names: most names that clients send have another one.
    filter: u64,
}

impl Renames {
    /// Whether no command is renamed.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.commands.is_empty()
    }

    /// Renames the command that is called `from` so far. An empty name turns it off.
    pub fn rename(&mut self, from: &[u8], to: &[u8], catalog: &Catalog) -> Result<(), RenameError> {
        let command = |name: &[u8]| match self.meaning(name) {
            Name::Ordinary if !name.contains(&b'|') => {
                catalog.find(name).map(|index| catalog.entry(index).name)
            }
            Name::Ordinary | Name::Hidden => None,
            Name::Of(original) => Some(original),
        };
        let original = command(from).ok_or(RenameError::NoSuchCommand)?;
        if command(to).is_some_and(|other| other != original) {
            return Err(RenameError::NameIsTaken);
        }
        self.commands.retain(|(renamed, _)| *renamed != original);
        self.commands.push((original, (!to.is_empty()).then(|| to.to_ascii_lowercase())));
        self.filter |= bit(original.as_bytes()) | bit(to);
        Ok(())
    }

    /// Returns what a name means.
    #[inline]
    pub fn meaning(&self, name: &[u8]) -> Name {
        if self.filter & bit(name) == 0 {
            return Name::Ordinary;
        }
        let is = |known: &[u8]| name.eq_ignore_ascii_case(known);
        match self.commands.iter().find(|(_, new)| new.as_deref().is_some_and(is)) {
            Some((original, _)) => Name::Of(original),
            None if self.commands.iter().any(|(original, _)| is(original.as_bytes())) => Name::Hidden,
            None => Name::Ordinary,
        }
    }

    /// Returns the name under which clients send the command with this original name.
    pub fn new_name<'a>(&'a self, name: &'a [u8]) -> &'a [u8] {
        let renamed = self.commands.iter().find(|(original, _)| original.as_bytes() == name);
        renamed.and_then(|(_, new)| new.as_deref()).unwrap_or(name)
    }

    /// Whether the command with this original name is turned off.
    pub fn is_off(&self, name: &str) -> bool {
        self.commands.iter().any(|(original, new)| *original == name && new.is_none())
    }
}

/// Returns a bit that depends on the length and the first letter of a name.
#[inline]
fn bit(name: &[u8]) -> u64 {
    1 << ((name.len() * 7 + usize::from(name.first().map_or(0, |byte| byte & 0x1f))) % 64)
}

/// A new name is a secret.
impl std::fmt::Debug for Renames {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.commands.iter().map(|(original, _)| original)).finish()
    }
}
