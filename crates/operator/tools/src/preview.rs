//! What `--dry-run` of `restore` and `mirror` finds: how many keys would meet each fate, and the first of their names.

use crate::terminal::{quoted, say_lines, warn};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::process::ExitCode;

/// How many keys of each fate are named.
const NAMES: usize = 10;

/// What a run would do with a key or a definition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fate {
    Written,
    Replaced,
    Deleted,
    Kept,
    Expired,
    Filtered,
}

impl fmt::Display for Fate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Fate::Written => "written",
            Fate::Replaced => "replaced",
            Fate::Deleted => "deleted",
            Fate::Kept => "skipped, because they are in the target",
            Fate::Expired => "skipped, because they have expired",
            Fate::Filtered => "skipped by the filters",
        })
    }
}

#[derive(Default)]
pub struct Preview {
    keys: BTreeMap<Fate, (u64, Vec<String>)>,
    /// Such as "library x".
    definitions: BTreeMap<Fate, BTreeSet<String>>,
}

impl Preview {
    pub fn note_key(&mut self, fate: Fate, database: u64, name: &[u8]) {
        let (count, names) = self.keys.entry(fate).or_default();
        *count += 1;
        if names.len() < NAMES {
            let place = if database == 0 { String::new() } else { format!(" (database {database})") };
            names.push(quoted(name) + &place);
        }
    }

    pub fn note_definition(&mut self, fate: Fate, subject: String) {
        self.definitions.entry(fate).or_default().insert(subject);
    }

    pub fn count(&self, fate: Fate) -> u64 {
        self.keys.get(&fate).map_or(0, |(count, _)| *count)
    }

    /// Adds the keys that another thread has found.
    pub fn join(&mut self, other: Preview) {
        for (fate, (more, more_names)) in other.keys {
            let (count, names) = self.keys.entry(fate).or_default();
            *count += more;
            names.extend(more_names);
            names.truncate(NAMES);
        }
    }

    /// Prints the findings, and why a real run would fail. Returns a failure if it would.
    pub fn tell(mut self, obstacle: Option<String>) -> ExitCode {
        let mut text = "Dry run: nothing was changed.\n".to_owned();
        for fate in [Fate::Written, Fate::Replaced] {
            self.keys.entry(fate).or_default();
        }
        for (fate, (count, names)) in &self.keys {
            text += &format!("Keys that would be {fate}: {count}.\n");
            if *count > 0 {
                let more = if *count > names.len() as u64 { ", ..." } else { "" };
                text += &format!("    {}{more}\n", names.join(", "));
            }
        }
        for (fate, subjects) in self.definitions {
            text += &format!("Definitions that would be {fate}: {}.\n", Vec::from_iter(subjects).join(", "));
        }
        say_lines(text);
        obstacle.map_or(ExitCode::SUCCESS, |why| {
            warn(format!("A real run would fail: {why}"));
            ExitCode::FAILURE
        })
    }
}
