//! The writes that can make or remove a key: JSON.SET, JSON.MSET, JSON.MERGE and JSON.DEL.
//!
//! A new root takes the place of the old document, which is freed in steps. The key keeps its expiry.

use super::change::{Request, apply};
use super::portable::{has_dependent_triples, is_portable_mset, log_steps, whole};
use super::{Outcome, budget, is, last_path, origin, parse_path};
use crate::framework::{Event, Exec};
use datatypes::collection::{Collection, Parts};
use datatypes::extension::Extension;
use json::{Budget, Condition, FloatType, Fragment, Json, Origin, Path, Plan, Reversal, Step, Write};
use keyspace::{Entry, ExpiryChange, Key, NewValue, Spot, ValueRef, ValueType};
use resp::{Args, Reply};
use state::error::CommandError;
use std::collections::BTreeMap;

/// JSON.SET key path value [NX | XX] [FPHA type]: OK, or null if nothing was set.
pub(super) fn set(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (path, key) = (parse_path(cx, args.get(2))?, cx.key(args, 1));
    let is_set = if path.is_root() {
        let (condition, floats) = options(args)?;
        let value = floats.map(|floats| floats.parse(args.get(3))).transpose()?;
        let text = value.as_ref().and_then(|value| value.json().text()).unwrap_or(args.get(3));
        let is_set = set_root(cx, key, text, condition, Event::JSON_SET)?;
        if is_set && floats.is_some() {
            // RedisJSON 2.8 lacks FPHA.
            cx.log(&[b"JSON.SET", key.bytes, b"$", text]);
        }
        is_set
    } else {
        let write = setting(args)?.1;
        let plan = apply(cx, (args, key), (&path, &write), Event::JSON_SET)?;
        match write {
            Write::Set(_, Condition::IfPresent) => plan.as_ref().is_some_and(|plan| plan.changed > 0),
            _ => has_set(
                plan.as_ref().ok_or_else(CommandError::not_at_root)?,
                &path,
                cx.session.stream.is_some(),
            )?,
        }
    };
    write_ok(is_set, reply);
    Ok(())
}

/// Returns whether a write has set or added a value. As in RedisJSON, a client's path without a match is an error, unless it names
/// one member.
fn has_set(plan: &Plan<'_>, path: &Path<'_>, is_copy: bool) -> Result<bool, CommandError> {
    match plan.changed > 0 {
        is_set if is_set || plan.has_matches || is_copy => Ok(is_set),
        _ if !path.is_singular() => Err(CommandError::no_static_path()),
        _ if path.last_name().is_none() => Err(CommandError::beyond_json_array()),
        _ => Ok(false),
    }
}

