//! A simple model of the workload's commands: two databases, each a map of strings. The value of a list is its elements
//! with commas between them. The value of a set is the same, sorted.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// A key with a set of names of other keys, which SORT looks up. (A list would have too many possible states: one for
/// each order of its elements.)
const NAMES: Key = "names";
/// The key under which SORT stores its result.
const SORTED: Key = "sorted";

/// Returns bytes as text. The workload is ASCII.
pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Returns a list's value in the model.
pub fn joined(elements: impl Iterator<Item = impl AsRef<[u8]>>) -> String {
    elements.map(|element| text(element.as_ref())).collect::<Vec<_>>().join(",")
}

/// Returns a set's value in the model.
pub fn sorted(elements: impl Iterator<Item = impl AsRef<[u8]>>) -> String {
    elements
        .map(|element| text(element.as_ref()))
        .collect::<BTreeSet<_>>()
        .into_iter()
        .collect::<Vec<_>>()
        .join(",")
}

/// A key of the workload.
pub type Key = &'static str;

/// A command of the workload.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "they are Redis's commands")]
pub enum Op {
    Get(Key),
    Set(Key, String),
    GetSet(Key, String),
    Incr(Key),
    Append(Key, String),
    MSet(Vec<(Key, String)>),
    MSetNx(Vec<(Key, String)>),
    MGet(Vec<Key>),
    Del(Vec<Key>),
    Exists(Vec<Key>),
    Rename(Key, Key),
    RenameNx(Key, Key),
    Copy(Key, Key),
    Ping,
    /// PUBLISH with this channel and message.
    Publish(&'static str, &'static str),
    Keys,
    FlushAll,
    FlushDb,
    SwapDb,
    Select(u8),
    /// Adds a name to [`NAMES`].
    AddName(Key),
    /// SORT returns the names and the values of their keys.
    SortGet,
    /// SORT stores the values under [`SORTED`].
    SortStore,
    /// MIGRATE with this outcome. All keys are in one slot.
    Migrate(Outcome, Vec<Key>),
    /// MULTI, these commands, EXEC.
    Transaction(Vec<Op>),
    /// A script that calls these commands and names none of their keys.
    Script(Vec<Op>),
    /// A script that names this key, calls the first command, takes several turns, and calls the others.
    SlowScript(Key, Vec<Op>),
    /// A script that calls these commands, and gets their keys and values as arguments.
    Named(Style, Vec<Op>),
    // The next commands belong to the workload of `queues.rs`. Their timeouts are in milliseconds.
    RPush(Key, String),
    LPop(Key),
    LLen(Key),
    BlPop(Vec<Key>, u64),
    BlMove(Key, Key, u64),
}

/// How a script that names its keys is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Style {
    /// The script has nothing but its calls.
    Confined,
    /// The script has a short loop behind them.
    Short,
    /// The script has a loop of several turns behind them.
    Long,
    /// The script does not name the keys of its last command.
    Reaching,
}

/// The outcome of a MIGRATE at a simulated target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The target takes all keys.
    Arrive,
    /// The target takes all keys, and the node keeps them, too.
    Copied,
    /// The target takes the first key and refuses the others.
    Refused,
    /// The target does not answer.
    Lost,
}

impl Outcome {
    /// All outcomes, each with the name of the host that has it.
    pub const HOSTS: [(Outcome, &'static str); 4] = [
        (Outcome::Arrive, "takes"),
        (Outcome::Copied, "copies"),
        (Outcome::Refused, "refuses"),
        (Outcome::Lost, "loses"),
    ];

    fn host(self) -> &'static str {
        Outcome::HOSTS.iter().find(|(outcome, _)| *outcome == self).expect("all are there").1
    }
}

/// A reply, as far as the workload needs it.
#[derive(Clone, PartialEq, Eq, Hash)]
#[allow(missing_docs, reason = "they are RESP's")]
pub enum Answer {
    Status(String),
    Error(String),
    Integer(i64),
    Bulk(Option<String>),
    Array(Vec<Answer>),
}

impl fmt::Debug for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Answer::Status(text) => write!(f, "+{text}"),
            Answer::Error(text) => write!(f, "-{text}"),
            Answer::Integer(n) => write!(f, ":{n}"),
            Answer::Bulk(None) => f.write_str("nil"),
            Answer::Bulk(Some(text)) => write!(f, "{text:?}"),
            Answer::Array(items) => f.debug_list().entries(items).finish(),
        }
    }
}

