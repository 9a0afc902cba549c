//! COMMAND DOCS: summaries, versions and arguments of commands, for people.
//!
//! Nothing here is needed to run commands; what they need is in the table's rows (`table.rs`). The files below
//! have one entry for each command, by published group. Arguments form a tree:
//!
//! ```text
//!     SET key value [NX | XX] [EX seconds | ...]
//!     key("key", 0), string("value"), one_of("condition", &[token("nx", "NX"), ...]).optional(), ...
//! ```
//!
//! 1. Names, types, tokens and versions of arguments are those of Redis 7.2.4, so that clients which build
//!    their help from them show the same; a test compares them with `tests/documented.json`. Newer commands and
//!    options are described as by the server that has them, and CLIENT MAINT_NOTIFICATIONS as clients send it. BIGKEYS,
//!    BROWSE, CLUSTER SYNC, RELAY and STATSHISTORY are our own.
//! 2. Summaries and complexities are our own texts.

mod array;
mod bitmap;
mod cluster;
mod connection;
mod generic;
mod geo;
mod hash;
mod hyperloglog;
mod json;
mod list;
mod pubsub;
mod scripting;
mod search;
mod server;
mod set;
mod sketch;
mod sorted_set;
mod stream;
mod string;
mod time_series;
mod transactions;
mod vector_set;

use resp::Reply;

/// The published groups of commands, and their descriptions.
const GROUPS: &[(&str, &[Doc])] = &[
    ("array", array::DOCS),
    ("bf", sketch::BLOOM),
    ("bitmap", bitmap::DOCS),
    ("cf", sketch::CUCKOO),
    ("cluster", cluster::DOCS),
    ("cms", sketch::COUNT_MIN),
    ("connection", connection::DOCS),
    ("generic", generic::DOCS),
    ("geo", geo::DOCS),
    ("hash", hash::DOCS),
    ("hyperloglog", hyperloglog::DOCS),
    ("json", json::DOCS),
    ("list", list::DOCS),
    ("pubsub", pubsub::DOCS),
    ("scripting", scripting::DOCS),
    ("search", search::DOCS),
    ("server", server::DOCS),
    ("set", set::DOCS),
    ("sorted-set", sorted_set::DOCS),
    ("stream", stream::DOCS),
    ("string", string::DOCS),
    ("tdigest", sketch::T_DIGEST),
    ("timeseries", time_series::DOCS),
    ("topk", sketch::TOP_K),
    ("transactions", transactions::DOCS),
    ("vector_set", vector_set::DOCS),
];

/// The description of a command.
#[derive(Clone, Copy)]
pub struct Doc {
    name: &'static str,
    since: &'static str,
    complexity: &'static str,
    summary: &'static str,
    arguments: &'static [Argument],
    deprecated: Option<Deprecated>,
    /// Whether the command is for operators and tests only.
    system: bool,
}

/// Since which version a command is deprecated, and what to use instead.
#[derive(Clone, Copy)]
struct Deprecated {
    since: &'static str,
    instead: &'static str,
}

const fn doc(
    name: &'static str,
    since: &'static str,
    complexity: &'static str,
    summary: &'static str,
) -> Doc {
    Doc { name, since, complexity, summary, arguments: &[], deprecated: None, system: false }
}

impl Doc {
    const fn args(self, arguments: &'static [Argument]) -> Doc {
        Doc { arguments, ..self }
    }

    const fn deprecated(self, since: &'static str, instead: &'static str) -> Doc {
        Doc { deprecated: Some(Deprecated { since, instead }), ..self }
    }

    const fn system(self) -> Doc {
        Doc { system: true, ..self }
    }
}

