//! The keys of a cell, as a model and as a node has them.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::client::{Address, Client};
use crate::reply::Value;

/// A hash tag and its slot.
pub type Tag = (&'static str, u16);

/// The tags of the keys that a job copies. They lie in the first half of the slots, and evenly on four cores.
pub const BULK: [Tag; 16] = [
    ("t530", 68),
    ("t3", 685),
    ("t501", 1334),
    ("t433", 1815),
    ("t270", 2320),
    ("t43", 2985),
    ("t90", 3478),
    ("t72", 3803),
    ("t20", 4460),
    ("t192", 4877),
    ("t11", 5150),
    ("t222", 5799),
    ("t303", 6100),
    ("t275", 6581),
    ("t458", 7386),
    ("t91", 7607),
];
/// The tags of a few keys that the other shard of a cluster has.
pub const OTHER: [Tag; 4] = [("t221", 9924), ("t52", 10425), ("t81", 11910), ("t198", 12871)];
/// How many keys a job copies, and how long their values are. A part of a snapshot then has eight keys.
pub const KEYS: usize = 320;
const VALUE: usize = 4 << 10;
/// The length of one more value, which a snapshot writes in steps.
const HUGE: usize = 300 << 10;
/// The bytes of all these values.
pub const BYTES: usize = KEYS * VALUE + HUGE;
/// The databases in use. The last one has only a few keys.
pub const DATABASES: usize = 4;

/// A database and a name.
pub type Key = (usize, String);
/// All keys with their values.
pub type Data = BTreeMap<Key, Arc<str>>;

/// Returns a key with this tag.
pub fn key(db: usize, tag: Tag, name: impl std::fmt::Display) -> Key {
    (db, format!("{{{}}}{name}", tag.0))
}

/// Returns whether a key has one of these tags.
pub fn has_tag((_, name): &Key, tags: &[Tag]) -> bool {
    let own = name[1..].split('}').next();
    tags.iter().any(|tag| Some(tag.0) == own)
}

/// Returns the keys that a job copies. The same names are in several databases, with other values.
pub fn bulk() -> Data {
    let entry = |key: Key, length: usize| {
        let word = format!("{}:{} ", key.0, key.1);
        (key, Arc::from(&word.repeat(length / word.len() + 1)[..length]))
    };
    let plain = |number: usize| key(number % 3, BULK[number / 3 % BULK.len()], number / 3);
    (0..KEYS)
        .map(|number| entry(plain(number), VALUE))
        .chain([entry(key(2, BULK[3], "huge"), HUGE)])
        .collect()
}

/// Returns a few short keys with these tags, which all have this value.
pub fn few(tags: &[Tag], value: &str) -> Data {
    (0..24).map(|number| (key(number % 3, tags[number % tags.len()], number), value.into())).collect()
}

/// Returns the replies to commands. Fails if the node does not answer, or if a reply is an error.
pub fn ask(port: u16, commands: &[Vec<&str>]) -> Result<Vec<Value>, String> {
    let mut client = Client::connect(&Address::Port(port)).map_err(|error| error.to_string())?;
    let bytes: Vec<u8> = commands.iter().flat_map(|command| crate::reply::encode(command)).collect();
    client.send_raw(&bytes).map_err(|error| error.to_string())?;
    let replies: Result<Vec<Value>, _> = commands.iter().map(|_| client.try_read()).collect();
    let replies = replies.map_err(|error| format!("{}: {error}", commands[0].join(" ")))?;
    let is_of_exec = |reply: &Value| matches!(reply, Value::Array(all) if all.iter().any(Value::is_error));
    match replies.iter().find(|reply| reply.is_error() || is_of_exec(reply)) {
        Some(Value::Error(text)) => Err(text.clone()),
        Some(other) => Err(format!("{other:?}")),
        None => Ok(replies),
    }
}

/// The numbers of the databases, for SELECT.
pub const NUMBERS: [&str; DATABASES] = ["0", "1", "2", "3"];

/// Returns the names of a node's keys. Fails like [`ask`].
pub fn keys(port: u16) -> Result<Vec<Key>, String> {
    let commands: Vec<_> = NUMBERS.iter().flat_map(|&db| [vec!["SELECT", db], vec!["KEYS", "*"]]).collect();
    let replies = ask(port, &commands)?;
    let lists = replies.iter().skip(1).step_by(2).enumerate();
    Ok(lists.flat_map(|(db, list)| list.items().iter().map(move |name| (db, name.text()))).collect())
}

/// Returns a node's keys with their values. Fails like [`ask`].
pub fn read(port: u16, is_cluster: bool) -> Result<Data, String> {
    let keys = keys(port)?;
    let mut commands = vec![vec![if is_cluster { "READONLY" } else { "PING" }]];
    commands.extend(keys.iter().flat_map(|(db, name)| [vec!["SELECT", NUMBERS[*db]], vec!["GET", name]]));
    let replies = ask(port, &commands)?;
    let values = keys.iter().zip(replies.iter().skip(2).step_by(2));
    Ok(values
        .filter(|(_, value)| **value != Value::Null)
        .map(|(key, value)| (key.clone(), value.text().into()))
        .collect())
}

/// Tells in a line how data differs from what was expected.
pub fn difference(found: &Data, expected: &Data) -> String {
    let missing: Vec<&Key> = expected.keys().filter(|key| !found.contains_key(key)).collect();
    let extra: Vec<&Key> = found.keys().filter(|key| !expected.contains_key(key)).collect();
    let changed: Vec<&Key> =
        found.keys().filter(|key| expected.get(key).is_some_and(|value| *value != found[key])).collect();
    let some = |keys: &[&Key]| format!("{} {:?}", keys.len(), &keys[..keys.len().min(3)]);
    format!(
        "of {} keys, missing: {}, extra: {}, with other values: {}",
        expected.len(),
        some(&missing),
        some(&extra),
        some(&changed)
    )
}
