//! The commands that read a vector set without a search.

use super::similar::write_similar;
use super::{COUNT_MAX, Outcome, as_set, is, set_of, write_double, write_optional};
use crate::framework::Exec;
use crate::framework::limits::longest_reply;
use datatypes::extension::ExtensionRef;
use resp::{Args, Reply, parse_integer};
use state::error::{CommandError, VectorError};
use std::collections::BTreeMap;
use std::ops::Bound;
use vectors::set::{Item, VectorSet};

/// Returns the element that the second argument names.
fn item_of<'a>(cx: &'a mut Exec<'_>, args: Args<'_>) -> Result<Option<Item<'a>>, CommandError> {
    Ok(set_of(cx, args)?.and_then(|set| set.get(args.get(2))))
}

/// VCARD key
pub(super) fn vcard(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    reply.integer(set_of(cx, args)?.map_or(0, VectorSet::len) as i64);
    Ok(())
}

/// VDIM key
pub(super) fn vdim(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    reply.integer(set_of(cx, args)?.ok_or(VectorError::NoKey)?.shape().dimensions as i64);
    Ok(())
}

/// VISMEMBER key element
pub(super) fn vismember(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    reply.bool(item_of(cx, args)?.is_some());
    Ok(())
}

/// VGETATTR key element
pub(super) fn vgetattr(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    write_optional(reply, item_of(cx, args)?.and_then(Item::attributes));
    Ok(())
}

/// `VEMB key element [RAW]`
pub(super) fn vemb(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    if !args.iter().skip(3).all(|option| is(option, "RAW")) {
        return Err(VectorError::Invalid("option").into());
    }
    let set = set_of(cx, args)?;
    match set.zip(set.and_then(|set| set.get(args.get(2)))) {
        None => reply.null(),
        Some((set, item)) if args.len() > 3 => {
            let raw = item.raw();
            reply.array(3 + usize::from(raw.range.is_some()));
            reply.simple(set.shape().quantization.name());
            reply.bulk(raw.data);
            [raw.length].into_iter().chain(raw.range).for_each(|number| write_double(reply, number));
        }
        Some((set, item)) => {
            reply.array(set.shape().dimensions);
            item.values().into_iter().for_each(|value| write_double(reply, value));
        }
    }
    Ok(())
}

/// VINFO key
pub(super) fn vinfo(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let Some(set) = set_of(cx, args)? else {
        reply.null_array();
        return Ok(());
    };
    let shape = set.shape();
    let numbers = [
        ("hnsw-m", shape.m),
        ("vector-dim", shape.dimensions),
        ("projection-input-dim", shape.reduced_from.unwrap_or(0)),
        ("size", set.len()),
        ("max-level", set.top_level()),
        ("attributes-count", set.with_attributes()),
        // A set has no number, and its nodes are numbered without gaps.
        ("vset-uid", 0),
        ("hnsw-max-node-uid", set.len()),
    ];
    reply.map(1 + numbers.len());
    reply.simple("quant-type");
    reply.simple(shape.quantization.name());
    for (name, number) in numbers {
        reply.simple(name);
        reply.integer(number as i64);
    }
    Ok(())
}

/// `VLINKS key element [WITHSCORES]`: the neighbours in each layer, from the top.
pub(super) fn vlinks(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    if args.len() > 4 || args.try_get(3).is_some_and(|option| !is(option, "WITHSCORES")) {
        return Err(CommandError::WrongArity("VLINKS"));
    }
    let Some(item) = item_of(cx, args)? else {
        reply.null();
        return Ok(());
    };
    reply.array(item.level() + 1);
    for layer in (0..=item.level()).rev() {
        write_similar(reply, item.neighbours(layer), args.len() == 4, false);
    }
    Ok(())
}

/// `VRANDMEMBER key [count]`. A positive count asks for different elements, a negative one for so many draws.
pub(super) fn vrandmember(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    if args.len() > 3 {
        return Err(CommandError::WrongArity("VRANDMEMBER"));
    }
    let count =
        args.try_get(2).map(|text| parse_integer(text).ok_or(VectorError::CountNotInteger)).transpose()?;
    let key = cx.key(args, 1);
    let set = if count == Some(0) { None } else { as_set(cx.keys.read::<ExtensionRef>(&key)?)? };
    let mut below = |end: usize| ((cx.random)() % end as u64) as usize;
    match (set, count) {
        (None, None) => reply.null(),
        (None, Some(_)) => reply.array(0),
        (Some(set), None) => reply.bulk(set.nth(below(set.len())).name()),
        (Some(set), Some(count)) if count < 0 => {
            let draws = count.unsigned_abs() as usize;
            if draws > COUNT_MAX {
                return Err(VectorError::LargeCount(COUNT_MAX).into());
            }
            reply.array(draws);
            let longest = longest_reply(cx.config, cx.facts, reply, draws)?;
            for _ in 0..draws {
                if reply.len() >= longest {
                    break;
                }
                reply.bulk(set.nth(below(set.len())).name());
            }
        }
        (Some(set), Some(count)) if count as usize >= set.len() => {
            reply.array(set.len());
            (0..set.len()).for_each(|index| reply.bulk(set.nth(index).name()));
        }
        (Some(set), Some(count)) => {
            reply.array(count as usize);
            // A shuffle by Fisher and Yates, which keeps only the indexes that it has moved.
            let mut moved = BTreeMap::new();
            for last in (0..set.len()).rev().take(count as usize) {
                let (drawn, at_last) = (below(last + 1), moved.remove(&last).unwrap_or(last));
                let index =
                    if drawn == last { at_last } else { moved.insert(drawn, at_last).unwrap_or(drawn) };
                reply.bulk(set.nth(index).name());
            }
        }
    }
    Ok(())
}

/// `VRANGE key start end [count]`: the names in a range, in the order of their bytes. A negative count asks for all.
pub(super) fn vrange(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    if args.len() > 5 {
        return Err(CommandError::WrongArity("VRANGE"));
    }
    let count = args.try_get(4).map_or(Some(-1), parse_integer).ok_or(VectorError::Invalid("COUNT value"))?;
    let from = bound(args.get(2)).ok_or(VectorError::Invalid("start range format"))?;
    let to = bound(args.get(3)).ok_or(VectorError::Invalid("end range format"))?;
    if args.get(2) == b"+" || args.get(3) == b"-" {
        return Err(VectorError::ReversedRange.into());
    }
    let names = set_of(cx, args)?.into_iter().flat_map(|set| set.range(from, to));
    let (begun, mut written) = (reply.begin_array(), 0);
    for name in names.take(usize::try_from(count).unwrap_or(usize::MAX)) {
        reply.bulk(name);
        written += 1;
    }
    reply.end_array(begun, written);
    Ok(())
}

fn bound(text: &[u8]) -> Option<Bound<&[u8]>> {
    match text {
        b"-" | b"+" => Some(Bound::Unbounded),
        [b'[', _, ..] => Some(Bound::Included(&text[1..])),
        [b'(', _, ..] => Some(Bound::Excluded(&text[1..])),
        _ => None,
    }
}
