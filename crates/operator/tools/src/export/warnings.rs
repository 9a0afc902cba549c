//! What the server that loads an exported file refuses or does not get, with the names of the keys.

use crate::key_reader::Found;
use crate::terminal::quoted;
use rdb::Value;
use rdb::file::{ARRAYS, FIELD_EXPIRY, PRODUCERS, holds_producers};
use state::searches::Catalog;
use std::collections::BTreeMap;
use std::fmt;

/// How many keys are named for each reason.
const NAMES: usize = 20;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reason {
    /// The value has the type of a module, with this name.
    Module(&'static str),
    /// The value has a format of this name, which only Ringslot reads.
    Own(&'static str),
    Array,
    Unreadable,
    FieldExpiry,
    Producers,
    Index,
}

impl Reason {
    /// Returns the first version that holds the data, if older ones lose it.
    fn lost_before(self) -> Option<u16> {
        match self {
            Reason::FieldExpiry => Some(FIELD_EXPIRY),
            Reason::Producers => Some(PRODUCERS),
            _ => None,
        }
    }
}

/// The warnings for a file of one version. Displayed, they are lines for the user.
pub struct Warnings {
    version: u16,
    /// How many keys have each reason, and the names of the first ones.
    found: BTreeMap<Reason, (usize, Vec<String>)>,
}

impl Warnings {
    /// Returns no warnings yet.
    pub fn new(version: u16) -> Warnings {
        Warnings { version, found: BTreeMap::new() }
    }

    /// Looks at something that the node has sent.
    pub fn note(&mut self, found: &Found<'_>) {
        match found {
            Found::Key(entry) => {
                if let Some(reason) = self.reason(&entry.value) {
                    self.add(reason, entry.database, entry.key);
                }
            }
            Found::DamagedKey { database, key, .. } => self.add(Reason::Unreadable, *database, key),
            Found::Index(command) => {
                if let Some(words) = Catalog::read_command(command) {
                    self.add(Reason::Index, 0, &words[1]);
                }
            }
            Found::Fact { .. } | Found::Library(_) | Found::End => {}
        }
    }

    /// Returns the oldest version that holds all data, if this version loses something.
    pub fn version_without_loss(&self) -> Option<u16> {
        self.found.keys().filter_map(|reason| reason.lost_before()).max()
    }

    /// Drops the warnings of losses, because the file stays as the node has sent it.
    pub fn forget_losses(&mut self) {
        self.found.retain(|reason, _| reason.lost_before().is_none());
    }

    fn reason(&self, value: &Value) -> Option<Reason> {
        match value {
            _ if value.as_ref().is_array() => (self.version != ARRAYS).then_some(Reason::Array),
            Value::Extension(value) => Some(match rdb::module::format_of(value.as_ref()) {
                format if format.is_own() => Reason::Own(format.name),
                _ => Reason::Module(rdb::module::kind_of(value.as_ref()).name),
            }),
            Value::Hash(hash) if self.version < FIELD_EXPIRY => {
                hash.as_ref().next_expiry().map(|_| Reason::FieldExpiry)
            }
            _ => (value.as_ref().has_producers() && !holds_producers(self.version))
                .then_some(Reason::Producers),
        }
    }

    fn add(&mut self, reason: Reason, database: u64, name: &[u8]) {
        let (count, names) = self.found.entry(reason).or_default();
        *count += 1;
        if names.len() < NAMES {
            names.push(match database {
                0 => quoted(name),
                _ => format!("{} in database {database}", quoted(name)),
            });
        }
    }
}

impl fmt::Display for Warnings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let version = self.version;
        for (reason, (count, names)) in &self.found {
            let text = match reason {
                Reason::Module(name) => format!(
                    "{count} keys have the type {name}. A server without the module for it refuses the whole file. \
                     SCAN with `TYPE {name}` finds all of them."
                ),
                Reason::Own(name) => format!(
                    "{count} keys have Ringslot's own format {name}. Redis and Valkey refuse the whole file, with any module."
                ),
                Reason::Array => format!(
                    "{count} keys are arrays. Valkey, and Redis before 8.8, refuse the whole file. SCAN with `TYPE array` finds all of them."
                ),
                Reason::Unreadable => {
                    format!("{count} keys have values that Ringslot cannot read, and may be damaged.")
                }
                Reason::FieldExpiry => format!(
                    "The fields of {count} hashes expire, and version {version} cannot say that: there they stay for ever. \
                     Version 12 can, for Redis 7.4 and later, and version 80, for Valkey 9."
                ),
                Reason::Producers => format!(
                    "{count} streams remember their producers, and version {version} cannot say that: there a message that is \
                     sent again is added again. Version 13 can, for Redis 8.6 and later."
                ),
                Reason::Index => {
                    format!("Redis and Valkey skip {count} indexes and aliases. Create them there again.")
                }
            };
            let more = if *count > names.len() { ", ..." } else { "" };
            writeln!(f, "WARNING: {text}\n    {}{more}", names.join(", "))?;
        }
        Ok(())
    }
}
