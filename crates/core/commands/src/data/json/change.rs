//! The writes that change values of a document in place.
//!
//! Each command has a function that reads its arguments into a [`Request`]. The handler and the undo of scripts share it.

use super::get::write_number;
use super::portable::{KEEPS_EMPTIED, has_float_type, log_steps, whole};
use super::{Outcome, budget, integer, is_for_valkey, last_path, origin, origin_of_clients, parse_path};
use crate::framework::patch::Call;
use crate::framework::{Event, Exec};
use datatypes::extension::{Extension, Undo, Value};
use json::{Arithmetic, Fragment, Origin, Outcome as Done, Path, Plan, Write};
use keyspace::Key;
use resp::{Args, Reply};
use state::clients::StreamErrors;
use state::error::CommandError;

/// The text of a path, and the write.
pub(super) type Request<'a> = Result<(&'a [u8], Write), CommandError>;

/// Applies a write to the document of a key, notes the event, and logs the write. Returns nothing if there is no key.
pub(super) fn apply<'w>(
    cx: &mut Exec,
    (args, key): (Args<'_>, Key<'_>),
    (path, write): (&Path<'_>, &'w Write),
    event: Event,
) -> Result<Option<Plan<'w>>, CommandError> {
    let (origin, budget) = (origin(cx), &mut budget(cx.session.stream.is_some()));
    let mut document = cx.keys.edit::<Extension>(&key)?;
    if !document.was_there() {
        return Ok(None);
    }
    let root = json::view(document.as_ref()).ok_or(CommandError::WrongType)?;
    budget.allow(root.text_len());
    let plan = write.plan(root, path, origin, budget)?;
    if plan.edits.is_empty() {
        return Ok(Some(plan));
    }
    let is_portable =
        || plan.is_portable(write, path) && !(matches!(write, Write::Set(..)) && has_float_type(args));
    let needs_steps = cx.effects.wanted && !is_portable();
    let steps = needs_steps.then(|| plan.steps(write, path, root, args.iter().map(<[u8]>::len).sum()));
    if let Some(bytes) = plan.edits.multiplied_growth(root) {
        drop(document);
        cx.room_for(bytes)?;
        document = cx.keys.edit::<Extension>(&key)?;
    }
    plan.edits.apply(&mut document);
    let root = json::view(document.as_ref()).expect("a write keeps the type");
    // As in Redis 8, the key goes with the last member or element that JSON.DEL takes from the root.
    let is_emptied = matches!(write, Write::Delete) && root.text_len() == 2;
    let is_kept = |stream: &StreamErrors| {
        stream.product.keeps_emptied_documents() || args.get(0).starts_with(KEEPS_EMPTIED)
    };
    let is_gone =
        is_emptied && origin != Origin::ValkeyClient && !cx.session.stream.as_deref().is_some_and(is_kept);
    let steps = match steps {
        _ if is_gone => Vec::new(),
        _ if is_emptied => whole(root),
        Some(steps) => steps.unwrap_or_else(|| whole(root)),
        None => Vec::new(),
    };
    if is_gone {
        *document = Extension::Absent(Vec::new());
        cx.effects.log(&[b"JSON.DEL", key.bytes]);
    }
    drop(document);
    log_steps(cx, args, key.bytes, &steps);
    cx.shrunk(key, event, plan.changed as u64, is_gone);
    Ok(Some(plan))
}

