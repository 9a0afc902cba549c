//! JSON.GET, JSON.MGET and JSON.RESP: the values themselves. Only these commands take a path that computes a value.

use super::{Outcome, document, is, is_for_valkey, last_path, origin, parse_path};
use crate::framework::Exec;
use datatypes::Decimal;
use json::{Budget, Item, Json, Layout, Number, Origin, Path, Type};
use resp::{Args, Reply};
use state::error::CommandError;
use std::collections::BTreeSet;

/// JSON.GET key [INDENT text] [NEWLINE text] [SPACE text] [path ...]
pub(super) fn get(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (mut layout, mut first, mut others) = (Layout::default(), None, Vec::new());
    let mut rest = args.from(2).iter();
    while let Some(arg) = rest.next() {
        let option = match arg {
            _ if is(arg, "indent") => &mut layout.indent,
            _ if is(arg, "newline") => &mut layout.newline,
            _ if is(arg, "space") => &mut layout.space,
            // The first version of the module had this option, and clients still send it.
            _ if is(arg, "noescape") => continue,
            _ if is(arg, "format") && rest.len() > 0 => {
                return Err(CommandError::unsupported_json_option("FORMAT"));
            }
            _ => {
                others.extend(first.map(|_| arg));
                first.get_or_insert(arg);
                continue;
            }
        };
        *option = rest.next().ok_or(CommandError::Syntax)?;
    }
    let (first, key, origin) = (first.unwrap_or(b"."), cx.key(args, 1), origin(cx));
    let Some(root) = document(cx, &key)? else {
        reply.null();
        return Ok(());
    };
    let budget = &mut Budget::limited();
    budget.allow(root.text_len());
    let mut text = Vec::new();
    if others.is_empty() {
        let path = Path::parse_from(first, origin)?;
        let found = path.evaluate(root, budget)?;
        let values =
            Values::of(&found, path.is_legacy(), budget)?.ok_or_else(|| CommandError::no_such_path(first))?;
        if layout == Layout::default() {
            values.write(reply);
            return Ok(());
        }
        values.each_part(|part| text.extend_from_slice(part));
    } else {
        others.insert(0, first);
        print_by_path(root, &others, origin, budget, &mut text)?;
    }
    if layout != Layout::default() {
        text = layout.apply(&text, budget)?;
    }
    reply.bulk_owned(text);
    Ok(())
}

/// Prints an object that has a member for each path. One path with `$` gives all of them the reply of such a path.
fn print_by_path(
    root: Json<'_>,
    paths: &[&[u8]],
    origin: Origin,
    budget: &mut Budget,
    text: &mut Vec<u8>,
) -> Outcome {
    let are_legacy =
        paths.iter().all(|path| Path::parse_from(path, origin).is_ok_and(|path| path.is_legacy()));
    let mut seen = BTreeSet::new();
    for &name in paths.iter().filter(|&&path| seen.insert(path)) {
        let path = Path::parse_from(name, origin)?;
        let found = path.evaluate(root, budget)?;
        let values =
            Values::of(&found, are_legacy, budget)?.ok_or_else(|| CommandError::no_such_path(name))?;
        budget.reply(name.len())?;
        text.push(if text.is_empty() { b'{' } else { b',' });
        json::quote(name, text);
        text.push(b':');
        values.each_part(|part| text.extend_from_slice(part));
    }
    text.push(b'}');
    Ok(())
}

/// JSON.MGET key [key ...] path. A key of another type gets null, as in MGET.
pub(super) fn mget(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (path, budget) = (parse_path(cx, args.get(args.len() - 1))?, &mut Budget::limited());
    reply.array(args.len() - 2);
    for at in 1..args.len() - 1 {
        let key = cx.key(args, at);
        let Ok(Some(root)) = document(cx, &key) else {
            reply.null();
            continue;
        };
        budget.allow(root.text_len());
        let found = path.evaluate(root, budget)?;
        match Values::of(&found, path.is_legacy(), budget)? {
            Some(values) => values.write(reply),
            None => reply.null(),
        }
    }
    Ok(())
}

