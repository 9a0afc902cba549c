//! The commands that answer with a fact about each match: its type, its length, its names, its memory.

use super::{Outcome, document, integer, is_for_valkey, last_path, parse_path};
use crate::framework::Exec;
use crate::spec::help;
use json::{Budget, Fragment, Json, Path};
use resp::{Args, Reply};
use state::error::CommandError;

/// What an old path answers if there is nothing to tell about.
#[derive(Clone, Copy, PartialEq)]
enum Missing {
    /// Null without a key or without a match.
    Null,
    /// The same, and for Valkey's `$` an empty array in place of the null for a value of another type.
    NullOrEmpty,
    /// Null without a key, and an error without a match.
    NullForKey,
    /// An error.
    Error,
}

/// The type for which a command has an answer.
struct Expected(&'static str, fn(Json<'_>) -> bool);

const ARRAY: Expected = Expected("array", |value| value.is_array());
const OBJECT: Expected = Expected("object", |value| value.is_object());
const STRING: Expected = Expected("string", |value| value.type_of() == json::Type::String);

/// Lets `tell` write the reply for each match that has the expected type.
fn inspect(
    cx: &mut Exec,
    (args, name): (Args, &[u8]),
    (Expected(type_name, has_type), missing): (Expected, Missing),
    reply: &mut Reply,
    tell: impl Fn(Json<'_>, &mut Budget, &mut Reply) -> Outcome,
) -> Outcome {
    let (path, key, budget) = (parse_path(cx, name)?, cx.key(args, 1), &mut Budget::limited());
    let for_valkey = is_for_valkey(cx);
    let Some(root) = document(cx, &key)? else {
        if !path.is_legacy() && !for_valkey || missing == Missing::Error {
            return Err(CommandError::no_document());
        }
        reply.null();
        return Ok(());
    };
    budget.allow(root.text_len());
    let found = path.select(root, budget)?;
    if path.is_legacy() {
        // Valkey passes over values of other types.
        match found.iter().find(|value| for_valkey && has_type(**value)).or(found.first()) {
            Some(&value) if has_type(value) => tell(value, budget, reply)?,
            Some(value) => return Err(CommandError::wrong_json_type(type_name, value.type_of())),
            None if matches!(missing, Missing::Null | Missing::NullOrEmpty) => reply.null(),
            None => return Err(CommandError::no_such_path(name)),
        }
        return Ok(());
    }
    reply.array(found.len());
    for value in found {
        budget.read(value.scanned_bytes())?;
        if has_type(value) {
            tell(value, budget, reply)?;
        } else if missing == Missing::NullOrEmpty {
            reply.array(0);
        } else {
            reply.null();
        }
    }
    Ok(())
}

fn write_count(container: Json<'_>, _: &mut Budget, reply: &mut Reply) -> Outcome {
    reply.integer(container.count() as i64);
    Ok(())
}

/// `JSON.ARRLEN key [path]`
pub(super) fn arrlen(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    inspect(cx, (args, last_path(args, 2)?), (ARRAY, Missing::NullForKey), reply, write_count)
}

/// `JSON.OBJLEN key [path]`
pub(super) fn objlen(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let missing = if is_for_valkey(cx) { Missing::NullForKey } else { Missing::Null };
    inspect(cx, (args, last_path(args, 2)?), (OBJECT, missing), reply, write_count)
}

/// `JSON.STRLEN key [path]`: the length in bytes.
pub(super) fn strlen(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    inspect(cx, (args, last_path(args, 2)?), (STRING, Missing::NullForKey), reply, |string, budget, reply| {
        budget.read(string.text_len())?;
        reply.integer(string.string_len().expect("by its type") as i64);
        Ok(())
    })
}

/// `JSON.OBJKEYS key [path]`
pub(super) fn objkeys(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let missing = if is_for_valkey(cx) { Missing::NullOrEmpty } else { Missing::Null };
    inspect(cx, (args, last_path(args, 2)?), (OBJECT, missing), reply, |object, budget, reply| {
        reply.array(object.count());
        for member in object.children() {
            budget.read(member.name.len())?;
            budget.reply(member.name.len())?;
            reply.bulk(&json::unescape(member.name));
        }
        Ok(())
    })
}

/// `JSON.ARRINDEX key path value [start [stop]]`
pub(super) fn arrindex(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    if args.len() > 6 {
        return Err(CommandError::Syntax);
    }
    let wanted = Fragment::parse(args.get(3))?;
    let bound = |at| args.try_get(at).map_or(Ok(0), integer);
    let (range, for_valkey) = ((bound(4)?, bound(5)?), is_for_valkey(cx));
    inspect(cx, (args, args.get(2)), (ARRAY, Missing::Error), reply, |array, budget, reply| {
        // Valkey does not count from the end, except that a stop of -1 includes the last element.
        let index = match range {
            _ if !for_valkey => json::position(array, wanted.json(), range, budget)?,
            (start, stop) if stop < -1 || start >= array.count() as i64 => None,
            (start, stop) => json::position(array, wanted.json(), (start.max(0), stop.max(0)), budget)?,
        };
        reply.integer(index.map_or(-1, |index| index as i64));
        Ok(())
    })
}

/// `JSON.TYPE key [path]`. For Redis, RESP3 has one more array around the reply.
pub(super) fn type_of(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (path, key) = (parse_path(cx, last_path(args, 2)?)?, cx.key(args, 1));
    let is_wrapped = reply.is_resp3() && !is_for_valkey(cx);
    let found = document(cx, &key)?.map(|root| select(&path, root)).transpose()?;
    if is_wrapped {
        reply.array(1);
    }
    let write = |value: &Json<'_>, reply: &mut Reply| reply.bulk(value.type_of().name().as_bytes());
    match found.as_deref() {
        Some(found) if !path.is_legacy() => {
            reply.array(found.len());
            found.iter().for_each(|value| write(value, reply));
        }
        Some([first, ..]) => write(first, reply),
        _ => reply.null(),
    }
    Ok(())
}

/// `JSON.DEBUG MEMORY key [path]`
pub(super) fn debug_memory(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let null_without_key = is_for_valkey(cx);
    measure(cx, args, null_without_key, reply, |value, _| Ok(value.memory()))
}

/// `JSON.DEBUG FIELDS key [path]`: the members and elements at all levels, or 1 for a scalar.
pub(super) fn debug_fields(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    measure(cx, args, true, reply, |value, budget| match value.is_array() || value.is_object() {
        true => Ok(extent(value, budget)?.0),
        false => Ok(1),
    })
}

/// JSON.DEBUG DEPTH key
pub(super) fn debug_depth(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    measure(cx, args, true, reply, |value, budget| Ok(extent(value, budget)?.1))
}

/// Returns how many values lie within a value, and in how many levels. The limit of nesting bounds the recursion.
fn extent(value: Json<'_>, budget: &mut Budget) -> Result<(usize, usize), json::Error> {
    budget.read(value.scanned_bytes())?;
    if !value.is_array() && !value.is_object() {
        return Ok((0, 0));
    }
    value.children().try_fold((0, 0), |(count, levels), child| {
        extent(child.value, budget).map(|within| (count + 1 + within.0, levels.max(1 + within.1)))
    })
}

/// Answers a subcommand of JSON.DEBUG with a number for each match.
fn measure(
    cx: &mut Exec,
    args: Args,
    null_without_key: bool,
    reply: &mut Reply,
    number: fn(Json<'_>, &mut Budget) -> Result<usize, json::Error>,
) -> Outcome {
    let (name, key, budget) = (last_path(args, 3)?, cx.key(args, 2), &mut Budget::limited());
    let path = parse_path(cx, name)?;
    let root = document(cx, &key)?;
    budget.allow(root.map_or(0, |root| root.text_len()));
    let found = root.map(|root| path.select(root, budget)).transpose()?;
    match (found.as_deref(), path.is_legacy()) {
        (None, _) if null_without_key => reply.null(),
        (None, true) => reply.integer(0),
        (Some([]), true) => return Err(CommandError::no_such_path(name)),
        (Some([first, ..]), true) => reply.integer(number(*first, budget)? as i64),
        (found, false) => {
            let found = found.unwrap_or_default();
            reply.array(found.len());
            found.iter().try_for_each(|value| number(*value, budget).map(|it| reply.integer(it as i64)))?;
        }
    }
    Ok(())
}

fn select<'a>(
    path: &Path<'_>,
    root: Json<'a>,
) -> Result<impl std::ops::Deref<Target = [Json<'a>]> + use<'a>, json::Error> {
    let mut budget = Budget::limited();
    budget.allow(root.text_len());
    path.select(root, &mut budget)
}

/// JSON.DEBUG HELP
pub(super) fn debug_help(_: &mut Exec, _: Args, reply: &mut Reply) -> Outcome {
    help::write(
        reply,
        "JSON.DEBUG",
        &[
            "DEPTH <key>",
            "    Return how deep the values of the document are nested.",
            "FIELDS <key> [<path>]",
            "    Return how many values lie within those at <path>.",
            "MEMORY <key> [<path>]",
            "    Return the bytes that the values at <path> take.",
        ],
    );
    Ok(())
}
