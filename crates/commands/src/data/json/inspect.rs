//! The commands that answer with a fact about each match: its type, its length, its names, its memory.

use super::{document, integer, last_path, Outcome};
use crate::error::CommandError;
use crate::framework::Exec;
use crate::spec::help;
use json::{Budget, Fragment, Json, Path};
use resp::{Args, Reply};

/// What an old path answers if there is nothing to tell about.
#[derive(Clone, Copy, PartialEq)]
enum Missing {
    /// Null without a key or without a match.
    Null,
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
    let (path, key, budget) = (Path::parse(name)?, cx.key(args, 1), &mut Budget::limited());
    let Some(root) = document(cx, &key)? else {
        if !path.is_legacy() || missing == Missing::Error {
            return Err(CommandError::no_document());
        }
        reply.null();
        return Ok(());
    };
    budget.allow(root.text_len());
    let found = path.select(root, budget)?;
    if path.is_legacy() {
        match found.first() {
            Some(&value) if has_type(value) => tell(value, budget, reply)?,
            Some(value) => return Err(CommandError::wrong_json_type(type_name, value.type_of())),
            None if missing == Missing::Null => reply.null(),
            None => return Err(CommandError::no_such_path(name)),
        }
        return Ok(());
    }
    reply.array(found.len());
    for value in found {
        budget.read(value.scanned_bytes())?;
        if has_type(value) {
            tell(value, budget, reply)?;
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

/// JSON.ARRLEN key [path]
pub(super) fn arrlen(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    inspect(cx, (args, last_path(args, 2)?), (ARRAY, Missing::NullForKey), reply, write_count)
}

/// JSON.OBJLEN key [path]
pub(super) fn objlen(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    inspect(cx, (args, last_path(args, 2)?), (OBJECT, Missing::Null), reply, write_count)
}

/// JSON.STRLEN key [path]: the length in bytes.
pub(super) fn strlen(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    inspect(cx, (args, last_path(args, 2)?), (STRING, Missing::NullForKey), reply, |string, budget, reply| {
        budget.read(string.text_len())?;
        reply.integer(string.string_len().expect("by its type") as i64);
        Ok(())
    })
}

/// JSON.OBJKEYS key [path]
pub(super) fn objkeys(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    inspect(cx, (args, last_path(args, 2)?), (OBJECT, Missing::Null), reply, |object, budget, reply| {
        reply.array(object.count());
        for member in object.children() {
            budget.read(member.name.len())?;
            budget.reply(member.name.len())?;
            reply.bulk(&json::unescape(member.name));
        }
        Ok(())
    })
}

/// JSON.ARRINDEX key path value [start [stop]]
pub(super) fn arrindex(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    if args.len() > 6 {
        return Err(CommandError::Syntax);
    }
    let wanted = Fragment::parse(args.get(3))?;
    let bound = |at| args.try_get(at).map_or(Ok(0), integer);
    let range = (bound(4)?, bound(5)?);
    inspect(cx, (args, args.get(2)), (ARRAY, Missing::Error), reply, |array, budget, reply| {
        let index = json::position(array, wanted.json(), range, budget)?;
        reply.integer(index.map_or(-1, |index| index as i64));
        Ok(())
    })
}

/// JSON.TYPE key [path]. RESP3 has one more array around the reply.
pub(super) fn type_of(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (path, key) = (Path::parse(last_path(args, 2)?)?, cx.key(args, 1));
    let found = document(cx, &key)?.map(|root| select(&path, root)).transpose()?;
    if reply.is_resp3() {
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

/// JSON.DEBUG MEMORY key [path]
pub(super) fn debug_memory(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (name, key) = (last_path(args, 3)?, cx.key(args, 2));
    let path = Path::parse(name)?;
    let found = document(cx, &key)?.map(|root| select(&path, root)).transpose()?;
    match (found.as_deref(), path.is_legacy()) {
        (None, true) => reply.integer(0),
        (Some([]), true) => return Err(CommandError::no_such_path(name)),
        (Some([first, ..]), true) => reply.integer(first.memory() as i64),
        (found, false) => {
            let found = found.unwrap_or_default();
            reply.array(found.len());
            found.iter().for_each(|value| reply.integer(value.memory() as i64));
        }
    }
    Ok(())
}

fn select<'a>(
    path: &Path<'_>,
    root: Json<'a>,
) -> Result<impl std::ops::Deref<Target = [Json<'a>]>, json::Error> {
    let mut budget = Budget::limited();
    budget.allow(root.text_len());
    path.select(root, &mut budget)
}

/// JSON.DEBUG HELP
pub(super) fn debug_help(_: &mut Exec, _: Args, reply: &mut Reply) -> Outcome {
    help::write(
        reply,
        "JSON.DEBUG",
        &["MEMORY <key> [<path>]", "    Return the bytes that the values at <path> take."],
    );
    Ok(())
}
