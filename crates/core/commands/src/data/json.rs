//! The commands on JSON documents. The crate `json` has the documents, the paths and what each write does; these files read the
//! arguments, find the key, record what changed, and word the reply.
//!
//! This file has the table. `json/get.rs` has the commands that answer with values, `json/inspect.rs` those that answer with
//! facts about them, `json/set.rs` those that make or remove keys, and `json/change.rs` the other writes.
//! `json/portable.rs` has what replication from and to RedisJSON needs.
//!
//! 1. With a path that begins with `$`, a reply has an element for each match, which is null for a value of the wrong type.
//! 2. With an old path, a read answers for the first match, and a write for the last one that it has changed.
//! 3. No row has a cost: a path of a few bytes may need all the work that the limits allow.
//! 4. A node that announces Valkey gives its clients the replies and the effects of valkey-json. What it logs has one meaning everywhere.

mod change;
mod get;
mod inspect;
mod portable;
mod set;
#[cfg(test)]
mod tests;

use crate::framework::Exec;
use crate::framework::patch::Changes;
use crate::framework::table::{Categories, Command, Flags, Handler, KeySpec, Run, at, through};
use crate::framework::words::is;
use change::undo;
use config::Announcement;
use datatypes::extension::ExtensionRef;
use json::{Budget, Json, Origin, Path};
use keyspace::Key;
use replication::Product;
use resp::{Args, parse_integer};
use state::error::CommandError;
use state::flags::key_flags::{ACCESS, DELETE, RO, RW, UPDATE};

pub use portable::KEEPS_EMPTIED;

type Outcome = Result<(), CommandError>;

const JSON: Categories = Categories::JSON;
const GROWS: &[Flags] = &[Flags::WRITE, Flags::DENYOOM];
const WRITES: &[Flags] = &[Flags::WRITE];

const READ: &[KeySpec] = &[at(1, &[RO, ACCESS])];
/// Filters and replies tell what a document has, so a write also needs the right to read.
const CHANGED: &[KeySpec] = &[at(1, &[RW, ACCESS, UPDATE])];
const SHRUNK: &[KeySpec] = &[at(1, &[RW, ACCESS, DELETE])];

/// Makes the row of a write, from the function that reads its arguments.
macro_rules! writing {
    ($name:literal, $handler:expr, $request:path) => {
        Command::new($name, $handler)
            .keys(CHANGED)
            .acl(JSON)
            .changing(Changes::Extension(|value, call| undo(value, call, $request)))
    };
}

const fn reading(name: &'static str, handler: Handler) -> Command {
    Command::new(name, handler).arity(-2).keys(READ).flags(&[Flags::READONLY]).acl(JSON)
}

pub(crate) const TABLE: &[Command] = &[
    writing!("json.arrappend", change::arrappend, change::appending).arity(-4).flags(GROWS),
    reading("json.arrindex", inspect::arrindex).arity(-4),
    writing!("json.arrinsert", change::arrinsert, change::inserting).arity(-5).flags(GROWS),
    reading("json.arrlen", inspect::arrlen),
    writing!("json.arrpop", change::arrpop, change::popping).arity(-2).keys(SHRUNK).flags(WRITES),
    writing!("json.arrtrim", change::arrtrim, change::trimming).arity(5).keys(SHRUNK).flags(WRITES),
    writing!("json.clear", change::clear, change::clearing).arity(-2).keys(SHRUNK).flags(WRITES),
    Command::container("json.debug", DEBUG).acl(JSON),
    writing!("json.del", set::del, set::deleting).arity(-2).keys(SHRUNK).flags(WRITES),
    writing!("json.forget", set::del, set::deleting).arity(-2).keys(SHRUNK).flags(WRITES),
    reading("json.get", get::get),
    writing!("json.merge", set::merge, set::merging).arity(-4).flags(GROWS),
    reading("json.mget", get::mget).arity(-3).keys(&[through(1, -2, 1, &[RO, ACCESS])]),
    Command::new("json.mset", set::mset)
        .arity(-4)
        .keys(&[through(1, -1, 3, &[RW, ACCESS, UPDATE])])
        .flags(GROWS)
        .acl(JSON),
    writing!("json.numincrby", change::numincrby, change::adding).arity(4).flags(WRITES),
    writing!("json.nummultby", change::nummultby, change::multiplying).arity(4).flags(WRITES),
    writing!("json.numpowby", change::numpowby, change::raising).arity(4).flags(WRITES),
    reading("json.objkeys", inspect::objkeys),
    reading("json.objlen", inspect::objlen),
    reading("json.resp", get::resp),
    writing!("json.set", set::set, set::setting).arity(-4).flags(GROWS),
    writing!("json.strappend", change::strappend, change::appending_string).arity(-3).flags(GROWS),
    reading("json.strlen", inspect::strlen),
    writing!("json.toggle", change::toggle, change::toggling).arity(3).flags(WRITES),
    reading("json.type", inspect::type_of),
];

const DEBUG: &[Command] = &[
    reading("json.debug|depth", inspect::debug_depth).arity(3).keys(&[at(2, &[RO, ACCESS])]),
    reading("json.debug|fields", inspect::debug_fields).arity(-3).keys(&[at(2, &[RO, ACCESS])]),
    Command::running("json.debug|help", Run::Here(inspect::debug_help))
        .arity(2)
        .flags(&[Flags::LOADING, Flags::STALE])
        .acl(JSON),
    reading("json.debug|memory", inspect::debug_memory)
        .arity(-3)
        .keys(&[at(2, &[RO, ACCESS])])
        .tips(&["nondeterministic_output"]),
];

/// Reads the document of a key. Fails if the key has another type.
fn document<'a>(cx: &'a mut Exec<'_>, key: &Key<'_>) -> Result<Option<Json<'a>>, CommandError> {
    cx.keys
        .read::<ExtensionRef>(key)?
        .map(|value| json::view(value).ok_or(CommandError::WrongType))
        .transpose()
}

/// Returns the budget of a command. What a primary or the AOF sends was accepted before, maybe on a document of another form.
fn budget(is_copy: bool) -> Budget {
    if is_copy { Budget::unlimited() } else { Budget::limited() }
}

fn origin_of_clients(announced: Announcement) -> Origin {
    announced.valkey_version().map_or(Origin::Ringslot, |_| Origin::ValkeyClient)
}

/// Returns whether rule 4 holds for this command.
fn is_for_valkey(cx: &Exec<'_>) -> bool {
    origin(cx) == Origin::ValkeyClient
}

fn parse_path<'p>(cx: &Exec<'_>, text: &'p [u8]) -> Result<Path<'p>, json::Error> {
    Path::parse_from(text, origin(cx))
}

fn origin(cx: &Exec<'_>) -> Origin {
    match cx.session.stream.as_ref().map(|stream| stream.product) {
        None => origin_of_clients(cx.config.announce_server()),
        Some(Product::Ringslot) => Origin::Ringslot,
        Some(Product::RedisBefore8) => Origin::RedisStack,
        Some(Product::Redis) => Origin::Redis,
        Some(Product::Valkey) => Origin::Valkey,
    }
}

/// Returns the path that may be the last argument, or else the root in the old syntax.
fn last_path<'a>(args: Args<'a>, at: usize) -> Result<&'a [u8], CommandError> {
    if args.len() > at + 1 {
        return Err(CommandError::Syntax);
    }
    Ok(args.try_get(at).unwrap_or(b"."))
}

fn integer(arg: &[u8]) -> Result<i64, CommandError> {
    parse_integer(arg).ok_or(CommandError::NotInteger)
}
