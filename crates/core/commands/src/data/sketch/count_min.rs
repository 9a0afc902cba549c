//! The commands on Count-Min sketches.

use super::Outcome;
use super::access::{
    change, create, increments, integer_in, probability, read, read_all, read_for_write, source_keys, store,
    write_info,
};
use crate::framework::patch::Call;
use crate::framework::{Event, Exec};
use datatypes::extension::{Extension, Undo, Value};
use datatypes::parse_i64;
use resp::{Args, Reply};
use sketches::CountMin;
use sketches::count_min::{MAX_DEPTH, dimensions};
use state::error::CommandError;

/// CMS.INITBYDIM key width depth
pub(super) fn initbydim(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let size = integer_in(args.get(2), 1..).zip(integer_in(args.get(3), 1..));
    init(cx, args, size.ok_or_else(CommandError::bad_count_min_size)?, reply)
}

/// CMS.INITBYPROB key error probability. The dimensions are computed exactly, so a replica gets the same.
pub(super) fn initbyprob(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let both = probability(args.get(2)).zip(probability(args.get(3)));
    let (error, probability) = both.ok_or_else(CommandError::bad_count_min_probability)?;
    init(cx, args, dimensions(error, probability), reply)
}

fn init(cx: &mut Exec, args: Args, (width, depth): (u64, u32), reply: &mut Reply) -> Outcome {
    if depth > MAX_DEPTH {
        return Err(CommandError::bad_count_min_size());
    }
    let key = cx.key(args, 1);
    create(cx, &key, CommandError::count_min_exists, |room| CountMin::new(width, depth, room))?;
    cx.changed(key, Event::CMS_INIT, 1);
    reply.ok();
    Ok(())
}

/// CMS.INCRBY key item increment [item increment ...]. An item whose counters have all stopped gets an error for its count.
pub(super) fn incrby(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let pairs = increments(args, "cms.incrby", u64::MAX, CommandError::bad_count_min_increment)?;
    reply.array(pairs.len());
    let raise = |sketch: &mut CountMin| {
        pairs.for_each(|(item, by)| match sketch.increment(item, by) {
            u32::MAX => CommandError::count_overflow().write(reply),
            count => reply.integer(count.into()),
        });
        Ok(true)
    };
    change(cx, &key, raise)?.ok_or_else(CommandError::no_count_min)?;
    cx.changed(key, Event::CMS_INCRBY, 1);
    Ok(())
}

/// Keeps what CMS.INCRBY may change.
pub(super) fn before_incrementing(value: &dyn Value, call: &Call) -> Option<Box<dyn Undo>> {
    value.downcast::<CountMin>()?.before_incrementing(call.args.from(2).iter().step_by(2), value.memory() / 4)
}

/// CMS.QUERY key item [item ...]
pub(super) fn query(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let sketch: &CountMin = read(cx, args)?.ok_or_else(CommandError::no_count_min)?;
    reply.array(args.len() - 2);
    args.from(2).iter().for_each(|item| reply.integer(sketch.count(item).into()));
    Ok(())
}

/// CMS.MERGE destination numkeys source [source ...] [WEIGHTS weight [weight ...]]. The old counts of the destination are lost.
pub(super) fn merge(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (key, keys) = (cx.key(args, 1), source_keys(args)?);
    let weights = match args.try_get(keys.end) {
        None => vec![1; keys.len()],
        Some(word) if word.eq_ignore_ascii_case(b"weights") && args.len() - keys.end - 1 == keys.len() => {
            args.from(keys.end + 1)
                .iter()
                .map(parse_i64)
                .collect::<Option<_>>()
                .ok_or(CommandError::NotInteger)?
        }
        Some(_) => return Err(CommandError::Syntax),
    };
    let old: &CountMin = read_for_write(cx, &key)?.ok_or_else(CommandError::no_count_min)?;
    let (size, bytes) = (old.dimensions(), old.memory());
    // The sum is made beside the old value, which may be a source, and which has to stay if a counter overflows.
    cx.room_for(bytes)?;
    let sources = read_all::<CountMin>(cx, args, keys, CommandError::no_count_min)?;
    if sources.iter().any(|source| source.dimensions() != size) {
        return Err(CommandError::count_min_sizes_differ());
    }
    let merged = CountMin::merged(&sources.into_iter().zip(weights).collect::<Vec<_>>(), &mut |_| true)?;
    store(cx, &key, Extension::of(merged));
    cx.changed(key, Event::CMS_MERGE, 1);
    reply.ok();
    Ok(())
}

/// CMS.INFO key
pub(super) fn info(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let sketch: &CountMin = read(cx, args)?.ok_or_else(CommandError::no_count_min)?;
    let (width, depth) = sketch.dimensions();
    write_info(reply, &[("width", width.into()), ("depth", depth.into()), ("count", sketch.total())]);
    Ok(())
}
