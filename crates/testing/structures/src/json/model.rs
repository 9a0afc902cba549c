//! A simple tree of values, and what the writes do to it.

use fastrand::Rng;
use std::collections::BTreeSet;

/// A child with its name. Those of an array have empty names.
pub type Child = (String, Model);

#[derive(Clone, Debug, PartialEq)]
pub enum Model {
    Null,
    Boolean(bool),
    Integer(i64),
    Text(String),
    /// Whether it is an object, and its children.
    Container(bool, Vec<Child>),
}
use Model::{Boolean, Container, Integer, Null, Text};

pub fn quoted(string: &str) -> String {
    let escaped =
        string.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").replace('\x01', "\\u0001");
    format!("\"{escaped}\"")
}

/// Returns one of about so many names. A few are too long for a run, and some have escapes and the marks of JSON.
pub fn any_name(among: usize, rng: &mut Rng) -> String {
    let number = rng.usize(..among);
    match rng.u8(..200) {
        0 => format!("{}{number}", "long".repeat(600)),
        1..20 => format!("\"é,]\\{number}"),
        _ => format!("k{number}"),
    }
}

pub fn any_string(bytes: usize, rng: &mut Rng) -> String {
    (0..rng.usize(bytes / 2..=bytes))
        .map(|_| char::from(b"abcdefgh\"\\\n\x01{[,:]}"[rng.usize(..18)]))
        .collect()
}

impl Model {
    /// Returns a value whose text has about so many bytes.
    pub fn any(bytes: usize, rng: &mut Rng) -> Model {
        match if bytes < 12 { rng.u8(..9) } else { rng.u8(5..30) } {
            0 => Null,
            1 => Boolean(rng.bool()),
            2..5 => Integer(rng.i64(-9..1000)),
            5 | 6 | 9 | 10 => Text(any_string(bytes, rng)),
            kind => {
                let count = [bytes / 10, bytes / 100, rng.usize(..6)][rng.usize(..3)].min(bytes / 4);
                let (is_object, mut children, mut names) =
                    (kind.is_multiple_of(2), Vec::new(), BTreeSet::new());
                for _ in 0..count {
                    let name = if is_object { any_name(2 * count, rng) } else { String::new() };
                    if !is_object || names.insert(name.clone()) {
                        children.push((name, Model::any(bytes / count.max(2), rng)));
                    }
                }
                Container(is_object, children)
            }
        }
    }

    pub fn children(&self) -> &[Child] {
        match self {
            Container(_, children) => children,
            _ => &[],
        }
    }

    /// Returns the value to which these ranks lead.
    pub fn at(&mut self, ranks: &[usize]) -> &mut Model {
        match (self, ranks) {
            (Container(_, children), [rank, rest @ ..]) => children[*rank].1.at(rest),
            (value, _) => value,
        }
    }

    pub fn text(&self) -> String {
        let mut text = String::new();
        self.print(&mut text);
        text
    }

    fn print(&self, into: &mut String) {
        match self {
            Null => *into += "null",
            Boolean(boolean) => *into += &boolean.to_string(),
            Integer(integer) => *into += &integer.to_string(),
            Text(string) => *into += &quoted(string),
            Container(is_object, children) => {
                into.push(if *is_object { '{' } else { '[' });
                for (rank, (name, value)) in children.iter().enumerate() {
                    into.extend((rank > 0).then_some(','));
                    into.extend(is_object.then(|| quoted(name) + ":"));
                    value.print(into);
                }
                into.push(if *is_object { '}' } else { ']' });
            }
        }
    }

    fn merge(&mut self, patch: &Model) {
        let Container(true, changes) = patch else { return *self = patch.clone() };
        if !matches!(self, Container(true, _)) {
            *self = Container(true, Vec::new());
        }
        let Container(_, members) = self else { unreachable!("it was just made one") };
        for (name, change) in changes {
            let at = members.iter().position(|member| member.0 == *name).unwrap_or_else(|| {
                members.push((name.clone(), Null));
                members.len() - 1
            });
            members[at].1.merge(change);
            if members[at].1 == Null {
                members.remove(at);
            }
        }
    }
}

/// A write, without its path.
pub enum Change {
    Set(Model),
    Merge(Model),
    Delete,
    Clear,
    Toggle,
    Add(i64),
    Append(String),
    /// Inserts before an index, or at the end.
    Insert(Option<usize>, Vec<Model>),
    Pop(usize),
    Trim(usize, usize),
}

impl Change {
    /// Changes a value. Returns whether it stays.
    pub fn apply(&self, value: &mut Model) -> bool {
        match (self, value) {
            (Change::Delete, _) => return false,
            (Change::Set(new), value) => *value = new.clone(),
            (Change::Merge(patch), value) => value.merge(patch),
            (Change::Clear, Container(_, children)) => children.clear(),
            (Change::Clear, Integer(integer)) => *integer = 0,
            (Change::Toggle, Boolean(boolean)) => *boolean = !*boolean,
            (Change::Add(added), Integer(integer)) => *integer += added,
            (Change::Append(added), Text(string)) => *string += added,
            (Change::Insert(index, added), Container(false, all)) => {
                let at = index.unwrap_or(all.len());
                all.splice(at..at, added.iter().map(|value| (String::new(), value.clone())));
            }
            (Change::Pop(index), Container(false, all)) if !all.is_empty() => {
                _ = all.remove((all.len() - 1).min(*index))
            }
            (Change::Trim(first, last), Container(false, all)) => {
                all.truncate(last + 1);
                all.drain(..all.len().min(*first));
            }
            _ => {}
        }
        true
    }

    /// Changes the children that `selects` accepts, by name and rank. With `descends` it goes on within the children, but not within one that
    /// it replaces as a whole.
    pub fn apply_within(&self, value: &mut Model, descends: bool, selects: &dyn Fn(&str, usize) -> bool) {
        let Container(_, children) = value else { return };
        let is_whole = matches!(self, Change::Set(_) | Change::Merge(_) | Change::Delete | Change::Clear);
        let mut ranks = 0..;
        children.retain_mut(|(name, child)| {
            let is_selected = ranks.next().is_some_and(|rank| selects(name, rank));
            if descends && !(is_selected && is_whole) {
                self.apply_within(child, descends, selects);
            }
            !is_selected || self.apply(child)
        });
    }
}
