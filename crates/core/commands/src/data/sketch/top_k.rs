//! The commands on Top-K sketches.

use super::Outcome;
use super::access::{change, create, increments, integer_in, read, write_double, write_pairs};
use crate::framework::{Event, Exec};
use datatypes::sorted_set::parse_score;
use resp::{Args, Reply};
use sketches::top_k::{MAX_DEPTH, MAX_INCREMENT, MAX_K, Shape};
use sketches::{MAX_ARRAY, Refused, TopK};
use state::error::CommandError;

fn sketch<'a>(cx: &'a mut Exec, args: Args) -> Result<&'a TopK, CommandError> {
    read(cx, args)?.ok_or_else(CommandError::no_top_k)
}

/// TOPK.RESERVE key k [width depth decay]
pub(super) fn reserve(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    if args.len() != 3 && args.len() != 6 {
        return Err(CommandError::WrongArity("topk.reserve"));
    }
    let dimension = |at, most| integer_in(args.get(at), 1..=most).ok_or_else(CommandError::bad_top_k_size);
    let mut shape = Shape { k: dimension(2, MAX_K)?, width: 8, depth: 7, decay: 0.9 };
    if args.len() == 6 {
        (shape.width, shape.depth) = (dimension(3, u32::MAX)?, dimension(4, MAX_DEPTH)?);
        let decay = parse_score(args.get(5)).filter(|&decay| 0.0 < decay && decay <= 1.0);
        shape.decay = decay.ok_or_else(CommandError::bad_decay)?;
    }
    let key = cx.key(args, 1);
    create(cx, &key, CommandError::top_k_exists, |room| TopK::new(shape, room))?;
    cx.changed(key, Event::TOPK_RESERVE, 1);
    reply.ok();
    Ok(())
}

/// TOPK.ADD key item [item ...]
pub(super) fn add(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    add_all(cx, args, args.from(2).iter().map(|item| (item, 1)), reply)
}

/// TOPK.INCRBY key item increment [item increment ...]
pub(super) fn incrby(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    add_all(
        cx,
        args,
        increments(args, "topk.incrby", MAX_INCREMENT.into(), CommandError::bad_top_k_increment)?,
        reply,
    )
}

/// Counts items, and replies for each with the item that it has expelled from the list.
fn add_all<'a>(
    cx: &mut Exec,
    args: Args,
    items: impl ExactSizeIterator<Item = (&'a [u8], u64)> + Clone,
    reply: &mut Reply,
) -> Outcome {
    if items.clone().any(|(item, _)| item.len() >= MAX_ARRAY) {
        return Err(Refused::TooLarge.into());
    }
    let key = cx.key(args, 1);
    reply.array(items.len());
    let count = |sketch: &mut TopK| {
        items.for_each(|(item, times)| match sketch.add(item, times as u32) {
            Some(expelled) => reply.bulk(&expelled),
            None => reply.null(),
        });
        Ok(true)
    };
    change(cx, &key, count)?.ok_or_else(CommandError::no_top_k)?;
    cx.changed(key, Event::TOPK_ADD, 1);
    Ok(())
}

/// TOPK.QUERY key item [item ...]
pub(super) fn query(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let sketch = sketch(cx, args)?;
    reply.array(args.len() - 2);
    args.from(2).iter().for_each(|item| reply.bool(sketch.contains(item)));
    Ok(())
}

/// TOPK.COUNT key item [item ...]
pub(super) fn count(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let sketch = sketch(cx, args)?;
    reply.array(args.len() - 2);
    args.from(2).iter().for_each(|item| reply.integer(sketch.count(item).into()));
    Ok(())
}

/// `TOPK.LIST key [WITHCOUNT]`
pub(super) fn list(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let with_counts = args.len() > 2;
    if args.len() > 3 || with_counts && !args.get(2).eq_ignore_ascii_case(b"withcount") {
        return Err(CommandError::Syntax);
    }
    let list = sketch(cx, args)?.list();
    reply.array(if with_counts { 2 * list.len() } else { list.len() });
    for (item, count) in list {
        reply.bulk(item);
        if with_counts {
            reply.integer(count.into());
        }
    }
    Ok(())
}

/// TOPK.INFO key
pub(super) fn info(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let Shape { k, width, depth, decay } = sketch(cx, args)?.shape();
    reply.map(4);
    write_pairs(reply, &[("k", k.into()), ("width", width.into()), ("depth", depth.into())]);
    reply.simple("decay");
    write_double(reply, decay);
    Ok(())
}
