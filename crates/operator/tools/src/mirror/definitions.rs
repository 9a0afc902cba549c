//! Gives the target the libraries of functions and the search indexes of the source, and a standby its [`Settings`].
//!
//! Both sides are asked what they have, because each shard's stream repeats these changes, and keyspace events do not tell them.
//!
//! With a filter, the target may have the definitions of other servers. The mirror then changes and deletes only those that it has made.

use super::Options;
use super::fault::{Fault, Step};
use super::indexes::{self, Index};
use super::marker::Marker;
use super::nodes::Side;
use super::standby::Settings;
use crate::preview::Fate;
use resp::Response;
use std::collections::{BTreeMap, BTreeSet};

type Name = Vec<u8>;

/// A command that makes a node of the target more like the source.
pub struct Change {
    /// Such as "library x" or "index y".
    pub subject: String,
    /// Whether only the target has the subject.
    pub is_surplus: bool,
    pub node: usize,
    pub command: Vec<Vec<u8>>,
}

/// How the target differs from the source.
#[derive(Default)]
pub struct Plan {
    pub changes: Vec<Change>,
    /// The subjects of the source. After [`Definitions::plan`], only those that are the mirror's to change.
    pub subjects: BTreeSet<String>,
    /// The subjects of the target.
    pub found: BTreeSet<String>,
    /// Why the changes must not be made.
    pub refusal: Option<String>,
}

impl Plan {
    pub fn fate(&self, change: &Change) -> Fate {
        match change.is_surplus {
            true => Fate::Deleted,
            false if self.found.contains(&change.subject) => Fate::Replaced,
            false => Fate::Written,
        }
    }
}

pub struct Definitions {
    skips_indexes: bool,
    replaces: bool,
    settings: Option<Settings>,
    /// The indexes that this run has made. A target may describe one in other words than it was given.
    made: BTreeMap<Name, Vec<Vec<u8>>>,
}

pub fn subject(kind: &str, name: &[u8]) -> String {
    format!("{kind} {}", name.escape_ascii())
}

pub fn change(subject: &str, node: usize, command: &[&[u8]]) -> Change {
    Change {
        subject: subject.into(),
        is_surplus: false,
        node,
        command: command.iter().map(|word| word.to_vec()).collect(),
    }
}

impl Definitions {
    pub fn new(options: &Options, target: &Side) -> Definitions {
        let skips_indexes = options.skip_indexes || !target.filter.takes_indexes();
        // Several sources would undo each other's settings.
        let settings = (options.standby && !options.shared).then(|| Settings::new(&options.keep));
        Definitions { skips_indexes, replaces: options.replace, settings, made: BTreeMap::new() }
    }

    /// Returns all differences.
    pub fn compare(&self, source: &mut Side, target: &mut Side) -> Step<Plan> {
        let (mut libraries, mut changes, mut in_target) = (BTreeMap::new(), Vec::new(), BTreeSet::new());
        for node in source.serving() {
            libraries.extend(read_libraries(source, node)?);
        }
        for node in target.serving() {
            let found = read_libraries(target, node)?;
            in_target.extend(found.keys().map(|name| subject("library", name)));
            for name in found.keys().filter(|name| !libraries.contains_key(*name)) {
                let deletion = change(&subject("library", name), node, &[b"FUNCTION", b"DELETE", name]);
                changes.push(Change { is_surplus: true, ..deletion });
            }
            for (name, code) in libraries.iter().filter(|(name, code)| found.get(*name) != Some(*code)) {
                changes.push(change(
                    &subject("library", name),
                    node,
                    &[b"FUNCTION", b"LOAD", b"REPLACE", code],
                ));
            }
        }
        let mut subjects: BTreeSet<String> = libraries.keys().map(|name| subject("library", name)).collect();
        if !self.skips_indexes {
            let (wanted, found) = (read_indexes(source)?, read_indexes(target)?);
            subjects.extend(wanted.keys().map(|name| subject("index", name)));
            in_target.extend(found.keys().map(|name| subject("index", name)));
            let are_ringslots = source.nodes().iter().chain(target.nodes()).all(|node| node.is_ringslot);
            self.compare_indexes(&wanted, &found, are_ringslots, target.serving()[0], &mut changes);
        }
        Ok(Plan { changes, subjects, found: in_target, refusal: None })
    }

    /// Returns the changes that the mirror may make. `own` are the subjects that its marker names. What else only the target has is
    /// deleted with `--replace`, unless there is a filter.
    pub fn plan(&self, source: &mut Side, target: &mut Side, own: &BTreeSet<String>) -> Step<Plan> {
        let (mut plan, is_filtered) = (self.compare(source, target)?, target.filter.is_active());
        plan.changes
            .retain(|one| !one.is_surplus || own.contains(&one.subject) || self.replaces && !is_filtered);
        if is_filtered {
            let Plan { changes, subjects, found, refusal } = &mut plan;
            let is_foreign = |subject: &String| found.contains(subject) && !own.contains(subject);
            subjects
                .retain(|subject| !is_foreign(subject) || changes.iter().any(|one| one.subject == *subject));
            *refusal = changes.iter().find(|one| is_foreign(&one.subject) && !self.replaces).map(|one| {
                format!(
                    "The target has another {}, which the mirror has not made. --replace overwrites it.",
                    one.subject
                )
            });
        }
        if let Some(settings) = &self.settings {
            settings.compare(source, target, |user| self.replaces || own.contains(user), &mut plan)?;
        }
        Ok(plan)
    }