impl Op {
    /// Returns how many replies come before the one that is the answer.
    pub fn replies_before(&self) -> usize {
        match self {
            Op::Transaction(ops) => 1 + ops.len(),
            _ => 0,
        }
    }

    /// Returns the command's name and arguments, as a client sends them.
    pub fn arguments(&self) -> Vec<String> {
        let mut arguments: Vec<String> = Vec::new();
        let mut put = |parts: &[&str]| arguments.extend(parts.iter().map(|part| part.to_string()));
        match self {
            Op::Get(key) => put(&["GET", key]),
            Op::Set(key, value) => put(&["SET", key, value]),
            Op::GetSet(key, value) => put(&["GETSET", key, value]),
            Op::Incr(key) => put(&["INCR", key]),
            Op::Append(key, value) => put(&["APPEND", key, value]),
            Op::MSet(pairs) | Op::MSetNx(pairs) => {
                put(&[if matches!(self, Op::MSet(_)) { "MSET" } else { "MSETNX" }]);
                pairs.iter().for_each(|(key, value)| put(&[key, value]));
            }
            Op::MGet(keys) | Op::Del(keys) | Op::Exists(keys) => {
                put(&[match self {
                    Op::MGet(_) => "MGET",
                    Op::Del(_) => "DEL",
                    _ => "EXISTS",
                }]);
                put(keys);
            }
            Op::Rename(from, to) => put(&["RENAME", from, to]),
            Op::RenameNx(from, to) => put(&["RENAMENX", from, to]),
            Op::Copy(from, to) => put(&["COPY", from, to]),
            Op::Ping => put(&["PING"]),
            Op::Publish(channel, text) => put(&["PUBLISH", channel, text]),
            Op::Keys => put(&["KEYS", "*"]),
            Op::FlushAll => put(&["FLUSHALL"]),
            Op::FlushDb => put(&["FLUSHDB"]),
            Op::SwapDb => put(&["SWAPDB", "0", "1"]),
            Op::Select(db) => put(&["SELECT", &db.to_string()]),
            Op::AddName(key) => put(&["SADD", NAMES, key]),
            Op::SortGet => put(&["SORT", NAMES, "ALPHA", "GET", "*", "GET", "#"]),
            Op::SortStore => put(&["SORT", NAMES, "ALPHA", "GET", "*", "STORE", SORTED]),
            Op::Migrate(outcome, keys) => {
                put(&["MIGRATE", outcome.host(), "1", "", "0", "0"]);
                if *outcome == Outcome::Copied {
                    put(&["COPY"]);
                }
                put(&["KEYS"]);
                put(keys);
            }
            Op::Transaction(ops) => {
                put(&["MULTI"]);
                ops.iter().for_each(|op| put(&[&format!("({})", op.arguments().join(" "))]));
            }
            Op::Script(ops) => put(&["EVAL", &format!("return {{{}}}", calls(ops)), "0"]),
            Op::SlowScript(key, ops) => {
                let (first, others) = (calls(&ops[..1]), calls(&ops[1..]));
                // The loop is long enough to wake parked cores.
                let text = format!("local first = {first} for _ = 1, 9e5 do end return {{first, {others}}}");
                put(&["EVAL", &text, "1", key]);
            }
            Op::Named(style, ops) => return named_script(*style, ops),
            Op::RPush(key, value) => put(&["RPUSH", key, value]),
            Op::LPop(key) => put(&["LPOP", key]),
            Op::LLen(key) => put(&["LLEN", key]),
            Op::BlPop(keys, ms) => {
                put(&["BLPOP"]);
                put(keys);
                put(&[&seconds(*ms)]);
            }
            Op::BlMove(from, to, ms) => put(&["BLMOVE", from, to, "LEFT", "RIGHT", &seconds(*ms)]),
        }
        arguments
    }
}

/// Returns commands as calls in Lua, with commas between them.
fn calls(ops: &[Op]) -> String {
    let call = |op: &Op| format!("redis.pcall('{}')", op.arguments().join("','"));
    ops.iter().map(call).collect::<Vec<_>>().join(", ")
}