/// What a path has found, as one JSON text: an array of the values, or for an old path the first of them.
struct Values<'a> {
    items: &'a [Item<'a>],
    is_array: bool,
    len: usize,
}

impl<'a> Values<'a> {
    /// Returns nothing for an old path without a match. Fails if the reply would be too large.
    fn of(
        found: &'a [Item<'a>],
        is_legacy: bool,
        budget: &mut Budget,
    ) -> Result<Option<Values<'a>>, CommandError> {
        let Some(items) = (if is_legacy { found.get(..1) } else { Some(found) }) else { return Ok(None) };
        let punctuation = if is_legacy { 0 } else { items.len().max(1) + 1 };
        let len = punctuation + items.iter().map(|item| item.json().text_len()).sum::<usize>();
        budget.reply(len)?;
        Ok(Some(Values { items, is_array: !is_legacy, len }))
    }

    fn each_part(&self, mut take: impl FnMut(&[u8])) {
        if self.is_array {
            take(b"[");
        }
        for (index, item) in self.items.iter().enumerate() {
            if index > 0 {
                take(b",");
            }
            item.json().each_part(&mut take);
        }
        if self.is_array {
            take(b"]");
        }
    }

    /// Writes the text as a string, without a copy in between.
    fn write(&self, reply: &mut Reply) {
        for part in [b"$", Decimal::new(self.len as i64).as_bytes(), b"\r\n"] {
            reply.raw(part);
        }
        self.each_part(|part| reply.raw(part));
        reply.raw(b"\r\n");
    }
}

/// `JSON.RESP key [path]`
pub(super) fn resp(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (name, key, for_valkey) = (last_path(args, 2)?, cx.key(args, 1), is_for_valkey(cx));
    let (path, budget) = (parse_path(cx, name)?, &mut Budget::limited());
    let Some(root) = document(cx, &key)? else {
        reply.null();
        return Ok(());
    };
    budget.allow(root.text_len());
    let found = path.evaluate(root, budget)?;
    let values =
        Values::of(&found, path.is_legacy(), budget)?.ok_or_else(|| CommandError::no_such_path(name))?;
    if values.is_array {
        reply.array(values.items.len());
    }
    values.items.iter().try_for_each(|item| write_value(item.json(), for_valkey, budget, reply))
}

/// Valkey has an array for each member, and a string for a double in both protocols.
fn write_value(value: Json<'_>, for_valkey: bool, budget: &mut Budget, reply: &mut Reply) -> Outcome {
    budget.read(value.text().map_or(0, <[u8]>::len))?;
    match value.type_of() {
        Type::Null => reply.null(),
        Type::Boolean => reply.simple(if value.boolean() == Some(true) { "true" } else { "false" }),
        Type::Number if for_valkey => {
            let mut text = Vec::new();
            value.print(&mut text);
            reply.bulk(&text);
        }
        Type::Integer | Type::Number => write_number(value.number().expect("by its type"), reply),
        Type::String => reply.bulk(&value.string().expect("by its type")),
        Type::Array => {
            reply.array(1 + value.count());
            reply.simple("[");
            value.children().try_for_each(|element| write_value(element.value, for_valkey, budget, reply))?;
        }
        Type::Object => {
            reply.array(1 + value.count() * if for_valkey { 1 } else { 2 });
            reply.simple("{");
            for member in value.children() {
                if for_valkey {
                    reply.array(2);
                }
                reply.bulk(&json::unescape(member.name));
                write_value(member.value, for_valkey, budget, reply)?;
            }
        }
    }
    Ok(())
}

/// Writes an integer of the protocol if the number is one, and else a double.
pub(super) fn write_number(number: Number, reply: &mut Reply) {
    match number.to_i64() {
        Some(integer) => reply.integer(integer),
        None => reply.double(|text| number.print(text)),
    }
}