pub(super) fn setting(args: Args<'_>) -> Request<'_> {
    let (condition, floats) = options(args)?;
    let value = floats.map_or_else(|| Fragment::parse(args.get(3)), |floats| floats.parse(args.get(3)))?;
    Ok((args.get(2), Write::Set(value, condition)))
}

fn options(args: Args<'_>) -> Result<(Condition, Option<FloatType>), CommandError> {
    let (mut condition, mut floats) = (Condition::Always, None);
    let mut rest = args.from(4).iter();
    while let Some(option) = rest.next() {
        match condition {
            Condition::Always if is(option, "nx") => condition = Condition::IfAbsent,
            Condition::Always if is(option, "xx") => condition = Condition::IfPresent,
            _ if is(option, "fpha") && floats.is_none() => {
                floats = Some(rest.next().and_then(FloatType::named).ok_or(CommandError::Syntax)?);
            }
            _ => return Err(unknown_option(option)),
        }
    }
    Ok((condition, floats))
}

fn unknown_option(option: &[u8]) -> CommandError {
    match is(option, "format") {
        true => CommandError::unsupported_json_option("FORMAT"),
        false => CommandError::Syntax,
    }
}

fn write_ok(is_done: bool, reply: &mut Reply) {
    if is_done {
        reply.ok();
    } else {
        reply.null();
    }
}

/// Returns whether there is a key. Fails if it has no document.
fn has_document(entry: Option<Entry<'_>>) -> Result<bool, CommandError> {
    match entry.map(|entry| entry.value()) {
        None => Ok(false),
        Some(ValueRef::Extension(value)) if json::view(value).is_some() => Ok(true),
        Some(_) => Err(CommandError::WrongType),
    }
}

/// Gives a key a new document if the condition holds, and returns whether it does.
fn set_root(
    cx: &mut Exec,
    key: Key<'_>,
    text: &[u8],
    condition: Condition,
    event: Event,
) -> Result<bool, CommandError> {
    let document = json::parse_document(text)?;
    let spot = cx.keys.open(&key);
    if condition == if has_document(spot.entry())? { Condition::IfAbsent } else { Condition::IfPresent } {
        return Ok(false);
    }
    store(spot, document);
    cx.changed(key, event, 1);
    Ok(true)
}

fn store(spot: Spot<'_>, document: Extension) {
    match document.into_parts() {
        Parts::Compact(form, bytes) => {
            spot.set(NewValue::Compact(ValueType::Extension, form, &bytes), ExpiryChange::Keep)
        }
        Parts::Large(large) => spot.set(NewValue::Large(large), ExpiryChange::Keep),
    };
}

/// JSON.MERGE key path patch: OK, or null if the path names a member of no object.
pub(super) fn merge(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let ((path, write), key) = (merging(args)?, cx.key(args, 1));
    let path = parse_path(cx, path)?;
    let is_merged = match apply(cx, (args, key), (&path, &write), Event::JSON_MERGE)? {
        Some(plan) => has_set(&plan, &path, cx.session.stream.is_some())?,
        None if origin(cx) == Origin::Valkey && matches!(&write, Write::Merge(patch) if patch.removes()) => {
            return Err(json::Error::UnlikeValkey.into());
        }
        None if path.is_root() => set_root(cx, key, args.get(3), Condition::Always, Event::JSON_MERGE)?,
        None => return Err(CommandError::not_at_root()),
    };
    write_ok(is_merged, reply);
    Ok(())
}

pub(super) fn merging(args: Args<'_>) -> Request<'_> {
    match args.try_get(4) {
        Some(option) => Err(unknown_option(option)),
        None => Ok((args.get(2), Write::Merge(Fragment::parse(args.get(3))?))),
    }
}

/// `JSON.DEL key [path]`: how many values were removed.
pub(super) fn del(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let ((path, write), key) = (deleting(args)?, cx.key(args, 1));
    let path = parse_path(cx, path)?;
    let removed = if path.is_root() {
        let spot = cx.keys.open(&key);
        let removed = has_document(spot.entry())? && spot.remove();
        cx.shrunk(key, Event::JSON_DEL, removed.into(), true);
        removed.into()
    } else {
        apply(cx, (args, key), (&path, &write), Event::JSON_DEL)?.map_or(0, |plan| plan.changed)
    };
    reply.integer(removed as i64);
    Ok(())
}

pub(super) fn deleting(args: Args<'_>) -> Request<'_> {
    Ok((last_path(args, 2)?, Write::Delete))
}

/// JSON.MSET key path value [key path value ...]. Each triple sees the earlier ones, and either all are set or none.
pub(super) fn mset(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    if args.len() % 3 != 1 {
        return Err(CommandError::WrongArity("json.mset"));
    }
    if matches!(origin(cx), Origin::RedisStack | Origin::Redis) && has_dependent_triples(args) {
        return Err(json::Error::UnlikeRedis.into());
    }
    let is_copy = cx.session.stream.is_some();
    let mut all = ManySets {
        origin: origin(cx),
        is_copy,
        budget: budget(is_copy),
        roots: BTreeMap::new(),
        edited: Vec::new(),
        steps: (cx.effects.wanted && !is_portable_mset(args, origin(cx))).then(BTreeMap::new),
    };
    let triples = || (1..args.len()).step_by(3);
    if let Err(error) = triples().try_for_each(|at| all.set(cx, args, at)) {
        for (key, reversal) in all.edited.into_iter().rev() {
            reversal.apply(&mut cx.keys.edit::<Extension>(&key).expect("the key has a document"));
        }
        return Err(error);
    }
    for at in triples() {
        let key = cx.key(args, at);
        if let Some(document) = all.roots.remove(key.bytes) {
            store(cx.keys.open(&key), document);
        }
        cx.changed(key, Event::JSON_MSET, 1);
    }
    for (name, steps) in all.steps.into_iter().flatten() {
        let steps = steps.unwrap_or_else(|| {
            let key = cx.keys.locate(name);
            let document = cx.keys.edit::<Extension>(&key).expect("the key has a document");
            whole(json::view(document.as_ref()).expect("the type is checked"))
        });
        log_steps(cx, args, name, &steps);
    }
    reply.ok();
    Ok(())
}

/// A JSON.MSET that may still fail.
struct ManySets<'a> {
    origin: Origin,
    is_copy: bool,
    budget: Budget,
    /// The new documents, which are stored at the end.
    roots: BTreeMap<&'a [u8], Extension>,
    /// The changes that were made in stored documents, oldest first.
    edited: Vec<(Key<'a>, Reversal)>,
    /// What is logged for each key, unless the command is logged as it is. A key without steps is logged as a whole.
    steps: Option<BTreeMap<&'a [u8], Option<Vec<Step>>>>,
}

impl<'a> ManySets<'a> {
    /// Applies the triple whose key is the argument `at`.
    fn set(&mut self, cx: &mut Exec, args: Args<'a>, at: usize) -> Outcome {
        let (key, name, text) = (cx.key(args, at), args.get(at + 1), args.get(at + 2));
        let path = parse_path(cx, name)?;
        let is_stored = has_document(cx.keys.find_for_write(&key))?;
        if path.is_root() {
            self.roots.insert(key.bytes, json::parse_document(text)?);
            if let Some(steps) = &mut self.steps {
                steps.insert(key.bytes, None);
            }
            return Ok(());
        }
        let write = Write::Set(Fragment::parse(text)?, Condition::Always);
        let mut plan = |root: Json<'_>| {
            self.budget.allow(root.text_len());
            let plan = write.plan(root, &path, self.origin, &mut self.budget)?;
            // Redis and Valkey pass over a triple that an earlier one has left without a match.
            if !has_set(&plan, &path, self.is_copy)? && !self.is_copy {
                return Err(CommandError::no_such_path(name));
            }
            if let Some(steps) = &mut self.steps {
                let earlier = steps.entry(key.bytes).or_insert(Some(Vec::new()));
                // Many triples with many matches each could make far more steps than the document has values.
                *earlier = earlier.take().filter(|all| all.len() < args.len()).and_then(|mut all| {
                    all.extend(plan.steps(&write, &path, root, key.bytes.len() + text.len())?);
                    Some(all)
                });
            }
            Ok((plan.edits.multiplied_growth(root), plan.edits))
        };
        let new = self.roots.get_mut(key.bytes);
        let (growth, edits) = match &new {
            Some(document) => plan(json::view((**document).as_ref()).expect("it was parsed"))?,
            None if is_stored => {
                let document = cx.keys.edit::<Extension>(&key)?;
                plan(json::view(document.as_ref()).expect("the type is checked"))?
            }
            None => return Err(CommandError::not_at_root()),
        };
        growth.map_or(Ok(()), |bytes| cx.room_for(bytes))?;
        match new {
            Some(document) => edits.apply(document),
            None => self.edited.push((key, edits.apply_reversibly(&mut *cx.keys.edit::<Extension>(&key)?))),
        }
        Ok(())
    }
}