    /// One node shares these changes with its cluster. Names are freed before others take them.
    fn compare_indexes(
        &self,
        wanted: &BTreeMap<Name, Index>,
        found: &BTreeMap<Name, Index>,
        are_ringslots: bool,
        node: usize,
        changes: &mut Vec<Change>,
    ) {
        let mut kept = BTreeMap::new();
        for (name, old) in found {
            let subject = subject("index", name);
            let is_same = |new: &Index| match self.made.get(name) {
                _ if are_ringslots => new.arguments == old.arguments,
                Some(made) => new.arguments == *made,
                None => new.resembles(old),
            };
            match wanted.get(name) {
                Some(new) if is_same(new) && new.has_synonyms_of(old) => {
                    let surplus =
                        old.aliases.iter().zip(&new.aliases).flat_map(|(old, new)| old.difference(new));
                    changes.extend(surplus.map(|alias| change(&subject, node, &[b"FT.ALIASDEL", alias])));
                    kept.insert(name, old);
                }
                new => changes.push(Change {
                    is_surplus: new.is_none(),
                    ..change(&subject, node, &[b"FT.DROPINDEX", name])
                }),
            }
        }
        for (name, new) in wanted {
            let subject = subject("index", name);
            if !kept.contains_key(name) {
                let mut creation = change(&subject, node, &[b"FT.CREATE", name]);
                creation.command.extend(new.arguments.iter().cloned());
                changes.push(creation);
            }
            for (group, terms) in &new.synonyms {
                if kept.get(name).and_then(|old| old.synonyms.get(group)) != Some(terms) {
                    let mut update = change(&subject, node, &[b"FT.SYNUPDATE", name, group]);
                    update.command.extend(terms.iter().cloned());
                    changes.push(update);
                }
            }
            let known = kept.get(name).and_then(|old| old.aliases.as_ref());
            let missing = new
                .aliases
                .iter()
                .flatten()
                .filter(|alias| known.is_none_or(|known| !known.contains(*alias)));
            changes.extend(missing.map(|alias| change(&subject, node, &[b"FT.ALIASUPDATE", alias, name])));
        }
    }

    /// Changes the target.
    pub fn copy(&mut self, source: &mut Side, target: &mut Side, marker: &mut Marker) -> Step {
        let mut result = Ok(());
        // A change may need a later one first, as when a function has moved to another library. Or nodes have shared it already.
        for _ in 0..2 {
            let Plan { changes, subjects, refusal, .. } = self.plan(source, target, &marker.definitions)?;
            refusal.map_or(Ok(()), |why| Err(Fault::Fatal(why)))?;
            // The marker comes first, so that a later run knows all that this one has made.
            marker.definitions.extend(subjects.iter().cloned());
            marker.keep(target)?;
            result = Ok(());
            for change in &changes {
                result = result.and(self.apply(change, target));
            }
            if changes.iter().any(|change| matches!(&change.command[0][..], b"ACL" | b"CONFIG")) {
                Settings::store(target)?;
            }
            if result.is_ok() {
                marker.definitions = subjects;
                break;
            }
        }
        result
    }

    fn apply(&mut self, change: &Change, target: &mut Side) -> Step {
        let (node, mut command) =
            (&target.nodes()[change.node], Vec::from_iter(change.command.iter().map(Vec::as_slice)));
        if node.is_ringslot && node.announces_valkey() {
            command = crate::tags::with_explicit_separators(&command);
        }
        if let Response::Error(error) = target.call(change.node, 0, &command) {
            let remedy = match &change.command[0][..] {
                b"ACL" | b"CONFIG" => " (--keep leaves it out)",
                name if name.starts_with(b"FT.") => " (--skip-indexes leaves indexes out)",
                _ => "",
            };
            return Err(Fault::of_reply(format!("Cannot carry the {}{remedy}", change.subject), &error));
        }
        match &change.command[0][..] {
            b"FT.CREATE" => self.made.insert(change.command[1].clone(), change.command[2..].to_vec()),
            b"FT.DROPINDEX" => self.made.remove(&change.command[1]),
            _ => None,
        };
        Ok(())
    }
}

/// Returns the code of each library of a node.
fn read_libraries(side: &mut Side, node: usize) -> Step<BTreeMap<Name, Vec<u8>>> {
    let field = |library: &Response, wanted: &[u8]| match library {
        Response::Array(fields) => fields.chunks(2).find_map(|pair| match pair {
            [Response::Text(name), Response::Text(value)] if name == wanted => Some(value.clone()),
            _ => None,
        }),
        _ => None,
    };
    let what = format!("Cannot list the functions of the {}", side.name);
    let libraries = match side.call(node, 0, &["FUNCTION", "LIST", "WITHCODE"]) {
        Response::Array(all) => {
            all.iter().map(|one| field(one, b"library_name").zip(field(one, b"library_code"))).collect()
        }
        Response::Error(error) if error.starts_with("ERR unknown command") => Some(BTreeMap::new()),
        Response::Error(error) => return Err(Fault::of_reply(what, &error)),
        _ => None,
    };
    libraries.ok_or(Fault::Fatal(what))
}

fn read_indexes(side: &mut Side) -> Step<BTreeMap<Name, Index>> {
    let node = side.serving()[0];
    indexes::read(&mut |args| side.call(node, 0, args)).map_err(|error| {
        Fault::of_reply(
            format!("Cannot list the indexes of the {} (--skip-indexes leaves them out)", side.name),
            &error,
        )
    })
}