/// The type of an argument.
#[derive(Clone, Copy)]
enum Kind {
    String,
    Integer,
    Double,
    /// A key. The number is that of its key specification.
    Key(u8),
    Pattern,
    /// A pattern of keys. The number is that of its key specification.
    KeyPattern(u8),
    UnixTime,
    /// A token without a value.
    Token,
    /// One of these arguments.
    OneOf(&'static [Argument]),
    /// All of these arguments, in order.
    Block(&'static [Argument]),
}

/// An argument of a command.
#[derive(Clone, Copy)]
pub struct Argument {
    name: &'static str,
    kind: Kind,
    token: Option<&'static str>,
    shown_as: Option<&'static str>,
    since: Option<&'static str>,
    deprecated: Option<&'static str>,
    optional: bool,
    multiple: bool,
    /// Whether the token is repeated together with the argument.
    multiple_token: bool,
}

const fn argument(name: &'static str, kind: Kind) -> Argument {
    Argument {
        name,
        kind,
        token: None,
        shown_as: None,
        since: None,
        deprecated: None,
        optional: false,
        multiple: false,
        multiple_token: false,
    }
}

const fn string(name: &'static str) -> Argument {
    argument(name, Kind::String)
}

const fn integer(name: &'static str) -> Argument {
    argument(name, Kind::Integer)
}

const fn double(name: &'static str) -> Argument {
    argument(name, Kind::Double)
}

const fn key(name: &'static str, specification: u8) -> Argument {
    argument(name, Kind::Key(specification))
}

const fn pattern(name: &'static str) -> Argument {
    argument(name, Kind::Pattern)
}

const fn key_pattern(name: &'static str, specification: u8) -> Argument {
    argument(name, Kind::KeyPattern(specification))
}

const fn unix_time(name: &'static str) -> Argument {
    argument(name, Kind::UnixTime)
}

const fn token(name: &'static str, token: &'static str) -> Argument {
    argument(name, Kind::Token).token(token)
}

const fn one_of(name: &'static str, arguments: &'static [Argument]) -> Argument {
    argument(name, Kind::OneOf(arguments))
}

const fn block(name: &'static str, arguments: &'static [Argument]) -> Argument {
    argument(name, Kind::Block(arguments))
}

impl Argument {
    const fn token(self, token: &'static str) -> Argument {
        Argument { token: Some(token), ..self }
    }

    const fn shown_as(self, text: &'static str) -> Argument {
        Argument { shown_as: Some(text), ..self }
    }

    const fn since(self, version: &'static str) -> Argument {
        Argument { since: Some(version), ..self }
    }

    const fn deprecated(self, version: &'static str) -> Argument {
        Argument { deprecated: Some(version), ..self }
    }

    const fn optional(self) -> Argument {
        Argument { optional: true, ..self }
    }

    const fn multiple(self) -> Argument {
        Argument { multiple: true, ..self }
    }

    const fn multiple_token(self) -> Argument {
        Argument { multiple_token: true, ..self }
    }

    fn kind_name(&self) -> &'static str {
        match self.kind {
            Kind::String => "string",
            Kind::Integer => "integer",
            Kind::Double => "double",
            Kind::Key(_) => "key",
            Kind::Pattern | Kind::KeyPattern(_) => "pattern",
            Kind::UnixTime => "unix-time",
            Kind::Token => "pure-token",
            Kind::OneOf(_) => "oneof",
            Kind::Block(_) => "block",
        }
    }

    fn flags(&self) -> Vec<&'static str> {
        let all = [
            (self.optional, "optional"),
            (self.multiple, "multiple"),
            (self.multiple_token, "multiple_token"),
        ];
        all.into_iter().filter(|(set, _)| *set).map(|(_, flag)| flag).collect()
    }
}

/// Returns the group and the description of a command (`container|sub` for a subcommand), or `None`.
pub fn find(name: &str) -> Option<(&'static str, &'static Doc)> {
    let in_group = |&(group, docs): &(&'static str, &'static [Doc])| {
        docs.iter().find(|doc| doc.name == name).map(|doc| (group, doc))
    };
    GROUPS.iter().find_map(in_group)
}