/// Returns the EVAL of a script that gets the keys and values of these commands as arguments.
fn named_script(style: Style, ops: &[Op]) -> Vec<String> {
    let (mut calls, mut keys, mut values) = (Vec::new(), Vec::new(), Vec::new());
    for (number, op) in ops.iter().enumerate() {
        let names_keys = style != Style::Reaching || number + 1 < ops.len();
        let arguments = op.arguments();
        let mut call = format!("redis.pcall('{}'", arguments[0]);
        for argument in &arguments[1..] {
            // Values are numbers.
            let is_key = names_keys && argument.starts_with(char::is_alphabetic);
            let (table, list) = if is_key { ("KEYS", &mut keys) } else { ("ARGV", &mut values) };
            list.push(argument.clone());
            call += &format!(", {table}[{}]", list.len());
        }
        calls.push(call + ")");
    }
    let behind = match style {
        Style::Confined | Style::Reaching => "",
        Style::Short => "for _ = 1, 2 do end",
        Style::Long => "for _ = 1, 4e5 do end",
    };
    let text = format!("local replies = {{{}}} {behind} return replies", calls.join(", "));
    [vec!["EVAL".into(), text, keys.len().to_string()], keys, values].concat()
}

fn seconds(ms: u64) -> String {
    format!("{}.{:03}", ms / 1000, ms % 1000)
}

/// The keys of the node, and those that have left it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    /// Two databases.
    pub databases: [BTreeMap<String, String>; 2],
    /// How many times a key with this value has arrived at another server.
    pub away: BTreeMap<(String, String), usize>,
}