/// Returns what undoes a write of a script, if that is one edit of a small part.
pub(super) fn undo(
    value: &dyn Value,
    call: &Call<'_>,
    request: fn(Args<'_>) -> Request<'_>,
) -> Option<Box<dyn Undo>> {
    let root = json::view_large(value)?;
    let (path, write) = request(call.args).ok()?;
    let origin = if call.is_copy { Origin::Ringslot } else { origin_of_clients(call.announced) };
    let path = Path::parse_from(path, origin).ok()?;
    if path.is_root() && matches!(write, Write::Set(..) | Write::Delete) {
        return None;
    }
    let budget = &mut budget(call.is_copy);
    budget.allow(root.text_len());
    let plan = write.plan(root, &path, origin, budget).ok()?;
    plan.edits.undo(value, root.text_len() / 4)
}

/// Runs a write that has an outcome for each match. `expected` names the type that it changes.
fn change(
    cx: &mut Exec,
    args: Args,
    request: Request<'_>,
    (event, expected): (Event, &str),
    reply: &mut Reply,
) -> Outcome {
    let (name, write) = request?;
    let (path, key) = (parse_path(cx, name)?, cx.key(args, 1));
    let all = apply(cx, (args, key), (&path, &write), event)?.ok_or_else(CommandError::no_document)?.outcomes;
    let (is_computed, for_valkey) = (matches!(write, Write::Compute(..)), is_for_valkey(cx));
    if path.is_legacy() {
        let mut fitting = all.iter().filter(|done| !matches!(done, Done::WrongType(_)));
        // For arrays and booleans, Valkey answers with the first value that it has changed.
        let chosen = match for_valkey && !is_computed && !matches!(write, Write::AppendString(_)) {
            true => fitting.clone().find(|done| **done != Done::Popped(None)).or(fitting.next()),
            false => fitting.next_back(),
        };
        let last = match chosen.or(all.first()) {
            None => return Err(CommandError::no_such_path(name)),
            Some(Done::WrongType(_)) if matches!(write, Write::Toggle) => {
                return Err(CommandError::not_a_bool(name));
            }
            Some(Done::WrongType(found)) => return Err(CommandError::wrong_json_type(expected, *found)),
            Some(last) => last,
        };
        match last {
            Done::Number(number) if for_valkey => {
                let mut text = Vec::new();
                number.print(&mut text);
                reply.bulk(&with_signed_exponents(&text));
            }
            Done::Number(_) if reply.is_resp3() => write_all(&all, reply),
            Done::Number(number) => reply.double(|text| number.print(text)),
            Done::Boolean(new) => reply.bulk(if *new { b"true" } else { b"false" }),
            _ => write_one(last, reply),
        }
    } else if is_computed && for_valkey {
        reply.bulk(&with_signed_exponents(&numbers_as_json(&all)));
    } else if is_computed && !reply.is_resp3() {
        reply.bulk(&numbers_as_json(&all));
    } else {
        write_all(&all, reply);
    }
    Ok(())
}

fn write_all(all: &[Done], reply: &mut Reply) {
    reply.array(all.len());
    all.iter().for_each(|done| write_one(done, reply));
}

fn write_one(done: &Done, reply: &mut Reply) {
    match done {
        Done::WrongType(_) | Done::Popped(None) => reply.null(),
        Done::Popped(Some(text)) => reply.bulk(text),
        Done::Length(len) => reply.integer(*len as i64),
        Done::Boolean(new) => reply.integer((*new).into()),
        Done::Number(number) => write_number(*number, reply),
    }
}

/// Returns numbers with `1e+20` for `1e20`, as Valkey writes them.
fn with_signed_exponents(numbers: &[u8]) -> Vec<u8> {
    String::from_utf8_lossy(numbers).replace('e', "e+").replace("+-", "-").into_bytes()
}

fn numbers_as_json(all: &[Done]) -> Vec<u8> {
    let mut text = Vec::with_capacity(32);
    text.push(b'[');
    for done in all {
        if text.len() > 1 {
            text.push(b',');
        }
        match done {
            Done::Number(number) => number.print(&mut text),
            _ => text.extend_from_slice(b"null"),
        }
    }
    text.push(b']');
    text
}

/// JSON.ARRAPPEND key path value [value ...]
pub(super) fn arrappend(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    change(cx, args, appending(args), (Event::JSON_ARRAPPEND, "array"), reply)
}

pub(super) fn appending(args: Args<'_>) -> Request<'_> {
    Ok((args.get(2), Write::Insert(None, Fragment::parse_all(args.from(3).iter())?)))
}

/// JSON.ARRINSERT key path index value [value ...]
pub(super) fn arrinsert(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    change(cx, args, inserting(args), (Event::JSON_ARRINSERT, "array"), reply)
}

pub(super) fn inserting(args: Args<'_>) -> Request<'_> {
    Ok((args.get(2), Write::Insert(Some(integer(args.get(3))?), Fragment::parse_all(args.from(4).iter())?)))
}

/// `JSON.ARRPOP key [path [index]]`
pub(super) fn arrpop(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    change(cx, args, popping(args), (Event::JSON_ARRPOP, "array"), reply)
}

pub(super) fn popping(args: Args<'_>) -> Request<'_> {
    if args.len() > 4 {
        return Err(CommandError::Syntax);
    }
    Ok((args.try_get(2).unwrap_or(b"."), Write::Pop(args.try_get(3).map_or(Ok(-1), integer)?)))
}

/// JSON.ARRTRIM key path start stop
pub(super) fn arrtrim(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    change(cx, args, trimming(args), (Event::JSON_ARRTRIM, "array"), reply)
}

pub(super) fn trimming(args: Args<'_>) -> Request<'_> {
    Ok((args.get(2), Write::Trim(integer(args.get(3))?, integer(args.get(4))?)))
}

/// `JSON.CLEAR key [path]`: how many values were cleared.
pub(super) fn clear(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let ((path, write), key) = (clearing(args)?, cx.key(args, 1));
    let plan = apply(cx, (args, key), (&parse_path(cx, path)?, &write), Event::JSON_CLEAR)?;
    reply.integer(plan.ok_or_else(CommandError::no_document)?.changed as i64);
    Ok(())
}

pub(super) fn clearing(args: Args<'_>) -> Request<'_> {
    Ok((last_path(args, 2)?, Write::Clear))
}

/// JSON.NUMINCRBY key path number
pub(super) fn numincrby(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    change(cx, args, adding(args), (Event::JSON_NUMINCRBY, "a number"), reply)
}

pub(super) fn adding(args: Args<'_>) -> Request<'_> {
    computing(args, Arithmetic::Add)
}

/// JSON.NUMMULTBY key path number
pub(super) fn nummultby(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    change(cx, args, multiplying(args), (Event::JSON_NUMMULTBY, "a number"), reply)
}

pub(super) fn multiplying(args: Args<'_>) -> Request<'_> {
    computing(args, Arithmetic::Multiply)
}

/// JSON.NUMPOWBY key path number
pub(super) fn numpowby(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    change(cx, args, raising(args), (Event::JSON_NUMPOWBY, "a number"), reply)
}

pub(super) fn raising(args: Args<'_>) -> Request<'_> {
    computing(args, Arithmetic::Power)
}

fn computing(args: Args<'_>, arithmetic: Arithmetic) -> Request<'_> {
    let operand = Fragment::parse(args.get(3))?;
    let number = operand
        .json()
        .number()
        .ok_or_else(|| CommandError::wrong_json_type("a number", operand.json().type_of()))?;
    Ok((args.get(2), Write::Compute(arithmetic, number)))
}

/// `JSON.STRAPPEND key [path] string`
pub(super) fn strappend(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    change(cx, args, appending_string(args), (Event::JSON_STRAPPEND, "string"), reply)
}

pub(super) fn appending_string(args: Args<'_>) -> Request<'_> {
    let path = match args.len() {
        3 => b".",
        4 => args.get(2),
        _ => return Err(CommandError::Syntax),
    };
    let string = Fragment::parse(args.get(args.len() - 1))?;
    match string.json().type_of() {
        json::Type::String => Ok((path, Write::AppendString(string))),
        found => Err(CommandError::wrong_json_type("string", found)),
    }
}

/// JSON.TOGGLE key path
pub(super) fn toggle(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    change(cx, args, toggling(args), (Event::JSON_TOGGLE, "boolean"), reply)
}

pub(super) fn toggling(args: Args<'_>) -> Request<'_> {
    Ok((args.get(2), Write::Toggle))
}