/// Returns the published group of a command, and the major and minor version that has brought it.
pub fn origin(name: &str) -> Option<(&'static str, (u32, u32))> {
    let (group, doc) = find(name)?;
    let mut numbers = doc.since.split('.').map(|number| number.parse().ok());
    Some((group, (numbers.next()??, numbers.next()??)))
}

/// Writes the description of a command as COMMAND DOCS shows it, with those of its subcommands.
pub fn write(reply: &mut Reply, name: &str, subcommands: &[&str]) {
    // A command without a description gets an empty one here, but a test fails for it.
    let Some((group, doc)) = find(name) else { return reply.map(0) };
    let pairs = 4
        + usize::from(doc.system || doc.deprecated.is_some())
        + if doc.deprecated.is_some() { 2 } else { 0 }
        + usize::from(!doc.arguments.is_empty())
        + usize::from(!subcommands.is_empty());
    reply.map(pairs);
    pair(reply, "summary", doc.summary);
    pair(reply, "since", doc.since);
    pair(reply, "group", group);
    pair(reply, "complexity", doc.complexity);
    if doc.system || doc.deprecated.is_some() {
        reply.bulk(b"doc_flags");
        let flags = [(doc.deprecated.is_some(), "deprecated"), (doc.system, "syscmd")];
        write_flags(
            reply,
            &flags.into_iter().filter(|(set, _)| *set).map(|(_, flag)| flag).collect::<Vec<_>>(),
        );
    }
    if let Some(Deprecated { since, instead }) = doc.deprecated {
        pair(reply, "deprecated_since", since);
        pair(reply, "replaced_by", instead);
    }
    if !doc.arguments.is_empty() {
        reply.bulk(b"arguments");
        write_arguments(reply, doc.arguments);
    }
    if !subcommands.is_empty() {
        reply.bulk(b"subcommands");
        reply.map(subcommands.len());
        for sub in subcommands {
            reply.bulk(sub.as_bytes());
            write(reply, sub, &[]);
        }
    }
}

fn write_arguments(reply: &mut Reply, arguments: &[Argument]) {
    reply.array(arguments.len());
    for argument in arguments {
        write_argument(reply, argument);
    }
}

fn write_argument(reply: &mut Reply, argument: &Argument) {
    let flags = argument.flags();
    let pairs = reply.begin_map();
    let mut count = 3;
    pair(reply, "name", argument.name);
    pair(reply, "type", argument.kind_name());
    if !matches!(argument.kind, Kind::OneOf(_) | Kind::Block(_)) {
        pair(reply, "display_text", argument.shown_as.unwrap_or(argument.name));
    }
    if let Kind::Key(specification) | Kind::KeyPattern(specification) = argument.kind {
        reply.bulk(b"key_spec_index");
        reply.integer(specification.into());
        count += 1;
    }
    let texts =
        [("token", argument.token), ("since", argument.since), ("deprecated_since", argument.deprecated)];
    for (name, text) in texts {
        if let Some(text) = text {
            pair(reply, name, text);
            count += 1;
        }
    }
    if !flags.is_empty() {
        reply.bulk(b"flags");
        write_flags(reply, &flags);
        count += 1;
    }
    if let Kind::OneOf(parts) | Kind::Block(parts) = argument.kind {
        reply.bulk(b"arguments");
        write_arguments(reply, parts);
    }
    reply.end_map(pairs, count);
}

fn pair(reply: &mut Reply, name: &str, value: &str) {
    reply.bulk(name.as_bytes());
    reply.bulk(value.as_bytes());
}