impl State {
    /// Returns commands that create all keys of a database.
    pub fn rebuilding(&self, db: usize) -> impl Iterator<Item = Vec<String>> + '_ {
        self.databases[db].iter().map(|(key, value)| match key.as_str() {
            NAMES => ["SADD", key].into_iter().chain(value.split(',')).map(String::from).collect(),
            // Strings are numbers, and the elements of queues begin with a letter.
            _ if key == SORTED || value.starts_with('e') => {
                ["RPUSH", key].into_iter().chain(value.split(',')).map(String::from).collect()
            }
            _ => ["SET", key, value].map(String::from).into(),
        })
    }

    /// Executes a command of a client that has selected `db`, and returns the expected answer.
    pub fn apply(&mut self, db: &mut u8, op: &Op) -> Answer {
        if let Op::Transaction(ops) = op {
            return Answer::Array(ops.iter().map(|op| self.apply(db, op)).collect());
        }
        if let Op::Script(ops) | Op::SlowScript(_, ops) | Op::Named(_, ops) = op {
            // What a script selects holds for the script only.
            let mut db = *db;
            return Answer::Array(ops.iter().map(|op| self.apply(&mut db, op)).collect());
        }
        let keys = &mut self.databases[usize::from(*db)];
        let ok = || Answer::Status("OK".into());
        let bulk = |value: Option<&String>| Answer::Bulk(value.cloned());
        match op {
            Op::Get(key) => bulk(keys.get(*key)),
            Op::Set(key, value) => {
                keys.insert(key.to_string(), value.clone());
                ok()
            }
            Op::GetSet(key, value) => Answer::Bulk(keys.insert(key.to_string(), value.clone())),
            Op::Incr(key) => match keys.get(*key).map_or(Some(0), |value| integer(value)) {
                Some(n) => {
                    keys.insert(key.to_string(), (n + 1).to_string());
                    Answer::Integer(n + 1)
                }
                None => Answer::Error("ERR value is not an integer or out of range".into()),
            },
            Op::Append(key, value) => {
                let whole = keys.entry(key.to_string()).or_default();
                whole.push_str(value);
                Answer::Integer(whole.len() as i64)
            }
            Op::MSet(pairs) => {
                keys.extend(pairs.iter().map(|(key, value)| (key.to_string(), value.clone())));
                ok()
            }
            Op::MSetNx(pairs) if pairs.iter().any(|(key, _)| keys.contains_key(*key)) => Answer::Integer(0),
            Op::MSetNx(pairs) => {
                keys.extend(pairs.iter().map(|(key, value)| (key.to_string(), value.clone())));
                Answer::Integer(1)
            }
            Op::MGet(wanted) => Answer::Array(wanted.iter().map(|key| bulk(keys.get(*key))).collect()),
            Op::Del(gone) => {
                Answer::Integer(gone.iter().filter(|key| keys.remove(**key).is_some()).count() as i64)
            }
            Op::Exists(wanted) => {
                Answer::Integer(wanted.iter().filter(|key| keys.contains_key(**key)).count() as i64)
            }
            Op::Rename(from, to) => match keys.remove(*from) {
                Some(value) => {
                    keys.insert(to.to_string(), value);
                    ok()
                }
                None => Answer::Error("ERR no such key".into()),
            },
            Op::RenameNx(from, _) if !keys.contains_key(*from) => Answer::Error("ERR no such key".into()),
            Op::RenameNx(_, to) if keys.contains_key(*to) => Answer::Integer(0),
            Op::RenameNx(from, to) => {
                let value = keys.remove(*from).expect("just seen");
                keys.insert(to.to_string(), value);
                Answer::Integer(1)
            }
            Op::Copy(from, to) => match (keys.get(*from).cloned(), keys.contains_key(*to)) {
                (Some(value), false) => {
                    keys.insert(to.to_string(), value);
                    Answer::Integer(1)
                }
                _ => Answer::Integer(0),
            },
            Op::Ping => Answer::Status("PONG".into()),
            // The model has no subscribers.
            Op::Publish(..) => Answer::Integer(0),
            Op::Keys => Answer::Array(keys.keys().map(|key| Answer::Bulk(Some(key.clone()))).collect()),
            Op::FlushAll => {
                self.databases = Default::default();
                ok()
            }
            Op::FlushDb => {
                keys.clear();
                ok()
            }
            Op::SwapDb => {
                self.databases.swap(0, 1);
                ok()
            }
            Op::Select(to) => {
                *db = *to;
                ok()
            }
            Op::AddName(name) => {
                let before = keys.get(NAMES).into_iter().flat_map(|names| names.split(','));
                let names = sorted(before.chain([*name]));
                let is_new = keys.insert(NAMES.into(), names.clone()) != Some(names);
                Answer::Integer(is_new.into())
            }
            Op::SortGet => {
                let names = keys.get(NAMES).into_iter().flat_map(|names| names.split(','));
                let pair = |name: &str| [bulk(keys.get(name)), Answer::Bulk(Some(name.into()))];
                Answer::Array(names.flat_map(pair).collect())
            }
            Op::SortStore => {
                let names = keys.get(NAMES).into_iter().flat_map(|names| names.split(','));
                let values: Vec<String> =
                    names.map(|name| keys.get(name).cloned().unwrap_or_default()).collect();
                match values.is_empty() {
                    true => keys.remove(SORTED),
                    false => keys.insert(SORTED.into(), values.join(",")),
                };
                Answer::Integer(values.len() as i64)
            }
            Op::Migrate(outcome, wanted) => {
                let there: Vec<&Key> = wanted.iter().filter(|key| keys.contains_key(**key)).collect();
                let takes = match outcome {
                    _ if there.is_empty() => return Answer::Status("NOKEY".into()),
                    Outcome::Arrive | Outcome::Copied => there.len(),
                    Outcome::Refused => 1,
                    Outcome::Lost => 0,
                };
                for key in &there[..takes] {
                    let value = keys[**key].clone();
                    if *outcome != Outcome::Copied {
                        keys.remove(**key);
                    }
                    *self.away.entry((key.to_string(), value)).or_default() += 1;
                }
                match outcome {
                    Outcome::Lost => {
                        Answer::Error("IOERR error or timeout reading to target instance".into())
                    }
                    _ if takes < there.len() => {
                        Answer::Error("ERR Target instance replied with error: BUSYKEY".into())
                    }
                    _ => ok(),
                }
            }
            Op::Transaction(_) | Op::Script(_) | Op::SlowScript(..) | Op::Named(..) => {
                unreachable!("its commands were applied")
            }
            Op::RPush(..) | Op::LPop(_) | Op::LLen(_) | Op::BlPop(..) | Op::BlMove(..) => {
                unreachable!("queues are not replayed")
            }
        }
    }
}

/// Reads a number as Redis does: with a zero in front, as APPEND can make it, a text is none.
fn integer(text: &str) -> Option<i64> {
    text.parse().ok().filter(|number: &i64| number.to_string() == text)
}