/// Writes a set of flags, which Redis sends as simple strings.
pub(crate) fn write_flags(reply: &mut Reply, flags: &[&str]) {
    reply.set(flags.len());
    for flag in flags {
        reply.simple(flag);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::framework::Table;
    use serde_json::{Map, Value, json};

    /// Returns facts of Redis 7.2.4 about the commands that are built.
    fn facts() -> Map<String, Value> {
        let text = include_str!("../../tests/documented.json");
        serde_json::from_str(text).expect("a map of commands")
    }

    /// Returns an argument in the format of the facts.
    fn as_json(argument: &Argument) -> Value {
        let mut map = Map::new();
        map.insert("name".to_string(), json!(argument.name));
        map.insert("type".to_string(), json!(argument.kind_name()));
        let texts = [
            ("token", argument.token),
            ("display", argument.shown_as),
            ("since", argument.since),
            ("deprecated_since", argument.deprecated),
        ];
        for (name, text) in texts {
            map.extend(text.map(|text| (name.to_string(), json!(text))));
        }
        for flag in argument.flags() {
            map.insert(flag.to_string(), json!(true));
        }
        match argument.kind {
            Kind::Key(specification) | Kind::KeyPattern(specification) => {
                map.insert("key_spec_index".to_string(), json!(specification));
            }
            Kind::OneOf(parts) | Kind::Block(parts) => {
                map.insert("arguments".to_string(), parts.iter().map(as_json).collect());
            }
            _ => {}
        }
        Value::Object(map)
    }

    #[test]
    fn every_command_is_described_and_nothing_else() {
        let mut described: Vec<&str> =
            GROUPS.iter().flat_map(|(_, docs)| docs.iter()).map(|doc| doc.name).collect();
        let mut built: Vec<&str> = Table::standard().rows().map(|row| row.name).collect();
        described.sort_unstable();
        built.sort_unstable();
        assert_eq!(described, built);
    }

    #[test]
    fn arguments_arities_and_versions_are_those_of_redis() {
        let facts = facts();
        let modules = config::modules::BUILT_IN.iter().flat_map(|module| module.prefixes);
        // The facts have no commands of modules.
        for row in
            Table::standard().rows().filter(|row| !modules.clone().any(|prefix| row.name.starts_with(prefix)))
        {
            let name = row.name;
            let fact = facts.get(name).unwrap_or_else(|| panic!("{name} is not in the facts"));
            let (group, doc) = find(name).expect("described");
            assert_eq!(fact["arity"], json!(row.arity), "{name}");
            assert_eq!(fact["group"], json!(group), "{name}");
            assert_eq!(fact["since"], json!(doc.since), "{name}");
            let arguments: Value = doc.arguments.iter().map(as_json).collect();
            assert_eq!(fact["arguments"], arguments, "{name}");
            let deprecated = doc.deprecated.map(|deprecated| deprecated.since);
            assert_eq!(fact.get("deprecated_since"), deprecated.map(|since| json!(since)).as_ref(), "{name}");
            let instead = doc.deprecated.map(|deprecated| deprecated.instead);
            assert_eq!(fact.get("replaced_by"), instead.map(|instead| json!(instead)).as_ref(), "{name}");
        }
    }

    #[test]
    fn keys_in_the_arguments_have_their_specification() {
        fn keys(arguments: &[Argument], found: &mut Vec<u8>) {
            for argument in arguments {
                match argument.kind {
                    Kind::Key(specification) | Kind::KeyPattern(specification) => found.push(specification),
                    Kind::OneOf(parts) | Kind::Block(parts) => keys(parts, found),
                    _ => {}
                }
            }
        }
        for row in Table::standard().rows() {
            let mut found = Vec::new();
            keys(find(row.name).expect("described").1.arguments, &mut found);
            found.dedup();
            // Shard channels have specifications, so that clients find their slots, and are no keys.
            let is_key =
                |at: &u8| !row.keys[usize::from(*at)].flags.has(crate::framework::table::KeyFlags::NOT_KEY);
            let all: Vec<u8> = (0..row.keys.len() as u8).filter(is_key).collect();
            assert_eq!(found, all, "{}", row.name);
        }
    }
}
